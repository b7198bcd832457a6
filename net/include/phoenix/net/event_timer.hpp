// Sets an event at a given time, for coroutines that repeatedly wait for an event or a deadline.
//
//   event work;
//   event_timer at(co_await this_loop(), work);
//   at.set(next_due);           // replaces the previous time
//   co_await work.wait();       // until the event is set, or until next_due
//
// Unlike with_deadline, the timer cancels no task, and the wait does not throw errc::timed_out. The event must outlive
// the timer. Use the timer and the event only on the loop's thread.
#pragma once

#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

namespace phoenix::net {

class event_timer : private timer {
public:
    event_timer(loop& owner, event& target) noexcept : timer(&ring), loop_(owner), target_(target) {}

    ~event_timer() { loop_.disarm(*this); }

    /// Sets the event at or after `when`; `no_deadline` means never. After std::bad_alloc, the timer is disarmed.
    void set(monotonic_time when) {
        if (when == when_) {
            return;
        }
        loop_.disarm(*this);
        when_ = no_deadline;
        if (when != no_deadline) {
            loop_.arm(*this, when);
            when_ = when;
        }
    }

private:
    static void ring(timer& self) noexcept {
        auto& here = static_cast<event_timer&>(self);
        here.when_ = no_deadline;
        here.target_.set();
    }

    loop& loop_;
    event& target_;
    monotonic_time when_ = no_deadline;
};

} // namespace phoenix::net
