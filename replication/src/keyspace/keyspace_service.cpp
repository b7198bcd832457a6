#include "keyspace/keyspace_service.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"
#include "base/options_check.hpp"
#include "keyspace/inspection.hpp"
#include "keyspace/keyspace_machine.hpp"
#include "keyspace/rendezvous.hpp"
#include "keyspace/request_actions.hpp"
#include "keyspace/request_client.hpp"
#include "keyspace/watch_client.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <tuple>

namespace phoenix::replication {

namespace {

/// An empty round trip in the lane of the requests.
constexpr wire_method drain_method{"phoenix.keyspace.drain", 1};

/// The time for which a node that stops waits for the requests of a silent peer.
constexpr net::nanoseconds drain_timeout = std::chrono::milliseconds(500);

} // namespace

struct keyspace_service::parts {
    struct hosted_keyspace {
        hosted_keyspace(parts& all, const keyspace_options& options)
            : machine(all.shared, options), watches(machine, all.client),
              handle(all.shared, machine, all.client, watches) {}

        detail::keyspace_machine machine;
        detail::watch_client watches;
        keyspace handle;
    };

    [[nodiscard]] detail::keyspace_machine* find(std::uint64_t space) {
        const auto found = spaces.find(space);
        return found != spaces.end() ? &found->second.machine : nullptr;
    }

    [[nodiscard]] detail::keyspace_machine& announced(std::uint64_t id) {
        detail::keyspace_machine* const space = find(id);
        if (space == nullptr) {
            throw_error(errc::protocol_violation,
                        fmt::format("expected a keyspace that this node has announced, found {}", id));
        }
        return *space;
    }

    [[nodiscard]] subscription serve(const wire_method& method) {
        return shared.calls->serve<codec::keyspace_request>(
            method, [this](const rpc_call& call, codec::keyspace_request request) {
                detail::keyspace_machine& space = announced(request.keyspace);
                const net::monotonic_time now = shared.node.loop->now();
                if (auto reply = shared.bodies.receive(now, call.id.link,
                                                       shared.calls->limits_for(call.id.link), request)) {
                    detail::send_reply(shared, call.id, *std::move(reply));
                } else {
                    space.accept(now, call, std::move(request));
                }
            });
    }

    void select_copy(const rpc_call& call, const codec::rpc_value& request) {
        const auto from = crdt::decode<shard_inspection::position>(request.value);
        end_inspection(call.id.link);
        shard_inspection::position first;
        for (const auto& [id, space] : spaces) {
            const keyspace_options& layout = space.machine.options();
            if (layout.name < from.first || (!first.first.empty() && first.first < layout.name)) {
                continue;
            }
            for (std::uint32_t number = layout.name == from.first ? from.second : 0; number < layout.shards;
                 ++number) {
                if (space.machine.shard(number).counts_here()) {
                    first = {layout.name, number};
                    inspected[call.id.link] = &space.machine.shard(number);
                    break;
                }
            }
        }
        shared.calls->reply(call.id, codec::rpc_value{crdt::encode(first)});
    }

    void ask_copy(const rpc_call& call, const codec::rpc_value& request) {
        const auto found = inspected.find(call.id.link);
        if (found == inspected.end() || !found->second->counts_here()) {
            return shared.calls->fail(call.id, result<>::rejected(errc::unavailable, "it has moved"));
        }
        found->second->copy()->inspect(
            shared.node.loop->now(), call.id,
            shard_inspection::enclosed_frame(request, shared.node.shard.delta.frames));
    }

    void end_inspection(link_id link) noexcept {
        if (const auto ended = inspected.extract(link); ended && ended.mapped()->copy() != nullptr) {
            ended.mapped()->copy()->end_inspection(link);
        }
    }

    /// Called once this node has announced its stop. A peer answers after it has read that, and behind its last request.
    /// A write that was still on its way when the link closed would have the outcome `unknown`.
    void begin_drain(net::monotonic_time now) {
        drain_deadline = net::later(now, drain_timeout);
        for (const auto& [link, peer] : shared.links) {
            ++undrained_links;
            shared.calls->start<codec::rpc_value>(link, drain_method, codec::rpc_value(), drain_timeout,
                                                  [this](const result<>& /*reply*/) { --undrained_links; });
        }
    }

