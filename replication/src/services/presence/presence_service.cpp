#include "services/presence/presence_service.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"
#include "base/pacing.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <new>
#include <string>
#include <tuple>
#include <utility>

namespace phoenix::replication {

namespace {

/// A peer has one unanswered request for each owner, and few for owners that it has deleted in the meantime.
constexpr wire_method presence_fetch_method{
    .name = "phoenix.presence", .calls_max = 4 * presence_service::owners_max, .lane = codec::lane::control};

} // namespace

presence_service::presence_service(const presence_options& options, const codec::limits& frames,
                                   std::function<void()> on_first_use)
    : options_(options), frames_(frames), on_first_use_(std::move(on_first_use)) {}

void presence_service::attach(const node_context& node) {
    node_self_ = &node.self;
    others_ = &node.internals.members;
    detector_ = &node.internals.detector;
    calls_ = node.calls.service();
    serving_ = calls_->serve<codec::presence_fetch>(presence_fetch_method,
                                                    std::bind_front(&presence_service::receive_fetch, this));
    self_ = node.self;
    owner_state& here = owners_[self_];
    here.is_alive = here.is_shown = true;
}

// --- The entries of this node.

std::uint64_t presence_service::join(std::string_view room, std::vector<std::byte> value) {
    if (room.empty()) {
        throw_error(errc::invalid_options, "presence: expected the name of a room, found an empty text");
    }
    if (room.starts_with(reserved_prefix)) {
        throw_error(errc::invalid_options,
                    fmt::format("presence: expected a room that does not begin with '{}', found {}",
                                reserved_prefix, quote_key(room)));
    }
    return add_entry(room, std::move(value));
}

std::uint64_t presence_service::add_entry(std::string_view room, std::vector<std::byte> value) {
    expect_room_for(room.size(), value.size(), 0);
    is_used_ = has_own_changes_ = true;
    schedule_work();
    return own().entries.add(room, std::move(value), notifier_of(self_, own()));
}

void presence_service::update(std::uint64_t id, std::vector<std::byte> value) {
    const presence_record* const old = own().entries.find(id);
    PHOENIX_ASSERT(old != nullptr, "an entry is not updated after it has left", id);
    expect_room_for(old->room.size(), value.size(),
                    entry_table::bytes_of(old->room.size(), old->value.size()));
    has_own_changes_ = true;
    schedule_work();
    own().entries.update(id, std::move(value), notifier_of(self_, own()));
}

void presence_service::leave(std::uint64_t id) noexcept {
    has_own_changes_ = true;
    schedule_work();
    try {
        own().entries.remove(id, notifier_of(self_, own()));
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
        // The entry is gone nevertheless. Only the subscribers on this node miss the event.
    }
}

void presence_service::stop() {
    set_shown(self_, own(), false);
    own().is_alive = false;
    own().has_left = has_own_changes_ = true;
    schedule_work();
}

void presence_service::close() noexcept {
    for (auto& [id, owner] : owners_) {
        owner.is_shown = owner.is_alive = false;
    }
    own().has_left = true;
}

void presence_service::expect_room_for(std::size_t room, std::size_t value, std::size_t replaced_bytes) {
    if (own().has_left) {
        throw_error(errc::stopping, fmt::format("presence: node {} is stopping", self_.node));
    }
    if (is_fenced_) {
        throw_error(errc::fenced, fmt::format("presence: a later process runs as node {}", self_.node));
    }
    if (frames_.frame_bytes_max < codec::presence_frame_bytes_min) {
        throw_error(errc::invalid_options,
                    fmt::format("presence: expected limits::frame_bytes_max to be at least {}, found {}",
                                codec::presence_frame_bytes_min, frames_.frame_bytes_max));
    }
    if (room + value > codec::presence_entry_bytes_max) {
        throw_error(
            errc::limit_exceeded,
            fmt::format("presence: expected a room and a value of at most {} bytes together, found {}",
                        codec::presence_entry_bytes_max, room + value));
    }
    const std::size_t needed = own().entries.bytes() - replaced_bytes + entry_table::bytes_of(room, value);
    if (needed > options_.own_bytes_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("presence: expected this node's entries to take at most {} bytes, found {} "
                                "(presence_options::own_bytes_max)",
                                options_.own_bytes_max, needed));
    }
}

