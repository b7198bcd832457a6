// The entries of a dot_map, with indexes by key and by dot.
//
// Entries are in no particular order; the place of an entry is its position in the table. Up to eight entries are kept
// in a plain array and scanned. Larger tables use blocks (blocks.hpp), with two indexes that give the place of a key or
// of a dot. The index by dot is built when a join first needs it. Removing an entry from a larger table leaves a hole,
// which the next new key reuses. A table that consists mostly of holes is rebuilt without them. References to entries
// are valid until the table changes.
//
// A table with more than 4,096 entries is large, and avoids all work in proportion to its size. It always keeps the index
// by dot, fills its holes one by one instead of being rebuilt, is removed by detach(), and is freed by a reclaimer.
//
// When a key is added, all memory is allocated before anything changes. Removing a key never fails for lack of memory:
// a hole that cannot be recorded is not reused, and a rebuild that does not fit into memory is skipped. If there is no
// memory for the index by dot, joins scan the entries instead.
#pragma once

#include <phoenix/crdt/detail/blocks.hpp>
#include <phoenix/crdt/detail/checked_iterator.hpp>
#include <phoenix/crdt/detail/dot_index.hpp>
#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/detail/one_or_many.hpp>
#include <phoenix/crdt/detail/position_index.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>
#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <new>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <map_key Key, dot_store Store>
class entry_table {
public:
    struct entry {
        Key key{};
        Store store{};

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(key) + meter(store); }
    };

    using value_type = entry;

    class iterator {
    public:
        using value_type = entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::forward_iterator_tag;

        iterator() = default;

        explicit iterator(const entry_table& of) noexcept : of_(&of) {
            if (of.tables_ == nullptr) {
                enter(of.few_.begin(), of.few_.size());
            }
            skip_holes();
        }

        [[nodiscard]] const entry& operator*() const noexcept { return *at_; }

        [[nodiscard]] const entry* operator->() const noexcept { return at_; }

        iterator& operator++() noexcept {
            ++at_;
            if (at_ == run_end_ || at_->store.empty()) [[unlikely]] {
                skip_holes();
            }
            return *this;
        }

        iterator operator++(int) noexcept {
            iterator before = *this;
            ++*this;
            return before;
        }

        friend bool operator==(const iterator& a, const iterator& b) noexcept { return a.at_ == b.at_; }

    private:
        void enter(const entry* run, std::size_t count) noexcept {
            at_ = run;
            run_end_ = run + count;
            indices_seen_ += count;
        }

        void skip_holes() noexcept {
            while (true) {
                while (at_ != run_end_ && at_->store.empty()) {
                    ++at_;
                }
                if (at_ != run_end_) {
                    return;
                }
                if (indices_seen_ == of_->indices()) {
                    at_ = nullptr;
                    return;
                }
                const blocks<entry>& all = of_->tables_->entries;
                enter(&all[indices_seen_], all.run_length(indices_seen_));
            }
        }

        const entry_table* of_ = nullptr;
        /// The current entry, or null at the end; and the end of the contiguous range that contains this entry.
        const entry* at_ = nullptr;
        const entry* run_end_ = nullptr;
        std::size_t indices_seen_ = 0;
    };

    /// Returned by find_or_add(). A new key's store is empty: fill it, or call take_out(), before adding the next key.
    struct added {
        entry& here;
        std::uint32_t index;
        bool is_new;
    };

    entry_table() = default;

    entry_table(const entry_table& other);

    entry_table(entry_table&& other) noexcept
        : few_(std::move(other.few_)), tables_(std::move(other.tables_)),
          size_(std::exchange(other.size_, 0)), revision_(std::move(other.revision_)) {}

    entry_table& operator=(const entry_table& other) {
        if (this != &other) {
            *this = entry_table(other);
        }
        return *this;
    }

    entry_table& operator=(entry_table&& other) noexcept {
        if (entry* const only = few_.only()) {
            release_key(*only);
        }
        few_ = std::move(other.few_);
        tables_ = std::move(other.tables_);
        size_ = std::exchange(other.size_, 0);
        revision_ = std::move(other.revision_);
        return *this;
    }

    ~entry_table() = default;

    /// Prepares the table for this many keys. Precondition: the table is empty.
    void reserve(std::size_t keys) {
        if (keys > most_scanned) {
            tables_ = make_reclaimed<tables>(keys);
        }
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] iterator begin() const noexcept { return iterator(*this); }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// The iterator for the program. Its end is a default one.
    [[nodiscard]] checked_iterator<iterator> checked_begin() const noexcept {
        return {begin(), end(), size(), revision_};
    }

    [[nodiscard]] const revision& revised() const noexcept { return revision_; }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        if (tables_ == nullptr) {
            return meter(few_);
        }
        // The averages of the index by key for each entry, and of the unused part of the last block.
        constexpr std::size_t index_bytes = 14;
        constexpr std::size_t unused_bytes = 512;
        const std::size_t by_dot = has_dot_index() ? std::max(6 * indices(), tables_->by_dot->bytes()) : 0;
        return sizeof(tables) + unused_bytes + by_dot + indices() * (sizeof(entry) + index_bytes) +
               meter.extrapolate(indices(),
                                 [this](heap_meter inner, std::size_t index) { return inner(at(index)); });
    }

    /// Precondition: the table is not empty.
    [[nodiscard]] const entry& front() const noexcept { return tables_ == nullptr ? few_.front() : *begin(); }

    /// Number of places, including holes.
    [[nodiscard]] std::size_t indices() const noexcept {
        return tables_ != nullptr ? tables_->entries.size() : few_.size();
    }

    [[nodiscard, gnu::always_inline]] entry& at(std::size_t index) noexcept {
        return tables_ != nullptr ? tables_->entries[index] : few_[index];
    }

    [[nodiscard]] const entry& at(std::size_t index) const noexcept {
        return tables_ != nullptr ? tables_->entries[index] : few_[index];
    }

    [[nodiscard, gnu::always_inline]] std::uint32_t find(sought<Key> key) const {
        return tables_ != nullptr ? tables_->find(key, hash_of(key)) : find_among_few(key);
    }

    /// The cursor at which scan() reaches a key. A scan has passed the key once its cursor is greater.
    [[nodiscard]] static std::uint64_t cursor_of(sought<Key> key) { return upper_half(hash_of(key)); }

    /// Calls visit(entry) for the next `count` entries, and returns the cursor for the next call. The cursor 0 starts
    /// and ends a scan; all cursors are below 2^32. Between calls, the table may be changed or replaced by a copy: a
    /// key that is present throughout is visited exactly once, and no key is visited twice. Keys with the same
    /// cursor_of() are visited by one call, even if that exceeds `count`.
    template <class Visitor>
    std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        scan_page page(cursor, count);
        if (tables_ != nullptr) {
            tables_->by_key.fill(page, tables_->entries);
        } else {
            for (const entry& each : *this) {
                page.offer(upper_half(hash_of(each.key)), &each);
            }
        }
        return page.finish<entry>(revision_.guard(visit));
    }

    /// Prefetches the entries of the next few keys, starting with `key_of(*next)`, so that their cache misses overlap.
    /// Returns the iterator at which the next call should start.
    template <class Iterator, class KeyOf>
    Iterator prefetch(Iterator next, Iterator end, KeyOf key_of) const {
        if (size_ < least_prefetched) {
            return end;
        }
        std::array<std::uint64_t, 16> hashes;
        std::size_t count = 0;
        for (; count < hashes.size() && next != end; ++next) {
            hashes[count] = hash_of(key_of(*next));
            tables_->by_key.prefetch(hashes[count++]);
        }
        for (std::size_t i = 0; i < count; ++i) {
            (void)tables_->by_key.find(hashes[i], [&](std::uint32_t index) {
                detail::prefetch(&tables_->entries[index]);
                return true;
            });
        }
        return next;
    }

    [[nodiscard]] added find_or_add(sought<Key> key) {
        if (tables_ != nullptr) {
            const std::uint64_t hash = hash_of(key);
            const std::uint32_t index = tables_->find(key, hash);
            return index != no_position ? added{tables_->entries[index], index, false}
                                        : add_to_tables(Key(key), hash);
        }
        const std::uint32_t found = find(key);
        return found != no_position ? added{at(found), found, false} : insert(Key(key));
    }

    /// Preconditions: the key is absent, and the table is a plain array with room for it.
    [[nodiscard]] added append_to_few(Key key) {
        entry& here = few_.grow();
        here.key = std::move(key);
        revision_.advance();
        return {here, size_++, true};
    }

    /// Preconditions: the key is absent, and `store` is not empty.
    entry& add(Key key, Store&& store) {
        const added made = insert(std::move(key));
        made.here.store = std::move(store);
        made.here.store.for_each_dot([&](compact_dot each) { index_dot(each, made.index); });
        return made.here;
    }

    /// Removes an entry whose store has become empty. In a plain array, the last entry takes its place.
    void take_out(std::uint32_t index) {
        if (tables_ == nullptr) {
            release_key(few_[index]);
            if (index + 1 < few_.size()) {
                few_[index] = std::move(few_.back());
            }
            few_.pop_back();
        } else {
            entry& gone = tables_->entries[index];
            tables_->by_key.erase(hash_of(gone.key), index);
            // See release_key().
            static_cast<void>(std::exchange(gone, entry{}));
            tables_->list_hole(index);
        }
        --size_;
        revision_.advance();
    }

    [[nodiscard]] bool has_dot_index() const noexcept {
        return tables_ != nullptr && tables_->by_dot != nullptr;
    }

    /// Returns the index by dot if the table is large; otherwise null.
    [[nodiscard]] const dot_index* large_index() const noexcept {
        return size_ > most_walked ? tables_->by_dot.get() : nullptr;
    }

    /// Removes all entries except those at the distinct places `kept`, and records their dots in `changes`. If this
    /// throws, nothing changes. Precondition: large_index() is not null.
    [[gnu::cold]] void detach(const index_list& kept, dot_changes& changes);

    /// Call index_dot() for each dot that was added to an entry, and unindex_dot() for each dot that was removed.
    void index_dot(compact_dot d, std::uint32_t index) noexcept {
        if (has_dot_index()) {
            tables_->insert_dot(d, index);
        }
    }

    void unindex_dot(compact_dot d) noexcept {
        if (has_dot_index()) {
            tables_->by_dot->erase(d);
        }
    }

    /// Like these two, for all changes since `mark`. Precondition: has_dot_index().
    [[gnu::noinline]] void index_changes(const dot_changes& changes, dot_changes::mark mark,
                                         std::uint32_t index) noexcept {
        try {
            tables_->by_dot->apply(changes, mark, index);
        } catch (const std::bad_alloc&) {
            tables_->by_dot.reset();
        }
    }

    /// True if the index by dot exists, and looking up this many dots in it costs less than scanning all entries.
    [[nodiscard]] bool prefers_index(std::uint64_t dots) const noexcept {
        return has_dot_index() && dots <= size_ / scan_ratio;
    }

    /// Like prefers_index(), but first builds `by_dot` if that index is missing and would be faster than a scan.
    [[nodiscard]] bool prepare_index(std::uint64_t dots) noexcept {
        if (tables_ != nullptr && !has_dot_index() && dots <= size_ / scan_ratio) [[unlikely]] {
            index_dots();
        }
        return prefers_index(dots);
    }

    /// See dot_index::find_all(). Precondition: prefers_index() returned true.
    [[nodiscard]] index_list indices_of(const causal_context& dots, const slot_map& to_mine) const {
        return tables_->by_dot->find_all(dots, to_mine);
    }

    [[nodiscard]] index_list indices_of(const join_scope& scope) const {
        return tables_->by_dot->find_all(scope);
    }

    /// Prefetches the part of the index by dot that a join will read when it removes dots. Precondition:
    /// prefers_index() returned true.
    void prefetch_dots(const join_scope& scope) const noexcept {
        if (size_ >= least_prefetched) {
            tables_->by_dot->prefetch_common(scope);
        }
    }

    /// Removes holes if there are too many. This invalidates all places.
    void tidy() noexcept {
        if (tables_ != nullptr && has_many_holes()) [[unlikely]] {
            try {
                remove_holes();
            } catch (const std::bad_alloc&) {
                // The table is valid. The next call of tidy() tries again.
            }
        }
    }

