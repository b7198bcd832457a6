// One direction of a simulated connection. Messages arrive in the order in which they were sent, or not at all.
//
// Messages wait as long as the link is cut or clogged, or the receiving machine has no power. This models
// retransmission by a kernel. If a message is not acknowledged in time, the sender's side fails with ETIMEDOUT, even if
// the message has arrived. The timeout is the sender's `user_timeout`, or plan::retransmit_timeout if that is not set.
//
// If a machine has lost the connection's state, it answers incoming data with a reset. If a side closes the connection
// with a reset, that reset is sent only once: if it is lost, the other side stays half-open.
#pragma once

#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/time.hpp>

#include "sim/link.hpp"
#include "sim/machine.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::net::sim {

class connection_end;
class world_core;

/// A message from one side of a connection to the other.
struct parcel {
    enum class kind : std::uint8_t {
        answer, ///< accepts the connection
        data,
        end, ///< the end of the sender's data
        room,
        reset
    };

    kind what;
    std::vector<std::byte> data = {};
    /// For kind::room: the number of further bytes that the other side may send.
    std::size_t room = 0;
};

class one_way : public std::enable_shared_from_this<one_way> {
public:
    /// The answer that a message gets if the receiver's side no longer exists.
    enum class if_gone : std::uint8_t {
        nothing,
        reset,
        reset_if_forgotten ///< only if the receiver has lost power; a side that was merely closed does not answer
    };

    /// `connection` is the number of the connection in the journal, or 0 if both sides are on one machine.
    one_way(world_core& around, node_number from, node_number to, std::uint64_t connection,
            std::weak_ptr<connection_end> sender, std::weak_ptr<connection_end> receiver,
            nanoseconds timeout);

    one_way(const one_way&) = delete;
    one_way& operator=(const one_way&) = delete;

    void send(parcel what, if_gone answer);

    /// Called when the link has opened. Schedules the waiting messages.
    void try_again();

    /// Drops all messages from now on, even those in flight, like a middlebox that has lost the connection's state.
    void fall_silent() noexcept { is_silent_ = true; }

    [[nodiscard]] bool is_silent() const noexcept { return is_silent_; }

    /// True if a message sent now would arrive and be answered.
    [[nodiscard]] bool is_answered() const noexcept;

    /// True if the other machine has forgotten the connection because of a power loss.
    [[nodiscard]] bool was_forgotten() const noexcept;

    [[nodiscard]] bool is_standing_still() const noexcept { return stands_still_; }

    /// The end of the stream counts as one byte.
    [[nodiscard]] std::size_t bytes_in_flight() const noexcept;

    /// Stops retransmission, because the sender has reset the connection.
    void end_retries() noexcept { retries_ = false; }

    void drop();

    /// Drops data that is still waiting for bandwidth, because the sender has reset the connection.
    void drop_unsent();

private:
    struct message {
        parcel what;
        if_gone answer;
        monotonic_time due;
        /// Number in the journal; 0 if it is not recorded.
        std::uint64_t number;
        monotonic_time sent;
        /// Time at which the whole message has left the sender, if the plan limits the bandwidth.
        monotonic_time left;
    };

    /// True if the sender's machine has lost power since the connection was made.
    [[nodiscard]] bool has_lost_power() const noexcept;

    void tell(happening what, const message& which);

    void expect_first(monotonic_time when);
    void arrive();
    void deliver(message arrived);
    /// True if the receiver no longer exists and its machine answers with a reset.
    [[nodiscard]] bool asks_for_reset(const message& arrived) const noexcept;
    /// Suspends this direction until the given link reopens. Either the first waiting message or its answer must travel
    /// over that link.
    void stand_still(link& closed);
    /// Starts the retransmission timeout, if any of the waiting messages needs an acknowledgement.
    void bound_wait();
    /// Starts a timeout if the reverse link is closed, since a delivered message then cannot be acknowledged.
    void expect_acknowledgement();
    void give_up();

    world_core& around_;
    const node_number from_;
    const node_number to_;
    const std::uint64_t connection_;
    const machine& here_;
    const machine& there_;
    link& way_;
    link& way_back_;
    const std::weak_ptr<connection_end> sender_;
    const std::weak_ptr<connection_end> receiver_;
    const nanoseconds timeout_;
    /// The sender's count of power losses when the connection was made. A later power loss discards unsent data.
    const std::size_t power_losses_;
    /// The same for the receiver's machine. After another power loss, that machine has forgotten the connection.
    const std::size_t power_losses_there_;
    std::deque<message> messages_;
    monotonic_time last_due_{};
    /// True if an event for the first message is scheduled.
    bool is_expected_ = false;
    std::uint64_t expectations_ = 0;
    bool stands_still_ = false;
    /// True while the timeout of an unacknowledged message is running.
    bool is_bounded_ = false;
    /// True if messages wait because the reverse link is closed, so that the other machine cannot answer.
    bool lacks_answer_ = false;
    /// Value of `way_back_.openings` when the timeout of an acknowledgement started.
    std::optional<std::uint64_t> unacknowledged_since_;
    bool is_silent_ = false;
    bool retries_ = true;
    /// Number of calls of stand_still(). Timeouts from earlier calls are ignored.
    std::uint64_t stops_ = 0;
};

} // namespace phoenix::net::sim
