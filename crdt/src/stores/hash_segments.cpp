#include <phoenix/crdt/detail/hash_segments.hpp>

#include <phoenix/crdt/detail/prefetch.hpp>

namespace phoenix::crdt::detail {

int segment_directory::depth_of(std::uint32_t tag) const noexcept {
    return empty() ? 0 : rows_[tag >> shift_].depth;
}

std::uint64_t segment_directory::end_of(std::uint32_t tag) const noexcept {
    return (tag | ((tags_end >> depth_of(tag)) - 1)) + 1;
}

std::uint32_t segment_directory::split_bit(std::uint32_t tag) const noexcept {
    constexpr int depth_max = 16;
    return depth_of(tag) < depth_max ? 0x8000'0000U >> depth_of(tag) : 0;
}

void segment_directory::prepare_split(std::uint32_t tag) {
    rows_.reserve(std::size_t{2} << depth_of(tag));
}

void segment_directory::split(std::uint32_t tag, std::size_t number) {
    if (depth_of(tag) == 32 - shift_) {
        rows_.resize(std::size_t{2} << depth_of(tag));
        for (std::size_t index = rows_.size(); index-- > 0;) {
            rows_[index] = rows_[index / 2];
        }
        --shift_;
    }
    const std::size_t end = end_of(tag) >> shift_;
    const std::size_t half = split_bit(tag) >> shift_;
    for (std::size_t index = end - half; index < end; ++index) {
        rows_[index] = {static_cast<std::uint16_t>(number), ++rows_[index - half].depth};
    }
}

void scan_page::offer(std::uint32_t tag, const void* entry) {
    if (tag >= cursor_) {
        items_.push_back({tag, entry});
    }
}

std::uint64_t scan_page::select() noexcept {
    std::uint64_t next = is_partial_ ? end_ : 0;
    if (items_.size() > count_) {
        const auto last = items_.begin() + static_cast<std::ptrdiff_t>(count_ - 1);
        std::ranges::nth_element(items_, last, {}, &item::tag);
        // A cursor cannot point between entries with the same tag.
        const auto rest =
            std::partition(last + 1, items_.end(), [&](const item& each) { return each.tag == last->tag; });
        if (rest != items_.end()) {
            next = std::ranges::min_element(rest, items_.end(), {}, &item::tag)->tag;
            items_.erase(rest, items_.end());
        }
    }
    for (const item& each : items_) {
        prefetch(each.entry);
    }
    std::ranges::sort(items_, {}, &item::tag);
    return next;
}

} // namespace phoenix::crdt::detail
