// A shard: one node's replica of a set of objects, with everything that keeps it equal to the other replicas.
//
//   shard replica({loop, types, members, clocks, calls, work, host, log}, self, options);
//   for (protocol* each : replica.protocols()) { ... }      // the host connects them to its links
//   co_await log->recover(has_peers, create_copy);
//   replica.start(children);
//   replica.before_tick();                                  // then the host ticks the protocols that the news concerns
//   due = replica.after_tick(found, has_sent);
//
// A shard owns the store, deltas, repair, garbage collection, expiry, persistence, notifications and consistency
// levels. It is given the members, the cluster's clock and a log. Beyond these, it knows its node only as a
// shard_host. shard_report.hpp describes its status. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/status.hpp>

#include "base/tick_agenda.hpp"
#include "shard/consistency/read_tracker.hpp"
#include "shard/consistency/token_tracker.hpp"
#include "shard/consistency/witness_wait.hpp"
#include "shard/consistency/write_tracker.hpp"
#include "shard/gc/garbage_collector.hpp"
#include "shard/notifier.hpp"
#include "shard/progress/life_cycle.hpp"
#include "shard/progress/shard_clock.hpp"
#include "shard/repair/anti_entropy.hpp"
#include "shard/write_custody.hpp"
#include "transport/rpc_service.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::detail {

/// The fields have the meanings of those in node_options.
struct shard_options {
    std::string cluster;
    /// The key with which all replicas hash their objects. It changes with the node's secret.
    std::shared_ptr<const digest256> repair_key;
    std::size_t memory_max;
    std::size_t objects_share;
    std::size_t client_bytes_max;
    std::size_t updates_kept;
    store_options store;
    delta_options delta;
    repair_options repair;
    gc_options gc;
    life_cycle_options life;
    /// The name of a placed shard in the log; empty for the ordinary objects.
    std::string name = {};
    shard_id id = {};
};

/// The owner of a shard's links and identity.
class shard_host {
public:
    virtual ~shard_host() = default;

    /// Returns the peers that the shard waits for when it loads or stops.
    [[nodiscard]] virtual named_peers expected_peers() const = 0;

    /// Names the expected peers that are not linked, with the reasons; empty if there are none.
    [[nodiscard]] virtual std::string missing_peers() const { return {}; }

    [[nodiscard]] virtual founding_stage founding() const { return founding_stage::founded; }

    /// Says what the founding waits for, and what an operator can do; empty if it waits only for its delay.
    [[nodiscard]] virtual std::string describe_founding() const { return {}; }

    /// Returns the reason why the shard must not finish loading without a peer that has loaded; empty if it may.
    [[nodiscard]] virtual std::string loading_obstacle() const { return {}; }

    /// While this is false, the shard keeps loading. It then asks its peers anew which batches they have.
    [[nodiscard]] virtual bool may_finish_loading() { return true; }

    /// Called whenever the shard has caught up with its peers, and is about to open. While this is false, it keeps
    /// loading. The host must cause a tick when that changes.
    [[nodiscard]] virtual bool may_open() { return true; }

    /// Called when the shard has opened.
    virtual void loaded() {}

    /// True if some outgoing frames have not been handed to the kernel yet.
    [[nodiscard]] virtual bool has_unsent_frames() const noexcept = 0;
};

class shard final : private change_observer, private life_host {
public:
    /// Everything here must outlive the shard.
    struct context {
        net::loop& loop;
        const type_registry& types;
        member_exchange& members;
        clock_exchange& clocks;
        /// Has the same links as the shard's protocols.
        rpc_service& calls;
        tick_agenda& work;
        shard_host& host;
        /// Null if the node has no directory.
        shard_log* log;
    };

    shard(const context& given, const crdt::replica_id& self, const shard_options& options);
    ~shard() override;

    // --- Running.

    /// Returns the shard's protocols, in the order in which they must be called.
    [[nodiscard]] std::vector<protocol*> protocols();

    /// Spawns the shard's tasks.
    void start(net::scope& children);
    void before_tick();
    /// Calls the subscribers, and wakes the tasks that wait for the tick. `has_sent` is true if the tick has produced frames
    /// that the subscribers must not delay. Returns the latest time for a tick with news::progress.
    [[nodiscard]] net::monotonic_time after_tick(news found, bool has_sent);

    /// Returns the news that a received frame brings.
    [[nodiscard]] static news news_of(codec::frame_kind received) noexcept {
        return received == codec::frame_kind::batch ? news::batches
               : received == codec::frame_kind::ack ? news::progress
                                                    : news::all;
    }

