#include "keyspace/shard_replica.hpp"

#include <phoenix/config.hpp>

#include "cluster/failure_detector.hpp"
#include "keyspace/rendezvous.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

using codec::copy_stage;

// --- When a copy may serve.
//
// A *copy* is a shard's data on one node. A *replica* is a node to which the member list assigns the shard, and a
// *holder* is any node that may have a copy (cluster/holder_record.hpp). A copy is *counted* while a confirmed write may
// rely on it, and a *quorum* of counted copies overlaps every majority that has confirmed one (quorum_rules.hpp).
//
// **A copy serves reads and writes if it is open, and its node is responsible for the shard.** Otherwise, the caller is
// sent elsewhere. A replica is responsible. A former replica stands in while it is counted and sees no open replica, so
// that a move causes no outage. No node is responsible once it has begun to hand its copy over, or while it stops, is
// fenced, or has asked for its removal, which is the last step of leaving. Nor does a node serve while it restores a
// backup (node/backup/restoration.hpp).
//
// **A copy opens once it has caught up with the copies that it can reach, and has evidence that it lacks no durable
// write that still exists.** Every copy begins closed, and stays so until the node's ordinary objects have loaded. The
// evidence depends on the copy's past:
//
// - *After a restart with an intact disk*, a counted copy is its own evidence, as in Raft. It may have lost writes that
//   it had confirmed only in memory. To fetch these, it waits until all members have announced the same placement, but
//   only until the load timeout. If the other copies with such a write are cut off, a majority read can miss it.
// - *After a move*, the new copy has nothing. It needs the answers of a quorum, or of all holders
//   (shard_quorum::may_open). In the second case, it opens with whatever has survived. If no whole copy has, it stays
//   closed until that loss is accepted (whole_copies.hpp). It waits without a limit, unless the keyspace is a cache
//   (keyspace_options::is_cache).
// - *After an emptied or damaged disk*, or a restart without a disk, it needs the same. This copy may have confirmed
//   writes that it has lost. If it opened at once, it could complete a majority in which no copy has them.
//
// An open copy closes again if it may have missed confirmed writes, such as a copy that is no longer counted, and whose
// node becomes a replica again.
//
// **A node's own requests never go behind its disk.** A restored copy may have writes that no other copy has. An update
// at another replica would then start from an older value, and replace them. So the requests wait for an intact copy,
// which opens within the load timeout. Any other copy may stay closed for long, so they go to a replica that has
// reported all of its batches (may_forward).
//
// **Serving is not confirming.** At the level `local`, the serving copy answers alone, and may lag. For any other
// level, it counts copies (request_server::count):
//
// - *A write* counts the open copies that have it and are `confirming`. A new copy serves at once, but becomes
//   `confirming` only when a quorum knows of it. Otherwise, a later read could overlook it (shard_quorum::count_write).
// - *A majority read* waits until this copy has everything that a quorum of open, counted copies had after the read
//   began. These overlap every majority that has confirmed a write (shard_quorum::count_read).
//
// The ordinary objects have a copy on every node, and simpler rules. The node's own program may read and write them
// even while it loads. The copy serves clients, and counts towards a read barrier, only once it has caught up
// (shard/progress/loading.hpp). Without data of its own, it needs evidence for that, too (start_evidence.hpp),
// unless its start is lenient.

bool shard_replica::serves() const noexcept {
    return stage() == copy_stage::loaded && is_responsible() && !space_.shared.is_restoring;
}

bool shard_replica::may_forward(link_id link) const {
    // An incomplete copy has no channels, and so never delivers anything.
    if (!restored_ || stage() == copy_stage::absent) {
        return true;
    }
    // A forwarded write could arrive here after this copy has opened, and the next request would miss it.
    const bool opens_soon = stage() == copy_stage::loading && !space_.shared.gives_up_shards &&
                            std::ranges::binary_search(replicas_, space_.shared.self.node) && is_intact();
    return !opens_soon && has_restored_batches(link);
}

bool shard_replica::has_restored_batches(link_id link) const {
    const auto channel = copy_->channels().find(link);
    return channel != copy_->channels().end() &&
           restored_->leq(copy_->data().progress().links().at(channel->second.id).has);
}

void shard_replica::forget_restored_batches() {
    const auto has_them = [this](node_id node) {
        return node == space_.shared.self.node || std::ranges::any_of(servers_, [&](link_id link) {
                   return peers_.at(link).node == node && has_restored_batches(link);
               });
    };
    if (std::ranges::all_of(replicas_, has_them)) {
        restored_.reset();
    }
}

