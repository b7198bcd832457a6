#include "exception_count.hpp"

#include <cstdlib>

#include <dlfcn.h>
#include <execinfo.h>
#include <unwind.h>

namespace phoenix::net::testing {

namespace {

constinit thread_local exception_count* counting_exceptions = nullptr;

} // namespace

void note_exception() noexcept {
    exception_count* const here = counting_exceptions;
    if (here != nullptr && here->count_++ == 0) {
        here->caller_count_ = ::backtrace(here->callers_, exception_count::callers_max);
    }
}

exception_count::exception_count() noexcept {
    counting_exceptions = this;
}

exception_count::~exception_count() {
    stop();
}

std::size_t exception_count::stop() noexcept {
    if (counting_exceptions == this) {
        counting_exceptions = nullptr;
    }
    return count_;
}

std::string exception_count::report() const {
    std::string text = std::to_string(count_) + " exceptions, the first one at:";
    char** const names = ::backtrace_symbols(callers_, caller_count_);
    for (int i = 0; names != nullptr && i < caller_count_; ++i) {
        text.append("\n    ").append(names[i]);
    }
    std::free(static_cast<void*>(names));
    return text;
}

} // namespace phoenix::net::testing

// Replaces the function of the unwinder with which `throw x`, `throw;` and std::rethrow_exception all begin.
extern "C" _Unwind_Reason_Code _Unwind_RaiseException(_Unwind_Exception* thrown) {
    static const auto original =
        reinterpret_cast<decltype(&_Unwind_RaiseException)>(::dlsym(RTLD_NEXT, "_Unwind_RaiseException"));
    phoenix::net::testing::note_exception();
    return original(thrown);
}
