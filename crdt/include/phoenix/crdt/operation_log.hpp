// Pure operation-based types: a partially ordered log of operations, and a policy that defines their meaning.
//
//   using shelf = pure_set<std::string>;              // operation_log<pure_set_policy<std::string>>
//   shelf mine;
//   auto delta = mine.apply(here, set_operations<std::string>::add{"tea"});
//   theirs.join(delta);
//   theirs.value().contains("tea");
//   mine.compact(seen_by_everyone);                  // drops data that only concurrent operations need
//
// The log stores each operation with a dot and a timestamp. The dot identifies the operation. The timestamp is the set
// of all dots that the writer had seen. A policy (for examples, see the end of this file) is a struct with these members:
//
//   using operation = ...;                            // a std::regular byte_value (bytes.hpp), usually a variant
//   static bool old_is_obsolete(const operation& old, const operation& fresh);
//   static bool new_is_obsolete(const operation& fresh, const operation_log<Policy>& log);
//   static auto eval(const operation_log<Policy>& log);          // returns the value
//   static auto observe(const operation_log<Policy>& log);       // optional, for diffs, if eval() can throw
//   static void check(const operation_log<Policy>& log, const replica_id& here, const operation&);  // optional, throws
//   static bool is_kept(const operation&);            // optional; false for operations that are never in a log,
//                                                     // so that read() refuses them
//   static std::string text(const operation&);        // optional, for explain()
//
// If no operation makes another obsolete and all of them commute, the policy can define `using folded = ...` (a regular
// byte_value) and `static void fold(folded&, const operation&)` in place of the two `*_is_obsolete` functions.
//
// Obsolete operations. A new operation removes each operation in the writer's log for which old_is_obsolete() is true.
// If new_is_obsolete() is true, the new operation only removes others and is not stored itself. Only the writer calls
// these two functions. The delta names the removed dots, so deltas may arrive in any order.
//
// Stability. An operation is causally stable once no concurrent operation can arrive at this replica any more. This
// requires that every replica that may write again has received the operation. In addition, this replica must have
// everything that those replicas wrote before they received it. compact() drops the timestamps of stable operations.
// With a folding policy, compact() instead combines each replica's operations into one `folded` value, up to the first
// missing or unstable operation. Stability is part of the state: compact() changes the digest and the bytes, but never
// the value. A dot's status only advances: unknown, then logged, then stable or folded, then removed. So compacted and
// uncompacted replicas can be joined. If an operation is compacted before it is stable, replicas still converge, but
// happened_before() may wrongly return false.
//
// Causal delivery. If a transport delivers each operation after all that its writer had seen (replication/causal), no
// deltas are needed: the writer calls prepare(), and every replica calls effect(). The transport then provides dots and
// timestamps. Do not mix this with apply() on the same object.
//
// Timestamps are exact sets of dots, because a version vector cannot describe operations that arrived out of order.
//
// apply() takes O(operations in the log); join() takes logarithmic time for each operation that arrives. Each operation
// that is not stable stores a timestamp with at least one interval per replica. Prefer or_set and or_map for large sets
// and maps. Source: C. Baquero, P. S. Almeida, A. Shoker, Pure Operation-Based Replicated Data Types (2017).
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/detail/observed_count.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// Describes a log by its dots. `seen` has all dots. `logged` has the dots of operations with a timestamp, and
/// `settled` has the dots of stable or folded operations. All other seen dots belong to removed operations.
struct operation_log_digest {
    causal_context seen;
    causal_context logged;
    causal_context settled;

    friend bool operator==(const operation_log_digest&, const operation_log_digest&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static operation_log_digest read(byte_reader& in);
};

template <class Policy>
concept folding_policy = requires(typename Policy::folded& sum, const typename Policy::operation& each) {
    requires std::regular<typename Policy::folded> && byte_value<typename Policy::folded>;
    Policy::fold(sum, each);
};

template <class Operation>
struct logged_operation {
    Operation what;
    /// The dots that the writer had seen; std::nullopt if compact() has marked the operation as stable.
    std::optional<causal_context> timestamp;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(what) + meter(timestamp); }

    friend bool operator==(const logged_operation&, const logged_operation&) = default;
};

/// The first `count` operations of one replica, combined into one value.
template <class Value>
struct folded_operations {
    std::uint64_t count = 0;
    Value value{};