    void send_envelopes(protocol_output& out) {
        const delta_options& node = shared.node.shard.delta;
        for (const auto& [link, frames] : std::exchange(shared.shard_frames, {})) {
            try {
                for (codec::frame& each :
                     codec::encode_envelopes(frames, node.filled().frame_bytes_max, node.frames)) {
                    out.send(link, std::move(each));
                }
            } catch (const std::exception& e) {
                // Frames may be missing from any channel now.
                out.fail(link, e.what());
            }
        }
    }

    [[nodiscard]] static net::task<> run_watches(net::scope& children, parts* all) {
        all->tasks = &children;
        all->shared.is_running = true;
        const scope_exit at_end([all] {
            all->tasks = nullptr;
            all->shared.is_running = false;
            for (auto& each : all->spaces) {
                each.second.machine.abandon_own_requests();
            }
        });
        for (auto& each : all->spaces) {
            children.spawn(each.second.watches.run());
        }
        co_await net::sleep_until(net::no_deadline);
    }

    detail::service_state shared;
    detail::request_client client{shared};
    std::map<std::uint64_t, hosted_keyspace> spaces;
    /// The shard that each admin client has selected.
    std::map<link_id, const detail::shard_replica*> inspected;
    subscription selecting;
    subscription inspecting;
    subscription serving;
    subscription serving_watches;
    subscription serving_drains;
    /// Set by begin_drain().
    std::optional<net::monotonic_time> drain_deadline;
    std::size_t undrained_links = 0;
    /// Null unless the service runs.
    net::scope* tasks = nullptr;
    leaving_step leaving = leaving_step::none;
    /// The node's condition at the last observe_node(): the changes of its member list, its number of peers, its
    /// identity, its phase, whether it was fenced, and `leaving`.
    std::optional<
        std::tuple<std::uint64_t, std::size_t, crdt::replica_id, codec::node_phase, bool, leaving_step, bool>>
        observed;
};

keyspace_service::keyspace_service(const node_options& options) : parts_(std::make_unique<parts>()) {
    options.tuning.keyspaces.validate();
    parts_->shared.options = options.tuning.keyspaces;
    parts_->shared.move_bytes_per_second_max = options.move_bytes_per_second_max;
    parts_->shared.bodies.set_limit(options.tuning.keyspaces.large_bytes_max);
    parts_->shared.request_tick = [this] {
        request_tick();
    };
}

keyspace_service::~keyspace_service() = default;

keyspace& keyspace_service::add_keyspace(const keyspace_options& options) {
    options.validate();
    const auto [added, is_new] = parts_->spaces.try_emplace(keyspace_id(options.name), *parts_, options);
    if (!is_new) {
        throw_error(errc::invalid_options, "adding keyspace '" + options.name + "': expected an unused name");
    }
    parts::hosted_keyspace& space = added->second;
    try {
        space.machine.attach_disk();
    } catch (...) {
        parts_->spaces.erase(added);
        throw;
    }
    for (const auto& [link, peer] : parts_->shared.links) {
        space.machine.link_up(link);
    }
    if (!parts_->shared.links.empty()) {
        parts_->shared.node.update_windows();
    }
    if (parts_->tasks != nullptr) {
        parts_->tasks->spawn(space.watches.run());
    }
    parts_->observed.reset();
    request_tick();
    return space.handle;
}

// --- The node.

std::span<const codec::frame_kind> keyspace_service::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr std::array all{keyspace_copies, keyspace_frames};
    return all;
}

void keyspace_service::attach(const node_context& node) {
    if (others_ != nullptr) {
        throw_error(errc::invalid_options, "adding a keyspace_service: expected one that no node has used");
    }
    replication::detail::placed_delta_options(node.internals.shard_defaults.shard.delta,
                                              parts_->shared.options.log_bytes_max)
        .validate();
    parts_->shared.node = node.internals.shard_defaults;
    for (auto& [id, space] : parts_->spaces) {
        space.machine.attach_disk();
    }
    node_self_ = &node.self;
    others_ = &node.internals.members;
    parts_->shared.self = node.self;
    parts_->shared.detector = &node.internals.detector;
    parts_->shared.calls = node.calls.service();
    parts_->selecting = parts_->shared.calls->serve<codec::rpc_value>(
        shard_inspection::select_method, std::bind_front(&parts::select_copy, parts_.get()));
    parts_->inspecting = parts_->shared.calls->serve<codec::rpc_value>(
        shard_inspection::ask_method, std::bind_front(&parts::ask_copy, parts_.get()));
    parts_->serving = parts_->serve(parts_->shared.method());
    parts_->serving_watches = parts_->serve(detail::watch_method);
    parts_->serving_drains = parts_->shared.calls->serve<codec::rpc_value>(
        drain_method, [calls = parts_->shared.calls](const rpc_call& call, const codec::rpc_value& empty) {
            calls->reply(call.id, empty);
        });
}

