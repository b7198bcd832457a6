// Pushes this node's operations to its peers, and answers their fetches with operations of any origin, or the state.
#pragma once

#include "services/causal/delivery_order.hpp"
#include "services/causal/shared_state.hpp"

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

namespace phoenix::replication::causal::detail {

class operation_sender {
public:
    operation_sender(shared_state& shared, const delivery_order& order) noexcept
        : shared_(shared), order_(order) {}

    /// Keeps a request for the next tick. Throws errc::protocol_violation.
    void receive(link_id from, const codec::causal_fetch& message);

    /// Must be called when the peer has reported.
    void wake(link_id link) {
        links_.try_emplace(link);
        awake_.insert(link);
    }

    void link_down(link_id link) noexcept {
        links_.erase(link);
        awake_.erase(link);
    }

    void tick(net::monotonic_time now, protocol_output& out);

private:
    struct pushed_frame {
        crdt::dot last;
        std::size_t bytes = 0;
    };

    struct receiver {
        /// The frames whose operations the peer has not reported yet, and their total size.
        std::deque<pushed_frame> in_flight;
        std::size_t in_flight_bytes = 0;
        /// The operations that the peer had when it sent its unanswered fetch.
        std::optional<crdt::version_vector> request;
        /// The bytes of `state_` that were sent to the peer; 0 unless it is in the middle of a transfer.
        std::size_t state_offset = 0;
        net::monotonic_time state_deadline = net::no_deadline;
    };

    struct saved_state {
        crdt::version_vector covered;
        std::vector<std::byte> bytes;
    };

    void push(link_id id, receiver& to, const crdt::version_vector& theirs, protocol_output& out);
    void answer(net::monotonic_time now, link_id id, receiver& to, const crdt::version_vector& theirs,
                protocol_output& out);
    /// Fills `state_`, or returns the reason why that is impossible.
    [[nodiscard]] std::string save_state();
    void send_state_part(net::monotonic_time now, link_id id, receiver& to, protocol_output& out);
    void release_unused_state() noexcept;

    shared_state& shared_;
    const delivery_order& order_;
    std::map<link_id, receiver> links_;
    /// The links with a new report, a request or a transfer. A tick visits the others only to push a new operation.
    std::set<link_id> awake_;
    /// The value of causal_counters::published at the last tick.
    std::uint64_t published_ = 0;
    /// One copy serves all transfers. It exists while any receiver has a `state_offset`.
    std::optional<saved_state> state_;
};

} // namespace phoenix::replication::causal::detail