    friend bool operator==(const folded_operations&, const folded_operations&) = default;
};

namespace detail {

struct nothing_folded {
    friend bool operator==(const nothing_folded&, const nothing_folded&) = default;
};

template <class Policy>
struct folded_of {
    using type = nothing_folded;
};

template <folding_policy Policy>
struct folded_of<Policy> {
    using type = typename Policy::folded;
};

/// The dots of removed operations: the dots that are in `seen`, but neither in `logged` nor in `settled`.
[[nodiscard]] causal_context gone_from(const operation_log_digest& all);
[[nodiscard]] causal_context read_timestamp(byte_reader& in, const dot& of);
void write_seen_dot(byte_writer& out, const dot& d, const std::vector<replica_id>& replicas);
[[nodiscard]] dot read_seen_dot(byte_reader& in, const std::vector<replica_id>& replicas);
[[nodiscard]] std::vector<replica_id> replicas_of(const causal_context& context);

} // namespace detail

template <class Policy>
class operation_log {
public:
    using editor = detail::state_editor<operation_log>;

    using policy = Policy;
    using operation = typename Policy::operation;
    using digest_type = operation_log_digest;
    using logged = logged_operation<operation>;
    using folded = folded_operations<typename detail::folded_of<Policy>::type>;

    static constexpr bool folds = folding_policy<Policy>;

    /// Applies an operation as replica `here` and returns the change as a delta. Changes nothing if the policy's
    /// check() throws, or if `here` has already written 2^47 - 1 operations (errc::limit_exceeded).
    operation_log apply(const replica_id& here, const operation& what);

    /// Checks an operation that replica `here` is about to publish, and returns the argument `is_kept` for effect().
    /// Propagates the exceptions of the policy's check().
    [[nodiscard]] bool prepare(const replica_id& here, const operation& what) const;

    /// Applies the operation `id`, whose writer had seen the dots in `past`. Dots are numbered across all objects of
    /// the transport. Does nothing if the log has seen `id`. Precondition: the log has seen all operations in `past`
    /// that concern this object.
    void effect(const dot& id, const causal_context& past, const operation& what, bool is_kept);

    void compact(const operation_log& stable) { compact(stable.seen_); }

    void compact(const causal_context& stable);

    /// Writes the compacted log, without the dots of removed operations. See write_content() in lattice.hpp.
    void write_content(byte_writer& out) const {
        operation_log kept = *this;
        kept.compact(seen_);
        const digest_type standing = kept.digest();
        kept.seen_ = standing.settled;
        kept.seen_.join(standing.logged);
        kept.write(out);
    }

    [[nodiscard]] auto value() const { return Policy::eval(*this); }

    /// The operations in the log, by dot. Valid until the log changes.
    [[nodiscard]] const std::map<dot, logged>& operations() const noexcept { return entries_; }

    [[nodiscard]] const std::map<replica_id, folded>& folded_prefixes() const noexcept { return folded_; }

    /// True if the writer of `later` had seen `earlier`. Always false if `later` is stable or no longer in the log.
    [[nodiscard]] bool happened_before(const dot& earlier, const dot& later) const {
        const auto found = entries_.find(later);
        return found != entries_.end() && found->second.timestamp &&
               found->second.timestamp->contains(earlier);
    }

    /// See diff.hpp.
    [[nodiscard]] auto observe() const {
        if constexpr (requires { Policy::observe(*this); }) {
            return Policy::observe(*this);
        } else {
            return value();
        }
    }

    void join(const operation_log& theirs) { merge(theirs, nullptr); }

    [[nodiscard]] operation_log delta_and_merge(const operation_log& theirs) {
        operation_log fresh;
        merge(theirs, &fresh);
        return fresh;
    }

    [[nodiscard]] bool leq(const operation_log& theirs) const {
        return delta_since(theirs.digest()).is_bottom();
    }

    [[nodiscard]] bool is_bottom() const noexcept { return seen_.empty(); }

    [[nodiscard]] digest_type digest() const;

    [[nodiscard]] operation_log delta_since(const digest_type& theirs) const;

