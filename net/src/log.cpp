#include <phoenix/net/log.hpp>

#include <phoenix/config.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstdio>
#include <ctime>
#include <exception>
#include <new>
#include <string>
#include <utility>

#include <poll.h>
#include <unistd.h>

namespace phoenix::net {

namespace {

constexpr std::uint32_t messages_max = 1'000'000;
constexpr std::size_t keys_max = 4096;
constexpr std::chrono::nanoseconds window_min = std::chrono::milliseconds(1);
constexpr std::chrono::nanoseconds window_max = std::chrono::hours(24);

/// FNV-1a. A collision only makes two keys share a limit.
std::uint64_t hash_of(std::string_view component, std::string_view key) noexcept {
    std::uint64_t hash = 14695981039346656037u;
    const auto add = [&hash](unsigned char byte) {
        hash = (hash ^ byte) * 1099511628211u;
    };
    for (const char c : component) {
        add(static_cast<unsigned char>(c));
    }
    add(0xff); // so that ("a", "bc") and ("ab", "c") differ
    for (const char c : key) {
        add(static_cast<unsigned char>(c));
    }
    return hash;
}

/// Returns true if standard error accepts PIPE_BUF bytes without blocking. Waits briefly for a slow reader.
bool stderr_has_room() noexcept {
    constexpr int patience_ms = 1;
    pollfd room{STDERR_FILENO, POLLOUT, 0};
    int ready = 0;
    do {
        ready = ::poll(&room, 1, patience_ms);
    } while (ready < 0 && errno == EINTR);
    return ready != 0;
}

/// Writes to standard error, and returns true on success. If the write raises SIGPIPE, the signal is discarded.
bool write_without_sigpipe(std::string_view line) noexcept {
    sigset_t pipe_signal;
    sigset_t pending;
    sigset_t old_mask;
    ::sigemptyset(&pipe_signal);
    ::sigaddset(&pipe_signal, SIGPIPE);
    ::sigemptyset(&pending);
    ::sigpending(&pending);
    const bool was_pending = ::sigismember(&pending, SIGPIPE) == 1;
    if (::pthread_sigmask(SIG_BLOCK, &pipe_signal, &old_mask) != 0) {
        return false;
    }
    ssize_t written = 0;
    do {
        written = ::write(STDERR_FILENO, line.data(), line.size());
    } while (written < 0 && errno == EINTR);
    if (written < 0 && errno == EPIPE && !was_pending) {
        const timespec at_once{};
        while (::sigtimedwait(&pipe_signal, nullptr, &at_once) < 0 && errno == EINTR) {
        }
    }
    ::pthread_sigmask(SIG_SETMASK, &old_mask, nullptr);
    return written == static_cast<ssize_t>(line.size());
}

} // namespace

static_assert(log_line_bytes_max <= PIPE_BUF);

bool write_log_line(std::string_view line) noexcept {
    const int saved_errno = errno;
    const bool is_written = stderr_has_room() && write_without_sigpipe(line);
    errno = saved_errno;
    return is_written;
}

std::string to_rfc3339(wall_time time) {
    const auto day = std::chrono::floor<std::chrono::days>(time);
    const std::chrono::year_month_day date(day);
    const std::chrono::hh_mm_ss since(std::chrono::floor<std::chrono::microseconds>(time - day));
    return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:06}Z", static_cast<int>(date.year()),
                       static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                       since.hours().count(), since.minutes().count(), since.seconds().count(),
                       since.subseconds().count());
}

std::string_view to_string(log_level level) noexcept {
    static constexpr std::array names{"trace", "debug", "info", "warning", "error", "off"};
    static_assert(names.size() == static_cast<std::size_t>(log_level::off) + 1);
    const auto index = static_cast<std::size_t>(level);
    return index < names.size() ? names[index] : "off";
}

