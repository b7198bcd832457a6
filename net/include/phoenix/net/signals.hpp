// Waits for signals, for an orderly shutdown.
//
//   loop here;
//   here.run(when_any(until_signal(), serve_all()));     // SIGINT and SIGTERM cancel serve_all()
//
// From the first call on, the signals no longer end the process. Start until_signal() before the other tasks, so that a
// signal during startup is handled, too. If a signal arrives while no coroutine is waiting, the next call returns it;
// repeated arrivals of the same signal count as one. A signal wakes all calls that wait for it, on all loops of the
// process. To let a second Ctrl-C end the program immediately, call std::signal(SIGINT, SIG_DFL) after the first.
#pragma once

#include <phoenix/net/task.hpp>

#include <csignal>
#include <initializer_list>
#include <vector>

namespace phoenix::net {

/// Blocks signals in helper threads, so that the program's main threads handle them.
/// While this object exists, new threads start with all signals blocked, except synchronous ones such as SIGSEGV.
///
///   const without_signals masked;
///   worker = std::jthread(compress);    // inherits the mask
class without_signals {
public:
    without_signals() noexcept {
        sigset_t others;
        ::sigfillset(&others);
        // If a thread causes one of these signals but has blocked it, the kernel ends the process and calls no handler.
        for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT}) {
            ::sigdelset(&others, own);
        }
        ::pthread_sigmask(SIG_SETMASK, &others, &before_);
    }

    without_signals(const without_signals&) = delete;
    without_signals& operator=(const without_signals&) = delete;

    ~without_signals() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

private:
    sigset_t before_;
};

/// Waits for one of `signals` and returns its number. Replaces their handlers permanently. Can throw errc::canceled.
/// Throws std::system_error if a signal cannot be handled. For simulated nodes, see sim::world::signal.
[[nodiscard]] task<int> until_signal(std::vector<int> signals);

/// Waits for SIGINT or SIGTERM.
[[nodiscard]] task<int> until_signal();

} // namespace phoenix::net
