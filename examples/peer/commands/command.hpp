// The table of commands, and the request that is passed to their handlers.
#pragma once

#include <peer/commands/executor.hpp>
#include <peer/commands/steps.hpp>
#include <peer/protocol/command_error.hpp>
#include <peer/protocol/glob.hpp>

#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// True if a value may have been clamped: the sum of increments from several peers can exceed 64 bits.
[[nodiscard]] constexpr bool is_at_end_of_range(std::int64_t value) noexcept {
    return value == std::numeric_limits<std::int64_t>::max() ||
           value == std::numeric_limits<std::int64_t>::min();
}

/// Writes the value of an existing string or field.
inline void write_scalar(reply_writer& reply, const scalar& value) {
    if (const crdt::shared_bytes* const large = value.shared()) [[unlikely]] {
        reply.bulk(*large);
        return;
    }
    scalar::digits room;
    reply.bulk(value.text(room));
}

/// A request in progress. Its views are valid until the request has been answered.
struct call {
    executor& owner;
    client_state& client;
    /// The command's name, followed by its arguments.
    std::span<const std::string_view> arguments;
    reply_writer& reply;
    outcome then;
    /// The number of elements added, removed or found so far.
    std::int64_t found = 0;

    [[nodiscard]] std::size_t count() const noexcept { return arguments.size(); }

    [[nodiscard]] std::string_view operator[](std::size_t index) const noexcept { return arguments[index]; }

    [[nodiscard]] keyspace& keys() const noexcept { return owner.keys(); }

    /// Returns null if the key does not exist. Throws a WRONGTYPE error if the key has another type.
    [[nodiscard]] const redis_value* find(std::string_view key, redis_value::type type) const;

    /// Returns the buffer that holds a large argument, so that a stored value can share it; null if there is none.
    [[nodiscard]] const crdt::shared_bytes* owner_of(std::string_view argument) const noexcept {
        if (argument.size() >= crdt::large_value_bytes && client.large != nullptr) [[unlikely]] {
            return client.large->find(argument);
        }
        return nullptr;
    }

    void reply_with(const scalar& value) const { write_scalar(reply, value); }

    /// Replies with one of the arguments.
    void echo(std::string_view argument) const {
        if (const crdt::shared_bytes* const large = owner_of(argument)) [[unlikely]] {
            reply.bulk(*large);
            return;
        }
        reply.bulk(argument);
    }

    /// Records that a write has left something out, because the data was already as wanted or a condition has failed.
    void skip_write() const noexcept { client.has_skipped_write = true; }

    /// Runs a long command up to its first pause, in which other clients are served. executor::resume() continues it.
    void begin(steps work);

    [[nodiscard]] bool is(std::size_t index, std::string_view word) const noexcept {
        return equals_nocase(arguments[index], word);
    }
};

/// Number of elements that a command handles between two pauses. Such a step takes less than a millisecond.
inline constexpr std::size_t elements_a_step = 512;
/// Number of places that a command scans between two pauses. A place is a slot for one key in the store.
inline constexpr std::size_t indices_per_step = 4096;

template <class Handle, class Finish>
steps handle_in_steps(call c, std::size_t next, std::size_t width, Handle handle, Finish finish) {
    for (; c.count() - next > elements_a_step * width; next += elements_a_step * width) {
        handle(c, next, next + elements_a_step * width);
        co_await steps::pause();
    }
    handle(c, next, c.count());
    finish(c);
}

/// Calls `handle(c, from, to)` for the arguments from `first` on, and then `finish(c)`. An element consists of `width`
/// arguments. If there are many elements, `handle` gets them in chunks, and other clients are served in between.
template <class Handle, class Finish>
void handle_elements(call& c, std::size_t first, std::size_t width, Handle handle, Finish finish) {
    if (c.count() - first <= elements_a_step * width) {
        handle(c, first, c.count());
        finish(c);
    } else {
        c.begin(handle_in_steps(c, first, width, handle, finish));
    }
}

/// Flags in the replies of COMMAND INFO.
enum class command_flag : std::uint8_t {
    write = 1,
    read_only = 2,
    fast = 4,
    admin = 8,
    no_auth = 16,
    loading = 32,   ///< allowed while this peer is still loading its keys
    immediate = 64, ///< runs immediately in a MULTI block instead of being queued; unknown to Redis
    deny_oom = 128, ///< adds data, so it is refused above the memory limit
};

[[nodiscard]] constexpr unsigned operator|(command_flag a, command_flag b) noexcept {
    return static_cast<unsigned>(a) | static_cast<unsigned>(b);
}

[[nodiscard]] constexpr unsigned operator|(unsigned a, command_flag b) noexcept {
    return a | static_cast<unsigned>(b);
}

