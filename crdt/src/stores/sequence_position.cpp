#include <phoenix/crdt/detail/sequence_tree.hpp>

namespace phoenix::crdt::detail {

namespace {

/// Orders the children on one side of an element. Slots cannot be used, because their order differs between states.
bool sibling_less(const sequence_span& a, const sequence_span& b, const causal_context& context) noexcept {
    return a.precedence != b.precedence ? a.precedence > b.precedence
                                        : context.expand(a.first) < context.expand(b.first);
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
        list_waiting_for(placed[index], placed);
    }
}

void sequence_tree::list_waiting_for(sequence_span parents, std::vector<sequence_span>& children) const {
    waiting_.for_each_from(parents.first.word(), [&](const span_index::entry& each) {
        const bool is_child = each.key < parents.first.word() + parents.length;
        if (is_child) {
            children.push_back(nodes_[each.node].span);
        }
        return is_child;
    });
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
    // becomes a left child of the right origin or, if that is erased, the first right child of the left origin.
    // Either way, it ends up between the two origins.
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
    if (after != none && !nodes_[after].span.live) {
        const position first_child = ancestor({after, 0}, depth_of(before) + 1);
        span.precedence = std::min(element(first_child).precedence + 1, max_counter);
        add(span, context);
        return span;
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
    --live_spans_;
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

/// Places a node behind the subtree of the last sibling that sorts before it. Returns false if there is no such sibling.
/// `end` is the node that follows the subtrees of all siblings.
bool sequence_tree::put_after_sibling(node_index added, node_index end, const causal_context& context) {
    const sequence_span& mine = nodes_[added].span;
    const std::uint64_t depth = depth_of({added, 0});
    const auto is_sibling = [&](node_index at) {
        return at != none && nodes_[at].span.parent == mine.parent && nodes_[at].span.side == mine.side;
    };
    // previous_of() skips the descendants of the siblings, because they are deeper than the new node.
    const node_index last = previous_of<measure::depth>(end, depth);
    if (!is_sibling(last)) {
        return false;
    }
    node_index found = sibling_less(nodes_[last].span, mine, context) ? last : none;
    // A binary search, since a list that is often emptied gives the root many erased children.
    for (node_index at = root_; at != none && found != last;) {
        const node_index probe = depth_of({at, 0}) <= depth ? at : previous_of<measure::depth>(at, depth);
        const bool is_before = is_sibling(probe) ? sibling_less(nodes_[probe].span, mine, context)
                                                 : probe == none || precedes({probe, 0}, {last, 0});
        found = is_before && is_sibling(probe) ? probe : found;
        at = is_before ? nodes_[at].right : nodes_[at].left;
    }
    if (found != none) {
        insert_before(next_of<measure::right_depth>(found, nodes_[found].right_depth), added);
    }
    return found != none;
}

void sequence_tree::put_right(node_index added, position parent, const causal_context& context) {
    const node_index end = parent.node == none
                               ? none
                               : next_of<measure::right_depth>(parent.node, nodes_[added].right_depth - 1);
    if (put_after_sibling(added, end, context)) {
        return;
    }
    // A right child that lies inside the parent's span has no node of its own.
    if (parent.node != none && parent.offset + 1 < nodes_[parent.node].span.length) {
        if (sibling_less(element({parent.node, parent.offset + 1}), nodes_[added].span, context)) {
            insert_before(next_of<measure::right_depth>(parent.node, nodes_[added].right_depth), added);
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
    if (put_after_sibling(added, parent.node, context)) {
        return;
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