    /// Must be called after each frame that a protocol has accepted.
    void frame_received(link_id link, const crdt::replica_id& peer, codec::frame_kind kind);

    /// For an observer that has woken a task, which must see the objects before the next frame changes them.
    void request_yield() noexcept { is_yield_requested_ = true; }

    [[nodiscard]] bool take_yield_request() noexcept { return std::exchange(is_yield_requested_, false); }

    /// See batch_builder::set_pacer().
    void set_pacer(batch_pacer& shared) noexcept { delta_.set_pacer(shared); }

    /// Must be called when the member list has changed.
    void members_changed();

    /// Adopts a new memory limit, and the limits that follow from it. Only for the shard of the ordinary objects.
    void set_memory_shares(const shard_options& options);

    /// See ack_exchange::request_times().
    void request_times(net::monotonic_time now) { delta_.acks().request_times(now); }

    /// See expiry_sweeper::due_time().
    [[nodiscard]] std::uint64_t expiry_time() const { return gc_.expiry().due_time(); }

    /// Makes expiry_time() advance soon. Returns the time for the next call, or net::no_deadline if that has failed.
    [[nodiscard]] net::monotonic_time hurry_times();

    /// Keeps all garbage until this time, which replaces the earlier one of the same node.
    void pause_collection(node_id caller, net::monotonic_time until);

    // --- Loading and stopping.

    [[nodiscard]] life_cycle& life() noexcept { return life_; }

    [[nodiscard]] codec::node_phase phase() const noexcept { return life_.phase(); }

    [[nodiscard]] bool is_loading() const noexcept { return phase() == codec::node_phase::loading; }

    [[nodiscard]] bool is_stopping() const noexcept { return phase() == codec::node_phase::stopping; }

    /// True while the objects may show a part of a node::batch() (block_record.hpp), unless the shard is stopping. It
    /// works as ever then, and only its users are told to wait.
    [[nodiscard]] bool is_torn() const noexcept { return delta_.blocks().is_torn() && !is_stopping(); }

    /// False while the objects may be incomplete or outdated. The ordinary shard then serves no clients. For a placed
    /// shard, shard_replica::serves() decides that.
    [[nodiscard]] bool is_current() const noexcept {
        return progress().has_opened() && !is_loading() && !is_fenced_;
    }

    /// See node_admin::loading_obstacle().
    [[nodiscard]] std::string loading_obstacle() const;

    /// See node_status::lenient_starts.
    [[nodiscard]] std::uint64_t lenient_starts() const noexcept { return lenient_starts_; }

    /// See node::caught_up().
    [[nodiscard]] net::task<> caught_up();
    /// Waits until is_torn() is false. Throws errc::stopping if the shard stops first.
    [[nodiscard]] net::task<> until_whole();

    /// Returns a number of object_store::changes(). A copy that has all changes up to it shows each node::batch() so
    /// far whole. It is 0 if there has been none, and the highest number while the objects are torn.
    [[nodiscard]] std::uint64_t last_block_change();
    /// Returns to the phase `loading`, and stays there until life_cycle::begin() is called.
    void suspend();
    /// Refuses further writes, and begins to hand the data over to a peer.
    void begin_stop();
    /// Waits until that handover has ended.
    [[nodiscard]] net::task<> until_handed_over();

    /// See write_custody::set_cache().
    void set_cache(bool is_cache) noexcept {
        custody_.set_cache(is_cache);
        members_.list().closings().set_cache(is_cache);
    }

    /// Refuses further writes, and wakes all tasks that wait for the shard.
    void close() noexcept;

    // --- Identity and admission of writes.

    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    /// Returns the highest incarnation of a node that appears in an ack or a batch; 0 if there is none.
    [[nodiscard]] std::uint64_t highest_incarnation(node_id node) const;
    /// Continues in a later incarnation. `close_links` must close all links.
    void begin_incarnation(std::uint64_t incarnation, const std::function<void()>& close_links);
    /// Gives the changes of some origins other names, in the objects and on the disk. Must directly follow
    /// begin_incarnation(). Preconditions: no snapshot and no transfer is under way.
    void rename_origins(const crdt::detail::replica_renaming& renaming);
    /// Writes the types and limits of this replica into the member list.
    void publish_capabilities();
    /// A fenced shard accepts no writes, since a later process runs with the same node id.
    void set_fenced(bool is_fenced) noexcept;