bool shard_replica::has_opened_everywhere() const noexcept {
    const auto has_opened = [this](node_id node) {
        return node == space_.shared.self.node
                   ? counts_here()
                   : std::ranges::any_of(peers_, [node](const auto& each) {
                         return each.second.node == node && each.second.is_loaded_replica();
                     });
    };
    return space_.shared.has_started && space_.awaited.empty() && !replicas_.empty() &&
           std::ranges::all_of(replicas_, has_opened);
}

bool shard_replica::is_responsible() const noexcept {
    // A request can arrive between the fencing of the node and the tick that updates `gives_up_shards`.
    if (space_.shared.gives_up_shards || space_.shared.node.is_fenced() || is_departing()) {
        return false;
    }
    return is_replica_ || (quorum_->is_counted(space_.shared.self.node) && !has_loaded_peer());
}

bool shard_replica::may_finish_loading() {
    // After this, the shard catches up with all its channels, and opens. It would miss a copy that has no channel.
    const auto lacks_channel = [this](const auto& each) {
        return each.second.has_data() && !copy_->channels().contains(each.first);
    };
    if (stage() != copy_stage::loading || !space_.shared.has_started ||
        std::ranges::any_of(peers_, lacks_channel)) {
        return false;
    }
    const bool is_late = load_deadline_ <= space_.shared.node.loop->now();
    if (is_intact() && (space_.awaited.empty() || is_late)) {
        return true;
    }
    return quorum_->may_open(is_late) && (space_.options.is_cache || keeper_.sees_whole_copy() ||
                                          (keeper_.knows_no_keeper() && quorum_->has_heard_all_peers()));
}

bool shard_replica::is_remembered() {
    // A node that is alone has nobody to tell, and makes no entry that could hide an earlier one.
    return space_.options.is_cache || keeper_.may_replace_lost_copy() || quorum_->may_any_confirm() ||
           keeper_.is_entry_stored();
}

shard_quorum::tally shard_replica::count_write(std::span<const node_id> acknowledged,
                                               std::size_t copies) const {
    shard_quorum::tally found = quorum_->count_write(acknowledged, copies);
    // The entry cannot come before all members have announced. This node may have been emptied without knowing it, so
    // the half of the members that shard_keeper::knows_no_keeper() asks for could be this node and others that never
    // had the earlier entry.
    if (keeper_.lacks_entry() && copies > 0 && space_.shared.members.size() > 1) [[unlikely]] {
        std::vector<node_id> missing;
        std::ranges::set_union(found.missing, space_.unreachable, std::back_inserter(missing));
        found.missing = std::move(missing);
        found.is_met = false;
    }
    return found;
}

node_id shard_replica::lost_with() const {
    const node_id missed = keeper_.missed_keeper();
    const bool is_lost =
        missed != 0 && stage() != copy_stage::loaded && servers_.empty() && absent_holders().empty();
    return is_lost ? missed : node_id();
}

void shard_replica::update_keeper() {
    if (keeper_.replaces_lost_copy()) {
        close();
    }
    if (stage() == copy_stage::loaded) {
        keeper_.advance();
        has_reported_loss_ = false;
    }
    keeper_.update_entry(is<no_copy>());
    keeper_.watch_for_loss();
    if (const node_id node = is_replica_ && !has_reported_loss_ ? lost_with() : node_id()) {
        has_reported_loss_ = true;
        log(net::log_level::error, "shard_lost", "this copy stays closed; " + advice_on_loss(node));
    }
}

bool shard_replica::is_intact() const {
    return std::get<filled>(life_).opened != opening::none && quorum_->is_counted(space_.shared.self.node);
}

// --- Input.

void shard_replica::reassign(net::monotonic_time now) {
    const service_state& shared = space_.shared;
    replicas_ = space_.assigned[number_];
    const bool was_replica =
        std::exchange(is_replica_, shared.has_started && !shared.gives_up_shards &&
                                       std::ranges::binary_search(replicas_, shared.self.node));
    if (copy_ == nullptr || copy_->data().is_stopping()) {
        return;
    }
    replication::detail::shard& data = copy_->data();
    data.members_changed();
    data.set_fenced(shared.node.is_fenced());
    if (shared.is_stopping) {
        return data.begin_stop();
    }
    if (is_replica_ && !was_replica) {
        load_deadline_ = net::later(now, shared.options.load_timeout);
        // Writes have met their level without a copy that is not counted.
        if (!quorum_->is_counted(shared.self.node)) {
            close();
        }
    }
}

