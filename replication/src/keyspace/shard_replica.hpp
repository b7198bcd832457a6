// One shard on one node: creates the node's copy, hosts it, and drops it.
//
// The stages of the copy are at `life_` below. shard_replica.cpp begins with the rules for when a copy may serve.
//
// No step relies on the nodes having equal member lists. In particular, this node drops its copy only after the
// replicas have retired it, and have confirmed that they keep the shard. A confirmation counts only if it was made
// after this node gave up the shard. So two nodes never both drop a shard, each relying on the other's copy.
//
// Closings and expiry wait for the copy's members: the replicas, every node that any copy has had a channel to, and the
// holders that were absent when a copy opened. A member is removed once it confirms that it has no copy, or when it is
// removed from the cluster.
// tests/models/holders.py and watermarks.py model the moves. Use the class only on the loop's thread.
#pragma once

#include "cluster/identity_watch.hpp"
#include "keyspace/service_state.hpp"
#include "keyspace/shard_copy.hpp"
#include "keyspace/shard_keeper.hpp"
#include "keyspace/shard_peer.hpp"
#include "keyspace/shard_quorum.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

/// For each link, the announcements that have not been sent yet.
using announcements = std::map<link_id, std::vector<codec::announced_copy>>;

class shard_replica final : private shard_host {
public:
    /// The peer that fills an empty copy, and the batches that it first reported.
    struct source {
        link_id link;
        std::optional<batch_vector> has = {};
        std::uint64_t bytes = 0;
    };

    shard_replica(keyspace_state& space, std::uint32_t number) noexcept : space_(space), number_(number) {}

    // --- Input. The shard needs a tick after each call.

    /// Chooses the replicas among keyspace_state::candidates.
    void reassign(net::monotonic_time now);

    /// Must be called when keyspace_state::awaited or the links have changed.
    void review() noexcept { needs_review_ = true; }

    void link_up(link_id link);
    void link_down(net::monotonic_time now, link_id link) noexcept;
    void receive(net::monotonic_time now, link_id link, const codec::announced_copy& theirs);
    void receive(net::monotonic_time now, link_id link, const codec::channel_frames& part);

    /// Takes a copy from the node's disk. Call it before the first tick.
    void restore(net::monotonic_time now, std::unique_ptr<placed_shard> placed);

    /// Destroys the copy, since its node is about to be destroyed.
    void detach() noexcept {
        keeper_.end_copy();
        quorum_.reset();
        copy_.reset();
    }

    /// Produces all output that is due, and returns the latest time for the next call. The copy is not dropped while
    /// it `is_in_use`.
    [[nodiscard]] net::monotonic_time tick(net::monotonic_time now, news found, bool is_in_use,
                                           announcements& outgoing);

    // --- Status. replica_report.hpp turns it into the figures for operators.

    /// Returns the stage for local decisions, in which an incomplete copy counts as absent. describe() adds the stages
    /// `incomplete` and `stopping` for the announcement.
    [[nodiscard]] codec::copy_stage stage() const noexcept;

    [[nodiscard]] shard_role role() const noexcept;

    [[nodiscard]] bool is_replica() const noexcept { return is_replica_; }

    /// Null unless a source is filling the copy.
    [[nodiscard]] const source* find_source() const noexcept;

    /// True if the latest copy of another member was equal to this node's copy at their last comparison.
    [[nodiscard]] bool is_equal_to(node_id node) const noexcept;

    /// Null if this node has no copy. Valid until the next tick.
    [[nodiscard]] shard_copy* copy() const noexcept { return copy_.get(); }

    /// Null if this node has no copy.
    [[nodiscard]] const shard_quorum* quorum() const noexcept { return quorum_ ? &*quorum_ : nullptr; }

    [[nodiscard]] const shard_peers& peers() const noexcept { return peers_; }

    /// A subset of peers() that includes all which serve requests. It does not grow with the cluster.
    [[nodiscard]] const std::set<link_id>& servers() const noexcept { return servers_; }

    /// Ascending.
    [[nodiscard]] const std::vector<node_id>& replicas() const noexcept { return replicas_; }

    /// Returns the nodes that may store data of the shard, ascending.
    [[nodiscard]] std::vector<node_id> holders() const;
    /// Returns the other holders that have announced nothing, ascending.
    [[nodiscard]] std::vector<node_id> absent_holders() const;

