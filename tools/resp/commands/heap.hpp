// Measures the heap usage of the process, and returns free heap memory to the system.
//
// The system can take back only whole pages. After many deletions, free blocks lie between the remaining keys, and few
// pages are entirely free. The store closes the gaps between packed keys, and the peer moves its other small keys to
// new blocks. Redis calls this active defragmentation.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/unstable.hpp>

#include <algorithm>
#include <cstddef>

namespace resp {

/// The range of a memory limit other than 0, as for --memory-max.
inline constexpr std::size_t memory_max_min = std::size_t{16} << 20;
inline constexpr std::size_t memory_max_max = std::size_t{1} << 60;

/// malloc and free for the program's operators new and delete, which count the bytes in use. glibc's own statistics visit
/// all free blocks, which stops the loop after many deletions. Thread-safe. allocate_counted() throws std::bad_alloc.
[[nodiscard]] void* allocate_counted(std::size_t bytes);
void free_counted(void* block) noexcept;

/// Returns the size of the blocks from allocate_counted() that are in use, with the overhead of malloc.
[[nodiscard]] std::size_t allocated_bytes() noexcept;

/// The physical memory of the process, in bytes; 0 if it is unknown.
struct resident_memory {
    std::size_t all = 0;
    /// The part that is backed by files, such as the program's code.
    std::size_t of_files = 0;
};

[[nodiscard]] resident_memory measure_resident();

/// Returns free memory to the system whenever the node has forgotten many keys, or freed much other memory. Runs until
/// it is stopped.
[[nodiscard]] phoenix::net::task<> release_free_memory(phoenix::net::loop* here,
                                                       phoenix::replication::object_store* objects,
                                                       phoenix::crdt::buffer_allocator* buffers);

/// Returns free heap memory to the system without delay while the process exceeds its limit. Large values have mappings
/// of their own, so they cannot reuse the memory of keys that were just deleted.
class heap_limit {
public:
    /// 0 for no limit. Also makes malloc map the blocks that are large in proportion to the limit.
    void set(std::size_t memory_max) noexcept;

    /// Returns allocated_bytes() plus `mapped`, the size of the large values. Call it before each write.
    [[nodiscard]] std::size_t measure(std::size_t mapped) noexcept {
        const std::size_t allocated = allocated_bytes();
        // The two kinds count separately, since one may grow as fast as the other shrinks.
        growth_ += allocated - std::min(allocated, last_allocated_) + mapped -
                   std::min(mapped, last_mapped_) + unseen_growth;
        last_allocated_ = allocated;
        last_mapped_ = mapped;
        if (growth_ > memory_max_ / 64 && memory_max_ != 0) [[unlikely]] {
            has_grown_.set();
        }
        return allocated + mapped;
    }

    /// Runs until it is stopped.
    [[nodiscard]] phoenix::net::task<> run(phoenix::net::loop* here,
                                           const phoenix::crdt::buffer_allocator* buffers);

private:
    /// Assumed for each call of measure(). The heap also grows if new blocks do not fit into the gaps of freed ones.
    static constexpr std::size_t unseen_growth = 64;

    std::size_t memory_max_ = 0;
    std::size_t last_allocated_ = 0;
    std::size_t last_mapped_ = 0;
    /// The estimated growth since run() has read the resident size, which is too slow to do for each write.
    std::size_t growth_ = 0;
    phoenix::net::event has_grown_;
};

} // namespace resp
