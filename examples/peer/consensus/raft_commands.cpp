#include <peer/consensus/raft_commands.hpp>

#include <peer/consensus/raft_keys.hpp>
#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>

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
[[nodiscard]] const Content* content_of(const agreed_call& c) {
    const agreed_value* const found = c.keys.find(c[1]);
    if (found != nullptr && !std::holds_alternative<Content>(found->content)) {
        refuse_type();
    }
    return found != nullptr ? &std::get<Content>(found->content) : nullptr;
}

void reply_text(const agreed_call& c, const std::string* text) {
    text != nullptr ? c.reply.bulk(*text) : c.reply.null();
}

// --- Deadlines.

/// Converts milliseconds since 1970 to an expiry. A time in the past gives the deadline 0.
[[nodiscard]] agreed_expiry expiry_at(const agreed_call& c, std::int64_t time) {
    if (time <= c.since_1970) {
        return {};
    }
    return {c.keys.now() + static_cast<std::uint64_t>(time - c.since_1970), static_cast<std::uint64_t>(time)};
}

[[nodiscard]] std::optional<agreed_expiry> expiry_argument(const agreed_call& c, std::string_view text,
                                                           std::optional<time_unit> unit) {
    if (!unit) {
        return std::nullopt;
    }
    return expiry_at(c, positive_time_argument(c[0], text, *unit, c.since_1970));
}

/// Sets or removes the deadline of the key `c[1]`, which must exist. Deletes the key if the deadline has passed.
void apply_expiry(const agreed_call& c, std::optional<agreed_expiry> expiry) {
    if (expiry && expiry->deadline == 0) {
        c.keys.erase(c[1]);
    } else {
        c.keys.set_expiry(c[1], expiry);
    }
}

template <const time_unit& Unit>
void agreed_expire(const agreed_call& c) {
    const expire_options options(c.arguments);
    const agreed_expiry wanted = expiry_at(c, time_argument(c[0], c[2], Unit, c.since_1970));
    // The Raft group's clock drifts from Unix time. So the options GT and LT compare Unix times only if the argument is
    // an absolute time.
    constexpr auto time = Unit.is_absolute ? &agreed_expiry::since_1970 : &agreed_expiry::deadline;
    const agreed_value* const found = c.keys.find(c[1]);
    const bool changes =
        found != nullptr && options.allow(found->expiry ? *found->expiry.*time : never, wanted.*time);
    if (changes) {
        apply_expiry(c, wanted);
    }
    c.reply.integer(changes ? 1 : 0);
}

template <const time_unit& Unit>
void agreed_ttl(const agreed_call& c) {
    const agreed_value* const found = c.keys.find(c[1]);
    if (found == nullptr || !found->expiry) {
        c.reply.integer(found == nullptr ? -2 : -1);
        return;
    }
    const auto time = static_cast<std::int64_t>(Unit.is_absolute ? found->expiry->since_1970
                                                                 : found->expiry->deadline - c.keys.now());
    c.reply.integer(Unit.milliseconds == 1 ? time : to_seconds(time));
}

/// Returns false if the key `c[1]` is missing or has no deadline.
bool remove_expiry(const agreed_call& c) {
    const agreed_value* const found = c.keys.find(c[1]);
    const bool expires = found != nullptr && found->expiry;
    if (expires) {
        c.keys.set_expiry(c[1], std::nullopt);
    }
    return expires;
}

void agreed_persist(const agreed_call& c) {
    c.reply.integer(remove_expiry(c) ? 1 : 0);
}

// --- Strings.

void set_text(const agreed_call& c, std::string_view text, std::optional<agreed_expiry> expiry = {}) {
    c.keys.change(c[1]) = std::string(text);
    apply_expiry(c, expiry);
}

void agreed_get(const agreed_call& c) {
    reply_text(c, content_of<std::string>(c));
}

void agreed_set(const agreed_call& c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    const std::optional<agreed_expiry> expiry = expiry_argument(c, options.time, options.unit);
    const agreed_value* const found = c.keys.find(c[1]);
    const bool writes = found != nullptr ? !options.only_new : !options.only_known;
    if (options.gets) {
        agreed_get(c);
    } else {
        writes ? c.reply.ok() : c.reply.null();
    }
    if (writes) {
        set_text(c, c[2], options.keeps_deadline && found != nullptr ? found->expiry : expiry);
    }
}

void agreed_setnx(const agreed_call& c) {
    const bool is_new = c.keys.find(c[1]) == nullptr;
    if (is_new) {
        set_text(c, c[2]);
    }
    c.reply.integer(is_new ? 1 : 0);
}

template <const time_unit& Unit>
void agreed_setex(const agreed_call& c) {
    set_text(c, c[3], expiry_argument(c, c[2], Unit));
    c.reply.ok();
}

