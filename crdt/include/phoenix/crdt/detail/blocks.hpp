// A vector stored in fixed-size blocks: elements never move, and growing leaves at most one block partly unused.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

template <class Value, std::size_t BlockBytes = 1024>
class blocks {
public:
    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] Value& operator[](std::size_t index) noexcept {
        return all_[index / length][index % length];
    }

    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept {
        return all_[index / length][index % length];
    }

    Value& grow() {
        if (size_ == all_.size() * length) [[unlikely]] {
            add_block();
        }
        return (*this)[size_++];
    }

    /// The longest contiguous range of elements that starts at `index`.
    [[nodiscard]] std::span<const Value> run_from(std::size_t index) const noexcept {
        return {&(*this)[index], std::min(length - index % length, size_ - index)};
    }

    [[nodiscard]] Value& back() noexcept { return (*this)[size_ - 1]; }

    /// The element is not reset, and grow() may return it again. One unused block is kept.
    void pop_back() noexcept {
        if (--size_ + 2 * length <= all_.size() * length) {
            all_.pop_back();
        }
    }

    /// Frees the last blocks, with about `count` elements. Returns false if none was left.
    bool free_some(std::size_t count) noexcept {
        const bool had_any = !all_.empty();
        for (std::size_t freed = 0; freed < count && !all_.empty(); freed += length) {
            all_.pop_back();
        }
        size_ = std::min(size_, all_.size() * length);
        return had_any;
    }

private:
    void add_block() { all_.push_back(std::make_unique<Value[]>(length)); }

    /// Elements per block: the largest power of two for which a block takes at most `BlockBytes`, but at least 2.
    static constexpr std::size_t length =
        std::bit_ceil(sizeof(Value) < BlockBytes / 2 ? BlockBytes / sizeof(Value) / 2 + 1 : 2);

    std::vector<std::unique_ptr<Value[]>> all_;
    std::size_t size_ = 0;
};

} // namespace phoenix::crdt::detail
