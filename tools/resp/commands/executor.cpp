#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/commands/collection_commands.hpp>
#include <resp/commands/data_commands.hpp>
#include <resp/commands/pubsub_commands.hpp>
#include <resp/commands/string_commands.hpp>
#include <resp/protocol/failure_reply.hpp>
#include <resp/protocol/scope_guard.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <system_error>

namespace resp {

namespace {

using flag = command_flag;

constexpr unsigned none = 0;
constexpr unsigned reading = static_cast<unsigned>(flag::read_only);
constexpr unsigned fast_reading = flag::read_only | flag::fast;
constexpr unsigned writing = static_cast<unsigned>(flag::write);
constexpr unsigned fast_writing = flag::write | flag::fast;
constexpr unsigned adding = flag::write | flag::deny_oom;
constexpr unsigned fast_adding = adding | flag::fast;
constexpr unsigned quick = static_cast<unsigned>(flag::fast);
constexpr unsigned at_any_time = static_cast<unsigned>(flag::loading);
constexpr unsigned of_connections = flag::fast | flag::loading;
constexpr unsigned before_login = of_connections | flag::no_auth;
constexpr unsigned of_blocks = of_connections | flag::immediate;
constexpr unsigned administrative = flag::admin | flag::loading;

// Sorted by name, since find_command() is a binary search.
constexpr std::array commands{
    command{"append", 3, fast_adding, 1, 1, 1, run_append, "string",
            "Appends a string to the value of a key."},
    command{"auth", -2, before_login, 0, 0, 0, run_auth, "connection", "Authenticates the connection."},
    command{"bitcount", -2, reading, 1, 1, 1, run_bitcount, "bitmap",
            "Counts the bits that are set in a string."},
    command{"client", -2, at_any_time, 0, 0, 0, run_client, "connection",
            "A container for client connection commands."},
    command{"command", -1, at_any_time, 0, 0, 0, run_command, "server",
            "Returns detailed information about all commands."},
    command{"config", -2, at_any_time, 0, 0, 0, run_config, "server",
            "A container for configuration commands."},
    command{"copy", -3, adding, 1, 2, 1, run_copy, "generic",
            "Copies a value and its expiry to another key."},
    command{"dbsize", 1, fast_reading, 0, 0, 0, run_dbsize, "server", "Returns the number of keys."},
    command{"decr", 2, fast_adding, 1, 1, 1, run_decr, "string",
            "Subtracts one from the integer value of a key."},
    command{"decrby", 3, fast_adding, 1, 1, 1, run_decr, "string",
            "Subtracts a number from the integer value of a key."},
    command{"del", -2, writing, 1, -1, 1, run_del, "generic", "Deletes keys."},
    command{"delex", -2, fast_writing, 1, 1, 1, run_delex, "string",
            "Deletes a consensus key if it has a value: IFEQ value."},
    command{"discard", 1, of_blocks, 0, 0, 0, run_discard, "transactions", "Discards a MULTI block."},
    command{"echo", 2, of_connections, 0, 0, 0, run_ping, "connection", "Returns the given string."},
    command{"exec", 1, flag::loading | flag::immediate, 0, 0, 0, run_exec, "transactions",
            "Runs a MULTI block."},
    command{"exists", -2, fast_reading, 1, -1, 1, run_exists, "generic",
            "Counts how many of the keys exist."},
    command{"expire", -3, fast_writing, 1, 1, 1, run_with_unit<answer_expire, seconds_from_now>, "generic",
            "Sets the time to live of a key, in seconds."},
    command{"expireat", -3, fast_writing, 1, 1, 1, run_with_unit<answer_expire, unix_seconds>, "generic",
            "Sets when a key expires, in seconds since 1970."},
    command{"expiretime", 2, fast_reading, 1, 1, 1, run_with_unit<answer_ttl, unix_seconds>, "generic",
            "Returns when a key expires, in seconds since 1970."},
    command{"flushall", -1, writing, 0, 0, 0, run_flushall, "server",
            "Deletes the ordinary keys that this peer sees."},
    command{"flushdb", -1, writing, 0, 0, 0, run_flushall, "server",
            "Deletes the ordinary keys that this peer sees."},
    command{"get", 2, fast_reading, 1, 1, 1, run_get, "string", "Returns the string value of a key."},
    command{"getbit", 3, fast_reading, 1, 1, 1, run_getbit, "bitmap", "Returns a bit of a string."},
    command{"getdel", 2, fast_writing, 1, 1, 1, run_getdel, "string",
            "Returns the string value of a key and deletes the key."},
    command{"getex", -2, fast_writing, 1, 1, 1, run_getex, "string",
            "Returns the string value of a key and sets when it expires."},
    command{"getrange", 4, reading, 1, 1, 1, run_getrange, "string", "Returns a part of a string."},
    command{"getset", 3, fast_adding, 1, 1, 1, run_getset, "string", "Sets a key and returns its old value."},
    command{"hdel", -3, fast_writing, 1, 1, 1, run_hdel, "hash", "Deletes fields of a hash."},
    command{"hello", -1, before_login, 0, 0, 0, run_hello, "connection", "Handshakes with the server."},
    command{"hexists", 3, fast_reading, 1, 1, 1, run_hexists, "hash",
            "Returns 1 if a hash has a field, and 0 otherwise."},
    command{"hget", 3, fast_reading, 1, 1, 1, run_hget, "hash", "Returns the value of a field."},
    command{"hgetall", 2, reading, 1, 1, 1, run_hgetall, "hash", "Returns all fields and values of a hash."},
    command{"hincrby", 4, fast_adding, 1, 1, 1, run_hincrby, "hash", "Adds to the integer value of a field."},
    command{"hkeys", 2, reading, 1, 1, 1, run_hgetall, "hash", "Returns all fields of a hash."},
    command{"hlen", 2, fast_reading, 1, 1, 1, run_hlen, "hash", "Returns the number of fields of a hash."},
    command{"hmget", -3, fast_reading, 1, 1, 1, run_hmget, "hash", "Returns the values of fields."},
    command{"hmset", -4, fast_adding, 1, 1, 1, run_hmset, "hash", "Sets fields of a hash."},
    command{"hrandfield", -2, reading, 1, 1, 1, run_hrandfield, "hash", "Returns random fields of a hash."},
    command{"hscan", -3, reading, 1, 1, 1, run_hscan, "hash", "Iterates over the fields of a hash."},
    command{"hset", -4, fast_adding, 1, 1, 1, run_hset, "hash", "Sets fields of a hash."},
    command{"hsetnx", 4, fast_adding, 1, 1, 1, run_hsetnx, "hash", "Sets a field that does not exist."},
    command{"hstrlen", 3, fast_reading, 1, 1, 1, run_hstrlen, "hash",
            "Returns the length of a field's value."},
    command{"hvals", 2, reading, 1, 1, 1, run_hgetall, "hash", "Returns all values of a hash."},
    command{"incr", 2, fast_adding, 1, 1, 1, run_incr, "string", "Adds one to the integer value of a key."},
    command{"incrby", 3, fast_adding, 1, 1, 1, run_incr, "string",
            "Adds a number to the integer value of a key."},
    command{"info", -1, at_any_time, 0, 0, 0, run_info, "server", "Returns information about this peer."},
    command{"keys", 2, reading, 0, 0, 0, run_keys, "generic", "Returns all keys that match a pattern."},
    command{"memory", -2, reading, 2, 2, 1, run_memory, "server",
            "Estimates the memory of a key: USAGE key."},
    command{"mget", -2, fast_reading, 1, -1, 1, run_mget, "string", "Returns the string values of keys."},
    command{"mset", -3, adding, 1, -1, 2, run_mset, "string", "Sets keys."},
    command{"msetnx", -3, adding, 1, -1, 2, run_msetnx, "string", "Sets keys if none of them exists."},
    command{"multi", 1, of_blocks, 0, 0, 0, run_multi, "transactions", "Begins a block of commands."},
    command{"persist", 2, fast_writing, 1, 1, 1, run_persist, "generic",
            "Removes the time to live of a key."},
    command{"pexpire", -3, fast_writing, 1, 1, 1, run_with_unit<answer_expire, milliseconds_from_now>,
            "generic", "Sets the time to live of a key, in milliseconds."},
    command{"pexpireat", -3, fast_writing, 1, 1, 1, run_with_unit<answer_expire, unix_millis>, "generic",
            "Sets when a key expires, in milliseconds since 1970."},
    command{"pexpiretime", 2, fast_reading, 1, 1, 1, run_with_unit<answer_ttl, unix_millis>, "generic",
            "Returns when a key expires, in milliseconds since 1970."},
    command{"phoenix.forget", -2, administrative, 0, 0, 0, run_phoenix_forget, "cluster",
            "Removes a node that is down from the members: id [ACCEPT-LOSS] [FORCE]."},
    command{"phoenix.health", -1, administrative, 0, 0, 0, run_phoenix_health, "cluster",
            "Judges the whole cluster, as JSON or TEXT. With STOP, asks whether this peer may stop."},
    command{"phoenix.lag", 1, administrative, 0, 0, 0, run_phoenix_lag, "cluster",
            "Returns how far each other peer is behind this one, in changes and in time."},
    command{"phoenix.link", 3, administrative, 0, 0, 0, run_phoenix_link, "cluster",
            "Cuts or heals the link to a peer: DOWN|UP id."},
    command{"phoenix.members", -2, administrative, 0, 0, 0, run_phoenix_members, "cluster",
            "Manages the member list: LIST, BOOTSTRAP, LEAVE, RECOVER, or REMOVE id "
            "[ACCEPT-LOSS] [FORCE]."},
    command{"phoenix.peer", 3, administrative, 0, 0, 0, run_phoenix_peer, "cluster",
            "Begins or ends dialling a peer: ADD|REMOVE host:port."},
    command{"phoenix.presence", -3, none, 0, 0, 0, run_phoenix_presence, "cluster",
            "Manages entries that disappear with their connection or peer: JOIN|LEAVE|LIST|COUNT room."},
    command{"phoenix.raft", -2, administrative, 0, 0, 0, run_phoenix_raft, "cluster",
            "Manages the Raft group of the consensus keys."},
    command{"phoenix.reach", 3, none, 0, 0, 0, run_phoenix_reach, "cluster",
            "Waits until this peer has all writes that a token names: token milliseconds."},
    command{"phoenix.repair", -1, administrative, 0, 0, 0, run_phoenix_repair, "cluster",
            "Compares all keys with those of all linked peers, or of one, and repairs differences."},
    command{"phoenix.status", 1, administrative, 0, 0, 0, run_phoenix_status, "cluster",
            "Returns the state of this peer, its links and other peers."},
    command{"phoenix.sync", 2, administrative, 0, 0, 0, run_phoenix_sync, "cluster",
            "Fetches and merges all keys of a linked peer, and returns their number: id."},
    command{"phoenix.token", 1, none, 0, 0, 0, run_phoenix_token, "cluster",
            "Returns a token that names all writes that this peer has."},
    command{"phoenix.turns", 2, administrative, 0, 0, 0, run_phoenix_turns, "cluster",
            "Measures the CPU time of each turn of the event loop: START|STOP."},
    command{"phoenix.updates", -1, administrative, 0, 0, 0, run_phoenix_updates, "cluster",
            "Returns the last writes at this peer, newest first: [count]."},
    command{"ping", -1, quick, 0, 0, 0, run_ping, "connection", "Returns PONG, or its argument."},
    command{"psetex", 4, adding, 1, 1, 1, run_with_unit<answer_setex, milliseconds_from_now>, "string",
            "Sets a key with a time to live in milliseconds."},
    command{"psubscribe", -2, at_any_time, 0, 0, 0, run_subscribe, "pubsub", "Subscribes to patterns."},
    command{"pttl", 2, fast_reading, 1, 1, 1, run_with_unit<answer_ttl, milliseconds_from_now>, "generic",
            "Returns the time to live of a key, in milliseconds."},
    command{"publish", 3, of_connections, 0, 0, 0, run_publish, "pubsub",
            "Sends a message to the subscribers of a channel, at all peers."},
    command{"pubsub", -2, at_any_time, 0, 0, 0, run_pubsub, "pubsub",
            "Lists and counts the subscriptions at all peers."},
    command{"punsubscribe", -1, at_any_time, 0, 0, 0, run_unsubscribe, "pubsub",
            "Ends subscriptions to patterns."},
    command{"quit", -1, before_login | flag::immediate, 0, 0, 0, run_quit, "connection",
            "Closes the connection."},
    command{"randomkey", 1, reading, 0, 0, 0, run_randomkey, "generic", "Returns a random key."},
    command{"readonly", 1, of_connections, 0, 0, 0, run_readonly, "connection",
            "Allows stale reads of consensus keys."},
    command{"readwrite", 1, of_connections, 0, 0, 0, run_readwrite, "connection", "Ends READONLY."},
    command{"reset", 1, before_login | flag::immediate, 0, 0, 0, run_reset, "connection",
            "Resets the connection."},
    command{"sadd", -3, fast_adding, 1, 1, 1, run_sadd, "set", "Adds members to a set."},
    command{"scan", -2, reading, 0, 0, 0, run_scan, "generic", "Iterates over the keys."},
    command{"scard", 2, fast_reading, 1, 1, 1, run_scard, "set", "Returns the number of members of a set."},
    command{"sdiff", -2, reading, 1, -1, 1, run_combine, "set", "Returns the difference of sets."},
    command{"sdiffstore", -3, adding, 1, -1, 1, run_combine_and_store, "set",
            "Stores the difference of sets."},
    command{"select", 2, of_connections, 0, 0, 0, run_select, "connection",
            "Selects the database, which must be 0."},
    command{"set", -3, adding, 1, 1, 1, run_set, "string", "Sets a key to a string."},
    command{"setex", 4, adding, 1, 1, 1, run_with_unit<answer_setex, seconds_from_now>, "string",
            "Sets a key with a time to live in seconds."},
    command{"setnx", 3, fast_adding, 1, 1, 1, run_setnx, "string", "Sets a key that does not exist."},
    command{"sinter", -2, reading, 1, -1, 1, run_combine, "set", "Returns the intersection of sets."},
    command{"sintercard", -3, reading, 2, counted_keys, 1, run_sintercard, "set",
            "Returns the size of the intersection of sets."},
    command{"sinterstore", -3, adding, 1, -1, 1, run_combine_and_store, "set",
            "Stores the intersection of sets."},
    command{"sismember", 3, fast_reading, 1, 1, 1, run_sismember, "set",
            "Returns 1 if a set has a member, and 0 otherwise."},
    command{"smembers", 2, reading, 1, 1, 1, run_smembers, "set", "Returns all members of a set."},
    command{"smismember", -3, fast_reading, 1, 1, 1, run_smismember, "set",
            "Returns 1 for each member that a set has, and 0 for the others."},
    command{"smove", 4, fast_writing, 1, 2, 1, run_smove, "set", "Moves a member to another set."},
    command{"spublish", 3, of_connections, 0, 0, 0, run_publish, "pubsub",
            "Sends a message to the subscribers of a shard channel, at all peers."},
    command{"srandmember", -2, reading, 1, 1, 1, run_srandmember, "set", "Returns random members of a set."},
    command{"srem", -3, fast_writing, 1, 1, 1, run_srem, "set", "Removes members from a set."},
    command{"sscan", -3, reading, 1, 1, 1, run_sscan, "set", "Iterates over the members of a set."},
    command{"ssubscribe", -2, at_any_time, 0, 0, 0, run_subscribe, "pubsub", "Subscribes to shard channels."},
    command{"strlen", 2, fast_reading, 1, 1, 1, run_strlen, "string",
            "Returns the length of a string value."},
    command{"subscribe", -2, at_any_time, 0, 0, 0, run_subscribe, "pubsub", "Subscribes to channels."},
    command{"substr", 4, reading, 1, 1, 1, run_getrange, "string", "Returns a part of a string."},
    command{"sunion", -2, reading, 1, -1, 1, run_combine, "set", "Returns the union of sets."},
    command{"sunionstore", -3, adding, 1, -1, 1, run_combine_and_store, "set", "Stores the union of sets."},
    command{"sunsubscribe", -1, at_any_time, 0, 0, 0, run_unsubscribe, "pubsub",
            "Ends subscriptions to shard channels."},
    command{"time", 1, of_connections, 0, 0, 0, run_time, "server",
            "Returns the time in seconds and microseconds."},
    command{"touch", -2, fast_reading, 1, -1, 1, run_exists, "generic", "Counts how many of the keys exist."},
    command{"ttl", 2, fast_reading, 1, 1, 1, run_with_unit<answer_ttl, seconds_from_now>, "generic",
            "Returns the time to live of a key, in seconds."},
    command{"type", 2, fast_reading, 1, 1, 1, run_type, "generic", "Returns the type of a key."},
    command{"unlink", -2, fast_writing, 1, -1, 1, run_del, "generic", "Deletes keys."},
    command{"unsubscribe", -1, at_any_time, 0, 0, 0, run_unsubscribe, "pubsub",
            "Ends subscriptions to channels."},
    command{"wait", 3, none, 0, 0, 0, run_wait, "generic",
            "Waits until other nodes hold this connection's last write."},
    command{"waitaof", 4, none, 0, 0, 0, run_waitaof, "generic",
            "Waits until this connection's last write is on the disks of this and other nodes."},
};

static_assert(std::ranges::is_sorted(commands, {}, &command::name));

constexpr std::size_t command_name_max =
    std::ranges::max(commands, {}, [](const command& each) { return each.name.size(); }).name.size();
/// Limit on the bytes that an error message quotes: one such limit for the command's name, one for all its arguments.
constexpr std::size_t quoted_bytes_max = 128;

std::string unknown_command(std::span<const std::string_view> request) {
    std::string text = fmt::format("ERR unknown command '{}', with args beginning with: ",
                                   std::string(request[0].substr(0, quoted_bytes_max)));
    std::size_t quoted = 0;
    for (const std::string_view each : request.subspan(1)) {
        if (quoted >= quoted_bytes_max) {
            break;
        }
        const std::string_view part = each.substr(0, quoted_bytes_max - quoted);
        text += fmt::format("'{}' ", part);
        quoted += part.size() + 3;
    }
    return text;
}

/// Refuses a request if its command is null, or if the number of its arguments is wrong.
const command& expect_command(const command* found, std::span<const std::string_view> request) {
    if (found == nullptr) {
        refuse(unknown_command(request));
    }
    if (!found->accepts(request.size())) {
        refuse_count(found->name);
    }
    return *found;
}

} // namespace

std::span<const command> all_commands() noexcept {
    return commands;
}

const command* find_command(std::string_view name) noexcept {
    std::array<char, command_name_max> lower;
    if (name.size() > lower.size()) {
        return nullptr;
    }
    std::ranges::transform(name, lower.begin(), to_lower);
    const std::string_view sought(lower.data(), name.size());
    const auto found = std::ranges::lower_bound(commands, sought, {}, &command::name);
    return found != commands.end() && found->name == sought ? &*found : nullptr;
}

void refuse(const std::string& text) {
    // The text may quote an argument of many megabytes.
    constexpr std::size_t bytes_max = 512;
    throw command_error(text.size() <= bytes_max ? text : text.substr(0, bytes_max) + "...");
}

void refuse_syntax() {
    throw command_error("ERR syntax error");
}

void refuse_count(std::string_view name) {
    throw command_error(fmt::format("ERR wrong number of arguments for '{}' command", name));
}

void refuse_subcommand(std::string_view command, std::string_view found) {
    throw command_error(fmt::format("ERR unknown subcommand '{}'. Try {} HELP.",
                                    std::string(found.substr(0, quoted_bytes_max)), command));
}

void refuse_type() {
    throw command_error("WRONGTYPE Operation against a key holding the wrong kind of value");
}

void refuse_option(std::string_view option, std::string_view why) {
    throw command_error(fmt::format("ERR option {} is not supported: {}", option, why));
}

std::int64_t integer_argument(std::string_view text) {
    const auto value = parse_integer(text);
    if (!value) {
        throw command_error("ERR value is not an integer or out of range");
    }
    return *value;
}

namespace {

[[nodiscard]] std::string_view kind_name(key_kind kind) noexcept {
    return kind == key_kind::consensus ? "consensus" : kind == key_kind::placed ? "placed" : "ordinary";
}

/// Returns the kind of the keys that a request names; `ordinary` if there are none. Refuses a request with several keys
/// unless all are ordinary.
[[nodiscard]] key_kind kind_of_keys(const executor_options& options, const command& what,
                                    std::span<const std::string_view> request) {
    if (what.first_key == 0) {
        return key_kind::ordinary;
    }
    const auto first = static_cast<std::size_t>(what.first_key);
    const auto step = static_cast<std::size_t>(what.key_step);
    const std::size_t end = what.end_of_keys(request);
    for (std::size_t at = first; at < end; at += step) {
        if (const key_kind kind = options.kind_of(request[at]); kind != key_kind::ordinary) {
            if (end - first > step) {
                refuse(fmt::format("ERR a command on a {} key can name only one key, found {} among several",
                                   kind_name(kind), quote_key(request[at].substr(0, quoted_bytes_max))));
            }
            return kind;
        }
    }
    return key_kind::ordinary;
}

/// Refuses SELECT of another database than 0, and the commands on keys that follow it. SELECT is refused before it is
/// queued, since the rest of its block would otherwise run in database 0.
void check_database(const client_state& client, const command& what,
                    std::span<const std::string_view> request) {
    if (what.handler == run_select && integer_argument(request[1]) != 0) {
        refuse("ERR DB index is out of range");
    }
    if (client.has_wrong_database &&
        (what.first_key != 0 || what.has(flag::read_only) || what.has(flag::write))) {
        refuse(
            "ERR this connection's last SELECT was refused, since the only database is 0: send SELECT 0 to "
            "use its keys");
    }
}

[[noreturn, gnu::noinline]] void refuse_loading(const cluster& peers) {
    refuse("LOADING " + peers.describe_loading());
}

} // namespace

executor::~executor() {
    if (turn_times_ != nullptr) {
        peers_.measure_turns(nullptr);
    }
}

void executor::start_measuring() {
    turn_times_ = std::make_unique<net::histogram>();
    peers_.measure_turns(turn_times_.get());
}

net::histogram_snapshot executor::stop_measuring() {
    peers_.measure_turns(nullptr);
    const std::unique_ptr<net::histogram> measured = std::move(turn_times_);
    return measured != nullptr ? measured->snapshot() : net::histogram_snapshot();
}

void executor::add(client_state& client) {
    client.id = ++connections_;
    client.connected = client.heard = peers_.uptime();
    access_.greet(client.login);
    clients_.emplace(client.id, &client);
}

void executor::disconnect(std::uint64_t id, const client_state& caller) {
    client_state& client = *clients_.at(id);
    client.subscriptions = nullptr;
    client.login.is_revoked = client.login.has_changed = true;
    if (&client != &caller && client.login.disconnect) {
        client.login.disconnect();
    }
}

const command* executor::look_up(const client_state& client,
                                 std::span<const std::string_view> request) noexcept {
    if (request.empty()) {
        return nullptr;
    }
    // Clients often repeat a command, so try the previous command before searching the table.
    return client.last != nullptr && equals_nocase(request[0], client.last->name) ? client.last
                                                                                  : find_command(request[0]);
}

const command& executor::find(const client_state& client, std::span<const std::string_view> request) const {
    return expect_command(look_up(client, request), request);
}

outcome executor::refuse_request(client_state& client, std::span<const std::string_view> request,
                                 std::string_view why, reply_writer& reply) {
    // Lines that begin with POST or Host: belong to an HTTP request. A malicious web page could have hidden commands in
    // the other lines, so the connection is closed.
    if (equals_nocase(request[0], "post") || equals_nocase(request[0], "host:")) {
        return {.what = outcome::kind::foreign};
    }
    if (equals_nocase(request[0], "select") && request.size() > 1 && request[1] != "0") {
        client.has_wrong_database = true;
    }
    if (equals_nocase(request[0], "exec")) {
        client.block = nullptr;
        reply.error("EXECABORT Transaction discarded because of: " +
                    std::string(why.substr(why.starts_with("ERR ") ? 4 : 0)));
        return {};
    }
    if (client.block != nullptr) {
        client.block->fail();
    }
    reply.error(why);
    return {};
}

void executor::refuse_if_loading(const command& what) const {
    if (is_loading() && !what.has(command_flag::loading)) [[unlikely]] {
        refuse_loading(peers_);
    }
}

void executor::set_memory_max(std::size_t bytes) {
    peers_.set_memory_max(bytes);
    peers_.log(net::log_level::info, "memory_limit",
               fmt::format("the memory limit is now {} bytes instead of {}, until the next start", bytes,
                           std::exchange(options_.memory_max, bytes)));
    if (buffers_ != nullptr) {
        buffers_->limit_changed();
    }
}

inline void executor::refuse_if_full(const command& what) {
    if (options_.memory_max == 0 || !what.has(command_flag::deny_oom)) {
        return;
    }
    keys_->note_growth();
    if (peers_.used_memory() > options_.memory_max) [[unlikely]] {
        const std::string obstacle = keys_->memory_obstacle();
        refuse("OOM command not allowed when used memory > 'maxmemory'." +
               (obstacle.empty() ? "" : " " + obstacle));
    }
}

outcome executor::execute(client_state& client, const command* named,
                          std::span<const std::string_view> request, reply_writer& reply) {
    if (request.empty()) {
        return {};
    }
    const command* found = nullptr;
    key_kind keys = key_kind::ordinary;
    try {
        found = &expect_command(named, request);
        if (!client.login.is_authenticated && !found->has(command_flag::no_auth)) [[unlikely]] {
            refuse("NOAUTH Authentication required.");
        }
        if (client.is_only_listening()) [[unlikely]] {
            expect_subscriber_command(*found);
        }
        check_database(client, *found, request);
        keys = kind_of_keys(options_, *found, request);
        if (keys != key_kind::ordinary && client.block != nullptr) {
            refuse(
                fmt::format("ERR expected only ordinary keys inside MULTI, found a {} key", kind_name(keys)));
        }
        // Consensus keys are served even during loading, since the Raft group brings this peer up to date first.
        if (keys != key_kind::consensus) {
            refuse_if_loading(*found);
        }
        if (found->uses_all_keys()) [[unlikely]] {
            expect_only_ordinary_keys(*this, *found, request);
        }
        refuse_if_full(*found);
    } catch (const command_error& refused) {
        return refuse_request(client, request, refused.what(), reply);
    }
    if (client.block != nullptr && !found->has(command_flag::immediate)) {
        client.block->add(request);
        reply.simple("QUEUED");
        return {};
    }
    ++executed_commands_;
    if (keys != key_kind::ordinary) {
        client.last = found;
        return {.what = keys == key_kind::consensus ? outcome::kind::agree : outcome::kind::place};
    }
    return run(client, *found, request, reply);
}

std::uint64_t executor::estimate_delta(const command& what, std::span<const std::string_view> request) const {
    // Room for the dots, timestamps and lengths of a change.
    constexpr std::uint64_t change_overhead = 256;
    if (!what.has(command_flag::deny_oom)) {
        return 0;
    }
    const bool has_one_key = what.last_key == what.first_key;
    std::uint64_t bytes = 0;
    for (const std::string_view each : request.subspan(2)) {
        const std::uint64_t element = each.size() + element_overhead;
        bytes = has_one_key ? bytes + element : std::max(bytes, element);
    }
    // APPEND writes the whole value.
    const redis_value* const found = what.handler == run_append ? keys_->find(request[1]) : nullptr;
    if (found != nullptr && found->visible() == redis_value::type::string) {
        scalar::digits room;
        bytes += found->string().text(room).size();
    }
    return bytes + change_overhead;
}

void executor::expect_writable_size(std::uint64_t bytes, std::string_view code) const {
    if (const std::uint64_t limit = keys_->write_bytes_max(); bytes > limit) [[unlikely]] {
        refuse(
            fmt::format("{} expected a write of at most {} bytes (object_bytes_max), found about {}: write "
                        "less at once",
                        code, limit, bytes));
    }
}

template <class Act>
outcome executor::reply_from(std::size_t begin, reply_writer& reply, Act&& act) {
    try {
        return std::forward<Act>(act)();
    } catch (...) {
        reply_failure(reply, begin, [](const std::system_error& e) {
            using replication::errc;
            // MISCONF is Redis's error for a server that cannot write to its disk, so clients recognize it.
            const bool may_retry = e.code() == errc::provisional_time || e.code() == errc::stopping;
            const std::string code = e.code() == errc::storage_full ? "MISCONF "
                                     : may_retry                    ? "TRYAGAIN "
                                                                    : "ERR ";
            return code + e.what();
        });
    }
    return {};
}

outcome executor::run(client_state& client, const command& what, std::span<const std::string_view> request,
                      reply_writer& reply) {
    const std::size_t begin = reply.size();
    return reply_from(begin, reply, [&] {
        client.last = &what;
        if (what.has(command_flag::deny_oom)) {
            expect_writable_size(estimate_delta(what, request), "ERR");
        }
        if (what.has(command_flag::write) && what.last_key == 1) {
            // A removal or renewal would ignore a hidden key, which may then reappear unchanged.
            keys_->check_start_anew(request[1]);
        }
        if (what.has(command_flag::write)) {
            client.has_written = true;
            client.is_last_write_placed = false;
        }
        call under_way{request, reply, *this, client};
        const replication::operation_label label(updates_, what.name);
        what.handler(under_way);
        // A refused command needs no commit, since its handler throws before changing anything. It does not get here.
        client.has_unanswered_write = client.has_unanswered_write || what.has(command_flag::write);
        client.needs_commit = client.needs_commit || what.has(command_flag::write);
        if (under_way.then.what == outcome::kind::pause) {
            client.reply_begin = begin;
        }
        return under_way.then;
    });
}

void executor::run_to_end(client_state& client, const command& what,
                          std::span<const std::string_view> request, reply_writer& reply) {
    for (outcome step = run(client, what, request, reply); step.what == outcome::kind::pause;) {
        step = resume(client, reply);
    }
}

outcome executor::resume(client_state& client, reply_writer& reply) {
    steps work = std::move(client.under_way);
    return reply_from(client.reply_begin, reply, [&] {
        if (!is_on_shard()) {
            refuse_if_loading(*client.last);
        }
        const replication::operation_label label(updates_, client.last->name);
        outcome then;
        bool has_paused = false;
        try {
            has_paused = work.resume();
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::stopping) {
                throw;
            }
            refuse(std::string("UNKNOWN the command may have been applied in part: ") + e.what());
        }
        if (has_paused) {
            client.under_way = std::move(work);
            then.what = outcome::kind::pause;
        }
        return then;
    });
}

