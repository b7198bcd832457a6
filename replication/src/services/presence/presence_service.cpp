#include "services/presence/presence_service.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <new>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// A peer has one unanswered request, and a few that it has cancelled in the meantime.
constexpr wire_method presence_fetch_method{
    .name = "phoenix.presence", .calls_max = 16, .lane = codec::lane::control};

/// Applying a page of this size takes less than a millisecond.
constexpr std::size_t presence_page_bytes = 32UL * 1024;

/// No heartbeat is sent to a peer while more bytes than this wait in the link's control lane.
constexpr std::size_t presence_backlog_max = 256UL * 1024;

} // namespace

presence_service::presence_service(const presence_options& options, const codec::limits& frames,
                                   std::function<void()> on_first_use)
    : options_(options), frames_(frames), on_first_use_(std::move(on_first_use)) {}

void presence_service::attach(const node_context& node) {
    node_self_ = &node.self;
    others_ = &node.internals.members;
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

const entry_table* presence_service::shown_entries(const crdt::replica_id& id) const noexcept {
    const auto found = owners_.find(id);
    return found != owners_.end() && found->second.is_shown ? &found->second.entries : nullptr;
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
    const bool is_heartbeat_due = now >= next_heartbeat_;
    if (is_heartbeat_due || arrivals_ != others_->members().arrivals()) {
        observe_self();
        observe_members();
    }
    if (is_heartbeat_due) {
        discount_stall(now);
        next_heartbeat_ = now + heartbeat_interval();
    }
    next_tick_ = next_heartbeat_;
    update_visibility(now, out);
    const bool has_news = std::exchange(has_own_changes_, false) || (is_heartbeat_due && own().is_alive);
    for (auto& [link, to] : links_) {
        to.needs_heartbeat = to.needs_heartbeat || (has_news && own_entries().version() > 0);
        send_heartbeat(link, to, out);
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
    return others_->members().is_known(process.node) && !is_replaced(process);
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
                    "node " + to_string(id) + " is silent: its presence entries are hidden",
                    {{"peer", id.node}, {"entries", owner.entries.size()}});
            continue;
        }
        next_tick_ = std::min(next_tick_, owner.deadline);
        if (owner.entries.is_complete() && owner.entries.version() >= owner.version_to_show) {
            set_shown(id, owner, true);
        }
        fetch(id, owner, out);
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
    return here.has_left && here.entries.version() > 0 && !is_fenced_ &&
           std::ranges::any_of(links_, [](const auto& each) { return !each.second.knows_of_stop; });
}

void presence_service::check() const noexcept {
    PHOENIX_ASSERT(owners_.contains(self_), "the owners include this node", self_.node);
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

// --- Links.

std::span<const codec::frame_kind> presence_service::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::presence_heartbeat};
    return all;
}

void presence_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    observe_self();
    if ((peer.features & codec::feature::no_presence) == 0 &&
        frames_.frame_bytes_max >= codec::presence_frame_bytes_min) {
        links_.emplace(link, link_state{.peer = peer, .needs_heartbeat = own_entries().version() > 0});
        // Otherwise, publications would miss the subscribers there until the first heartbeat.
        if (const auto known = owners_.find(peer.replica); known != owners_.end() && known->second.is_alive) {
            known->second.link = link;
        }
        has_work_ = true;
    }
}

void presence_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    for (auto& [id, owner] : owners_) {
        if (owner.link == link) {
            owner.link.reset();
        }
    }
}

// --- Heartbeats.

void presence_service::send_heartbeat(link_id link, link_state& to, protocol_output& out) {
    if (!to.needs_heartbeat || (to.peer.backlog && to.peer.backlog() > presence_backlog_max)) {
        return;
    }
    const codec::presence_heartbeat heartbeat{.version = own_entries().version(),
                                              .bytes = own_entries().bytes(),
                                              .has_left = own().has_left,
                                              .confirms_stop = to.has_left};
    out.send(link, codec::encode(heartbeat, frames_));
    to.needs_heartbeat = false;
}

