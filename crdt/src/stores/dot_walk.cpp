#include <phoenix/crdt/detail/dot_walk.hpp>

#include <phoenix/crdt/detail/dot_index.hpp>

#include <algorithm>
#include <limits>
#include <utility>

namespace phoenix::crdt::detail {

namespace {

struct dot_counter final : dot_visitor {
    void operator()(compact_dot /*each*/) override { ++count; }

    void add_all(const dot_index& dots) override { count += dots.count(); }

    std::size_t count = 0;
};

struct slot_search final : dot_visitor {
    explicit slot_search(replica_slot wanted) noexcept : slot(wanted) {}

    void operator()(compact_dot each) override { is_done = is_done || each.slot() == slot; }

    void add_all(const dot_index& dots) override { is_done = is_done || dots.has_dot_in(slot); }

    replica_slot slot;
};

struct lowest_search final : dot_visitor {
    explicit lowest_search(std::size_t slots) : lowest(slots, std::numeric_limits<std::uint64_t>::max()) {}

    void operator()(compact_dot each) override {
        lowest[each.slot()] = std::min(lowest[each.slot()], each.counter());
    }

    void add_all(const dot_index& dots) override { dots.lower_by_slot(lowest); }

    std::vector<std::uint64_t> lowest;
};

/// Gathers all dots. Their slots refer to the context `named`.
struct dot_collector final : dot_visitor {
    explicit dot_collector(const causal_context& context) noexcept : named(context) {}

    void operator()(compact_dot each) override { single.push_back(each); }

    void add_all(const dot_index& dots) override { found.join(dots.to_context(named)); }

    const causal_context& named;
    /// The dots of large tables, and all others.
    causal_context found;
    std::vector<compact_dot> single;
};

/// Finds the lowest `count` dots from `first` to `last`. It may find further ones in that range, in any order.
struct dot_search final : dot_visitor {
    dot_search(compact_dot from, compact_dot to, std::size_t wanted) noexcept
        : first(from), last(to), count(wanted) {}

    void operator()(compact_dot each) override;
    void add_all(const dot_index& dots) override;

    /// Lowers `last` if far more than `count` dots were found.
    void narrow();

