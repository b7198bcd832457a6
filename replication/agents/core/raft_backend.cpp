#include <phoenix/replication/agents/core/raft_backend.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/event_timer.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/raft/core/consensus.hpp>

#include <fmt/format.h>

#include <iterator>
#include <set>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds voters_poll(10);
constexpr std::chrono::milliseconds turn_poll(1);

/// Limits for the work of building a shared commit in one turn. Each update counts with the size of the whole state.
constexpr std::size_t shared_updates_max = 256;
constexpr std::size_t shared_bytes_max = raft::command_bytes_max;

[[nodiscard]] std::size_t voters_in(const raft::group& group) noexcept {
    const raft::consensus* const core = group.core();
    return core != nullptr ? core->log().members().voters.size() : 0;
}

/// A node needs about two round trips to use its turn. The election timeout follows the round trip, and covers them.
[[nodiscard]] std::uint64_t patience_in(const raft::group& group) noexcept {
    const net::nanoseconds needed =
        group.core() != nullptr ? group.core()->election_timeout() : net::nanoseconds(0);
    return static_cast<std::uint64_t>(
        std::max<std::int64_t>(0, (needed - raft_fields::turn_length) / std::chrono::microseconds(1)));
}

/// Turns an error of `work` into a refusal. Cancellation propagates.
[[nodiscard]] net::task<> or_refuse(net::task<> work) {
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        throw refusal(e.code(), e.what());
    }
}

} // namespace

tier_backend::pending_update raft_backend::update(field_operation& change, consistency_level wanted,
                                                  net::monotonic_time deadline) {
    return commit(&change, wanted, deadline);
}

field_source raft_backend::held() {
    const field_source found = cell_.raft_value();
    std::optional<encoded_state> joined = with_late_changes(found.bytes);
    if (!joined) {
        return found;
    }
    joined_ = *std::move(joined);
    return {{tier::consensus, false, found.at.number, cell_.last_change()}, nullptr, joined_};
}

net::task<field_source> raft_backend::read(consistency_level /*wanted*/, net::monotonic_time deadline) {
    co_await catch_up(deadline);
    co_await commit_late_changes(deadline);
    co_return cell_.raft_value();
}

std::vector<node_id> raft_backend::replicas() const {
    const raft::group_status group = context_.group.status();
    // A node is listed twice while its disk is being replaced.
    std::set<node_id> nodes;
    for (const raft::member& each : group.members.all()) {
        nodes.insert(each.id.node);
    }
    return {nodes.begin(), nodes.end()};
}

bool raft_backend::is_current() {
    cell_.refresh();
    return cell_.is_adopted && cell_.epoch().where == tier::consensus;
}

net::task<> raft_backend::until_readable(net::monotonic_time deadline) {
    return or_refuse(context_.group.allow_stale_read(context_.time_left(deadline)));
}

net::task<> raft_backend::until_replayed(net::monotonic_time deadline) {
    co_await until_readable(deadline);
    if (!context_.has_replayed) {
        co_await or_refuse(or_throw(context_.group.catch_up(context_.time_left(deadline))));
        context_.has_replayed = true;
    }
}

bool raft_backend::has_enough_voters() const {
    // A commit must need as many nodes as it would in a group that has `factor` voters. This also keeps a group that
    // was bootstrapped by mistake, and has found no other member, from answering.
    const std::size_t voters = voters_in(context_.group);
    const std::size_t factor = field_.declared.factor();
    return voters > 0 && (voters >= factor || voters / 2 >= context_.at_most_members(factor) / 2);
}

net::task<> raft_backend::until_enough_voters(net::monotonic_time deadline) {
    while (!has_enough_voters()) {
        if (context_.loop.now() < deadline) {
            co_await net::sleep_for(voters_poll);
            continue;
        }
        const std::size_t voters = voters_in(context_.group);
        if (context_.group.core() == nullptr) {
            throw refusal(errc::not_ready, "this node is not running: await node::run() beside this task");
        }
        if (voters == 0 && context_.schema.linked().empty() && field_.declared.factor() > 1) {
            throw refusal(errc::unavailable, "this node has no link to a peer: see the warnings in its log");
        }
        if (voters == 0) {
            throw refusal(
                errc::unavailable,
                "this node is not in the fields' Raft group: in a new cluster, set bootstrap_expect or "
                "call node::bootstrap(); or else wait until the group's leader is linked to this node");
        }
        throw refusal(errc::unavailable,
                      fmt::format("the replication factor is {}, but the number of voters is {}: start more "
                                  "nodes, or lower the factor",
                                  field_.declared.factor(), voters));
    }
}

