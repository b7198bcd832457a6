// The garbage collection of a sequence_tree. docs/internals/garbage-collection.md explains why it keeps the order.
#include <phoenix/crdt/detail/sequence_tree.hpp>
#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <memory>
#include <new>

#include <sys/mman.h>

namespace phoenix::crdt::detail {

namespace {

constexpr auto by_first_dot = [](const sequence_span& span) {
    return span.first.word();
};

/// Converts a dot to the slots of `to`. Returns the root if `to` lacks the replica.
compact_dot dot_in(const causal_context& to, compact_dot d, const causal_context& from) noexcept {
    const replica_slot slot = is_root(d) ? no_slot : to.find_slot(from.replica(d.slot()));
    return slot == no_slot ? compact_dot(0, 0) : compact_dot(slot, d.counter());
}

/// For each depth, finds the nearest smaller one on each side, and returns the greater of the two; 0 if there is none.
std::vector<std::uint64_t> enclosing_depths(const std::vector<std::uint64_t>& depths) {
    std::vector<std::uint64_t> found(depths.size());
    for (const bool is_forward : {true, false}) {
        std::vector<std::uint64_t> rising;
        for (std::size_t step = 0; step < depths.size(); ++step) {
            const std::size_t index = is_forward ? step : depths.size() - 1 - step;
            while (!rising.empty() && rising.back() >= depths[index]) {
                rising.pop_back();
            }
            found[index] = std::max(found[index], rising.empty() ? 0 : rising.back());
            rising.push_back(depths[index]);
        }
    }
    return found;
}

} // namespace

std::vector<sequence_span> sequence_tree::live_spans() const {
    std::vector<sequence_span> found = waiting_live_spans();
    for (node_index at = first_live(); at != none; at = next_live(at)) {
        found.push_back(nodes_[at].span);
    }
    std::ranges::sort(found, {}, by_first_dot);
    return found;
}

std::vector<sequence_span> sequence_tree::waiting_live_spans() const {
    std::vector<sequence_span> found;
    waiting_.for_each_from(0, [&](const span_index::entry& each) {
        if (nodes_[each.node].span.live) {
            found.push_back(nodes_[each.node].span);
        }
        return true;
    });
    return found;
}

causal_context sequence_tree::live(const causal_context& context) const {
    causal_context dots;
    for (const sequence_span& span : live_spans()) {
        dots.insert(context.replica(span.slot()), span.first.counter(), span.last());
    }
    return dots;
}

std::vector<sequence_span> sequence_tree::content(const causal_context& context) const {
    std::vector<sequence_span> found;
    const auto append = [&](const sequence_span& span) {
        if (!found.empty() && found.back().at(found.back().length) == span.first) {
            found.back().length += span.length;
        } else {
            found.push_back(span);
        }
    };
    for (node_index at = first_live(); at != none; at = next_live(at)) {
        append(nodes_[at].span);
    }
    std::vector<sequence_span> hidden = waiting_live_spans();
    std::ranges::sort(hidden, {}, [&](const sequence_span& span) { return context.expand(span.first); });
    std::ranges::for_each(hidden, append);
    return found;
}

// --- Dropping tombstones.

struct sequence_tree::discarded {
    static constexpr std::size_t nodes_per_step = 16UL * 1024;

    [[nodiscard]] bool is_large() const noexcept { return tree.nodes_.size() > nodes_per_step; }

    bool free_some() noexcept {
        for (int chunks = 0; chunks < 128; ++chunks) {
            tree.by_dot_.drop_some();
        }
        // The nodes are one block, and the kernel takes about 10 ms to free 100 MB. So its pages are returned first.
        constexpr std::size_t page_bytes_max = 64UL * 1024;
        tree.nodes_.resize(tree.nodes_.size() - nodes_per_step);
        void* unused = std::to_address(tree.nodes_.end());
        if (std::size_t bytes = nodes_per_step * sizeof(node);
            std::align(page_bytes_max, 0, unused, bytes) != nullptr) {
            ::madvise(unused, bytes - bytes % page_bytes_max, MADV_DONTNEED);
        }
        return is_large();
    }

