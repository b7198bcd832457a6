// The commands that work both on ordinary keys and on consensus keys. `c` is a `call` or a `raft_call`.
//
// Checking arguments and writing values into the reply can throw, so a command does both before it changes a key.
#pragma once

#include <peer/commands/command_options.hpp>
#include <peer/commands/raft_call.hpp>

namespace resp {

/// Replies with a string or a field, or with null if it does not exist.
void reply_scalar(const basic_call& c, const auto& value) {
    value.exists() ? write_scalar(c.reply, value) : c.reply.null();
}

/// Replies with a key's string. `as_string` gets the key's value or null, and decides about other types.
template <class Call>
void reply_string_of(const Call& c, std::string_view key, auto as_string) {
    if constexpr (Call::is_ordinary) {
        const auto found = c.keys().find_or_peek(key);
        if (const auto* const text = std::get_if<std::string_view>(&found)) {
            return c.reply.bulk(*text);
        }
        const redis_value* const value = as_string(std::get<const redis_value*>(found));
        reply_string(c, value);
    } else {
        reply_string(c, as_string(c.keys().find(key)));
    }
}

void reply_string(const basic_call& c, const auto* value) {
    value != nullptr ? write_scalar(c.reply, value->string()) : c.reply.null();
}

inline void reply_found(const basic_call& c) {
    c.reply.integer(c.found);
}

void reply_ok(auto& c) {
    c.reply.ok();
}

/// Returns `is_needed`, and records a write that is not needed as skipped.
bool writes_if(auto& c, bool is_needed) {
    if (!is_needed) {
        c.skip_write();
    }
    return is_needed;
}

/// Also runs ECHO.
void run_ping(auto& c) {
    if (c.count() > 2) {
        refuse_count("ping");
    }
    if constexpr (requires { c.client; }) {
        if (c.client.is_only_listening() && c.is(0, "PING")) {
            c.reply.array(2);
            return c.reply.key("pong").bulk(c.count() == 2 ? c[1] : std::string_view());
        }
    }
    if (c.count() == 2) {
        c.echo(c[1]);
    } else {
        c.reply.simple("PONG");
    }
}

void run_time(auto& c) {
    const std::int64_t milliseconds = c.unix_now();
    c.reply.array(2);
    c.reply.bulk(std::to_string(milliseconds / 1000));
    c.reply.bulk(std::to_string(milliseconds % 1000 * 1000));
}

// --- Keys.

/// Returns the value of a key of any type; null if the key does not exist.
[[nodiscard]] const auto* find_any(auto& c, std::string_view key) {
    const auto* const found = c.keys().find(key);
    return type_of(found) != redis_value::type::none ? found : nullptr;
}

void run_type(auto& c) {
    c.reply.simple(name_of(type_of(c.keys().find(c[1]))));
}

/// Also runs TOUCH.
void run_exists(auto& c) {
    const auto look = [](auto& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            on.found += find_any(on, on[from]) != nullptr ? 1 : 0;
        }
    };
    handle_elements(c, 1, 1, look, reply_found);
}

void run_del(auto& c) {
    const auto remove = [](auto& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            on.found += writes_if(on, on.keys().remove(on[from])) ? 1 : 0;
        }
    };
    handle_elements(c, 1, 1, remove, reply_found);
}

// --- Deadlines.

/// Converts a time argument, as in SET, to a deadline. Refuses a time that is zero, negative or too large.
[[nodiscard]] std::uint64_t deadline_argument(auto& c, std::string_view text, time_unit unit) {
    return c.to_deadline(positive_time_argument(c[0], text, unit, c.unix_now()));
}

/// Sets the deadline of the key `c[1]`, which must exist, or deletes the key if the deadline has passed.
void expire(auto& c, std::uint64_t deadline) {
    if (deadline <= c.now()) {
        c.keys().remove(c[1]);
    } else {
        c.set_deadline(c[1], deadline);
    }
}

