// The log of the library. A rate limiter drops repeated messages. All other messages go to a replaceable sink.
//
//   net::log_options options;
//   options.level = net::log_level::warning;
//   options.sink = [](const net::log_record& r) { spdlog::warn("{}: {}", r.component, r.message); };
//   net::logger log(options);
//   if (log.enabled(net::log_level::warning))
//       log.log(net::log_level::warning, "net.uring", "out_of_buffers", loop.now(), "out of buffers");
//   loop.log(net::log_level::info, "shop", "sold_out", "no tea is left", {{"item", "tea"}, {"orders", 12}});
//
// Each message has a key: the name of its event, optionally followed by a colon and a subject, as in "sold_out:tea".
// In each `window` of time, the limiter passes at most `messages_per_window` messages with the same key. Further
// messages are dropped and counted; the next one to pass gets the suffix "(N similar suppressed)". Use a logger only on
// the thread of its loop. The sink runs on the same thread.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace phoenix::net {

enum class log_level : std::uint8_t { trace, debug, info, warning, error, off };

[[nodiscard]] std::string_view to_string(log_level level) noexcept;

/// A fact about an event, for programs that read the log. Making a field copies no text and allocates nothing.
struct log_field {
    std::string_view name;
    /// A text may contain any bytes that a peer has sent.
    std::variant<bool, std::int64_t, std::uint64_t, std::string_view> value;
};

/// One message. The views are valid only during the call of the sink.
struct log_record {
    log_level level;
    std::string_view component; ///< such as "net.uring" or "replication.session"
    std::string_view message;   ///< may contain data from a peer, including control characters
    wall_time time{};           ///< the loop's wall clock; the epoch if unknown
    /// A name such as "link_down". Unlike the message, it stays the same from release to release.
    std::string_view event = {};
    std::span<const log_field> fields = {};
    /// Number of messages with this key that the rate limiter has dropped since the last one that passed.
    std::uint64_t suppressed = 0;
};

/// Receives a message. The loop waits until the sink returns. If the sink throws, the exception and the message go to
/// standard error. Messages that the sink itself logs are dropped.
using log_sink = std::function<void(const log_record&)>;

/// The default sink. Writes a line "2026-11-23T07:55:01.123456Z phoenix LEVEL COMPONENT: MESSAGE" of at most 4,096
/// bytes to standard error. Omits an unknown time, and replaces control characters by '?'. Raises no SIGPIPE and
/// ignores failures. Drops the line if writing it would block. Thread-safe.
void log_to_stderr(const log_record& record) noexcept;

/// Maximum size of a line, including the line feed. A pipe never mixes such a line with other writers' output.
inline constexpr std::size_t log_line_bytes_max = 4096;

/// Writes a line of at most log_line_bytes_max bytes to standard error, for sinks with a format of their own. Returns
/// false if the write failed or would have blocked. Raises no SIGPIPE, and preserves errno. Thread-safe.
bool write_log_line(std::string_view line) noexcept;

/// Returns a time such as "2026-11-23T07:55:01.123456Z".
[[nodiscard]] std::string to_rfc3339(wall_time time);

struct log_options {
    log_level level = log_level::info;                          ///< the lowest level that is logged
    log_sink sink = log_to_stderr;                              ///< an empty sink drops everything
    std::uint32_t messages_per_window = 10;                     ///< for each key; 1 to 1'000'000
    std::chrono::nanoseconds window = std::chrono::seconds(10); ///< 1 ms to 24 h
    std::size_t max_keys = 256; ///< keys with their own limit (1 to 4096); further keys share one limit

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

class logger {
public:
    /// Throws like log_options::validate. Allocates all memory of the limiter.
    explicit logger(log_options options = {});

    [[nodiscard]] log_level level() const noexcept { return level_; }

    void set_level(log_level level) noexcept { level_ = level; }

    /// True if messages of this level are logged. Check this before building an expensive message.
    [[nodiscard]] bool enabled(log_level level) const noexcept {
        return level >= level_ && level != log_level::off && sink_;
    }

    /// Passes the message to the sink, unless `level` is too low or the rate limit for `component` and `key` is
    /// reached. `now` is the loop's monotonic time, which the limiter uses. `callback` is the wall-clock time for the
    /// record.
    void log(log_level level, std::string_view component, std::string_view key, monotonic_time now,
             std::string_view message, wall_time logged_at = {},
             std::span<const log_field> fields = {}) noexcept;

    [[nodiscard]] std::uint64_t suppressed() const noexcept { return suppressed_; }

private:
    struct key_state {
        std::uint64_t hash = 0;
        monotonic_time window_start{};
        std::uint32_t passed = 0;
        std::uint64_t suppressed = 0;
    };

    key_state& state_of(std::uint64_t hash, monotonic_time now) noexcept;
    void emit(const log_record& record) noexcept;

    log_sink sink_;
    std::vector<key_state> keys_;
    std::size_t max_keys_;
    key_state overflow_; // shared by the keys that do not fit into `keys_`
    std::chrono::nanoseconds window_;
    std::uint64_t suppressed_ = 0;
    std::uint32_t messages_per_window_;
    log_level level_;
    bool in_sink_ = false;
};

} // namespace phoenix::net
