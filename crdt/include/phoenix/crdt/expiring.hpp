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
//
// A node that writes to an expired object may lack a renewal. Until it knows that there is none, it only hides the old
// content, by a *restart* with a mask (detail/masks.hpp). Readers and writes then use a copy without that content. If a
// renewal arrives, they see both parts. Otherwise, settle_restarts() removes the old one.
#pragma once

#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/deadlines.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/crdt/detail/masks.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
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
    static constexpr bool has_marks = detail::keeps_marks<T>;
    static constexpr bool forgets_alone = crdt::forgets_alone<T>;
    static constexpr std::uint64_t never = detail::no_expiry;

    /// Returns the state that readers see at `now`. It is bottom (empty) once the deadline is reached.
    [[nodiscard]] const T& at(std::uint64_t now) const {
        static const T bottom;
        return now < deadline() ? value() : bottom;
    }

    /// Returns the wrapped state, even after the deadline.
    [[nodiscard]] const T& value() const noexcept { return is_masked() ? masking_->shown : value_; }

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
        masking* const masked = is_masked() ? begin_masked_write() : nullptr;
        try {
            std::forward<Update>(update)(masked != nullptr ? masked->shown : value_,
                                         masked != nullptr ? masked->effect : delta.value_);
        } catch (...) {
            // The changes that were made until then stay.
            follow_write(here, delta);
            throw;
        }
        if (masked != nullptr || deadline() != never || value_.is_removed()) [[unlikely]] {
            follow_write(here, delta);
        }
    }

    // --- Restarts. Only a node calls these.

    /// Like start_anew(), but hides the content if the writer may lack a renewal of it (detail::writer_facts).
    void restart(const replica_id& here, std::uint64_t now, expiring& delta);

    /// Removes the restarts up to `time`, with the content that they hide. Returns the delta. Precondition: the replica
    /// has all renewals that must not be lost, and were made before that time.
    [[gnu::cold]] expiring settle_restarts(const replica_id& here, std::uint64_t time);

    [[nodiscard]] bool has_restarts() const noexcept {
        return masking_ != nullptr && deadline_.has_restarts();
    }

    /// True if a restart is in force.
    [[nodiscard]] bool is_masked() const noexcept {
        return masking_ != nullptr && !masking_->restarts.empty();
    }

    /// Returns a state without restarts that readers cannot tell from this one. It must not be joined.
    [[nodiscard, gnu::cold]] expiring without_restarts() const {
        expiring visible;
        visible.value_ = value();
        visible.deadline_ = deadline_;
        detail::deadlines ignored;
        visible.deadline_.drop_restarts(deadline_.restarts().front().by.replica, never, ignored);
        return visible;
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
    /// Precondition: is_masked() is false.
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
        delta.value_ = remove_content(here);
        deadline_.clear(here, delta.deadline_);
        update_masking();
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept { return value().is_removed(); }

    // The next functions leave a state with restarts alone. A fold, for example, would mix hidden and visible shares.

    [[nodiscard]] bool has_garbage() const {
        return !deadline_.has_restarts() &&
               (value_.has_garbage() || deadline_.has_garbage() || (is_removed() && !deadline_.empty()));
    }

    [[gnu::cold]] expiring collect(const expiring& stable, const replica_id& here) {
        expiring delta;
        if (!deadline_.has_restarts()) {
            delta.value_ = crdt::collect(value_, stable.value_, here);
            deadline_.collect(stable.deadline_, here);
        }
        return delta;
    }

    [[gnu::cold]] void forget(const expiring& earlier, const dot_vector& watermark)
        requires watermarked<T>
    {
        if (!deadline_.has_restarts()) {
            value_.forget(earlier.value_, watermark);
            deadline_.forget(earlier.deadline_, watermark);
        }
    }

    [[nodiscard, gnu::cold]] expiring forgotten(const dot_vector& watermark) const
        requires watermarked<T>
    {
        expiring delta;
        delta.value_ = value_.forgotten(watermark);
        // The dots of a mask are not in `value_`, but they were not removed either.
        for (const detail::restart_view& each : deadline_.restarts()) {
            delta.value_ = decode<T>(each.mask).forgotten(watermark, delta.value_);
        }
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
        if (deadline_.has_restarts()) {
            return delta;
        }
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
        if (deadline_.has_restarts()) {
            return delta;
        }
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
        if (masking_ != nullptr) [[unlikely]] {
            return false;
        }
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
        follow_join(theirs);
        return fresh;
    }

    /// Joins the value and the deadline, and returns the change of value(). See diff.hpp.
    [[nodiscard]] diff<T> join_and_diff(const expiring& delta) {
        if (masking_ != nullptr || delta.deadline_.has_restarts()) [[unlikely]] {
            return join_and_diff_masked(delta);
        }
        diff<T> changes = crdt::join_and_diff(value_, delta.value_);
        deadline_.join(delta.deadline_);
        return changes;
    }

    [[nodiscard]] diff<T> diff_to(const expiring& after) const {
        return diff_between(value(), after.value());
    }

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
        return (purpose == slice_purpose::hash ? value() : value_).is_large(purpose);
    }

    /// Every slice has the deadline, so that no data arrives under an outdated one.
    [[nodiscard, gnu::cold]] expiring slice(slice_cursor& cursor) const
        requires sliceable<T>
    {
        expiring part;
        part.value_ = (cursor.purpose == slice_purpose::hash ? value() : value_).slice(cursor);
        if (cursor.needs_small_members()) {
            part.deadline_ = deadline_;
        }
        if (cursor.purpose == slice_purpose::hash && cursor.is_done) {
            // The slices of a scan are empty, so their content omits the deadline.
            cursor.add_entry(deadline());
        }
        return part;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(value_) + meter(deadline_) +
               (masking_ != nullptr ? sizeof(masking) + meter(masking_->mask) + meter(masking_->shown) : 0);
    }

    friend bool operator==(const expiring& a, const expiring& b) {
        return a.value_ == b.value_ && a.deadline_ == b.deadline_;
    }

    void write(byte_writer& out) const {
        write_value(out, value_);
        deadline_.write(out);
    }

    void write_content(byte_writer& out) const {
        if (!is_removed()) {
            crdt::write_content(out, value());
            out.write_varint(deadline());
        }
    }

    [[nodiscard]] static expiring read(byte_reader& in) {
        expiring made;
        detail::assign_in_place(made.value_, [&] { return read_value<T>(in); });
        detail::assign_in_place(made.deadline_, [&] { return detail::deadlines::read(in); });
        if (made.deadline_.has_restarts()) [[unlikely]] {
            made.check_masks();
            made.update_masking();
        }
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

    /// The number of restarts beyond which a node that is cut off removes its own later content at once.
    static constexpr std::size_t restarts_kept = 8;

    /// Derived from the other two members.
    struct masking {
        /// The restarts that are in force. If there are none, the other members are bottom.
        std::vector<dot> restarts;
        /// The join of their masks.
        T mask;
        T shown;
        /// The delta of a running write to `shown`.
        T effect;
        /// Points to end_masked_write(), so that a file which only edits the type does not compile its join.
        void (expiring::*end_write)(expiring& delta) = nullptr;
    };

    struct masking_pointer : std::unique_ptr<masking> {
        masking_pointer() = default;

        masking_pointer(const masking_pointer& other)
            : std::unique_ptr<masking>(other != nullptr ? std::make_unique<masking>(*other) : nullptr) {}

        masking_pointer(masking_pointer&&) noexcept = default;

        masking_pointer& operator=(const masking_pointer& other) { return *this = masking_pointer(other); }

        masking_pointer& operator=(masking_pointer&&) noexcept = default;
        ~masking_pointer() = default;
    };

    [[nodiscard, gnu::cold]] masking* begin_masked_write() noexcept {
        detail::writer_facts::set_masked(true);
        return masking_.get();
    }

    /// Removes the hidden content, too. That includes the writes that a mask names, but that have yet to arrive.
    [[nodiscard]] T remove_content(const replica_id& here) {
        if (!is_masked()) [[likely]] {
            return value_.remove_all(here);
        }
        T delta = detail::remove_masked(value_, here, masking_->mask);
        delta.join(value_.remove_all(here));
        return delta;
    }

    /// Removes the content of value(), or of a copy of it.
    [[nodiscard, gnu::cold]] T remove_visible(T& state, const replica_id& here) const {
        detail::writer_facts::set_masked(is_masked());
        T delta = state.remove_all(here);
        detail::writer_facts::set_masked(false);
        return delta;
    }

    /// Removes the deadline after a write that has emptied the state, and leaves a spare of it after any other.
    [[gnu::noinline]] void follow_write(const replica_id& here, expiring& delta) {
        if (is_masked()) [[unlikely]] {
            (this->*masking_->end_write)(delta);
        }
        if (is_removed()) {
            deadline_.clear_visible(here, delta.deadline_);
        } else if (deadline() != never && !crdt::is_bottom(delta.value_)) {
            deadline_.leave_spare(here, delta.deadline_);
        }
    }

    [[gnu::cold]] void end_masked_write(expiring& delta) {
        detail::writer_facts::set_masked(false);
        delta.value_.join(masking_->effect);
        value_.join(masking_->effect);
        masking_->effect = T();
    }

    /// Must follow the join of both members.
    void follow_join(const expiring& theirs) {
        if (masking_ != nullptr || theirs.deadline_.has_restarts()) [[unlikely]] {
            follow_masked_join(theirs.value_);
        }
    }

    [[gnu::cold]] void follow_masked_join(const T& joined);
    [[nodiscard, gnu::cold]] diff<T> join_and_diff_masked(const expiring& delta);

    [[nodiscard]] std::vector<dot> restarts_in_force() const;

    /// Builds `masking_` anew, and returns true, if other restarts are in force than it was built for. Never frees it,
    /// since the program may be iterating over value().
    bool update_masking() { return (masking_ != nullptr || deadline_.has_restarts()) && rebuild_masking(); }

    [[gnu::cold]] bool rebuild_masking();

    /// Throws decode_error.
    [[gnu::cold]] void check_masks() const {
        for (const detail::restart_view& each : deadline_.restarts()) {
            static_cast<void>(decode<T>(each.mask));
        }
    }

    /// Includes the content that restarts hide.
    T value_;
    detail::deadlines deadline_;
    /// Not null while there are restarts, except in a delta that a mutator has made.
    masking_pointer masking_;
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
    follow_join(theirs);
}

