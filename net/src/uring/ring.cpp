#include "uring/ring.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <fmt/format.h>

#include <bit>
#include <cerrno>
#include <utility>

#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

namespace phoenix::net::detail {

namespace {

// Size of the completion queue, as a multiple of the size of the submission queue. A network failure can end
// thousands of operations at once, and the kernel becomes slow if the completion queue overflows.
constexpr std::uint32_t completions_per_entry = 8;

constexpr std::uint32_t needed_features =
    IORING_FEAT_NODROP | IORING_FEAT_EXT_ARG | IORING_FEAT_CQE_SKIP | IORING_FEAT_SUBMIT_STABLE;

// IORING_FEAT_NO_IOWAIT and IORING_ENTER_NO_IOWAIT of Linux 6.15. Without the flag, the kernel counts a wait with
// pending operations as I/O wait, so that monitoring takes an idle loop for a stalled disk.
constexpr std::uint32_t feature_no_iowait = 1U << 17;
constexpr unsigned enter_no_iowait = 1U << 7;

constexpr std::size_t huge_page_bytes = std::size_t{2} << 20;
/// The number of receive buffers that the kernel is given initially.
constexpr std::uint32_t first_buffers = 16;

[[noreturn]] void refuse(int error, const char* step) {
    throw_error(make_error(error), fmt::format("{}: {}", step, explain_ring_refusal(error)));
}

[[nodiscard]] std::size_t stride_for(std::size_t buffer_bytes) noexcept {
    const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    return buffer_bytes < page ? buffer_bytes : ((buffer_bytes + page - 1) / page | 1) * page;
}

std::byte* map_anonymous(std::size_t bytes) {
    void* const mapped = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) {
        refuse(errno, "allocate memory for a ring");
    }
    return static_cast<std::byte*>(mapped);
}

} // namespace

std::string explain_ring_refusal(int error) {
    switch (error) {
    case ENOSYS:
        return "this kernel has no io_uring (or a sandbox hides it); Linux 6.1 or newer with CONFIG_IO_URING "
               "is needed";
    case EPERM:
    case EACCES:
        return "io_uring is forbidden here: see /proc/sys/kernel/io_uring_disabled (0 allows it) and the "
               "seccomp profile of the container";
    case EINVAL:
    case EBADF:
    case EOPNOTSUPP:
        return "this kernel is too old: Linux 6.1 or newer is needed (single issuer, deferred task work, "
               "buffer rings)";
    case ENOMEM: {
        rlimit limit{};
        ::getrlimit(RLIMIT_MEMLOCK, &limit);
        const std::string now = limit.rlim_cur == RLIM_INFINITY
                                    ? std::string("unlimited")
                                    : fmt::format("{} KiB", limit.rlim_cur / 1024);
        return "a memory limit is too low: raise RLIMIT_MEMLOCK (ulimit -l; LimitMEMLOCK= in systemd), "
               "which is now " +
               now +
               ", or raise the memory limit of the control group, or lower loop_options::ring_entries and "
               "receive_buffers";
    }
    case EMFILE:
    case ENFILE:
        return "no free descriptor for the ring: raise RLIMIT_NOFILE (ulimit -n) or the sysctl fs.file-max";
    default:
        return "io_uring could not be set up";
    }
}

ring::ring(std::uint32_t entries) {
    io_uring_params parameters{};
    parameters.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_R_DISABLED |
                       IORING_SETUP_SUBMIT_ALL | IORING_SETUP_CQSIZE | IORING_SETUP_CLAMP;
    parameters.cq_entries = entries * completions_per_entry;
    const int result = ::io_uring_queue_init_params(entries, &ring_, &parameters);
    if (result < 0) {
        refuse(-result, "io_uring_setup");
    }
    if ((parameters.features & needed_features) != needed_features) {
        ::io_uring_queue_exit(&ring_);
        refuse(EINVAL, "io_uring_setup");
    }
    if ((parameters.features & feature_no_iowait) != 0) {
        wait_flags_ |= enter_no_iowait;
    }
    unregistered_ = ring_;
}

ring::~ring() {
    // In a forked child, closing the ring affects only the child's mappings and its copy of the descriptor.
    if (!given_up_) {
        close();
    }
}

bool ring::runs_here() const noexcept {
    return !enabled_ || thread_ == ::gettid();
}

void ring::give_up() noexcept {
    close();
    given_up_ = true;
}

void ring::close() noexcept {
    ::io_uring_queue_exit(was_forked() || !runs_here() ? &unregistered_ : &ring_);
}

void ring::enable() {
    // liburing 2.3 declares io_uring_enable_rings, but its library does not export it.
    const int result =
        ::io_uring_register(static_cast<unsigned>(ring_.ring_fd), IORING_REGISTER_ENABLE_RINGS, nullptr, 0);
    if (result < 0) {
        throw_error(make_error(-result), "io_uring_register(ENABLE_RINGS)");
    }
    enabled_ = true;
    thread_ = ::gettid();
    // Saves the kernel a descriptor lookup in each call. A failure is harmless.
    if (::io_uring_register_ring_fd(&ring_) == 1) {
        wait_flags_ |= IORING_ENTER_REGISTERED_RING;
    }
}

