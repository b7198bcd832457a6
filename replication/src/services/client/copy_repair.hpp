// One comparison of a client's copy with the objects of its member. Differing objects are replaced.
//
//   copy_repair repair(copy, key, method, member_types, limits);
//   while (!repair.is_done()) {
//       if (const auto question = repair.work()) { repair.receive(ask(*question)); }
//   }
//
// Each comparison hashes the whole copy anew, so it also finds damaged memory. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/client_messages.hpp>
#include <phoenix/codec/detail/repair_messages.hpp>

#include "services/client/client_copy.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <span>
#include <vector>

namespace phoenix::replication {

class copy_repair {
public:
    /// `copy` must be complete, and stay so while this object exists. `types` are the ids that the member reads, and
    /// `frames` the limits that both sides accept.
    copy_repair(client_copy& copy, std::span<const std::byte> key, repair_method method,
                std::vector<std::uint64_t> types, const codec::limits& frames);

    /// Leaves an object to the member's stream, which has sent a state that may be newer than an answer.
    void skip(const codec::copy_entry& entry);

    /// Does a bounded amount of work. Returns the next question once it is ready. Precondition: no answer is missing.
    [[nodiscard]] std::optional<codec::frame> work();

    /// Handles the answer. Throws std::system_error if it is invalid.
    void receive(const codec::received_frame& frame);

    [[nodiscard]] bool is_done() const noexcept { return is_done_; }

    /// False if the member hashes other types, or uses another secret or method.
    [[nodiscard]] bool is_comparable() const noexcept { return is_comparable_; }

    [[nodiscard]] std::uint64_t replaced() const noexcept { return replaced_; }

private:
    void receive_copies(const codec::object_copies& answer);
    void replace(field_element name, const codec::object_copy& theirs, std::vector<std::byte> state);

    client_copy& copy_;
    const codec::limits frames_;
    state_index index_;
    /// The index must cover the changes up to this number.
    const std::uint64_t changes_;
    std::optional<difference_search> search_;
    std::optional<codec::frame_kind> expected_;
    /// The names of the objects to fetch, and the parts of the first one.
    std::deque<std::uint64_t> differing_;
    std::vector<std::byte> parts_;
    std::set<field_element> skipped_;
    std::uint64_t replaced_ = 0;
    std::uint64_t requests_ = 0;
    bool is_comparable_ = false;
    bool is_done_ = false;
};

} // namespace phoenix::replication
