// The common base of grow-only counters, PN counters and version vectors, which consist of totals per replica.
//
// digest() returns the whole state, because other replicas need all totals to work out what this replica lacks.
// Replicas are serialized in ascending order, each as its difference from the previous one. A replica id consists of a
// node number and an incarnation, usually the node's start time in microseconds. If the nodes have small numbers and
// were started within four hours of each other, each id after the first takes at most 6 bytes.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/max_map.hpp>
#include <phoenix/crdt/detail/observed_count.hpp>
#include <phoenix/crdt/replica.hpp>

#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <std::size_t N, std::size_t Inline = 1>
using replica_totals = max_map<replica_id, N, Inline>;

/// `previous` is the replica written before, or null for the first one. Replicas must be written in ascending order.
void write_replica(byte_writer& out, const replica_id& replica, const replica_id* previous);
[[nodiscard]] replica_id read_replica(byte_reader& in, const replica_id* previous);

/// Formats a replica as `node.incarnation`, for example `1.10`.
[[nodiscard]] std::string replica_text(const replica_id& replica);

/// Converts a counter's argument to unsigned. Throws errc::negative_amount.
[[nodiscard]] std::uint64_t unsigned_amount(const char* call, std::int64_t amount);

/// Returns `total + amount`. Throws errc::counter_overflow.
[[nodiscard]] std::uint64_t raised_total(const char* call, std::uint64_t total, std::uint64_t amount);

/// Returns a counter's value for a reader. Throws errc::counter_overflow if it does not fit.
[[nodiscard]] std::int64_t narrowed(wide_sum value);

/// Returns a counter's value for a diff.
[[nodiscard]] observed_count<std::int64_t> observed(wide_sum value) noexcept;

/// Returns the nearest value that fits.
[[nodiscard]] std::int64_t saturated(wide_sum value) noexcept;

template <std::size_t N, std::size_t Inline>
void write_totals(byte_writer& out, const replica_totals<N, Inline>& totals) {
    out.write_varint(totals.size());
    const replica_id* previous = nullptr;
    for (const auto& each : totals) {
        write_replica(out, each.key, previous);
        for (const std::uint64_t total : each.total) {
            out.write_varint(total);
        }
        previous = &each.key;
    }
}

template <std::size_t N, std::size_t Inline>
void read_totals(byte_reader& in, replica_totals<N, Inline>& totals) {
    replica_id previous;
    for (std::size_t left = in.read_count(2 + N, "totals of replicas"); left > 0; --left) {
        previous = read_replica(in, totals.empty() ? nullptr : &previous);
        const std::size_t at = in.position();
        std::array<std::uint64_t, N> found{};
        for (std::uint64_t& each : found) {
            each = in.read_varint();
        }
        if (found == std::array<std::uint64_t, N>{}) {
            byte_reader::fail_at(at, "a total above zero");
        }
        totals.append(previous, found);
    }
}

template <class Derived, std::size_t N, std::size_t Inline = 1>
class totals_lattice {
public:
    using digest_type = Derived;

    void join(const Derived& theirs) { totals_.join(theirs.totals_); }

    [[nodiscard]] Derived delta_and_merge(const Derived& theirs) {
        return with(totals_.delta_and_merge(theirs.totals_));
    }

    [[nodiscard]] bool leq(const Derived& theirs) const noexcept { return totals_.leq(theirs.totals_); }

    [[nodiscard]] bool is_bottom() const noexcept { return totals_.empty(); }

    [[nodiscard]] digest_type digest() const { return static_cast<const Derived&>(*this); }

    [[nodiscard]] Derived delta_since(const digest_type& theirs) const {
        return with(totals_.newer_than(theirs.totals_));
    }

    [[nodiscard]] std::vector<Derived> decompose() const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(totals_); }

    friend bool operator==(const Derived& a, const Derived& b) noexcept { return a.totals_ == b.totals_; }

    void write(byte_writer& out) const;

    [[nodiscard]] static Derived read(byte_reader& in);

protected:
    using totals_type = replica_totals<N, Inline>;

    [[nodiscard]] static Derived with(totals_type totals) {
        Derived made;
        made.totals_ = std::move(totals);
        return made;
    }

    Derived raise(const replica_id& replica, std::size_t index, std::uint64_t total) {
        Derived delta;
        delta.totals_.raise(replica, index, total);
        totals_.raise(replica, index, total);
        return delta;
    }

    totals_type totals_;
};

template <class Derived, std::size_t N, std::size_t Inline>
std::vector<Derived> totals_lattice<Derived, N, Inline>::decompose() const {
    std::vector<Derived> parts;
    for (auto& each : totals_.decompose()) {
        parts.push_back(with(std::move(each)));
    }
    return parts;
}

template <class Derived, std::size_t N, std::size_t Inline>
void totals_lattice<Derived, N, Inline>::write(byte_writer& out) const {
    write_totals(out, totals_);
}

template <class Derived, std::size_t N, std::size_t Inline>
Derived totals_lattice<Derived, N, Inline>::read(byte_reader& in) {
    Derived made;
    read_totals(in, made.totals_);
    return made;
}

} // namespace phoenix::crdt::detail
