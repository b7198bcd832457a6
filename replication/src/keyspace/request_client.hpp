// Sends each read or write of this node to a node that serves its shard, and waits for the reply.
//
// A read is repeated until it succeeds or its time is up. A write is repeated only after a reply which says that
// nothing was done. Use the client only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "keyspace/keyspace_machine.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication::detail {

class request_client {
public:
    explicit request_client(service_state& shared) noexcept : shared_(shared) {}

    /// Returns the last reply. Without one, the status is `failed` if the request was sent, and `elsewhere` if it was
    /// not. Sets the keyspace of `request`, which must outlive the task. `made` is null, or stands for the first
    /// attempt: see request_server::call().
    [[nodiscard]] net::task<codec::keyspace_reply> call(keyspace_machine& space,
                                                        codec::keyspace_request& request,
                                                        net::nanoseconds timeout, node_id preferred,
                                                        direct_write* made);

    /// Counts a request that this node has served itself. Returns true if the caller must await the next turn, since a
    /// caller that is never suspended would keep the loop from everything else.
    [[nodiscard]] bool count_own_call();

    /// Returns the link for a request's next attempt; nothing if no node can take it now.
    [[nodiscard]] std::optional<link_id> choose(const keyspace_machine& space, std::uint32_t shard,
                                                std::size_t attempts, node_id preferred = 0) const;

    /// Returns a number above 0 that this process has not used for a transfer or a poll.
    [[nodiscard]] std::uint64_t next_number() noexcept { return ++last_number_; }

private:
    /// Sends all pieces of a large argument but the last, and then the request with that piece.
    [[nodiscard]] net::task<codec::keyspace_reply> upload(link_id link, codec::keyspace_request& request,
                                                          net::monotonic_time deadline);
    /// Completes a reply that has only the first piece of its result.
    [[nodiscard]] net::task<codec::keyspace_reply> download(link_id link,
                                                            const codec::keyspace_request& request,
                                                            codec::keyspace_reply reply,
                                                            net::monotonic_time deadline);
    /// Sends the request once to another node, and waits for the reply until `deadline`.
    [[nodiscard]] net::task<codec::keyspace_reply>
    attempt(link_id link, const codec::keyspace_request& request, net::monotonic_time deadline);

    service_state& shared_;
    std::uint64_t last_number_ = 0;
    /// Counts the requests that this node has served itself. Empty before the first request.
    std::optional<net::turn_budget> own_calls_;
};

} // namespace phoenix::replication::detail
