// The objects of a store, accessible by type and key, and by index.
//
// An index is a small number that an object keeps as long as it exists. A new object gets the lowest free index.
// Indices form groups of 64, so that searches can skip whole groups. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>
#include <phoenix/replication/detail/store/object_slabs.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// The index that a search returns if it finds nothing.
inline constexpr std::size_t no_index = std::numeric_limits<std::size_t>::max();

class key_order;
struct packed_contents;

class object_table {
public:
    object_table();
    object_table(const object_table&) = delete;
    object_table& operator=(const object_table&) = delete;
    ~object_table();

    [[nodiscard]] std::size_t size() const noexcept { return by_name_.size(); }

    /// One more than the highest index in use.
    [[nodiscard]] std::size_t indices() const noexcept;

    /// Precondition: the index is in use.
    [[nodiscard, gnu::always_inline]] stored_object& at(std::size_t index) const noexcept {
        const handle found = handle_of(index);
        return is_unpacked(found) ? *unpacked_[found / 2] : slabs_.at(found);
    }

    /// Returns null if the index is free. `index` may be out of range.
    [[nodiscard]] stored_object* find_at(std::size_t index) const noexcept {
        const std::size_t group = index / group_size;
        return group < groups_.size() && (groups_[group].used & bit_of(index)) != 0 ? &at(index) : nullptr;
    }

    /// Returns null if there is no such object.
    [[nodiscard]] stored_object* find(const object_type& type, std::string_view key) const noexcept {
        return is_named(recent_, type, key) ? recent_ : search(type, key);
    }

    /// Like find(), for a key that probably differs from the last one. Caches the object for the next find().
    [[nodiscard]] stored_object* search(const object_type& type, std::string_view key) const noexcept;

    /// Like search(), but tries the index `hint` first, and updates `hint`.
    [[nodiscard, gnu::always_inline]] stored_object* find(const object_type& type, std::string_view key,
                                                          std::size_t& hint) const noexcept {
        if (hint != no_index) {
            if (stored_object* const guess = find_at(hint); is_named(guess, type, key)) {
                return guess;
            }
        }
        stored_object* const found = search(type, key);
        hint = found != nullptr ? found->index() : no_index;
        return found;
    }

    /// Looks up an object and caches it for the next find(). Tries index `hint` first, and updates `hint`.
    void locate(const object_type& type, std::string_view key, std::size_t& hint) const noexcept {
        recent_ = find(type, key, hint);
    }

    /// False if the objects are so few that they are probably in the CPU cache.
    [[nodiscard]] bool gains_by_prefetching() const noexcept { return size() > 2048; }

    /// The three steps of object_prefetcher. `hash` comes from hash_of(), and `bytes` is the size of an unpacked
    /// object.
    void prefetch_index(std::uint64_t hash) const noexcept { by_name_.prefetch(hash); }

    /// Returns the probable index of the object, or no_index.
    [[nodiscard]] std::size_t prefetch_address(std::uint64_t hash) const noexcept;
    void prefetch_object(std::size_t index, std::size_t bytes) const noexcept;

    /// Prepares an empty table for this many objects.
    void reserve(std::size_t objects) { by_name_.reserve(objects); }

    /// Adds an empty object. Throws errc::limit_exceeded if there are 2^31 objects already. Precondition: there is none
    /// with this type and key.
    unpacked_object& create(const object_type& type, std::string_view key);

    /// Like create(), for a packed object.
    stored_object& create(const packed_contents& contents);

    void erase(stored_object& gone) noexcept;

    // --- Changes of form and place. They keep the object's entry, and change nothing if they throw.

    /// Puts `copy` into the place of a packed object. The block stays as it is until pack().
    unpacked_object& unpack(stored_object& packed, std::unique_ptr<unpacked_object> copy);

    /// Returns the packed form from which an object was unpacked, or null.
    [[nodiscard]] const stored_object* origin_of(const unpacked_object& object) const noexcept {
        return object.block_ != 0 ? &slabs_.at(object.block_) : nullptr;
    }

    /// Replaces an object by its packed form. Without `contents`, that is its origin_of().
    stored_object& pack(unpacked_object& object, const packed_contents* contents);

    /// Frees the origin_of() an object that stays unpacked.
    void drop_origin(unpacked_object& object) noexcept;

    /// Gives a packed object another state. The object stays in place if the state fits.
    stored_object& rewrite(stored_object& packed, std::span<const std::byte> state,
                           const crdt::detail::plain_facts& facts);

