// Options of a loop.
#pragma once

#include <phoenix/net/log.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>

namespace phoenix::net {

enum class driver_kind : std::uint8_t {
    automatic, ///< io_uring if the build and the kernel support it, otherwise Asio
    uring,     ///< io_uring; an error if it is not available
    asio,      ///< Asio, with an io_context that belongs to the loop
};

struct loop_options {
    driver_kind driver = driver_kind::automatic;
    log_options log = {};
    /// Called on the loop's thread if a task started by loop::spawn throws. The exception is also logged. Not called
    /// for errc::canceled after a stop. May run during the loop's destruction.
    std::function<void(const std::exception_ptr& error)> on_task_failure = {};
    /// Capacity of the queue of calls from other threads; 2 to 1'048'576, rounded up to a power of two.
    std::size_t post_capacity = 1024;
    /// Maximum number of awaits that may continue without suspending in one turn of the loop; 1 to 1'000'000. Further
    /// awaits let other coroutines run first.
    std::uint32_t inline_budget = 256;
    /// Number of receive buffers, shared by all streams of the loop; 2 to 32'768, a power of two. Only for io_uring.
    std::uint32_t receive_buffers = 256;
    /// Size of a receive buffer; 1 KiB to 1 MiB. Buffers take physical memory on first use, in pages of up to 2 MiB.
    std::uint32_t receive_buffer_bytes = 32 * 1024;
    /// Size of the blocks in which streams gather small writes; 1 KiB to 1 MiB.
    std::uint32_t write_block_bytes = 64 * 1024;
    /// Size of io_uring's submission queue; 8 to 32'768, rounded up to a power of two. The completion queue
    /// is eight times as large, but has at most 65'536 entries.
    std::uint32_t ring_entries = 512;
    /// Time for which an idle loop keeps checking for events before it sleeps; 0 to 24 h. Waking a sleeping CPU takes
    /// longer than handling a small message, so polling lowers the latency. But as long as the gaps between events are
    /// shorter than this time, the loop keeps a CPU busy, so give it a CPU of its own. Has no effect inside an
    /// io_context or a simulator. docs/reference/performance.md has measurements.
    std::chrono::nanoseconds busy_poll{0};
    /// The CPU to which loop::run() pins its thread while running; 0 to 1023. run() throws errc::invalid_options if
    /// the process may not use that CPU. The loop's threads for files, name lookups and offload() are not pinned, but
    /// threads started by your tasks inherit the pinning.
    std::optional<unsigned> cpu = std::nullopt;
    /// Maximum number of threads for offload(); 1 to 1024. They are started on demand, and end with the loop.
    std::uint32_t offload_threads = 4;

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

} // namespace phoenix::net
