// The common base of types whose state is a dot store (detail/dot_store.hpp) and its causal context.
//
// A type derives from `causal<Type, Store>` and adds mutators. It is then `delta_crdt`, `decomposable` and `removable`:
//
//   mine.join(theirs);                                // least upper bound
//   const auto fresh = mine.delta_and_merge(theirs);  // join() that returns the part that was new
//   theirs.join(mine.delta_since(theirs.digest()));   // synchronization by digest
//
// A join or a mutator throws if memory runs out, or if a key or value cannot be copied. The state stays valid, with the
// changes made so far. A failed join can be repeated. If a mutator throws, the delta may lack changes that the state
// contains, but not vice versa. Synchronization by digest delivers the missing changes. However, the state may become
// invalid if a move throws, or if memory runs out again during the cleanup after a failed join.
//
// Source: P. S. Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types (2018), section 7. For decompose(),
// see the sources in lattice.hpp.
#pragma once

#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/causal_digest.hpp>
#include <phoenix/crdt/detail/causal_edit.hpp>
#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/detail/store_diff.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

template <class Derived, detail::dot_store Store>
class causal {
public:
    using digest_type = causal_digest;
    using store_type = Store;
    using operation = typename Store::operation;

    void join(const Derived& theirs);

    [[nodiscard]] Derived delta_and_merge(const Derived& theirs);

    [[nodiscard, gnu::cold]] bool leq(const Derived& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return context_.empty(); }

    [[nodiscard, gnu::cold]] digest_type digest(std::uint64_t seed = 0) const;

    [[nodiscard, gnu::cold]] Derived delta_since(const digest_type& theirs) const;

