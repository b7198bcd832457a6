// Blocks signals in helper threads, so that the program's main threads handle them.
//
//   const without_signals masked;
//   worker = std::jthread(compress);    // inherits the mask
#pragma once

#include <csignal>
#include <initializer_list>

namespace phoenix::net {

/// While this object exists, new threads start with all signals blocked, except synchronous ones such as SIGSEGV.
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

} // namespace phoenix::net