template <const time_unit& Unit, class Call>
void run_expire(Call& c) {
    const expire_options options(c.arguments);
    const std::uint64_t deadline = c.to_deadline(time_argument(c[0], c[2], Unit, c.unix_now()));
    const auto* const found = find_any(c, c[1]);
    const bool changes = found != nullptr && options.allow(found->deadline(), deadline);
    if (writes_if(c, changes)) {
        expire(c, deadline);
    }
    c.reply.integer(changes ? 1 : 0);
}

void run_persist(auto& c) {
    const auto* const found = find_any(c, c[1]);
    const bool expires = found != nullptr && found->deadline() != never;
    if (writes_if(c, expires)) {
        c.set_deadline(c[1], never);
    }
    c.reply.integer(expires ? 1 : 0);
}

/// With an absolute unit, runs EXPIRETIME or PEXPIRETIME.
template <const time_unit& Unit>
void run_ttl(auto& c) {
    const auto* const found = find_any(c, c[1]);
    if (found == nullptr || found->deadline() == never) {
        c.reply.integer(found == nullptr ? -2 : -1);
        return;
    }
    const std::int64_t time =
        Unit.is_absolute ? c.unix_deadline(*found) : static_cast<std::int64_t>(found->deadline() - c.now());
    c.reply.integer(Unit.milliseconds == 1 ? time : to_seconds(time));
}

// --- Strings.

/// Sets the key `c[1]`, or deletes it if the deadline has passed.
template <class Call>
void set_string(Call& c, std::string_view text, std::uint64_t deadline) {
    if (deadline == never || deadline > c.now()) {
        c.set(c[1], text, deadline);
        return;
    }
    if constexpr (!Call::is_ordinary) {
        // WATCH must notice the write, even if the key was missing.
        c.set(c[1], text, never);
    }
    c.keys().remove(c[1]);
}

void run_get(auto& c) {
    reply_string_of(c, c[1], [](const auto* found) { return expect_type(found, redis_value::type::string); });
}

template <class Call>
void run_set(Call& c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    const std::uint64_t deadline = options.unit ? deadline_argument(c, options.time, *options.unit) : never;
    if constexpr (Call::is_ordinary) {
        if (options.only_new && options.unit) {
            c.owner.check_lock_attempt(c[1]);
        }
    }
    // Only NX, XX and KEEPTTL need to look up the key before it is written.
    const bool depends_on_key = options.only_new || options.only_known || options.keeps_deadline;
    const bool exists = depends_on_key && find_any(c, c[1]) != nullptr;
    const bool writes = exists ? !options.only_new : !options.only_known;
    if (options.gets) {
        run_get(c);
    } else {
        writes ? c.reply.ok() : c.reply.null();
    }
    if (writes_if(c, writes)) {
        options.keeps_deadline&& exists ? c.rewrite(c[1], c[2]) : set_string(c, c[2], deadline);
    }
}

template <const time_unit& Unit>
void run_setex(auto& c) {
    set_string(c, c[3], deadline_argument(c, c[2], Unit));
    c.reply.ok();
}

void run_setnx(auto& c) {
    const bool is_new = find_any(c, c[1]) == nullptr;
    if (writes_if(c, is_new)) {
        c.set(c[1], c[2], never);
    }
    c.reply.integer(is_new ? 1 : 0);
}

void run_getset(auto& c) {
    run_get(c);
    c.set(c[1], c[2], never);
}

void run_getdel(auto& c) {
    const auto* const found = c.find(c[1], redis_value::type::string);
    reply_string(c, found);
    if (writes_if(c, found != nullptr)) {
        c.keys().remove(c[1]);
    }
}

void run_getex(auto& c) {
    const string_options options(c.arguments, string_options::command_kind::getex);
    const auto* const found = c.find(c[1], redis_value::type::string);
    reply_string(c, found);
    if (writes_if(c,
                  found != nullptr && (options.unit || (options.persists && found->deadline() != never)))) {
        expire(c, options.unit ? deadline_argument(c, options.time, *options.unit) : never);
    }
}

