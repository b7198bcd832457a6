// A replicated list or text in which concurrent insertions hardly ever interleave.
//
//   sequence<char32_t> page;
//   auto delta = page.insert(here, 0, U"Phoenix");    // text, any range, or one value
//   delta.join(page.erase(here, 1, 2));
//   const auto cursor = page.position_at(3);
//   page.join(theirs);
//   page.index_of(cursor);                            // the current index of that position
//   for (const char32_t each : page) { ... }
//
// Order. All replicas have the elements in the same order, which never changes. An inserted element stays between its
// original neighbours. If several replicas type at the same place concurrently, their texts follow one another and do
// not mix. This also holds for text typed backwards (each character before the previous one), except in rare cases when
// another replica concurrently inserts into the middle of that text. Only elements known to the erasing replica are
// erased, so concurrent insertions survive. There is no move operation. If two replicas concurrently move an element by
// erasing and inserting it, the element appears twice.
//
// Deltas may arrive in any order. If an element arrives before the neighbour to which it is attached, it is hidden
// until that neighbour arrives. Forged elements with circular dependencies stay hidden forever.
//
// Tombstones. Erased elements lose their values but keep their ids, because other replicas may still insert next to
// them. Consecutive ids are stored together, so a passage that was typed and erased as a whole costs as much as one
// erased element. A node collects them once all members, even absent ones, know of the erasure (gc.hpp), except for at
// most three erased passages for each live one. A sequence of more than 1,024 passages is collected only once 80 % of
// them are erased.
//
// Costs. A run consists of elements that one replica inserted in a row, each directly behind the previous one.
// Inserting into a run later, or erasing a part of it, splits the run into passages. With n passages, at(), index_of(),
// and inserting, erasing or joining one passage take O(log n). Memory is one value per element and 100 to 160 bytes per
// passage; the serialized form is one value per element and about 5 bytes per run.
//
// Source: M. Weidner, M. Kleppmann, The Art of the Fugue: Minimizing Interleaving in Collaborative Text Editing (2023).
#pragma once

#include <phoenix/crdt/detail/sequence_state.hpp>
#include <phoenix/crdt/detail/splice_builder.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/kept.hpp>

#include <boost/container/vector.hpp>

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// A position between two elements. When the sequence changes, the position stays next to one of these elements.
struct sequence_position {
    enum class neighbour : std::uint8_t {
        next,     ///< before the next element, or at the end if there is none
        previous, ///< after the previous element, or at the beginning if there is none
    };

    /// The id of the neighbour. If there is no such neighbour, `element.counter` is 0.
    dot element;
    neighbour stays_with = neighbour::next;

    friend auto operator<=>(const sequence_position&, const sequence_position&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static sequence_position read(byte_reader& in);
};

namespace detail {

/// Appends a character as UTF-8. Invalid characters become U+FFFD.
void append_utf8(std::string& text, char32_t character);

} // namespace detail

template <class Value>
    requires std::regular<Value> && byte_value<Value>
class sequence : public detail::sequence_state<sequence<Value>, value_slot<Value>> {
    using state = detail::sequence_state<sequence<Value>, value_slot<Value>>;
    using stored = value_slot<Value>;
    using state::revision_;
    using state::seen_;
    using state::take;
    using state::tree_;
    using state::values_;

public:
    static constexpr bool keeps_values = true;

    using value_type = Value;
    using position = sequence_position;
    class iterator;
    class editor;

    struct operations {
        struct insert {
            std::uint64_t index = 0;
            std::vector<stored> values;

            friend bool operator==(const insert&, const insert&) = default;

            void write(byte_writer& out) const {
                out.write_varint(index);
                write_value(out, values);
            }

            [[nodiscard]] static insert read(byte_reader& in) {
                const std::uint64_t index = in.read_varint();
                return {index, read_value<std::vector<stored>>(in)};
            }
        };

        struct erase {
            std::uint64_t index = 0;
            std::uint64_t count = 1;

