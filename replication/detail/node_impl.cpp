#include <phoenix/replication/detail/node_impl.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/number_max.hpp>
#include <phoenix/replication/detail/memory_shares.hpp>
#include <phoenix/replication/detail/status_rows.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <functional>
#include <span>
#include <utility>

namespace phoenix::replication::detail {

std::uint64_t wall_us(net::loop& of) noexcept {
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(of.wall_now().time_since_epoch()).count());
}

namespace {

/// Returns the identity of this process. By default, its incarnation is the start time, which is higher than all
/// earlier incarnations unless the clock was set back.
[[nodiscard]] crdt::replica_id begin_life(net::loop& owner, const node_options& options) {
    options.validate();
    return {options.id, options.incarnation != 0 ? options.incarnation : incarnation_at(wall_us(owner))};
}

/// A guard that keeps a flag set while run() is active. Its destructor freezes the store: nothing is sent later.
class running_mark {
public:
    running_mark(bool& mark, object_store& objects) noexcept : mark_(mark), objects_(objects) {
        mark_ = true;
    }

    running_mark(const running_mark&) = delete;
    running_mark& operator=(const running_mark&) = delete;

    ~running_mark() {
        mark_ = false;
        if (!objects_.is_frozen()) {
            objects_.freeze(errc::stopping);
        }
    }

private:
    bool& mark_;
    object_store& objects_;
};

[[nodiscard]] codec::recording_start recording_start_of(std::uint64_t id, const type_registry& types) {
    codec::recording_start start{id};
    for (const std::uint64_t type : types.ids()) {
        start.types[type] = types.find(type)->name();
    }
    return start;
}

} // namespace

node_impl::node_impl(net::loop& owner, type_registry types, const node_options& options)
    : loop_(owner), cluster_(options.cluster), types_(std::move(types)),
      objects_(types_, begin_life(owner, options), options.store),
      delta_(objects_, options.delta, options.members), domains_(domain_settings_of(options)),
      repair_(objects_, delta_.acks(), options.repair, options.delta.frames, domains_.repair_key,
              options.session.client_bytes_max / 2),
      timed_repair_(owner, repair_), durable_(objects_.self(), delta_.acks().guard(), options.delta.frames),
      quorum_(delta_.acks()), writes_(owner, delta_, durable_, quorum_),
      tokens_(owner, delta_, options.cluster), life_(delta_.acks(), options.life),
      clocks_(objects_, delta_.acks(), options.delta.frames, owner.now(),
              {std::bind_front(wall_us, std::ref(owner)), std::bind_front(&node_impl::named_nodes, this),
               [this] {
                   return absences().needs_exclusion();
               }}),
      mesh_(owner, handshake_of(options, types_, objects_.self()), options.session, *this),
      members_(delta_.acks().members(), options.delta.frames, options.delta.acks.nodes_max,
               [this] { members_changed(); }),
      barriers_(objects_.self(), delta_.acks(), delta_.lowest_limits(), delta_.options().acks),
      gc_({objects_, delta_, barriers_, members_, options.gc, options.memory_max,
           [this] { return repair_.is_busy() || (disk_ && disk_->is_writing_snapshot()); },
           [this] {
               return loop_.backend().now();
           }}),
      tracing_(owner, objects_, delta_, options.tracing),
      detector_(options.detector, options.session.ping_interval),
      presence_(std::make_shared<presence_service>(
          options.presence, options.delta.frames,
          [this, timeout = options.presence.timeout] { mesh_.limit_recovery_time(timeout); })),
      clients_(objects_, *this, options.delta.frames, options.session.client_bytes_max),
      protocols_(owner, options.id), subscribers_(owner, objects_, protocols_), next_tick_(owner, work_),
      reads_(owner, delta_, barriers_, quorum_, work_), memory_(memory_shares_of(options)),
      updates_(options.updates_kept), admits_restrictive_nodes_(options.admits_restrictive_nodes) {
    objects_.set_wall_clock([this] { return cluster_time(); });
    delta_.acks().set_expects_peers([this] { return expects_peers(); });
    delta_.set_corruption_check(
        [this](const stored_object& object) { return repair_.is_corrupt(object.index()); });
    collectors_.push_back(
        metrics_.add_collector([this](telemetry::metric_writer& out) { write_metrics(out); }));
    delta_.acks().guard().limit_incarnations([this] { return cluster_time(); });
    members_.set_guard(delta_.acks().guard());
    add(members_);
    // Added before `delta_`, so that a peer's time arrives before the report that ends loading.
    add(clocks_);
    add(delta_.marks());
    add(tracing_.tracer());
    add(delta_);
    add(timed_repair_);
    add(durable_);
    add(barriers_);
    add(gc_);
    add(*presence_);
    add(clients_);
    publish_capabilities();
    if (!options.directory.empty()) {
        disk_.emplace(owner, objects_, delta_, members_, clocks_, options.cluster, options.directory,
                      options.durability, [this] { work_.set(); });
        durable_.set_own(&disk_->durable());
        gc_.set_disk(*disk_);
    }
    if (!options.recording.path.empty()) {
        mesh_.set_recorder(
            recorder_.emplace(owner, options.recording, recording_start_of(options.id, types_)));
    }
    for (const std::string& each : options.peers) {
        mesh_.dial(each);
    }
    for (const net::endpoint& each : options.listen) {
        mesh_.listen(each);
    }
    objects_.add_observer(*this);
}

