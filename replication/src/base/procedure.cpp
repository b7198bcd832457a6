#include "base/procedure.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>

namespace phoenix::replication {

net::task<> procedure::run(std::function<net::task<>()> body) {
    net::event_timer retry(host_.loop, is_run_due_);
    is_run_due_.set();
    for (;;) {
        co_await is_run_due_.wait();
        is_run_due_.reset();
        retry.set(net::no_deadline);
        try {
            current_.emplace(host_.loop).spawn(run_once(body));
            co_await current_->join();
        } catch (const std::exception&) {
            host_.report_failure(std::current_exception());
            request_tick();
            retry.set(net::later(now(), std::chrono::seconds(1)));
        }
    }
}

net::task<> procedure::run_once(const std::function<net::task<>()>& body) {
    co_await until_runnable();
    co_await body();
}

void procedure::restart() noexcept {
    if (current_) {
        current_->cancel();
    }
    is_run_due_.set();
}

net::task<> procedure::until_runnable() {
    co_await host_.ticked.until(host_.may_run);
    resumed_ = host_.loop.backend().now();
    slice_.begin();
}

net::task<> procedure::until(condition holds, net::monotonic_time deadline) {
    const auto may_go_on = [this, &holds] {
        return host_.may_run() && holds();
    };
    co_await host_.ticked.until(may_go_on, deadline);
    // This can suspend only if the deadline has ended the wait above.
    co_await until_runnable();
}

net::task<> procedure::next_tick(net::monotonic_time deadline) {
    co_await host_.ticked.wait_until(deadline);
    co_await until_runnable();
}

net::task<> procedure::sleep_until(net::monotonic_time time) {
    co_await net::sleep_until(time);
    co_await until_runnable();
}

bool procedure::spend(std::size_t steps) {
    request_tick();
    return slice_.spend(steps);
}

net::task<> procedure::yield(condition holds) {
    co_await net::next_turn();
    if (holds) {
        co_await until(holds);
    } else {
        co_await until_runnable();
    }
}

} // namespace phoenix::replication