void presence_service::schedule_work() {
    has_work_ = true;
    request_tick();
}

// --- Reading.

std::vector<encoded_entry> presence_service::entries(std::string_view room) const {
    std::vector<encoded_entry> found;
    found.reserve(size(room));
    for (const auto& [id, owner] : owners_) {
        const auto in_room = owner.entries.rooms().find(room);
        if (owner.is_shown && in_room != owner.entries.rooms().end()) {
            for (const auto& [number, record] : in_room->second) {
                found.push_back({id, record});
            }
        }
    }
    return found;
}

std::size_t presence_service::size(std::string_view room) const noexcept {
    std::size_t found = 0;
    for (const auto& [id, owner] : owners_) {
        const auto in_room = owner.entries.rooms().find(room);
        found += owner.is_shown && in_room != owner.entries.rooms().end() ? in_room->second.size() : 0;
    }
    return found;
}

std::optional<link_id> presence_service::route_to(const crdt::replica_id& id) const noexcept {
    const auto found = owners_.find(id);
    return found != owners_.end() && found->second.is_shown ? found->second.route : std::nullopt;
}

subscription presence_service::subscribe(std::string_view room, callback handler) {
    schedule_work();
    return feed_.subscribe(room, std::move(handler), entries(room));
}

entry_table::observer presence_service::notifier_of(const crdt::replica_id& id, const owner_state& owner) {
    if (!owner.is_shown) {
        return [](presence_event, const entry_table::record&) {
        };
    }
    // Two pointers fit into a std::function without an allocation.
    return [this, &id](presence_event what, const entry_table::record& changed) {
        feed_.add({what, {id, changed}});
    };
}

// --- Visibility.

void presence_service::tick(net::monotonic_time now, protocol_output& out) {
    if (!is_used_ || (!has_work_ && now < next_tick_ && arrivals_ == others_->members().arrivals())) {
        return;
    }
    if (next_heartbeat_ == net::no_deadline) {
        on_first_use_();
        next_heartbeat_ = now;
    }
    for (const auto& [link, peer] : std::exchange(without_presence_, {})) {
        out.log(net::log_level::warning, "peer_without_presence",
                fmt::format(
                    "node {} relays neither presence entries nor published messages, since its program uses "
                    "neither: this matters if other nodes reach each other only through it",
                    peer),
                {{"peer", peer}});
    }
    const bool is_heartbeat_due = now >= next_heartbeat_;
    if (is_heartbeat_due || arrivals_ != others_->members().arrivals()) {
        observe_self();
        observe_members();
    }
    if (std::exchange(has_link_changes_, false) || is_heartbeat_due) {
        update_neighbours(now);
    }
    if (is_heartbeat_due) {
        discount_stall(now);
        next_heartbeat_ = now + heartbeat_interval();
    }
    own().heard = now;
    own().version = own().entries.version();
    if (std::exchange(has_own_changes_, false) || (is_heartbeat_due && own().is_alive)) {
        ++own().heartbeat;
        spread(self_);
    }
    next_tick_ = next_heartbeat_;
    update_visibility(now, out);
    for (auto& [link, to] : links_) {
        if (serve(now, link, to, out)) {
            next_tick_ = now;
        }
    }
    has_work_ = false;
    check();
    feed_.deliver([&out](const std::exception_ptr& thrown) {
        out.log(net::log_level::error, "callback_failed",
                "a subscriber's callback failed: " + net::message_of(thrown));
    });
    if (feed_.backlog() > 0) {
        next_tick_ = now;
    }
}

void presence_service::observe_self() {
    if (self_ == *node_self_) {
        return;
    }
    set_shown(self_, own(), false);
    if (const auto other = owners_.find(*node_self_); other != owners_.end()) {
        drop_entries(other->first, other->second);
        owners_.erase(other);
    }
    auto moved = owners_.extract(self_);
    self_ = moved.key() = *node_self_;
    owners_.insert(std::move(moved));
    set_shown(self_, own(), own().is_alive);
}

