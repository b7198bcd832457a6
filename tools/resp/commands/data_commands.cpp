// Checking arguments and writing values into the reply can throw, so a command does both before it changes a key.
#include <resp/commands/data_commands.hpp>

#include <string>
#include <variant>

namespace resp {

namespace {

/// Replies with a string or a field, or with null if it does not exist.
void reply_scalar(const call& c, const scalar& value) {
    value.exists() ? write_scalar(c.reply, value) : c.reply.null();
}

void reply_string(const call& c, const redis_value* value) {
    value != nullptr ? write_scalar(c.reply, value->string()) : c.reply.null();
}

/// Replies with a key's string. `as_string` gets the key's value or null, and decides about other types.
void reply_string_of(const call& c, std::string_view key, auto as_string) {
    const auto found = c.keys().find_or_peek(key);
    if (const auto* const text = std::get_if<std::string_view>(&found)) {
        return c.reply.bulk(*text);
    }
    reply_string(c, as_string(std::get<const redis_value*>(found)));
}

void reply_found(const call& c) {
    c.reply.integer(c.found);
}

void reply_ok(const call& c) {
    c.reply.ok();
}

/// Returns `is_needed`, and records a write that is not needed as skipped.
bool writes_if(call& c, bool is_needed) {
    if (!is_needed) {
        c.skip_write();
    }
    return is_needed;
}

/// Returns the value of a key of any type; null if the key does not exist.
[[nodiscard]] const redis_value* find_any(call& c, std::string_view key) {
    const redis_value* const found = c.keys().find(key);
    return type_of(found) != redis_value::type::none ? found : nullptr;
}

[[noreturn]] void refuse_comparison(std::string_view what) {
    refuse("ERR " + std::string(what) +
           " works only on consensus keys, since it could succeed at two peers at once: "
           "name the key's prefix in --consensus-prefix");
}

/// Converts a time argument, as in SET, to a deadline. Refuses a time that is zero, negative or too large.
[[nodiscard]] std::uint64_t deadline_argument(call& c, std::string_view text, time_unit unit) {
    return c.to_deadline(positive_time_argument(c[0], text, unit, c.unix_now()));
}

/// Sets the deadline of the key `c[1]`, which must exist, or deletes the key if the deadline has passed.
void apply_deadline(call& c, std::uint64_t deadline) {
    if (deadline <= c.now()) {
        c.keys().remove(c[1]);
    } else {
        c.set_deadline(c[1], deadline);
    }
}

/// Sets the key `c[1]`, or deletes it if the deadline has passed.
void set_string(call& c, std::string_view text, std::uint64_t deadline) {
    if (deadline == never || deadline > c.now()) {
        c.set(c[1], text, deadline);
    } else {
        c.keys().remove(c[1]);
    }
}

void add_to_string(call& c, std::int64_t amount) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    const auto before = found != nullptr ? found->string().number() : 0;
    if (!before) {
        refuse("ERR value is not an integer or out of range");
    }
    const increment step{amount, checked_sum(*before, amount), found == nullptr};
    c.add(step);
    c.reply.integer(step.sum);
}

/// `hash` may be null.
[[nodiscard]] scalar field_of(const redis_value* hash, std::string_view name) {
    return hash != nullptr ? hash->field(name) : scalar();
}

void set_fields(call& c, std::string_view name, auto finish) {
    if (c.count() % 2 != 0) {
        refuse_count(name);
    }
    const auto set = [](call& on, std::size_t from, std::size_t to) {
        // The type is checked at each step, since another client may have replaced the key meanwhile.
        (void)on.find(on[1], redis_value::type::hash);
        on.set_fields(from, to);
    };
    handle_elements(c, 2, 2, set, finish);
}

/// `value` may be null.
[[nodiscard]] bool has_member(const redis_value* value, std::string_view member) {
    return value != nullptr && value->set().contains(member);
}

} // namespace

void run_ping(call& c) {
    if (c.count() > 2) {
        refuse_count("ping");
    }
    if (c.client.is_only_listening() && c.is(0, "PING")) {
        c.reply.array(2);
        return c.reply.key("pong").bulk(c.count() == 2 ? c[1] : std::string_view());
    }
    if (c.count() == 2) {
        c.echo(c[1]);
    } else {
        c.reply.simple("PONG");
    }
}

void run_time(call& c) {
    const std::int64_t milliseconds = c.unix_now();
    c.reply.array(2);
    c.reply.bulk(std::to_string(milliseconds / 1000));
    c.reply.bulk(std::to_string(milliseconds % 1000 * 1000));
}

