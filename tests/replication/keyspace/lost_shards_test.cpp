// A shard that has lost all its copies answers with errors until the loss is accepted.
#include <phoenix/net/file.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/inspection.hpp>

#include "../node/removal_lab.hpp"
#include "keyspace/rendezvous.hpp"
#include "storage/file_io.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(lost_shards_test)

namespace {

constexpr int losable_keys = 48;

enum class member_kind : std::uint8_t { gossiped, configured, raft };

struct losable_reads {
    int found = 0;
    int missing = 0;
    int failed = 0;
    std::string error = {};
};

net::task<> write_losable_key(placed_counters* through, std::string key, int* written) {
    const auto done =
        co_await through->space.update(through->increment, key, 1, call_options(consistency_level::all, 2s));
    *written += done ? 1 : 0;
}

net::task<> read_losable_key(placed_counters* through, std::string key, losable_reads* to) {
    const auto read = co_await through->space.read<crdt::resettable_counter>(key, 1s);
    ++(!read ? to->failed : read.value.value() != 0 ? to->found : to->missing);
    to->error = read ? to->error : read.reason;
}

net::task<> damage_journal(std::string directory) {
    const std::vector<std::string> files = co_await net::list_directory(directory);
    const std::vector<std::byte> noise(64, std::byte{0x5a});
    for (const std::string& name : files) {
        if (name.starts_with("segment-")) {
            net::file damaged = co_await net::file::open(directory + "/" + name, write_existing);
            co_await damaged.write_at(5000, noise);
        }
    }
}

net::task<> repair_objects() {
    const directory_report found = co_await repair_directory("/objects");
    static_cast<void>(found);
}

/// Four nodes with a filled keyspace.
struct losing_lab : removal_lab {
    losing_lab() = default;

    losing_lab(member_kind kind, std::uint32_t copies, bool keeps_data, bool caches = false) {
        is_cache = caches;
        add_hosts(kind, copies, keeps_data);
        restart_all();
        if (has_raft) {
            BOOST_TEST_REQUIRE(await(at(1), list_of(at(1)).bootstrap()).is_ok());
            world.run_for(4s);
        }
        BOOST_TEST_REQUIRE(write_all() == losable_keys);
    }

    void add_hosts(member_kind kind, std::uint32_t copies, bool keeps_data) {
        factor = copies;
        has_raft = kind == member_kind::raft;
        while (nodes().size() < 4) {
            test_node& added = add_host(has_raft ? disk : no_service);
            added.options.directory = keeps_data ? "/objects" : "";
            added.options.peers = addresses(4);
            added.options.members = kind == member_kind::configured ? ids{1, 2, 3, 4} : ids();
            world.kill(added.machine());
        }
    }

    /// Opens a second keyspace on these running nodes, now and after each restart, with `second_options`.
    void add_keyspace(std::initializer_list<std::size_t> on, std::uint32_t shards, std::uint32_t copies = 1) {
        second_options.shards = shards;
        second_options.factor = copies;
        for (const std::size_t id : on) {
            const auto open = [this, id](node& self) {
                second[id] = &self.open_keyspace(second_options);
            };
            open(*at(id));
            at(id).on_start = [open, before = at(id).on_start](node& self) {
                before(self);
                open(self);
            };
        }
    }

    void restart_all() {
        shut_down();
        world.run_for(100ms);
        start_machines();
        world.run_for(15s);
    }

    int write_all() {
        int written = 0;
        for (int key = 0; key < losable_keys; ++key) {
            machine(1).here().spawn(write_losable_key(placed(1), std::to_string(key), &written));
        }
        world.run_for(3s);
        return written;
    }

    void begin_reads(std::size_t on, losable_reads& answers) {
        for (int key = 0; key < losable_keys; ++key) {
            machine(on).here().spawn(read_losable_key(placed(on), std::to_string(key), &answers));
        }
    }

    losable_reads read_all(std::size_t on) {
        losable_reads answers;
        begin_reads(on, answers);
        world.run_for(1500ms);
        return answers;
    }

