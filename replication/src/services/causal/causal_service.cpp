#include <phoenix/config.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "base/pacing.hpp"
#include "cluster/membership.hpp"
#include "services/causal/delivery_order.hpp"
#include "services/causal/operation_fetcher.hpp"
#include "services/causal/operation_sender.hpp"
#include "services/causal/progress_exchange.hpp"
#include "services/causal/publish_queue.hpp"
#include "services/causal/stability_tracker.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <exception>
#include <optional>
#include <tuple>
#include <utility>

namespace phoenix::replication::causal {

struct causal_service::parts {
    parts(handler& receiver, const causal_options& options) : shared(receiver, options) {}

    detail::shared_state shared;
    detail::delivery_order order{shared};
    detail::publish_queue queue{shared};
    detail::stability_tracker stability{shared};
    detail::progress_exchange reports{shared, stability};
    detail::operation_sender sender{shared, order};
    detail::operation_fetcher fetcher{shared, order};
    /// The time at which loading stops waiting for a peer that has loaded.
    net::monotonic_time load_deadline = net::no_deadline;
    /// Paces the search for stable operations, which reads the vectors of all members.
    round_pacer stability_rounds;
    /// The operations that this node had delivered when it began to leave.
    crdt::version_vector to_hand_over;
    /// The changes of the member list that observe_node() has seen. Reset when a link changes.
    std::optional<std::uint64_t> observed;
    /// Counts all causes of work, other than time and the node itself.
    std::uint64_t events = 0;
    /// The events, the changes of the member list and the node's phase that the last complete tick has handled.
    std::optional<std::tuple<std::uint64_t, std::uint64_t, codec::node_phase>> handled;
};

causal_service::causal_service(handler& receiver, const causal_options& options, std::size_t frame_bytes_max)
    : parts_(std::make_unique<parts>(receiver, options)),
      frame_bytes_max_(std::min<std::size_t>(frame_bytes_max, codec::limits().frame_bytes_max)) {
    options.validate();
}

causal_service::~causal_service() = default;

// --- Publishing.

result<> causal_service::publish(std::vector<std::byte> payload, const crdt::version_vector& after) {
    expect_writable();
    expect_fits(payload.size());
    schedule_tick();
    if (!has_loaded_ || is_busy_ || !after.leq(delivered()) || parts_->queue.has_ready(delivered())) {
        parts_->queue.push(std::move(payload), after);
        return result<>::unknown(errc::queued, "the operation waits for earlier ones");
    }
    is_busy_ = true;
    const scope_exit idle([this] { is_busy_ = false; });
    deliver_own(payload);
    parts_->order.check();
    return {};
}

void causal_service::schedule_tick() {
    ++parts_->events;
    request_tick();
}

void causal_service::expect_writable() const {
    if (is_stopping_ || is_leaving_) {
        throw_error(errc::stopping, std::string("publishing an operation: the node is ") +
                                        (is_stopping_ ? "stopping" : "leaving"));
    }
    if (has_loaded_ && is_fenced_) {
        throw_error(errc::fenced, "publishing an operation: a later process runs with this node's id");
    }
    if (!has_loaded_ && !parts_->fetcher.failure().empty()) {
        throw_error(errc::compacted, "publishing an operation: " + parts_->fetcher.failure());
    }
}

void causal_service::expect_fits(std::size_t payload_bytes) const {
    // One more entry, since the first operation of this incarnation extends the vector of all later messages.
    const std::size_t entries = delivered().size() + 1;
    const std::size_t bytes =
        codec::causal_overhead_bytes + codec::causal_operation::bytes(entries, payload_bytes);
    if (bytes > frame_bytes_max_) {
        throw_error(errc::limit_exceeded,
                    fmt::format("publishing an operation: expected a message of at most {} bytes, found {}",
                                frame_bytes_max_, bytes));
    }
    if (constexpr std::size_t entries_max = codec::limits{}.vector_entries_max; entries > entries_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("publishing an operation: expected at most {} origins, found {}", entries_max,
                                entries));
    }
}