    /// Returns a part for each dot, even for those that were removed or skipped.
    [[nodiscard]] std::vector<Derived> decompose() const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(store_) + meter(context_); }

    /// True if both states have seen the same dots, and their stores are equal.
    friend bool operator==(const Derived& a, const Derived& b) {
        return a.context_ == b.context_ &&
               a.store_.equals(b.store_, detail::slot_map(a.context_, b.context_));
    }

    /// Calls `edit(editor)` and joins all changes into `delta`, so that many changes form a single delta. The editor
    /// has the mutators of the type, without their argument `here`. `delta` may already contain changes that `here`
    /// made to this object. If `edit` throws, `delta` contains the changes of all mutators that returned.
    template <class Edit>
    void edit(const replica_id& here, Derived& delta, Edit&& edit) {
        detail::causal_edit changes(context_, source(), here, delta.context_);
        try {
            edit(typename Store::editor(store_, delta.store_, changes));
        } catch (...) {
            changes.finish_broken(delta.source());
            throw;
        }
        changes.finish();
        if (changes.mine.detached != nullptr) [[unlikely]] {
            add_detached(changes.mine, delta.context_);
        }
    }

    /// Drops data that is kept only for replicas that lag behind (lattice.hpp).
    void compact(const Derived& stable)
        requires detail::compactable_store<Store>
    {
        compact(stable.context_);
    }

    void compact(const causal_context& stable)
        requires detail::compactable_store<Store>
    {
        detail::dot_changes changes;
        store_.compact(detail::stable_dots(stable, context_), changes);
    }

    // --- The requirements of the concepts `removable` and `watermarked` (gc.hpp).

    /// The markers of a compactable store beat concurrent writes, so they must wait until no such write can arrive.
    static constexpr bool forgets_alone = !detail::compactable_store<Store>;

    Derived remove_all(const replica_id& here);

    [[nodiscard]] bool is_removed() const noexcept { return !detail::is_present(store_); }

    [[nodiscard]] bool has_garbage() const;

    /// Drops the dots of each replica that has no live dots in `stable`, and has not written since. Of other replicas,
    /// drops the intervals below their lowest live dot. Also removes the dots that compact() drops, as a delta.
    [[gnu::cold]] std::conditional_t<detail::compactable_store<Store>, Derived, void>
    collect(const Derived& stable, const replica_id& here);

    /// Drops the same removed dots as collect(), as far as they lie in the watermark.
    [[gnu::cold]] void forget(const Derived& earlier, const dot_vector& watermark);

    [[nodiscard, gnu::cold]] Derived forgotten(const dot_vector& watermark) const {
        Derived delta;
        delta.context_ = context_.missing(watermark);
        return delta;
    }

    [[nodiscard, gnu::cold]] Derived forgotten(const dot_vector& watermark, const Derived& other) const {
        Derived delta;
        delta.context_ = context_.missing(watermark, other.context_);
        return delta;
    }

    // --- The requirements of `tidyable` and `foldable` (gc.hpp), for stores that contain counters. Each call changes
    // at most 4,096 counters.

    [[gnu::cold]] Derived tidy(const replica_id& here)
        requires detail::foldable_store<Store>
    {
        return fold_counters({.here = here});
    }

    [[gnu::cold]] Derived fold(const replica_id& here, const dot_vector& ended)
        requires detail::foldable_store<Store>
    {
        return fold_counters({.here = here, .ended = &ended});
    }

    /// See detail/masks.hpp.
    [[gnu::cold]] Derived remove_masked(const replica_id& here, const Derived& mask)
        requires detail::foldable_store<Store>
    {
        join(mask);
        Derived delta = fold_counters(
            {.here = here, .mask = &mask.context_, .context = &context_, .counters_left = SIZE_MAX});
        // The mask's floors are gone, so its context says it all.
        delta.context_.join(mask.context_);
        return delta;
    }

    // --- The requirements of `sliceable` (slice.hpp), for stores that have keys.

    [[nodiscard]] bool is_large(slice_purpose purpose) const {
        if (purpose == slice_purpose::hash && detail::compactable_store<Store>) {
            if constexpr (is_hashed_by_entry) {
                return store_.entries().present() > unsliced_entries_max;
            }
            return false;
        }
        const std::size_t keys = detail::nested_keys(store_);
        return keys > unsliced_entries_max || (keys > 0 && context_.count() > unsliced_entries_max &&
                                               detail::dot_walk::has_large_table(source()));
    }

    [[nodiscard, gnu::cold]] Derived slice(slice_cursor& cursor) const
        requires requires(const Store& keyed) { keyed.nested_keys(); }
    {
        if constexpr (is_hashed_by_entry) {
            if (cursor.purpose == slice_purpose::hash) {
                cursor.scan(store_.entries(), [&](const auto& each) {
                    if (detail::is_present(each.store)) {
                        byte_writer out;
                        part_with(detail::dot_source::of(each.store).dots(context_)).write_content(out);
                        cursor.entries.push_back(out.take());
                    }
                });
                return Derived();
            }
        }
        detail::dot_walk::step dots = cursor.next_dots(context_, source());
        if (cursor.purpose == slice_purpose::transfer && cursor.is_done &&
            cursor.dots.has_missed(context_, source().count())) {
            cursor.dots.add_missed(context_, live(), dots);
        }
        Derived part = part_with(std::move(dots.live));
        part.context_.join(dots.removed);
        return part;
    }

    // --- The hooks of diff.hpp.

    [[nodiscard]] diff<Store> join_and_diff(const Derived& delta)
        requires detail::diffable_store<Store>
    {
        const detail::join_scope scope(context_, delta.context_);
        diff<Store> changes = detail::start_diff(store_, delta.store_, {context_, &scope});
        static_cast<Derived&>(*this).join(delta);
        detail::finish_diff(changes, store_, context_);
        return changes;
    }

    [[nodiscard]] diff<Store> diff_to(const Derived& after) const
        requires detail::diffable_store<Store>
    {
        diff<Store> changes = detail::start_diff(store_, after.store_, {context_, nullptr});
        detail::finish_diff(changes, after.store_, after.context_);
        return changes;
    }

    // --- Other functions.

    /// Implements join_plain() (plain_form.hpp) for a register, or for a composite whose register is `field`.
    template <class Form, class... Field>
    [[nodiscard]] bool join_register(Form& delta, Field... field) {
        return store_.join_register(delta, context_, field...);
    }

    /// Makes a write like edit(), but records it in a plain delta (plain_causal.hpp). The store defines the arguments.
    template <class... Arguments>
    void write_plainly(Arguments&&... arguments) {
        store_.write_plainly(context_, std::forward<Arguments>(arguments)...);
    }

    /// Serializes the live dots and their data, but not the removed dots. See write_content() in lattice.hpp.
    void write_content(byte_writer& out) const;

    Derived apply(const replica_id& here, const typename Store::operation& what) {
        return mutate(here, [&](auto&& editor) { editor.apply(what); });
    }

    void explain(explanation& facts) const;

    [[nodiscard]] const causal_context& context() const noexcept { return context_; }

    [[nodiscard]] causal_context live() const;

    [[nodiscard]] const Store& store() const noexcept { return store_; }

    void write(byte_writer& out) const;

    [[nodiscard]] static Derived read(byte_reader& in);