void presence_service::observe_members() {
    arrivals_ = others_->members().arrivals();
    for (auto each = owners_.begin(); each != owners_.end();) {
        if (each->first == self_ || is_current(each->first)) {
            ++each;
        } else {
            drop_entries(each->first, each->second);
            each = owners_.erase(each);
        }
    }
    set_shown(self_, own(), own().is_alive && is_current(self_));
}

bool presence_service::is_current(const crdt::replica_id& process) const noexcept {
    return others_->members().is_listed(process.node) && !is_replaced(process);
}

bool presence_service::is_replaced(const crdt::replica_id& process) const noexcept {
    const auto& rows = others_->members().rows();
    const auto found = rows.find(process.node);
    return found != rows.end() && found->second.incarnation > process.incarnation;
}

void presence_service::discount_stall(net::monotonic_time now) {
    const net::nanoseconds stall = now - next_heartbeat_;
    if (stall < heartbeat_interval()) {
        return;
    }
    // This leaves enough time to read the waiting frames, or to open the links again. A deadline moves by less than the
    // time since the previous heartbeat, so even a node that stalls in every turn hides dead owners in the end.
    const net::monotonic_time grace = now + options_.timeout * 2 / 5;
    for (auto& [id, owner] : owners_) {
        owner.deadline = std::max(owner.deadline, std::min(owner.deadline + stall, grace));
    }
}

void presence_service::update_visibility(net::monotonic_time now, protocol_output& out) {
    for (auto& [id, owner] : owners_) {
        if (id == self_ || !owner.is_alive) {
            continue;
        }
        if (now >= owner.deadline) {
            set_shown(id, owner, false);
            owner.is_alive = false;
            ++timeouts_;
            out.log(net::log_level::info, "presence_hidden",
                    "no member has heard from node " + to_string(id) + ": its presence entries are hidden",
                    {{"peer", id.node}, {"entries", owner.entries.size()}});
            continue;
        }
        next_tick_ = std::min(next_tick_, owner.deadline);
        if (owner.entries.is_complete() && owner.entries.version() >= owner.version_to_show) {
            set_shown(id, owner, true);
        }
        fetch(now, id, owner, out);
    }
}

void presence_service::set_shown(const crdt::replica_id& id, owner_state& owner, bool is_shown) {
    if (std::exchange(owner.is_shown, is_shown) == is_shown) {
        return;
    }
    ++revision_;
    for (const auto& [room, all] : owner.entries.rooms()) {
        if (feed_.is_watched(room)) {
            for (const auto& [number, record] : all) {
                feed_.add({is_shown ? presence_event::joined : presence_event::left, {id, record}});
            }
        }
    }
}

void presence_service::drop_entries(const crdt::replica_id& id, owner_state& owner) {
    set_shown(id, owner, false);
    owner.entries = entry_table();
    owner.version_to_show = std::max<std::uint64_t>(owner.version, 1);
    owner.reserved_bytes = 0;
    if (const std::optional<call_id> open = std::exchange(owner.asked, std::nullopt)) {
        calls_->cancel(*open);
    }
}

bool presence_service::delays_stop() const noexcept {
    const owner_state& here = owners_.find(self_)->second;
    return here.has_left && here.version > 0 && !is_fenced_ &&
           std::ranges::any_of(links_, [](const auto& each) { return !each.second.knows_of_stop; });
}

void presence_service::check() const noexcept {
    PHOENIX_ASSERT(owners_.contains(self_) && owners_.size() <= owners_max,
                   "the owners include this node, and are limited", owners_.size());
    for (const auto& [id, owner] : owners_) {
        PHOENIX_ASSERT(owner.is_alive ? !owner.has_left : !owner.is_shown,
                       "only entries of living owners are shown", id.node, id.incarnation);
        PHOENIX_ASSERT(!owner.asked || links_.contains(owner.asked->link), "a fetch ends with its link",
                       id.node);
    }
}

