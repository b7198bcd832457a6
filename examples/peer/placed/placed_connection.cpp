#include <peer/placed/placed_connection.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/unstable.hpp>

#include <peer/commands/command.hpp>
#include <peer/commands/pubsub_commands.hpp>
#include <peer/consensus/raft_connection.hpp>
#include <peer/consensus/raft_draft.hpp>
#include <peer/protocol/failure_reply.hpp>

#include <algorithm>
#include <chrono>
#include <limits>
#include <memory>
#include <utility>

namespace resp {

namespace {

constexpr net::nanoseconds placed_timeout = std::chrono::seconds(5);

/// A query may run on several replicas, so it must have no effects.
[[nodiscard]] replication::operation_kind operation_kind_of(const raft_request& wanted) {
    auto kind = replication::operation_kind::query;
    for (const std::vector<std::string>& each : wanted.commands) {
        const command& what = *find_command(each.front());
        if (what.has(command_flag::deny_oom)) {
            return replication::operation_kind::update;
        }
        // The replica applies its memory limit to each command of a script.
        if (what.has(command_flag::write) || what.handler == run_publish || what.name == "eval") {
            kind = replication::operation_kind::shrink;
        }
    }
    return kind;
}

[[nodiscard]] bool has_missed_token(const replication::result<>& status) {
    return status.outcome == replication::outcome::rejected &&
           (status.error == net::errc::timed_out || status.error == replication::errc::invalid_token);
}

/// Returns the error for a request that was rejected, or whose outcome is unknown.
[[nodiscard]] std::string describe_placed_failure(const replication::result<>& status) {
    using replication::errc;
    if (status.outcome == replication::outcome::unknown) {
        return "UNKNOWN the command may have been applied, or may still be: " + status.reason;
    }
    if (has_missed_token(status)) {
        return "TRYAGAIN the command was not applied. Data that this connection has written or read may be "
               "lost, and its next commands do not wait for that data: " +
               status.reason;
    }
    if (status.error == errc::memory_full) {
        return "OOM " + status.reason;
    }
    const bool is_invalid = status.error == replication::error_kind::bad_request;
    return is_invalid ? "ERR " + status.reason
                      : cluster_down("the command was not applied: " + status.reason);
}

} // namespace

net::task<> placed_connection::execute(arguments request, reply_writer& reply) {
    const std::size_t begin = reply.size();
    const command& what = *client_.last;
    ++requests_;
    try {
        raft_request wanted{client_.protocol};
        raft_request_builder builder(run_, client_, wanted);
        std::uint32_t shard = 0;
        if (const std::unique_ptr<transaction> block = std::move(client_.raft_block)) {
            wanted.is_block = true;
            block->for_each([&builder](arguments each) { builder.add(*find_command(each[0]), each); });
            shard = shard_of(block->placed_key());
        } else {
            builder.add(what, request);
            shard = shard_of(request[static_cast<std::size_t>(what.first_key)]);
        }
        const std::uint64_t failures = failures_;
        const std::string answer = co_await send(shard, std::move(wanted));
        reply.raw(answer);
        if (failures_ != failures) {
            run_.stats().count_reply(what, answer);
        }
    } catch (...) {
        reply_failure(reply, begin,
                      [](const std::system_error& e) { return "ERR " + std::string(e.what()); });
        run_.stats().count_reply(what, reply.since(begin));
    }
}

net::task<placed_connection::shard_replies> placed_connection::run_all(shard_requests requests) {
    ++requests_;
    std::vector<net::task<std::string>> calls;
    for (auto& each : requests) {
        calls.push_back(send(each.first, std::move(each.second)));
    }
    std::vector<std::string> answers = co_await net::when_all(std::move(calls));
    shard_replies replies;
    for (const auto& each : requests) {
        std::string& answer = answers[replies.size()];
        replies.emplace(each.first, std::move(answer));
    }
    co_return replies;
}

net::task<std::string> placed_connection::send(std::uint32_t shard, raft_request wanted) {
    const replication::operation_kind kind = operation_kind_of(wanted);
    const replication::request_options extras{.token = &seen_, .shard = shard};
    const std::uint64_t part = replication::unstable::raw(space_).token_part(shard);
    net::task<replication::result<replication::operation_reply>> request =
        replication::unstable::raw(space_).call_raw(operation_, kind, {}, wanted.encode(),
                                                    replication::consistency_level::local, placed_timeout,
                                                    extras);
    wanted.commands.clear();
    const replication::result<replication::operation_reply> done = co_await std::move(request);
    if (kind != replication::operation_kind::query && done.outcome != replication::outcome::rejected) {
        written_.set_part(part, seen_.part(part));
        last_write_ = requests_;
        client_.is_last_write_placed = true;
        written_shards_[shard] = {.request = requests_};
    }
    if (done || done.outcome == replication::outcome::unconfirmed) {
        const std::vector<std::byte>& answer = done.value.value;
        if (answer.empty()) {
            ++failures_;
            co_return "-UNKNOWN the command may have been applied: a replica has sent an empty reply\r\n";
        }
        co_return std::string(reinterpret_cast<const char*>(answer.data()), answer.size());
    }
    if (has_missed_token(done)) {
        // Otherwise, a write that was lost with its replica would block the shard for this connection for ever.
        seen_.set_part(part, {});
    }
    reply_writer reply;
    reply.error(describe_placed_failure(done));
    ++failures_;
    co_return reply.bytes();
}

void placed_connection::check_read(const replication::result<>& status) {
    if (has_missed_token(status)) {
        seen_ = {};
    }
    if (!status) {
        refuse(describe_placed_failure(status));
    }
}

net::task<> placed_connection::catch_up(replication::shard_list shards) {
    if (!space_.options().is_cache) {
        const replication::result<replication::shard_list> heard = co_await space_.read_barrier(
            shards, replication::consistency_level::majority, placed_timeout, &seen_);
        check_read(heard);
    }
}

net::task<> placed_connection::confirm() {
    if (!space_.options().is_cache) {
        const replication::shard_list all = shards_with({});
        const replication::result<replication::shard_list> spread = co_await space_.write_barrier(
            all, replication::consistency_level::majority, placed_timeout, &seen_);
        if (!spread) {
            refuse("UNKNOWN only some of the keys may have been changed: " + spread.reason);
        }
    }
}

net::task<replication::key_page> placed_connection::list(std::string prefix, std::uint64_t cursor,
                                                         std::size_t limit) {
    const replication::request_options extras{.token = &seen_};
    const replication::consistency_level level = space_.options().is_cache
                                                     ? replication::consistency_level::local
                                                     : replication::consistency_level::majority;
    replication::result<replication::key_page> page = co_await replication::unstable::raw(space_).list_raw(
        nullptr, std::move(prefix), cursor, limit, level, placed_timeout, extras);
    check_read(page);
    co_return std::move(page.value);
}

net::task<bool> placed_connection::wait(std::size_t wanted, bool needs_disk, net::nanoseconds timeout,
                                        std::size_t& copies) {
    constexpr net::nanoseconds pause = std::chrono::milliseconds(20);
    net::loop& here = co_await net::this_loop();
    const net::monotonic_time due = net::later(here.now(), timeout);
    const std::size_t possible = std::clamp<std::size_t>(wanted, 1, space_.options().factor);
    const auto in_memory = replication::consistency_level::nodes(possible);
    const auto count = needs_disk ? &shard_copies::on_disk : &shard_copies::in_memory;
    for (;;) {
        const net::nanoseconds patience =
            std::clamp<net::nanoseconds>(due - here.now(), pause, placed_timeout);
        std::vector<net::task<>> questions;
        for (auto& each : written_shards_) {
            // A connection soon writes to all shards, so the answers for its earlier writes are reused.
            if (each.second.*count < possible || each.second.request == last_write_) {
                questions.push_back(count_copies(each.first, needs_disk ? in_memory.durable() : in_memory,
                                                 patience, each.second.*count));
            }
        }
        co_await net::when_all(std::move(questions));
        copies = std::numeric_limits<std::size_t>::max();
        for (const auto& each : written_shards_) {
            // Otherwise, one placed write would limit the counts for all later writes to other keys.
            if (client_.is_last_write_placed || each.second.*count < space_.options().factor) {
                copies = std::min(copies, each.second.*count);
            }
        }
        if (copies >= wanted) {
            co_return true;
        }
        const net::monotonic_time next =
            copies >= possible ? due : std::min(due, net::later(here.now(), pause));
        co_await net::sleep_until(next);
        if (next == due) {
            co_return false;
        }
    }
}

net::task<> placed_connection::count_copies(std::uint32_t shard, replication::consistency_level wanted,
                                            net::nanoseconds timeout, std::size_t& copies) {
    // The replica first waits for the token. The level of a write without commands then covers all that it has.
    replication::causal_token token;
    token.set_part(replication::unstable::raw(space_).token_part(shard),
                   written_.part(replication::unstable::raw(space_).token_part(shard)));
    const replication::request_options extras{.token = &token, .shard = shard};
    net::task<replication::result<replication::operation_reply>> request =
        replication::unstable::raw(space_).call_raw(operation_, replication::operation_kind::shrink, {},
                                                    raft_request().encode(), wanted, timeout, extras);
    const replication::result<replication::operation_reply> done = co_await std::move(request);
    copies = done.value.acknowledged.nodes.size();
}

} // namespace resp