struct command {
    /// In lower case.
    std::string_view name;
    /// The number of arguments, including the name; -2 means at least 2.
    int arity;
    unsigned flags;
    /// The positions of the first and last key, and the step between keys, as in COMMAND INFO. 0 for keyless commands.
    int first_key;
    int last_key;
    int key_step;
    void (*handler)(call&);
    /// For COMMAND DOCS.
    std::string_view group;
    std::string_view summary;

    [[nodiscard]] bool has(command_flag flag) const noexcept {
        return (flags & static_cast<unsigned>(flag)) != 0;
    }

    /// `count` includes the name.
    [[nodiscard]] bool accepts(std::size_t count) const noexcept {
        return arity >= 0 ? static_cast<int>(count) == arity : static_cast<int>(count) >= -arity;
    }
};

[[nodiscard]] std::span<const command> all_commands() noexcept;

/// Ignores case. Returns null for an unknown name.
[[nodiscard]] const command* find_command(std::string_view name) noexcept;

// --- The handlers, by source file: connection_commands.cpp

/// Answers an AUTH or HELLO whose outcome was outcome::kind::login. Errors become the reply.
void answer_login(executor& run, client_state& client, std::span<const std::string_view> request,
                  reply_writer& reply);

void run_auth(call& c);
void run_client(call& c);
void run_echo(call& c);
void run_hello(call& c);
void run_ping(call& c);
void run_quit(call& c);
void run_readonly(call& c);
void run_readwrite(call& c);
void run_reset(call& c);
void run_select(call& c);

// --- acl_commands.cpp

void run_acl(call& c);

// --- key_commands.cpp

/// Returns the name that the TYPE command reports for this type.
[[nodiscard]] std::string_view name_of(redis_value::type type) noexcept;

void run_dbsize(call& c);
void run_del(call& c);
void run_exists(call& c);
void run_flushall(call& c);
void run_keys(call& c);
void run_type(call& c);

// --- scan_commands.cpp

void run_hscan(call& c);
void run_scan(call& c);
void run_sscan(call& c);

// --- expiry_commands.cpp

void run_expire(call& c);
void run_expireat(call& c);
void run_expiretime(call& c);
void run_persist(call& c);
void run_pexpire(call& c);
void run_pexpireat(call& c);
void run_pexpiretime(call& c);
void run_pttl(call& c);
void run_ttl(call& c);

// --- string_commands.cpp

void run_append(call& c);
void run_decr(call& c);
void run_decrby(call& c);
void run_get(call& c);
void run_getdel(call& c);
void run_getex(call& c);
void run_getset(call& c);
void run_incr(call& c);
void run_incrby(call& c);
void run_mget(call& c);
void run_mset(call& c);
void run_psetex(call& c);
void run_set(call& c);
void run_setex(call& c);
void run_setnx(call& c);
void run_strlen(call& c);

// --- set_commands.cpp and hash_commands.cpp

void run_sadd(call& c);
void run_scard(call& c);
void run_sismember(call& c);
void run_smembers(call& c);
void run_srem(call& c);
void run_hdel(call& c);
void run_hget(call& c);
void run_hgetall(call& c);
void run_hincrby(call& c);
void run_hlen(call& c);
void run_hmget(call& c);
void run_hmset(call& c);
void run_hset(call& c);

// --- transaction_commands.cpp

void run_discard(call& c);
void run_exec(call& c);
void run_multi(call& c);
void run_unwatch(call& c);
void run_watch(call& c);

// --- conflict_commands.cpp

void run_phoenix_conflicts(call& c);

// --- presence_commands.cpp

void run_phoenix_presence(call& c);

// --- server_commands.cpp and cluster_commands.cpp

void run_command(call& c);
void run_config(call& c);
void run_info(call& c);
void run_phoenix_forget(call& c);
void run_phoenix_lag(call& c);
void run_phoenix_link(call& c);
void run_phoenix_peer(call& c);
void run_phoenix_members(call& c);
void run_phoenix_raft(call& c);
void run_phoenix_reach(call& c);
void run_phoenix_repair(call& c);
void run_phoenix_status(call& c);
void run_phoenix_sync(call& c);
void run_phoenix_token(call& c);
void run_phoenix_turns(call& c);
void run_phoenix_updates(call& c);
void run_wait(call& c);
void run_waitaof(call& c);

/// Returns the addresses, separated by spaces; "nowhere" if there are none.
[[nodiscard]] std::string to_string(const std::vector<net::endpoint>& addresses);
/// Makes a text safe as a value in a line of INFO.
[[nodiscard]] std::string field_value(const std::string& text);
/// Returns a line of INFO for each row of `status.peers`, with the peer's lag and link.
[[nodiscard]] std::string describe_peers(const replication::node_status& status);
/// Returns the lines of INFO about peers that are dialled but not linked, and peers that were refused.
[[nodiscard]] std::string describe_targets(const replication::node_status& status);

} // namespace resp