// --- Keys.

void run_type(call& c) {
    c.reply.simple(name_of(type_of(c.keys().find(c[1]))));
}

void run_exists(call& c) {
    const auto look = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            on.found += find_any(on, on[from]) != nullptr ? 1 : 0;
        }
    };
    handle_elements(c, 1, 1, look, reply_found);
}

void run_del(call& c) {
    const auto remove = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            on.found += writes_if(on, on.keys().remove(on[from])) ? 1 : 0;
        }
    };
    handle_elements(c, 1, 1, remove, reply_found);
}

void run_delex(call& /*c*/) {
    refuse_comparison("DELEX");
}

// --- Deadlines.

void answer_expire(call& c, time_unit unit) {
    const expire_options options(c.arguments);
    const std::uint64_t deadline = c.to_deadline(time_argument(c[0], c[2], unit, c.unix_now()));
    const redis_value* const found = find_any(c, c[1]);
    const bool changes = found != nullptr && options.allow(found->deadline(), deadline);
    if (writes_if(c, changes)) {
        apply_deadline(c, deadline);
    }
    c.reply.integer(changes ? 1 : 0);
}

void run_persist(call& c) {
    const redis_value* const found = find_any(c, c[1]);
    const bool expires = found != nullptr && found->deadline() != never;
    if (writes_if(c, expires)) {
        c.set_deadline(c[1], never);
    }
    c.reply.integer(expires ? 1 : 0);
}

void answer_ttl(call& c, time_unit unit) {
    const redis_value* const found = find_any(c, c[1]);
    if (found == nullptr || found->deadline() == never) {
        c.reply.integer(found == nullptr ? -2 : -1);
        return;
    }
    const std::int64_t time =
        unit.is_absolute ? c.unix_deadline(*found) : static_cast<std::int64_t>(found->deadline() - c.now());
    c.reply.integer(unit.milliseconds == 1 ? time : to_seconds(time));
}

// --- Strings.

void run_get(call& c) {
    reply_string_of(c, c[1],
                    [](const redis_value* found) { return expect_type(found, redis_value::type::string); });
}

void run_set(call& c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    if (options.only_equal) {
        refuse_comparison("SET with IFEQ");
    }
    const std::uint64_t deadline = options.unit ? deadline_argument(c, options.time, *options.unit) : never;
    if (options.only_new && options.unit) {
        c.owner.check_lock_attempt(c[1]);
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

void answer_setex(call& c, time_unit unit) {
    set_string(c, c[3], deadline_argument(c, c[2], unit));
    c.reply.ok();
}

void run_setnx(call& c) {
    const bool is_new = find_any(c, c[1]) == nullptr;
    if (writes_if(c, is_new)) {
        c.set(c[1], c[2], never);
    }
    c.reply.integer(is_new ? 1 : 0);
}

void run_getset(call& c) {
    run_get(c);
    c.set(c[1], c[2], never);
}

void run_getdel(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    reply_string(c, found);
    if (writes_if(c, found != nullptr)) {
        c.keys().remove(c[1]);
    }
}

void run_getex(call& c) {
    const string_options options(c.arguments, string_options::command_kind::getex);
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    reply_string(c, found);
    if (writes_if(c,
                  found != nullptr && (options.unit || (options.persists && found->deadline() != never)))) {
        apply_deadline(c, options.unit ? deadline_argument(c, options.time, *options.unit) : never);
    }
}

void run_mset(call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("mset");
    }
    for (std::size_t index = 1; index < c.count(); index += 2) {
        c.keys().check_change(c[index]);
    }
    const auto set_some = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; from += 2) {
            on.set(on[from], on[from + 1], never);
        }
    };
    handle_elements(c, 1, 2, set_some, [](call& on) {
        on.keys().keep_together();
        on.reply.ok();
    });
}

void run_msetnx(call& c) {
    if (c.count() % 2 == 0) {
        refuse_count("msetnx");
    }
    for (std::size_t index = 1; index < c.count(); index += 2) {
        if (!writes_if(c, find_any(c, c[index]) == nullptr)) {
            return c.reply.integer(0);
        }
        c.keys().check_change(c[index]);
    }
    for (std::size_t index = 1; index < c.count(); index += 2) {
        c.set(c[index], c[index + 1], never);
    }
    c.keys().keep_together();
    c.reply.integer(1);
}

