#include <peer/acl/acl_table.hpp>

#include <peer/protocol/command_error.hpp>
#include <peer/protocol/command_info.hpp>
#include <peer/protocol/glob.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace resp {

namespace {

namespace acl_table {

consteval acl_categories named(std::string_view name) {
    return acl_categories{1} << (std::ranges::find(acl_category_names, name) - acl_category_names.begin());
}

constexpr acl_categories keyspace = named("keyspace");
constexpr acl_categories read = named("read");
constexpr acl_categories write = named("write");
constexpr acl_categories set = named("set");
constexpr acl_categories hash = named("hash");
constexpr acl_categories string = named("string");
constexpr acl_categories bitmap = named("bitmap");
constexpr acl_categories pubsub = named("pubsub");
constexpr acl_categories fast = named("fast");
constexpr acl_categories slow = named("slow");
constexpr acl_categories dangerous = named("dangerous");
constexpr acl_categories connection = named("connection");
constexpr acl_categories transaction = named("transaction");
constexpr acl_categories scripting = named("scripting") | slow;
constexpr acl_categories operating = named("admin") | slow | dangerous;

// SET also needs the permission to read if it has the option GET: see acl_user::check().
constexpr std::array entries{
    acl_command{"acl", slow},
    acl_command{"acl|cat", slow},
    acl_command{"acl|deluser", operating, acl_need::nothing, -3},
    acl_command{"acl|dryrun", operating, acl_need::nothing, -4},
    acl_command{"acl|genpass", slow},
    acl_command{"acl|getuser", operating, acl_need::nothing, 3},
    acl_command{"acl|help", slow, acl_need::nothing, 2},
    acl_command{"acl|list", operating, acl_need::nothing, 2},
    acl_command{"acl|load", operating, acl_need::nothing, 2},
    acl_command{"acl|log", operating},
    acl_command{"acl|save", operating, acl_need::nothing, 2},
    acl_command{"acl|setuser", operating, acl_need::nothing, -3},
    acl_command{"acl|users", operating, acl_need::nothing, 2},
    acl_command{"acl|whoami", slow, acl_need::nothing, 2},
    acl_command{"append", write | string | fast, acl_need::write},
    acl_command{"auth", connection | fast},
    acl_command{"bitcount", read | bitmap | slow, acl_need::read},
    acl_command{"client", slow},
    acl_command{"client|getname", connection | slow, acl_need::nothing, 2},
    acl_command{"client|help", connection | slow, acl_need::nothing, 2},
    acl_command{"client|id", connection | slow, acl_need::nothing, 2},
    acl_command{"client|info", connection | slow, acl_need::nothing, 2},
    acl_command{"client|kill", connection | operating, acl_need::nothing, -3},
    acl_command{"client|list", connection | operating},
    acl_command{"client|setinfo", connection | slow, acl_need::nothing, 4},
    acl_command{"client|setname", connection | slow, acl_need::nothing, 3},
    acl_command{"command", connection | slow},
    acl_command{"command|count", connection | slow, acl_need::nothing, 2},
    acl_command{"command|docs", connection | slow},
    acl_command{"command|help", connection | slow, acl_need::nothing, 2},
    acl_command{"command|info", connection | slow},
    acl_command{"config", slow},
    acl_command{"config|get", operating, acl_need::nothing, -3},
    acl_command{"config|help", slow, acl_need::nothing, 2},
    acl_command{"config|set", operating, acl_need::nothing, -4},
    acl_command{"copy", write | keyspace | slow, acl_need::read}.and_later_keys(acl_need::write),
    acl_command{"dbsize", read | keyspace | fast},
    acl_command{"decr", write | string | fast, acl_need::read_write},
    acl_command{"decrby", write | string | fast, acl_need::read_write},
    acl_command{"del", write | keyspace | slow, acl_need::write},
    acl_command{"discard", transaction | fast},
    acl_command{"echo", connection | fast},
    acl_command{"eval", scripting, acl_need::read_write},
    acl_command{"eval_ro", scripting, acl_need::read},
    acl_command{"evalsha", scripting, acl_need::read_write},
    acl_command{"evalsha_ro", scripting, acl_need::read},
    acl_command{"exec", transaction | slow},
    acl_command{"exists", read | keyspace | fast, acl_need::any},
    acl_command{"expire", write | keyspace | fast, acl_need::write},
    acl_command{"expireat", write | keyspace | fast, acl_need::write},
    acl_command{"expiretime", read | keyspace | fast, acl_need::read},
    acl_command{"flushall", write | keyspace | slow | dangerous},
    acl_command{"flushdb", write | keyspace | slow | dangerous},
    acl_command{"get", read | string | fast, acl_need::read},
    acl_command{"getbit", read | bitmap | fast, acl_need::read},
    acl_command{"getdel", write | string | fast, acl_need::read_write},
    acl_command{"getex", write | string | fast, acl_need::read_write},
    acl_command{"getrange", read | string | slow, acl_need::read},
    acl_command{"getset", write | string | fast, acl_need::read_write},
    acl_command{"hdel", write | hash | fast, acl_need::write},
    acl_command{"hello", connection | fast},
    acl_command{"hexists", read | hash | fast, acl_need::any},
    acl_command{"hget", read | hash | fast, acl_need::read},
    acl_command{"hgetall", read | hash | slow, acl_need::read},
    acl_command{"hincrby", write | hash | fast, acl_need::read_write},
    acl_command{"hincrbyfloat", write | hash | fast, acl_need::read_write},
    acl_command{"hkeys", read | hash | slow, acl_need::read},
    acl_command{"hlen", read | hash | fast, acl_need::any},
    acl_command{"hmget", read | hash | fast, acl_need::read},
    acl_command{"hmset", write | hash | fast, acl_need::write},
    acl_command{"hrandfield", read | hash | slow, acl_need::read},
    acl_command{"hscan", read | hash | slow, acl_need::read},
    acl_command{"hset", write | hash | fast, acl_need::write},
    acl_command{"hsetnx", write | hash | fast, acl_need::write},
    acl_command{"hstrlen", read | hash | fast, acl_need::any},
    acl_command{"hvals", read | hash | slow, acl_need::read},
    acl_command{"incr", write | string | fast, acl_need::read_write},
    acl_command{"incrby", write | string | fast, acl_need::read_write},
    acl_command{"incrbyfloat", write | string | fast, acl_need::read_write},
    acl_command{"info", slow | dangerous},
    acl_command{"keys", read | keyspace | slow | dangerous},
    acl_command{"latency", slow},
    acl_command{"latency|help", slow, acl_need::nothing, 2},
    acl_command{"latency|histogram", operating},
    acl_command{"latency|latest", operating, acl_need::nothing, 2},
    acl_command{"memory", slow},
    acl_command{"memory|help", slow, acl_need::nothing, 2},
    acl_command{"memory|usage", read | slow, acl_need::any, -3},
    acl_command{"mget", read | string | fast, acl_need::read},
    acl_command{"mset", write | string | slow, acl_need::write},
    acl_command{"msetnx", write | string | slow, acl_need::write},
    acl_command{"multi", transaction | fast},
    acl_command{"persist", write | keyspace | fast, acl_need::write},
    acl_command{"pexpire", write | keyspace | fast, acl_need::write},
    acl_command{"pexpireat", write | keyspace | fast, acl_need::write},
    acl_command{"pexpiretime", read | keyspace | fast, acl_need::read},
    acl_command{"phoenix.backup", operating},
    acl_command{"phoenix.backup|restore", operating},
    acl_command{"phoenix.backup|save", operating},
    acl_command{"phoenix.conflicts", operating},
    acl_command{"phoenix.conflicts|list", operating},
    acl_command{"phoenix.conflicts|resolve", operating},
    acl_command{"phoenix.forget", operating},
    acl_command{"phoenix.health", operating},
    acl_command{"phoenix.lag", operating},
    acl_command{"phoenix.link", operating},
    acl_command{"phoenix.link|down", operating},
    acl_command{"phoenix.link|up", operating},
    acl_command{"phoenix.members", operating},
    acl_command{"phoenix.members|bootstrap", operating},
    acl_command{"phoenix.members|leave", operating},
    acl_command{"phoenix.members|list", operating},
    acl_command{"phoenix.members|recover", operating},
    acl_command{"phoenix.members|remove", operating},
    acl_command{"phoenix.peer", operating},
    acl_command{"phoenix.peer|add", operating},
    acl_command{"phoenix.peer|remove", operating},
    acl_command{"phoenix.presence", pubsub | slow, acl_need::channel},
    acl_command{"phoenix.presence|count", pubsub | slow, acl_need::channel, -3},
    acl_command{"phoenix.presence|join", pubsub | slow, acl_need::channel, -3},
    acl_command{"phoenix.presence|leave", pubsub | slow, acl_need::channel, -3},
    acl_command{"phoenix.presence|list", pubsub | slow, acl_need::channel, -3},
    acl_command{"phoenix.raft", operating},
    acl_command{"phoenix.raft|add", operating},
    acl_command{"phoenix.raft|barrier", operating},
    acl_command{"phoenix.raft|bootstrap", operating},
    acl_command{"phoenix.raft|raise", operating},
    acl_command{"phoenix.raft|recover", operating},
    acl_command{"phoenix.raft|remove", operating},
    acl_command{"phoenix.raft|resolve", operating},
    acl_command{"phoenix.raft|revision", read | keyspace | slow, acl_need::any, 3},
    acl_command{"phoenix.raft|status", operating},
    acl_command{"phoenix.raft|transfer", operating},
    acl_command{"phoenix.reach", connection | slow},
    acl_command{"phoenix.repair", operating},
    acl_command{"phoenix.status", operating},
    acl_command{"phoenix.sync", operating},
    acl_command{"phoenix.token", connection | fast},
    acl_command{"phoenix.turns", operating},
    acl_command{"phoenix.turns|start", operating},
    acl_command{"phoenix.turns|stop", operating},
    acl_command{"phoenix.updates", operating},
    acl_command{"ping", connection | fast},
    acl_command{"psetex", write | string | slow, acl_need::write},
    acl_command{"psubscribe", pubsub | slow, acl_need::patterns},
    acl_command{"pttl", read | keyspace | fast, acl_need::read},
    acl_command{"publish", pubsub | fast, acl_need::channel},
    acl_command{"pubsub", slow},
    acl_command{"pubsub|channels", pubsub | slow},
    acl_command{"pubsub|help", slow, acl_need::nothing, 2},
    acl_command{"pubsub|numpat", pubsub | slow, acl_need::nothing, 2},
    acl_command{"pubsub|numsub", pubsub | slow},
    acl_command{"pubsub|shardchannels", pubsub | slow},
    acl_command{"pubsub|shardnumsub", pubsub | slow},
    acl_command{"punsubscribe", pubsub | slow},
    acl_command{"quit", connection | fast},
    acl_command{"randomkey", read | keyspace | slow},
    acl_command{"readonly", connection | fast},
    acl_command{"readwrite", connection | fast},
    acl_command{"rename", write | keyspace | slow, acl_need::read_write}.and_later_keys(acl_need::write),
    acl_command{"renamenx", write | keyspace | fast, acl_need::read_write}.and_later_keys(acl_need::write),
    acl_command{"reset", connection | fast},
    acl_command{"role", named("admin") | fast | dangerous},
    acl_command{"sadd", write | set | fast, acl_need::write},
    acl_command{"scan", read | keyspace | slow},
    acl_command{"scard", read | set | fast, acl_need::any},
    acl_command{"script", slow},
    acl_command{"script|exists", scripting, acl_need::nothing, -3},
    acl_command{"script|flush", scripting},
    acl_command{"script|help", scripting, acl_need::nothing, 2},
    acl_command{"script|kill", scripting, acl_need::nothing, 2},
    acl_command{"script|load", scripting, acl_need::nothing, 3},
    acl_command{"sdiff", read | set | slow, acl_need::read},
    acl_command{"sdiffstore", write | set | slow, acl_need::write}.and_later_keys(acl_need::read),
    acl_command{"select", connection | fast},
    // Redis counts these as administration. Here, they only tell an application where it is connected.
    acl_command{"sentinel", slow},
    acl_command{"sentinel|get-master-addr-by-name", connection | slow, acl_need::nothing, 3},
    acl_command{"sentinel|help", connection | slow, acl_need::nothing, 2},
    acl_command{"sentinel|master", connection | slow, acl_need::nothing, 3},
    acl_command{"sentinel|masters", connection | slow, acl_need::nothing, 2},
    acl_command{"sentinel|replicas", connection | slow, acl_need::nothing, 3},
    acl_command{"sentinel|sentinels", connection | slow, acl_need::nothing, 3},
    acl_command{"sentinel|slaves", connection | slow, acl_need::nothing, 3},
    acl_command{"set", write | string | slow, acl_need::write},
    acl_command{"setex", write | string | slow, acl_need::write},
    acl_command{"setnx", write | string | fast, acl_need::write},
    acl_command{"setrange", write | string | slow, acl_need::write},
    acl_command{"sinter", read | set | slow, acl_need::read},
    acl_command{"sintercard", read | set | slow, acl_need::read},
    acl_command{"sinterstore", write | set | slow, acl_need::write}.and_later_keys(acl_need::read),
    acl_command{"sismember", read | set | fast, acl_need::any},
    acl_command{"slowlog", slow},
    acl_command{"slowlog|get", operating},
    acl_command{"slowlog|help", slow, acl_need::nothing, 2},
    acl_command{"slowlog|len", operating, acl_need::nothing, 2},
    acl_command{"slowlog|reset", operating, acl_need::nothing, 2},
    acl_command{"smembers", read | set | slow, acl_need::read},
    acl_command{"smismember", read | set | fast, acl_need::read},
    acl_command{"smove", write | set | fast, acl_need::read_write}.and_later_keys(acl_need::write),
    acl_command{"spop", write | set | fast, acl_need::read_write},
    acl_command{"spublish", pubsub | fast, acl_need::channel},
    acl_command{"srandmember", read | set | slow, acl_need::read},
    acl_command{"srem", write | set | fast, acl_need::write},
    acl_command{"sscan", read | set | slow, acl_need::read},
    acl_command{"ssubscribe", pubsub | slow, acl_need::channels},
    acl_command{"strlen", read | string | fast, acl_need::any},
    acl_command{"subscribe", pubsub | slow, acl_need::channels},
    acl_command{"substr", read | string | slow, acl_need::read},
    acl_command{"sunion", read | set | slow, acl_need::read},
    acl_command{"sunionstore", write | set | slow, acl_need::write}.and_later_keys(acl_need::read),
    acl_command{"sunsubscribe", pubsub | slow},
    acl_command{"time", fast},
    acl_command{"touch", read | keyspace | fast, acl_need::any},
    acl_command{"ttl", read | keyspace | fast, acl_need::read},
    acl_command{"type", read | keyspace | fast, acl_need::any},
    acl_command{"unlink", write | keyspace | fast, acl_need::write},
    acl_command{"unsubscribe", pubsub | slow},
    acl_command{"unwatch", transaction | fast},
    acl_command{"wait", connection | slow},
    acl_command{"waitaof", connection | slow},
    acl_command{"watch", transaction | fast, acl_need::any},
};

static_assert(std::ranges::is_sorted(entries, {}, &acl_command::parent));
static_assert(entries.size() <= acl_commands_max);

} // namespace acl_table

} // namespace

