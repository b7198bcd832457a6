// Measures the heap usage of the process, and returns free heap memory to the system.
//
// The system can take back only whole pages. After many deletions, free blocks lie between the remaining keys, and few
// pages are entirely free. The peer then moves its small keys to new blocks, which closes these gaps. Redis calls this
// active defragmentation.
#pragma once

#include <phoenix/crdt/buffer_builder.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>

namespace resp {

class heap_gauge {
public:
    /// `buffers` holds the large values, which are not on the heap. The gauge counts them, too.
    heap_gauge(phoenix::net::loop& here, const phoenix::crdt::buffer_allocator& buffers) noexcept
        : loop_(here), buffers_(buffers) {}

    /// Returns the number of allocated bytes. A measurement is slow because it visits all free blocks. So the result is
    /// cached for 100 times the CPU time that the measurement took, and for at least a millisecond.
    [[nodiscard]] std::size_t used();

private:
    phoenix::net::loop& loop_;
    const phoenix::crdt::buffer_allocator& buffers_;
    std::size_t used_ = 0;
    phoenix::net::monotonic_time due_{};
};

/// Returns the physical memory of the process, in bytes; 0 if it is unknown.
[[nodiscard]] std::size_t resident_bytes();

/// Returns free memory to the system whenever the node has forgotten many keys. Runs until it is stopped.
[[nodiscard]] phoenix::net::task<> release_free_memory(phoenix::net::loop* here,
                                                       phoenix::replication::object_store* objects,
                                                       phoenix::crdt::buffer_allocator* buffers);

} // namespace resp
