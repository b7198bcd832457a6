// The log of Raft groups on disk: crashes, damage and checkpoints.
#include <phoenix/replication/error.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_storage)

namespace {

void frequent_checkpoints(service_options& options) {
    options.log.journal.segment_bytes = 8192;
    options.log.checkpoint_after_bytes = 16'384;
}

void without_compression(service_options& options) {
    options.snapshot_compression = codec::compression::none;
}

/// Returns the names of the files that begin with `prefix`.
[[nodiscard]] texts files_in(const disk_image& disk, std::string_view prefix) {
    texts names;
    for (const auto& [name, content] : disk) {
        if (name.starts_with(prefix)) {
            names.push_back(name);
        }
    }
    return names;
}

/// Returns a lab whose node 3 has a snapshot, a segment, a checkpoint, and log records newer than the checkpoint.
[[nodiscard]] std::unique_ptr<service_lab> lab_with_all_files() {
    auto here =
        std::make_unique<service_lab>(lab_options{.snapshot_after = 100, .adjust = frequent_checkpoints});
    here->write(1, std::string(300, 'x'), 180);
    here->world.run_for(3s);
    return here;
}

} // namespace

// --- Crashes.

BOOST_AUTO_TEST_CASE(a_group_survives_the_loss_of_power_on_all_nodes) {
    service_lab here;
    here.write(2, "tea");
    for (const node_id id : {1, 2, 3}) {
        here.world.lose_power(here.machine(id));
    }
    for (const node_id id : {1, 2, 3}) {
        here.restart(id);
    }
    here.world.run_for(5s);
    here.write(3, "milk");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(nothing_is_acknowledged_before_a_quorum_has_it_on_disk) {
    service_lab here;
    here.write(1, "tea");
    here.world.stall_disk(here.machine(2), 800ms);
    here.world.stall_disk(here.machine(3), 800ms);
    BOOST_TEST((here.time_of([&] { here.write(1, "milk"); }) >= 800ms));
}

BOOST_AUTO_TEST_CASE(trap_applied_beyond_commit_after_restart) {
    service_lab here;
    here.write(1, "tea");
    here.world.isolate(here.machine(1));
    BOOST_TEST((here.propose(1, "milk").outcome == outcome::unknown));
    // The entry is only on the disk of node 1.
    here.restart(1);
    here.world.run_for(2s);
    BOOST_TEST(here.state(1).all().size() < 2U);
    here.write(2, "honey");
    here.world.rejoin(here.machine(1));
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(trap_torn_tail) {
    std::uint64_t torn_writes = 0;
    for (std::uint64_t seed = 1; seed <= 30; ++seed) {
        service_lab here({.nodes = 1, .adjust = frequent_checkpoints, .seed = seed});
        std::vector<const std::optional<result<receipt>>*> offers;
        for (int number = 0; number < 100; ++number) {
            offers.push_back(&here.offer(1, std::string(700, 'x')));
            here.world.run_for(seed * 5us);
        }
        const auto acknowledged =
            std::ranges::count_if(offers, [](const auto* each) { return each->has_value(); });
        here.world.lose_power(here.machine(1));
        here.restart(1);
        here.write(1, "milk");
        BOOST_TEST(std::ssize(here.state(1).all()) > acknowledged, "seed " << seed);
        torn_writes += here.world.counted_on_disks().torn_writes;
    }
    BOOST_TEST(torn_writes > 0U);
}

/// New files must survive a loss of power, so their directory must be synchronized too.
BOOST_AUTO_TEST_CASE(trap_directory_fsync) {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        service_lab here({.nodes = 1, .snapshot_after = 30, .adjust = frequent_checkpoints, .seed = seed});
        here.write(1, std::string(1000, 'x'), static_cast<int>(3 * seed - 2));
        here.world.lose_power(here.machine(1));
        here.restart(1);
        BOOST_TEST(here.has_converged(), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(trap_fsync_failure) {
    service_lab here({.nodes = 1, .groups = 2});
    here.bootstrap(1);
    here.write(1, "tea");
    const texts& seen = here.watch(1, log_index(100));
    here.world.change_disk(here.machine(1), {.sync_error_rate = 1'000'000});
    BOOST_TEST((here.propose(1, "milk").outcome == outcome::unknown));
    here.world.run_for(1s);
    // raft_service::run() has ended all groups, and thrown errc::not_durable.
    BOOST_TEST(here.machine(1).failure().starts_with("taking part in Raft groups: the disk"));
    BOOST_TEST(seen.size() == 1U);
}

// --- Damage.

BOOST_AUTO_TEST_CASE(trap_corrupt_middle) {
    for (const std::string_view kind : {"segment-", "entries-", "snapshot-", "checkpoint"}) {
        const std::unique_ptr<service_lab> here = lab_with_all_files();
        disk_image disk = here->copy_disk(3);
        BOOST_TEST_REQUIRE(!files_in(disk, kind).empty(), kind);
        for (const std::string& name : files_in(disk, kind)) {
            disk[name].at(std::min<std::size_t>(disk[name].size() - 1, 400)) ^= std::byte(1);
            // The first records of a segment may precede the checkpoint, so damage later commands, too.
            for (std::size_t at = 800; kind == "segment-" && at < disk[name].size(); at += 400) {
                disk[name][at] ^= std::byte(disk[name][at] == std::byte('x') ? 1 : 0);
            }
        }
        here->restart(3, disk);
        BOOST_TEST(here->state(3).all().empty(), kind);
        BOOST_TEST(here->has_converged(), kind);
        BOOST_TEST(here->at(3).has_event("get their data from the other members"), kind);
        BOOST_TEST(!files_in(here->copy_disk(3), "damaged-").empty(), kind);
    }
}

BOOST_AUTO_TEST_CASE(missing_files_are_noticed) {
    for (const std::string_view kind : {"segment-", "entries-", "snapshot-", "checkpoint"}) {
        const std::unique_ptr<service_lab> here = lab_with_all_files();
        disk_image disk = here->copy_disk(3);
        std::erase_if(disk, [&](const auto& each) { return each.first.starts_with(kind); });
        here->restart(3, disk);
        BOOST_TEST(here->at(3).has_event("get their data from the other members"), kind);
        BOOST_TEST(here->has_converged(), kind);
    }
}

BOOST_AUTO_TEST_CASE(a_sole_member_notices_the_loss_of_a_short_log_and_refuses_to_start_empty) {
    service_lab here({.nodes = 1});
    here.write(1, "tea");
    here.world.run_for(100ms);
    disk_image disk = here.copy_disk(1);
    std::erase_if(disk, [](const auto& each) { return each.first.starts_with("segment-"); });
    const member_id before = here.status(1).self;
    here.restart(1, disk);
    BOOST_TEST((here.status(1).self != before));
    BOOST_TEST(mentions(here.failure_of(1, here.group(1).bootstrap()).what(), "damaged-*"));
}

BOOST_AUTO_TEST_CASE(a_member_whose_disk_was_reset_joins_again) {
    service_lab here;
    here.write(1, "tea", 5);
    const disk_image earlier = here.copy_disk(3);
    here.write(1, "milk", 20);
    here.restart(3, earlier);
    BOOST_TEST(here.world.run_until(
        [&] { return here[3].has_event("lacks entries which it had reported as durable"); }, 10s));
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_member_whose_state_differs_joins_again) {
    for (const bool has_disks : {true, false}) {
        service_lab here({.has_disks = has_disks, .snapshot_after = 20});
        here.write(2, "tea", 5);
        here.state(1).list.edit(std::uint64_t{0}) = "tee";
        here.write(2, "milk", 20);
        BOOST_TEST(here.has_converged());
        BOOST_TEST(here[1].has_event("differs from that of the majority"));
        here.write(1, "honey");
    }
}

// --- Checkpoints.

BOOST_AUTO_TEST_CASE(a_node_without_groups_takes_no_space_for_a_log) {
    service_lab here({.nodes = 1, .is_bootstrapped = false});
    BOOST_TEST(files_in(here.copy_disk(1), "") == (texts{"disk", "length", "lock"}));
}

BOOST_AUTO_TEST_CASE(idle_and_unopened_groups_keep_their_entries_while_the_shared_log_is_truncated) {
    service_lab here({.nodes = 1, .groups = 3, .snapshot_after = 50, .adjust = frequent_checkpoints});
    const texts few{"tea"};
    const texts many(20, std::string(500, 'y'));
    for (const std::size_t which : {1, 2}) {
        here.bootstrap(which);
        for (const std::string& each : which == 1 ? many : few) {
            BOOST_TEST(here.await(1, here.group(1, which).propose(bytes_of(each))).is_ok());
        }
    }
    for (const std::size_t opened : {3, 1, 3}) {
        here.groups_at_start[1] = opened;
        here.restart(1);
        here.write(1, std::string(500, 'x'), 200);
        here.world.run_for(1s);
        BOOST_TEST(files_in(here.copy_disk(1), "segment-").size() < 10U);
    }
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.state(1, 1).all() == many);
    BOOST_TEST(here.state(1, 2).all() == few);
    BOOST_TEST(here.group(1, 1).status().snapshot.value == 0U);
}

BOOST_AUTO_TEST_CASE(a_member_with_a_full_disk_does_not_delay_the_others_and_catches_up_later) {
    service_lab here({.snapshot_after = 50, .adjust = frequent_checkpoints});
    here.world.change_disk(here.machine(1), {.capacity_bytes = 60'000});
    here.write(2, std::string(1000, 'x'), 200);
    here.world.run_for(2s);
    BOOST_TEST(!here.status(1).is_leader());
    here.world.change_disk(here.machine(1), {});
    BOOST_TEST(here.has_converged());
}

// --- Compression.

BOOST_AUTO_TEST_CASE(snapshots_are_compressed_unless_that_is_turned_off) {
    for (const bool compresses : {true, false}) {
        lab_options options{.snapshot_after = 20};
        if (!compresses) {
            options.adjust = without_compression;
        }
        service_lab here(options);
        here.kill(3);
        here.world.run_for(1s);
        here.write(1, std::string(10'000, 'x'), 50);
        here.world.run_for(1s);
        here.restart(3);
        BOOST_TEST(here.has_converged());
        BOOST_TEST(here.status(3).counters.snapshots_installed == 1U);
        for (const node_id id : {1, 3}) {
            const disk_image disk = here.copy_disk(id);
            BOOST_TEST((disk.at(files_in(disk, "snapshot-").at(0)).size() < 50'000) == compresses);
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
