// The implementation of replication::node: owns the parts of a node, and connects them.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/event_timer.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/client/client_server.hpp>
#include <phoenix/replication/cluster/clock_exchange.hpp>
#include <phoenix/replication/cluster/failure_detector.hpp>
#include <phoenix/replication/cluster/identity_watch.hpp>
#include <phoenix/replication/cluster/member_exchange.hpp>
#include <phoenix/replication/cluster/member_source.hpp>
#include <phoenix/replication/cluster_lag.hpp>
#include <phoenix/replication/detail/status_rows.hpp>
#include <phoenix/replication/keyspace/domain_settings.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_status.hpp>
#include <phoenix/replication/presence/presence_service.hpp>
#include <phoenix/replication/shard/consistency/quorum.hpp>
#include <phoenix/replication/shard/consistency/read_tracker.hpp>
#include <phoenix/replication/shard/consistency/token_tracker.hpp>
#include <phoenix/replication/shard/consistency/write_tracker.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/shard/gc/garbage_collector.hpp>
#include <phoenix/replication/shard/notifier.hpp>
#include <phoenix/replication/shard/persistence/persistence.hpp>
#include <phoenix/replication/shard/progress/barriers.hpp>
#include <phoenix/replication/shard/progress/life_cycle.hpp>
#include <phoenix/replication/shard/repair/anti_entropy.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>
#include <phoenix/replication/shard/write_tracing.hpp>
#include <phoenix/replication/telemetry/frame_recorder.hpp>
#include <phoenix/replication/telemetry/registry.hpp>
#include <phoenix/replication/transport/mesh.hpp>
#include <phoenix/replication/transport/protocol_host.hpp>
#include <phoenix/replication/transport/timed_protocol.hpp>
#include <phoenix/replication/update_log.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

[[nodiscard]] handshake_options handshake_of(const node_options& options, const type_registry& types,
                                             const crdt::replica_id& self);

/// Returns the key with which the members of a cluster hash their objects.
[[nodiscard]] digest256 repair_key_of(const std::string& cluster, const std::string& secret);

/// Returns the machine's wall time in microseconds since 1970 UTC.
[[nodiscard]] std::uint64_t wall_us(net::loop& of) noexcept;

class node_impl final : private mesh_handler,
                        private change_observer,
                        private member_host,
                        private client_host {
public:
    node_impl(net::loop& owner, type_registry types, const node_options& options);

    node_impl(const node_impl&) = delete;
    node_impl& operator=(const node_impl&) = delete;
    ~node_impl() override;

    [[nodiscard]] net::task<> run();

    void add(protocol& added);

    bool remove_member(node_id node, departure kind);

    [[nodiscard]] net::task<> until_durable();

    [[nodiscard]] bool is_disk_behind() const noexcept { return disk_ && disk_->is_behind(); }

    [[nodiscard]] absence_monitor& absences() noexcept { return gc_.absences(); }

    [[nodiscard]] anti_entropy& repairs() noexcept { return repair_; }

    [[nodiscard]] client_server& clients() noexcept { return clients_; }

    [[nodiscard]] object_store& objects() noexcept { return objects_; }

    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept { return delta_.buffers(); }

    [[nodiscard]] change_feed& changes() noexcept { return subscribers_.changes(); }

    [[nodiscard]] peer_feed& peer_events() noexcept { return subscribers_.peers(); }

    [[nodiscard]] node_tracing& tracing() noexcept { return tracing_; }

    [[nodiscard]] std::shared_ptr<presence_registry> rooms() noexcept { return presence_; }

    [[nodiscard]] bool is_suspected(node_id node) const noexcept {
        return detector_.is_suspected(loop_.now(), node);
    }

    [[nodiscard]] mesh& sessions() noexcept { return mesh_; }

    [[nodiscard]] const membership& others() const noexcept { return delta_.acks(); }

    [[nodiscard]] bool is_loading() const noexcept { return life_.phase() == codec::node_phase::loading; }

    [[nodiscard]] bool is_fenced() const noexcept override { return is_fenced_; }

    [[nodiscard]] net::task<> caught_up();

    [[nodiscard]] std::uint64_t cluster_time() const { return clocks_.at(loop_.now()); }

    [[nodiscard]] write_mark mark() {
        work_.set();
        return writes_.mark();
    }

    [[nodiscard]] causal_token token() {
        if (delta_.has_open_batch()) {
            // The batch would otherwise wait for its pacing timer, although issue() closes it.
            work_.set();
        }
        return tokens_.issue();
    }

    [[nodiscard]] write_tracker& writes() noexcept { return writes_; }

    [[nodiscard]] read_tracker& reads() noexcept { return reads_; }

    [[nodiscard]] token_tracker& tokens() noexcept { return tokens_; }

    [[nodiscard]] node_status status(status_scope scope) const;

    [[nodiscard]] telemetry::registry& metrics() noexcept { return metrics_; }

    [[nodiscard]] cluster_lag lag() const;

    [[nodiscard]] convergence_status convergence() const;

    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer);

    [[nodiscard]] std::vector<logged_update> recent_updates(std::size_t count) const;

    [[nodiscard]] update_log& updates() noexcept { return updates_; }