net::task<> keyspace_service::run() {
    return net::with_scope(&parts::run_watches, parts_.get());
}

void keyspace_service::detach() noexcept {
    parts_->shared.node.log = nullptr;
    for (auto& [id, space] : parts_->spaces) {
        space.machine.detach();
    }
}

void keyspace_service::observe_node(net::monotonic_time now) {
    detail::service_state& shared = parts_->shared;
    const member_list& list = others_->members();
    const std::tuple condition(list.changes().count() + list.formats().changes(), others_->known_nodes(),
                               *node_self_, others_->phase(), shared.node.is_fenced(), parts_->leaving,
                               shared.node.is_restoring());
    if (parts_->observed == condition) {
        return;
    }
    shared.self = *node_self_;
    shared.members = list.member_ids();
    shared.has_started =
        shared.has_started || (others_->phase() == codec::node_phase::open && others_->knows_members());
    shared.is_leaving = parts_->leaving != leaving_step::none;
    shared.is_restoring = shared.node.is_restoring();
    shared.is_stopping = others_->phase() == codec::node_phase::stopping;
    shared.gives_up_shards =
        shared.is_stopping || shared.node.is_fenced() || parts_->leaving == leaving_step::done;
    shared.member_types.clear();
    for (const auto& [node, row] : list.rows()) {
        if (list.is_known(node) || node == list.self()) {
            shared.member_types.insert(row.types.begin(), row.types.end());
        }
    }
    shared.pending_types.clear();
    for (const auto& type : shared.node.types.all()) {
        const std::string format = format_catalog::name_of_type(type->name());
        if (list.formats().is_pending(format)) {
            shared.pending_types.insert(type->id());
        }
    }
    for (auto& [id, space] : parts_->spaces) {
        space.machine.reassign(now);
    }
    parts_->observed = condition;
}

// --- Links.

void keyspace_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    parts_->shared.links.try_emplace(link, peer);
    for (auto& [id, space] : parts_->spaces) {
        space.machine.link_up(link);
    }
}

void keyspace_service::link_down(net::monotonic_time now, link_id link) noexcept {
    for (auto& [id, space] : parts_->spaces) {
        space.machine.link_down(now, link);
    }
    parts_->end_inspection(link);
    parts_->shared.bodies.link_down(link);
    parts_->shared.shard_frames.erase(link);
    parts_->shared.links.erase(link);
}

void keyspace_service::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const codec::limits& bounds = parts_->shared.node.shard.delta.frames;
    if (frame.kind() == codec::frame_kind::keyspace_copies) {
        const auto message = codec::decode<codec::keyspace_copies>(frame, bounds);
        // During a rolling upgrade, a peer may announce a keyspace that this node lacks.
        if (detail::keyspace_machine* const space = parts_->find(message.keyspace)) {
            space->receive(now, link, message);
        }
    } else {
        for (const codec::channel_frames& part : codec::read_envelope(frame.payload(), bounds)) {
            parts_->announced(part.address.keyspace).receive(now, link, part);
        }
    }
}

// --- Ticks.

void keyspace_service::tick(net::monotonic_time now, protocol_output& out) {
    detail::service_state& shared = parts_->shared;
    observe_node(now);
    shared.bodies.expire(now);
    for (auto& [id, space] : parts_->spaces) {
        space.machine.tick(now, out);
    }
    // The announcements are in `out` already. They must precede the shards' frames: a peer interprets each report by
    // the role that this node has announced last.
    parts_->send_envelopes(out);
    out.take_from(shared.out);
    if (shared.is_stopping && !parts_->drain_deadline) [[unlikely]] {
        parts_->begin_drain(now);
    }
}

net::monotonic_time keyspace_service::next_tick() const noexcept {
    net::monotonic_time next = parts_->shared.bodies.next_expiry();
    for (const auto& [id, space] : parts_->spaces) {
        next = std::min(next, space.machine.next_tick());
    }
    return next;
}