    /// Starts the nodes that are down. Some read is under way at each of the two nodes at every moment after that.
    void restart_without_a_miss(std::size_t survivor, std::size_t restarted) {
        start_machines();
        await([&] { return at(restarted).is_running(); });
        losable_reads answers;
        for (int round = 0; round < 16; ++round) {
            begin_reads(survivor, answers);
            begin_reads(restarted, answers);
            world.run_for(900ms);
        }
        world.run_for(1s);
        BOOST_TEST(answers.missing == 0);
    }

    /// Returns the number of lost keys.
    int expect_loss() {
        const losable_reads answers = read_all(2);
        BOOST_TEST(answers.missing == 0);
        BOOST_TEST((answers.failed > 0 && answers.found > 0));
        BOOST_TEST(answers.error.contains("departure::with_loss"), answers.error);
        const cluster_health health = await(at(2), check_health(*at(2)));
        BOOST_TEST((health.level == health_level::down));
        BOOST_TEST(health.summary.contains("--accept-loss"), health.summary);
        return answers.failed;
    }

    /// Follows the advice of the verdict.
    void accept_loss(int lost_keys) {
        remove_named_nodes();
        const losable_reads answers = read_all(2);
        BOOST_TEST(answers.missing == lost_keys);
        expect_recovery();
    }

    void remove_named_nodes() {
        for (std::uint32_t shard = 0; shard < 16; ++shard) {
            // Each damaged copy is named in turn.
            for (int round = 0; round < 2; ++round) {
                const node_id named = placed(2)->space.status(shard).lost_with;
                if (named == 0) {
                    break;
                }
                switch_off({named});
                BOOST_TEST(!remove(2, named, departure::for_good).is_ok());
                BOOST_TEST_REQUIRE(is_outcome(remove(2, named, departure::with_loss), ok, "loses all data"));
                world.run_for(5s);
                empty_directory(at(named));
                world.start(machine(named));
                world.run_for(15s);
            }
        }
    }

    void expect_recovery() {
        const losable_reads answers = read_all(2);
        BOOST_TEST(answers.failed == 0, answers.error);
        BOOST_TEST(write_all() == losable_keys);
        const cluster_health health = await(at(2), check_health(*at(2)));
        BOOST_TEST((health.level == health_level::ok), health.summary);
    }

    /// Starts the nodes that are down, and damages the journals of these.
    void start_damaged(std::initializer_list<std::size_t> damaged) {
        for (const std::size_t id : damaged) {
            at(id).prepare = [] {
                return damage_journal("/objects");
            };
        }
        start_machines();
        world.run_for(15s);
        for (const std::size_t id : damaged) {
            BOOST_TEST_REQUIRE(has_logged(at(id), "data_damaged"));
            at(id).prepare = [&which = at(id)] {
                return prepare_disk(which.options);
            };
        }
    }

    void add_fifth_node() {
        test_node& added = add_host(has_raft ? disk : no_service);
        added.options.directory = "/objects";
        added.options.peers = addresses(4);
        restart(added);
        world.run_for(15s);
    }

    void empty_directory(test_node& emptied) const {
        if (has_raft) {
            use_directory(emptied, emptied.options.raft.directory + "-new");
        }
        emptied.options.directory += emptied.options.directory.empty() ? "" : "-new";
    }

    keyspace_options second_options{.name = "second"};
    std::map<std::size_t, keyspace*> second;
};

constexpr member_kind member_kinds[] = {member_kind::gossiped, member_kind::configured, member_kind::raft};

} // namespace

