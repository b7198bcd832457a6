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
//
// A test that depends on one of these differences from Linux needs a real kernel:
// - Machine N has one interface, with the Nth address of 10.0.0.0/8. IPv6 exists only on ::1 and for multicast groups.
// - Loopback takes plan::loopback_latency, so a refusal or a reset does not yet fail the very next call.
// - Free ports are assigned in ascending order, and there is no TIME_WAIT.
// - Only the receiver's buffer limits the TCP data in transit. `send_buffer_bytes` and `nodelay` have no effect.
// - A UDP send never waits, and there is no MTU.
// - Lookups take no time, and know only `localhost` and the names given to name_host() and name_service().
// - There are no descriptors, so `prepare` hooks are not called. Files have no links, owners or permissions.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net::sim {

// --- Nodes.

class node;
class sim_driver;
class world;
class world_core;

/// The program of a node, like a main() that runs a loop. When the program returns, the process ends, even if other
/// tasks still run. If the process is killed, its tasks are cancelled and can no longer reach other nodes.
using program = std::function<task<>(node& self)>;

/// How a process ends.
enum class ending : std::uint8_t {
    stopped,   ///< the loop stops; tasks can still communicate while they unwind
    killed,    ///< as by SIGKILL: the kernel closes the connections, and files keep written data
    crashed,   ///< like `killed`, but caused by the process itself
    lost_power ///< the machine is off: peers are not notified, and unsynchronized data may be lost
};

/// A node of a simulated world: a machine, and the process that runs on it.
///
///   sim::node& server = all.add_node([](sim::node& self) { return serve(self); });    // returns a task<>
///   all.kill(server);              // like SIGKILL: the task is cancelled, and has no further effects
///   all.start(server);             // starts the program again
///
/// Objects in the program's coroutine are destroyed with the process, in the same order as when a loop stops.
class node {
public:
    /// Called only by world::add_node().
    node(world_core& around, node_number number, program runs, loop_options options);
    node(const node&) = delete;
    node& operator=(const node&) = delete;
    ~node();

    [[nodiscard]] node_number number() const noexcept { return number_; }

    /// True while its process runs.
    [[nodiscard]] bool is_up() const noexcept { return loop_ != nullptr; }

    /// The loop for the node's tasks. The world runs it, so do not call run(). Precondition: is_up().
    [[nodiscard]] loop& here() noexcept;

    /// The address of this node, with port 0.
    [[nodiscard]] endpoint address() const noexcept;

    /// True if tasks of the node have not ended, or its loop is about to run.
    [[nodiscard]] bool is_busy() const noexcept;

    [[nodiscard]] std::uint32_t starts() const noexcept;

    /// The message of the first exception that ended a task. Always empty if plan::restart_after is set.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    /// Simulates a computation or a blocking call of this length. Call it from code that runs on the node. The node's
    /// monotonic clock advances at once, and its next turn waits until the rest of the world has caught up.
    void block_for(nanoseconds time);

    /// Adds a note about this node to the world's journal, if there is one.
    void note(std::string_view text) const;

    /// Returns loop options that disable logging, since faults would flood the log.
    [[nodiscard]] static loop_options silent();

private:
    // The world ends a node only between events, because code that runs on the node must not destroy its own loop.
    friend class world;

    /// Starts the process, unless it is running. If the process is ending, it restarts once it has ended.
    void start();
    /// Ends the process. `by_itself` means that the program has returned. If start() was called since that return, the
    /// node restarts. Precondition: is_up().
    void end(ending kind, bool by_itself = false);
    /// Delivers a signal. Returns false if the process does not handle it. Precondition: is_up().
    [[nodiscard]] bool take_signal(int signal);
    void fail(const std::exception_ptr& error);
    /// Ends the process when `program` returns, like a main().
    [[nodiscard]] task<> run_to_end(task<> program);
    /// Ends the process after the current event, and starts it again after plan::restart_after.
    void crash();
    /// Calls `options` after the current event, unless the process has ended by then.
    void end_soon(std::function<void()> action);
    /// Calls `what` at the time `when`, between two events.
    void at(monotonic_time when, std::function<void()> what);
    /// Copies the loop's log to the world's journal.
    void journal(log_options& options);
    [[nodiscard]] loop_options adapted(loop_options options);

    world_core& around_;
    const node_number number_;
    const program program_;
    const loop_options options_;
    sim_driver* driver_ = nullptr;
    std::unique_ptr<loop> loop_;
    bool is_ending_ = false;
    /// The program has ended, and the rest of the process is about to end.
    bool is_over_ = false;
    /// start() was called while the process was ending.
    bool starts_anew_ = false;
    /// The process crashed or was ended by a random fault. The simulator will restart it, unless the test calls
    /// start(), stop(), kill() or lose_power() before that.
    bool comes_back_ = false;
    std::string failure_;
};

// --- Statistics.

/// Counters of events and faults in a simulated world.
struct statistics {
    std::uint64_t steps = 0;
    std::uint64_t messages = 0;
    std::uint64_t bytes = 0;
    std::uint64_t connections = 0;
    /// Processes that ended because of an exception. This happens only if plan::restart_after is set.
    std::uint64_t crashes = 0;

    // Faults, both random ones and those that the test injected.
    std::uint64_t cuts = 0;
    std::uint64_t clogs = 0;
    std::uint64_t resets = 0;
    std::uint64_t silences = 0;
    std::uint64_t kills = 0;
    std::uint64_t power_losses = 0;
    std::uint64_t pauses = 0;
    std::uint64_t slow_readers = 0;
    std::uint64_t clock_jumps = 0;
    std::uint64_t resolve_errors = 0;
    std::uint64_t lost_datagrams = 0;
    std::uint64_t repeated_datagrams = 0;
    std::uint64_t buggified = 0;