void shard_replica::link_up(link_id link) {
    peers_[link] = {.node = space_.shared.links.at(link).replica.node, .announced = {.shard = number_}};
    if (quorum_) {
        quorum_->restart();
    }
}

void shard_replica::link_down(net::monotonic_time now, link_id link) noexcept {
    if (copy_ != nullptr) {
        copy_->close_channel(now, link);
        quorum_->restart();
    }
    if (const source* const from = find_source(); from != nullptr && from->link == link) {
        release_source();
    }
    peers_.erase(link);
    servers_.erase(link);
}

void shard_replica::receive(net::monotonic_time now, link_id link, const codec::announced_copy& theirs) {
    const copy_stage before = std::exchange(peers_.at(link).theirs, theirs).stage;
    if (quorum_ && theirs.stage != before) {
        quorum_->restart();
    }
    // A newcomer begins empty, and loads from this copy. One with data shows that this node has lost an earlier copy.
    if (is<filled>() && std::get<filled>(life_).opened == opening::alone && before == copy_stage::absent &&
        peers_.at(link).has_data()) {
        close();
    }
    if (theirs.serves) {
        servers_.insert(link);
    } else {
        servers_.erase(link);
    }
    needs_review_ = true;
    // The channel cannot wait for the next tick, since its first envelope may be the next frame.
    if (copy_ != nullptr) {
        update_channel(now, link);
    }
}

void shard_replica::receive(net::monotonic_time now, link_id link, const codec::channel_frames& part) {
    if (copy_ == nullptr) {
        return;
    }
    if (find_source() != nullptr) {
        count_moved(now, part.frames.size());
    }
    const bool was_incomplete = copy_->is_incomplete();
    copy_->receive(now, link, part);
    if (copy_->is_incomplete() && !was_incomplete) {
        log(net::log_level::error, "shard_incomplete",
            "this node cannot hold the shard, since it lacks a type or has too low limits: restart it with "
            "the types and limits of the other members");
    }
}

// --- Ticks.

bool shard_replica::is_review_due() const {
    return !counts_here() || is_removal_due_ || quorum_->is_busy() ||
           members_seen_ != copy_->members().changes().count();
}

net::monotonic_time shard_replica::tick(net::monotonic_time now, news found, bool is_in_use,
                                        announcements& outgoing) {
    // Batches concern the replica only while it loads, hands over or changes its standing.
    const bool is_steady =
        copy_ != nullptr && is_running_ && !needs_review_ && !restored_ && !is_review_due();
    found |= is_steady && now < due_ ? copy_->take_news(now) : news::all;
    return includes(found, news::progress) ? tick_all(now, is_in_use, outgoing)
                                           : std::min(due_, copy_->tick(now, found));
}

net::monotonic_time shard_replica::tick_all(net::monotonic_time now, bool is_in_use,
                                            announcements& outgoing) {
    if (is_replica_ && is<no_copy>()) {
        create_copy(now);
    }

    if (copy_ != nullptr) {
        if (!std::exchange(is_running_, true)) {
            space_.shared.node.spawn(shard_copy::run(copy_));
            // The recovery may have skipped types.
            copy_->data().publish_capabilities();
        }
        watch_identity(now);
        needs_review_ = needs_review_ || is_review_due();
        if (needs_review_) {
            advance(now, is_in_use);
        }
    }
    // A sync causes no review.
    if (needs_review_ || (!keeper_.is_whole() && !peers_.empty() && counts_here())) {
        update_keeper();
    }
    net::monotonic_time copy_due = net::no_deadline;
    net::monotonic_time due = net::no_deadline;
    if (copy_ != nullptr) {
        const bool was_loading = copy_->data().is_loading();
        copy_due = copy_->tick(now, news::all);
        if (restored_ && stage() == copy_stage::loaded) [[unlikely]] {
            forget_restored_batches();
        }
        due = std::min({space_.shared.gives_up_shards ? net::no_deadline : identity_.renewal_due(),
                        is_removal_due_ ? next_removal_ : net::no_deadline, quorum_->next_tick(now),
                        was_loading && load_deadline_ > now ? load_deadline_ : net::no_deadline});
    }
    if (space_.shared.next_move > now && needs_source()) {
        due = std::min(due, space_.shared.next_move);
    }
    const codec::announced_copy before = std::exchange(announced_, describe());
    announced_.is_whole = keeper_.is_whole();
    const bool has_changed = before != announced_;
    if (std::exchange(needs_review_, has_changed) || has_changed) {
        announce(outgoing);
    }
    check();
    due_ = std::exchange(has_new_standing_, false) || has_changed ? now : due;
    return std::min(due_, copy_due);
}

