// Memory for coroutine frames and other small blocks, from thread-local freelists.
//
// A freed block joins the freelists of the thread that frees it, or returns to the heap if the list for its size is
// full. Under the address sanitizer, all blocks come from the heap, so that use after free is detected.
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <cstdint>
#include <new>

namespace phoenix::net::detail {

inline constexpr std::size_t frame_granularity_bytes = 64;
inline constexpr std::size_t frame_classes = 32;
inline constexpr std::size_t frame_list_limit_bytes = std::size_t{1} << 20;

struct frame_list {
    void* head = nullptr;
    std::uint32_t count = 0;
    /// 0 until the thread has arranged to free its lists when it ends, and again after that.
    std::uint32_t count_max = 0;
};

struct frame_lists {
    frame_list classes[frame_classes];
    bool are_closed = false; ///< the thread is ending, so freed blocks go to the heap
};

extern constinit thread_local frame_lists thread_frames;

/// Returns all blocks in the freelists of this thread to the heap.
void release_frames() noexcept;

void* frame_allocate_slow(std::size_t size_class);
void frame_deallocate_slow(void* block, std::size_t size_class) noexcept;

/// Returns a block of at least `bytes`, with the alignment of operator new.
inline void* frame_allocate(std::size_t bytes) {
    const std::size_t size_class = (bytes - 1) / frame_granularity_bytes;
    if (size_class >= frame_classes) {
        return ::operator new(bytes);
    }
    frame_list& list = thread_frames.classes[size_class];
    // A block always has the full size of its class: a library built without the sanitizer may put it into a freelist.
    if (PHOENIX_UNDER_ASAN || list.head == nullptr) [[unlikely]] {
        return frame_allocate_slow(size_class);
    }
    void* const block = list.head;
    list.head = *static_cast<void**>(block);
    --list.count;
    // In a long list, the next block has probably left the cache.
    __builtin_prefetch(list.head);
    return block;
}

/// `bytes` must be the size that was passed to frame_allocate().
inline void frame_deallocate(void* block, std::size_t bytes) noexcept {
    const std::size_t size_class = (bytes - 1) / frame_granularity_bytes;
    if (PHOENIX_UNDER_ASAN || size_class >= frame_classes) {
        ::operator delete(block);
        return;
    }
    frame_list& list = thread_frames.classes[size_class];
    if (list.count >= list.count_max) [[unlikely]] {
        frame_deallocate_slow(block, size_class);
        return;
    }
    *static_cast<void**>(block) = list.head;
    list.head = block;
    ++list.count;
}

/// Base class for objects that are often created and destroyed. Their memory comes from the thread's freelists.
struct pooled {
    static void* operator new(std::size_t bytes) { return frame_allocate(bytes); }

    static void operator delete(void* block, std::size_t bytes) noexcept { frame_deallocate(block, bytes); }

    // Over-aligned types use the heap, since blocks in the freelists have only the default alignment.
    static void* operator new(std::size_t bytes, std::align_val_t alignment) {
        return ::operator new(bytes, alignment);
    }

    static void operator delete(void* block, std::size_t bytes, std::align_val_t alignment) noexcept {
        ::operator delete(block, bytes, alignment);
    }
};

} // namespace phoenix::net::detail
