#include <phoenix/replication/detail/store/object_table.hpp>

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/store/key_order.hpp"
#include "shard/store/packed_object.hpp"

#include <algorithm>
#include <bit>
#include <utility>

namespace phoenix::replication {

object_table::object_table() = default;

object_table::~object_table() = default;

std::uint64_t object_table::hash_of(const object_type& type, std::string_view key) noexcept {
    return crdt::detail::hash_text(key) ^ type.id();
}

std::size_t object_table::indices() const noexcept {
    return groups_.empty() ? 0
                           : groups_.size() * group_size -
                                 static_cast<std::size_t>(std::countl_zero(groups_.back().used));
}

stored_object* object_table::search(const object_type& type, std::string_view key) const noexcept {
    stored_object* candidate = nullptr;
    const auto is_sought = [&](std::uint32_t index) {
        candidate = &at(index);
        return &candidate->type() == &type && candidate->key() == key;
    };
    if (by_name_.find(hash_of(type, key), is_sought) == nullptr) {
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
    crdt::detail::prefetch(&handle_of(*found));
    return *found;
}

void object_table::prefetch_object(std::size_t index, std::size_t bytes) const noexcept {
    constexpr std::size_t line = 64;
    constexpr std::size_t bytes_max = 8 * line;
    // find_at() would wait for the index's group.
    const bool has_page = index / page_size < pages_.size() && pages_[index / page_size] != nullptr;
    const handle place = has_page ? handle_of(index) : 0;
    if (place == 0) {
        return;
    }
    crdt::detail::prefetch(&groups_[index / group_size]);
    if (!is_unpacked(place)) {
        return slabs_.prefetch(place);
    }
    const char* const begin = reinterpret_cast<const char*>(unpacked_[place / 2].get());
    const std::size_t size = std::min(bytes, bytes_max);
    for (std::size_t offset = 0; offset < size; offset += line) {
        crdt::detail::prefetch(begin + offset);
    }
    // Objects do not begin at the start of a cache line, so the loop may have missed the last line.
    crdt::detail::prefetch(begin + size - 1);
}

std::size_t object_table::make_room() {
    if (size() > std::numeric_limits<handle>::max() / 2) {
        throw_error(errc::limit_exceeded, "expected at most 2^31 objects in one store");
    }
    by_name_.make_room();
    while (first_free_ < groups_.size() && ~groups_[first_free_].used == 0) {
        ++first_free_;
    }
    const std::size_t page_index = first_free_ * group_size / page_size;
    pages_.resize(std::max(pages_.size(), page_index + 1));
    if (pages_[page_index] == nullptr) {
        pages_[page_index] = std::make_unique<page>();
    }
    if (first_free_ == groups_.capacity()) {
        groups_.reserve(2 * first_free_ + 1);
    }
    const std::uint64_t used = first_free_ < groups_.size() ? groups_[first_free_].used : 0;
    return first_free_ * group_size + static_cast<std::size_t>(std::countr_one(used));
}

void object_table::add(std::size_t index, handle place) noexcept {
    if (index / group_size == groups_.size()) {
        groups_.emplace_back();
    }
    groups_[index / group_size].used |= bit_of(index);
    handle_of(index) = place;
    recent_ = &at(index);
    recent_->index_ = static_cast<std::uint32_t>(index);
    by_name_.insert(hash_of(recent_->type(), recent_->key()), recent_->index_);
    for (key_order& each : orders_) {
        each.created(*recent_);
    }
}

unpacked_object& object_table::create(const object_type& type, std::string_view key) {
    const std::size_t index = make_room();
    add(index, add_unpacked(type.create(key)));
    return *unpacked_.back();
}

stored_object& object_table::create(const packed_contents& contents) {
    const std::size_t index = make_room();
    add(index, packed_object::write(slabs_, 0, contents));
    return at(index);
}

object_table::handle object_table::add_unpacked(std::unique_ptr<unpacked_object> object) {
    unpacked_.push_back(std::move(object));
    return static_cast<handle>(2 * unpacked_.size() - 1);
}

void object_table::erase_unpacked(handle place) noexcept {
    const std::unique_ptr<unpacked_object> gone = std::exchange(unpacked_[place / 2], nullptr);
    if (unpacked_.back() != nullptr) {
        handle_of(unpacked_.back()->index()) = place;
        unpacked_[place / 2] = std::move(unpacked_.back());
    }
    unpacked_.pop_back();
}

bool object_table::is_unused(std::size_t page_index) const noexcept {
    return std::ranges::all_of(*pages_[page_index], [](handle each) { return each == 0; });
}

void object_table::erase(stored_object& gone) noexcept {
    const std::size_t index = gone.index();
    for (key_order& each : orders_) {
        each.erasing(gone);
    }
    set_removed(gone, false);
    by_name_.erase(hash_of(gone.type(), gone.key()), gone.index_);
    recent_ = nullptr;
    group& home = groups_[index / group_size];
    if (const handle place = std::exchange(handle_of(index), 0); is_unpacked(place)) {
        drop_origin(*unpacked_[place / 2]);
        erase_unpacked(place);
    } else {
        slabs_.release(place);
    }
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

unpacked_object& object_table::unpack(stored_object& packed, std::unique_ptr<unpacked_object> copy) {
    unpacked_object& successor = *copy;
    const handle place = add_unpacked(std::move(copy));
    successor.copy_entry(packed);
    successor.block_ = std::exchange(handle_of(packed.index()), place);
    recent_ = &successor;
    return successor;
}

stored_object& object_table::pack(unpacked_object& object, const packed_contents* contents) {
    const handle block =
        contents != nullptr ? packed_object::write(slabs_, object.block_, *contents) : object.block_;
    if (block != object.block_) {
        drop_origin(object);
    }
    recent_ = &slabs_.at(block);
    recent_->copy_entry(object);
    erase_unpacked(std::exchange(handle_of(object.index()), block));
    return *recent_;
}

void object_table::drop_origin(unpacked_object& object) noexcept {
    if (object.block_ != 0) {
        slabs_.release(std::exchange(object.block_, 0));
    }
}

stored_object& object_table::rewrite(stored_object& packed, std::span<const std::byte> state,
                                     const crdt::detail::plain_facts& facts) {
    if (abandoned_.size() == abandoned_.capacity()) {
        abandoned_.reserve(2 * abandoned_.size() + 1);
    }
    handle& place = handle_of(packed.index());
    const handle block =
        packed_object::write(slabs_, place, packed_contents::of(packed.type(), packed.key(), state, facts));
    if (block == place) {
        return packed;
    }
    abandoned_.push_back(std::exchange(place, block));
    recent_ = &slabs_.at(block);
    recent_->copy_entry(packed);
    return *recent_;
}

std::unique_ptr<unpacked_object> object_table::replace(unpacked_object& original,
                                                       std::unique_ptr<unpacked_object> copy) noexcept {
    drop_origin(original);
    copy->copy_entry(original);
    recent_ = copy.get();
    return std::exchange(unpacked_[handle_of(original.index()) / 2], std::move(copy));
}

void object_table::tidy() noexcept {
    for (const handle each : abandoned_) {
        slabs_.release(each);
    }
    abandoned_.clear();
    if (!slabs_.may_be_sparse()) {
        return;
    }
    recent_ = nullptr;
    slabs_.evacuate([this](handle block) {
        handle& place = handle_of(slabs_.at(block).index());
        (is_unpacked(place) ? unpacked_[place / 2]->block_ : place) = block;
    });
}

void object_table::shrink() {
    by_name_.shrink();
    if (groups_.size() < groups_.capacity() / 4) {
        groups_.shrink_to_fit();
    }
    if (unpacked_.size() < unpacked_.capacity() / 4) {
        unpacked_.shrink_to_fit();
    }
}

void object_table::toggle_removed(stored_object& object) noexcept {
    const std::size_t bytes = object.type().object_bytes() + object.key().size();
    object.is_removed_ = !object.is_removed();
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

key_order& object_table::order_of(const object_type& type) const {
    const auto found =
        std::ranges::find_if(orders_, [&](const key_order& each) { return &each.type() == &type; });
    return found != orders_.end() ? *found : orders_.emplace_back(*this, type);
}

bool object_table::has_order(const object_type& type) const noexcept {
    return std::ranges::any_of(orders_, [&](const key_order& each) { return &each.type() == &type; });
}

void object_table::drop_orders() noexcept {
    orders_.clear();
}

} // namespace phoenix::replication
