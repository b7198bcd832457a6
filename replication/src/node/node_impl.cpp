#include "node/node_impl.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "cluster/list_rules.hpp"
#include "node/node_metrics.hpp"
#include "shard/shard_report.hpp"
#include "storage/shortage.hpp"
#include "transport/admission.hpp"
#include "transport/rpc_service.hpp"
#include "transport/secrets.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <functional>
#include <memory>
#include <new>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

namespace {

/// Returns the identity of this process. By default, its incarnation is the start time, which is higher than all
/// earlier incarnations unless the clock was set back.
[[nodiscard]] crdt::replica_id first_identity(net::loop& owner, const node_options& options) {
    return {options.id, options.incarnation != 0 ? options.incarnation : incarnation_at(wall_us(owner))};
}

[[nodiscard]] const node_options& validated(const node_options& options) {
    options.validate();
    if (options.id == 0) {
        throw_error(
            errc::invalid_options,
            "constructing a guest: expected the options that co_await borrow_identity(options) returns");
    }
    return options;
}

[[nodiscard]] shard_options shard_options_of(const node_options& options,
                                             std::shared_ptr<const digest256> repair_key) {
    return {options.cluster,
            std::move(repair_key),
            options.memory_max,
            memory_shares_of(options).objects_share,
            options.clients.client_bytes_max,
            options.updates_kept,
            options.tuning.store,
            delta_options_of(options),
            repair_options_of(options),
            gc_options_of(options),
            life_cycle_options_of(options)};
}

[[nodiscard]] codec::recording_start recording_start_of(std::uint64_t id, const type_registry& types) {
    codec::recording_start start{id};
    for (const std::uint64_t type : types.ids()) {
        start.types[type] = types.find(type)->name();
    }
    return start;
}

} // namespace

[[gnu::cold]] node_impl::node_impl(net::loop& owner, type_registry types, const node_options& options)
    : loop_(owner), cluster_(validated(options).cluster),
      repair_key_(std::make_shared<digest256>(repair_key_of(options.cluster, options.secret))),
      zone_(options.zone.empty() ? 0 : crdt::bytes_hash(options.zone) | 1U), types_(std::move(types)),
      list_(options.id), members_(list_, options.tuning.delta.frames, options.tuning.delta.acks.nodes_max,
                                  [this] { members_changed(); }),
      clocks_(options.tuning.delta.frames, owner.now(),
              {std::bind_front(wall_us, std::ref(owner)),
               std::bind_front(&peer_directory::named_nodes, &peers_),
               [this] { return shard_.census().is_short() || shard_.census().has_excess_expired(); }}),
      stamp_(owner, options),
      log_(options.directory.empty()
               ? nullptr
               : std::make_unique<shard_log>(owner, list_.formats(), clocks_, options.cluster,
                                             options.directory, durability_options_of(options))),
      rpc_(std::make_shared<rpc_service>(owner, options.id, options.tuning.delta.frames)),
      shard_({owner, types_, members_, clocks_, *rpc_.service(), work_, *this, log_.get()},
             first_identity(owner, options), shard_options_of(options, repair_key_)),
      placed_({owner, types_, list_, clocks_, shard_, work_, log_.get(),
               options.tuning.keyspaces.log_bytes_max, std::bind_front(&restoration::may_open, &restore_)},
              shard_options_of(options, repair_key_)),
      restore_({owner, shard_, placed_, backups_, list_.formats(), log_.get(), work_}, options),
      shard_defaults_(shard_settings_of(options)),
      mesh_(owner, handshake_of(options, types_, self()), session_options_of(options), *this),
      peers_(shard_, members_, mesh_), identity_(owner, list_, peers_, options),
      admission_({owner, shard_, list_, mesh_, restore_, identity_, has_past_}, options),
      detector_(options.tuning.session.ping_interval), protocols_(owner, options.id),
      memory_(memory_shares_of(options)),
      upgrades_(owner, list_, shard_, placed_, log_.get(), *this, options.finalizes_upgrades),
      guests_({owner, shard_, members_, mesh_, *rpc_.service()}, options.guest_absence_max) {
    shard_.objects().set_unread(shard_.has_disk());
    // A node that no other can reach has nothing to load.
    if (!options.peers.empty() || !options.listen.empty() || !options.restore_from.empty()) {
        shard_.objects().facts().expect_loaded = [this] {
            early_.expect_loaded();
        };
    }
    declare_types(formats(), types_);
    formats().on_change([this] {
        shard_.publish_capabilities();
        members_changed();
        upgrades_.formats_changed();
    });
    collectors_.push_back(
        metrics_.add_collector([this](telemetry::metric_writer& out) { write_metrics(out); }));
    members_.set_incarnation_check(std::bind_front(&ack_guard::check_incarnation, &shard_.guard()));
    add(members_);
    protocols_.set_preamble(std::bind_front(&member_exchange::send_withheld, &members_));
    // Added before the shard, so that a peer's generation and its time arrive before its acks.
    add(identity_.lists());
    add(clocks_);
    for (protocol* const each : shard_.protocols()) {
        add(*each);
    }
    add_optional_parts(options);
    add(*rpc_.service());
    shard_.publish_capabilities();
    if (!options.recording.path.empty()) {
        mesh_.set_recorder(recorder_.emplace(owner, options.recording,
                                             options.tuning.recording_buffer_bytes_max,
                                             recording_start_of(options.id, types_)));
    }
    for (const std::string& each : options.peers) {
        naming_option("node_options::peers", [&] { mesh_.dial(each); });
    }
    mesh_.set_address(options.address);
    for (const net::endpoint& each : options.listen) {
        mesh_.listen(each);
    }
}

