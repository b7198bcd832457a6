#include <phoenix/replication/agents/cache/cache_options.hpp>

#include <phoenix/codec/cache_messages.hpp>
#include <phoenix/replication/agents/cache/detail/cache_store.hpp>
#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication::agents {

void cache_options::validate() const {
    using namespace std::chrono_literals;
    constexpr options_check expect("cache_options");
    constexpr std::size_t overhead = detail::cache_store::bytes_of(codec::cache_key_bytes_max, 0);
    expect(lease >= 10ms && lease <= 1h, "lease", "from 10 ms to 1 h");
    expect(previous_lease >= 0s && previous_lease <= 1h, "previous_lease", "from 0 to 1 h");
    expect(clock_drift >= 0 && clock_drift <= 0.5, "clock_drift", "from 0 to 0.5");
    expect(entries_max > 0, "entries_max", "at least 1");
    expect(bytes_max >= 2 * overhead, "bytes_max", "at least 1536");
    expect(value_bytes_max <= bytes_max / 2 - overhead, "value_bytes_max",
           "at most half of bytes_max, less 768");
    expect(requests_max > 0, "requests_max", "at least 1");
}

} // namespace phoenix::replication::agents
