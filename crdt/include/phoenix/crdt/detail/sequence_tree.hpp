// The structure of a sequence: the order of its elements, and which elements are erased. Values are stored elsewhere.
//
// The elements form the tree of Fugue (M. Weidner, M. Kleppmann 2023). Each is a left or right child of its parent.
// Children on one side are sorted by descending precedence, and then by dot. The list is the in-order traversal: left
// children, element, right children.
//
// Unlike in Fugue, a writer never chooses an erased parent, so that tombstones can be dropped. The new element gets the
// same place by becoming the first right child of its left neighbour. Only such elements have a precedence above 0.
//
// In a run, the elements have consecutive dots of one replica, and each is a right child of the one before. Adjacent
// elements of a run that are all live or all erased form one span. The spans are the nodes of a treap in list order.
// Each node summarizes its treap subtree: the number of live elements, and the smallest depths in the Fugue tree. So it
// takes logarithmic time to find the element at an index, the index of a dot, or the end of a Fugue subtree.
//
// On the path from the root of the Fugue tree to an element `e`, `right_depth` counts the right steps and `left_depth`
// the left steps. All elements in the right subtree of `e` have a greater `right_depth` than `e`, but the first element
// after that subtree does not. Likewise, all elements in the left subtree of `e` have a greater `left_depth` than `e`,
// but the last element before that subtree does not.
//
// A span waits outside the list until its parent is in the list. A dot contains its replica's slot (compact_dot.hpp),
// not the replica id. Functions that compare replicas therefore take the causal_context, which maps slots to ids.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/detail/span_index.hpp>

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

enum class tree_side : std::uint8_t { left, right };

/// The virtual parent of top-level elements. It has only right children.
inline constexpr std::uint64_t root_word = 0;

[[nodiscard]] inline bool is_root(compact_dot d) noexcept {
    return d.word() == root_word;
}

/// Elements with consecutive counters, all live or all erased, each a right child of the one before.
struct sequence_span {
    compact_dot first{0, 0};
    std::uint64_t length = 0;
    /// Parent of the first element.
    compact_dot parent{0, 0};
    tree_side side = tree_side::right;
    bool live = true;
    /// Precedence of the first element over its siblings; at most `max_counter`.
    std::uint64_t precedence = 0;

    void attach_like(const sequence_span& other) noexcept {
        parent = other.parent;
        side = other.side;
        precedence = other.precedence;
    }

    [[nodiscard]] replica_slot slot() const noexcept { return first.slot(); }

    [[nodiscard]] std::uint64_t last() const noexcept { return first.counter() + length - 1; }

    [[nodiscard]] compact_dot at(std::uint64_t offset) const noexcept {
        return compact_dot::from_word(first.word() + offset);
    }

    [[nodiscard]] interval counters() const noexcept { return {first.counter(), last()}; }

    /// True if the first element continues a run.
    [[nodiscard]] bool continues() const noexcept {
        return side == tree_side::right && precedence == 0 && !is_root(parent) &&
               parent.word() + 1 == first.word();
    }

    [[nodiscard]] sequence_span part(interval counters) const noexcept {
        sequence_span made = *this;
        made.first = compact_dot(slot(), counters.first);
        made.length = counters.size();
        if (made.first != first) {
            made.parent = compact_dot(slot(), counters.first - 1);
            made.side = tree_side::right;
            made.precedence = 0;
        }
        return made;
    }
};

/// A maximal run. `stretches` holds the lengths of its parts: live (may be 0), erased, live, and so on.
struct sequence_run {
    sequence_span span;
    short_vector<std::uint64_t, 4> stretches;

    template <class Visitor>
    void for_each_stretch(Visitor&& visit) const {
        std::uint64_t next = span.first.counter();
        bool live = true;
        for (const std::uint64_t length : stretches) {
            if (length > 0) {
                sequence_span part = span.part({next, next + length - 1});
                part.live = live;
                visit(part);
            }
            next += length;
            live = !live;
        }
    }
};

class sequence_tree {
public:
    using node_index = std::uint32_t;

    static constexpr node_index none = 0xffff'ffff;

    struct position {
        node_index node = none;
        std::uint64_t offset = 0;

