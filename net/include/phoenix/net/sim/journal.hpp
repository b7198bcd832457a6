// A record of all events in a simulated world, as text or as a diagram, for people who investigate a failed run.
//
//   sim::world all(seed, plan, [](const sim::journal_entry& entry) { std::cout << sim::to_line(entry); });
//   sim::node& server = all.add_node(&serve);     // its log becomes part of the journal
//   server.note("opens");                       // adds a note
//
// A line holds the seconds since the world began, the nodes, the event, and its details:
//
//       0.001204  2 > 1   sent          message 7, 120 bytes, connection 1
//       0.002871  2 > 1   arrived       message 7, 120 bytes, connection 1, after 1.667 ms
//       1.500000  1 > 3   cut
//
// A seed gives the same run with and without a journal.
#pragma once

#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <string>
#include <string_view>

namespace phoenix::net::sim {

// --- Events.

enum class happening : std::uint8_t {
    // Events of a node.
    started, ///< `number` counts the processes of this node
    stopped,
    killed,
    lost_power,
    failed, ///< one of the node's tasks threw; `text` is the error
    paused, ///< for `duration`
    resumed,
    slow_reader,  ///< the node reads slowly for `duration`; a `duration` of 0 marks the end of the fault
    clock_jumped, ///< by `duration`
    disk, ///< described by `text`. `number` counts the faults (0 for a power loss); `duration` is that of a stall
    file, ///< an operation on files, described by `text`, ended after `duration`; `number` is its errno or 0
    unresolved, ///< an injected fault: the lookup of the host name `text` failed
    buggified,  ///< loop::buggify() returned true at the site `text`
    logged,     ///< `text` is the message

    // Events of the link from `node` to `peer`. After the event, `number` faults of this kind are active.
    cut,
    healed,
    clogged,
    unclogged,

    // Events of connection `number` between `node` and `peer`.
    connected, ///< `node` requested the connection
    closed,    ///< by `node`
    broken,    ///< `node` learns that the connection has failed; `text` is the reason
    reset,     ///< an injected fault that both sides notice
    silenced,  ///< an injected fault; neither side is notified

    // Events of message `number` from `node` to `peer`. A message is the data that one send call transferred.
    sent,
    arrived, ///< `duration` after it was sent
    lost,    ///< `duration` after it was sent; the message was dropped, or its receiver no longer exists

    // Events of the world.
    calm, ///< random faults have ended
    note  ///< `text` is a note about `node`, or about the world if `node` is 0
};

/// Returns the name of the event, such as "lost power".
[[nodiscard]] std::string_view to_string(happening what) noexcept;

struct journal_entry {
    happening what = happening::note;
    /// 0 if there is none.
    node_number node = 0;
    node_number peer = 0;
    std::uint64_t number = 0;
    std::uint64_t bytes = 0;
    /// The connection of a message; 0 for a datagram.
    std::uint64_t connection = 0;
    nanoseconds duration{0};
    /// Valid only during the call of the journal_sink. May contain any bytes, line breaks included.
    std::string_view text{};
    /// Time since the world began.
    nanoseconds at{0};

    [[nodiscard]] bool is_message() const noexcept {
        return what == happening::sent || what == happening::arrived || what == happening::lost;
    }
};

/// Called during each event. The function must not use the world. If it throws, the program terminates.
using journal_sink = std::function<void(const journal_entry&)>;

/// Returns the details of the event, such as "message 7, 120 bytes, connection 1".
[[nodiscard]] std::string details_of(const journal_entry& entry);

/// Returns the entry as text, with a final line break. Control characters other than line breaks become '?'.
[[nodiscard]] std::string to_line(const journal_entry& entry);

// --- The diagram.

/// Text above the drawing. Each field may be empty, and may contain any characters.
struct diagram_heading {
    std::string title{};
    /// The failure. If this text names a node, as in "node 2", that node is highlighted.
    std::string verdict{};
    /// A description of the world.
    std::string about{};
    /// The command that repeats the run.
    std::string replay{};
};

/// An HTML page that draws the events of a simulated world. Each node has a lane, and time runs from left to right.
/// Messages are arrows, and faults are marks.
///
///   std::ofstream file("seed-7.html");
///   sim::diagram page(file, {.title = "my service, seed 7", .verdict = "node 2 lacks key 3"});
///   sim::world all(7, plan, [&page](const sim::journal_entry& entry) { page.add(entry); });
///
/// The page is one self-contained file, and stays readable even if a crash truncates it. If a run is long, you may omit
/// entries, but a message without an entry for its arrival is drawn as lost. The sources of the page are in
/// net/src/sim/page/.
class diagram {
public:
    /// `out` must outlive the diagram.
    diagram(std::ostream& out, const diagram_heading& heading);

    void add(const journal_entry& entry);

private:
    std::ostream& out_;
};

} // namespace phoenix::net::sim
