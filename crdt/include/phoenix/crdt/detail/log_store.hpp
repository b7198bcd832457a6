// A dot store (dot_store.hpp) with the reads and the editor of an append_log, for a log that is a value of a map.
//
// A map removes a key by its dots, so each entry has a dot of its own. Entries are ordered by their timestamps, since a
// Lamport time would start anew after a removal. Appending, joining or trimming an entry takes O(log n).
#pragma once

#include <phoenix/crdt/detail/causal_edit.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/detail/splice_builder.hpp>
#include <phoenix/crdt/detail/store_diff.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <set>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::detail {

struct timed_position {
    timestamp time;
    dot by;

    friend auto operator<=>(const timed_position&, const timed_position&) = default;

    void write(byte_writer& out) const {
        time.write(out);
        write_value(out, by);
    }

    [[nodiscard]] static timed_position read(byte_reader& in) {
        return {timestamp::read(in), read_value<dot>(in)};
    }
};

} // namespace phoenix::crdt::detail

template <>
struct std::hash<phoenix::crdt::detail::timed_position> {
    [[nodiscard]] std::size_t operator()(const phoenix::crdt::detail::timed_position& where) const noexcept {
        return std::hash<phoenix::crdt::dot>()(where.by);
    }
};

namespace phoenix::crdt::detail {

template <class Entry>
class log_store
    : public wrapped_store<log_store<Entry>, dot_map<timed_position, dot_fun<value_slot<Entry>>>> {
    using slot = value_slot<Entry>;
    using base = wrapped_store<log_store, dot_map<timed_position, dot_fun<slot>>>;

public:
    class editor;
    class timed_editor;

    struct operations {
        struct append {
            slot entry;
            timestamp time = {};

            friend bool operator==(const append&, const append&) = default;

            void write(byte_writer& out) const {
                write_value(out, entry);
                time.write(out);
            }

            [[nodiscard]] static append read(byte_reader& in) {
                return {read_value<slot>(in), timestamp::read(in)};
            }
        };

        struct trim {
            std::uint64_t kept = 0;

            friend bool operator==(const trim&, const trim&) = default;

            void write(byte_writer& out) const { out.write_varint(kept); }

            [[nodiscard]] static trim read(byte_reader& in) { return {in.read_varint()}; }
        };
    };

    using operation = std::variant<typename operations::append, typename operations::trim>;

    struct unchecked_iterator {
        using value_type = Entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::bidirectional_iterator_tag;

        [[nodiscard]] const Entry& operator*() const { return slot_value<Entry>(log->slot_at(*at)); }

        [[nodiscard]] const Entry* operator->() const { return &**this; }

        unchecked_iterator& operator++() noexcept { return *this = {log, std::next(at)}; }

        unchecked_iterator& operator--() noexcept { return *this = {log, std::prev(at)}; }

        unchecked_iterator operator++(int) noexcept { return {log, at++}; }

        unchecked_iterator operator--(int) noexcept { return {log, at--}; }

        friend bool operator==(const unchecked_iterator&, const unchecked_iterator&) = default;

        const log_store* log = nullptr;
        std::set<timed_position>::const_iterator at = {};
    };

    using iterator = checked_iterator<unchecked_iterator>;

    [[nodiscard]] std::size_t size() const noexcept { return order_.size(); }

    /// Iterates from the oldest entry to the newest. Valid until the map changes.
    [[nodiscard]] iterator begin() const noexcept {
        return {{this, order_.begin()}, {this, order_.end()}, size(), this->inner_.revised()};
    }

    [[nodiscard]] iterator end() const noexcept {
        return {{this, order_.end()}, {this, order_.end()}, 0, this->inner_.revised()};
    }

    void explain(explanation& facts, const causal_context& /*context*/) const {
        for (const timed_position& each : order_) {
            facts.add(explanation::verdict::stands, value_text(slot_at(each)),
                      "appended at " + to_string(each.time), {each.by});
        }
    }

    // --- The hooks of store_diff.hpp.

    using diff_type = list_diff<Entry>;

    /// Finds the index of a removed entry from the front, and that of a new one from the back.
    [[nodiscard]] diff_type start_diff(const log_store& theirs, const diff_scope& scope) const {
        std::vector<timed_position> removed;
        std::vector<timed_position> added;
        this->inner_.for_each_affected(theirs.inner_, scope.join, [&](const timed_position& each) {
            if (!theirs.inner_.contains(each)) {
                if (scope.join == nullptr || scope.join->theirs().contains(each.by)) {
                    removed.push_back(each);
                }
            } else if (scope.join == nullptr ? !this->inner_.contains(each)
                                             : !scope.context.contains(each.by)) {
                added.push_back(each);
            }
        });
        std::sort(removed.begin(), removed.end());
        std::sort(added.begin(), added.end());
        splice_builder<Entry> splices;
        auto next = order_.begin();
        std::size_t earlier = 0;
        for (const timed_position& each : removed) {
            for (; *next < each; ++next) {
                ++earlier;
            }
            splices.remove(earlier, slot_at(each));
        }
        next = order_.end();
        earlier = size();
        for (std::size_t index = added.size(); index-- > 0;) {
            for (; earlier > 0 && added[index] < *std::prev(next); --next) {
                --earlier;
            }
            const auto gone =
                std::lower_bound(removed.begin(), removed.end(), added[index]) - removed.begin();
            splices.insert(earlier - static_cast<std::size_t>(gone) + index, theirs.slot_at(added[index]));
        }
        return std::move(splices).finish();
    }

    void finish_diff(diff_type& /*changes*/, const causal_context& /*context*/) const noexcept {}

    // --- The requirements of a dot store.

    void join(const log_store& theirs, const join_scope& scope, dot_changes& changes) {
        std::vector<timed_position> affected;
        this->inner_.for_each_affected(theirs.inner_, &scope,
                                       [&](const timed_position& each) { affected.push_back(each); });
        try {
            this->inner_.join(theirs.inner_, scope, changes);
            for (const timed_position& each : affected) {
                if (this->inner_.contains(each)) {
                    order_.insert(each);
                } else {
                    order_.erase(each);
                }
            }
        } catch (...) {
            rebuild();
            throw;
        }
    }

    void clear(dot_changes& changes) {
        this->inner_.clear(changes);
        order_.clear();
    }

    [[nodiscard]] log_store restricted(const slot_map& slots, const causal_context& wanted) const {
        log_store part = base::restricted(slots, wanted);
        part.rebuild();
        return part;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(this->inner_) + meter(order_);
    }

    [[nodiscard]] static log_store read(byte_reader& in, const causal_context& context) {
        const std::size_t at = in.position();
        log_store made = base::read(in, context);
        for (const auto& each : made.inner_) {
            if (each.store.size() != 1 || context.expand(each.store.begin()->under) != each.key.by) {
                byte_reader::fail_at(at, "each entry under the dot of its position");
            }
        }
        made.rebuild();
        return made;
    }

private:
    template <class...>
    friend class converter;

    [[nodiscard]] const slot& slot_at(const timed_position& where) const {
        return this->inner_.find(where)->begin()->value;
    }

    void rebuild() {
        order_.clear();
        for (const auto& each : this->inner_) {
            order_.insert(each.key);
        }
    }

    void put(const timed_position& where, compact_dot under, slot entry, dot_changes& changes) {
        const auto ordered = order_.insert(order_.end(), where);
        try {
            this->inner_.update(where, changes, [&](dot_fun<slot>& only) {
                only.insert(under, std::move(entry));
                changes.added.push_back(under);
            });
        } catch (...) {
            order_.erase(ordered);
            throw;
        }
    }

    /// The keys of `inner_`.
    std::set<timed_position> order_;
};

template <class Entry>
class log_store<Entry>::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(log_store& mine, log_store& delta, causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void append(slot entry, timestamp time) {
        expect_within_limit(entry);
        const compact_dot minted = edit_.mint();
        timed_position where{time, edit_.context().expand(minted)};
        // A clock does not follow a peer that is far ahead, but an entry must follow all that its writer has seen.
        if (!mine_.empty() && where < *mine_.order_.rbegin()) {
            where.time = {mine_.order_.rbegin()->time.wall_us + 1, 0};
        }
        mine_.put(where, minted, entry, edit_.mine);
        delta_.put(where, edit_.in_delta(minted), std::move(entry), edit_.delta);
    }

    void trim(std::size_t kept) {
        while (mine_.size() > kept) {
            const timed_position oldest = *mine_.order_.begin();
            mine_.inner_.erase(oldest, edit_.mine, [this](compact_dot each) { edit_.supersede(each); });
            mine_.order_.erase(oldest);
            delta_.inner_.erase(oldest, edit_.delta);
            delta_.order_.erase(oldest);
        }
    }

    void clear() {
        edit_.clear(mine_.inner_, delta_.inner_);
        mine_.order_.clear();
        delta_.order_.clear();
    }

    void apply(const operation& what) {
        if (const auto* const found = std::get_if<typename operations::append>(&what)) {
            append(found->entry, found->time);
        } else {
            trim(std::get<typename operations::trim>(what).kept);
        }
    }

private:
    log_store& mine_;
    log_store& delta_;
    causal_edit& edit_;
};

template <class Entry>
class log_store<Entry>::timed_editor {
public:
    timed_editor(editor edited, timestamp time) noexcept : editor_(edited), time_(time) {}

    void append(Entry entry) { editor_.append(std::move(entry), time_); }

    /// Removes the oldest entries, so that at most `kept` are left.
    void trim(std::size_t kept) { editor_.trim(kept); }

private:
    editor editor_;
    timestamp time_;
};

} // namespace phoenix::crdt::detail
