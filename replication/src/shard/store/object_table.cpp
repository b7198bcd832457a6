#include <phoenix/replication/detail/store/object_table.hpp>

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/replication/error.hpp>

#include <algorithm>
#include <bit>
#include <utility>

namespace phoenix::replication {

std::uint64_t object_table::hash_of(const object_type& type, std::string_view key) noexcept {
    return crdt::detail::hash_text(key) ^ type.id();
}

std::size_t object_table::indices() const noexcept {
    return groups_.empty() ? 0
                           : groups_.size() * group_size -
                                 static_cast<std::size_t>(std::countl_zero(groups_.back().used));
}

stored_object* object_table::find(const object_type& type, std::string_view key,
                                  std::uint64_t hash) const noexcept {
    stored_object* candidate = nullptr;
    const auto is_sought = [&](std::uint32_t index) {
        candidate = &at(index);
        return &candidate->type() == &type && candidate->key() == key;
    };
    if (by_name_.find(hash, is_sought) == nullptr) {
        return nullptr;
    }
    recent_ = candidate;
    return recent_;
}

std::size_t object_table::prefetch_address(std::uint64_t hash) const noexcept {
    const std::uint32_t* const found = by_name_.find(hash, [](std::uint32_t /*index*/) { return true; });
    if (found == nullptr) {
        return no_index;
    }
    crdt::detail::prefetch(&owner_of(*found));
    return *found;
}

void object_table::prefetch_object(std::size_t index, std::size_t bytes) const noexcept {
    constexpr std::size_t line = 64;
    constexpr std::size_t bytes_max = 8 * line;
    if (const char* const begin = reinterpret_cast<const char*>(find_at(index))) {
        const std::size_t size = std::min(bytes, bytes_max);
        for (std::size_t offset = 0; offset < size; offset += line) {
            crdt::detail::prefetch(begin + offset);
        }
        // Objects do not begin at the start of a cache line, so the loop may have missed the last line.
        crdt::detail::prefetch(begin + size - 1);
    }
}

object_table::found_object object_table::search_or_create(const object_type& type, std::string_view key) {
    const std::uint64_t hash = hash_of(type, key);
    if (stored_object* const found = find(type, key, hash)) {
        return {*found, false};
    }
    if (size() >= std::numeric_limits<std::uint32_t>::max()) {
        throw_error(errc::limit_exceeded, "expected at most 2^32 - 1 objects in one store");
    }
    by_name_.make_room();
    std::unique_ptr<stored_object> made = type.create(key);
    while (first_free_ < groups_.size() && ~groups_[first_free_].used == 0) {
        ++first_free_;
    }
    const std::size_t page_index = first_free_ * group_size / page_size;
    pages_.resize(std::max(pages_.size(), page_index + 1));
    if (pages_[page_index] == nullptr) {
        pages_[page_index] = std::make_unique<page>();
    }
    groups_.resize(std::max(groups_.size(), first_free_ + 1));
    group& home = groups_[first_free_];
    const auto index = static_cast<std::size_t>(std::countr_one(home.used));
    made->index_ = static_cast<std::uint32_t>(first_free_ * group_size + index);
    home.used |= bit_of(index);
    recent_ = made.get();
    by_name_.insert(hash, recent_->index_);
    owner_of(recent_->index_) = std::move(made);
    return {*recent_, true};
}

bool object_table::is_unused(std::size_t page_index) const noexcept {
    return std::ranges::all_of(*pages_[page_index], [](const auto& each) { return each == nullptr; });
}

void object_table::erase(stored_object& gone) noexcept {
    const std::size_t index = gone.index();
    set_removed(gone, false);
    by_name_.erase(hash_of(gone.type(), gone.key()), gone.index_);
    recent_ = nullptr;
    group& home = groups_[index / group_size];
    owner_of(index).reset();
    home.used &= ~bit_of(index);
    if (home.used == 0 && is_unused(index / page_size)) {
        pages_[index / page_size].reset();
    }
    first_free_ = std::min(first_free_, index / group_size);
    while (!groups_.empty() && groups_.back().used == 0) {
        groups_.pop_back();
    }
    first_free_ = std::min(first_free_, groups_.size());
}

std::unique_ptr<stored_object> object_table::replace(std::size_t index,
                                                     std::unique_ptr<stored_object> copy) noexcept {
    std::unique_ptr<stored_object>& original = owner_of(index);
    copy->changed_ = original->changed_;
    copy->index_ = original->index_;
    copy->is_watched_ = original->is_watched_;
    copy->is_removed_ = original->is_removed_;
    recent_ = copy.get();
    return std::exchange(original, std::move(copy));
}

void object_table::shrink() {
    by_name_.shrink();
    if (groups_.size() < groups_.capacity() / 4) {
        groups_.shrink_to_fit();
    }
}

void object_table::toggle_removed(stored_object& object) noexcept {
    const std::size_t bytes = object.type().object_bytes() + object.key().size();
    object.is_removed_ = !object.is_removed_;
    groups_[object.index_ / group_size].removed ^= bit_of(object.index_);
    removed_ = object.is_removed_ ? removed_ + 1 : removed_ - 1;
    removed_bytes_ = object.is_removed_ ? removed_bytes_ + bytes : removed_bytes_ - bytes;
}

template <class Bits>
std::size_t object_table::find_bit(std::size_t from, Bits bits_of) const noexcept {
    std::uint64_t wanted = ~(bit_of(from) - 1);
    for (std::size_t index = from / group_size; index < groups_.size(); ++index) {
        if (const std::uint64_t bits = bits_of(groups_[index]) & wanted; bits != 0) {
            return index * group_size + static_cast<std::size_t>(std::countr_zero(bits));
        }
        wanted = ~std::uint64_t{0};
    }
    return no_index;
}

std::size_t object_table::find_changed(std::size_t from, std::uint64_t since) const noexcept {
    const auto candidates = [since](const group& each) {
        return each.changed > since ? each.used : 0;
    };
    std::size_t index = find_bit(from, candidates);
    while (index != no_index && at(index).changed() <= since) {
        index = find_bit(index + 1, candidates);
    }
    return index;
}

std::size_t object_table::find_present(std::size_t from) const noexcept {
    return find_bit(from, [](const group& each) { return each.used & ~each.removed; });
}

std::size_t object_table::find_removed(std::size_t from) const noexcept {
    return find_bit(from, [](const group& each) { return each.removed; });
}

} // namespace phoenix::replication
