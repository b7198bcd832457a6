// Gives replicas other incarnations in the encodings that a thread writes. Decoding the result yields the state that the
// same writes would have produced under the new names. Their timestamps can be moved in the same way.
//
//   const replica_renaming renaming{{{{1, 10}, 500}}};
//   const replica_renaming::scope renamed(renaming);
//   encode(out, state);                                 // names {1, 500} instead of {1, 10}
//
// The new names must be in the same order as the old ones, or decoding may fail.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

struct replica_renaming {
    /// Applies a renaming to the encodings that this thread writes. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(const replica_renaming& renaming) noexcept
            : outer_(std::exchange(current, &renaming)) {}

        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;

        ~scope() { current = outer_; }

    private:
        const replica_renaming* outer_;
    };

    /// Returns the new name of a replica, or else the present one.
    [[nodiscard]] replica_id operator()(const replica_id& replica) const noexcept;

    /// Returns the name that an encoding gives to a replica.
    [[nodiscard]] static replica_id encoded(const replica_id& replica) noexcept {
        return current == nullptr ? replica : (*current)(replica);
    }

    /// Returns the moved wall time of a timestamp. 0 stands for no time, and stays.
    [[nodiscard]] std::uint64_t moved(std::uint64_t wall_us) const noexcept;

    [[nodiscard]] static std::uint64_t encoded_time(std::uint64_t wall_us) noexcept {
        return current == nullptr ? wall_us : current->moved(wall_us);
    }

    [[nodiscard]] bool empty() const noexcept { return incarnations.empty() && time_shift_us == 0; }

    /// The replicas, with their new incarnations.
    std::vector<std::pair<replica_id, std::uint64_t>> incarnations;

    std::int64_t time_shift_us = 0;

    /// The user's own types encode replicas, too, and could not pass a renaming on.
    static constinit thread_local const replica_renaming* current;
};

} // namespace phoenix::crdt::detail
