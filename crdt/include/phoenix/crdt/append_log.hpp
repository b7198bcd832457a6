// A log to which all replicas append, such as an audit trail.
//
//   append_log<std::string> audit;
//   auto delta = audit.append(here, "started");
//   delta.join(audit.trim(1000));                   // keeps the newest 1,000 entries
//   for (const std::string& each : audit) { ... }   // oldest first
//   auto page = audit.since(cursor);                // the entries that this reader has not seen
//   cursor = page.next;
//
// All replicas order the entries alike. An entry follows all entries that its writer had seen. Concurrent entries are
// ordered by their Lamport times, and then by replica. An entry is visible as soon as it arrives, even if earlier ones
// are missing or lost for good; in a `sequence`, it would wait for its neighbour.
//
// trim() removes entries that its replica has seen, and all earlier entries of the same writers. It leaves one number
// per writer, its *mark*, so that since() can report gaps. A node keeps each mark for at least
// gc.incarnation_retention. After that, collection (gc.hpp) keeps only the marks of the writers that have entries, and
// one for each node, and none in an empty log. Appending and joining an entry take O(log n). A copy shares the entries
// with its source, in chunks of 128, and may be used by another thread. Source: L. Lamport, Time, Clocks, and the
// Ordering of Events in a Distributed System (1978).
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/checked_iterator.hpp>
#include <phoenix/crdt/detail/log_store.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/crdt/detail/splice_builder.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::crdt {

namespace detail {
class log_chains;
}

/// The entries of one append_log that a reader has seen; none at first. It is valid on all replicas of that log and at
/// any time, and is serializable (bytes.hpp). It holds four numbers for each writer whose entries it has passed.
class log_cursor {
public:
    static constexpr bool is_canonical = true;

    friend bool operator==(const log_cursor&, const log_cursor&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static log_cursor read(byte_reader& in);

private:
    friend detail::log_chains;

    /// The entries of a writer whose times are above `after`, and at most `until`.
    struct run {
        replica_id writer;
        std::uint64_t after = 0;
        std::uint64_t until = 0;

        friend bool operator==(const run&, const run&) = default;
    };

    /// Returns the end of the run that continues after `time`, or else `time`.
    [[nodiscard]] std::uint64_t seen_until(const replica_id& writer, std::uint64_t time) const noexcept;
    void add(run added);

    /// Ascending, and none touches another. A writer has several while an entry between them has not arrived.
    std::vector<run> runs_;
};

namespace detail {

/// A sorted map that is stored in chunks. Copies share a chunk until one of them changes it.
template <class Key, class Value>
class shared_chunks {
    using item = std::pair<Key, Value>;

    struct chunk {
        std::vector<item> items;
    };

    using chunk_pointer = std::shared_ptr<chunk>;

public:
    struct iterator {
        using value_type = item;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::bidirectional_iterator_tag;

        [[nodiscard]] const item& operator*() const noexcept { return (*part)->items[offset]; }

        [[nodiscard]] const item* operator->() const noexcept { return &**this; }

        iterator& operator++() noexcept {
            return *this = offset + 1 < (*part)->items.size() ? iterator{part, offset + 1}
                                                              : iterator{part + 1, 0};
        }

        iterator& operator--() noexcept {
            return *this = offset > 0 ? iterator{part, offset - 1}
                                      : iterator{part - 1, part[-1]->items.size() - 1};
        }

        iterator operator++(int) noexcept { return std::exchange(*this, ++iterator(*this)); }

        iterator operator--(int) noexcept { return std::exchange(*this, --iterator(*this)); }

        friend bool operator==(const iterator&, const iterator&) = default;

        const chunk_pointer* part = nullptr;
        std::size_t offset = 0;
    };

    [[nodiscard]] std::size_t size() const noexcept { return empty() ? 0 : size_; }

    [[nodiscard]] bool empty() const noexcept { return chunks_.empty(); }

    [[nodiscard]] iterator begin() const noexcept { return {chunks_.data(), 0}; }

    [[nodiscard]] iterator end() const noexcept { return {chunks_.data() + chunks_.size(), 0}; }

    /// Precondition: the map is not empty.
    [[nodiscard]] const Key& last_key() const noexcept { return chunks_.back()->items.back().first; }

    [[nodiscard]] iterator lower_bound(const Key& key) const {
        if (empty() || last_key() < key) [[likely]] {
            return end();
        }
        const chunk_pointer& part = *std::ranges::partition_point(
            chunks_, [&](const chunk_pointer& each) { return each->items.back().first < key; });
        const auto found = std::ranges::lower_bound(part->items, key, {}, &item::first);
        return {&part, static_cast<std::size_t>(found - part->items.begin())};
    }