            friend bool operator==(const erase&, const erase&) = default;

            void write(byte_writer& out) const {
                out.write_varint(index);
                out.write_varint(count);
            }

            [[nodiscard]] static erase read(byte_reader& in) {
                const std::uint64_t index = in.read_varint();
                return {index, in.read_varint()};
            }
        };
    };

    /// Indexes refer to the state to which the operation is applied.
    using operation = std::variant<typename operations::insert, typename operations::erase>;

    /// Throws errc::invalid_operation for an index beyond the end, and errc::limit_exceeded if `here` inserts more than
    /// 2^47 - 1 elements in total.
    sequence insert(const replica_id& here, std::uint64_t index, const Value& value) {
        const stored& element = value;
        return insert_values(here, index, std::span(&element, 1));
    }

    template <std::ranges::input_range Values>
        requires std::convertible_to<std::ranges::range_reference_t<Values>, Value> &&
                 (!std::convertible_to<Values, Value>) &&
                 (!detail::character<Value> || !std::convertible_to<Values, const Value*>)
    sequence insert(const replica_id& here, std::uint64_t index, Values&& values) {
        boost::container::vector<stored>
            copies; // Not std::vector, because std::vector<bool> does not store bools.
        for (auto&& each : values) {
            if constexpr (std::same_as<std::ranges::range_value_t<Values>, stored>) {
                copies.push_back(each);
            } else {
                copies.push_back(static_cast<Value>(each));
            }
        }
        return insert_values(here, index, copies);
    }

    sequence insert(const replica_id& here, std::uint64_t index, std::initializer_list<Value> values) {
        return insert(here, index, std::span(values));
    }

    /// Inserts a null-terminated text.
    sequence insert(const replica_id& here, std::uint64_t index, const Value* text)
        requires detail::character<Value>
    {
        return insert_values(here, index, std::basic_string_view<Value>(text));
    }

    /// Erases `count` elements from `index` on. Throws errc::invalid_operation if the range extends past the end.
    sequence erase(const replica_id& here, std::uint64_t index, std::uint64_t count = 1);

    sequence apply(const replica_id& here, const operation& what) {
        if (const auto* const added = std::get_if<typename operations::insert>(&what)) {
            return insert(here, added->index, added->values);
        }
        const auto& erased = std::get<typename operations::erase>(what);
        return erase(here, erased.index, erased.count);
    }

    /// Number of visible elements. Elements that were erased or are waiting for a neighbour do not count.
    [[nodiscard]] std::uint64_t size() const noexcept { return tree_.size(); }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    /// The reference is valid until the sequence changes. Precondition: `index < size()`.
    [[nodiscard]] const Value& operator[](std::uint64_t index) const {
        PHOENIX_ASSERT(index < size(), "an index is less than size()", index, size());
        const auto position = tree_.at(index);
        const detail::sequence_span& span = tree_[position.node];
        return values_.from(span.slot(), span.first.counter() + position.offset).front();
    }

    /// Like operator[], but throws errc::invalid_operation if the index is out of range.
    [[nodiscard]] const Value& at(std::uint64_t index) const {
        check_range(index, 1);
        return (*this)[index];
    }

    /// Iterates over the elements in order. Valid until the sequence changes.
    [[nodiscard]] iterator begin() const { return iterator(*this, tree_.first_live()); }

    [[nodiscard]] iterator end() const { return iterator(*this, detail::sequence_tree::none); }

    [[nodiscard]] std::basic_string<Value> text() const
        requires detail::character<Value>
    {
        std::basic_string<Value> made;
        made.reserve(static_cast<std::size_t>(size()));
        for_each_live([&](const detail::sequence_span&, std::span<const stored> part) {
            made.append(part.data(), part.size());
        });
        return made;
    }

    /// The position before the element at `index`. `stays_with` selects the neighbour to which it is attached.
    /// Throws errc::invalid_operation if the index is beyond the end.
    [[nodiscard]] position position_at(std::uint64_t index,
                                       position::neighbour stays_with = position::neighbour::next) const;

