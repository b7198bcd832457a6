// A dot store (dot_store.hpp) that maps keys to nested dot stores: the basis of sets and maps.
//
// Looking up, adding or removing a key takes constant time on average. A join is linear in the number of dots in the
// other state, unless this map's dots must be indexed first. References to stores are valid until the map changes.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/entry_table.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/store_members.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <map_key Key, dot_store Store>
class dot_map {
    using table = entry_table<Key, Store>;

public:
    using entry = typename table::entry;
    using iterator = typename table::iterator;
    using value_type = entry;

    dot_map() = default;

    dot_map(const dot_map& other)
        : entries_(other.entries_), present_(other.present_), compactable_(other.compactable_),
          folding_(other.folding_) {}

    dot_map(dot_map&& other) noexcept
        : entries_(std::move(other.entries_)), present_(std::exchange(other.present_, 0)),
          compactable_(std::exchange(other.compactable_, 0)), folding_(std::exchange(other.folding_, {})) {}

    dot_map& operator=(const dot_map& other) {
        if (this != &other) {
            *this = dot_map(other);
        }
        return *this;
    }

    dot_map& operator=(dot_map&& other) noexcept {
        entries_ = std::move(other.entries_);
        present_ = std::exchange(other.present_, 0);
        compactable_ = std::exchange(other.compactable_, 0);
        folding_ = std::exchange(other.folding_, {});
        return *this;
    }

    ~dot_map() = default;

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    /// Number of entries visible to readers. Other entries, such as a reset counter, hold dots but show nothing.
    [[nodiscard]] std::size_t present() const noexcept { return present_; }

