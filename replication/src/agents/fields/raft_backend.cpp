#include "agents/fields/raft_backend.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/consensus/consensus.hpp"

#include <fmt/format.h>

#include <iterator>
#include <set>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds voters_poll(10);
constexpr std::chrono::milliseconds turn_poll(1);

constexpr const char* not_in_group =
    "this node is not in the fields' Raft group: in a new cluster, set bootstrap_expect or "
    "call node_admin::bootstrap(); or else wait until the group's leader is linked to this node";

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

bool has_copy_of(const raft::group& group) noexcept {
    const raft::consensus* const core = group.core();
    return group.is_readable() && group.applied() >= core->log().snapshot().index &&
           core->log().members_at(group.applied()).has(core->self());
}

net::task<> until_copy_of_group(field_context* context, net::monotonic_time deadline) {
    for (;;) {
        co_await or_throw(
            context->group.catch_up(call_options(consistency_level::local, context->time_left(deadline))));
        if (has_copy_of(context->group)) {
            co_return;
        }
        if (context->loop.now() >= deadline) {
            throw_error(errc::unavailable, not_in_group);
        }
        co_await net::sleep_for(voters_poll);
    }
}

tier_backend::pending_update raft_backend::update(field_operation& change, consistency_level wanted,
                                                  net::monotonic_time deadline) {
    return commit(&change, wanted, deadline);
}

// --- Reads.

field_source raft_backend::committed_value() {
    const raft_field* const found = context_.agreed.find(slot_.key());
    if (found == nullptr) {
        return {{tier::consensus}};
    }
    const field_source::revision at{tier::consensus, false, found->version};
    if (found->type == field_.stored->id()) {
        return {at, nullptr, found->state};
    }
    if (found->type != field_.stored->previous_id() || !field_.values.conversion) {
        slot_.throw_wrong_type();
    }
    if (converted_version_ != found->version) {
        converted_ = field_.values.conversion->up(text_of(found->state));
        converted_version_ = found->version;
    }
    return {at, nullptr, view_of(converted_)};
}

std::optional<field_source> raft_backend::held() {
    return has_copy_of(context_.group) ? std::optional(committed_value()) : std::nullopt;
}

net::task<> raft_backend::until_held(net::monotonic_time deadline) {
    if (!has_copy_of(context_.group)) {
        co_await or_refuse(until_copy_of_group(&context_, deadline));
    }
}

bool raft_backend::has_value() {
    return context_.agreed.find(slot_.key()) != nullptr;
}

net::task<field_source> raft_backend::read(consistency_level /*wanted*/, net::monotonic_time deadline) {
    co_await catch_up(deadline);
    co_return committed_value();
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
        if (voters == 0 && !context_.schema.has_links() && field_.declared.factor() > 1) {
            throw refusal(errc::unavailable, "this node has no link to a peer: see the warnings in its log");
        }
        if (voters == 0) {
            throw refusal(errc::unavailable, not_in_group);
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
}

// --- Updates.

crdt::timestamp raft_backend::stamp() {
    // In a type such as lww_map, a later commit must win even if its writer's clock is behind. The node's own clock is
    // left alone, so that a wrong time in one field cannot spread to other objects.
    const crdt::timestamp successor{stamp_.wall_us, stamp_.logical + 1};
    stamp_ = std::max(context_.store.stamp(), successor);
    return stamp_;
}

std::vector<std::byte> raft_backend::write_command_for(field_operation& change,
                                                       std::optional<encoded_state>& state) {
    const field_source source = committed_value();
    // Each committed state is derived from the one before it, so all nodes can write as the same replica.
    encoded_state next = change.apply_to_raft(state ? encoded_view(*state) : source.bytes, {0, writer_});
    if (field_.cells->is_empty(next)) {
        next.clear();
    }
    const std::uint64_t type = context_.store.version_of(*field_.stored);
    encoded_view written = next;
    encoded_value previous;
    if (type != field_.stored->id() && !next.empty()) {
        previous = field_.values.conversion->down_exactly(text_of(next));
        written = view_of(previous);
    }
    if (change.is_modification) {
        write_time_ = context_.next_write_time();
    }
    const std::chrono::microseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    std::vector<std::byte> command = raft_fields::encode(
        write_command{slot_.key(), slot_.node(), source.at.number, static_cast<std::uint64_t>(ttl.count()),
                      type, written, stamp_, patience_in(context_.group), writer_, write_time_});
    state = std::move(next);
    return command;
}

net::task<> raft_backend::begin_commit(waiting_update* first) {
    const auto shared = std::make_shared<shared_commit>();
    std::optional<encoded_state> state;
    // The first attempt saves a round trip by assuming that this node's copy is up to date.
    try {
        const raft_field* const found = context_.agreed.find(slot_.key());
        stamp_ = found != nullptr ? found->stamp : crdt::timestamp();
        writer_ = found != nullptr ? found->writer : context_.next_writer();
        last_times_ = found != nullptr ? found->times : write_times();
        write_time_ = 0;
        shared->command = write_command_for(*first->change, state);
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
        // A value that follows a removal needs a command of its own, or it would inherit the deadline.
        if (bytes > shared_bytes_max || shared->updates.size() == shared_updates_max ||
            (state->empty() && has_value()) || context_.loop.now() >= update.deadline) {
            return;
        }
        std::exception_ptr failure;
        try {
            std::vector<std::byte> command = write_command_for(*update.change, state);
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
            if (!has_enough_voters()) {
                co_await until_enough_voters(deadline);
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
    if (accepted && change->is_modification && field_.declared.durability() == durability_level::replicated &&
        voters_in(context_.group) / 2 < field_.declared.factor() / 2) {
        co_return too_few_members();
    }
    if (!accepted || wanted.is_local()) {
        co_return accepted;
    }
    co_return co_await context_.commits.until_applied(accepted.value, wanted, context_.time_left(deadline));
}

// --- Times and deadlines.

write_times raft_backend::times() const {
    const raft_field* const found = context_.agreed.find(slot_.key());
    return found != nullptr ? found->times : last_times_;
}

net::task<> raft_backend::add_times(write_times added, net::monotonic_time deadline) {
    // The update of another field awaits this, and must not be held up for long on a node that is cut off.
    if (context_.group.status().leader.node != 0) {
        std::vector<std::byte> command = raft_fields::encode(times_command{slot_.key(), std::move(added)});
        [[maybe_unused]] const auto sent =
            co_await context_.group.propose(std::move(command), context_.time_left(deadline));
    }
}

net::task<result<bool>> raft_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                   consistency_level wanted, net::monotonic_time deadline) {
    co_await until_enough_voters(deadline);
    const expire_command expiry{
        slot_.key(), time ? std::max<std::uint64_t>(static_cast<std::uint64_t>(time->count()), 1) : 0};
    std::vector<std::byte> command = raft_fields::encode(expiry);
    const auto sent = co_await context_.group.propose(std::move(command), context_.time_left(deadline));
    if (!sent || raft_fields::verdict_of(sent) == verdict::empty) {
        co_return result<bool>(sent, false);
    }
    if (raft_fields::verdict_of(sent) != verdict::accepted) {
        throw refusal(errc::invalid_request, "the fields' group cannot read the deadline");
    }
    if (wanted.is_local()) {
        co_return result<bool>::ok(true);
    }
    const auto applied =
        co_await context_.commits.until_applied(sent.value.index, wanted, context_.time_left(deadline));
    co_return result<bool>(applied, true);
}

} // namespace phoenix::replication::agents::detail
