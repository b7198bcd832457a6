// A set of batches: a version vector in which one entry can stand for many former incarnations of a node.
//
//   batch_vector has;
//   has.advance({1, 10}, 7);
//   has.advance({1, 20}, 3);
//   has.advance({1, 20}, has.summarize({1, 20}));   // one entry is left
//   has.at({1, 10});                                // batch_vector::retired, which exceeds every batch number
//
// A *summary* replaces the entries of its origin and of all earlier incarnations of the same node. Its number is a hash
// of these entries, and is above all batch numbers. The hash is a sum, so it does not depend on the steps in which the
// entries were replaced. advance() and merge() trust a summary; shard/rejoin/retired_origins.hpp verifies it first.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

class batch_vector {
public:
    using entry = crdt::version_vector::entry;

    /// The lowest number of a summary. The 56 low bits hold the hash.
    static constexpr std::uint64_t summary_min = std::uint64_t{0x5a} << 56;
    /// The result of at() for the incarnations before a summary's origin. No entry has this number.
    static constexpr std::uint64_t retired = std::uint64_t{0x5b} << 56;

    [[nodiscard]] static constexpr bool is_summary(std::uint64_t number) noexcept {
        return summary_min <= number && number < retired;
    }

    /// Returns the number of batches after `has`, up to `number`. A summary counts as one batch.
    [[nodiscard]] static constexpr std::uint64_t distance(std::uint64_t has, std::uint64_t number) noexcept {
        return has >= number ? 0 : number >= summary_min ? 1 : number - has;
    }

    batch_vector() noexcept = default;

    /// Both conversions keep the entries as they are. A plain vector takes a summary for a high number.
    batch_vector(const crdt::version_vector& plain);
    operator crdt::version_vector() const;

    /// Returns 0 for an unknown origin.
    [[nodiscard, gnu::always_inline]] std::uint64_t at(const crdt::replica_id& origin) const noexcept {
        // Each batch causes some twenty lookups, most of them in vectors with a few entries.
        if (size() <= few) {
            for (const entry& each : entries_) {
                if (each.replica == origin) {
                    return each.counter;
                }
            }
        }
        return empty() ? 0 : search(origin);
    }

    /// True if a summary covers `origin`.
    [[nodiscard]] bool is_retired(const crdt::replica_id& origin) const noexcept {
        return at(origin) >= summary_min;
    }

    /// Raises the number of `origin` to at least `number`. Ignores the number `retired`.
    void advance(const crdt::replica_id& origin, std::uint64_t number);

    void merge(const batch_vector& other);

    /// True if `other` has all of these batches. It may still have the entries that a summary of this vector replaces.
    [[nodiscard]] bool leq(const batch_vector& other) const noexcept;

    /// Returns the number of a summary of the node's entries up to the incarnation `last`; 0 if there are none.
    [[nodiscard]] std::uint64_t summarize(const crdt::replica_id& last) const noexcept;

    /// True if `summary` would replace entries, and was made from other ones.
    [[nodiscard]] bool contradicts(const entry& summary) const noexcept;

    /// Adds `summary` only if it replaces entries.
    void shorten(const entry& summary);

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    /// Iterates in the order of the origins. Valid until the vector changes.
    [[nodiscard]] const entry* begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] const entry* end() const noexcept { return entries_.end(); }

    [[nodiscard]] bool operator==(const batch_vector& other) const noexcept;

private:
    /// The size up to which a linear search is faster.
    static constexpr std::size_t few = 4;

    [[nodiscard]] std::uint64_t search(const crdt::replica_id& origin) const noexcept;
    /// Returns the index of the first entry that is not before `origin`.
    [[nodiscard]] std::size_t position_of(const crdt::replica_id& origin) const noexcept;
    /// Returns at(origin), given position_of(origin).
    [[nodiscard]] std::uint64_t number_at(std::size_t index, const crdt::replica_id& origin) const noexcept;

    /// Sorted by origin. No number is 0, and a summary is the first entry of its node.
    crdt::detail::short_vector<entry, 4> entries_;
};

[[nodiscard]] std::vector<codec::vector_entry> to_wire(const batch_vector& has);

} // namespace phoenix::replication
