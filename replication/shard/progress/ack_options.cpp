#include <phoenix/replication/shard/progress/ack_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void ack_options::validate() const {
    constexpr options_check expect("ack_options");
    expect(interval >= net::nanoseconds(0), "interval", "no less than zero");
    expect(repeat_interval > net::nanoseconds(0), "repeat_interval", "more than zero");
    expect(nodes_max > 0, "nodes_max", "at least 1");
    expect(origins_max > 0, "origins_max", "at least 1");
}

} // namespace phoenix::replication
