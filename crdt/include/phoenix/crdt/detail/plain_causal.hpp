// A causal state with a few dots, in flat arrays: the plain form (plain_form.hpp) of a register, and of deadlines.
//
//   plain_writes state;
//   plain_writes delta;
//   if (state.read(in, read_payload)) {
//       state.replace_if(here, delta, [](const dot&, const auto&) { return true; }, payload);
//       state.write(out);
//   }
//
// It follows the rules of causal<> with a dot_fun, and has the same encoding. But it needs no slots, usually no heap
// memory, and no knowledge of the values. Each function takes time in proportion to the product of the sizes.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::crdt::detail {

class plain_context {
public:
    /// The limit of read().
    static constexpr std::size_t ranges_max = 32;

    struct range {
        replica_id replica;
        interval dots;

        [[nodiscard]] bool contains(const dot& sought) const noexcept {
            return dots.first <= sought.counter && sought.counter <= dots.last && replica == sought.replica;
        }
    };

    /// Sorted by replica and counter. They neither overlap nor touch.
    [[nodiscard]] std::span<const range> ranges() const noexcept { return {ranges_.begin(), ranges_.size()}; }

    [[nodiscard]] bool empty() const noexcept { return ranges_.empty(); }

    [[nodiscard]] bool contains(const dot& sought) const noexcept {
        for (const range& each : ranges_) {
            if (each.contains(sought)) {
                return true;
            }
        }
        return false;
    }

    /// The highest counter of the replica; 0 if there is none.
    [[nodiscard]] std::uint64_t max(const replica_id& replica) const noexcept;

    [[gnu::always_inline]] void insert(const replica_id& replica, interval added) {
        if (ranges_.empty()) {
            ranges_.push_back({replica, added});
        } else if (range& last = ranges_.back();
                   last.dots.last + 1 == added.first && last.replica == replica) {
            last.dots.last = added.last;
        } else {
            insert_anywhere(replica, added);
        }
    }

    /// Reserves memory, so that this many calls of insert() cannot throw.
    void make_room(std::size_t count) { ranges_.reserve(ranges_.size() + count); }

    void clear() noexcept { ranges_.clear(); }

    /// Fills an empty context. Returns false if the bytes are invalid, or have too many intervals.
    [[nodiscard]] bool read(byte_reader& in);
    void write(byte_writer& out) const;

    /// Returns false unless the context has the dot.
    [[nodiscard]] bool read_dot(byte_reader& in, dot& found) const;
    /// Precondition: the context has the dot.
    void write_dot(byte_writer& out, const dot& written) const;

private:
    void insert_anywhere(const replica_id& replica, interval added);

    short_vector<range, 6> ranges_;
};

template <class Payload>
class plain_causal {
public:
    struct entry {
        dot by;
        Payload value;
    };

    [[nodiscard]] const plain_context& context() const noexcept { return context_; }

    /// The live dots, in ascending order.
    [[nodiscard]] std::span<const entry> entries() const noexcept {
        return {entries_.begin(), entries_.size()};
    }

    [[nodiscard]] bool has_entry(const dot& sought) const noexcept {
        return any_of([&](const dot& by, const Payload&) { return by == sought; });
    }

    /// Like the functions of dotted_values.
    template <class Predicate>
    [[nodiscard]] bool any_of(const Predicate& is_wanted) const {
        for (const entry& each : entries_) {
            if (is_wanted(each.by, each.value)) {
                return true;
            }
        }
        return false;
    }

    template <class Predicate>
    void replace_if(const replica_id& here, plain_causal& delta, const Predicate& is_replaced,
                    const Payload& value) {
        const interval minted = causal_context::next_dots(here, context_.max(here), [&] {
            return any_of([&](const dot& by, const Payload&) { return by.replica == here; });
        });
        for (std::size_t index = entries_.size(); index-- > 0;) {
            if (const entry& each = entries_[index]; is_replaced(each.by, each.value)) {
                delta.remove(each.by);
                entries_.erase(&each);
            }
        }
        add(here, minted, value);
        delta.add(here, minted, value);
    }

    // --- The steps of a write, as a delta records them.