void causal_service::deliver_own(std::vector<std::byte>& payload) {
    parts_->shared.receiver.prepare(parts_->shared.self, payload);
    expect_fits(payload.size());
    parts_->order.publish(std::move(payload));
}

void causal_service::advance_queue(net::monotonic_time now) {
    detail::shared_state& shared = parts_->shared;
    const auto is_ready = [&](const detail::queued_operation& each) {
        return has_loaded_ && each.after.leq(delivered());
    };
    const auto is_due = [&](const detail::queued_operation& each) {
        return is_stopping_ || is_leaving_ || is_ready(each);
    };
    const auto drop = [&](const detail::queued_operation& each, const std::system_error& why) {
        ++shared.counters.dropped;
        shared.log(net::log_level::warning, "causal_operation_dropped",
                   std::string("a queued operation was dropped: ") + why.what());
        shared.call_handler("dropped()", [&] { shared.receiver.dropped(each.payload, why); });
    };
    for (detail::queued_operation& each : parts_->queue.take(now, is_due)) {
        // The delivery may make other operations ready.
        schedule_tick();
        try {
            expect_writable();
            if (!is_ready(each)) {
                throw std::system_error(std::make_error_code(std::errc::timed_out),
                                        has_loaded_ ? "waiting for the dependencies of an operation"
                                                    : "waiting until the node has loaded");
            }
            deliver_own(each.payload);
        } catch (const std::system_error& e) {
            drop(each, e);
        } catch (const std::exception& e) {
            drop(each, std::system_error(std::make_error_code(std::errc::invalid_argument), e.what()));
        }
    }
}

// --- The protocol.

std::span<const codec::frame_kind> causal_service::kinds() const noexcept {
    using enum codec::frame_kind;
    static constexpr std::array all{causal_report, causal_operations, causal_fetch, causal_state};
    return all;
}

void causal_service::observe(const crdt::replica_id& self, const membership& others) {
    PHOENIX_ASSERT(others_ == nullptr, "a causal_service is added to only one node");
    node_self_ = &self;
    others_ = &others;
}

void causal_service::observe_node() {
    const member_list& listed = others_->members();
    is_stopping_ = others_->phase() == codec::node_phase::stopping;
    if (parts_->observed == listed.changes().count() && parts_->shared.self == *node_self_) {
        return;
    }
    parts_->shared.self = *node_self_;
    parts_->stability.observe(listed);
    const auto own = listed.rows().find(node_self_->node);
    is_fenced_ = own != listed.rows().end() && own->second.incarnation > node_self_->incarnation;
    parts_->observed = listed.changes().count();
}

void causal_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    ++parts_->events;
    parts_->shared.links.emplace(link, detail::causal_link{peer.replica, frame_bytes_max_, peer.backlog});
    parts_->shared.linked.insert(peer.replica);
    parts_->observed.reset();
    parts_->reports.link_up(link);
}

void causal_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    ++parts_->events;
    parts_->order.link_down(link);
    parts_->reports.link_down(link);
    parts_->sender.link_down(link);
    parts_->fetcher.link_down(link);
    if (const auto gone = parts_->shared.links.extract(link)) {
        static_cast<void>(parts_->shared.linked.extract(gone.mapped().peer));
    }
    parts_->observed.reset();
}

void causal_service::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    ++parts_->events;
    is_busy_ = true;
    const scope_exit idle([this] { is_busy_ = false; });
    if (frame.kind() == codec::frame_kind::causal_report) {
        parts_->reports.receive(now, link, codec::decode<codec::causal_report>(frame.payload(), {}));
        parts_->sender.wake(link);
        parts_->fetcher.wake(link);
    } else if (!parts_->shared.links.at(link).report) {
        throw_error(errc::protocol_violation,
                    "expected a causal_report first, found " + std::string(codec::to_string(frame.kind())));
    } else if (frame.kind() == codec::frame_kind::causal_operations) {
        parts_->fetcher.receive(now, link, codec::decode<codec::causal_operations>(frame.payload(), {}));
    } else if (frame.kind() == codec::frame_kind::causal_state) {
        parts_->fetcher.receive(now, link, codec::decode<codec::causal_state>(frame.payload(), {}));
    } else {
        parts_->sender.receive(link, codec::decode<codec::causal_fetch>(frame.payload(), {}));
    }
    parts_->order.check();
}