private:
    struct tables {
        explicit tables(std::size_t keys) : by_key(keys) {}

        tables(const tables&) = delete;
        tables& operator=(const tables&) = delete;
        ~tables();

        [[nodiscard, gnu::always_inline]] std::uint32_t find(sought<Key> key, std::uint64_t hash) const {
            return by_key.find(
                hash, [&](std::uint32_t index) { return key_equal<Key>()(entries[index].key, key); });
        }

        void insert_dot(compact_dot d, std::uint32_t index) noexcept {
            try {
                by_dot->insert(d, index);
            } catch (const std::bad_alloc&) {
                by_dot.reset();
            }
        }

        void list_hole(std::uint32_t index) noexcept {
            try {
                holes.grow() = index;
            } catch (const std::bad_alloc&) {
                // The hole stays unused until the next rebuild.
            }
        }

        /// Restores the invariant of `holes`.
        void skip_stale_holes() noexcept {
            while (holes.size() > 0 && holes.back() >= entries.size()) {
                holes.pop_back();
            }
        }

        void pop_hole() noexcept {
            holes.pop_back();
            skip_stale_holes();
        }

        [[nodiscard]] bool is_large() const noexcept { return entries.size() + holes.size() > freed_at_once; }

        bool free_some() noexcept {
            return by_key.free_some() || holes.free_some(16 * freed_at_once) ||
                   entries.free_some(freed_at_once);
        }

        blocks<entry> entries;
        position_index by_key;
        /// Null until it is needed.
        reclaimed_ptr<dot_index> by_dot;
        /// The last place is below `entries.size()`. Earlier ones may be stale, because `entries` has shrunk.
        number_blocks holes;
    };

    static constexpr std::size_t most_scanned = 8;
    /// A table with more entries is large.
    static constexpr std::size_t most_walked = 4096;
    static constexpr std::size_t freed_at_once = 1024;
    /// Smaller tables are not prefetched, because they are usually in the CPU caches anyway.
    static constexpr std::size_t least_prefetched = 1024;
    /// Looking up one dot costs about as much as scanning this many entries.
    static constexpr std::size_t scan_ratio = 8;

    [[nodiscard]] static std::uint64_t hash_of(sought<Key> key) { return key_hash<Key>()(key); }

    /// Frees a key that is about to be overwritten. After a plain assignment, a std::string would keep its buffer.
    static void release_key(entry& gone) noexcept {
        if constexpr (std::is_nothrow_move_constructible_v<Key>) {
            [[maybe_unused]] const Key released = std::move(gone.key);
        }
    }

    [[nodiscard]] std::uint32_t find_among_few(sought<Key> key) const {
        const entry* const all = few_.begin();
        const std::size_t count = few_.size();
        for (std::uint32_t index = 0; index < count; ++index) {
            if (key_equal<Key>()(all[index].key, key)) {
                return index;
            }
        }
        return no_position;
    }

    [[nodiscard]] added insert(Key key) {
        if (tables_ == nullptr) {
            if (size_ < most_scanned) {
                return append_to_few(std::move(key));
            }
            rebuild();
        }
        const std::uint64_t hash = hash_of(key);
        return add_to_tables(std::move(key), hash);
    }

    /// Stores a new key in a hole or at the end of `tables_`.
    [[nodiscard, gnu::always_inline]] added add_to_tables(Key&& key, std::uint64_t hash) {
        tables& in = *tables_;
        if (size_ % (freed_at_once / 4) == 0) [[unlikely]] {
            prepare_growth();
        }
        const bool appends = in.holes.size() == 0;
        const std::uint32_t index = appends ? next_index() : in.holes.back();
        in.by_key.make_room(hash, index);
        entry& here = appends ? in.entries.grow() : in.entries[index];
        here.key = std::move(key);
        if (!appends) {
            in.pop_hole();
        }
        in.by_key.insert(hash, index);
        ++size_;
        revision_.advance();
        return {here, index, true};
    }

    [[nodiscard]] std::uint32_t next_index() const {
        const std::size_t index = tables_->entries.size();
        if (index >= no_position) [[unlikely]] {
            refuse_more_keys();
        }
        return static_cast<std::uint32_t>(index);
    }

    [[noreturn]] static void refuse_more_keys() {
        throw_error(errc::limit_exceeded, "expected at most 2^32 - 1 keys in one map");
    }

    [[gnu::noinline]] void prepare_growth() noexcept {
        reclaimer::keep_pace();
        if (size_ == most_walked && !has_dot_index()) {
            index_dots();
        }
    }

    [[gnu::noinline]] void index_dots() noexcept;

    [[nodiscard]] bool has_many_holes() const noexcept {
        return tables_->entries.size() > 2 * size() + most_scanned;
    }

    /// Unless the table is small enough to be rebuilt, gives up two places for each removed key.
    [[gnu::cold, gnu::noinline]] void remove_holes();

    /// Moves all entries into new storage without holes: a plain array for a few entries, otherwise a new `tables`
    /// object. Everything that may throw happens before the first store is moved.
    [[gnu::cold, gnu::noinline]] void rebuild();

    one_or_many<entry> few_;
    reclaimed_ptr<tables> tables_;
    std::uint32_t size_ = 0;
    revision revision_;
};

