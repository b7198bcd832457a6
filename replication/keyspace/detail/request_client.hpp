// Sends each read or write of this node to a node that serves its group, and waits for the reply.
//
// A read is repeated until it succeeds or its time is up. A write is repeated only after a reply which says that
// nothing was done. Use the client only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/keyspace/detail/space_machine.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

namespace phoenix::replication::placement::detail {

class request_client {
public:
    explicit request_client(service_state& shared) noexcept : shared_(shared) {}

    /// Returns the last reply. Without one, the status is `failed` if the request was sent, and `elsewhere` if it was
    /// not. Sets the id, the space and the wait of `request`, which must outlive the task.
    [[nodiscard]] net::task<codec::placement_reply>
    call(space_machine& space, codec::placement_request& request, net::nanoseconds timeout);

    /// Throws errc::protocol_violation if no such request was sent on this link.
    void receive(link_id link, codec::placement_reply reply);

    void link_down(link_id link) noexcept;

private:
    struct waiter {
        net::event is_over;
        /// Empty if the link has closed.
        std::optional<codec::placement_reply> reply;
    };

    /// Returns the link for a request's next attempt; nothing if no node can take it now.
    [[nodiscard]] std::optional<link_id> choose(const space_machine& space, std::uint32_t group,
                                                std::size_t attempts) const;
    /// Sends the request once, and waits for the reply until `deadline`.
    [[nodiscard]] net::task<codec::placement_reply> attempt(space_machine& space, link_id link,
                                                            codec::placement_request& request,
                                                            net::monotonic_time deadline);
    /// Gives a request up, unless it has been answered.
    void abandon(space_machine& space, link_id link, const codec::placement_request& request) noexcept;

    service_state& shared_;
    /// The unanswered requests, by link and id. A forwarded request that was given up has no waiter, but stays until
    /// its reply arrives, so that placement_options::requests_max also bounds the frames that wait for a slow peer.
    std::map<std::pair<link_id, std::uint64_t>, waiter*> sent_;
    std::uint64_t last_id_ = 0;
};

} // namespace phoenix::replication::placement::detail
