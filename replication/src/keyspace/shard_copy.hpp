// One node's copy of a placed shard: a `shard`, the list of the nodes that may have a copy, and the channels to them.
//
// The copies of a shard form a small cluster, whose links are channels. Each side announces an offer, a number that it
// never reuses, for as long as it wants a channel. A channel is open while both offers stay the same. Each frame comes
// with both offers, so frames of an earlier channel are recognized and skipped. The shard therefore sees each channel
// as a new link that loses and reorders nothing. Use a copy only on the loop's thread.
#pragma once

#include "base/tick_agenda.hpp"
#include "keyspace/service_state.hpp"
#include "keyspace/watch_server.hpp"
#include "shard/placed_shards.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::detail {

/// Adds the counters of one copy to those of its keyspace.
void add_counters(const gc_status& gc, const convergence_status& convergence,
                  keyspace_counters& sum) noexcept;

class shard_copy {
public:
    struct channel {
        /// The id under which the shard knows the channel.
        link_id id;
        /// The address of outgoing frames.
        codec::channel_address address;
        crdt::replica_id peer;
    };

    /// `keyspace` and `host` must outlive the copy.
    shard_copy(keyspace_state& space, std::unique_ptr<placed_shard> placed, shard_host& host);

    /// Runs the shard's tasks until drop() is called, and then frees the objects in steps.
    [[nodiscard]] static net::task<> run(std::shared_ptr<shard_copy> self);
    /// Ends the copy. Precondition: it has no channels.
    void drop() noexcept;

    // --- Channels. Each is named by the link that carries it.

    /// Throws if the peer is not acceptable.
    void open_channel(net::monotonic_time now, link_id link, const codec::channel_address& address,
                      std::uint64_t incarnation);
    /// Does nothing if the link has no channel.
    void close_channel(net::monotonic_time now, link_id link) noexcept;
    /// Handles frames from an envelope, unless their channel has closed. Throws if the peer has violated the protocol.
    void receive(net::monotonic_time now, link_id link, const codec::channel_frames& part);

    [[nodiscard]] const std::map<link_id, channel>& channels() const noexcept { return channels_; }

    /// Returns the news since the last call, including that of expired timers.
    [[nodiscard]] news take_news(net::monotonic_time now) noexcept {
        return work_.take() | (progress_due_ <= now ? news::progress : news::batches);
    }

    /// Ticks the protocols that the news concerns, and appends their output to service_state::out. Returns the latest time
    /// for the next call.
    [[nodiscard]] net::monotonic_time tick(net::monotonic_time now, news found);

    // --- Admin clients (inspection.hpp).

    /// Takes a request, which a later tick answers.
    void inspect(net::monotonic_time now, call_id call, const codec::frame& request);
    /// Rejects the link's unanswered request, if there is one.
    void end_inspection(link_id link, const std::string& reason = {}) noexcept;

    // --- The data, and the nodes for which its collection waits.

    [[nodiscard]] replication::detail::shard& data() noexcept { return data_; }

    [[nodiscard]] watch_server& watches() noexcept { return watches_; }

    /// Creates the companion on first use. Returns null if the keyspace has no companions.
    [[nodiscard]] shard_companion* companion();

    [[nodiscard]] const member_list& members() const noexcept { return list_; }

    void add_member(node_id node);
    /// Does nothing while there is a channel to that node.
    void remove_member(node_id node);

    /// Joins an entry into the record of counted copies (quorum_rules.hpp). Precondition: the node has a row.
    void set_standing(node_id node, const codec::member_standing& entry);

    /// True if this copy has skipped data of an unknown type. Data that no member can read does not count: it came from
    /// a faulty node, or from one that was removed.
    [[nodiscard]] bool is_incomplete() const noexcept;

    /// True if a peer had everything when its channel closed, and nothing has changed since.
    [[nodiscard]] bool was_delivered() const noexcept {
        return delivered_changes_ == data_.objects().changes();
    }

private:
    struct inspector {
        /// The id under which the shard knows the admin client.
        link_id id;
        std::optional<call_id> unanswered = {};
    };

    [[nodiscard]] static net::task<> serve(net::scope& children, shard_copy* self);
    /// Lets the companion remove expired data. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time sweep(net::monotonic_time now);
    /// Ticks some protocols, and passes their output on to the channels.
    void tick_protocols(net::monotonic_time now, std::span<protocol* const> ticked);
    /// Moves the output of one protocol to `produced`, behind the rows of members that must precede it.
    void collect(protocol_output& own, protocol_output& produced);
    void answer_inspectors(const protocol_output& produced);

    keyspace_state& space_;
    const std::uint32_t number_;
    const std::unique_ptr<placed_shard> placed_;
    tick_agenda& work_ = placed_->work;
    member_list& list_ = placed_->list;
    member_exchange& exchange_ = placed_->exchange;
    replication::detail::shard& data_ = placed_->data;
    watch_server watches_{space_.shared, data_, space_.options.shards};
    std::unique_ptr<shard_companion> companion_;
    /// No sweep begins before this time.
    cleanup_time next_sweep_;
    /// The latest time for a tick with news::progress.
    net::monotonic_time progress_due_{};
    /// Begins with `exchange_`.
    std::vector<protocol*> protocols_;
    /// The replicator, which is among them.
    protocol* replicator_ = nullptr;
    std::map<link_id, channel> channels_;
    std::map<link_id, inspector> inspectors_;
    std::uint64_t channels_opened_ = 0;
    std::uint64_t delivered_changes_ = 0;
    bool is_dropped_ = false;
};

} // namespace phoenix::replication::detail
