// A vector stored in fixed-size blocks: elements never move, and growing leaves at most one block partly unused.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

template <class Value>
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

    void pop_back() { (*this)[--size_] = Value(); }

private:
    void add_block() { all_.push_back(std::make_unique<Value[]>(length)); }

    /// Elements per block: the largest power of two for which a block takes at most 1 KiB, but at least 2.
    static constexpr std::size_t length =
        std::bit_ceil(sizeof(Value) < 512 ? 1024 / sizeof(Value) / 2 + 1 : 2);

    std::vector<std::unique_ptr<Value[]>> all_;
    std::size_t size_ = 0;
};

} // namespace phoenix::crdt::detail
