#include "services/tracing/write_tracer.hpp"

#include <phoenix/codec/detail/generated/trace.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <limits>
#include <utility>

namespace phoenix::replication {

namespace {

/// For each origin, erases the first writes as long as `is_done(key, value)` returns true. So the cost depends on the
/// number of origins and of erased writes, not on the backlog.
template <class Map, class Predicate>
void erase_first_writes(Map& writes, Predicate is_done) {
    constexpr std::uint64_t highest = std::numeric_limits<std::uint64_t>::max();
    for (auto at = writes.begin(); at != writes.end();) {
        at = is_done(at->first, at->second) ? writes.erase(at)
                                            : writes.upper_bound({at->first.origin, highest, highest});
    }
}

} // namespace

write_tracer::write_tracer(batch_progress& progress, trace_hub& hub, const codec::limits& frames)
    : progress_(progress), hub_(hub), frames_(frames) {
    hub_.tracers.push_back(this);
}

write_tracer::~write_tracer() {
    set_active(false);
    std::erase(hub_.tracers, this);
}

// --- Local writes.

void write_tracer::add_write(const trace_context& context, net::monotonic_time began) {
    const bool has_room = !is_stopped_ && make_room();
    // Writes beyond the limit still queue events. The queue fills up only if a hook makes traced writes of its own.
    if (!has_room && (is_stopped_ || hub_.events.size() >= 2 * hub_.options.writes_max)) {
        return;
    }
    const write_key key{.span = ++hub_.last_span};
    traced_write write{std::make_shared<const trace_context>(context), began,
                       progress_.wall_now() - (progress_.now() - began)};
    hub_.events.push_back({write.context, {*write.context, key.span, trace_step::changed, write.wall_began}});
    if (has_room) {
        unbatched_.push_back({key, std::move(write)});
        set_active(true);
    } else {
        report(key, write, trace_step::ended, 0, trace_outcome::limit);
    }
    check();
}

void write_tracer::batch_closed(const crdt::replica_id& self, std::uint64_t last) {
    for (unbatched_write& each : std::exchange(unbatched_, {})) {
        const write_key key{self, last, each.key.span};
        report(key, each.write, trace_step::batched);
        await_peers(key, std::move(each.write), self.node, trace_outcome::no_peer);
    }
    check();
}

// --- Links.

std::span<const codec::frame_kind> write_tracer::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::batch_trace};
    return all;
}

void write_tracer::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_.emplace(link, link_state{peer.replica, (peer.features & codec::feature::tracing) != 0});
}

void write_tracer::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    if (!is_active_) {
        links_.erase(link);
    } else if (const auto found = links_.find(link); found != links_.end()) {
        found->second.is_down = true;
    }
}

void write_tracer::sending_batch(link_id link, const crdt::replica_id& origin, std::uint64_t first,
                                 std::uint64_t last, protocol_output& out) {
    link_state& to = links_.at(link);
    for (const write_map* const writes : {&ended_, &open_}) {
        const auto end = writes->lower_bound({origin, last + 1});
        for (auto at = writes->lower_bound({origin, first}); at != end; ++at) {
            const auto& [key, write] = *at;
            if (const trace_context& context = *write.context; to.accepts_contexts) {
                out.send(link, codec::encode(codec::batch_trace{to_wire(origin), key.batch,
                                                                context.trace_id(), context.parent_id(),
                                                                context.flags(), context.tracestate()}));
            }
            if (const auto awaited = to.awaited.find(key); awaited != to.awaited.end()) {
                awaited->second = true;
                report(key, write, trace_step::sent, to.peer.node);
            }
        }
    }
}

void write_tracer::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::batch_trace>(frame.payload(), frames_);
    const crdt::replica_id origin = from_wire(message.origin);
    if (is_stopped_ || message.number <= progress_.joined(origin)) {
        return;
    }
    if (make_room()) {
        auto context = std::make_shared<const trace_context>(message.trace_id, message.parent_id,
                                                             message.flags, message.state);
        links_.at(link).announced.emplace(write_key{origin, message.number, ++hub_.last_span},
                                          traced_write{std::move(context), now});
    } else {
        ++refused_;
    }
    set_active(true);
    check();
}

// --- Progress.

void write_tracer::advance(net::monotonic_time now, protocol_output& out) {
    for (auto& [id, link] : links_) {
        join_announced(now, link);
    }
    for (auto& [id, link] : links_) {
        settle_awaited(now, id, link);
    }
    std::erase_if(links_, [](const auto& each) { return each.second.is_down; });
    expire(now);
    if (const std::uint64_t refused = std::exchange(refused_, 0)) {
        out.log(net::log_level::warning, "trace_limit",
                fmt::format("{} writes of other nodes are not traced here: raise trace_options::writes_max, "
                            "or sample fewer writes",
                            refused),
                {{"writes", refused}});
    }
    set_active(held() > 0);
    check();
}

void write_tracer::join_announced(net::monotonic_time now, link_state& from) {
    erase_first_writes(from.announced, [&](const write_key& key, traced_write& write) {
        if (key.batch > progress_.joined(key.origin)) {
            return deadline_of(write) <= now;
        }
        // Several peers may have begun to send this batch. Each of its writes gets only one span.
        for (auto& [id, other] : links_) {
            if (&other != &from) {
                other.announced.erase(other.announced.lower_bound({key.origin, key.batch}),
                                      other.announced.lower_bound({key.origin, key.batch + 1}));
            }
        }
        write.began = progress_.now();
        write.wall_began = progress_.wall_now();
        progress_.await_reports(key.origin, key.batch);
        report(key, write, trace_step::joined, from.peer.node);
        await_peers(key, write, from.peer.node, trace_outcome::ok);
        return true;
    });
}

