#include <phoenix/replication/keyspace/detail/shard_replica.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/core/number_max.hpp>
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

/// A new copy may lack the writes of this node's earlier copies, so it must not continue their dots and batch numbers.
/// Its incarnation is the node's incarnation * copies_max + the number of the process's earlier copies.
constexpr std::uint64_t copies_max = 1024;

} // namespace

// --- Input.

void shard_replica::reassign(net::monotonic_time now, bool was_alone) {
    const service_state& shared = space_.shared;
    const std::vector<node_id> before =
        std::exchange(replicas_, replicas_of(space_.id, number_, space_.candidates, space_.options.factor));
    const bool was_replica =
        std::exchange(is_replica_, shared.has_started && !shared.is_retiring &&
                                       std::ranges::binary_search(replicas_, shared.self.node));
    if (domain_ != nullptr) {
        domain_->apply_members();
    }
    if (is_replica_) {
        handover_.reset();
    }
    // Writes may have met their level without this copy while it was not a replica, or while its node was unknown.
    const bool is_stale = !was_replica || was_alone || (stage_ != copy_stage::loaded && replicas_ != before);
    if (is_replica_ && domain_ != nullptr && is_stale) {
        begin_loading(now, std::min(stage_, copy_stage::loading));
    }
}

void shard_replica::link_up(link_id link) {
    peers_[link] = {.node = space_.shared.links.at(link).replica.node, .announced = {.group = number_}};
}

void shard_replica::link_down(net::monotonic_time now, link_id link) noexcept {
    if (domain_ != nullptr) {
        domain_->link_down(now, link);
    }
    if (source_ == link) {
        release_source();
    }
    peers_.erase(link);
}

void shard_replica::receive(net::monotonic_time now, link_id link, const codec::placement_copy& theirs) {
    peers_.at(link).theirs = theirs;
    // The channel cannot wait for the next tick, since its first envelope may be the next frame.
    if (domain_ != nullptr) {
        update_channel(now, space_, *domain_, peers_, link);
    }
}

void shard_replica::receive(net::monotonic_time now, link_id link,
                            const codec::placement_envelope& envelope) {
    const std::optional<codec::channel_address>& channel = peers_.at(link).channel;
    if (!channel || channel->sender_offer != envelope.address.receiver_offer ||
        channel->receiver_offer != envelope.address.sender_offer) {
        return;
    }
    space_.counters.moved_bytes += stage_ == copy_stage::empty ? envelope.frames.size() : 0;
    const bool was_incomplete = domain_->is_incomplete();
    domain_->receive(now, link, envelope.frames);
    if (domain_->is_incomplete() && !was_incomplete) {
        log(net::log_level::error, "shard_incomplete",
            "this node cannot hold the shard, since it lacks a type or has too low limits: restart it with "
            "the types and limits of the other members");
    }
}

// --- Ticks.

net::monotonic_time shard_replica::tick(net::monotonic_time now, bool is_in_use, announcements& outgoing) {
    const copy_stage before = stage_;
    if (is_replica_ && domain_ == nullptr) {
        create_copy(now);
    }
    if (!is_replica_ || stage() != copy_stage::empty) {
        release_source();
    } else {
        advance_empty(now);
    }
    net::monotonic_time due = net::no_deadline;
    if (domain_ != nullptr) {
        renew_if_disputed(now);
        update_channels(now);
        is_dispensable_ = !is_replica_ && is_handed_over(now) && !is_in_use;
        if (is_replica_) {
            advance_loading(now);
        } else if (is_dispensable_ && copies_ < copies_max) {
            drop_copy();
        }
    }
    if (domain_ != nullptr) {
        due = serve_domain(now);
    }
    announce(outgoing);
    check();
    if (stage_ != before) {
        return now;
    }
    return is_replica_ && stage_ != copy_stage::loaded && load_deadline_ > now ? std::min(due, load_deadline_)
                                                                               : due;
}

void shard_replica::create_copy(net::monotonic_time now) {
    const crdt::replica_id& self = space_.shared.self;
    if (self.incarnation >= number_max / copies_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("expected an incarnation of this node below {}, found {}",
                                number_max / copies_max, self.incarnation));
    }
    domain_ =
        std::make_unique<group_domain>(space_.shared, space_.options.shards,
                                       crdt::replica_id{self.node, self.incarnation * copies_max + copies_});
    ++copies_;
    begin_loading(now, copy_stage::empty);
}

