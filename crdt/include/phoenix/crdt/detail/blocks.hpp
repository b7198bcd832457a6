// A vector stored in fixed-size blocks: elements never move, and growing leaves at most one block partly unused.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <class Value, std::size_t BlockBytes = 1024>
class blocks {
public:
    blocks() = default;

    blocks(blocks&& other) noexcept : all_(std::move(other.all_)), size_(std::exchange(other.size_, 0)) {}

    blocks& operator=(blocks&& other) noexcept {
        blocks taken(std::move(other));
        all_.swap(taken.all_);
        std::swap(size_, taken.size_);
        return *this;
    }

    ~blocks() {
        for (void* const each : all_) {
            free_block(each);
        }
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] Value& operator[](std::size_t index) noexcept {
        return static_cast<Value*>(all_[index / length])[index % length];
    }

    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept {
        return static_cast<Value*>(all_[index / length])[index % length];
    }

    Value& grow() {
        if (size_ == all_.size() * length) [[unlikely]] {
            add_block();
        }
        return (*this)[size_++];
    }

    /// The number of contiguous elements from `index` on.
    [[nodiscard]] std::size_t run_length(std::size_t index) const noexcept {
        return std::min(length - index % length, size_ - index);
    }

    [[nodiscard]] Value& back() noexcept { return (*this)[size_ - 1]; }

    /// The element is not reset, and grow() may return it again. One unused block is kept.
    void pop_back() noexcept {
        if (--size_ + 2 * length <= all_.size() * length) {
            pop_block();
        }
    }

    /// Frees the last blocks, with about `count` elements. Returns false if none was left.
    bool free_some(std::size_t count) noexcept {
        const bool had_any = !all_.empty();
        for (std::size_t freed = 0; freed < count && !all_.empty(); freed += length) {
            pop_block();
        }
        size_ = std::min(size_, all_.size() * length);
        return had_any;
    }

private:
    [[gnu::noinline]] void add_block() {
        Value* const made = new Value[length]();
        try {
            all_.push_back(made);
        } catch (...) {
            free_block(made);
            throw;
        }
    }

    void pop_block() noexcept {
        free_block(all_.back());
        all_.pop_back();
    }

    [[gnu::noinline]] static void free_block(void* block) noexcept { delete[] static_cast<Value*>(block); }

    /// Elements per block: the largest power of two for which a block takes at most `BlockBytes`, but at least 2.
    static constexpr std::size_t length =
        std::bit_ceil(sizeof(Value) < BlockBytes / 2 ? BlockBytes / sizeof(Value) / 2 + 1 : 2);

    /// Arrays of `length` values. The pointers have no type, so that all instances share the code of the vector.
    std::vector<void*> all_;
    std::size_t size_ = 0;
};

} // namespace phoenix::crdt::detail
