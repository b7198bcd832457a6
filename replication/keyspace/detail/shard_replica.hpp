// One shard on one node: creates the node's copy, loads it, hands it over and drops it.
//
//   absent -> empty -> loading -> loaded            while this node is a replica
//   any stage -> absent                             once it is not, and the replicas have everything
//
// An empty copy has a channel to a single source, so the shard is sent only once. A loading copy catches up with all
// other copies. No step relies on the nodes having equal member lists. In particular, this node drops its copy only
// after the replicas have confirmed that they keep the shard. A confirmation counts only if it was made after this node
// gave up the shard. So two nodes never both drop a shard, each relying on the other's copy. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/cluster/identity_watch.hpp>
#include <phoenix/replication/keyspace/detail/group_channels.hpp>
#include <phoenix/replication/keyspace/detail/group_domain.hpp>
#include <phoenix/replication/keyspace/detail/service_state.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::placement::detail {

/// For each link, the announcements that have not been sent yet.
using announcements = std::map<link_id, std::vector<codec::placement_copy>>;

class shard_replica {
public:
    shard_replica(space_state& space, std::uint32_t number) noexcept : space_(space), number_(number) {}

    // --- Input. The shard needs a tick after each call.

    /// Chooses the replicas among space_state::candidates. If `was_alone`, the copy has loaded without knowing any
    /// other node.
    void reassign(net::monotonic_time now, bool was_alone);
    void link_up(link_id link);
    void link_down(net::monotonic_time now, link_id link) noexcept;
    void receive(net::monotonic_time now, link_id link, const codec::placement_copy& theirs);
    void receive(net::monotonic_time now, link_id link, const codec::placement_envelope& envelope);

    /// Must be called after each write to the copy.
    void restart_handover() noexcept { handover_.reset(); }

    /// Produces all output that is due, and returns the latest time for the next call. The copy is not dropped while
    /// it `is_in_use`.
    [[nodiscard]] net::monotonic_time tick(net::monotonic_time now, bool is_in_use, announcements& outgoing);

    // --- Status.

    /// Null if this node has no copy.
    [[nodiscard]] group_domain* domain() const noexcept { return domain_.get(); }

    [[nodiscard]] const shard_peers& peers() const noexcept { return peers_; }

    /// Ascending.
    [[nodiscard]] const std::vector<node_id>& replicas() const noexcept { return replicas_; }

    /// True if this node's copy counts towards a level.
    [[nodiscard]] bool counts_here() const noexcept {
        return is_replica_ && stage() == codec::copy_stage::loaded;
    }

    /// True if this node accepts requests. A former replica does so until a replica has loaded.
    [[nodiscard]] bool serves() const noexcept;

    /// True while another copy is further behind than delta_options::lag_max allows.
    [[nodiscard]] bool is_throttled() const noexcept {
        return domain_ != nullptr && domain_->delta().has_lagging_peer() && !space_.shared.is_retiring;
    }

    /// True if the copy is empty, and has no source yet.
    [[nodiscard]] bool needs_source() const noexcept {
        return stage() == codec::copy_stage::empty && !source_;
    }

    /// True while a peer with a channel lacks batches that this node had when it gave up the shard.
    [[nodiscard]] bool is_handing_over() const noexcept;

    /// True if this node is a replica, or has a copy that the replicas have not taken over.
    [[nodiscard]] bool is_needed() const noexcept {
        return is_replica_ || (stage() != codec::copy_stage::absent && !is_dispensable_);
    }

    [[nodiscard]] shard_status status() const;

private:
    struct handover {
        /// The batches that the replicas must have. For later batches of other nodes, this copy never counted towards a
        /// level.
        batch_vector owed;
        vector_probe probe = {};
    };

    /// Returns the stage that is announced. An incomplete copy is hidden, so that no node relies on it.
    [[nodiscard]] codec::copy_stage stage() const noexcept {
        return domain_ != nullptr && domain_->is_incomplete() ? codec::copy_stage::absent : stage_;
    }

    void create_copy(net::monotonic_time now);
    void renew_if_disputed(net::monotonic_time now);
    void drop_copy();
    void begin_loading(net::monotonic_time now, codec::copy_stage first);
    /// True once all members have announced the same view as this node, or the load timeout has passed.
    [[nodiscard]] bool has_waited(net::monotonic_time now) const noexcept;
    void advance_empty(net::monotonic_time now);
    [[nodiscard]] std::optional<link_id> choose_source() const;
    void release_source() noexcept;
    void advance_loading(net::monotonic_time now);
    [[nodiscard]] bool is_handed_over(net::monotonic_time now);
    [[nodiscard]] bool wants_channel(link_id link, const shard_peer& peer) const noexcept;
    void update_channels(net::monotonic_time now);
    [[nodiscard]] net::monotonic_time serve_domain(net::monotonic_time now);
    void announce(announcements& outgoing);
    void log(net::log_level level, std::string_view key, const std::string& text) const;
    void check() const noexcept;

    space_state& space_;
    const std::uint32_t number_;
    std::vector<node_id> replicas_;
    /// True if this node is among `replicas_`, has started, and is not retiring.
    bool is_replica_ = false;
    shard_peers peers_;
    /// Null if and only if `stage_` is `absent`.
    std::unique_ptr<group_domain> domain_;
    codec::copy_stage stage_ = codec::copy_stage::absent;
    /// The number of copies that this process has had.
    std::uint64_t copies_ = 0;
    identity_watch identity_{ack_options().repeat_interval};
    /// The peer that fills an empty copy.
    std::optional<link_id> source_;
    net::monotonic_time load_deadline_ = net::no_deadline;
    vector_probe load_probe_;
    /// Set only while this node is not a replica.
    std::optional<handover> handover_;
    /// True if the copy could have been dropped in the last tick.
    bool is_dispensable_ = false;
};

} // namespace phoenix::replication::placement::detail