void presence_service::write_metrics(telemetry::metric_writer& out) const {
    std::size_t shown = 0;
    std::size_t hidden = 0;
    std::size_t refused = 0;
    std::size_t others_bytes = 0;
    for (const auto& [id, owner] : owners_) {
        (owner.is_shown ? shown : hidden) += owner.entries.size();
        refused += owner.is_refused && owner.is_alive ? 1 : 0;
        others_bytes += id != self_ ? owner.entries.bytes() : 0;
    }
    auto entries = out.gauge("phoenix_presence_entries", "Presence entries in memory, of all nodes.");
    entries.add({{"state", "shown"}}, shown);
    entries.add({{"state", "hidden"}}, hidden);
    auto used = out.gauge("phoenix_presence_used_bytes", "Memory that presence entries count for.");
    used.add({{"owner", "self"}}, owners_.at(self_).entries.bytes());
    used.add({{"owner", "others"}}, others_bytes);
    auto limit = out.gauge("phoenix_presence_limit_bytes", "Limit on this memory.");
    limit.add({{"owner", "self"}}, options_.own_bytes_max);
    limit.add({{"owner", "others"}}, options_.others_bytes_max);
    out.gauge("phoenix_presence_refused_owners", "Nodes whose entries are not shown for lack of memory.")
        .add(refused);
    out.gauge("phoenix_presence_pending_events", "Events that wait for a subscriber.").add(feed_.backlog());
    out.counter("phoenix_presence_timeouts_total", "Times that the entries of a silent node were hidden.")
        .add(timeouts_);
    out.counter("phoenix_presence_resets_total", "Times that all entries of a node had to be fetched again.")
        .add(resets_);
}

namespace {

/// Applying a page of this size takes less than a millisecond.
constexpr std::size_t presence_page_bytes = 32UL * 1024;

/// Nothing is sent to a peer while more bytes than this wait in the link's control lane.
constexpr std::size_t presence_backlog_max = 256UL * 1024;

} // namespace

std::span<const codec::frame_kind> presence_service::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr std::array all{presence_owners, presence_neighbours};
    return all;
}

void presence_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    observe_self();
    if ((peer.features & codec::feature::no_presence) != 0) {
        without_presence_.emplace(link, peer.replica.node);
        has_work_ = true;
        return;
    }
    if (frames_.frame_bytes_max < codec::presence_frame_bytes_min) {
        return;
    }
    link_state& added = links_.emplace(link, link_state{peer}).first->second;
    for (const auto& [id, owner] : owners_) {
        schedule_row(added, id);
    }
    ++topology_;
    has_work_ = true;
    // With many links, the other peers learn of this one with the next heartbeat.
    has_link_changes_ = has_link_changes_ || !are_many_links(links_.size());
}

void presence_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    without_presence_.erase(link);
    for (auto& [id, owner] : owners_) {
        owner.offers.erase(link);
        if (owner.route == link) {
            owner.route.reset();
            ++revision_;
        }
    }
    has_work_ = has_link_changes_ = true;
}

// --- Receiving.

presence_service::link_state& presence_service::sender_at(link_id link) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        throw_error(errc::protocol_violation,
                    "expected presence messages only between nodes that announce presence");
    }
    return found->second;
}

void presence_service::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    link_state& from = sender_at(link);
    has_work_ = has_work_ || !is_used_ || frame.kind() != codec::frame_kind::presence_owners;
    // A list of neighbours does not show that an entry exists. Peers send it until they stop.
    is_used_ = is_used_ || frame.kind() != codec::frame_kind::presence_neighbours;
    if (frame.kind() == codec::frame_kind::presence_owners) {
        const auto message = codec::decode<codec::presence_owners>(frame.payload(), frames_);
        for (const codec::presence_owner& row : message.rows) {
            receive_row(now, link, row);
        }
    } else {
        from.neighbours = codec::decode<codec::presence_neighbours>(frame.payload(), frames_).processes;
        ++topology_;
        for (const auto& [id, owner] : owners_) {
            schedule_row(from, id);
        }
    }
}