node_impl::~node_impl() {
    PHOENIX_ASSERT(
        !is_running_,
        "a node was destroyed before its run() ended: await run(), for example in net::when_any(), "
        "or stop the loop and wait until loop::run() returns");
}

void node_impl::add_optional_parts(const node_options& options) {
    if (make_presence != nullptr) {
        parts_.rooms = make_presence(*this, options);
        add(*parts_.rooms);
    } else {
        mesh_.announce_feature(codec::feature::no_presence);
    }
    if (make_pubsub != nullptr) {
        parts_.channels = make_pubsub(*this, options);
        add(*parts_.channels);
    } else {
        mesh_.announce_feature(codec::feature::no_pubsub);
    }
    if (make_clients != nullptr) {
        parts_.clients = make_clients(*this, *this, options);
        add(*parts_.clients);
    }
}

void node_impl::add(service& added) {
    added.attach({loop_, self(), rpc_, internals_});
    for (protocol* const each : added.protocols()) {
        if (each != &added) {
            add(*each);
        } else {
            protocols_.add(*each);
            // The replicator asks only for rare work, such as the end of a transfer, which concerns all.
            const news topics = protocol_host::news_of(*each) == news::raft ? news::raft : news::all;
            each->set_host([this, topics] { work_.set(topics); });
        }
    }
    collectors_.push_back(
        metrics_.add_collector([&added](telemetry::metric_writer& out) { added.write_metrics(out); }));
}

void node_impl::add_types(const node_options& options, const std::function<void(type_registry&)>& add_to) {
    // The disk and the peers may already have brought objects of these types.
    if (is_running_) {
        throw_error(errc::invalid_options, "adding a type: expected a node that does not run yet");
    }
    add_to(types_);
    declare_types(formats(), types_);
    mesh_.announce_types(handshake_of(options, types_, self()).types);
    shard_.publish_capabilities();
}

void node_impl::members_changed() {
    // The disk or a peer may have brought the zone of an earlier process.
    if (const auto own = list_.rows().find(self().node);
        own != list_.rows().end() && own->second.zone.id != zone_) {
        list_.merge({.node = self().node, .zone = {self().incarnation, zone_}});
    }
    shard_.members_changed();
    placed_.members_changed();
    guests_.changed();
    have_targets_changed_ = true;
    work_.set();
}

// --- Running and stopping.

net::task<> node_impl::run() {
    PHOENIX_ASSERT(!is_running_, "a node runs once: run() is under way already");
    is_running_ = true;
    if (shard_.has_disk()) {
        co_await recover();
        shard_.objects().set_unread(false);
        if (directory_read_) {
            directory_read_();
        }
        reading_ended_.set();
    } else if (restore_.needs_files() || identity_.file().is_kept()) {
        co_await net::shielded(prepare_restore(), stop_requested_);
    }
    // The writers in a backup must count as ended, even if they had this node's id and a faster clock.
    if (const std::uint64_t highest = restore_.begin(); highest >= self().incarnation) {
        incarnations_.overtake(highest);
    }
    // The data of a separated directory belongs to a new cluster, in which an earlier ban means nothing.
    if (list_.rows().at(self().node).first_incarnation == 0 || (stamp_.is_copy() && stamp_.separated())) {
        members_.merge({.node = self().node, .first_incarnation = self().incarnation});
    }
    shard_.life().begin();
    loop_.log(net::log_level::debug, node_component, "loading", "catching up with the peers",
              {{"node", self().node}, {"incarnation", self().incarnation}});
    // Triggers the first tick(), which starts the loading timeout. Without peers, nothing else would trigger a tick.
    work_.set();
    net::task<> serving = net::with_scope(&node_impl::serve, this);
    if (recorder_) {
        serving = recorder_->write_during(std::move(serving));
    }
    // If run() is cancelled, the node first lets its peers take over its data.
    co_await net::shielded(std::move(serving), stop_requested_);
}