void shard_replica::advance(net::monotonic_time now, bool is_in_use) {
    if (is_replica_ && stage() == copy_stage::empty) {
        advance_filling(now);
    } else {
        release_source();
    }
    update_members(now);
    update_channels(now);
    if (counts_here()) {
        const std::uint64_t changes = copy_->members().changes().count();
        quorum_->advance(now, is_remembered());
        has_new_standing_ = copy_->members().changes().count() != changes;
        if (opening& opened = std::get<filled>(life_).opened;
            opened == opening::alone && quorum_->counted().size() > 1) {
            opened = opening::usual;
        }
    }
    if (keeper_.lacks_entry() && keeper_.is_entry_stored()) {
        keeper_.confirm_entry();
        has_new_standing_ = true;
    }
    if (is_replica_ && role() == shard_role::loading && load_deadline_ <= now && !has_warned_ &&
        find_source() == nullptr) {
        warn_of_absent_holders();
    }
    if (must_keep_copy()) {
        if (is_departing()) {
            std::get<filled>(life_).departure.reset();
            copy_->data().accept_writes();
        }
    } else if (is_handed_over() && !is_in_use) {
        drop_copy(now);
    }
}

// --- Identity.

void shard_replica::create_copy(net::monotonic_time now) {
    const service_state& shared = space_.shared;
    shared.node.placed->holders().add(space_.id, number_);
    host(now, shared.node.placed->create({space_.id, space_.options.shards, number_}, space_.name_of(number_),
                                         shared.options.log_bytes_max, incarnation_));
}

void shard_replica::host(net::monotonic_time now, std::unique_ptr<placed_shard> placed) {
    PHOENIX_ASSERT(is<no_copy>(), "a node has one copy of a shard, also on its disk", number_, life_.index());
    incarnation_ = placed->data.self().incarnation;
    placed->data.set_cache(space_.options.is_cache);
    copy_ = std::make_shared<shard_copy>(space_, std::move(placed), static_cast<shard_host&>(*this));
    keeper_.begin_copy(copy_->data().disk());
    identity_ = identity_watch(ack_options().repeat_interval);
    quorum_.emplace(space_, number_, *copy_, peers_, replicas_);
    life_ = filling{};
    is_running_ = has_warned_ = false;
    load_deadline_ = net::later(now, space_.shared.options.load_timeout);
}

void shard_replica::restore(net::monotonic_time now, std::unique_ptr<placed_shard> placed) {
    host(now, std::move(placed));
    const bool was_open = copy_->data().disk()->is_filled();
    if (was_open) {
        keeper_.inherit_wholeness();
    }
    life_ = filled{.opened = was_open ? opening::usual : opening::none};
    restored_ = copy_->data().delta().joined();
    // A clock that was set back stands at its saved time, at which the earlier process may have created this copy.
    const crdt::replica_id self = copy_->data().self();
    if (const std::uint64_t highest = copy_->data().highest_incarnation(self.node);
        highest >= self.incarnation || copy_->members().closings().ended().is_closed(self)) {
        overtake(highest);
    }
}

void shard_replica::watch_identity(net::monotonic_time now) {
    replication::detail::shard& data = copy_->data();
    // The node finds out whether another process runs with its id, and the earlier one retires.
    if (space_.shared.gives_up_shards) {
        return;
    }
    const node_id self = data.self().node;
    const std::uint64_t highest =
        std::max(data.guard().fenced_by(), data.is_loading() ? data.highest_incarnation(self)
                                                             : copy_->members().rows().at(self).incarnation);
    if (highest > incarnation_ && data.is_loading()) {
        return overtake(highest);
    }
    if (highest > incarnation_) {
        identity_.hear_of(now, highest);
    }
    if (const node_id peer = data.guard().take_disputer()) {
        identity_.dispute(now, peer);
    }
    identity_.set_linked(now, !copy_->channels().empty());
    if (identity_.renewal_due() <= now) {
        overtake(identity_.rival());
        log(net::log_level::warning, "new_incarnation",
            "peers have reported a later incarnation of this copy, or batches that it has not made, so it "
            "takes a "
            "new incarnation");
    }
}

void shard_replica::overtake(std::uint64_t highest) {
    const net::monotonic_time now = space_.shared.node.loop->now();
    identity_.renewed(now);
    incarnation_ = space_.shared.node.placed->next_incarnation(std::max(highest, incarnation_));
    copy_->data().begin_incarnation(incarnation_, [&] { close_channels(now); });
    quorum_->restart();
}

// --- Loading.

