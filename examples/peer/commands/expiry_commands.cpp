#include <peer/commands/expiry.hpp>

namespace resp {

namespace {

void run_expire_in(call& c, time_unit unit) {
    const expire_options options(c.arguments);
    client_clock& clients = c.keys().clients();
    const unix_milliseconds at = clients.to_cluster(time_argument(c[0], c[2], unit, clients.now()));
    const redis_value* const found = c.keys().find(c[1]);
    const bool changes = found != nullptr && found->types() > 0 && options.allow(found->deadline(), at);
    if (changes) {
        expire(c, c[1], at);
    } else {
        c.skip_write();
    }
    c.reply.integer(changes ? 1 : 0);
}

/// Replies with `read(deadline)`, or with -2 for a missing key and -1 for a key without a deadline.
template <class Read>
void reply_with_deadline(call& c, Read&& read) {
    const redis_value* const found = c.keys().find(c[1]);
    if (found == nullptr || found->types() == 0) {
        c.reply.integer(-2);
    } else if (found->deadline() == never) {
        c.reply.integer(-1);
    } else {
        c.reply.integer(read(found->deadline()));
    }
}

std::int64_t milliseconds_left(const call& c, unix_milliseconds deadline) {
    return static_cast<std::int64_t>(deadline - c.keys().clock().now());
}

} // namespace

unix_milliseconds deadline_argument(call& c, std::string_view text, time_unit unit) {
    client_clock& clients = c.keys().clients();
    return clients.to_cluster(positive_time_argument(c[0], text, unit, clients.now()));
}

void expire(call& c, std::string_view key, unix_milliseconds at) {
    if (at <= c.keys().clock().now()) {
        (void)c.keys().remove(key);
    } else {
        c.keys().edit(key, [&](redis_value::editor& value) { value.set_deadline(at); });
    }
}

void run_expire(call& c) {
    run_expire_in(c, seconds_from_now);
}

void run_pexpire(call& c) {
    run_expire_in(c, milliseconds_from_now);
}

void run_expireat(call& c) {
    run_expire_in(c, unix_seconds);
}

void run_pexpireat(call& c) {
    run_expire_in(c, unix_millis);
}

void run_persist(call& c) {
    const redis_value* const found = c.keys().find(c[1]);
    const bool expires = found != nullptr && found->types() > 0 && found->deadline() != never;
    if (expires) {
        c.keys().edit(c[1], [](redis_value::editor& value) { value.set_deadline(never); });
    } else {
        c.skip_write();
    }
    c.reply.integer(expires ? 1 : 0);
}

void run_ttl(call& c) {
    reply_with_deadline(c, [&](unix_milliseconds at) { return to_seconds(milliseconds_left(c, at)); });
}

void run_pttl(call& c) {
    reply_with_deadline(c, [&](unix_milliseconds at) { return milliseconds_left(c, at); });
}

void run_expiretime(call& c) {
    reply_with_deadline(
        c, [&](unix_milliseconds at) { return to_seconds(c.keys().clients().from_cluster(at)); });
}

void run_pexpiretime(call& c) {
    reply_with_deadline(c, [&](unix_milliseconds at) { return c.keys().clients().from_cluster(at); });
}

} // namespace resp
