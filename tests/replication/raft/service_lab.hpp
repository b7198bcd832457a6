// Nodes with Raft groups on simulated machines. Each group agrees on a list of texts.
//
//   service_lab here({.nodes = 3});
//   here.write(2, "tea");
//   BOOST_TEST(here.has_converged());
//   here.await(1, here.group(1).transfer(3));
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include "frame_forger.hpp"
#include "raft/consensus/consensus.hpp"

#include <chrono>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

using namespace std::chrono_literals;

using texts = std::vector<std::string>;

/// The content of each file on a disk, by name.
using disk_image = std::map<std::string, std::vector<std::byte>>;

[[nodiscard]] std::vector<std::byte> bytes_of(std::string_view text);

/// Appends each command to a list, and returns the new length as text. The command "lease" also acquires a five-second
/// lease on the key "lock". The command "poison" passes validate(), but makes apply() throw. If a command ends
/// with "@", the leader appends its position in the list; with "@@", it also adds the command "preamble".
class text_list final : public state_machine {
public:
    [[nodiscard]] std::vector<std::byte> apply(const command& next) override;
    void validate(std::span<const std::byte> data) const override;

    [[nodiscard]] bool needs_draft(std::span<const std::byte> data) const noexcept override {
        return !data.empty() && data.back() == std::byte{'@'};
    }

    [[nodiscard]] std::unique_ptr<draft> begin_draft() const override;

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

struct lab_node {
    /// The objects of a running process.
    struct process {
        process(net::loop& here, const lab_node& of);

        /// Opens the next group.
        void open_group();

        std::vector<std::shared_ptr<text_list>> states;
        std::shared_ptr<kv_machine> map = std::make_shared<kv_machine>();
        std::vector<raft::group> groups;
        frame_forger forger;
        node self;
    };

    [[nodiscard]] bool is_running() const noexcept {
        return running != nullptr && (running->groups.empty() || running->groups.front().core() != nullptr);
    }

    [[nodiscard]] bool has_said(std::string_view text) const;

    net::sim::node* machine = nullptr;
    process* running = nullptr;
    node_options node_settings;
    /// The number of groups that the next process opens before it runs.
    std::size_t groups = 1;
    bool has_kv = false;
    /// If set, it replaces the content of the disk at the next start.
    std::optional<disk_image> next_disk;
    /// The texts of all log records at level info or above.
    texts said;
};

class service_lab {
public:
    explicit service_lab(const lab_options& options = {});

    [[nodiscard]] lab_node& at(node_id id) { return nodes_.at(id - 1); }

    [[nodiscard]] net::sim::node& machine(node_id id) { return *at(id).machine; }

    // The next three functions require a running process on the node.

    [[nodiscard]] raft::group& group(node_id id, std::size_t which = 0) {
        return at(id).running->groups.at(which);
    }

    [[nodiscard]] text_list& state(node_id id, std::size_t which = 0) {
        return *at(id).running->states.at(which);
    }

    [[nodiscard]] group_status status(node_id id) { return group(id).status(); }

    /// Bootstraps a group on node 1, and adds all other nodes.
    void bootstrap(std::size_t which = 0);

    void kill(node_id id) { all.kill(machine(id)); }

    /// Kills the process of a node, if any, starts a new one, and waits until the new process has read its disk.
    void restart(node_id id, std::optional<disk_image> with = {});

    /// Returns the content of a node's disk. The node must have a process.
    [[nodiscard]] disk_image copy_disk(node_id id);

    /// Starts a task on a node. Its result is stored in `*result`; a failure is ignored.
    template <class Result>
    void begin(node_id on, net::task<Result> work, std::optional<Result>* result) {
        machine(on).here().spawn(store(std::move(work), result));
    }

    /// Runs a task on a node, and returns its result or throws its exception.
    template <class Result>
    Result await(std::uint64_t on, net::task<Result> work) {
        if constexpr (std::is_void_v<Result>) {
            run_to_end(node_id(on), std::move(work));
        } else {
            std::optional<Result> result;
            run_to_end(node_id(on), store(std::move(work), &result));
            return std::move(*result);
        }
    }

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

private:
    template <class Result>
    static net::task<> store(net::task<Result> work, std::optional<Result>* result) {
        *result = co_await std::move(work);
    }

    void run_to_end(node_id on, net::task<> work);

    // Declared before `all`, because the simulated nodes use these members until `all` is destroyed.
    std::deque<lab_node> nodes_;
    std::deque<std::optional<result<receipt>>> offers_;
    std::deque<texts> watches_;

public:
    net::sim::world all;
};

/// Returns true if `text` contains `part`.
[[nodiscard]] inline bool mentions(std::string_view text, std::string_view part) noexcept {
    return text.find(part) != std::string_view::npos;
}

} // namespace phoenix::replication::raft::testing
