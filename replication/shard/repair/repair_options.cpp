#include <phoenix/replication/shard/repair/repair_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void repair_options::validate() const {
    constexpr options_check expect("repair_options");
    expect(interval >= net::nanoseconds(0), "interval", "no less than zero");
    expect(scrub_interval >= net::nanoseconds(0), "scrub_interval", "no less than zero");
    expect(divergence_threshold >= 0, "divergence_threshold", "no less than zero");
    expect(bytes_per_second_max > 0, "bytes_per_second_max", "at least 1");
}

} // namespace phoenix::replication
