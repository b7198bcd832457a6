// The keys that begin with "raft:". All peers of a Raft group apply the same commands to them, in the same order.
//
//   agreed_keys keys;                                     // the state machine of the group
//   const auto command = agreed_request{...}.encode();
//   // apply() returns the reply to the client
#pragma once

#include <phoenix/replication/raft/group/snapshot_map.hpp>
#include <phoenix/replication/raft/group/state_machine.hpp>

#include "protocol.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace resp {

namespace raft = phoenix::replication::raft;

inline constexpr std::string_view agreed_prefix = "raft:";

/// A key of WATCH. The next block runs only if the key has not changed since that command.
struct watched_key {
    std::string key;
    /// The index of the key's last change in the Raft log; 0 if the key did not exist.
    std::uint64_t revision = 0;
};

/// One command, or the commands of a block.
struct agreed_request {
    /// The version of RESP in which the client expects the reply.
    int protocol = 2;
    /// The cluster time, for commands with absolute times.
    std::chrono::milliseconds since_1970{0};
    bool is_block = false;
    std::vector<watched_key> watched = {};
    std::vector<std::vector<std::string>> commands = {};

    [[nodiscard]] std::vector<std::byte> encode() const;
    [[nodiscard]] static agreed_request decode(std::span<const std::byte> from);
};

class agreed_keys final : public raft::state_machine {
public:
    /// Answers a command that changes nothing.
    void read(std::span<const std::string_view> request, std::chrono::milliseconds since_1970,
              reply_writer& reply);

    /// Returns the index of a key's last change; 0 if it does not exist. It increases with each change, so it can serve
    /// as a fencing number.
    [[nodiscard]] std::uint64_t revision(std::string_view key) const;

    [[nodiscard]] std::size_t size() const noexcept { return values_.size(); }

    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void pass_time(std::chrono::microseconds now) override;

    [[nodiscard]] std::optional<std::chrono::microseconds> next_deadline() const override;
    void snapshot(phoenix::crdt::byte_writer& out) const override;
    void restore(phoenix::crdt::byte_reader& in) override;
    [[nodiscard]] std::unique_ptr<raft::snapshot_parts> stream_parts() override;
    void restore_part(phoenix::crdt::byte_reader& in) override;

private:
    using fields = std::map<std::string, std::string, std::less<>>;

    struct value {
        std::variant<std::string, fields> content;
        std::uint64_t revision = 0;
        /// The group's time at which the key expires; 0 if it does not.
        std::chrono::microseconds deadline{0};

        void write(phoenix::crdt::byte_writer& out) const;
        [[nodiscard]] static value read(phoenix::crdt::byte_reader& in);
    };

    /// A command that is being executed.
    struct context {
        std::span<const std::string_view> arguments;
        std::uint64_t index;
        std::chrono::milliseconds since_1970;
        reply_writer& reply;

        [[nodiscard]] std::string_view operator[](std::size_t at) const noexcept { return arguments[at]; }
    };

    using handler = void (agreed_keys::*)(const context&);

    [[nodiscard]] static handler find(std::string_view name) noexcept;
    void run(const context& c);

    template <class Content>
    [[nodiscard]] const Content* find(std::string_view key) const;
    value& change(std::string_view key, std::uint64_t index);
    void set_deadline(std::string_view key, value& of, std::chrono::microseconds deadline);
    void erase(std::string_view key);
    [[nodiscard]] std::chrono::microseconds deadline_of(const context& c, std::string_view unit,
                                                        std::string_view number) const;
    void add(const context& c, std::int64_t amount);

    void run_get(const context& c);
    void run_set(const context& c);
    void run_setnx(const context& c);
    void run_setex(const context& c);
    void run_getset(const context& c);
    void run_getdel(const context& c);
    void run_incr(const context& c);
    void run_incrby(const context& c);
    void run_mget(const context& c);
    void run_mset(const context& c);
    void run_del(const context& c);
    void run_exists(const context& c);
    void run_type(const context& c);
    void run_expire(const context& c);
    void run_persist(const context& c);
    void run_ttl(const context& c);
    void run_hset(const context& c);
    void run_hget(const context& c);
    void run_hgetall(const context& c);
    void run_hdel(const context& c);
    void run_hlen(const context& c);
    void run_hincrby(const context& c);

    raft::snapshot_map<std::string, value> values_;
    std::set<std::pair<std::chrono::microseconds, std::string>> deadlines_;
    std::chrono::microseconds now_{0};
};

} // namespace resp
