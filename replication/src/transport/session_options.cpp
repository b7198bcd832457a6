#include <phoenix/codec/detail/compressor.hpp>

#include "base/options_check.hpp"
#include "base/part_options.hpp"

#include <array>
#include <cstddef>

namespace phoenix::replication {

void session_options::validate(const char* owner) const {
    const options_check expect(owner);
    expect(handshake_deadline.count() > 0, "links.handshake_deadline", "more than zero");
    expect(unauthenticated_max > 0, "tuning.session.unauthenticated_max", "at least 1");
    expect(ping_interval.count() > 0, "tuning.session.ping_interval", "more than zero");
    expect(silence_max > ping_interval, "links.silence_max", "more than tuning.session.ping_interval");
    expect(close_timeout.count() > 0, "tuning.session.close_timeout", "more than zero");
    expect(control_bytes_max > 0, "tuning.session.control_bytes_max", "at least 1");
    expect(bulk_bytes_max > 0, "tuning.session.bulk_bytes_max", "at least 1");
    expect(bulk_delay.count() == 0 ||
               (bulk_delay >= std::chrono::milliseconds(1) && bulk_delay <= std::chrono::seconds(10)),
           "tuning.session.bulk_delay", "zero, or from 1 ms to 10 s");
    expect(connect_deadline.count() > 0, "tuning.session.connect_deadline", "more than zero");
    expect(first_pause.count() > 0, "tuning.session.first_pause", "more than zero");
    expect(longest_pause >= first_pause, "tuning.session.longest_pause", "at least first_pause");
    expect(compression_window_bytes >= codec::compression_window_min &&
               compression_window_bytes <= codec::compression_window_max,
           "tuning.session.compression_window_bytes", "4 KiB to 8 MiB");
    naming_option("tuning.session.stream", [this] { stream.validate(); });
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
