#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/replication/options.hpp>

#include "base/options_check.hpp"

#include <array>
#include <cstddef>

namespace phoenix::replication {

void session_options::validate() const {
    constexpr options_check expect("session_options");
    expect(handshake_deadline.count() > 0, "handshake_deadline", "more than zero");
    expect(unauthenticated_max > 0, "unauthenticated_max", "at least 1");
    expect(ping_interval.count() > 0, "ping_interval", "more than zero");
    expect(silence_max > ping_interval, "silence_max", "more than ping_interval");
    expect(recovery_time.count() == 0 ||
               (recovery_time >= std::chrono::milliseconds(100) && recovery_time <= std::chrono::hours(1)),
           "recovery_time", "zero, or from 100 ms to 1 h");
    expect(close_timeout.count() > 0, "close_timeout", "more than zero");
    expect(control_bytes_max > 0, "control_bytes_max", "at least 1");
    expect(bulk_bytes_max > 0, "bulk_bytes_max", "at least 1");
    expect(bulk_delay.count() == 0 ||
               (bulk_delay >= std::chrono::milliseconds(1) && bulk_delay <= std::chrono::seconds(10)),
           "bulk_delay", "zero, or from 1 ms to 10 s");
    expect(connect_deadline.count() > 0, "connect_deadline", "more than zero");
    expect(first_pause.count() > 0, "first_pause", "more than zero");
    expect(longest_pause >= first_pause, "longest_pause", "at least first_pause");
    expect(recheck_interval.count() > 0, "recheck_interval", "more than zero");
    expect(resolve_interval.count() > 0, "resolve_interval", "more than zero");
    expect(compression_window_bytes >= codec::compression_window_min &&
               compression_window_bytes <= codec::compression_window_max,
           "compression_window_bytes", "4 KiB to 8 MiB");
    stream.validate();
}

std::optional<link_compression> link_compression_of(std::string_view name) noexcept {
    constexpr std::array<std::string_view, 6> names{"auto", "none", "zlib", "lz4", "snappy", "zstd"};
    for (std::size_t number = 0; number < names.size(); ++number) {
        if (names[number] == name) {
            return static_cast<link_compression>(number);
        }
    }
    return std::nullopt;
}

} // namespace phoenix::replication