    [[nodiscard]] iterator begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] iterator end() const noexcept { return entries_.end(); }

    [[nodiscard]] checked_iterator<iterator> checked_begin() const noexcept {
        return entries_.checked_begin();
    }

    [[nodiscard]] const revision& revised() const noexcept { return entries_.revised(); }

    /// Precondition: the map is not empty.
    [[nodiscard]] const entry& front() const noexcept { return entries_.front(); }

    [[nodiscard]] const Store* find(sought<Key> key) const {
        const std::uint32_t index = entries_.find(key);
        return index == no_position ? nullptr : &entries_.at(index).store;
    }

    [[nodiscard]] bool contains(sought<Key> key) const { return entries_.find(key) != no_position; }

    /// See entry_table::scan().
    template <class Visitor>
    std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return entries_.scan(cursor, count, visit);
    }

    [[nodiscard]] static std::uint64_t cursor_of(sought<Key> key) { return table::cursor_of(key); }

    /// Prefetches the entries of the first 16 keys, to speed up the lookups that follow.
    void prefetch(std::span<const std::string_view> keys) const
        requires std::same_as<sought<Key>, std::string_view>
    {
        (void)entries_.prefetch(keys.begin(), keys.end(), std::identity());
    }

    /// A large map passes its index instead, if the visitor accepts that (dot_walk.hpp).
    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        if constexpr (requires(const dot_index& all) { visit.add_all(all); }) {
            if (const dot_index* const dots = entries_.large_index()) {
                visit.add_all(*dots);
                return;
            }
        }
        for (const entry& each : entries_) {
            each.store.for_each_dot(visit);
            if constexpr (requires { visit.is_done; }) {
                if (visit.is_done) {
                    return;
                }
            }
        }
    }

    /// Calls change(store) with the key's store, which is empty if the key is new. `change` must record in `changes`
    /// every dot that it adds or removes. An entry whose store ends up empty is removed, even if `change` throws.
    template <class Change>
    void update(sought<Key> key, dot_changes& changes, Change&& change) {
        expect_idle();
        const auto found = entries_.find_or_add(key);
        const busy_here busy(*this);
        update_at(found.here.store, found.index, changes, std::forward<Change>(change));
        entries_.tidy();
    }

    /// Calls gone(dot) for each dot of the key's store, then replaces the store by one with the single dot `only`.
    /// Returns the stored key, since a new entry may have moved the data to which `key` refers.
    /// Precondition: `changes.added` has room for one more dot.
    template <class Gone>
    const Key& put(sought<Key> key, compact_dot only, dot_changes& changes, Gone&& gone) {
        const Key& stored = replace(key, only, [&](const Store& old) {
            changes.removed.make_room_for(old);
            old.for_each_dot(gone);
            old.for_each_dot([&](compact_dot each) { changes.removed.push_back(each); });
        });
        changes.added.push_back(only);
        return stored;
    }

    /// Like put(), but records no changes. If the key is present, first calls before(store), which may throw.
    template <class Before>
    const Key& replace(sought<Key> key, compact_dot only, Before&& before) {
        expect_idle();
        const auto found = entries_.find_or_add(key);
        Store& mine = found.here.store;
        if (!found.is_new) {
            before(std::as_const(mine));
            present_ -= is_present(mine);
            mine.for_each_dot([&](compact_dot each) { entries_.unindex_dot(each); });
        }
        mine = Store(only);
        ++present_;
        entries_.index_dot(only, found.index);
        return found.here.key;
    }

    /// Like replace(), for a map that was just constructed.
    void put_first(sought<Key> key, compact_dot only) {
        entries_.append_to_few(Key(key)).here.store = Store(only);
        ++present_;
    }

    /// Adds a new dot to the key's store. If the call throws, nothing changes. This map must not be nested in another
    /// store: the enclosing store would need a `dot_changes` to learn of the new dot.
    void insert(sought<Key> key, compact_dot d) {
        const auto found = entries_.find_or_add(key);
        if (found.is_new) {
            found.here.store = Store(d);
            ++present_;
        } else {
            found.here.store.insert(d);
        }
        entries_.index_dot(d, found.index);
    }

    /// If the key is present, calls gone(dot) for each of its dots, then removes the key and the dots.
    template <class Gone>
    void erase(sought<Key> key, dot_changes& changes, Gone&& gone) {
        expect_idle();
        const std::uint32_t index = entries_.find(key);
        if (index != no_position) {
            Store& mine = entries_.at(index).store;
            changes.removed.make_room_for(mine);
            mine.for_each_dot(gone);
            update_at(mine, index, changes, [&](Store& store) { store.clear(changes); });
            entries_.tidy();
        }
    }

    void erase(sought<Key> key, dot_changes& changes) {
        erase(key, changes, [](compact_dot) {});
    }

    /// True if clear() records the dots in `changes.detached`, and takes constant time.
    [[nodiscard]] bool can_detach() const noexcept { return entries_.large_index() != nullptr; }

    void clear(dot_changes& changes) {
        expect_idle();
        if (can_detach()) {
            detach(index_list(), changes);
            return;
        }
        changes.removed.make_room_for(*this);
        for_each_dot([&](compact_dot each) { changes.removed.push_back(each); });
        *this = dot_map();
    }

    [[nodiscard]] bool may_compact() const noexcept { return compactable_ > 0; }

    void compact(const stable_dots& stable, dot_changes& changes)
        requires compactable_store<Store>
    {
        expect_idle();
        // Backwards, because in a small map the last entry takes the place of a removed one.
        for (auto index = static_cast<std::uint32_t>(entries_.indices()); may_compact() && index-- > 0;) {
            Store& mine = entries_.at(index).store;
            if (detail::may_compact(mine)) {
                update_at(mine, index, changes, [&](Store& store) { store.compact(stable, changes); });
            }
        }
        entries_.tidy();
    }

    [[nodiscard]] bool may_tidy() const noexcept
        requires foldable_store<Store>
    {
        return folding_.untidy > 0;
    }

    [[nodiscard]] bool needs_fold(const fold_pass& pass) const noexcept
        requires foldable_store<Store>
    {
        return find_to_fold(pass) != no_position;
    }

    /// Returns a key whose store needs the fold. The search goes on where the previous one has ended, so that folding a
    /// large map in many parts takes linear time.
    [[nodiscard]] std::optional<Key> next_to_fold(const fold_pass& pass)
        requires foldable_store<Store>
    {
        const std::uint32_t index = find_to_fold(pass);
        if (index == no_position) {
            return std::nullopt;
        }
        folding_.next = index;
        return entries_.at(index).key;
    }

    void join(const dot_map& theirs, const join_scope& scope, dot_changes& changes);

    /// Calls visit(key) once for each key that a join with `theirs` may change. Scans this map only if that join would
    /// scan or index it, too. If `scope` is null, visits all keys of both maps.
    template <class Visitor>
    void for_each_affected(const dot_map& theirs, const join_scope* scope, Visitor&& visit) const {
        for (const entry& each : theirs) {
            visit(each.key);
        }
        if (scope != nullptr && !scope->overlap()) {
            return;
        }
        const auto visit_mine = [&](const entry& each) {
            if (!theirs.contains(each.key)) {
                visit(each.key);
            }
        };
        if (scope != nullptr && entries_.prefers_index(scope->common_count())) {
            for (const std::uint32_t index : entries_.indices_of(*scope)) {
                visit_mine(entries_.at(index));
            }
            return;
        }
        for (const entry& each : entries_) {
            if (scope == nullptr || may_lose_dots(each.store, *scope)) {
                visit_mine(each);
            }
        }
    }

    [[nodiscard]] dot_map restricted(const slot_map& slots, const causal_context& wanted) const;

    [[nodiscard, gnu::cold]] std::size_t heap_bytes(heap_meter meter) const;

    [[nodiscard]] bool equals(const dot_map& theirs, const slot_map& slots) const {
        return size() == theirs.size() && std::all_of(begin(), end(), [&](const entry& each) {
                   const Store* const found = theirs.find(each.key);
                   return found != nullptr && each.store.equals(*found, slots);
               });
    }

    [[nodiscard]] entry_pointers<entry> sorted() const {
        return sorted_entries(entries_, [](const entry& each) -> const Key& { return each.key; });
    }

    void write(byte_writer& out, const slot_ranks& ranks) const;

    [[nodiscard]] static dot_map read(byte_reader& in, const causal_context& context);