void node_impl::close() noexcept {
    if (parts_.rooms != nullptr) {
        parts_.rooms->close();
    }
    restore_.stop();
    shard_.close();
    reading_ended_.set();
    is_running_ = false;
}

net::task<> node_impl::interrupt_preparation() {
    co_await stop_requested_.wait();
    if (shard_.objects().pending() > 0 || shard_.delta().last_own_batch() > 0) {
        co_await net::sleep_until(net::no_deadline);
    }
    shard_.objects().freeze(errc::stopping);
    net::throw_error(net::errc::canceled, "verifying a backup");
}

net::task<> node_impl::prepare_restore() {
    co_await net::when_any(net::when_all(restore_.prepare(), identity_.restore(false)),
                           interrupt_preparation());
}

net::task<> node_impl::recover() {
    const net::monotonic_time began = loop_.now();
    co_await restore_.prepare();
    co_await stamp_.check();
    if (stamp_.separated()) {
        log_->accept_any_cluster();
    }
    const bool has_peers = !mesh_.targets().empty();
    const copy_factory create_copy = std::bind_front(&placed_shards::restore, &placed_);
    co_await log_->recover(has_peers, create_copy);
    if (stamp_.separates()) {
        // New nodes may take the ids of the former members. Until the stamp is renewed, each start repeats this step.
        co_await log_->erase_marks_of_others();
    }
    co_await stamp_.renew(&list_);
    co_await take_rollback_mark();
    if (const std::optional<separation>& past = stamp_.separated()) {
        for (const auto& [node, listing] : past->former_members) {
            members_.merge({.node = node, .listing = listing});
        }
        separated_(past->former_disk);
        if (stamp_.is_copy()) {
            log_->request_release(); // so that the snapshot, too, names the new cluster
        }
    }
    shard_.publish_capabilities();
    placed_.members_changed();
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(loop_.now() - began);
    loop_.log(net::log_level::info, node_component, "restored",
              fmt::format("restored {} objects from disk in {} ms", log_->objects(), took.count()),
              {{"node", self().node}, {"objects", log_->objects()}, {"milliseconds", took.count()}});
    const std::uint64_t highest = highest_incarnation(self().node);
    if (highest >= self().incarnation) {
        incarnations_.overtake(highest);
    }
    const bool has_run = list_.rows().size() > 1 || (highest != 0 && highest != self().incarnation);
    co_await identity_.restore(has_run);
    // The writes of a node that has only run alone are no evidence of what its cluster has.
    has_past_ = has_run && identity_.has_belonged();
    if (identity_.is_former() || !list_.closings().is_fresh()) {
        list_.closings().meet(self());
    }
    shard_.life().set_has_data(shard_.disk()->is_filled() && identity_.has_belonged());
    if (!identity_.has_belonged()) {
        shard_.disk()->withhold_filled();
    }
}

[[gnu::cold]] net::task<> node_impl::take_rollback_mark() {
    has_rollback_mark_ = co_await exists(rollback_mark(log_->directory()));
    if (has_rollback_mark_) {
        list_.closings().excuse();
        placed_.excuse_restored();
    }
}

[[gnu::cold]] net::task<> node_impl::drop_rollback_mark() {
    // The mark must outlast a crash before the ledgers are saved, but must not excuse a later rollback, too.
    const change_signal::condition is_saved = [this] {
        return !list_.closings().is_excused() && !list_.closings().promised().exists();
    };
    co_await shard_.ticked().until(is_saved);
    try {
        co_await patient::remove_file(rollback_mark(log_->directory()));
        co_await patient::sync_directory(log_->directory());
    } catch (const std::system_error&) {
        // The journal reports a failed disk, and the next start tries again.
    }
}

