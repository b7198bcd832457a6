// The receiving half of a stream: data that has arrived and was not read yet.
//
// Some drivers lend their own buffers (recv_stream_op in net/driver.hpp), and one receive can fill many such buffers. If
// none can be lent, the stream uses a buffer of its own, which stays small as long as little data arrives.
//
// A receive into lent buffers takes as many of them as the socket can fill, and would leave none for other streams. So
// a stream that receives in bulk uses its own buffer too. Each busy stream then gets one block in each turn.
#pragma once

#include <phoenix/net/detail/arrival_source.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <system_error>

namespace phoenix::net::detail {

class stream_core;

class stream_receiver final : public arrival_source {
public:
    stream_receiver(stream_core& core, loop& owner, handle& source) noexcept;

    [[nodiscard]] bool is_ready() const noexcept override {
        return !unread_.empty() || first_ != nullptr || own_received_ != 0 || end_ != end_kind::open;
    }

    /// Returns the next buffer of received data, or an empty span at the end of the stream. Invalidates the previous
    /// result. If the connection has failed, returns all received data first, and then throws the error. Precondition:
    /// is_ready().
    [[nodiscard]] std::span<const std::byte> take();

    /// True if take() would throw.
    [[nodiscard]] bool has_failed() const noexcept {
        return end_ == end_kind::failed && unread_.empty() && first_ == nullptr && own_received_ == 0;
    }

    /// Like take(), but returns the error. Precondition: has_failed().
    [[nodiscard]] failure take_failure() noexcept;

    /// Like take(), but copies at most `out.size()` bytes and keeps the rest.
    [[nodiscard]] std::size_t take_into(std::span<std::byte> out);

    /// Puts back data that was taken, so that the next read gets it again. Precondition: all bytes of the
    /// last buffer were taken. If no memory is left, the data is lost, and the stream fails with ENOMEM.
    void put_back(std::span<const std::byte> data) noexcept;

    /// Drops the received data, and goes on receiving only to drop more. A waiting reader fails with errc::closed. Must
    /// be called again after each operation.
    void discard() noexcept;

    /// True if discard() or stop() has dropped any data.
    [[nodiscard]] bool has_dropped_input() const noexcept { return has_dropped_input_; }

    /// Ends the operation in progress, without a loss of data. A waiting reader fails with errc::closed.
    void interrupt() noexcept;

    /// True if no more data can arrive: the peer has ended its side, or the connection has failed.
    [[nodiscard]] bool has_ended() const noexcept { return end_ != end_kind::open; }

    /// Throws the error of a failed connection, even if there is unread data.
    void throw_if_failed() const;

    /// Stops receiving. If a reader is waiting, it fails with `reason`.
    void stop(std::error_code reason) noexcept;

    [[nodiscard]] bool is_done() const noexcept { return is_at_rest(); }

private:
    enum class end_kind : std::uint8_t { open, end_of_stream, failed };

    void request_more() noexcept override;
    void take_result(const op& ended) noexcept override;
    void wait_was_cancelled() noexcept override;
    [[nodiscard]] bool is_full() const noexcept override;
    void finish_if_done() noexcept override;

    static void arrived(recv_stream_op& self, lent_buffer& buffer) noexcept;

    [[nodiscard]] bool next_data();
    [[nodiscard]] lent_buffer& pop_buffer() noexcept;
    void release_current() noexcept;
    void drop_received() noexcept;
    void note_received(int result) noexcept;
    void note_end(int result) noexcept;
    void use_own_buffer(bool large);
    void drop_own_buffer() noexcept;

    stream_core& core_;

    // The unread part of `current_`, `own_buffer_` or `returned_`.
    std::span<const std::byte> unread_;
    std::unique_ptr<std::byte[]> returned_;
    lent_buffer* current_ = nullptr;
    lent_buffer* first_ = nullptr;
    lent_buffer* last_ = nullptr;
    std::uint32_t queued_ = 0;
    std::uint32_t queued_bytes_ = 0;
    // True if the latest `stream_` operation got at least one buffer.
    bool has_borrowed_ = false;
    // True if the next receive uses the stream's own buffer, although the driver may have some to lend.
    bool avoids_lending_ = false;
    // True if the socket may hold input that the latest operation has not taken.
    bool has_left_input_ = false;
    // True after discard() and stop().
    bool drops_input_ = false;
    bool has_dropped_input_ = false;

    std::byte* own_buffer_ = nullptr;
    std::uint32_t own_received_ = 0;
    // The low bits of the number of the turn in which the latest operation began.
    std::uint32_t requested_in_turn_ = 0;
    bool own_is_large_ = false;
    bool own_was_filled_ = false;
    std::uint8_t short_receives_ = 0;

    end_kind end_ = end_kind::open;
    int failure_ = 0;

    own<recv_stream_op> stream_;
    own<recv_op> once_;
};

} // namespace phoenix::net::detail
