// phoenix-journal: prints and checks the data that a node keeps on disk, and repairs it if asked to.
#include <phoenix/config.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/shard/persistence/inspection.hpp>

#include <peer/config/command_line.hpp>

#include <cstdint>
#include <exception>
#include <iostream>
#include <string>

#include <CLI/CLI.hpp>

namespace {

using namespace phoenix;

enum exit_code : int { intact = 0, damaged = 1, failed = 2 };

void print(const replication::directory_report& found, std::uint64_t records) {
    if (found.snapshot) {
        std::cout << "snapshot " << found.snapshot->id << ": " << found.objects << " objects, "
                  << found.snapshot->bytes << " bytes (" << found.snapshot->raw_bytes
                  << " without compression)"
                  << (found.is_snapshot_intact ? "" : ", DAMAGED: a part cannot be read") << '\n';
    } else {
        std::cout << "no snapshot\n";
    }
    std::cout << "journal: " << records
              << (found.snapshot ? " records after the snapshot, in " : " records, in ")
              << found.journal.used.size() << " segments; last written by node " << found.journal.owner.node
              << ", incarnation " << found.journal.owner.incarnation << '\n';
    if (found.is_marked) {
        std::cout
            << "DAMAGED: the node has started without a part of its data, which no peer has replaced yet\n";
    }
    for (const replication::record_range& each : found.journal.damaged) {
        std::cout << "DAMAGED: records " << each.first << " to " << each.last << " cannot be read\n";
    }
}

net::task<int> run(std::string directory, bool prints_records, bool repairs) {
    if (repairs) {
        const replication::directory_report before = co_await replication::repair_directory(directory);
        std::cout << (before.is_intact() ? "nothing to repair\n"
                                         : "repaired: the damaged parts were dropped\n");
    }
    std::uint64_t records = 0;
    const auto visit = [&](const replication::record& each) {
        ++records;
        if (prints_records) {
            std::cout << each.number << ": " << replication::describe(each) << '\n';
        }
    };
    const replication::directory_report found = co_await replication::inspect_directory(directory, visit);
    if (!found.snapshot && found.journal.used.empty() && found.is_intact()) {
        std::cerr << "phoenix-journal: " << directory << " contains no data of a node\n";
        co_return failed;
    }
    print(found, records);
    co_return found.is_intact() ? intact : damaged;
}

} // namespace

int main(int count, char** arguments) try {
    std::string directory;
    bool prints_records = false;
    bool repairs = false;
    CLI::App app("phoenix-journal: prints and checks the data that a node keeps on disk. Exit status: 0 if "
                 "it is intact, 1 if it is "
                 "damaged, 2 after an error");
    app.set_version_flag("--version", "phoenix-journal " PHOENIX_VERSION_STRING);
    app.add_option("directory", directory, "The node's directory. The node may be running")->required();
    app.add_flag("--records", prints_records, "Print each record of the journal");
    app.add_flag("--repair", repairs,
                 "Drop the damaged parts, so that a node without peers can start. Stop the node first. If "
                 "the node has peers, no "
                 "repair is needed: they replace the damaged parts");
    try {
        resp::parse_command_line(app, count, arguments);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? 0 : failed;
    }
    net::loop here;
    return here.run(run(directory, prints_records, repairs));
} catch (const std::exception& error) {

    std::cerr << "phoenix-journal: " << error.what() << '\n';
    return failed;
}
