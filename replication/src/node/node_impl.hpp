// The implementation of replication::node: owns the parts of a node, passes events between them, and ticks them.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/pacing.hpp"
#include "base/tick_agenda.hpp"
#include "cluster/failure_detector.hpp"
#include "cluster/member_host.hpp"
#include "keyspace/shard_settings.hpp"
#include "node/backup/restoration.hpp"
#include "node/ban_keeper.hpp"
#include "node/cluster_identity.hpp"
#include "node/copy_review.hpp"
#include "node/departure_check.hpp"
#include "node/directory_stamp.hpp"
#include "node/early_writes.hpp"
#include "node/guest_registry.hpp"
#include "node/guest_stay.hpp"
#include "node/incarnation_keeper.hpp"
#include "node/link_admission.hpp"
#include "node/memory_shares.hpp"
#include "node/optional_parts.hpp"
#include "node/peer_directory.hpp"
#include "node/rights_exchange.hpp"
#include "node/status_rows.hpp"
#include "node/upgrade_coordinator.hpp"
#include "services/client/client_host.hpp"
#include "shard/shard.hpp"
#include "telemetry/frame_recorder.hpp"
#include "transport/mesh.hpp"
#include "transport/protocol_host.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

[[nodiscard]] handshake_options handshake_of(const node_options& options, const type_registry& types,
                                             const crdt::replica_id& self);

class node_impl final : private mesh_handler, private shard_host, private member_host, private client_host {
public:
    node_impl(net::loop& owner, type_registry types, const node_options& options);

    node_impl(const node_impl&) = delete;
    node_impl& operator=(const node_impl&) = delete;
    ~node_impl() override;

    [[nodiscard]] net::task<> run();

    /// Wakes the tasks that wait for this node. Must be called after run(), however it has ended.
    void close() noexcept;

    void add(service& added);

    /// Registers the types of a service's own objects. Throws errc::invalid_options if the node runs.
    void add_types(const node_options& options, const std::function<void(type_registry&)>& add_to);

    /// Sets a task that runs from the moment when the services are cancelled until the links close.
    void run_while_stopping(std::function<net::task<>()> start) { while_stopping_ = std::move(start); }

    /// Sets a function that is called once the directory is read, before any task that waits for that resumes.
    void on_directory_read(std::function<void()> callback) { directory_read_ = std::move(callback); }

    [[nodiscard]] net::loop& loop() noexcept { return loop_; }

    [[nodiscard]] cluster_identity& identity() noexcept { return identity_; }

    [[nodiscard]] bool is_banned() const noexcept {
        return bans_.stays_out() && !is_outdated() && !bans_.has_left();
    }

    [[nodiscard]] bool stays_out() const noexcept { return bans_.stays_out(); }

    /// True if this node has missed a closing. It then stays out like a banned one.
    [[nodiscard]] bool is_outdated() const noexcept { return list_.is_outdated(); }

    [[nodiscard]] net::task<result<>> until_durable();

    /// Null without node_options::directory.
    [[nodiscard]] const shard_log* disk() const noexcept { return log_.get(); }

    /// True for a cluster of one node without a disk, whose data is meant to end with its process.
    [[nodiscard]] bool is_transient() const {
        return !log_ && others().other_nodes().empty() && !peers_.expects_peers();
    }

    /// See stop_result() in health.hpp.
    [[nodiscard]] bool has_lost_writes() const noexcept {
        return has_lost_writes_ || stay_.has_lost_writes();
    }

    /// Applies a new memory limit. `options` must be a result of with_memory_shares().
    void set_memory_shares(const node_options& options);

    [[nodiscard]] shard& data() noexcept { return shard_; }

    /// Like those of shard, but a node is also loading until its restore is complete.
    [[nodiscard]] bool is_loading() const noexcept { return shard_.is_loading() || restore_.is_pending(); }

    /// True once node::run(service) has begun to stop. The node still works then, but should get no new requests.
    [[nodiscard]] bool is_draining() const noexcept { return is_draining_; }

    void begin_draining() noexcept { is_draining_ = true; }

    [[nodiscard]] net::task<> caught_up();
    /// Like caught_up(), but also waits while the objects are torn (shard::is_torn).
    [[nodiscard]] net::task<> until_ready();

    [[nodiscard]] net::task<> until_directory_read();
    [[nodiscard]] std::string describe_loading() const;

