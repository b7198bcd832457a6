// The handler may interrupt malloc or stdio, or find the heap damaged. So it allocates nothing, and takes no lock of theirs.
#include <phoenix/replication/supervision.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstddef>
#include <cstdlib>
#include <exception>
#include <string_view>
#include <system_error>
#include <typeinfo>

#include <cxxabi.h>
#include <execinfo.h>
#include <unistd.h>

// Only a program with a sanitizer has this function.
extern "C" [[gnu::weak]] void
__sanitizer_print_stack_trace(); // NOLINT(bugprone-reserved-identifier, cert-dcl*, readability-identifier-naming)

namespace phoenix::replication {

namespace {

struct crash_signal {
    int number;
    std::string_view name;
};

constexpr auto crash_signals = std::to_array<crash_signal>(
    {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"}, {SIGABRT, "SIGABRT"}, {SIGFPE, "SIGFPE"}, {SIGILL, "SIGILL"}});

// A signal handler has no argument for its context. These are set before the handlers are.
std::uint64_t crash_node = 0;
std::array<char, 128> crash_program{};
std::array<std::byte, 128UL * 1024> crash_stack;

/// A line that is written in one piece. Text beyond its capacity is dropped.
class crash_line {
public:
    crash_line& add(std::string_view text) noexcept {
        size_ += text.copy(text_.data() + size_, text_.size() - 1 - size_);
        return *this;
    }

    crash_line& add(std::uint64_t number, int base = 10) noexcept {
        std::array<char, 20> digits{};
        const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), number, base).ptr;
        return add(std::string_view(digits.data(), end));
    }

    void write() noexcept {
        text_[size_] = '\n';
        [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, text_.data(), size_ + 1);
    }

private:
    std::array<char, 512> text_{};
    std::size_t size_ = 0;
};

void handle_crash(int number, siginfo_t* info, void* /*context*/) {
    // The process must end even if nobody reads its log, or if the unwinder waits for a lock.
    constexpr unsigned seconds_max = 10;
    ::alarm(seconds_max);

    const bool is_fault = info->si_code > 0;
    const bool is_from_outside = !is_fault && info->si_pid != ::getpid();
    crash_line line;
    line.add(crash_program.data()).add(" has crashed: node ").add(crash_node).add(", ");
    line.add(std::ranges::find(crash_signals, number, &crash_signal::number)->name);
    if (is_fault) {
        line.add(" at address 0x").add(reinterpret_cast<std::uintptr_t>(info->si_addr), 16);
    } else if (is_from_outside) {
        line.add(" sent by process ").add(static_cast<std::uint64_t>(info->si_pid));
    }
    line.add(". Backtrace:").write();
    std::array<void*, 64> frames{};
    ::backtrace_symbols_fd(frames.data(), ::backtrace(frames.data(), static_cast<int>(frames.size())),
                           STDERR_FILENO);
    crash_line().add("end of the crash report").write();

    if (is_from_outside && ::getpid() == 1) {
        // The first process of a container is immune to the default action of a signal that was sent.
        ::_exit(128 + number);
    }
    // The signal stays blocked until the handler returns, so the core dump shows the place of the crash.
    static_cast<void>(std::raise(number));
}

/// Replaces the default handler, which prints what(). That text may quote a key or a value.
[[noreturn]] void handle_terminate() noexcept {
    crash_line line;
    line.add(crash_program.data()).add(": std::terminate() was called");
    if (const std::type_info* const type = abi::__cxa_current_exception_type()) {
        line.add(" with an exception of type ").add(type->name());
    }
    line.write();
    std::abort();
}

} // namespace

void report_crashes(std::string_view program, node_id node) {
    if (__sanitizer_print_stack_trace != nullptr) {
        return;
    }
    crash_node = node;
    crash_program = {};
    program.copy(crash_program.data(), crash_program.size() - 1);
    // The first call loads the unwinder, and allocates memory for that.
    void* frame = nullptr;
    ::backtrace(&frame, 1);

    stack_t stack{};
    stack.ss_sp = crash_stack.data();
    stack.ss_size = crash_stack.size();
    if (::sigaltstack(&stack, nullptr) != 0) {
        throw std::system_error(errno, std::generic_category(), "sigaltstack");
    }
    struct sigaction action{};
    action.sa_sigaction = handle_crash;
    action.sa_flags = static_cast<int>(SA_SIGINFO | SA_ONSTACK | SA_RESETHAND);
    // A fault in the handler then ends the process at once.
    ::sigfillset(&action.sa_mask);
    ::sigdelset(&action.sa_mask, SIGALRM);
    for (const crash_signal& each : crash_signals) {
        if (::sigaction(each.number, &action, nullptr) != 0) {
            throw std::system_error(errno, std::generic_category(), "sigaction");
        }
    }
    std::set_terminate(handle_terminate);
}

} // namespace phoenix::replication