// Not defaulted, because g++ 16 cannot explicitly instantiate a defaulted destructor.
template <map_key Key, dot_store Store>
entry_table<Key, Store>::tables::~tables() {}

template <map_key Key, dot_store Store>
entry_table<Key, Store>::entry_table(const entry_table& other) {
    reserve(other.size_);
    for (const entry& each : other) {
        add(each.key, Store(each.store));
    }
}

template <map_key Key, dot_store Store>
void entry_table<Key, Store>::detach(const index_list& kept, dot_changes& changes) {
    detached_list gone(new detached_dots());
    entry_table rest;
    for (const std::uint32_t index : kept) {
        rest.add(at(index).key, Store(at(index).store));
    }
    for (const entry& each : rest) {
        each.store.for_each_dot([this](compact_dot d) { unindex_dot(d); });
    }
    gone->dots = std::move(tables_->by_dot);
    gone->next = std::move(changes.detached);
    changes.detached = std::move(gone);
    *this = std::move(rest);
}

template <map_key Key, dot_store Store>
void entry_table<Key, Store>::index_dots() noexcept {
    try {
        tables_->by_dot = make_reclaimed<dot_index>();
    } catch (const std::bad_alloc&) {
        return;
    }
    for (std::uint32_t index = 0; index < tables_->entries.size() && has_dot_index(); ++index) {
        tables_->entries[index].store.for_each_dot([&](compact_dot each) { index_dot(each, index); });
    }
}

