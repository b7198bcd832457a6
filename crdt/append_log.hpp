// A log to which all replicas append, such as an audit trail.
//
//   append_log<std::string> audit;
//   auto delta = audit.append(here, "started");
//   delta.join(audit.trim(1000));                   // keeps the newest 1,000 entries
//   for (const std::string& each : audit) { ... }   // oldest first
//
// All replicas order the entries alike. An entry follows all entries that its writer had seen. Concurrent entries are
// ordered by their Lamport times, and then by replica. An entry is visible as soon as it arrives, even if earlier ones
// are missing or lost for good; in a `sequence`, it would wait for its neighbour.
//
// trim() removes entries that its replica has seen, and all earlier entries of the same writers. It leaves one number
// per writer. Appending and joining an entry take O(log n). Source: L. Lamport, Time, Clocks, and the Ordering of
// Events in a Distributed System (1978).
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/core/splice_builder.hpp>
#include <phoenix/crdt/core/state_editor.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <limits>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::crdt {

template <std::copyable Entry>
    requires byte_value<Entry>
class append_log {
public:
    static constexpr bool keeps_values = true;

    using value_type = Entry;

    class editor : public detail::state_editor<append_log> {
    public:
        using detail::state_editor<append_log>::state_editor;

        void append(Entry entry) { this->delta().join(this->state().append(this->here(), std::move(entry))); }

        void trim(std::size_t kept) { this->delta().join(this->state().trim(kept)); }
    };

    /// Throws errc::limit_exceeded if the Lamport time has reached 2^64 - 1.
    append_log append(const replica_id& here, Entry entry) {
        const position next{next_time(), here};
        append_log delta;
        delta.entries_.emplace(next, entry);
        entries_.emplace_hint(entries_.end(), next, std::move(entry));
        return delta;
    }

    /// A compile error with advice, for a function that takes the state where it should take an editor.
    void append(Entry entry) __attribute__((
        unavailable("pass the writer's replica_id, or take an editor: [](auto log) { log.append(entry); }")));

    /// Removes the oldest entries, so that at most `kept` are left.
    append_log trim(std::size_t kept) {
        append_log delta;
        while (entries_.size() > kept) {
            const auto [time, writer] = entries_.begin()->first;
            delta.trimmed_.advance(writer, time);
            trimmed_.advance(writer, time);
            entries_.erase(entries_.begin());
        }
        return delta;
    }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    /// Iterates from the oldest entry to the newest. Valid until the log changes.
    [[nodiscard]] auto begin() const { return iterator(entries_.begin()); }

    [[nodiscard]] auto end() const { return iterator(entries_.end()); }

    // --- The hooks of diff.hpp.

    /// Finds the index of a new entry by counting the entries that follow it.
    [[nodiscard]] list_diff<Entry> join_and_diff(const append_log& delta) {
        detail::splice_builder<Entry> splices;
        const std::uint64_t until = delta.trimmed_.leq(trimmed_) ? 0 : delta.latest_trimmed();
        std::size_t index = 0;
        for (auto each = entries_.begin(); each != entries_.end() && each->first.first <= until;
             ++each, ++index) {
            if (delta.is_trimmed(each->first)) {
                splices.remove(index, each->second);
            }
        }
        std::vector<position> added;
        for (const auto& [where, entry] : delta.entries_) {
            if (!covers(where, entry)) {
                added.push_back(where);
                if (const auto replaced = entries_.find(where); replaced != entries_.end()) {
                    splices.remove(static_cast<std::size_t>(std::distance(entries_.begin(), replaced)),
                                   replaced->second);
                }
            }
        }
        join(delta);
        index = size();
        for (auto each = entries_.rbegin(); !added.empty(); ++each) {
            --index;
            if (each->first == added.back()) {
                splices.insert(index, each->second);
                added.pop_back();
            }
        }
        return std::move(splices).finish();
    }

    [[nodiscard]] list_diff<Entry> diff_to(const append_log& after) const {
        detail::splice_builder<Entry> splices;
        for_each_missing_in(after,
                            [&](std::size_t index, const Entry& each) { splices.remove(index, each); });
        after.for_each_missing_in(*this,
                                  [&](std::size_t index, const Entry& each) { splices.insert(index, each); });
        return std::move(splices).finish();
    }

    // --- The requirements of delta_crdt (lattice.hpp).

