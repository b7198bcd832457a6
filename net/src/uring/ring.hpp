// Wrappers around liburing. They also replace the parts that are missing or broken in liburing 2.3.
#pragma once

#include <phoenix/net/detail/fork_mark.hpp>
#include <phoenix/net/loop.hpp>

#include <liburing.h>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::net::detail {

/// An io_uring with a single issuer and deferred task work. Only the thread that called enable() may submit or await
/// operations. A forked child can only destroy the ring. The constructor throws std::system_error.
class ring {
public:
    explicit ring(std::uint32_t entries);
    ~ring();

    ring(const ring&) = delete;
    ring& operator=(const ring&) = delete;

    [[nodiscard]] io_uring& native() noexcept { return ring_; }

    [[nodiscard]] bool is_lost() const noexcept { return given_up_ || was_forked(); }

    /// True in a forked child. Thread-safe.
    [[nodiscard]] bool was_forked() const noexcept { return !mark_.is_set(); }

    /// Binds the ring to the calling thread. Throws std::system_error.
    void enable();

    [[nodiscard]] bool is_enabled() const noexcept { return enabled_; }

    /// True on any thread before enable() is called. Afterwards, true only on the thread that called enable().
    [[nodiscard]] bool runs_here() const noexcept;

    /// Submits the prepared entries, and waits for a completion or for `timeout`, unless that is null. Returns the
    /// result of io_uring_enter. Unlike liburing's waits, this one does not count as waiting for a disk.
    [[nodiscard]] int submit_and_wait(const __kernel_timespec* timeout) noexcept;

    /// Closes the ring. May be called on any thread, even while socket operations are in flight. Afterwards, the kernel
    /// no longer uses the memory of these operations, but may keep their sockets and the ring open until the thread
    /// that called enable() ends.
    void give_up() noexcept;

private:
    void close() noexcept;

    io_uring ring_{};
    /// A copy of `ring_` from before its descriptor was registered, with which other threads and processes close the
    /// ring. With `ring_`, liburing would unregister the descriptor by its index. That index is valid only on the
    /// ring's own thread; elsewhere, it may belong to another ring.
    io_uring unregistered_{};
    fork_mark mark_;
    unsigned wait_flags_ = IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG;
    bool enabled_ = false;
    bool given_up_ = false;
    int thread_ = 0;
};

/// Buffers that the kernel fills with received data, and that the driver then lends to readers. The kernel uses all its
/// buffers in turn, so each of them takes physical memory and cache space. The ring therefore starts with only a few
/// buffers, and adds the rest if these run out while many streams are active. The ring does not grow for a single fast
/// stream. Such a stream would fill any number of buffers without gaining anything, and the page faults would stall the
/// loop for milliseconds.
class buffer_ring {
public:
    buffer_ring(ring& owner, std::uint32_t count, std::uint32_t bytes_each);
    ~buffer_ring();

    buffer_ring(const buffer_ring&) = delete;
    buffer_ring& operator=(const buffer_ring&) = delete;

    static constexpr std::uint16_t group = 1;

    [[nodiscard]] std::byte* data(std::uint32_t id) const noexcept { return memory_ + id * stride_; }

    /// False if all buffers have been taken.
    [[nodiscard]] bool has_free() const noexcept { return free_ > 0; }

    /// Records that the kernel has filled a buffer for a stream. `stream` serves only as an identifier.
    void take(const void* stream) noexcept;

    /// Records that a stream has needed a buffer. Grows the ring if none is free, and if many streams have needed one.
    void note_demand(const void* stream) noexcept;

    /// Gives a buffer back to the kernel, which can use it after the next publish().
    void add(std::uint32_t id) noexcept;
    void publish() noexcept;

    /// Shrinks the ring to its initial few buffers. The kernel may still write into any buffer that it holds, so a
    /// surplus buffer is freed only when it comes back through add().
    void shrink() noexcept;

private:
    /// Gives the kernel all spare buffers.
    void grow() noexcept;
    void retire(std::uint32_t id) noexcept;

    ring& owner_;
    const std::uint32_t count_;
    const std::uint32_t bytes_each_;
    /// The distance between two buffers: an odd number of pages. Most messages fill only the beginning of a buffer. If
    /// the distance were a power of two, these beginnings would compete for the same few sets of the CPU caches.
    const std::size_t stride_;
    std::byte* memory_ = nullptr;
    io_uring_buf_ring* entries_ = nullptr;
    /// The ids of the buffers that neither the kernel nor a reader has. Has enough capacity for all ids.
    std::vector<std::uint32_t> spare_;
    /// The last stream that needed a buffer, and a bit for each of the last 16 demands. A bit is 1 if the demand came
    /// from a different stream than the previous demand.
    const void* last_stream_ = nullptr;
    std::uint16_t stream_changes_ = 0;
    /// True from shrink() until the ring grows again.
    bool is_shrinking_ = false;
    /// Number of buffers that the kernel may fill.
    std::uint32_t free_ = 0;
    /// Number of buffers that were added since the last publish().
    std::uint16_t added_ = 0;
};

} // namespace phoenix::net::detail
