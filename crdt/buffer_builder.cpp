#include <phoenix/crdt/buffer_builder.hpp>

#include <phoenix/config.hpp>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <new>
#include <utility>

#include <sys/mman.h>

namespace phoenix::crdt {

namespace detail {

/// Memory mapped directly from the kernel. With malloc, one free() could release many buffers and block the thread.
class mapped_pages {
public:
    explicit mapped_pages(std::size_t size) : size_(size) {
        void* const mapped =
            ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        if (mapped == MAP_FAILED) {
            throw std::bad_alloc();
        }
        data_ = static_cast<std::byte*>(mapped);
        // A huge page would be cleared in one step. That can take 10 ms in a virtual machine.
        ::madvise(data_, size_, MADV_NOHUGEPAGE);
    }

    mapped_pages(const mapped_pages&) = delete;
    mapped_pages& operator=(const mapped_pages&) = delete;

    ~mapped_pages() { ::munmap(data_, size_); }

    [[nodiscard]] std::span<const std::byte> used() const noexcept { return {data_, used_}; }

    [[nodiscard]] std::size_t room() const noexcept { return size_ - used_; }

    void append(std::span<const std::byte> part) noexcept {
        // Populating the pages in one call is four times as fast as faulting them in. A failure is harmless.
        const std::size_t begin = used_ / alignment * alignment;
        ::madvise(data_ + begin, used_ + part.size() - begin, MADV_POPULATE_WRITE);
        std::memcpy(data_ + used_, part.data(), part.size());
        used_ += part.size();
    }

    /// Frees at least `bytes` bytes from the end, or everything if fewer are in use. Returns the number of freed bytes.
    std::size_t shrink(std::size_t bytes) noexcept {
        const std::size_t kept = (used_ - std::min(used_, bytes)) / alignment * alignment;
        ::madvise(data_ + kept, used_ - kept, MADV_DONTNEED);
        return std::exchange(used_, kept) - kept;
    }

    std::weak_ptr<retired_pages> allocator;
    /// The next element in a list of retired_pages.
    mapped_pages* next = nullptr;

private:
    /// A multiple of the page size on all supported machines.
    static constexpr std::size_t alignment = 64UL * 1024;

    std::byte* data_ = nullptr;
    std::size_t size_;
    std::size_t used_ = 0;
};

struct retired_pages {
    retired_pages() = default;
    retired_pages(const retired_pages&) = delete;
    retired_pages& operator=(const retired_pages&) = delete;

    ~retired_pages() {
        while (first() != nullptr) {
            pop();
        }
    }

    /// Thread-safe.
    void push(mapped_pages* unused) noexcept {
        unused->next = added.load();
        while (!added.compare_exchange_weak(unused->next, unused)) {
        }
    }

    [[nodiscard]] mapped_pages* first() noexcept {
        if (taken == nullptr && added.load() != nullptr) {
            taken = added.exchange(nullptr);
        }
        return taken;
    }

    void pop() noexcept { delete std::exchange(taken, taken->next); }

    /// Two lists: any thread may add to `added`, and the allocator's thread moves those elements to `taken`.
    std::atomic<mapped_pages*> added{nullptr};
    mapped_pages* taken = nullptr;
    /// See buffer_allocator::bytes(). Only for the allocator's thread.
    std::size_t bytes = 0;
};

} // namespace detail

buffer_allocator::buffer_allocator() : retired_(std::make_shared<detail::retired_pages>()) {}

buffer_allocator::~buffer_allocator() = default;

std::size_t buffer_allocator::bytes() const noexcept {
    return retired_->bytes;
}

bool buffer_allocator::release_some(std::size_t bytes) noexcept {
    while (detail::mapped_pages* const pages = retired_->first()) {
        if (bytes == 0) {
            return true;
        }
        const std::size_t freed = pages->shrink(bytes);
        retired_->bytes -= freed;
        bytes -= std::min(bytes, freed);
        if (pages->used().empty()) {
            retired_->pop();
        }
    }
    return false;
}

void buffer_builder::retire::operator()(detail::mapped_pages* unused) const noexcept {
    if (const auto retired = unused->allocator.lock()) {
        retired->push(unused);
    } else {
        delete unused;
    }
}

class buffer_builder::finished final : public shared_bytes::storage {
public:
    explicit finished(std::unique_ptr<detail::mapped_pages, retire>&& pages) noexcept
        : storage(pages->used()), pages_(std::move(pages)) {}

private:
    std::unique_ptr<detail::mapped_pages, retire> pages_;
};

buffer_builder::buffer_builder() noexcept = default;
buffer_builder::buffer_builder(buffer_builder&& other) noexcept = default;
buffer_builder& buffer_builder::operator=(buffer_builder&& other) noexcept = default;
buffer_builder::~buffer_builder() = default;

buffer_builder::buffer_builder(std::size_t size, buffer_allocator* from)
    : pages_(new detail::mapped_pages(size)), from_(from) {
    if (from != nullptr) {
        pages_->allocator = from->retired_;
    }
}

std::span<const std::byte> buffer_builder::bytes() const noexcept {
    return is_active() ? pages_->used() : std::span<const std::byte>();
}

std::size_t buffer_builder::missing() const noexcept {
    return is_active() ? pages_->room() : 0;
}

void buffer_builder::append(std::span<const std::byte> part) noexcept {
    PHOENIX_ASSERT(part.size() <= missing(), "a part fits into its buffer", part.size(), missing());
    if (part.empty()) {
        return;
    }
    if (from_ != nullptr) {
        from_->release_some(part.size());
        from_->retired_->bytes += part.size();
    }
    pages_->append(part);
}

shared_bytes buffer_builder::finish() {
    PHOENIX_ASSERT(is_active() && missing() == 0, "a buffer is finished once it is full", missing());
    return shared_bytes(new finished(std::move(pages_)));
}

} // namespace phoenix::crdt
