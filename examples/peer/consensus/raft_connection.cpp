#include <peer/consensus/raft_connection.hpp>

#include <phoenix/replication/error.hpp>

#include <peer/commands/command.hpp>
#include <peer/commands/pubsub_commands.hpp>
#include <peer/consensus/raft_time.hpp>
#include <peer/protocol/failure_reply.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <system_error>
#include <utility>

namespace resp {

namespace {

/// Once a connection reaches one of these limits, its next request waits until all earlier ones are answered. Replies
/// count because every peer computes them, and keeps them until this peer has received them.
constexpr std::size_t pipelined_commands_max = 256;
constexpr std::size_t pipelined_bytes_max = 1024UL * 1024;
constexpr std::size_t pipelined_reply_bytes_max = 8UL * 1024 * 1024;
constexpr std::size_t deferred_bytes_max = 16UL * 1024;

/// A read goes through the log only if the request and its estimated reply are smaller than this.
constexpr std::size_t logged_read_bytes_max = 128UL * 1024;

/// A bound on the framing of a string, in a command or a reply.
constexpr std::size_t string_overhead = 16;

[[nodiscard]] bool returns_values(const command& what, raft_connection::arguments request) {
    if (what.name == "set") {
        return std::ranges::any_of(request.subspan(3),
                                   [](std::string_view each) { return equals_nocase(each, "get"); });
    }
    constexpr std::array<std::string_view, 12> others{"hkeys",       "hrandfield", "hscan",    "hvals",
                                                      "sdiff",       "sinter",     "smembers", "spop",
                                                      "srandmember", "sscan",      "substr",   "sunion"};
    return (what.name.find("get") != std::string_view::npos && what.name != "getbit") ||
           std::ranges::binary_search(others, what.name);
}

/// Returns the size of a value in a reply. A set or hash with many elements is not traversed, but counts as large.
[[nodiscard]] std::size_t estimate_size(const raft_value& value) {
    constexpr std::size_t elements_max = 128;
    return !value.string().exists() && element_count(&value) > elements_max ? raft_value_bytes_max
                                                                            : value.bytes();
}

/// True if a reply can be larger than the value that it reads.
[[nodiscard]] bool repeats_elements(const command& what, raft_connection::arguments request) {
    return request.size() > 2 && request[2].starts_with('-') &&
           (what.name == "srandmember" || what.name == "hrandfield");
}

/// True if a command can make a value much larger than its request.
[[nodiscard]] bool copies_values(const command& what) {
    return what.name == "copy" || what.name == "setrange" || what.name.starts_with("rename") ||
           what.name.ends_with("store");
}

[[nodiscard]] bool has_timed_command(const raft_request& wanted) {
    return std::ranges::any_of(wanted.commands, [](const std::vector<std::string>& each) {
        return needs_time(std::vector<std::string_view>(each.begin(), each.end()));
    });
}

[[nodiscard]] std::string describe_raft_failure(const std::system_error& e) {
    return e.code() == replication::errc::unavailable ? cluster_down(e.what())
                                                      : "ERR " + std::string(e.what());
}

} // namespace

std::string cluster_down(const std::string& why) {
    // Redis Cluster uses this error code when it has no quorum, so clients know that they should retry.
    return "CLUSTERDOWN " + why;
}

void reply_outcome(const replication::result<raft::receipt>& found, reply_writer& reply,
                   executor* publisher) {
    std::span<const std::byte> rest = found.value.reply;
    switch (found.outcome) {
    case replication::outcome::ok:
    case replication::outcome::unconfirmed:
        while (const std::optional<raft_publication> next = take_publication(rest)) {
            if (publisher != nullptr) {
                publish_message(*publisher, *next);
            }
        }
        reply.raw({reinterpret_cast<const char*>(rest.data()), rest.size()});
        return;
    case replication::outcome::rejected:
        reply.error(cluster_down("the command was not applied: " + found.reason));
        return;
    case replication::outcome::unknown:
        if (found.error == replication::errc::outcome_expired) {
            reply.error("UNKNOWN the command may have been applied, and this can no longer be settled: " +
                        found.reason);
            return;
        }
        reply.error(fmt::format("UNKNOWN the command may have been applied, or may still be: {}. "
                                "PHOENIX.RAFT RESOLVE {}-{} settles this",
                                found.reason, found.value.id.session, found.value.id.number));
        return;
    }
}

std::size_t raft_connection::estimate_reply(const command& what, arguments request) const {
    if (!returns_values(what, request)) {
        return 0;
    }
    if (has_copied_ || repeats_elements(what, request)) {
        return raft_value_bytes_max;
    }
    std::size_t bytes = 0;
    for (const std::string_view key : request.subspan(1, what.last_key < 0 ? request.size() - 1 : 1)) {
        const raft_value* const found = keys_.find(key);
        // The unanswered commands may all add to this key.
        bytes += command_bytes_ + (found != nullptr ? estimate_size(*found) : 0);
    }
    return bytes;
}

bool raft_connection::can_overlap(arguments request) const {
    const bool is_full = proposed_.size() >= pipelined_commands_max ||
                         command_bytes_ >= pipelined_bytes_max || reply_bytes_ >= pipelined_reply_bytes_max ||
                         deferred_.size() >= deferred_bytes_max;
    const command* const what = request.empty() ? nullptr : find_command(request[0]);
    if (is_full || what == nullptr || !what->accepts(request.size())) {
        return false;
    }
    if (client_.block != nullptr) {
        return what->name == "exec" ? client_.block->keys() == key_kind::consensus
                                    : !what->has(command_flag::immediate);
    }
    if (what->first_key != 1 || what->raft_handler == nullptr || !run_.is_consensus_key(request[1])) {
        return what->name == "multi";
    }
    for (std::size_t at = 1, end = what->end_of_keys(request); at < end;
         at += static_cast<std::size_t>(what->key_step)) {
        if (!run_.is_consensus_key(request[at])) {
            return false;
        }
    }
    if (what->has(command_flag::write)) {
        return true;
    }
    std::size_t bytes = estimate_reply(*what, request);
    for (const std::string_view each : request) {
        bytes += each.size() + string_overhead;
    }
    return bytes < logged_read_bytes_max && !client_.allows_stale_reads;
}

net::task<> raft_connection::execute(arguments request, reply_writer& reply, time_share::user* share) {
    const std::size_t begin = reply.size();
    try {
        const command& what = *client_.last;
        if (what.name == "watch") {
            co_await watch(request, reply);
        } else if (what.name == "exec" || what.has(command_flag::write) || owes_replies()) {
            co_await propose(what, request);
        } else {
            co_await read(request, reply, share);
        }
    } catch (...) {
        reply_failure(reply, begin, describe_raft_failure);
    }
}

raft_request raft_connection::build(const command& what, arguments request, std::size_t& reply_bytes) {
    raft_request wanted{client_.protocol};
    const auto add = [&](const command& added, arguments each) {
        wanted.add(each);
        reply_bytes += estimate_reply(added, each);
        has_copied_ = has_copied_ || copies_values(added);
    };
    wanted.is_block = what.name == "exec";
    if (wanted.is_block) {
        wanted.watched = std::exchange(client_.watched, {});
        const std::unique_ptr<transaction> block = std::move(client_.raft_block);
        block->for_each([&](arguments each) { add(*find_command(each[0]), each); });
    } else {
        add(what, request);
    }
    return wanted;
}

net::task<std::vector<std::byte>> raft_connection::upload(std::vector<std::byte> encoded) {
    constexpr std::size_t bytes_max = raft_uploads::bytes_max / 2;
    if (encoded.size() > bytes_max) {
        refuse(fmt::format("ERR expected at most {} bytes in a request on consensus keys, found {}",
                           bytes_max, encoded.size()));
    }
    net::loop& here = co_await net::this_loop();
    std::vector<std::vector<std::byte>> parts = raft_part::split(std::move(encoded), here.random() | 1);
    // One part at a time, so that the requests of other clients need not wait for all of them.
    for (std::size_t index = 0; index + 1 < parts.size(); ++index) {
        const replication::result<raft::receipt> found = co_await group_.propose(std::move(parts[index]));
        if (!found.is_ok()) {
            refuse(cluster_down("the command was not applied: " + found.reason));
        }
    }
    co_return std::move(parts.back());
}

net::task<> raft_connection::propose(const command& what, arguments request) {
    std::size_t reply_bytes = 0;
    raft_request wanted = build(what, request, reply_bytes);
    if (node_.admin().is_time_provisional() && has_timed_command(wanted)) {
        co_await until_time_confirmed(&node_);
    }
    wanted.time = confirmed_time(node_);
    std::vector<std::byte> encoded = std::exchange(wanted, {}).encode();
    const std::size_t bytes = encoded.size();
    if (bytes > raft_part::bytes_max) {
        encoded = co_await upload(std::move(encoded));
    }
    command_bytes_ += bytes;
    reply_bytes_ += reply_bytes;
    proposed_.push_back({deferred_.size(), what.has(command_flag::read_only)});
    pipeline_.push(std::move(encoded));
    require_catch_up();
}

net::task<> raft_connection::reply_next(reply_writer& reply) {
    const std::size_t begin = reply.size();
    const std::size_t deferred_end = proposed_.empty() ? deferred_.size() : proposed_.front().deferred_before;
    if (deferred_sent_ < deferred_end) {
        // Each of these replies is a status or an error, and so has one line.
        const std::string_view rest = std::string_view(deferred_.bytes()).substr(deferred_sent_);
        const std::string_view line = rest.substr(1, rest.find("\r\n") - 1);
        rest.starts_with('+') ? reply.simple(line) : reply.error(line);
        deferred_sent_ += line.size() + 3;
    } else {
        const replication::result<raft::receipt> found = co_await pipeline_.next();
        try {
            if (proposed_.front().is_read && !found.is_ok()) {
                refuse(cluster_down(found.reason));
            }
            if (!proposed_.front().is_read) {
                client_.last_raft_write = std::max(client_.last_raft_write, found.value.index);
                client_.is_last_write_placed = false;
            }
            reply_outcome(found, reply, &run_);
        } catch (...) {
            reply_failure(reply, begin, describe_raft_failure);
        }
        proposed_.pop_front();
    }
    if (proposed_.empty() && deferred_sent_ == deferred_.size()) {
        deferred_.clear();
        deferred_sent_ = command_bytes_ = reply_bytes_ = 0;
        has_copied_ = false;
    }
}

net::task<> raft_connection::read(arguments request, reply_writer& reply, time_share::user* share) {
    if (client_.allows_stale_reads) {
        co_await group_.allow_stale_read();
        keys_.read(request, std::chrono::microseconds(node_.cluster_time()), reply);
        co_return;
    }
    if (node_.admin().is_time_provisional() && needs_time(request)) {
        co_await until_time_confirmed(&node_);
    }
    std::chrono::microseconds now = confirmed_time(node_);
    if (!caught_up_to_ || !group_.is_readable() || group_.applied() < *caught_up_to_) {
        co_await replication::or_throw(group_.catch_up());
        caught_up_to_ = group_.applied();
        // The reads of all clients share one round trip, and so resume in the same turn.
        if (share != nullptr && !client_.last->is_quick() && share->is_contended()) {
            co_await share->wait();
            co_await group_.allow_stale_read(); // this peer may have begun to restore a snapshot
        }
        now = std::max(now, confirmed_time(node_));
    }
    if (keys_.has_expired(now, request.subspan(1))) {
        co_await commit_time(group_, now);
    }
    keys_.read(request, now, reply);
}

net::task<> raft_connection::watch(arguments request, reply_writer& reply) {
    // A client may send its MULTI block without waiting for the reply to WATCH. That block must not run if catch_up()
    // fails, so the keys first get a version that never matches.
    for (const std::string_view key : request.subspan(1)) {
        client_.watched.try_emplace(std::string(key), unknown_version);
    }
    co_await replication::or_throw(group_.catch_up());
    if (const std::chrono::microseconds now = confirmed_time(node_);
        keys_.has_expired(now, request.subspan(1))) {
        co_await commit_time(group_, now);
    }
    for (const std::string_view key : request.subspan(1)) {
        key_version& seen = client_.watched.find(key)->second;
        seen = seen == unknown_version ? keys_.version(key) : seen;
    }
    reply.ok();
}

} // namespace resp
