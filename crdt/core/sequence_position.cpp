#include <phoenix/crdt/core/sequence_tree.hpp>

namespace phoenix::crdt::detail {

namespace {

/// Orders the children on one side of an element by replica id and counter. Slots cannot be used, because their order
/// differs between states.
bool dot_less(compact_dot a, compact_dot b, const causal_context& context) noexcept {
    return a.slot() == b.slot() ? a.counter() < b.counter()
                                : context.replica(a.slot()) < context.replica(b.slot());
}

} // namespace

void sequence_tree::add(const sequence_span& added, const causal_context& context) {
    const position parent = find(added.parent);
    if (parent.node != none && extend(parent, added)) {
        if (nodes_[parent.node].placed) {
            release(added.slot(), added.counters(), context);
        }
        return;
    }
    const node_index made = make_node(added);
    if (is_root(added.parent) || (parent.node != none && nodes_[parent.node].placed)) {
        put(made, parent, context);
        release(added.slot(), added.counters(), context);
    } else {
        waiting_.insert({added.parent.word(), made});
    }
}

void sequence_tree::list_placed_by(const sequence_span& added, std::vector<sequence_span>& placed) const {
    const position parent = find(added.parent);
    if (!is_root(added.parent) && (parent.node == none || waits(parent.node))) {
        return;
    }
    placed.push_back(added);
    for (std::size_t index = placed.size() - 1; index < placed.size(); ++index) {
        const sequence_span parents = placed[index];
        waiting_.for_each_from(parents.first.word(), [&](const span_index::entry& each) {
            const bool is_child = each.key < parents.first.word() + parents.length;
            if (is_child) {
                placed.push_back(nodes_[each.node].span);
            }
            return is_child;
        });
    }
}

/// Extends the parent's span if the new elements continue it, as in continued typing. Otherwise returns false.
bool sequence_tree::extend(position parent, const sequence_span& added) {
    node& mine = nodes_[parent.node];
    if (!added.continues() || parent.offset + 1 != mine.span.length || mine.span.live != added.live) {
        return false;
    }
    if (mine.placed) {
        const node_index after = next(parent.node);
        if (after != none && nodes_[after].right_depth > mine.right_depth + parent.offset) {
            return false; // The parent already has a right child.
        }
    }
    mine.span.length += added.length;
    if (mine.placed && mine.span.live) {
        count_up(parent.node, added.length);
    }
    return true;
}

sequence_span sequence_tree::insert(std::uint64_t index, compact_dot first, std::uint64_t length,
                                    const causal_context& context) {
    // The left origin is the element before the index. The right origin is the left origin's successor, live or erased.
    // If the left origin has no right child, the new element becomes its right child. Otherwise, the new element
    // becomes a left child of the right origin. Either way, it ends up between the two origins.
    sequence_span span{first, length, compact_dot(0, 0), tree_side::right, true};
    position before;
    node_index after = none;
    if (index == 0) {
        after = this->first();
    } else {
        before = at(index - 1);
        if (before.offset + 1 < nodes_[before.node].span.length) {
            after = split(before.node, before.offset + 1);
        } else {
            span.parent = nodes_[before.node].span.at(before.offset);
            if (extend(before, span)) {
                release(span.slot(), span.counters(), context);
                return span;
            }
            after = next(before.node);
            if (after != none &&
                nodes_[after].right_depth <= nodes_[before.node].right_depth + before.offset) {
                after = none;
            }
        }
    }
    std::uint64_t right_depth = 1;
    std::uint32_t left_depth = 0;
    if (after != none) {
        span.parent = nodes_[after].span.first;
        span.side = tree_side::left;
        right_depth = nodes_[after].right_depth;
        left_depth = nodes_[after].left_depth + 1;
    } else if (before.node != none) {
        right_depth = nodes_[before.node].right_depth + before.offset + 1;
        left_depth = nodes_[before.node].left_depth;
    }
    const node_index made = make_node(span);
    nodes_[made].right_depth = right_depth;
    nodes_[made].left_depth = left_depth;
    insert_after(before.node, made);
    release(span.slot(), span.counters(), context);
    return span;
}

/// Splits a span before the element at `offset`, which must not be 0. Returns the node of the second part.
sequence_tree::node_index sequence_tree::split(node_index at, std::uint64_t offset) {
    const sequence_span whole = nodes_[at].span;
    const node_index made = make_node(whole.part({whole.first.counter() + offset, whole.last()}));
    nodes_[at].span.length = offset;
    if (nodes_[at].placed) {
        nodes_[made].right_depth = nodes_[at].right_depth + offset;
        nodes_[made].left_depth = nodes_[at].left_depth;
        if (whole.live) {
            count_up(at, offset - whole.length);
        }
        insert_after(at, made);
    } else {
        waiting_.insert({nodes_[made].span.parent.word(), made});
    }
    return made;
}

/// Merges a span with its continuation, if the two are adjacent and are either both live or both erased.
void sequence_tree::join_next(node_index at) {
    if (at == none) {
        return;
    }
    node& mine = nodes_[at];
    const position follower = find(mine.span.at(mine.span.length));
    if (follower.node == none) {
        return;
    }
    const node& other = nodes_[follower.node];
    if (!other.span.continues() || other.span.live != mine.span.live || other.placed != mine.placed ||
        (mine.placed && next(at) != follower.node)) {
        return;
    }
    mine.span.length += other.span.length;
    if (other.placed) {
        remove(follower.node);
        refresh_up(at);
    } else {
        waiting_.erase({other.span.parent.word(), follower.node});
    }
    free_node(follower.node);
}

void sequence_tree::erase_part(position from, std::uint64_t length) {
    node_index here = from.node;
    if (from.offset > 0) {
        here = split(here, from.offset);
    }
    if (length < nodes_[here].span.length) {
        split(here, length);
    }
    nodes_[here].span.live = false;
    if (nodes_[here].placed) {
        count_up(here, 0 - length);
    }
    join_next(here);
    const sequence_span& span = nodes_[here].span;
    if (span.continues()) {
        join_next(find(span.parent).node);
    }
}

/// Places a node in the list. Precondition: the parent is in the list, or is the root (`parent.node` is none).
void sequence_tree::put(node_index added, position parent, const causal_context& context) {
    node& mine = nodes_[added];
    if (parent.node == none) {
        mine.right_depth = 1;
        mine.left_depth = 0;
    } else {
        const node& above = nodes_[parent.node];
        const bool right = mine.span.side == tree_side::right;
        mine.right_depth = above.right_depth + parent.offset + (right ? 1 : 0);
        mine.left_depth = above.left_depth + (right ? 0 : 1);
    }
    if (mine.span.side == tree_side::right) {
        put_right(added, parent, context);
    } else {
        put_left(added, parent, context);
    }
}

void sequence_tree::put_right(node_index added, position parent, const causal_context& context) {
    const compact_dot mine = nodes_[added].span.first;
    const std::uint64_t depth = nodes_[added].right_depth + nodes_[added].left_depth;
    // Visit the parent's right children from last to first. previous_of() skips the other nodes of the
    // parent's right subtree, because they are deeper than the new node, and finally returns the parent
    // itself. A right child that lies inside the parent's span has no node of its own; it is handled after the loop.
    node_index from =
        parent.node == none ? none : next_of_right_depth(parent.node, nodes_[added].right_depth - 1);
    while (true) {
        const node_index sibling = previous_of<measure::depth>(from, depth);
        if (sibling == parent.node) {
            break;
        }
        if (dot_less(nodes_[sibling].span.first, mine, context)) {
            insert_before(next_of_right_depth(sibling, nodes_[sibling].right_depth), added);
            return;
        }
        from = sibling;
    }
    if (parent.node != none && parent.offset + 1 < nodes_[parent.node].span.length) {
        if (dot_less(nodes_[parent.node].span.at(parent.offset + 1), mine, context)) {
            insert_before(next_of_right_depth(parent.node, nodes_[added].right_depth), added);
            return;
        }
        split(parent.node, parent.offset + 1);
    }
    insert_after(parent.node, added);
}

void sequence_tree::put_left(node_index added, position parent, const causal_context& context) {
    if (parent.offset > 0) {
        // An element inside a span has no left children, because a left child splits the span.
        insert_before(split(parent.node, parent.offset), added);
        return;
    }
    const compact_dot mine = nodes_[added].span.first;
    const compact_dot above = nodes_[parent.node].span.first;
    const std::uint64_t depth = nodes_[added].right_depth + nodes_[added].left_depth;
    node_index from = parent.node;
    while (true) {
        const node_index sibling = previous_of<measure::depth>(from, depth);
        if (sibling == none || nodes_[sibling].span.parent != above ||
            nodes_[sibling].span.side != tree_side::left) {
            break;
        }
        if (dot_less(nodes_[sibling].span.first, mine, context)) {
            insert_before(next_of_right_depth(sibling, nodes_[sibling].right_depth), added);
            return;
        }
        from = sibling;
    }
    insert_after(previous_of<measure::left_depth>(parent.node, nodes_[parent.node].left_depth), added);
}

/// Moves a waiting span into the list if its parent is one of the given elements. Then does the same for the elements
/// of the inserted spans, and so on.
void sequence_tree::release(replica_slot slot, interval counters, const causal_context& context) {
    if (waiting_.empty()) {
        return;
    }
    std::vector<std::pair<replica_slot, interval>> come{{slot, counters}};
    std::vector<span_index::entry> found;
    while (!come.empty()) {
        const auto [of, parents] = come.back();
        come.pop_back();
        found.clear();
        waiting_.for_each_from(compact_dot(of, parents.first).word(), [&](const span_index::entry& each) {
            const bool wanted = each.key <= compact_dot(of, parents.last).word();
            if (wanted) {
                found.push_back(each);
            }
            return wanted;
        });
        for (const span_index::entry& each : found) {
            waiting_.erase(each);
            const sequence_span span = nodes_[each.node].span;
            put(each.node, find(span.parent), context);
            come.emplace_back(span.slot(), span.counters());
            if (span.continues()) {
                join_next(find(span.parent).node);
            }
        }
    }
}

} // namespace phoenix::crdt::detail