BOOST_AUTO_TEST_CASE(factor_one_needs_a_disk_unless_the_keyspace_is_a_cache) {
    testing::test_cluster here;
    const test_node& only = here.add();
    here.settle();
    const auto names_remedies = [](const std::system_error& e) {
        const std::string text = e.what();
        return e.code() == errc::invalid_options && text.contains("directory") && text.contains("is_cache");
    };
    const keyspace_options single{.name = "carts", .shards = 1, .factor = 1};
    BOOST_CHECK_EXCEPTION((void)only->open_keyspace(single), std::system_error, names_remedies);
    BOOST_CHECK_NO_THROW((void)only->open_keyspace({.name = "carts", .factor = 1, .is_cache = true}));
    BOOST_CHECK_NO_THROW((void)only->open_keyspace({.name = "others", .shards = 1, .factor = 2}));
}

BOOST_AUTO_TEST_CASE(keys_fail_after_all_their_replicas_have_crashed_without_disks) {
    for (const member_kind kind : member_kinds) {
        BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind));
        losing_lab here(kind, 2, false);
        // The survivors still have their links to the former processes.
        here.world.lose_power(here.machine(3));
        here.world.lose_power(here.machine(4));
        here.world.run_for(10ms);
        here.restart_without_a_miss(1, 3);
        const int lost = here.expect_loss();
        BOOST_TEST(has_logged(here[3], "shard_lost"));

        for (const test_node& each : here.nodes()) {
            here.restart(each);
            here.world.run_for(10s);
        }
        BOOST_TEST(here.expect_loss() == lost);
        here.accept_loss(lost);
    }
}

BOOST_AUTO_TEST_CASE(keys_fail_after_their_only_disk_was_replaced) {
    for (const member_kind kind : member_kinds) {
        for (const bool stops_all : {false, true}) {
            BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind) << ", stops_all " << stops_all);
            losing_lab here(kind, 1, true);
            stops_all ? here.switch_off({1, 2, 3, 4}) : here.switch_off({4});
            here.empty_directory(here[4]);
            here.restart_without_a_miss(1, 4);
            const int lost = here.expect_loss();
            here.restart_all();
            BOOST_TEST(here.expect_loss() == lost);
            here.accept_loss(lost);
            here.restart_all();
            BOOST_TEST(here.read_all(1).found == losable_keys);
        }
    }
}

BOOST_AUTO_TEST_CASE(nodes_without_any_shard_of_a_keyspace_remember_it_across_a_restart_of_all) {
    for (const member_kind kind : member_kinds) {
        BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind));
        losing_lab here(kind, 2, true);
        here.add_keyspace({1, 2, 3, 4}, 1);
        here.world.run_for(3s);
        const node_id holder = here.second[1]->status(0).replicas.at(0);
        here.switch_off({1, 2, 3, 4});
        here.empty_directory(here[holder]);
        here.restart_all();
        for (const auto& [id, space] : here.second) {
            BOOST_TEST((space->status().unavailable == 1U && space->status(0).lost_with == holder));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_lost_shard_that_has_moved_to_a_new_member_stays_lost_across_a_restart_of_all) {
    for (const member_kind kind : {member_kind::gossiped, member_kind::raft}) {
        BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind));
        losing_lab here(kind, 1, true);
        here.switch_off({4});
        here.start_empty(here[4]);
        const int lost = here.expect_loss();
        here.add_fifth_node();
        here.restart_all();
        BOOST_TEST(here.expect_loss() == lost);
        here.accept_loss(lost);
        here.restart_all();
        BOOST_TEST(here.read_all(5).found == losable_keys);
    }
}

BOOST_AUTO_TEST_CASE(keys_fail_if_all_nodes_restart_and_the_journals_of_their_replicas_are_gone) {
    for (const bool damages_all : {false, true}) {
        BOOST_TEST_INFO_SCOPE("damages_all " << damages_all);
        losing_lab here(member_kind::gossiped, 2, true);
        here.add_keyspace({1, 2, 3, 4}, 1, 2);
        here.world.run_for(3s);
        const ids damaged = damages_all ? ids{1, 2, 3, 4} : here.second[1]->status(0).replicas;
        here.switch_off({1, 2, 3, 4});
        for (const node_id id : damaged) {
            for (const net::sim::stored_file& file : here.world.list_files(here.machine(id), "/objects")) {
                if (file.path.contains("segment-")) {
                    here.world.damage_file(here.machine(id), {file.path});
                }
            }
        }
        here.restart_all();
        BOOST_TEST_REQUIRE(has_logged(here[damaged.front()], "data_damaged"));
        BOOST_TEST(here.read_all(2).missing == 0);
        BOOST_TEST(here.second[1]->status().unavailable == 1U);
        BOOST_TEST(std::ranges::count(damaged, here.second[1]->status(0).lost_with) == 1);
    }
}