protected:
    template <class Edit>
    [[nodiscard]] Derived mutate(const replica_id& here, Edit&& change) {
        Derived delta;
        edit(here, delta, std::forward<Edit>(change));
        return delta;
    }

    /// A faster mutate() for the most common change: replacing the old dots of `key` with a new one. The store
    /// must have the members put_first() and replace(), as or_set_store does.
    template <class Key>
    [[nodiscard]] Derived put_new_dot(const replica_id& here, const Key& key) {
        const detail::replica_slot slot = context_.slot_of(here);
        const detail::interval dots = context_.mint(slot, [&] { return source().has_dot_in(slot); });
        const detail::compact_dot minted(slot, dots.last);
        Derived delta;
        const detail::compact_dot in_delta(delta.context_.slot_of(here), dots.last);
        delta.context_.insert(in_delta.slot(), dots);
        delta.store_.put_first(key, in_delta);
        store_.replace(key, minted,
                       [&](detail::compact_dot gone) { delta.context_.insert(context_.expand(gone)); });
        return delta;
    }

private:
    template <class...>
    friend class detail::converter;

    /// The dots of a compactable store differ between replicas that have the same content, so they give no common order.
    static constexpr bool is_hashed_by_entry =
        detail::compactable_store<Store> && requires(const Store& keyed) { keyed.entries().present(); };

    [[nodiscard]] detail::dot_source source() const noexcept { return detail::dot_source::of(store_); }

    [[nodiscard]] Derived fold_counters(detail::fold_pass pass)
        requires detail::foldable_store<Store>
    {
        return store_.needs_fold(pass) ? mutate(pass.here, [&](auto&& editor) { editor.fold(pass); })
                                       : Derived();
    }

    /// Gives `target`, which may be this state, the context `dots` and the data that this state has for these dots.
    [[gnu::noinline]] void copy_part(causal_context&& dots, causal& target) const {
        target.store_ = store_.restricted(detail::slot_map(context_, dots), dots);
        target.context_ = std::move(dots);
    }

    [[nodiscard, gnu::noinline]] Derived part_with(causal_context&& dots) const {
        Derived part;
        copy_part(std::move(dots), part);
        return part;
    }

    void write_live(byte_writer& out) const {
        const causal_context standing = live();
        standing.write(out);
        store_.write(out, detail::slot_ranks(context_, standing));
    }

    /// Adds the dots of removed large tables to the context of a delta.
    [[gnu::cold]] void add_detached(const detail::dot_changes& changes, causal_context& removed) const;

    /// See causal_context::drop_unused().
    [[gnu::cold]] void drop_unused(const causal& earlier, const dot_vector* watermark);

    [[nodiscard]] bool same_object(const Derived& theirs) const noexcept {
        return static_cast<const causal*>(&theirs) == this;
    }

    /// Appends one part for each dot in the context, which must not be empty. Splits the state in halves recursively,
    /// which avoids scanning the whole store for each dot.
    void split(std::vector<Derived>& parts) const {
        std::uint64_t left = context_.count() / 2;
        if (left == 0) {
            parts.push_back(static_cast<const Derived&>(*this));
            return;
        }
        std::array<Derived, 2> halves;
        context_.for_each_interval([&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            const std::uint64_t taken = std::min(left, last - first + 1);
            left -= taken;
            if (taken > 0) {
                halves[0].context_.insert(replica, first, first + taken - 1);
            }
            if (first + taken <= last) {
                halves[1].context_.insert(replica, first + taken, last);
            }
        });
        for (Derived& half : halves) {
            half.store_ = store_.restricted(detail::slot_map(context_, half.context_), half.context_);
            half.split(parts);
        }
    }

    /// Joins the most common kind of delta: a single unseen dot, and its gap. Such a delta removes nothing, so it needs
    /// no `join_scope`. Returns false, and adds no dot, if `theirs` is any other state.
    [[nodiscard, gnu::always_inline]] bool take_new_dot(const causal& theirs) {
        const detail::interval* const only = theirs.context_.only_interval();
        if (only == nullptr || (only->first != only->last && !theirs.store_.has_only({0, only->last}))) {
            return false;
        }
        const detail::interval dots = *only;
        const detail::replica_slot slot = context_.slot_of(theirs.context_.replica(0));
        if (!context_.known(slot).is_next(dots.first)) [[unlikely]] {
            if (context_.known(slot).meets(theirs.context_.known(0))) {
                return false;
            }
            context_.make_room(slot, theirs.context_.known(0));
        }
        store_.join_new_dot(theirs.store_, {slot, dots.last});
        context_.insert(slot, dots);
        return true;
    }

    /// The general case of join().
    void join_any(const Derived& theirs);

    [[gnu::noinline]] void take(const causal& theirs, const detail::join_scope& scope,
                                detail::dot_changes& changes) {
        try {
            store_.join(theirs.store_, scope, changes);
        } catch (...) {
            scope.finish_broken(changes);
            throw;
        }
        scope.finish();
    }

    /// Like take(), and returns the part of `theirs` that was new.
    [[nodiscard]] Derived take_overlapping(const causal& theirs, const detail::join_scope& scope,
                                           detail::dot_changes& changes) {
        causal_context unseen = theirs.context_.without(context_);
        take(theirs, scope, changes);
        Derived fresh = theirs.part_with(std::move(unseen));
        changes.copy_removed(fresh.context_, context_);
        return fresh;
    }

    Store store_;
    causal_context context_;
};