    /// See shard_status::lost_with.
    [[nodiscard]] node_id lost_with() const;

    /// True if this node is a replica, and has loaded.
    [[nodiscard]] bool counts_here() const noexcept {
        return is_replica_ && stage() == codec::copy_stage::loaded;
    }

    /// True if this node accepts requests.
    [[nodiscard]] bool serves() const noexcept;

    /// True if this node's own requests may go to the peer on `link`, without missing writes on this node's disk.
    [[nodiscard]] bool may_forward(link_id link) const;

    /// True if all members agree on the replicas, and each of these has an open copy.
    [[nodiscard]] bool has_opened_everywhere() const noexcept;

    /// Returns a token for everything that a copy of this process has had while it served in that incarnation.
    [[nodiscard]] causal_token token_since(std::uint64_t incarnation) const;

    /// See codec::announced_copy::has_disk_trouble.
    [[nodiscard]] bool has_disk_trouble() const noexcept;

    /// True if this node leaves writes to the other replicas, because its disk has trouble, and one of theirs has none.
    [[nodiscard]] bool passes_writes_on() const noexcept;

    /// True while another copy is further behind than delta_options::lag_max allows.
    [[nodiscard]] bool is_throttled() const noexcept {
        return copy_ != nullptr && copy_->data().is_throttled();
    }

    /// True if the copy is empty, and has no source yet.
    [[nodiscard]] bool needs_source() const noexcept {
        return stage() == codec::copy_stage::empty && find_source() == nullptr;
    }

    /// True if this node is a replica, or has or has lost a copy that the replicas have not taken over.
    [[nodiscard]] bool is_needed() const noexcept {
        return is_replica_ || is<erasing>() || stage() != codec::copy_stage::absent ||
               (!space_.options.is_cache && space_.record.is_keeper(number_, space_.shared.self.node));
    }

    /// Like shard_quorum::count_write(), but also waits for the record of a copy that has opened alone. Precondition:
    /// this node has a copy.
    [[nodiscard]] shard_quorum::tally count_write(std::span<const node_id> acknowledged,
                                                  std::size_t copies) const;

    /// Does the part of node_admin::request_full_sync() that concerns this shard.
    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer) const;

