// A queue with random access, stored in blocks of 64 elements. Elements never move.
//
// A std::deque would allocate a block for every nine log entries, and the layout of Boost's deque differs between
// versions of Boost.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

template <class Value>
class block_queue {
public:
    block_queue() = default;

    block_queue(const block_queue& other) {
        for (std::size_t index = 0; index < other.size_; ++index) {
            push_back(Value(other[index]));
        }
    }

    block_queue(block_queue&& other) noexcept { swap(other); }

    block_queue& operator=(block_queue other) noexcept {
        swap(other);
        return *this;
    }

    ~block_queue() = default;

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept { return slot(index); }

    [[nodiscard]] const Value& back() const noexcept { return slot(size_ - 1); }

    const Value& push_back(Value&& added) {
        if (first_ + size_ == blocks_.size() * block_size) {
            blocks_.push_back(std::make_unique<block>());
        }
        return slot(size_++) = std::move(added);
    }

    /// Precondition: the queue is not empty.
    void pop_back() noexcept {
        slot(--size_) = Value();
        if ((first_ + size_) % block_size == 0) {
            blocks_.pop_back();
        }
    }

    /// Precondition: the queue has at least `count` elements.
    void pop_front(std::size_t count) noexcept {
        for (; count > 0; --count, --size_) {
            slot(0) = Value();
            if (++first_ % block_size == 0) {
                blocks_[first_ / block_size - 1].reset();
            }
        }
        // Waiting until half of the blocks are gone keeps the cost per element constant.
        if (const std::size_t gone = first_ / block_size; 2 * gone >= blocks_.size()) {
            blocks_.erase(blocks_.begin(), blocks_.begin() + static_cast<std::ptrdiff_t>(gone));
            first_ %= block_size;
        }
    }

private:
    static constexpr std::size_t block_size = 64;
    using block = std::array<Value, block_size>;

    [[nodiscard]] Value& slot(std::size_t index) const noexcept {
        return (*blocks_[(first_ + index) / block_size])[(first_ + index) % block_size];
    }

    void swap(block_queue& other) noexcept {
        blocks_.swap(other.blocks_);
        std::swap(first_, other.first_);
        std::swap(size_, other.size_);
    }

    /// Just enough blocks for `first_ + size_` slots. Blocks that end before slot `first_` are null. Unused slots hold
    /// `Value()`.
    std::vector<std::unique_ptr<block>> blocks_;
    std::size_t first_ = 0;
    std::size_t size_ = 0;
};

} // namespace phoenix::replication::raft
