// Range-based set reconciliation, for comparison with the method of Phoenix (shard/repair/key_sketch.hpp). Two sides
// find the ids that only one of them has.
//
//   range_reconciliation ours(own_ids), theirs(other_ids);
//   for (auto message = ours.begin(); !message.empty();) {
//       message = ours.answer(theirs.answer(message));
//   }
//   ours.missing(); ours.additional();
//
// Both sides sort their ids. They compare fingerprints of ranges, and divide differing ranges into 16 parts, until a
// range is small enough to send as a list of ids. Ids have 32 bytes and fingerprints 16, as in version 1 of the
// Negentropy protocol.
//
// Source: A. Meyer, Range-Based Set Reconciliation (2023).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::bench {

using set_id = std::array<std::uint64_t, 4>;

class range_reconciliation {
public:
    using message = std::vector<std::byte>;

    explicit range_reconciliation(std::vector<set_id> ids);

    /// Returns the first message.
    [[nodiscard]] message begin();

    /// Returns the answer to a message of the other side; empty if there is nothing left to compare.
    [[nodiscard]] message answer(const message& received);

    /// The ids that only the other side has.
    [[nodiscard]] const std::vector<set_id>& missing() const noexcept { return missing_; }

    /// The ids that only this side has.
    [[nodiscard]] const std::vector<set_id>& additional() const noexcept { return additional_; }

private:
    class writer;
    class reader;

    /// Writes the ids at positions [from, to) as a list or, if there are many, as 16 fingerprints. `end` is the
    /// exclusive upper bound of their range.
    void describe(std::size_t from, std::size_t to, const set_id& end, writer& out) const;
    [[nodiscard]] std::array<std::uint64_t, 2> fingerprint(std::size_t from, std::size_t to) const;
    [[nodiscard]] std::size_t position(const set_id& bound) const noexcept;
    void compare(std::span<const set_id> ours, std::span<const set_id> theirs);

    std::vector<set_id> ids_;
    /// `sums_[n]` is the sum of the first `n` ids.
    std::vector<set_id> sums_;
    std::vector<set_id> missing_;
    std::vector<set_id> additional_;
    bool is_initiator_ = false;
};

} // namespace phoenix::bench