template <class Call>
void run_mset(Call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("mset");
    }
    if constexpr (Call::is_ordinary) {
        for (std::size_t index = 1; index < c.count(); index += 2) {
            c.keys().check_change(c[index]);
        }
    }
    const auto set_some = [](Call& on, std::size_t from, std::size_t to) {
        for (; from < to; from += 2) {
            on.set(on[from], on[from + 1], never);
        }
    };
    handle_elements(c, 1, 2, set_some, [](Call& on) {
        if constexpr (Call::is_ordinary) {
            on.keys().keep_together();
        }
        on.reply.ok();
    });
}

/// Never pauses, since another client could then create one of the keys.
template <class Call>
void run_msetnx(Call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("msetnx");
    }
    for (std::size_t index = 1; index < c.count(); index += 2) {
        if (!writes_if(c, find_any(c, c[index]) == nullptr)) {
            return c.reply.integer(0);
        }
        if constexpr (Call::is_ordinary) {
            c.keys().check_change(c[index]);
        }
    }
    for (std::size_t index = 1; index < c.count(); index += 2) {
        c.set(c[index], c[index + 1], never);
    }
    if constexpr (Call::is_ordinary) {
        c.keys().keep_together();
    }
    c.reply.integer(1);
}

void run_mget(auto& c) {
    c.reply.array(c.count() - 1);
    const auto get_some = [](auto& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            // A key of another type counts as missing here.
            reply_string_of(on, on[from], [](const auto* found) {
                return type_of(found) == redis_value::type::string ? found : nullptr;
            });
        }
    };
    handle_elements(c, 1, 1, get_some, [](auto&) {});
}

void run_append(auto& c) {
    const auto* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    c.append(found != nullptr ? found->string().text(room) : std::string_view());
}

void run_strlen(auto& c) {
    const auto* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    c.reply.integer(found != nullptr ? std::ssize(found->string().text(room)) : 0);
}

void add_to_string(auto& c, std::int64_t amount) {
    const auto* const found = c.find(c[1], redis_value::type::string);
    const auto before = found != nullptr ? found->string().number() : 0;
    if (!before) {
        refuse("ERR value is not an integer or out of range");
    }
    const increment step{amount, checked_sum(*before, amount), found == nullptr};
    c.add(step);
    c.reply.integer(step.sum);
}

/// Also runs INCRBY.
void run_incr(auto& c) {
    add_to_string(c, c.count() > 2 ? integer_argument(c[2]) : 1);
}

/// Also runs DECRBY.
void run_decr(auto& c) {
    add_to_string(c, c.count() > 2 ? decrement_argument(c[2]) : -1);
}

// --- Hashes.

/// `hash` may be null.
[[nodiscard]] auto field_of(const auto* hash, std::string_view name) {
    return hash != nullptr ? hash->field(name) : decltype(hash->field(name))();
}

void set_fields(auto& c, std::string_view name, auto finish) {
    if (c.count() % 2 != 0) {
        refuse_count(name);
    }
    const auto set = [](auto& on, std::size_t from, std::size_t to) {
        // The type is checked at each step, since another client may have replaced the key meanwhile.
        (void)on.find(on[1], redis_value::type::hash);
        on.set_fields(from, to);
    };
    handle_elements(c, 2, 2, set, finish);
}

void run_hset(auto& c) {
    set_fields(c, "hset", reply_found);
}

void run_hmset(auto& c) {
    set_fields(c, "hmset", reply_ok<const basic_call>);
}

void run_hsetnx(auto& c) {
    if (writes_if(c, !field_of(c.find(c[1], redis_value::type::hash), c[2]).exists())) {
        c.set_fields(2, 4);
    }
    reply_found(c);
}

void run_hexists(auto& c) {
    c.reply.integer(field_of(c.find(c[1], redis_value::type::hash), c[2]).exists() ? 1 : 0);
}

void run_hstrlen(auto& c) {
    const auto field = field_of(c.find(c[1], redis_value::type::hash), c[2]);
    scalar::digits room;
    c.reply.integer(field.exists() ? std::ssize(field.text(room)) : 0);
}