void shard_replica::close() {
    if (filled* const own = std::get_if<filled>(&life_)) {
        own->opened = opening::none;
        keeper_.closed();
    }
    if (!copy_->data().is_stopping()) {
        copy_->data().suspend();
        copy_->data().life().begin();
    }
}

void shard_replica::advance_filling(net::monotonic_time now) {
    // Otherwise, another node could take the shard for empty while this one stores its data.
    if (!quorum_->is_recorded() && !space_.options.is_cache) {
        return;
    }
    std::optional<source>& from = std::get<filling>(life_).from;
    if (from && !peers_.at(from->link).has_data()) {
        release_source();
    }
    if (!from) {
        const std::optional<link_id> best = choose_source();
        if (best && space_.moves < space_.shared.options.moves_max && space_.shared.next_move <= now) {
            from = source{*best};
            ++space_.moves;
        } else if (!best &&
                   (absent_holders().empty() || (space_.options.is_cache && load_deadline_ <= now))) {
            // Not earlier: an absent holder may come with all the data, which should then arrive only once.
            life_ = filled{};
        }
        return;
    }
    const ack_exchange& progress = copy_->data().progress();
    if (const auto channel = copy_->channels().find(from->link); channel != copy_->channels().end()) {
        const peer_link& peer = progress.links().at(channel->second.id);
        if (!peer.has_acked || peer.has_more) {
            from->has.reset();
        } else if (!from->has || !from->has->leq(peer.has)) {
            from->has = peer.has;
        }
    }
    if (from->has && from->has->leq(progress.joined())) {
        if (peers_.at(from->link).theirs.is_whole) {
            keeper_.inherit_wholeness();
        }
        release_source();
        life_ = filled{};
    }
}

const shard_replica::source* shard_replica::find_source() const noexcept {
    const filling* const empty = std::get_if<filling>(&life_);
    return empty != nullptr && empty->from ? &*empty->from : nullptr;
}

std::optional<link_id> shard_replica::choose_source() const {
    // A former replica is preferred: it has no requests to serve, and each moving shard has a different one.
    std::optional<std::tuple<copy_stage, bool, std::uint64_t, link_id>> best;
    for (const auto& [link, peer] : peers_) {
        const std::tuple rank(peer.theirs.stage, !peer.theirs.is_assigned,
                              score_of(space_.id, number_, peer.node), link);
        if (peer.has_data() && (!best || rank > *best)) {
            best = rank;
        }
    }
    return best ? std::optional(std::get<link_id>(*best)) : std::nullopt;
}

void shard_replica::release_source() noexcept {
    if (filling* const empty = std::get_if<filling>(&life_);
        empty != nullptr && std::exchange(empty->from, std::nullopt)) {
        --space_.moves;
    }
}

void shard_replica::count_moved(net::monotonic_time now, std::size_t bytes) {
    // Some unused time is credited, so that small shards cause no pause.
    constexpr std::chrono::milliseconds credit(100);
    service_state& shared = space_.shared;
    const std::chrono::duration<double> cost(static_cast<double>(bytes) /
                                             static_cast<double>(shared.move_bytes_per_second_max));
    shared.next_move = net::later(std::max(shared.next_move, now - credit),
                                  std::chrono::duration_cast<net::nanoseconds>(cost));
    std::get<filling>(life_).from->bytes += bytes;
    space_.counters.moved_bytes += bytes;
}

named_peers shard_replica::expected_peers() const {
    named_peers named;
    for (const auto& [link, channel] : copy_->channels()) {
        named.push_back({channel.peer.node, true});
    }
    if (copy_->data().is_stopping() && !copy_->was_delivered()) {
        for (const node_id node : replicas_) {
            if (node != space_.shared.self.node && std::ranges::count(named, node, &named_peer::node) == 0) {
                named.push_back({node, false});
            }
        }
    }
    return named;
}

void shard_replica::loaded() {
    if (!copy_->data().is_current()) {
        return;
    }
    PHOENIX_ASSERT(is<filled>() && space_.shared.has_started,
                   "a copy opens only after it has heard the other copies", number_, life_.index());
    filled& own = std::get<filled>(life_);
    ++space_.counters.loaded;
    if (own.opened == opening::none) {
        const bool is_alone = space_.shared.members.size() == 1;
        own.opened = is_alone ? opening::alone : opening::usual;
        keeper_.opened(is_alone);
        if (quorum_->has_given_up()) {
            ++space_.counters.opened_without_evidence;
            log(net::log_level::warning, "shard_opened_without_evidence",
                "this cache goes on without holders that may have more data");
        }
    }
    // An earlier copy may have fed one of these nodes, and have lost its row in a crash. A closing without that node
    // would leave it with data that all others refuse.
    for (const node_id node : absent_holders()) {
        if (!copy_->members().rows().contains(node)) {
            copy_->add_member(node);
        }
    }
}

