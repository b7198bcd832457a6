// The handlers of commands, and the request that is passed to them.
#pragma once

#include <resp/commands/executor.hpp>
#include <resp/commands/steps.hpp>
#include <resp/protocol/command_error.hpp>
#include <resp/protocol/command_info.hpp>
#include <resp/protocol/glob.hpp>

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// Writes the value of an existing string or field.
inline void write_scalar(reply_writer& reply, const scalar& value) {
    if (const crdt::shared_bytes* const large = value.shared()) [[unlikely]] {
        reply.bulk(*large);
        return;
    }
    scalar::digits room;
    reply.bulk(value.text(room));
}

/// Writes the reply to a HELP subcommand.
inline void reply_lines(reply_writer& reply, std::span<const std::string_view> lines) {
    reply.array(lines.size());
    for (const std::string_view each : lines) {
        reply.simple(each);
    }
}

/// Returns the type of a value that a keyspace has found, which may be null.
[[nodiscard]] inline redis_value::type type_of(const redis_value* value) noexcept {
    return value != nullptr ? value->visible() : redis_value::type::none;
}

/// Returns null if the key does not exist. Throws a WRONGTYPE error if it has another type.
[[nodiscard]] inline const redis_value* expect_type(const redis_value* value, redis_value::type type) {
    const redis_value::type found = type_of(value);
    if (found != type && found != redis_value::type::none) {
        refuse_type();
    }
    return found == type ? value : nullptr;
}

/// Returns the number of members of a set, or of fields of a hash; 0 for null.
[[nodiscard]] inline std::size_t element_count(const redis_value* collection) {
    if (collection == nullptr) {
        return 0;
    }
    return collection->visible() == redis_value::type::set ? collection->set().size()
                                                           : collection->field_count();
}

/// An addition to a string or a field, which has been checked for overflow.
struct increment {
    std::int64_t amount;
    std::int64_t sum;
    /// True if the string or field did not exist.
    bool is_new;
};

/// A request in progress. Its views are valid until the request has been answered.
struct call {
    /// The command's name, followed by its arguments.
    std::span<const std::string_view> arguments;
    reply_writer& reply;
    executor& owner;
    client_state& client;
    outcome then = {};
    /// The number of elements added, removed or found so far.
    std::int64_t found = 0;

    [[nodiscard]] std::size_t count() const noexcept { return arguments.size(); }

    [[nodiscard]] std::string_view operator[](std::size_t index) const noexcept { return arguments[index]; }

    [[nodiscard]] bool is(std::size_t index, std::string_view word) const noexcept {
        return equals_nocase(arguments[index], word);
    }

    [[nodiscard]] keyspace& keys() const noexcept { return owner.keys(); }

    [[nodiscard]] const redis_value* find(std::string_view key, redis_value::type type) const {
        return expect_type(keys().find(key), type);
    }

    /// Returns the buffer that holds a large argument, so that a stored value can share it; null if there is none.
    [[nodiscard]] const crdt::shared_bytes* owner_of(std::string_view argument) const noexcept {
        if (argument.size() >= crdt::large_value_bytes && client.large != nullptr) [[unlikely]] {
            return client.large->find(argument);
        }
        return nullptr;
    }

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

    /// See executor::paused_copies().
    [[nodiscard]] auto permit_to_pause() const noexcept { return owner.paused_copies().try_acquire(); }

    /// Returns a number that differs for each command, as a seed for random choices.
    [[nodiscard]] std::uint64_t next_sample() const noexcept { return owner.next_sample(); }

    /// Refuses a write that is too large, if its size cannot be told from the request.
    void reserve_copy(std::size_t bytes) const { owner.expect_writable_size(bytes, "ERR"); }

    // --- Times, in milliseconds. Deadlines refer to the clock of the keys, and Unix times to that of the clients.

    [[nodiscard]] std::uint64_t now() const { return keys().clock().now(); }

