// The state that a Raft group agrees on: implement this interface.
//
//   class ledger final : public raft::state_machine {
//       std::vector<std::byte> apply(const raft::command& next) override { ... }     // the same on every node
//       void snapshot(crdt::byte_writer& out) const override { ... }
//       void restore(crdt::byte_reader& in) override { ... }
//   };
//
// apply() must depend on nothing but the commands so far. It must not read clocks or random numbers, or anything else
// that differs between nodes. command::time may be used instead of a clock. All functions are called on the loop's
// thread.
//
// snapshot() writes all of its output in one call. If the state is larger than a megabyte or so, keep the bulk of it in
// a snapshot_map, and override stream_parts() and restore_part(). The state is then saved, sent and restored in small
// parts, and is never held twice in memory.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/shape.hpp>

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <ostream>
#include <ranges>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

// The identifiers of Raft: terms, log indexes and member ids.

/// A term: a period with at most one leader. Terms are numbered from 1; 0 means "before the first election".
struct term {
    constexpr term() noexcept = default;

    constexpr explicit term(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr term next() const noexcept { return term(value + 1); }

    friend constexpr auto operator<=>(const term&, const term&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, term shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// The position of an entry in the log of a group. The first entry has index 1.
struct log_index {
    constexpr log_index() noexcept = default;

    constexpr explicit log_index(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr log_index next() const noexcept { return log_index(value + 1); }

    /// Precondition: this is not index 0.
    [[nodiscard]] constexpr log_index previous() const noexcept { return log_index(value - 1); }

    friend constexpr auto operator<=>(const log_index&, const log_index&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, log_index shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// A member of a group: a node with the data directory that it uses. A node whose directory was emptied or copied has a
/// new disk id, and is therefore a new member. If it kept its old identity, it could vote twice in the same term.
struct member_id {
    constexpr member_id() noexcept = default;

    constexpr member_id(node_id its_node, std::uint64_t its_disk) noexcept : node(its_node), disk(its_disk) {}

    /// False for the default value, which stands for "nobody".
    constexpr explicit operator bool() const noexcept { return node != 0; }

    friend constexpr auto operator<=>(const member_id&, const member_id&) noexcept = default;

    node_id node = 0;
    std::uint64_t disk = 0;
};

// A point-in-time view of a state. The view is written part by part, and the state can keep changing meanwhile.

/// A good size for one part, in bytes. Other work on the loop waits while a part is written or restored.
inline constexpr std::size_t snapshot_part_bytes = 60UL * 1024;

class snapshot_parts {
public:
    snapshot_parts() = default;
    snapshot_parts(const snapshot_parts&) = delete;
    snapshot_parts& operator=(const snapshot_parts&) = delete;
    virtual ~snapshot_parts() = default;

    /// Writes the next part to `out`, which is empty. Writes nothing after the last part. Equal states must produce
    /// identical sequences of parts.
    virtual void write_next(crdt::byte_writer& out) = 0;

    /// Describes the values in the parts (detail/shape.hpp), or is empty. A release with an incompatible shape is
    /// refused. Members with different shapes do not compare their states.
    [[nodiscard]] virtual std::string shape() const { return {}; }
};

// An ordered map for large state machines. Commands can keep changing the map while a snapshot is written in parts.
//
//   snapshot_map<std::string, std::int64_t> stock_;
//   std::vector<std::byte> apply(const command& next) override { stock_.edit(name) += amount; ... }
//   std::unique_ptr<snapshot_parts> stream_parts() override { return stock_.stream_parts(); }
//   void restore(crdt::byte_reader&) override { stock_.clear(); }
//   void restore_part(crdt::byte_reader& in) override { stock_.restore_part(in); }
//
// A snapshot walks through the keys in order. If a command changes a value that the snapshot has not reached yet, the
// old value is copied first. A snapshot therefore needs memory only for the values that change while it runs.

/// crdt::write_value() and crdt::read_value() must support both types. Keys can be looked up by any type that is
/// comparable with `Key`, such as std::string_view.
template <class Key, class Value>
class snapshot_map {
    static_assert(crdt::detail::expect_portable_order<Key>());

    using entries = std::map<Key, Value, std::less<>>;

public:
    snapshot_map() = default;
    snapshot_map(const snapshot_map&) = delete;
    snapshot_map& operator=(const snapshot_map&) = delete;

    ~snapshot_map() { PHOENIX_ASSERT(cursors_.empty(), "a map outlives its snapshots", cursors_.size()); }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] typename entries::const_iterator begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] typename entries::const_iterator end() const noexcept { return entries_.end(); }

    template <class Like>
    [[nodiscard]] typename entries::const_iterator lower_bound(const Like& key) const {
        return entries_.lower_bound(key);
    }

    /// Returns null if the key is missing.
    template <class Like>
    [[nodiscard]] const Value* find(const Like& key) const {
        const auto found = entries_.find(key);
        return found != entries_.end() ? &found->second : nullptr;
    }

    /// Returns a mutable reference to a value. Inserts a default value if the key is missing. Use the reference only
    /// within the current command.
    template <class Like>
    Value& edit(const Like& key) {
        auto index = entries_.lower_bound(key);
        const bool is_new = index == entries_.end() || key < index->first;
        if (is_new) {
            index = entries_.emplace_hint(index, Key(key), Value());
        }
        preserve(index->first, is_new ? nullptr : &index->second);
        return index->second;
    }

    /// Returns false if the key was missing.
    template <class Like>
    bool erase(const Like& key) {
        const auto found = entries_.find(key);
        if (found == entries_.end()) {
            return false;
        }
        preserve(found->first, &found->second);
        entries_.erase(found);
        return true;
    }

    void clear() {
        if (!cursors_.empty()) {
            for (const auto& [key, value] : entries_) {
                preserve(key, &value);
            }
        }
        entries_.clear();
    }

    /// Returns a snapshot of the current contents. The map must outlive the result.
    [[nodiscard]] std::unique_ptr<snapshot_parts> stream_parts() { return std::make_unique<cursor>(*this); }

    /// Adds the entries of the next part, and returns them, so that indexes can be rebuilt. Throws crdt::decode_error.
    std::ranges::subrange<typename entries::const_iterator> restore_part(crdt::byte_reader& in) {
        const auto last_before = entries_.empty() ? end() : std::prev(end());
        while (in.remaining() > 0) {
            Key key = crdt::read_value<Key>(in);
            entries_.emplace_hint(entries_.end(), std::move(key), crdt::read_value<Value>(in));
        }
        return {last_before == end() ? begin() : std::next(last_before), end()};
    }

private:
    class cursor final : public snapshot_parts {
    public:
        explicit cursor(snapshot_map& of) : map_(of) { map_.cursors_.push_back(this); }

        ~cursor() override { std::erase(map_.cursors_, this); }

        /// `value` is null if the key did not exist.
        void preserve(const Key& key, const Value* value) {
            if ((!passed_ || *passed_ < key) && !before_.contains(key)) {
                before_.emplace(key, value != nullptr ? std::optional(*value) : std::nullopt);
            }
        }

        [[nodiscard]] std::string shape() const override {
            if constexpr (requires { typename Value::wrapped_type; }) {
                return replication::detail::shape_of<typename Value::wrapped_type>(true);
            } else {
                return replication::detail::shape_of<Value>(true);
            }
        }

        void write_next(crdt::byte_writer& out) override {
            const auto end = map_.entries_.end();
            auto present = passed_ ? map_.entries_.upper_bound(*passed_) : map_.entries_.begin();
            while (out.size() < snapshot_part_bytes && (present != end || !before_.empty())) {
                if (before_.empty() || (present != end && present->first < before_.begin()->first)) {
                    write(out, present->first, &present->second);
                    ++present;
                    continue;
                }
                const auto old = before_.extract(before_.begin());
                write(out, old.key(), old.mapped() ? &*old.mapped() : nullptr);
                if (present != end && !(old.key() < present->first)) {
                    ++present;
                }
            }
        }

    private:
        void write(crdt::byte_writer& out, const Key& key, const Value* value) {
            passed_ = key;
            if (value != nullptr) {
                crdt::write_value(out, key);
                crdt::write_value(out, *value);
            }
        }

        snapshot_map& map_;
        /// The last key that was written or skipped.
        std::optional<Key> passed_;
        /// The original values of the changed keys after `passed_`; nullopt for keys that did not exist.
        std::map<Key, std::optional<Value>> before_;
    };

    void preserve(const Key& key, const Value* value) {
        for (cursor* const each : cursors_) {
            each->preserve(key, value);
        }
    }

    entries entries_;
    std::vector<cursor*> cursors_;
};

// Keys in the order of their deadlines on a Raft group's time (command::time), as a part of a state machine.
//
//   ends_.reschedule(id, old_end, next.time + 5s);              // in apply(next)
//   while (const auto id = ends_.pop(now)) { ... }              // in pass_time(now)

/// A point in the group's time; nullopt for never.
using log_deadline = std::optional<std::chrono::microseconds>;

template <class Key>
class deadline_queue {
public:
    /// Adds, moves or removes a key. `from` must be its present deadline.
    template <class Like>
    void reschedule(const Like& key, log_deadline from, log_deadline to) {
        if (from) {
            keys_.erase({*from, Key(key)});
        }
        if (to) {
            keys_.emplace(*to, key);
        }
    }

    /// Removes and returns the first key whose deadline is at most `now`. All members get the keys in the same order.
    [[nodiscard]] std::optional<Key> pop(std::chrono::microseconds now) {
        if (keys_.empty() || keys_.begin()->first > now) {
            return std::nullopt;
        }
        return std::move(keys_.extract(keys_.begin()).value().second);
    }

    [[nodiscard]] log_deadline next() const noexcept {
        return keys_.empty() ? log_deadline() : keys_.begin()->first;
    }

    [[nodiscard]] std::size_t size() const noexcept { return keys_.size(); }

private:
    std::set<std::pair<std::chrono::microseconds, Key>> keys_;
};

struct command {
    /// The command's position in the log. It increases with each command, so it can serve as a fencing number.
    log_index index;
    /// The group's time, which advances only while the group has a leader. It never decreases (raft::entry::time).
    std::chrono::microseconds time;
    /// Valid until apply() returns.
    std::span<const std::byte> data;
};

/// The versions of its snapshots that a state machine reads and writes: one, or two successive ones, from 1 on.
struct version_range {
    std::uint32_t oldest = 1;
    std::uint32_t latest = 1;
};

/// The leader's view of the state after all commands in its log, including those that are not applied yet. The state
/// machine applies these commands while the draft exists, so a draft keeps its own copy of everything that it changes.
class draft {
public:
    virtual ~draft() = default;

    /// Runs a command on the draft, and need not be deterministic. Called for each command that apply() will get, with
    /// the same time and in the same order. Returns the commands that replace it in the log; none to leave it as it is.
    ///
    /// Several commands take the indexes from `next.index` on. All but the last are a preamble, such as the parts of
    /// a large command: their results are dropped, no watch returns them, and the leader may fail after any of them.
    /// If this throws, or a command is invalid or too large, the draft ends and `next` enters the log as it is.
    [[nodiscard]] virtual std::vector<std::vector<std::byte>> prepare(const command& next) = 0;

    /// Returns false if the draft may differ from the state that apply() will produce. The draft then ends.
    [[nodiscard]] virtual bool is_exact() const noexcept { return true; }
};

class state_machine {
public:
    state_machine() = default;
    state_machine(const state_machine&) = delete;
    state_machine& operator=(const state_machine&) = delete;
    virtual ~state_machine() = default;

    /// Applies a committed command, and returns its result for the caller of propose(). If this throws, the node
    /// applies no further commands of the group, so report an invalid command in the result instead. Changes made
    /// before the exception remain in the state that backups and group::recover() use.
    [[nodiscard]] virtual std::vector<std::byte> apply(const command& next) = 0;

    /// Throws a std::exception if `data` is not a well-formed command. The proposal is then rejected, and never enters
    /// the log. The proposer, the leader and the followers call this, so the verdict must not depend on the state. A
    /// command that a majority has accepted reaches apply() even if this node would have refused it.
    virtual void validate(std::span<const std::byte> /*data*/) const {}

    /// Writes the state, except for the data of stream_parts(). Equal states must write equal bytes.
    virtual void snapshot(crdt::byte_writer& out) const = 0;

    /// Replaces the whole state with one written by snapshot(). Calls of restore_part() follow.
    virtual void restore(crdt::byte_reader& in) = 0;

    // --- For states with leases or other deadlines.

    /// Advances the state to the group's time. Called before each command, and when next_deadline() has passed.
    virtual void pass_time(std::chrono::microseconds /*now*/) {}

    /// Returns the earliest time at which something in the state expires. While there is a deadline, the leader commits
    /// an entry with the current time at least once per second, so that a new leader resumes at nearly the same time.
    [[nodiscard]] virtual std::optional<std::chrono::microseconds> next_deadline() const {
        return std::nullopt;
    }

    // --- For commands that only the leader evaluates, such as scripts (docs/guides/raft.md).

    /// Returns true if a valid command must pass through a draft before it enters the log.
    [[nodiscard]] virtual bool needs_draft(std::span<const std::byte> /*data*/) const noexcept {
        return false;
    }

    /// Returns a draft that equals the present state. It lives for about a second, and is not used after restore().
    [[nodiscard]] virtual std::unique_ptr<draft> begin_draft() const;

    // --- For large states.

    /// Returns the rest of the state as it is now, or null if there is none. Called right after snapshot(). Commands
    /// are applied while the parts are written, and several of the returned objects may exist at once. They are all
    /// destroyed before restore() is called.
    [[nodiscard]] virtual std::unique_ptr<snapshot_parts> stream_parts() { return nullptr; }

    /// Adds a part that stream_parts() has written. The parts arrive in order, and no command is applied meanwhile.
    virtual void restore_part(crdt::byte_reader& /*in*/) {}

    // --- For later releases (docs/guides/upgrading.md).

    /// The result must not change.
    [[nodiscard]] virtual version_range snapshot_versions() const { return {}; }

    /// Returns the version that snapshot() and stream_parts() must write, and that restore() and restore_part() are
    /// reading. node_admin::finalize_upgrade() raises it at the same entry on all members, so apply() may depend on it, too.
    [[nodiscard]] std::uint32_t snapshot_version() const noexcept { return snapshot_version_; }

private:
    friend class applied_state;

    std::uint32_t snapshot_version_ = 1;
};

// Leases and locks, as a part of your own state machine.
//
//   const lease_id mine = leases_.grant(next, 5s);                  // in apply(next)
//   const auto fence = leases_.acquire(next, mine, "printer");      // nullopt if another lease has the key
//   leases_.renew(next, mine);                                      // in a later command, within 5 s
//   void pass_time(microseconds now) override { for (const std::string& key : leases_.expire(now)) { ... } }
//   std::optional<microseconds> next_deadline() const override { return leases_.next_deadline(); }
//
// A lease holds any number of keys, and releases all of them when it ends. Leases run on the group's time
// (command::time), so they never end early. A holder may rely on the lease's full length, counted from when the grant
// or renewal was proposed. A change of leader extends a lease by at most the duration of an election plus one second.
//
// A holder can be paused for longer than its lease without noticing. So it should send its fencing number with each
// request to a shared resource. The resource should refuse numbers below the highest one it has seen. Source: M.
// Burrows, "The Chubby lock service for loosely-coupled distributed systems", 2006, section 2.4.

/// Unique within a table, and never 0.
enum class lease_id : std::uint64_t {};

class lease_table {
public:
    struct holding {
        lease_id lease;
        /// The index of the command that acquired the key.
        log_index fencing_number;
    };

    /// Begins a lease that ends `length` after this command, unless it is renewed.
    [[nodiscard]] lease_id grant(const command& at, std::chrono::microseconds length);

    /// Renews a lease for its full length. Returns false if the lease has ended.
    bool renew(const command& at, lease_id which);

    /// Binds a key to a lease, and returns the key's fencing number. If the lease has the key already, the number stays
    /// the same. Returns nullopt if the lease has ended, or if another lease holds the key.
    std::optional<log_index> acquire(const command& at, lease_id by, std::string_view key);

    /// Frees a key. Returns false if this lease does not have it.
    bool release(lease_id by, std::string_view key);

    /// Ends a lease now, and returns the keys that it had.
    std::vector<std::string> revoke(lease_id which);

    /// Ends the expired leases, and returns the keys that they held. Call this from pass_time().
    std::vector<std::string> expire(std::chrono::microseconds now);

    /// Returns nullopt if the key is free.
    [[nodiscard]] std::optional<holding> holder(std::string_view key) const;

    /// The time at which the next lease ends.
    [[nodiscard]] log_deadline next_deadline() const noexcept { return ends_.next(); }

    void snapshot(crdt::byte_writer& out) const;

    /// Throws crdt::decode_error.
    void restore(crdt::byte_reader& in);

private:
    struct lease {
        std::chrono::microseconds length;
        std::chrono::microseconds end;
        std::set<std::string, std::less<>> keys = {};
    };

    std::uint64_t last_id_ = 0;
    std::map<lease_id, lease> leases_;
    /// One element for each lease.
    deadline_queue<lease_id> ends_;
    /// The keys of all leases.
    std::map<std::string, holding, std::less<>> holders_;
};

} // namespace phoenix::replication::raft
