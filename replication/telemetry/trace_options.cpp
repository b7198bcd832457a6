#include <phoenix/replication/telemetry/trace_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void trace_options::validate() const {
    constexpr options_check expect("trace_options");
    expect(writes_max <= 1'000'000, "writes_max", "at most 1000000");
    expect(timeout >= std::chrono::milliseconds(1) && timeout <= std::chrono::hours(24), "timeout",
           "1 ms to 24 h");
}

} // namespace phoenix::replication