template <removable T>
void expiring<T>::start_anew(const replica_id& here, expiring& delta) {
    delta.value_.join(remove_content(here));
    deadline_.start(here, delta.deadline_);
    update_masking();
}

template <removable T>
void expiring<T>::restart(const replica_id& here, std::uint64_t now, expiring& delta) {
    const detail::writer_facts* const facts = detail::writer_facts::current();
    const std::uint64_t doubted =
        std::max(is_removed() ? 0 : deadline(), masking_ != nullptr ? deadline_.latest_restart() : 0);
    if (doubted == 0 || facts == nullptr || facts->is_settled(doubted)) {
        return start_anew(here, delta);
    }
    // Nobody can have renewed content that has never left this side of a partition. A log cannot remove it alone,
    // since a mark also covers the earlier entries of its writer.
    const bool is_unshared = !has_marks && is_masked() && masking_->restarts.size() >= restarts_kept &&
                             !facts->may_have_spread(deadline_.latest_restart());
    std::vector<std::byte> mask;
    if (is_unshared) {
        masking_->effect = remove_visible(masking_->shown, here);
        end_masked_write(delta);
    } else if (!is_removed()) {
        T removed = value();
        T all = remove_visible(removed, here);
        // A renewal that ended between two restarts voids only the earlier one, so each mask includes those before it.
        if (is_masked()) {
            all.join(masking_->mask);
        }
        mask = encode(all);
    }
    deadline_.restart(here, now, std::move(mask), delta.deadline_);
    update_masking();
}

