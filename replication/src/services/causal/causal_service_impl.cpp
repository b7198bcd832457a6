#include "services/causal/causal_service_impl.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/options_check.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

namespace phoenix::replication::causal {

void causal_options::validate() const {
    constexpr options_check expect("node_options", "tuning.causal.");
    expect(queue_bytes_max > 0, "queue_bytes_max", "at least 1");
    expect(log_bytes_max > 0 && log_bytes_max <= 256UL * 1024 * 1024, "log_bytes_max", "from 1 to 256 MiB");
    expect(queue_timeout > net::nanoseconds(0), "queue_timeout", "positive");
}

namespace detail {

namespace {

constexpr std::string_view log_key = "log";
/// Time after which a failed delivery, or a checkpoint that could not be saved or merged, is tried again.
constexpr net::nanoseconds setback_retry = std::chrono::seconds(10);

/// Sets a flag until the result is destroyed.
[[nodiscard]] auto raise_flag(bool& flag) {
    PHOENIX_ASSERT(!flag, "the functions of a handler are called one at a time");
    flag = true;
    return scope_exit([&flag] { flag = false; });
}

} // namespace

causal_service_impl::causal_service_impl(net::loop& owner, replication::detail::shard& data,
                                         std::shared_ptr<handler> receiver, const node_tuning& tuning)
    : loop_(owner), shard_(data), objects_(data.objects()), log_type_(objects_.types().at<causal_log>()),
      handler_(std::move(receiver)), options_(tuning.causal), barrier_interval_(tuning.gc.interval),
      queue_(options_.queue_bytes_max), next_work_(owner, work_) {
    PHOENIX_ASSERT(handler_ != nullptr, "a handler is not null");
    if (is_replaying_) {
        handler_->set_replaying(true);
    }
}

net::task<> causal_service_impl::run() {
    objects_.add_observer(*this);
    try {
        co_await net::when_all(keep_delivering(), work_after_loading(), keep_stabilizing());
    } catch (const std::exception&) {
        is_stopping_ = true;
        const auto busy = raise_flag(is_busy_);
        advance_queue();
        throw;
    }
}

const causal_log& causal_service_impl::log() const {
    return objects_.read<causal_log>(log_key);
}

void causal_service_impl::write(const causal_log& delta) {
    objects_.change<causal_log>(log_key,
                                [&](causal_log& state, const crdt::replica_id&) -> const causal_log& {
                                    state.join(delta);
                                    return delta;
                                });
}

// --- Delivering.

void causal_service_impl::changed_remotely(const stored_object& object) noexcept {
    // An observer must not change the store, so it cannot call the handler. But delivery has to precede all other
    // tasks: one of them might reach a token or pass a read barrier, and then miss the operation in the handler.
    if (&object.type() == &log_type_ && !is_busy_) {
        work_.set_urgently();
        // The next frame may have arrived already, with a checkpoint that removes these operations.
        shard_.request_yield();
    }
}

net::task<> causal_service_impl::keep_delivering() {
    for (;;) {
        work();
        work_.reset();
        co_await work_.wait();
    }
}

net::task<> causal_service_impl::work_after_loading() {
    const auto has_loaded = [this] {
        return !shard_.is_loading();
    };
    for (;;) {
        co_await awaits_loading_.wait();
        co_await shard_.ticked().until(has_loaded);
        awaits_loading_.reset();
        work();
    }
}

void causal_service_impl::work() {
    const auto busy = raise_flag(is_busy_);
    catch_up();
    advance_queue();
    if (is_draft_due()) {
        write_draft();
    }
    schedule();
}

void causal_service_impl::catch_up() {
    if (objects_.is_unread()) {
        return;
    }
    merge_checkpoints();
    if (loop_.now() >= delivering_.retry_at) {
        deliver_ready();
    }
    if (is_replaying_ && merging_.reason.empty() && delivering_.reason.empty()) {
        is_replaying_ = false;
        call_handler("set_replaying()", [&] { handler_->set_replaying(false); });
    }
    if (stable_ != delivered()) {
        has_unstable_.set();
    }
    draft_checkpoint();
}

void causal_service_impl::merge_checkpoints() {
    if (log().covered().leq(delivered())) {
        merging_ = {};
    } else if (loop_.now() >= merging_.retry_at) {
        try {
            for (const checkpoint& each : log().checkpoints()) {
                if (!each.covered.leq(delivered())) {
                    handler_->merge_state(key_bytes_of(each.state), each.covered);
                    order_.merge(each);
                    ++counters_.states_merged;
                    delivering_.retry_at = {}; // the checkpoint may cover the operation that has failed
                }
            }
            merging_ = {};
        } catch (const std::exception& e) {
            fail(merging_, std::string("the handler's merge_state() failed: ") + e.what());
        }
    }
}

void causal_service_impl::deliver_ready() {
    delivering_ = {};
    while (const auto* const ready = log().find_ready(delivered())) {
        const std::size_t bytes = ready->second.bytes();
        const operation next = order_.take(ready->first, ready->second);
        if (std::string failure = call_handler("deliver()", [&] { handler_->deliver(next); });
            !failure.empty()) {
            // If the operation counted as delivered, this node's next checkpoint would remove it from all nodes.
            order_.put_back(next.id());
            delivering_ = {std::move(failure), net::later(loop_.now(), setback_retry)};
            return;
        }
        backlog_ += bytes;
        count_delivery(next);
    }
}

void causal_service_impl::count_delivery(const operation& next) {
    ++counters_.delivered;
    if (!stable_.leq(next.past)) {
        ++counters_.late;
        report(net::log_level::warning, "causal_late_operation",
               "an operation of " + to_string(next.origin) +
                   " is concurrent with operations that were announced as stable");
    }
}

// --- Publishing.

result<> causal_service_impl::publish(std::vector<std::byte> payload, const crdt::version_vector& after) {
    objects_.value_limit().check(payload.size());
    expect_writable();
    if (!is_busy_ && !shard_.is_loading()) {
        const auto busy = raise_flag(is_busy_);
        // Stability relies on this: an operation depends on all that its origin had when it answered a barrier.
        catch_up();
        schedule();
        if (after.leq(delivered()) && !queue_.has_ready(delivered())) {
            const crdt::dot id = append(payload);
            schedule();
            return contains(delivered(), id) ? result<>()
                                             : result<>::unknown(errc::queued, delivering_.reason);
        }
    }
    queue_.push({std::move(payload), after, net::later(loop_.now(), options_.queue_timeout)});
    schedule();
    return result<>::unknown(errc::queued, "the operation waits for earlier ones");
}

void causal_service_impl::expect_writable() const {
    if (objects_.is_frozen()) {
        objects_.check_change(log_type_, log_key);
    }
    if (is_stopping_) {
        throw_error(errc::stopping, "publishing an operation: the node is stopping");
    }
}

crdt::dot causal_service_impl::append(std::vector<std::byte>& payload) {
    objects_.check_change(log_type_, log_key);
    objects_.check_memory();
    // The operation would not depend on those in the checkpoint, although other nodes may take them for stable.
    if (!merging_.reason.empty()) {
        throw_error(errc::compacted, "publishing an operation: " + merging_.reason);
    }
    // The same holds for the operation that has failed. If that is this node's own, the next one would also get its id.
    if (!delivering_.reason.empty()) {
        throw_error(errc::unavailable, "publishing an operation: " + delivering_.reason);
    }
    if (!saving_.reason.empty() && backlog_ >= backlog_max()) {
        throw_error(errc::overloaded, "publishing an operation: the log is full: " + saving_.reason);
    }
    const crdt::replica_id& self = objects_.self();
    handler_->prepare(self, payload);
    objects_.value_limit().check(payload.size());
    const crdt::dot id{self, delivered().at(self) + 1};
    write({id, {order_.dependencies_for(self), std::string(key_text(payload))}});
    ++counters_.published;
    catch_up();
    PHOENIX_ASSERT(contains(delivered(), id) || !delivering_.reason.empty(),
                   "a node delivers its own operation at once", id.counter);
    return id;
}

void causal_service_impl::advance_queue() {
    const auto is_ready = [this](const queued_operation& each) {
        return !shard_.is_loading() && each.after.leq(delivered());
    };
    const auto is_due = [&](const queued_operation& each) {
        return is_stopping_ || is_ready(each) || loop_.now() >= each.deadline;
    };
    const auto drop = [this](const queued_operation& each, const std::system_error& why) {
        ++counters_.dropped;
        report(net::log_level::warning, "causal_operation_dropped",
               std::string("a queued operation was dropped: ") + why.what());
        call_handler("dropped()", [&] { handler_->dropped(each.payload, why); });
    };
    for (queued_operation& each : queue_.take(is_due)) {
        try {
            expect_writable();
            if (!is_ready(each)) {
                throw std::system_error(std::make_error_code(std::errc::timed_out),
                                        shard_.is_loading() ? "waiting until the node has loaded"
                                                            : "waiting for the dependencies of an operation");
            }
            append(each.payload);
        } catch (const std::system_error& e) {
            drop(each, e);
        } catch (const std::exception& e) {
            drop(each, std::system_error(std::make_error_code(std::errc::invalid_argument), e.what()));
        }
    }
}

void causal_service_impl::schedule() {
    net::monotonic_time due = queue_.next_deadline();
    if (shard_.is_loading()) {
        awaits_loading_.set();
    } else if (queue_.has_ready(delivered()) || is_draft_due()) {
        // Even an immediate timer lets the loop turn, so a handler that publishes in each delivery cannot stall it.
        due = loop_.now();
    }
    for (const net::monotonic_time retry_at : {merging_.retry_at, delivering_.retry_at, saving_.retry_at}) {
        due = retry_at > loop_.now() ? std::min(due, retry_at) : due;
    }
    next_work_.set(due);
}

// --- Truncating.
//
// A node that has not received an operation when its checkpoint arrives must merge the whole state. So a checkpoint is
// saved first, and written once its operations are stable. An absent member cannot delay that for long: it gets the state.

void causal_service_impl::draft_checkpoint() {
    if (covered_ != log().covered()) {
        covered_ = log().covered();
        backlog_ = 0;
        for (const auto& [id, entry] : log().entries()) {
            backlog_ += contains(delivered(), id) ? entry.bytes() : 0;
        }
        draft_.reset();
        saving_ = {};
    }
    // A failed delivery may have left a part of its effect in the handler.
    if (!may_truncate() || is_draft_due() || !delivering_.reason.empty()) {
        return;
    }
    try {
        // The repair of a corrupt log can drop an operation that no other node has, or replace it by a faulty version
        // that no node can deliver. Only a checkpoint can then bring its effect to the others, and without it they
        // could never deliver this node's later operations.
        const bool has_lost_operations = !log().reaches(delivered());
        // A member that was removed for its bugs may have given another node a version of its operation that fails.
        const auto is_of_banned_node = [this](const crdt::version_vector::entry& each) {
            return each.counter > covered_.at(each.replica) && !codec::is_guest(each.replica.node) &&
                   shard_.others().members().is_banned(each.replica.node);
        };
        if (has_lost_operations) {
            draft_ = draft{save_checkpoint(), 0};
        } else if (!draft_ && (backlog_ >= checkpoint_threshold() ||
                               std::ranges::any_of(delivered(), is_of_banned_node))) {
            draft_ = draft{save_checkpoint(), std::min(backlog_ + options_.log_bytes_max / 4, backlog_max())};
        }
        saving_ = {};
    } catch (const std::exception& e) {
        fail(saving_, std::string("saving a checkpoint failed: ") + e.what());
    }
}

bool causal_service_impl::is_draft_due() const {
    return draft_ && (draft_->saved.covered.leq(stable_) || backlog_ >= draft_->due_bytes) && may_truncate();
}

void causal_service_impl::write_draft() {
    const checkpoint saved = std::exchange(draft_, std::nullopt)->saved;
    PHOENIX_ASSERT(saved.covered.leq(delivered()), "a checkpoint replaces only operations that are in it");
    try {
        // In the same batch, the checkpoint would remove this node's latest operations before any peer has seen them.
        // So publish() cannot write it: its caller may be in the middle of an update, or of an atomic batch.
        shard_.close_batch();
        write(causal_log(saved));
        ++counters_.states_saved;
    } catch (const std::exception& e) {
        fail(saving_, std::string("writing a checkpoint failed: ") + e.what());
    }
    draft_checkpoint();
}

bool causal_service_impl::may_truncate() const {
    return shard_.is_current() && loop_.now() >= saving_.retry_at && objects_.can_change(log_type_, log_key);
}

std::size_t causal_service_impl::checkpoint_threshold() const {
    // A checkpoint goes to all nodes and disks. That costs no more than the operations did if they outweigh it.
    const std::size_t quarter = options_.log_bytes_max / 4;
    const std::size_t worthwhile = std::max({quarter / 4, log().checkpoint_bytes(), std::size_t{1}});
    if (backlog_ < worthwhile) {
        return worthwhile;
    }
    // The first member saves for all. The others step in one by one, or each of them would send its state.
    const std::vector<node_id> others = shard_.others().other_nodes();
    const auto rank =
        static_cast<std::size_t>(std::ranges::lower_bound(others, objects_.self().node) - others.begin());
    return rank == 0 ? worthwhile : worthwhile + 2 * quarter + quarter * (rank - 1) / others.size();
}

std::size_t causal_service_impl::backlog_max() const {
    return options_.log_bytes_max + log().checkpoint_bytes();
}

checkpoint causal_service_impl::save_checkpoint() {
    const std::vector<std::byte> state = handler_->save_state();
    objects_.value_limit().check(state.size());
    return order_.make_checkpoint(std::string(key_text(state)));
}

// --- Stability.
//
// After a barrier, every member has the operations that this node had before it, and its later operations depend on
// them. This node has all of the members' earlier operations. Source: C. Baquero, P. S. Almeida, A. Shoker, Pure
// Operation-Based Replicated Data Types (2017), section 5.

net::task<> causal_service_impl::keep_stabilizing() {
    for (;;) {
        co_await has_unstable_.wait();
        co_await net::sleep_for(barrier_interval_);
        work();
        if (!can_prove_stability()) {
            continue;
        }
        const crdt::version_vector candidate = delivered();
        // A barrier is not enough: the last operations of a member's former process may still be on their way.
        co_await shard_.closer().pass();
        // All members have the candidate now. But only the closer is sure to have what they published before that.
        co_await shard_.closer().pass();
        work();
        if (can_prove_stability()) {
            const auto busy = raise_flag(is_busy_);
            PHOENIX_ASSERT(stable_.leq(candidate) && candidate.leq(delivered()), "stability only grows");
            stable_ = candidate;
            call_handler("stabilize()", [&] { handler_->stabilize(stable_); });
            schedule();
        }
        if (stable_ == delivered()) {
            has_unstable_.reset();
        }
    }
}

bool causal_service_impl::can_prove_stability() const {
    // A node that loads does not know all members. The operations behind a failed merge or delivery may be concurrent
    // with the delivered ones. And a barrier says nothing about operations that the log has lost.
    return shard_.is_current() && merging_.reason.empty() && delivering_.reason.empty() &&
           log().reaches(delivered());
}

node_id causal_service_impl::find_blocker() const {
    return can_prove_stability() ? shard_.closer().find_blocker() : objects_.self().node;
}

// --- Failures and status.

template <class Call>
std::string causal_service_impl::call_handler(const char* function, const Call& call) {
    try {
        call();
        return {};
    } catch (const std::exception& e) {
        ++counters_.handler_failures;
        std::string reason = fmt::format("the handler's {} failed: {}", function, e.what());
        report(net::log_level::error, "causal_handler_failed", reason);
        return reason;
    }
}

void causal_service_impl::fail(setback& step, std::string reason) {
    ++counters_.states_failed;
    report(net::log_level::error, "causal_state_failed", reason);
    step = {std::move(reason), net::later(loop_.now(), setback_retry)};
}

void causal_service_impl::report(net::log_level level, std::string_view key, const std::string& text) const {
    loop_.log(level, replication::detail::node_component, key, text, {{"node", objects_.self().node}});
}

causal_status causal_service_impl::status() const {
    causal_status now{.stability_blocker = stable_ != delivered() ? find_blocker() : node_id(),
                      .failure = !merging_.reason.empty()      ? merging_.reason
                                 : !delivering_.reason.empty() ? delivering_.reason
                                                               : saving_.reason,
                      .queue = queue_.usage(),
                      .pending = {},
                      .log = {log().entries().size(), log().entry_bytes()},
                      .counters = counters_};
    for (const auto& [id, entry] : log().entries()) {
        if (!contains(delivered(), id)) {
            ++now.pending.operations;
            now.pending.bytes += entry.bytes();
        }
    }
    return now;
}

void causal_service_impl::write_metrics(telemetry::metric_writer& out) const {
    const causal_status now = status();
    auto operations =
        out.counter("phoenix_causal_operations_total", "Operations, by the event that was counted.");
    operations.add({{"event", "published"}}, counters_.published);
    operations.add({{"event", "delivered"}}, counters_.delivered);
    operations.add({{"event", "dropped"}}, counters_.dropped);
    operations.add({{"event", "late"}}, counters_.late);
    auto states = out.counter("phoenix_causal_states_total", "Checkpoints of causal delivery.");
    states.add({{"event", "saved"}}, counters_.states_saved);
    states.add({{"event", "merged"}}, counters_.states_merged);
    states.add({{"event", "failed"}}, counters_.states_failed);
    out.counter("phoenix_causal_handler_failures_total", "Exceptions of the program's handler.")
        .add(counters_.handler_failures);

    auto buffered = out.gauge("phoenix_causal_buffered_operations", "Operations in a buffer.");
    buffered.add({{"buffer", "queue"}}, now.queue.operations);
    buffered.add({{"buffer", "pending"}}, now.pending.operations);
    buffered.add({{"buffer", "log"}}, now.log.operations);
    auto bytes = out.gauge("phoenix_causal_buffered_bytes", "Size of the operations in a buffer.");
    bytes.add({{"buffer", "queue"}}, now.queue.bytes);
    bytes.add({{"buffer", "pending"}}, now.pending.bytes);
    bytes.add({{"buffer", "log"}}, now.log.bytes);
    out.gauge("phoenix_causal_stability_blocker_id", "A member that stability waits for, or 0.")
        .add(now.stability_blocker);
}

} // namespace detail

} // namespace phoenix::replication::causal
