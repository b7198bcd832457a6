// Building blocks for your own state machines: a map with streamed snapshots, deadlines, leases, and kv_store.
//
// kv_store is the base of machines that map keys to values. It provides revisions, expiry and snapshots; you add the
// commands.
//
//   struct tallies final : raft::kv_store<std::int64_t> {
//       tallies() : kv_store("tallies") {}
//       std::vector<std::byte> apply(const raft::command& next) override {
//           ++edit(name, next.index);
//           set_deadline(name, next.time + 1min);
//           return {};
//       }
//   };
//
// Snapshots are streamed (snapshot_map). For a map of strings that is ready to use, see kv.hpp.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/shape.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

// --- Streamed snapshots.

/// An ordered map for large state machines. Commands can keep changing the map while a snapshot is written in parts.
///
///   snapshot_map<std::string, std::int64_t> stock_;
///   std::vector<std::byte> apply(const command& next) override { stock_.edit(name) += amount; ... }
///   std::unique_ptr<snapshot_parts> stream_parts() override { return stock_.stream_parts(); }
///   void restore(crdt::byte_reader&) override { stock_.clear(); }
///   void restore_part(crdt::byte_reader& in) override { stock_.restore_part(in); }
///
/// A snapshot walks through the keys in order. If a command changes a value that the snapshot has not reached yet, the
/// old value is copied first. A snapshot therefore needs memory only for the values that change while it runs.
///
/// crdt::write_value() and crdt::read_value() must support both types. Keys can be looked up by any type that is
/// comparable with `Key`, such as std::string_view.
template <class Key, class Value>
class snapshot_map {
    static_assert(crdt::detail::expect_portable_order<Key>());

    using key_less = crdt::detail::key_less<Key>;
    using entries = std::map<Key, Value, key_less>;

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
        const bool is_new = index == entries_.end() || key_less()(key, index->first);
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

    /// Adds the entries of the next part, and returns them, so that indexes can be rebuilt. Throws
    /// crdt::decode_error.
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
            if ((!passed_ || key_less()(*passed_, key)) && !before_.contains(key)) {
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
                if (before_.empty() ||
                    (present != end && key_less()(present->first, before_.begin()->first))) {
                    write(out, present->first, &present->second);
                    ++present;
                    continue;
                }
                const auto old = before_.extract(before_.begin());
                write(out, old.key(), old.mapped() ? &*old.mapped() : nullptr);
                if (present != end && !key_less()(old.key(), present->first)) {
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
        std::map<Key, std::optional<Value>, key_less> before_;
    };

    void preserve(const Key& key, const Value* value) {
        for (cursor* const each : cursors_) {
            each->preserve(key, value);
        }
    }

    entries entries_;
    std::vector<cursor*> cursors_;
};

// --- Deadlines.

/// A point in the group's time; nullopt for never.
using log_deadline = std::optional<std::chrono::microseconds>;

/// Keys in the order of their deadlines on a Raft group's time (command::time), as a part of a state machine.
///
///   ends_.reschedule(id, old_end, next.time + 5s);              // in apply(next)
///   while (const auto id = ends_.pop(now)) { ... }              // in pass_time(now)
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

// --- Leases.

/// Leases and locks, as a part of your own state machine.
///
///   const lease_id mine = leases_.grant(next, 5s);                  // in apply(next)
///   const auto fence = leases_.acquire(next, mine, "printer");      // nullopt if another lease has the key
///   leases_.renew(next, mine);                                      // in a later command, within 5 s
///   void pass_time(microseconds now) override { for (const std::string& key : leases_.expire(now)) { ... } }
///   std::optional<microseconds> next_deadline() const override { return leases_.next_deadline(); }
///   void end_leases() override { leases_.expire(microseconds::max()); }
///
/// A lease holds any number of keys, and releases all of them when it ends. Leases run on the group's time
/// (command::time), so they never end early. A holder may rely on the lease's full length, counted from when the grant
/// or renewal was proposed. A change of leader extends a lease by at most the duration of an election plus one second.
///
/// A holder can be paused for longer than its lease without noticing. So it should send its fencing number with each
/// request to a shared resource. The resource should refuse numbers below the highest one it has seen. Source: M.
/// Burrows, "The Chubby lock service for loosely-coupled distributed systems", 2006, section 2.4.
class lease_table {
public:
    struct holding {
        lease_id lease;
        /// The index of the command that acquired the key.
        log_index fencing_number;
    };

    /// Begins a lease that ends `length` after this command, unless it is renewed. Its id is at least `least` and the
    /// command's index, and exceeds all earlier ones.
    [[nodiscard]] lease_id grant(const command& at, std::chrono::microseconds length, lease_id least = {});

    /// False if the lease has ended.
    [[nodiscard]] bool contains(lease_id which) const noexcept { return leases_.contains(which); }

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

    /// Returns the next expired lease, which the caller must revoke(). Use it in place of expire() to learn the ids.
    [[nodiscard]] std::optional<lease_id> pop_expired(std::chrono::microseconds now) {
        return ends_.pop(now);
    }

    /// Returns nullopt if the key is free.
    [[nodiscard]] std::optional<holding> holder(std::string_view key) const;

    /// The time at which the next lease ends.
    [[nodiscard]] log_deadline next_deadline() const noexcept { return ends_.next(); }