net::task<> node_impl::serve(net::scope& children, node_impl* self) {
    self->tasks_ = &children;
    children.spawn(self->run_ticks());
    self->shard_.start(children);
    if (self->log_) {
        children.spawn(self->log_->run());
    }
    if (self->has_rollback_mark_) {
        children.spawn(self->drop_rollback_mark());
    }
    children.spawn(self->rpc_.service()->run());
    children.spawn(self->identity_.run());
    children.spawn(self->run_mesh());
    children.spawn(self->upgrades_.run());
    children.spawn(self->restore_.run());
    children.spawn(self->is_guest() ? self->stay_.run() : self->guests_.run());
    co_await self->stop_requested_.wait();
    co_await self->hand_over();
}

net::task<> node_impl::hand_over() {
    restore_.stop();
    shard_.begin_stop();
    // Asked now, since the links of peers that stop, too, are about to close.
    const bool has_disks = log_ || shard_.custody().has_peer_with_disk();
    if (while_stopping_) {
        spawn(while_stopping_());
    }
    const net::monotonic_time handover_due = net::later(loop_.now(), shard_defaults_.shard.life.handover_max);
    if (parts_.rooms != nullptr) {
        parts_.rooms->stop();
    }
    const bool has_left = identity_.lists().has_left();
    if (is_guest()) {
        const net::monotonic_time due = bans_.stays_out() ? loop_.now() : handover_due;
        co_await stay_.hand_over(due);
    } else if (!has_left && !bans_.stays_out()) {
        co_await shard_.until_handed_over();
    }
    const net::monotonic_time protocols_due = net::later(loop_.now(), std::chrono::seconds(1));
    // The shards give up by themselves, and log what they have not delivered. Their limit here is only a safeguard.
    const net::monotonic_time shards_due =
        net::later(std::max(handover_due, protocols_due), std::chrono::seconds(1));
    while ((protocols_.delays_stop() && loop_.now() < protocols_due) ||
           (placed_.is_handing_over() && loop_.now() < shards_due)) {
        const net::monotonic_time due = loop_.now() < protocols_due ? protocols_due : shards_due;
        co_await shard_.ticked().wait_until(due);
        // The tasks that the tick has woken, and the links that write its frames, finish the work.
        co_await net::next_turn();
    }
    if (is_guest()) {
        co_return co_await stay_.return_id();
    }
    if (log_) {
        co_await log_->finish();
    }
    // A cluster without disks that stops as a whole gives its data up on purpose.
    const bool is_given_up =
        !has_disks && shard_.life().find_handover()->is_everybody_stopping(expected_peers());
    if (!has_left && !bans_.stays_out() && !is_given_up) {
        has_lost_writes_ = shard_.custody().loses_writes();
        for_each_copy([this](shard& copy) { has_lost_writes_ |= copy.custody().loses_writes(); });
    }
}

net::task<> node_impl::run_mesh() {
    // A handshake without the id of the saved list would let a node of another cluster in.
    co_await has_read_list_.wait();
    co_await mesh_.run();
}

net::task<> node_impl::caught_up() {
    co_await restore_.until_complete();
    co_await shard_.caught_up();
}

net::task<> node_impl::until_ready() {
    do {
        co_await caught_up();
        co_await shard_.until_whole();
    } while (shard_.is_loading());
}

net::task<> node_impl::until_directory_read() {
    if (is_guest()) {
        co_await shard_.caught_up();
    } else if (shard_.objects().is_unread()) {
        co_await reading_ended_.wait();
        shard_.objects().check_read();
    }
}

std::string node_impl::describe_loading() const {
    const std::string own = shard_.loading_obstacle();
    const std::string restoring = restore_.obstacle();
    return restoring.empty() || own.empty() ? restoring + own : restoring + "; " + own;
}

net::task<result<>> node_impl::until_durable() {
    if (!log_) {
        throw_error(errc::invalid_options,
                    "waiting until changes are durable: expected node_options::directory to be set");
    }
    co_return co_await log_->until_durable();
}

net::task<> node_impl::run_ticks() {
    for (bool is_repeated = false;;) {
        co_await work_.due().wait();
        // Until the loop has read all links, a tick would take peers whose frames still wait for silent.
        while (next_tick_.is_overdue()) [[unlikely]] {
            co_await net::yield();
        }
        tick();
        // Ticks that keep causing further ones, as the collection of packed objects does, must not share a turn.
        if (std::exchange(is_repeated, work_.due().is_set()) && is_repeated) {
            co_await net::next_turn();
        }
    }
}

