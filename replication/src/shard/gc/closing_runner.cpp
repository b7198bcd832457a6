#include "shard/gc/closing_runner.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <chrono>
#include <vector>

namespace phoenix::replication {

net::task<> closing_runner::run() {
    for (;;) {
        co_await until_own_turn();
        if (is_horizon_spread()) {
            co_await run_closing();
        } else {
            co_await until_guests_have_horizon();
        }
    }
}

net::task<> closing_runner::until_guests_have_horizon() {
    const codec::closing_id closing = holder_.completed().id;
    // Each closing is sent to all guests, so one has to serve many that come and go.
    constexpr int paused_intervals = 5;
    co_await steps_.sleep_until(net::later(steps_.now(), paused_intervals * options_.interval));
    // This barrier brings the rows of all guests that may have loaded without the horizon.
    const std::uint64_t among_members = barriers_.ask();
    co_await steps_.until([&] { return barriers_.has_passed(among_members); });
    std::vector<crdt::replica_id> awaited = delta_.members().guests();
    const std::uint64_t request = barriers_.ask();
    const auto is_done = [&](const crdt::replica_id& guest) {
        return !delta_.members().has_guest(guest) || barriers_.answer_of(guest.node) >= request;
    };
    const scope_exit at_end([this] { holder_.set_awaited_guest(0); });
    // Rows expire, so the answers are collected as they come.
    for (; !awaited.empty(); std::erase_if(awaited, is_done)) {
        holder_.set_awaited_guest(awaited.front().node);
        co_await steps_.until([&] { return std::ranges::any_of(awaited, is_done); });
    }
    spread_ = closing;
}

net::task<> closing_runner::until_own_turn() {
    for (net::monotonic_time request_due{};;) {
        const bool is_open = delta_.acks().phase() == codec::node_phase::open;
        const bool is_first = barriers_.is_first_member();
        if (!is_open || (!is_first && !holder_.is_wanted_here())) {
            co_await steps_.next_tick(net::no_deadline);
            continue;
        }
        if (!holder_.is_wanted() && steps_.now() < holder_.due()) {
            co_await steps_.next_tick(holder_.due());
            continue;
        }
        // A barrier that waits for an absent holder would keep an idle shard awake.
        const bool is_complete = holder_.find_absent() == 0;
        if (is_first && is_complete && holder_.may_open()) {
            co_return;
        }
        // Rows are not retransmitted, so the request for a closing is repeated.
        if (request_due <= steps_.now()) {
            request_due = retry_due();
            if (!is_first && is_complete) {
                barriers_.request_seal();
            }
        }
        co_await steps_.next_tick(request_due);
    }
}

net::task<> closing_runner::run_closing() {
    const std::uint64_t first_barrier = holder_.open();
    co_await steps_.until([this] { return !holder_.is_opening(); });
    if (!co_await until_answered(first_barrier)) {
        co_return;
    }
    if (!is_horizon_spread()) {
        co_return holder_.give_up(); // a holder has told of a later closing
    }
    // This process now has all batches of the ended incarnations that can still reach any holder.
    const std::uint64_t second_barrier = holder_.offer();
    if (co_await until_answered(second_barrier)) {
        holder_.complete(steps_.now());
    }
}

net::task<bool> closing_runner::until_answered(std::uint64_t request) {
    const auto is_decided = [this] {
        return !holder_.is_closer() || holder_.find_silent() == 0;
    };
    // The promises keep the ended processes out, so a holder whose disk hangs must not prolong them for ever.
    constexpr net::nanoseconds answer_max = std::chrono::minutes(1);
    co_await steps_.until([&] { return is_decided() || barriers_.has_passed(request); },
                          net::later(steps_.now(), answer_max));
    // A holder that has answered the barrier, but not the closing, has another view, or has given up.
    co_await steps_.until(is_decided, retry_due());
    holder_.check_view();
    if (holder_.is_closer() && holder_.find_silent() != 0) {
        holder_.give_up();
    }
    co_return holder_.is_closer();
}

} // namespace phoenix::replication
