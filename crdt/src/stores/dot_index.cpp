#include <phoenix/crdt/detail/dot_index.hpp>

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>

#include <algorithm>
#include <numeric>

namespace phoenix::crdt::detail {

namespace {

/// Visits the dots that both sides of a join have seen, with the slots of the side that changes.
template <class Visitor>
void for_each_common_dot(const join_scope& scope, Visitor&& visit) {
    for (std::size_t index = 0; index < scope.theirs().slot_count(); ++index) {
        const auto theirs = static_cast<replica_slot>(index);
        const replica_slot mine = scope.to_mine()[theirs];
        scope.theirs().known(theirs).for_each_common(scope.mine().known(mine), [&](const interval& part) {
            for (std::uint64_t counter = part.first; counter <= part.last; ++counter) {
                visit(compact_dot(mine, counter));
            }
        });
    }
}

} // namespace

dot_index::dot_index() noexcept = default;
dot_index::dot_index(dot_index&& other) noexcept = default;
dot_index& dot_index::operator=(dot_index&& other) noexcept = default;
dot_index::~dot_index() = default;

bool dot_index::free_some() noexcept {
    return pages_.free_some() || chapters_.free_some();
}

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
    const std::uint32_t where = in.pages[place_in_chapter(number)];
    if (where == no_position || pages_[where][index_of(d)] == no_position) {
        return;
    }
    pages_[where][index_of(d)] = no_position;
    if (--in.used[place_in_chapter(number)] == 0) {
        close_page(index, place_in_chapter(number));
    }
}

void dot_index::close_page(std::uint32_t chapter_index, std::size_t place) noexcept {
    chapter& in = chapters_[chapter_index];
    if (page_of(dot_at(in, place)) == recent_number_) {
        recent_number_ = ~std::uint64_t(0);
    }
    pages_.give_back(in.pages[place]);
    in.pages[place] = no_position;
    if (--in.pages_used == 0) {
        directory_.erase(mix(in.number), chapter_index);
        chapters_.give_back(chapter_index);
    }
}

void dot_index::move(compact_dot d, std::uint32_t position) noexcept {
    if (find(d) != no_position) {
        const chapter& in = chapters_[*find_chapter(chapter_of(page_of(d)))];
        pages_[in.pages[place_in_chapter(page_of(d))]][index_of(d)] = position;
    }
}

template <class Visitor>
void dot_index::for_each_in_page(const chapter& in, std::size_t place, Visitor&& visit) const {
    if (in.used[place] == 0) {
        return;
    }
    const page& positions = pages_[in.pages[place]];
    for (std::size_t index = 0; index < page_size; ++index) {
        if (positions[index] != no_position) {
            visit(dot_at(in, place, index), positions[index]);
        }
    }
}

void dot_index::erase_all(const dot_index& part) noexcept {
    for (std::uint32_t each = 0; each < part.chapters_.size(); ++each) {
        const chapter& theirs = part.chapters_[each];
        const std::uint32_t* const found = find_chapter(theirs.number);
        if (found == nullptr) {
            continue;
        }
        const std::uint32_t index = *found;
        for (std::size_t place = 0; place < chapter_size; ++place) {
            std::uint8_t& used = chapters_[index].used[place];
            if (used > 0 && used == theirs.used[place]) {
                used = 0;
                close_page(index, place);
            } else {
                part.for_each_in_page(theirs, place, [this](compact_dot d, std::uint32_t) { erase(d); });
            }
        }
    }
}

std::optional<index_list> dot_index::select(const join_scope& scope, bool seen, std::size_t limit) const {
    const auto may_match = [&](compact_dot first, std::size_t count) {
        const replica_slot slot = scope.to_theirs(first).slot();
        if (slot == no_slot) {
            return !seen;
        }
        dot_intervals range;
        range.insert(interval{first.counter(), first.counter() + count - 1});
        const dot_intervals& known = scope.theirs().known(slot);
        return seen ? known.meets(range) : !known.includes(range);
    };
    index_list found;
    for (std::uint32_t each = 0; each < chapters_.size(); ++each) {
        const chapter& in = chapters_[each];
        if (in.pages_used == 0 || !may_match(dot_at(in, 0), chapter_size * page_size)) {
            continue;
        }
        for (std::size_t place = 0; place < chapter_size; ++place) {
            if (may_match(dot_at(in, place), page_size)) {
                for_each_in_page(in, place, [&](compact_dot d, std::uint32_t position) {
                    if (scope.they_saw(d) == seen) {
                        found.push_back(position);
                    }
                });
            }
        }
        if (found.size() > limit) {
            return std::nullopt;
        }
    }
    sort_indices(found);
    return found;
}

