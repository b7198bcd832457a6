#include "raft_clients.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>

#include <algorithm>
#include <chrono>
#include <system_error>

namespace phoenix::simulation {

using namespace std::chrono_literals;
using replication::raft::testing::operation_kind;
using replication::raft::testing::register_operation;
namespace raft = replication::raft;

raft::group raft_clients::open(test_node& own) {
    const node_id id = own.options.id;
    states_[id] =
        std::make_shared<register_file>(filler_bytes_, [this, id](raft::log_index index, std::uint64_t hash) {
            note_applied(id, index, hash);
        });
    return own->open_group("registers", states_[id]);
}

void raft_clients::spawn(net::scope& children, test_node& own, raft::group group) {
    const register_file* const state = states_.at(own.options.id).get();
    children.spawn(use(group, state));
    children.spawn(use(group, state));
    children.spawn(resolve(group));
    children.spawn(watch(group));
}

void raft_clients::note_applied(node_id node, raft::log_index index, std::uint64_t hash) {
    if (executed_.emplace(index, hash).first->second != hash) {
        blame("node " + std::to_string(node) + " has another state after entry " +
              std::to_string(index.value));
    }
}

net::task<> raft_clients::use(raft::group group, const register_file* state) {
    net::loop& here = co_await net::this_loop();
    while (is_running_) {
        const std::uint64_t luck = here.random() % 8;
        const std::size_t index = here.random() % register_file::registers;
        if (luck == 0) {
            co_await lock(group);
        } else if (luck < 4) {
            co_await read(group, state, index);
        } else {
            const auto what = luck < 6 ? register_command::kind::write : register_command::kind::swap;
            const register_command wanted{what, index, ++last_value_, state->values[index]};
            co_await write(group, wanted);
        }
        co_await net::sleep_for(1ns + 1us * (here.random() % 40'000));
    }
}

net::task<> raft_clients::read(raft::group group, const register_file* state, std::size_t index) {
    const std::uint64_t begin = now();
    try {
        co_await replication::or_throw(group.catch_up(patience_with(group, 1s)));
        histories_[index].push_back({begin, now(), operation_kind::read, state->values[index]});
        ++operations_;
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
    }
}

net::task<> raft_clients::write(raft::group group, register_command wanted) {
    const bool is_swap = wanted.what == register_command::kind::swap;
    std::vector<register_operation>& history = histories_[wanted.index];
    const std::size_t at = history.size();
    history.push_back(
        {now(), 0, is_swap ? operation_kind::swap : operation_kind::write, wanted.value, wanted.expected});
    // Short timeouts cause many unknown outcomes.
    const net::nanoseconds timeout = wanted.value % 4 == 0 ? 5ms : patience_with(group, 1s);
    const replication::result<replication::raft::receipt> found =
        co_await group.propose(wanted.encode(), timeout);
    const open_write made{found.value.id, wanted.index, at};
    if (found.error == replication::errc::outcome_expired) {
        blame("the session of a running process has ended");
    }
    record(made, found);
}

net::task<> raft_clients::resolve(raft::group group) {
    net::loop& here = co_await net::this_loop();
    for (;;) {
        co_await net::sleep_for(1ms + 1us * (here.random() % 100'000));
        if (!open_.empty() && is_running_) {
            const open_write next = open_.back();
            open_.pop_back();
            const replication::result<replication::raft::receipt> found =
                co_await group.resolve(next.id, patience_with(group, 300ms));
            record(next, found);
        }
    }
}

void raft_clients::record(const open_write& which,
                          const replication::result<replication::raft::receipt>& found) {
    register_operation& done = histories_[which.index][which.at];
    if (found.is_ok()) {
        ++operations_;
        const auto before = crdt::decode<std::uint64_t>(found.value.reply);
        done.end = now();
        done.has_swapped = before == done.expected;
        if (done.kind == operation_kind::swap && !done.has_swapped) {
            // If a swap wrote nothing, it counts as a read of the value that it found.
            done = {done.begin, done.end, operation_kind::read, before};
        }
    } else if (found.outcome == replication::outcome::rejected) {
        // A rejected write must have no effect. Remove it from the history, so any read of its value fails the check.
        done = {done.begin, 0, operation_kind::read, 0};
    } else if (found.error != replication::errc::outcome_expired) {
        open_.push_back(which);
    }
}

net::task<> raft_clients::lock(raft::group group) {
    const net::nanoseconds began = world_->elapsed();
    const register_command wanted{register_command::kind::lock};
    const replication::result<replication::raft::receipt> found = co_await group.propose(wanted.encode(), 1s);
    if (found.is_ok() && crdt::decode<std::uint64_t>(found.value.reply) == 1) {
        locks_[found.value.index] = {began, world_->elapsed()};
    }
}

net::task<> raft_clients::watch(raft::group group) {
    for (;;) {
        co_await net::sleep_for(100ms);
        raft::watch changes = group.watch(group.applied().next());
        try {
            for (;;) {
                const raft::log_index from = changes.position();
                const raft::change next = co_await changes.next();
                const auto wanted = executed_.lower_bound(from);
                if (wanted == executed_.end() || wanted->first != next.index) {
                    blame("a watch from entry " + std::to_string(from.value) + " returned entry " +
                          std::to_string(next.index.value) + ", which is not the next executed command");
                }
            }
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code())) {
                throw;
            }
        }
    }
}

std::string raft_clients::judge() const {
    if (!wrong_.empty()) {
        return wrong_;
    }
    const held_lock* last = nullptr;
    for (const auto& [index, each] : locks_) {
        // The previous holder got the lock after the time `last->asked`, and this holder got it before the time
        // `each.learned`. The margin allows for leaders whose clocks run 1 % fast.
        if (last != nullptr && each.learned < last->asked + register_file::lock_time * 98 / 100) {
            return "the lock was granted at entry " + std::to_string(index.value) +
                   ", while another client held it";
        }
        last = &each;
    }
    for (std::size_t position = 0; position < histories_.size(); ++position) {
        if (std::string wrong = judge_register(position, histories_[position]); !wrong.empty()) {
            return wrong;
        }
    }
    return {};
}

} // namespace phoenix::simulation