    [[nodiscard]] iterator find(const Key& key) const {
        const iterator found = lower_bound(key);
        return found != end() && found->first == key ? found : end();
    }

    void assign(const Key& key, Value value) {
        const iterator at = lower_bound(key);
        if (at == end()) {
            append(item(key, std::move(value)));
            return;
        }
        const auto part = chunks_.begin() + (at.part - chunks_.data());
        std::vector<item>& items = unshare(*part);
        if (at->first == key) {
            items[at.offset].second = std::move(value);
            return;
        }
        items.emplace(items.begin() + static_cast<std::ptrdiff_t>(at.offset), key, std::move(value));
        ++size_;
        if (items.size() >= 2 * chunk_size) {
            auto rest = std::make_shared<chunk>();
            rest->items.assign(items.begin() + chunk_size, items.end());
            chunks_.insert(part + 1, std::move(rest));
            items.erase(items.begin() + chunk_size, items.end());
        }
    }

    /// Erases the keys for which `is_erased` is true. Stops at the first chunk whose first key is not `in_range`.
    template <class InRange, class IsErased>
    void erase_if(InRange in_range, IsErased is_erased) {
        const auto matches = [&](const item& each) {
            return is_erased(each.first);
        };
        const auto is_void = [&](const chunk_pointer& part) {
            return std::ranges::all_of(part->items, matches);
        };
        std::size_t in_void_chunks = 0;
        auto part = chunks_.begin();
        for (; part != chunks_.end() && in_range((*part)->items.front().first); ++part) {
            if (is_void(*part)) {
                in_void_chunks += (*part)->items.size();
            } else if (std::ranges::any_of((*part)->items, matches)) {
                size_ -= std::erase_if(unshare(*part), matches);
            }
        }
        chunks_.erase(std::remove_if(chunks_.begin(), part, is_void), part);
        size_ -= in_void_chunks;
    }

private:
    static constexpr std::size_t chunk_size = 128;

    [[nodiscard]] static std::vector<item>& unshare(chunk_pointer& part) {
        if (part.use_count() > 1) {
            part = std::make_shared<chunk>(*part);
        } else {
            // use_count() does not synchronize with the threads that have released their copies. A release does.
            chunk_pointer(part).reset();
        }
        return part->items;
    }

    void append(item added) {
        const std::size_t before = size();
        if (empty() || chunks_.back()->items.size() >= chunk_size) {
            auto part = std::make_shared<chunk>();
            part->items.push_back(std::move(added));
            chunks_.push_back(std::move(part));
        } else {
            unshare(chunks_.back()).push_back(std::move(added));
        }
        size_ = before + 1;
    }

    /// Contains no empty chunk.
    std::vector<chunk_pointer> chunks_;
    /// Has no meaning without chunks, as after a move.
    std::size_t size_ = 0;
};

/// The Lamport time of an entry, from 1 on, and its writer.
using log_position = std::pair<std::uint64_t, replica_id>;

/// For each writer, the time up to which its entries are removed.
class log_marks {
public:
    [[nodiscard]] const version_vector& trimmed() const noexcept { return trimmed_; }

    /// Precondition: the writer has no mark yet, or one from this function.
    void advance(const replica_id& writer, std::uint64_t time) { trimmed_.advance(writer, time); }

    void join(const log_marks& theirs);
    [[nodiscard]] bool leq(const log_marks& theirs) const;

    /// Drops the marks that `stable` has and `needed` lacks, as far as the mark_retention allows. Returns the delta.
    [[nodiscard]] log_marks collect(const version_vector& stable, const version_vector& needed);

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(trimmed_) + meter(noticed_); }

    /// Writes the marks, and the count with which the log's `entries` begin. The times of a mark_retention are counted
    /// and written like entries at the Lamport time 0, which no entry has. So a log without them keeps its encoding.
    void write(byte_writer& out, std::size_t entries) const;
    /// Reads the marks, but none of those times.
    [[nodiscard]] static log_marks read(byte_reader& in);
    /// Reads the rest of an entry at the Lamport time 0.
    void read_time(byte_reader& in, const replica_id& writer);

private:
    static constexpr std::uint64_t released = mark_retention::forever;