causal_context dot_index::to_context(const causal_context& named) const {
    std::vector<const chapter*> sorted;
    for (std::uint32_t each = 0; each < chapters_.size(); ++each) {
        if (chapters_[each].pages_used > 0) {
            sorted.push_back(&chapters_[each]);
        }
    }
    std::ranges::sort(sorted, {}, &chapter::number);
    causal_context made;
    for (const chapter* const in : sorted) {
        const replica_slot slot = made.slot_of(named.replica(dot_at(*in, 0).slot()));
        for (std::size_t place = 0; place < chapter_size; ++place) {
            if (in->used[place] == page_size) {
                const std::uint64_t first = dot_at(*in, place).counter();
                made.insert(slot, interval{first, first + page_size - 1});
            } else {
                for_each_in_page(*in, place, [&](compact_dot d, std::uint32_t) {
                    made.insert(compact_dot(slot, d.counter()));
                });
            }
        }
    }
    return made;
}

std::size_t dot_index::count() const noexcept {
    std::size_t all = 0;
    for (std::uint32_t each = 0; each < chapters_.size(); ++each) {
        if (const chapter& in = chapters_[each]; in.pages_used > 0) {
            all = std::accumulate(in.used.begin(), in.used.end(), all);
        }
    }
    return all;
}

bool dot_index::has_dot_in(replica_slot slot) const noexcept {
    // Backwards, because a writer that asks has probably written lately.
    for (auto each = static_cast<std::uint32_t>(chapters_.size()); each-- > 0;) {
        if (const chapter& in = chapters_[each]; in.pages_used > 0 && dot_at(in, 0).slot() == slot) {
            return true;
        }
    }
    return false;
}

void dot_index::lower_by_slot(std::span<std::uint64_t> lowest) const noexcept {
    for (std::uint32_t each = 0; each < chapters_.size(); ++each) {
        const chapter& in = chapters_[each];
        if (in.pages_used == 0) {
            continue;
        }
        std::uint64_t& found = lowest[dot_at(in, 0).slot()];
        for (std::size_t place = 0; place < chapter_size && dot_at(in, place).counter() < found; ++place) {
            for_each_in_page(in, place,
                             [&](compact_dot d, std::uint32_t) { found = std::min(found, d.counter()); });
        }
    }
}

void dot_index::find_lowest(compact_dot first, compact_dot last, std::size_t count,
                            std::vector<compact_dot>& found) const {
    const auto take = [&](const chapter& in) {
        for (std::size_t place = 0; place < chapter_size && count > 0; ++place) {
            for_each_in_page(in, place, [&](compact_dot d, std::uint32_t) {
                if (count > 0 && first <= d && d <= last) {
                    found.push_back(d);
                    --count;
                }
            });
        }
    };
    std::uint64_t next = chapter_of(page_of(first));
    const std::uint64_t end = chapter_of(page_of(last)) + 1;
    for (std::size_t probes = chapters_.size(); probes > 0 && next < end && count > 0; --probes, ++next) {
        if (const std::uint32_t* const index = find_chapter(next)) {
            take(chapters_[*index]);
        }
    }
    if (next == end || count == 0) {
        return;
    }
    // The gaps are so wide that looking at all chapters is cheaper.
    std::vector<const chapter*> rest;
    for (std::uint32_t each = 0; each < chapters_.size(); ++each) {
        if (const chapter& in = chapters_[each]; in.pages_used > 0 && next <= in.number && in.number < end) {
            rest.push_back(&in);
        }
    }
    const auto needed = rest.begin() + static_cast<std::ptrdiff_t>(std::min(count, rest.size()));
    std::ranges::partial_sort(rest, needed, {}, &chapter::number);
    std::for_each(rest.begin(), needed, [&](const chapter* each) { take(*each); });
}

void dot_index::apply(const dot_changes& changes, dot_changes::mark mark, std::uint32_t position) {
    // Additions come first: a dot that was added and removed in the same update is in both lists.
    for (std::size_t i = mark.added; i < changes.added.size(); ++i) {
        insert(changes.added[i], position);
    }
    for (std::size_t i = mark.removed; i < changes.removed.size(); ++i) {
        erase(changes.removed[i]);
    }
    for (const detached_dots* each = changes.detached.get(); each != mark.detached; each = each->next.get()) {
        erase_all(*each->dots);
    }
}

index_list dot_index::find_all(const causal_context& dots, const slot_map& to_mine) const {
    index_list found;
    for (std::size_t index = 0; index < dots.slot_count(); ++index) {
        const auto slot = static_cast<replica_slot>(index);
        if (to_mine[slot] == no_slot) {
            continue;
        }
        for (const interval& part : dots.known(slot)) {
            for (std::uint64_t counter = part.first; counter <= part.last; ++counter) {
                if (const std::uint32_t position = find({to_mine[slot], counter}); position != no_position) {
                    found.push_back(position);
                }
            }
        }
    }
    sort_indices(found);
    return found;
}

index_list dot_index::find_all(const join_scope& scope) const {
    index_list found;
    for_each_common_dot(scope, [&](compact_dot each) {
        if (const std::uint32_t position = find(each); position != no_position) {
            found.push_back(position);
        }
    });
    if (found.size() > 1) {
        sort_indices(found);
    }
    return found;
}

void dot_index::prefetch_common(const join_scope& scope) const noexcept {
    for_each_common_dot(scope, [this](compact_dot each) { prefetch(each); });
}

} // namespace phoenix::crdt::detail