void causal_service::tick(net::monotonic_time now, protocol_output& out) {
    PHOENIX_ASSERT(others_ != nullptr, "a causal_service is attached before it runs");
    // Most ticks of a busy node are caused by its other protocols.
    const std::tuple inputs(parts_->events, others_->members().changes().count(), others_->phase());
    if (parts_->handled == inputs && now < next_tick()) {
        return;
    }
    parts_->handled.reset();
    is_busy_ = true;
    const scope_exit idle([this] { is_busy_ = false; });
    parts_->shared.next_tick = net::no_deadline;
    observe_node();
    advance_loading(now, out);
    advance_queue(now);
    if (parts_->order.stable() != delivered()) {
        if (!parts_->stability_rounds.try_begin(now, parts_->shared.links.size())) {
            parts_->shared.wake_at(parts_->stability_rounds.next());
        } else if (const auto stable = parts_->stability.find_stable(delivered())) {
            parts_->order.stabilize(*stable);
        }
    }
    // Reports go first, because a peer accepts no other message before the first one.
    parts_->reports.tick(now, delivered(), has_loaded_ && !is_fenced_, out);
    parts_->sender.tick(now, out);
    parts_->fetcher.tick(now, out);
    for (auto& [key, record] : std::exchange(parts_->shared.records, {})) {
        out.records.push_back(std::move(record));
    }
    parts_->handled = inputs;
    parts_->order.check();
}

void causal_service::advance_loading(net::monotonic_time now, protocol_output& out) {
    if (has_loaded_ || is_fenced_ || others_->phase() != codec::node_phase::open) {
        return;
    }
    bool has_source = false;
    for (const auto& [id, link] : parts_->shared.links) {
        has_source = has_source || link.load_target;
        has_loaded_ = has_loaded_ || (link.load_target && link.load_target->leq(delivered()));
    }
    // When a whole cluster starts, no node has loaded. Each one then waits for the reports of all members.
    has_loaded_ = has_loaded_ || parts_->stability.find_stable(delivered());
    if (has_loaded_ || has_source) {
        parts_->load_deadline = net::no_deadline;
        return;
    }
    parts_->load_deadline =
        std::min(parts_->load_deadline, net::later(now, parts_->shared.options.load_timeout));
    has_loaded_ = now >= parts_->load_deadline;
    if (has_loaded_) {
        out.log(net::log_level::warning, "causal_opened_alone",
                "causal delivery starts without a peer that has loaded: operations of this node may be "
                "concurrent with stable ones");
    } else {
        parts_->shared.wake_at(parts_->load_deadline);
    }
}

net::monotonic_time causal_service::next_tick() const noexcept {
    return parts_->shared.next_tick;
}

std::uint64_t causal_service::bulk_window() const noexcept {
    // The last push may exceed the window by a frame, and the answer to a fetch is another frame.
    return capped(parts_->shared.options.window_bytes) + 2 * std::uint64_t{codec::limits().frame_bytes_max};
}

bool causal_service::delays_stop() const noexcept {
    bool has_peer = false;
    for (const auto& [id, link] : parts_->shared.links) {
        if (link.report && delivered().leq(link.report->delivered)) {
            return false;
        }
        has_peer = has_peer || link.report;
    }
    return has_peer;
}

void causal_service::set_leaving(leaving_step step) {
    is_leaving_ = step != leaving_step::none;
    parts_->to_hand_over = delivered();
    schedule_tick();
}

