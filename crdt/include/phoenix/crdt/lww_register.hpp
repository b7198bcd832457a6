// A register that keeps the write with the latest timestamp.
//
//   lww_register<std::string> title;
//   auto delta = title.set(here, "tea", clock.now(wall_us));
//   other.join(delta);
//   clock.receive(title.stamp()->time, wall_us);   // makes the next write later than this one
//   title.value().value_or("untitled");
//
// Writes are ordered by time, replica, hash of the value and bytes of the value, so all replicas keep the same
// write even if timestamps are equal. The other writes are lost; an mv_register keeps all concurrent writes. A write
// that is older than the current one changes nothing and returns an empty delta. When you read a value, pass its
// timestamp to the clock, as in the example. Otherwise, a write can lose to the value that it was meant to replace.
//
// A timestamp from the far future is accepted like any other. If only some replicas refused it, they would diverge
// forever. A write with such a timestamp wins until the clocks reach that time. A hybrid_clock does not jump ahead to
// such a timestamp, so writes to other registers are not affected.
//
// To find out whether their values differ, replicas can exchange digests, which contain the timestamp, the
// replica and a 64-bit hash of the value. If one replica writes two values with the same timestamp and the same hash,
// digests cannot tell them apart. This never happens if each timestamp is used only once. Source: P. R. Johnson, R. H.
// Thomas, The Maintenance of Duplicate Databases (RFC 677, 1975).
#pragma once

#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/write_stamp.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// Identifies the write that a register holds, if any.
struct lww_register_digest {
    struct write_mark {
        write_stamp stamp;
        std::uint64_t value_hash = 0;

        friend auto operator<=>(const write_mark&, const write_mark&) = default;

        void write(byte_writer& out) const {
            stamp.write(out);
            out.write_fixed64(value_hash);
        }

        [[nodiscard]] static write_mark read(byte_reader& in) {
            const write_stamp stamp = write_stamp::read(in);
            return {stamp, in.read_fixed64()};
        }
    };

    std::optional<write_mark> last;

    friend bool operator==(const lww_register_digest&, const lww_register_digest&) = default;

    void write(byte_writer& out) const { write_value(out, last); }

    [[nodiscard]] static lww_register_digest read(byte_reader& in) {
        return {read_value<std::optional<write_mark>>(in)};
    }
};

template <register_value Value>
class lww_register {
public:
    static constexpr bool keeps_values = true;

    class editor;

    using value_type = Value;
    using digest_type = lww_register_digest;

    using operations = timed_register_operations<Value>;
    using operation = std::variant<typename operations::set>;

    lww_register set(const replica_id& here, const Value& value, const timestamp& time) {
        detail::expect_within_limit(value);
        lww_register written;
        written.value_ = value;
        written.stamp_ = {time, here};
        return delta_and_merge(written);
    }

    /// Like set(), with the result of edit(Value&) on the value, or on Value() if there is none. Unknown members stay:
    /// see kept::update().
    template <std::invocable<Value&> Edit>
    lww_register update(const replica_id& here, Edit&& edit, const timestamp& time) {
        if (!value_ && !is_tombstone_) {
            detail::expect_no_unloaded_value();
        }
        lww_register written = *this;
        written.is_tombstone_ = false;
        written.bytes_.update(written.value_ ? *written.value_ : written.value_.emplace(),
                              std::forward<Edit>(edit));
        detail::expect_within_limit(written.value_);
        written.stamp_ = {time, here};
        return delta_and_merge(written);
    }

    [[nodiscard]] const std::optional<Value>& value() const noexcept { return value_; }

    /// The time and replica of the write; null if no value was set. Valid until the register changes.
    [[nodiscard]] const write_stamp* stamp() const noexcept { return value_ ? &stamp_ : nullptr; }

    // --- The requirements of `removable` (gc.hpp).

    /// Replaces the value by a tombstone with the same stamp. So writes with later stamps survive.
    lww_register remove_all(const replica_id& /*here*/) {
        return value_ ? delta_and_merge(tombstone(stamp_)) : lww_register();
    }

    [[nodiscard]] bool is_removed() const noexcept { return !value_; }

    [[nodiscard]] bool has_garbage() const noexcept { return is_tombstone_; }

    /// Afterwards, a write must have a later timestamp than the removed one, as in lww_map::compact().
    void collect(const lww_register& stable, const replica_id& /*here*/) {
        if (is_tombstone_ && leq(stable)) {
            *this = lww_register();
        }
    }

    // --- Other functions.

    void join(const lww_register& theirs) {
        if (!theirs.leq(*this)) {
            *this = theirs;
        }
    }

