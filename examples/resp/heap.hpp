// The heap of the process: how much of it is in use, and the release of its free memory.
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

    /// Returns the allocated bytes. A measurement visits all free blocks. So it is repeated only after a pause that is a
    /// hundred times as long as the last measurement, and at least a millisecond.
    [[nodiscard]] std::size_t used();

private:
    phoenix::net::loop& loop_;
    std::size_t used_ = 0;
    phoenix::net::monotonic_time due_{};
};

/// Returns free memory to the system whenever the node has forgotten many keys. Runs until it is stopped.
[[nodiscard]] phoenix::net::task<> release_free_memory(const phoenix::replication::node* self);

} // namespace resp
