// Fills a large buffer in small steps, and later returns its memory to the system in small steps.
//
//   buffer_allocator buffers;                           // or unstable::buffers(node)
//   buffer_builder value(announced_size, &buffers);
//   while (value.missing() > 0) { value.append(next_part()); }
//   shared_bytes whole = value.finish();
//   whole = {};                                         // the last owner
//   while (buffers.release_some()) { /* serve others */ }
//
// Touching or freeing 16 MiB of memory at once takes milliseconds. A builder therefore only reserves addresses, and takes
// pages as the bytes arrive. The bytes never move. Use a builder and its allocator on one thread. The finished bytes may
// be used on any thread, and may outlive the allocator.
#pragma once

#include <phoenix/crdt/detail/shared_bytes.hpp>

#include <cstddef>
#include <memory>
#include <span>

namespace phoenix::crdt {

namespace detail {
class mapped_pages;
class page_pool;
} // namespace detail

/// Counts the memory of buffers. Keeps each buffer that has lost its last owner until it is reused or released.
class buffer_allocator {
public:
    /// The number of bytes that release_some() frees by default. Freeing them takes about 0.1 ms.
    static constexpr std::size_t step_bytes = 1024UL * 1024;

    /// Keeps up to `spare_bytes_max` bytes for reuse, since getting new pages takes longer than filling them.
    explicit buffer_allocator(std::size_t spare_bytes_max = 0);
    buffer_allocator(const buffer_allocator&) = delete;
    buffer_allocator& operator=(const buffer_allocator&) = delete;
    ~buffer_allocator();

    /// The memory of all buffers, including those that wait to be released, but without spare_bytes(). malloc's
    /// statistics count neither.
    [[nodiscard]] std::size_t bytes() const noexcept;

    /// The memory that is kept for reuse, including the parts of reused buffers that are not filled yet.
    [[nodiscard]] std::size_t spare_bytes() const noexcept;

    /// Frees about `bytes` bytes of the buffers without an owner, except for spare ones. Returns true if more are left.
    bool release_some(std::size_t bytes = step_bytes) noexcept;

    /// Leaves the buffers that are now kept for reuse to release_some(). Call this from time to time.
    void give_up_spares() noexcept;

private:
    friend class buffer_builder;

    std::shared_ptr<detail::page_pool> pool_;
};

class buffer_builder {
public:
    /// An inactive builder.
    buffer_builder() noexcept;

    /// Begins a buffer of `size` bytes, which must be positive. `from` must outlive the calls of append(). If `from` is
    /// null, the last owner frees the buffer in one step. Throws std::bad_alloc.
    buffer_builder(std::size_t size, buffer_allocator* from);

    buffer_builder(buffer_builder&& other) noexcept;
    buffer_builder& operator=(buffer_builder&& other) noexcept;
    ~buffer_builder();

    /// True from the beginning of a buffer until finish().
    [[nodiscard]] bool is_active() const noexcept { return pages_ != nullptr; }

    /// The bytes that were appended so far.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept;

    [[nodiscard]] std::size_t missing() const noexcept;

    /// Copies at most missing() bytes. Releases the same amount of unused memory, so that none piles up.
    void append(std::span<const std::byte> part) noexcept;

    /// Returns the buffer. Precondition: the builder is active, and nothing is missing.
    [[nodiscard]] shared_bytes finish();

private:
    /// Passes pages to their allocator, or frees them if there is none.
    struct retire {
        void operator()(detail::mapped_pages* unused) const noexcept;
    };

    class finished;

    std::unique_ptr<detail::mapped_pages, retire> pages_;
    buffer_allocator* from_ = nullptr;
};

} // namespace phoenix::crdt