node_impl::~node_impl() {
    PHOENIX_ASSERT(
        !is_running_,
        "a node was destroyed before its run() ended: stop the loop, and wait until loop::run() returns");
    tracing_.stop();
    objects_.remove_observer(*this);
}

void node_impl::add(service& added) {
    PHOENIX_ASSERT(!is_running_, "services are added before run()");
    added.attach({loop_, objects_.self(), others(), detector_, domains_, *this});
    for (protocol* const each : added.protocols()) {
        if (each != &added) {
            add(*each);
        } else {
            protocols_.add(*each);
            each->set_host([this] { work_.set(); });
        }
    }
    collectors_.push_back(
        metrics_.add_collector([&added](telemetry::metric_writer& out) { added.write_metrics(out); }));
}

void node_impl::publish_capabilities() {
    const codec::limits& accepted = delta_.options().frames;
    skipped_types_ = objects_.skipped_types().size();
    members_.merge({.node = objects_.self().node,
                    .incarnation = objects_.self().incarnation,
                    .object_bytes_max = accepted.object_bytes_max,
                    .frame_bytes_max = accepted.frame_bytes_max,
                    .entries_max = accepted.entries_max,
                    .key_bytes_max = accepted.key_bytes_max,
                    .types = types_.ids(),
                    .skipped = objects_.skipped_types()});
}

void node_impl::members_changed() {
    const member_list& members = delta_.acks().members();
    objects_.select_versions([&](std::uint64_t type) { return members.find_without(type); });
    const codec::limits lowest = members.lowest_limits(delta_.options().frames);
    objects_.limit_keys(lowest.key_bytes_max);
    objects_.set_delta_bytes_max(lowest.object_bytes_max);
    gc_.members_changed();
    have_targets_changed_ = true;
    work_.set();
}

// --- Running and stopping.

net::task<> node_impl::run() {
    PHOENIX_ASSERT(!is_running_, "a node runs once: run() is under way already");
    const running_mark mark(is_running_, objects_);
    const ending_mark at_end(*this);
    if (disk_) {
        co_await recover();
    }
    if (!is_non_member_) {
        life_.begin(loop_.now());
    }
    loop_.log(net::log_level::debug, node_component, "loading", "catching up with the peers",
              {{"node", objects_.self().node}, {"incarnation", objects_.self().incarnation}});
    // Triggers the first tick(), which starts the loading timeout. Without peers, nothing else would trigger a tick.
    work_.set();
    net::task<> serving = net::with_scope(&node_impl::serve, this);
    if (recorder_) {
        serving = recorder_->write_during(std::move(serving));
    }
    // If run() is cancelled, the node first lets its peers take over its data.
    co_await net::shielded(std::move(serving), stop_requested_);
}

net::task<> node_impl::recover() {
    const net::monotonic_time began = loop_.now();
    co_await disk_->recover(!mesh_.targets().empty());
    publish_capabilities();
    const std::uint64_t highest = highest_incarnation(objects_.self().node);
    if (highest >= objects_.self().incarnation) {
        overtake(highest);
    }
    has_past_ =
        others().members().rows().size() > 1 || (highest != 0 && highest != objects_.self().incarnation);
    if (has_past_) {
        absences().await_unknown_nodes([this] { return named_nodes(); });
    }
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(loop_.now() - began);
    loop_.log(net::log_level::info, node_component, "restored",
              fmt::format("restored {} objects from disk in {} ms", objects_.size(), took.count()),
              {{"node", objects_.self().node}, {"objects", objects_.size()}, {"milliseconds", took.count()}});
}

net::task<> node_impl::until_durable() {
    if (!disk_) {
        throw_error(errc::invalid_options,
                    "waiting until changes are durable: expected node_options::directory to be set");
    }
    co_await disk_->until_durable();
}

net::task<> node_impl::serve(net::scope& children, node_impl* self) {
    children.spawn(self->synchronize());
    children.spawn(self->close_full_batches());
    children.spawn(self->subscribers_.run());
    children.spawn(self->mesh_.run());
    if (self->disk_) {
        children.spawn(self->disk_->run());
    }
    co_await self->stop_requested_.wait();
    self->begin_stop();
    co_await self->is_over_.wait();
    const net::monotonic_time deadline = net::later(self->loop_.now(), std::chrono::seconds(1));
    while (self->protocols_.delays_stop() && self->loop_.now() < deadline) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
    if (self->disk_) {
        co_await self->disk_->finish();
    }
}

net::task<> node_impl::caught_up() {
    // Check again after waking up: the node may have begun a reload before this task resumed.
    do {
        co_await has_loaded_.wait();
    } while (!has_loaded_.is_set());
    if (!delta_.acks().has_opened()) {
        throw_error(errc::stopping, fmt::format("node {} stops before it has caught up with its peers",
                                                objects_.self().node));
    }
}