BOOST_AUTO_TEST_CASE(a_crash_during_the_first_start_is_no_loss) {
    for (net::nanoseconds delay = 372us; delay < 1s; delay *= 2) {
        BOOST_TEST_INFO_SCOPE("the disk hangs after " << delay.count() << " ns");
        losing_lab here;
        here.add_hosts(member_kind::gossiped, 1, true);
        for (const std::size_t id : {1, 2, 3}) {
            here.world.start(here.machine(id));
        }
        here.world.run_for(1s);
        here.world.start(here.machine(4));
        here.world.run_for(delay);
        here.world.stall_disk(here.machine(4), 5s);
        here.world.run_for(4s);
        here.world.lose_power(here.machine(4));
        here.restart_all();
        here.expect_recovery();
    }
}

BOOST_AUTO_TEST_CASE(a_crash_of_a_formerly_emptied_node_while_a_keyspace_opens_is_no_loss) {
    for (const member_kind kind : {member_kind::gossiped, member_kind::raft}) {
        BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind));
        losing_lab here(kind, 2, true);
        here.switch_off({4});
        here.start_empty(here[4]);
        here.world.stall_disk(here.machine(4), 6s);
        here.add_keyspace({1, 2, 3, 4}, 16);
        here.world.run_for(5s);
        here.world.lose_power(here.machine(4));
        here.restart_all();
        BOOST_TEST(here.second[1]->status().unavailable == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_shard_begins_only_once_half_of_the_members_have_said_that_it_is_new) {
    losing_lab here(member_kind::raft, 2, true);
    here.switch_off({4});
    here.add_keyspace({1}, 16);
    here.world.run_for(15s);
    BOOST_TEST(here.second[1]->status().unavailable == 16U);
    here.add_keyspace({2, 3}, 16);
    here.world.run_for(2s);
    const keyspace_status status = here.second[1]->status();
    BOOST_TEST((status.holding > 0U && status.loading == 0U));
}

BOOST_AUTO_TEST_CASE(a_new_shard_confirms_nothing_until_a_majority_has_stored_that_it_exists) {
    losing_lab here(member_kind::gossiped, 2, true);
    here.world.stall_disk(here.machine(3), 6s);
    here.world.stall_disk(here.machine(4), 1min);
    here.add_keyspace({1, 2, 3, 4}, 16);
    here.world.run_for(5s);
    BOOST_TEST(here.second[1]->status().holding == 0U);
    here.world.run_for(3s);
    const keyspace_status status = here.second[1]->status();
    BOOST_TEST((status.holding > 0U && status.loading == 0U));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_handed_a_shard_over_is_not_named_for_its_loss) {
    losing_lab here(member_kind::gossiped, 1, true);
    here.add_fifth_node();
    here.switch_off({1, 2, 3, 4, 5});
    here.empty_directory(here[5]);
    here.restart_all();
    for (std::uint32_t shard = 0; shard < 16; ++shard) {
        const shard_status status = here.placed(2)->space.status(shard);
        BOOST_TEST(status.lost_with == (status.replicas == ids{5} ? 5U : 0U));
    }
    here.accept_loss(here.expect_loss());
}

BOOST_AUTO_TEST_CASE(keys_fail_if_all_their_copies_are_damaged) {
    losing_lab here(member_kind::gossiped, 2, true);
    here.switch_off({3, 4});
    for (const std::size_t id : {3, 4}) {
        here[id].prepare = [] {
            return damage_journal("/objects");
        };
    }
    here.restart_without_a_miss(1, 3);
    BOOST_TEST_REQUIRE((has_logged(here[3], "data_damaged") && has_logged(here[4], "data_damaged")));
    here.expect_loss();
}