void node_impl::tick() {
    const net::monotonic_time now = loop_.now();
    news found = work_.take();
    if (tick_due_ <= now) {
        found |= protocols_.expired_timers(now) | (shard_due_ <= now ? news::progress : news::none);
    }
    const bool has_progress = includes(found, news::progress);
    if (has_progress &&
        (std::exchange(have_targets_changed_, false) || (list_.is_outdated() && !bans_.stays_out()))) {
        bans_.enforce();
        peers_.update_routes(bans_.stays_out());
        review_.members_changed();
        identity_.peers_changed();
    }
    if (includes(found, shard_news)) {
        if (log_) {
            log_->tick();
        }
        shard_.before_tick();
    }

    const bool has_sent = protocols_.tick(now, close_failed_, found);

    if (includes(found, shard_news)) {
        shard_due_ = shard_.after_tick(found, has_sent);
    } else if (shard_.is_stopping()) [[unlikely]] {
        shard_.ticked().notify_unconditional(); // for hand_over()
    }
    if (has_progress) {
        incarnations_.renew_if_due();
        if (review_.is_due()) [[unlikely]] {
            review_.review();
        }
        node_due_ = std::min(incarnations_.renewal_due(), admission_.next_tick());
        check();
    }
    shard_due_ = std::min(shard_due_, node_due_);
    // A timer that expires too early costs less than setting it in each tick.
    if (const net::monotonic_time due = std::min(protocols_.next_tick(found), shard_due_);
        due < tick_due_ || tick_due_ <= now || has_progress) {
        tick_due_ = due;
        next_tick_.set(due);
    }
}

void node_impl::check() const noexcept {
    PHOENIX_ASSERT(is_running_ && !shard_.objects().is_unread(),
                   "a node ticks only after reading its directory");
    PHOENIX_ASSERT(!bans_.stays_out() || (shard_.is_fenced() && shard_.objects().is_frozen()),
                   "a banned node neither writes nor serves", self().node);
}

close_reason node_impl::close_reason_for(const session& which, const protocol_output::failed_link& failed) {
    if (failed.is_violation) {
        return close_reason::protocol_violation;
    }
    const bool is_about_closing =
        list_.is_outdated() || shard_.closer().is_refused(protocol_host::link_of(which));
    return is_about_closing ? close_reason::outdated : close_reason::too_slow;
}

std::string node_impl::loading_obstacle() const {
    return bans_.stays_out() ? bans_.expect_no_ban().reason : admission_.obstacle();
}

// --- Links.

namespace {

[[nodiscard]] bool is_part(codec::frame_kind kind) noexcept {
    return kind == codec::frame_kind::batch_part || kind == codec::frame_kind::transfer_part ||
           kind == codec::frame_kind::transfer_objects;
}

} // namespace

void node_impl::received(session& from, const codec::received_frame& frame) {
    if (shard_.closer().is_refused(protocol_host::link_of(from)) ||
        (list_.is_outdated() && !from.peer().is_admin_client())) [[unlikely]] {
        return;
    }
    try {
        if (loop_.log_messages().enabled(net::log_level::trace)) {
            trace(from, frame);
        }
        if (from.peer().replica.node == codec::client_node && !parts_.clients) [[unlikely]] {
            throw_error(errc::invalid_request, "this member serves no clients: call accept_client_reads() or "
                                               "accept_client_writes() in its program");
        }
        protocols_.receive(loop_.now(), from, frame);
        if (is_part(frame.kind()) && loop_.buggify("replication.breaks_between_parts")) {
            net::throw_error(net::make_error(ECONNRESET), "the simulation breaks the connection here");
        }
    } catch (...) {
        shard_.life().link_down(protocol_host::link_of(from));
        protocols_.link_down(loop_.now(), from);
        work_.set();
        incarnations_.check_reports();
        if (const auto failure = failure_as<std::system_error>(std::current_exception());
            failure && failure->code() == errc::banned) {
            guests_.expel(from.peer().replica, failure->what());
        }
        throw;
    }
    shard_.frame_received(protocol_host::link_of(from), from.peer().replica, frame.kind());
    if (shard_.take_yield_request()) [[unlikely]] {
        from.yield_after_frame();
    }
    work_.set(frame.kind() == codec::frame_kind::raft_steps ? news::raft : shard::news_of(frame.kind()));
    incarnations_.check_reports();
}

