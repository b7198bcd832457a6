// The cluster of the tests: nodes on simulated machines.
//
//   test_cluster cluster;
//   test_node& one = cluster.add();
//   test_node& two = cluster.add();
//   cluster.settle();
//   cluster.partition({1});
//   two->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
//   BOOST_TEST(!cluster.await(two, two->write_barrier(call_options(consistency_level::all, 1s))).is_ok());
//   cluster.heal();
//   cluster.restart(one);
//
// Time passes only in the functions that wait or restart, and in those of `world`, which has the other faults.
// A wait that takes too long throws std::runtime_error.
#pragma once

#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/protocol.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <source_location>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

/// Creates a directory at the root of a simulated disk, unless it exists, and syncs its name.
[[nodiscard]] net::task<> ensure_directory(std::string path);

/// The result of a task; empty until the task has returned.
template <class T>
using pending = std::shared_ptr<std::optional<T>>;

/// Runs a task, and stores its result in the std::optional to which `into` points.
template <class T, class Pointer>
[[nodiscard]] net::task<> keep_result(net::task<T> work, Pointer into) {
    T value = co_await std::move(work);
    into->emplace(std::move(value));
}

/// Throws the std::runtime_error of a wait that has taken too long.
[[noreturn]] void fail_wait(net::nanoseconds at_most, std::source_location caller);

/// A machine, and the node of its present process. A test that has state for each machine derives from it.
class test_node {
public:
    virtual ~test_node() = default;

    // --- The next process. The functions are optional, and are called in this order.

    node_options options;
    /// In a test_cluster, at first grow_counter as "counter", or_set<std::string> as "set", and pn_counter as "note",
    /// which is not saved.
    type_registry types;
    /// Prepares the disk. By default, the directories that `options` names are created.
    std::function<net::task<>()> prepare = {};
    /// Declares the kinds of agents. The node then ignores `types`.
    std::function<void(agents::schema&)> declare = {};
    /// Opens groups and keyspaces, and adds services.
    std::function<void(node&)> on_start = {};
    /// Runs in place of node::run(), and must call that.
    std::function<net::task<>(node&)> serve = {};
    /// Called before the node is destroyed.
    std::function<void()> on_end = {};
    /// Gets the exception that ends a process, including its cancellation.
    std::function<void(const std::exception&)> on_failure = {};

    /// Sets `on_start`, so that it adds a service. The service must outlive the node.
    void start_with(service& added);

    // --- The log of all processes, from the level `info` on.

    std::vector<std::string> said = {};
    /// The same records as JSON.
    std::vector<std::string> events = {};
    /// The number of warnings and errors.
    std::size_t warnings = 0;

    [[nodiscard]] bool has_said(std::string_view text) const;
    [[nodiscard]] bool has_event(std::string_view json) const;

    // --- The present process.

    /// Null unless a process runs.
    [[nodiscard]] node* get() const noexcept { return running_; }

    [[nodiscard]] node& operator*() const noexcept { return *running_; }

    [[nodiscard]] node* operator->() const noexcept { return running_; }

    [[nodiscard]] bool is_running() const noexcept { return running_ != nullptr; }

    /// True if a process runs whose objects can be used: it has read its directory, or has none.
    [[nodiscard]] bool has_objects() const noexcept {
        return is_running() && !detail::node_access::objects(*running_).is_unread();
    }

    [[nodiscard]] net::sim::node& machine() const noexcept { return *machine_; }

    /// Adds a note about the machine to the world's journal.
    void note(std::string_view text) const { machine_->note(text); }

    /// The address that other nodes dial, such as "10.0.0.2:7000".
    [[nodiscard]] std::string address() const;

    [[nodiscard]] std::size_t links() const;
    [[nodiscard]] bool is_linked(node_id peer) const;

    /// True if the machine is down, or if its node has loaded, has the changes of all members that it can reach, and
    /// holds exactly its shards.
    [[nodiscard]] bool has_settled() const;

    /// Calls `action` in the loop of the process. Does nothing unless the node runs, both now and then.
    void post(std::function<void()> action) const;

    /// Constructs an object that is destroyed just before the node, such as a handle or a subscription.
    template <class T, class... Arguments>
    T& keep(Arguments&&... arguments) {
        const auto made = std::make_shared<T>(std::forward<Arguments>(arguments)...);
        kept_.push_back(made);
        return *made;
    }

protected:
    /// Returns the task of a process. Called when the machine starts, which is first within cluster_of::add_machine().
    [[nodiscard]] virtual net::task<> run(net::sim::node& machine);

private:
    template <class Node>
    friend class cluster_of;

    /// Returns the program of a machine that runs this node. The node must outlive the world.
    [[nodiscard]] net::sim::program program();
    [[nodiscard]] net::task<> run_node(net::loop& here);

