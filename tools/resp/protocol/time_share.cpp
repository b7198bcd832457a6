#include <resp/protocol/time_share.hpp>

namespace resp {

net::task<> time_share::user::wait() {
    const auto first_in_line = co_await all_.line_.acquire();
    if (all_.is_used_up()) {
        co_await net::next_turn();
        // The requests that have passed the line may have used up this turn's share already, and could do so for ever.
        all_.begin();
    }
    admitted_turn_ = all_.turn_;
}

net::task<> time_share::user::pause() {
    spend(timed_units);
    co_await net::next_turn();
    if (is_contended()) {
        co_await wait();
    }
}

void time_share::begin() noexcept {
    turn_ = loop_.statistics().turns;
    // loop::now() does not advance during a turn, so the time is read from the backend.
    ends_ = loop_.backend().now() + length;
    untimed_units_ = 0;
    is_used_up_ = false;
}

void time_share::read_clock() noexcept {
    untimed_units_ = 0;
    is_used_up_ = loop_.backend().now() >= ends_;
}

} // namespace resp