    [[nodiscard]] bool is_fenced() const noexcept { return is_fenced_; }

    /// See member_host for these two.
    [[nodiscard]] std::optional<batch_vector> refuse_writes();
    void accept_writes() noexcept;

    /// The progress of depart().
    struct departure_state {
        std::optional<batch_vector> owed;
        std::uint64_t barrier = 0;
        read_tracker::poll poll;
    };

    /// Refuses writes, and returns the members that have taken this replica's data over. Such a member has answered a
    /// later probe, and has the data and the member list, on its disk if it has one. Call it again after each tick.
    [[nodiscard]] acknowledgements depart(departure_state& state);

    // --- These implement the functions of `node` that have the same names.

    [[nodiscard]] write_mark mark();
    /// Sends all local changes without further delay, and returns the number of this incarnation's last batch.
    std::uint64_t close_batch();
    [[nodiscard]] causal_token token();

    [[nodiscard]] bool is_disk_behind() const noexcept { return disk_ && disk_->is_behind(); }

    [[nodiscard]] bool is_throttled() const noexcept {
        return delta_.has_lagging_peer() && !objects_.is_frozen();
    }

    [[nodiscard]] net::task<> throttle();
    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer);

    /// See client_host::watch_level().
    [[nodiscard]] std::function<std::optional<acknowledgements>()> watch_level(const object_type& type,
                                                                               consistency_level wanted);
    /// Asks the peers that have not reported all batches of this node (ack_exchange::await).
    void await_reports();

    // --- The parts.

    [[nodiscard]] const shard_id& id() const noexcept { return id_; }

    [[nodiscard]] object_store& objects() noexcept { return objects_; }

    [[nodiscard]] const object_store& objects() const noexcept { return objects_; }

    [[nodiscard]] const replicator& delta() const noexcept { return delta_; }

    /// See batch_builder::announce_restored().
    void announce_restored(const crdt::dot_vector& dots) { delta_.announce_restored(loop_.now(), dots); }

    [[nodiscard]] const ack_exchange& progress() const noexcept { return delta_.acks(); }

    [[nodiscard]] const shard_membership& others() const noexcept { return delta_.others(); }

    [[nodiscard]] ack_guard& guard() noexcept { return delta_.acks().guard(); }

    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept { return delta_.buffers(); }

    [[nodiscard]] anti_entropy& repairs() noexcept { return repair_; }

    [[nodiscard]] const anti_entropy& repairs() const noexcept { return repair_; }

    [[nodiscard]] barriers& rounds() noexcept { return barriers_; }

    [[nodiscard]] const garbage_collector& collector() const noexcept { return gc_; }

    [[nodiscard]] closings& closer() noexcept { return gc_.closer(); }

    [[nodiscard]] memory_census& census() noexcept { return gc_.census(); }

    [[nodiscard]] bool has_disk() const noexcept { return disk_.has_value(); }

    /// Null unless has_disk().
    [[nodiscard]] persistence* disk() noexcept { return disk_ ? &*disk_ : nullptr; }

    [[nodiscard]] const durable_vectors& durable() const noexcept { return durable_; }

    [[nodiscard]] const write_custody& custody() const noexcept { return custody_; }

    [[nodiscard]] notifier& subscribers() noexcept { return subscribers_; }

    [[nodiscard]] write_tracker& writes() noexcept { return writes_; }

    [[nodiscard]] const write_tracker& writes() const noexcept { return writes_; }

    [[nodiscard]] read_tracker& reads() noexcept { return reads_; }

    /// Notified at the end of each tick.
    [[nodiscard]] change_signal& ticked() noexcept { return ticked_; }

    [[nodiscard]] token_tracker& tokens() noexcept { return tokens_; }

    [[nodiscard]] update_log& updates() noexcept { return updates_; }

