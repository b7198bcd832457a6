// The record in which a tls_stream gathers small writes, until it is full or the loop's turn ends.
//
// Its allowance is the number of bytes that writers may still append without any other check. This header does not need OpenSSL, so that the common case of a write can be inlined.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/detail/tls/record_pool.hpp>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>
#include <utility>

namespace phoenix::net::detail {

class open_record {
public:
    /// Appends `data` if it is not empty and within the allowance, which it reduces.
    [[nodiscard]] bool try_append(std::span<const std::byte> data) noexcept {
        // For empty data, the subtraction wraps around.
        if (data.size() - 1 >= static_cast<std::size_t>(allowed_end_ - end_)) [[unlikely]] {
            return false;
        }
        std::memcpy(std::exchange(end_, end_ + data.size()), data.data(), data.size());
        return true;
    }

    /// Sets the allowance, capped so that try_append() cannot fill the record. append() and take() set it to 0.
    void allow(std::size_t bytes) noexcept {
        PHOENIX_ASSERT(room() > 0, "a full record is taken at once");
        allowed_end_ = end_ + (buffer_ ? std::min(bytes, room() - 1) : 0);
    }

    void append(std::span<const std::byte> data) noexcept {
        PHOENIX_ASSERT(has_buffer() && data.size() <= room(), "the data fits into the record", data.size());
        std::memcpy(end_, data.data(), data.size());
        allowed_end_ = end_ += data.size();
    }

    /// Empties the record. The result is valid until the record changes.
    [[nodiscard]] std::span<const std::byte> take() noexcept {
        const std::span<const std::byte> data(begin(), size());
        allowed_end_ = end_ = begin();
        return data;
    }

    [[nodiscard]] std::size_t size() const noexcept { return static_cast<std::size_t>(end_ - begin()); }

    [[nodiscard]] std::size_t room() const noexcept { return sizeof(record_pool::buffer) - size(); }

    [[nodiscard]] bool has_buffer() const noexcept { return buffer_ != nullptr; }

    /// Empties the record, and returns its earlier buffer. Both buffers may be null.
    std::unique_ptr<record_pool::buffer>
    exchange_buffer(std::unique_ptr<record_pool::buffer> other) noexcept {
        buffer_.swap(other);
        allowed_end_ = end_ = begin();
        return other;
    }

private:
    [[nodiscard]] std::byte* begin() const noexcept { return buffer_ ? buffer_->data() : nullptr; }

    // Invariant: `begin() <= end_ <= allowed_end_`, all within the buffer; all null without one.
    std::byte* end_ = nullptr;
    std::byte* allowed_end_ = nullptr;
    std::unique_ptr<record_pool::buffer> buffer_;
};

} // namespace phoenix::net::detail
