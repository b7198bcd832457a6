#include <phoenix/replication/agents/core/raft_backend.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/raft/core/consensus.hpp>

#include <fmt/format.h>

#include <set>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds voters_poll(10);
constexpr std::chrono::milliseconds turn_poll(1);

[[nodiscard]] std::size_t voters_in(const raft::group& group) noexcept {
    const raft::consensus* const core = group.core();
    return core != nullptr ? core->log().members().voters.size() : 0;
}

[[nodiscard]] net::task<net::semaphore::permit> wait_in_line(net::semaphore* line,
                                                             net::monotonic_time deadline) {
    try {
        co_return co_await net::with_deadline(line->acquire(), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
        throw refusal(errc::busy, "earlier updates of this field have not ended in time");
    }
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

bool raft_backend::has_enough_voters() const noexcept {
    // A commit must need as many nodes as it would in a group that has `factor` voters. This also keeps a group that
    // was bootstrapped by mistake, and has found no other member, from answering.
    const std::size_t voters = voters_in(context_.group);
    return voters > 0 && voters / 2 >= field_.declared.factor() / 2;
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
    if (may_lack_cell()) {
        co_await cell_.until_loaded(deadline);
    }
}

bool raft_backend::may_lack_cell() const {
    return context_.host.is_loading() && !field_.declared.ttl() &&
           context_.agreed.find(cell_.key()) == nullptr;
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
    stamp_ = std::max(context_.store.stamp(), successor);
    return stamp_;
}

std::optional<encoded_state> raft_backend::with_late_changes(encoded_view agreed) {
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

std::vector<std::byte> raft_backend::write_command_for(field_operation* change) {
    const field_source source = cell_.raft_value();
    std::optional<encoded_state> next = with_late_changes(source.bytes);
    if (next && !cell_.is_marked()) {
        cell_.join({}, cell_.epoch());
    }
    const encoded_view before = next ? encoded_view(*next) : source.bytes;
    const raft_field* const found = context_.agreed.find(cell_.key());
    stamp_ = found != nullptr ? found->stamp : crdt::timestamp();
    if (change != nullptr) {
        // Each committed state is derived from the one before it, so all nodes can write as the same replica.
        next = change->apply_to_raft(before, {0, cell_.epoch().number});
    }
    encoded_view state = next ? encoded_view(*next) : source.bytes;
    const std::uint64_t type = context_.store.version_of(*field_.stored);
    encoded_value previous;
    if (type != field_.stored->id() && !state.empty()) {
        previous = field_.values.conversion->down_exactly(text_of(state));
        state = view_of(previous);
    }
    const std::chrono::microseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    return raft_fields::encode(write_command{cell_.key(), slot_.node(), cell_.epoch(), source.at.number,
                                             static_cast<std::uint64_t>(ttl.count()), type, state, stamp_,
                                             has_copies()});
}

void raft_backend::mark_cell() {
    // A later release may declare another tier. A starting node must then see at once that the value is in the group.
    cell_.refresh();
    if (cell_.epoch().where == tier::consensus && !cell_.is_marked() && !field_.declared.ttl() &&
        context_.store.can_change(*field_.stored, cell_.key())) {
        cell_.join({}, cell_.epoch());
    }
}

net::task<result<>> raft_backend::commit(field_operation* change, consistency_level wanted,
                                         net::monotonic_time deadline) {
    std::optional<net::semaphore::permit> turn = writing_.try_acquire();
    if (!turn) {
        turn = co_await wait_in_line(&writing_, deadline);
    }
    // The first attempt saves a round trip by assuming that this node's copy is up to date.
    for (bool is_up_to_date = false;; is_up_to_date = true) {
        if (may_lack_cell()) {
            co_await catch_up(deadline);
        } else if (!has_enough_voters()) {
            co_await until_enough_voters(deadline);
        }
        if (!is_current()) {
            co_return result<>::rejected(errc::stale, "the field has moved");
        }
        std::vector<std::byte> command;
        try {
            command = write_command_for(change);
        } catch (...) {
            if (is_up_to_date) {
                throw;
            }
        }
        if (command.empty()) {
            // The function has refused a value that may be outdated.
            co_await catch_up(deadline);
            continue;
        }
        auto sent = co_await context_.group.propose(std::move(command), context_.time_left(deadline));
        if (!sent) {
            co_return sent;
        }
        const verdict found = raft_fields::verdict_of(sent);
        if (found == verdict::accepted) {
            mark_cell();
            turn.reset();
            if (wanted.is_local()) {
                co_return result<>();
            }
            co_return co_await context_.commits.until_applied(sent.value.index, wanted,
                                                              context_.time_left(deadline));
        }
        if (context_.loop.now() >= deadline) {
            throw refusal(errc::conflict, "other nodes kept changing the field");
        }
        if (found != verdict::outdated) {
            co_await net::sleep_for(turn_poll);
        }
    }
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

} // namespace phoenix::replication::agents::detail
