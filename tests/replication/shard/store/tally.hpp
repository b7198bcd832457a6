// Versions 2 and 3 of `grow_counter`, for tests of upgrades. Besides the total, both store the largest single
// increment.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>

namespace phoenix::replication::testing {

class tally {
public:
    using operation = crdt::grow_counter::operation;

    tally() = default;

    explicit tally(crdt::grow_counter value) : value_(std::move(value)) {}

    explicit operator crdt::grow_counter() const { return value_; }

    [[nodiscard]] std::uint64_t value() const { return value_.value(); }

    [[nodiscard]] std::uint64_t largest() const { return largest_; }

    tally add(const crdt::replica_id& self, std::uint64_t amount) {
        tally delta(value_.increment(self, amount));
        delta.largest_ = largest_ = std::max(largest_, amount);
        return delta;
    }

    /// Like add(), but leaves largest() as it is, so that the first version can express the change.
    tally add_to_total(const crdt::replica_id& self, std::uint64_t amount) {
        return tally(value_.increment(self, amount));
    }

    tally apply(const crdt::replica_id& self, const operation& increment) {
        return add(self, static_cast<std::uint64_t>(std::get<0>(increment).amount));
    }

    void join(const tally& other) {
        value_.join(other.value_);
        largest_ = std::max(largest_, other.largest_);
    }

    [[nodiscard]] bool leq(const tally& other) const {
        return value_.leq(other.value_) && largest_ <= other.largest_;
    }

    void write(crdt::byte_writer& out) const {
        crdt::write_value(out, largest_);
        crdt::write_value(out, value_);
    }

    [[nodiscard]] static tally read(crdt::byte_reader& in) {
        const auto largest = crdt::read_value<std::uint64_t>(in);
        tally state(crdt::read_value<crdt::grow_counter>(in));
        state.largest_ = largest;
        return state;
    }

    friend bool operator==(const tally&, const tally&) = default;

private:
    crdt::grow_counter value_;
    std::uint64_t largest_ = 0;
};

/// The third version. It has the same fields as the second one.
class late_tally {
public:
    late_tally() = default;

    explicit late_tally(tally value) : value_(std::move(value)) {}

    explicit operator tally() const { return value_; }

    [[nodiscard]] std::uint64_t value() const { return value_.value(); }

    void join(const late_tally& other) { value_.join(other.value_); }

    [[nodiscard]] bool leq(const late_tally& other) const { return value_.leq(other.value_); }

    void write(crdt::byte_writer& out) const { value_.write(out); }

    [[nodiscard]] static late_tally read(crdt::byte_reader& in) { return late_tally(tally::read(in)); }

    friend bool operator==(const late_tally&, const late_tally&) = default;

private:
    tally value_;
};

} // namespace phoenix::replication::testing
