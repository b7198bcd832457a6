// Makes any lattice removable, expiring and a value of a map.
//
//   auto best = node.open<resettable<top_ten>>("best");
//   best.update([](auto scores) { scores.join(top_ten::of("ann", 70)); });
//   best->value();                            // a const top_ten&
//   best.expire_after(std::chrono::hours(24));
//   node.open<map<std::string, resettable<top_ten>>>("best by game");
//
// The state keeps each write under a dot, and readers see the join of these writes.
//
// - A removal drops the writes that its replica has seen. Concurrent writes survive, and bring back only their own
//   deltas. So a delta with a running total brings back the whole total: count with a counter instead.
// - A write that adds nothing to the value is neither kept nor sent, so it does not survive a concurrent removal.
// - A replica may drop a write that its own later ones cover. A removal that has seen only those then removes it, too.
//
// Writers drop covered writes in passes, which take a constant time for each written byte on average. Each write
// advances the pass by a few calls of leq(). The start and the end of a pass, a join that removes writes, and the
// search for a wrong join take time in proportion to the state. So this type suits summaries of a bounded size; use a
// set or a map for large collections. Source: the dot functions of P. S. Almeida, A. Shoker, C. Baquero, Delta State
// Replicated Data Types (2018), section 7.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/detail/dot_set.hpp>
#include <phoenix/crdt/detail/join_audit.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

namespace detail {

template <class T>
concept has_value_diff = std::same_as<diff<T>, value_diff<decltype(diff<T>::before)>>;

template <class T>
concept counts_in_totals = std::same_as<typename T::operations, counter_operations>;

/// A class of its own, since a failed assertion in the store would cause further errors.
template <class Lattice>
struct check_resettable {
    // After a removal, such a type would use its numbers again, and older deltas would cancel the new writes.
    static constexpr bool has_own_removal = collectable<Lattice> || has_extensible_fields<Lattice>;
    static_assert(!has_own_removal,
                  "resettable expects a lattice without removals of its own: use crdt::expiring for a "
                  "deadline, crdt::or_map for a map, and crdt::composite instead of a record");

    static constexpr bool has_totals = counts_in_totals<Lattice> || keeps_rights<Lattice>;
    static_assert(has_own_removal || !has_totals,
                  "a concurrent write would bring back the removed total of this counter: use counter");
};

template <class Lattice>
concept checked_lattice = sizeof(check_resettable<Lattice>) > 0;

/// Runs the check before the requirements of `causal` do, which keeps the compiler's backtrace short.
template <checked_lattice Lattice>
using checked = Lattice;

} // namespace detail