void presence_service::receive_fetch(const rpc_call& call, const codec::presence_fetch& request) {
    // The answer waits for serve(), so that many pages neither stall this node nor flood the control lane.
    sender_at(call.id.link).requests.emplace_back(call.id, request);
    calls_->ignore_cancel(call.id);
    is_used_ = has_work_ = true;
}

void presence_service::receive_row(net::monotonic_time now, link_id link, const codec::presence_owner& row) {
    const crdt::replica_id id = from_wire(row.owner);
    const bool has_left = (row.flags & codec::presence_owner::has_left) != 0;
    const std::chrono::milliseconds age(row.age_ms);
    if (id == self_) {
        links_.at(link).knows_of_stop |= has_left;
        return;
    }
    owner_state* const owner = is_current(id) && age < options_.timeout ? find_or_add(id) : nullptr;
    if (owner != nullptr && !has_left) {
        reset_if_refuted(now, row, *owner);
    }
    if (owner == nullptr || owner->has_left) {
        return;
    }
    // Most rows only postpone the deadline of a copy that is up to date.
    has_work_ = has_work_ || has_left || !owner->is_shown || !owner->entries.is_complete() ||
                std::max(row.version, row.offered_version) > owner->entries.version();
    owner->version = std::max(owner->version, row.version);
    if (has_left) {
        drop_entries(id, *owner);
        owner->offers.clear();
        owner->heard = now - age;
        owner->is_alive = false;
        owner->has_left = true;
        // The owner gets the row too, as an acknowledgement.
        spread(id);
        return;
    }
    owner->offers[link] = {row.offered_version, row.offered_bytes};
    const bool is_newly_routed = update_route(link, row, *owner);
    // Each heartbeat counts only once. Otherwise, nodes could keep a dead owner alive by passing its row around.
    if (row.heartbeat > owner->heartbeat) {
        owner->heartbeat = row.heartbeat;
        owner->heard = std::max(owner->heard, now - age);
        owner->deadline = std::max(owner->deadline, owner->heard + options_.timeout);
        if (!std::exchange(owner->is_alive, true)) {
            owner->version_to_show = std::max<std::uint64_t>(owner->version, 1);
        }
        relay_heartbeat(id, *owner, link);
    } else if (is_newly_routed) {
        relay_heartbeat(id, *owner, link);
    }
}

bool presence_service::update_route(link_id link, const codec::presence_owner& row, owner_state& owner) {
    const link_peer& sender = links_.at(link).peer;
    const bool is_direct = sender.replica == from_wire(row.owner);
    // A node without publish and subscribe relays heartbeats, but no messages.
    if (!is_direct && ((sender.features & codec::feature::no_pubsub) != 0 ||
                       (row.flags & codec::presence_owner::no_route) != 0)) {
        return false;
    }
    const bool is_first = row.heartbeat > owner.routed_heartbeat;
    if (owner.route != link && (is_first || (is_direct && !owner.route))) {
        owner.route = link;
        ++revision_;
    }
    owner.routed_heartbeat = std::max(owner.routed_heartbeat, row.heartbeat);
    return is_first;
}

void presence_service::reset_if_refuted(net::monotonic_time now, const codec::presence_owner& row,
                                        owner_state& owner) {
    if (!owner.has_left && row.heartbeat >= owner.heartbeat &&
        row.version >= std::max(owner.version, owner.entries.next_fetch().target - 1)) {
        owner.doubted_since = net::no_deadline;
        return;
    }
    const bool continues = std::exchange(owner.doubted_last, now) > now - options_.timeout / 2;
    owner.doubted_since = continues ? std::min(owner.doubted_since, now) : now;
    if (now - owner.doubted_since > options_.timeout) {
        drop_entries(from_wire(row.owner), owner);
        owner = {};
    }
}