void shard_replica::warn_of_absent_holders() {
    if (const std::vector<node_id> absent = absent_holders();
        !absent.empty() && !space_.options.is_cache && !space_.shared.node.is_fenced()) {
        has_warned_ = true;
        log(net::log_level::warning, "shard_closed", "this copy stays closed; " + advice_on_holders(absent));
    }
}

// --- Dropping.

bool shard_replica::must_keep_copy() const noexcept {
    // A node that has not started may not know its shards yet.
    if (is_replica_ || !space_.shared.has_started || space_.shared.gives_up_shards) {
        return true;
    }
    // A confirmed write may rely on a counted copy. If that were dropped, a majority could answer without the write.
    return is<filled>() && (quorum_->is_counted(space_.shared.self.node) || !has_loaded_peer());
}

bool shard_replica::is_departing() const noexcept {
    const filled* const own = std::get_if<filled>(&life_);
    return own != nullptr && own->departure;
}

bool shard_replica::is_handed_over() {
    replication::detail::shard& data = copy_->data();
    // No other node relies on an empty copy.
    if (is<filling>()) {
        return true;
    }
    auto& progress = std::get<filled>(life_).departure;
    if (!progress) {
        progress.emplace();
    }
    const std::vector<node_id> confirmed = data.depart(*progress).nodes;
    return !replicas_.empty() && std::ranges::all_of(replicas_, [&](node_id node) {
        const shard_peer* const peer = quorum_->find_peer(node);
        return peer != nullptr && peer->is_loaded_replica() && std::ranges::binary_search(confirmed, node);
    });
}

void shard_replica::drop_copy(net::monotonic_time now) {
    PHOENIX_ASSERT(!is_replica_ && (is<filling>() || (is_departing() && copy_->data().objects().is_frozen() &&
                                                      !quorum_->is_counted(space_.shared.self.node))),
                   "a dropped copy is empty, or has refused writes since it was retired", number_,
                   life_.index());
    persistence* const disk = copy_->data().disk();
    if (disk != nullptr && disk->is_writing_snapshot()) {
        return; // the end of the snapshot causes a tick
    }
    if (is<filled>()) {
        dropped_[incarnation_] = copy_->data().token();
    }
    if (disk != nullptr) {
        // The node stays a holder until then, since a crash would bring the copy back.
        disk->drop([this] {
            PHOENIX_ASSERT(is<erasing>(), "no new copy begins before the old one is gone", number_,
                           life_.index());
            space_.shared.node.placed->holders().remove(space_.id, number_);
            life_ = no_copy{};
            needs_review_ = true;
            space_.wake(number_);
        });
        life_ = erasing{};
    } else {
        space_.shared.node.placed->holders().remove(space_.id, number_);
        life_ = no_copy{};
    }
    log(net::log_level::debug, "shard_dropped", "the replicas have everything, so this node frees its copy");
    add_counters(copy_->data().collector().status(now), copy_->data().repairs().status(), space_.counters);
    close_channels(now);
    is_removal_due_ = false;
    restored_.reset();
    keeper_.end_copy();
    quorum_.reset();
    std::exchange(copy_, nullptr)->drop();
    ++space_.counters.dropped;
}

// --- Members.

void shard_replica::update_members(net::monotonic_time now) {
    const service_state& shared = space_.shared;
    is_removal_due_ = false;
    if (!shared.has_started || shared.gives_up_shards) {
        return;
    }
    for (const node_id node : replicas_) {
        copy_->add_member(node);
    }
    for (const auto& [link, peer] : peers_) {
        if (peer.has_copy()) {
            copy_->add_member(peer.node);
        }
    }
    members_seen_ = copy_->members().changes().count();
    // A member that has left may have handed the shard to any node, so all nodes must have said which copies they have.
    if (stage() < copy_stage::loading || !space_.awaited.empty() ||
        !shared.node.members->is_member(shared.self.node)) {
        return;
    }
    const bool may_remove = next_removal_ <= now;
    for (const auto& [node, row] : copy_->members().rows()) {
        if (node == shared.self.node || row.is_removed() || std::ranges::binary_search(replicas_, node) ||
            !has_departed(row)) {
            continue;
        }
        is_removal_due_ = !may_remove;
        if (may_remove) {
            copy_->remove_member(node);
            next_removal_ = net::later(now, std::chrono::seconds(1));
        }
    }
}