/// A resettable for use inside an or_map or a composite.
template <delta_crdt Lattice>
class resettable_store
    : public detail::wrapped_store<resettable_store<Lattice>, detail::dot_map<std::string, detail::dot_set>> {
    static_assert(detail::checked_lattice<Lattice>);

    /// Each key is an encoded write: its rank, and then its delta.
    using table = detail::dot_map<std::string, detail::dot_set>;
    using base = detail::wrapped_store<resettable_store, table>;

public:
    class editor;
    class timed_editor;

    struct operations {
        struct join {
            Lattice state;
            timestamp time = {};

            friend bool operator==(const join&, const join&) = default;

            void write(byte_writer& out) const {
                write_value(out, state);
                time.write(out);
            }

            [[nodiscard]] static join read(byte_reader& in) {
                return {read_value<Lattice>(in), timestamp::read(in)};
            }
        };

        using clear = typename register_operations<Lattice>::clear;
    };

    using operation = std::variant<typename operations::join, typename operations::clear>;

    /// Returns the join of all writes that were not removed. Valid until the state changes.
    [[nodiscard]] const Lattice& value() const noexcept { return value_; }

    void explain(explanation& facts, const causal_context& context) const {
        if constexpr (explainable<Lattice>) {
            value_.explain(facts);
        }
        for (const auto& [order, write] : latest_first()) {
            std::vector<dot> by;
            write->store.for_each_dot([&](detail::compact_dot each) { by.push_back(context.expand(each)); });
            facts.add(explanation::verdict::stands, value_text(delta_of(write->key)),
                      "joined at " + to_string(std::get<timestamp>(order)), std::move(by));
        }
    }

    // --- The hooks of detail/store_diff.hpp. The diff is that of the lattice.

    [[nodiscard]] auto observe(const causal_context& /*context*/) const
        requires detail::has_value_diff<Lattice>
    {
        if constexpr (detail::makes_diffs<Lattice>) {
            return diff_between(Lattice(), value_).after;
        } else {
            return detail::observe(value_);
        }
    }

    [[nodiscard]] diff<Lattice> start_diff(const resettable_store& theirs,
                                           const detail::diff_scope& scope) const {
        if (scope.join == nullptr) {
            return diff_between(value_, theirs.value_);
        }
        if (!scope.join->overlap()) {
            Lattice raised = value_;
            return crdt::join_and_diff(raised, theirs.value_);
        }
        resettable_store after = *this;
        detail::dot_changes ignored;
        after.join(theirs, *scope.join, ignored);
        return diff_between(value_, after.value_);
    }

    void finish_diff(diff<Lattice>& /*changes*/, const causal_context& /*context*/) const noexcept {}

    // --- The requirements of a dot store (detail/dot_store.hpp).

    void join(const resettable_store& theirs, const detail::join_scope& scope, detail::dot_changes& changes) {
        const detail::dot_changes::mark before = changes.now();
        try {
            this->inner_.join(theirs.inner_, scope, changes);
            if (changes.removed.size() != before.removed || changes.detached.get() != before.detached) {
                return rebuild();
            }
            for (const auto& each : theirs.inner_) {
                each.store.for_each_dot([&](detail::compact_dot d) {
                    if (!scope.we_saw(scope.to_mine(d))) {
                        include(each.key);
                    }
                });
            }
        } catch (...) {
            rebuild();
            throw;
        }
    }

    void clear(detail::dot_changes& changes) {
        this->inner_.clear(changes);
        rebuild();
    }

    [[nodiscard]] resettable_store restricted(const detail::slot_map& slots,
                                              const causal_context& wanted) const {
        resettable_store part = base::restricted(slots, wanted);
        part.rebuild();
        // A large map is hashed in slices. Exactly one of them has the first write.
        if (detail::join_audit::current != nullptr && !part.empty() &&
            part.inner_.contains(this->inner_.begin()->key)) {
            audit();
        }
        return part;
    }

    void write(byte_writer& out, const detail::slot_ranks& ranks) const {
        base::write(out, ranks);
        if (detail::join_audit::current != nullptr) {
            audit();
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(this->inner_) + meter(value_) + meter(pass_);
    }

    [[nodiscard]] static resettable_store read(byte_reader& in, const causal_context& context) {
        resettable_store made = base::read(in, context);
        made.rebuild();
        // A large store encodes its objects between any two writes, so a pass that takes several would never end.
        made.interrupted_passes_ = interrupted_passes_max;
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    /// The time of a write, its node, and the counter of the writer's previous dot.
    ///
    /// Only writes of higher ranks may cover a write. Without one order for all replicas, two of them could each drop
    /// one of two equal writes. The order follows the clock, since a count would start anew after a removal. A replica
    /// that still lacks the removal could then drop a later write in favour of a removed one.
    using rank = std::tuple<timestamp, std::uint64_t, std::uint64_t>;

    /// A search for covered writes, from the latest to the earliest. It is spread over several writes, since the
    /// leq() of a user's type may take time in proportion to the whole value.
    struct pass {
        replica_id writer;
        /// The latest write is last.
        std::vector<std::string> unexamined = {};
        /// The join of the writer's own writes among those that were examined.
        Lattice later{};
        std::vector<std::string> covered = {};
        std::size_t covered_bytes = 0;
        /// The size of all keys at the start.
        std::size_t bytes = 0;

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
            return meter(unexamined) + meter(later) + meter(covered);
        }
    };

    [[nodiscard]] static std::string key_of(const rank& order, const Lattice& delta) {
        byte_writer out;
        write_value(out, order);
        write_value(out, delta);
        return {reinterpret_cast<const char*>(out.bytes().data()), out.size()};
    }

    [[nodiscard]] static rank rank_of(std::string_view key) {
        byte_reader in(std::as_bytes(std::span(key)));
        return read_value<rank>(in);
    }

    [[nodiscard]] static Lattice delta_of(std::string_view key) {
        byte_reader in(std::as_bytes(std::span(key)));
        static_cast<void>(read_value<rank>(in));
        Lattice delta = read_value<Lattice>(in);
        in.expect_end();
        return delta;
    }

    [[nodiscard]] std::vector<std::pair<rank, const table::entry*>> latest_first() const {
        std::vector<std::pair<rank, const table::entry*>> all;
        for (const auto& each : this->inner_) {
            all.emplace_back(rank_of(each.key), &each);
        }
        std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) {
            return a.first != b.first ? a.first > b.first : a.second->key > b.second->key;
        });
        return all;
    }

    void include(std::string_view key) {
        value_.join(delta_of(key));
        bytes_ += key.size();
    }

    /// Joins the writes in an order that is the same at all replicas, so that even a wrong join has one result.
    [[nodiscard]] Lattice join_writes() const {
        std::vector<std::string_view> keys;
        for (const auto& each : this->inner_) {
            keys.emplace_back(each.key);
        }
        std::sort(keys.begin(), keys.end());
        // A join may take time in proportion to its target, so the large value gets the writes in groups.
        constexpr std::size_t group_size = 64;
        Lattice all{};
        for (std::size_t first = 0; first < keys.size(); first += group_size) {
            Lattice group{};
            for (std::size_t index = first; index < std::min(first + group_size, keys.size()); ++index) {
                group.join(delta_of(keys[index]));
            }
            if (first == 0) {
                all = std::move(group);
            } else {
                all.join(group);
            }
        }
        return all;
    }

    void rebuild() {
        // The writes in `pass::later` may be gone, and then cover nothing.
        interrupted_passes_ += pass_.size();
        pass_ = std::vector<pass>();
        value_ = join_writes();
        bytes_ = 0;
        for (const auto& each : this->inner_) {
            bytes_ += each.key.size();
        }
        bytes_after_pass_ = std::min(bytes_after_pass_, bytes_);
    }

    [[gnu::cold]] void audit() const {
        detail::join_audit& found = *detail::join_audit::current;
        found.writes += this->inner_.size();
        try {
            found.has_failed = found.has_failed || !(join_writes() == value_);
        } catch (const decode_error&) {
            // The memory is damaged, which the comparison of the writes reveals.
            return;
        }
    }

    // These are neither compared nor encoded.
    /// The join of the writes, and the size of their keys.
    Lattice value_{};
    std::size_t bytes_ = 0;
    std::size_t bytes_after_pass_ = 0;
    /// Has at most one element. Unlike an optional, it takes little room while no pass is under way.
    std::vector<pass> pass_;
    /// Since the last pass that has ended. Each one, up to the maximum, doubles the steps of the next pass.
    std::size_t interrupted_passes_ = 0;
    static constexpr std::size_t interrupted_passes_max = 12;
};