    [[nodiscard]] lww_register delta_and_merge(const lww_register& theirs) {
        if (theirs.leq(*this)) {
            return {};
        }
        *this = theirs;
        return theirs;
    }

    [[nodiscard]] bool leq(const lww_register& theirs) const {
        if (is_bottom() || theirs.is_bottom()) {
            return is_bottom();
        }
        if (stamp_ != theirs.stamp_) {
            return stamp_ < theirs.stamp_;
        }
        if (!value_ || !theirs.value_) {
            return theirs.is_tombstone_;
        }
        return (bytes_ == theirs.bytes_ && detail::same_value(*value_, *theirs.value_)) ||
               detail::compare_values(slot(), theirs.slot()) <= 0;
    }

    [[nodiscard]] bool is_bottom() const noexcept { return !value_ && !is_tombstone_; }

    [[nodiscard]] digest_type digest() const { return {is_bottom() ? std::nullopt : std::optional(mark())}; }

    [[nodiscard]] lww_register delta_since(const digest_type& theirs) const {
        return !is_bottom() && (!theirs.last || *theirs.last < mark()) ? *this : lww_register();
    }

    [[nodiscard]] std::vector<lww_register> decompose() const {
        return is_bottom() ? std::vector<lww_register>() : std::vector<lww_register>{*this};
    }

    lww_register apply(const replica_id& here, const operation& what) {
        const auto& write = std::get<typename operations::set>(what);
        lww_register written;
        written.assign(write.value);
        written.stamp_ = {write.time, here};
        return delta_and_merge(written);
    }

    /// See diff.hpp.
    [[nodiscard]] std::optional<Value> observe() const { return value(); }

    void explain(explanation& facts) const {
        if (value_) {
            facts.add(explanation::verdict::stands, value_text(slot()), "last set " + to_string(stamp_));
        } else if (is_tombstone_) {
            facts.add(explanation::verdict::gone, {}, "removed, last set " + to_string(stamp_));
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(value_); }

    friend bool operator==(const lww_register& a, const lww_register& b) {
        return a.value_.has_value() == b.value_.has_value() && a.is_tombstone_ == b.is_tombstone_ &&
               a.stamp_ == b.stamp_ && a.bytes_ == b.bytes_ &&
               (!a.value_ || detail::same_value(*a.value_, *b.value_));
    }

    void write(byte_writer& out) const {
        if (is_tombstone_) {
            out.write_varint(tombstone_tag);
            stamp_.write(out);
        } else {
            write_content(out);
        }
    }

    void write_content(byte_writer& out) const {
        write_value(out, value_.has_value());
        if (value_) {
            stamp_.write(out);
            bytes_.write(out, *value_);
        }
    }

    [[nodiscard]] static lww_register read(byte_reader& in) {
        lww_register made;
        const std::uint64_t tag = in.read_varint(tombstone_tag, "the tag of a register");
        if (tag == tombstone_tag) {
            made = tombstone(write_stamp::read(in));
        } else if (tag != 0) {
            made.stamp_ = write_stamp::read(in);
            made.value_ = made.bytes_.read(in);
        }
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    static constexpr std::uint64_t tombstone_tag = 2;

    [[nodiscard]] static lww_register tombstone(const write_stamp& removed) {
        lww_register made;
        made.stamp_ = removed;
        made.is_tombstone_ = true;
        return made;
    }

    /// A tombstone has the greatest hash, since it wins over the values with its stamp.
    [[nodiscard]] lww_register_digest::write_mark mark() const {
        return {stamp_, value_ ? bytes_hash(slot()) : ~std::uint64_t{0}};
    }

    /// Precondition: there is a value.
    [[nodiscard]] decltype(auto) slot() const { return bytes_.slot(*value_); }

    void assign(const value_slot<Value>& written) {
        value_ = slot_value<Value>(written);
        bytes_ = detail::writer_bytes<Value>::of(written);
    }

    std::optional<Value> value_;
    [[no_unique_address]] detail::writer_bytes<Value> bytes_;
    write_stamp stamp_;
    /// If true, there is no value, and `stamp_` belongs to the removed write.
    bool is_tombstone_ = false;
};

template <register_value Value>
class lww_register<Value>::editor : public detail::state_editor<lww_register> {
public:
    using detail::state_editor<lww_register>::state_editor;

    void set(const Value& value, const timestamp& time) { this->call(&lww_register::set, value, time); }

    template <std::invocable<Value&> Edit>
    void update(Edit&& edit, const timestamp& time) {
        this->delta().join(this->state().update(this->here(), std::forward<Edit>(edit), time));
    }
};

} // namespace phoenix::crdt