bool shard_replica::has_departed(const codec::member& row) {
    const node_id node(row.node);
    bool is_linked = false;
    bool has_confirmed = true;
    const std::pair version(row.incarnation, row.listing);
    for (auto& [link, peer] : peers_) {
        if (peer.node != node) {
            continue;
        }
        // The row may describe a copy whose announcement is still under way, so only a later answer counts.
        if (!peer.has_copy() && std::exchange(peer.asked_at, version) != version) {
            peer.offer = ++space_.shared.last_offer;
        }
        is_linked = true;
        has_confirmed =
            has_confirmed && peer.theirs.stage == copy_stage::absent && peer.theirs.offer == peer.offer;
    }
    if (is_linked) {
        return has_confirmed;
    }
    // The cluster's rows precede those of a shard. So a node that no member knows was made up by a faulty peer.
    const member_list& cluster = *space_.shared.node.members;
    return !cluster.is_known(node) || !cluster.rows().contains(node);
}

// --- Channels.

void shard_replica::update_channels(net::monotonic_time now) {
    const source* const from = find_source();
    for (auto& [link, peer] : peers_) {
        if (peer.has_copy()) {
            peer.asked_at.reset();
        }
        const bool is_wanted =
            stage() < copy_stage::loading ? from != nullptr && from->link == link : peer.has_copy();
        if (!is_wanted && !peer.asked_at) {
            peer.offer = 0;
        } else if (peer.offer == 0) {
            peer.offer = ++space_.shared.last_offer;
        }
        update_channel(now, link);
    }
}

void shard_replica::update_channel(net::monotonic_time now, link_id link) {
    shard_peer& peer = peers_.at(link);
    const codec::channel_address address{space_.id, number_, peer.offer,
                                         peer.has_copy() ? peer.theirs.offer : 0};
    if (const auto open = copy_->channels().find(link);
        open != copy_->channels().end() && open->second.address == address) {
        return;
    }
    copy_->close_channel(now, link);
    if (address.sender_offer == 0 || address.receiver_offer == 0) {
        return;
    }
    // A copy outlives its node's incarnation, so it can appear on the node's new link before the old link has closed.
    const auto twin = std::ranges::find_if(copy_->channels(), [&](const auto& each) {
        return each.second.peer == crdt::replica_id{peer.node, peer.theirs.incarnation};
    });
    if (twin != copy_->channels().end()) {
        const link_id old = twin->first;
        copy_->close_channel(now, old);
        peers_.at(old).theirs = {};
        space_.shared.out.fail(old, fmt::format("node {} has another link", peer.node));
    }
    try {
        copy_->open_channel(now, link, address, peer.theirs.incarnation);
    } catch (const std::exception& e) {
        // The peer regards the channel as open, so the link must be closed.
        peer.theirs = {};
        space_.shared.out.fail(link, e.what(), true);
    }
}

void shard_replica::close_channels(net::monotonic_time now) noexcept {
    for (auto& [link, peer] : peers_) {
        peer.offer = 0;
        peer.asked_at.reset();
        copy_->close_channel(now, link);
    }
    needs_review_ = true;
}

void shard_replica::announce(announcements& outgoing) {
    codec::announced_copy own = announced_;
    for (auto& [link, peer] : peers_) {
        if (own.stage >= copy_stage::empty) {
            own.offer = peer.offer;
        } else {
            // A copy can return after a crash until its drop is durable.
            own.offer = is<no_copy>() && peer.has_copy() ? peer.theirs.offer : 0;
        }
        if (own != peer.announced) {
            outgoing[link].push_back(own);
            peer.announced = own;
        }
    }
}

void shard_replica::log(net::log_level level, std::string_view key, std::string text) const {
    space_.log(number_, {level, key, std::move(text)});
}

// --- Status.

copy_stage shard_replica::stage() const noexcept {
    if (copy_ == nullptr || copy_->is_incomplete()) {
        return copy_stage::absent;
    }
    if (is<filling>()) {
        return copy_stage::empty;
    }
    return copy_->data().progress().has_opened() ? copy_stage::loaded : copy_stage::loading;
}

