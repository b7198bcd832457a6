// The state of the warehouse beside its ordinary objects: keyspaces, Raft groups, agents and causal delivery.
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "own_types.hpp"
#include "step.hpp"

#include <memory>
#include <string>
#include <vector>

namespace warehouse {

namespace net = phoenix::net;
namespace replication = phoenix::replication;
namespace agents = replication::agents;

/// An agent with a field for each tier that is stored, and for each strategy.
struct clerk {
    using policy = agents::policy;
    using strategy = agents::conflict_strategy;
    static constexpr policy everywhere = policy::crdt.on_all_nodes();

    agents::field<agents::counter> served{policy::crdt};
    agents::field<supplier> contact{policy::crdt.with_factor(2)};
    agents::field<std::string> expired{policy::crdt};
    agents::field<agents::log<std::string>> audit{policy::persistent};
    agents::field<supplier> contract{policy::consensus};
    agents::field<agents::counter> refunds{policy::consensus};
    agents::field<std::string> last{everywhere};
    agents::field<std::string> first{everywhere.with_conflicts(strategy::first_writer)};
    agents::field<std::string> disputed{everywhere.with_conflicts(strategy::manual)};
    agents::field<crdt::conflict::value> summed{everywhere.with_conflicts(strategy::semantic)};
};

/// A state machine that keeps its commands, except for those that begin with a space.
struct ledger final : replication::raft::state_machine {
    std::vector<std::string> entries;

    std::vector<std::byte> apply(const replication::raft::command& command) override;

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, entries); }

    void restore(crdt::byte_reader& in) override { entries = crdt::read_value<decltype(entries)>(in); }
};

class services {
public:
    /// Opens everything, so the node must not run yet.
    explicit services(replication::node& node);

    /// Writes the state that a node can change while it is cut off.
    net::task<> write_alone(turn now);

    /// Writes the state that needs other nodes.
    net::task<> write_together(turn now);

    net::task<> hold_lock(turn now);

    /// Makes the logs of all shards and groups grow, without changing any listed value.
    net::task<> pad();

    net::task<std::string> list(std::string generation);

    [[nodiscard]] std::vector<replication::raft::group> groups() const;

    [[nodiscard]] replication::keyspace_status placement() const { return stock_->status(); }

private:
    using pure_store = replication::causal::pure_store<crdt::pure_set<std::string>,
                                                       crdt::pure_register<std::string>, crdt::pure_counter>;

    net::task<> write_keyspace(turn now);
    net::task<> write_kv(turn now);
    net::task<> write_agent(turn now);
    net::task<> list_keyspace(std::string generation, std::string& listing);
    net::task<> list_kv(std::string generation, std::string& listing);
    net::task<> list_agent(std::string generation, std::string& listing);

    replication::node* node_;
    replication::keyspace* stock_;
    replication::keyspace_operation<replication::counter, std::int64_t> add_;
    replication::keyspace_operation<replication::value<article>, article> put_;
    replication::raft::kv settings_;
    std::shared_ptr<ledger> ledger_ = std::make_shared<ledger>();
    replication::raft::group ledger_group_;
    pure_store* operations_;
};

} // namespace warehouse
