#include "heap.hpp"

#include <phoenix/net/sleep.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

#include <malloc.h>

namespace resp {

std::size_t heap_gauge::used() {
    if (loop_.now() >= due_) {
        // loop::now() does not advance during a turn of the loop, so the time is read from the backend.
        const phoenix::net::monotonic_time began = loop_.backend().now();
        const struct mallinfo2 heap = ::mallinfo2();
        used_ = heap.uordblks + heap.hblkhd;
        const phoenix::net::nanoseconds took = loop_.backend().now() - began;
        due_ = began + std::max<phoenix::net::nanoseconds>(100 * took, std::chrono::milliseconds(1));
    }
    return used_;
}

phoenix::net::task<> release_free_memory(const phoenix::replication::node* self) {
    // With steady creations and deletions, released memory would be needed again at once. So memory is released only
    // after many keys were forgotten or have shrunk, and that activity has died down.
    constexpr std::size_t objects_min = 1024;
    const phoenix::replication::object_table& all = self->objects().table();
    std::size_t peak = 0;
    std::uint64_t released_at = 0;
    for (;;) {
        const std::uint64_t rebuilds = all.rebuilds();
        co_await phoenix::net::sleep_for(std::chrono::milliseconds(500));
        peak = std::max(peak, all.size());
        const std::size_t few = all.size() / 16;
        const std::uint64_t freed = peak - all.size() + all.rebuilds() - released_at;
        if (freed > few + objects_min && all.removed() <= few && all.rebuilds() == rebuilds) {
            peak = all.size();
            released_at = rebuilds;
            ::malloc_trim(0);
        }
    }
}

} // namespace resp
