// Keeps this node's copies of the watched objects of one shard up to date, by polling one replica (watch_server.hpp).
//
// If that replica fails or gives the shard up, another one sends all watched objects again. Objects that it does not
// send have been removed meanwhile. Use the watch only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>

#include "base/callback_list.hpp"
#include "keyspace/request_client.hpp"
#include "services/client/copy_reader.hpp"
#include "services/client/topic_set.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

/// A wait until the watched objects of a shard contain the writes that a token names.
struct watch_barrier {
    causal_token token;
    bool is_passed = false;
    net::event ended;
};

class shard_watch {
public:
    /// Everything here must outlive the watch.
    struct context {
        const keyspace_machine& space;
        request_client& client;
        /// The copies of the watched objects of all shards.
        object_store& objects;
        /// The watch sets this event when it needs a call of advance().
        net::event& work;
    };

    shard_watch(const context& given, std::uint32_t shard);
    shard_watch(const shard_watch&) = delete;
    shard_watch& operator=(const shard_watch&) = delete;
    ~shard_watch();

    /// Adds a subscriber of a topic. Calls `on_loaded` once the store has the topic's objects, perhaps at once, unless
    /// the result has ended. That function must not use the watch.
    [[nodiscard]] subscription add(const copy_topic& topic, const std::function<void()>& on_loaded);

    /// Ends the barrier once it is passed, unless its owner has dropped it by then.
    void add_barrier(std::weak_ptr<watch_barrier> barrier) { unsent_barriers_.push_back(std::move(barrier)); }

    /// Undoes one call of add().
    void remove(const copy_topic& topic);

    [[nodiscard]] bool empty() const noexcept { return topics_.empty(); }

    [[nodiscard]] const causal_token& token() const noexcept { return seen_; }

    /// Applies the replies, and polls again. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time advance(net::monotonic_time now);

private:
    struct topic_state {
        std::size_t subscribers = 0;
        /// The poll that has asked for the topic last; 0 if none has.
        std::uint64_t poll = 0;
        bool has_loaded = false;
        callback_list<std::monostate> waiting = {};
    };

    struct open_poll {
        std::uint64_t number;
        net::monotonic_time deadline;
        call_id call = {};
        std::optional<result<codec::keyspace_reply>> reply = {};
    };

    [[nodiscard]] bool should_leave(net::monotonic_time now, link_id link) const;
    void close() noexcept;
    void poll(net::monotonic_time now, link_id link);
    /// True if the next poll is to carry `unsent_barriers_`.
    [[nodiscard]] bool can_send_barriers() const noexcept;
    void pass_barriers();
    /// Returns false if the stream has ended.
    [[nodiscard]] bool receive(std::uint64_t number, result<codec::keyspace_reply> reply);
    void apply(std::uint64_t number, const codec::copy_entry& entry);
    /// Completes the topics for which polls up to this number have asked.
    void finish_loading(std::uint64_t number);
    /// Erases the objects of a topic that are no longer watched, or that have last arrived before this poll.
    void sweep(const copy_topic& topic, std::uint64_t number);
    void log_failure(const std::string& reason) const;

    const context context_;
    const service_state& shared_;
    const std::uint32_t shard_;
    /// These two have the same topics.
    std::map<copy_topic, topic_state> topics_;
    topic_set selected_;
    /// The shard's objects in the store, by type and key, each with the poll that has brought it last.
    std::map<std::pair<std::uint64_t, std::string>, std::uint64_t> arrivals_;
    /// Names the writes that the subscribers may have seen, so that the next replica does not take them back.
    causal_token seen_;
    /// The number of streams that have ended since a stream last loaded.
    std::size_t failures_ = 0;
    /// The time of the next attempt to open a stream, or of the next check of its replica.
    net::monotonic_time due_ = {};

    std::list<std::weak_ptr<watch_barrier>> unsent_barriers_;

    // --- The stream.

    std::optional<link_id> link_;
    /// The number of its first poll; 0 before that.
    std::uint64_t stream_ = 0;
    /// At most two: the second one interrupts the first, to change the topics.
    std::deque<open_poll> polls_;
    /// The topics whose addition or removal the replica has not been told.
    std::set<copy_topic> unsent_;
    /// The topics that were asked for and are not complete, in the order of their polls.
    std::deque<std::pair<std::uint64_t, copy_topic>> loading_;
    /// The barriers that the replica is working on, and the poll that has carried them.
    std::list<std::weak_ptr<watch_barrier>> sent_barriers_;
    std::uint64_t barrier_poll_ = 0;
    copy_reader reader_;
};

} // namespace phoenix::replication::detail