private:
    template <class...>
    friend class converter;

    /// Marks the map as busy while one of its stores is being changed. Meanwhile, no other key may be changed.
    class busy_here {
    public:
        explicit busy_here(dot_map& map) noexcept : map_(map) { map.busy_ = true; }

        busy_here(const busy_here&) = delete;
        busy_here& operator=(const busy_here&) = delete;

        ~busy_here() { map_.busy_ = false; }

    private:
        dot_map& map_;
    };

    /// The change of a join. Unlike lambdas, it lets all callers share one instance of update_at().
    struct joining {
        void operator()(Store& mine) const { mine.join(theirs, scope, changes); }

        const Store& theirs;
        const join_scope& scope;
        dot_changes& changes;
    };

    struct fold_state {
        /// The number of entries for which may_tidy() is true.
        std::uint32_t untidy = 0;
        /// The place at which find_to_fold() begins. Any number is valid.
        std::uint32_t next = 0;
    };

    struct no_fold_state {};

    [[nodiscard]] std::uint32_t find_to_fold(const fold_pass& pass) const noexcept
        requires foldable_store<Store>
    {
        const std::size_t places = entries_.indices();
        // tidy() has nothing to find beyond the last entry with a floor.
        std::size_t left = pass.is_tidying() ? folding_.untidy : places;
        for (std::size_t step = 0, index = folding_.next; step < places && left > 0; ++step, ++index) {
            index = index < places ? index : 0;
            const Store& store = entries_.at(index).store;
            if (!pass.is_tidying() || store.may_tidy()) {
                if (store.needs_fold(pass)) {
                    return static_cast<std::uint32_t>(index);
                }
                --left;
            }
        }
        return no_position;
    }

    void expect_idle() const {
        PHOENIX_ASSERT(
            !busy_,
            "a map must not be changed while one of its entries is being updated: update the keys one "
            "after the other");
    }

    /// Adds a store to the counts of entries with garbage.
    void count_garbage([[maybe_unused]] const Store& store) noexcept {
        if constexpr (compactable_store<Store>) {
            compactable_ += detail::may_compact(store) ? 1U : 0U;
        }
        if constexpr (foldable_store<Store>) {
            folding_.untidy += store.may_tidy() ? 1U : 0U;
        }
    }

    void uncount_garbage([[maybe_unused]] const Store& store) noexcept {
        if constexpr (compactable_store<Store>) {
            compactable_ -= detail::may_compact(store) ? 1U : 0U;
        }
        if constexpr (foldable_store<Store>) {
            folding_.untidy -= store.may_tidy() ? 1U : 0U;
        }
    }

    const entry& add(Key key, Store&& store) {
        const entry& made = entries_.add(std::move(key), std::move(store));
        present_ += is_present(made.store);
        count_garbage(made.store);
        return made;
    }

    [[gnu::noinline]] void add_part(const entry& whole, const slot_map& slots, const causal_context& wanted) {
        Store part = whole.store.restricted(slots, wanted);
        if (!part.empty()) {
            add(whole.key, std::move(part));
        }
    }

    template <class Change>
    void update_at(Store& store, std::uint32_t index, dot_changes& changes, Change&& change) {
        const auto mark = changes.now();
        const bool was_present = is_present(store);
        uncount_garbage(store);
        try {
            change(store);
        } catch (...) {
            settle(store, index, changes, mark, was_present);
            throw;
        }
        settle(store, index, changes, mark, was_present);
    }

    /// Updates the index with the changes since `mark`, and removes the entry if its store is empty.
    [[gnu::always_inline]] void settle(const Store& store, std::uint32_t index, const dot_changes& changes,
                                       dot_changes::mark mark, bool was_present) {
        present_ += is_present(store);
        present_ -= was_present;
        count_garbage(store);
        if (entries_.has_dot_index()) {
            entries_.index_changes(changes, mark, index);
        }
        if (store.empty()) {
            entries_.take_out(index);
        }
    }

    [[gnu::cold]] void detach(const index_list& kept, dot_changes& changes) {
        entries_.detach(kept, changes);
        present_ = 0;
        compactable_ = 0;
        folding_ = {};
        for (const entry& each : entries_) {
            present_ += is_present(each.store);
            count_garbage(each.store);
        }
    }

    /// If few entries can survive the join, removes all others at once. Precondition: can_detach().
    [[gnu::cold]] void detach_removed(const dot_map& theirs, const join_scope& scope, dot_changes& changes) {
        const std::size_t few = size() / 4;
        if (!scope.overlap() || theirs.size() > few) {
            return;
        }
        if (std::optional<index_list> kept = entries_.large_index()->select(scope, false, few)) {
            for (const entry& each : theirs) {
                if (const std::uint32_t index = entries_.find(each.key); index != no_position) {
                    kept->push_back(index);
                }
            }
            sort_indices(*kept);
            detach(*kept, changes);
        }
    }

    /// If `theirs` lacks the key of this entry, removes from the entry all dots that `theirs` has seen.
    void drop_at(std::uint32_t index, const dot_map& theirs, const join_scope& scope, dot_changes& changes) {
        entry& each = entries_.at(index);
        if (theirs.entries_.find(each.key) == no_position) {
            const Store nothing;
            const joining take{nothing, scope, changes};
            update_at(each.store, index, changes, take);
        }
    }

    /// False only if the other side of the join has seen none of the store's dots.
    [[nodiscard, gnu::always_inline]] static bool may_lose_dots(const Store& store, const join_scope& scope) {
        // A large nested set or map finds the dots faster in its own index.
        constexpr std::size_t most_scanned = 64;
        if (detail::nested_keys(store) > most_scanned) {
            return true;
        }
        bool any = false;
        store.for_each_dot([&](compact_dot each) { any = any || scope.they_saw(each); });
        return any;
    }

    /// Calls drop_at() for each entry that may hold a dot seen by `theirs`.
    void drop_removed(const dot_map& theirs, const join_scope& scope, dot_changes& changes) {
        // The removal of another large collection has many dots, but few of this map.
        if (const dot_index* const dots = entries_.large_index()) [[unlikely]] {
            if (const std::optional<index_list> affected = dots->select(scope, true, size() / 16)) {
                for (const std::uint32_t index : *affected) {
                    drop_at(index, theirs, scope, changes);
                }
                return;
            }
        }
        // Backwards, because in a small map the last entry takes the place of a removed one.
        for (auto index = static_cast<std::uint32_t>(entries_.indices()); index-- > 0;) {
            if (may_lose_dots(entries_.at(index).store, scope)) {
                drop_at(index, theirs, scope, changes);
            }
        }
    }

    /// Like drop_removed(), but uses the index of dots. join() calls it after joining the keys of `theirs`.
    void drop_rest(const dot_map& theirs, const join_scope& scope, dot_changes& changes) {
        if (!entries_.prefers_index(scope.common_count())) [[unlikely]] {
            // The join has removed so many entries that a scan is cheaper, or the index was dropped for lack of memory.
            drop_removed(theirs, scope, changes);
            return;
        }
        for (const std::uint32_t index : entries_.indices_of(scope)) {
            drop_at(index, theirs, scope, changes);
        }
    }

    table entries_;
    std::size_t present_ = 0;
    /// The number of entries for which may_compact() is true. replace() and insert() serve only plain sets of dots.
    std::uint32_t compactable_ = 0;
    [[no_unique_address]] std::conditional_t<foldable_store<Store>, fold_state, no_fold_state> folding_;
    bool busy_ = false;
};

