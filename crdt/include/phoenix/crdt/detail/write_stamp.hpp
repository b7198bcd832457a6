// The time and author of a last-writer-wins value. The write with the highest stamp wins.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <compare>
#include <string>

namespace phoenix::crdt {

struct write_stamp {
    timestamp time;
    replica_id by;

    friend auto operator<=>(const write_stamp&, const write_stamp&) = default;

    void write(byte_writer& out) const {
        time.write(out);
        detail::write_replica(out, by, nullptr);
    }

    [[nodiscard]] static write_stamp read(byte_reader& in) {
        const timestamp time = timestamp::read(in);
        return {time, detail::read_replica(in, nullptr)};
    }
};

[[nodiscard]] inline std::string to_string(const write_stamp& stamp) {
    return "at " + to_string(stamp.time) + " by " + detail::replica_text(stamp.by);
}

namespace detail {

/// Compares values by the hash of their canonical bytes, then by the bytes themselves. The order is total and the
/// same on all machines. It breaks the tie between two values that were written with the same stamp.
template <byte_value Value>
[[nodiscard]] std::strong_ordering compare_values(const Value& a, const Value& b) {
    byte_writer first;
    byte_writer second;
    write_value(first, a);
    write_value(second, b);
    const auto by_hash = hash_bytes(first.bytes()) <=> hash_bytes(second.bytes());
    return by_hash != std::strong_ordering::equal
               ? by_hash
               : std::lexicographical_compare_three_way(first.bytes().begin(), first.bytes().end(),
                                                        second.bytes().begin(), second.bytes().end());
}

} // namespace detail

} // namespace phoenix::crdt
