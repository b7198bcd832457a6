#include <phoenix/crdt/slice.hpp>

#include <algorithm>

namespace phoenix::crdt {

void slice_cursor::adapt(std::size_t bytes) noexcept {
    constexpr std::size_t bytes_min = 16UL * 1024;
    constexpr std::size_t bytes_max = 64UL * 1024;
    constexpr std::size_t count_max = 512;
    if (bytes < bytes_min) {
        count = std::min(2 * count, count_max);
    } else if (bytes > bytes_max) {
        count = std::max<std::size_t>(count / 2, 1);
    }
}

void slice_cursor::next_part() {
    ++part;
    is_done = false;
    key.clear();
    entries_left = 0;
    dots = detail::dot_walk();
    scan_position = 0;
}

std::size_t slice_cursor::scan_count(std::size_t size) noexcept {
    if (scan_position == 0) {
        scanned_size_ = std::max<std::size_t>(size, 1);
    }
    // Slices grow with the table, so that writes cannot outrun the scan.
    return std::max(count, count * size / scanned_size_);
}

detail::dot_walk::step slice_cursor::next_dots(const causal_context& context,
                                               const detail::dot_source& store) {
    detail::dot_walk::step next = purpose == slice_purpose::transfer ? dots.next(context, count, store)
                                  : purpose == slice_purpose::hash
                                      ? dots.next_live(context, count, store)
                                      : detail::dot_walk::outline(context, store);
    is_done = next.is_last;
    return next;
}

} // namespace phoenix::crdt
