// A fixed-size array of replica slots (compact_dot.hpp). Up to eight slots need no heap memory.
#pragma once

#include <phoenix/crdt/detail/compact_dot.hpp>

#include <array>
#include <cstddef>
#include <memory>

namespace phoenix::crdt::detail {

class slot_array {
public:
    /// Leaves the slots uninitialized.
    explicit slot_array(std::size_t size) : size_(size) {
        if (size > few_.size()) [[unlikely]] {
            many_ = std::make_unique_for_overwrite<replica_slot[]>(size);
        }
    }

    [[nodiscard]] static slot_array only(replica_slot slot) {
        slot_array made(1);
        made[0] = slot;
        return made;
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] replica_slot& operator[](std::size_t index) noexcept { return begin()[index]; }

    [[nodiscard]] const replica_slot& operator[](std::size_t index) const noexcept { return begin()[index]; }

    [[nodiscard]] replica_slot* begin() noexcept { return size_ <= few_.size() ? few_.data() : many_.get(); }

    [[nodiscard]] const replica_slot* begin() const noexcept {
        return size_ <= few_.size() ? few_.data() : many_.get();
    }

    [[nodiscard]] replica_slot* end() noexcept { return begin() + size_; }

    [[nodiscard]] const replica_slot* end() const noexcept { return begin() + size_; }

private:
    std::size_t size_;
    std::array<replica_slot, 8> few_;
    std::unique_ptr<replica_slot[]> many_;
};

} // namespace phoenix::crdt::detail