private:
    struct no_copy {};

    /// The copy is empty. It has a channel to a single source, so that the shard is sent only once.
    struct filling {
        std::optional<source> from = {};
    };

    //   none  -> alone, usual   the copy opens; or `usual` at once, if it was open before a restart
    //   alone -> usual          a second copy is counted
    //   any   -> none           close()
    enum class opening : std::uint8_t { none, alone, usual };

    /// The copy has channels to all other copies. It is loading or open, as its shard says.
    struct filled {
        /// How the copy has opened: `alone` if this node knew no other.
        opening opened = opening::none;
        /// Set while the copy refuses writes, because this node is about to drop it.
        std::optional<replication::detail::shard::departure_state> departure = {};
    };

    /// The copy is gone from memory. A crash would still bring it back from the disk.
    struct erasing {};

    template <class Stage>
    [[nodiscard]] bool is() const noexcept {
        return std::holds_alternative<Stage>(life_);
    }

    [[nodiscard]] bool is_departing() const noexcept;
    /// Precondition: this node has a copy.
    [[nodiscard]] bool is_responsible() const noexcept;

    [[nodiscard]] codec::announced_copy describe() const noexcept;
    [[nodiscard]] bool has_loaded_peer() const noexcept;

    // --- shard_host

    [[nodiscard]] named_peers expected_peers() const override;
    [[nodiscard]] bool may_finish_loading() override;
    void loaded() override;

    [[nodiscard]] bool has_unsent_frames() const noexcept override {
        return space_.shared.node.has_unsent_frames();
    }

    /// Closes all channels, and continues in an incarnation above `highest`.
    void overtake(std::uint64_t highest);

    // --- The life of the copy.

    void create_copy(net::monotonic_time now);
    void host(net::monotonic_time now, std::unique_ptr<placed_shard> placed);
    /// Takes the steps that depend on the peers. A replica that has loaded needs none while its peers are unchanged.
    void advance(net::monotonic_time now, bool is_in_use);
    void watch_identity(net::monotonic_time now);
    /// Precondition: there is a copy.
    [[nodiscard]] bool is_review_due() const;
    /// True if the copy is counted, and has been open before. It then has all writes that it has confirmed.
    [[nodiscard]] bool is_intact() const;
    /// True if any node that wanted to begin the shard anew would find a keeper. Precondition: the copy is open.
    [[nodiscard]] bool is_remembered();
    [[nodiscard]] bool has_restored_batches(link_id link) const;
    /// Clears `restored_` if it is no longer needed. Precondition: the copy is open.
    void forget_restored_batches();
    /// Makes the copy load again, and open only on evidence.
    void close();
    /// Advances the replica, and ticks all protocols of its copy.
    [[nodiscard]] net::monotonic_time tick_all(net::monotonic_time now, bool is_in_use,
                                               announcements& outgoing);
    void warn_of_absent_holders();
    void update_keeper();
    void advance_filling(net::monotonic_time now);
    [[nodiscard]] std::optional<link_id> choose_source() const;
    void release_source() noexcept;
    void count_moved(net::monotonic_time now, std::size_t bytes);
    [[nodiscard]] bool must_keep_copy() const noexcept;
    [[nodiscard]] bool is_handed_over();
    void drop_copy(net::monotonic_time now);

    // --- The copy's members and channels.

    void update_members(net::monotonic_time now);
    /// True if a member has no copy, or none that may return. May ask the member.
    [[nodiscard]] bool has_departed(const codec::member& row);
    void update_channels(net::monotonic_time now);
    /// Opens or closes the channel on `link`, according to both offers.
    void update_channel(net::monotonic_time now, link_id link);
    void close_channels(net::monotonic_time now) noexcept;
    void announce(announcements& outgoing);
    void log(net::log_level level, std::string_view key, std::string text) const;
    void check() const noexcept;

    keyspace_state& space_;
    const std::uint32_t number_;
    std::vector<node_id> replicas_;
    /// True if this node is among `replicas_`, has started, and is not retiring.
    bool is_replica_ = false;
    shard_peers peers_;
    std::set<link_id> servers_;
    shard_keeper keeper_{space_, number_, peers_};
    /// The result of describe() at the last announce().
    codec::announced_copy announced_;
    bool needs_review_ = true;
    /// True if the last step has changed which copies count. The waiting requests were counted before it, and a copy
    /// without peers would get no further tick.
    bool has_new_standing_ = false;

    //   no_copy -> filling    this node has become a replica
    //   no_copy -> filled     a restart has found a copy on the disk
    //   filling -> filled     the copy has all batches of its source; or no holder has data
    //   filling -> erasing    this node is no longer a replica
    //   filled  -> erasing    the same, and the replicas have everything
    //   erasing -> no_copy    the drop is durable; at once without a disk
    //
    // Peers see a `filling` copy as codec::copy_stage::empty, and a `filled` one as `loading` or `loaded` (open). A filled
    // copy need not have objects. Its `standing` in the quorums, and its wholeness (shard_keeper.hpp), have stages of
    // their own.
    std::variant<no_copy, filling, filled, erasing> life_;
    /// Exists in the stages `filling` and `filled`, until detach(). Shared with its task, once `is_running_`.
    std::shared_ptr<shard_copy> copy_;
    /// Exists as long as `copy_`.
    std::optional<shard_quorum> quorum_;
    /// The batches that the copy has brought from the disk, until it is open and all replicas have them.
    std::optional<batch_vector> restored_;
    bool is_running_ = false;
    /// True once the log has said that the copy waits for absent holders.
    bool has_warned_ = false;
    /// True once the log has said that the last copy is lost.
    bool has_reported_loss_ = false;
    /// The latest incarnation of any copy of this process.
    std::uint64_t incarnation_ = 0;
    /// The last token of each copy that this process has filled and dropped, by its last incarnation. Merged, they would
    /// soon name retired incarnations in a way that no replica accepts.
    std::map<std::uint64_t, causal_token> dropped_;
    identity_watch identity_{ack_options().repeat_interval};
    net::monotonic_time load_deadline_ = net::no_deadline;

    /// The number of changes of the copy's members at the last update_members().
    std::uint64_t members_seen_ = 0;
    /// Nodes with different member lists can undo each other's removals, so the next one waits until this time.
    net::monotonic_time next_removal_{};
    bool is_removal_due_ = false;
    /// The time of the replica's own timer, apart from that of its copy.
    net::monotonic_time due_{};
};

} // namespace phoenix::replication::detail