    /// Rejects a level that counts the members if this node has opened without a cluster.
    [[nodiscard]] result<> expect_members(const consistency_level& wanted) const override;

    [[nodiscard]] backup_catalog& backups() noexcept { return backups_; }

    [[nodiscard]] restoration& restore() noexcept { return restore_; }

    /// Sets the function that gets separation::former_disk before the first tick, if the directory was ever separated.
    void on_separated(std::function<void(std::uint64_t)> callback) { separated_ = std::move(callback); }

    [[nodiscard]] bool is_throttled() const noexcept override {
        return shard_.delta().options().lag_max.count() != 0 &&
               (shard_.is_throttled() || protocols_.is_throttled());
    }

    [[nodiscard]] format_catalog& formats() noexcept override { return list_.formats(); }

    [[nodiscard]] upgrade_coordinator& upgrades() noexcept { return upgrades_; }

    [[nodiscard]] rpc& calls() noexcept { return rpc_; }

    [[nodiscard]] rights_exchange& rights() noexcept { return rights_; }

    /// For the owner of keyspaces that a program cannot open by itself. Given the name of such a keyspace, `advice`
    /// says how to have it opened. For any other name, it returns an empty string.
    void set_opening_advice(std::function<std::string(std::string_view)> advice) noexcept {
        opening_advice_ = std::move(advice);
    }

    [[nodiscard]] const optional_parts& parts() const noexcept { return parts_; }

    [[nodiscard]] bool is_suspected(node_id node) const noexcept {
        return detector_.is_suspected(loop_.now(), node);
    }

    [[nodiscard]] mesh& sessions() noexcept { return mesh_; }

    [[nodiscard]] const membership& others() const noexcept { return shard_.others(); }

    [[nodiscard]] bool is_fenced() const noexcept override { return shard_.is_fenced(); }

    [[nodiscard]] std::uint64_t cluster_time() const { return clocks_.at(loop_.now()); }

    [[nodiscard]] clock_exchange& clocks() noexcept { return clocks_; }

