#include "group_lab.hpp"

#include <algorithm>
#include <functional>
#include <string_view>
#include <system_error>

namespace phoenix::replication::raft::testing {

namespace {

[[nodiscard]] std::string_view text_of(const entry& from) noexcept {
    const std::span<const std::byte> bytes = from.data.bytes();
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

[[nodiscard]] std::uint64_t content_of(const entry& from) noexcept {
    return std::hash<std::string_view>()(text_of(from)) + static_cast<std::uint64_t>(from.kind);
}

} // namespace

configuration members(const std::vector<node_id>& voters, const std::vector<node_id>& learners) {
    configuration made;
    for (const node_id each : voters) {
        made.voters.push_back({{each, 1}, 0});
    }
    for (const node_id each : learners) {
        made.learners.push_back({{each, 1}, 0});
    }
    return made;
}

group_lab::group_lab(configuration first, const raft_options& options, std::uint64_t seed)
    : first_(std::move(first)), options_(options), seed_(seed) {
    for (const member& each : first_.all()) {
        add(each.id.node).disk.snapshot.members = first_;
    }
    for (auto& [node, each] : hosts) {
        start(each);
    }
}

lab_member& group_lab::add(node_id node) {
    lab_member& made = hosts[node];
    made.id = {node, 1};
    return made;
}

void group_lab::fail(const std::string& what) {
    if (wrong.empty()) {
        wrong = what;
    }
}

void group_lab::start(lab_member& which) {
    which.applied = which.disk.snapshot.index;
    which.state = which.saved_state_hash;
    which.commands.clear();
    which.core = std::make_unique<consensus>(which.id, which.disk, options_, ++seed_ * 1'000'003, which.now);
}

void group_lab::crash(lab_member& which, std::size_t durable) {
    which.core.reset();
    for (; durable > 0 && !which.writes.empty(); --durable) {
        complete_write(which);
    }
    which.writes.clear();
}

void group_lab::turn(lab_member& which) {
    consensus& core = *which.core;
    core.tick(which.now, out_);
    for (message& each : out_.messages) {
        network.push_back(std::move(each));
    }
    if (out_.write != 0 || !out_.messages_after.empty()) {
        pending_write write{out_.write, out_.vote, out_.unwritten.first, {}, std::move(out_.messages_after)};
        for (log_index at = out_.unwritten.first; at <= out_.unwritten.last; at = at.next()) {
            write.entries.push_back(core.log().at(at));
        }
        which.writes.push_back(std::move(write));
    }
    check_appended(which, out_.unwritten);
    apply(which, out_.applicable);
    for (const read_outcome& each : out_.reads) {
        const auto found = reads_.find(each.id);
        if (found != reads_.end() && each.index != log_index() && each.index < found->second) {
            fail("stale read: a read that began after index " + std::to_string(found->second.value) +
                 " was applied got the state at index " + std::to_string(each.index.value));
        }
        reads_.erase(each.id);
        reads.push_back(each);
    }
    std::ranges::copy(out_.refused, std::back_inserter(refused));
    std::ranges::copy(out_.unreliable, std::back_inserter(unreliable));
    for (const snapshot_task& each : out_.snapshots) {
        snapshots.push_back({which.id, each, core.log().snapshot(), which.saved_state_hash});
    }
    check_leader(which);
}

void group_lab::check_leader(const lab_member& which) {
    const consensus& core = *which.core;
    if (core.leading() == nullptr) {
        return;
    }
    const auto [found, is_new] = leaders_.emplace(core.vote().term, which.id);
    if (found->second != which.id) {
        fail("two leaders in term " + std::to_string(core.vote().term.value) + ": nodes " +
             std::to_string(found->second.node) + " and " + std::to_string(which.id.node));
    }
    if (!is_new) {
        return;
    }
    for (const auto& [index, applied] : applied_) {
        if (index > core.log().base() && core.log().term_at(index) != applied.term) {
            fail("node " + std::to_string(which.id.node) + " leads term " +
                 std::to_string(core.vote().term.value) + " without the committed entry " +
                 std::to_string(index.value));
        }
    }
}

void group_lab::check_appended(const lab_member& which, index_range range) {
    const entry_log& log = which.core->log();
    for (log_index at = range.first; at <= range.last; at = at.next()) {
        const known_entry present{*log.term_at(at.previous()), content_of(log.at(at))};
        const auto [found, is_new] = entries_.emplace(std::pair(at, log.at(at).term), present);
        if (found->second.previous != present.previous || found->second.content != present.content) {
            fail("the logs differ before an equal entry at index " + std::to_string(at.value));
        }
    }
}

void group_lab::apply(lab_member& which, index_range range) {
    for (log_index at = range.first; at <= range.last; at = at.next()) {
        const entry& next = which.core->log().at(at);
        if (at != which.applied.next()) {
            fail("node " + std::to_string(which.id.node) + " applies entry " + std::to_string(at.value) +
                 " after entry " + std::to_string(which.applied.value));
        }
        which.applied = at;
        which.state = (which.state ^ content_of(next)) * 0x100000001b3U + next.term.value;
        if (next.kind >= first_group_kind) {
            which.commands.emplace_back(text_of(next));
        }
        const auto [found, is_new] = applied_.emplace(at, applied_entry{next.term, which.state});
        if (found->second.term != next.term || found->second.state != which.state) {
            fail("node " + std::to_string(which.id.node) + " applied another entry " +
                 std::to_string(at.value));
        }
    }
}

void group_lab::complete_write(lab_member& which) {
    pending_write done = std::move(which.writes.front());
    which.writes.pop_front();
    saved_state& disk = which.disk;
    if (done.vote) {
        disk.vote = *done.vote;
    }
    if (!done.entries.empty() && done.first <= disk.snapshot.index) {
        fail("node " + std::to_string(which.id.node) + " has a snapshot of entries that are not on its disk");
        return;
    }
    if (!done.entries.empty()) {
        disk.entries.resize(done.first.value - disk.snapshot.index.value - 1);
        std::ranges::copy(done.entries, std::back_inserter(disk.entries));
    }
    if (which.core) {
        if (done.number != 0) {
            which.core->written(which.now, done.number);
        }
        std::ranges::move(done.messages_after, std::back_inserter(network));
    }
}

lab_member* group_lab::receiver(const member_id& from, const member_id& to) {
    const auto found = hosts.find(to.node);
    const bool is_running = found != hosts.end() && found->second.id == to && found->second.core;
    return is_running && !cut_links.contains({from.node, to.node}) ? &found->second : nullptr;
}

void group_lab::deliver(const message& arrived) {
    lab_member* const to = receiver(arrived.from, arrived.to);
    if (to == nullptr) {
        return;
    }
    if (on_message) {
        on_message(arrived);
    }
    try {
        to->core->step(to->now, arrived);
    } catch (const std::system_error& e) {
        fail("node " + std::to_string(to->id.node) + " refused a message: " + e.what());
    }
    if (to->core->contradicted()) {
        fail("a leader contradicts the log of node " + std::to_string(to->id.node));
    }
}

void group_lab::deliver(const pending_snapshot& arrived) {
    if (lab_member& sender = hosts.at(arrived.from.node); sender.core) {
        sender.core->snapshot_ended(arrived.task);
    }
    lab_member* const found = receiver(arrived.from, arrived.task.to);
    if (found == nullptr) {
        return;
    }
    lab_member& to = *found;
    // Like a real journal, complete all earlier writes before the snapshot becomes durable.
    while (!to.writes.empty()) {
        complete_write(to);
    }
    const log_index index = arrived.point.index;
    if (index > to.core->log().committed()) {
        saved_state& disk = to.disk;
        const std::uint64_t old = disk.snapshot.index.value;
        const bool continues = index.value <= old + disk.entries.size() &&
                               disk.entries[index.value - old - 1].term == arrived.point.term;
        disk.entries.erase(disk.entries.begin(),
                           continues ? disk.entries.begin() + static_cast<std::ptrdiff_t>(index.value - old)
                                     : disk.entries.end());
        disk.snapshot = arrived.point;
        to.saved_state_hash = to.state = arrived.state;
        to.applied = index;
    }
    to.core->installed(to.now, arrived.from, arrived.task.session, arrived.point);
}

void group_lab::take_snapshot(lab_member& which) {
    const entry_log& log = which.core->log();
    saved_state& disk = which.disk;
    if (which.applied <= disk.snapshot.index) {
        return;
    }
    snapshot_point point = log.point_at(which.applied);
    const auto gone = static_cast<std::ptrdiff_t>(which.applied.value - disk.snapshot.index.value);
    disk.entries.erase(disk.entries.begin(), disk.entries.begin() + gone);
    disk.snapshot = point;
    which.saved_state_hash = which.state;
    which.core->compact(which.now, std::move(point));
}

void group_lab::read(lab_member& which, std::uint64_t id) {
    reads_[id] = applied_.empty() ? log_index() : applied_.rbegin()->first;
    which.core->read(which.now, id);
}

void group_lab::settle(const std::function<bool()>& is_done) {
    std::uint64_t rounds = 0;
    for (bool is_busy = true; is_busy && !(is_done && is_done());) {
        is_busy = false;
        if (++rounds > 1000) {
            fail("the members never stop sending messages");
            return;
        }
        for (auto& [node, each] : hosts) {
            if (each.core) {
                turn(each);
            }
            while (!each.writes.empty()) {
                complete_write(each);
                is_busy = true;
            }
        }
        for (std::size_t left = network.size(); left > 0; --left) {
            const message next = std::move(network.front());
            network.pop_front();
            deliver(next);
            is_busy = true;
        }
        while (!snapshots.empty()) {
            const pending_snapshot next = std::move(snapshots.front());
            snapshots.pop_front();
            deliver(next);
            is_busy = true;
        }
    }
}

} // namespace phoenix::replication::raft::testing