void presence_service::receive_page(link_id link, const crdt::replica_id& process,
                                    result<codec::presence_page> reply) {
    const auto found = owners_.find(process);
    PHOENIX_ASSERT(found != owners_.end(), "a fetch ends with its owner", process.node);
    auto& [id, owner] = *found;
    codec::presence_page& page = reply.value;
    owner.asked.reset();
    has_work_ = true;
    if (!reply || page.latest == 0) {
        owner.offers.erase(link);
        return;
    }
    if (from_wire(page.owner) != id) {
        throw_error(errc::protocol_violation,
                    fmt::format("presence_page: expected the entries of {}, found those of {}", to_string(id),
                                to_string(from_wire(page.owner))));
    }
    ++revision_;
    resets_ += page.is_reset && owner.entries.version() > 0 ? 1 : 0;
    owner.entries.apply(std::move(page), notifier_of(id, owner));
    if (!make_room(id, owner.entries.bytes())) {
        drop_entries(id, owner);
    } else if (owner.entries.is_complete()) {
        owner.version = std::max(owner.version, owner.entries.version());
        owner.reserved_bytes = 0;
        spread(id, link);
    }
}

presence_service::owner_state* presence_service::find_or_add(const crdt::replica_id& id) {
    if (owners_.size() >= owners_max && !owners_.contains(id)) {
        const auto oldest = std::ranges::min_element(owners_, {}, [this](const auto& each) {
            return each.second.is_alive || each.first == self_ ? net::no_deadline : each.second.heard;
        });
        if (oldest->second.is_alive || oldest->first == self_) {
            return nullptr;
        }
        drop_entries(oldest->first, oldest->second);
        owners_.erase(oldest);
    }
    return &owners_[id];
}

// --- Fetching.

void presence_service::fetch(net::monotonic_time now, const crdt::replica_id& id, owner_state& owner,
                             protocol_output& out) {
    if (owner.asked) {
        return;
    }
    codec::presence_fetch request = owner.entries.next_fetch();
    // Prefers a peer that is not suspected, then the latest copy, then the owner itself.
    std::tuple best_rank(false, std::uint64_t{0}, false);
    std::optional<link_id> best;
    for (const auto& [link, offered] : owner.offers) {
        if (offered.version >= request.target) {
            const crdt::replica_id& peer = links_.at(link).peer.replica;
            const std::tuple rank(!detector_->is_suspected(now, peer.node), offered.version, peer == id);
            if (rank > best_rank) {
                best_rank = rank;
                best = link;
            }
        }
    }
    if (!best || !calls_->has_room(*best, presence_fetch_method)) {
        return;
    }
    const std::uint64_t bytes = owner.offers.at(*best).bytes;
    if (!make_room(id, bytes)) {
        if (!std::exchange(owner.is_refused, true)) {
            // The present copy would never learn of removals.
            drop_entries(id, owner);
            out.log(net::log_level::warning, "presence_refused",
                    fmt::format("the presence entries of node {} are not shown: their {} bytes do not fit "
                                "into presence_options::others_bytes_max",
                                to_string(id), bytes),
                    {{"peer", id.node}, {"bytes", bytes}});
        }
        return;
    }
    request.owner = to_wire(id);
    owner.asked = calls_->start<codec::presence_page>(
        *best, presence_fetch_method, request, no_timeout,
        std::bind_front(&presence_service::receive_page, this, *best, id));
    owner.reserved_bytes = bytes;
    owner.is_refused = false;
}

bool presence_service::make_room(const crdt::replica_id& id, std::uint64_t bytes) {
    std::uint64_t living = 0;
    std::uint64_t dead = 0;
    for (const auto& [other, owner] : owners_) {
        if (other != id && other != self_) {
            (owner.is_alive ? living : dead) +=
                std::max<std::uint64_t>(owner.entries.bytes(), owner.reserved_bytes);
        }
    }
    if (bytes > options_.others_bytes_max || living > options_.others_bytes_max - bytes) {
        return false;
    }
    if (dead > options_.others_bytes_max - bytes - living) {
        for (auto& [other, owner] : owners_) {
            if (other != id && other != self_ && !owner.is_alive) {
                drop_entries(other, owner);
            }
        }
    }
    return true;
}

// --- Sending.

void presence_service::spread(const crdt::replica_id& id, std::optional<link_id> except) {
    for (auto& [link, to] : links_) {
        if (link != except) {
            schedule_row(to, id);
        }
    }
}

