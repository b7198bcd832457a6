#include <phoenix/replication/shard/gc/gc_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void gc_options::validate() const {
    constexpr options_check expect("gc_options");
    expect(interval > net::nanoseconds(0), "interval", "above zero");
    expect(search_interval > net::nanoseconds(0), "search_interval", "above zero");
    expect(copies_bytes_max > 0, "copies_bytes_max", "at least 1");
    expect(absence_min >= net::nanoseconds(0), "absence_min", "no less than zero");
}

} // namespace phoenix::replication