    net::sim::node* machine_ = nullptr;
    node* running_ = nullptr;
    std::vector<std::shared_ptr<void>> kept_;
};

/// A simulated world, and its nodes of the class `Node`, which is test_node or derives from it.
template <class Node>
class cluster_of {
    // Declared before `world`, whose processes use their nodes until they have ended.
    std::deque<Node> nodes_;

public:
    static constexpr net::nanoseconds patience = std::chrono::minutes(1);

    explicit cluster_of(std::uint64_t seed = 1, const net::sim::plan& plan = {},
                        net::sim::journal_sink journal = {})
        : world(seed, plan, std::move(journal)) {}

    /// Adds a machine, and constructs its Node from `arguments`. Its process starts when time passes, so its settings
    /// can still be changed.
    template <class... Arguments>
    Node& add_machine(const net::loop_options& loop, Arguments&&... arguments) {
        Node& added = nodes_.emplace_back(std::forward<Arguments>(arguments)...);
        world.add_node(added.program(), loop);
        return added;
    }

    /// Returns the machine with this number, which counts from 1.
    [[nodiscard]] Node& operator[](std::size_t number) { return nodes_.at(number - 1); }

    [[nodiscard]] const Node& operator[](std::size_t number) const { return nodes_.at(number - 1); }

    /// Like operator[], for use in fixtures.
    [[nodiscard]] Node& at(std::size_t number) { return (*this)[number]; }

    [[nodiscard]] const Node& at(std::size_t number) const { return (*this)[number]; }

    [[nodiscard]] net::sim::node& machine(std::size_t number) const { return at(number).machine(); }

    [[nodiscard]] std::deque<Node>& nodes() noexcept { return nodes_; }

    [[nodiscard]] const std::deque<Node>& nodes() const noexcept { return nodes_; }

    /// Ends a process, and starts the next one after `pause`. That one runs when further time passes.
    void restart(const test_node& which, net::sim::ending ending = net::sim::ending::killed,
                 net::nanoseconds pause = std::chrono::milliseconds(10)) {
        end_process(which.machine(), ending);
        world.run_for(pause);
        world.start(which.machine());
    }

    /// Like restart(), without a pause. No time passes, unless the process needs it to stop.
    void restart_at_once(const test_node& which, net::sim::ending ending = net::sim::ending::killed) {
        end_process(which.machine(), ending);
        world.start(which.machine());
    }

    /// Cuts the power of all machines. No time passes.
    void black_out() {
        for (const test_node& each : nodes_) {
            world.lose_power(each.machine());
        }
    }

    /// Starts all machines that are down.
    void start_machines() {
        for (const test_node& each : nodes_) {
            world.start(each.machine());
        }
    }

    /// Cuts the link between the machines with these numbers, until heal().
    void cut_link(std::size_t one, std::size_t other) {
        cuts_.emplace_back(&machine(one), &machine(other));
        world.cut(machine(one), machine(other));
    }

    /// Cuts the machines with these numbers off from all others, until heal().
    void partition(const std::vector<std::size_t>& side) {
        for (const std::size_t inside : side) {
            for (std::size_t outside = 1; outside <= nodes_.size(); ++outside) {
                if (!std::ranges::contains(side, outside)) {
                    cut_link(inside, outside);
                }
            }
        }
    }

    void heal() {
        for (const auto& [one, other] : std::exchange(cuts_, {})) {
            world.heal(*one, *other);
        }
    }

    /// Lets time pass until `is_done` returns true.
    void await(const std::function<bool()>& is_done, net::nanoseconds at_most = patience,
               std::source_location caller = std::source_location::current()) {
        if (!world.run_until(is_done, at_most)) {
            fail_wait(at_most, caller);
        }
    }

    /// Like await(), but asks only after each `step`: for conditions that are too expensive to check after each event.
    void await_in_steps(net::nanoseconds step, const std::function<bool()>& is_done,
                        net::nanoseconds at_most = patience,
                        std::source_location caller = std::source_location::current()) {
        for (const net::nanoseconds deadline = world.elapsed() + at_most; world.elapsed() < deadline;) {
            world.run_for(step);
            if (is_done()) {
                return;
            }
        }
        fail_wait(at_most, caller);
    }

    /// Runs a task on a machine, and returns its result or throws its exception.
    template <class T>
    T await(const test_node& on, net::task<T> work, net::nanoseconds at_most = patience,
            std::source_location caller = std::source_location::current()) {
        // The task outlives this call if it takes too long.
        const auto end = std::make_shared<task_end<T>>();
        on.machine().here().spawn(record_end(std::move(work), end));
        await([&end] { return end->has_ended; }, at_most, caller);
        if (end->failure) {
            std::rethrow_exception(end->failure);
        }
        if constexpr (!std::is_void_v<T>) {
            return std::move(end->value).value();
        }
    }

