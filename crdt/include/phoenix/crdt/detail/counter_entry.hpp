// The entries of a counter, and its plain form. resettable_counter.hpp explains shares, floors, sums and anchors.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace phoenix::crdt::detail {

/// Totals of increments and of decrements.
struct counter_amounts {
    std::uint64_t plus = 0;
    std::uint64_t minus = 0;

    [[nodiscard]] bool is_zero() const noexcept { return (plus | minus) == 0; }

    friend bool operator==(const counter_amounts&, const counter_amounts&) = default;
};

/// The value under one dot of a counter: a share, a floor or a sum.
struct counter_entry {
    /// The entry's own dot if it is a share. For a floor, the dot that the reset has removed; for a sum, the anchor.
    dot share;
    /// The distance from `share` to the dot with which that share began. A writer begins a new share when it has none,
    /// and the floors of its earlier shares must not apply to that.
    std::uint64_t age = 0;
    /// Zero in a floor. In a sum, at least one of the two amounts is zero.
    counter_amounts total = {};
    /// In a share, the floors that its writer has absorbed: nowhere above `total`, and not equal to it. They cannot be
    /// subtracted from `total`, because the floors of concurrent resets may still arrive.
    counter_amounts floor = {};
    /// The dots that a sum has replaced, in ascending order. Null in the other kinds, and never empty.
    std::shared_ptr<const std::vector<dot>> names = {};

    [[nodiscard]] bool is_sum() const noexcept { return names != nullptr; }

    [[nodiscard]] bool is_share() const noexcept { return !is_sum() && !total.is_zero(); }

    [[nodiscard]] bool is_floor() const noexcept { return total.is_zero() && !is_sum(); }

    /// Returns the dot with which the share began, which identifies it.
    [[nodiscard]] dot birth() const noexcept { return {share.replica, share.counter - age}; }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return is_sum() ? heap_meter::block(2 * sizeof(std::vector<dot>)) + meter(*names) : 0;
    }

    friend bool operator==(const counter_entry& a, const counter_entry& b) noexcept;

    /// Omits the dot of a share, which the store has.
    void write(byte_writer& out) const;
    /// If the result is a share, the caller must set its dot, and check that the counter is above `age`.
    [[nodiscard]] static counter_entry read(byte_reader& in);
};

/// The plain form (plain_form.hpp) of a counter: one share. plain_dots describes `fields`.
struct plain_count {
    [[nodiscard]] bool read(byte_reader& in, std::uint64_t fields = 0);

    [[nodiscard]] bool join(const plain_count& delta) noexcept {
        if (!delta.dots.replaces(dots.writer, dots.last)) {
            return false;
        }
        dots = {dots.writer, std::min(dots.first, delta.dots.first), delta.dots.last};
        age = delta.age;
        total = delta.total;
        floor = delta.floor;
        return true;
    }

    void write(byte_writer& out, std::uint64_t fields = 0) const;
    void write_content(byte_writer& out, std::uint64_t fields = 0) const;

    [[nodiscard]] counter_entry entry() const noexcept {
        return {{dots.writer, dots.last}, age, total, floor};
    }

    plain_dots dots;
    std::uint64_t age = 0;
    counter_amounts total;
    counter_amounts floor;
};

} // namespace phoenix::crdt::detail