    /// Puts `copy` into the place of its original, which it returns.
    [[nodiscard]] std::unique_ptr<unpacked_object> replace(unpacked_object& original,
                                                           std::unique_ptr<unpacked_object> copy) noexcept;

    [[nodiscard]] bool needs_tidying() const noexcept {
        return !abandoned_.empty() || slabs_.may_be_sparse();
    }

    /// Frees the blocks that rewrite() has left, and closes some gaps between packed objects, which moves them.
    void tidy() noexcept;

    /// Frees memory after many objects were erased.
    void shrink();

    /// Records the number of an object's change. Numbers must not decrease.
    void set_changed(stored_object& object, std::uint64_t number) noexcept {
        groups_[object.index_ / group_size].changed = number;
        object.changed_low_ = static_cast<std::uint32_t>(number);
        object.changed_high_ = static_cast<std::uint32_t>(number >> 32) & 0xff'ffffU;
    }

    /// Records whether an object is removed, that is, invisible to readers.
    void set_removed(stored_object& object, bool is_removed) noexcept {
        if (object.is_removed() != is_removed) {
            toggle_removed(object);
        }
    }

    /// Records that the contents of a state may have moved in memory, although its value is unchanged.
    void note_rebuild() noexcept { ++rebuilds_; }

    /// References into a state stay valid as long as neither this number nor stored_object::changed() changes,
    /// unless the state is small enough to be packed.
    [[nodiscard]] std::uint64_t rebuilds() const noexcept { return rebuilds_; }

    [[nodiscard]] std::size_t removed() const noexcept { return removed_; }

    /// The memory of the removed objects, without the parts of their states that are on the heap.
    [[nodiscard]] std::size_t removed_bytes() const noexcept { return removed_bytes_; }

    // --- Each of these searches returns the first matching index at or after `from`, or no_index.

    /// Searches for an object that has changed after change number `since`.
    [[nodiscard]] std::size_t find_changed(std::size_t from, std::uint64_t since) const noexcept;
    /// Searches for an object that is not removed.
    [[nodiscard]] std::size_t find_present(std::size_t from) const noexcept;
    [[nodiscard]] std::size_t find_removed(std::size_t from) const noexcept;

    // --- A type has an order of its keys only after its first use, since that slows each creation and erasure.

    /// The result may not be built yet, and is valid until the next call.
    [[nodiscard]] key_order& order_of(const object_type& type) const;
    [[nodiscard]] bool has_order(const object_type& type) const noexcept;
    void drop_orders() noexcept;

    [[nodiscard]] static std::uint64_t hash_of(const object_type& type, std::string_view key) noexcept;

private:
    static constexpr std::size_t group_size = 64;
    /// Indices per `page`. Smaller arrays would be scattered among the objects, and each would pin a page of memory.
    static constexpr std::size_t page_size = 16 * group_size;

    /// A handle of `slabs_`, or else twice a position in `unpacked_`, plus 1. It is 0 for a free index.
    using handle = object_slabs::handle;
    using page = std::array<handle, page_size>;

    struct group {
        /// The number of the last change of any object in the group.
        std::uint64_t changed = 0;
        /// Bit masks of the indices that are in use, and of the indices whose objects are removed.
        std::uint64_t used = 0;
        std::uint64_t removed = 0;
    };

    [[nodiscard]] static bool is_unpacked(handle object) noexcept { return object % 2 != 0; }

    [[nodiscard]] handle& handle_of(std::size_t index) const noexcept {
        return (*pages_[index / page_size])[index % page_size];
    }

    /// True if none of the indices in the page with this number is in use.
    [[nodiscard]] bool is_unused(std::size_t page_index) const noexcept;

    [[nodiscard]] static std::uint64_t bit_of(std::size_t index) noexcept {
        return std::uint64_t{1} << index % group_size;
    }

    [[nodiscard]] static bool is_named(const stored_object* object, const object_type& type,
                                       std::string_view key) noexcept {
        return object != nullptr && &object->type() == &type && object->key() == key;
    }

    /// Reserves memory for add(), and returns the index of the next object.
    [[nodiscard]] std::size_t make_room();
    void add(std::size_t index, handle place) noexcept;
    [[nodiscard]] handle add_unpacked(std::unique_ptr<unpacked_object> object);
    void erase_unpacked(handle place) noexcept;
    void toggle_removed(stored_object& object) noexcept;

    /// Returns the first index at or after `from` whose bit is set in `bits_of(group)`, or `no_index`.
    template <class Bits>
    [[nodiscard]] std::size_t find_bit(std::size_t from, Bits bits_of) const noexcept;