template <map_key Key, dot_store Store>
void entry_table<Key, Store>::remove_holes() {
    tables& in = *tables_;
    while (size_ > most_walked / 2 && in.holes.size() > 0 && has_many_holes()) {
        if (entry& last = in.entries.back(); !last.store.empty()) {
            const std::uint32_t to = in.holes.back();
            in.entries[to] = std::move(last);
            last = entry{};
            in.pop_hole();
            in.by_key.move(static_cast<std::uint32_t>(in.entries.size() - 1), to);
            if (has_dot_index()) {
                in.entries[to].store.for_each_dot([&](compact_dot each) { in.by_dot->move(each, to); });
            }
        }
        in.entries.pop_back();
        in.skip_stale_holes();
    }
    in.by_key.truncate(in.entries.size());
    if (has_many_holes()) {
        rebuild();
    }
}

template <map_key Key, dot_store Store>
void entry_table<Key, Store>::rebuild() {
    entry_table made;
    if (size_ >= most_scanned) {
        made.tables_ = make_reclaimed<tables>(size_ + 1);
    }
    const std::size_t count = indices();
    for (std::size_t index = 0; index < count; ++index) {
        if (const entry& each = at(index); each.store.empty()) {
            continue;
        } else if (made.tables_ == nullptr) {
            made.few_.grow();
        } else {
            const std::uint64_t hash = hash_of(each.key);
            const auto to = static_cast<std::uint32_t>(made.tables_->entries.size());
            made.tables_->entries.grow();
            made.tables_->by_key.make_room(hash, to);
            made.tables_->by_key.insert(hash, to);
        }
    }
    const auto move_all = [&](auto move) {
        for (std::size_t index = 0, to = 0; index < count; ++index) {
            if (entry& each = at(index); !each.store.empty()) {
                move(each, made.at(to++));
            }
        }
    };
    if constexpr (std::is_nothrow_move_assignable_v<Key>) {
        move_all([](entry& from, entry& to) { to = std::move(from); });
    } else {
        move_all([](entry& from, entry& to) { to.key = std::move(from.key); });
        move_all([](entry& from, entry& to) { to.store = std::move(from.store); });
    }
    made.size_ = size_;
    *this = std::move(made);
}

} // namespace phoenix::crdt::detail