int ring::submit_and_wait(const __kernel_timespec* timeout) noexcept {
    // Publishes the prepared entries. liburing does that only inside its own calls of io_uring_enter.
    io_uring_sq& queue = ring_.sq;
    queue.sqe_head = queue.sqe_tail;
    io_uring_smp_store_release(queue.ktail, queue.sqe_tail);
    io_uring_getevents_arg limits{};
    limits.ts = reinterpret_cast<std::uintptr_t>(timeout);
    // The function that liburing offers for this call takes the pointer as a signal mask.
    return ::io_uring_enter2(static_cast<unsigned>(ring_.enter_ring_fd), ::io_uring_sq_ready(&ring_), 1,
                             wait_flags_, reinterpret_cast<sigset_t*>(&limits), sizeof limits);
}

buffer_ring::buffer_ring(ring& owner, std::uint32_t count, std::uint32_t bytes_each)
    : owner_(owner), count_(count), bytes_each_(bytes_each), stride_(stride_for(bytes_each)) {
    spare_.reserve(count);
    const std::size_t bytes = count * stride_;
    memory_ = map_anonymous(bytes);
    try {
        entries_ =
            reinterpret_cast<io_uring_buf_ring*>(map_anonymous(std::size_t{count} * sizeof(io_uring_buf)));
    } catch (...) {
        ::munmap(memory_, bytes);
        throw;
    }
    io_uring_buf_reg registration{};
    registration.ring_addr = reinterpret_cast<std::uintptr_t>(entries_);
    registration.ring_entries = count;
    registration.bgid = group;
    const int result = ::io_uring_register_buf_ring(&owner_.native(), &registration, 0);
    if (result < 0) {
        ::munmap(memory_, bytes);
        ::munmap(entries_, std::size_t{count} * sizeof(io_uring_buf));
        refuse(-result, "io_uring_register_buf_ring");
    }
    for (std::uint32_t id = 0; id < count; ++id) {
        if (id < first_buffers) {
            add(id);
        } else {
            spare_.push_back(id);
        }
    }
    publish();
}

buffer_ring::~buffer_ring() {
    if (!owner_.is_lost()) {
        ::io_uring_unregister_buf_ring(&owner_.native(), group);
    }
    ::munmap(memory_, count_ * stride_);
    ::munmap(entries_, std::size_t{count_} * sizeof(io_uring_buf));
}

void buffer_ring::grow() noexcept {
    is_shrinking_ = false;
    if (const std::size_t bytes = count_ * stride_; bytes >= huge_page_bytes) {
        // With small pages, each buffer would cause a TLB miss.
        static_cast<void>(::madvise(memory_, bytes, MADV_HUGEPAGE));
    }
    for (const std::uint32_t id : spare_) {
        add(id);
    }
    spare_.clear();
}

void buffer_ring::shrink() noexcept {
    if (free_ > 0) {
        is_shrinking_ = true;
        static_cast<void>(::madvise(memory_, count_ * stride_, MADV_NOHUGEPAGE));
    }
}

void buffer_ring::retire(std::uint32_t id) noexcept {
    spare_.push_back(id);
    // Only whole pages can be released, so a buffer that shares a page with another buffer keeps its memory.
    if (bytes_each_ % static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)) == 0) {
        static_cast<void>(::madvise(data(id), bytes_each_, MADV_DONTNEED));
    }
}

void buffer_ring::take(const void* stream) noexcept {
    PHOENIX_ASSERT(free_ > 0, "the kernel fills only buffers that it was given", count_, spare_.size());
    --free_;
    note_demand(stream);
}

void buffer_ring::note_demand(const void* stream) noexcept {
    constexpr int changes_min = 8;
    const bool is_other = std::exchange(last_stream_, stream) != stream;
    stream_changes_ = static_cast<std::uint16_t>(stream_changes_ << 1 | (is_other ? 1 : 0));
    if (free_ == 0 && (is_shrinking_ || !spare_.empty()) && std::popcount(stream_changes_) >= changes_min)
        [[unlikely]] {
        grow();
    }
}

void buffer_ring::add(std::uint32_t id) noexcept {
    PHOENIX_ASSERT(id < count_ && free_ < count_, "a lent buffer is returned once", id, free_, count_);
    if (is_shrinking_ && id >= first_buffers) [[unlikely]] {
        return retire(id);
    }
    ++free_;
    ::io_uring_buf_ring_add(entries_, data(id), bytes_each_, static_cast<std::uint16_t>(id),
                            ::io_uring_buf_ring_mask(count_), added_);
    ++added_;
}

void buffer_ring::publish() noexcept {
    if (added_ != 0) {
        ::io_uring_buf_ring_advance(entries_, added_);
        added_ = 0;
    }
}

} // namespace phoenix::net::detail