std::string lower_case(std::string_view text) {
    std::string lower(text);
    std::ranges::transform(lower, lower.begin(), to_lower);
    return lower;
}

std::optional<acl_categories> acl_category_of(std::string_view name) noexcept {
    for (std::size_t bit = 0; bit < acl_category_names.size(); ++bit) {
        if (equals_nocase(name, acl_category_names[bit])) {
            return acl_categories{1} << bit;
        }
    }
    return std::nullopt;
}

std::span<const acl_command> all_acl_commands() noexcept {
    return acl_table::entries;
}

std::span<const acl_command> acl_family_of(std::string_view name) noexcept {
    return std::ranges::equal_range(acl_table::entries, name, {}, &acl_command::parent);
}

const acl_command* find_acl_command(const command& what, std::span<const std::string_view> request) {
    const std::span<const acl_command> family = acl_family_of(what.name);
    if (family.empty()) {
        refuse(fmt::format("NOPERM the command '{}' has no categories", what.name));
    }
    if (family.size() == 1 || request.size() == 1) {
        return &family.front();
    }
    for (const acl_command& each : family.subspan(1)) {
        if (equals_nocase(each.name.substr(what.name.size() + 1), request[1])) {
            if (!each.accepts(request.size())) {
                refuse_count(each.name);
            }
            return &each;
        }
    }
    // The handlers of these commands answer an unknown subcommand with a list of the known ones.
    return what.name.starts_with("phoenix.") ? &family.front() : nullptr;
}

const acl_command& acl_command_of(const command& what, std::span<const std::string_view> request) {
    if (const acl_command* const found = find_acl_command(what, request)) {
        return *found;
    }
    std::string upper(what.name);
    std::ranges::transform(upper, upper.begin(), [](char c) { return static_cast<char>(c - ('a' - 'A')); });
    refuse_subcommand(upper, request[1]);
}

} // namespace resp
