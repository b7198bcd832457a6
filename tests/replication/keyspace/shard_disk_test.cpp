// The shards of a keyspace share their node's journal, and survive restarts and disk trouble.
#include <phoenix/net/file.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "keyspace/keyspace_service.hpp"
#include "keyspace/rendezvous.hpp"
#include "shard/persistence/recovery.hpp"
#include "shard/shard.hpp"
#include "storage/file_io.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <random>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(shard_disk_test)

namespace {

using namespace std::chrono_literals;

using text_set = crdt::or_set<std::string>;

struct stored_program {
    explicit stored_program(const keyspace_options& layout) : space(service.add_keyspace(layout)) {}

    stored_program(node& running, const keyspace_options& layout) : space(running.open_keyspace(layout)) {}

    keyspace_service service;
    keyspace& space;
    keyspace_operation<text_set, std::string> assign =
        space.define<text_set, std::string>("assign", [](auto set, const std::string& text) {
            set.clear();
            set.add(text);
        });
};

/// Nodes with the ids 1, 2, ..., each with a directory and one keyspace. Node 1 makes all writes.
class disk_lab : public test_cluster {
public:
    disk_lab(std::uint32_t count, std::uint32_t factor, std::uint32_t shards = 4)
        : layout{.name = "lab", .shards = shards, .factor = factor} {
        while (nodes().size() < count) {
            add_member();
        }
        at(1).options.bootstrap_expect = count == 1 ? 1 : 0;
    }

    ~disk_lab() { shut_down(); }

    void add_member() {
        node_options& options = add().options;
        options.directory = "/";
        options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
            16'384;
        options.tuning.durability.snapshot_after_bytes = 131'072;
        renew(options.id);
    }

    [[nodiscard]] keyspace& space(node_id id) const { return latest_.at(id)->space; }

    [[nodiscard]] durability_status disk(node_id id) const { return at(id)->status().durability.value(); }

    void settle_shards() {
        await_in_steps(200ms, [this] {
            return std::ranges::all_of(latest_, [this](const auto& each) {
                return !at(each.first).is_running() || each.second->space.status().is_settled();
            });
        });
    }

    void lose_power() {
        black_out();
        world.run_for(1s);
    }

    void start(node_id id) {
        renew(id);
        world.start(machine(id));
        world.run_for(500ms);
    }

    /// Restarts all nodes without the keyspace.
    void restart_unopened() {
        lose_power();
        for (test_node& each : nodes()) {
            each.on_start = nullptr;
            world.start(each.machine());
        }
        world.run_for(5s);
    }

    void open(node_id id) { latest_[id] = &programs_.emplace_back(*at(id), layout); }

