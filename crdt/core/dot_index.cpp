#include <phoenix/crdt/core/dot_index.hpp>

#include <phoenix/crdt/core/key_hash.hpp>
#include <phoenix/crdt/core/prefetch.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

void sort_indices(index_list& indices) {
    std::ranges::sort(indices);
    indices.truncate(std::ranges::unique(indices).begin());
}

const std::uint32_t* dot_index::find_chapter(std::uint64_t number) const noexcept {
    return directory_.find(mix(number),
                           [&](std::uint32_t index) { return chapters_[index].number == number; });
}

std::uint32_t dot_index::find(compact_dot d) const noexcept {
    const std::uint32_t* const found = find_chapter(chapter_of(page_of(d)));
    if (found == nullptr) {
        return no_position;
    }
    const std::uint32_t where = chapters_[*found].pages[place_in_chapter(page_of(d))];
    return where == no_position ? no_position : pages_[where][index_of(d)];
}

void dot_index::prefetch(compact_dot d) const noexcept {
    // Comparing the chapter's number would wait for a cache miss. Prefetching a wrong chapter does no harm.
    const std::uint32_t* const found =
        directory_.find(mix(chapter_of(page_of(d))), [](std::uint32_t) { return true; });
    if (found != nullptr) {
        const chapter& in = chapters_[*found];
        detail::prefetch(&in.number);
        detail::prefetch(&in.pages_used);
        if (const std::uint32_t where = in.pages[place_in_chapter(page_of(d))]; where != no_position) {
            detail::prefetch(&pages_[where][index_of(d)]);
        }
    }
}

void dot_index::open_page(std::uint64_t number) {
    const std::uint32_t* const found = find_chapter(chapter_of(number));
    std::uint32_t index = 0;
    if (found != nullptr) {
        index = *found;
    } else {
        directory_.make_room();
        index = chapters_.take();
        chapter& made = chapters_[index];
        made.number = chapter_of(number);
        made.pages.fill(no_position);
        made.used.fill(0);
        made.pages_used = 0;
        directory_.insert(mix(made.number), index);
    }
    chapter& in = chapters_[index];
    std::uint32_t& where = in.pages[place_in_chapter(number)];
    if (where == no_position) {
        where = pages_.take();
        pages_[where].fill(no_position);
        ++in.pages_used;
    }
    recent_number_ = number;
    recent_page_ = &pages_[where];
    recent_used_ = &in.used[place_in_chapter(number)];
}

void dot_index::erase(compact_dot d) noexcept {
    const std::uint64_t number = page_of(d);
    const std::uint32_t* const found = find_chapter(chapter_of(number));
    if (found == nullptr) {
        return;
    }
    const std::uint32_t index = *found;
    chapter& in = chapters_[index];
    std::uint32_t& where = in.pages[place_in_chapter(number)];
    if (where == no_position || pages_[where][index_of(d)] == no_position) {
        return;
    }
    pages_[where][index_of(d)] = no_position;
    if (--in.used[place_in_chapter(number)] > 0) {
        return;
    }
    if (number == recent_number_) {
        recent_number_ = ~std::uint64_t(0);
    }
    pages_.give_back(where);
    where = no_position;
    if (--in.pages_used == 0) {
        directory_.erase(mix(in.number), index);
        chapters_.give_back(index);
    }
}

} // namespace phoenix::crdt::detail