template <map_key Key, dot_store Store>
void dot_map<Key, Store>::join(const dot_map& theirs, const join_scope& scope, dot_changes& changes) {
    if (can_detach() && scope.common_count() > size() / 2) [[unlikely]] {
        detach_removed(theirs, scope, changes);
    }
    const bool drops = !empty() && scope.overlap();
    const bool drops_later = drops && entries_.prepare_index(scope.common_count());
    if (drops && !drops_later) {
        drop_removed(theirs, scope, changes);
    } else if (drops && theirs.size() > 1) {
        entries_.prefetch_dots(scope);
    }
    if (!scope.overlap()) {
        // Each entry of `theirs` adds at least one dot.
        changes.added.make_room(theirs.size());
    }
    iterator at = theirs.begin();
    // Prefetching pays off only if the cache misses of several lookups can overlap.
    iterator ahead = theirs.size() > 1 ? at : theirs.end();
    for (; at != theirs.end(); ++at) {
        if (at == ahead) {
            ahead = entries_.prefetch(ahead, theirs.end(),
                                      [](const entry& one) -> sought<Key> { return one.key; });
        }
        const entry& each = *at;
        bool any_new = !scope.overlap();
        if (!any_new) {
            each.store.for_each_dot(
                [&](compact_dot d) { any_new = any_new || !scope.we_saw(scope.to_mine(d)); });
        }
        const joining take{each.store, scope, changes};
        if (any_new) {
            const auto found = entries_.find_or_add(each.key);
            update_at(found.here.store, found.index, changes, take);
        } else if (const std::uint32_t index = entries_.find(each.key); index != no_position) {
            // Their entry has no new dots, so do not create an entry that would have to be removed again.
            update_at(entries_.at(index).store, index, changes, take);
        }
    }
    if (drops_later) {
        drop_rest(theirs, scope, changes);
    }
    entries_.tidy();
}

