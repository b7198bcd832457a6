#include "shard/notifier.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/cluster_clock.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>

namespace phoenix::replication::detail {

void notifier::check_deadlines() {
    const std::optional<std::uint64_t> left_us = changes_.check_deadlines();
    if (!left_us) {
        return next_expiry_.set(net::no_deadline);
    }
    // The timer is early, since a cluster clock that catches up is faster than the loop's.
    constexpr std::uint64_t hour_us = 3'600'000'000;
    const std::chrono::microseconds left(std::min(*left_us, hour_us));
    next_expiry_.set(net::later(
        loop_.now(), left > std::chrono::milliseconds(1) ? left - left / cluster_clock::slew_divisor : left));
}

void notifier::notify(bool has_sent) {
    check_deadlines();
    if (changes_.empty() && peers_.empty()) {
        return;
    }
    if (has_sent) {
        is_postponed_ = true;
        next_turn_.set(loop_.now());
    } else if (!is_postponed_) {
        deliver();
    }
}

void notifier::replace_store(object_store& next) {
    check_deadlines();
    while (!changes_.empty()) {
        deliver();
    }
    changes_.replace_store(next);
}

net::task<> notifier::run() {
    const scope_exit at_end([this] { next_expiry_.set(net::no_deadline); });
    for (;;) {
        co_await is_due_.wait();
        is_due_.reset();
        // Waits for the kernel to take the frames. Gives up after three turns, so a slow peer cannot delay callbacks.
        for (int turns = 3; turns > 0 && has_unsent_(); --turns) {
            co_await net::sleep_for(net::nanoseconds(1));
        }
        is_postponed_ = false;
        check_deadlines();
        deliver();
    }
}

void notifier::deliver() {
    const auto log_failed = [this](const std::exception_ptr& thrown) {
        loop_.log(net::log_level::error, log_component_, "callback_failed",
                  "a subscriber's callback failed: " + net::message_of(thrown));
    };
    net::background_slice slice(loop_.background());
    slice.begin();
    do {
        changes_.deliver(log_failed, 1);
    } while (changes_.is_delivering() && !slice.spend());
    peers_.deliver(log_failed);
    check_deadlines();
    if (!changes_.empty()) {
        next_turn_.set(loop_.now());
    }
}

} // namespace phoenix::replication::detail