        friend bool operator==(const position&, const position&) = default;
    };

    sequence_tree() = default;
    sequence_tree(const sequence_tree&) = default;
    sequence_tree& operator=(const sequence_tree&) = default;
    ~sequence_tree() = default;

    sequence_tree(sequence_tree&& other) noexcept { *this = std::move(other); }

    sequence_tree& operator=(sequence_tree&& other) noexcept {
        nodes_ = std::move(other.nodes_);
        by_dot_ = std::move(other.by_dot_);
        waiting_ = std::move(other.waiting_);
        root_ = std::exchange(other.root_, none);
        free_ = std::exchange(other.free_, none);
        spans_ = std::exchange(other.spans_, 0);
        live_spans_ = std::exchange(other.live_spans_, 0);
        other.nodes_.clear();
        other.by_dot_ = {};
        other.waiting_ = {};
        return *this;
    }

    /// Number of live elements that have been placed in the list.
    [[nodiscard]] std::uint64_t size() const noexcept { return root_ == none ? 0 : nodes_[root_].live_below; }

    [[nodiscard]] bool complete() const noexcept { return waiting_.empty(); }

    [[nodiscard]] std::size_t span_count() const noexcept { return spans_; }

    /// True if any element is live, whether it is placed or waiting.
    [[nodiscard]] bool has_live() const noexcept { return live_spans_ > 0; }

    /// Adds new elements. They are placed once their parent is in the list, and wait until then.
    void add(const sequence_span& added, const causal_context& context);

    /// Appends the spans that add() would place: none, or `added` and all spans that wait for it, even indirectly.
    void list_placed_by(const sequence_span& added, std::vector<sequence_span>& placed) const;

    /// Inserts new live elements at `index`, which is at most size(). Returns their span, with `parent` filled in.
    sequence_span insert(std::uint64_t index, compact_dot first, std::uint64_t length,
                         const causal_context& context);

    /// Erases these elements, which must all be in the tree. Calls visit(interval) for each part that was still live.
    template <class Visitor>
    void erase(replica_slot slot, interval counters, Visitor&& visit) {
        while (counters.first <= counters.last) {
            const position at = find(compact_dot(slot, counters.first));
            const bool was_live = nodes_[at.node].span.live;
            const interval here{counters.first, std::min(counters.last, nodes_[at.node].span.last())};
            if (was_live) {
                erase_part(at, here.size());
                visit(here);
            }
            counters.first = here.last + 1;
        }
    }

    /// Finds an element, placed or waiting. If it is not in the tree, the `node` of the result is `none`.
    [[nodiscard]] position find(compact_dot d) const noexcept;

    /// The live element at `index`, which must be less than size().
    [[nodiscard]] position at(std::uint64_t index) const noexcept;

    /// Number of live elements before the element `d`; empty if `d` is missing or waiting.
    [[nodiscard]] std::optional<std::uint64_t> index_of(compact_dot d) const noexcept;

    [[nodiscard]] const sequence_span& operator[](node_index at) const noexcept { return nodes_[at].span; }

    [[nodiscard]] bool waits(node_index at) const noexcept { return !nodes_[at].placed; }

    /// first() and next() iterate over the placed spans in list order. They return `none` at the end.
    [[nodiscard]] node_index first() const noexcept;
    [[nodiscard]] node_index next(node_index at) const noexcept;

    /// Like first() and next(), but skip any number of erased spans in logarithmic time.
    [[nodiscard]] node_index first_live() const noexcept { return first_live_in(root_); }

    [[nodiscard]] node_index next_live(node_index at) const noexcept;

    /// Calls visit(span) for the elements with these counters, in ascending order. Skips elements not in the tree.
    template <class Visitor>
    void for_each_in(replica_slot slot, interval counters, Visitor&& visit) const {
        const span_index::entry* const before =
            by_dot_.at_or_before(compact_dot(slot, counters.first).word());
        by_dot_.for_each_from(before == nullptr ? 0 : before->key, [&](const span_index::entry& each) {
            const sequence_span& span = nodes_[each.node].span;
            if (span.first.word() > compact_dot(slot, counters.last).word()) {
                return false;
            }
            const interval both{std::max(counters.first, span.first.counter()),
                                std::min(counters.last, span.last())};
            if (span.slot() == slot && both.first <= both.last) {
                visit(span.part(both));
            }
            return true;
        });
    }