net::task<> raft_backend::catch_up(net::monotonic_time deadline) {
    if (!has_enough_voters()) {
        co_await until_enough_voters(deadline);
    }
    co_await or_refuse(or_throw(context_.group.catch_up(context_.time_left(deadline))));
    context_.has_replayed = true;
    cell_.refresh();
    if (may_lack_cell()) {
        co_await cell_.until_loaded(deadline);
    }
}

bool raft_backend::may_lack_cell() const {
    const bool is_unknown = context_.host.is_loading() || !cell_.is_known();
    return is_unknown && !field_.declared.ttl() &&
           (context_.agreed.find(cell_.key()) == nullptr || cell_.is_missing());
}

bool raft_backend::has_copies() const {
    const raft_field* const found = context_.agreed.find(cell_.key());
    return (found != nullptr && found->has_copies) ||
           (cell_.object() != nullptr && field_.cells->extend({}, *cell_.object()));
}

crdt::timestamp raft_backend::stamp() {
    // In a type such as lww_map, a later commit must win even if its writer's clock is behind. The node's own clock is
    // left alone, so that a wrong time in one field cannot spread to other objects.
    const crdt::timestamp successor{stamp_.wall_us, stamp_.logical + 1};
    stamp_ = std::max(cell_.stamp(), successor);
    return stamp_;
}

std::optional<encoded_state> raft_backend::with_late_changes(encoded_view agreed) {
    if (agreed.empty() && !cell_.has_value()) {
        // The tombstones of a removed field must not bring it back into the group.
        return std::nullopt;
    }
    // A disputed field may have changes from a node that is configured wrongly. They wait until that is corrected.
    if (cell_.object() == nullptr || cell_.last_change() == committed_change_ || field_.declared.ttl() ||
        context_.schema.is_disputed(field_.index)) {
        return std::nullopt;
    }
    std::optional<encoded_state> joined = field_.cells->extend(agreed, *cell_.object());
    if (!joined) {
        committed_change_ = cell_.last_change();
    }
    return joined;
}

encoded_view raft_backend::to_written_version(encoded_view state, encoded_value& buffer) const {
    if (context_.store.version_of(*field_.stored) == field_.stored->id() || state.empty()) {
        return state;
    }
    buffer = field_.values.conversion->down_exactly(text_of(state));
    return view_of(buffer);
}

std::vector<std::byte> raft_backend::write_command_for(field_operation* change,
                                                       std::optional<encoded_state>& state) {
    const field_source source = cell_.raft_value();
    encoded_view bytes = state ? encoded_view(*state) : source.bytes;
    encoded_state next;
    if (change != nullptr) {
        // Each committed state is derived from the one before it, so all nodes can write as the same replica.
        bytes = next = change->apply_to_raft(bytes, {0, writer_});
        if (change->is_modification()) {
            write_time_ = context_.next_write_time();
        }
    }
    const std::uint64_t type = context_.store.version_of(*field_.stored);
    const bool is_empty = field_.cells->is_empty(bytes);
    encoded_value previous;
    bytes = to_written_version(bytes, previous);
    const std::chrono::microseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    std::vector<std::byte> command = raft_fields::encode(write_command{
        cell_.key(), slot_.node(), cell_.epoch(), source.at.number, static_cast<std::uint64_t>(ttl.count()),
        type, bytes, stamp_, has_copies(), patience_in(context_.group), is_empty, writer_, write_time_});
    if (change != nullptr) {
        state = std::move(next);
    }
    return command;
}

void raft_backend::mark_cell() {
    // A later release may declare another tier. A starting node must then see at once that the value is in the group.
    cell_.refresh();
    if (cell_.is_known() && needs_mark() && !field_.declared.ttl()) {
        cell_.change_soon([this] {
            if (needs_mark() && !context_.store.is_frozen() &&
                cell_.store()->can_change(*field_.stored, cell_.key()) &&
                context_.agreed.find(cell_.key()) != nullptr) {
                cell_.join({}, cell_.epoch());
            }
        });
    }
}

bool raft_backend::needs_mark() const noexcept {
    return cell_.epoch().where == tier::consensus && !cell_.is_marked();
}

