#include <phoenix/net/signals.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/stream.hpp>

#include "signal_source.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <utility>

#include <sched.h>
#include <sys/socket.h>

namespace phoenix::net {

namespace {

// This state is global because signals belong to the process, and their handlers have no user argument.

constinit detail::signal_inbox arrived;

/// A place for a socket that wakes a waiting coroutine. Slots are reused and never freed, since a handler takes no lock.
struct waker_slot {
    /// -1 if the slot is free.
    std::atomic<int> descriptor;
    waker_slot* next;
};

constinit std::atomic<waker_slot*> waker_slots{nullptr};

/// Number of threads inside the signal handler. A waker frees its slot, waits until this number is 0, and then
/// closes its socket. Otherwise, the handler could write to another file that has reused the descriptor.
constinit std::atomic<int> threads_in_handler{0};

extern "C" void count_signal(int signal) {
    const int error_before = errno;
    threads_in_handler.fetch_add(1);
    arrived.add(signal);
    for (const waker_slot* each = waker_slots.load(); each != nullptr; each = each->next) {
        if (const int descriptor = each->descriptor.load(); descriptor >= 0) {
            // If the socket is full, a wake-up is already pending.
            static_cast<void>(::send(descriptor, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL));
        }
    }
    threads_in_handler.fetch_sub(1);
    errno = error_before;
}

void install_handler(int signal) {
    struct sigaction action{};
    action.sa_handler = &count_signal;
    action.sa_flags = SA_RESTART;
    ::sigemptyset(&action.sa_mask);
    if (::sigaction(signal, &action, nullptr) != 0) {
        throw_error(make_error(errno), fmt::format("handle the signal {}", signal));
    }
}

/// A socket that receives a byte when a signal arrives.
class waker {
public:
    waker() {
        std::array<int, 2> ends{-1, -1};
        if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
            throw_error(make_error(errno), "open a socket for signals");
        }
        reading_ = owned_fd(ends[0]);
        writing_ = owned_fd(ends[1]);
        for (slot_ = waker_slots.load(); slot_ != nullptr; slot_ = slot_->next) {
            if (int free = -1; slot_->descriptor.compare_exchange_strong(free, ends[1])) {
                return;
            }
        }
        slot_ = new waker_slot{ends[1], waker_slots.load()};
        while (!waker_slots.compare_exchange_weak(slot_->next, slot_)) {
        }
    }

    waker(const waker&) = delete;
    waker& operator=(const waker&) = delete;

    ~waker() {
        slot_->descriptor.store(-1);
        while (threads_in_handler.load() != 0) {
            ::sched_yield();
        }
    }

    [[nodiscard]] owned_fd take_reading_end() noexcept { return std::move(reading_); }

private:
    owned_fd reading_;
    owned_fd writing_;
    waker_slot* slot_ = nullptr;
};

/// The signals that one call of until_signal() waits for. For each signal, the class also stores how many arrivals
/// earlier calls have consumed.
class expected_signals {
public:
    expected_signals(detail::signal_inbox& from, const std::vector<int>& signals) : from_(from) {
        for (const int signal : signals) {
            known_.emplace_back(signal, from.count_taken(signal));
        }
    }

    /// Returns a signal that has arrived, or 0 if none has.
    [[nodiscard]] int take() noexcept {
        const auto found = std::find_if(known_.begin(), known_.end(), [this](const auto& each) {
            return from_.take(each.first, each.second);
        });
        return found == known_.end() ? 0 : found->first;
    }

private:
    detail::signal_inbox& from_;
    std::vector<std::pair<int, std::uint32_t>> known_;
};

task<int> until_own_signal(detail::signal_source& source, std::vector<int> signals) {
    for (const int signal : signals) {
        source.handled.set(static_cast<std::size_t>(signal));
    }
    expected_signals expected(source.inbox, signals);
    int signal = expected.take();
    while (signal == 0) {
        source.arrived.reset();
        const auto woken = co_await as_result(source.arrived.wait());
        if (!woken) {
            co_return detail::failure_of(woken);
        }
        signal = expected.take();
    }
    co_return signal;
}

} // namespace

task<int> until_signal(std::vector<int> signals) {
    loop& here = co_await this_loop();
    if (detail::signal_source* const own = here.backend().own_signals()) {
        co_return co_await detail::pass_on(until_own_signal(*own, std::move(signals)));
    }
    waker awake;
    stream wakes = stream::adopt(here, {awake.take_reading_end()});
    std::for_each(signals.begin(), signals.end(), install_handler);
    expected_signals expected(arrived, signals);
    int signal = expected.take();
    while (signal == 0) {
        const auto woken = co_await as_result(wakes.read_some());
        if (!woken) {
            co_return detail::failure_of(woken);
        }
        signal = expected.take();
    }
    co_return signal;
}

task<int> until_signal() {
    return until_signal(std::vector<int>{SIGINT, SIGTERM});
}

} // namespace phoenix::net
