#include <phoenix/replication/causal/causal_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication::causal {

void causal_options::validate() const {
    constexpr options_check expect("causal_options");
    constexpr net::nanoseconds zero{0};
    expect(queue_bytes_max > 0, "queue_bytes_max", "at least 1");
    expect(log_bytes_max > 0, "log_bytes_max", "at least 1");
    expect(window_bytes > 0, "window_bytes", "at least 1");
    expect(state_bytes_max > 0, "state_bytes_max", "at least 1");
    expect(queue_timeout > zero, "queue_timeout", "positive");
    expect(load_timeout >= zero, "load_timeout", "0 or more");
    expect(report_interval > zero, "report_interval", "positive");
    expect(fetch_delay > zero, "fetch_delay", "positive");
    expect(fetch_timeout > zero, "fetch_timeout", "positive");
    expect(state_timeout > zero, "state_timeout", "positive");
}

} // namespace phoenix::replication::causal