    version_vector trimmed_;
    /// The time at which a collection has noticed a mark, or `released`. It belongs to the present number in
    /// `trimmed_`, so a higher number replaces it. Most marks have none.
    version_vector noticed_;
};

/// The entries of a log by writer. Each is linked to the time of its writer's previous entry, or to 0 if the writer
/// knew of none. Times have holes, so only the links show whether an earlier entry is still to come.
class log_chains {
public:
    void link(const log_position& where, std::uint64_t previous);
    void unlink(const log_position& where);
    void drop(const version_vector& trimmed);

    /// Precondition: the entry is linked.
    [[nodiscard]] std::uint64_t previous(const log_position& where) const;
    /// Returns 0 if the writer has no entries.
    [[nodiscard]] std::uint64_t latest(const replica_id& writer) const noexcept;

    /// Moves the cursor past the trimmed entries. Returns true if it had not seen all of them.
    [[nodiscard]] static bool pass_trimmed(log_cursor& cursor, const version_vector& trimmed);
    /// Moves the cursor past the first `limit` entries that it has not seen, and returns them in ascending order.
    [[nodiscard]] std::vector<log_position> pass_unseen(log_cursor& cursor, std::size_t limit) const;
    /// Returns the latest entry of each writer up to which the cursor has seen all.
    [[nodiscard]] version_vector seen_by(const log_cursor& cursor) const;

    /// Returns the numbers of `trimmed` that outlast a collection at any age.
    [[nodiscard]] version_vector evidence_in(const version_vector& trimmed) const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const;

private:
    using links = shared_chunks<std::uint64_t, std::uint64_t>;

    struct chain {
        replica_id writer;
        links times;
    };

    [[nodiscard]] const chain* find(const replica_id& writer) const noexcept;
    void erase_empty() noexcept;

    /// Sorted by writer. None is empty.
    std::vector<chain> chains_;
};

} // namespace detail

template <std::copyable Entry>
    requires byte_value<Entry>
class append_log {
public:
    static constexpr bool keeps_values = true;
    static constexpr bool has_marks = true;

    using value_type = Entry;
    using nested_store = detail::log_store<Entry>;
    using operations = typename nested_store::operations;
    using operation = typename nested_store::operation;

    /// The result of since().
    struct page {
        /// In the order of the log.
        std::vector<Entry> entries = {};
        /// True if entries were trimmed, were removed or have expired before the cursor saw them. A node remembers that
        /// for gc.incarnation_retention, 30 days by default.
        bool has_gap = false;
        /// The cursor of the next call.
        log_cursor next = {};
    };

    class editor : public detail::state_editor<append_log> {
    public:
        using detail::state_editor<append_log>::state_editor;

        void append(Entry entry) { this->delta().join(this->state().append(this->here(), std::move(entry))); }

        void trim(std::size_t kept) { this->delta().join(this->state().trim(kept)); }

        void trim(const log_cursor& seen) { this->delta().join(this->state().trim(seen)); }
    };

    /// Throws errc::limit_exceeded if the Lamport time has reached 2^46.
    append_log append(const replica_id& here, Entry entry) { return append_slot(here, std::move(entry)); }

    /// A compile error with advice, for a function that takes the state where it should take an editor.
    void append(Entry entry) __attribute__((
        unavailable("pass the writer's replica_id, or take an editor: [](auto log) { log.append(entry); }")));

    /// Removes the first entries, so that at most `kept` are left. The order knows no clock: the entries of a replica
    /// that was cut off stand where it lost contact, and go first even if they have only just arrived.
    append_log trim(std::size_t kept) {
        append_log delta;
        auto oldest = entries_.begin();
        for (std::size_t left = size(); left > kept; --left, ++oldest) {
            delta.marks_.advance(oldest->first.second, oldest->first.first);
        }
        join(delta);
        return delta;
    }

    /// Removes the entries that a reader has seen, and never another one. So it keeps those that follow a missing entry
    /// of their writer, until the reader has passed that one.
    append_log trim(const log_cursor& seen) {
        append_log delta;
        for (const version_vector::entry each : chains_.seen_by(seen)) {
            delta.marks_.advance(each.replica, each.counter);
        }
        join(delta);
        return delta;
    }

    /// Ignores the time of an operation, since the order knows no clock.
    append_log apply(const replica_id& here, const operation& what) {
        const auto* const added = std::get_if<typename operations::append>(&what);
        return added != nullptr ? append_slot(here, added->entry)
                                : trim(std::get<typename operations::trim>(what).kept);
    }

