#include <phoenix/net/detail/frame_pool.hpp>

namespace phoenix::net::detail {

constinit thread_local frame_lists thread_frames;

namespace {

// Frees the lists when the thread ends. If another thread-local object frees a block later, the block is returned
// directly to the heap.
struct list_reaper {
    ~list_reaper() {
        thread_frames.are_closed = true;
        release_frames();
        for (frame_list& list : thread_frames.classes) {
            list.count_max = 0;
        }
    }
};

} // namespace

void release_frames() noexcept {
    for (frame_list& list : thread_frames.classes) {
        while (list.head != nullptr) {
            void* const block = list.head;
            list.head = *static_cast<void**>(block);
            ::operator delete(block);
        }
        list.count = 0;
    }
}

void* frame_allocate_slow(std::size_t size_class) {
    return ::operator new((size_class + 1) * frame_granularity_bytes);
}

void frame_deallocate_slow(void* block, std::size_t size_class) noexcept {
    if (thread_frames.are_closed) {
        ::operator delete(block);
        return;
    }
    static thread_local const list_reaper reaper;
    frame_list& list = thread_frames.classes[size_class];
    list.count_max =
        static_cast<std::uint32_t>(frame_list_limit_bytes / ((size_class + 1) * frame_granularity_bytes));
    if (list.count >= list.count_max) {
        ::operator delete(block);
        return;
    }
    *static_cast<void**>(block) = list.head;
    list.head = block;
    ++list.count;
}

} // namespace phoenix::net::detail
