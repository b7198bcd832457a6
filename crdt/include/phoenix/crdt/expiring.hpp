// Adds a deadline to any removable type (gc.hpp). After the deadline, readers see an empty state.
//
//   expiring<or_set<std::string>> basket;
//   auto delta = basket.change(here, now, [&](auto& set) { return set.add(here, "tea"); });
//   delta.join(basket.expire_at(here, now + hour));
//   basket.at(now + hour).contains("tea");  // false
//
// The deadline covers the whole state. A new deadline replaces all deadlines that its writer has seen. Among concurrent
// deadlines, the latest wins; `never` is later than all others. A change to a new, removed or expired state first
// clears the state and sets its deadline to `never`. Data that arrives afterwards is visible, even if another replica
// wrote it before the expiry. A state that becomes empty loses its deadline, but a concurrent write keeps the deadline
// under which it was made (detail/deadlines.hpp). The type reads no clock; times may have any unit.
#pragma once

#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/deadlines.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/slice.hpp>

#include <cstddef>
#include <cstdint>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

namespace detail {

template <class T>
struct digest_of : std::type_identity<T> {};

template <decomposable T>
struct digest_of<T> : std::type_identity<typename T::digest_type> {};

/// The plain form (plain_form.hpp) of an expiring<T>.
template <class T>
struct plain_expiring {
    [[nodiscard, gnu::always_inline]] bool read(byte_reader& in) {
        if (!value.read(in)) {
            return false;
        }
        // Most deltas end with two zeros, which is a bottom deadline.
        return in.remaining() == 2 ? (in.read_byte() | in.read_byte()) == 0 : deadline.read(in);
    }

    void check() const { check_plain(value); }

    [[nodiscard]] plain_facts facts() const noexcept {
        plain_facts found = facts_of(value);
        found.deadline = deadline.latest();
        found.has_garbage = found.has_garbage || deadline.has_garbage();
        found.has_renewal = deadline.has_renewal();
        found.is_simple = found.is_simple && found.deadline == no_expiry &&
                          deadline.all.entries().size() <= 1 && !found.has_garbage && !found.has_renewal;
        return found;
    }

    [[nodiscard]] bool join(plain_expiring& delta) {
        if (delta.deadline.is_bottom()) [[likely]] {
            return value.join(delta.value);
        }
        if (deadline.has_only_spares()) {
            return false; // see expiring::join_plain()
        }
        deadline.join(delta.deadline);
        return value.join(delta.value);
    }

    void write(byte_writer& out) const {
        value.write(out);
        deadline.write(out);
    }

    void write_content(byte_writer& out) const {
        value.write_content(out);
        out.write_varint(deadline.latest());
    }

    typename T::plain_form value;
    plain_deadlines deadline;
};

} // namespace detail

template <removable T>
class expiring {
public:
    using value_type = T;
    using digest_type = std::pair<typename detail::digest_of<T>::type, causal_digest>;
    using plain_form = detail::plain_expiring<T>;

    static constexpr bool has_tombstones = keeps_tombstones<T>;
    static constexpr bool forgets_alone = crdt::forgets_alone<T>;
    static constexpr std::uint64_t never = detail::no_expiry;

    /// Returns the state that readers see at `now`. It is bottom (empty) once the deadline is reached.
    [[nodiscard]] const T& at(std::uint64_t now) const {
        static const T bottom;
        return now < deadline() ? value_ : bottom;
    }

    /// Returns the wrapped state, even after the deadline.
    [[nodiscard]] const T& value() const noexcept { return value_; }

    /// True if readers see anything at this time.
    [[nodiscard]] bool exists(std::uint64_t now) const { return !is_removed() && now < deadline(); }

    [[nodiscard]] std::uint64_t deadline() const noexcept { return deadline_.latest(); }

    [[nodiscard]] const detail::deadlines& deadlines() const noexcept { return deadline_; }

    /// Calls change(state), which changes the state and returns its delta.
    template <class Change>
    expiring change(const replica_id& here, std::uint64_t now, Change&& change) {
        expiring delta;
        update(here, now, delta,
               [&](T& state, T& inner_delta) { inner_delta.join(std::forward<Change>(change)(state)); });
        return delta;
    }

    /// Calls update(state, state_delta), which must change `state` and join the change into `state_delta`. `state` is
    /// the value that this object wraps, and `state_delta` is the value that `delta` wraps.
    template <class Update>
    void update(const replica_id& here, std::uint64_t now, expiring& delta, Update&& update) {
        if (!exists(now)) {
            start_anew(here, delta);
        }
        update_existing(here, delta, std::forward<Update>(update));
    }

