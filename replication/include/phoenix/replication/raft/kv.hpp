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

#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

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
