// Three releases of one program, for the scenario `releases`.
//
//   release    value and fields    map    record, log    limits, quota    snapshots of the till
//   1          width 1             1      1              version 1        version 1
//   2          width 2             1      2              both             both
//   3          width 3             3      2              version 2        version 2
//
// Each struct says in its first members which later ones were filled, and with what. So any reader with a wide enough
// struct notices a lost member.
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>

namespace phoenix::simulation {

/// Facts are texts such as "log has 17".
using release_facts = std::set<std::string>;

struct release_ledger {
    void blame(const std::string& what) {
        if (violation.empty()) {
            violation = what;
        }
    }

    std::string violation;
    std::uint64_t writes = 0;
    /// The facts that durable writes have established, and those of rejected writes.
    release_facts promised;
    release_facts rejected;
    /// The agents with an amount. The flag is true for the quota, and false for the price.
    std::map<std::uint64_t, bool> agents;
};

class release_program {
public:
    [[nodiscard]] static replication::agents::schema schema_of(int release);

    /// `node` must have the schema of this release, and outlive the program.
    [[nodiscard]] static std::unique_ptr<release_program> start(int release, replication::node& node,
                                                                release_ledger& ledger);

    virtual ~release_program() = default;

    /// Makes one random write, and checks the values that it meets.
    [[nodiscard]] virtual net::task<> write(net::sim::random_source* random) = 0;

    /// Reads and checks everything. Throws std::system_error if a read fails.
    [[nodiscard]] virtual net::task<release_facts> read() = 0;
};

} // namespace phoenix::simulation