void agreed_getset(const agreed_call& c) {
    agreed_get(c);
    set_text(c, c[2]);
}

void agreed_getdel(const agreed_call& c) {
    agreed_get(c);
    c.keys.erase(c[1]);
}

void agreed_getex(const agreed_call& c) {
    const string_options options(c.arguments, string_options::command_kind::getex);
    const std::string* const found = content_of<std::string>(c);
    reply_text(c, found);
    if (found != nullptr && options.unit) {
        apply_expiry(c, expiry_argument(c, options.time, options.unit));
    } else if (options.persists) {
        remove_expiry(c);
    }
}

void agreed_mget(const agreed_call& c) {
    c.reply.array(c.count() - 1);
    for (const std::string_view key : c.arguments.subspan(1)) {
        const agreed_value* const found = c.keys.find(key);
        reply_text(c, found != nullptr ? std::get_if<std::string>(&found->content) : nullptr);
    }
}

void agreed_mset(const agreed_call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("mset");
    }
    for (std::size_t at = 1; at < c.count(); at += 2) {
        c.keys.change(c[at]) = std::string(c[at + 1]);
        c.keys.set_expiry(c[at], std::nullopt);
    }
    c.reply.ok();
}

[[nodiscard]] std::size_t length_of(const agreed_call& c) {
    const std::string* const found = content_of<std::string>(c);
    return found != nullptr ? found->size() : 0;
}

void agreed_strlen(const agreed_call& c) {
    c.reply.integer(static_cast<std::int64_t>(length_of(c)));
}

void agreed_append(const agreed_call& c) {
    if (length_of(c) + c[2].size() > agreed_value_bytes_max) {
        refuse("ERR string exceeds maximum allowed size (1 MiB)");
    }
    std::get<std::string>(c.keys.change(c[1])) += c[2];
    agreed_strlen(c);
}

void add_number(const agreed_call& c, std::int64_t amount) {
    const std::string* const found = content_of<std::string>(c);
    const std::int64_t sum = checked_sum(found != nullptr ? integer_argument(*found) : 0, amount);
    c.keys.change(c[1]) = std::to_string(sum);
    c.reply.integer(sum);
}

// --- Keys.

void agreed_del(const agreed_call& c) {
    std::int64_t deleted = 0;
    for (const std::string_view key : c.arguments.subspan(1)) {
        deleted += c.keys.erase(key) ? 1 : 0;
    }
    c.reply.integer(deleted);
}

void agreed_exists(const agreed_call& c) {
    c.reply.integer(std::ranges::count_if(c.arguments.subspan(1),
                                          [&](std::string_view key) { return c.keys.find(key) != nullptr; }));
}

void agreed_type(const agreed_call& c) {
    const agreed_value* const found = c.keys.find(c[1]);
    c.reply.simple(found == nullptr                                      ? "none"
                   : std::holds_alternative<std::string>(found->content) ? "string"
                                                                         : "hash");
}

void agreed_revision(const agreed_call& c) {
    if (!c[2].starts_with(agreed_prefix)) {
        refuse("ERR expected a key that begins with raft:, found " + std::string(c[2]));
    }
    c.reply.integer(static_cast<std::int64_t>(c.keys.version(c[2]).revision));
}

// --- Hashes.

/// Returns an empty hash for a missing key.
[[nodiscard]] const agreed_hash& fields_of(const agreed_call& c) {
    static const agreed_hash no_fields;
    const agreed_hash* const found = content_of<agreed_hash>(c);
    return found != nullptr ? *found : no_fields;
}

[[nodiscard]] const std::string* field_of(const agreed_call& c, std::string_view name) {
    const agreed_hash& fields = fields_of(c);
    const auto found = fields.find(name);
    return found != fields.end() ? &found->second : nullptr;
}

/// Creates the hash if the key is missing.
[[nodiscard]] agreed_hash& change_fields(const agreed_call& c) {
    const bool is_new = fields_of(c).empty();
    auto& content = c.keys.change(c[1]);
    return is_new ? content.emplace<agreed_hash>() : std::get<agreed_hash>(content);
}

/// Returns the number of new fields.
std::int64_t set_fields(const agreed_call& c, std::string_view name) {
    if (c.count() % 2 != 0) {
        refuse_count(name);
    }
    agreed_hash& fields = change_fields(c);
    std::int64_t added = 0;
    for (std::size_t at = 2; at < c.count(); at += 2) {
        added += fields.insert_or_assign(std::string(c[at]), std::string(c[at + 1])).second ? 1 : 0;
    }
    return added;
}

void agreed_hmset(const agreed_call& c) {
    set_fields(c, "hmset");
    c.reply.ok();
}

void agreed_hmget(const agreed_call& c) {
    c.reply.array(c.count() - 2);
    for (const std::string_view name : c.arguments.subspan(2)) {
        reply_text(c, field_of(c, name));
    }
}

