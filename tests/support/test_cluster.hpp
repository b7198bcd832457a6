// The cluster of the tests: nodes on simulated machines.
//
//   test_cluster cluster;
//   test_node& one = cluster.add();
//   test_node& two = cluster.add();
//   cluster.settle();
//   cluster.partition({1});
//   two->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
//   BOOST_TEST(!cluster.await(two, two->write_barrier(consistency_level::all, 1s)).is_ok());
//   cluster.heal();
//   cluster.restart(one);
//
// Time passes only in await(), settle() and restart(), and in the functions of `world`, which has the other faults.
// A wait that takes too long throws std::runtime_error.
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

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

class test_cluster;

/// Creates a directory at the root of a simulated disk, unless it exists, and syncs its name.
[[nodiscard]] net::task<> ensure_directory(std::string path);

/// A machine, and the node of its present process.
class test_node {
public:
    // --- The next process. The functions are optional, and are called in this order.

    node_options options;
    /// At first, grow_counter as "counter", or_set<std::string> as "set", and pn_counter as "note", which is not saved.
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

    /// Returns the program of a machine that runs this node, for world::add_node(). A test can so keep nodes of a
    /// derived class, without a test_cluster. Such a node starts without types, and must outlive the world.
    [[nodiscard]] net::sim::program program();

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

    [[nodiscard]] net::sim::node& machine() const noexcept { return *machine_; }

    /// Adds a note about the machine to the world's journal.
    void note(std::string_view text) const { machine_->note(text); }

    /// The address that other nodes dial, such as "10.0.0.2:7000".
    [[nodiscard]] std::string address() const;

    [[nodiscard]] std::size_t links() const;
    [[nodiscard]] bool is_linked(node_id peer) const;

    /// Calls `action` in the loop of the process. Does nothing unless the node runs, both now and then.
    void post(std::function<void()> action) const;

    /// Constructs an object that is destroyed just before the node, such as a handle or a subscription.
    template <class T, class... Arguments>
    T& keep(Arguments&&... arguments) {
        const auto made = std::make_shared<T>(std::forward<Arguments>(arguments)...);
        kept_.push_back(made);
        return *made;
    }

private:
    friend class test_cluster;

    [[nodiscard]] net::task<> run(net::sim::node& machine);
    [[nodiscard]] net::task<> run_node(net::loop& here);

    net::sim::node* machine_ = nullptr;
    node* running_ = nullptr;
    std::vector<std::shared_ptr<void>> kept_;
};

/// A fixture may derive from this class. If the functions of its nodes use its own members, its destructor must call
/// shut_down(). Otherwise, make the cluster the last member.
class test_cluster {
    // Declared before `world`, whose processes use their nodes until they have ended.
    std::deque<test_node> nodes_;

public:
    static constexpr net::nanoseconds patience = std::chrono::minutes(1);

    explicit test_cluster(std::uint64_t seed = 1, const net::sim::plan& plan = {},
                          net::sim::journal_sink journal = {});

    /// Returns the options of a node that listens on port 7000, and keeps its data in memory.
    [[nodiscard]] static node_options options(node_id id, std::vector<std::string> peers = {});

    /// Returns the address of the machine with this number: 10.0.0.2:7000 for 2.
    [[nodiscard]] static std::string address_of(std::size_t number);

    /// Returns the addresses of the first `count` machines: 10.0.0.1:7000, 10.0.0.2:7000 and so on.
    [[nodiscard]] static std::vector<std::string> addresses(std::size_t count);

    /// Adds a machine. Its process starts when time passes, so its settings can still be changed. With `loop`, the
    /// machine logs as that says, and not to test_node::said.
    test_node& add(node_options options, const std::optional<net::loop_options>& loop = {});

    /// Adds a node with the next id, which dials all earlier ones.
    test_node& add();

    /// Returns the machine with this number, which counts from 1.
    [[nodiscard]] test_node& operator[](std::size_t number) { return nodes_.at(number - 1); }

    [[nodiscard]] const test_node& operator[](std::size_t number) const { return nodes_.at(number - 1); }

    [[nodiscard]] std::deque<test_node>& nodes() noexcept { return nodes_; }

    [[nodiscard]] const std::deque<test_node>& nodes() const noexcept { return nodes_; }

    /// Ends a process, and starts the next one after `pause`. That one runs when further time passes.
    void restart(const test_node& which, net::sim::ending ending = net::sim::ending::killed,
                 net::nanoseconds pause = std::chrono::milliseconds(10));

    /// Cuts the machines with these numbers off from all others, until heal().
    void partition(const std::vector<std::size_t>& side);

    /// Ends all partitions.
    void heal();

    /// Lets time pass until `is_done` returns true.
    void await(const std::function<bool()>& is_done, net::nanoseconds at_most = patience,
               std::source_location caller = std::source_location::current());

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

    /// Lets time pass until each process has loaded, has the changes of all members that it can reach, and holds
    /// exactly its shards.
    void settle(std::source_location caller = std::source_location::current());

    /// Kills all processes.
    void shut_down();

    net::sim::world world;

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

    std::vector<std::pair<const net::sim::node*, const net::sim::node*>> cuts_;
};

} // namespace phoenix::replication::testing