template <map_key Key, dot_store Store>
dot_map<Key, Store> dot_map<Key, Store>::restricted(const slot_map& slots,
                                                    const causal_context& wanted) const {
    dot_map kept;
    if (entries_.prefers_index(wanted.count())) {
        const slot_map to_mine(slots, wanted.slot_count());
        for (const std::uint32_t index : entries_.indices_of(wanted, to_mine)) {
            kept.add_part(entries_.at(index), slots, wanted);
        }
        return kept;
    }
    for (const entry& each : entries_) {
        // A nested set or map may find the dots faster in its own index.
        bool any = detail::nested_keys(each.store) > 0;
        if (!any) {
            each.store.for_each_dot([&](compact_dot d) { any = any || is_wanted(d, slots, wanted); });
        }
        if (any) {
            kept.add_part(each, slots, wanted);
        }
    }
    return kept;
}

template <map_key Key, dot_store Store>
void dot_map<Key, Store>::write(byte_writer& out, const slot_ranks& ranks) const {
    out.write_varint(size());
    if (empty()) {
        return;
    }
    for (const entry* each : sorted()) {
        write_value(out, each->key);
        each->store.write(out, ranks);
    }
}

template <map_key Key, dot_store Store>
dot_map<Key, Store> dot_map<Key, Store>::read(byte_reader& in, const causal_context& context) {
    dot_map made;
    const Key* previous = nullptr;
    std::size_t left = in.read_count(3, "entries");
    // The count comes from untrusted bytes, so do not reserve memory for all entries.
    constexpr std::size_t most_reserved = 4096;
    made.entries_.reserve(std::min(left, most_reserved));
    for (; left > 0; --left) {
        const std::size_t at = in.position();
        Key key = read_ordered<Key>(in);
        if (previous != nullptr && !key_less<Key>()(*previous, key)) {
            byte_reader::fail_at(at, "keys in ascending order, each once");
        }
        Store store = Store::read(in, context);
        if (store.empty()) {
            byte_reader::fail_at(at, "a key with at least one dot");
        }
        previous = &made.add(std::move(key), std::move(store)).key;
    }
    return made;
}

template <map_key Key, dot_store Store>
std::size_t dot_map<Key, Store>::heap_bytes(heap_meter meter) const {
    const std::size_t all = meter(entries_);
    return meter.counts_garbage || empty() ? all : all - all / size() * (size() - present_);
}

} // namespace phoenix::crdt::detail
