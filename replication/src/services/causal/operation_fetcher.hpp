// Receives operations and states, and fetches the operations that a peer has reported and this node lacks.
//
// A node reports only operations that it has delivered. So it has all of their dependencies too, and any peer whose
// report is ahead can fill the gap, whatever became of the origin. One peer is asked at a time.
#pragma once

#include "services/causal/delivery_order.hpp"
#include "services/causal/shared_state.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::causal::detail {

class operation_fetcher {
public:
    operation_fetcher(shared_state& shared, delivery_order& order) noexcept
        : shared_(shared), order_(order) {}

    /// Both throw errc::protocol_violation.
    void receive(net::monotonic_time now, link_id from, codec::causal_operations message);
    void receive(net::monotonic_time now, link_id from, const codec::causal_state& part);

    /// Must be called when the peer has reported.
    void wake(link_id link) { awake_.insert(link); }

    void link_down(link_id link) noexcept;

    void tick(net::monotonic_time now, protocol_output& out);

    /// See causal_status::failure.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

private:
    struct source {
        /// A report of the peer that this node has not caught up with, and the time to start fetching.
        std::optional<crdt::version_vector> wanted;
        net::monotonic_time due = {};
        /// True while a fetch is unanswered.
        bool is_asked = false;
        /// True while the origins of all wanted operations are linked, and the peer was not asked for them.
        bool awaits_pushes = false;
        /// The value of causal_link::reports when the peer's report was last examined.
        std::uint64_t reports = 0;
        /// The number of the last operation that the peer has pushed.
        std::uint64_t pushed = 0;
    };

    struct incoming_state {
        link_id from;
        crdt::version_vector covered;
        /// At most causal_options::state_bytes_max.
        std::uint64_t total_bytes = 0;
        std::vector<std::byte> bytes = {};
        net::monotonic_time deadline = {};
    };

    void take_answer(link_id from);
    void update_wanted(net::monotonic_time now, source& peer, const causal_link& link) const;
    /// Postpones the fetches of operations that follow the pushed one on the same link.
    void record_push(net::monotonic_time now, link_id from, const crdt::dot& pushed);
    void ask(net::monotonic_time now, link_id link, std::uint64_t state_offset, protocol_output& out);
    void merge(net::monotonic_time now, const incoming_state& complete);
    void fail(net::monotonic_time now, link_id from, const std::string& reason);

    shared_state& shared_;
    delivery_order& order_;
    std::map<link_id, source> links_;
    /// The links with a new or a wanted report. A tick visits only these.
    std::set<link_id> awake_;
    /// The link of the latest fetch while it is unanswered, and the time at which another peer may be asked.
    std::optional<link_id> asked_;
    net::monotonic_time answer_deadline_ = {};
    std::optional<incoming_state> state_;
    /// The time to wait for a push: causal_options::fetch_delay, or more if pushes have proved to be slower.
    net::nanoseconds push_timeout_ = shared_.options.fetch_delay;
    /// True if that time has run out since it was last raised.
    bool has_timed_out_ = false;
    std::string failure_;
};

} // namespace phoenix::replication::causal::detail