    /// Returns the current index of a position, from 0 to size(). If the position's neighbour was erased, returns the
    /// index where that element would be. Returns nothing if the neighbour has not arrived yet, is hidden, or was
    /// erased and collected. To keep a cursor valid, renew it with position_at() after each change.
    [[nodiscard]] std::optional<std::uint64_t> index_of(const position& slot) const;

    /// See diff.hpp.
    [[nodiscard]] list_diff<Value> join_and_diff(const sequence& delta);
    [[nodiscard]] list_diff<Value> diff_to(const sequence& after) const;

    void explain(explanation& facts) const;

private:
    sequence insert_values(const replica_id& here, std::uint64_t index, std::span<const stored> values);
    void check_range(std::uint64_t index, std::uint64_t count) const;

    /// Calls `visit(index, value)` for each visible element with one of these counters.
    template <class Visitor>
    void for_each_visible(detail::replica_slot slot, detail::interval counters, Visitor&& visit) const {
        tree_.for_each_in(slot, counters, [&](const detail::sequence_span& span) {
            if (const auto first = tree_.index_of(span.first); first && span.live) {
                for (std::uint64_t index = *first; index < *first + span.length; ++index) {
                    visit(index, (*this)[index]);
                }
            }
        });
    }

    /// Calls `visit(span, values)` for each contiguous part of the visible elements, in order.
    template <class Visitor>
    void for_each_live(Visitor&& visit) const {
        for (auto node = tree_.first_live(); node != detail::sequence_tree::none;
             node = tree_.next_live(node)) {
            const detail::sequence_span& span = tree_[node];
            values_.for_each_part(span.slot(), span.counters(),
                                  [&](std::span<const stored> part) { visit(span, part); });
        }
    }

    friend class detail::sequence_state<sequence, stored>;
};

template <class Value>
    requires std::regular<Value> && byte_value<Value>
class sequence<Value>::iterator {
public:
    using value_type = Value;
    using difference_type = std::ptrdiff_t;
    using iterator_category = std::forward_iterator_tag;
    using pointer = const Value*;
    using reference = const Value&;

    iterator() = default;

    [[nodiscard]] const Value& operator*() const {
        of_->revision_.expect(number_);
        return part_.front();
    }

    [[nodiscard]] const Value* operator->() const { return &**this; }

    iterator& operator++() {
        of_->revision_.expect(number_);
        part_ = part_.subspan(1);
        ++offset_;
        if (part_.empty()) {
            open_part();
        }
        return *this;
    }

    iterator operator++(int) {
        iterator before = *this;
        ++*this;
        return before;
    }

    friend bool operator==(const iterator& a, const iterator& b) noexcept {
        return a.node_ == b.node_ && a.offset_ == b.offset_;
    }

private:
    friend sequence;

    iterator(const sequence& of, detail::sequence_tree::node_index node) noexcept
        : of_(&of), number_(of.revision_.number()), node_(node) {
        open_part();
    }

    void open_part() noexcept {
        const detail::sequence_tree& tree = of_->tree_;
        if (node_ != tree.none && offset_ == tree[node_].length) {
            node_ = tree.next_live(node_);
            offset_ = 0;
        }
        if (node_ != tree.none) {
            const detail::sequence_span& span = tree[node_];
            part_ = of_->values_.from(span.slot(), span.first.counter() + offset_);
            part_ = part_.first(
                static_cast<std::size_t>(std::min<std::uint64_t>(part_.size(), span.length - offset_)));
        }
    }

