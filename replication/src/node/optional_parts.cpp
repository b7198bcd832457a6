#include "node/optional_parts.hpp"

#include <phoenix/replication/error.hpp>

#include "base/options_check.hpp"

#include <chrono>

namespace phoenix::replication {

// Every node checks all of its options.

void pubsub_options::validate() const {
    constexpr options_check expect("node_options", "pubsub.");
    expect(backlog_bytes_max >= 64UL * 1024, "backlog_bytes_max", "at least 64 KiB");
    expect(wait_max >= net::nanoseconds(0) && wait_max <= std::chrono::seconds(10), "wait_max",
           "from 0 to 10 s");
}

void presence_options::validate() const {
    constexpr options_check expect("node_options", "presence.");
    expect(timeout >= std::chrono::milliseconds(100) && timeout <= std::chrono::hours(1), "timeout",
           "from 100 ms to 1 h");
    expect(own_bytes_max > 0, "own_bytes_max", "at least 1");
    expect(others_bytes_max > 0, "others_bytes_max", "at least 1");
}

} // namespace phoenix::replication
