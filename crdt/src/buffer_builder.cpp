#include <phoenix/crdt/detail/buffer_builder.hpp>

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

    /// The number of bytes after the used ones whose pages are present already.
    [[nodiscard]] std::size_t spare() const noexcept { return present_ - used_; }

    void append(std::span<const std::byte> part) noexcept {
        const std::size_t end = used_ + part.size();
        if (end > present_) {
            // Populating the pages in one call is four times as fast as faulting them in. A failure is harmless.
            const std::size_t begin = present_ / alignment * alignment;
            ::madvise(data_ + begin, end - begin, MADV_POPULATE_WRITE);
            present_ = end;
        }
        std::memcpy(data_ + used_, part.data(), part.size());
        used_ = end;
    }

    /// Makes the used bytes spare.
    void clear() noexcept { used_ = 0; }

    /// Changes the size of an empty buffer, and keeps the pages that fit. Throws std::bad_alloc.
    void resize(std::size_t size) {
        if (size == size_) {
            return;
        }
        void* const moved = ::mremap(data_, size_, size, MREMAP_MAYMOVE);
        if (moved == MAP_FAILED) {
            throw std::bad_alloc();
        }
        data_ = static_cast<std::byte*>(moved);
        size_ = size;
        present_ = std::min(present_, size);
    }

    /// Frees at least the last `bytes` of an empty buffer's spare bytes, or all of them. Returns how many were freed.
    std::size_t shrink(std::size_t bytes) noexcept {
        const std::size_t kept = (present_ - std::min(present_, bytes)) / alignment * alignment;
        ::madvise(data_ + kept, present_ - kept, MADV_DONTNEED);
        return std::exchange(present_, kept) - kept;
    }

    std::weak_ptr<page_pool> allocator;
    /// The next element in a list of the page_pool.
    mapped_pages* next = nullptr;

private:
    /// A multiple of the page size on all supported machines.
    static constexpr std::size_t alignment = 64UL * 1024;

    std::byte* data_ = nullptr;
    /// Invariant: `used_ <= present_ <= size_`.
    std::size_t size_;
    std::size_t present_ = 0;
    std::size_t used_ = 0;
};

/// The state of a buffer_allocator. Only retire() may be called on other threads.
class page_pool {
public:
    explicit page_pool(std::size_t spare_bytes_max) noexcept : spare_bytes_max_(spare_bytes_max) {}

    page_pool(const page_pool&) = delete;
    page_pool& operator=(const page_pool&) = delete;

    ~page_pool() {
        give_up_spares();
        while (surplus_ != nullptr) {
            delete unlink(surplus_);
        }
    }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    [[nodiscard]] std::size_t spare_bytes() const noexcept { return spare_bytes_; }

    void retire(mapped_pages* unused) noexcept {
        unused->next = retired_.load();
        while (!retired_.compare_exchange_weak(unused->next, unused)) {
        }
    }

    /// Returns the spare buffer that fits best, with its size changed to `size`; null if none fits.
    [[nodiscard]] mapped_pages* reuse(std::size_t size) {
        collect();
        const auto misfit = [size](const mapped_pages* each) {
            return std::max(each->spare(), size) - std::min(each->spare(), size);
        };
        mapped_pages** best = nullptr;
        for (mapped_pages** each = &spares_; *each != nullptr; each = &(*each)->next) {
            // Resizing frees the excess pages in one step.
            const bool fits = (*each)->spare() <= size + buffer_allocator::step_bytes;
            if (fits && (best == nullptr || misfit(*each) < misfit(*best))) {
                best = each;
            }
        }
        if (best == nullptr) {
            return nullptr;
        }
        const std::size_t before = (*best)->spare();
        (*best)->resize(size);
        spare_bytes_ -= before - (*best)->spare();
        return unlink(*best);
    }

    /// Must be called before `bytes` are appended to `to`.
    void count_append(const mapped_pages& to, std::size_t bytes) noexcept {
        release_some(bytes);
        bytes_ += bytes;
        spare_bytes_ -= std::min(bytes, to.spare());
    }

    bool release_some(std::size_t bytes) noexcept {
        collect();
        while (surplus_ != nullptr && bytes > 0) {
            const std::size_t freed = surplus_->shrink(bytes);
            bytes_ -= freed;
            bytes -= std::min(bytes, freed);
            if (surplus_->spare() == 0) {
                delete unlink(surplus_);
            }
        }
        return surplus_ != nullptr;
    }

    void give_up_spares() noexcept {
        collect();
        while (spares_ != nullptr) {
            spare_bytes_ -= spares_->spare();
            bytes_ += spares_->spare();
            link(surplus_, unlink(spares_));
        }
    }

private:
    static void link(mapped_pages*& list, mapped_pages* added) noexcept {
        added->next = std::exchange(list, added);
    }

    static mapped_pages* unlink(mapped_pages*& list) noexcept { return std::exchange(list, list->next); }

    /// Moves each retired buffer to one of the two other lists.
    void collect() noexcept {
        mapped_pages* retired = retired_.load() != nullptr ? retired_.exchange(nullptr) : nullptr;
        while (retired != nullptr) {
            mapped_pages* const each = unlink(retired);
            bytes_ -= each->used().size();
            spare_bytes_ -= each->spare();
            each->clear();
            // The minimum size keeps the list of spares short.
            const bool is_kept =
                each->spare() >= large_value_bytes && spare_bytes_ + each->spare() <= spare_bytes_max_;
            (is_kept ? spare_bytes_ : bytes_) += each->spare();
            link(is_kept ? spares_ : surplus_, each);
        }
    }

    /// Three lists of buffers without an owner: those that collect() has not seen, those that wait to be reused, and
    /// those that wait to be released.
    std::atomic<mapped_pages*> retired_{nullptr};
    mapped_pages* spares_ = nullptr;
    mapped_pages* surplus_ = nullptr;
    /// The used bytes of all buffers, and the spare bytes of those in `surplus_`.
    std::size_t bytes_ = 0;
    /// The spare bytes of all other buffers. Invariant: at most `spare_bytes_max_`.
    std::size_t spare_bytes_ = 0;
    const std::size_t spare_bytes_max_;
};

} // namespace detail

buffer_allocator::buffer_allocator(std::size_t spare_bytes_max)
    : pool_(std::make_shared<detail::page_pool>(spare_bytes_max)) {}

buffer_allocator::~buffer_allocator() = default;

std::size_t buffer_allocator::bytes() const noexcept {
    return pool_->bytes();
}

std::size_t buffer_allocator::spare_bytes() const noexcept {
    return pool_->spare_bytes();
}

bool buffer_allocator::release_some(std::size_t bytes) noexcept {
    return pool_->release_some(bytes);
}

void buffer_allocator::give_up_spares() noexcept {
    pool_->give_up_spares();
}

void buffer_builder::retire::operator()(detail::mapped_pages* unused) const noexcept {
    if (const auto pool = unused->allocator.lock()) {
        pool->retire(unused);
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
    : pages_(from != nullptr ? from->pool_->reuse(size) : nullptr), from_(from) {
    if (pages_ == nullptr) {
        pages_.reset(new detail::mapped_pages(size));
    }
    if (from != nullptr) {
        pages_->allocator = from->pool_;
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
        from_->pool_->count_append(*pages_, part.size());
    }
    pages_->append(part);
}

shared_bytes buffer_builder::finish() {
    PHOENIX_ASSERT(is_active() && missing() == 0, "a buffer is finished once it is full", missing());
    return shared_bytes(new finished(std::move(pages_)));
}

} // namespace phoenix::crdt