template <delta_crdt Lattice>
struct detail::diff_of_store<resettable_store<Lattice>> : std::type_identity<diff<Lattice>> {};

/// The methods are those of the timed_editor. Each `time` must come from a hybrid_clock, or from node::stamp().
template <delta_crdt Lattice>
class resettable_store<Lattice>::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(resettable_store& mine, resettable_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void join(const Lattice& state, timestamp time) {
        try {
            if (const Lattice added = raise(mine_.value_, state); !crdt::is_bottom(added)) {
                put(added, time);
                if (!mine_.pass_.empty() || mine_.bytes_ >= 2 * mine_.bytes_after_pass_) {
                    advance_pass();
                }
            }
        } catch (...) {
            mine_.rebuild();
            delta_.rebuild();
            throw;
        }
    }

    template <class Change>
    void update(Change&& change, timestamp time) {
        const replica_id here = edit_.context().replica(edit_.here());
        Lattice copy = mine_.value_;
        if constexpr (std::invocable<Change, Lattice&, const replica_id&>) {
            join(std::forward<Change>(change)(copy, here), time);
        } else {
            Lattice delta{};
            crdt::edit(copy, here, delta, std::forward<Change>(change));
            join(delta, time);
        }
    }

    void clear() {
        edit_.clear(mine_.inner_, delta_.inner_);
        mine_.rebuild();
        delta_.rebuild();
    }

    void apply(const operation& what) {
        if (const auto* const found = std::get_if<typename operations::join>(&what)) {
            join(found->state, found->time);
        } else {
            clear();
        }
    }

private:
    /// Like delta_and_merge(), but for any lattice, the result is bottom if `state` adds nothing. Such writes must not
    /// be kept: in a falling series of values, no later write would ever cover them.
    [[nodiscard]] static Lattice raise(Lattice& value, const Lattice& state) {
        if (!delta_reporting_crdt<Lattice> && state.leq(value)) {
            return Lattice();
        }
        return crdt::delta_and_merge(value, state);
    }

    void put(const Lattice& added, timestamp time) {
        const causal_context& context = edit_.context();
        const std::string key =
            key_of({time, context.replica(edit_.here()).node, context.known(edit_.here()).max()}, added);
        detail::expect_within_limit(key);
        const detail::compact_dot minted = edit_.mint();
        mine_.inner_.put(key, minted, edit_.mine,
                         [this](detail::compact_dot each) { edit_.supersede(each); });
        mine_.bytes_ += key.size();
        delta_.inner_.put(key, edit_.in_delta(minted), edit_.delta, [](detail::compact_dot) {});
        delta_.value_.join(added);
        delta_.bytes_ += key.size();
    }

    /// Only this replica's writes count as covering, since each receiver of the delta has them. If it lacked a covering
    /// write, its value would fall. Nor can the delta repeat such a write: a receiver that has removed and forgotten it
    /// would then get it back.
    void advance_pass() {
        const replica_id here = edit_.context().replica(edit_.here());
        if (mine_.pass_.empty() || mine_.pass_.front().writer != here) {
            mine_.pass_.assign(1, pass{.writer = here, .bytes = mine_.bytes_});
            const auto writes = mine_.latest_first();
            for (auto each = writes.rbegin(); each != writes.rend(); ++each) {
                mine_.pass_.front().unexamined.push_back(each->second->key);
            }
        }
        pass& current = mine_.pass_.front();
        // A comparison may cost as much as the whole state. A small state can thus afford more of them.
        constexpr std::size_t bytes_compared = 512UL * 1024;
        std::size_t steps = std::max<std::size_t>(bytes_compared / mine_.bytes_, 16);
        // Without this, the removals of other replicas could keep a slow writer from ever ending a pass.
        steps <<= std::min(mine_.interrupted_passes_, interrupted_passes_max);
        for (; steps > 0 && !current.unexamined.empty(); --steps, current.unexamined.pop_back()) {
            const std::string& key = current.unexamined.back();
            bool is_own = false;
            mine_.inner_.find(key)->for_each_dot(
                [&](detail::compact_dot each) { is_own = each.slot() == edit_.here(); });
            const Lattice written = delta_of(key);
            if (is_own ? crdt::is_bottom(raise(current.later, written)) : written.leq(current.later)) {
                current.covered.push_back(key);
                current.covered_bytes += key.size();
            }
        }
        if (current.unexamined.empty()) {
            drop_covered(std::exchange(mine_.pass_, std::vector<pass>()).front());
        }
    }

    void drop_covered(const pass& ended) {
        mine_.interrupted_passes_ = 0;
        mine_.bytes_after_pass_ = ended.bytes;
        // Each receiver rebuilds its value. A few bytes are not worth that.
        if (3 * ended.covered_bytes < ended.bytes) {
            return;
        }
        for (const std::string& key : ended.covered) {
            mine_.inner_.erase(key, edit_.mine, [this](detail::compact_dot each) { edit_.supersede(each); });
            delta_.inner_.erase(key, edit_.delta);
        }
        mine_.bytes_ -= ended.covered_bytes;
        mine_.bytes_after_pass_ -= ended.covered_bytes;
        delta_.rebuild();
    }

    resettable_store& mine_;
    resettable_store& delta_;
    detail::causal_edit& edit_;
};