    compact_dot first;
    compact_dot last;
    std::size_t count;
    std::vector<compact_dot> found;
    /// The number of large tables that the search has met, and of the dots outside them.
    std::size_t large_tables = 0;
    std::size_t other_dots = 0;
};

void dot_search::operator()(compact_dot each) {
    ++other_dots;
    if (first <= each && each <= last) {
        found.push_back(each);
        narrow();
    }
}

void dot_search::add_all(const dot_index& dots) {
    dots.find_lowest(first, last, count, found);
    ++large_tables;
    narrow();
}

void dot_search::narrow() {
    if (found.size() / 2 > count) {
        const auto highest = found.begin() + static_cast<std::ptrdiff_t>(count);
        std::ranges::nth_element(found, highest);
        last = *highest;
        found.erase(highest + 1, found.end());
    }
}

} // namespace

causal_context dot_source::dots(const causal_context& context) const {
    dot_collector all(context);
    visit(all);
    all.found.insert(std::move(all.single), context);
    return std::move(all.found);
}

bool dot_source::has_dot_in(replica_slot slot) const {
    slot_search search(slot);
    visit(search);
    return search.is_done;
}

std::vector<std::uint64_t> dot_source::lowest_by_slot(const causal_context& context) const {
    lowest_search search(context.slot_count());
    visit(search);
    return std::move(search.lowest);
}

std::size_t dot_source::count() const {
    dot_counter counter;
    visit(counter);
    return counter.count;
}

bool dot_walk::has_large_table(const dot_source& store) {
    constexpr std::size_t other_dots_max = 32'768;
    const compact_dot any(0, 1);
    dot_search search{any, any, 1};
    store.visit(search);
    return search.large_tables > 0 && search.other_dots <= other_dots_max;
}

dot_walk::step dot_walk::next(const causal_context& context, std::size_t count, const dot_source& store) {
    step made;
    if (has_all_live_) {
        made.removed = take_removed(count);
    } else {
        made.live = advance(context, count, store);
    }
    taken_.join(made.live);
    made.is_last = has_all_live_ && removed_.empty();
    return made;
}

causal_context dot_walk::advance(const causal_context& context, std::size_t count, const dot_source& store) {
    // Steps grow with the rate of writes, in order to catch up with them.
    const std::uint64_t before = std::exchange(known_dots_, context.count());
    if (live_steps_++ > 0 && known_dots_ > before) {
        count += 2 * std::min<std::uint64_t>(known_dots_ - before, 4 * count);
    }
    causal_context live;
    while (count > 0 && !has_all_live_) {
        if (lap_.empty()) {
            const std::uint64_t previous = std::exchange(lap_dots_, begin_lap(context));
            has_all_live_ = lap_dots_ == 0;
            if (previous > 0 && lap_dots_ >= previous - previous / 4) {
                // The writes are too fast. Only a lap in a single step can end the walk.
                count = std::numeric_limits<std::size_t>::max();
            }
        }
        const causal_context passed = take_live(context, count, store, live);
        note_removed(passed.common_with(context).without(live));
    }
    return live;
}

bool dot_walk::has_missed(const causal_context& context, std::uint64_t live) const {
    return !covered_.includes(context) || taken_.count() != live;
}

void dot_walk::add_missed(const causal_context& context, const causal_context& live, step& last) const {
    last.live.join(live.without(taken_));
    last.removed.join(taken_.without(live).common_with(context));
    last.removed.join(context.without(covered_).without(live));
}

dot_walk::step dot_walk::next_live(const causal_context& context, std::size_t count,
                                   const dot_source& store) {
    if (live_steps_++ == 0) {
        begin_lap(context);
    }
    step made;
    take_live(context, count, store, made.live);
    made.is_last = count > 0;
    return made;
}

dot_walk::step dot_walk::outline(const causal_context& context, const dot_source& store) {
    step made{{}, context, true};
    for (const replica_slot slot : context.sorted_slots()) {
        dot_search search{{slot, 1}, {slot, max_counter}, 1};
        store.visit(search);
        made.live.insert(std::move(search.found), context);
    }
    return made;
}

std::uint64_t dot_walk::begin_lap(const causal_context& context) {
    const causal_context fresh = context.without(covered_);
    for (const replica_slot slot : fresh.sorted_slots()) {
        lap_.push_back({fresh.replica(slot), fresh.known(slot).begin()->first, fresh.known(slot).max()});
    }
    std::ranges::reverse(lap_);
    covered_.join(fresh);
    return fresh.count();
}

causal_context dot_walk::take_live(const causal_context& context, std::size_t& count, const dot_source& store,
                                   causal_context& live) {
    causal_context passed;
    while (count > 0 && !lap_.empty()) {
        range& rest = lap_.back();
        std::uint64_t last = rest.last;
        if (const replica_slot slot = context.find_slot(rest.replica); slot != no_slot) {
            dot_search search{{slot, rest.first}, {slot, rest.last}, count};
            store.visit(search);
            if (search.found.size() >= count) {
                std::ranges::sort(search.found);
                search.found.resize(count);
                last = search.found.back().counter();
            }
            count -= search.found.size();
            live.insert(std::move(search.found), context);
        }
        passed.insert(rest.replica, rest.first, last);
        rest.first = last + 1;
        if (last == rest.last) {
            lap_.pop_back();
        }
    }
    return passed;
}

void dot_walk::note_removed(const causal_context& removed) {
    std::vector<range> ranges;
    removed.for_each_interval([&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
        ranges.push_back({replica, first, last});
    });
    if (!ranges.empty()) {
        removed_.push_back(std::move(ranges));
        removed_dots_ += removed.count();
    }
}

causal_context dot_walk::take_removed(std::size_t count) {
    // A receiver may have to remove an entry for each dot, so long intervals are divided. But the number of steps must
    // not grow with the history of the state.
    std::uint64_t dots = std::max<std::uint64_t>(4 * count, removed_dots_ / (4 * live_steps_));
    causal_context taken;
    for (; count > 0 && dots > 0 && !removed_.empty(); --count) {
        range& rest = removed_.back().back();
        const std::uint64_t size = std::min(dots, rest.last - rest.first + 1);
        taken.insert(rest.replica, rest.last - size + 1, rest.last);
        dots -= size;
        rest.last -= size;
        if (rest.last < rest.first) {
            removed_.back().pop_back();
        }
        if (removed_.back().empty()) {
            removed_.pop_back();
        }
    }
    return taken;
}

} // namespace phoenix::crdt::detail