std::uint64_t keyspace_service::bulk_window() const noexcept {
    const detail::service_state& shared = parts_->shared;
    const std::uint64_t channel =
        replication::detail::placed_delta_options(shared.node.shard.delta, shared.options.log_bytes_max)
            .bulk_window();
    // The lane holds this node's requests, and its replies to the peer's requests.
    const std::uint64_t requests =
        std::min<std::uint64_t>(shared.options.requests_max, std::uint64_t{1} << 32);
    std::uint64_t bytes = 2 * requests * shared.node.shard.delta.frames.frame_bytes_max;
    for (const auto& [id, space] : parts_->spaces) {
        // Each shard can also have the replies to two polls, of half a frame each.
        bytes += space.machine.options().shards * (channel + shared.node.shard.delta.frames.frame_bytes_max);
    }
    return bytes;
}

bool keyspace_service::delays_stop() const noexcept {
    const bool is_unaware = others_->phase() == codec::node_phase::stopping && !parts_->shared.is_stopping;
    const bool is_draining =
        parts_->undrained_links > 0 && parts_->shared.node.loop->now() < parts_->drain_deadline;
    return is_unaware || is_draining || std::ranges::any_of(parts_->spaces, [](const auto& each) {
               return each.second.machine.delays_stop();
           });
}

bool keyspace_service::is_throttled() const noexcept {
    return parts_->shared.throttled_shards > 0 && !parts_->shared.links.empty();
}

void keyspace_service::set_leaving(leaving_step step) {
    parts_->leaving = step;
}

std::string keyspace_service::leaving_obstacle() const {
    for (const auto& [id, space] : parts_->spaces) {
        if (std::string found = space.machine.leaving_obstacle(); !found.empty()) {
            return found;
        }
    }
    return {};
}

void keyspace_service::for_each_copy(const std::function<void(replication::detail::shard&)>& visit) const {
    for (const auto& [id, space] : parts_->spaces) {
        space.machine.for_each_copy(visit);
    }
}

void keyspace_service::add_full_syncs(node_id peer,
                                      std::vector<net::task<result<transfer_status>>>& syncs) const {
    for (const auto& [id, space] : parts_->spaces) {
        for (std::uint32_t number = 0; number < space.machine.options().shards; ++number) {
            syncs.push_back(space.machine.shard(number).request_full_sync(peer));
        }
    }
}

void keyspace_service::add_inventory(const inventory_query& query, inventory& found) const {
    for (const auto& [id, space] : parts_->spaces) {
        found.spaces.push_back(space.machine.take_inventory(query));
    }
}

void keyspace_service::visit_shards(
    std::size_t first, std::size_t count,
    const std::function<void(const keyspace_options&, std::uint32_t, shard_status)>& visit) const {
    for (const auto& [id, space] : parts_->spaces) {
        const keyspace_options& layout = space.machine.options();
        const auto skipped = static_cast<std::uint32_t>(std::min<std::size_t>(first, layout.shards));
        first -= skipped;
        for (std::uint32_t number = skipped; number < layout.shards && count > 0; ++number, --count) {
            visit(layout, number, space.machine.status(number));
        }
    }
}

void keyspace_service::add_status(node_status& status) const {
    for (const auto& [id, space] : parts_->spaces) {
        status.keyspaces.push_back(space.machine.status());
        status.convergence.repaired += status.keyspaces.back().counters.repaired_objects;
        space.machine.add_convergence(status.convergence);
    }
    std::ranges::sort(status.keyspaces, {}, &keyspace_status::name);
}

