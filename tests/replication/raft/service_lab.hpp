// Nodes with Raft groups on simulated machines. Each group agrees on a list of texts.
//
//   service_lab here({.nodes = 3});
//   here.write(2, "tea");
//   BOOST_TEST(here.has_converged());
//   here.await(1, here.group(1).transfer(3));
#pragma once

#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include "../../support/test_cluster.hpp"
#include "frame_forger.hpp"
#include "raft/consensus/consensus.hpp"
#include "raft/kv/kv_machine.hpp"

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

using namespace std::chrono_literals;

using texts = std::vector<std::string>;

/// The content of each file on a disk, by name.
using disk_image = std::map<std::string, std::vector<std::byte>>;

[[nodiscard]] std::vector<std::byte> bytes_of(std::string_view text);

/// Appends each command to a list, and returns the new length as text. The command "lease" also acquires a five-second
/// lease on the key "lock". The command "poison" passes validate(), but makes apply() throw.
class text_list final : public state_machine {
public:
    [[nodiscard]] std::vector<std::byte> apply(const command& next) override;
    void validate(std::span<const std::byte> data) const override;

    void pass_time(std::chrono::microseconds now) override { leases.expire(now); }

    [[nodiscard]] std::optional<std::chrono::microseconds> next_deadline() const override {
        return leases.next_deadline();
    }

    void snapshot(crdt::byte_writer& out) const override { leases.snapshot(out); }

    void restore(crdt::byte_reader& in) override;

    [[nodiscard]] std::unique_ptr<snapshot_parts> stream_parts() override { return list.stream_parts(); }

    void restore_part(crdt::byte_reader& in) override;

    [[nodiscard]] texts all() const;

    snapshot_map<std::uint64_t, std::string> list;
    lease_table leases;
    /// If set, apply() calls it.
    std::function<void()> on_apply;
    /// If true, apply() throws.
    bool is_broken = false;
    /// The command that validate() refuses.
    std::string invalid = "nonsense";
    /// The size of the largest part that restore_part() has received.
    std::size_t largest_part = 0;
};

struct lab_options {
    std::uint64_t nodes = 3;
    bool has_disks = true;
    /// If true, the first group is bootstrapped on node 1, with all nodes as voters.
    bool is_bootstrapped = true;
    std::size_t groups = 1;
    /// If not 0, groups save a snapshot after this many entries, and keep only the 5 entries that precede it.
    std::uint64_t snapshot_after = 0;
    std::function<void(service_options&)> adjust = {};
    std::uint64_t seed = 1;
    /// The latency of each link; see net::sim::plan.
    net::nanoseconds latency = 100us;
    std::uint64_t bytes_per_second = 0;
    /// If true, the first group is a kv instead of a list of texts.
    bool has_kv = false;
    /// See node_options. With 0, the tests choose the members of the groups.
    std::size_t bootstrap_expect = 0;
};

/// The objects of a running process.
struct lab_process {
    lab_process(node& running, bool has_kv, std::size_t lists);

    /// Opens the next group.
    void open_group();

    node& self;
    std::vector<std::shared_ptr<text_list>> states;
    /// Its history is short.
    std::shared_ptr<kv_machine> map = std::make_shared<kv_machine>(256UL * 1024);
    std::optional<kv> map_handle;
    std::vector<raft::group> groups;
    std::shared_ptr<frame_forger> forger = std::make_shared<frame_forger>();
};

class service_lab : public replication::testing::test_cluster {
public:
    explicit service_lab(const lab_options& options = {});

    ~service_lab() { shut_down(); }

    /// Returns true if the node runs and has read its disk.
    [[nodiscard]] bool has_started(node_id id) const;

    // The next four functions require a running process on the node.

    [[nodiscard]] lab_process& process(node_id id) const { return *processes_.at(id); }

    [[nodiscard]] raft::group& group(node_id id, std::size_t which = 0) {
        return process(id).groups.at(which);
    }

    [[nodiscard]] text_list& state(node_id id, std::size_t which = 0) {
        return *process(id).states.at(which);
    }

    [[nodiscard]] group_status status(node_id id) { return group(id).status(); }

    /// Bootstraps a group on node 1, and adds all other nodes.
    void bootstrap(std::size_t which = 0);

    void kill(node_id id) { world.kill(machine(id)); }

    /// Kills the process of a node, if any, starts a new one, and waits until the new process has read its disk.
    void restart(node_id id, std::optional<disk_image> with = {});

    /// Returns the content of a node's disk. The node must have a process.
    [[nodiscard]] disk_image copy_disk(node_id id);

    /// Runs a task that must fail, and returns its error.
    [[nodiscard]] std::system_error failure_of(std::uint64_t on, net::task<> work);

    result<receipt> propose(node_id on, std::string_view text) {
        return await(on, group(on).propose(bytes_of(text)));
    }

    /// Proposes a text, and does not wait. The result is set when the proposal ends.
    std::optional<result<receipt>>& offer(node_id on, std::string_view text);

    /// Proposes `text` `count` times, and adds each copy to `written`. Throws if a proposal is not committed.
    void write(std::uint64_t on, const std::string& text, int count = 1);

    /// Collects the commands that a watch on this node returns. If the watch fails, its error message is appended.
    [[nodiscard]] const texts& watch(node_id on, log_index from = log_index(1));

    /// Returns the node that leads the first group; 0 if there is none within a few seconds.
    node_id leader();

    /// Returns true if, after a bounded wait, every node is a voter and holds exactly the texts in `written`.
    [[nodiscard]] bool has_converged();

    /// Returns the simulated time that a function takes.
    [[nodiscard]] net::nanoseconds time_of(const std::function<void()>& work);

    texts written;
    /// The number of lists that the next process of each node opens before it runs.
    std::map<node_id, std::size_t> groups_at_start;
    /// If set, it replaces the content of a node's disk at the next start.
    std::map<node_id, std::optional<disk_image>> next_disk;

private:
    std::map<node_id, lab_process*> processes_;
    std::deque<std::optional<result<receipt>>> offers_;
    std::deque<texts> watches_;
};

/// Returns true if `text` contains `part`.
[[nodiscard]] inline bool mentions(std::string_view text, std::string_view part) noexcept {
    return text.contains(part);
}

} // namespace phoenix::replication::raft::testing
