// A simulated world: nodes on machines that exist only in memory. The seed determines all random delays and faults.
//
//   sim::world all(seed);
//   sim::node& server = all.add_node(&serve);             // task<> serve(sim::node&): listens on port 7000
//   sim::node& client = all.add_node();
//   client.here().spawn(ask(server.address().with_port(7000)));
//   all.cut(server, client);
//   all.run_for(10s);                                     // ten simulated seconds, in almost no real time
//   all.heal(server, client);
//   std::cout << all.trace_hash();                        // equal for equal seeds, on every machine
//
// Each node has its own loop, and all code above `net` runs on it unchanged. Simulated time passes only while
// nodes wait, not while they compute. A node is reachable at its address, and its own program can also use the
// loopback address. Tests inject faults through this class; the plan (plan.hpp) adds random faults. A fault
// that ends a node takes effect after the current event. A world and all of its nodes belong to one thread.
#pragma once

#include <phoenix/net/loop_options.hpp>
#include <phoenix/net/service.hpp>
#include <phoenix/net/sim/disk_statistics.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/node.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/statistics.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net::sim {

class fault_injector;
class world_core;

class world {
public:
    /// If `journal` is not empty, it is called for every event. Throws std::system_error(errc::invalid_options).
    explicit world(std::uint64_t seed, const plan& options = {}, journal_sink journal = {});
    world(const world&) = delete;
    world& operator=(const world&) = delete;
    ~world();

    /// Adds a node and starts it. The node lives as long as the world. `options.driver` is ignored.
    node& add_node(program runs = {}, const loop_options& options = node::silent());

    [[nodiscard]] const std::vector<std::unique_ptr<node>>& nodes() const noexcept { return nodes_; }

    /// Makes a name like "db.internal" resolve to this node. Replaces an earlier entry.
    void name_host(const node& who, std::string host);

    /// Makes a name resolve to these addresses, in this order. If `addresses` is empty, the name is unknown.
    void name_host(std::vector<endpoint> addresses, std::string host);

    /// Gives a name like "_db._tcp.internal" these SRV records. If `records` is empty, the name is unknown.
    void name_service(std::vector<service_record> records, std::string name);

    // --- Time.

    /// Time since the world began.
    [[nodiscard]] nanoseconds elapsed() const noexcept;

    /// Runs the world for this much simulated time, even if no event occurs.
    void run_for(nanoseconds time);

    /// Runs until done() is true; checks after each event. Returns false after `at_most`, or if no event is left.
    [[nodiscard]] bool run_until(const std::function<bool()>& done, nanoseconds at_most);

    /// Calls what() after this time.
    void after(nanoseconds time, std::function<void()> what);

    // --- Faults of links. They add up: a link that was cut twice must be healed twice.

    /// Stops all traffic on connections between the two nodes. Requests for new connections get no answer.
    void cut(const node& one, const node& other);
    void heal(const node& one, const node& other);
    void isolate(const node& who);
    void rejoin(const node& who);
    void cut_one_way(const node& from, const node& to);
    void heal_one_way(const node& from, const node& to);
    /// Delays everything sent in this direction until unclog(). Nothing is lost except connection requests.
    void clog(const node& from, const node& to);
    void unclog(const node& from, const node& to);

    /// Resets a connection between the two nodes. Returns false if there is none.
    bool reset_connection(const node& one, const node& other);
    /// Drops all further packets of a connection without telling either side. Returns false if there is none.
    bool silence_connection(const node& one, const node& other);

    // --- Faults of nodes.

    void kill(node& who);
    /// Cuts the power of the node's machine, even if no process runs on it.
    void lose_power(node& who);
    /// Stops the node's loop. This is not a fault: the node can still communicate while its tasks unwind.
    void stop(node& who);
    /// Delivers a signal, like kill(1), to the coroutines that wait in net::until_signal. If no coroutine of the
    /// process has ever waited for this signal, the process is killed, as by an unhandled SIGTERM.
    void signal(node& who, int signal);
    /// Starts the program again. Does nothing if the node is up.
    void start(node& who);
    /// Suspends the node's process. The kernel of its machine continues.
    void pause(const node& who, nanoseconds time);
    /// Makes the node's process read late, and only a few bytes at a time.
    void slow_reader(const node& who, nanoseconds time);
    /// Ends pauses and slow reading of the node's process.
    void resume(const node& who);
    void jump_clock(const node& who, nanoseconds by);

    // --- Faults of disks.

    /// Changes the speed, capacity and faults of a disk, but not its content. After calm(), faults stay disabled.
    /// Throws std::system_error(errc::invalid_options).
    void change_disk(const node& who, const disk_plan& options);
    void stall_disk(const node& who, nanoseconds time);

    /// Stops random faults: ends the active faults, restarts the nodes that faults took down, and undoes random clock
    /// jumps. Disks have no further faults and no capacity limit, but a current stall continues until its end. Other
    /// faults that the test injected remain until the test undoes them, for example with heal() or start().
    void calm();

    [[nodiscard]] bool is_calm() const noexcept { return calm_since_.has_value(); }

    /// Time since calm(); 0 before it.
    [[nodiscard]] nanoseconds calm_for() const noexcept;

    // --- Results.

    [[nodiscard]] const statistics& counted() const noexcept;

    [[nodiscard]] disk_statistics counted_on_disks() const noexcept;

    /// A hash of all events so far: equal for equal seeds and plans, with every compiler.
    [[nodiscard]] std::uint64_t trace_hash() const noexcept;

    /// True if notes are recorded. Check this before you build an expensive note.
    [[nodiscard]] bool keeps_journal() const noexcept;

    /// Adds a note to the journal. Use node::note for a note about one node.
    void note(std::string_view text);

private:
    friend class fault_injector;

    /// Ends a node. If `comes_back` is true, bring_back() restarts it, unless the test stops or kills it before that.
    void end(node& who, ending kind, bool comes_back = false);
    void bring_back(node& who);

    std::unique_ptr<world_core> core_;
    std::optional<nanoseconds> calm_since_;
    std::vector<std::unique_ptr<node>> nodes_;
    std::unique_ptr<fault_injector> faults_;
};

} // namespace phoenix::net::sim