    /// Makes ordinary writes, which push older records out of the journal.
    void churn(node_id id, int rounds = 10) {
        for (int round = 0; round < rounds; ++round) {
            unstable::objects(*at(id)).edit<text_set>("filler",
                                                      [](auto set) { set.add(std::string(30'000, 'x')); });
            world.run_for(100ms);
        }
    }

    void restart_all() {
        lose_power();
        for (node_id id = 1; id <= nodes().size(); ++id) {
            start(id);
        }
        settle_shards();
    }

    /// Leaves no room for the tombstones that an absent member would pin.
    void forget_early() {
        for (test_node& each : nodes()) {
            each.options.gc.pinned_bytes_max = 1;
        }
        restart_all();
    }

    [[nodiscard]] bool starts_with(const std::string& name, std::uint32_t shards) {
        layout.name = name;
        layout.shards = shards;
        restart_all();
        return at(1).is_running();
    }

    [[nodiscard]] bool has_failed_with(const std::string& text) const {
        return machine(1).failure().contains(text);
    }

    /// Writes random text to the keys "0", "1", ... at once. Returns true if all writes are on all replicas' disks.
    bool write(std::size_t keys, std::size_t bytes = 10) {
        std::vector<std::optional<result<acknowledgements>>> results(keys);
        for (std::size_t index = 0; index < keys; ++index) {
            const std::string key = std::to_string(index);
            written[key].resize(bytes);
            std::ranges::generate(written[key], [this] { return static_cast<char>(random_()); });
            spawn(at(1),
                  space(1).update(latest_.at(1)->assign, key, written[key], consistency_level::all.durable()),
                  &results[index]);
        }
        const auto have_ended = [&] {
            return std::ranges::all_of(results, [](const auto& each) { return each.has_value(); });
        };
        await(have_ended, 10s);
        return std::ranges::all_of(results, [](const auto& each) { return static_cast<bool>(*each); });
    }

    /// Replaces a text on the disk of at least one replica.
    void assign(node_id id, const std::string& key, const std::string& text) {
        written[key] = text;
        const consistency_level level = consistency_level::local.durable();
        BOOST_TEST_REQUIRE(await(id, space(id).update(latest_.at(id)->assign, key, text, level)).is_ok());
    }

    /// Writes 12 keys, so that each of four shards has a snapshot, and some have later records.
    void fill() {
        for (int round = 0; round < 12; ++round) {
            BOOST_TEST_REQUIRE(write(12, 2000));
        }
        world.run_for(1s);
        BOOST_TEST_REQUIRE(write(3));
    }

    /// Returns the number of keys whose last text this node has.
    [[nodiscard]] std::size_t held(node_id id) const {
        return static_cast<std::size_t>(std::ranges::count_if(written, [&](const auto& each) {
            const text_set* const found = space(id).find_here<text_set>(each.first);
            return found != nullptr && found->contains(each.second);
        }));
    }

    /// A transfer may bring the tombstone back for a moment, but never the data.
    void expect_gone(node_id id, const std::string& key) {
        const text_set* const found = space(id).find_here<text_set>(key);
        BOOST_TEST((found == nullptr || found->size() == 0));
        world.run_for(5s);
        BOOST_TEST(space(id).find_here<text_set>(key) == nullptr);
    }

    [[nodiscard]] std::vector<std::string> snapshots(node_id id) {
        std::vector<std::string> names = await(id, net::list_directory("/"));
        std::erase_if(names, [](const std::string& each) { return !each.starts_with("shard-"); });
        return names;
    }

    keyspace_options layout;
    std::map<std::string, std::string> written;

private:
    void renew(node_id id) {
        latest_[id] = &programs_.emplace_back(layout);
        at(id).start_with(latest_[id]->service);
    }

    std::minstd_rand random_;
    std::deque<stored_program> programs_;
    std::map<node_id, stored_program*> latest_;
};

[[nodiscard]] net::task<> overwrite(std::string path, std::uint64_t offset) {
    net::file file = co_await net::file::open(std::move(path), write_existing);
    const std::vector<std::byte> garbage(8, std::byte{7});
    co_await file.write_at(offset, garbage);
    co_await file.sync_data();
}

[[nodiscard]] net::task<> receive_shard(keyspace* space, node_id from) {
    [[maybe_unused]] const auto synced =
        co_await unstable::raw(*space).serving_copy(0)->request_full_sync(from);
}

/// Returns the number of the last record with the members and closings of a placed shard.
[[nodiscard]] net::task<std::uint64_t> find_last_members_record() {
    std::uint64_t last = 0;
    const auto visit = [&last](record each) {
        if (take_tag(each).shard.is_placed() && each.kind == members_record) {
            last = each.number;
        }
    };
    const std::string root = "/";
    [[maybe_unused]] const journal_content found = co_await read_journal(root, 1, visit);
    co_return last;
}

/// Copies the files of the root directory.
[[nodiscard]] net::task<> copy_files_to(std::string directory) {
    const std::string root = "/";
    std::vector<std::string> names = co_await net::list_directory(root);
    std::erase_if(names, [](const std::string& name) { return name.starts_with("raft"); });
    co_await net::create_directory(directory);
    for (const std::string& name : names) {
        const std::string from = root + name;
        const std::string to = directory + from;
        const net::file original = co_await net::file::open(from);
        const std::uint64_t size = co_await original.size();
        std::vector<std::byte> content(size);
        [[maybe_unused]] const std::size_t taken = co_await original.read_at(0, content);
        net::file copy = co_await net::file::open(to, write_truncated);
        co_await copy.write_at(0, content);
        co_await copy.sync_data();
    }
    co_await net::sync_directory(directory);
    co_await net::sync_directory(root);
}

[[nodiscard]] net::task<std::uint64_t> size_of_files(std::string directory) {
    const std::vector<std::string> names = co_await net::list_directory(directory);
    std::uint64_t sum = 0;
    for (const std::string& name : names) {
        const net::file file = co_await net::file::open(directory + name);
        const std::uint64_t size = co_await file.size();
        sum += size;
    }
    co_return sum;
}

} // namespace

BOOST_AUTO_TEST_CASE(durable_writes_survive_a_loss_of_power_at_all_nodes) {
    disk_lab lab(3, 2);
    lab.settle_shards();
    lab.fill();
    BOOST_TEST(lab.write(1, 600'000));
    lab.restart_all();
    BOOST_TEST(lab.held(1) + lab.held(2) + lab.held(3) == 24U);
    BOOST_TEST(lab.write(12));
    lab.restart_all();
    BOOST_TEST(lab.held(1) + lab.held(2) + lab.held(3) == 24U);
}

BOOST_AUTO_TEST_CASE(empty_copies_need_no_files_and_all_shards_share_one_sync) {
    disk_lab lab(1, 1, 200);
    lab[1].options.tuning.durability = {};
    lab.settle_shards();
    BOOST_TEST(lab.snapshots(1).empty());
    BOOST_TEST(lab.await(1, size_of_files("/")) < 6'000'000U);
    const std::uint64_t syncs = lab.world.counted_on_disks().syncs;
    disk_lab single(1, 1, 1);
    single[1].options.tuning.durability = {};
    single.settle_shards();
    BOOST_TEST(syncs <= single.world.counted_on_disks().syncs + 2);
    BOOST_TEST(lab.write(100));
    BOOST_TEST(lab.world.counted_on_disks().syncs - syncs <= 2U);
}

BOOST_AUTO_TEST_CASE(a_node_waits_until_the_changes_of_its_copies_are_durable) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    BOOST_TEST(lab.write(2));
    BOOST_TEST(static_cast<bool>(lab.await(1, lab.space(1).remove<text_set>("0", 1s))));
    BOOST_TEST(static_cast<bool>(lab.await(1, lab[1]->until_durable())));
    lab.restart_all();
    BOOST_TEST(lab.held(1) == 1U);
}

BOOST_AUTO_TEST_CASE(idle_shards_neither_pin_the_journal_nor_write_further_snapshots) {
    disk_lab lab(1, 1, 16);
    lab.settle_shards();
    BOOST_TEST(lab.write(40));
    for (int round = 0; round < 200; ++round) {
        BOOST_TEST_REQUIRE(lab.write(1, 5000));
        lab.world.run_for(10ms);
        BOOST_TEST_REQUIRE(lab.disk(1).journal_bytes < 262'144U);
    }
    BOOST_TEST(lab.disk(1).snapshots < 32U);
    lab.restart_all();
    BOOST_TEST(lab.held(1) == 40U);
}

BOOST_AUTO_TEST_CASE(the_journal_is_released_even_if_some_snapshot_is_always_due) {
    disk_lab lab(1, 1);
    lab[1].options.tuning.durability.snapshot_after_bytes = 16'384;
    lab.settle_shards();
    for (int round = 0; round < 150; ++round) {
        BOOST_TEST_REQUIRE(lab.write(12, 1000));
    }
    BOOST_TEST(lab.disk(1).journal_bytes < 1'000'000U);
    lab.restart_all();
    BOOST_TEST(lab.held(1) == 12U);
}

BOOST_AUTO_TEST_CASE(a_dropped_copy_frees_its_file_and_its_records_never_reach_a_later_copy) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    lab.fill();
    BOOST_TEST(lab.write(12));
    BOOST_TEST(lab.snapshots(1).size() == 4U);
    lab.add_member();
    lab.settle_shards();
    const std::size_t kept = lab.held(1);
    BOOST_TEST_REQUIRE((kept > 0 && kept < 12));
    BOOST_TEST(lab.snapshots(1).size() == lab.space(1).status().holding);
    lab.lose_power();
    lab.start(1);
    BOOST_TEST(lab.held(1) == kept);
    lab.start(2);
    lab.settle_shards();
    BOOST_TEST(lab.held(2) == 12 - kept);

    // The shards return without their data.
    lab.world.kill(lab.machine(2));
    lab.await_in_steps(
        200ms, [&] { return lab.forget(lab[1], 2, departure::with_loss, removal_mode::forced).is_ok(); });
    lab.settle_shards();
    lab.world.run_for(2s);
    lab.lose_power();
    lab.start(1);
    lab.settle_shards();
    BOOST_TEST(lab.space(1).status().holding == 4U);
    BOOST_TEST(lab.held(1) == kept);
}

BOOST_AUTO_TEST_CASE(only_an_empty_keyspace_can_get_another_number_of_shards) {
    disk_lab lab(1, 1, 5);
    lab.settle_shards();
    lab.world.run_for(2s);
    BOOST_TEST_REQUIRE(lab.starts_with("lab", 4));
    BOOST_TEST(lab.write(12));
    BOOST_TEST(!lab.starts_with("lab", 8));
    BOOST_TEST(lab.has_failed_with("'lab' with 4 shards, which this program opens with 8"));
    BOOST_TEST_REQUIRE(lab.starts_with("lab", 4));
    BOOST_TEST(lab.held(1) == 12U);
}

BOOST_AUTO_TEST_CASE(running_nodes_open_a_keyspace_at_different_times) {
    disk_lab lab(3, 2);
    for (const std::size_t copies : {0U, 24U}) {
        lab.restart_unopened();
        for (const node_id id : {1, 2, 3}) {
            lab.open(id);
            lab.world.run_for(7s);
        }
        lab.settle_shards();
        BOOST_TEST(lab.held(1) + lab.held(2) + lab.held(3) == copies);
        bool has_event = false;
        const subscription watching = lab.space(3).on_change<text_set>(
            "0", [&](const text_set&, const change_event<text_set>&) { has_event = true; });
        lab.fill();
        BOOST_TEST(has_event);
    }
}

BOOST_AUTO_TEST_CASE(an_unopened_keyspace_keeps_its_objects_without_pinning_the_journal) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    BOOST_TEST(lab.write(12));
    lab.restart_unopened();
    BOOST_TEST(lab.await(1, lab[1]->until_durable()).is_ok());
    lab.churn(1, 30);
    BOOST_TEST(lab.disk(1).journal_bytes < 400'000U);
    BOOST_TEST_REQUIRE(lab.starts_with("other", 4));
    lab.restart_unopened();
    BOOST_CHECK_THROW((void)lab[1]->open_keyspace({"lab", 8}), std::system_error);
    lab.world.run_for(1s);
    lab.layout.name = "lab";
    lab.open(1);
    lab.settle_shards();
    BOOST_TEST(lab.held(1) == 12U);
}

BOOST_AUTO_TEST_CASE(a_copy_that_cannot_write_a_snapshot_does_not_pin_the_journal) {
    disk_lab lab(2, 2, 1);
    lab[2].options.tuning.delta.stall_max = lab[2].options.links.silence_max = 10min;
    lab.settle_shards();
    BOOST_TEST(lab.write(12));
    lab.world.clog(lab.machine(1), lab.machine(2));
    lab.machine(2).here().spawn(receive_shard(&lab.space(2), 1));
    for (int round = 0; round < 40; ++round) {
        lab.assign(2, "late" + std::to_string(round), "tea");
        lab.churn(2, 1);
    }
    BOOST_TEST(lab.snapshots(2).empty());
    BOOST_TEST(lab.disk(2).journal_bytes < 600'000U);
    const batch_vector before = unstable::raw(lab.space(2)).serving_copy(0)->delta().joined();
    lab.lose_power();
    lab.start(2);
    lab.await_in_steps(200ms, [&] { return unstable::raw(lab.space(2)).serving_copy(0) != nullptr; });
    BOOST_TEST(lab.held(2) == 52U);
    BOOST_TEST(before.leq(unstable::raw(lab.space(2)).serving_copy(0)->delta().joined()));
}

BOOST_AUTO_TEST_CASE(a_copy_keeps_its_promise_if_a_crash_interrupts_the_carrying_of_its_records) {
    disk_lab lab(2, 2, 1);
    const auto copy = [&] {
        return unstable::raw(lab.space(2)).serving_copy(0);
    };
    const auto ledger = [&]() -> closing_ledger& {
        // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): no real closing runs during a stalled transfer
        return const_cast<closing_ledger&>(copy()->delta().members().closings());
    };
    lab[2].options.tuning.delta.stall_max = lab[2].options.links.silence_max = 10min;
    lab.settle_shards();
    BOOST_TEST(lab.write(12));
    lab.world.clog(lab.machine(1), lab.machine(2));
    lab.machine(2).here().spawn(receive_shard(&lab.space(2), 1));
    // Several segments lie between the first ledger and the one with the promise.
    for (int round = 0; round < 20; ++round) {
        lab.assign(2, "late" + std::to_string(round), std::string(2000, 'x'));
    }
    const codec::closing_id promised{.shared = 50, .number = 50};
    ledger().promise(lab[2]->self(), {.id = promised});
    lab.assign(2, "last", "tea");

    net::sim::disk_plan slow;
    slow.sync = 20ms;
    lab.world.change_disk(lab.machine(2), slow);
    const std::uint64_t original = lab.await(2, find_last_members_record());
    for (int step = 0; lab.await(2, find_last_members_record()) == original; ++step) {
        BOOST_TEST_REQUIRE(step < 1000);
        if (step % 10 == 0) {
            unstable::objects(*lab[2]).edit<text_set>("filler",
                                                      [](auto set) { set.add(std::string(30'000, 'x')); });
        }
    }
    lab.world.kill(lab.machine(2));
    lab.world.kill(lab.machine(1));
    lab.world.run_for(1s);
    lab.start(2);
    lab.await_in_steps(200ms, [&] { return copy() != nullptr; });
    BOOST_TEST((ledger().promised().id == promised));
    BOOST_TEST(lab.held(2) == 33U);
}

BOOST_AUTO_TEST_CASE(a_half_filled_copy_does_not_open_without_its_source) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    lab.fill();
    lab.add_member();
    // Node 2 saves its first batches while it still waits for the others.
    lab.await([&] { return lab[2].is_running() && lab.held(2) > 0; }, 20s);
    lab.world.lose_power(lab.machine(1));
    lab.world.run_for(2s);
    lab.lose_power();
    lab.start(2);
    lab.world.run_for(40s);
    BOOST_TEST(lab.held(2) > 0U);
    BOOST_TEST(lab.space(2).status().holding == 0U);
    lab.start(1);
    lab.settle_shards();
    lab.world.run_for(2s);
    lab.lose_power();
    lab.start(2);
    lab.await_in_steps(200ms, [&] { return lab.space(2).status().holding > 0; });
}

BOOST_AUTO_TEST_CASE(a_node_that_has_lost_its_manifest_keeps_exactly_the_copies_that_it_had) {
    disk_lab lab(2, 2, 8);
    lab.settle_shards();
    lab.fill();
    BOOST_TEST(lab.write(12));
    lab.add_member();
    lab.settle_shards();
    lab.world.run_for(2s);
    const std::size_t kept = lab.held(2);
    BOOST_TEST_REQUIRE((kept > 0 && kept < 12));
    lab.await(2, overwrite("/manifest", 40));
    lab.await(2, overwrite("/manifest", 4096 + 40));
    lab.lose_power();
    lab.start(2);
    BOOST_TEST_REQUIRE(lab[2].has_said("manifest is missing or cannot be read; peers will repair it"));
    BOOST_TEST(lab.held(2) == kept);
    lab.start(1);
    lab.start(3);
    lab.await_in_steps(200ms, [&] { return !lab.disk(2).is_damaged; });
    lab.lose_power();
    lab.start(2);
    BOOST_TEST(lab.held(2) == kept);
    BOOST_TEST(!lab.disk(2).is_damaged);
}

BOOST_AUTO_TEST_CASE(an_absent_replica_of_two_returns_with_its_changes_but_without_removed_data) {
    disk_lab lab(2, 2, 1);
    lab.forget_early();
    lab.assign(2, "removed", "tea");
    lab.world.run_for(1s);
    lab.world.isolate(lab.machine(2));
    lab.assign(2, "kept", "rum");
    lab.churn(2);
    lab.world.kill(lab.machine(2));
    lab.world.run_for(10s);
    BOOST_TEST(lab.await(1, lab.space(1).remove<text_set>("removed", 1s)).is_ok());
    lab.await_in_steps(200ms, [&] { return lab.space(1).status().counters.collected_objects > 0; });
    lab.world.rejoin(lab.machine(2));
    lab.start(2);
    lab.settle_shards();
    lab.expect_gone(1, "removed");
    BOOST_TEST(lab.held(1) == 1U);
}

BOOST_AUTO_TEST_CASE(two_absent_replicas_of_three_return_with_their_changes_but_without_removed_data) {
    disk_lab lab(3, 3, 1);
    lab.forget_early();
    lab.assign(2, "removed", "tea");
    lab.world.run_for(1s);
    lab.world.isolate(lab.machine(1));
    lab.assign(2, "kept", "rum");
    lab.world.run_for(1s);
    for (const node_id id : {2, 3}) {
        lab.churn(id);
    }
    for (const node_id id : {2, 3}) {
        lab.world.kill(lab.machine(id));
    }
    lab.world.run_for(10s);
    BOOST_TEST(lab.await(1, lab.space(1).remove<text_set>("removed", 1s)).is_ok());
    lab.await_in_steps(200ms, [&] { return lab.space(1).status().counters.collected_objects > 0; });
    lab.world.rejoin(lab.machine(1));
    lab.start(2);
    lab.start(3);
    lab.settle_shards();
    lab.await_in_steps(200ms, [&] { return lab.held(1) > 0; });
    lab.expect_gone(1, "removed");
    BOOST_TEST(lab.held(1) == 1U);
}

BOOST_AUTO_TEST_CASE(a_change_that_the_other_replica_has_lost_returns_without_removed_data) {
    disk_lab lab(2, 2, 1);
    lab.forget_early();
    lab.assign(2, "removed", "tea");
    lab.world.run_for(2s);
    lab.world.change_disk(lab.machine(1), {.write_error_rate = 1'000'000});
    // The later writes exceed the part of the log that is kept after an acknowledgement.
    for (const std::size_t bytes : {3, 10'000, 10'001, 4}) {
        lab.assign(2, "kept", std::string(bytes, 'x'));
        lab.world.run_for(200ms);
    }
    lab.churn(2);
    lab.lose_power();
    lab.world.change_disk(lab.machine(1), {});
    lab.start(1);
    lab.world.run_for(20s);
    BOOST_TEST(lab.await(1, lab.space(1).remove<text_set>("removed", 1s)).is_ok());
    lab.await_in_steps(200ms, [&] { return lab.space(1).status().counters.collected_objects > 0; });
    BOOST_TEST(lab.held(1) == 0U);
    lab.start(2);
    lab.await_in_steps(200ms, [&] { return lab.held(1) > 0; });
    lab.expect_gone(1, "removed");
}

BOOST_AUTO_TEST_CASE(snapshots_make_room_on_a_full_disk) {
    disk_lab lab(2, 2);
    lab.settle_shards();
    lab.fill();
    lab.world.change_disk(lab.machine(2), {.capacity_bytes = lab.await(2, size_of_files("/"))});
    for (int round = 0; round < 60; ++round) {
        lab.write(12, 500);
    }
    BOOST_TEST(lab[2].has_event("journal_full"));
    lab.await_in_steps(200ms, [&] { return lab.write(12); });
    lab.lose_power();
    lab.start(2);
    BOOST_TEST(lab.held(2) == 12U);
}

BOOST_AUTO_TEST_CASE(a_failed_disk_confirms_nothing_until_snapshots_have_closed_the_gap) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    lab.fill();
    lab.world.change_disk(lab.machine(1), {.write_error_rate = 1'000'000});
    BOOST_TEST(!lab.write(2));
    BOOST_TEST(!lab.disk(1).accepts_changes);
    lab.world.change_disk(lab.machine(1), {});
    lab.await_in_steps(200ms, [&] { return lab.disk(1).accepts_changes; });
    lab.restart_all();
    BOOST_TEST(lab.held(1) == 12U);
}

BOOST_AUTO_TEST_CASE(peers_replace_damaged_snapshots) {
    disk_lab lab(2, 2);
    lab.settle_shards();
    lab.fill();
    const std::vector<std::string> files = lab.snapshots(2);
    lab.await(2, overwrite("/" + files.at(0), 0));
    lab.await(2, overwrite("/" + files.at(1), 5000));
    lab.await(2, overwrite("/manifest", 40));
    lab.restart_all();
    BOOST_TEST(lab[2].has_said(files[0] + " is missing or cannot be read"));
    BOOST_TEST(lab[2].has_said(files[1] + " cannot be read"));
    lab.await_in_steps(200ms, [&] { return !lab.disk(2).is_damaged; });
    lab.lose_power();
    lab.start(2);
    BOOST_TEST(lab.held(2) == 12U);
    BOOST_TEST(!lab.disk(2).is_damaged);
}

BOOST_AUTO_TEST_CASE(a_repair_rebuilds_the_manifest_and_keeps_the_intact_shards) {
    disk_lab lab(1, 1);
    lab.settle_shards();
    lab.fill();
    lab.await(1, copy_files_to("/copy"));
    const std::vector<std::string> files = lab.snapshots(1);
    lab.await(1, overwrite("/copy/" + files.at(0), 0));
    lab.await(1, overwrite("/copy/" + files.at(1), 5000));
    lab.await(1, overwrite("/copy/manifest", 40));
    lab.await(1, overwrite("/copy/manifest", 4096 + 40));
    const directory_report before = lab.await(1, repair_directory("/copy"));
    BOOST_TEST(!before.is_manifest_intact);
    BOOST_TEST(std::ranges::count(before.shards, false, &shard_report::is_snapshot_intact) == 2);
    BOOST_TEST(lab.await(1, inspect_directory("/copy", [](const record&) {})).is_intact());
    lab[1].options.directory = "/copy";
    lab.restart_all();
    std::erase_if(lab.written, [](const auto& each) { return replication::shard_of(each.first, 4) < 2; });
    BOOST_TEST((!lab.written.empty() && lab.held(1) == lab.written.size()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
