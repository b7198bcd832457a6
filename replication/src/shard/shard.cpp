#include "shard/shard.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <memory>
#include <set>
#include <utility>

namespace phoenix::replication::detail {

shard::shard(const context& given, const crdt::replica_id& self, const shard_options& options)
    : loop_(given.loop), members_(given.members), clocks_(given.clocks), work_(given.work), host_(given.host),
      id_(options.id), name_(options.name), objects_(given.types, self, options.store),
      delta_(objects_, members_.list(), options.delta),
      repair_(loop_, objects_, delta_.acks(), delta_.history(), given.calls, options.repair,
              options.delta.frames, options.repair_key, options.client_bytes_max / 2),
      durable_(objects_.self(), guard(), options.delta.frames), tokens_(loop_, delta_, options.cluster),
      life_(loop_, delta_.acks(), *this, options.life),
      gc_({loop_, ticked_, objects_, delta_, barriers_, members_, options.memory_max, options.objects_share,
           [this] {
               return repair_.is_busy() || (disk_ && disk_->is_writing_snapshot()) || is_collection_paused();
           }},
          options.gc),
      subscribers_(loop_, objects_, [this] { return host_.has_unsent_frames(); }),
      updates_(options.updates_kept) {
    objects_.set_wall_clock([this] { return clocks_.at(loop_.now()); });
    objects_.set_budget(loop_.background());
    objects_.set_packing_alert([this] { work_.set(); });
    guard().limit_incarnations([this] { return objects_.wall_time(); });
    delta_.set_corruption_check(
        {[this](const stored_object& object) { return repair_.prepare_check(object.index()); },
         [this](const stored_object& object) { return repair_.is_corrupt(object.index()); }});
    delta_.set_last_durable(
        [this](const crdt::replica_id& origin) { return durable_.last_durable_at_all(origin); });
    if (given.log != nullptr) {
        disk_.emplace(*given.log, options.id, objects_, delta_, members_, [this] { work_.set(); });
        durable_.set_own(&disk_->durable());
        gc_.set_disk(*disk_);
        custody_.set_disk(*disk_);
    }
    // The host of a placed shard has evidence of its own.
    life_.set_has_data(!members_.list().is_cluster());
    objects_.add_observer(*this);
    if (!may_write()) {
        objects_.freeze(errc::not_ready);
    }
}

shard::~shard() {
    objects_.remove_observer(*this);
}

void shard::log(net::log_level level, std::string_view key, const std::string& text,
                std::initializer_list<net::log_field> fields) const {
    if (name_.empty()) {
        return loop_.log(level, node_component, key, text, fields);
    }
    loop_.log(level == net::log_level::info ? net::log_level::debug : level, node_component, key,
              name_ + ": " + text, fields);
}

// --- Running.

std::vector<protocol*> shard::protocols() {
    // - The closings come first, since a peer must judge this node before it takes any of its data.
    // - The barriers follow the replicator, because a row waits for the batches of the last ack before it.
    // - Collection comes last, so that it sees the barriers that have passed in this tick.
    return {&closer(), &delta_, &repair_, &durable_, &barriers_, &gc_};
}

void shard::start(net::scope& children) {
    children.spawn(life_.run());
    children.spawn(delta_.receive_transfers());
    children.spawn(close_full_batches());
    children.spawn(subscribers_.run());
    children.spawn(repair_.run());
    gc_.start(children);
}

void shard::changed_locally(const stored_object& object) noexcept {
    if (updates_.is_enabled()) {
        updates_.add(object, loop_.now(), self().incarnation, delta_.last_own_batch());
    }
    if (!is_collecting_ || subscribers_.changes().reports_local(object) ||
        objects_.pending_changes() >= delta_.options().batch_changes_max) {
        // A closed incarnation must find out that it is outdated before it sends a batch (closings::tick).
        work_.set(delta_.last_own_batch() == 0 ? news::progress : news::batches);
    }
    if (is_batch_full()) [[unlikely]] {
        batch_filled_.set_urgently();
    }
}

net::task<> shard::close_full_batches() {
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

void shard::before_tick() {
    if (is_loading() && (objects_.pending() > 0 || delta_.last_own_batch() > 0)) [[unlikely]] {
        members_.list().formats().use();
    }
    writes_.before_tick();
    if (disk_) {
        disk_->tick();
        if (durable_.is_sync_wanted()) {
            disk_->sync();
        }
    }
}

net::monotonic_time shard::after_tick(news found, bool has_sent) {
    const bool has_progress = includes(found, news::progress);
    const std::pair revisions(objects_.changes(), delta_.revision());
    const bool has_changed = std::exchange(ticked_revisions_, revisions) != revisions;
    if (has_progress) {
        progress_due_ = net::no_deadline;
    } else if (has_changed) {
        announce_changes();
    }
    is_collecting_ = !disk_ && delta_.is_collecting(loop_.now());
    subscribers_.notify(has_sent);
    writes_.update();
    reads_.update();
    tokens_.update();
    if (!is_throttled()) {
        unthrottled_.set();
    }
    if (has_progress) {
        ticked_.notify();
        check();
    } else {
        ticked_.notify_unconditional();
    }
    return std::min({progress_due_, life_.notice(), objects_.pack(loop_.now(), !census().is_short())});
}

void shard::announce_changes() {
    // Collection, expiry and repair would make each write slower, so they see many at once. An ack usually causes their
    // tick before this time.
    constexpr net::nanoseconds delay_max = std::chrono::milliseconds(40);
    const net::monotonic_time now = loop_.now();
    try {
        progress_due_ = std::min({progress_due_, now + delay_max, census().serve(now)});
    } catch (const std::exception&) {
        progress_due_ = now; // the collector repeats the call, and reports the failure
    }
    if (census().is_short() || barriers_.awaits_batches()) [[unlikely]] {
        work_.set(news::progress);
    }
}

void shard::check() const noexcept {
    PHOENIX_ASSERT(may_write() || objects_.is_frozen(),
                   "a fenced, departing or stopping shard accepts no writes", is_fenced_, refuses_writes_,
                   is_stopping());
    PHOENIX_ASSERT(is_loading() || has_loaded_.is_set(), "no caller waits for a shard that has loaded");
    PHOENIX_ASSERT(is_stopping() || (!custody_.is_stopping() && !is_over_.is_set()),
                   "only a stopping shard hands over");
}

void shard::frame_received(link_id link, const crdt::replica_id& peer, codec::frame_kind kind) {
    if (is_loading()) [[unlikely]] {
        record_loading_progress(link, peer.node, kind);
    }
    if (objects_.skipped_types().size() != skipped_types_) {
        log_skipped_types(peer);
        publish_capabilities();
    }
}

void shard::log_skipped_types(const crdt::replica_id& sender) {
    const std::vector<std::uint64_t>& announced = members_.list().rows().at(self().node).skipped;
    for (const std::uint64_t type : objects_.skipped_types()) {
        if (!std::ranges::binary_search(announced, type)) {
            const object_type* const known = objects_.types().find(type);
            log(net::log_level::warning, "type_skipped",
                fmt::format("skipped data from node {}{}: give this node the types of its peers",
                            to_string(sender),
                            known != nullptr ? " of type " + quote_key(known->name()) +
                                                   ", which this node's version cannot hold"
                                             : " of the unknown type " + type_to_string(type)),
                {{"node", self().node}, {"peer", sender.node}, {"type", type}});
        }
    }
}

void shard::members_changed() {
    // A placed shard can move to any member.
    const member_list& members = members_.list().cluster();
    objects_.select_versions([&](std::uint64_t type) { return members.find_without(type); },
                             [&](const object_type& type) {
                                 return members.formats().is_pending(
                                     format_catalog::name_of_type(type.name()));
                             });
    objects_.set_mixed_types([&](const object_type& type) {
        return !members.hash_alike(format_catalog::name_of_type(type.name()));
    });
    gc_.members_changed();
}

void shard::set_memory_shares(const shard_options& options) {
    delta_.set_log_limits(options.delta);
    gc_.set_limits(options.gc);
    census().set_limit(options.memory_max, options.objects_share);
    work_.set();
}

net::monotonic_time shard::hurry_times() {
    const net::nanoseconds pause = census().hurried_pause();
    if (!gc_.expiry().hurry(loop_.now())) {
        return net::no_deadline;
    }
    work_.set();
    return net::later(loop_.now(), pause);
}

void shard::pause_collection(node_id caller, net::monotonic_time until) {
    collection_pauses_[caller] = until;
    if (std::erase_if(collection_pauses_, [this](const auto& each) { return each.second <= loop_.now(); }) >
        0) {
        work_.set();
    }
}

bool shard::is_collection_paused() const noexcept {
    return std::ranges::any_of(collection_pauses_,
                               [this](const auto& each) { return each.second > loop_.now(); });
}

// --- Loading and stopping.

net::task<> shard::caught_up() {
    // Check again after waking up: the shard may have been suspended before this task resumed.
    do {
        co_await has_loaded_.wait();
    } while (!has_loaded_.is_set());
    if (!delta_.acks().has_opened()) {
        throw_error(errc::stopping,
                    fmt::format("node {} stops before it has caught up with its peers", self().node));
    }
}

std::uint64_t shard::last_block_change() {
    if (delta_.blocks().is_torn()) {
        blocks_seen_ = {};
        return UINT64_MAX;
    }
    if (objects_.is_kept_together() || blocks_seen_ != delta_.blocks().last()) {
        blocks_seen_ = delta_.blocks().last();
        last_block_change_ = objects_.changes();
    }
    return last_block_change_;
}

net::task<> shard::until_whole() {
    while (is_torn() && !life_.is_closed()) {
        static_cast<void>(co_await ticked_.wait_until(net::no_deadline));
    }
    if (delta_.blocks().is_torn()) {
        throw_error(errc::stopping, fmt::format("node {} stops before it has all of a batch", self().node));
    }
}

void shard::suspend() {
    has_loaded_.reset();
    life_.suspend();
}

void shard::record_loading_progress(link_id from, node_id peer, codec::frame_kind kind) {
    using codec::frame_kind;
    const auto link = delta_.links().find(from);
    if (link == delta_.links().end()) {
        return;
    }
    if ((kind == frame_kind::transfer_objects || kind == frame_kind::transfer_part) &&
        delta_.incoming().is_active_from(link->second.peer)) {
        // A node takes one transfer at a time, so the other peers have to wait.
        life_.record_progress(0);
    } else if ((kind == frame_kind::batch || kind == frame_kind::batch_part) &&
               link->second.receiver.held_bytes() > 0) {
        life_.record_progress(peer);
    }
}

void shard::loading_blocked() {
    const std::string obstacle = loading_obstacle();
    if (obstacle.empty()) {
        return;
    }
    log(net::log_level::warning, "loading_blocked", "this node keeps loading, because " + obstacle,
        {{"node", self().node}, {"reason", obstacle}});
}

std::string shard::conflict() const {
    return delta_.rejoin().retired().has_refused()
               ? "its data differs from the incarnations that a peer has retired"
               : host_.loading_obstacle();
}

std::string shard::describe_awaited(const opening_obstacle& obstacle) const {
    if (const auto* const wait = std::get_if<awaited::witnesses>(&obstacle)) {
        return wait->nodes.empty() ? "a peer" : describe_nodes(wait->nodes);
    }
    if (const auto* const wait = std::get_if<awaited::sources>(&obstacle)) {
        return describe_nodes(wait->nodes) + " (loaded, but not all data has arrived)";
    }
    if (const auto* const wait = std::get_if<awaited::loading_peers>(&obstacle)) {
        return describe_nodes(wait->nodes) + " (linked, but still loading: see there)";
    }
    if (const auto* const wait = std::get_if<awaited::absent_nodes>(&obstacle)) {
        return describe_nodes(wait->nodes) + " (not linked)";
    }
    return std::holds_alternative<awaited::founding>(obstacle) ? "the founding of its cluster"
                                                               : "a peer that it is in conflict with";
}

std::string shard::loading_obstacle() const {
    if (!is_loading()) {
        return is_torn() ? "it may have only a part of a node::batch(), and waits for the rest" : "";
    }
    const opening_obstacle* const obstacle = life_.obstacle();
    if (std::string found = conflict(); !found.empty() || obstacle == nullptr) {
        return found;
    }
    if (const auto* const wait = std::get_if<awaited::majority>(obstacle)) {
        const std::string missing = host_.missing_peers();
        return fmt::format(
            "it is a guest, and needs the data of a majority of the members: it reaches {} of {}{}",
            wait->heard.sources, wait->heard.members,
            missing.empty() ? "" : ", and has no link to " + missing);
    }
    if (std::holds_alternative<awaited::founding>(*obstacle)) {
        const std::string why = host_.describe_founding();
        return why.empty() ? why : "it belongs to no cluster yet, and " + why;
    }
    const std::string whom = describe_awaited(*obstacle);
    const auto* const damage = std::get_if<awaited::witnesses>(obstacle);
    if (damage == nullptr) {
        return fmt::format(
            "it has no data of its own, and waits for {}. If a node will never come, remove it, or "
            "restart one node with a lenient start (node_options::life.starts_leniently)",
            whom);
    }
    if (damage->is_hopeless) {
        return fmt::format(
            "its data is damaged ({}), and too few members are intact to show that no confirmed write is "
            "lost. No member is absent, so waiting will not help. To accept a possible loss, stop this node, "
            "and repair the directory (repair_directory, or phoenix-admin). New, emptied or damaged: {}",
            disk_->damage(), whom);
    }
    return fmt::format(
        "its data is damaged ({}), and it waits for intact data from {}. To go on without that, "
        "repair the directory (repair_directory, or phoenix-admin)",
        disk_->damage(), whom);
}

void shard::loaded(const loading_gaps& gaps) {
    work_.set();
    members_.list().formats().use();
    if (members_.list().is_cluster()) {
        clocks_.judge(loop_.now());
    }
    if (!members_.list().is_cluster() && disk_ && !disk_->is_filled()) {
        // A repair can leave changes whose batches are lost. Until they are published, the copy passes no barrier, and
        // so confirms no write. It has heard the other copies by now, and still waits for batches that they have.
        delta_.rejoin().uncovered().stop_waiting(loop_.now());
    }
    if (codec::is_guest(self().node) && may_write()) {
        objects_.thaw();
    }
    has_loaded_.set();
    host_.loaded();
    const std::string ignored = gaps.ignored ? describe_awaited(*gaps.ignored) : "";
    if (gaps.ignored) {
        ++lenient_starts_;
        log(net::log_level::warning, "lenient_start",
            "the start is lenient, so this node opens although the cluster's data may be missing: it was "
            "waiting for " +
                ignored,
            {{"node", self().node}, {"missing", ignored}});
    }
    std::string missing = host_.missing_peers();
    for (const auto& [node, fault] : gaps.stalled) {
        log(net::log_level::warning, "loading_stalled",
            fmt::format("loading ends without node {}, which is linked but {}: it may have more data, "
                        "so check its log",
                        node, fault),
            {{"node", self().node}, {"peer", node}, {"reason", std::string(fault)}});
        missing += (missing.empty() ? "node " : ", node ") + std::to_string(node);
    }
    missing = missing.empty() ? ignored : missing;
    const bool is_complete = missing.empty();
    log(is_complete ? net::log_level::info : net::log_level::warning, "caught_up",
        is_complete
            ? "this node has caught up with its peers"
            : "this node has finished loading without these peers, which may have more data: " + missing,
        {{"node", self().node}, {"complete", is_complete}, {"missing", missing}});
}

void shard::begin_stop() {
    freeze();
    delta_.close_batch(loop_.now());
    if (!disk_) {
        delta_.rejoin().publish_leftovers(loop_.now());
    }
    delta_.request_acks();
    life_.stop();
    custody_.begin_stop();
    has_loaded_.set();
    work_.set();
    log(net::log_level::info, "stopping",
        codec::is_guest(self().node) ? "stopping once a majority has the writes of this guest"
                                     : "stopping once a peer has everything that this node has",
        {{"node", self().node}});
}

void shard::handed_over() {
    work_.set();
    if (const std::uint64_t left = life_.undelivered()) {
        log(disk_ ? net::log_level::info : net::log_level::warning, "undelivered",
            fmt::format("stopping with {}{} of changes that no linked peer has: {}", left,
                        left == 1 ? " batch" : " batches",
                        disk_ ? "peers get them when this node returns" : "they may be lost with this node"),
            {{"node", self().node}, {"batches", left}});
    }
    custody_.end_stop(*life_.find_handover());
    is_over_.set();
}

net::task<> shard::until_handed_over() {
    co_await is_over_.wait();
}

void shard::close() noexcept {
    unthrottled_.set();
    has_loaded_.set();
    life_.close();
    ticked_.notify_unconditional();
    gc_.close();
    if (disk_) {
        disk_->close();
    }
    freeze();
}

// --- Identity and admission of writes.

std::uint64_t shard::highest_incarnation(node_id node) const {
    std::uint64_t highest = 0;
    if (const known_peer* const known = others().peers().find(node)) {
        highest = known->replica.incarnation;
    }
    // A process that has written nothing leaves only its row in the member list on disk. Peers that receive this row
    // would ignore the barrier answers of a lower incarnation.
    const auto& rows = members_.list().rows();
    if (const auto row = rows.find(node);
        node == self().node && row != rows.end() && row->second.incarnation > self().incarnation) {
        highest = std::max(highest, row->second.incarnation);
    }
    // A closed incarnation may stem from a backup, and have neither a row nor batches.
    for (const crdt::dot_vector::entry& each : members_.list().closings().completed().ended) {
        if (each.replica.node == node) {
            highest = std::max(highest, each.replica.incarnation + 1);
        }
    }
    // Even if an incarnation never had a link to this node, its batches may have arrived through other nodes.
    for (const auto& [origin, number] : delta_.joined()) {
        if (origin.node == node) {
            highest = std::max(highest, origin.incarnation);
        }
    }
    return highest;
}

void shard::begin_incarnation(std::uint64_t incarnation, const std::function<void()>& close_links) {
    static_cast<void>(writes_.mark());
    delta_.begin_incarnation(loop_.now(), incarnation);
    publish_capabilities();
    close_links();
    if (disk_) {
        disk_->update_owner();
    }
    gc_.restart();
}

[[gnu::cold]] void shard::rename_origins(const crdt::detail::replica_renaming& renaming) {
    delta_.rejoin().publish_leftovers(loop_.now());
    for (std::size_t index = 0; index < objects_.table().indices(); ++index) {
        const stored_object* const found = objects_.table().find_at(index);
        if (found == nullptr) {
            continue;
        }
        const std::unique_ptr<unpacked_object> copy = found->clone();
        crdt::byte_writer state;
        {
            const crdt::detail::replica_renaming::scope renamed(renaming);
            copy->write_state(state);
        }
        try {
            objects_.restore(copy->type().id(), copy->key(), state.bytes());
        } catch (const crdt::decode_error& e) {
            log(net::log_level::error, "early_write_dropped",
                fmt::format(
                    "dropped the writes to {}, which cannot move to a later incarnation ({}): correct the "
                    "clock, and write again",
                    quote_key(copy->key()), e.what()),
                {{"node", self().node}});
            objects_.restore(copy->type().create(copy->key()));
        }
    }
    crdt::hybrid_clock& clock = objects_.timestamps();
    clock = crdt::hybrid_clock(clock.options(), {renaming.moved(clock.last().wall_us), clock.last().logical});
    delta_.rename_origins(renaming);
    writes_.rename_origins(renaming);
    if (disk_) {
        // Later batches fit the old timestamps in the journal, but not the old names.
        renaming.incarnations.empty() ? disk_->request_snapshot() : disk_->forget_batches();
    }
    log(net::log_level::warning, "early_writes_renamed",
        "this node has moved early writes to another incarnation or time, since their writer's clock was "
        "wrong",
        {{"node", self().node}});
    work_.set();
}

void shard::publish_capabilities() {
    skipped_types_ = objects_.skipped_types().size();
    members_.merge({.node = self().node,
                    .incarnation = self().incarnation,
                    .types = objects_.types().ids(),
                    .skipped = objects_.skipped_types(),
                    .marks = members_.list().is_cluster() ? members_.list().formats().marks()
                                                          : std::vector<std::uint64_t>()});
}

void shard::freeze() noexcept {
    if (!objects_.is_frozen()) {
        objects_.freeze(errc::stopping);
    }
}

void shard::set_fenced(bool is_fenced) noexcept {
    is_fenced_ = is_fenced;
    quorum_.set_fenced(is_fenced);
    if (may_write()) {
        objects_.thaw();
    } else {
        objects_.freeze(is_fenced ? errc::fenced : errc::stopping);
    }
}

std::optional<batch_vector> shard::refuse_writes() {
    refuses_writes_ = true;
    freeze();
    delta_.close_batch(loop_.now());
    delta_.rejoin().publish_leftovers(loop_.now());
    await_reports();
    return delta_.joined();
}

void shard::await_reports() {
    writes_.await_reports(delta_.joined());
    work_.set();
}

void shard::accept_writes() noexcept {
    refuses_writes_ = false;
    if (may_write()) {
        objects_.thaw();
    }
}

acknowledgements shard::depart(departure_state& state) {
    if (!state.owed || state.poll.self != self()) {
        state = {};
        state.owed = refuse_writes();
        if (!state.owed) {
            return {};
        }
        state.barrier = barriers_.ask();
    }
    static_cast<void>(reads_.count(state.poll));
    reads_.ask_linked(state.poll);
    return quorum_.count(consistency_level::all, false, [&](const known_peer& peer) {
        // A failed disk does not hold barriers up for ever.
        const bool is_saved =
            !durable_.is_durable_at(peer.replica, {}) || durable_.is_durable_at(peer.replica, *state.owed);
        return state.poll.answers.contains(peer.replica) &&
               barriers_.answer_of(peer.replica.node) >= state.barrier && is_saved;
    });
}

// --- Waiting for other replicas and for the disk.

write_mark shard::mark() {
    work_.set();
    return writes_.mark();
}

std::uint64_t shard::close_batch() {
    if (delta_.has_open_batch()) {
        delta_.close_batch(loop_.now());
        work_.set();
    }
    return delta_.last_own_batch();
}

causal_token shard::token() {
    if (delta_.has_open_batch()) {
        // The batch would otherwise wait for its pacing timer, although issue() closes it.
        work_.set();
    }
    return tokens_.issue();
}

net::task<> shard::throttle() {
    if (delta_.has_uncounted_lag()) {
        work_.set();
        co_await net::next_turn();
    }
    while (is_throttled()) {
        unthrottled_.reset();
        co_await unthrottled_.wait();
    }
}

std::function<std::optional<acknowledgements>()> shard::watch_level(const object_type& type,
                                                                    consistency_level wanted) {
    // In these two cases, a local writer awaits until_durable().
    const bool needs_disk = disk_ && (type.kept() == durability::disk ||
                                      (type.kept() == durability::interval && is_disk_behind()));
    if (wanted.is_local() && !needs_disk) {
        return {};
    }
    write_mark written = mark();
    written.type = type.id();
    writes_.request_sync(written, wanted);
    if (!wanted.is_local()) {
        writes_.await_reports(delta_.covered());
    }
    if (needs_disk) {
        writes_.request_sync(written, consistency_level::local.durable());
    }
    // A write that has changed nothing relies on an earlier one, which any node may have made.
    return [this, written, wanted, needs_disk, received = delta_.covered()] {
        const auto shortfall = [&](consistency_level level) {
            acknowledgements found = writes_.acknowledged(written, level, received);
            return level.is_met_by(found) ? std::nullopt : std::optional(std::move(found));
        };
        const auto too_few = shortfall(wanted);
        return !too_few && needs_disk ? shortfall(consistency_level::local.durable()) : too_few;
    };
}

net::task<result<transfer_status>> shard::request_full_sync(node_id peer) {
    struct completion {
        result<transfer_status> synced;
        net::event finished;
    };

    // Shared, since the transfer outlives this task if the task is cancelled.
    const auto shared = std::make_shared<completion>();
    delta_.request_full_sync(peer, [shared](const result<transfer_status>& synced) {
        shared->synced = synced;
        shared->finished.set();
    });
    work_.set();
    co_await shared->finished.wait();
    co_return shared->synced;
}

} // namespace phoenix::replication::detail