codec::announced_copy shard_replica::describe() const noexcept {
    if (stage() == copy_stage::absent) {
        // A crash would bring back a copy that is still being erased, so closings must not go on without it yet.
        return {.shard = number_,
                .stage = copy_ != nullptr || is<erasing>() ? copy_stage::incomplete : copy_stage::absent};
    }
    const auto equal = std::ranges::count_if(replicas_, [this](node_id node) { return is_equal_to(node); });
    return {.shard = number_,
            .stage = stage() == copy_stage::loaded && space_.shared.gives_up_shards ? copy_stage::stopping
                                                                                    : stage(),
            .is_assigned = is_replica_,
            .serves = serves(),
            .incarnation = incarnation_,
            .equal_replicas = static_cast<std::uint8_t>(equal),
            .has_disk_trouble = has_disk_trouble(),
            .is_cut_off = serves() && servers_.size() + 1 < std::min(space_.majority(), replicas_.size())};
}

bool shard_replica::is_equal_to(node_id node) const noexcept {
    return copy_ != nullptr &&
           copy_->data().repairs().is_equal_to({node, copy_->data().others().incarnation_of(node)});
}

std::vector<node_id> shard_replica::holders() const {
    return find_holders(space_, number_);
}

std::vector<node_id> shard_replica::absent_holders() const {
    std::vector<node_id> absent = holders();
    std::erase(absent, space_.shared.self.node);
    for (const auto& [link, peer] : peers_) {
        if (space_.links.at(link).view != 0) {
            std::erase(absent, peer.node);
        }
    }
    return absent;
}

shard_role shard_replica::role() const noexcept {
    if (is_replica_) {
        return counts_here() && quorum_->may_confirm(space_.shared.self.node) ? shard_role::holding
                                                                              : shard_role::loading;
    }
    return copy_ != nullptr || is<erasing>() ? shard_role::leaving : shard_role::none;
}

causal_token shard_replica::token_since(std::uint64_t incarnation) const {
    if (const auto found = dropped_.lower_bound(incarnation); found != dropped_.end()) {
        return found->second;
    }
    PHOENIX_ASSERT(copy_ != nullptr, "a copy that has served exists, or has left its token", number_,
                   incarnation);
    return copy_->data().token();
}

bool shard_replica::has_disk_trouble() const noexcept {
    return copy_ != nullptr && copy_->data().has_disk() && copy_->data().disk()->has_trouble();
}

bool shard_replica::passes_writes_on() const noexcept {
    return has_disk_trouble() && std::ranges::any_of(peers_, [this](const auto& each) {
               const shard_peer& peer = each.second;
               return peer.theirs.serves && !peer.theirs.has_disk_trouble &&
                      !space_.shared.detector->is_suspected(space_.shared.node.loop->now(), peer.node);
           });
}

bool shard_replica::has_loaded_peer() const noexcept {
    return std::ranges::any_of(peers_, [](const auto& each) { return each.second.is_loaded_replica(); });
}

net::task<result<transfer_status>> shard_replica::request_full_sync(node_id peer) const {
    const bool is_here = is_replica_ || copy_ != nullptr;
    const bool has_channel = quorum_ && quorum_->find_peer(peer) != nullptr;
    result<transfer_status> synced;
    if (has_channel) {
        replication::detail::shard& data = copy_->data();
        synced = co_await data.request_full_sync(peer);
    } else if (!space_.shared.has_started || (is_here && std::ranges::binary_search(replicas_, peer))) {
        synced = result<>::rejected(
            errc::not_ready,
            fmt::format("expected copies on this node and on node {}, found one missing or loading: open the "
                        "keyspace on both, and retry when it has settled",
                        peer));
    }
    if (!synced) {
        synced.reason = space_.name_of(number_) + ": " + synced.reason;
    }
    co_return synced;
}

void shard_replica::check() const noexcept {
    PHOENIX_ASSERT((copy_ != nullptr) == (is<filling>() || is<filled>()) &&
                       (copy_ != nullptr) == quorum_.has_value(),
                   "the copy and its quorum exist in the stages filling and filled", number_, life_.index());
    PHOENIX_ASSERT(!restored_ || is<filled>(), "a restored copy needs no source", number_, life_.index());
    if (const filled* const own = std::get_if<filled>(&life_)) {
        PHOENIX_ASSERT(own->opened != opening::none || !keeper_.may_replace_lost_copy(),
                       "closing a copy forgets how it had opened", number_);
    } else {
        PHOENIX_ASSERT(!keeper_.is_whole() && !keeper_.lacks_entry(),
                       "only a filled copy is whole, or has opened", number_, life_.index());
    }
    PHOENIX_ASSERT(!is_departing() || !is_replica_, "only a former replica hands over", number_);
    PHOENIX_ASSERT(copy_ == nullptr || !is<filling>() || copy_->channels().size() <= 1,
                   "an empty copy is filled by a single peer", number_, copy_->channels().size());
}

} // namespace phoenix::replication::detail
