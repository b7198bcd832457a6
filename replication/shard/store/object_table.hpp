// The objects of a store, indexed by type and key, and by place.
//
// A place is a small number that an object keeps as long as it exists. A new object gets the lowest free place. Places
// form groups of 64, so that searches can skip whole groups. Not thread-safe.
#pragma once

#include <phoenix/crdt/core/hash_index.hpp>
#include <phoenix/replication/shard/store/stored_object.hpp>
#include <phoenix/replication/shard/store/type_registry.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// The place that a search returns if it finds nothing.
inline constexpr std::size_t no_index = std::numeric_limits<std::size_t>::max();

class object_table {
public:
    [[nodiscard]] std::size_t size() const noexcept { return by_name_.size(); }

    /// One more than the highest place in use.
    [[nodiscard]] std::size_t indices() const noexcept;

    /// Precondition: the place is in use.
    [[nodiscard]] stored_object& at(std::size_t index) const noexcept { return *owner_of(index); }

    /// Returns null if the place is free. `index` may be out of range.
    [[nodiscard]] stored_object* find_at(std::size_t index) const noexcept {
        const std::size_t group = index / group_size;
        return group < groups_.size() && (groups_[group].used & bit_of(index)) != 0 ? &at(index) : nullptr;
    }

    /// Returns null if there is no such object.
    [[nodiscard]] stored_object* find(const object_type& type, std::string_view key) const noexcept {
        return is_named(recent_, type, key) ? recent_ : find(type, key, hash_of(type, key));
    }

    /// Looks up an object and caches it for the next find(). Tries place `hint` first, and updates `hint`.
    void locate(const object_type& type, std::string_view key, std::size_t& hint) const noexcept {
        recent_ = find_at(hint);
        if (const stored_object* const found = find(type, key)) {
            hint = found->index();
        }
    }

    /// The two steps of object_prefetcher. `hash` comes from hash_of(), and `bytes` is the size of the object.
    void prefetch_index(std::uint64_t hash) const noexcept { by_name_.prefetch(hash); }

    void prefetch_object(std::uint64_t hash, std::size_t bytes) const noexcept;

    struct found_object {
        stored_object& object;
        bool is_new;
    };

    /// Throws errc::limit_exceeded if there are 2^32 - 1 objects already.
    [[nodiscard]] found_object find_or_create(const object_type& type, std::string_view key) {
        return is_named(recent_, type, key) ? found_object{*recent_, false} : search_or_create(type, key);
    }

    void erase(stored_object& gone) noexcept;

    /// Puts `copy`, a result of stored_object::clone(), into the place of its original. Returns the original.
    [[nodiscard]] std::unique_ptr<stored_object> replace(std::size_t index,
                                                         std::unique_ptr<stored_object> copy) noexcept;

    /// Frees memory after many objects were erased.
    void shrink();

    /// Records the number of an object's change. Numbers must not decrease.
    void set_changed(stored_object& object, std::uint64_t number) noexcept {
        object.changed_ = groups_[object.index_ / group_size].changed = number;
    }

    /// Records whether an object is removed, that is, invisible to readers.
    void set_removed(stored_object& object, bool is_removed) noexcept {
        if (object.is_removed_ != is_removed) {
            toggle_removed(object);
        }
    }

    /// Records that the contents of a state may have moved in memory, although its value is unchanged.
    void note_rebuild() noexcept { ++rebuilds_; }

    /// References into a state stay valid as long as neither this number nor stored_object::changed() changes.
    [[nodiscard]] std::uint64_t rebuilds() const noexcept { return rebuilds_; }

    [[nodiscard]] std::size_t removed() const noexcept { return removed_; }

    /// The memory of the removed objects, without the parts of their states that are on the heap.
    [[nodiscard]] std::size_t removed_bytes() const noexcept { return removed_bytes_; }

    // --- Each of these searches returns the first matching place at or after `from`, or no_index.

    /// Searches for an object that has changed after change number `since`.
    [[nodiscard]] std::size_t find_changed(std::size_t from, std::uint64_t since) const noexcept;
    /// Searches for an object that is not removed.
    [[nodiscard]] std::size_t find_present(std::size_t from) const noexcept;
    [[nodiscard]] std::size_t find_removed(std::size_t from) const noexcept;

    [[nodiscard]] static std::uint64_t hash_of(const object_type& type, std::string_view key) noexcept;

private:
    static constexpr std::size_t group_size = 64;
    /// Places per `page`. Smaller arrays would be scattered among the objects, and each would pin a page of memory.
    static constexpr std::size_t page_size = 8 * group_size;

    using page = std::array<std::unique_ptr<stored_object>, page_size>;

    struct group {
        /// The number of the last change of any object in the group.
        std::uint64_t changed = 0;
        /// Bit masks of the places that are in use, and of the places whose objects are removed.
        std::uint64_t used = 0;
        std::uint64_t removed = 0;
    };

    [[nodiscard]] std::unique_ptr<stored_object>& owner_of(std::size_t index) const noexcept {
        return (*pages_[index / page_size])[index % page_size];
    }

    /// True if none of the places in the page with this index is in use.
    [[nodiscard]] bool is_unused(std::size_t page_index) const noexcept;

    [[nodiscard]] static std::uint64_t bit_of(std::size_t index) noexcept {
        return std::uint64_t{1} << index % group_size;
    }

    [[nodiscard]] static bool is_named(const stored_object* object, const object_type& type,
                                       std::string_view key) noexcept {
        return object != nullptr && &object->type() == &type && object->key() == key;
    }

    [[nodiscard]] stored_object* find(const object_type& type, std::string_view key,
                                      std::uint64_t hash) const noexcept;
    [[nodiscard]] found_object search_or_create(const object_type& type, std::string_view key);
    void toggle_removed(stored_object& object) noexcept;

    /// Returns the first place at or after `from` whose bit is set in `bits_of(group)`, or `no_index`.
    template <class Bits>
    [[nodiscard]] std::size_t find_bit(std::size_t from, Bits bits_of) const noexcept;

    /// Invariant: the last group is not empty.
    std::vector<group> groups_;
    /// The objects, by place. A page is null while none of its places is in use.
    std::vector<std::unique_ptr<page>> pages_;
    /// All groups before this one are full.
    std::size_t first_free_ = 0;
    crdt::detail::hash_index<stored_object*> by_name_;
    /// The object that was found last, or null. Callers often read an object and then change it.
    mutable stored_object* recent_ = nullptr;
    std::uint64_t rebuilds_ = 0;
    std::size_t removed_ = 0;
    std::size_t removed_bytes_ = 0;
};

} // namespace phoenix::replication