BOOST_AUTO_TEST_CASE(a_damaged_copy_is_no_source_for_an_emptied_one) {
    losing_lab here(member_kind::gossiped, 2, true);
    here.switch_off({1, 2, 3, 4});
    // No other disk shows that the keyspace was in use.
    for (const std::size_t id : {1, 2, 4}) {
        here.empty_directory(here[id]);
        here[id].options.life.starts_leniently = true;
    }
    std::size_t held = 0;
    here.start_damaged({3});
    for (std::uint32_t shard = 0; shard < 16; ++shard) {
        const shard_status status = here.placed(3)->space.status(shard);
        if (std::ranges::count(status.replicas, node_id(3)) != 0) {
            ++held;
            BOOST_TEST((status.role == shard_role::loading && status.lost_with != 0), "shard " << shard);
        }
    }
    BOOST_TEST(held > 0U);
}

BOOST_AUTO_TEST_CASE(damaged_copies_stay_closed_until_their_loss_is_accepted_or_they_are_repaired) {
    for (const bool repairs : {false, true}) {
        BOOST_TEST_INFO_SCOPE("repairs " << repairs);
        losing_lab here(member_kind::gossiped, 2, true);
        here.switch_off({1, 2, 3, 4});
        here.start_damaged({3, 4});
        const int lost = here.expect_loss();
        here.add_fifth_node();
        BOOST_TEST(here.expect_loss() == lost);
        if (repairs) {
            here.switch_off({3});
            here[3].prepare = repair_objects;
            here.start_machines();
            here.world.run_for(15s);
        } else {
            here.remove_named_nodes();
        }
        here.expect_recovery();
    }
}

BOOST_AUTO_TEST_CASE(only_a_removal_with_loss_gives_up_a_shard_that_has_moved_away_from_the_emptied_node) {
    losing_lab here(member_kind::raft, 1, true);
    here.switch_off({4});
    here.add_fifth_node();
    here.empty_directory(here[4]);
    here.start_machines();
    here.world.run_for(15s);
    std::vector<std::uint32_t> moved;
    for (std::uint32_t shard = 0; shard < 16; ++shard) {
        const shard_status status = here.placed(2)->space.status(shard);
        if (status.lost_with == 4 && status.replicas == ids{5}) {
            moved.push_back(shard);
        }
    }
    BOOST_TEST_REQUIRE(!moved.empty());
    here.switch_off({4});
    const std::string reason = here.remove(2, 4, departure::for_good).reason;
    const std::size_t begin = reason.find("all data of shard");
    BOOST_TEST_REQUIRE(begin != std::string::npos, reason);
    const std::string listed = reason.substr(begin, reason.find(" of 'placed'") - begin) + ",";
    for (const std::uint32_t shard : moved) {
        BOOST_TEST(listed.contains(" " + std::to_string(shard) + ","), reason);
    }
}

BOOST_AUTO_TEST_CASE(a_disk_that_was_replaced_earlier_casts_no_doubt_on_a_new_keyspace) {
    for (const member_kind kind : {member_kind::gossiped, member_kind::raft}) {
        BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind));
        losing_lab here(kind, 2, true);
        here.switch_off({1});
        here.empty_directory(here[1]);
        here.start_machines();
        here.world.run_for(15s);
        keyspace* added = nullptr;
        for (test_node& each : here.nodes()) {
            each.on_start = [&added, before = each.on_start](node& self) {
                before(self);
                added = &self.open_keyspace({.name = "added", .shards = 16, .factor = 1});
            };
            here.restart(each, net::sim::ending::stopped);
            here.world.run_for(1s);
        }
        here.world.run_for(15s);
        BOOST_TEST(added->status().unavailable == 0U);
        here.shut_down();
    }
}

