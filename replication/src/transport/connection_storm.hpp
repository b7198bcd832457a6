// Detects that a node is opening many links at once, as when a large cluster starts.
//
// Each new link costs work in proportion to the cluster, so nodes that are short of CPU time then answer late. If links
// timed out for that reason, they would be opened again, and the overload would never end. So timeouts are longer
// during a storm. Only dialled connections and authenticated nodes count: a stranger cannot cause one. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/pacing.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <set>

namespace phoenix::replication {

class connection_storm {
public:
    /// Call these two around the handshake on each dialled connection.
    void begin_dial(net::monotonic_time now) noexcept { count(now, ++dials_); }

    void end_dial() noexcept { --dials_; }

    /// Records a successful handshake with a node.
    void welcome(net::monotonic_time now, node_id peer) {
        if (now >= window_end_) {
            welcomed_.clear();
            window_end_ = net::later(now, window);
        }
        welcomed_.insert(peer);
        count(now, welcomed_.size());
    }

    [[nodiscard]] bool is_raging(net::monotonic_time now) const noexcept { return now < ends_; }

    /// Returns the value that a link's timeout has at this time.
    [[nodiscard]] net::nanoseconds stretch(net::monotonic_time now, net::nanoseconds timeout) const noexcept {
        return is_raging(now) ? std::max(timeout, duration) : timeout;
    }

private:
    static constexpr net::nanoseconds window = std::chrono::seconds(10);
    /// The time for which a storm outlasts its last sign. Also the shortest timeout during a storm.
    static constexpr net::nanoseconds duration = std::chrono::seconds(30);

    void count(net::monotonic_time now, std::size_t links) noexcept {
        if (are_many_links(links)) {
            ends_ = net::later(now, duration);
        }
    }

    std::size_t dials_ = 0;
    std::set<node_id> welcomed_;
    net::monotonic_time window_end_ = net::monotonic_time::min();
    net::monotonic_time ends_ = net::monotonic_time::min();
};

} // namespace phoenix::replication