private:
    /// Restores the node's data from disk.
    [[nodiscard]] net::task<> recover();
    /// Switches to an incarnation above `highest`. Another process with this node's id has already used `highest`.
    void overtake(std::uint64_t highest);
    /// Switches to a later incarnation, and closes all links.
    void begin_incarnation(std::uint64_t incarnation);

    /// A guard whose destructor wakes the tasks that wait for this node, even if run() ends with an error.
    struct ending_mark {
        explicit ending_mark(node_impl& self) noexcept : self(self) {}

        ending_mark(const ending_mark&) = delete;
        ending_mark& operator=(const ending_mark&) = delete;

        ~ending_mark() {
            self.has_loaded_.set();
            self.tracing_.stop();
            self.presence_->close();
            if (self.disk_) {
                self.disk_->close();
            }
        }

        node_impl& self;
    };

    [[nodiscard]] static net::task<> serve(net::scope& children, node_impl* self);
    [[nodiscard]] net::task<> synchronize();
    /// Closes each batch that reaches delta_options::batch_objects_max. A task can do so only while the writer is
    /// suspended, so it never splits an edit, or changes that are kept together.
    [[nodiscard]] net::task<> close_full_batches();

    [[nodiscard]] bool is_batch_full() const noexcept {
        return objects_.pending() >= delta_.options().batch_objects_max;
    }

    void tick();
    void advance_life();
    /// Counts a frame as progress of loading if it has continued a transfer or a large batch.
    void record_loading_progress(const session& from, codec::frame_kind kind);
    void log_stalled_peers();
    /// If this node is stale, makes it reload its data (shard/progress/watermarks.hpp).
    void advance_reload();
    void begin_handover(std::uint64_t to);
    void reload();
    void begin_stop();
    void stop_writing(std::uint64_t later);
    /// Takes a new incarnation if `identity_` asks for it, and undoes stop_writing().
    void renew_if_due();
    [[nodiscard]] net::monotonic_time renewal_due() const noexcept;
    /// Returns a random incarnation above `highest` and the present one.
    [[nodiscard]] std::uint64_t incarnation_above(std::uint64_t highest);
    void log_skipped_types(const session& from);
    void trace(const session& from, const codec::received_frame& frame);
    /// Returns the settings for the key groups of placement.
    [[nodiscard]] placement::domain_settings domain_settings_of(const node_options& options);
    /// Configures a protocol if it is a placement::domain_host.
    void share_settings(protocol& added) const;
    void publish_capabilities();
    void members_changed();
    /// Sets codec::member::is_named for the members that have answered at a dialled address.
    void mark_named_members();
    void write_metrics(telemetry::metric_writer& out) const;

    // --- mesh_handler
    void received(session& from, const codec::received_frame& frame) override;
    void ping_received(const session& from) noexcept override;
    void ping_sent(const session& to) noexcept override;
    [[nodiscard]] std::uint64_t highest_incarnation(node_id node) const override;
    void session_up(session& added) override;
    void session_down(session& gone, const std::string& why) noexcept override;
    void fenced(std::uint64_t highest) override;
    [[nodiscard]] std::uint64_t kept_time() const override;

    [[nodiscard]] codec::admission_terms terms_for(node_id node, handshake::side side) const override;
    /// See codec::admission_terms::is_established.
    [[nodiscard]] bool is_established() const noexcept;

    void targets_changed() noexcept override {
        have_targets_changed_ = true;
        work_.set();
    }

    /// Returns true if this process has never heard of another node.
    [[nodiscard]] bool is_alone() const noexcept { return delta_.acks().peers().all().empty(); }

    /// Returns true if this node dials an address that is not its own.
    [[nodiscard]] bool expects_peers() const;
    /// Returns the number of other nodes that this node dials. An address that has never answered counts as one node.
    [[nodiscard]] std::size_t named_nodes() const;

    /// Reacts to the claims of peers that contradict this node's identity.
    void check_fenced();

    // --- member_host
    void adopt(const codec::raft_member_list& list) override;
    void open_link(link_id link) override;
    void close_link(link_id link, const std::string& why) override;
    [[nodiscard]] std::optional<crdt::version_vector> refuse_writes() override;
    void accept_writes() noexcept override;
    void set_leaving(leaving_step step) override;

    [[nodiscard]] std::string leaving_obstacle() const override { return protocols_.leaving_obstacle(); }

    [[nodiscard]] bool keeps_data() const noexcept override { return disk_.has_value(); }

    [[nodiscard]] bool is_durable_at(const crdt::replica_id& peer,
                                     const crdt::version_vector& batches) const noexcept override {
        return durable_.is_durable_at(peer, batches);
    }

    bool dial(const std::string& address) override { return mesh_.dial(address); }

    bool stop_dialling(std::string_view address) override { return mesh_.stop_dialling(address); }

    [[nodiscard]] std::string missing_peers() const override { return describe_missing(mesh_.targets()); }

    void set_source(member_source& source);
    [[nodiscard]] bool is_held_back(node_id node) const noexcept;
    /// True if this node seems to be outside a cluster with an agreed list, and so must not finish loading alone.
    [[nodiscard]] bool needs_open_peer() const;
    void log_blocked_loading(const std::vector<target_status>& targets);

    // --- client_host
    [[nodiscard]] bool can_serve_clients() const noexcept override;
    [[nodiscard]] level_check watch_level(const object_type& type, consistency_level wanted) override;

    [[nodiscard]] std::uint64_t level_progress() const noexcept override { return writes_.progress(); }

    // --- change_observer
    void changed_locally(const stored_object& object) noexcept override {
        if (updates_.is_enabled()) {
            updates_.add(object, loop_.now(), objects_.self().incarnation, delta_.last_own_batch());
        }
        if (!is_collecting_ || changes().reports_local(object) ||
            objects_.pending_changes() >= delta_.options().batch_changes_max) {
            work_.set();
        }
        if (is_batch_full()) [[unlikely]] {
            batch_filled_.set_urgently();
        }
    }

    void changed_remotely(const stored_object& /*object*/) noexcept override { work_.set(); }

    void record_peer(const crdt::replica_id& peer, bool is_up, const std::string& reason) noexcept;

    net::loop& loop_;
    const std::string cluster_;
    const type_registry types_;
    object_store objects_;
    replicator delta_;
    const placement::domain_settings domains_;
    anti_entropy repair_;
    timed_protocol timed_repair_;
    durable_vectors durable_;
    quorum quorum_;
    write_tracker writes_;
    token_tracker tokens_;
    life_cycle life_;
    clock_exchange clocks_;
    /// Empty without recording_options::path.
    std::optional<frame_recorder> recorder_;
    mesh mesh_;
    member_exchange members_;
    /// Empty without node_options::directory.
    std::optional<persistence> disk_;
    barriers barriers_;
    garbage_collector gc_;
    node_tracing tracing_;
    failure_detector detector_;
    /// Shared with the handles of presence.hpp.
    const std::shared_ptr<presence_service> presence_;
    client_server clients_;
    protocol_host protocols_;
    notifier subscribers_;
    telemetry::registry metrics_{[this](const std::string& what) {
        loop_.log(net::log_level::error, node_component, "collector_failed", what,
                  {{"node", objects_.self().node}, {"reason", what}});
    }};
    /// The collectors of this node and of its protocols.
    std::vector<telemetry::registration> collectors_;
    /// Set when tick() is to be called.
    net::event work_;
    net::event_timer next_tick_;
    net::event batch_filled_;
    read_tracker reads_;
    /// Set when the node has finished loading, or when it begins to stop while still loading.
    net::event has_loaded_;
    net::event stop_requested_;
    net::event is_over_;
    /// The size that object_store::skipped_types() had when this node last announced its skipped types.
    std::size_t skipped_types_ = 0;
    /// The share of each buffer. The `used` fields stay 0: status() fills them in.
    memory_status memory_;
    update_log updates_;
    identity_watch identity_{delta_.options().acks.repeat_interval};
    const bool admits_restrictive_nodes_;
    /// True if the disk had members or changes of an earlier process.
    bool has_past_ = false;
    std::uint64_t reloads_ = 0;
    /// Null unless the member list is agreed.
    member_source* source_ = nullptr;
    /// The links that `source_` has not opened yet.
    std::set<link_id> held_back_;
    /// Without `source_`: the last node that has refused this one as a non-member, until it accepts a link; else 0.
    node_id refused_by_ = 0;
    /// True until `source_` has supplied a list, and while that list does not contain this node.
    bool is_non_member_ = false;
    /// True while this node is stale and is waiting for a peer to receive all of this node's changes.
    bool is_handing_over_ = false;
    /// True while the open batch waits for more changes, and its timer will soon call tick(). These changes need no
    /// tick of their own.
    bool is_collecting_ = false;
    bool have_targets_changed_ = false;
    bool is_fenced_ = false;
    /// True between refuse_writes() and accept_writes().
    bool refuses_writes_ = false;
    bool is_running_ = false;
};

} // namespace phoenix::replication::detail
