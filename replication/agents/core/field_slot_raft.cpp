// Reads and updates of a field in the tier `consensus`.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/core/field_context.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>
#include <phoenix/replication/raft/core/consensus.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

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
        throw refusal("earlier updates of this field have not ended in time");
    }
}

} // namespace

bool field_slot::has_enough_voters() const noexcept {
    // A commit must need as many nodes as it would in a group that has `factor` voters. This also keeps a group that
    // was founded by mistake, and has found no other member, from answering.
    const std::size_t voters = voters_in(context_.group);
    return voters > 0 && voters / 2 >= field_.declared.factor() / 2;
}

net::task<> field_slot::until_enough_voters(net::monotonic_time deadline) {
    while (!has_enough_voters()) {
        if (context_.loop.now() < deadline) {
            co_await net::sleep_for(voters_poll);
            continue;
        }
        const std::size_t voters = voters_in(context_.group);
        if (context_.group.core() == nullptr) {
            throw refusal("this node is not running: await node::run() beside this task");
        }
        if (voters == 0 && context_.schema.linked().empty() && field_.declared.factor() > 1) {
            throw refusal("this node has no link to a peer: see the warnings in its log");
        }
        if (voters == 0) {
            throw refusal(
                "this node is not in the fields' Raft group: in a new cluster, set bootstrap_expect or "
                "call node::bootstrap(); or else wait until the group's leader is linked to this node");
        }
        throw refusal(fmt::format("the replication factor is {}, but the number of voters is {}: start more "
                                  "nodes, or lower the factor",
                                  field_.declared.factor(), voters));
    }
}

net::task<> field_slot::catch_up(net::monotonic_time deadline) {
    if (!has_enough_voters()) {
        co_await until_enough_voters(deadline);
    }
    co_await or_refuse(context_.group.catch_up(time_left(deadline)));
    if (may_lack_cell()) {
        co_await until_loaded(deadline);
    }
}

bool field_slot::may_lack_cell() const {
    return context_.host.is_loading() && !field_.declared.ttl() && context_.agreed.find(key_) == nullptr;
}

field_source field_slot::raft_source() const {
    const raft_field* const found = context_.agreed.find(key_);
    if (found == nullptr) {
        return {{tier::consensus}};
    }
    if (!found->state.empty() && found->type != field_.stored->id()) {
        throw_wrong_type();
    }
    return {{tier::consensus, found->state.empty(), found->version}, nullptr, found->state};
}

bool field_slot::has_copies() const {
    const raft_field* const found = context_.agreed.find(key_);
    return (found != nullptr && found->has_copies) ||
           (object_ != nullptr && field_.cells->extend({}, *object_));
}

crdt::timestamp field_slot::next_agreed_stamp() {
    // In a type such as lww_map, a later commit must win even if its writer's clock is behind. The node's own clock is
    // left alone, so that a wrong time in one field cannot spread to other objects.
    const crdt::timestamp successor{raft_stamp_.wall_us, raft_stamp_.logical + 1};
    raft_stamp_ = std::max(context_.store->stamp(), successor);
    return raft_stamp_;
}

std::optional<encoded_state> field_slot::with_late_changes(encoded_view agreed) {
    // A disputed field may have changes from a node that is configured wrongly. They wait until that is corrected.
    if (object_ == nullptr || seen_change_ == committed_change_ || field_.declared.ttl() ||
        context_.schema.is_disputed(field_.index)) {
        return std::nullopt;
    }
    std::optional<encoded_state> joined = field_.cells->extend(agreed, *object_);
    if (!joined) {
        committed_change_ = seen_change_;
    }
    return joined;
}

std::vector<std::byte> field_slot::write_command_for(field_operation* change) {
    const field_source source = raft_source();
    std::optional<encoded_state> next = with_late_changes(source.bytes);
    if (next && summary_.mark < epoch_) {
        join_into_cell({}, epoch_);
    }
    const encoded_view before = next ? encoded_view(*next) : source.bytes;
    const raft_field* const found = context_.agreed.find(key_);
    raft_stamp_ = found != nullptr ? found->stamp : crdt::timestamp();
    if (change != nullptr) {
        // Each committed state is derived from the one before it, so all nodes can write as the same replica.
        next = change->apply_to_raft(before, {0, epoch_.number});
    }
    const std::chrono::microseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    return raft_fields::encode(write_command{
        key_, node(), epoch_, source.at.number, static_cast<std::uint64_t>(ttl.count()), field_.stored->id(),
        next ? encoded_view(*next) : source.bytes, raft_stamp_, has_copies()});
}

void field_slot::mark_as_agreed() {
    // A later release may declare another tier. A starting node must then see at once that the value is in the group.
    refresh();
    if (epoch_.where == tier::consensus && summary_.mark < epoch_ && !field_.declared.ttl() &&
        context_.store->can_change(*field_.stored, key_)) {
        join_into_cell({}, epoch_);
    }
}

net::task<std::optional<update_result>>
field_slot::update_raft(field_operation* change, consistency_level wanted, net::monotonic_time deadline) {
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
        if (!is_ready() || epoch_.where != tier::consensus) {
            co_return std::nullopt;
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
        raft::outcome sent = co_await context_.group.propose(std::move(command), time_left(deadline));
        if (!sent.is_committed()) {
            co_return sent.kind == raft::outcome_kind::rejected
                ? update_result::rejected(std::move(sent.reason))
                : update_result::unknown(std::move(sent.reason));
        }
        const verdict found = raft_fields::verdict_of(sent);
        if (found == verdict::accepted) {
            mark_as_agreed();
            turn.reset();
            if (wanted.is_local()) {
                co_return update_result();
            }
            co_return co_await until_level(
                context_.commits.until_applied(sent.index, wanted, time_left(deadline)));
        }
        if (context_.loop.now() >= deadline) {
            throw refusal("other nodes kept changing the field");
        }
        if (found != verdict::outdated) {
            co_await net::sleep_for(turn_poll);
        }
    }
}

net::task<> field_slot::commit_late_changes(net::monotonic_time deadline) {
    if (!is_ready() || epoch_.where != tier::consensus || !with_late_changes(raft_source().bytes)) {
        co_return;
    }
    const std::optional<update_result> result =
        co_await update_raft(nullptr, consistency_level::local, deadline);
    if (result && !*result) {
        throw refusal("changes from an earlier tier are not committed yet: " + result->reason);
    }
}

} // namespace phoenix::replication::agents::detail