bool node_impl::counts_pongs(const session& from) const noexcept {
    // The member list has a row for each node that is linked to the peer.
    return from.side() == handshake::side::dialer && are_many_links(list_.rows().size());
}

void node_impl::pong_received(const session& from) noexcept {
    if (counts_pongs(from)) {
        detector_.heartbeat_received(loop_.now(), from.peer().replica);
    }
}

void node_impl::ping_received(const session& from) noexcept {
    if (!from.peer().is_admin_client() && !counts_pongs(from)) {
        detector_.heartbeat_received(loop_.now(), from.peer().replica);
    }
}

void node_impl::ping_sent(const session& to) noexcept {
    if (!to.peer().is_admin_client()) {
        detector_.heartbeat_sent(loop_.now(), to.peer().replica);
    }
}

void node_impl::trace(const session& from, const codec::received_frame& frame) {
    const std::string sender = fmt::format(" from node {}", from.peer().replica.node);
    if (frame.kind() == codec::frame_kind::batch) {
        const codec::batch_head head =
            codec::batch_view::read(frame.payload(), shard_.delta().options().frames).head();
        loop_.log(net::log_level::trace, node_component, "batch_received",
                  fmt::format("batch {}:{}..{}{}", to_string(from_wire(head.origin)), head.first, head.last,
                              sender));
    } else if (frame.kind() != codec::frame_kind::batch_ack && frame.kind() != codec::frame_kind::ack) {
        loop_.log(net::log_level::trace, node_component, "frame_received",
                  std::string(codec::to_string(frame.kind())) + sender);
    }
}

void node_impl::session_up(session& added) {
    const scope_exit changed([this] { peers_.invalidate(); });
    if (added.peer().is_admin_client()) {
        protocols_.link_up(loop_.now(), added);
        return;
    }
    if (added.peer().cluster_id != cluster_id()) {
        throw handshake_refused(close_reason::replaced,
                                "this node has joined a cluster during the handshake");
    }
    restore_.admit(added.peer());
    bans_.admit(added.peer());
    if (identity_.inherit_former_cluster(added.peer())) {
        // The other peers would get that cluster's data without knowing it.
        close_links("this node has met the data of a former cluster", &added);
        list_.closings().meet(self());
    }
    // Even a peer that is a newcomer itself may pass the cluster's data on later.
    if (cluster_id() != 0) {
        list_.closings().meet(self());
    }
    admission_.accept();
    protocols_.link_up(loop_.now(), added);
    try {
        shard_.life().link_up(added.peer().replica.node);
        detector_.link_up(loop_.now(), added.peer().replica);
    } catch (...) {
        protocols_.link_down(loop_.now(), added);
        throw;
    }
    record_peer(added.peer().replica, true, {});
    guests_.changed();
    work_.set();
}

void node_impl::session_down(session& gone, const std::string& why) noexcept {
    peers_.invalidate();
    if (!gone.peer().is_admin_client()) {
        record_peer(gone.peer().replica, false, why);
        detector_.link_down(loop_.now(), gone.peer().replica);
        guests_.changed();
    }
    shard_.life().link_down(protocol_host::link_of(gone));
    protocols_.link_down(loop_.now(), gone);
    work_.set();
}

void node_impl::record_peer(const crdt::replica_id& peer, bool is_up, const std::string& reason) noexcept {
    try {
        shard_.subscribers().peers().add({peer, is_up, reason});
    } catch (const std::bad_alloc&) {
        loop_.log(net::log_level::error, node_component, "out_of_memory",
                  "out of memory: subscribers were not told that a peer joined or left");
    }
}

std::uint64_t node_impl::kept_time() const {
    return shard_.progress().has_opened() ? cluster_time() : 0;
}

// --- The cluster and its members.

void node_impl::mismatched(const greeting& met, const std::string& address) {
    if (is_guest()) {
        stay_.meet_mismatch(*met.refusal, address, mesh_.targets());
        work_.set();
    }
    if (admission_.mismatched(met, address)) {
        work_.set();
    }
}

std::shared_ptr<void> node_impl::introduce(node_id node, std::uint64_t theirs, codec::welcome& greeting) {
    // Until it has loaded, this node may lack the bans and the closings by which it would judge the guest's data.
    if (codec::is_guest(node) && !(shard_.progress().has_opened() && cluster_id() != 0)) {
        throw handshake_refused(close_reason::replaced,
                                fmt::format("node {} takes no guests until it has loaded", self().node));
    }
    if (theirs == 0) {
        // A newcomer would take the closings of this node for the latest ones, and keep the names of its early writes.
        bans_.expect_inside();
    }
    early_.describe(greeting);
    return identity_.introduce(node, theirs, greeting);
}