    /// Returns the first `limit` entries that a cursor of this log has not seen, wherever they stand. A reader that
    /// goes on with `next` gets no entry twice, and misses only trimmed ones. These are a gap. Takes O(log n) for each
    /// entry that it returns and for each writer, and copies the cursor.
    [[nodiscard]] page since(const log_cursor& cursor, std::size_t limit = 1000) const {
        page found{.next = cursor};
        found.has_gap = detail::log_chains::pass_trimmed(found.next, trimmed());
        for (const position& where : chains_.pass_unseen(found.next, limit)) {
            found.entries.push_back(entries_.find(where)->second);
        }
        return found;
    }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    /// Iterates from the oldest entry to the newest. Valid until the log changes.
    [[nodiscard]] auto begin() const { return iterator_at(entries_.begin(), size()); }

    [[nodiscard]] auto end() const { return iterator_at(entries_.end(), 0); }

    // --- The requirements of `removable` (gc.hpp) and `sliceable` (slice.hpp).

    append_log remove_all(const replica_id& /*here*/) { return trim(0); }

    [[nodiscard]] bool is_removed() const noexcept { return empty(); }

    [[nodiscard]] bool has_garbage() const {
        return chains_.evidence_in(trimmed()).size() < trimmed().size();
    }

    append_log collect(const append_log& stable, const replica_id& /*here*/) {
        append_log delta;
        delta.marks_ = marks_.collect(stable.trimmed(), chains_.evidence_in(trimmed()));
        return delta;
    }

    [[nodiscard]] bool is_large(slice_purpose /*purpose*/) const { return size() > unsliced_entries_max; }

    [[nodiscard]] append_log slice(slice_cursor& cursor) const {
        append_log part;
        part.marks_ = marks_;
        cursor.is_done = true;
        if (cursor.purpose == slice_purpose::collect || empty()) {
            return part;
        }
        // The cursor's key holds the next position, and the last one at the start of the pass.
        using range = std::pair<position, position>;
        const range rest = cursor.key.empty() ? range(position(), entries_.last_key())
                                              : decode<range>(std::as_bytes(std::span(cursor.key)));
        for (auto each = entries_.lower_bound(rest.first);
             each != entries_.end() && each->first <= rest.second; ++each) {
            if (part.size() == cursor.count) {
                const std::vector<std::byte> next = encode(range(each->first, rest.second));
                cursor.key.assign(reinterpret_cast<const char*>(next.data()), next.size());
                cursor.is_done = false;
                break;
            }
            part.put(each->first, chains_.previous(each->first), each->second);
        }
        return part;
    }

    // --- The hooks of diff.hpp.

