#include "raft/group/snapshot_sender.hpp"

#include <phoenix/net/background.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <chrono>

namespace phoenix::replication::raft {

void snapshot_sender::begin(const snapshot_task& task) {
    work_.spawn(run(transfers_.emplace(transfers_.end(), task)));
}

void snapshot_sender::receive(node_id node, const codec::raft_snapshot_ack& ack) {
    for (transfer& each : transfers_) {
        if (each.task.to.node == node && each.task.session == ack.session && !each.in_flight.empty()) {
            each.is_over = each.is_over || ack.offset < each.in_flight.front() ||
                           ack.offset == codec::raft_snapshot_ack::needs_nothing;
            each.acknowledged = ack.offset;
            each.in_flight.pop_front();
            each.changed.set();
        }
    }
}

void snapshot_sender::reset_peer(node_id node) {
    for (transfer& each : transfers_) {
        if (each.task.to.node == node) {
            each.is_lost = true;
            each.changed.set();
        }
    }
}

net::task<> snapshot_sender::run(std::list<transfer>::iterator own) {
    const scope_exit guard([this, own] {
        // If the member still lacks entries, the leader asks for another transfer.
        group_.core().snapshot_ended(own->task);
        group_.wake();
        transfers_.erase(own);
    });
    const service_context& context = group_.context();
    if (!context.links.reaches(own->task.to)) {
        co_await net::sleep_for(context.options.group.heartbeat_interval());
        co_return;
    }
    const std::string failure = co_await failure_of(send_records(&*own));
    if (failure.empty()) {
        co_return;
    }
    context.loop.log(net::log_level::error, raft_component, "raft_snapshot_failed",
                     fmt::format("sending a snapshot of group {}: {}", group_.name(), failure),
                     {{"group", group_.name()}, {"reason", failure}});
    store_.save(false); // save a new snapshot, since the file may be damaged or missing
    co_await net::sleep_for(std::chrono::seconds(1));
}

net::task<> snapshot_sender::send_records(transfer* to) {
    constexpr std::size_t in_flight_max = 8;
    service_context& context = group_.context();
    const net::semaphore::permit permit = co_await context.transfers_to(to->task.to.node).acquire();
    if (to->is_lost || !group_.core().needs_snapshot(to->task)) {
        co_return;
    }
    const std::unique_ptr<record_source> records = co_await store_.open();
    codec::raft_snapshot part{group_.id(), context.self.disk, to->task.to.disk, to->task.session};
    net::background_slice skipping(context.loop.background());
    for (std::uint64_t end = 0; !to->is_over;) {
        const std::span<const std::byte> next = co_await records->next();
        if (next.empty()) {
            break;
        }
        if (end == 0) {
            snapshot_decoder first;
            first.take(next);
            part.index = first.point().index.value;
        }
        part.offset = std::exchange(end, end + next.size());
        const bool is_wanted = co_await until_in_flight(to, in_flight_max - 1);
        if (!is_wanted) {
            co_return;
        }
        if (end <= to->acknowledged || to->is_over) {
            if (skipping.spend(net::background_slice::steps_for_bytes(next.size()))) {
                co_await net::next_turn();
            }
            continue;
        }
        part.data.assign(next.begin(), next.end());
        to->in_flight.push_back(end);
        context.links.send(to->task.to.node, codec::encode(part));
        group_.counters.snapshot_bytes_sent += next.size();
        co_await context.pace(next.size());
    }
    co_await until_in_flight(to, 0);
}

net::task<bool> snapshot_sender::until_in_flight(transfer* to, std::size_t count) {
    const service_context& context = group_.context();
    net::event_timer timer(context.loop, to->changed);
    while (!to->is_lost && group_.core().needs_snapshot(to->task)) {
        if (to->in_flight.size() <= count) {
            co_return true;
        }
        // Poll, since the event is not set when this member stops leading.
        timer.set(net::later(context.loop.now(), context.options.group.election_timeout));
        to->changed.reset();
        co_await to->changed.wait();
    }
    co_return false;
}

} // namespace phoenix::replication::raft