void run_hget(auto& c) {
    reply_scalar(c, field_of(c.find(c[1], redis_value::type::hash), c[2]));
}

void run_hmget(auto& c) {
    c.reply.array(c.count() - 2);
    const auto get = [](auto& on, std::size_t from, std::size_t to) {
        const auto* const found = on.find(on[1], redis_value::type::hash);
        for (; from < to; ++from) {
            reply_scalar(on, field_of(found, on[from]));
        }
    };
    handle_elements(c, 2, 1, get, [](auto&) {});
}

void run_hdel(auto& c) {
    const auto remove = [](auto& on, std::size_t from, std::size_t to) {
        for (const auto* hash = on.find(on[1], redis_value::type::hash); from < to; ++from) {
            if (writes_if(on, field_of(hash, on[from]).exists())) {
                hash = on.remove_field(*hash, on[from]);
                ++on.found;
            }
        }
    };
    handle_elements(c, 2, 1, remove, reply_found);
}

void run_hlen(auto& c) {
    const auto* const found = c.find(c[1], redis_value::type::hash);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->field_count()) : 0);
}

void run_hincrby(auto& c) {
    const std::int64_t amount = integer_argument(c[3]);
    const auto field = field_of(c.find(c[1], redis_value::type::hash), c[2]);
    const auto before = field.number();
    if (!before) {
        refuse("ERR hash value is not an integer");
    }
    const increment step{amount, checked_sum(*before, amount), !field.exists()};
    c.add_to_field(step);
    c.reply.integer(step.sum);
}

// --- Sets.

/// `value` may be null.
[[nodiscard]] bool has_member(const auto* value, std::string_view member) {
    return value != nullptr && value->set().contains(member);
}

void run_sadd(auto& c) {
    const auto add = [](auto& on, std::size_t from, std::size_t to) {
        // The type is checked at each step, since another client may have replaced the key meanwhile.
        (void)on.find(on[1], redis_value::type::set);
        on.add_members(on[1], on.arguments.subspan(from, to - from));
    };
    handle_elements(c, 2, 1, add, reply_found);
}

void run_srem(auto& c) {
    const auto remove = [](auto& on, std::size_t from, std::size_t to) {
        for (const auto* found = on.find(on[1], redis_value::type::set); from < to; ++from) {
            if (writes_if(on, has_member(found, on[from]))) {
                // The value may be destroyed with its last member.
                found = found->set().size() > 1 ? found : nullptr;
                on.remove_member(on[from]);
                ++on.found;
            }
        }
    };
    handle_elements(c, 2, 1, remove, reply_found);
}

template <class Call>
void run_smove(Call& c) {
    if constexpr (Call::is_ordinary) {
        c.keys().check_start_anew(c[1]);
        c.reserve_copy(c[3].size() + element_overhead);
    }
    const auto* const source = c.find(c[1], redis_value::type::set);
    const bool is_member = has_member(source, c[3]);
    if (source != nullptr) {
        (void)c.find(c[2], redis_value::type::set);
    }
    if (writes_if(c, is_member && c[1] != c[2])) {
        c.add_members(c[2], c.arguments.subspan(3));
        c.remove_member(c[3]);
        if constexpr (Call::is_ordinary) {
            c.keys().keep_together();
        }
    }
    c.reply.integer(is_member ? 1 : 0);
}

void run_sismember(auto& c) {
    c.reply.integer(has_member(c.find(c[1], redis_value::type::set), c[2]) ? 1 : 0);
}

void run_smismember(auto& c) {
    c.reply.array(c.count() - 2);
    const auto look = [](auto& on, std::size_t from, std::size_t to) {
        for (const auto* const found = on.find(on[1], redis_value::type::set); from < to; ++from) {
            on.reply.integer(has_member(found, on[from]) ? 1 : 0);
        }
    };
    handle_elements(c, 2, 1, look, [](auto&) {});
}

void run_scard(auto& c) {
    const auto* const found = c.find(c[1], redis_value::type::set);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->set().size()) : 0);
}

} // namespace resp