    void for_each_copy(const std::function<void(shard&)>& visit) const { protocols_.for_each_copy(visit); }

    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer);

    [[nodiscard]] node_status status(status_scope scope) const;

    [[nodiscard]] telemetry::registry& metrics() noexcept { return metrics_; }

    [[nodiscard]] cluster_lag lag();

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    [[nodiscard]] bool is_guest() const noexcept { return codec::is_guest(self().node); }

    void add_optional_parts(const node_options& options);

    /// Restores the node's data from disk.
    [[nodiscard]] net::task<> recover();
    /// Carries out accept_rollback().
    [[nodiscard]] net::task<> take_rollback_mark();
    [[nodiscard]] net::task<> drop_rollback_mark();
    /// Verifies the backup of a node without a directory, and reads its member list.
    [[nodiscard]] net::task<> prepare_restore();
    /// Throws when the node is stopped, unless it has accepted writes, which it must live to hand over.
    [[nodiscard]] net::task<> interrupt_preparation();

    [[nodiscard]] static net::task<> serve(net::scope& children, node_impl* self);
    /// Refuses writes, and waits until the peers and the disk have the data, and the protocols have finished.
    [[nodiscard]] net::task<> hand_over();
    [[nodiscard]] net::task<> run_mesh();
    /// Calls tick() whenever there is news, or a timer has expired.
    [[nodiscard]] net::task<> run_ticks();
    void tick();
    [[nodiscard]] close_reason close_reason_for(const session& which,
                                                const protocol_output::failed_link& failed);
    /// Asserts the invariants that hold after each tick.
    void check() const noexcept;
    void trace(const session& from, const codec::received_frame& frame);
    /// Returns the settings for the shards of keyspaces.
    [[nodiscard]] shard_settings shard_settings_of(const node_options& options);
    void members_changed();
    /// Follows the first list of a node that has run without one.
    void enter_cluster();
    /// Makes the peers repeat their handshakes.
    void close_links(const std::string& why, const session* spared = nullptr);
    void write_metrics(telemetry::metric_writer& out);

    // --- mesh_handler
    void received(session& from, const codec::received_frame& frame) override;
    void ping_received(const session& from) noexcept override;
    void ping_sent(const session& to) noexcept override;
    void pong_received(const session& from) noexcept override;

    [[nodiscard]] bool has_many_links() const noexcept override { return are_many_links(mesh_.peers()); }

    [[nodiscard]] net::nanoseconds stretch(net::nanoseconds usual) const noexcept override {
        return mesh_.storm().stretch(loop_.now(), usual);
    }

    /// True if the peer may leave out pings, so that its pongs are the heartbeats.
    [[nodiscard]] bool counts_pongs(const session& from) const noexcept;

    [[nodiscard]] std::uint64_t highest_incarnation(node_id node) const override {
        return shard_.highest_incarnation(node);
    }

    void session_up(session& added) override;
    void session_down(session& gone, const std::string& why) noexcept override;

    void fenced(std::uint64_t highest) override { incarnations_.hear_of(highest); }

    void mismatched(const greeting& met, const std::string& address) override;
    void secret_changed(const std::string& preferred) override;

    [[nodiscard]] std::uint64_t cluster_id() const override { return identity_.cluster_id(); }

    [[nodiscard]] std::shared_ptr<void> introduce(node_id node, std::uint64_t theirs,
                                                  codec::welcome& greeting) override;
    [[nodiscard]] net::task<> join_cluster(const session_peer* peer) override;

    [[nodiscard]] std::uint64_t kept_time() const override;

    [[nodiscard]] codec::admission_terms terms_for(node_id node, handshake::side side) const override {
        return admission_.terms_for(node, side, peers_.expects_peers());
    }

    [[nodiscard]] std::vector<codec::data_format> offered_formats() const override {
        return admission_.offered_formats();
    }

    void targets_changed() noexcept override {
        peers_.invalidate();
        have_targets_changed_ = true;
        work_.set();
    }

    // --- member_host
    [[nodiscard]] result<> expect_no_ban() const override { return bans_.expect_no_ban(); }

    [[nodiscard]] net::task<result<std::uint64_t>> check_departure(std::shared_ptr<const departure_plan> plan,
                                                                   net::monotonic_time deadline) override;

    void adopt(const codec::raft_member_list& list) override;

    [[nodiscard]] std::optional<batch_vector> refuse_writes() override { return shard_.refuse_writes(); }

    void accept_writes() noexcept override { shard_.accept_writes(); }

    void set_leaving(leaving_step step) override;

    [[nodiscard]] std::string leaving_obstacle() const override;

    [[nodiscard]] const holder_record& holders() const noexcept override { return placed_.holders(); }

    [[nodiscard]] bool keeps_data() const noexcept override { return shard_.has_disk(); }

    [[nodiscard]] bool is_durable_at(const crdt::replica_id& peer,
                                     const batch_vector& batches) const noexcept override {
        return shard_.durable().is_durable_at(peer, batches);
    }

    [[nodiscard]] std::optional<std::string> address() const override { return mesh_.address(); }

    void describe_dialling(node_id peer, codec::list_status& into) const override {
        peers_.describe_dialling(peer, into);
    }

    void add_own_name(const std::string& name) override { mesh_.add_own_name(name); }

    void allow_lone_founding() override { identity_.allow_lone_founding(); }

    [[nodiscard]] net::task<result<>> spread_writes(std::vector<node_id> with_disks,
                                                    net::monotonic_time deadline) override;

    [[nodiscard]] net::task<result<>> forget(departure_plan plan, net::nanoseconds timeout) override {
        return bans_.forget(plan, timeout);
    }

    [[nodiscard]] std::string missing_peers() const override { return describe_missing(mesh_.targets()); }

    void announce_feature(std::uint64_t feature) noexcept override { mesh_.announce_feature(feature); }

    // --- client_host
    [[nodiscard]] bool can_serve_clients() const noexcept override {
        return shard_.is_current() && !restore_.is_pending() && !shard_.is_torn();
    }

    [[nodiscard]] std::uint64_t last_block_change() override { return shard_.last_block_change(); }

    [[nodiscard]] level_check watch_level(const object_type& type, consistency_level wanted) override {
        return shard_.watch_level(type, wanted);
    }

    [[nodiscard]] std::uint64_t level_progress() const noexcept override {
        return shard_.writes().progress();
    }

    [[nodiscard]] std::string admit_format(const codec::data_format& written) override {
        return formats().admit(written, "the client");
    }

    void spawn(net::task<> work) override { tasks_->spawn(std::move(work)); }

    // --- shard_host
    [[nodiscard]] named_peers expected_peers() const override { return peers_.expected_peers(); }

    [[nodiscard]] founding_stage founding() const override { return identity_.founding(); }

    [[nodiscard]] std::string describe_founding() const override { return identity_.describe_founding(); }

    [[nodiscard]] std::string loading_obstacle() const override;

    [[nodiscard]] bool may_open() override { return restore_.may_open(shard_); }

    void loaded() override {
        have_targets_changed_ = true;
        guests_.changed();
    }

    [[nodiscard]] bool has_unsent_frames() const noexcept override { return protocols_.has_unsent(); }

    void record_peer(const crdt::replica_id& peer, bool is_up, const std::string& reason) noexcept;

    net::loop& loop_;
    const std::string cluster_;
    const std::shared_ptr<digest256> repair_key_;
    /// See codec::member_zone::id.
    const std::uint64_t zone_;
    /// True if the disk had members or changes of an earlier process in a cluster.
    bool has_past_ = false;
    bool is_draining_ = false;
    type_registry types_;
    tick_agenda work_;
    member_list list_;
    member_exchange members_;
    clock_exchange clocks_;
    directory_stamp stamp_;
    std::function<void(std::uint64_t)> separated_;
    /// Null without node_options::directory.
    const std::unique_ptr<shard_log> log_;
    rpc rpc_;
    shard shard_;
    placed_shards placed_;
    /// May be empty.
    std::function<std::string(std::string_view)> opening_advice_;
    backup_catalog backups_;
    restoration restore_;
    const shard_settings shard_defaults_;
    /// Empty without recording_options::path.
    std::optional<frame_recorder> recorder_;
    mesh mesh_;
    peer_directory peers_;
    cluster_identity identity_;
    link_admission admission_;
    failure_detector detector_;
    const node_internals internals_{others(), detector_, shard_defaults_, *this};
    optional_parts parts_;
    rights_exchange rights_{loop_, shard_, *rpc_.service()};
    protocol_host protocols_;
    const protocol_host::closer close_failed_ = [this](session& which,
                                                       const protocol_output::failed_link& failed) {
        mesh_.close(which, close_reason_for(which, failed), failed.why);
    };
    telemetry::registry metrics_{[this](const std::string& what) {
        loop_.log(net::log_level::error, node_component, "collector_failed", what,
                  {{"node", self().node}, {"reason", what}});
    }};
    /// The collectors of this node and of its protocols.
    std::vector<telemetry::registration> collectors_;
    net::event_timer next_tick_{loop_, work_.due()};
    /// The time at which the shard needs a tick, apart from its protocols.
    net::monotonic_time shard_due_ = net::no_deadline;
    /// The same for the parts of the node that are no protocols.
    net::monotonic_time node_due_ = net::no_deadline;
    /// The time to which `next_tick_` was set last.
    net::monotonic_time tick_due_ = net::no_deadline;
    net::event stop_requested_;
    std::function<net::task<>()> while_stopping_;
    std::function<void()> directory_read_;
    /// The scope of serve(); valid during each tick.
    net::scope* tasks_ = nullptr;
    /// The share of each buffer. The `used` fields stay 0: status() fills them in.
    memory_status memory_;
    upgrade_coordinator upgrades_;
    departure_check departures_{{loop_, shard_, placed_, protocols_, mesh_, *rpc_.service(), has_past_}};
    incarnation_keeper incarnations_{loop_, shard_, list_, clocks_, mesh_, work_, [this](bool is_fenced) {
                                         if (parts_.rooms != nullptr) {
                                             parts_.rooms->set_fenced(is_fenced);
                                         }
                                     }};
    early_writes early_{shard_, list_.closings(), incarnations_};
    copy_review review_{shard_, members_, work_, has_past_};
    ban_keeper bans_{{loop_, shard_, members_, mesh_, incarnations_, departures_,
                      [this] { return identity_.lists().has_handed_over(); }}};
    guest_registry guests_;
    guest_stay stay_{loop_, shard_, incarnations_, *rpc_.service()};
    bool has_rollback_mark_ = false;
    /// Set once the list from the disk is adopted, or there is none.
    net::event has_read_list_;
    bool have_targets_changed_ = false;
    bool is_running_ = false;
    bool has_lost_writes_ = false;
    /// Set once the directory is read, or the node has ended.
    net::event reading_ended_;
};

} // namespace phoenix::replication::detail
