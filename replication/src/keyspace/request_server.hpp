// Carries out the reads and writes of one shard, and answers each once it has met its level or its time is up.
// shard_quorum.hpp decides which nodes count towards a level. Not thread-safe.
#pragma once

#include "keyspace/key_scan.hpp"
#include "keyspace/shard_replica.hpp"

#include <list>
#include <optional>

namespace phoenix::replication::detail {

class request_server {
public:
    request_server(service_state& shared, shard_replica& shard) noexcept : shared_(shared), shard_(shard) {}

    /// Queues a request for the next serve(). It is dropped if its call is cancelled.
    void accept(net::monotonic_time now, const rpc_call& call, codec::keyspace_request request);

    /// Returns the latest time for the next call. The shard needs a tick afterwards.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now);

    [[nodiscard]] bool empty() const noexcept { return requests_.empty(); }

private:
    struct open_request {
        call_id call;
        codec::keyspace_request request;
        net::monotonic_time deadline;
        /// The request begins once the copy has reached this token. At `begins_by`, it is left to another replica.
        causal_token awaited;
        net::monotonic_time begins_by;
        bool has_begun = false;
        /// The identity of the copy at that time. It changes if the copy drops its objects to load them again.
        crdt::replica_id source = {};
        /// False if a write may have changed nothing. It then relies on an earlier write, which any node may have made.
        bool has_own_delta = false;
        /// True until a write is on this node's disk, if its type asks for that, or if the disk is behind.
        bool awaits_disk = false;
        /// Empty until the write is in a batch.
        std::optional<write_mark> mark = {};
        batch_vector relied_on = {};
        read_tracker::poll poll = {};
        std::optional<key_scan> scan = {};
        /// The result, and the text of the token for the reply.
        std::vector<std::byte> value = {};
        std::optional<std::string> token = {};
    };

    /// Begins a request unless it must wait for its token, and applies it if it is a write. Returns a reply if the
    /// request has failed.
    [[nodiscard]] std::optional<codec::keyspace_reply> begin(net::monotonic_time now, open_request& open);
    /// Returns the reply to a request that has begun, once it is ready. `budget` limits the objects of listings.
    [[nodiscard]] std::optional<codec::keyspace_reply> finish(net::monotonic_time now, open_request& open,
                                                              std::size_t& budget);
    /// Returns the replicas that have acknowledged the request so far.
    [[nodiscard]] codec::keyspace_reply count(open_request& open);
    /// Sets the value of a read. Returns false if it needs a further call.
    [[nodiscard]] bool read(open_request& open, std::size_t& budget);
    void issue_token(open_request& open);
    void send(net::monotonic_time now, const open_request& open, codec::keyspace_reply reply);

    service_state& shared_;
    shard_replica& shard_;
    /// In the order of arrival. The node keeps its copy of the shard while any request is in progress.
    std::list<open_request> requests_;
};

} // namespace phoenix::replication::detail
