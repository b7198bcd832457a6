// The tier of a field, and the progress of its promotion or demotion, as one node sees them.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/agents/policy.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::agents {

enum class move_phase : std::uint8_t {
    settled,   ///< all members use the field's tier
    promoting, ///< some members may still use a lower tier
    demoting,  ///< some members may not have learnt of the lower tier yet
};

struct field_status {
    tier current = tier::crdt;
    /// The number of promotions and demotions so far.
    std::uint64_t epoch = 0;
    move_phase phase = move_phase::settled;
    /// The members that have not confirmed the epoch, ascending.
    std::vector<node_id> awaited;

    [[nodiscard]] bool is_settled() const noexcept { return phase == move_phase::settled; }
};

/// Returns a text such as "consensus", or "promoting to consensus, waiting for 2, 3".
[[nodiscard]] std::string to_string(const field_status& status);

} // namespace phoenix::replication::agents
