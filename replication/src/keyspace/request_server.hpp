// Carries out the reads and writes of one shard, and answers each once it has met its level or its time is up.
// shard_quorum.hpp decides which nodes count towards a level. Not thread-safe.
#pragma once

#include <phoenix/net/event.hpp>

#include "keyspace/shard_replica.hpp"
#include "shard/store/key_listing.hpp"

#include <list>
#include <optional>
#include <variant>

namespace phoenix::replication::detail {

/// The effect of a write that request_server::write_directly() has carried out, or the reply if it has thrown.
using direct_write = std::variant<operation_effect, codec::keyspace_reply>;

class request_server {
public:
    request_server(keyspace_state& space, shard_replica& shard) noexcept : space_(space), shard_(shard) {}

    /// Answers another node's request, or queues it for serve(). It is dropped if its call is cancelled.
    void accept(net::monotonic_time now, const rpc_call& call, codec::keyspace_request request);

    /// Carries out a request of this node, and suspends only if the request has to wait. `request` must outlive the task.
    /// `made` is null, or the result of write_directly() for this request, with no suspension in between.
    [[nodiscard]] net::task<codec::keyspace_reply> call(const codec::keyspace_request& request,
                                                        net::monotonic_time deadline, direct_write* made);

    // --- Direct calls: this node's requests at the level `local`, without a message or a place in the queue.

    /// Returns this node's copy if a request would be sent to it, and would neither be refused nor be throttled there.
    /// Otherwise returns null.
    [[nodiscard]] shard_copy* ready_copy(operation_kind kind) const;

    /// True if there is a ready_copy(), and an operation may run now without overtaking a postponed one.
    [[nodiscard]] bool admits_directly(operation_kind kind);

    /// Calls `copy` unless the object is absent or has expired. Precondition: admits_directly().
    void read_directly(const object_type& type, std::string_view key, const value_copier& copy);

    /// Carries out an operation. Precondition: admits_directly().
    [[nodiscard]] direct_write write_directly(std::uint64_t operation, std::string_view key,
                                              std::span<const std::byte> argument, const raw_options& extras);

    /// Returns the acknowledgements of a direct write; nothing if call() must complete it.
    [[nodiscard]] std::optional<acknowledgements> acknowledge(const direct_write& made) const;

    /// Ends the waits of call().
    void abandon_own() noexcept;

    /// Returns the latest time for the next call. The shard needs a tick afterwards.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now);

    [[nodiscard]] bool empty() const noexcept { return requests_.empty(); }

private:
    struct own_caller {
        /// False once the request has left `requests_`.
        bool is_queued = true;
        std::optional<codec::keyspace_reply> reply = {};
        net::event has_ended = {};

        void end() noexcept {
            is_queued = false;
            has_ended.set();
        }
    };

    struct open_request {
        std::variant<call_id, own_caller*> caller;
        codec::keyspace_request request;
        net::monotonic_time deadline;
        /// The request begins once the copy has reached this token. At `begins_by`, it is left to another replica.
        causal_token awaited;
        net::monotonic_time begins_by;
        bool has_begun = false;
        /// True if the operation has found the time of a turn used up.
        bool was_postponed = false;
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
        std::optional<key_listing> listing = {};
        /// The result, and the text of the token for the reply.
        std::vector<std::byte> value = {};
        std::optional<std::string> token = {};
    };

    /// Adds a request whose caller waits for `timeout`.
    std::list<open_request>::iterator enqueue(net::monotonic_time now,
                                              std::variant<call_id, own_caller*> caller,
                                              codec::keyspace_request request, net::nanoseconds timeout);
    /// Begins a request. Returns its reply, unless a tick would have to finish it.
    [[nodiscard]] std::optional<codec::keyspace_reply> try_at_once(net::monotonic_time now,
                                                                   open_request& open);
    /// Begins a request unless it must wait for its token or a later turn, and applies it if it is a write. Returns a reply if the
    /// request has failed.
    [[nodiscard]] std::optional<codec::keyspace_reply> begin(net::monotonic_time now, open_request& open);
    /// Makes `open` wait for what its write needs.
    static void adopt(open_request& open, operation_effect effect);
    /// Returns the reply to a request that has begun, once it is ready. `budget` limits the steps of listings.
    [[nodiscard]] std::optional<codec::keyspace_reply> finish(net::monotonic_time now, open_request& open,
                                                              std::size_t& budget);
    /// Returns true if the request's operation may run in this turn. Otherwise, serve() tries it in the next one.
    [[nodiscard]] bool admit(open_request& open) noexcept;
    /// Returns the replicas that have acknowledged the request so far.
    [[nodiscard]] codec::keyspace_reply count(open_request& open);
    /// Sets the value of a read. Returns false if it needs a further call.
    [[nodiscard]] bool read(open_request& open, std::size_t& budget);
    void issue_token(open_request& open);
    void send(net::monotonic_time now, const open_request& open, codec::keyspace_reply reply);

    keyspace_state& space_;
    service_state& shared_ = space_.shared;
    shard_replica& shard_;
    /// In the order of arrival. The node keeps its copy of the shard while any request is in progress.
    std::list<open_request> requests_;
    raft::apply_budget::ticket ticket_;
    /// True if a request waits for a later turn. New requests must not overtake it.
    bool has_postponed_ = false;
};

} // namespace phoenix::replication::detail