    /// Calls visit(span) for all spans, sorted by slot and counter.
    template <class Visitor>
    void for_each(Visitor&& visit) const {
        by_dot_.for_each_from(0, [&](const span_index::entry& each) {
            visit(nodes_[each.node].span);
            return true;
        });
    }

    /// The maximal runs of one replica, sorted by counter, regardless of how they are split into spans.
    [[nodiscard]] std::vector<sequence_run> runs(replica_slot slot) const;

    // --- Garbage collection. Only reattach() visits the erased spans that are placed in this tree.

    /// Returns the live spans, placed or waiting, sorted by slot and counter.
    [[nodiscard]] std::vector<sequence_span> live_spans() const;
    [[nodiscard]] std::vector<sequence_span> waiting_live_spans() const;
    [[nodiscard]] causal_context live(const causal_context& context) const;

    /// Returns the dots of the live elements in list order, and then those of the waiting ones, as maximal intervals.
    [[nodiscard]] std::vector<sequence_span> content(const causal_context& context) const;

    /// Returns the spans of a smaller tree that orders the elements in `kept`, and their future descendants, like this
    /// one. They are sorted by slot and counter. Precondition: `kept` is a subset of `context` with all live elements.
    [[nodiscard]] std::vector<sequence_span> needed_for(const causal_context& kept,
                                                        const causal_context& context) const;

    [[nodiscard]] bool has_garbage(const causal_context& context) const;

    /// Returns the live spans that wait for a missing element, either directly or only through erased ones.
    [[nodiscard]] std::vector<sequence_span> orphans() const;

    /// Returns the elements of this tree that `theirs` has placed under other parents, with those parents.
    [[nodiscard]] std::vector<sequence_span> other_parents(const causal_context& context,
                                                           const sequence_tree& theirs,
                                                           const causal_context& their_context) const;

    /// Returns those other_parents() that a join adopts: any parent of a waiting element, the root, and, if the trees
    /// disagree on the order, parents that are nearer to the root. Precondition: this tree has all of their elements.
    [[nodiscard]] std::vector<sequence_span> better_parents(const causal_context& context,
                                                            const sequence_tree& theirs,
                                                            const causal_context& their_context) const;

    /// Attaches the first element of each span as that span says. Rebuilds the tree.
    void reattach(std::vector<sequence_span> moved, const causal_context& context);

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        const std::size_t all = meter(nodes_) + meter(by_dot_) + meter(waiting_);
        // Each live element needs at most one node.
        return meter.counts_garbage || size() >= nodes_.size() ? all : all / nodes_.size() * size();
    }

    /// Like a move assignment, but leaves a large former tree to the current reclaimer.
    void replace_by(sequence_tree&& next) noexcept;

