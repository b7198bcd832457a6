// Buffers for the data of one TLS record. An idle connection holds none, so a busy one needs two for each message that
// it answers. The heap is slow for blocks of this size, so a few are kept.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <utility>

namespace phoenix::net::detail {

class record_pool {
public:
    using buffer = std::array<std::byte, 16UL * 1024>;

    [[nodiscard]] std::unique_ptr<buffer> take() {
        return count_ > 0 ? std::move(spares_[--count_]) : std::make_unique_for_overwrite<buffer>();
    }

    /// Keeps or frees the buffer, which may be null.
    void give_back(std::unique_ptr<buffer> used) noexcept {
        if (used && count_ < spares_.size()) {
            spares_[count_++] = std::move(used);
        }
    }

private:
    std::array<std::unique_ptr<buffer>, 4> spares_;
    std::size_t count_ = 0;
};

} // namespace phoenix::net::detail