void shard_replica::renew_if_disputed(net::monotonic_time now) {
    if (const node_id peer = domain_->delta().acks().guard().take_disputer()) {
        identity_.dispute(now, peer);
    }
    identity_.set_linked(now, !domain_->delta().links().empty());
    if (identity_.renewal_due() > now || copies_ >= copies_max) {
        return;
    }
    for (auto& [link, peer] : peers_) {
        peer.offer = 0;
        update_channel(now, space_, *domain_, peers_, link);
    }
    domain_->delta().begin_incarnation(now, space_.shared.self.incarnation * copies_max + copies_++);
    identity_.renewed(now);
    log(net::log_level::warning, "new_incarnation",
        "peers have reported batches that this copy has not made, so it takes a new incarnation");
}

void shard_replica::drop_copy() {
    log(net::log_level::debug, "shard_dropped", "the replicas have everything, so this node frees its copy");
    for (auto& [link, peer] : peers_) {
        peer.offer = 0;
        peer.channel.reset();
    }
    handover_.reset();
    domain_.reset();
    stage_ = copy_stage::absent;
    ++space_.counters.dropped;
}

// --- Loading.

void shard_replica::begin_loading(net::monotonic_time now, copy_stage first) {
    stage_ = first;
    load_deadline_ = net::later(now, space_.shared.options.load_timeout);
    load_probe_ = {};
}

bool shard_replica::has_waited(net::monotonic_time now) const noexcept {
    return space_.awaited.empty() || load_deadline_ <= now;
}

