// Sends each read or write of this node to a node that serves its shard, and waits for the reply.
//
// A read is repeated until it succeeds or its time is up. A write is repeated only after a reply which says that
// nothing was done. Use the client only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/keyspace/detail/space_machine.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication::placement::detail {

class request_client {
public:
    explicit request_client(service_state& shared) noexcept : shared_(shared) {}

    /// Returns the last reply. Without one, the status is `failed` if the request was sent, and `elsewhere` if it was
    /// not. Sets the space of `request`, which must outlive the task.
    [[nodiscard]] net::task<codec::placement_reply>
    call(space_machine& space, codec::placement_request& request, net::nanoseconds timeout);

private:
    /// Returns the link for a request's next attempt; nothing if no node can take it now.
    [[nodiscard]] std::optional<link_id> choose(const space_machine& space, std::uint32_t shard,
                                                std::size_t attempts) const;
    /// Sends the request once, and waits for the reply until `deadline`.
    [[nodiscard]] net::task<codec::placement_reply> attempt(space_machine& space, link_id link,
                                                            codec::placement_request& request,
                                                            net::monotonic_time deadline);

    service_state& shared_;
};

} // namespace phoenix::replication::placement::detail
