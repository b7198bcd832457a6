#include <phoenix/replication/keyspace/detail/shard_replica.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/cluster/failure_detector.hpp>
#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>
#include <utility>

namespace phoenix::replication::placement::detail {

using codec::copy_stage;

namespace {

void add_counters(const shard_status& copy, space_counters& sum) noexcept {
    sum.collected_objects += copy.gc.collected_objects;
    sum.expired_objects += copy.gc.expired_objects;
    sum.repaired_objects += copy.convergence.repaired;
    sum.reloads += copy.gc.reloads;
}

} // namespace

// --- Input.

void shard_replica::reassign(net::monotonic_time now, bool was_alone) {
    const service_state& shared = space_.shared;
    const std::vector<node_id> before = std::exchange(
        replicas_, replicas_of(space_.id, number_, space_.candidates, space_.options.factor, space_.zones));
    const bool was_counted = counts_here() || is_standing_in();
    const bool was_replica =
        std::exchange(is_replica_, shared.has_started && !shared.is_retiring &&
                                       std::ranges::binary_search(replicas_, shared.self.node));
    is_standing_in_ = was_counted && !is_replica_ && !shared.is_retiring && !was_alone;
    if (copy_ == nullptr || copy_->data().is_stopping()) {
        return;
    }
    replication::detail::shard& data = copy_->data();
    data.members_changed();
    data.set_fenced(shared.node.is_fenced());
    if (shared.is_stopping) {
        return data.begin_stop();
    }
    // Writes may have met their level without this copy while it was not a replica, or while its node was unknown.
    if (is_replica_ &&
        (!(was_replica || was_counted) || was_alone || (data.is_loading() && replicas_ != before))) {
        load_deadline_ = net::later(now, shared.options.load_timeout);
        data.suspend();
        data.life().begin(now);
    }
}

void shard_replica::link_up(link_id link) {
    peers_[link] = {.node = space_.shared.links.at(link).replica.node, .announced = {.group = number_}};
}

void shard_replica::link_down(net::monotonic_time now, link_id link) noexcept {
    if (copy_ != nullptr) {
        copy_->close_channel(now, link);
    }
    if (source_ && source_->link == link) {
        release_source();
    }
    peers_.erase(link);
    servers_.erase(link);
}

void shard_replica::receive(net::monotonic_time now, link_id link, const codec::placement_copy& theirs) {
    peers_.at(link).theirs = theirs;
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

void shard_replica::receive(net::monotonic_time now, link_id link,
                            const codec::placement_envelope& envelope) {
    if (copy_ == nullptr) {
        return;
    }
    if (source_) {
        count_moved(now, envelope.frames.size());
    }
    const bool was_incomplete = copy_->is_incomplete();
    copy_->receive(now, link, envelope);
    if (copy_->is_incomplete() && !was_incomplete) {
        log(net::log_level::error, "shard_incomplete",
            "this node cannot hold the shard, since it lacks a type or has too low limits: restart it with "
            "the types and limits of the other members");
    }
}

// --- Ticks.

net::monotonic_time shard_replica::tick(net::monotonic_time now, bool is_in_use, announcements& outgoing) {
    if (is_replica_ && copy_ == nullptr && !is_dropping_) {
        create_copy(now);
    }
    if (copy_ != nullptr) {
        if (!std::exchange(is_running_, true)) {
            space_.shared.node.spawn(shard_copy::run(copy_));
            // The recovery may have skipped types.
            copy_->data().publish_capabilities();
        }
        watch_identity(now);
        needs_review_ = needs_review_ || !counts_here() || is_removal_due_ ||
                        members_seen_ != copy_->members().changes().count();
        if (needs_review_) {
            advance(now, is_in_use);
        }
    }
    net::monotonic_time due = net::no_deadline;
    if (copy_ != nullptr) {
        const bool was_loading = copy_->data().is_loading();
        due = copy_->tick(now);
        if (was_loading && copy_->data().is_current()) {
            is_restored_ = false;
            suspect_absent_nodes();
            ++space_.counters.loaded;
        }
        due = std::min({due, space_.shared.is_retiring ? net::no_deadline : identity_.renewal_due(),
                        is_removal_due_ ? next_removal_ : net::no_deadline,
                        was_loading && load_deadline_ > now ? load_deadline_ : net::no_deadline});
    }
    if (space_.shared.next_move > now && needs_source()) {
        due = std::min(due, space_.shared.next_move);
    }
    const bool has_changed = std::exchange(announced_, describe()) != describe();
    if (std::exchange(needs_review_, has_changed) || has_changed) {
        announce(outgoing);
    }
    check();
    return has_changed ? now : due;
}

void shard_replica::advance(net::monotonic_time now, bool is_in_use) {
    if (is_replica_ && stage() == copy_stage::empty) {
        advance_empty(now);
    } else {
        release_source();
    }
    update_members(now);
    update_channels(now);
    const service_state& shared = space_.shared;
    is_standing_in_ = is_standing_in() && needs_stand_in();
    if (is_replica_ || is_standing_in_ || !shared.has_started || shared.is_retiring ||
        (!is_empty_ && !has_loaded_peer())) {
        if (std::exchange(departure_, std::nullopt)) {
            copy_->data().accept_writes();
        }
    } else if (is_handed_over() && !is_in_use) {
        drop_copy(now);
    }
}

// --- Identity.

void shard_replica::create_copy(net::monotonic_time now) {
    const service_state& shared = space_.shared;
    host(now, shared.node.placed->create({space_.id, space_.options.shards, number_}, space_.name_of(number_),
                                         shared.options.log_bytes_max, incarnation_));
}

void shard_replica::host(net::monotonic_time now, std::unique_ptr<placed_shard> placed) {
    incarnation_ = placed->data.self().incarnation;
    copy_ = std::make_shared<shard_copy>(space_, std::move(placed), static_cast<shard_host&>(*this));
    identity_ = identity_watch(ack_options().repeat_interval);
    is_running_ = is_restored_ = false;
    is_empty_ = true;
    load_deadline_ = net::later(now, space_.shared.options.load_timeout);
}

void shard_replica::restore(net::monotonic_time now, std::unique_ptr<placed_shard> placed) {
    host(now, std::move(placed));
    is_empty_ = false;
    is_restored_ = copy_->data().disk()->is_filled();
}

void shard_replica::watch_identity(net::monotonic_time now) {
    replication::detail::shard& data = copy_->data();
    // The node finds out whether another process runs with its id, and the earlier one retires.
    if (space_.shared.is_retiring) {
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
}

// --- Loading.

bool shard_replica::has_waited(net::monotonic_time now) const noexcept {
    return space_.awaited.empty() || load_deadline_ <= now;
}

void shard_replica::advance_empty(net::monotonic_time now) {
    if (source_ && !peers_.at(source_->link).has_data()) {
        release_source();
    }
    if (!source_) {
        const std::optional<link_id> best = choose_source();
        is_empty_ = best || !has_waited(now);
        if (best && space_.moves < space_.shared.options.moves_max && space_.shared.next_move <= now) {
            source_ = source{*best};
            ++space_.moves;
        }
        return;
    }
    const ack_exchange& progress = copy_->data().progress();
    if (const auto channel = copy_->channels().find(source_->link); channel != copy_->channels().end()) {
        const peer_link& peer = progress.links().at(channel->second.id);
        if (!peer.has_acked || peer.has_more) {
            source_->has.reset();
        } else if (!source_->has || !source_->has->leq(peer.has)) {
            source_->has = peer.has;
        }
    }
    if (source_->has && source_->has->leq(progress.joined())) {
        release_source();
        is_empty_ = false;
    }
}

std::optional<link_id> shard_replica::choose_source() const {
    // A former replica is preferred: it has no requests to serve, and each moving shard has a different one.
    std::optional<std::tuple<copy_stage, bool, std::uint64_t, link_id>> best;
    for (const auto& [link, peer] : peers_) {
        const std::tuple rank(peer.theirs.stage, !peer.theirs.is_holder,
                              score_of(space_.id, number_, peer.node), link);
        if (peer.has_data() && (!best || rank > *best)) {
            best = rank;
        }
    }
    return best ? std::optional(std::get<link_id>(*best)) : std::nullopt;
}

void shard_replica::release_source() noexcept {
    if (std::exchange(source_, std::nullopt)) {
        --space_.moves;
    }
}

void shard_replica::count_moved(net::monotonic_time now, std::size_t bytes) {
    // Some unused time is credited, so that small shards cause no pause.
    constexpr std::chrono::milliseconds credit(100);
    service_state& shared = space_.shared;
    const std::chrono::duration<double> cost(static_cast<double>(bytes) /
                                             static_cast<double>(shared.options.move_bytes_per_second_max));
    shared.next_move = net::later(std::max(shared.next_move, now - credit),
                                  std::chrono::duration_cast<net::nanoseconds>(cost));
    source_->bytes += bytes;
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

bool shard_replica::may_finish_loading() const {
    // A peer with an older member list still acknowledges writes without this copy.
    if (stage() != copy_stage::loading || !space_.shared.has_started ||
        !has_waited(space_.shared.node.loop->now())) {
        return false;
    }
    std::set<node_id> loaded;
    for (const auto& [link, peer] : peers_) {
        if (peer.theirs.stage == copy_stage::standing_in ||
            (peer.has_data() && !copy_->channels().contains(link))) {
            return false;
        }
        // Levels do not wait for former replicas, so their copies may lack an acknowledged write.
        if (peer.is_loaded_replica()) {
            loaded.insert(peer.node);
        }
    }
    // Like a node, a copy that had loaded before its restart goes on without the peers that do not return.
    if (is_restored_ && !copy_->data().delta().joined().empty()) {
        return true;
    }
    // Otherwise, the unreachable members must not be able to form a majority of the replicas. If shards can have moved
    // unnoticed, any member may have been a replica.
    const member_list& cluster = *space_.shared.node.members;
    const bool knows_copies = is_restored_ || (cluster.number() == 0 && !cluster.configured().empty());
    const auto suspects = std::ranges::count_if(space_.unreachable, [&](node_id node) {
        return !knows_copies || (copy_->members().rows().contains(node) && copy_->members().is_listed(node));
    });
    return std::cmp_less(suspects, space_.majority()) || loaded.size() >= space_.majority();
}

// --- Dropping.

bool shard_replica::needs_stand_in() const {
    std::size_t filled = 0;
    bool is_any_filling = false;
    bool is_any_waiting = false;
    for (const auto& [link, peer] : peers_) {
        if (std::ranges::binary_search(replicas_, peer.node)) {
            filled += peer.has_data() ? 1 : 0;
            is_any_filling = is_any_filling || !peer.has_data();
            is_any_waiting = is_any_waiting || peer.theirs.stage == copy_stage::loading;
        }
    }
    // The replicas that this node cannot reach may never come, and must not hold up the others.
    return filled < std::min(space_.majority(), replicas_.size()) && (is_any_filling || !is_any_waiting);
}

bool shard_replica::is_handed_over() {
    replication::detail::shard& data = copy_->data();
    // No other node relies on an empty copy.
    if (is_empty_) {
        return true;
    }
    if (!departure_) {
        departure_.emplace();
    }
    const std::vector<node_id> confirmed = data.depart(*departure_).nodes;
    return !replicas_.empty() && std::ranges::all_of(replicas_, [&](node_id node) {
        const shard_peer* const peer = find_peer(node);
        return peer != nullptr && peer->is_loaded_replica() && std::ranges::binary_search(confirmed, node);
    });
}

void shard_replica::drop_copy(net::monotonic_time now) {
    if (persistence* const disk = copy_->data().disk()) {
        if (disk->is_writing_snapshot()) {
            return; // the end of the snapshot causes a tick
        }
        disk->drop([this] {
            is_dropping_ = false;
            needs_review_ = true;
            space_.wake(number_);
        });
        is_dropping_ = true;
    }
    log(net::log_level::debug, "shard_dropped", "the replicas have everything, so this node frees its copy");
    add_counters(status(), space_.counters);
    close_channels(now);
    departure_.reset();
    is_removal_due_ = false;
    std::exchange(copy_, nullptr)->drop();
    ++space_.counters.dropped;
}

// --- Members.

void shard_replica::update_members(net::monotonic_time now) {
    const service_state& shared = space_.shared;
    is_removal_due_ = false;
    if (!shared.has_started || shared.is_retiring) {
        return;
    }
    for (const node_id node : replicas_) {
        copy_->add_member(node);
    }
    std::vector<node_id> without_data;
    for (const auto& [link, peer] : peers_) {
        if (peer.has_copy()) {
            copy_->add_member(peer.node);
        }
        if (!peer.has_data() && copy_->members().rows().contains(peer.node)) {
            without_data.push_back(peer.node);
        }
    }
    members_seen_ = copy_->members().changes().count();
    copy_->data().absences().set_nodes_without_data(std::move(without_data));
    // A member that has left may have handed the shard to any node, so all nodes must have said which copies they have.
    if (stage() < copy_stage::loading || !space_.awaited.empty() ||
        !shared.node.members->is_listed(shared.self.node)) {
        return;
    }
    const bool may_remove = next_removal_ <= now;
    for (const auto& [node, row] : copy_->members().rows()) {
        if (node == shared.self.node || row.is_dismissed || std::ranges::binary_search(replicas_, node)) {
            continue;
        }
        const std::optional<departure> kind = find_departure(row);
        if (!kind || (kind == departure::for_now && !copy_->members().is_listed(node))) {
            continue;
        }
        is_removal_due_ = !may_remove;
        if (may_remove) {
            copy_->remove_member(node, *kind);
            next_removal_ = net::later(now, std::chrono::seconds(1));
        }
    }
}

void shard_replica::suspect_absent_nodes() {
    std::vector<node_id> absent = space_.unreachable;
    for (const auto& [node, row] : space_.shared.node.members->rows()) {
        if (row.listing % 2 != 0 && !row.is_dismissed) {
            absent.push_back(node);
        }
    }
    for (const node_id node : absent) {
        if (!copy_->members().rows().contains(node)) {
            copy_->remove_member(node, departure::for_now);
        }
    }
}

std::optional<departure> shard_replica::find_departure(const codec::member& row) {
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
        has_confirmed = has_confirmed && !peer.has_copy() && peer.theirs.offer == peer.offer;
    }
    if (is_linked) {
        return has_confirmed ? std::optional(departure::for_good) : std::nullopt;
    }
    const member_list& cluster = *space_.shared.node.members;
    if (cluster.number() == 0 && !cluster.configured().empty()) {
        return cluster.is_listed(node) ? std::nullopt : std::optional(departure::for_good);
    }
    const auto known = cluster.rows().find(node);
    if (known == cluster.rows().end()) {
        // No member knew this node when it announced its view. It has joined since, or a faulty peer has made it up.
        return departure::for_now;
    }
    // A Raft-managed list never removes a node that it has not admitted, but a node without the list may have met it.
    if (known->second.listing % 2 == 0 && cluster.is_listed(node)) {
        return std::nullopt;
    }
    return known->second.is_dismissed ? departure::for_good : departure::for_now;
}

// --- Channels.

void shard_replica::update_channels(net::monotonic_time now) {
    for (auto& [link, peer] : peers_) {
        if (peer.has_copy()) {
            peer.asked_at.reset();
        }
        const bool is_wanted =
            stage() < copy_stage::loading ? source_ && source_->link == link : peer.has_copy();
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
    // A copy outlives a reload of its node, so it can appear on the node's new link before the old link has closed.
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
    codec::placement_copy own = announced_;
    for (auto& [link, peer] : peers_) {
        if (own.stage != copy_stage::absent) {
            own.offer = peer.offer;
        } else {
            // A copy can return after a crash until its drop is durable.
            own.offer = copy_ == nullptr && !is_dropping_ && peer.has_copy() ? peer.theirs.offer : 0;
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
    if (is_empty_) {
        return copy_stage::empty;
    }
    return copy_->data().progress().has_opened() ? copy_stage::loaded : copy_stage::loading;
}

codec::placement_copy shard_replica::describe() const noexcept {
    if (stage() == copy_stage::absent) {
        return {.group = number_};
    }
    const auto equal = std::ranges::count_if(replicas_, [this](node_id node) { return is_equal_to(node); });
    return {.group = number_,
            .stage = is_standing_in() ? copy_stage::standing_in : stage(),
            .is_holder = is_replica_,
            .serves = serves(),
            .incarnation = incarnation_,
            .equal_replicas = static_cast<std::uint8_t>(equal),
            .has_disk_trouble = has_disk_trouble()};
}

bool shard_replica::is_equal_to(node_id node) const noexcept {
    return copy_ != nullptr &&
           copy_->data().repairs().is_equal_to({node, copy_->data().progress().incarnation_of(node)});
}

const shard_peer* shard_replica::find_peer(node_id node) const {
    for (const auto& [link, channel] : copy_->channels()) {
        if (channel.peer == crdt::replica_id{node, copy_->data().progress().incarnation_of(node)}) {
            return &peers_.at(link);
        }
    }
    return nullptr;
}

acknowledgements shard_replica::towards_levels(const acknowledgements& members) const {
    const auto counts = [this](node_id node) {
        if (node == space_.shared.self.node) {
            return counts_here() || is_standing_in();
        }
        const shard_peer* const peer = find_peer(node);
        return peer != nullptr &&
               (peer->theirs.stage == copy_stage::standing_in ||
                (peer->is_loaded_replica() && std::ranges::binary_search(replicas_, node)));
    };
    acknowledgements found;
    std::ranges::copy_if(members.nodes, std::back_inserter(found.nodes), counts);
    std::ranges::set_difference(replicas_, found.nodes, std::back_inserter(found.missing));
    return found;
}

bool shard_replica::serves() const noexcept {
    return stage() == copy_stage::loaded && !space_.shared.is_retiring && !departure_ &&
           (is_replica_ || is_standing_in_ || !has_loaded_peer());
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

shard_status shard_replica::status() const {
    shard_status now{.replicas = replicas_, .objects = copy_ != nullptr ? copy_->data().objects().size() : 0};
    if (is_replica_) {
        now.role = counts_here() ? shard_role::holding : shard_role::loading;
    } else if (copy_ != nullptr || is_dropping_) {
        now.role = shard_role::leaving;
    }
    if (copy_ != nullptr) {
        replication::detail::shard& data = copy_->data();
        now.is_idle = counts_here() && data.progress().is_asleep() && data.repairs().is_asleep();
        now.gc = data.collection();
        now.convergence = data.convergence();
    }
    return now;
}

void shard_replica::add_status(space_status& sum) const {
    if (!is_replica_ && copy_ == nullptr) {
        return;
    }
    const shard_status own = status();
    sum.loading += own.role == shard_role::loading ? 1 : 0;
    sum.holding += own.role == shard_role::holding ? 1 : 0;
    sum.leaving += own.role == shard_role::leaving ? 1 : 0;
    sum.objects += own.objects;
    sum.idle += own.is_idle ? 1 : 0;
    sum.differing +=
        std::ranges::count(own.convergence.peers, agreement::different, &peer_convergence::state) > 0 ? 1 : 0;
    sum.removed_objects += own.gc.removed_objects;
    sum.pinned_bytes += own.gc.pinned_bytes;
    add_counters(own, sum.counters);
    if (source_ && copy_ != nullptr) {
        sum.moves.push_back(describe_move());
    }
    std::set<node_id> blockers(own.gc.absent.begin(), own.gc.absent.end());
    blockers.insert(own.gc.fold_blocked_by);
    // Every collection waits for a moment.
    if (own.gc.waiting > space_.shared.node.shard.gc.interval) {
        blockers.insert(own.gc.blocked_by);
    }
    blockers.erase(node_id());
    for (const node_id node : blockers) {
        ++sum.blocked_by[node];
    }
}

void shard_replica::add_convergence(convergence_status& sum) const {
    const auto add = [&sum](node_id node, const peer_convergence& found) {
        for (peer_convergence& row : sum.peers) {
            if (row.peer.node == node) {
                row.add(found);
            }
        }
    };
    if (copy_ != nullptr) {
        const convergence_status own = copy_->data().repairs().status();
        sum.objects += own.objects;
        for (const peer_convergence& row : own.peers) {
            add(row.peer.node, row);
        }
    }
    // A replica that this node cannot reach counts against itself, but not against the replicas that miss it, too.
    const auto reachable = std::ranges::count_if(
        replicas_, [this](node_id node) { return !std::ranges::binary_search(space_.unreachable, node); });
    const auto reports_equal = [&](node_id node) {
        // The successor of a fenced process has the later link.
        const auto latest = std::find_if(peers_.rbegin(), peers_.rend(),
                                         [node](const auto& each) { return each.second.node == node; });
        return latest != peers_.rend() && latest->second.is_loaded_replica() &&
               latest->second.theirs.equal_replicas + 1 >= reachable;
    };
    const bool has_started = space_.shared.has_started;
    bool has_converged = has_started && !replicas_.empty() && (!is_replica_ || counts_here());
    for (const node_id node : replicas_) {
        if (node != space_.shared.self.node && !(is_replica_ ? is_equal_to(node) : reports_equal(node))) {
            add(node, {});
            has_converged = false;
        }
    }
    // Unless both nodes have the same member list, this node does not know which shards the other one should have.
    for (const node_id node : has_started ? space_.awaited : space_.shared.members) {
        add(node, {});
        has_converged = has_converged && !std::ranges::binary_search(replicas_, node);
    }
    ++sum.shards;
    sum.converged_shards += has_converged ? 1 : 0;
}

net::task<result<transfer_status>> shard_replica::request_full_sync(node_id peer) const {
    const bool is_here = is_replica_ || copy_ != nullptr;
    const bool has_channel = copy_ != nullptr && find_peer(peer) != nullptr;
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

shard_move shard_replica::describe_move() const {
    const replication::detail::shard& data = copy_->data();
    shard_move move{number_, peers_.at(source_->link).node, source_->bytes, data.objects().size()};
    for (const auto& [id, peer] : data.progress().links()) {
        if (const auto transfer = data.delta().incoming().status(space_.shared.node.loop->now(), peer)) {
            move.objects_expected = transfer->objects_expected;
        }
    }
    return move;
}

void shard_replica::check() const noexcept {
    PHOENIX_ASSERT(!source_ || (copy_ != nullptr && is_empty_), "only an empty copy has a source", number_);
    PHOENIX_ASSERT(!departure_ || (!is_replica_ && copy_ != nullptr), "only a former replica hands over",
                   number_);
    PHOENIX_ASSERT(copy_ == nullptr || !is_empty_ || copy_->channels().size() <= 1,
                   "an empty copy is filled by a single peer", number_, copy_->channels().size());
}

} // namespace phoenix::replication::placement::detail
