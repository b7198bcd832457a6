// A simple model for each conflict strategy. A model makes the writes of one field, and judges what nodes read.
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::simulation {

inline constexpr std::size_t strategy_writers_max = 5;

/// One process of a writer.
struct strategy_client {
    replication::node& node;
    std::size_t writer;
    net::sim::random_source& random;
};

class strategy_model {
public:
    virtual ~strategy_model() = default;

    /// The name of the field.
    [[nodiscard]] virtual std::string name() const = 0;

    /// Makes one write. Returns true if it was confirmed.
    [[nodiscard]] virtual net::task<bool> write(strategy_client client) = 0;

    /// Reads the field, and returns its value as text; an empty text if the read fails. Throws std::logic_error if the
    /// value is wrong. If `is_final`, it must reflect all confirmed writes.
    [[nodiscard]] virtual net::task<std::string> judge(strategy_client client, bool is_final) = 0;
};

/// Returns a schema with a field for each strategy, all with this policy.
[[nodiscard]] replication::agents::schema strategy_schema(const replication::agents::policy& chosen);
[[nodiscard]] std::vector<std::unique_ptr<strategy_model>> strategy_models();

} // namespace phoenix::simulation