    /// Finds the index of a new entry by counting the entries that follow it.
    [[nodiscard]] list_diff<Entry> join_and_diff(const append_log& delta) {
        detail::splice_builder<Entry> splices;
        const std::uint64_t until = delta.trimmed().leq(trimmed()) ? 0 : delta.latest_trimmed();
        std::size_t index = 0;
        for (auto each = entries_.begin(); each != entries_.end() && each->first.first <= until;
             ++each, ++index) {
            if (delta.is_trimmed(each->first)) {
                splices.remove(index, each->second);
            }
        }
        std::vector<position> added;
        for (const auto& [where, entry] : delta.entries_) {
            if (!covers(delta, where, entry)) {
                added.push_back(where);
                if (const auto replaced = entries_.find(where); replaced != entries_.end()) {
                    splices.remove(static_cast<std::size_t>(std::distance(entries_.begin(), replaced)),
                                   replaced->second);
                }
            }
        }
        join(delta);
        index = size();
        for (auto each = entries_.end(); !added.empty();) {
            --each;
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
        if (!theirs.marks_.leq(marks_)) {
            marks_.join(theirs.marks_);
            drop_trimmed(theirs.latest_trimmed());
        }
        for (const auto& [where, entry] : theirs.entries_) {
            if (!covers(theirs, where, entry)) {
                put(where, theirs.chains_.previous(where), entry);
            }
        }
    }

    [[nodiscard]] bool leq(const append_log& theirs) const {
        return marks_.leq(theirs.marks_) && std::ranges::all_of(entries_, [&](const auto& each) {
                   return theirs.covers(*this, each.first, each.second);
               });
    }

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.empty() && trimmed().empty(); }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(marks_) + meter(chains_) + entries_.size() * sizeof(*entries_.begin()) +
               meter.elements(entries_);
    }

    friend bool operator==(const append_log& one, const append_log& other) {
        return one.leq(other) && other.leq(one);
    }

    void write(byte_writer& out) const {
        marks_.write(out, size());
        write_entries(out);
    }

    void write_content(byte_writer& out) const {
        out.write_varint(size());
        write_entries(out);
    }

    [[nodiscard]] static append_log read(byte_reader& in) {
        append_log made;
        made.marks_ = detail::log_marks::read(in);
        for (std::size_t left = in.read_count(3, "entries"); left > 0; --left) {
            const std::size_t at = in.position();
            const auto where = read_value<position>(in);
            if (where.first == 0 && made.empty()) {
                made.marks_.read_time(in, where.second);
                continue;
            }
            if (made.is_trimmed(where)) {
                byte_reader::fail_at(at, "entries that are later than the trimmed ones");
            }
            if (!made.empty() && where <= made.entries_.last_key()) {
                byte_reader::fail_at(at, "entries in ascending order, each once");
            }
            const std::uint64_t distance = in.read_varint();
            if (distance == 0 || distance > where.first) {
                byte_reader::fail_at(at, "an entry that is later than its writer's previous one");
            }
            made.put(where, where.first - distance, read_value<value_slot<Entry>>(in));
        }
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    /// A time raises the writer's dot_clock, and must leave room for the dots of other objects.
    static constexpr std::uint64_t time_max = detail::max_counter / 2 + 1;

    using position = detail::log_position;
    using table = detail::shared_chunks<position, value_slot<Entry>>;

    class iterator {
    public:
        using value_type = Entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::bidirectional_iterator_tag;
        using base = typename table::iterator;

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

    [[nodiscard]] detail::checked_iterator<iterator> iterator_at(typename table::iterator at,
                                                                 std::size_t left) const {
        return {iterator(at), iterator(entries_.end()), left, revision_};
    }

    [[nodiscard]] const version_vector& trimmed() const noexcept { return marks_.trimmed(); }

    void write_entries(byte_writer& out) const {
        for (const auto& [where, entry] : entries_) {
            write_value(out, where);
            out.write_varint(where.first - chains_.previous(where));
            write_value(out, entry);
        }
    }

    [[nodiscard]] bool is_trimmed(const position& where) const noexcept {
        return where.first <= trimmed().at(where.second);
    }

    append_log append_slot(const replica_id& here, value_slot<Entry> entry) {
        detail::expect_within_limit(entry);
        const position next{next_time(here), here};
        append_log delta;
        std::uint64_t previous = chains_.latest(here);
        if (previous == 0 && trimmed().at(here) > 0) {
            // Other replicas may have collected this number. Their readers would wait for that entry, and see no gap.
            previous = trimmed().at(here);
            // The mark may belong to a mask (expiring.hpp), though, whose removal this write must not carry out.
            if (!detail::writer_facts::is_masked_now()) {
                delta.marks_.advance(here, previous);
            }
        }
        delta.put(next, previous, entry);
        put(next, previous, std::move(entry));
        return delta;
    }

    void put(const position& where, std::uint64_t previous, value_slot<Entry> entry) {
        revision_.advance();
        try {
            chains_.link(where, previous);
            entries_.assign(where, std::move(entry));
        } catch (...) {
            if (entries_.find(where) == entries_.end()) {
                chains_.unlink(where);
            }
            throw;
        }
    }

    /// Two different entries have the same position only if a replica id was reused. The greater encoding wins then.
    [[nodiscard]] bool covers(const append_log& other, const position& where,
                              const value_slot<Entry>& entry) const {
        const auto found = entries_.find(where);
        if (found == entries_.end()) {
            return is_trimmed(where);
        }
        return std::pair(encode(entry), other.chains_.previous(where)) <=
               std::pair(encode(found->second), chains_.previous(where));
    }

    [[nodiscard]] std::uint64_t latest_trimmed() const noexcept {
        std::uint64_t latest = 0;
        for (const version_vector::entry each : trimmed()) {
            latest = std::max(latest, each.counter);
        }
        return latest;
    }

    [[nodiscard]] std::uint64_t next_time(const replica_id& here) const {
        const std::uint64_t latest = std::max(latest_trimmed(), empty() ? 0 : entries_.last_key().first);
        if (latest >= time_max) {
            throw_error(errc::limit_exceeded, "appending to a log: expected a Lamport time below 2^46");
        }
        // A writer's entries are trimmed from the oldest on, so its latest one is here if any is.
        return dot_clock::take_numbers(here, latest, chains_.latest(here) > 0);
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
        revision_.advance();
        entries_.erase_if([&](const position& where) { return where.first <= until; },
                          [&](const position& where) { return is_trimmed(where); });
        chains_.drop(trimmed());
    }

    detail::log_marks marks_;
    /// Contains no trimmed entry.
    table entries_;
    /// Has the same positions as `entries_`.
    detail::log_chains chains_;
    detail::revision revision_;
};

} // namespace phoenix::crdt