void node_impl::begin_stop() {
    if (!objects_.is_frozen()) {
        objects_.freeze(errc::stopping);
    }
    delta_.close_batch(loop_.now());
    const bool has_leftovers = !disk_ && !delta_.try_publish_leftovers(loop_.now());
    delta_.request_acks();
    life_.stop(loop_.now(), has_leftovers);
    presence_->stop();
    if (source_ != nullptr && source_->has_handed_over() && is_non_member_) {
        is_over_.set();
    }
    has_loaded_.set();
    work_.set();
    loop_.log(net::log_level::info, node_component, "stopping",
              "stopping once a peer has everything that this node has", {{"node", objects_.self().node}});
}

net::task<> node_impl::synchronize() {
    for (;;) {
        co_await work_.wait();
        work_.reset();
        tick();
    }
}

net::task<> node_impl::close_full_batches() {
    for (;;) {
        co_await batch_filled_.wait();
        batch_filled_.reset();
        if (is_batch_full()) {
            work_.set();
            try {
                delta_.close_batch(loop_.now());
            } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
                // The changes stay pending. The next tick tries again, and logs the error if it persists.
            }
        }
    }
}

void node_impl::tick() {
    const auto close = [this](session& which, const protocol_output::failed_link& failed) {
        mesh_.close(which, failed.is_violation ? close_reason::protocol_violation : close_reason::too_slow,
                    failed.why);
    };
    if (std::exchange(have_targets_changed_, false)) {
        mark_named_members();
    }
    if (disk_) {
        disk_->tick();
        if (durable_.is_sync_wanted()) {
            disk_->sync();
        }
    }
    const bool has_sent = protocols_.tick(loop_.now(), close);
    is_collecting_ = !disk_ && delta_.has_open_batch() &&
                     delta_.next_tick() <= net::later(loop_.now(), delta_.options().batch_interval_min);
    tracing_.notify();
    subscribers_.notify(has_sent);
    renew_if_due();
    advance_reload();
    advance_life();
    next_tick_.set(std::min({protocols_.next_tick(), life_.next(), renewal_due()}));
    writes_.update();
    reads_.update();
    tokens_.update();
}

void node_impl::advance_life() {
    if (life_.next() == net::no_deadline && life_.phase() == codec::node_phase::open) {
        return;
    }
    if (life_.awaits_leftovers() && delta_.try_publish_leftovers(loop_.now())) {
        life_.leftovers_published();
        delta_.request_acks();
        work_.set();
    }
    const std::vector<target_status> targets = mesh_.targets();
    named_peers named;
    for (const target_status& each : targets) {
        if (!each.is_self && !each.is_spare) {
            named.push_back({each.node, each.is_linked && !is_held_back(each.node)});
        }
    }
    if (is_handing_over_) {
        // The peers send a stale node nothing before it has dropped its state.
        life_.record_progress(0);
    }
    const bool was_blocked = life_.is_blocked();
    if (!life_.advance(loop_.now(), named, needs_open_peer())) {
        if (life_.is_blocked() && !was_blocked) {
            log_blocked_loading(targets);
        }
        return;
    }
    work_.set();
    if (!life_.is_over()) {
        clocks_.judge(loop_.now());
        has_loaded_.set();
        log_stalled_peers();
        std::string missing = describe_missing(targets);
        for (const auto& [node, fault] : life_.skipped_peers()) {
            missing += (missing.empty() ? "node " : ", node ") + std::to_string(node);
        }
        const bool is_complete = missing.empty();
        loop_.log(is_complete ? net::log_level::info : net::log_level::warning, node_component, "caught_up",
                  is_complete
                      ? "this node has caught up with its peers"
                      : "this node has finished loading without these peers, which may have more data: " +
                            missing,
                  {{"node", objects_.self().node}, {"complete", is_complete}, {"missing", missing}});
        return;
    }
    if (const std::uint64_t left = life_.undelivered()) {
        loop_.log(
            disk_ ? net::log_level::info : net::log_level::warning, node_component, "undelivered",
            fmt::format("stopping with {}{} of changes that no linked peer has: {}", left,
                        left == 1 ? " batch" : " batches",
                        disk_ ? "peers get them when this node returns" : "they may be lost with this node"),
            {{"node", objects_.self().node}, {"batches", left}});
    }
    if (delta_.has_unsendable_changes() || delta_.has_unpublished_state()) {
        loop_.log(
            net::log_level::warning, node_component, "undelivered_too_large",
            "stopping with changes that are larger than a member accepts: they may be lost with this node",
            {{"node", objects_.self().node}});
    }
    if (delta_.has_truncated_changes()) {
        loop_.log(net::log_level::warning, node_component, "undelivered_version",
                  "stopping with changes that a member's version of their type cannot express: they may be "
                  "lost with this node",
                  {{"node", objects_.self().node}});
    }
    is_over_.set();
}

} // namespace phoenix::replication::detail