    [[nodiscard]] std::vector<operation_log> decompose() const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(seen_) + meter(entries_) + meter(folded_);
    }

    friend bool operator==(const operation_log&, const operation_log&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static operation_log read(byte_reader& in);

    /// Like read(), for a log that was built by effect(). Such a log has also seen the dots of other objects.
    [[nodiscard]] static operation_log read_with_gaps(byte_reader& in);

    void explain(explanation& facts) const;

    [[nodiscard]] const causal_context& context() const noexcept { return seen_; }

    // --- The requirements of `removable` (gc.hpp). With a folding policy, every operation counts forever.

    operation_log remove_all(const replica_id& /*here*/)
        requires(!folds)
    {
        operation_log delta;
        for (const auto& each : entries_) {
            delta.seen_.insert(each.first);
        }
        entries_.clear();
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept
        requires(!folds)
    {
        return entries_.empty();
    }

    [[nodiscard]] bool has_garbage() const
        requires(!folds)
    {
        return seen_.has_unused(lowest_by_slot());
    }

    /// Drops the same removed dots as causal::collect().
    void collect(const operation_log& stable, const replica_id& /*here*/)
        requires(!folds)
    {
        if (seen_.drop_unused(stable.seen_, stable.lowest_by_slot(), nullptr)) {
            // The copy has no unused slots.
            seen_ = seen_.without({});
        }
    }

private:
    /// See causal_context::has_unused().
    [[nodiscard]] std::vector<std::uint64_t> lowest_by_slot() const {
        std::vector<std::uint64_t> lowest(seen_.slot_count(), detail::max_counter + 1);
        for (auto each = entries_.rbegin(); each != entries_.rend(); ++each) {
            lowest[seen_.find_slot(each->first.replica)] = each->first.counter;
        }
        return lowest;
    }

    void merge(const operation_log& theirs, operation_log* fresh);
    void keep(const dot& d, logged entry);
    void keep_folded(const replica_id& replica, folded prefix);

    causal_context seen_;
    std::map<dot, logged> entries_;
    std::map<replica_id, folded> folded_;
};

template <class Policy>
void operation_log<Policy>::keep(const dot& d, logged entry) {
    seen_.insert(d);
    entries_.insert_or_assign(d, std::move(entry));
}

template <class Policy>
void operation_log<Policy>::keep_folded(const replica_id& replica, folded prefix) {
    seen_.insert(replica, 1, prefix.count);
    entries_.erase(entries_.lower_bound(dot{replica, 0}), entries_.upper_bound(dot{replica, prefix.count}));
    folded_.insert_or_assign(replica, std::move(prefix));
}

template <class Policy>
operation_log<Policy> operation_log<Policy>::apply(const replica_id& here, const operation& what) {
    const bool kept = prepare(here, what);
    // collect() keeps the highest dot of a writer that has operations here, and a folding log has no collect().
    const auto own = entries_.lower_bound(dot{here, 0});
    const bool is_latest = folds || (own != entries_.end() && own->first.replica == here);
    const dot mine{here, dot_clock::take_numbers(here, seen_.max(here), is_latest)};
    if (mine.counter > detail::max_counter) {
        throw_error(errc::limit_exceeded,
                    "expected at most 2^47 - 1 writes of one incarnation: restart the node");
    }
    // Copy first, because `what` may refer to an operation in this log.
    const logged entry{what, seen_};
    operation_log delta;
    if constexpr (!folds) {
        std::erase_if(entries_, [&](const auto& old) {
            const bool obsolete = Policy::old_is_obsolete(old.second.what, entry.what);
            if (obsolete) {
                delta.seen_.insert(old.first);
            }
            return obsolete;
        });
    }
    seen_.insert(mine);
    delta.seen_.insert(mine);
    if (kept) {
        entries_.emplace(mine, entry);
        delta.entries_.emplace(mine, entry);
    }
    return delta;
}

template <class Policy>
bool operation_log<Policy>::prepare([[maybe_unused]] const replica_id& here,
                                    [[maybe_unused]] const operation& what) const {
    if constexpr (requires { Policy::check(*this, here, what); }) {
        Policy::check(*this, here, what);
    }
    if constexpr (folds) {
        return true;
    } else {
        return !Policy::new_is_obsolete(what, *this);
    }
}

template <class Policy>
void operation_log<Policy>::effect(const dot& id, const causal_context& past, const operation& what,
                                   bool is_kept) {
    if (seen_.contains(id)) {
        return;
    }
    // The writer's earlier operations have either been applied, or concern other objects.
    seen_.insert(id.replica, 1, id.counter);
    if constexpr (!folds) {
        std::erase_if(entries_, [&](const auto& old) {
            return past.contains(old.first) && Policy::old_is_obsolete(old.second.what, what);
        });
    }
    if constexpr (requires { Policy::is_kept(what); }) {
        is_kept = is_kept && Policy::is_kept(what);
    }
    if (is_kept) {
        entries_.emplace(id, logged{what, past});
    }
}

template <class Policy>
void operation_log<Policy>::compact(const causal_context& stable) {
    if constexpr (folds) {
        for (const replica_id& replica : detail::replicas_of(stable)) {
            const auto found = folded_.find(replica);
            folded prefix = found == folded_.end() ? folded() : found->second;
            // Fold up to the first gap. All operations before it are in the log or already folded.
            const std::uint64_t last = std::min(stable.floor(replica), seen_.floor(replica));
            if (last <= prefix.count) {
                continue;
            }
            for (auto each = entries_.lower_bound(dot{replica, prefix.count + 1});
                 each != entries_.end() && each->first.replica == replica && each->first.counter <= last;
                 ++each) {
                Policy::fold(prefix.value, each->second.what);
            }
            prefix.count = last;
            keep_folded(replica, std::move(prefix));
        }
    } else {
        for (auto& [d, entry] : entries_) {
            if (stable.contains(d)) {
                entry.timestamp.reset();
            }
        }
    }
}

template <class Policy>
void operation_log<Policy>::merge(const operation_log& theirs, operation_log* fresh) {
    if (&theirs == this) {
        return;
    }
    // This may throw, so do it before anything changes.
    causal_context seen = seen_;
    seen.join(theirs.seen_);
    const digest_type their = theirs.digest();
    detail::gone_from(their).for_each_interval(
        [&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            const auto from = entries_.lower_bound(dot{replica, first});
            const auto to = entries_.upper_bound(dot{replica, last});
            for (auto each = from; each != to && fresh != nullptr; ++each) {
                fresh->seen_.insert(each->first);
            }
            entries_.erase(from, to);
        });
    if (fresh != nullptr) {
        fresh->seen_.join(detail::gone_from(their).without(seen_));
    }
    for (const auto& [d, entry] : theirs.entries_) {
        const auto mine = entries_.find(d);
        const bool is_new = !seen_.contains(d);
        const bool settles = mine != entries_.end() && mine->second.timestamp && !entry.timestamp;
        if (!is_new && !settles) {
            continue;
        }
        if (fresh != nullptr) {
            fresh->keep(d, entry);
        }
        entries_.insert_or_assign(d, entry);
    }
    for (const auto& [replica, prefix] : theirs.folded_) {
        const auto mine = folded_.find(replica);
        if (mine == folded_.end() || mine->second.count < prefix.count) {
            if (fresh != nullptr) {
                fresh->keep_folded(replica, prefix);
            }
            keep_folded(replica, prefix);
        }
    }
    seen_ = std::move(seen);
}

template <class Policy>
operation_log_digest operation_log<Policy>::digest() const {
    digest_type made;
    made.seen = seen_;
    for (const auto& [d, entry] : entries_) {
        (entry.timestamp ? made.logged : made.settled).insert(d);
    }
    for (const auto& [replica, prefix] : folded_) {
        made.settled.insert(replica, 1, prefix.count);
    }
    return made;
}

template <class Policy>
operation_log<Policy> operation_log<Policy>::delta_since(const digest_type& theirs) const {
    operation_log delta;
    for (const auto& [d, entry] : entries_) {
        if (!theirs.seen.contains(d) || (!entry.timestamp && theirs.logged.contains(d))) {
            delta.keep(d, entry);
        }
    }
    for (const auto& [replica, prefix] : folded_) {
        if (theirs.settled.floor(replica) < prefix.count) {
            delta.keep_folded(replica, prefix);
        }
    }
    const causal_context gone = detail::gone_from(digest());
    delta.seen_.join(gone.without(detail::gone_from(theirs)));
    return delta;
}

template <class Policy>
std::vector<operation_log<Policy>> operation_log<Policy>::decompose() const {
    std::vector<operation_log> parts;
    for (const auto& [d, entry] : entries_) {
        parts.emplace_back().keep(d, entry);
    }
    for (const auto& [replica, prefix] : folded_) {
        parts.emplace_back().keep_folded(replica, prefix);
    }
    detail::gone_from(digest()).for_each_interval(
        [&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            for (std::uint64_t counter = first; counter <= last; ++counter) {
                parts.emplace_back().seen_.insert(dot{replica, counter});
            }
        });
    return parts;
}

template <class Policy>
void operation_log<Policy>::write(byte_writer& out) const {
    seen_.write(out);
    const std::vector<replica_id> replicas = detail::replicas_of(seen_);
    if constexpr (folds) {
        out.write_varint(folded_.size());
        for (const auto& [replica, prefix] : folded_) {
            detail::write_seen_dot(out, {replica, prefix.count}, replicas);
            write_value(out, prefix.value);
        }
    }
    out.write_varint(entries_.size());
    for (const auto& [d, entry] : entries_) {
        detail::write_seen_dot(out, d, replicas);
        write_value(out, entry.what);
        write_value(out, entry.timestamp);
    }
}

template <class Policy>
operation_log<Policy> operation_log<Policy>::read(byte_reader& in) {
    operation_log made = read_with_gaps(in);
    if (folds && !detail::gone_from(made.digest()).empty()) {
        in.fail("an operation for every dot that was seen");
    }
    return made;
}

template <class Policy>
operation_log<Policy> operation_log<Policy>::read_with_gaps(byte_reader& in) {
    operation_log made;
    made.seen_ = causal_context::read(in);
    const std::vector<replica_id> replicas = detail::replicas_of(made.seen_);
    if constexpr (folds) {
        for (std::size_t left = in.read_count(2, "folded prefixes"); left > 0; --left) {
            const std::size_t at = in.position();
            const dot last = detail::read_seen_dot(in, replicas);
            if (made.seen_.floor(last.replica) < last.counter) {
                byte_reader::fail_at(at, "a folded prefix that was seen completely");
            }
            if (!made.folded_.empty() && last.replica <= made.folded_.rbegin()->first) {
                byte_reader::fail_at(at, "replicas in ascending order, each once");
            }
            made.folded_.emplace_hint(
                made.folded_.end(), last.replica,
                folded{last.counter, read_value<typename detail::folded_of<Policy>::type>(in)});
        }
    }
    for (std::size_t left = in.read_count(3, "operations"); left > 0; --left) {
        const std::size_t at = in.position();
        const dot d = detail::read_seen_dot(in, replicas);
        const auto prefix = made.folded_.find(d.replica);
        if (!made.seen_.contains(d) || (prefix != made.folded_.end() && d.counter <= prefix->second.count)) {
            byte_reader::fail_at(at, "a dot that was seen and not folded");
        }
        if (!made.entries_.empty() && d <= made.entries_.rbegin()->first) {
            byte_reader::fail_at(at, "dots in ascending order, each once");
        }
        const std::size_t operation_at = in.position();
        logged entry{read_value<operation>(in), std::nullopt};
        if constexpr (requires { Policy::is_kept(entry.what); }) {
            if (!Policy::is_kept(entry.what)) {
                byte_reader::fail_at(operation_at, "an operation of a kind that is kept in the log");
            }
        }
        const std::size_t timestamp_at = in.position();
        if (read_value<bool>(in)) {
            entry.timestamp = detail::read_timestamp(in, d);
        } else if (folds) {
            byte_reader::fail_at(timestamp_at, "an operation with a timestamp");
        }
        made.entries_.emplace_hint(made.entries_.end(), d, std::move(entry));
    }
    return made;
}

template <class Policy>
void operation_log<Policy>::explain(explanation& facts) const {
    for (const auto& [replica, prefix] : folded_) {
        if constexpr (folds) {
            facts.add(explanation::verdict::stands, value_text(prefix.value), "folded",
                      {{replica, 1}, {replica, prefix.count}});
        }
    }
    for (const auto& [d, entry] : entries_) {
        std::string what;
        if constexpr (requires { Policy::text(entry.what); }) {
            what = Policy::text(entry.what);
        } else {
            what = value_text(entry.what);
        }
        facts.add(explanation::verdict::stands, std::move(what),
                  entry.timestamp ? "operations seen before it: " + std::to_string(entry.timestamp->count())
                                  : "stable",
                  {d});
    }
    const digest_type mine = digest();
    causal_context live = mine.logged;
    live.join(mine.settled);
    facts.add_gone(seen_, live);
}

// --- A pure operation-based set, register and counter. Their policies also serve as examples.
//
//   pure_set<std::string> shelf;
//   shelf.apply(here, set_operations<std::string>::add{"tea"});
//   pure_register<std::string> name;
//   name.apply(here, register_operations<std::string>::set{"Ann"});
//   pure_counter visits;
//   visits.apply(here, counter_operations::increment{3});
//
// Set: additions win over concurrent removals. Register: a write replaces the values that its replica has seen;
// concurrent values stay. Counter: every operation counts; compact() replaces stable operations by
// one sum per writer.

template <class Element>
    requires std::regular<Element> && std::totally_ordered<Element> && byte_value<Element>
struct pure_set_policy {
    using operations = set_operations<Element>;
    using operation =
        std::variant<typename operations::add, typename operations::remove, typename operations::clear>;

    [[nodiscard]] static bool old_is_obsolete(const operation& old, const operation& fresh) {
        const Element& element = std::get<typename operations::add>(old).element;
        return std::visit(
            [&]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::clear>) {
                    return true;
                } else {
                    return detail::key_equal<Element>()(each.element, element);
                }
            },
            fresh);
    }

    [[nodiscard]] static bool new_is_obsolete(const operation& fresh,
                                              const operation_log<pure_set_policy>& /*log*/) {
        return !is_kept(fresh);
    }

    [[nodiscard]] static bool is_kept(const operation& what) {
        return std::holds_alternative<typename operations::add>(what);
    }

    [[nodiscard]] static std::set<Element> eval(const operation_log<pure_set_policy>& log) {
        std::set<Element> elements;
        for (const auto& [d, entry] : log.operations()) {
            const Element& element = std::get<typename operations::add>(entry.what).element;
            detail::comparing<Element>([&] { elements.insert(element); });
        }
        return elements;
    }

    [[nodiscard]] static std::string text(const operation& what) {
        return value_text(std::get<typename operations::add>(what).element);
    }
};

