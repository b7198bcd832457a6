#include <resp/consensus/consensus_commands.hpp>

#include <phoenix/replication/error.hpp>

#include <resp/commands/command_options.hpp>
#include <resp/protocol/failure_reply.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <utility>

namespace resp {

namespace {

using kv_item = raft::kv::item;
using kv_result = replication::result<raft::kv::receipt>;

[[nodiscard]] net::task<std::optional<kv_item>> read_named_key(raft::kv keys, const call& c) {
    using level = replication::consistency_level;
    return read_consensus_key(keys, c[1], c.client.allows_stale_reads ? level::local : level::majority);
}

[[nodiscard]] bool may_still_apply(const kv_result& write) noexcept {
    return write.outcome == replication::outcome::unknown &&
           write.error != replication::errc::outcome_expired;
}

/// Runs a write. The result is either `ok`, or a conflict. Throws command_error.
[[nodiscard]] net::task<kv_result> run_kv_write(raft::kv keys, call c, net::task<kv_result> write) {
    // An earlier write of the connection must not take effect after this one.
    if (const std::optional<raft::operation_id> earlier = c.client.unsettled_raft_write) {
        const kv_result settled = co_await keys.resolve(*earlier);
        if (may_still_apply(settled)) {
            refuse(cluster_down("the command was not applied, since an earlier one is unsettled: " +
                                settled.reason));
        }
    }
    kv_result done = co_await std::move(write);
    c.client.unsettled_raft_write = may_still_apply(done) ? std::optional(done.value.id) : std::nullopt;
    check_consensus_write(done);
    c.client.last_raft_write = std::max(c.client.last_raft_write, keys.group().applied());
    c.client.is_last_write_placed = false;
    co_return done;
}

[[nodiscard]] net::task<kv_result> commit_write(raft::kv keys, const call& c,
                                                const raft::kv::transaction& steps) {
    return run_kv_write(keys, c, keys.commit(steps));
}

/// Converts a time argument with `parse`. A kv has no wall clock, so a Unix time becomes a time from now.
[[nodiscard]] std::chrono::milliseconds ttl_argument(const call& c, std::string_view text, time_unit unit,
                                                     decltype(&time_argument) parse) {
    const std::int64_t now = c.unix_now();
    return std::chrono::milliseconds(std::max(parse(c[0], text, unit, now), now) - now);
}

void reply_item(reply_writer& reply, const kv_item& item) {
    item.revision != raft::kv::absent ? reply.bulk(item.value) : reply.null();
}

// --- Reads.

net::task<> consensus_get(raft::kv keys, call c) {
    const std::optional<kv_item> found = co_await read_named_key(keys, c);
    found ? c.reply.bulk(found->value) : c.reply.null();
}

net::task<> consensus_exists(raft::kv keys, call c) {
    const std::optional<kv_item> found = co_await read_named_key(keys, c);
    c.reply.integer(found ? 1 : 0);
}

/// Also runs PTTL. It goes through the log, since only an entry brings the group's time up to date.
net::task<> consensus_ttl(raft::kv keys, call c) {
    raft::kv::transaction steps;
    steps.read(c[1]);
    const kv_result done = co_await keys.commit(steps);
    if (!done) {
        refuse(cluster_down(done.reason));
    }
    const kv_item& found = done.value.items.front();
    if (!found.ttl) {
        c.reply.integer(found.revision == raft::kv::absent ? -2 : -1);
    } else {
        c.reply.integer(c.is(0, "PTTL") ? found.ttl->count() : to_seconds(found.ttl->count()));
    }
}

// --- Writes.

net::task<> consensus_set(raft::kv keys, call c) {
    const string_options options(c.arguments, string_options::command_kind::set);
    if (options.keeps_deadline) {
        refuse_option("KEEPTTL", "a SET of a consensus key always replaces its time to live");
    }
    auto ends = replication::expiry::never();
    if (options.unit) {
        ends =
            replication::expiry::after(ttl_argument(c, options.time, *options.unit, positive_time_argument));
    }
    raft::kv::transaction steps;
    if (options.only_new) {
        steps.expect(c[1], raft::kv::absent);
    } else if (options.only_known) {
        steps.expect_present(c[1]);
    } else if (options.only_equal) {
        steps.expect_value(c[1], *options.only_equal);
    }
    if (options.gets) {
        steps.read(c[1]);
    }
    steps.put(c[1], c[2], ends);
    const kv_result done = co_await commit_write(keys, c, steps);
    if (options.gets) {
        reply_item(c.reply, done.value.items.front());
    } else {
        done ? c.reply.ok() : c.reply.null();
    }
}

net::task<> consensus_setnx(raft::kv keys, call c) {
    raft::kv::transaction steps;
    steps.expect(c[1], raft::kv::absent).put(c[1], c[2]);
    const kv_result done = co_await commit_write(keys, c, steps);
    c.reply.integer(done ? 1 : 0);
}

template <const time_unit& Unit>
net::task<> consensus_setex(raft::kv keys, call c) {
    raft::kv::transaction steps;
    steps.put(c[1], c[3], replication::expiry::after(ttl_argument(c, c[2], Unit, positive_time_argument)));
    [[maybe_unused]] const kv_result done = co_await commit_write(keys, c, steps);
    c.reply.ok();
}

/// Also runs UNLINK and DELEX.
net::task<> consensus_del(raft::kv keys, call c) {
    raft::kv::transaction steps;
    if (c.count() == 4 && c.is(2, "IFEQ")) {
        steps.expect_value(c[1], c[3]);
    } else if (c.count() != 2) {
        refuse("ERR expected DELEX key [IFEQ value]");
    }
    steps.remove(c[1]);
    const kv_result done = co_await commit_write(keys, c, steps);
    c.reply.integer(done && done.value.found != raft::kv::absent ? 1 : 0);
}

net::task<> add_to_consensus_key(raft::kv keys, call c, std::int64_t amount) {
    net::task<kv_result> write = keys.add(c[1], amount);
    const kv_result done = co_await run_kv_write(keys, c, std::move(write));
    const std::int64_t value = integer_argument(done.value.items.front().value);
    if (!done) {
        refuse("ERR increment or decrement would overflow");
    }
    c.reply.integer(value);
}

net::task<> consensus_incr(raft::kv keys, call c) {
    return add_to_consensus_key(keys, c, c.count() > 2 ? integer_argument(c[2]) : 1);
}

net::task<> consensus_decr(raft::kv keys, call c) {
    return add_to_consensus_key(keys, c, c.count() > 2 ? decrement_argument(c[2]) : -1);
}

template <const time_unit& Unit>
net::task<> consensus_expire(raft::kv keys, call c) {
    if (c.count() > 3) {
        refuse_option(c[3], "the time to live of a consensus key can be set only without NX, XX, GT and LT");
    }
    raft::kv::transaction steps;
    steps.expect_present(c[1]).expire_after(c[1], ttl_argument(c, c[2], Unit, time_argument));
    const kv_result done = co_await commit_write(keys, c, steps);
    c.reply.integer(done ? 1 : 0);
}

net::task<> consensus_persist(raft::kv keys, call c) {
    raft::kv::transaction steps;
    steps.read(c[1]).persist(c[1]);
    const kv_result done = co_await commit_write(keys, c, steps);
    c.reply.integer(done.value.items.front().ttl ? 1 : 0);
}

struct consensus_command {
    std::string_view name;
    net::task<> (*handler)(raft::kv keys, call c);
};

constexpr auto consensus_commands = std::to_array<consensus_command>({
    {"decr", consensus_decr},
    {"decrby", consensus_decr},
    {"del", consensus_del},
    {"delex", consensus_del},
    {"exists", consensus_exists},
    {"expire", consensus_expire<seconds_from_now>},
    {"expireat", consensus_expire<unix_seconds>},
    {"get", consensus_get},
    {"incr", consensus_incr},
    {"incrby", consensus_incr},
    {"persist", consensus_persist},
    {"pexpire", consensus_expire<milliseconds_from_now>},
    {"pexpireat", consensus_expire<unix_millis>},
    {"psetex", consensus_setex<milliseconds_from_now>},
    {"pttl", consensus_ttl},
    {"set", consensus_set},
    {"setex", consensus_setex<seconds_from_now>},
    {"setnx", consensus_setnx},
    {"ttl", consensus_ttl},
    {"unlink", consensus_del},
});

[[nodiscard]] const consensus_command& find_consensus_command(std::string_view name) {
    const auto found = std::ranges::find(consensus_commands, name, &consensus_command::name);
    if (found == consensus_commands.end()) {
        std::string names;
        for (const consensus_command& each : consensus_commands) {
            names += fmt::format("{}{}", names.empty() ? "" : ", ", each.name);
        }
        refuse(fmt::format("ERR '{}' is not supported for consensus keys: expected one of {}", name, names));
    }
    return *found;
}

} // namespace

net::task<std::optional<raft::kv::item>> read_consensus_key(raft::kv keys, std::string_view key,
                                                            replication::consistency_level level) {
    net::task<replication::result<raft::kv::lookup>> request = keys.read(std::string(key), level);
    replication::result<raft::kv::lookup> read = co_await std::move(request);
    if (!read) {
        refuse(cluster_down(read.reason));
    }
    co_return std::move(read.value.found);
}

void check_consensus_write(const replication::result<raft::kv::receipt>& done) {
    using replication::errc;
    if (done || done.error == errc::conflict) {
        return;
    }
    if (done.outcome == replication::outcome::rejected) {
        const std::string why = "the command was not applied: " + done.reason;
        refuse(done.error == replication::error_kind::bad_request ? "ERR " + why : cluster_down(why));
    }
    if (done.error == errc::outcome_expired) {
        refuse("UNKNOWN the command may have been applied, and this can no longer be settled: " +
               done.reason);
    }
    // Not refuse(), which would cut off the token after a long reason.
    throw command_error(fmt::format("UNKNOWN the command may have been applied, or may still be: {}. "
                                    "PHOENIX.RAFT RESOLVE {}-{} settles this",
                                    done.reason, done.value.id.session, done.value.id.number));
}

net::task<> answer_consensus(raft::kv keys, call request) {
    const std::size_t begin = request.reply.size();
    try {
        const auto handler = find_consensus_command(request.client.last->name).handler;
        co_await handler(keys, request);
    } catch (...) {
        reply_failure(request.reply, begin, [](const std::system_error& e) {
            return "UNKNOWN the command may have been applied: " + std::string(e.what());
        });
    }
}

} // namespace resp
