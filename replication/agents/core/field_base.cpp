#include <phoenix/replication/agents/core/field_base.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/core/field_tiers.hpp>

#include <fmt/format.h>

#include <iterator>

namespace phoenix::replication::agents {

namespace {

using detail::refusal;

constexpr std::chrono::milliseconds status_poll(10);

field_status status_of(detail::field_slot* slot) {
    detail::field_tiers& tiers = slot->tiers();
    detail::field_context& context = tiers.context;
    tiers.cell.refresh();
    field_status made{tiers.cell.epoch().where, tiers.cell.epoch().number, move_phase::settled, {}};
    const detail::raft_field* const found = context.agreed.find(slot->key());
    const bool is_removing = tiers.cell.epoch().stage == detail::epoch_stage::removed;
    if (tiers.cell.epoch().stage == detail::epoch_stage::forgotten ||
        (made.epoch == 0 && (found == nullptr || (!is_removing && found->awaited.empty())))) {
        return made;
    }
    const auto phase_after = [&](tier before) {
        return made.epoch == 0         ? move_phase::removing
               : before > made.current ? move_phase::demoting
                                       : move_phase::promoting;
    };
    if (found == nullptr || found->epoch != tiers.cell.epoch()) {
        // The cell has shown the epoch before this node's copy of the group.
        const tier before = found != nullptr ? found->epoch.where : slot->definition().declared.consistency();
        made.phase = phase_after(before);
        return made;
    }
    const std::vector<node_id> members =
        context.schema.knows_members() ? context.schema.members() : found->awaited;
    std::ranges::set_intersection(found->awaited, members, std::back_inserter(made.awaited));
    if (!made.awaited.empty()) {
        made.phase = phase_after(found->previous);
    }
    return made;
}

net::task<field_status> poll_status(detail::field_slot* slot, net::nanoseconds timeout) {
    const detail::field_context& context = slot->tiers().context;
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    while (!status_of(slot).is_settled() && context.loop.now() < deadline) {
        co_await net::sleep_for(status_poll);
    }
    co_return status_of(slot);
}

void check_move(detail::field_slot* slot, tier to) {
    detail::field_tiers& tiers = slot->tiers();
    detail::field_context& context = tiers.context;
    if (to == tier::cache || tiers.cell.epoch().where == tier::cache) {
        throw refusal(errc::invalid_request, "no field can move to or from the cache: use a second field");
    }
    if (slot->definition().declared.ttl()) {
        throw refusal(errc::invalid_request,
                      "a field with a TTL cannot move, because the tiers have different clocks");
    }
    if (const std::string why = context.schema.why_unshareable(slot->definition().index); !why.empty()) {
        throw refusal(errc::schema_mismatch, why);
    }
    tiers.cell.refresh();
    const auto* const agreed = context.agreed.records().find(slot->key());
    if (tiers.cell.has_deadline() ||
        (tiers.local.has_value() && tiers.local.deadline() != net::no_deadline) ||
        (agreed != nullptr && agreed->deadline && !agreed->value.is_empty)) {
        throw refusal(errc::invalid_request,
                      "a field with a deadline cannot move: call persist() or remove() first");
    }
    if (to == tier::consensus && tiers.cell.epoch().where != tier::consensus) {
        // The other half of the limit is for the changes of other nodes.
        constexpr std::size_t bytes_max = raft::command_bytes_max / 2;
        crdt::byte_writer state;
        if (tiers.cell.object() != nullptr) {
            tiers.cell.object()->write_state(state);
        }
        const std::size_t bytes =
            std::max(state.size(), tiers.local.has_changes() ? tiers.local.export_state().size() : 0);
        if (bytes > bytes_max) {
            throw refusal(
                errc::limit_exceeded,
                fmt::format("expected at most {} bytes for the tier consensus, found {}", bytes_max, bytes));
        }
    }
    if (to == tier::persistent) {
        const auto peers = context.schema.linked();
        const auto without = std::ranges::find(peers, false, &schema_exchange::participant::has_disk);
        if (!context.has_disk || without != peers.end()) {
            throw refusal(
                errc::invalid_options,
                fmt::format("the tier persistent needs a disk: set node_options::directory on node {}",
                            context.has_disk ? without->node : slot->node()));
        }
    }
}

/// `direction` is `promoting` or `demoting`.
net::task<result<>> move_field(detail::field_slot* slot, tier to, move_phase direction,
                               net::nanoseconds timeout) {
    detail::field_tiers& tiers = slot->tiers();
    detail::field_context& context = tiers.context;
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    try {
        check_move(slot, to);
        const bool was_here = tiers.cell.is_here();
        co_await tiers.cell.until_loaded(deadline);
        if (!was_here) {
            check_move(slot, to);
        }
        for (;;) {
            co_await tiers.consensus.catch_up(deadline);
            const field_status before = status_of(slot);
            if (before.current == to) {
                co_return result<>();
            }
            if ((before.current < to) != (direction == move_phase::promoting)) {
                throw refusal(errc::invalid_request,
                              fmt::format("the field is in the tier {}: use {}", to_string(before.current),
                                          before.current < to ? "promote()" : "demote()"));
            }
            if (!before.awaited.empty() && before.current != tier::consensus) {
                throw refusal(errc::busy, "the previous move has not ended: " + to_string(before));
            }
            std::vector<std::byte> command = detail::raft_fields::encode(
                detail::move_command{slot->key(), tiers.cell.epoch(), to, context.schema.members()});
            const auto sent = co_await context.group.propose(std::move(command), context.time_left(deadline));
            if (!sent) {
                co_return slot->named(sent);
            }
            if (detail::raft_fields::verdict_of(sent) == detail::verdict::accepted) {
                co_return result<>();
            }
        }
    } catch (const refusal& why) {
        co_return slot->named(result<>::rejected(why.error, why.what()));
    }
}

} // namespace

net::task<result<>> detail::move_to(field_slot& slot, tier to, net::nanoseconds timeout) {
    const bool is_promotion = slot.tiers().cell.epoch().where < to;
    return move_field(&slot, to, is_promotion ? move_phase::promoting : move_phase::demoting, timeout);
}

net::task<result<>> field_base::promote(tier to, net::nanoseconds timeout) {
    return move_field(&any_slot(), to, move_phase::promoting, timeout);
}

net::task<result<>> field_base::demote(tier to, net::nanoseconds timeout) {
    return move_field(&any_slot(), to, move_phase::demoting, timeout);
}

field_status field_base::status() const {
    return status_of(&any_slot());
}

net::task<field_status> field_base::until_settled(net::nanoseconds timeout) const {
    return poll_status(&any_slot(), timeout);
}

std::vector<node_id> field_base::replicas() const {
    detail::field_tiers& tiers = any_slot().tiers();
    tiers.cell.refresh();
    return tiers.current().replicas();
}

net::task<result<>> field_base::remove(const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().remove(detail::removal_scope::field, wanted, timeout, any_slot().current_trace());
}

net::task<result<bool>> field_base::expire_after(std::chrono::microseconds time,
                                                 const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().expire_after(time, wanted, timeout, any_slot().current_trace());
}

net::task<result<bool>> field_base::persist(const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().expire_after(std::nullopt, wanted, timeout, any_slot().current_trace());
}

void field_base::throw_unbound() {
    throw_error(errc::invalid_options,
                "this field belongs to no agent: get the struct from node::open_agent()");
}

std::string to_string(const field_status& status) {
    std::string text(to_string(status.current));
    if (status.phase == move_phase::removing) {
        text.insert(0, "returning to ");
    } else if (!status.is_settled()) {
        text.insert(0, status.phase == move_phase::promoting ? "promoting to " : "demoting to ");
    }
    const char* separator = ", waiting for ";
    for (const node_id node : status.awaited) {
        text += separator + std::to_string(node);
        separator = ", ";
    }
    return text;
}

} // namespace phoenix::replication::agents