void keyspace_service::write_metrics(telemetry::metric_writer& out) const {
    auto shards = out.gauge("phoenix_keyspace_shards", "Shards, by the role of this node.");
    auto objects = out.gauge("phoenix_keyspace_objects", "Objects in the copies of this node.");
    auto awaited = out.gauge("phoenix_keyspace_awaited_members",
                             "Members that are unreachable, or that have a different member list.");
    auto degraded =
        out.gauge("phoenix_keyspace_degraded_shards", "Shards with a copy that is closed or unreachable.");
    auto unavailable = out.gauge("phoenix_keyspace_unavailable_shards",
                                 "Shards of which no reachable copy serves requests.");
    auto writes = out.counter("phoenix_keyspace_writes_total", "Writes of this node's program, by outcome.");
    auto reads = out.counter("phoenix_keyspace_reads_total", "Reads of this node's program, by outcome.");
    auto forwarded = out.counter("phoenix_keyspace_forwarded_total", "Requests sent to other nodes.");
    auto copies = out.counter("phoenix_keyspace_copies_total", "Copies that were loaded or dropped.");
    auto moved = out.counter("phoenix_keyspace_moved_bytes_total", "Bytes received to fill new copies.");
    auto moves = out.gauge("phoenix_keyspace_moves", "Shards that this node is receiving.");
    auto idle = out.gauge("phoenix_keyspace_idle_shards", "Copies without periodic acks and comparisons.");
    auto differing =
        out.gauge("phoenix_keyspace_differing_shards", "Copies that differed at their last comparison.");
    auto blocked = out.gauge("phoenix_keyspace_blocked_shards",
                             "Copies whose collection, expiry or folding waits for the peer.");
    auto removed =
        out.gauge("phoenix_keyspace_removed_objects", "Objects that are removed, but not yet collected.");
    auto pinned =
        out.gauge("phoenix_keyspace_pinned_bytes", "Removed and expired data that cannot be freed yet.");
    auto upkeep = out.counter("phoenix_keyspace_object_events_total",
                              "Objects that this node has collected, expired or repaired.");
    auto early =
        out.counter("phoenix_keyspace_gc_events_total",
                    "Collections and expirations without an absent holder, and renewals that came too late.");
    for (const auto& [id, hosted] : parts_->spaces) {
        const keyspace_status now = hosted.machine.status();
        const telemetry::label space{"keyspace", now.name};
        const auto add = [&](telemetry::family_writer& to, const char* label, const char* value,
                             std::uint64_t number) {
            to.add({{label, value}, space}, number);
        };
        add(shards, "role", "loading", now.loading);
        add(shards, "role", "holding", now.holding);
        add(shards, "role", "leaving", now.leaving);
        objects.add({space}, now.objects);
        awaited.add({space}, now.awaited.size());
        degraded.add({space}, now.degraded);
        unavailable.add({space}, now.unavailable);
        add(writes, "outcome", "applied", now.counters.writes_applied);
        add(writes, "outcome", "rejected", now.counters.writes_rejected);
        add(writes, "outcome", "unknown", now.counters.writes_unknown);
        add(reads, "outcome", "answered", now.counters.reads_answered);
        add(reads, "outcome", "failed", now.counters.reads_failed);
        forwarded.add({space}, now.counters.forwarded);
        add(copies, "event", "loaded", now.counters.loaded);
        add(copies, "event", "opened_without_evidence", now.counters.opened_without_evidence);
        add(copies, "event", "dropped", now.counters.dropped);
        moved.add({space}, now.counters.moved_bytes);
        moves.add({space}, now.moves.size());
        idle.add({space}, now.idle);
        differing.add({space}, now.differing);
        for (const auto& [peer, count] : now.blocked_by) {
            blocked.add({{"peer", std::to_string(peer)}, space}, count);
        }
        removed.add({space}, now.removed_objects);
        pinned.add({space}, now.pinned_bytes);
        add(upkeep, "event", "collected", now.counters.collected_objects);
        add(upkeep, "event", "expired", now.counters.expired_objects);
        add(upkeep, "event", "repaired", now.counters.repaired_objects);
        add(early, "event", "early_collection", now.counters.early_collections);
        add(early, "event", "early_expiration", now.counters.early_expirations);
        add(early, "event", "late_renewal", now.counters.late_renewals);
    }
}

void keyspace_options::validate() const {
    constexpr options_check expect("keyspace_options");
    expect(!name.empty() && name.size() <= 200, "name", "1 to 200 bytes long");
    expect(shards >= 1 && shards <= 4096, "shards", "from 1 to 4096");
    expect(factor >= 1 && factor <= 64, "factor", "from 1 to 64");
}

void keyspace_tuning::validate() const {
    constexpr options_check expect("node_options", "tuning.keyspaces.");
    expect(load_timeout >= net::nanoseconds(0), "load_timeout", "0 or more");
    expect(moves_max > 0, "moves_max", "at least 1");
    expect(requests_max > 0, "requests_max", "at least 1");
    expect(large_bytes_max > 0, "large_bytes_max", "at least 1");
    expect(watches_max > 0, "watches_max", "at least 1");
    expect(watch_lease >= std::chrono::seconds(1), "watch_lease", "at least 1 s");
}

} // namespace phoenix::replication