net::task<> raft_backend::begin_commit(waiting_update* first) {
    if (needs_mark() && cell_.object() != nullptr && with_late_changes(cell_.raft_value().bytes)) {
        const std::function<void()> mark = [this] {
            if (needs_mark()) {
                cell_.join({}, cell_.epoch());
            }
        };
        const result<write_receipt> marked = co_await cell_.change(mark, first->deadline);
        if (!marked) {
            throw refusal(marked.error, marked.reason);
        }
        co_return;
    }
    const auto shared = std::make_shared<shared_commit>();
    std::optional<encoded_state> state;
    // The first attempt saves a round trip by assuming that this node's copy is up to date.
    try {
        state = with_late_changes(cell_.raft_value().bytes);

        const raft_field* const found = context_.agreed.find(cell_.key());
        stamp_ = found != nullptr ? found->stamp : crdt::timestamp();
        if (state) {
            // Nodes that never see the cell must exceed its timestamps, too.
            stamp_ = std::max(stamp_, cell_.stamp());
        }
        writer_ = found != nullptr && found->writer != 0 ? found->writer : context_.next_writer();
        write_time_ = 0;
        shared->command = write_command_for(first->change, state);
    } catch (...) {
        if (first->number <= caught_up_for_) {
            throw;
        }
    }
    if (shared->command.empty()) {
        // The function has refused a value that may be outdated.
        const std::uint64_t last = queue_.last_number;
        co_await catch_up(first->deadline);
        caught_up_for_ = last;
        co_return;
    }
    first->join(shared);
    if (context_.tasks != nullptr) {
        add_successors(shared, std::move(state));
    }
    const net::nanoseconds timeout = context_.time_left(shared->deadline);
    if (shared->updates.size() > 1) {
        // The proposal must survive the cancellation of any one update.
        context_.tasks->spawn(shared_commit::run(shared, context_.group, timeout));
    } else {
        auto sent = co_await context_.group.propose(std::move(shared->command), timeout);
        shared->sent = std::move(sent);
    }
}

void raft_backend::add_successors(const std::shared_ptr<shared_commit>& shared,
                                  std::optional<encoded_state> state) {
    std::size_t bytes = shared->command.size();
    for (auto next = std::next(queue_.waiting.begin()); next != queue_.waiting.end(); ++next) {
        waiting_update& update = **next;
        bytes += shared->command.size();
        if (bytes > shared_bytes_max || shared->updates.size() == shared_updates_max ||
            context_.loop.now() >= update.deadline) {
            return;
        }
        std::exception_ptr failure;
        try {
            std::vector<std::byte> command = write_command_for(update.change, state);
            if (command.size() > raft::command_bytes_max) {
                return; // this update will be rejected on its own
            }
            shared->command = std::move(command);
        } catch (...) {
            failure = std::current_exception();
        }
        update.join(shared, std::move(failure));
    }
}

net::task<bool> raft_backend::wait_in_line(waiting_update* own) {
    net::event_timer timer(context_.loop, own->changed);
    timer.set(own->deadline);
    while (!own->can_proceed()) {
        // A commit that times out at the same moment has the more precise outcome.
        if (context_.loop.now() >= own->deadline &&
            !(own->commit && own->commit->deadline == own->deadline)) {
            co_return false;
        }
        own->changed.reset();
        co_await own->changed.wait();
    }
    co_return true;
}

net::task<result<raft::log_index>> raft_backend::until_accepted(field_operation* change,
                                                                net::monotonic_time deadline) {
    waiting_update own(queue_, change, deadline);
    for (;;) {
        if (!own.can_proceed()) {
            const bool is_in_time = co_await wait_in_line(&own);
            if (!is_in_time && own.commit && !own.failure) {
                co_return result<>::unknown(net::errc::timed_out,
                                            "timed out: the update is not committed yet");
            }
            if (!is_in_time) {
                throw refusal(errc::busy, "earlier updates of this field have not ended in time");
            }
        }
        if (!own.commit) {
            cell_.refresh();
            if (may_lack_cell() ||
                (!context_.has_replayed && cell_.object() != nullptr && !cell_.is_marked())) {
                co_await catch_up(deadline);
            } else if (!has_enough_voters()) {
                co_await until_enough_voters(deadline);
            }
            if (!is_current()) {
                co_return result<>::rejected(errc::stale, "the field has moved");
            }
            co_await begin_commit(&own);
            continue;
        }
        const std::shared_ptr<shared_commit> ended = std::exchange(own.commit, nullptr);
        const result<raft::receipt>& sent = *ended->sent;
        if (!sent) {
            co_return result<>{own.failure ? outcome::rejected : sent.outcome, sent.error, sent.reason};
        }
        const verdict found = raft_fields::verdict_of(sent);
        if (found == verdict::accepted) {
            mark_cell();
            if (own.failure) {
                std::rethrow_exception(own.failure);
            }
            co_return result<raft::log_index>::ok(sent.value.index);
        }
        if (context_.loop.now() >= deadline) {
            throw refusal(errc::conflict, "other nodes kept changing the field");
        }
        if (found != verdict::outdated && own.can_proceed()) {
            co_await net::sleep_for(turn_poll);
        }
    }
}

