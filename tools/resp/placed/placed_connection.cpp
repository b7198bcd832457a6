#include <resp/placed/placed_connection.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>

#include <resp/commands/command.hpp>
#include <resp/protocol/failure_reply.hpp>

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

namespace resp {

namespace {

constexpr net::nanoseconds placed_timeout = std::chrono::seconds(5);

/// Once a connection owes this much, its next request waits until all earlier ones are answered.
constexpr std::size_t owed_replies_max = 64;
constexpr std::size_t owed_bytes_max = 256UL * 1024;

/// A query may run on several replicas, so it must have no effects.
[[nodiscard]] replication::operation_kind operation_kind_of(const command& what) {
    if (what.has(command_flag::deny_oom)) {
        return replication::operation_kind::update;
    }
    return what.has(command_flag::write) ? replication::operation_kind::shrink
                                         : replication::operation_kind::query;
}

[[nodiscard]] std::size_t size_of(placed_connection::arguments request) noexcept {
    std::size_t bytes = 0;
    for (const std::string_view each : request) {
        bytes += each.size();
    }
    return bytes;
}

[[nodiscard]] std::string describe_error(const std::system_error& e) {
    return "ERR " + std::string(e.what());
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

// --- Pipelines.

void placed_connection::accept(arguments request, reply_writer& reply) {
    const command& what = *client_.last;
    ++requests_;
    const std::uint32_t shard = space_.shard_of(request[static_cast<std::size_t>(what.first_key)]);
    if (!try_here(shard, what, request, reply)) {
        owed_bytes_ += size_of(request) + (owes_replies() ? deferred().size() : 0);
        owed_.push_back({shard, &what, requests_, {request.begin(), request.end()}, reply.without_sharing()});
    }
}

bool placed_connection::try_here(std::uint32_t shard, const command& what, arguments request,
                                 reply_writer& reply) {
    const replication::operation_kind kind = operation_kind_of(what);
    const bool is_write = kind != replication::operation_kind::query;
    if ((is_write && keys_.awaits_disk()) || std::ranges::count(owed_, shard, &owed_reply::shard) > 0) {
        return false;
    }
    visit& own = visits_[shard];
    replication::shard_companion* const copy = raw_.visit(shard, kind, seen_, own.incarnation);
    if (copy == nullptr) {
        return false;
    }
    run_.run_on_shard(placed_keys::keys_of(*copy), what, request, reply);
    if (is_write) {
        own.has_written = true;
        note_write(shard, requests_);
    }
    return true;
}

bool placed_connection::can_overlap(arguments request) const {
    if (owed_.size() >= window_ ||
        owed_bytes_ + owed_.back().following.size() + size_of(request) >= owed_bytes_max) {
        return false;
    }
    // The executor neither waits for such a command, nor looks at other keys.
    const command* const what = request.size() < 2 ? nullptr : find_command(request[0]);
    return what != nullptr && what->first_key == 1 && what->last_key == 1 &&
           run_.options().kind_of(request[1]) == key_kind::placed;
}

net::task<> placed_connection::reply_next(reply_writer& reply) {
    if (!owed_.front().answer) {
        co_await send_gathered();
    }
    owed_reply& next = owed_.front();
    const std::size_t begin = reply.size();
    try {
        reply.raw(*next.answer);
    } catch (...) {
        reply_failure(reply, begin, describe_error);
    }
    reply.take_messages(next.following);
    owed_.pop_front();
}

net::task<> placed_connection::send_gathered() {
    std::vector<net::task<>> lines;
    for (auto each = owed_.begin(); each != owed_.end(); ++each) {
        if (std::ranges::find(owed_, each->shard, &owed_reply::shard) == each) {
            lines.push_back(send_in_order(each->shard));
        }
    }
    co_await net::when_all(std::move(lines));
    std::size_t largest = 1;
    for (const owed_reply& each : owed_) {
        largest = std::max(largest, each.answer ? each.answer->size() : 0);
    }
    window_ = std::clamp<std::size_t>(owed_bytes_max / largest, 1, std::min(2 * window_, owed_replies_max));
    owed_bytes_ = 0;
}

net::task<> placed_connection::send_in_order(std::uint32_t shard) {
    // Large replies are passed on before more are fetched, so that the client's backlog limits them.
    while (!is_holding_much() || (shard == owed_.front().shard && !owed_.front().answer)) {
        const std::vector<owed_reply*> series = next_series(shard);
        if (series.empty()) {
            break;
        }
        // The first request is always answered, but the replica may leave the others to the next round.
        try {
            response found = co_await send(shard, series);
            distribute(std::move(found), series);
        } catch (...) {
            reply_writer failure;
            reply_failure(failure, 0, [](const std::system_error& e) {
                return "UNKNOWN the command may have been applied: " + std::string(e.what());
            });
            distribute({failure.bytes()}, series);
        }
    }
}

bool placed_connection::is_holding_much() const noexcept {
    std::size_t bytes = 0;
    for (const owed_reply& each : owed_) {
        bytes += each.answer ? each.answer->size() : 0;
    }
    return bytes >= owed_bytes_max;
}

std::vector<placed_connection::owed_reply*> placed_connection::next_series(std::uint32_t shard) {
    // Commands of one kind share their fate: a full memory, for example, must not refuse a read.
    std::vector<owed_reply*> series;
    for (owed_reply& each : owed_) {
        if (each.shard != shard || each.answer) {
            continue;
        }
        if (!series.empty() && operation_kind_of(*series.front()->what) != operation_kind_of(*each.what)) {
            break;
        }
        series.push_back(&each);
    }
    return series;
}

void placed_connection::distribute(response found, std::span<owed_reply* const> series) {
    if (!found.is_from_replica) {
        for (owed_reply* const each : series) {
            each->answer = found.bytes;
        }
    } else if (series.size() == 1) {
        series.front()->answer = std::move(found.bytes);
    } else {
        crdt::byte_reader in(std::as_bytes(std::span(found.bytes)));
        for (auto next = series.begin(); next != series.end() && in.remaining() > 0; ++next) {
            (*next)->answer = in.read_string();
        }
    }
}

// --- Tokens.

void placed_connection::note_write(std::uint32_t shard, std::uint64_t request) {
    last_write_ = std::max(last_write_, request);
    client_.is_last_write_placed = true;
    written_shards_[shard] = {.request = request};
}

void placed_connection::end_visit(std::uint32_t shard) {
    const auto found = visits_.find(shard);
    if (found == visits_.end()) {
        return;
    }
    if (found->second.incarnation != 0) {
        raw_.end_visit(shard, seen_, found->second.incarnation);
    }
    if (found->second.has_written) {
        written_.set_part(raw_.token_part(shard), seen_.part(raw_.token_part(shard)));
    }
    visits_.erase(found);
}

void placed_connection::end_visits() {
    while (!visits_.empty()) {
        end_visit(visits_.begin()->first);
    }
}

// --- Requests.

net::task<placed_connection::response> placed_connection::send(std::uint32_t shard,
                                                               std::span<owed_reply* const> series) {
    end_visit(shard);
    placed_request wanted{client_.protocol};
    for (const owed_reply* const each : series) {
        wanted.commands.push_back(each->request);
    }
    const replication::operation_kind kind = operation_kind_of(*series.front()->what);
    const replication::raw_options extras{.token = &seen_, .shard = shard};
    const std::uint64_t part = raw_.token_part(shard);
    net::task<replication::result<replication::operation_reply>> request =
        raw_.call_raw(keys_.operation(), kind, {}, wanted.encode(), replication::consistency_level::local,
                      placed_timeout, extras);
    wanted.commands.clear();
    // The first request is never sent again, and may be large.
    series.front()->request.clear();
    const replication::result<replication::operation_reply> done = co_await std::move(request);
    if (kind != replication::operation_kind::query && done.outcome != replication::outcome::rejected) {
        written_.set_part(part, seen_.part(part));
        note_write(shard, series.back()->number);
    }
    const bool is_answered = done || done.outcome == replication::outcome::unconfirmed;
    if (const std::vector<std::byte>& answer = done.value.value; is_answered && !answer.empty()) {
        co_return response{std::string(reinterpret_cast<const char*>(answer.data()), answer.size()), true};
    }
    if (has_missed_token(done)) {
        // Otherwise, a write that was lost with its replica would block the shard for this connection for ever.
        seen_.set_part(part, {});
    }
    reply_writer reply;
    reply.error(is_answered ? "UNKNOWN the command may have been applied: a replica has sent an empty reply"
                            : describe_placed_failure(done));
    co_return response{reply.bytes()};
}

net::task<bool> placed_connection::wait(std::size_t wanted, bool needs_disk, net::nanoseconds timeout,
                                        std::size_t& copies) {
    constexpr net::nanoseconds pause = std::chrono::milliseconds(20);
    net::loop& here = co_await net::this_loop();
    end_visits();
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
    token.set_part(raw_.token_part(shard), written_.part(raw_.token_part(shard)));
    const replication::raw_options extras{.token = &token, .shard = shard};
    net::task<replication::result<replication::operation_reply>> request =
        raw_.call_raw(keys_.operation(), replication::operation_kind::shrink, {}, placed_request().encode(),
                      wanted, timeout, extras);
    const replication::result<replication::operation_reply> done = co_await std::move(request);
    copies = done.value.acknowledged.nodes.size();
}

} // namespace resp