    /// The two steps of update(). start_anew() clears the state and its deadline, and joins that change into `delta`.
    void start_anew(const replica_id& here, expiring& delta);

    template <class Update>
    void update_existing(const replica_id& here, expiring& delta, Update&& update) {
        try {
            std::forward<Update>(update)(value_, delta.value_);
        } catch (...) {
            // The changes that were made until then stay.
            follow_write(here, delta);
            throw;
        }
        if (deadline() != never || is_removed()) [[unlikely]] {
            follow_write(here, delta);
        }
    }

    /// Sets the deadline; `never` removes it. exists() must be true; otherwise, expired data would reappear.
    expiring expire_at(const replica_id& here, std::uint64_t time);

    /// Like the function above, but joins the change into a delta.
    void renew(const replica_id& here, std::uint64_t time, expiring& delta) {
        deadline_.renew(here, time, delta.deadline_);
    }

    void renew(const replica_id& here, std::uint64_t time, detail::plain_deadlines& delta) {
        deadline_.renew(here, time, delta);
    }

    /// Like update_existing() with a write to a register, but records the change in the two parts of a plain delta.
    template <class Write>
    void write_plainly(const replica_id& here, detail::plain_writes& writes, detail::plain_deadlines& spares,
                       Write&& written) {
        value_.write_plainly(here, writes, std::forward<Write>(written));
        if (deadline() != never) [[unlikely]] {
            deadline_.leave_spare(here, spares);
        }
    }

    // --- The requirements of gc.hpp.