void run_mget(call& c) {
    c.reply.array(c.count() - 1);
    const auto get_some = [](call& on, std::size_t from, std::size_t to) {
        for (; from < to; ++from) {
            // A key of another type counts as missing here.
            reply_string_of(on, on[from], [](const redis_value* found) {
                return type_of(found) == redis_value::type::string ? found : nullptr;
            });
        }
    };
    handle_elements(c, 1, 1, get_some, [](call&) {});
}

void run_append(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    c.append(found != nullptr ? found->string().text(room) : std::string_view());
}

void run_strlen(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::string);
    scalar::digits room;
    c.reply.integer(found != nullptr ? std::ssize(found->string().text(room)) : 0);
}

void run_incr(call& c) {
    add_to_string(c, c.count() > 2 ? integer_argument(c[2]) : 1);
}

void run_decr(call& c) {
    add_to_string(c, c.count() > 2 ? decrement_argument(c[2]) : -1);
}

// --- Hashes.

void run_hset(call& c) {
    set_fields(c, "hset", reply_found);
}

void run_hmset(call& c) {
    set_fields(c, "hmset", reply_ok);
}

void run_hsetnx(call& c) {
    if (writes_if(c, !field_of(c.find(c[1], redis_value::type::hash), c[2]).exists())) {
        c.set_fields(2, 4);
    }
    reply_found(c);
}

void run_hexists(call& c) {
    c.reply.integer(field_of(c.find(c[1], redis_value::type::hash), c[2]).exists() ? 1 : 0);
}

void run_hstrlen(call& c) {
    const auto field = field_of(c.find(c[1], redis_value::type::hash), c[2]);
    scalar::digits room;
    c.reply.integer(field.exists() ? std::ssize(field.text(room)) : 0);
}

void run_hget(call& c) {
    reply_scalar(c, field_of(c.find(c[1], redis_value::type::hash), c[2]));
}

void run_hmget(call& c) {
    c.reply.array(c.count() - 2);
    const auto get = [](call& on, std::size_t from, std::size_t to) {
        const redis_value* const found = on.find(on[1], redis_value::type::hash);
        for (; from < to; ++from) {
            reply_scalar(on, field_of(found, on[from]));
        }
    };
    handle_elements(c, 2, 1, get, [](call&) {});
}

void run_hdel(call& c) {
    const auto remove = [](call& on, std::size_t from, std::size_t to) {
        for (const redis_value* hash = on.find(on[1], redis_value::type::hash); from < to; ++from) {
            if (writes_if(on, field_of(hash, on[from]).exists())) {
                hash = on.remove_field(*hash, on[from]);
                ++on.found;
            }
        }
    };
    handle_elements(c, 2, 1, remove, reply_found);
}

void run_hlen(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::hash);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->field_count()) : 0);
}

void run_hincrby(call& c) {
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

void run_sadd(call& c) {
    const auto add = [](call& on, std::size_t from, std::size_t to) {
        // The type is checked at each step, since another client may have replaced the key meanwhile.
        (void)on.find(on[1], redis_value::type::set);
        on.add_members(on[1], on.arguments.subspan(from, to - from));
    };
    handle_elements(c, 2, 1, add, reply_found);
}

void run_srem(call& c) {
    const auto remove = [](call& on, std::size_t from, std::size_t to) {
        for (const redis_value* found = on.find(on[1], redis_value::type::set); from < to; ++from) {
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

void run_smove(call& c) {
    c.keys().check_start_anew(c[1]);
    c.reserve_copy(c[3].size() + element_overhead);
    const redis_value* const source = c.find(c[1], redis_value::type::set);
    const bool is_member = has_member(source, c[3]);
    if (source != nullptr) {
        (void)c.find(c[2], redis_value::type::set);
    }
    if (writes_if(c, is_member && c[1] != c[2])) {
        c.add_members(c[2], c.arguments.subspan(3));
        c.remove_member(c[3]);
        c.keys().keep_together();
    }
    c.reply.integer(is_member ? 1 : 0);
}

void run_sismember(call& c) {
    c.reply.integer(has_member(c.find(c[1], redis_value::type::set), c[2]) ? 1 : 0);
}

void run_smismember(call& c) {
    c.reply.array(c.count() - 2);
    const auto look = [](call& on, std::size_t from, std::size_t to) {
        for (const redis_value* const found = on.find(on[1], redis_value::type::set); from < to; ++from) {
            on.reply.integer(has_member(found, on[from]) ? 1 : 0);
        }
    };
    handle_elements(c, 2, 1, look, [](call&) {});
}

void run_scard(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::set);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->set().size()) : 0);
}

} // namespace resp
