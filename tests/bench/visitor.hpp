// The state of an agent in the benchmarks: with three copies if `IsPlaced`, and otherwise with one on each node.
#pragma once

#include <phoenix/replication/agents/agent.hpp>

#include <string>

namespace phoenix::bench {

template <bool IsPlaced>
struct visitor {
    using policy = replication::agents::policy;
    template <class T>
    using field = replication::agents::field<T>;

    static constexpr policy rules = IsPlaced ? policy::crdt : policy::crdt.on_all_nodes();

    field<replication::agents::counter> visits{replication::agents::runtime_policy(rules)};
    field<std::string> name{replication::agents::runtime_policy(rules)};
};

} // namespace phoenix::bench