    sequence_tree tree;
};

void sequence_tree::replace_by(sequence_tree&& next) noexcept {
    try {
        if (nodes_.size() > discarded::nodes_per_step) {
            make_reclaimed<discarded>()->tree = std::move(*this);
        }
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
        // The assignment below frees the tree at once.
    }
    *this = std::move(next);
}

sequence_tree::position sequence_tree::common_ancestor(position one, position other) const noexcept {
    const auto is_common = [&](std::uint64_t depth) {
        return ancestor(one, depth) == ancestor(other, depth);
    };
    // The ancestor is usually near, so the search starts with small steps.
    std::uint64_t common = std::min(depth_of(one), depth_of(other));
    std::uint64_t separate = common + 1;
    for (std::uint64_t step = 1; !is_common(common); step *= 2) {
        separate = common;
        common -= std::min(step, common);
    }
    while (separate - common > 1) {
        const std::uint64_t middle = common + (separate - common) / 2;
        (is_common(middle) ? common : separate) = middle;
    }
    return ancestor(one, common);
}

sequence_span sequence_tree::bridge(sequence_span& below, std::uint64_t depth) const {
    // A part of a run takes fewer bytes than the gap that it would leave. The limit bounds the time for finding it.
    constexpr std::uint64_t run_max = 256;
    const position first = find(below.first);
    const std::uint64_t length = depth_of(first) - depth;
    sequence_span top = element(ancestor(first, depth));
    bool is_run = length <= run_max && top.at(length - 1) == below.parent;
    if (is_run && length > 1) {
        std::uint64_t continuing = 0;
        for_each_in(top.slot(), {top.first.counter() + 1, below.parent.counter()},
                    [&](const sequence_span& part) { continuing += part.continues() ? part.length : 0; });
        is_run = continuing == length - 1;
    }
    if (is_run) {
        top.length = length;
    } else {
        below.attach_like(element(ancestor(first, depth + 1)));
    }
    return top;
}

std::vector<sequence_span> sequence_tree::needed_for(const causal_context& kept,
                                                     const causal_context& context) const {
    std::vector<std::pair<position, sequence_span>> placed;
    bool any_waits = false;
    kept.for_each_interval([&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
        for_each_in(context.find_slot(replica), {first, last}, [&](const sequence_span& span) {
            if (const position at = find(span.first); waits(at.node)) {
                any_waits = true;
            } else {
                placed.emplace_back(at, span);
            }
        });
    });
    std::ranges::sort(
        placed, [this](const auto& one, const auto& other) { return precedes(one.first, other.first); });

    // The kept spans in list order, with the common ancestor between each two. The subtree of each of these is a range
    // of the list, and the deeper of the two entries around this range is its nearest ancestor in the list.
    std::vector<sequence_span> spans;
    std::vector<std::uint64_t> depths;
    position previous;
    for (const auto& [at, span] : placed) {
        if (previous.node != none) {
            const position fork = common_ancestor(previous, at);
            const bool is_tombstone =
                fork.node != none && !kept.contains(context.expand(element(fork).first));
            spans.push_back(is_tombstone ? element(fork) : sequence_span());
            depths.push_back(depth_of(fork));
        }
        spans.push_back(span);
        depths.push_back(depth_of(at));
        previous = {at.node, at.offset + span.length - 1};
    }
    const std::vector<std::uint64_t> above = enclosing_depths(depths);
    std::vector<sequence_span> needed;
    for (std::size_t index = 0; index < spans.size(); ++index) {
        if (spans[index].length > 0) {
            if (depths[index] > above[index] + 1) {
                needed.push_back(bridge(spans[index], above[index] + 1));
            }
            needed.push_back(spans[index]);
        }
    }
    if (any_waits) {
        waiting_.for_each_from(0, [&](const span_index::entry& each) {
            needed.push_back(nodes_[each.node].span);
            return true;
        });
    }
    // A fork with more than two branches was found several times.
    std::ranges::sort(needed, {}, by_first_dot);
    const auto is_same = [](const sequence_span& one, const sequence_span& other) {
        return one.first == other.first;
    };
    needed.erase(std::unique(needed.begin(), needed.end(), is_same), needed.end());
    return needed;
}

bool sequence_tree::has_garbage(const causal_context& context) const {
    if (!complete() || size() == context.count()) {
        return !complete();
    }
    // Collection rebuilds the tree, and may keep three tombstones for each live span. So a large tree waits for more.
    constexpr std::size_t small_max = 1024;
    constexpr std::size_t spans_per_live_span = 5;
    if (const std::size_t spans = span_count(); spans > small_max) {
        return spans > spans_per_live_span * live_spans_;
    }
    std::uint64_t needed = 0;
    for (const sequence_span& span : needed_for(live(context), context)) {
        needed += span.length;
    }
    return needed < context.count();
}

// --- Elements whose parents were dropped.

std::vector<sequence_span> sequence_tree::orphans() const {
    std::vector<sequence_span> found;
    waiting_.for_each_from(0, [&](const span_index::entry& each) {
        if (find(nodes_[each.node].span.parent).node == none) {
            found.push_back(nodes_[each.node].span);
        }
        return true;
    });
    for (std::size_t index = 0; index < found.size(); ++index) {
        if (!found[index].live) {
            list_waiting_for(found[index], found);
        }
    }
    std::erase_if(found, [](const sequence_span& span) { return !span.live; });
    return found;
}

std::vector<sequence_span> sequence_tree::other_parents(const causal_context& context,
                                                        const sequence_tree& theirs,
                                                        const causal_context& their_context) const {
    std::vector<sequence_span> found;
    for (node_index at = theirs.first(); at != none; at = theirs.next(at)) {
        const sequence_span& span = theirs[at];
        const compact_dot first = dot_in(context, span.first, their_context);
        if (is_root(first)) {
            continue;
        }
        for_each_in(first.slot(), span.counters(), [&](const sequence_span& mine) {
            sequence_span other = span.part(mine.counters());
            other.first = mine.first;
            other.parent = dot_in(context, other.parent, their_context);
            if (other.parent != mine.parent) {
                found.push_back(other);
            }
        });
    }
    return found;
}

bool sequence_tree::has_order_of(const causal_context& context, const sequence_tree& theirs,
                                 const causal_context& their_context) const {
    bool agrees = true;
    position previous;
    for (node_index at = theirs.first_live(); at != none && agrees; at = theirs.next_live(at)) {
        const replica_slot slot = dot_in(context, theirs[at].first, their_context).slot();
        for_each_in(slot, theirs[at].counters(), [&](const sequence_span& mine) {
            if (const position first = find(mine.first); mine.live && !waits(first.node)) {
                agrees = agrees && (previous.node == none || precedes(previous, first));
                previous = {first.node, first.offset + mine.length - 1};
            }
        });
    }
    return agrees;
}

std::vector<sequence_span> sequence_tree::better_parents(const causal_context& context,
                                                         const sequence_tree& theirs,
                                                         const causal_context& their_context) const {
    std::vector<sequence_span> found = other_parents(context, theirs, their_context);
    const bool agrees = found.empty() || has_order_of(context, theirs, their_context);
    const auto is_better = [&](const sequence_span& other) {
        const position mine = find(other.first);
        if (waits(mine.node) || is_root(other.parent)) {
            return true;
        }
        const compact_dot parent = element(mine).parent;
        const position offered = find(other.parent);
        return !agrees && !is_root(parent) && !waits(offered.node) &&
               std::pair(depth_of(offered), context.expand(other.parent)) <
                   std::pair(depth_of(mine) - 1, context.expand(parent));
    };
    std::erase_if(found, [&](const sequence_span& other) { return !is_better(other); });
    return found;
}

void sequence_tree::reattach(std::vector<sequence_span> moved, const causal_context& context) {
    std::ranges::sort(moved, {}, by_first_dot);
    sequence_tree rebuilt;
    auto change = moved.begin();
    for_each([&](sequence_span span) {
        for (; change != moved.end() && change->first.word() < span.first.word() + span.length; ++change) {
            if (change->first != span.first) {
                rebuilt.add(span.part({span.first.counter(), change->first.counter() - 1}), context);
                span = span.part({change->first.counter(), span.last()});
            }
            span.attach_like(*change);
        }
        rebuilt.add(span, context);
    });
    *this = std::move(rebuilt);
}

} // namespace phoenix::crdt::detail