void shard_replica::advance_empty(net::monotonic_time now) {
    if (source_ && !peers_.at(*source_).has_data()) {
        release_source();
    }
    if (source_) {
        return;
    }
    const std::optional<link_id> best = choose_source();
    if (!best && has_waited(now)) {
        stage_ = copy_stage::loading;
    } else if (best && space_.moves < space_.shared.options.moves_max) {
        source_ = best;
        ++space_.moves;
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

void shard_replica::advance_loading(net::monotonic_time now) {
    if (source_ && load_probe_.has_caught_up(*domain_, *source_, peers_.at(*source_))) {
        release_source();
        stage_ = copy_stage::loading;
        load_probe_ = {};
        return;
    }
    if (stage() != copy_stage::loading) {
        return;
    }
    if (!has_waited(now)) {
        // A peer with an older member list still acknowledges writes without this copy, so earlier answers are stale.
        load_probe_ = {};
        return;
    }
    bool has_all = true;
    std::set<node_id> loaded;
    for (const auto& [link, peer] : peers_) {
        has_all = (!peer.has_data() || load_probe_.has_caught_up(*domain_, link, peer)) && has_all;
        // Levels do not wait for former replicas, so their copies may lack an acknowledged write.
        if (peer.is_loaded_replica()) {
            loaded.insert(peer.node);
        }
    }
    // The unreachable members must not be able to form a majority of the replicas.
    if (has_all && (space_.unreachable < space_.majority() || loaded.size() >= space_.majority())) {
        stage_ = copy_stage::loaded;
        domain_->delta().acks().set_phase(codec::node_phase::open);
        ++space_.counters.loaded;
        log(net::log_level::debug, "shard_loaded", "this node has caught up with the other copies");
    }
}

// --- Handing over.

bool shard_replica::is_handed_over(net::monotonic_time now) {
    replicator& delta = domain_->delta();
    if (stage_ == copy_stage::empty || domain_->objects().size() == 0) {
        return true;
    }
    if (!handover_) {
        // Changes that arrived without their batches must be in batches first. A retiring node cannot wait for these.
        if (space_.shared.is_retiring) {
            delta.publish_leftovers(now);
        } else if (!delta.is_covered()) {
            return false;
        }
        delta.close_batch(now);
        delta.request_acks();
        handover_ = handover{delta.joined()};
    }
    std::set<node_id> confirmed;
    for (const auto& [link, peer] : peers_) {
        // The answer to the probe shows that the peer's last announcement is later than the start of the handover.
        if (peer.is_loaded_replica() && handover_->probe.find(*domain_, link, peer) != nullptr &&
            handover_->owed.leq(delta.acks().link(link).has)) {
            confirmed.insert(peer.node);
        }
    }
    return !replicas_.empty() && std::ranges::includes(confirmed, replicas_) && !delta.has_withheld_changes();
}

bool shard_replica::is_handing_over() const noexcept {
    return handover_ && std::ranges::any_of(domain_->delta().acks().links(), [this](const auto& each) {
               return !handover_->owed.leq(each.second.has);
           });
}

// --- Output.

bool shard_replica::wants_channel(link_id link, const shard_peer& peer) const noexcept {
    if (stage() < copy_stage::loading) {
        return source_ == link;
    }
    return peer.theirs.stage != copy_stage::absent &&
           (is_replica_ || peer.theirs.is_holder || space_.shared.is_retiring);
}

void shard_replica::update_channels(net::monotonic_time now) {
    for (auto& [link, peer] : peers_) {
        if (!wants_channel(link, peer)) {
            peer.offer = 0;
        } else if (peer.offer == 0) {
            peer.offer = ++space_.shared.last_offer;
        }
        update_channel(now, space_, *domain_, peers_, link);
    }
}

net::monotonic_time shard_replica::serve_domain(net::monotonic_time now) {
    protocol_output& out = space_.shared.out;
    protocol_output produced;
    net::monotonic_time due = net::no_deadline;
    try {
        due = domain_->tick(now, produced);
        send_in_envelopes(space_.shared, peers_, produced, out);
    } catch (const std::exception& e) {
        // Frames may be missing from any channel now.
        for (const auto& [link, peer] : peers_) {
            if (peer.channel) {
                out.fail(link, e.what());
            }
        }
        throw;
    }
    out.failed.insert(out.failed.end(), produced.failed.begin(), produced.failed.end());
    for (const protocol_output::log_record& each : produced.records) {
        // Transfers are routine here, and each move would fill the log with them.
        log(each.level == net::log_level::info ? net::log_level::debug : each.level, each.key, each.text);
        std::ranges::copy(each.fields, std::back_inserter(out.records.back().fields));
    }
    return due;
}

void shard_replica::announce(announcements& outgoing) {
    codec::placement_copy own{.group = number_};
    if (stage() != copy_stage::absent) {
        own = {number_, stage_, is_replica_, serves(), domain_->objects().self().incarnation};
    }
    for (auto& [link, peer] : peers_) {
        own.offer = peer.offer;
        if (own != peer.announced) {
            outgoing[link].push_back(own);
            peer.announced = own;
        }
    }
}

void shard_replica::log(net::log_level level, std::string_view key, const std::string& text) const {
    const std::string& name = space_.options.name;
    space_.shared.out.log(level, key, fmt::format("shard {} of '{}': {}", number_, name, text),
                          {{"space", name}, {"shard", std::uint64_t{number_}}});
}

// --- Status.

bool shard_replica::serves() const noexcept {
    return stage() == copy_stage::loaded && !space_.shared.is_retiring &&
           (is_replica_ ||
            std::ranges::none_of(peers_, [](const auto& each) { return each.second.is_loaded_replica(); }));
}

shard_status shard_replica::status() const {
    shard_status now{.replicas = replicas_, .objects = domain_ != nullptr ? domain_->objects().size() : 0};
    if (is_replica_) {
        now.role = counts_here() ? shard_role::holding : shard_role::loading;
    } else if (domain_ != nullptr) {
        now.role = shard_role::leaving;
    }
    return now;
}

void shard_replica::check() const noexcept {
    PHOENIX_ASSERT((domain_ == nullptr) == (stage_ == copy_stage::absent),
                   "only an absent copy has no domain", number_, stage_);
    PHOENIX_ASSERT(!source_ || stage_ == copy_stage::empty, "only an empty copy has a source", number_,
                   stage_);
    PHOENIX_ASSERT(!handover_ || (!is_replica_ && domain_ != nullptr), "only a former replica hands over",
                   number_, stage_);
    PHOENIX_ASSERT(stage_ != copy_stage::empty || domain_->delta().links().size() <= 1,
                   "an empty copy is filled by a single peer", number_, domain_->delta().links().size());
}

} // namespace phoenix::replication::placement::detail