net::task<> node_impl::join_cluster(const session_peer* peer) {
    restore_.admit(*peer); // a node that restores a backup must not take the id of a cluster that refuses it
    // Another newcomer may have brought this node's early writes along, before the members removed this very copy.
    const std::uint64_t first = list_.rows().at(self().node).first_incarnation;
    if (is_ban_of_copy(*peer, first)) {
        list_.closings().meet(self());
    }
    if (!is_guest()) {
        early_.hear(*peer);
    }
    co_await identity_.join(peer);
    co_await early_.move_writes(peer->cluster_id != 0);
    // If its clock was behind, this copy would be taken for an earlier one, and would fall under the ban of that one.
    if (list_.closings().is_fresh() && (peer->cluster_id != 0 || peer->receiver_first_incarnation > first)) {
        members_.merge({.node = self().node, .first_incarnation = self().incarnation});
    }
}

result<> node_impl::expect_members(const consistency_level& wanted) const {
    if (list_.number() != 0 || !wanted.depends_on_members() || !shard_.progress().has_opened()) [[likely]] {
        return {};
    }
    const std::string why = identity_.describe_founding();
    return result<>::rejected(errc::not_ready,
                              "this node has no members to count: it belongs to no cluster yet" +
                                  (why.empty() ? why : ", and " + why));
}

net::task<result<>> node_impl::spread_writes(std::vector<node_id> with_disks, net::monotonic_time deadline) {
    result<acknowledgements> step =
        co_await shard_.reads().read_barrier(consistency_level::majority, deadline - loop_.now());
    if (step) {
        step = co_await shard_.writes().until_spread(std::move(with_disks), deadline);
    }
    co_return result<>(step);
}

net::task<result<std::uint64_t>> node_impl::check_departure(std::shared_ptr<const departure_plan> plan,
                                                            net::monotonic_time deadline) {
    return departures_.check(std::move(plan), deadline);
}

void node_impl::adopt(const codec::raft_member_list& list) {
    const bool has_run_without = has_read_list_.is_set() && list_.number() == 0;
    has_read_list_.set();
    if (list.number == 0) {
        return;
    }
    if (has_run_without && list_.closings().is_fresh()) {
        lift_newcomers(list_, list);
    }
    list_.adopt(list);
    placed_.holders().adopt(list);
    if (has_run_without) {
        enter_cluster();
    }
    members_changed();
}

void node_impl::close_links(const std::string& why, const session* spared) {
    for (session* const each : mesh_.all()) {
        if (each != spared && !each->peer().is_admin_client()) {
            mesh_.close(*each, close_reason::replaced, why);
        }
    }
}

void node_impl::enter_cluster() {
    // The peers have no id, and get one only in a handshake.
    close_links("this node has joined a cluster");
    if (identity_.is_founder()) {
        list_.closings().meet(self());
    }
    // The data that this node has loaded so far need not be the cluster's. Only a founder knows that there is no other.
    const bool has_all = identity_.is_founder() && (!shard_.is_loading() || list_.member_ids().size() == 1);
    if (!has_all && !shard_.is_stopping() && !bans_.stays_out()) {
        shard_.suspend();
        shard_.life().set_has_data(has_past_ && shard_.life().has_data());
        shard_.life().begin();
        review_.restart();
    }
    if (shard_.has_disk()) {
        shard_.disk()->confirm_filled();
    }
}

void node_impl::set_leaving(leaving_step step) {
    protocols_.set_leaving(step);
    work_.set();
}

std::string node_impl::leaving_obstacle() const {
    const placed_shards::unclaimed_copy unclaimed = placed_.find_unclaimed();
    if (unclaimed.name.empty()) {
        return protocols_.leaving_obstacle();
    }
    const std::string advice = opening_advice_ ? opening_advice_(unclaimed.keyspace) : "";
    return unclaimed.name + " cannot move until this node opens the keyspace" +
           (advice.empty() ? "" : ". " + advice);
}

// --- Status and administration.

void node_impl::write_metrics(telemetry::metric_writer& out) {
    const node_status now = status(status_scope::brief);
    write_node_metrics(out, now);
    write_peer_metrics(out, now);
    write_consistency_metrics(out, shard_.writes().waits(), shard_.reads().waits(), shard_.tokens().waits(),
                              shard_.tokens().issued());
    write_loop_metrics(out, loop_.statistics());
    protocols_.write_metrics(out);
}

