// The deadlines that replicas have set for a key. Only each replica's last deadline is stored.
//
// EXPIRE and PERSIST write the deadline of a key. Commands such as INCR and SADD write "never" when they
// create a key. Each of these writes has a number. The key's counter (counter_totals.hpp) assigns the numbers, and
// records which writes were replaced. This type stores the time that each write has set.
//
// A plain SET writes no deadline, so keys that never expire pay nothing for this feature. Instead, the new string
// itself prevents the key from expiring, until a replica that has seen the string writes a deadline. From then on, the
// string is called "covered". A string is identified by its dot (writer and sequence number).
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/unstable.hpp>

#include <boost/container/small_vector.hpp>

#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <vector>

namespace resp {

namespace crdt = phoenix::crdt;

/// Milliseconds since 1970 by the cluster's clock.
using unix_milliseconds = std::uint64_t;

/// Later than every deadline.
inline constexpr unix_milliseconds never = std::numeric_limits<unix_milliseconds>::max();

/// The latest deadline that can be written: Redis's limit.
inline constexpr unix_milliseconds last_deadline = std::numeric_limits<std::int64_t>::max();

class deadlines {
public:
    deadlines() = default;
    deadlines(const deadlines& other);
    deadlines(deadlines&&) noexcept = default;
    deadlines& operator=(const deadlines& other);
    deadlines& operator=(deadlines&&) noexcept = default;
    ~deadlines() = default;

    /// Returns the deadline set by the write with this `replica` and `number`, or `never` if none is stored for it.
    [[nodiscard]] unix_milliseconds find(const crdt::replica_id& replica,
                                         std::uint64_t number) const noexcept;

    /// True if this string is covered: a replica has seen the string, and then written a deadline.
    [[nodiscard]] bool covers(const crdt::dot& string) const noexcept;

    /// Stores the deadline `at` (1 to `last_deadline`) for the write with this `number`. Joins the change into `delta`.
    void write(const crdt::replica_id& here, std::uint64_t number, unix_milliseconds at, deadlines& delta);

    /// Records that a string no longer prevents its key from expiring, and joins the change into `delta`.
    void cover(const crdt::dot& string, deadlines& delta);

    /// Returns the replicas that have an entry, sorted.
    [[nodiscard]] std::vector<crdt::replica_id> writers() const;

    /// Drops a replica's entry, unless the entry has changed since the earlier state `stable` (crdt/gc.hpp).
    void collect(const crdt::replica_id& replica, const deadlines& stable) noexcept;

    void join(const deadlines& theirs);
    [[nodiscard]] deadlines delta_and_merge(const deadlines& theirs);
    /// Returns the part of this state that `theirs` lacks.
    [[nodiscard]] deadlines delta_since(const deadlines& theirs) const;
    [[nodiscard]] std::vector<deadlines> decompose() const;
    [[nodiscard]] bool leq(const deadlines& theirs) const noexcept;

    [[nodiscard]] bool is_bottom() const noexcept { return entries_ == nullptr; }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return entries_ != nullptr
                   ? crdt::heap_meter::block(sizeof(table)) + (entries_->size() > 1 ? meter(*entries_) : 0)
                   : 0;
    }

    friend bool operator==(const deadlines& a, const deadlines& b) noexcept { return a.leq(b) && b.leq(a); }

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static deadlines read(crdt::byte_reader& in);

private:
    struct entry {
        crdt::replica_id replica;
        /// The number and the deadline of the replica's last write, ignoring writes of `never`. Both fields are 0 if
        /// there was no such write.
        std::uint64_t number = 0;
        unix_milliseconds at = 0;
        /// A string written by this replica is covered if its sequence number is at most this value.
        std::uint64_t strings = 0;

        void join(const entry& theirs) noexcept;
        [[nodiscard]] bool leq(const entry& theirs) const noexcept;
        /// Returns the smallest delta that turns the entry `before` into this entry.
        [[nodiscard]] entry since(const entry& before) const noexcept;
    };

    using table = boost::container::small_vector<entry, 1>;

    [[nodiscard]] std::span<const entry> entries() const noexcept {
        return entries_ != nullptr ? *entries_ : std::span<const entry>();
    }

    [[nodiscard]] const entry* find(const crdt::replica_id& replica) const noexcept;
    [[nodiscard]] entry& entry_of(const crdt::replica_id& replica);

    /// Sorted by replica; null while there are no entries.
    std::unique_ptr<table> entries_;
};

} // namespace resp