template <class Derived, detail::dot_store Store>
Derived causal<Derived, Store>::delta_and_merge(const Derived& theirs) {
    if (same_object(theirs)) {
        return Derived();
    }
    const detail::join_scope scope(context_, theirs.context_);
    detail::dot_changes changes;
    if (!scope.overlap()) {
        take(theirs, scope, changes);
        return theirs;
    }
    return take_overlapping(theirs, scope, changes);
}

template <class Derived, detail::dot_store Store>
bool causal<Derived, Store>::leq(const Derived& theirs) const {
    if (!theirs.context_.includes(context_)) {
        return false;
    }
    causal_context removed = context_.without(live());
    if (removed.empty()) {
        return true;
    }
    if (removed.count() < theirs.context_.count() / 8) {
        return theirs.part_with(std::move(removed)).store_.empty();
    }
    return theirs.live().common_with(removed).empty();
}

template <class Derived, detail::dot_store Store>
causal_digest causal<Derived, Store>::digest(std::uint64_t seed) const {
    return {context_, live(), seed};
}

template <class Derived, detail::dot_store Store>
Derived causal<Derived, Store>::delta_since(const causal_digest& theirs) const {
    Derived delta = part_with(context_.without(theirs.seen()));
    delta.context_.join(theirs.removed_from(context_, live()));
    return delta;
}

template <class Derived, detail::dot_store Store>
std::vector<Derived> causal<Derived, Store>::decompose() const {
    std::vector<Derived> parts;
    if (!context_.empty()) {
        split(parts);
    }
    return parts;
}

template <class Derived, detail::dot_store Store>
Derived causal<Derived, Store>::remove_all(const replica_id& here) {
    return mutate(here, [](auto&& editor) { detail::reset(editor); });
}