node_status node_impl::status(status_scope scope) const {
    node_status now;
    now.memory = memory_;
    add_data_status(loop_.now(), shard_, now);
    if ((restore_.is_pending() && !shard_.is_stopping()) || shard_.is_torn()) {
        now.phase = codec::node_phase::loading;
        now.loading_obstacle = describe_loading();
    }
    if (log_) {
        now.memory.journal.used = log_->backlog_bytes();
        now.durability = log_->status();
    }
    now.is_fenced = now.is_fenced && !bans_.stays_out();
    now.cluster = cluster_;
    now.driver = loop_.driver_name();
    now.listens = mesh_.local_endpoints();
    now.cluster_time = cluster_time();
    now.clock_offset = saved_clock{now.cluster_time, wall_us(loop_)}.offset();
    now.links = link_rows(loop_.now(), shard_.delta(), protocols_, mesh_);
    add_peer_rows(now, scope, loop_.now(), shard_.delta(), mesh_, detector_);
    now.targets = mesh_.targets();
    now.refusals = mesh_.refusals();
    if (scope == status_scope::full) {
        now.has = shard_.delta().joined();
    } else {
        now.gc.watermark = {};
    }
    now.sessions = mesh_.counters();
    now.upgrades = upgrades_.status();
    protocols_.add_status(now);
    sum_up(shard_, now.convergence);
    add_guest_counts(now, scope, list_, mesh_);
    return now;
}

void node_impl::secret_changed(const std::string& preferred) {
    *repair_key_ = repair_key_of(cluster_, preferred);
}

shard_settings node_impl::shard_settings_of(const node_options& options) {
    return {.loop = &loop_,
            .types = types_,
            .shard = shard_options_of(options, repair_key_),
            .members = &list_,
            .clocks = &clocks_,
            .census = &shard_.census(),
            .placed = &placed_,
            .log = log_.get(),
            .is_fenced = std::bind_front(&node_impl::is_fenced, this),
            .is_restoring = [this] { return restore_.is_pending(); },
            .reads_backup = [this] { return restore_.reads_backup(); },
            .has_unsent_frames = std::bind_front(&node_impl::has_unsent_frames, this),
            .update_windows = [this] { protocols_.update_windows(); },
            .spawn = std::bind_front(&node_impl::spawn, this)};
}

cluster_lag node_impl::lag() {
    const auto lag_of = [this](shard& data) {
        cluster_lag found =
            lag_of_cluster(loop_.now(), data.delta(), data.objects().pending(), data.repairs().status());
        if (std::ranges::any_of(found.members, &member_lag::is_report_pending)) {
            // A caller that waits for convergence should not have to wait for the periodic acks.
            data.await_reports();
        }
        return found;
    };
    cluster_lag all = lag_of(shard_);
    for_each_copy([&](shard& copy) { add_lag(lag_of(copy), all); });
    for (member_lag& each : all.members) {
        const session* const link = mesh_.find(each.node);
        if (each.reached == member_route::linked && link != nullptr && link->relay() != 0) {
            each.reached = member_route::relayed;
        }
    }
    return all;
}

net::task<result<transfer_status>> node_impl::request_full_sync(node_id peer) {
    std::vector<net::task<result<transfer_status>>> syncs;
    syncs.push_back(shard_.request_full_sync(peer));
    protocols_.add_full_syncs(peer, syncs);
    result<transfer_status> all;
    // One transfer at a time needs no more memory than a full sync without keyspaces.
    for (auto& each : syncs) {
        const result<transfer_status> part = co_await std::move(each);
        all.value.objects += part.value.objects;
        all.value.bytes += part.value.bytes;
        all.value.objects_expected += part.value.objects_expected;
        all.value.elapsed += part.value.elapsed;
        if (!part) {
            all.outcome = all.value.objects == 0 ? outcome::rejected : outcome::unknown;
            all.error = part.error;
            all.reason = part.reason;
            break;
        }
    }
    co_return all;
}

void node_impl::set_memory_shares(const node_options& options) {
    memory_ = memory_shares_of(options);
    shard_.set_memory_shares(shard_options_of(options, repair_key_));
    if (log_) {
        log_->set_backlog_max(memory_.journal.share);
    }
}

} // namespace phoenix::replication::detail