net::task<result<>> raft_backend::commit(field_operation* change, consistency_level wanted,
                                         net::monotonic_time deadline) {
    const result<raft::log_index> accepted = co_await until_accepted(change, deadline);
    if (accepted && change != nullptr && change->is_modification() &&
        field_.declared.durability() == durability_level::replicated &&
        voters_in(context_.group) / 2 < field_.declared.factor() / 2) {
        co_return too_few_members();
    }
    if (!accepted || wanted.is_local()) {
        co_return accepted;
    }
    co_return co_await context_.commits.until_applied(accepted.value, wanted, context_.time_left(deadline));
}

net::task<> raft_backend::commit_late_changes(net::monotonic_time deadline) {
    if (!is_current() || !with_late_changes(cell_.raft_value().bytes)) {
        co_return;
    }
    const result<> committed = co_await commit(nullptr, consistency_level::local, deadline);
    if (!committed && committed.error != errc::stale) {
        throw refusal(committed.error,
                      "changes from an earlier tier are not committed yet: " + committed.reason);
    }
}

// --- Removal and expiry.

bool raft_backend::has_committed_value() const {
    const raft_field* const found = context_.agreed.find(cell_.key());
    return found != nullptr && !found->is_empty;
}

bool raft_backend::has_value() {
    return has_copies() ? !field_.cells->is_empty(held().bytes) : has_committed_value();
}

bool raft_backend::is_known() const {
    return cell_.epoch().stage == epoch_stage::active &&
           (cell_.is_marked() || context_.agreed.find(cell_.key()) != nullptr);
}

std::vector<std::byte> raft_backend::remove_command_for_cell() const {
    encoded_state tombstones;
    if (cell_.epoch().where != tier::consensus && cell_.object() != nullptr) {
        tombstones = field_.cells->extend({}, *cell_.object()).value_or(encoded_state());
    }
    encoded_value previous;
    return raft_fields::encode(
        remove_command{{cell_.key(), cell_.epoch(), field_.declared.consistency(), context_.schema.members()},
                       context_.store.version_of(*field_.stored),
                       to_written_version(tombstones, previous)});
}

net::task<result<>> raft_backend::release(net::monotonic_time deadline) {
    try {
        cell_.refresh();
        if (is_known()) {
            // A node knows all members once it has loaded.
            co_await cell_.until_loaded(deadline);
            co_await commit_late_changes(deadline);
            cell_.refresh();
        }
        // A concurrent update keeps the field in its tier. In the tier `consensus`, the group checks this.
        if (!is_known() || (cell_.epoch().where != tier::consensus && cell_.has_value())) {
            co_return result<>();
        }
        if (cell_.is_adopted) {
            std::vector<std::byte> command = remove_command_for_cell();
            const auto sent =
                co_await context_.group.propose(std::move(command), context_.time_left(deadline));
            cell_.refresh();
            if (!sent || raft_fields::verdict_of(sent) == verdict::accepted || !is_known()) {
                co_return sent;
            }
        }
        co_return result<>::rejected(errc::conflict, "the field has moved meanwhile");
    } catch (const refusal& why) {
        co_return result<>::rejected(why.error, why.what());
    }
}

net::task<result<bool>> raft_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                   consistency_level wanted, net::monotonic_time deadline,
                                                   shared_trace /*trace*/) {
    co_await until_enough_voters(deadline);
    expire_command expiry{
        cell_.key(), time ? std::max<std::uint64_t>(static_cast<std::uint64_t>(time->count()), 1) : 0, {}};
    if (!field_.declared.ttl()) {
        co_await cell_.until_loaded(deadline);
        cell_.refresh();
        if (cell_.has_value()) {
            // The value from an earlier release would return at the deadline.
            throw refusal(errc::invalid_request, moved_expiry_advice);
        }
        expiry.members = context_.schema.members();
    }
    std::vector<std::byte> command = raft_fields::encode(expiry);
    const auto sent = co_await context_.group.propose(std::move(command), context_.time_left(deadline));
    if (!sent || raft_fields::verdict_of(sent) == verdict::empty) {
        co_return result<bool>(sent, false);
    }
    if (raft_fields::verdict_of(sent) != verdict::accepted) {
        throw refusal(errc::invalid_request, moved_expiry_advice);
    }
    if (wanted.is_local()) {
        co_return result<bool>::ok(true);
    }
    const auto applied =
        co_await context_.commits.until_applied(sent.value.index, wanted, context_.time_left(deadline));
    co_return result<bool>(applied, true);
}

} // namespace phoenix::replication::agents::detail
