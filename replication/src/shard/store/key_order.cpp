#include "shard/store/key_order.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <new>

namespace phoenix::replication {

namespace {

constexpr std::size_t order_chunk_max = 512;
/// A chunk grows by this many indices. Doubling could leave half of the memory unused.
constexpr std::size_t order_chunk_growth = 32;
/// A step is the look at one object. An insertion compares with many, of which the last are seldom in the CPU cache.
constexpr std::size_t steps_per_insertion = 8;

} // namespace

bool key_order::build(std::size_t& budget) {
    for (; built_below_ < table_->indices(); ++built_below_) {
        if (budget == 0) {
            return false;
        }
        const stored_object* const object = table_->find_at(built_below_);
        const bool belongs = object != nullptr && &object->type() == type_;
        if (belongs) {
            insert(*object);
        }
        budget -= belongs ? std::min(budget, steps_per_insertion) : 1;
    }
    built_below_ = no_index;
    return true;
}

void key_order::created(const stored_object& object) noexcept {
    try {
        if (covers(object)) {
            insert(object);
        }
    } catch (const std::bad_alloc&) {
        start_over();
    }
}

void key_order::erasing(const stored_object& object) noexcept {
    try {
        if (covers(object)) {
            erase(object);
        }
    } catch (const std::bad_alloc&) {
        start_over();
    }
}

void key_order::start_over() noexcept {
    chunks_.clear();
    built_below_ = 0;
}

key_order::position key_order::lower_bound(std::string_view key) const noexcept {
    const auto is_below = [&](std::uint32_t index) {
        return table_->at(index).key() < key;
    };
    const auto home =
        std::ranges::partition_point(chunks_, [&](const chunk& each) { return is_below(each.back()); });
    if (home == chunks_.end()) {
        return {chunks_.size(), 0};
    }
    return {static_cast<std::size_t>(home - chunks_.begin()),
            static_cast<std::size_t>(std::ranges::partition_point(*home, is_below) - home->begin())};
}

key_order::position key_order::next(position from) const noexcept {
    return from.offset + 1 < chunks_[from.chunk].size() ? position{from.chunk, from.offset + 1}
                                                        : position{from.chunk + 1, 0};
}

const stored_object* key_order::find_at(position place) const noexcept {
    return place.chunk < chunks_.size() && place.offset < chunks_[place.chunk].size()
               ? &table_->at(chunks_[place.chunk][place.offset])
               : nullptr;
}

void key_order::insert(const stored_object& object) {
    const auto index = static_cast<std::uint32_t>(object.index());
    if (chunks_.empty()) {
        return chunks_.push_back(chunk{index});
    }
    position place = lower_bound(object.key());
    if (place.chunk == chunks_.size()) {
        place = {chunks_.size() - 1, chunks_.back().size()};
    }
    if (const chunk& full = chunks_[place.chunk]; full.size() == order_chunk_max) {
        constexpr std::size_t half = order_chunk_max / 2;
        chunks_.insert(chunks_.begin() + static_cast<std::ptrdiff_t>(place.chunk + 1),
                       chunk(full.begin() + half, full.end()));
        chunks_[place.chunk].resize(half);
        chunks_[place.chunk].shrink_to_fit();
        place = place.offset > half ? position{place.chunk + 1, place.offset - half} : place;
    }
    chunk& home = chunks_[place.chunk];
    if (home.size() == home.capacity()) {
        home.reserve(home.size() + order_chunk_growth);
    }
    home.insert(home.begin() + static_cast<std::ptrdiff_t>(place.offset), index);
}

void key_order::erase(const stored_object& object) {
    const position place = lower_bound(object.key());
    PHOENIX_ASSERT(find_at(place) == &object, "the order has each object that it covers", object.index());
    chunk& home = chunks_[place.chunk];
    home.erase(home.begin() + static_cast<std::ptrdiff_t>(place.offset));
    if (home.empty()) {
        chunks_.erase(chunks_.begin() + static_cast<std::ptrdiff_t>(place.chunk));
    } else if (!try_merge(place.chunk) && !(place.chunk > 0 && try_merge(place.chunk - 1)) &&
               home.capacity() > home.size() + 2 * order_chunk_growth) {
        home.shrink_to_fit();
    }
    if (chunks_.size() < chunks_.capacity() / 4) {
        chunks_.shrink_to_fit();
    }
}

bool key_order::try_merge(std::size_t first) {
    const auto second = chunks_.begin() + static_cast<std::ptrdiff_t>(first + 1);
    chunk& both = chunks_[first];
    // A fuller chunk might soon have to be split again.
    if (second == chunks_.end() || both.size() + second->size() > order_chunk_max / 2) {
        return false;
    }
    both.reserve(both.size() + second->size());
    both.insert(both.end(), second->begin(), second->end());
    chunks_.erase(second);
    return true;
}

} // namespace phoenix::replication