private:
    struct discarded;

    enum class measure : std::uint8_t { right_depth, left_depth, depth };

    struct node {
        sequence_span span;
        std::uint64_t right_depth = 0; // Depth of the first element; each following one is deeper by one.
        std::uint64_t least_right = 0; // Minimum of right_depth in this node's treap subtree.
        std::uint64_t least_depth = 0;
        std::uint64_t live_below = 0;
        std::uint32_t left_depth = 0;
        std::uint32_t least_left = 0;
        node_index left = none;
        node_index right = none;
        node_index up = none;
        bool placed = false;
    };

    [[nodiscard]] std::uint64_t depth_of(position at) const noexcept {
        return at.node == none ? 0 : nodes_[at.node].right_depth + nodes_[at.node].left_depth + at.offset;
    }

    [[nodiscard]] sequence_span element(position at) const noexcept {
        const std::uint64_t counter = nodes_[at.node].span.first.counter() + at.offset;
        return nodes_[at.node].span.part({counter, counter});
    }

    // Defined in sequence_tree.cpp: the treap.
    [[nodiscard]] node_index make_node(const sequence_span& span);
    void free_node(node_index gone) noexcept;
    void refresh(node_index at) noexcept;
    void refresh_up(node_index at) noexcept;
    void count_up(node_index at, std::uint64_t more) noexcept;
    void rotate_up(node_index at) noexcept;
    void settle(node_index added) noexcept;
    void insert_after(node_index before, node_index added) noexcept;
    void insert_before(node_index after, node_index added) noexcept;
    void remove(node_index gone) noexcept;
    template <measure Measure>
    [[nodiscard]] std::uint64_t own(node_index at) const noexcept;
    template <measure Measure>
    [[nodiscard]] bool below(node_index at, std::uint64_t most) const noexcept;
    template <measure Measure>
    [[nodiscard]] node_index first_in(node_index at, std::uint64_t most) const noexcept;
    template <measure Measure>
    [[nodiscard]] node_index last_in(node_index at, std::uint64_t most) const noexcept;
    [[nodiscard]] node_index first_live_in(node_index at) const noexcept;
    /// Compares two placed elements by list order.
    [[nodiscard]] bool precedes(position one, position other) const noexcept;
    /// Returns the ancestor of a placed element at a depth from 0, which is the root's, to the element's own.
    [[nodiscard]] position ancestor(position of, std::uint64_t depth) const noexcept;
    /// Returns the next node whose `Measure` is at most `most`, or `none`.
    template <measure Measure>
    [[nodiscard]] node_index next_of(node_index at, std::uint64_t most) const noexcept;
    /// Returns the previous node whose `Measure` is at most `most`, or `none`. If `at` is `none`, starts at the end.
    template <measure Measure>
    [[nodiscard]] node_index previous_of(node_index at, std::uint64_t most) const noexcept;

    // Defined in sequence_position.cpp: placing elements in the list.
    [[nodiscard]] bool extend(position parent, const sequence_span& added);
    node_index split(node_index at, std::uint64_t offset);
    void join_next(node_index at);
    void erase_part(position from, std::uint64_t length);
    void put(node_index added, position parent, const causal_context& context);
    [[nodiscard]] bool put_after_sibling(node_index added, node_index end, const causal_context& context);
    void put_right(node_index added, position parent, const causal_context& context);
    void put_left(node_index added, position parent, const causal_context& context);
    void release(replica_slot slot, interval counters, const causal_context& context);
    void list_waiting_for(sequence_span parents, std::vector<sequence_span>& children) const;

    // Defined in sequence_gc.cpp.
    [[nodiscard]] position common_ancestor(position one, position other) const noexcept;
    /// Returns one span that replaces all ancestors of `below` from `depth` on, and attaches `below` to it.
    [[nodiscard]] sequence_span bridge(sequence_span& below, std::uint64_t depth) const;
    [[nodiscard]] bool has_order_of(const causal_context& context, const sequence_tree& theirs,
                                    const causal_context& their_context) const;

    std::vector<node> nodes_;
    span_index by_dot_;
    /// Waiting spans, by the dot of their parent.
    span_index waiting_;
    node_index root_ = none;
    node_index free_ = none;
    /// Numbers of spans, placed or waiting.
    std::uint32_t spans_ = 0;
    std::uint32_t live_spans_ = 0;
};

/// The replicas named in a serialized sequence: those that wrote an element or the parent of an element.
struct sequence_replicas {
    sequence_replicas(const sequence_tree& tree, const causal_context& context);

    std::vector<replica_slot> sorted;
    std::vector<std::uint16_t> ranks;
};

/// Reads the replicas and assigns slots in the same order. Returns one flag for each replica, all false. read_run() and
/// its caller set the flags of the replicas that are used. If a replica is unused, the caller refuses the input.
[[nodiscard]] std::vector<bool> read_replicas(byte_reader& in, causal_context& context);

void write_run(byte_writer& out, const sequence_run& run, std::uint64_t before,
               const sequence_replicas& replicas);
/// Reads a run of `slot` that starts after the counter `before`. Sets the flag of the parent's replica.
[[nodiscard]] sequence_run read_run(byte_reader& in, replica_slot slot, std::uint64_t before,
                                    std::vector<bool>& used);

} // namespace phoenix::crdt::detail