template <removable T>
expiring<T> expiring<T>::settle_restarts(const replica_id& here, std::uint64_t time) {
    expiring delta;
    for (const detail::restart_view& each : deadline_.restarts()) {
        if (each.time <= time && !each.is_void) {
            delta.value_.join(detail::remove_masked(value_, here, decode<T>(each.mask)));
        }
    }
    deadline_.drop_restarts(here, time, delta.deadline_);
    follow_masked_join(delta.value_);
    return delta;
}

template <removable T>
std::vector<dot> expiring<T>::restarts_in_force() const {
    std::vector<dot> found;
    for (const detail::restart_view& each : deadline_.restarts()) {
        if (!each.is_void) {
            found.push_back(each.by);
        }
    }
    return found;
}

template <removable T>
bool expiring<T>::rebuild_masking() {
    masking made{restarts_in_force(), T(), T(), T(), &expiring::end_masked_write};
    if (masking_ == nullptr) {
        masking_.reset(new masking());
    }
    if (made.restarts == masking_->restarts) {
        return false;
    }
    for (const detail::restart_view& each : deadline_.restarts()) {
        if (!each.is_void) {
            made.mask.join(decode<T>(each.mask));
        }
    }
    if (!made.restarts.empty()) {
        made.shown = value_;
        made.shown.join(made.mask);
    }
    *masking_ = std::move(made);
    return true;
}

template <removable T>
void expiring<T>::follow_masked_join(const T& joined) {
    if (!deadline_.has_restarts()) {
        masking_.reset();
    } else if (!rebuild_masking() && is_masked()) {
        masking_->shown.join(joined);
    }
}

template <removable T>
diff<T> expiring<T>::join_and_diff_masked(const expiring& delta) {
    deadline_.join(delta.deadline_);
    if (restarts_in_force() != (masking_ != nullptr ? masking_->restarts : std::vector<dot>())) {
        const T before = value();
        value_.join(delta.value_);
        follow_masked_join(delta.value_);
        return diff_between(before, value());
    }
    if (is_masked()) {
        value_.join(delta.value_);
        return crdt::join_and_diff(masking_->shown, delta.value_);
    }
    diff<T> changes = crdt::join_and_diff(value_, delta.value_);
    follow_masked_join(delta.value_);
    return changes;
}

} // namespace phoenix::crdt