void executor::check_lock_attempt(std::string_view key) {
    constexpr std::string_view risk =
        "it may succeed at two peers at once. For a lock, add the key's prefix to "
        "--consensus-prefix";
    if (options_.strict_nx) {
        refuse(fmt::format("ERR SET with NX and an expiry is refused by --strict-nx: {}", risk));
    }
    if (!std::exchange(has_warned_of_lock_, true)) {
        // The rest of a key may be a secret, such as the id of a session.
        constexpr std::size_t shown_bytes = 12;
        peers_.log(
            net::log_level::warning, "set_nx_is_no_lock",
            fmt::format("SET with NX and an expiry was used on an ordinary key that begins with {}: {}. "
                        "--strict-nx refuses such commands. This is logged only once",
                        quote_key(key.substr(0, shown_bytes)), risk));
    }
}

void executor::run_trusted(std::span<const std::string_view> request, reply_writer& reply) {
    client_state caller;
    try {
        const command& what = find(caller, request);
        if (const key_kind keys = kind_of_keys(options_, what, request); keys != key_kind::ordinary) {
            refuse(fmt::format("ERR {} keys can be used only by Redis clients", kind_name(keys)));
        }
        refuse_if_full(what);
        ++executed_commands_;
        run_to_end(caller, what, request, reply);
    } catch (const command_error& refused) {
        reply.error(refused.what());
    }
}

void executor::run_on_shard(keyspace& shard, const command& what, std::span<const std::string_view> request,
                            reply_writer& reply) {
    is_on_shard_ = true;
    const scope_guard restore([this, ordinary = std::exchange(keys_, &shard)] {
        keys_ = ordinary;
        is_on_shard_ = false;
    });
    try {
        refuse_if_full(what);
    } catch (const command_error& refused) {
        return reply.error(refused.what());
    }
    client_state caller;
    caller.protocol = reply.protocol();
    run_to_end(caller, what, request, reply);
}

void executor::run_queued(client_state& client, std::span<const std::string_view> request,
                          reply_writer& reply) {
    const command& what = find(client, request);
    ++executed_commands_;
    run_to_end(client, what, request, reply);
}

} // namespace resp