void presence_service::relay_heartbeat(const crdt::replica_id& id, owner_state& owner, link_id from) {
    if (owner.unrelayed_in == topology_ ||
        std::ranges::all_of(links_, [&](const auto& each) { return hears_directly(each.second, id); })) {
        owner.unrelayed_in = topology_;
        return;
    }
    spread(id, from);
    // With many links, the rows of all owners share a frame at this node's next heartbeat.
    has_work_ = has_work_ || !are_many_links(links_.size());
}

bool presence_service::hears_directly(const link_state& link, const crdt::replica_id& id) noexcept {
    return link.peer.replica == id || std::ranges::binary_search(link.neighbours, to_wire(id));
}

void presence_service::schedule_row(link_state& to, const crdt::replica_id& id) const {
    if (id == self_ || !hears_directly(to, id) || owners_.at(id).has_left) {
        to.rows_due.insert(id);
    }
}

void presence_service::update_neighbours(net::monotonic_time now) {
    std::vector<codec::identity> heard;
    for (const auto& [link, each] : links_) {
        if (!detector_->is_suspected(now, each.peer.replica.node)) {
            heard.push_back(to_wire(each.peer.replica));
        }
    }
    std::ranges::sort(heard);
    // Leaving out a neighbour is safe: its heartbeats then also arrive through other peers.
    heard.resize(std::min(heard.size(), codec::presence_neighbours::processes_max));
    if (heard != neighbours_) {
        neighbours_ = std::move(heard);
        for (auto& [link, each] : links_) {
            each.has_own_neighbours = false;
        }
    }
}

bool presence_service::serve(net::monotonic_time now, link_id link, link_state& to, protocol_output& out) {
    if (to.peer.backlog && to.peer.backlog() > presence_backlog_max) {
        std::erase_if(to.rows_due, [this](const crdt::replica_id& id) { return !owners_.contains(id); });
        return false;
    }
    if (!to.has_own_neighbours) {
        out.send(link, codec::encode(codec::presence_neighbours{neighbours_}, frames_));
        to.has_own_neighbours = true;
    }
    send_rows(now, link, to, out);
    if (to.requests.empty()) {
        return false;
    }
    const auto& [call, asked] = to.requests.front();
    const auto found = owners_.find(from_wire(asked.owner));
    const std::size_t bytes_max = std::min<std::size_t>(presence_page_bytes, frames_.frame_bytes_max) -
                                  codec::presence_overhead_bytes - codec::rpc_reply::overhead_bytes;
    calls_->reply(call, found != owners_.end() ? found->second.entries.page_for(asked, bytes_max)
                                               : codec::presence_page{asked.owner});
    to.requests.pop_front();
    return !to.requests.empty();
}

void presence_service::send_rows(net::monotonic_time now, link_id link, link_state& to,
                                 protocol_output& out) {
    codec::presence_owners message;
    for (const crdt::replica_id& id : to.rows_due) {
        const auto found = owners_.find(id);
        if (found == owners_.end() || found->second.version == 0 ||
            found->second.heard <= now - options_.timeout) {
            continue;
        }
        const owner_state& owner = found->second;
        if (owner.is_refused && !owner.has_left) {
            continue; // the peer could not update its copy, and must not show it forever
        }
        const bool is_routed = id == self_ || owner.routed_heartbeat >= owner.heartbeat;
        message.rows.push_back(
            {.owner = to_wire(id),
             .heartbeat = owner.heartbeat,
             .version = owner.version,
             .offered_version = owner.entries.is_complete() ? owner.entries.version() : 0,
             .offered_bytes = owner.entries.bytes(),
             .age_ms = static_cast<std::uint32_t>((now - owner.heard) / std::chrono::milliseconds(1)),
             .flags = (owner.has_left ? codec::presence_owner::has_left : 0) |
                      (is_routed ? 0 : codec::presence_owner::no_route)});
        if (message.rows.size() == codec::presence_owners::rows_max) {
            out.send(link, codec::encode(std::exchange(message, {}), frames_));
        }
    }
    if (!message.rows.empty()) {
        out.send(link, codec::encode(message, frames_));
    }
    to.rows_due.clear();
}

} // namespace phoenix::replication