    [[gnu::cold]] expiring remove_all(const replica_id& here) {
        expiring delta;
        delta.value_ = value_.remove_all(here);
        deadline_.clear(here, delta.deadline_);
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept { return value_.is_removed(); }

    [[nodiscard]] bool has_garbage() const {
        return value_.has_garbage() || deadline_.has_garbage() || (is_removed() && !deadline_.empty());
    }

    [[gnu::cold]] expiring collect(const expiring& stable, const replica_id& here) {
        expiring delta;
        delta.value_ = crdt::collect(value_, stable.value_, here);
        deadline_.collect(stable.deadline_, here);
        return delta;
    }

    [[gnu::cold]] void forget(const expiring& earlier, const dot_vector& watermark)
        requires watermarked<T>
    {
        value_.forget(earlier.value_, watermark);
        deadline_.forget(earlier.deadline_, watermark);
    }

    [[nodiscard, gnu::cold]] expiring forgotten(const dot_vector& watermark) const
        requires watermarked<T>
    {
        expiring delta;
        delta.value_ = value_.forgotten(watermark);
        delta.deadline_ = deadline_.forgotten(watermark);
        return delta;
    }

    [[nodiscard, gnu::cold]] expiring forgotten(const dot_vector& watermark, const expiring& other) const
        requires watermarked<T>
    {
        expiring delta;
        delta.value_ = value_.forgotten(watermark, other.value_);
        delta.deadline_ = deadline_.forgotten(watermark, other.deadline_);
        return delta;
    }

    [[gnu::cold]] expiring tidy(const replica_id& here) {
        expiring delta;
        if constexpr (tidyable<T>) {
            delta.value_ = value_.tidy(here);
        }
        if (is_removed()) {
            deadline_.tidy(here, delta.deadline_);
        }
        return delta;
    }

    /// Also drops the spares of the ended replicas, so T need not be foldable.
    [[gnu::cold]] expiring fold(const replica_id& here, const dot_vector& ended) {
        expiring delta;
        if constexpr (foldable<T>) {
            delta.value_ = value_.fold(here, ended);
        }
        deadline_.fold(here, ended, is_removed(), delta.deadline_);
        return delta;
    }

    // --- The requirements of delta_crdt and decomposable (lattice.hpp).

    void join(const expiring& theirs);

    /// The form looks for the end of the bytes, so it cannot be nested. A deadline for a state that has none is not
    /// joined, since a store must count it if it is a late renewal.
    [[nodiscard]] bool join_plain(plain_form& delta)
        requires(detail::has_plain_form<T> && !requires { T::never; })
    {
        if (delta.deadline.is_bottom()) [[likely]] {
            return value_.join_plain(delta.value);
        }
        if (deadline_.has_only_spares() || !value_.join_plain(delta.value)) {
            return false;
        }
        deadline_.join(delta.deadline);
        return true;
    }

    [[nodiscard]] expiring delta_and_merge(const expiring& theirs) {
        expiring fresh;
        fresh.value_ = crdt::delta_and_merge(value_, theirs.value_);
        fresh.deadline_ = deadline_.delta_and_merge(theirs.deadline_);
        return fresh;
    }

    /// Joins the value and the deadline, and returns the change of value(). See diff.hpp.
    [[nodiscard]] diff<T> join_and_diff(const expiring& delta) {
        diff<T> changes = crdt::join_and_diff(value_, delta.value_);
        deadline_.join(delta.deadline_);
        return changes;
    }

    [[nodiscard]] diff<T> diff_to(const expiring& after) const { return diff_between(value_, after.value_); }

    [[nodiscard]] bool leq(const expiring& theirs) const {
        return value_.leq(theirs.value_) && deadline_.leq(theirs.deadline_);
    }

    [[nodiscard]] bool is_bottom() const { return crdt::is_bottom(value_) && deadline_.is_bottom(); }

    [[nodiscard, gnu::cold]] digest_type digest(std::uint64_t seed = 0) const
        requires decomposable<T>
    {
        return {crdt::digest(value_, seed), deadline_.digest(seed)};
    }

    [[nodiscard, gnu::cold]] expiring delta_since(const digest_type& theirs) const
        requires decomposable<T>
    {
        expiring delta;
        delta.value_ = value_.delta_since(theirs.first);
        delta.deadline_ = deadline_.delta_since(theirs.second);
        return delta;
    }

    [[nodiscard]] std::vector<expiring> decompose() const
        requires decomposable<T>
    {
        std::vector<expiring> parts;
        for (T& part : value_.decompose()) {
            parts.emplace_back().value_ = std::move(part);
        }
        for (auto& part : deadline_.decompose()) {
            parts.emplace_back().deadline_ = std::move(part);
        }
        return parts;
    }

    [[nodiscard]] bool is_large(slice_purpose purpose) const
        requires sliceable<T>
    {
        return value_.is_large(purpose);
    }

    /// Every slice has the deadline, so that no data arrives under an outdated one.
    [[nodiscard, gnu::cold]] expiring slice(slice_cursor& cursor) const
        requires sliceable<T>
    {
        expiring part;
        part.value_ = value_.slice(cursor);
        if (cursor.needs_small_members()) {
            part.deadline_ = deadline_;
        }
        if (cursor.purpose == slice_purpose::hash && cursor.is_done) {
            // The slices of a scan are empty, so their content omits the deadline.
            cursor.add_entry(deadline());
        }
        return part;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(value_) + meter(deadline_); }

    friend bool operator==(const expiring&, const expiring&) = default;

    void write(byte_writer& out) const {
        write_value(out, value_);
        deadline_.write(out);
    }

    void write_content(byte_writer& out) const {
        if (!is_removed()) {
            crdt::write_content(out, value_);
            out.write_varint(deadline());
        }
    }

    [[nodiscard]] static expiring read(byte_reader& in) {
        expiring made;
        detail::assign_in_place(made.value_, [&] { return read_value<T>(in); });
        detail::assign_in_place(made.deadline_, [&] { return detail::deadlines::read(in); });
        return made;
    }

    void explain(explanation& facts) const
        requires explainable<T>
    {
        value_.explain(facts);
        facts.path.emplace_back("deadline");
        deadline_.explain(facts);
        facts.path.pop_back();
    }

private:
    template <class...>
    friend class detail::converter;

    /// Removes the deadline after a write that has emptied the state, and leaves a spare of it after any other.
    [[gnu::noinline]] void follow_write(const replica_id& here, expiring& delta) {
        if (is_removed()) {
            deadline_.clear(here, delta.deadline_);
        } else if (deadline() != never && !crdt::is_bottom(delta.value_)) {
            deadline_.leave_spare(here, delta.deadline_);
        }
    }

    T value_;
    detail::deadlines deadline_;
};

template <removable T>
expiring<T> expiring<T>::expire_at(const replica_id& here, std::uint64_t time) {
    expiring delta;
    deadline_.renew(here, time, delta.deadline_);
    return delta;
}

template <removable T>
void expiring<T>::join(const expiring& theirs) {
    value_.join(theirs.value_);
    deadline_.join(theirs.deadline_);
}

template <removable T>
void expiring<T>::start_anew(const replica_id& here, expiring& delta) {
    delta.value_.join(value_.remove_all(here));
    deadline_.start(here, delta.deadline_);
}

} // namespace phoenix::crdt
