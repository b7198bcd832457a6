#include <phoenix/replication/telemetry/recording_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void recording_options::validate() const {
    constexpr options_check expect("recording_options");
    expect(file_bytes_max >= 64UL * 1024, "file_bytes_max", "at least 64 KiB");
    expect(buffer_bytes_max >= 4096, "buffer_bytes_max", "at least 4 KiB");
}

} // namespace phoenix::replication