    [[nodiscard]] std::uint64_t faults() const noexcept {
        return cuts + clogs + resets + silences + kills + power_losses + pauses + slow_readers + clock_jumps +
               resolve_errors + lost_datagrams + repeated_datagrams;
    }
};

/// Counters of operations and faults on simulated disks.
struct disk_statistics {
    std::uint64_t reads = 0;
    std::uint64_t writes = 0;
    std::uint64_t syncs = 0;

    // Faults that affected an operation.
    std::uint64_t stalls = 0;
    std::uint64_t interruptions = 0;
    std::uint64_t read_errors = 0;
    std::uint64_t write_errors = 0;
    std::uint64_t sync_errors = 0;
    std::uint64_t name_errors = 0;
    std::uint64_t corruptions = 0;
    std::uint64_t misdirections = 0;
    /// Operations that failed because the disk was full.
    std::uint64_t full = 0;
    /// Operations that failed during a shortage.
    std::uint64_t shortages = 0;

    /// Sectors whose new data was dropped by a failed synchronization. Later synchronizations do not write this data.
    std::uint64_t dropped_sectors = 0;

    // Effects of power losses on unsynchronized data. A write is torn if only some of its sectors were kept.
    std::uint64_t kept_sectors = 0;
    std::uint64_t lost_sectors = 0;
    std::uint64_t torn_writes = 0;
    std::uint64_t lost_sizes = 0; ///< files that reverted to an earlier size
    std::uint64_t kept_names = 0;
    std::uint64_t lost_names = 0;

    disk_statistics& operator+=(const disk_statistics& other) noexcept;

    [[nodiscard]] std::uint64_t faults() const noexcept {
        return stalls + interruptions + read_errors + write_errors + sync_errors + name_errors + corruptions +
               misdirections + full + shortages;
    }

    /// Describes the faults since the snapshot `before`, as in "sync errors: 1, dropped sectors: 3"; empty if none.
    [[nodiscard]] std::string describe_faults_since(const disk_statistics& before) const;
};

inline disk_statistics& disk_statistics::operator+=(const disk_statistics& other) noexcept {
    reads += other.reads;
    writes += other.writes;
    syncs += other.syncs;
    stalls += other.stalls;
    interruptions += other.interruptions;
    read_errors += other.read_errors;
    write_errors += other.write_errors;
    sync_errors += other.sync_errors;
    name_errors += other.name_errors;
    corruptions += other.corruptions;
    misdirections += other.misdirections;
    full += other.full;
    shortages += other.shortages;
    dropped_sectors += other.dropped_sectors;
    kept_sectors += other.kept_sectors;
    lost_sectors += other.lost_sectors;
    torn_writes += other.torn_writes;
    lost_sizes += other.lost_sizes;
    kept_names += other.kept_names;
    lost_names += other.lost_names;
    return *this;
}

/// A time during which the files of a machine lack something, because other programs have used it up.
struct shortage {
    enum class kind : std::uint8_t {
        descriptors, ///< EMFILE from each call that opens a file or a directory
        space, ///< ENOSPC from each call that changes or syncs something; a failed sync drops data, as after EIO
        quota, ///< the same, with EDQUOT
    };

    kind what = kind::space;
    /// Counted from the first call that fails. If it is zero, only that call fails.
    nanoseconds time{0};
    /// The number of calls that would be affected, but still succeed before the shortage begins.
    std::uint64_t spared_calls = 0;
};

// --- Damage to files.

/// Damage to a file that was durable, as by a careless script or a faulty file system.
struct file_damage {
    enum class kind : std::uint8_t {
        deleted, ///< the name is removed, while open files stay usable; the path may also be that of a directory
        cut,     ///< the file ends at `offset`, which is 0 for an emptied file
        zeroed ///< the block of 4 KiB that contains `offset` reads as zeros
    };

    std::string path;
    kind what = kind::deleted;
    std::uint64_t offset = 0;
};

/// Returns a text such as "/data/log is cut at byte 512".
[[nodiscard]] std::string to_string(const file_damage& damage);

struct stored_file {
    std::string path;
    /// The size without the zeros at the end of the file.
    std::uint64_t used_bytes = 0;
};

// --- The world.

/// The behaviour of a machine's monotonic clock during a suspension. The wall clock always goes on.
enum class suspension : std::uint8_t {
    noticed,  ///< it counts the time, as on a Linux machine that sleeps
    unnoticed ///< it stands still, as in some virtual machines that their host pauses
};

class fault_injector;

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
    /// Suspends the node's whole machine: it is paused and isolated for this time, and counted as such.
    void suspend(const node& who, nanoseconds time, suspension kind = suspension::noticed);
    /// Suspends all machines at once, as if they shared a host.
    void suspend_all(nanoseconds time, suspension kind = suspension::noticed);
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
    /// Replaces any earlier shortage of this machine. calm() ends it.
    void cause_shortage(const node& who, const shortage& lack);

    /// Returns the files in a directory and below it, sorted by their names; none if there is no such directory.
    [[nodiscard]] std::vector<stored_file> list_files(const node& who, const std::string& directory = "/");
    /// Damages a file at once and durably, even while a process uses it. Does nothing if the file does not exist.
    void damage_file(const node& who, const file_damage& damage);
    /// Does any kind of damage to any of the files that list_files() returns. The seed determines both.
    void damage_any_file(const node& who, const std::string& directory = "/");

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