    /// Invariant: the last group is not empty.
    std::vector<group> groups_;
    /// The objects, by index. A page is null while none of its indices is in use.
    std::vector<std::unique_ptr<page>> pages_;
    object_slabs slabs_;
    /// In any order, without gaps.
    std::vector<std::unique_ptr<unpacked_object>> unpacked_;
    /// Blocks without an object, to which references may remain until the turn ends.
    std::vector<handle> abandoned_;
    /// All groups before this one are full.
    std::size_t first_free_ = 0;
    crdt::detail::hash_index<std::uint32_t> by_name_;
    mutable std::vector<key_order> orders_;
    /// The object that was found last, or null. Callers often read an object and then change it.
    mutable stored_object* recent_ = nullptr;
    std::uint64_t rebuilds_ = 0;
    std::size_t removed_ = 0;
    std::size_t removed_bytes_ = 0;
};

/// The order of objects in batches: by type, then by key. Full keys are compared only if their `bytes` are equal.
struct object_order {
    std::uint64_t type;
    /// The eight bytes of the key that follow the common prefix of all keys, encoded as an order-preserving integer.
    std::uint64_t bytes;
    stored_object* object;

    friend bool operator<(const object_order& a, const object_order& b) noexcept {
        if (a.type != b.type) {
            return a.type < b.type;
        }
        return a.bytes != b.bytes ? a.bytes < b.bytes : a.object->key() < b.object->key();
    }
};

/// Prefetches the key of an object that a loop over `all` will reach soon; `at` is the loop's index. By the time a
/// large batch is closed, its objects are no longer in the CPU cache.
inline void prefetch_ahead(std::span<stored_object* const> all, std::size_t at) noexcept {
    constexpr std::size_t distance = 12;
    const stored_object* const later = all[std::min(at + distance, all.size() - 1)];
    crdt::detail::prefetch(later);
    crdt::detail::prefetch(reinterpret_cast<const std::byte*>(later) + sizeof(unpacked_object));
}

/// Loads objects into the CPU cache shortly before they are used, so that the cache misses overlap with other work.
///
///   object_prefetcher ahead(objects.table());
///   for (const request& each : requests)          // at most object_prefetcher::capacity
///       ahead.announce(type, each.key);
///   for (const request& each : requests) {
///       ahead.advance();
///       execute(each);
///   }
///
/// Reaching an object takes three cache misses: for its index, its address and the object itself. announce() starts the
/// first. advance() starts the others, a few objects ahead. Starting all loads at once would be slower, since a CPU has
/// room for only about twenty outstanding loads. Prefetching never changes any result, even if objects are created or
/// erased meanwhile. Not thread-safe.
class object_prefetcher {
public:
    /// The number of objects that should be announced in advance. Further ones replace the oldest.
    static constexpr std::size_t capacity = 16;

    /// `table` must outlive the prefetcher.
    explicit object_prefetcher(const object_table& table) noexcept : table_(table) {}

    /// Announces the next object that will be used. The object need not exist.
    void announce(const object_type& type, std::string_view key) noexcept {
        if (!table_.gains_by_prefetching()) {
            return;
        }
        const std::uint64_t hash = object_table::hash_of(type, key);
        table_.prefetch_index(hash);
        announced_[end_++ % capacity] = {hash, type.object_bytes()};
    }

    /// Must be called before each use of an announced object.
    void advance() noexcept {
        used_ += used_ < end_ ? 1 : 0;
        for (; located_ < end_ && located_ < used_ + 2 * lead; ++located_) {
            announced& next = announced_[located_ % capacity];
            next.index = table_.prefetch_address(next.hash);
        }
        for (; fetched_ < end_ && fetched_ < used_ + lead; ++fetched_) {
            const announced& next = announced_[fetched_ % capacity];
            table_.prefetch_object(next.index, next.bytes);
        }
    }

    /// Drops the announced objects that were not used.
    void clear() noexcept { used_ = fetched_ = located_ = end_; }

private:
    /// The number of objects that are being loaded while one is used.
    static constexpr std::size_t lead = 3;

    struct announced {
        std::uint64_t hash = 0;
        std::size_t bytes = 0;
        std::size_t index = no_index;
    };

    const object_table& table_;
    std::array<announced, capacity> announced_{};
    /// The numbers of objects that have passed each step. Invariant: `used_ <= fetched_ <= located_ <= end_`.
    std::size_t used_ = 0;
    std::size_t fetched_ = 0;
    std::size_t located_ = 0;
    std::size_t end_ = 0;
};

} // namespace phoenix::replication
