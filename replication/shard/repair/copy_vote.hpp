// Decides which copies of an object are damaged.
//
// If two copies still differ after each was joined into the other, they contradict each other. This can happen if a bit
// flipped in one copy before that copy was hashed. The copy that most nodes have is then considered correct.
#pragma once

#include <phoenix/replication/shard/repair/field_element.hpp>

#include <map>
#include <optional>

namespace phoenix::replication {

class copy_vote {
public:
    /// Adds one node's copy to the vote. `state` is the hash of the copy's content.
    void add(field_element state) {
        ++votes_[state];
        ++copies_;
    }

    /// Adds a node whose copy is unknown.
    void add_unknown() noexcept { ++copies_; }

    /// Returns the state that more than half of the copies have; nothing if there is no such state.
    [[nodiscard]] std::optional<field_element> majority() const noexcept {
        for (const auto& [state, votes] : votes_) {
            if (2 * votes > copies_) {
                return state;
            }
        }
        return std::nullopt;
    }

private:
    std::map<field_element, int> votes_;
    int copies_ = 0;
};

} // namespace phoenix::replication