void agreed_hgetall(const agreed_call& c) {
    const agreed_hash& fields = fields_of(c);
    c.reply.map(fields.size());
    for (const auto& [name, text] : fields) {
        c.reply.bulk(name);
        c.reply.bulk(text);
    }
}

/// Replies with all matching fields at once, as for ordinary keys.
void agreed_hscan(const agreed_call& c) {
    (void)cursor_argument(c[2]);
    const agreed_hash& fields = fields_of(c);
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

void agreed_hdel(const agreed_call& c) {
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

void agreed_hincrby(const agreed_call& c) {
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

void agreed_ping(const agreed_call& c) {
    if (c.count() > 2) {
        refuse_count("ping");
    }
    c.count() == 2 ? c.reply.bulk(c[1]) : c.reply.simple("PONG");
}

void agreed_select(const agreed_call& c) {
    // The executor has refused all other databases than 0.
    c.reply.ok();
}

struct agreed_command {
    std::string_view name;
    void (*handler)(const agreed_call&);
};

// Sorted by name.
constexpr auto agreed_commands = std::to_array<agreed_command>({
    {"append", agreed_append},
    {"decr",
     [](const agreed_call& c) {
         add_number(c, -1);
     }},
    {"decrby",
     [](const agreed_call& c) {
         add_number(c, decrement_argument(c[2]));
     }},
    {"del", agreed_del},
    {"echo", agreed_ping},
    {"exists", agreed_exists},
    {"expire", agreed_expire<seconds_from_now>},
    {"expireat", agreed_expire<unix_seconds>},
    {"expiretime", agreed_ttl<unix_seconds>},
    {"get", agreed_get},
    {"getdel", agreed_getdel},
    {"getex", agreed_getex},
    {"getset", agreed_getset},
    {"hdel", agreed_hdel},
    {"hget",
     [](const agreed_call& c) {
         reply_text(c, field_of(c, c[2]));
     }},
    {"hgetall", agreed_hgetall},
    {"hincrby", agreed_hincrby},
    {"hlen",
     [](const agreed_call& c) {
         c.reply.integer(std::ssize(fields_of(c)));
     }},
    {"hmget", agreed_hmget},
    {"hmset", agreed_hmset},
    {"hscan", agreed_hscan},
    {"hset",
     [](const agreed_call& c) {
         c.reply.integer(set_fields(c, "hset"));
     }},
    {"incr",
     [](const agreed_call& c) {
         add_number(c, 1);
     }},
    {"incrby",
     [](const agreed_call& c) {
         add_number(c, integer_argument(c[2]));
     }},
    {"mget", agreed_mget},
    {"mset", agreed_mset},
    {"persist", agreed_persist},
    {"pexpire", agreed_expire<milliseconds_from_now>},
    {"pexpireat", agreed_expire<unix_millis>},
    {"pexpiretime", agreed_ttl<unix_millis>},
    {"ping", agreed_ping},
    {"psetex", agreed_setex<milliseconds_from_now>},
    {"pttl", agreed_ttl<milliseconds_from_now>},
    {"select", agreed_select},
    {"set", agreed_set},
    {"setex", agreed_setex<seconds_from_now>},
    {"setnx", agreed_setnx},
    {"strlen", agreed_strlen},
    {"ttl", agreed_ttl<seconds_from_now>},
    {"type", agreed_type},
    {"unlink", agreed_del},
    {"unwatch",
     [](const agreed_call& c) {
         c.reply.ok();
     }},
});

static_assert(std::ranges::is_sorted(agreed_commands, {}, &agreed_command::name));

[[nodiscard]] const agreed_command* find_agreed(std::string_view name) noexcept {
    const auto found = std::ranges::lower_bound(agreed_commands, name, {}, &agreed_command::name);
    return found != agreed_commands.end() && found->name == name ? &*found : nullptr;
}

void dispatch(const agreed_call& c) {
    if (is_revision_request(c.arguments)) {
        agreed_revision(c);
        return;
    }
    // Validates the request again, since a bad entry in the Raft log would stop all peers, even after restarts.
    const command* const known = c.count() > 0 ? find_command(c[0]) : nullptr;
    const agreed_command* const found = known != nullptr ? find_agreed(known->name) : nullptr;
    if (found == nullptr || !known->accepts(c.count())) {
        refuse("ERR this request is not supported for keys that begin with raft:");
    }
    found->handler(c);
}

} // namespace

void run_agreed(const agreed_call& c) {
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

bool is_agreed_command(std::string_view name) noexcept {
    return find_agreed(name) != nullptr;
}

bool is_revision_request(std::span<const std::string_view> request) noexcept {
    return request.size() == 3 && equals_nocase(request[0], "phoenix.raft") &&
           equals_nocase(request[1], "revision");
}

} // namespace resp