void log_to_stderr(const log_record& record) noexcept {
    const int saved_errno = errno;
    try {
        std::string line = record.time != wall_time() ? to_rfc3339(record.time) + ' ' : std::string();
        line += fmt::format("phoenix {} {}: {}", to_string(record.level), record.component, record.message);
        std::replace_if(
            line.begin(), line.end(),
            [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; }, '?');
        line.resize(std::min<std::size_t>(line.size(), log_line_bytes_max - 1));
        line += '\n';
        write_log_line(line);
    } catch (...) {
        write_log_line("phoenix error net.log: out of memory while writing a message\n");
    }
    errno = saved_errno;
}

void log_options::validate() const {
    constexpr std::string_view owner = "log_options";
    if (level > log_level::off) {
        detail::refuse_option(owner, "level", std::to_string(static_cast<int>(level)),
                              "a level from trace to off");
    }
    detail::require_option_in_range(owner, "messages_per_window", messages_per_window, 1, messages_max);
    if (window < window_min || window > window_max) {
        detail::refuse_option(owner, "window", fmt::format("{} ns", window.count()), "1 ms to 24 h");
    }
    detail::require_option_in_range(owner, "max_keys", max_keys, 1, keys_max);
}

logger::logger(log_options options)
    : max_keys_(options.max_keys), window_(options.window), messages_per_window_(options.messages_per_window),
      level_(options.level) {
    options.validate();
    sink_ = std::move(options.sink);
    keys_.reserve(max_keys_);
}

logger::key_state& logger::state_of(std::uint64_t hash, monotonic_time now) noexcept {
    key_state* idle = nullptr;
    for (key_state& state : keys_) {
        if (state.hash == hash) {
            return state;
        }
        if (idle == nullptr && now - state.window_start >= window_) {
            idle = &state;
        }
    }
    PHOENIX_ASSERT(keys_.size() <= max_keys_, "the limiter keeps a bounded number of keys", keys_.size(),
                   max_keys_);
    if (keys_.size() < max_keys_) {
        return keys_.emplace_back(key_state{hash, now, 0, 0}); // does not allocate
    }
    if (idle == nullptr) {
        return overflow_; // evicting an active key would reset its limit
    }
    *idle = key_state{hash, now, 0, 0};
    return *idle;
}

void logger::log(log_level level, std::string_view component, std::string_view key, monotonic_time now,
                 std::string_view message, wall_time logged_at, std::span<const log_field> fields) noexcept {
    if (!enabled(level) || in_sink_) {
        return;
    }
    key_state& state = state_of(hash_of(component, key), now);
    std::uint64_t unsaid = 0;
    if (now - state.window_start >= window_) {
        unsaid = std::exchange(state.suppressed, 0);
        state.window_start = now;
        state.passed = 0;
    }
    PHOENIX_ASSERT(state.passed <= messages_per_window_, "the limiter passes a bounded number of messages",
                   state.passed, messages_per_window_);
    if (state.passed == messages_per_window_) {
        ++state.suppressed;
        ++suppressed_;
        return;
    }
    ++state.passed;
    log_record record{level, component, message, logged_at, key.substr(0, key.find(':')), fields, unsaid};
    std::string longer;
    if (unsaid > 0) {
        try {
            longer.append(message).append(" (").append(std::to_string(unsaid)).append(" similar suppressed)");
            record.message = longer;
        } catch (const std::bad_alloc&) {
            record.message = message;
        }
    }
    emit(record);
}

void logger::emit(const log_record& record) noexcept {
    in_sink_ = true;
    try {
        sink_(record);
    } catch (const std::exception& e) {
        log_to_stderr(record);
        log_to_stderr(
            {log_level::error, "net.log", "the log sink threw an exception for the message above:"});
        log_to_stderr({log_level::error, "net.log", e.what()});
    } catch (...) {
        log_to_stderr(record);
        log_to_stderr({log_level::error, "net.log", "the log sink threw an exception for the message above"});
    }
    in_sink_ = false;
}

} // namespace phoenix::net