std::string causal_service::leaving_obstacle() const {
    // Some peers may be leaving, too, so all of them need the operations.
    bool has_peer = false;
    for (const auto& [id, link] : parts_->shared.links) {
        if (link.report && !parts_->to_hand_over.leq(link.report->delivered)) {
            return fmt::format("node {} has not delivered all causal operations of this node",
                               link.peer.node);
        }
        has_peer = has_peer || link.report;
    }
    return has_peer || parts_->to_hand_over.empty() ? "" : "no linked member has a causal_service";
}

// --- Status.

const crdt::version_vector& causal_service::delivered() const noexcept {
    return parts_->order.delivered();
}

const crdt::version_vector& causal_service::stable() const noexcept {
    return parts_->order.stable();
}

causal_status causal_service::status() const {
    return {.is_loading = is_loading(),
            .stability_blocker =
                stable() != delivered() ? parts_->stability.find_blocker(delivered()) : node_id(),
            .failure = parts_->fetcher.failure(),
            .queue = parts_->queue.usage(),
            .pending = parts_->order.pending(),
            .log = parts_->order.log().usage(),
            .counters = parts_->shared.counters};
}

void causal_service::write_metrics(telemetry::metric_writer& out) const {
    const causal_status now = status();
    const causal_counters& counted = now.counters;
    auto operations =
        out.counter("phoenix_causal_operations_total", "Operations, by the event that was counted.");
    operations.add({{"event", "published"}}, counted.published);
    operations.add({{"event", "delivered"}}, counted.delivered);
    operations.add({{"event", "duplicate"}}, counted.duplicate);
    operations.add({{"event", "overflowed"}}, counted.overflowed);
    operations.add({{"event", "dropped"}}, counted.dropped);
    operations.add({{"event", "evicted"}}, counted.evicted);
    operations.add({{"event", "late"}}, counted.late);
    auto states = out.counter("phoenix_causal_states_total", "State transfers of causal delivery.");
    states.add({{"event", "sent"}}, counted.states_sent);
    states.add({{"event", "merged"}}, counted.states_merged);
    states.add({{"event", "failed"}}, counted.states_failed);
    out.counter("phoenix_causal_fetches_total", "Requests for missing operations.").add(counted.fetches);
    out.counter("phoenix_causal_handler_failures_total", "Exceptions of the program's handler.")
        .add(counted.handler_failures);

    auto buffered = out.gauge("phoenix_causal_buffered_operations", "Operations in a buffer.");
    buffered.add({{"buffer", "queue"}}, now.queue.operations);
    buffered.add({{"buffer", "pending"}}, now.pending.operations);
    buffered.add({{"buffer", "log"}}, now.log.operations);
    auto bytes = out.gauge("phoenix_causal_buffered_bytes", "Size of the operations in a buffer.");
    bytes.add({{"buffer", "queue"}}, now.queue.bytes);
    bytes.add({{"buffer", "pending"}}, now.pending.bytes);
    bytes.add({{"buffer", "log"}}, now.log.bytes);
    out.gauge("phoenix_causal_loading", "1 until this node has the operations of its peers.")
        .add(now.is_loading);
    out.gauge("phoenix_causal_stability_blocker_id", "A member that stability waits for, or 0.")
        .add(now.stability_blocker);
}

void causal_options::validate() const {
    constexpr options_check expect("node_options", "tuning.causal.");
    constexpr net::nanoseconds zero{0};
    expect(queue_bytes_max > 0, "queue_bytes_max", "at least 1");
    expect(log_bytes_max > 0, "log_bytes_max", "at least 1");
    expect(window_bytes > 0, "window_bytes", "at least 1");
    expect(state_bytes_max > 0, "state_bytes_max", "at least 1");
    expect(queue_timeout > zero, "queue_timeout", "positive");
    expect(load_timeout >= zero, "load_timeout", "0 or more");
    expect(fetch_delay > zero, "fetch_delay", "positive");
}

} // namespace phoenix::replication::causal