BOOST_AUTO_TEST_CASE(an_emptied_node_that_has_opened_alone_opens_no_shard_even_after_restarts) {
    for (const bool restarts_alone : {false, true}) {
        BOOST_TEST_INFO_SCOPE("restarts_alone " << restarts_alone);
        losing_lab here(member_kind::gossiped, 1, true);
        here.switch_off({4});
        here.empty_directory(here[4]);
        here[4].options.peers.clear();
        here.partition({4});
        here.world.start(here.machine(4));
        here.world.run_for(10s);
        if (restarts_alone) {
            here.restart(here[4]);
            here.world.run_for(10s);
        }
        BOOST_TEST_REQUIRE(here.placed(4)->space.status().holding == 0U);
        here.heal();
        here.world.run_for(15s);
        const int lost = here.expect_loss();
        here.restart(here[4]);
        here.world.run_for(15s);
        BOOST_TEST(here.expect_loss() == lost);
    }
}

BOOST_AUTO_TEST_CASE(a_shard_that_has_opened_alone_confirms_nothing_while_a_member_has_not_announced) {
    losing_lab here;
    here.factor = 1;
    here.common.bootstrap_expect = 1;
    const test_node& first = here.add_host(no_service);
    here.world.run_for(5s);
    BOOST_TEST_REQUIRE(here.write_all() == losable_keys);
    test_node& silent = here.add_host(no_service);
    const auto open = std::exchange(silent.on_start, [](node&) {});
    silent.options.peers = {first.address()};
    here.restart(silent);
    here.world.run_for(5s);
    here.switch_off({2});
    here.add_host(no_service, &first);
    here.world.run_for(15s);
    BOOST_TEST(here.write_all() == 0);

    silent.on_start = open;
    silent.options.peers.push_back(here[3].address());
    here.start_machines();
    here.world.run_for(15s);
    BOOST_TEST(here.write_all() == losable_keys);
    here.switch_off({1});
    here[1].options.peers = here.addresses(3);
    here.start_empty(here[1]);
    here.expect_loss();
}

BOOST_AUTO_TEST_CASE(an_empty_keyspace_can_return_to_its_number_of_shards_and_only_lost_ones_stay_closed) {
    for (const bool loses : {false, true}) {
        BOOST_TEST_INFO_SCOPE("loses " << loses);
        losing_lab here(member_kind::gossiped, 2, true);
        here.add_keyspace({1, 2, 3, 4}, 16);
        here.world.run_for(3s);
        if (loses) {
            here.switch_off({4});
            here.start_empty(here[4]);
        }
        const std::size_t lost = here.second[1]->status().unavailable;
        BOOST_TEST_REQUIRE((lost > 0) == loses);
        for (const std::uint32_t shards : {8U, 16U}) {
            here.second_options.shards = shards;
            here.restart_all();
        }
        BOOST_TEST(here.second[1]->status().unavailable == lost);
    }
}

BOOST_AUTO_TEST_CASE(the_keeper_of_a_lost_shard_cannot_leave_unless_the_keyspace_has_become_a_cache) {
    losing_lab here(member_kind::raft, 2, true);
    // The shard must move to the fifth node, so that its keeper is no replica, and has no copy.
    const ids members{1, 2, 3, 4, 5};
    while (assign_shards(keyspace_id(here.second_options.name), 1, members, 1)[0].front() != 5) {
        here.second_options.name += "+";
    }
    here.add_keyspace({1, 2, 3, 4}, 1);
    here.world.run_for(3s);
    const node_id keeper = here.second[1]->status(0).replicas.at(0);
    here.add_fifth_node();
    here.switch_off({keeper});
    here.add_keyspace({5}, 1);
    here.start_empty(here[keeper]);
    const shard_status status = here.second[keeper]->status(0);
    BOOST_TEST_REQUIRE((status.role == shard_role::none && status.lost_with == keeper));
    BOOST_TEST(is_outcome(here.await(here[keeper], list_of(here[keeper]).leave(10s)), unknown,
                          "has not moved to other members"));
    BOOST_TEST(listed_by(here[5]) == members);

    here.second_options.is_cache = true;
    here.restart_all();
    BOOST_TEST(is_outcome(here.await(here[keeper], list_of(here[keeper]).leave(10s)), ok, ""));
}