template <class Value>
    requires std::regular<Value> && byte_value<Value>
struct pure_register_policy {
    static constexpr bool keeps_values = true;

    using operations = register_operations<Value>;
    using operation = std::variant<typename operations::set>;

    [[nodiscard]] static bool old_is_obsolete(const operation& /*old*/, const operation& /*fresh*/) {
        return true;
    }

    [[nodiscard]] static bool new_is_obsolete(const operation& /*fresh*/,
                                              const operation_log<pure_register_policy>& /*log*/) {
        return false;
    }

    /// The current values, sorted by the dots of their writes.
    [[nodiscard]] static std::vector<Value> eval(const operation_log<pure_register_policy>& log) {
        std::vector<Value> values;
        for (const auto& [d, entry] : log.operations()) {
            values.push_back(std::get<typename operations::set>(entry.what).value);
        }
        return values;
    }

    [[nodiscard]] static std::string text(const operation& what) {
        return value_text(std::get<typename operations::set>(what).value);
    }
};

struct pure_counter_policy {
    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement>;
    using folded = std::int64_t;
    using log = operation_log<pure_counter_policy>;

    /// Throws errc::counter_overflow if the total of `here` would exceed 64 bits. May also throw errc::negative_amount.
    static void check(const log& state, const replica_id& here, const operation& what);

    static void fold(folded& sum, const operation& what);

    /// The sum over all replicas. If it does not fit, eval() throws errc::counter_overflow.
    [[nodiscard]] static std::int64_t eval(const log& state);
    [[nodiscard]] static detail::observed_count<std::int64_t> observe(const log& state);

    [[nodiscard]] static std::string text(const operation& what);
};

template <class Element>
using pure_set = operation_log<pure_set_policy<Element>>;

template <class Value>
using pure_register = operation_log<pure_register_policy<Value>>;

using pure_counter = operation_log<pure_counter_policy>;

} // namespace phoenix::crdt
