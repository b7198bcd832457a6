// An HTML page that draws the events of a simulated world. Each node has a lane, and time runs from left to right.
// Messages are arrows, and faults are marks.
//
//   std::ofstream file("seed-7.html");
//   sim::diagram page(file, {.title = "my service, seed 7", .verdict = "node 2 lacks key 3"});
//   sim::world all(7, plan, [&page](const sim::journal_entry& told) { page.add(told); });
//
// The page is one self-contained file, and stays readable even if a crash truncates it. If a run is long, you may omit
// entries, but a message without an entry for its arrival is drawn as lost. The sources of the page are in page/.
#pragma once

#include <phoenix/net/sim/journal.hpp>

#include <iosfwd>
#include <string>

namespace phoenix::net::sim {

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

class diagram {
public:
    /// `out` must outlive the diagram.
    diagram(std::ostream& out, const diagram_heading& heading);

    void add(const journal_entry& entry);

private:
    std::ostream& out_;
};

} // namespace phoenix::net::sim
