#include <peer/consensus/raft_commands.hpp>

#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>
#include <peer/consensus/raft_keys.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <stdexcept>
#include <string>

namespace resp {

namespace {

// Checking arguments and writing values into the reply can throw, so a command does both before it changes a key.

/// Returns null if the key `c[1]` is missing. Refuses the command if the key has another type.
template <class Content>
[[nodiscard]] const Content* content_of(const raft_call& c) {
    const raft_value* const found = c.keys.find(c[1]);
    if (found != nullptr && !std::holds_alternative<Content>(found->content)) {
        refuse_type();
    }
    return found != nullptr ? &std::get<Content>(found->content) : nullptr;
}

void reply_text(const raft_call& c, const std::string* text) {
    text != nullptr ? c.reply.bulk(*text) : c.reply.null();
}

// --- Deadlines.

/// Converts milliseconds since 1970 to an expiry. A time in the past gives the deadline 0.
[[nodiscard]] raft_expiry expiry_at(const raft_call& c, std::int64_t time) {
    if (time <= c.since_1970) {
        return {};
    }
    return {c.keys.now() + static_cast<std::uint64_t>(time - c.since_1970), static_cast<std::uint64_t>(time)};
}

[[nodiscard]] std::optional<raft_expiry> expiry_argument(const raft_call& c, std::string_view text,
                                                         std::optional<time_unit> unit) {
    if (!unit) {
        return std::nullopt;
    }
    return expiry_at(c, positive_time_argument(c[0], text, *unit, c.since_1970));
}

/// Sets or removes the deadline of the key `c[1]`, which must exist. Deletes the key if the deadline has passed.
void apply_expiry(const raft_call& c, std::optional<raft_expiry> expiry) {
    if (expiry && expiry->deadline == 0) {
        c.keys.erase(c[1]);
    } else {
        c.keys.set_expiry(c[1], expiry);
    }
}

template <const time_unit& Unit>
void raft_expire(const raft_call& c) {
    const expire_options options(c.arguments);
    const raft_expiry wanted = expiry_at(c, time_argument(c[0], c[2], Unit, c.since_1970));
    // The Raft group's clock drifts from Unix time. So the options GT and LT compare Unix times only if the argument is
    // an absolute time.
    constexpr auto time = Unit.is_absolute ? &raft_expiry::since_1970 : &raft_expiry::deadline;
    const raft_value* const found = c.keys.find(c[1]);
    const bool changes =
        found != nullptr && options.allow(found->expiry ? *found->expiry.*time : never, wanted.*time);
    if (changes) {
        apply_expiry(c, wanted);
    }
    c.reply.integer(changes ? 1 : 0);
}

template <const time_unit& Unit>
void raft_ttl(const raft_call& c) {
    const raft_value* const found = c.keys.find(c[1]);
    if (found == nullptr || !found->expiry) {
        c.reply.integer(found == nullptr ? -2 : -1);
        return;
    }
    const auto time = static_cast<std::int64_t>(Unit.is_absolute ? found->expiry->since_1970
                                                                 : found->expiry->deadline - c.keys.now());
    c.reply.integer(Unit.milliseconds == 1 ? time : to_seconds(time));
}

/// Returns false if the key `c[1]` is missing or has no deadline.
bool remove_expiry(const raft_call& c) {
    const raft_value* const found = c.keys.find(c[1]);
    const bool expires = found != nullptr && found->expiry;
    if (expires) {
        c.keys.set_expiry(c[1], std::nullopt);
    }
    return expires;
}

void raft_persist(const raft_call& c) {
    c.reply.integer(remove_expiry(c) ? 1 : 0);
}

// --- Strings.

void set_text(const raft_call& c, std::string_view text, std::optional<raft_expiry> expiry = {}) {
    c.keys.change(c[1]) = std::string(text);
    apply_expiry(c, expiry);
}

void raft_get(const raft_call& c) {
    reply_text(c, content_of<std::string>(c));
}

void raft_set(const raft_call& c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    const std::optional<raft_expiry> expiry = expiry_argument(c, options.time, options.unit);
    const raft_value* const found = c.keys.find(c[1]);
    const bool writes = found != nullptr ? !options.only_new : !options.only_known;
    if (options.gets) {
        raft_get(c);
    } else {
        writes ? c.reply.ok() : c.reply.null();
    }
    if (writes) {
        set_text(c, c[2], options.keeps_deadline && found != nullptr ? found->expiry : expiry);
    }
}

void raft_setnx(const raft_call& c) {
    const bool is_new = c.keys.find(c[1]) == nullptr;
    if (is_new) {
        set_text(c, c[2]);
    }
    c.reply.integer(is_new ? 1 : 0);
}

template <const time_unit& Unit>
void raft_setex(const raft_call& c) {
    set_text(c, c[3], expiry_argument(c, c[2], Unit));
    c.reply.ok();
}

void raft_getset(const raft_call& c) {
    raft_get(c);
    set_text(c, c[2]);
}

void raft_getdel(const raft_call& c) {
    raft_get(c);
    c.keys.erase(c[1]);
}

void raft_getex(const raft_call& c) {
    const string_options options(c.arguments, string_options::command_kind::getex);
    const std::string* const found = content_of<std::string>(c);
    reply_text(c, found);
    if (found != nullptr && options.unit) {
        apply_expiry(c, expiry_argument(c, options.time, options.unit));
    } else if (options.persists) {
        remove_expiry(c);
    }
}

void raft_mget(const raft_call& c) {
    c.reply.array(c.count() - 1);
    for (const std::string_view key : c.arguments.subspan(1)) {
        const raft_value* const found = c.keys.find(key);
        reply_text(c, found != nullptr ? std::get_if<std::string>(&found->content) : nullptr);
    }
}

void raft_mset(const raft_call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("mset");
    }
    for (std::size_t at = 1; at < c.count(); at += 2) {
        c.keys.change(c[at]) = std::string(c[at + 1]);
        c.keys.set_expiry(c[at], std::nullopt);
    }
    c.reply.ok();
}

[[nodiscard]] std::size_t length_of(const raft_call& c) {
    const std::string* const found = content_of<std::string>(c);
    return found != nullptr ? found->size() : 0;
}

void raft_strlen(const raft_call& c) {
    c.reply.integer(static_cast<std::int64_t>(length_of(c)));
}

void raft_append(const raft_call& c) {
    if (length_of(c) + c[2].size() > raft_value_bytes_max) {
        refuse("ERR string exceeds maximum allowed size (1 MiB)");
    }
    std::get<std::string>(c.keys.change(c[1])) += c[2];
    raft_strlen(c);
}

void add_number(const raft_call& c, std::int64_t amount) {
    const std::string* const found = content_of<std::string>(c);
    const std::int64_t sum = checked_sum(found != nullptr ? integer_argument(*found) : 0, amount);
    c.keys.change(c[1]) = std::to_string(sum);
    c.reply.integer(sum);
}

// --- Keys.

void raft_del(const raft_call& c) {
    std::int64_t deleted = 0;
    for (const std::string_view key : c.arguments.subspan(1)) {
        deleted += c.keys.erase(key) ? 1 : 0;
    }
    c.reply.integer(deleted);
}

void raft_exists(const raft_call& c) {
    c.reply.integer(std::ranges::count_if(c.arguments.subspan(1),
                                          [&](std::string_view key) { return c.keys.find(key) != nullptr; }));
}

void raft_type(const raft_call& c) {
    const raft_value* const found = c.keys.find(c[1]);
    c.reply.simple(found == nullptr                                      ? "none"
                   : std::holds_alternative<std::string>(found->content) ? "string"
                                                                         : "hash");
}

void raft_revision(const raft_call& c) {
    if (!c[2].starts_with(raft_prefix)) {
        refuse("ERR expected a key that begins with raft:, found " + std::string(c[2]));
    }
    c.reply.integer(static_cast<std::int64_t>(c.keys.version(c[2]).revision));
}

// --- Hashes.

/// Returns an empty hash for a missing key.
[[nodiscard]] const raft_hash& fields_of(const raft_call& c) {
    static const raft_hash no_fields;
    const raft_hash* const found = content_of<raft_hash>(c);
    return found != nullptr ? *found : no_fields;
}

[[nodiscard]] const std::string* field_of(const raft_call& c, std::string_view name) {
    const raft_hash& fields = fields_of(c);
    const auto found = fields.find(name);
    return found != fields.end() ? &found->second : nullptr;
}

/// Creates the hash if the key is missing.
[[nodiscard]] raft_hash& change_fields(const raft_call& c) {
    const bool is_new = fields_of(c).empty();
    auto& content = c.keys.change(c[1]);
    return is_new ? content.emplace<raft_hash>() : std::get<raft_hash>(content);
}

/// Returns the number of new fields.
std::int64_t set_fields(const raft_call& c, std::string_view name) {
    if (c.count() % 2 != 0) {
        refuse_count(name);
    }
    raft_hash& fields = change_fields(c);
    std::int64_t added = 0;
    for (std::size_t at = 2; at < c.count(); at += 2) {
        added += fields.insert_or_assign(std::string(c[at]), std::string(c[at + 1])).second ? 1 : 0;
    }
    return added;
}

void raft_hmset(const raft_call& c) {
    set_fields(c, "hmset");
    c.reply.ok();
}

void raft_hmget(const raft_call& c) {
    c.reply.array(c.count() - 2);
    for (const std::string_view name : c.arguments.subspan(2)) {
        reply_text(c, field_of(c, name));
    }
}

void raft_hgetall(const raft_call& c) {
    const raft_hash& fields = fields_of(c);
    c.reply.map(fields.size());
    for (const auto& [name, text] : fields) {
        c.reply.bulk(name);
        c.reply.bulk(text);
    }
}

/// Replies with all matching fields at once, as for ordinary keys.
void raft_hscan(const raft_call& c) {
    (void)cursor_argument(c[2]);
    const raft_hash& fields = fields_of(c);
    const std::string_view pattern = fields.empty() ? "" : scan_options(c.arguments, 3).pattern;
    reply_writer matching = c.reply.for_elements();
    std::size_t count = 0;
    for (const auto& [name, text] : fields) {
        if (matches_glob(pattern, name)) {
            matching.bulk(name);
            matching.bulk(text);
            count += 2;
        }
    }
    c.reply.array(2);
    c.reply.bulk("0");
    c.reply.array(count);
    c.reply.append(matching);
}

void raft_hdel(const raft_call& c) {
    std::int64_t deleted = 0;
    for (const std::string_view name : c.arguments.subspan(2)) {
        if (field_of(c, name) == nullptr) {
            continue;
        }
        ++deleted;
        if (fields_of(c).size() == 1) {
            c.keys.erase(c[1]);
        } else {
            change_fields(c).erase(std::string(name));
        }
    }
    c.reply.integer(deleted);
}

void raft_hincrby(const raft_call& c) {
    const std::int64_t amount = integer_argument(c[3]);
    const std::string* const found = field_of(c, c[2]);
    const std::optional<std::int64_t> before = found != nullptr ? parse_integer(*found) : 0;
    if (!before) {
        refuse("ERR hash value is not an integer");
    }
    const std::int64_t sum = checked_sum(*before, amount);
    change_fields(c).insert_or_assign(std::string(c[2]), std::to_string(sum));
    c.reply.integer(sum);
}

// --- Keyless commands that are allowed in MULTI blocks.

void raft_ping(const raft_call& c) {
    if (c.count() > 2) {
        refuse_count("ping");
    }
    c.count() == 2 ? c.reply.bulk(c[1]) : c.reply.simple("PONG");
}

void raft_select(const raft_call& c) {
    // The executor has refused all other databases than 0.
    c.reply.ok();
}

struct raft_command {
    std::string_view name;
    void (*handler)(const raft_call&);
};

// Sorted by name.
constexpr auto raft_commands = std::to_array<raft_command>({
    {"append", raft_append},
    {"decr",
     [](const raft_call& c) {
         add_number(c, -1);
     }},
    {"decrby",
     [](const raft_call& c) {
         add_number(c, decrement_argument(c[2]));
     }},
    {"del", raft_del},
    {"echo", raft_ping},
    {"exists", raft_exists},
    {"expire", raft_expire<seconds_from_now>},
    {"expireat", raft_expire<unix_seconds>},
    {"expiretime", raft_ttl<unix_seconds>},
    {"get", raft_get},
    {"getdel", raft_getdel},
    {"getex", raft_getex},
    {"getset", raft_getset},
    {"hdel", raft_hdel},
    {"hget",
     [](const raft_call& c) {
         reply_text(c, field_of(c, c[2]));
     }},
    {"hgetall", raft_hgetall},
    {"hincrby", raft_hincrby},
    {"hlen",
     [](const raft_call& c) {
         c.reply.integer(std::ssize(fields_of(c)));
     }},
    {"hmget", raft_hmget},
    {"hmset", raft_hmset},
    {"hscan", raft_hscan},
    {"hset",
     [](const raft_call& c) {
         c.reply.integer(set_fields(c, "hset"));
     }},
    {"incr",
     [](const raft_call& c) {
         add_number(c, 1);
     }},
    {"incrby",
     [](const raft_call& c) {
         add_number(c, integer_argument(c[2]));
     }},
    {"mget", raft_mget},
    {"mset", raft_mset},
    {"persist", raft_persist},
    {"pexpire", raft_expire<milliseconds_from_now>},
    {"pexpireat", raft_expire<unix_millis>},
    {"pexpiretime", raft_ttl<unix_millis>},
    {"ping", raft_ping},
    {"psetex", raft_setex<milliseconds_from_now>},
    {"pttl", raft_ttl<milliseconds_from_now>},
    {"select", raft_select},
    {"set", raft_set},
    {"setex", raft_setex<seconds_from_now>},
    {"setnx", raft_setnx},
    {"strlen", raft_strlen},
    {"ttl", raft_ttl<seconds_from_now>},
    {"type", raft_type},
    {"unlink", raft_del},
    {"unwatch",
     [](const raft_call& c) {
         c.reply.ok();
     }},
});

static_assert(std::ranges::is_sorted(raft_commands, {}, &raft_command::name));

[[nodiscard]] const raft_command* find_raft(std::string_view name) noexcept {
    const auto found = std::ranges::lower_bound(raft_commands, name, {}, &raft_command::name);
    return found != raft_commands.end() && found->name == name ? &*found : nullptr;
}

void dispatch(const raft_call& c) {
    if (is_revision_request(c.arguments)) {
        raft_revision(c);
        return;
    }
    // Validates the request again, since a bad entry in the Raft log would stop all peers, even after restarts.
    const command* const known = c.count() > 0 ? find_command(c[0]) : nullptr;
    const raft_command* const found = known != nullptr ? find_raft(known->name) : nullptr;
    if (found == nullptr || !known->accepts(c.count())) {
        refuse("ERR this request is not supported for keys that begin with raft:");
    }
    found->handler(c);
}

} // namespace

void run_raft(const raft_call& c) {
    const std::size_t begin = c.reply.size();
    try {
        dispatch(c);
    } catch (const command_error& refused) {
        c.reply.cut_back(begin);
        c.reply.error(refused.what());
    } catch (const std::length_error& too_large) {
        c.reply.cut_back(begin);
        c.reply.error(std::string("ERR ") + too_large.what());
    }
}

bool is_raft_command(std::string_view name) noexcept {
    return find_raft(name) != nullptr;
}

bool is_revision_request(std::span<const std::string_view> request) noexcept {
    return request.size() == 3 && equals_nocase(request[0], "phoenix.raft") &&
           equals_nocase(request[1], "revision");
}

} // namespace resp
