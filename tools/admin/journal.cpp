// phoenix-admin journal and accept-rollback: commands for the data that a node keeps on disk.
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/inspection.hpp>

#include "commands.hpp"
#include "telemetry/utf8.hpp"

#include <cstdint>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>

namespace admin {

namespace {

using namespace phoenix;

struct journal_options {
    std::string directory;
    bool prints_records = false;
    bool repairs = false;
};

void print_snapshot(const replication::snapshot_report& found) {
    if (found.snapshot) {
        std::cout << "snapshot " << found.snapshot->id << ": " << found.objects << " objects, "
                  << found.snapshot->bytes << " bytes (" << found.snapshot->raw_bytes
                  << " without compression)"
                  << (found.is_snapshot_intact ? "" : ", DAMAGED: a part cannot be read") << '\n';
    } else {
        std::cout << (found.is_snapshot_intact ? "no snapshot\n" : "DAMAGED: the snapshot is lost\n");
    }
}

void print(const replication::directory_report& found, std::uint64_t records) {
    print_snapshot(found);
    for (const replication::shard_report& each : found.shards) {
        std::cout << replication::detail::without_controls(each.name) << ": ";
        print_snapshot(each);
    }
    if (!found.is_manifest_intact) {
        std::cout << "DAMAGED: the manifest, which lists the shards, is missing or cannot be read\n";
    }
    std::cout << "journal: " << records
              << (found.snapshot && found.shards.empty() ? " records after the snapshot, in "
                                                         : " records, in ")
              << found.journal.used.size() << " segments; last written by node " << found.journal.owner.node
              << ", incarnation " << found.journal.owner.incarnation << '\n';
    if (found.is_marked) {
        std::cout
            << "DAMAGED: the node has started without a part of its data, which no peer has replaced yet\n";
    }
    for (const replication::record_range& each : found.journal.damaged) {
        std::cout << "DAMAGED: records " << each.first << " to " << each.last << " cannot be read\n";
    }
    if (!found.journal.damaged_files.empty()) {
        std::cout << "DAMAGED: all or a part of " << found.journal.damaged_files
                  << " is missing or cannot be read\n";
    }
}

net::task<exit_code> check_journal(journal_options options) {
    if (options.repairs) {
        const replication::directory_report before =
            co_await replication::repair_directory(options.directory);
        std::cout << (before.is_intact() ? "nothing to repair\n"
                                         : "repaired: the damaged parts were dropped\n");
    }
    std::uint64_t records = 0;
    const auto visit = [&](const replication::record& each) {
        ++records;
        if (options.prints_records) {
            std::cout << each.number << ": " << replication::describe(each) << '\n';
        }
    };
    const replication::directory_report found =
        co_await replication::inspect_directory(options.directory, visit);
    if (!found.snapshot && found.journal.used.empty() && found.is_intact()) {
        throw std::runtime_error(options.directory + " contains no data of a node");
    }
    print(found, records);
    co_return found.is_intact() ? succeeded : found_problem;
}

} // namespace

action define_journal(CLI::App& command) {
    command.description("Print, check or repair the data that a node keeps on disk");
    command.footer("Exit status: 0 if the data is intact; 1 if it is damaged; 2 after an error.");
    const auto options = std::make_shared<journal_options>();
    command.add_option("DIRECTORY", options->directory, "The node's directory. The node may be running")
        ->required();
    command.add_flag("--records", options->prints_records, "Print each record of the journal");
    command.add_flag("--repair", options->repairs,
                     "Drop the damaged parts, so that a node without peers can start. Stop the node first. "
                     "If the node has peers, no repair is needed: they replace the damaged parts");
    return [options] {
        // A running node may delete a segment of its journal between its listing and its reading.
        for (int attempts_left = 5;; --attempts_left) {
            try {
                return net::loop().run(check_journal(*options));
            } catch (const std::system_error& e) {
                if (e.code() != std::errc::no_such_file_or_directory || attempts_left == 0 ||
                    options->repairs || options->prints_records) {
                    throw;
                }
            }
        }
    };
}

action define_accept_rollback(CLI::App& command) {
    command.description(
        "Let a node start on a restored volume, after all volumes of its cluster were restored");
    command.footer(
        "If only some volumes were restored, empty them instead: they could bring removed data back, and "
        "undo confirmed writes.");
    const auto directory = std::make_shared<std::string>();
    command.add_option("DIRECTORY", *directory, "The node's directory. Stop the node first")->required();
    return [directory] {
        net::loop().run(replication::accept_rollback(*directory));
        std::cout << "accepted: the next start of the node is not refused for the age of its data\n";
        return succeeded;
    };
}

} // namespace admin
