// Measures the heap usage of the process, and returns free heap memory to the system.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/node.hpp>

#include <cstddef>

namespace resp {

class heap_gauge {
public:
    explicit heap_gauge(phoenix::net::loop& here) noexcept : loop_(here) {}

    /// Returns the allocated bytes. Measuring visits all free blocks, so the result is cached for 100 times as long as
    /// the measurement took, and for at least a millisecond.
    [[nodiscard]] std::size_t used();

private:
    phoenix::net::loop& loop_;
    std::size_t used_ = 0;
    phoenix::net::monotonic_time due_{};
};

/// Returns free memory to the system whenever the node has forgotten many keys. Runs until it is stopped.
[[nodiscard]] phoenix::net::task<> release_free_memory(const phoenix::replication::node* self);

} // namespace resp
