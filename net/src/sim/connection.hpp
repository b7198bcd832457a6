// One side of a simulated connection. Data reaches the other side only as messages (one_way.hpp).
//
// A side may send only as many bytes as it has credit for. The receiver returns credit each time it has read a quarter
// of its buffer size.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/time.hpp>

#include "sim/one_way.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

class sim_driver;

class connection_end : public std::enable_shared_from_this<connection_end> {
public:
    connection_end(sim_driver& owner, const endpoint& local, const endpoint& remote,
                   const stream_options& options) noexcept;

    connection_end(const connection_end&) = delete;
    connection_end& operator=(const connection_end&) = delete;

    [[nodiscard]] sim_driver& owner() const noexcept { return owner_; }

    /// Connects two sides. The side `accepting` can send at once; the side `asking` must wait for the answer.
    static void join(connection_end& asking, connection_end& accepting);

    /// Returns the numbers of the nodes on this side and on the other side. The second number is 0 until join().
    [[nodiscard]] std::pair<node_number, node_number> machines() const noexcept;

    [[nodiscard]] bool has_failed() const noexcept { return failure_ != 0; }

    /// True after fall_silent(). Precondition: join() was called.
    [[nodiscard]] bool is_silent() const noexcept { return out_->is_silent(); }

    /// True if this side still accepts data: it has neither failed nor been released.
    [[nodiscard]] bool is_read() const noexcept { return failure_ == 0 && !released_; }

    /// The number of the connection in the journal; 0 before join(), and for a connection within one machine.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

    /// True if the peer has accepted the connection and not lost power since. As long as this is false, a client
    /// repeats its connection request.
    [[nodiscard]] bool was_heard() const noexcept { return out_ != nullptr && !out_->was_forgotten(); }

    // --- Operations of the node. They return a negative errno on failure, and -EAGAIN if they must wait.

    [[nodiscard]] int receive(std::span<std::byte> into);
    [[nodiscard]] int send(std::span<const iovec> pieces);
    [[nodiscard]] int end_sending();
    void release(bool reset);

    /// See driver::unacknowledged_bytes(). Data counts as acknowledged as soon as it arrives.
    [[nodiscard]] std::size_t unacknowledged_bytes() const noexcept {
        return out_ != nullptr ? out_->bytes_in_flight() : 0;
    }

    /// The operations that are waiting on this side; each pointer is null if no such operation is waiting.
    recv_op* receiving = nullptr;
    send_op* sending = nullptr;
    connect_op* connecting = nullptr;

    endpoint local;
    endpoint remote;

    /// Fails this side with a negative errno.
    void fail(int result);

    void reset_arrives() { fail(-ECONNRESET); }

    // --- Faults between the two sides.

    /// Resets the connection on both sides. Data in flight is lost.
    void break_off();
    /// Drops all further packets in both directions, without telling either side.
    void fall_silent() noexcept;

    void answer_request();

    void take(parcel arrived);

private:
    void answer_arrives();
    void data_arrives(std::vector<std::byte> data);
    void end_arrives();
    void room_arrives(std::size_t bytes);

    /// Fails the connection if the peer grants no credit within TCP_USER_TIMEOUT, see tcp(7).
    void expect_room();
    /// Gives the peer new credit for all data that was read, even if that is less than a quarter of the buffer.
    void tell_room();

    void pass(parcel what, one_way::if_gone answer);

    [[nodiscard]] std::span<const std::byte> unread() const noexcept {
        return std::span(arrived_).subspan(read_);
    }

    /// Completes `receiving`, if it is not null. Precondition: the read can proceed, or the connection has failed.
    void wake_receiver();
    /// The same for `sending`.
    void wake_sender();

    [[nodiscard]] nanoseconds send_timeout() const noexcept;

    /// Restarts the keepalive timer, if the options enable keepalive. Probes begin when it expires.
    void keep_alive();
    void probe();
    void probe_after(nanoseconds time);
    /// True if the other machine no longer knows the connection.
    [[nodiscard]] bool is_forgotten() const noexcept;

    void tell(happening what, std::string_view text = {});

    sim_driver& owner_;
    /// Size of the receive buffer. It limits the sum of unread bytes and bytes in flight to this side.
    const std::size_t holds_;
    const stream_options options_;
    std::weak_ptr<connection_end> other_;
    node_number other_number_ = 0;
    std::uint64_t number_ = 0;
    /// Set by join().
    std::shared_ptr<one_way> out_;
    std::weak_ptr<one_way> in_;
    bool joined_ = false;

    /// Time of the last message from the other side, and the number of unanswered probes since then.
    monotonic_time heard_{};
    int probes_ = 0;
    /// Number of calls of keep_alive(). Timers of earlier calls are ignored.
    std::uint64_t watches_ = 0;

    std::vector<std::byte> arrived_;
    /// Bytes of `arrived_` that were read.
    std::size_t read_ = 0;
    /// Bytes that were read, but not yet returned to the peer as credit.
    std::size_t room_untold_ = 0;
    std::size_t credit_ = 0;
    bool sending_ended_ = false;
    bool end_came_ = false;
    bool released_ = false;
    int failure_ = 0;
    /// An error that was not reported to the node yet. As in a kernel, only the first operation gets the error.
    int untold_ = 0;
    /// Number of times that the peer has granted credit.
    std::uint64_t rooms_ = 0;
};

} // namespace phoenix::net::sim
