// The members of a Raft group without a real network or disks. A test decides when messages arrive, when writes become
// durable, and when processes end. After each step, the lab checks the safety properties of Raft.
//
//   group_lab lab(members({1, 2, 3}), {});
//   lab.at(1).core->campaign(lab.at(1).now);
//   lab.settle();
//   BOOST_TEST(lab.wrong == "");
#pragma once

#include "raft/consensus/consensus.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

/// Returns a configuration whose members have the disk id 1.
[[nodiscard]] configuration members(const std::vector<node_id>& voters,
                                    const std::vector<node_id>& learners = {});

struct pending_write {
    std::uint64_t number;
    std::optional<vote_record> vote;
    log_index first;
    std::vector<entry> entries;
    std::vector<message> messages_after;
};

struct pending_snapshot {
    member_id from;
    snapshot_task task;
    snapshot_point point;
    std::uint64_t state;
};

/// One process with its disk. The state of its state machine is just a hash of all applied entries.
struct lab_member {
    member_id id;
    /// The durable data.
    saved_state disk;
    std::uint64_t saved_state_hash = 0;
    std::deque<pending_write> writes;
    /// Null while the process is down.
    std::unique_ptr<consensus> core;
    net::monotonic_time now;
    log_index applied;
    std::uint64_t state = 0;
    /// The texts of the commands that this process has applied since it started.
    std::vector<std::string> commands;
};

class group_lab {
public:
    group_lab(configuration first, const raft_options& options, std::uint64_t seed = 1);

    /// Adds a process that has no data yet. Call start() to run it.
    lab_member& add(node_id node);

    [[nodiscard]] lab_member& at(node_id node) { return hosts.at(node); }

    void start(lab_member& which);
    /// Ends a process. The first `durable` of its pending writes still reach the disk.
    void crash(lab_member& which, std::size_t durable);

    /// Calls tick(), and puts messages and writes into the queues.
    void turn(lab_member& which);
    void complete_write(lab_member& which);
    void deliver(const message& arrived);
    void deliver(const pending_snapshot& arrived);
    /// Saves a snapshot of the state, and compacts the log.
    void take_snapshot(lab_member& which);
    void read(lab_member& which, std::uint64_t id);

    /// Delivers messages and completes writes until none are left. Stops early if `is_done` returns true after a round.
    void settle(const std::function<bool()>& is_done = {});

    void fail(const std::string& what);

    std::map<std::uint64_t, lab_member> hosts;
    std::deque<message> network;
    std::deque<pending_snapshot> snapshots;
    /// The cut links, as pairs of sender and receiver. deliver() drops the messages and snapshots on these links.
    std::set<std::pair<std::uint64_t, std::uint64_t>> cut_links;
    std::vector<read_outcome> reads;
    std::vector<proposal_refused> refused;
    std::vector<member_id> unreliable;
    /// The first violation of a safety property, or an empty text.
    std::string wrong;
    /// Called with each message that arrives, before its receiver handles it.
    std::function<void(const message&)> on_message;

private:
    struct known_entry {
        term previous;
        std::uint64_t content;
    };

    struct applied_entry {
        raft::term term;
        std::uint64_t state;
    };

    /// Returns the running process that a message reaches; null if the message is lost.
    [[nodiscard]] lab_member* receiver(const member_id& from, const member_id& to);
    void apply(lab_member& which, index_range range);
    void check_leader(const lab_member& which);
    void check_appended(const lab_member& which, index_range range);

    configuration first_;
    raft_options options_;
    std::uint64_t seed_;
    output out_;
    std::map<term, member_id> leaders_;
    std::map<std::pair<log_index, term>, known_entry> entries_;
    std::map<log_index, applied_entry> applied_;
    /// For each pending read, the last index that any member had applied when the read began.
    std::map<std::uint64_t, log_index> reads_;
};

} // namespace phoenix::replication::raft::testing