    [[nodiscard]] std::int64_t unix_now() const { return keys().clients().now(); }

    [[nodiscard]] std::uint64_t to_deadline(std::int64_t unix_time) const {
        return keys().clients().to_cluster(unix_time);
    }

    /// Precondition: the value has a deadline.
    [[nodiscard]] std::int64_t unix_deadline(const redis_value& value) const {
        return keys().clients().from_cluster(value.deadline());
    }

    // --- Writes. A deadline is in the future, or `never`.

    void set(std::string_view key, std::string_view text, std::uint64_t deadline);
    /// Replaces the contents of a key that exists, and keeps its deadline.
    void rewrite(std::string_view key, std::string_view text);
    /// Precondition: the key exists.
    void set_deadline(std::string_view key, std::uint64_t deadline);
    /// Counts the new members in `found`. Precondition: the key is a set, or does not exist.
    void add_members(std::string_view key, std::span<const std::string_view> members);

    // --- Writes to the key in argument 1, whose type the caller has checked.

    /// Appends argument 2 to the key's text `before`, and replies with the new length.
    void append(std::string_view before);
    void add(const increment& step);
    /// Adds to the field that argument 2 names.
    void add_to_field(const increment& step);
    /// Stores the names and values in a range of the arguments, and counts the new fields in `found`.
    void set_fields(std::size_t from, std::size_t to);
    /// Removes an existing field from the key's value. Returns that value, or null if it is no longer stored.
    [[nodiscard]] const redis_value* remove_field(const redis_value& hash, std::string_view name);
    void remove_member(std::string_view member);
};

/// Number of elements that a command handles between two pauses. Such a step takes less than a millisecond.
inline constexpr std::size_t elements_a_step = 512;
/// Number of indices that a command scans between two pauses. An index is a slot for one key in the store.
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
    if (c.count() - first > elements_a_step * width) {
        return c.begin(handle_in_steps(c, first, width, handle, finish));
    }
    handle(c, first, c.count());
    finish(c);
}

/// Ignores case. Returns null for an unknown name.
[[nodiscard]] const command* find_command(std::string_view name) noexcept;

// --- The handlers, by source file; data_commands.hpp has the others. First, connection_commands.cpp

/// Answers an AUTH or HELLO whose outcome was outcome::kind::login. Errors become the reply.
void answer_login(executor& run, client_state& client, std::span<const std::string_view> request,
                  reply_writer& reply);

void run_auth(call& c);
void run_client(call& c);
void run_hello(call& c);
void run_quit(call& c);
void run_readonly(call& c);
void run_readwrite(call& c);
void run_reset(call& c);
void run_select(call& c);

// --- subcommands.cpp

/// Returns a name such as "client|id". Refuses an unknown subcommand, or a wrong number of arguments. Precondition: the
/// request has an argument.
std::string_view check_subcommand(const call& c);

// --- key_commands.cpp

/// Returns the name that the TYPE command reports for this type.
[[nodiscard]] std::string_view name_of(redis_value::type type) noexcept;

/// Throws command_error if a command on all keys, such as SCAN, could miss consensus keys or placed keys.
void expect_only_ordinary_keys(executor& run, const command& what, std::span<const std::string_view> request);

void run_dbsize(call& c);
void run_flushall(call& c);
void run_keys(call& c);
void run_memory(call& c);
void run_randomkey(call& c);
void run_scan(call& c);
void run_hscan(call& c);
void run_sscan(call& c);

// --- transaction.cpp

void run_discard(call& c);
void run_exec(call& c);
void run_multi(call& c);

// --- conflict_commands.cpp

// --- presence_commands.cpp

void run_phoenix_presence(call& c);

// --- server_commands.cpp and cluster_commands.cpp

void run_command(call& c);
void run_config(call& c);
void run_info(call& c);
void run_phoenix_forget(call& c);
void run_phoenix_health(call& c);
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