private:
    /// Closes each batch that reaches delta_options::batch_objects_max. A task can do so only while the writer is
    /// suspended, so it never splits an update, or an atomic batch.
    [[nodiscard]] net::task<> close_full_batches();

    [[nodiscard]] bool is_batch_full() const noexcept {
        return objects_.pending() >= delta_.options().batch_objects_max;
    }

    /// A node has many placed shards, which load and stop routinely. So for these, the level `info` becomes `debug`.
    void log(net::log_level level, std::string_view key, const std::string& text,
             std::initializer_list<net::log_field> fields) const;

    [[nodiscard]] bool is_collection_paused() const noexcept;

    /// Closings rely on a guest having loaded before it writes (shard/gc/closings.hpp).
    [[nodiscard]] bool may_write() const noexcept {
        return !is_fenced_ && !refuses_writes_ && !is_stopping() &&
               (!codec::is_guest(self().node) || progress().has_opened());
    }

    /// Asserts the invariants that hold after each tick.
    void check() const noexcept;
    void freeze() noexcept;
    /// Schedules the tick in which the other protocols see the latest changes and batches.
    void announce_changes();
    /// Returns the reason why only a peer that has loaded can end loading; empty if there is none.
    [[nodiscard]] std::string conflict() const;

    /// True while the ordinary objects are loading after damage. The host of a placed shard has evidence of its own.
    [[nodiscard]] bool awaits_repair() const noexcept {
        return disk_ && disk_->is_damaged() && is_loading() && !id_.is_placed();
    }

    /// Names the nodes or addresses for which the shard waits.
    [[nodiscard]] std::string describe_awaited(const opening_obstacle& obstacle) const;
    /// Counts a frame as progress of loading if it has continued a transfer or a large batch.
    void record_loading_progress(link_id from, node_id peer, codec::frame_kind kind);
    void log_skipped_types(const crdt::replica_id& sender);

    // --- life_host

    [[nodiscard]] named_peers expected_peers() const override { return host_.expected_peers(); }

    [[nodiscard]] bool may_finish_loading() override { return host_.may_finish_loading(); }

    [[nodiscard]] bool is_ready_to_open() override { return host_.may_open(); }

    [[nodiscard]] bool is_refused() const override { return !conflict().empty(); }

    [[nodiscard]] founding_stage founding() const override { return host_.founding(); }

    [[nodiscard]] std::optional<damaged_start> ask_witnesses() override {
        return awaits_repair() ? std::optional(witnesses_.ask()) : std::nullopt;
    }

    void request_tick() override { work_.set(); }

    void loading_blocked() override;
    void loaded(const loading_gaps& gaps) override;
    void handed_over() override;

    void report_failure(const std::exception_ptr& failure) override { gc_.report_failure(failure); }

    // --- change_observer

    void changed_locally(const stored_object& object) noexcept override;

    void changed_remotely(const stored_object& /*object*/) noexcept override { work_.set(news::batches); }

    net::loop& loop_;
    member_exchange& members_;
    clock_exchange& clocks_;
    tick_agenda& work_;
    shard_host& host_;
    const shard_id id_;
    const std::string name_;
    /// See pause_collection().
    std::map<node_id, net::monotonic_time> collection_pauses_;
    object_store objects_;
    replicator delta_;
    shard_clock time_{objects_, delta_.acks(), clocks_};
    anti_entropy repair_;
    durable_vectors durable_;
    quorum quorum_{delta_.others()};
    write_tracker writes_{loop_, delta_, durable_, quorum_, work_};
    token_tracker tokens_;
    life_cycle life_;
    /// Empty without context::log.
    std::optional<persistence> disk_;
    change_signal ticked_;
    barriers barriers_{self(), delta_.acks(), delta_.options().frames, delta_.options().acks, ticked_};
    garbage_collector gc_;
    notifier subscribers_;
    read_tracker reads_{loop_, delta_, quorum_, work_};
    witness_wait witnesses_{delta_, reads_};
    write_custody custody_{delta_, durable_};
    update_log updates_;
    net::event batch_filled_;
    net::event unthrottled_;
    /// Set when the shard has finished loading, or when it begins to stop while still loading.
    net::event has_loaded_;
    net::event is_over_;
    /// The size of object_store::skipped_types() at the last call of publish_capabilities().
    std::size_t skipped_types_ = 0;
    std::uint64_t lenient_starts_ = 0;
    /// The revisions of the objects and of the vector at the last tick.
    std::pair<std::uint64_t, std::uint64_t> ticked_revisions_;
    /// The time at which their changes become news::progress.
    net::monotonic_time progress_due_ = net::no_deadline;
    /// True while the open batch waits for more changes, and its timer will soon cause a tick. These changes need no
    /// tick of their own.
    bool is_collecting_ = false;
    bool is_yield_requested_ = false;
    /// Two independent reasons to refuse writes. Each can end while the other lasts: see set_fenced() and
    /// refuse_writes().
    bool is_fenced_ = false;
    bool refuses_writes_ = false;
    /// The last result of last_block_change(), and block_record::last() at that time.
    std::uint64_t last_block_change_ = 0;
    batch_vector blocks_seen_;
};

} // namespace phoenix::replication::detail