    /// Like the function above, for the machine with this number. Waits for at most `task_patience`.
    template <class T>
    T await(std::size_t number, net::task<T> work,
            std::source_location caller = std::source_location::current()) {
        return await(at(number), std::move(work), task_patience, caller);
    }

    /// Returns the result of a task from spawn(). Waits for at most `task_patience`.
    template <class T>
    T await(const pending<T>& started, std::source_location caller = std::source_location::current()) {
        await([&started] { return started->has_value(); }, task_patience, caller);
        return started->value();
    }

    /// Starts a task on a machine, and does not wait. An exception counts as a failure of the machine.
    template <class T>
    pending<T> spawn(const test_node& on, net::task<T> work) {
        auto started = std::make_shared<std::optional<T>>();
        on.machine().here().spawn(keep_result(std::move(work), started));
        return started;
    }

    /// Like the function above, but stores the result in `*into`.
    template <class T>
    void spawn(const test_node& on, net::task<T> work, std::optional<T>* into) {
        on.machine().here().spawn(keep_result(std::move(work), into));
    }

    /// Lets time pass until test_node::has_settled() is true for all nodes.
    void settle(std::source_location caller = std::source_location::current()) {
        await_in_steps(
            std::chrono::milliseconds(100),
            [this] { return std::ranges::all_of(nodes_, &Node::has_settled); }, patience, caller);
    }

    /// Kills all processes.
    void shut_down() {
        for (const test_node& each : nodes_) {
            world.kill(each.machine());
        }
        await([this] { return std::ranges::none_of(nodes_, &Node::is_running); });
    }

    net::sim::world world;
    net::nanoseconds task_patience = patience;

private:
    template <class T>
    struct task_end {
        std::optional<std::conditional_t<std::is_void_v<T>, bool, T>> value;
        std::exception_ptr failure;
        bool has_ended = false;
    };

    template <class T>
    [[nodiscard]] static net::task<> record_end(net::task<T> work, std::shared_ptr<task_end<T>> end) {
        try {
            if constexpr (std::is_void_v<T>) {
                co_await std::move(work);
            } else {
                T value = co_await std::move(work);
                end->value.emplace(std::move(value));
            }
        } catch (...) {
            end->failure = std::current_exception();
        }
        end->has_ended = true;
    }

    void end_process(net::sim::node& on, net::sim::ending ending) {
        if (ending == net::sim::ending::stopped) {
            world.stop(on);
            await([&on] { return !on.is_up(); });
        } else if (ending == net::sim::ending::lost_power) {
            world.lose_power(on);
        } else {
            world.kill(on);
        }
    }

    std::vector<std::pair<const net::sim::node*, const net::sim::node*>> cuts_;
};

/// A cluster whose nodes have common options and types, and keep their logs.
///
/// A fixture may derive from this class. If the functions of its nodes use its own members, its destructor must call
/// shut_down(). Otherwise, make the cluster the last member.
class test_cluster : public cluster_of<test_node> {
public:
    using cluster_of::cluster_of;

    /// Returns the options of a node that listens on port 7000, and keeps its data in memory.
    [[nodiscard]] static node_options options(node_id id, std::vector<std::string> peers = {});

    /// Returns the address of the machine with this number: 10.0.0.2:7000 for 2.
    [[nodiscard]] static std::string address_of(std::size_t number);

    /// Returns the addresses of the first `count` machines: 10.0.0.1:7000, 10.0.0.2:7000 and so on.
    [[nodiscard]] static std::vector<std::string> addresses(std::size_t count);

    /// Like add_machine(). With `loop`, the machine logs as that says, and not to test_node::said.
    test_node& add(node_options options, const std::optional<net::loop_options>& loop = {});

    /// Adds a node with the next id, which dials all earlier ones.
    test_node& add();

    /// Adds a node with the next id, which dials the machines with these numbers.
    test_node& add_dialling(const std::vector<std::size_t>& numbers);

    /// Adds a guest that names only the first machine.
    test_node& add_guest();

    /// Adds nodes with the ids 1 to `count`, which all dial each other, to an empty cluster. Returns nodes().
    std::deque<test_node>& add_mesh(std::size_t count);

    /// Waits until all nodes are members. Then cuts all links for good whose ends do not name each other in `peers`.
    void cut_unnamed_links();

    /// Runs node_admin::remove_member() on a node, and returns its result. The other node is then banned.
    result<> forget(const test_node& on, node_id gone, departure kind = departure::with_loss,
                    removal_mode mode = removal_mode::checked);
};

} // namespace phoenix::replication::testing