    /// A machine that streams many keys leaves them out here, and acquires them again as it restores its parts.
    void snapshot(crdt::byte_writer& out, bool has_keys = true) const;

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

// --- Maps of keys to values.

/// The latest deadline, about 140 years after the start of the clock. It does not overflow as nanoseconds.
inline constexpr std::chrono::milliseconds log_deadline_max{std::int64_t{1} << 42};

/// crdt::write_value() and crdt::read_value() must support `Value`.
template <class Value>
class kv_store : public state_machine {
public:
    struct record {
        using wrapped_type = Value;

        Value value = {};
        /// The index of the last command that edited the value.
        log_index revision = {};
        log_deadline deadline = {};

        void write(crdt::byte_writer& out) const {
            crdt::write_value(out, value);
            out.write_varint(revision.value);
            crdt::write_value(out, deadline ? std::optional(deadline->count()) : std::nullopt);
        }

        [[nodiscard]] static record read(crdt::byte_reader& in) {
            return {crdt::read_value<Value>(in), log_index(in.read_varint()),
                    log_deadline(crdt::read_value<std::optional<std::int64_t>>(in))};
        }
    };

    /// Returns null if the key is missing. Valid until the key is erased or the caller is suspended.
    [[nodiscard]] const Value* find(std::string_view key) const {
        const record* const found = records_.find(key);
        return found != nullptr ? &found->value : nullptr;
    }

    /// Returns index 0 if the key is missing.
    [[nodiscard]] log_index revision(std::string_view key) const {
        const record* const found = records_.find(key);
        return found != nullptr ? found->revision : log_index();
    }

    [[nodiscard]] const snapshot_map<std::string, record>& records() const noexcept { return records_; }

    [[nodiscard]] std::size_t size() const noexcept { return records_.size(); }

    /// The number of keys that have a deadline.
    [[nodiscard]] std::size_t expiring() const noexcept { return deadlines_.size(); }

    /// The argument of the last pass_time(): the group's time at the last entry that was applied.
    [[nodiscard]] std::chrono::microseconds time() const noexcept { return time_; }

    void pass_time(std::chrono::microseconds now) override {
        time_ = now;
        while (const std::optional<std::string> expired = deadlines_.pop(now)) {
            expire(*expired);
        }
    }

    [[nodiscard]] log_deadline next_deadline() const override { return deadlines_.next(); }

    /// A class with further state overrides snapshot() and restore(), and calls these first.
    void snapshot(crdt::byte_writer& out) const override {
        out.write_fixed64(crdt::bytes_hash(format_));
        crdt::write_value(out, time_.count());
    }

    /// Throws errc::unsupported_format, and changes nothing, if the snapshot has another format.
    void restore(crdt::byte_reader& in) override {
        if (in.remaining() < sizeof(std::uint64_t) || in.read_fixed64() != crdt::bytes_hash(format_)) {
            throw_error(errc::unsupported_format, "expected a Raft snapshot of \"" + format_ +
                                                      "\", found one of another release or state machine");
        }
        time_ = std::chrono::microseconds(crdt::read_value<std::int64_t>(in));
        records_.clear();
        deadlines_ = {};
    }

    [[nodiscard]] std::unique_ptr<snapshot_parts> stream_parts() final { return records_.stream_parts(); }

    void restore_part(crdt::byte_reader& in) final {
        for (const auto& [key, restored] : records_.restore_part(in)) {
            deadlines_.reschedule(key, std::nullopt, restored.deadline);
            on_restored(key, restored.value);
        }
    }

protected:
    /// `format` identifies the snapshots, and must be the same in all releases that read them.
    explicit kv_store(std::string format) : format_(std::move(format)) {}

    /// Returns a value for the command at `index` to change. Inserts a default value if the key is missing.
    Value& edit(std::string_view key, log_index index) {
        record& edited = records_.edit(key);
        edited.revision = index;
        return edited.value;
    }

    /// Sets or removes the deadline of a key that exists. It is limited to `log_deadline_max`.
    void set_deadline(std::string_view key, log_deadline deadline) { edit_record(key, deadline); }

    /// Like set_deadline(), but inserts a missing key with revision 0, and returns its record. Set the value and the
    /// revision, but not the deadline. This takes one lookup for a write that replaces all three.
    record& edit_record(std::string_view key, log_deadline deadline) {
        if (deadline > log_deadline_max) {
            deadline = log_deadline_max;
        }
        record& edited = records_.edit(key);
        deadlines_.reschedule(key, std::exchange(edited.deadline, deadline), deadline);
        return edited;
    }

    /// Returns false if the key was missing.
    bool erase(std::string_view key) {
        const record* const found = records_.find(key);
        if (found == nullptr) {
            return false;
        }
        deadlines_.reschedule(key, found->deadline, std::nullopt);
        return records_.erase(key);
    }

private:
    /// Called at the deadline of a key. Must erase the key, or remove its deadline.
    virtual void expire(std::string_view key) { erase(key); }

    /// Called for each key of a snapshot, so that indexes can be rebuilt.
    virtual void on_restored(const std::string& /*key*/, const Value& /*value*/) {}

    const std::string format_;
    snapshot_map<std::string, record> records_;
    /// The keys of exactly those records that have a deadline.
    deadline_queue<std::string> deadlines_;
    std::chrono::microseconds time_{0};
};

} // namespace phoenix::replication::raft