    const sequence* of_ = nullptr;
    std::uint32_t number_ = 0;
    detail::sequence_tree::node_index node_ = detail::sequence_tree::none;
    std::uint64_t offset_ = 0;
    std::span<const stored> part_;
};

template <class Value>
    requires std::regular<Value> && byte_value<Value>
void sequence<Value>::check_range(std::uint64_t index, std::uint64_t count) const {
    if (index > size() || count > size() - index) {
        throw_error(errc::invalid_operation,
                    "sequence: expected a range within its " + std::to_string(size()) +
                        " elements, found a range of length " + std::to_string(count) + " from index " +
                        std::to_string(index) + " on");
    }
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
sequence<Value> sequence<Value>::insert_values(const replica_id& here, std::uint64_t index,
                                               std::span<const stored> values) {
    check_range(index, 0);
    detail::expect_within_limit(values);
    sequence delta;
    if (values.empty()) {
        return delta;
    }
    revision_.advance();
    const detail::replica_slot slot = seen_.slot_of(here);
    const bool is_latest = this->last_inserted_.replica == here;
    const std::uint64_t previous =
        std::max(seen_.known(slot).max(), is_latest ? this->last_inserted_.counter : 0);
    const std::uint64_t first = dot_clock::take_numbers(here, previous, is_latest, values.size());
    if (first > detail::max_counter || values.size() > detail::max_counter - first + 1) {
        throw_error(errc::limit_exceeded,
                    "expected at most 2^47 - 1 writes of one incarnation: restart the node");
    }
    this->last_inserted_ = {here, first + values.size() - 1};
    // Copy the values into the delta first, because `values` may point into this sequence.
    const detail::compact_dot in_delta(delta.seen_.slot_of(here), first);
    delta.values_.insert(in_delta, values);
    delta.seen_.insert(in_delta.slot(), detail::interval{first, first + values.size() - 1});
    delta.values_.for_each_part(in_delta.slot(), detail::interval{first, first + values.size() - 1},
                                [&, next = first](std::span<const stored> part) mutable {
                                    values_.insert(detail::compact_dot(slot, next), part);
                                    next += part.size();
                                });
    detail::sequence_span span = tree_.insert(index, detail::compact_dot(slot, first), values.size(), seen_);
    seen_.insert(slot, span.counters());
    span.first = in_delta;
    span.parent = delta.slotted(span.parent, *this);
    delta.tree_.add(span, delta.seen_);
    return delta;
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
sequence<Value> sequence<Value>::erase(const replica_id& /*here*/, std::uint64_t index, std::uint64_t count) {
    check_range(index, count);
    if (count == 0) {
        return {};
    }
    std::vector<detail::sequence_span> erased;
    auto [node, offset] = tree_.at(index);
    for (std::uint64_t left = count; left > 0; node = tree_.next_live(node), offset = 0) {
        const detail::sequence_span& span = tree_[node];
        const std::uint64_t first = span.first.counter() + offset;
        const std::uint64_t length = std::min(left, span.length - offset);
        erased.push_back(span.part({first, first + length - 1}));
        left -= length;
    }
    return this->erase_spans(erased);
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
sequence_position sequence<Value>::position_at(std::uint64_t index, position::neighbour stays_with) const {
    check_range(index, 0);
    const bool next = stays_with == position::neighbour::next;
    if (index == (next ? size() : 0)) {
        return {{}, stays_with};
    }
    const auto slot = tree_.at(next ? index : index - 1);
    return {seen_.expand(tree_[slot.node].at(slot.offset)), stays_with};
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
std::optional<std::uint64_t> sequence<Value>::index_of(const position& chosen_position) const {
    const bool next = chosen_position.stays_with == position::neighbour::next;
    if (chosen_position.element.counter == 0) {
        return next ? size() : 0;
    }
    const detail::replica_slot slot = seen_.find_slot(chosen_position.element.replica);
    if (slot == detail::no_slot || !seen_.contains(chosen_position.element)) {
        return std::nullopt;
    }
    const detail::compact_dot element(slot, chosen_position.element.counter);
    auto index = tree_.index_of(element);
    if (index && !next && tree_[tree_.find(element).node].live) {
        ++*index;
    }
    return index;
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
list_diff<Value> sequence<Value>::join_and_diff(const sequence& delta) {
    if (this->is_bottom() || !tree_.other_parents(seen_, delta.tree_, delta.seen_).empty()) {
        const sequence before = *this;
        this->join(delta);
        return before.diff_to(*this);
    }
    detail::splice_builder<Value> splices;
    delta.tree_.for_each([&](const detail::sequence_span& span) {
        const detail::replica_slot slot = seen_.find_slot(delta.seen_.replica(span.slot()));
        if (!span.live && slot != detail::no_slot) {
            for_each_visible(slot, span.counters(),
                             [&](std::uint64_t index, const Value& each) { splices.remove(index, each); });
        }
    });
    std::vector<detail::sequence_span> placed;
    this->merge(delta, nullptr, [&](detail::sequence_span span) {
        span.first = this->slotted(span.first, delta);
        span.parent = this->slotted(span.parent, delta);
        tree_.list_placed_by(span, placed);
    });
    for (const detail::sequence_span& span : placed) {
        for_each_visible(span.slot(), span.counters(),
                         [&](std::uint64_t index, const Value& each) { splices.insert(index, each); });
    }
    return std::move(splices).finish();
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
list_diff<Value> sequence<Value>::diff_to(const sequence& after) const {
    detail::splice_builder<Value> splices;
    std::uint64_t next = 0;
    const auto insert_until = [&](std::uint64_t until) {
        for (; next < until; ++next) {
            splices.insert(next, after[next]);
        }
    };
    for (std::uint64_t index = 0; index < size(); ++index) {
        const position element = position_at(index);
        const auto found = after.index_of(element);
        // Unrelated states may use the same ids for other values, or in another order.
        if (found && *found >= next && after.position_at(*found) == element &&
            after[*found] == (*this)[index]) {
            insert_until(*found);
            ++next;
        } else {
            splices.remove(index, (*this)[index]);
        }
    }
    insert_until(after.size());
    return std::move(splices).finish();
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
void sequence<Value>::explain(explanation& facts) const {
    const auto add = [&](explanation::verdict outcome, const detail::sequence_span& span, std::string why) {
        std::string text;
        values_.for_each_part(span.slot(), span.counters(), [&](std::span<const stored> values) {
            for (const stored& each : values) {
                if constexpr (state::raw && detail::character<Value>) {
                    text += static_cast<char>(each);
                } else if constexpr (detail::character<Value>) {
                    detail::append_utf8(text, static_cast<char32_t>(each));
                } else {
                    text += (text.empty() ? "" : ", ") + value_text(each);
                }
            }
        });
        std::vector<dot> by{seen_.expand(span.first)};
        if (span.length > 1) {
            by.push_back(seen_.expand(span.at(span.length - 1)));
        }
        if constexpr (detail::character<Value>) {
            text = value_text(text);
        }
        facts.add(outcome, std::move(text), std::move(why), std::move(by));
    };
    for (auto node = tree_.first(); node != detail::sequence_tree::none; node = tree_.next(node)) {
        if (tree_[node].live) {
            add(explanation::verdict::stands, tree_[node], {});
        }
    }
    for (const detail::replica_slot slot : seen_.sorted_slots()) {
        tree_.for_each_in(slot, {1, detail::max_counter}, [&](const detail::sequence_span& span) {
            if (span.live && tree_.waits(tree_.find(span.first).node)) {
                add(explanation::verdict::loses, span, "waits for " + to_string(seen_.expand(span.parent)));
            }
        });
    }
    facts.add_gone(seen_, this->live());
}

template <class Value>
    requires std::regular<Value> && byte_value<Value>
class sequence<Value>::editor : public detail::state_editor<sequence> {
public:
    using detail::state_editor<sequence>::state_editor;

    template <class Values>
    void insert(std::uint64_t index, const Values& values) {
        this->call([&](sequence& list, const replica_id& here) { return list.insert(here, index, values); });
    }

    void erase(std::uint64_t index, std::uint64_t count = 1) { this->call(&sequence::erase, index, count); }
};

} // namespace phoenix::crdt
