#include <resp/commands/heap.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <resp/commands/command.hpp>
#include <resp/keyspace/redis_value.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <memory>
#include <new>
#include <string_view>
#include <utility>
#include <vector>

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

namespace resp {

namespace {

namespace net = phoenix::net;
namespace replication = phoenix::replication;
using namespace std::chrono_literals;

[[nodiscard]] net::nanoseconds thread_time() noexcept {
    timespec now{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return std::chrono::seconds(now.tv_sec) + net::nanoseconds(now.tv_nsec);
}

/// Global, like the heap that it describes.
constinit std::atomic<std::size_t> counted_bytes{0};

[[nodiscard]] std::size_t size_with_header(void* block) noexcept {
    // With tcmalloc preloaded, the first call of malloc_usable_size() uses operator new.
    static constinit thread_local volatile bool is_measuring = false;
    if (is_measuring) [[unlikely]] {
        return 0;
    }
    is_measuring = true;
    const std::size_t bytes = ::malloc_usable_size(block);
    is_measuring = false;
    return bytes + sizeof(std::size_t);
}

struct block_deleter {
    void operator()(void* block) const noexcept { std::free(block); }
};

/// Returns the free pages of the heap to the system. malloc_trim() would release them all in one turn. So this first
/// borrows the large free blocks from malloc, and releases their pages a few MiB at a time.
net::task<> trim_heap(net::loop* here) {
    const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    // The heap lies between the program's static data and its break.
    const auto begin = reinterpret_cast<std::uintptr_t>(&counted_bytes);
    const auto end = reinterpret_cast<std::uintptr_t>(::sbrk(0));
    std::vector<std::unique_ptr<void, block_deleter>> borrowed;
    net::turn_budget budget(*here, 4UL << 20);
    for (std::size_t bytes = 256 * page; bytes >= 16 * page;) {
        void* const block = borrowed.emplace_back(std::malloc(bytes)).get();
        const auto address = reinterpret_cast<std::uintptr_t>(block);
        if (address < begin || address + bytes > end) {
            // No free block of this size is left.
            borrowed.pop_back();
            bytes /= 4;
            continue;
        }
        ::madvise(static_cast<char*>(block) + (page - address % page), bytes - page, MADV_DONTNEED);
        if (budget.spend(bytes)) {
            co_await net::next_turn();
        }
    }
    borrowed = decltype(borrowed)();
    ::malloc_trim(0);
}

/// Returns the number of resident bytes that are neither allocated nor backed by a file; 0 if it is unknown.
[[nodiscard]] std::size_t wasted_bytes(const crdt::buffer_allocator& buffers) {
    const resident_memory resident = measure_resident();
    const std::size_t anonymous = resident.all - resident.of_files;
    return anonymous - std::min(anonymous, allocated_bytes() + buffers.bytes() + buffers.spare_bytes());
}

/// True if copying the value takes only microseconds.
[[nodiscard]] bool is_small(const redis_value& value) {
    constexpr std::size_t elements_max = 64;
    constexpr std::size_t bytes_max = 4096;
    static_assert(elements_max < elements_a_step,
                  "a command must not pause while it refers to a value that can move");
    if (value.set().size() > elements_max || value.field_count() > elements_max) {
        return false;
    }
    scalar::digits room;
    std::size_t bytes = value.string().exists() ? value.string().text(room).size() : 0;
    for (const std::string_view member : value.set()) {
        bytes += member.size();
    }
    for (const auto& [name, field] : value.unsorted_fields()) {
        bytes += name.size() + field.text(room).size();
    }
    return bytes <= bytes_max;
}

/// Moves some small keys to new memory, from the index `from` on. Returns the next index, or replication::no_index.
[[nodiscard]] std::size_t relocate_some(replication::object_store& objects, std::size_t from) noexcept {
    // The old copies are freed together, and glibc's lists of small free blocks (fastbins) are switched off. Otherwise,
    // each key would get the blocks of the previous key, and the gaps would stay.
    constexpr std::size_t keys_max = 512;
    constexpr int default_fastbin_bytes = 128;
    const replication::object_table& all = objects.table();
    std::array<std::unique_ptr<replication::unpacked_object>, keys_max> old;
    ::mallopt(M_MXFAST, 0);
    std::size_t index = all.find_present(from);
    try {
        for (std::size_t count = 0; count < keys_max && index != replication::no_index; ++count) {
            const replication::stored_object& object = all.at(index);
            if (!object.is_packed() && &object.type() == objects.types().find<redis_value>() &&
                is_small(*replication::state_view<redis_value>(object))) {
                old[count] = objects.relocate(index);
            }
            index = all.find_present(index + 1);
        }
    } catch (const std::bad_alloc&) {
        index = replication::no_index;
    }
    old = {};
    ::mallopt(M_MXFAST, default_fastbin_bytes);
    return index;
}

/// True if the number of keys has changed by at most 1/16.
[[nodiscard]] bool is_steady(std::size_t keys_before, std::size_t keys_now) noexcept {
    return std::max(keys_before, keys_now) - std::min(keys_before, keys_now) <= keys_before / 16;
}

/// Notices that much memory has become free since the last trim, as it does after a start, or after a snapshot has
/// replaced a Raft log. A heap that grows quickly does not count, since it will soon need the free pages again.
class waste_detector {
public:
    void sample(std::size_t allocated, std::size_t wasted) noexcept {
        constexpr std::size_t waste_min = 4UL << 20;
        constexpr std::size_t growth_max = 256UL << 10;
        least_wasted_ = std::min(least_wasted_, wasted);
        const bool is_growing = allocated > std::exchange(last_allocated_, allocated) + growth_max;
        const bool is_wasteful = !is_growing && wasted - least_wasted_ > waste_min + allocated / 16;
        wasteful_samples_ = is_wasteful ? wasteful_samples_ + 1 : 0;
    }

    [[nodiscard]] bool needs_trim() const noexcept { return wasteful_samples_ >= 3; }

    /// `wasted` is what the trim could not return.
    void trimmed(std::size_t wasted) noexcept {
        least_wasted_ = wasted;
        wasteful_samples_ = 0;
    }

private:
    std::size_t least_wasted_ = 0;
    std::size_t last_allocated_ = 0;
    std::size_t wasteful_samples_ = 0;
};

/// Moves all small keys, and repeats this until a pass frees less than 1 % of the allocated memory. Gives up if many
/// keys are created or deleted meanwhile. Takes a tenth of the loop's time while it runs. Returns the CPU time used.
net::task<net::nanoseconds> defragment(net::loop* here, replication::object_store* objects,
                                       const crdt::buffer_allocator* buffers) {
    const std::size_t keys = objects->size();
    net::nanoseconds spent{0};
    std::size_t wasted = wasted_bytes(*buffers);
    for (bool has_gained = true; has_gained;) {
        for (std::size_t index = 0; index != replication::no_index;) {
            if (!is_steady(keys, objects->size())) {
                co_return spent;
            }
            const net::nanoseconds began = thread_time();
            index = relocate_some(*objects, index);
            // The loop's freelists would hand the old blocks to the next keys.
            here->release_memory();
            const net::nanoseconds took = thread_time() - began;
            spent += took;
            co_await net::sleep_for(9 * took);
        }
        co_await trim_heap(here);
        const std::size_t before = std::exchange(wasted, wasted_bytes(*buffers));
        has_gained = wasted + allocated_bytes() / 100 < before;
    }
    co_return spent;
}

} // namespace

resident_memory measure_resident() {
    std::size_t size = 0;
    std::size_t resident = 0;
    std::size_t of_files = 0;
    std::ifstream("/proc/self/statm") >> size >> resident >> of_files;
    const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    return {resident * page, of_files * page};
}

[[gnu::noinline]] void* allocate_counted(std::size_t bytes) {
    void* const block = std::malloc(std::max<std::size_t>(bytes, 1));
    if (block == nullptr) {
        throw std::bad_alloc();
    }
    counted_bytes.fetch_add(size_with_header(block), std::memory_order_relaxed);
    return block;
}

[[gnu::noinline]] void free_counted(void* block) noexcept {
    if (block != nullptr) {
        counted_bytes.fetch_sub(size_with_header(block), std::memory_order_relaxed);
        std::free(block);
    }
}

std::size_t allocated_bytes() noexcept {
    return counted_bytes.load(std::memory_order_relaxed);
}

void heap_limit::set(std::size_t memory_max) noexcept {
    memory_max_ = memory_max;
    if (memory_max != 0) {
        // By default, glibc keeps freed blocks of up to 32 MiB in its heap, where the copies of large requests leave gaps.
        const auto mapped_min = static_cast<int>(std::min<std::size_t>(memory_max / 128, 32UL << 20));
        ::mallopt(M_MMAP_THRESHOLD, mapped_min);
        ::mallopt(M_TRIM_THRESHOLD, 2 * mapped_min);
    }
}

net::task<> heap_limit::run(net::loop* here, const crdt::buffer_allocator* buffers) {
    // Gaps between live blocks cannot be returned. A trim therefore waits for new waste, which also bounds its cost
    // for each written byte. A pause instead would let fast writers outrun the trims.
    std::size_t least_wasted = 0;
    for (;;) {
        co_await has_grown_.wait();
        has_grown_.reset();
        growth_ = 0;
        const std::size_t wasted = wasted_bytes(*buffers);
        least_wasted = std::min(least_wasted, wasted);
        const std::size_t resident = wasted + allocated_bytes() + buffers->bytes() + buffers->spare_bytes();
        if (resident > memory_max_ + memory_max_ / 8 && wasted - least_wasted > memory_max_ / 16) {
            here->release_memory();
            co_await trim_heap(here);
            least_wasted = wasted_bytes(*buffers);
        }
    }
}

net::task<> release_free_memory(net::loop* here, replication::object_store* objects,
                                crdt::buffer_allocator* buffers) {
    // If keys are constantly created and deleted, any released memory would be needed again at once. So memory is
    // released only after many keys were forgotten or much was freed, and only once that activity has died down.
    constexpr std::size_t objects_min = 1024;
    const replication::object_table& all = objects->table();
    std::size_t peak = 0;
    std::uint64_t released_at = 0;
    std::uint64_t reclaimed_at = 0;
    waste_detector waste;
    bool may_have_gaps = false;
    net::monotonic_time rest_until{};
    for (;;) {
        const std::uint64_t rebuilds = all.rebuilds();
        const std::uint64_t reclaimed = objects->reclaimer().steps();
        const std::size_t keys = all.size();
        co_await net::sleep_for(500ms);
        // Frees the buffers of clients that left in the middle of a large request. An idle node would not free them.
        buffers->give_up_spares();
        while (buffers->release_some()) {
            co_await net::next_turn();
        }
        // A step of the reclaimer frees about a thousand members of a large collection.
        constexpr std::uint64_t steps_min = 128;
        const bool has_reclaimed =
            objects->reclaimer().steps() == reclaimed && reclaimed - reclaimed_at > steps_min;
        peak = std::max(peak, all.size());
        waste.sample(allocated_bytes(), wasted_bytes(*buffers));
        const std::size_t few = all.size() / 16;
        if (all.removed() > few || all.rebuilds() != rebuilds || !is_steady(keys, all.size())) {
            continue;
        }
        const bool has_lost_data =
            peak - all.size() + rebuilds - released_at > few + objects_min || has_reclaimed;
        if (has_lost_data) {
            reclaimed_at = reclaimed;
            peak = all.size();
            released_at = rebuilds;
        }
        if (has_lost_data || waste.needs_trim()) {
            // Cached buffers and live keys lie between the freed blocks, and keep their pages resident.
            may_have_gaps = true;
            here->release_memory();
            co_await trim_heap(here);
            waste.trimmed(wasted_bytes(*buffers));
        }
        if (here->now() >= rest_until && std::exchange(may_have_gaps, false) &&
            wasted_bytes(*buffers) > allocated_bytes() / 16) {
            const net::nanoseconds spent = co_await defragment(here, objects, buffers);
            may_have_gaps = !is_steady(keys, all.size());
            // This pause limits defragmentation to 1 % of the loop's time on average.
            rest_until = here->now() + 90 * spent;
        }
    }
}

} // namespace resp
