#include <phoenix/replication/keyspace/placement_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication::placement {

void space_options::validate() const {
    constexpr options_check expect("space_options");
    expect(!name.empty() && name.size() <= 200, "name", "1 to 200 bytes long");
    expect(groups >= 1 && groups <= 4096, "groups", "from 1 to 4096");
    expect(factor >= 1 && factor <= 64, "factor", "from 1 to 64");
}

void placement_options::validate() const {
    constexpr options_check expect("placement_options");
    expect(load_timeout >= net::nanoseconds(0), "load_timeout", "0 or more");
    expect(moves_max > 0, "moves_max", "at least 1");
    expect(requests_max > 0, "requests_max", "at least 1");
    expect(read_retry_interval > net::nanoseconds(0), "read_retry_interval", "positive");
}

} // namespace phoenix::replication::placement