void presence_service::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        throw_error(errc::protocol_violation,
                    "expected presence messages only between nodes that announce presence");
    }
    link_state& from = found->second;
    const auto heartbeat = codec::decode<codec::presence_heartbeat>(frame.payload(), frames_);
    from.knows_of_stop = heartbeat.confirms_stop;
    // Only the first one is answered. Otherwise, two stopping nodes would answer each other forever.
    if (heartbeat.has_left && !std::exchange(from.has_left, true)) {
        from.needs_heartbeat = has_work_ = true;
    }
    is_used_ = true;
    const crdt::replica_id& id = from.peer.replica;
    if (heartbeat.version == 0 || id.node == self_.node || !is_current(id)) {
        return;
    }
    owner_state& owner = owners_[id];
    if (heartbeat.has_left || owner.has_left) {
        drop_entries(id, owner);
        owner.is_alive = false;
        owner.has_left = true;
        return;
    }
    owner.link = link;
    owner.version = heartbeat.version;
    owner.bytes = heartbeat.bytes;
    owner.deadline = std::max(owner.deadline, now + options_.timeout);
    if (!std::exchange(owner.is_alive, true)) {
        owner.version_to_show = owner.version;
    }
    // Most heartbeats only postpone the deadline of a copy that is up to date.
    has_work_ = has_work_ || !owner.is_shown || owner.version > owner.entries.version();
}

// --- Fetching.

void presence_service::fetch(const crdt::replica_id& id, owner_state& owner, protocol_output& out) {
    if (owner.asked || !owner.link || owner.version <= owner.entries.version() ||
        !calls_->has_room(*owner.link, presence_fetch_method)) {
        return;
    }
    if (!make_room(id, owner.bytes)) {
        if (!std::exchange(owner.is_refused, true)) {
            // The present copy would never learn of removals.
            drop_entries(id, owner);
            out.log(net::log_level::warning, "presence_refused",
                    fmt::format("the presence entries of node {} are not shown: their {} bytes do not fit "
                                "into presence_options::others_bytes_max",
                                to_string(id), owner.bytes),
                    {{"peer", id.node}, {"bytes", owner.bytes}});
        }
        return;
    }
    owner.asked = calls_->start<codec::presence_page>(
        *owner.link, presence_fetch_method, owner.entries.next_fetch(), no_timeout,
        std::bind_front(&presence_service::receive_page, this, id));
    owner.reserved_bytes = owner.bytes;
    owner.is_refused = false;
}

void presence_service::receive_fetch(const rpc_call& call, const codec::presence_fetch& request) {
    if (!links_.contains(call.id.link)) {
        throw_error(errc::protocol_violation,
                    "expected presence requests only between nodes that announce presence");
    }
    const std::size_t bytes_max = std::min<std::size_t>(presence_page_bytes, frames_.frame_bytes_max) -
                                  codec::presence_overhead_bytes - codec::rpc_reply::overhead_bytes;
    calls_->reply(call.id, own_entries().page_for(request, bytes_max));
}

void presence_service::receive_page(const crdt::replica_id& process, result<codec::presence_page> reply) {
    const auto found = owners_.find(process);
    PHOENIX_ASSERT(found != owners_.end(), "a fetch ends with its owner", process.node);
    auto& [id, owner] = *found;
    codec::presence_page& page = reply.value;
    owner.asked.reset();
    has_work_ = true;
    if (!reply || page.latest == 0) {
        owner.version = 0; // the retry waits for the next heartbeat
        return;
    }
    ++revision_;
    resets_ += page.is_reset && owner.entries.version() > 0 ? 1 : 0;
    owner.entries.apply(std::move(page), notifier_of(id, owner));
    if (!make_room(id, owner.entries.bytes())) {
        drop_entries(id, owner);
    } else if (owner.entries.is_complete()) {
        owner.reserved_bytes = 0;
    }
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

} // namespace phoenix::replication