/// The editor that a node passes to the function of an update.
template <delta_crdt Lattice>
class resettable_store<Lattice>::timed_editor {
public:
    timed_editor(editor edited, timestamp time) noexcept : editor_(edited), time_(time) {}

    /// Joins `state` into the value. If the lattice has delta_and_merge(), only the new part is kept.
    void join(const Lattice& state) { editor_.join(state, time_); }

    /// Runs a mutator of the lattice on a copy of the value, and joins its delta. Calls change(state, writer), which
    /// returns the delta, or change(editor) if the lattice has an editor. A removal lowers the value, so a mutator must
    /// not derive identifiers for its writes from it.
    template <class Change>
    void update(Change&& change) {
        editor_.update(std::forward<Change>(change), time_);
    }

    /// Removes all writes that this replica has seen.
    void clear() { editor_.clear(); }

private:
    editor editor_;
    timestamp time_;
};

template <delta_crdt Lattice>
class resettable : public causal<resettable<Lattice>, resettable_store<detail::checked<Lattice>>> {
public:
    static constexpr bool is_expiring = true;

    using nested_store = resettable_store<Lattice>;
    using operations = typename nested_store::operations;
    using timed_editor = typename nested_store::timed_editor;

    /// Returns the join of all writes that were not removed. Valid until the state changes.
    [[nodiscard]] const Lattice& value() const noexcept { return this->store().value(); }
};

} // namespace phoenix::crdt
