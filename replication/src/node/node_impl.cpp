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

#include "base/format_rules.hpp"
#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "cluster/list_rules.hpp"
#include "node/node_metrics.hpp"
#include "telemetry/metric_names.hpp"
#include "transport/admission.hpp"
#include "transport/mac.hpp"
#include "transport/rpc_service.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <functional>
#include <memory>
#include <new>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

std::uint64_t wall_us(net::loop& of) noexcept {
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(of.wall_now().time_since_epoch()).count());
}

namespace {

/// Returns the identity of this process. By default, its incarnation is the start time, which is higher than all
/// earlier incarnations unless the clock was set back.
[[nodiscard]] crdt::replica_id first_identity(net::loop& owner, const node_options& options) {
    return {options.id, options.incarnation != 0 ? options.incarnation : incarnation_at(wall_us(owner))};
}

[[nodiscard]] const node_options& validated(const node_options& options) {
    options.validate();
    return options;
}

[[nodiscard]] shard_options shard_options_of(const node_options& options) {
    return {options.cluster,
            repair_key_of(options.cluster, options.secret),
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
    : loop_(owner), cluster_(validated(options).cluster), shared_settings_(options.shared_settings),
      zone_(options.zone.empty() ? 0 : crdt::bytes_hash(options.zone) | 1U),
      initial_members_(options.raft_members ? options.bootstrap_expect : 0), types_(std::move(types)),
      list_(options.id, options.members),
      members_(list_, options.tuning.delta.frames, options.tuning.delta.acks.nodes_max,
               [this] { members_changed(); }),
      clocks_(options.tuning.delta.frames, owner.now(),
              {std::bind_front(wall_us, std::ref(owner)), std::bind_front(&node_impl::named_nodes, this),
               [this] {
                   return shard_.census().is_short();
               }}),
      stamp_(owner, options),
      log_(options.directory.empty()
               ? nullptr
               : std::make_unique<shard_log>(owner, list_.formats(), clocks_, options.cluster,
                                             options.directory, durability_options_of(options))),
      rpc_(std::make_shared<rpc_service>(owner, options.id, options.tuning.delta.frames)),
      shard_({owner, types_, members_, clocks_, *rpc_.service(), work_, shard_work_, *this, log_.get()},
             first_identity(owner, options), shard_options_of(options)),
      placed_({owner, types_, list_, clocks_, shard_, work_, log_.get(),
               options.tuning.keyspaces.log_bytes_max, std::bind_front(&restoration::may_open, &restore_)},
              shard_options_of(options)),
      restore_({owner, shard_, placed_, backups_, list_.formats(), log_.get(), work_}, options),
      shard_defaults_(shard_settings_of(options)),
      mesh_(owner, handshake_of(options, types_, self()), session_options_of(options), *this),
      detector_(options.tuning.session.ping_interval), protocols_(owner, options.id),
      memory_(memory_shares_of(options)), admits_restrictive_nodes_(options.admits_restrictive_nodes),
      upgrades_(owner, list_, shard_, placed_, log_.get(), *this, options.finalizes_upgrades) {
    shard_.objects().set_unread(shard_.has_disk());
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
    // Added before the shard, so that a peer's time arrives before the ack that ends loading.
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
    parts_.clients = make_clients != nullptr ? make_clients(*this, *this, options) : make_clients_stand_in();
    add(*parts_.clients);
}

void node_impl::add(service& added) {
    added.attach({loop_, self(), rpc_, internals_});
    for (protocol* const each : added.protocols()) {
        if (each != &added) {
            add(*each);
        } else if (std::ranges::count(each->kinds(), codec::frame_kind::raft_steps) > 0) {
            protocols_.add(*each);
            each->set_host([this] { raft_work_.set(); });
        } else {
            protocols_.add(*each);
            each->set_host([this] { work_.set(); });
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
    have_targets_changed_ = true;
    work_.set();
}

const std::vector<target_status>& node_impl::targets() const {
    if (!targets_) {
        targets_ = mesh_.targets();
    }
    return *targets_;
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
    } else if (restore_.needs_files()) {
        co_await net::shielded(prepare_restore(), stop_requested_);
    }
    // The writers in a backup must count as ended, even if they had this node's id and a faster clock.
    if (const std::uint64_t highest = restore_.begin(); highest >= self().incarnation) {
        overtake(highest);
    }
    // The data of a separated directory belongs to a new cluster, in which an earlier ban means nothing.
    if (list_.rows().at(self().node).first_incarnation == 0 || (stamp_.is_copy() && stamp_.separated())) {
        members_.merge({.node = self().node, .first_incarnation = self().incarnation});
    }
    if (!is_non_member_) {
        shard_.life().begin(loop_.now());
    }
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
    co_await net::when_any(restore_.prepare(), interrupt_preparation());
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
        overtake(highest);
    }
    shard_.life().set_has_data(shard_.disk()->is_filled());
    has_past_ = list_.rows().size() > 1 || (highest != 0 && highest != self().incarnation);
    if (has_past_) {
        shard_.await_unknown_nodes([this] { return named_nodes(); });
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
    while (list_.closings().is_excused() || list_.closings().promised().exists()) {
        co_await net::sleep_for(std::chrono::seconds(1));
    }
    try {
        co_await net::remove_file(rollback_mark(log_->directory()));
        co_await net::sync_directory(log_->directory());
    } catch (const std::system_error&) {
        // The journal reports a failed disk, and the next start tries again.
    }
}

net::task<> node_impl::serve(net::scope& children, node_impl* self) {
    self->tasks_ = &children;
    children.spawn(self->work_on(&self->work_, &node_impl::tick));
    children.spawn(self->work_on(&self->shard_work_, &node_impl::exchange_batches));
    children.spawn(self->work_on(&self->raft_work_, &node_impl::tick_raft));
    self->shard_.start(children);
    if (self->log_) {
        children.spawn(self->log_->run());
    }
    if (self->has_rollback_mark_) {
        children.spawn(self->drop_rollback_mark());
    }
    children.spawn(self->rpc_.service()->run());
    children.spawn(self->run_mesh());
    children.spawn(self->upgrades_.run());
    children.spawn(self->restore_.run());
    co_await self->stop_requested_.wait();
    self->restore_.stop();
    self->shard_.begin_stop();
    // Asked now, since the links of peers that stop, too, are about to close.
    const bool has_disks = self->log_ || self->shard_.has_peer_with_disk();
    if (self->while_stopping_) {
        children.spawn(self->while_stopping_());
    }
    const net::monotonic_time handover_due =
        net::later(self->loop_.now(), self->shard_defaults_.shard.life.handover_max);
    if (self->parts_.rooms != nullptr) {
        self->parts_.rooms->stop();
    }
    const bool has_left = self->is_non_member_ && self->source_->has_handed_over();
    if (!has_left && !self->is_banned_) {
        co_await self->shard_.until_handed_over();
    }
    const net::monotonic_time deadline = net::later(self->loop_.now(), std::chrono::seconds(1));
    // The shards give up by themselves, and log what they have not delivered. Their limit here is only a safeguard.
    const net::monotonic_time shards_due =
        net::later(std::max(handover_due, deadline), std::chrono::seconds(1));
    while ((self->protocols_.delays_stop() && self->loop_.now() < deadline) ||
           (self->placed_.is_handing_over() && self->loop_.now() < shards_due)) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
    if (self->log_) {
        co_await self->log_->finish();
    }
    // A cluster without disks that stops as a whole gives its data up on purpose.
    const bool is_given_up =
        !has_disks && self->shard_.life().find_handover()->is_everybody_stopping(self->expected_peers());
    if (!has_left && !self->is_banned_ && !is_given_up) {
        self->has_lost_writes_ = self->shard_.loses_writes();
        self->for_each_copy([self](shard& copy) { self->has_lost_writes_ |= copy.loses_writes(); });
    }
}

net::task<> node_impl::run_mesh() {
    // A handshake without the id of the saved list would let a node of another cluster in.
    if (source_ != nullptr) {
        co_await has_read_list_.wait();
    }
    if (before_linking_) {
        co_await before_linking_();
    }
    co_await mesh_.run();
}

net::task<> node_impl::caught_up() {
    co_await restore_.until_complete();
    co_await shard_.caught_up();
}

net::task<> node_impl::until_directory_read() {
    if (shard_.objects().is_unread()) {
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

net::task<> node_impl::work_on(net::event* cause, void (node_impl::*work)()) {
    for (bool is_repeated = false;;) {
        co_await cause->wait();
        // Until the loop has read all links, a tick would take peers whose frames still wait for silent.
        while (next_tick_.is_overdue()) [[unlikely]] {
            co_await net::yield();
        }
        // A tick of all protocols may have done the work since the wake-up, or may be about to do it.
        if (cause != &work_ && (!cause->is_set() || work_.is_set())) {
            cause->reset();
            continue;
        }
        cause->reset();
        (this->*work)();
        // Ticks that keep causing further ones, as the collection of packed objects does, must not share a turn.
        const bool has_more = work_.is_set() || shard_work_.is_set() || raft_work_.is_set();
        if (std::exchange(is_repeated, has_more) && is_repeated) {
            co_await net::next_turn();
        }
    }
}

void node_impl::tick() {
    shard_work_.reset();
    raft_work_.reset();
    if (std::exchange(have_targets_changed_, false) || (list_.is_outdated() && !is_banned_)) {
        mark_named_members();
        enforce_bans();
        update_routes();
        is_review_due_ = is_review_due_ || list_.rows().at(self().node).may_lack_writes();
    }
    if (log_) {
        log_->tick();
    }
    shard_.before_tick();
    shard_.notify(protocols_.tick(loop_.now(), close_failed_));
    renew_if_due();
    shard_.advance();
    if (is_review_due_) [[unlikely]] {
        review_own_copy();
    }
    const net::monotonic_time packing_due = shard_.objects().pack(loop_.now(), !shard_.census().is_short());
    shard_due_ = std::min({shard_.life().next(), renewal_due(), packing_due,
                           mismatch_ends_ > loop_.now() ? mismatch_ends_ : net::no_deadline});
    set_tick_timer();
}

void node_impl::exchange_batches() {
    if (is_review_due_ || restore_.is_pending() || shard_.needs_tick()) {
        return tick();
    }
    if (log_) {
        log_->tick();
    }
    shard_.before_tick();
    const bool has_sent = protocols_.send_for(codec::frame_kind::batch, loop_.now(), close_failed_,
                                              [this](protocol_output& out) { shard_.send_batches(out); });
    shard_due_ = std::min({shard_due_, shard_.after_batches(has_sent), shard_.delta().batch_due()});
    if (shard_due_ < tick_due_) {
        tick_due_ = shard_due_;
        next_tick_.set(tick_due_);
    }
}

void node_impl::tick_raft() {
    protocols_.tick(loop_.now(), close_failed_, codec::frame_kind::raft_steps);
    set_tick_timer();
}

void node_impl::set_tick_timer() {
    tick_due_ = std::min(protocols_.next_tick(), shard_due_);
    next_tick_.set(tick_due_);
}

net::event& node_impl::work_after(codec::frame_kind received) noexcept {
    switch (received) {
    case codec::frame_kind::batch:
        return shard_work_;
    case codec::frame_kind::raft_steps:
        return raft_work_;
    default:
        return work_;
    }
}

named_peers node_impl::expected_peers() const {
    named_peers named;
    named.reserve(targets().size());
    for (const target_status& each : targets()) {
        if (!each.is_self && !each.is_spare) {
            named.push_back({each.node, each.is_linked && !is_held_back(each.node)});
        }
    }
    return named;
}

std::string node_impl::loading_obstacle() const {
    if (is_banned_) {
        return expect_no_ban().reason;
    }
    for (const auto& [node, why] : mesh_.mismatches()) {
        if (has_weight(node)) {
            return fmt::format("its release is incompatible with that of node {}: {}", node, why);
        }
    }
    if (source_ == nullptr && refused_by_ != 0 && has_weight(refused_by_)) {
        return fmt::format("node {} has refused it as a non-member", refused_by_);
    }
    return loop_.now() < mismatch_ends_ ? mismatch_ : std::string();
}

[[gnu::cold]] void node_impl::mismatched(const greeting& met, const std::string& address) {
    if (!shard_.is_loading() || mesh_.peers() != 0) {
        return;
    }
    // The text may come from an unauthenticated peer.
    mismatch_ = fmt::format("no peer accepts it, and its link with {} is refused: {}", address,
                            telemetry::printable_label(met.refusal->what()));
    mismatch_ends_ = net::later(loop_.now(), mesh_.retry_time_max());
    work_.set();
}

std::string node_impl::unheard_peers() const {
    // The text is made at each tick, and is part of error replies.
    constexpr std::size_t shown_max = 5;
    std::string text;
    std::size_t count = 0;
    for (const target_status& each : targets()) {
        if ((each.is_missing() || is_held_back(each.node)) && ++count <= shown_max) {
            const std::string why =
                each.is_linked ? "one of the two nodes is not a member yet" : each.failure;
            text += (count > 1 ? ", " : "") + each.text() + (why.empty() ? "" : " (" + why + ")");
        }
    }
    if (count > 0 || targets().empty()) {
        return count > shown_max ? fmt::format("{} and {} more", text, count - shown_max) : text;
    }
    // DNS may know only some of the nodes so far, or only this one. The ids of the members then show who is missing.
    std::vector<node_id> members = list_.configured();
    for (node_id node = 1; list_.number() == 0 && node <= initial_members_; ++node) {
        members.push_back(node);
    }
    std::erase_if(members, [this](node_id node) {
        const auto row = list_.rows().find(node);
        return node == self().node || (row != list_.rows().end() && row->second.incarnation != 0);
    });
    if (!members.empty()) {
        return describe_nodes(members) + " (expected as a member, but not heard of)";
    }
    return shard_.progress().links().empty() && expects_peers() ? "the peers whose addresses lead back to it"
                                                                : "";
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
        protocols_.receive(loop_.now(), from, frame, held_back_.contains(protocol_host::link_of(from)));
        if (is_part(frame.kind()) && loop_.buggify("replication.breaks_between_parts")) {
            net::throw_error(net::make_error(ECONNRESET), "the simulation breaks the connection here");
        }
    } catch (...) {
        shard_.life().link_down(protocol_host::link_of(from));
        protocols_.link_down(loop_.now(), from);
        work_.set();
        check_fenced();
        throw;
    }
    shard_.frame_received(protocol_host::link_of(from), from.peer().replica, frame.kind());
    if (frame.kind() == codec::frame_kind::ack) {
        refused_by_ = refused_by_ == from.peer().replica.node ? node_id() : refused_by_;
    }
    if (shard_.take_yield_request()) [[unlikely]] {
        from.yield_after_frame();
    }
    work_after(frame.kind()).set();
    check_fenced();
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

bool node_impl::expects_peers() const {
    // An address may have been meant for a peer even if it leads back to this node: the network can misdirect a
    // connection that leaves the machine, and DNS can give this node's address for the names of others.
    std::set<std::string> host_names;
    for (const target_status& each : targets()) {
        if (!each.is_local && !each.is_spare) {
            return true;
        }
        if (!net::endpoint::try_parse(each.name)) {
            host_names.insert(each.name);
        }
    }
    return host_names.size() > 1;
}

std::size_t node_impl::named_nodes() const {
    std::set<node_id> known;
    std::size_t unknown = 0;
    for (const target_status& each : targets()) {
        if (each.is_self || each.is_spare) {
            continue;
        }
        if (each.node != 0) {
            known.insert(each.node);
        } else {
            ++unknown;
        }
    }
    return known.size() + unknown;
}

void node_impl::check_fenced() {
    ack_guard& guard = shard_.guard();
    if (const node_id peer = guard.take_disputer()) {
        identity_.dispute(loop_.now(), peer);
    }
    if (shard_.progress().has_opened() && clocks_.awaits_answer()) {
        // The answer may show that this process is the later one.
        return;
    }
    if (const std::uint64_t later = guard.fenced_by()) {
        fenced(later);
    }
    // The member list may know of a short-lived incarnation that no report has mentioned.
    const auto& rows = list_.rows();
    const auto own = rows.find(self().node);
    if (own != rows.end() && own->second.incarnation > self().incarnation) {
        fenced(own->second.incarnation);
    }
    // A true rival appears in both the member list and the reports.
    const bool is_listed = own != rows.end() && own->second.incarnation == guard.fenced_by();
    if (is_listed && guard.take_sign_of_life()) {
        identity_.see_rival(loop_.now());
        stop_writing(identity_.rival());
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

void node_impl::join_origin(const cluster_origin& theirs, node_id node) {
    const cluster_origin own = origin();
    expect_same_origin(own, theirs, node);
    // The peer's rows would come too late for a second handshake that is under way, whose cluster would list this node.
    if (own.foundings.empty()) {
        list_.merge({.node = self().node, .foundings = theirs.foundings});
    }
}

void node_impl::session_up(session& added) {
    const scope_exit changed([this] { targets_.reset(); });
    if (added.peer().is_admin_client()) {
        protocols_.link_up(loop_.now(), added);
        return;
    }
    // This node may have got a list during the handshake.
    expect_same_origin(origin(), added.peer().origin, added.peer().replica.node);
    restore_.admit(added.peer());
    exchange_bans(added.peer());
    const bool takes_part = (added.peer().features & codec::feature::raft_member_list) != 0;
    if (takes_part && peers_list_id_ == 0) {
        peers_list_id_ = added.peer().origin.list_id;
    }
    mismatch_ends_ = {};
    const bool waits = source_ != nullptr && takes_part;
    protocols_.link_up(loop_.now(), added, waits);
    try {
        if (waits) {
            held_back_.insert(protocol_host::link_of(added));
            return work_.set();
        }
        shard_.life().link_up(added.peer().replica.node);
        detector_.link_up(loop_.now(), added.peer().replica);
    } catch (...) {
        protocols_.link_down(loop_.now(), added);
        throw;
    }
    record_peer(added.peer().replica, true, {});
    work_.set();
}

void node_impl::session_down(session& gone, const std::string& why) noexcept {
    targets_.reset();
    if (held_back_.erase(protocol_host::link_of(gone)) == 0 && !gone.peer().is_admin_client()) {
        record_peer(gone.peer().replica, false, why);
        detector_.link_down(loop_.now(), gone.peer().replica);
    }
    const bool may_have_list = (gone.peer().features & codec::feature::raft_member_list) != 0;
    if (const node_id node = gone.peer().replica.node;
        source_ == nullptr && may_have_list &&
        mesh_.history_of(node).last_reason == close_reason::not_member) {
        refused_by_ = node;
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

void node_impl::fenced(std::uint64_t highest) {
    if (highest <= self().incarnation || !shard_.guard().is_valid_incarnation(highest)) {
        return;
    }
    // Despite its lower incarnation, this process may have started after the other one, if its clock was behind.
    const bool is_latest = clocks_.corrected_start(loop_.now()).value_or(0) > highest;
    if ((shard_.progress().has_opened() && !is_latest) || is_fenced()) {
        identity_.hear_of(loop_.now(), highest);
        return work_.set();
    }
    overtake(highest);
}

net::monotonic_time node_impl::renewal_due() const noexcept {
    return !shard_.is_stopping() && !is_banned_ ? identity_.renewal_due() : net::no_deadline;
}

void node_impl::renew_if_due() {
    identity_.set_linked(loop_.now(), !shard_.delta().links().empty());
    if (renewal_due() > loop_.now()) {
        return;
    }
    const std::string why =
        identity_.rival() != 0
            ? fmt::format(
                  "peers have named incarnation {} of this node, but no such process shows signs of life",
                  identity_.rival())
            : "peers have reported batches that this process has not made: one of them "
              "is faulty, or this machine was reverted to a snapshot";
    begin_incarnation(incarnation_above(identity_.rival()));
    if (is_fenced()) {
        set_fenced(false);
    }
    work_.set();
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("{}; the node continues in incarnation {}", why, self().incarnation),
              {{"node", self().node}, {"incarnation", self().incarnation}});
}

std::uint64_t node_impl::incarnation_above(std::uint64_t highest) {
    highest = std::max({highest, self().incarnation, incarnation_at(wall_us(loop_))});
    // A random offset makes sure that a second process with the same node id chooses a different incarnation. It is
    // small where the limit for incarnations leaves little room.
    const std::uint64_t spread_us = highest <= usual_incarnation_max ? 10'000'000 : 10'000;
    return highest + 1 + loop_.random() % spread_us;
}

void node_impl::overtake(std::uint64_t highest) {
    begin_incarnation(incarnation_above(highest));
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("node {} already ran in incarnation {}: the clock may have been set back; the node "
                          "continues in incarnation {}",
                          self().node, highest, self().incarnation),
              {{"node", self().node}, {"incarnation", self().incarnation}});
}

void node_impl::begin_incarnation(std::uint64_t incarnation) {
    identity_.renewed(loop_.now());
    shard_.begin_incarnation(incarnation, [this] { mesh_.set_self(self()); });
}

void node_impl::set_fenced(bool is_fenced) {
    shard_.set_fenced(is_fenced);
    if (parts_.rooms != nullptr) {
        parts_.rooms->set_fenced(is_fenced);
    }
}

void node_impl::stop_writing(std::uint64_t later) {
    if (is_fenced()) {
        return;
    }
    set_fenced(true);
    loop_.log(
        net::log_level::error, node_component, "fenced",
        fmt::format(
            "another process runs as node {} in incarnation {}: this process accepts no writes while the "
            "other one runs, but its peers still get the earlier ones; give each process an id of its own",
            self().node, later),
        {{"node", self().node}, {"incarnation", later}});
}

std::vector<codec::data_format> node_impl::offered_formats() const {
    std::vector<codec::data_format> offered = list_.formats().offers();
    if (!shared_settings_.empty()) {
        const std::string name(settings_format_name);
        offered.insert(std::ranges::lower_bound(offered, name, {}, &codec::data_format::name),
                       codec::data_format{name, 1, shared_settings_, codec::format_stage::assumed});
    }
    return offered;
}

bool node_impl::is_established() const noexcept {
    const ack_exchange& acks = shard_.progress();
    return has_past_ || acks.has_opened() || std::ranges::any_of(acks.links(), [](const auto& each) {
               return each.second.has_acked && each.second.phase == codec::node_phase::open;
           });
}

codec::admission_terms node_impl::terms_for(node_id node, handshake::side side) const {
    using codec::admission_terms;
    const member_list& members = list_;
    admission_terms terms;
    terms.shared_types = types_.ids();
    std::erase_if(terms.shared_types, [&](std::uint64_t id) { return members.find_without(id) != 0; });

    const auto row = members.rows().find(node);
    terms.first_incarnation = members.rows().at(self().node).first_incarnation;
    terms.receiver_ban = row != members.rows().end() ? row->second.ban : 0;
    const bool is_known = row != members.rows().end() && !row->second.types.empty();
    const bool is_member = members.is_listed(node) && (is_known || !members.configured().empty());
    const bool is_dialer = side == handshake::side::dialer;
    const bool is_blank = members.rows().size() <= 1 && shard_.objects().size() == 0;
    // A starting node looks for its cluster at the addresses that it was given, if there are any.
    const bool seeks_cluster = is_established() ? is_dialer && is_blank : is_dialer || !expects_peers();
    terms.flags = (is_known ? admission_terms::knows_receiver : 0) |
                  (is_established() ? admission_terms::is_established : 0) |
                  (seeks_cluster ? admission_terms::seeks_cluster : 0);
    terms.flags |= terms.receiver_ban != 0 ? admission_terms::has_receiver_ban : 0;
    restore_.describe(terms);
    if (admits_restrictive_nodes_) {
        return terms;
    }
    terms.flags |= is_member ? 0 : admission_terms::checks_receiver;
    for (const auto& type : types_.all()) {
        const std::uint64_t id = shard_.objects().version_of(*type);
        if (std::ranges::binary_search(terms.shared_types, id)) {
            terms.written_types.push_back(id);
        }
    }
    std::ranges::sort(terms.written_types);
    return terms;
}

namespace {

/// True if this node and its linked peers are a majority of the members and `opponent`, which need not be a member.
[[nodiscard]] bool linked_members_outvote(const ack_exchange& acks, node_id opponent) {
    std::vector<node_id> voters = acks.others().members().electorate();
    std::erase(voters, opponent);
    const auto linked = std::ranges::count_if(voters, [&](node_id node) {
        return node == acks.others().members().self() ||
               std::ranges::any_of(acks.links(), [node](const auto& each) {
                   return each.second.peer.node == node && each.second.has_acked;
               });
    });
    return std::cmp_greater(2 * linked, voters.size() + 1);
}

[[nodiscard]] std::string describe_ban(node_id node) {
    return fmt::format(
        "node {} was removed for good, and stays out with its present data: restart it with an empty "
        "directory to join again",
        node);
}

} // namespace

result<> node_impl::expect_removable(const departure_plan& plan) const {
    const auto refuse = [&](std::string_view why) {
        return result<>::rejected(errc::invalid_request, fmt::format("node {} {}", plan.node, why));
    };
    const auto row = list_.rows().find(plan.node);
    if (list_.number() != 0) {
        return refuse("cannot be forgotten, since the member list is Raft-managed: remove it from the list "
                      "(member_service::remove)");
    }
    if (plan.node == self().node || mesh_.find(plan.node) != nullptr) {
        return refuse("is running: stop it first");
    }
    // A configured member stays one. But only its ban accepts the loss of its shards, so that it can return empty.
    if (!list_.configured().empty() && plan.kind != departure::with_loss && list_.is_listed(plan.node)) {
        return refuse(
            "cannot be forgotten in this way, since the members are configured: restart them without its "
            "id, and then forget it");
    }
    if (row == list_.rows().end()) {
        return refuse("has never been a member");
    }
    if (list_.is_banned(plan.node)) {
        return refuse("is forgotten already");
    }
    return expect_no_ban();
}

net::task<result<>> node_impl::remove_member(departure_plan wanted, net::nanoseconds timeout) {
    if (result<> allowed = expect_removable(wanted); !allowed) {
        co_return allowed;
    }
    const auto plan = std::make_shared<const departure_plan>(wanted);
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    const result<std::uint64_t> checked = co_await departures_.check(plan, deadline);
    // The node may have returned meanwhile.
    if (result<> allowed = checked ? expect_removable(wanted) : result<>(checked); !allowed) {
        co_return allowed;
    }
    members_.merge({.node = wanted.node, .ban = checked.value});
    co_return result<>(checked);
}

result<> node_impl::expect_no_ban() const {
    return is_banned_ ? result<>::rejected(is_outdated() ? errc::stale : errc::banned, describe_own_ban())
                      : result<>();
}

std::string node_impl::describe_own_ban() const {
    return is_outdated() ? describe_outdated(self().node) : describe_ban(self().node);
}

void node_impl::stay_out() {
    is_banned_ = true;
    if (!shard_.is_stopping()) {
        shard_.suspend();
    }
    set_fenced(true);
    shard_.objects().freeze(is_outdated() ? errc::stale : errc::banned);
    if (is_outdated()) {
        loop_.log(net::log_level::error, node_component, "data_outdated", describe_own_ban(),
                  {{"node", self().node}});
    } else {
        loop_.log(net::log_level::error, node_component, "banned", describe_own_ban(),
                  {{"node", self().node}});
    }
}

void node_impl::exchange_bans(const session_peer& peer) {
    const node_id node = peer.replica.node;
    const auto row = list_.rows().find(node);
    const bool has_ban = row != list_.rows().end() && row->second.ban != 0;
    // A banned peer's word does not count. If two sides have banned each other by force, both go on, apart.
    if (has_ban && row->second.bans(peer.first_incarnation)) {
        throw handshake_refused(close_reason::banned, describe_ban(node));
    }
    if (peer.receiver_ban != 0 && shard_.guard().is_valid_incarnation(peer.receiver_ban)) {
        members_.merge({.node = self().node, .ban = peer.receiver_ban});
    }
    if (is_banned_ || list_.is_banned(self().node)) {
        throw handshake_refused(is_outdated() ? close_reason::outdated : close_reason::banned,
                                describe_own_ban());
    }
    if (has_ban) {
        members_.merge(
            {.node = node, .first_incarnation = std::min(peer.first_incarnation, peer.replica.incarnation)});
    }
}

bool node_impl::relies_on_banned_peer() const {
    // A ban that this node has taken part in covers the process that it has met, and finds no link to it.
    const auto was_banned_before = [this](const auto& source) {
        const codec::member& row = list_.rows().at(source.first);
        return row.is_banned() && (row.ban < source.second || shard_.others().is_linked(source.first));
    };
    return list_.rows().at(self().node).may_lack_writes() &&
           std::ranges::any_of(loaded_from_, was_banned_before);
}

void node_impl::enforce_bans() {
    if (!is_banned_ && is_outdated()) {
        stay_out();
    }
    // An emptied node knows no bans. If it has loaded from a banned one, it must not pass that data on.
    if (!is_banned_ && relies_on_banned_peer()) {
        loop_.log(
            net::log_level::error, node_component, "loaded_from_banned_node",
            "this node has loaded its data from a node that was removed for good, so it shares that ban",
            {{"node", self().node}});
        members_.merge({.node = self().node, .ban = self().incarnation});
    }
    if (!is_banned_ && list_.is_banned(self().node) && !shard_.is_stopping()) {
        const std::uint64_t ban = list_.rows().at(self().node).ban;
        if (!has_past_ && others().known_nodes() == 0 && shard_.guard().is_valid_incarnation(ban)) {
            // This process began empty, and has met no node. Its data only seems older than the ban, as its clock is behind.
            overtake(ban);
            members_.merge({.node = self().node, .first_incarnation = self().incarnation});
        } else {
            stay_out();
        }
    }
    for (session* const each : mesh_.all()) {
        const session_peer& peer = each->peer();
        const auto row = list_.rows().find(peer.replica.node);
        if (row != list_.rows().end() && row->second.bans(peer.first_incarnation)) {
            mesh_.close(*each, close_reason::banned, describe_ban(peer.replica.node));
        } else if (is_banned_ && !peer.is_admin_client()) {
            mesh_.close(*each, is_outdated() ? close_reason::outdated : close_reason::banned,
                        describe_own_ban());
        }
    }
}

void node_impl::review_own_copy() {
    const codec::member& own = list_.rows().at(self().node);
    if (shard_.is_loading()) {
        // Otherwise, an emptied peer would take this node's remains for all that it has confirmed.
        if (shard_.has_disk() && shard_.disk()->is_damaged() && !own.may_lack_writes()) {
            members_.merge({.node = self().node, .standing = {.step = own.standing.step + 1}});
            work_.set();
        }
        return;
    }
    const bool is_first = opened_us_ == 0;
    opened_us_ = is_first ? cluster_time() : opened_us_;
    std::vector<node_id> heard;
    for (const auto& [node, row] : list_.rows()) {
        // Loading has fetched everything from the linked peers. The others count once they have reported a later time.
        const known_peer* const peer = shard_.others().find_latest(node);
        if (is_first && shard_.others().is_linked(node)) {
            loaded_from_[node] = row.incarnation;
        }
        if (node == self().node || (loaded_from_.contains(node) && !row.may_lack_writes()) ||
            (peer != nullptr && peer->joined_us > opened_us_)) {
            heard.push_back(node);
        }
    }
    const bool is_in_doubt = (is_first && !has_past_) || own.may_lack_writes();
    is_review_due_ = is_in_doubt && !list_.find_sole_holders(heard, self().node).empty();
    if (is_review_due_ != own.may_lack_writes()) {
        members_.merge({.node = self().node, .standing = {.step = own.standing.step + 1}});
        work_.set();
    }
}

void node_impl::mark_named_members() {
    const auto& rows = list_.rows();
    for (const target_status& each : targets()) {
        if (const auto row = rows.find(each.node); row != rows.end() && !row->second.is_named) {
            members_.merge({.node = each.node, .is_named = true});
        }
    }
}

void node_impl::update_routes() {
    members_.merge(
        {.node = self().node, .incarnation = self().incarnation, .address = address().value_or("")});
    std::map<node_id, std::string> addresses;
    for (const auto& [node, row] : list_.rows()) {
        if (node != self().node && list_.is_listed(node) && !row.is_banned() && !is_banned_) {
            addresses.emplace_hint(addresses.end(), node, row.address);
        }
    }
    mesh_.set_members(addresses);
    targets_.reset();
}

void node_impl::set_source(member_source& source) {
    source_ = &source;
    is_non_member_ = true;
    mesh_.announce_feature(codec::feature::raft_member_list);
}

void node_impl::adopt(const codec::raft_member_list& list) {
    has_read_list_.set();
    if (list.number != 0) {
        list_.adopt(list);
        placed_.holders().adopt(list);
        // The members have closed the incarnations of a node that has left, so its old data must not return.
        const codec::list_row* const own = find_row(list, self().node);
        if (own != nullptr && has_past_ && !source_->has_handed_over() &&
            own->left_in >= list_.rows().at(self().node).first_incarnation) {
            list_.merge({.node = self().node, .ban = own->left_in});
        }
        members_changed();
        enforce_bans(); // at once, since a banned node must not ask to join again
    }
    const bool was_non_member = std::exchange(is_non_member_, !list_.is_listed(self().node));
    if (was_non_member == is_non_member_ || shard_.is_stopping()) {
        return;
    }
    if (is_non_member_) {
        shard_.suspend();
    } else {
        shard_.life().load_again(loop_.now());
    }
    work_.set();
}

bool node_impl::is_held_back(node_id node) const noexcept {
    const session* const found = held_back_.empty() ? nullptr : mesh_.find(node);
    return found != nullptr && held_back_.contains(protocol_host::link_of(*found));
}

bool node_impl::has_weight(node_id refuser) const {
    // Newcomers do not know the members, so they cannot tell whether they are a majority.
    if (has_past_ && linked_members_outvote(shard_.progress(), refuser)) {
        return false;
    }
    // The refusal of a node that was removed since has no weight.
    const auto row = list_.rows().find(refuser);
    return row == list_.rows().end() || !row->second.is_removed();
}

void node_impl::open_link(link_id link) {
    session* const opened = protocols_.find(link);
    PHOENIX_ASSERT(opened != nullptr && held_back_.contains(link), "only a link that is held back is opened",
                   link);
    protocols_.open(loop_.now(), *opened);
    shard_.life().link_up(opened->peer().replica.node);
    detector_.link_up(loop_.now(), opened->peer().replica);
    held_back_.erase(link);
    record_peer(opened->peer().replica, true, {});
    work_.set();
}

void node_impl::close_link(link_id link, const std::string& why) {
    if (session* const closed = protocols_.find(link)) {
        mesh_.close(*closed, close_reason::not_member, why);
    }
}

void node_impl::set_leaving(leaving_step step) {
    protocols_.set_leaving(step);
    work_.set();
}

std::string node_impl::leaving_obstacle() const {
    const std::string unclaimed = placed_.find_unclaimed();
    return unclaimed.empty() ? protocols_.leaving_obstacle()
                             : unclaimed + " cannot move until this node opens the keyspace";
}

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
    shard_.add_status(now);
    if (restore_.is_pending() && !shard_.is_stopping()) {
        now.phase = codec::node_phase::loading;
        now.loading_obstacle = describe_loading();
    }
    if (log_) {
        now.memory.journal.used = log_->backlog_bytes();
        now.durability = log_->status();
    }
    now.is_fenced = now.is_fenced && !is_banned_;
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
    shard_.sum_up(now.convergence);
    return now;
}

digest256 repair_key_of(const std::string& cluster, const std::string& secret) {
    return hmac_sha256(secret, "state index", std::as_bytes(std::span(cluster)));
}

shard_settings node_impl::shard_settings_of(const node_options& options) {
    return {.loop = &loop_,
            .types = types_,
            .shard = shard_options_of(options),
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
    shard_.set_memory_shares(shard_options_of(options));
    if (log_) {
        log_->set_backlog_max(memory_.journal.share);
    }
}

} // namespace phoenix::replication::detail
