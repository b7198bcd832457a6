// A linearizable map of strings in a Raft group, with revisions, compare-and-set and expiry.
//
//   raft::kv settings = node.open_kv("settings");
//   const auto written = co_await settings.put("color", "red");
//   written.throw_if_failed();
//   const auto read = co_await settings.get("color");
//   if (read && read.value) { ... read.value->value, read.value->revision ... }
//   const auto locked = co_await settings.compare_and_set("lock", raft::kv::absent, "alice", 3s);
//   if (locked) { ... }
//
// The revision of a key is the log index of its last write, plus an offset if a backup from a longer log was restored.
// Revisions only grow, even across deletions, so they can serve as fencing numbers.
//
// A time to live (TTL) runs on the group's time, which stops while there is no leader: a key
// may expire late, but never early. A key and its value must fit into one command (`command_bytes_max`).
//
// All functions work on every member. A write that fails is `rejected` or `unknown`, as for group::propose(). A read
// that fails is `rejected` with errc::unavailable, and has an empty value.
//
// A kv is a handle that can be copied; its tasks may outlive it. Otherwise, the rules of raft::group apply.
#pragma once

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

// The base of state machines that map keys to values. It provides revisions, expiry and snapshots; you add the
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
// Snapshots are streamed (raft/state_machine.hpp). For a map of strings that is ready to use, see kv.hpp.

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

    /// A class whose commands carry another clock overrides this and next_deadline(), and calls them from apply().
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
    void set_deadline(std::string_view key, log_deadline deadline) {
        if (deadline > log_deadline_max) {
            deadline = log_deadline_max;
        }
        deadlines_.reschedule(key, std::exchange(records_.edit(key).deadline, deadline), deadline);
    }

    /// Returns false if the key was missing.
    bool erase(std::string_view key) {
        const record* const found = records_.find(key);
        if (found == nullptr) {
            return false;
        }
        deadlines_.reschedule(key, found->deadline, std::nullopt);
        on_erase(key);
        return records_.erase(key);
    }

private:
    /// Called at the deadline of a key. Must erase the key, or remove its deadline.
    virtual void expire(std::string_view key) { erase(key); }

    /// Called before a key is erased or expires.
    virtual void on_erase(std::string_view /*key*/) {}

    /// Called for each key of a snapshot, so that indexes can be rebuilt.
    virtual void on_restored(const std::string& /*key*/, const Value& /*value*/) {}

    const std::string format_;
    snapshot_map<std::string, record> records_;
    /// The keys of exactly those records that have a deadline.
    deadline_queue<std::string> deadlines_;
    std::chrono::microseconds time_{0};
};

/// The state machine of a kv.
class kv_machine final : public kv_store<std::string> {
public:
    kv_machine() : kv_store("raft::kv, version 1") {}

    [[nodiscard]] std::vector<std::byte> apply(const command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void snapshot(crdt::byte_writer& out) const override;
    void restore(crdt::byte_reader& in) override;

    /// Returns a command after which all new revisions exceed `floor`.
    [[nodiscard]] static std::vector<std::byte> raise_command(log_index floor);

    /// Returns the revision that a write at this index gets.
    [[nodiscard]] log_index revision_at(log_index index) const noexcept {
        return log_index(index.value + revision_offset_);
    }

private:
    /// Not 0 after the restore of a backup from a group with a longer log. It never decreases.
    std::uint64_t revision_offset_ = 0;
};

class kv_machine;

class kv {
public:
    struct item {
        std::string key;
        std::string value;
        log_index revision;
    };

    /// Nullopt for a key that never expires. With zero or less, the key is deleted at once.
    using time_to_live = std::optional<std::chrono::milliseconds>;

    /// The revision of a key that does not exist.
    static constexpr log_index absent{};

    /// `machine` must be the state machine of `group`.
    kv(raft::group group, std::shared_ptr<const kv_machine> machine) noexcept
        : group_(std::move(group)), machine_(std::move(machine)) {}

    /// Reads a key. The result holds nullopt if the key is missing.
    [[nodiscard]] net::task<result<std::optional<item>>>
    get(std::string key, net::nanoseconds timeout = default_timeout) const;

    /// Reads up to `limit` keys that begin with `prefix`, in ascending order. For the next page, pass the last key as
    /// `after`. Each page is a read of its own.
    [[nodiscard]] net::task<result<std::vector<item>>> list(std::string prefix, std::size_t limit,
                                                            std::optional<std::string> after = std::nullopt,
                                                            net::nanoseconds timeout = default_timeout) const;

    /// Replaces the value and the TTL of a key, and returns its new revision.
    [[nodiscard]] net::task<result<log_index>> put(std::string_view key, std::string_view value,
                                                   time_to_live ttl = std::nullopt,
                                                   net::nanoseconds timeout = default_timeout);

    /// Like put(), if the key has the revision `expected`. Otherwise, the write is rejected with
    /// errc::conflict, and the result holds the revision that was found.
    [[nodiscard]] net::task<result<log_index>> compare_and_set(std::string_view key, log_index expected,
                                                               std::string_view value,
                                                               time_to_live ttl = std::nullopt,
                                                               net::nanoseconds timeout = default_timeout);

    /// Deletes a key, and returns the revision that it had. With `expected`, fails like compare_and_set().
    [[nodiscard]] net::task<result<log_index>> erase(std::string_view key,
                                                     std::optional<log_index> expected = std::nullopt,
                                                     net::nanoseconds timeout = default_timeout);

    /// The group, for its status, leader and members.
    [[nodiscard]] raft::group group() const noexcept { return group_; }

private:
    raft::group group_;
    std::shared_ptr<const kv_machine> machine_;
};

} // namespace phoenix::replication::raft
