// Promotions and demotions of a field.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/core/field_context.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <iterator>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds status_poll(10);

/// An incarnation is a time in microseconds, which leaves the bits from this one on free.
constexpr int epoch_shift = 52;

} // namespace

// --- Following a move.

void field_slot::join_into_cell(encoded_view state, const std::optional<tier_epoch>& mark) {
    check_store();
    field_.cells->join(*context_.store, key_, state, mark);
    refresh();
}

void field_slot::seed_cell() {
    const raft_field* const found = context_.agreed.find(key_);
    if (found != nullptr && found->epoch == epoch_) {
        const bool has_state = epoch_.where != tier::consensus;
        if (crdt::hybrid_clock& clock = context_.store->timestamps();
            clock.accepts(found->stamp, context_.store->wall_time())) {
            clock.restore(found->stamp);
        }
        join_into_cell(has_state ? raft_source().bytes : encoded_view(), epoch_);
    }
}

void field_slot::adopt_epoch() {
    if (has_local_changes_) {
        join_into_cell(export_local(), std::nullopt);
        has_local_changes_ = false;
    }
    if (epoch_.where != tier::consensus && summary_.mark < epoch_) {
        seed_cell();
    }
    reset_local(epoch_.where == tier::local ? object_ : nullptr);
    ++local_revision_;
    choose_local_writer();
    committed_change_ = 0;
    is_adopted_ = true;
}

void field_slot::choose_local_writer() noexcept {
    const crdt::replica_id& self = context_.store->self();
    local_writer_ = {self.node, self.incarnation + ((epoch_.number + 1) << epoch_shift)};
}

bool field_slot::has_stranded_changes() {
    if (has_local_changes_) {
        refresh();
    }
    return has_local_changes_ && !is_adopted_;
}

void field_slot::close() noexcept {
    try {
        if (has_stranded_changes()) {
            join_into_cell(export_local(), std::nullopt);
        }
    } catch (const std::exception& e) {
        context_.loop.log(
            net::log_level::warning, "fields", "field_changes_dropped",
            "the local changes of a promoted field are lost, because its agent was closed before "
            "they could be handed over",
            {{"field", key_}, {"reason", e.what()}});
    }
}

net::task<bool> field_slot::confirm_epoch(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    try {
        co_await until_loaded(deadline);
        co_await until_ready(deadline);
        check_declaration();
        if (!context_.group.is_readable()) {
            co_return false;
        }
        const tier_epoch confirmed = epoch_;
        // After a restart, the cell's mark tells this node the tier before the group can.
        seed_cell();
        if (context_.has_disk) {
            const acknowledgements kept = co_await context_.host.acknowledge_writes(
                true, consistency_level::local.durable(), time_left(deadline));
            if (!kept) {
                co_return false;
            }
        }
        co_await commit_late_changes(deadline);
        std::vector<std::byte> command = raft_fields::encode(confirm_command{key_, confirmed.number, node()});
        const raft::outcome sent = co_await context_.group.propose(std::move(command), time_left(deadline));
        co_return sent.is_committed();
    } catch (const refusal&) {
        co_return false;
    }
}

// --- Making a move.

void field_slot::check_move(tier to) {
    if (to == tier::cache || epoch_.where == tier::cache) {
        throw refusal("no field can move to or from the cache: use a second field");
    }
    if (field_.declared.ttl()) {
        throw refusal("a field with a TTL cannot move, because the tiers have different clocks");
    }
    if (const std::string why = context_.schema.why_unshareable(field_.index); !why.empty()) {
        throw refusal(why);
    }
    refresh();
    if (to == tier::consensus && epoch_.where != tier::consensus) {
        // The other half of the limit is for the changes of other nodes.
        constexpr std::size_t bytes_max = raft::command_bytes_max / 2;
        crdt::byte_writer state;
        if (object_ != nullptr) {
            object_->write_state(state);
        }
        const std::size_t bytes = std::max(state.size(), has_local_changes_ ? export_local().size() : 0);
        if (bytes > bytes_max) {
            throw refusal(
                fmt::format("expected at most {} bytes for the tier consensus, found {}", bytes_max, bytes));
        }
    }
    if (to == tier::persistent) {
        const auto peers = context_.schema.linked();
        const auto without = std::ranges::find(peers, false, &schema_exchange::participant::has_disk);
        if (!context_.has_disk || without != peers.end()) {
            throw refusal(
                fmt::format("the tier persistent needs a disk: set node_options::directory on node {}",
                            context_.has_disk ? without->node : node()));
        }
    }
}

net::task<update_result> field_slot::move(tier to, move_phase direction, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    try {
        check_move(to);
        co_await until_loaded(deadline);
        for (;;) {
            co_await catch_up(deadline);
            const field_status before = status();
            if (before.current == to) {
                co_return update_result();
            }
            if ((before.current < to) != (direction == move_phase::promoting)) {
                throw refusal(fmt::format("the field is in the tier {}: use {}", to_string(before.current),
                                          before.current < to ? "promote()" : "demote()"));
            }
            if (!before.awaited.empty() && before.current != tier::consensus) {
                throw refusal("the previous move has not ended: " + to_string(before));
            }
            std::vector<std::byte> command =
                raft_fields::encode(move_command{key_, epoch_, to, context_.schema.members()});
            raft::outcome sent = co_await context_.group.propose(std::move(command), time_left(deadline));
            if (sent.kind == raft::outcome_kind::rejected) {
                throw refusal(sent.reason);
            }
            if (!sent.is_committed()) {
                co_return named(update_result::unknown(std::move(sent.reason)));
            }
            if (raft_fields::verdict_of(sent) == verdict::accepted) {
                co_return update_result();
            }
        }
    } catch (const refusal& why) {
        co_return named(update_result::rejected(why.what()));
    }
}

field_status field_slot::status() {
    refresh();
    field_status made{epoch_.where, epoch_.number, move_phase::settled, {}};
    if (epoch_.number == 0) {
        return made;
    }
    const raft_field* const found = context_.agreed.find(key_);
    if (found == nullptr || found->epoch != epoch_) {
        // The cell has shown the epoch before this node's copy of the group.
        const tier before = found != nullptr ? found->epoch.where : field_.declared.consistency();
        made.phase = before > epoch_.where ? move_phase::demoting : move_phase::promoting;
        return made;
    }
    const std::vector<node_id> members =
        context_.schema.knows_members() ? context_.schema.members() : found->awaited;
    std::ranges::set_intersection(found->awaited, members, std::back_inserter(made.awaited));
    if (!made.awaited.empty()) {
        made.phase = found->previous > epoch_.where ? move_phase::demoting : move_phase::promoting;
    }
    return made;
}

std::vector<node_id> field_slot::replicas() {
    refresh();
    if (is_in_store()) {
        return context_.schema.members();
    }
    std::vector<node_id> nodes;
    if (epoch_.where == tier::local) {
        nodes.push_back(node());
    } else if (epoch_.where == tier::consensus) {
        const raft::group_status group = context_.group.status();
        for (const raft::member& each : group.members.all()) {
            nodes.push_back(each.id.node);
        }
        // A node is listed twice while its disk is being replaced.
        std::ranges::sort(nodes);
        nodes.erase(std::ranges::unique(nodes).begin(), nodes.end());
    } else if (const node_id owner = context_.cache.owner_of(key_); owner != 0) {
        nodes.push_back(owner);
    }
    return nodes;
}

net::task<field_status> field_slot::until_settled(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    while (!status().is_settled() && context_.loop.now() < deadline) {
        co_await net::sleep_for(status_poll);
    }
    co_return status();
}

} // namespace phoenix::replication::agents::detail
