// Immutable bytes that several owners share, so that a large value need not be copied.
//
//   const shared_bytes picture(std::move(bytes));       // takes over a vector
//   const shared_bytes again = picture;                 // the same memory
//   const shared_bytes tail = picture.slice(picture.bytes().subspan(100));
//
// The memory is freed with its last owner. As with std::shared_ptr, different threads may use different copies, but not
// the same object. buffer_builder.hpp makes shared bytes from data that arrives in parts.
#pragma once

#include <atomic>
#include <cstddef>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::crdt {

/// The minimum size of a large value, in bytes. Copying a smaller value takes less than 0.1 ms.
inline constexpr std::size_t large_value_bytes = 256UL * 1024;

class shared_bytes {
public:
    /// The base of the classes that own the memory.
    class storage {
    public:
        explicit storage(std::span<const std::byte> bytes) noexcept : bytes_(bytes) {}

        storage(const storage&) = delete;
        storage& operator=(const storage&) = delete;
        virtual ~storage() = default;

    private:
        friend shared_bytes;

        std::atomic<std::size_t> owners_{1};
        const std::span<const std::byte> bytes_;
    };

    shared_bytes() noexcept = default;

    /// Takes over `created`, which must come from `new`.
    explicit shared_bytes(storage* created) noexcept : storage_(created) {}

    explicit shared_bytes(std::vector<std::byte>&& bytes);

    shared_bytes(const shared_bytes& other) noexcept : storage_(other.storage_) {
        if (storage_ != nullptr) [[unlikely]] {
            storage_->owners_.fetch_add(1, std::memory_order_relaxed);
        }
    }

    shared_bytes(shared_bytes&& other) noexcept : storage_(std::exchange(other.storage_, nullptr)) {}

    shared_bytes& operator=(shared_bytes other) noexcept {
        std::swap(storage_, other.storage_);
        return *this;
    }

    ~shared_bytes() {
        if (storage_ != nullptr) [[unlikely]] {
            release();
        }
    }

    /// False if default-constructed or moved from.
    explicit operator bool() const noexcept { return storage_ != nullptr; }

    /// Valid as long as any copy exists.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept {
        return storage_ != nullptr ? storage_->bytes_ : std::span<const std::byte>();
    }

    [[nodiscard]] std::string_view text() const noexcept {
        return {reinterpret_cast<const char*>(bytes().data()), size()};
    }

    [[nodiscard]] std::size_t size() const noexcept { return bytes().size(); }

    /// Shares `part`, which must lie within bytes(). The result keeps all of the memory alive.
    [[nodiscard]] shared_bytes slice(std::span<const std::byte> part) const;

private:
    void release() noexcept;

    storage* storage_ = nullptr;
};

} // namespace phoenix::crdt
