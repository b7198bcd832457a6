#include <phoenix/replication/presence/presence_service.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/options_check.hpp>
#include <phoenix/replication/cluster/membership.hpp>

#include <algorithm>
#include <chrono>
#include <new>
#include <string>
#include <utility>

namespace phoenix::replication {

void presence_options::validate() const {
    constexpr options_check expect("presence_options");
    expect(timeout >= std::chrono::milliseconds(100) && timeout <= std::chrono::hours(1), "timeout",
           "from 100 ms to 1 h");
    expect(own_bytes_max > 0, "own_bytes_max", "at least 1");
    expect(others_bytes_max > 0, "others_bytes_max", "at least 1");
}

presence_service::presence_service(const presence_options& options, const codec::limits& frames,
                                   std::function<void()> on_first_use)
    : options_(options), frames_(frames), on_first_use_(std::move(on_first_use)) {}

void presence_service::attach(const crdt::replica_id& self, const membership& others) {
    node_self_ = &self;
    others_ = &others;
    self_ = self;
    owner_state& here = owners_[self_];
    here.is_alive = here.is_shown = true;
}

// --- The entries of this node.

std::uint64_t presence_service::join(std::string_view room, std::vector<std::byte> value) {
    if (room.empty()) {
        throw_error(errc::invalid_options, "presence: expected the name of a room, found an empty text");
    }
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
        throw_error(errc::stopping, "presence: node " + std::to_string(self_.node) + " is stopping");
    }
    if (is_fenced_) {
        throw_error(errc::fenced, "presence: a later process runs as node " + std::to_string(self_.node));
    }
    if (frames_.frame_bytes_max < codec::presence_frame_bytes_min) {
        throw_error(errc::invalid_options, "presence: expected limits::frame_bytes_max to be at least " +
                                               std::to_string(codec::presence_frame_bytes_min) + ", found " +
                                               std::to_string(frames_.frame_bytes_max));
    }
    if (room + value > codec::presence_entry_bytes_max) {
        throw_error(errc::limit_exceeded, "presence: expected a room and a value of at most " +
                                              std::to_string(codec::presence_entry_bytes_max) +
                                              " bytes together, found " + std::to_string(room + value));
    }
    const std::size_t needed = own().entries.bytes() - replaced_bytes + entry_table::bytes_of(room, value);
    if (needed > options_.own_bytes_max) {
        throw_error(errc::limit_exceeded, "presence: expected this node's entries to take at most " +
                                              std::to_string(options_.own_bytes_max) + " bytes, found " +
                                              std::to_string(needed) + " (presence_options::own_bytes_max)");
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
        set_shown(other->first, other->second, false);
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
            set_shown(each->first, each->second, false);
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
    owner.asked.reset();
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
        PHOENIX_ASSERT(!owner.asked || links_.contains(*owner.asked), "a fetch ends with its link", id.node);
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

} // namespace phoenix::replication
