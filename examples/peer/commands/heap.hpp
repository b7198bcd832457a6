// Measures the heap usage of the process, and returns free heap memory to the system.
//
// The system can take back only whole pages. After many deletions, free blocks lie between the remaining keys, and few
// pages are entirely free. The store closes the gaps between packed keys, and the peer moves its other small keys to
// new blocks. Redis calls this active defragmentation.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/unstable.hpp>

#include <cstddef>

namespace resp {

/// malloc and free for the program's operators new and delete, which count the bytes in use. glibc's own statistics visit
/// all free blocks, which stops the loop after many deletions. Thread-safe. allocate_counted() throws std::bad_alloc.
[[nodiscard]] void* allocate_counted(std::size_t bytes);
void free_counted(void* block) noexcept;

/// Returns the size of the blocks from allocate_counted() that are in use, with the overhead of malloc.
[[nodiscard]] std::size_t allocated_bytes() noexcept;

/// Returns the physical memory of the process, in bytes; 0 if it is unknown.
[[nodiscard]] std::size_t resident_bytes();

/// Returns free memory to the system whenever the node has forgotten many keys, or freed much other memory. Runs until
/// it is stopped.
[[nodiscard]] phoenix::net::task<> release_free_memory(phoenix::net::loop* here,
                                                       phoenix::replication::object_store* objects,
                                                       phoenix::crdt::buffer_allocator* buffers);

} // namespace resp