template <class Derived, detail::dot_store Store>
bool causal<Derived, Store>::has_garbage() const {
    if (detail::may_tidy(store_)) {
        return true;
    }
    if constexpr (detail::compactable_store<Store>) {
        if (detail::may_compact(store_)) {
            // A needless collection costs less than a copy of a large store.
            if (is_large(slice_purpose::collect)) {
                return true;
            }
            Store copy = store_;
            detail::dot_changes changes;
            copy.compact(detail::stable_dots(context_, context_), changes);
            if (changes.removed.size() > 0 || changes.detached != nullptr) {
                return true;
            }
        }
    }
    if (store_.empty()) {
        return !context_.empty();
    }
    return context_.only_interval() == nullptr && context_.has_unused(source().lowest_by_slot(context_));
}

template <class Derived, detail::dot_store Store>
std::conditional_t<detail::compactable_store<Store>, Derived, void>
causal<Derived, Store>::collect(const Derived& stable, const replica_id& /*here*/) {
    // This comes first, because the dots that are removed below are not stable, even if `stable` is this state.
    drop_unused(stable, nullptr);
    if constexpr (detail::compactable_store<Store>) {
        detail::dot_changes changes;
        store_.compact(detail::stable_dots(stable.context_, context_), changes);
        Derived delta;
        changes.copy_removed(delta.context_, context_);
        return delta;
    }
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::forget(const Derived& earlier, const dot_vector& watermark) {
    drop_unused(earlier, &watermark);
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::drop_unused(const causal& earlier, const dot_vector* watermark) {
    const std::vector<std::uint64_t> lowest = earlier.store_.empty()
                                                  ? std::vector<std::uint64_t>()
                                                  : earlier.source().lowest_by_slot(earlier.context_);
    if (!context_.drop_unused(earlier.context_, lowest, watermark)) {
        return;
    }
    // Rebuilding the store frees the empty slots, but would take too long for a large store.
    constexpr std::size_t rebuilt_max = 1024;
    if (context_.empty()) {
        PHOENIX_ASSERT(store_.empty(), "only removed dots are dropped");
        context_ = causal_context();
        store_ = Store();
    } else if (source().count() <= rebuilt_max) {
        copy_part(context_.without({}), *this);
    } else {
        context_.release_empty_slots();
    }
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::explain(explanation& facts) const {
    store_.explain(facts, context_);
    facts.add_gone(context_, live());
}

template <class Derived, detail::dot_store Store>
causal_context causal<Derived, Store>::live() const {
    return source().dots(context_);
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::write(byte_writer& out) const {
    context_.write(out);
    store_.write(out, detail::slot_ranks(context_));
}

template <class Derived, detail::dot_store Store>
Derived causal<Derived, Store>::read(byte_reader& in) {
    Derived made;
    detail::assign_in_place(made.context_, [&] { return causal_context::read(in); });
    const std::size_t at = in.position();
    detail::assign_in_place(made.store_, [&] { return Store::read(in, made.context_); });
    detail::short_vector<detail::compact_dot, 8> dots;
    made.store_.for_each_dot([&](detail::compact_dot each) { dots.push_back(each); });
    if (detail::has_duplicates({dots.begin(), dots.end()})) {
        byte_reader::fail_at(at, "each dot only once");
    }
    return made;
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::join(const Derived& theirs) {
    if constexpr (detail::joins_new_dots<Store>) {
        if (take_new_dot(theirs)) [[likely]] {
            return;
        }
    }
    join_any(theirs);
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::join_any(const Derived& theirs) {
    if (same_object(theirs)) {
        return;
    }
    const detail::join_scope scope(context_, theirs.context_);
    detail::dot_changes changes;
    take(theirs, scope, changes);
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::write_content(byte_writer& out) const {
    if constexpr (detail::compactable_store<Store>) {
        Derived kept = static_cast<const Derived&>(*this);
        kept.compact(context_);
        kept.write_live(out);
    } else {
        write_live(out);
    }
}

template <class Derived, detail::dot_store Store>
void causal<Derived, Store>::add_detached(const detail::dot_changes& changes, causal_context& removed) const {
    if (detail::nested_keys(store_) == 0 && !detail::writer_facts::is_masked_now()) {
        // Repeating all earlier removals closes the gaps between the dots, so the delta has few intervals. Those of a
        // mask (expiring.hpp) must not be repeated.
        removed.join(context_.without(live()));
    } else {
        changes.copy_detached(removed, context_);
    }
}

} // namespace phoenix::crdt