void write_tracer::await_peers(const write_key& key, traced_write write, std::uint64_t source,
                               trace_outcome without_peers) {
    next_tick_ = std::min(next_tick_, deadline_of(write));
    const auto added = open_.emplace(key, std::move(write)).first;
    for (auto& [id, link] : links_) {
        if (!link.is_down && link.peer.node != source && link.peer != key.origin) {
            link.awaited.emplace(key, false);
            ++added->second.awaited;
        }
    }
    if (added->second.awaited == 0) {
        report(key, added->second, trace_step::ended, 0, without_peers);
        ended_.insert(open_.extract(added));
    }
}

void write_tracer::settle_awaited(net::monotonic_time now, link_id id, link_state& link) {
    erase_first_writes(link.awaited, [&](const write_key& key, bool is_sent) {
        trace_outcome outcome = trace_outcome::ok;
        if (key.batch <= progress_.acknowledged(id, link.peer, key.origin)) {
            outcome = trace_outcome::ok;
        } else if (is_stopped_) {
            outcome = trace_outcome::stopped;
        } else if (link.is_down) {
            outcome = trace_outcome::link_lost;
        } else if (!is_sent && key.batch <= progress_.in_transfer(id, key.origin)) {
            outcome = trace_outcome::transfer;
        } else if (deadline_of(open_.at(key)) <= now) {
            outcome = trace_outcome::timeout;
        } else {
            return false;
        }
        stop_awaiting(key, link.peer.node, outcome);
        return true;
    });
}

void write_tracer::stop_awaiting(const write_key& key, node_id peer, trace_outcome outcome) {
    traced_write& write = open_.at(key);
    const trace_outcome overall = write.outcome == trace_outcome::ok ? outcome : write.outcome;
    report(key, write, outcome == trace_outcome::ok ? trace_step::acknowledged : trace_step::abandoned, peer,
           outcome);
    if (write.awaited == 1) {
        report(key, write, trace_step::ended, 0, overall);
    }
    // The state changes last, so that the next tick can repeat this call if there was no memory for an event.
    write.outcome = overall;
    if (--write.awaited == 0) {
        ended_.insert(open_.extract(key));
    }
}

void write_tracer::expire(net::monotonic_time now) {
    erase_first_writes(ended_, [&](const write_key& key, const traced_write& write) {
        return deadline_of(write) <= now || progress_.is_held_by_all(key.origin, key.batch);
    });
    next_tick_ = net::no_deadline;
    const auto wake_for = [this](const write_key& /*key*/, const traced_write& write) {
        next_tick_ = std::min(next_tick_, deadline_of(write));
        return false;
    };
    erase_first_writes(open_, wake_for);
    erase_first_writes(ended_, wake_for);
    for (auto& [id, link] : links_) {
        erase_first_writes(link.announced, wake_for);
    }
}

void write_tracer::stop() {
    is_stopped_ = true;
    for (const unbatched_write& each : std::exchange(unbatched_, {})) {
        report(each.key, each.write, trace_step::ended, 0, trace_outcome::stopped);
    }
    if (is_active_) {
        protocol_output unused;
        advance(progress_.now(), unused);
    }
    PHOENIX_ASSERT(open_.empty(), "no span outlives its node", open_.size());
}

// --- Bookkeeping.

bool write_tracer::make_room() noexcept {
    std::size_t total = 0;
    write_map* spare = nullptr;
    for (write_tracer* const each : hub_.tracers) {
        if (each->is_active_) {
            total += each->held();
            spare = each->ended_.empty() ? spare : &each->ended_;
        }
    }
    if (total == hub_.options.writes_max && spare != nullptr) {
        spare->erase(spare->begin());
        --total;
    }
    return total < hub_.options.writes_max;
}

std::size_t write_tracer::held() const noexcept {
    std::size_t count = unbatched_.size() + open_.size() + ended_.size();
    for (const auto& [id, link] : links_) {
        count += link.announced.size();
    }
    return count;
}

net::monotonic_time write_tracer::deadline_of(const traced_write& write) const noexcept {
    return net::later(write.began, hub_.options.timeout);
}

void write_tracer::report(const write_key& key, const traced_write& write, trace_step step, node_id peer,
                          trace_outcome outcome) {
    const net::wall_time time = write.wall_began + (progress_.now() - write.began);
    hub_.events.push_back(
        {write.context, {*write.context, key.span, step, time, key.origin, key.batch, peer, outcome}});
}

void write_tracer::set_active(bool is_active) noexcept {
    is_active_ = is_active;
    progress_.set_listener(is_active ? this : nullptr);
}

void write_tracer::check() const noexcept {
    PHOENIX_ASSERT(held() <= hub_.options.writes_max, "the number of traced writes is bounded", held(),
                   hub_.options.writes_max);
    PHOENIX_ASSERT(is_active_ || held() == 0, "the tracer listens while it holds a write", held());
}

std::string_view to_string(trace_step step) noexcept {
    static constexpr std::array names{"changed",      "batched",   "joined", "sent",
                                      "acknowledged", "abandoned", "ended",  "forwarded"};
    static_assert(names.size() == static_cast<std::size_t>(trace_step::forwarded) + 1);
    const auto index = static_cast<std::size_t>(step);
    return index < names.size() ? names[index] : "";
}

std::string_view to_string(trace_outcome outcome) noexcept {
    static constexpr std::array names{"ok",      "no_peer", "link_lost", "transfer", "limit",
                                      "timeout", "stopped", "refused",   "unknown"};
    static_assert(names.size() == static_cast<std::size_t>(trace_outcome::unknown) + 1);
    const auto index = static_cast<std::size_t>(outcome);
    return index < names.size() ? names[index] : "";
}

} // namespace phoenix::replication