    void join(const append_log& theirs) {
        if (!theirs.trimmed_.leq(trimmed_)) {
            trimmed_.join(theirs.trimmed_);
            drop_trimmed(theirs.latest_trimmed());
        }
        for (const auto& [where, entry] : theirs.entries_) {
            if (!covers(where, entry)) {
                entries_.insert_or_assign(where, entry);
            }
        }
    }

    [[nodiscard]] bool leq(const append_log& theirs) const {
        return trimmed_.leq(theirs.trimmed_) && std::ranges::all_of(entries_, [&](const auto& each) {
                   return theirs.covers(each.first, each.second);
               });
    }

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.empty() && trimmed_.empty(); }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(trimmed_) + meter(entries_); }

    friend bool operator==(const append_log& one, const append_log& other) {
        return one.leq(other) && other.leq(one);
    }

    void write(byte_writer& out) const {
        write_value(out, trimmed_);
        write_value(out, entries_);
    }

    [[nodiscard]] static append_log read(byte_reader& in) {
        append_log made;
        made.trimmed_ = read_value<version_vector>(in);
        const std::size_t at = in.position();
        made.entries_ = read_value<std::map<position, value_slot<Entry>>>(in);
        if (std::ranges::any_of(made.entries_,
                                [&](const auto& each) { return made.is_trimmed(each.first); })) {
            byte_reader::fail_at(at, "entries that are later than the trimmed ones");
        }
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    /// The Lamport time of an entry, from 1 on, and its writer.
    using position = std::pair<std::uint64_t, replica_id>;

    class iterator {
    public:
        using value_type = Entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::bidirectional_iterator_tag;
        using base = typename std::map<position, value_slot<Entry>>::const_iterator;

        iterator() = default;

        explicit iterator(base at) noexcept : at_(at) {}

        [[nodiscard]] const Entry& operator*() const noexcept { return at_->second; }

        [[nodiscard]] const Entry* operator->() const noexcept { return &**this; }

        iterator& operator++() noexcept { return *this = iterator(std::next(at_)); }

        iterator& operator--() noexcept { return *this = iterator(std::prev(at_)); }

        iterator operator++(int) noexcept { return iterator(at_++); }

        iterator operator--(int) noexcept { return iterator(at_--); }

        friend bool operator==(const iterator&, const iterator&) = default;

    private:
        base at_;
    };

    [[nodiscard]] bool is_trimmed(const position& where) const noexcept {
        return where.first <= trimmed_.at(where.second);
    }

    /// Two different entries have the same position only if a replica id was reused. The greater encoding wins then.
    [[nodiscard]] bool covers(const position& where, const value_slot<Entry>& entry) const {
        const auto found = entries_.find(where);
        if (found == entries_.end()) {
            return is_trimmed(where);
        }
        return encode(entry) <= encode(found->second);
    }

    [[nodiscard]] std::uint64_t latest_trimmed() const noexcept {
        std::uint64_t latest = 0;
        for (const version_vector::entry each : trimmed_) {
            latest = std::max(latest, each.counter);
        }
        return latest;
    }

    [[nodiscard]] std::uint64_t next_time() const {
        const std::uint64_t latest = std::max(latest_trimmed(), empty() ? 0 : entries_.rbegin()->first.first);
        if (latest == std::numeric_limits<std::uint64_t>::max()) {
            throw_error(errc::limit_exceeded, "appending to a log: expected a Lamport time below 2^64 - 1");
        }
        return latest + 1;
    }

    /// Calls visit(index, entry) for each entry that `other` lacks.
    template <class Visitor>
    void for_each_missing_in(const append_log& other, Visitor&& visit) const {
        std::size_t index = 0;
        for (const auto& [where, entry] : entries_) {
            const auto found = other.entries_.find(where);
            if (found == other.entries_.end() || !detail::looks_same<Entry>(entry, found->second)) {
                visit(index, entry);
            }
            ++index;
        }
    }

    void drop_trimmed(std::uint64_t until) {
        for (auto each = entries_.begin(); each != entries_.end() && each->first.first <= until;) {
            each = is_trimmed(each->first) ? entries_.erase(each) : std::next(each);
        }
    }

    /// For each writer, the time up to which its entries are removed.
    version_vector trimmed_;
    /// Contains no trimmed entry.
    std::map<position, value_slot<Entry>> entries_;
};

} // namespace phoenix::crdt