BOOST_AUTO_TEST_CASE(a_repair_reopens_the_only_copy_even_if_nothing_of_it_is_left) {
    for (const bool has_snapshots : {true, false}) {
        BOOST_TEST_INFO_SCOPE("has_snapshots " << has_snapshots);
        losing_lab here(member_kind::gossiped, 1, true);
        if (has_snapshots) {
            here[4].options.tuning.durability.snapshot_after_bytes = 1;
            here.restart_all();
            for (int round = 0; round < 8; ++round) {
                BOOST_TEST_REQUIRE(here.write_all() == losable_keys);
            }
        }
        here.switch_off({4});
        for (const net::sim::stored_file& file : here.world.list_files(here.machine(4), "/objects")) {
            if (has_snapshots && file.path.contains("shard-")) {
                here.world.damage_file(here.machine(4), {file.path});
            } else if (!has_snapshots && file.path.contains("segment-")) {
                here.world.damage_file(here.machine(4), {file.path, net::sim::file_damage::kind::cut, 512});
            }
        }
        here[4].prepare = repair_objects;
        here.start_machines();
        here.world.run_for(15s);
        here.expect_recovery();
    }
}

BOOST_AUTO_TEST_CASE(a_repaired_copy_does_not_wait_for_the_batches_of_its_lost_snapshot) {
    losing_lab here(member_kind::gossiped, 1, true);
    here[4].options.tuning.durability.snapshot_after_bytes = 1;
    here.restart_all();
    const auto list_snapshots = [&] {
        std::vector<net::sim::stored_file> files = here.world.list_files(here.machine(4), "/objects");
        std::erase_if(files, [](const auto& each) { return !each.path.contains("shard-"); });
        return files;
    };
    // Each snapshot must have the first batches of the present incarnation.
    const std::vector<net::sim::stored_file> first = list_snapshots();
    const auto is_unchanged = [&](const net::sim::stored_file& file) {
        return std::ranges::any_of(first, [&](const auto& each) {
            return each.path == file.path && each.used_bytes == file.used_bytes;
        });
    };
    BOOST_TEST_REQUIRE(!first.empty());
    for (int round = 0; std::ranges::any_of(list_snapshots(), is_unchanged); ++round) {
        BOOST_TEST_REQUIRE(round < 100);
        BOOST_TEST_REQUIRE(here.write_all() == losable_keys);
    }
    // Only the journal has these batches. Without the snapshots, they follow a gap.
    BOOST_TEST_REQUIRE(here.write_all() == losable_keys);
    here.switch_off({4});
    for (const net::sim::stored_file& file : list_snapshots()) {
        here.world.damage_file(here.machine(4), {file.path});
    }
    here[4].prepare = repair_objects;
    here.start_machines();
    here.world.run_for(2s);
    BOOST_TEST(here.read_all(2).found == losable_keys);
    here.expect_recovery();
}

BOOST_AUTO_TEST_CASE(a_cache_and_a_cluster_without_survivors_begin_anew) {
    for (const member_kind kind : {member_kind::gossiped, member_kind::raft}) {
        for (const bool is_cache : {false, true}) {
            BOOST_TEST_INFO_SCOPE("kind of list " << static_cast<int>(kind) << ", is_cache " << is_cache);
            losing_lab here(kind, 2, false, is_cache);
            is_cache ? here.switch_off({3, 4}) : here.switch_off({1, 2, 3, 4});
            here.start_machines();
            here.world.run_for(15s);
            const losable_reads answers = here.read_all(1);
            BOOST_TEST(answers.failed == 0, answers.error);
            BOOST_TEST(answers.missing > 0);
            BOOST_TEST(!has_logged(here[3], "shard_lost"));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
