// Lets coroutines wait until something has changed. Unlike net::event, it keeps no state, and has a deadline.
#pragma once

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>

namespace phoenix::replication {

class change_signal {
public:
    /// Waits for the next notify(). Returns false if `deadline` comes first.
    [[nodiscard]] net::task<bool> wait_until(net::monotonic_time deadline) {
        try {
            co_await net::with_deadline(changed_.wait(), deadline);
        } catch (const std::system_error& e) {
            if (e.code() != net::errc::timed_out) {
                throw;
            }
            co_return false;
        }
        co_return true;
    }

    void notify() noexcept {
        changed_.set();
        changed_.reset();
    }

private:
    net::event changed_;
};

} // namespace phoenix::replication