    /// Reserves memory for add(), and for this many calls of remove().
    void make_room(std::size_t removals) {
        context_.make_room(removals + 1);
        entries_.reserve(entries_.size() + 1);
    }

    void remove(const dot& gone) {
        context_.insert(gone.replica, {gone.counter, gone.counter});
        for (const entry& each : entries_) {
            if (each.by == gone) {
                return entries_.erase(&each);
            }
        }
    }

    /// The last of the dots gets the value.
    void add(const replica_id& writer, interval minted, const Payload& value) {
        context_.insert(writer, minted);
        insert({{writer, minted.last}, value});
    }

    void clear() noexcept {
        context_.clear();
        entries_.clear();
    }

    // --- Like the functions of causal<>.

    void join(const plain_causal& theirs) {
        for (std::size_t index = entries_.size(); index-- > 0;) {
            if (const entry& mine = entries_[index];
                theirs.context_.contains(mine.by) && !theirs.has_entry(mine.by)) {
                entries_.erase(&mine);
            }
        }
        for (const entry& each : theirs.entries_) {
            if (!context_.contains(each.by)) {
                insert(each);
            }
        }
        for (const plain_context::range& each : theirs.context_.ranges()) {
            context_.insert(each.replica, each.dots);
        }
    }

    [[nodiscard]] bool has_garbage() const noexcept {
        const replica_id* previous = nullptr;
        for (const plain_context::range& each : context_.ranges()) {
            const bool is_lowest = previous == nullptr || *previous != each.replica;
            if (is_lowest && !any_of([&](const dot& by, const Payload&) { return each.contains(by); })) {
                return true;
            }
            previous = &each.replica;
        }
        return false;
    }

    /// Fills an empty state; `read_payload(in)` returns a Payload. Returns false like plain_context::read().
    template <class ReadPayload>
    [[nodiscard]] bool read(byte_reader& in, const ReadPayload& read_payload) {
        constexpr std::uint64_t entries_max = 32;
        if (!context_.read(in)) {
            return false;
        }
        const std::uint64_t count = in.read_varint();
        for (std::uint64_t index = 0; index < count; ++index) {
            dot by;
            if (index == entries_max || !context_.read_dot(in, by) ||
                (index > 0 && by <= entries_.back().by)) {
                return false;
            }
            entries_.push_back({by, read_payload(in)});
        }
        return true;
    }

    /// Calls write_payload(out, payload) for each entry.
    template <class WritePayload>
    void write(byte_writer& out, const WritePayload& write_payload) const {
        write_under(context_, out, write_payload);
    }

    template <class WritePayload>
    void write_content(byte_writer& out, const WritePayload& write_payload) const {
        plain_context live;
        for (const entry& each : entries_) {
            live.insert(each.by.replica, {each.by.counter, each.by.counter});
        }
        write_under(live, out, write_payload);
    }

private:
    [[gnu::always_inline]] void insert(const entry& added) {
        if (entries_.empty() || entries_.back().by < added.by) [[likely]] {
            return entries_.push_back(added);
        }
        entries_.insert(std::ranges::upper_bound(entries_, added.by, {}, &entry::by), added);
    }

    template <class WritePayload>
    void write_under(const plain_context& dots, byte_writer& out, const WritePayload& write_payload) const {
        dots.write(out);
        out.write_varint(entries_.size());
        for (const entry& each : entries_) {
            dots.write_dot(out, each.by);
            write_payload(out, each.value);
        }
    }

    plain_context context_;
    short_vector<entry, 3> entries_;
};

/// The writes of a register. Each payload is the encoding of a timestamp and a value.
using plain_writes = plain_causal<std::span<const std::byte>>;

/// Moves a reader past a value of the register's type.
using value_skipper = void (*)(byte_reader&);

/// These call the members of plain_writes. The payloads refer to the bytes of the reader.
[[nodiscard]] bool read_writes(byte_reader& in, value_skipper skip, plain_writes& writes);
void write_writes(byte_writer& out, const plain_writes& writes);
void write_live_writes(byte_writer& out, const plain_writes& writes);

} // namespace phoenix::crdt::detail
