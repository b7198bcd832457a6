// A shard whose holders cannot be reached answers with errors. The scenario `shards` tries the same under random faults.
#include <phoenix/net/turn_budget.hpp>

#include "../node/removal_lab.hpp"
#include "../telemetry/scrape.hpp"
#include "keyspace/quorum_rules.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(holders_test)

namespace {

constexpr int held_keys = 48;

/// The answers to one read of each key.
struct held_answers {
    int found = 0;
    int missing = 0;
    int failed = 0;
    std::string error = {};
};

net::task<> write_held_key(placed_counters* through, std::string key, int* written) {
    const consistency_level level = consistency_level::majority.durable();
    const auto done = co_await through->space.update(through->increment, key, 1, call_options(level, 2s));
    *written += done ? 1 : 0;
}

net::task<> write_after_turns(placed_counters* through, int turns, int* written) {
    for (; turns > 0; --turns) {
        co_await net::next_turn();
    }
    const auto done = co_await through->space.update(through->increment, "key", 1,
                                                     call_options(consistency_level::all, 1min));
    *written += done ? 1 : 0;
}

net::task<> read_held_key(placed_counters* through, std::string key, consistency_level level,
                          held_answers* to) {
    const auto read = co_await through->space.read<crdt::resettable_counter>(key, call_options(level, 2s));
    ++(!read ? to->failed : read.value.value() != 0 ? to->found : to->missing);
    to->error = read ? to->error : read.reason;
}

struct holders_lab : removal_lab {
    holders_lab(std::size_t nodes, std::uint32_t copies, bool uses_raft, bool caches = false) {
        factor = copies;
        is_cache = caches;
        start(nodes, uses_raft);
    }

    /// Returns the number of confirmed writes.
    int write_all() {
        int written = 0;
        for (int key = 0; key < held_keys; ++key) {
            machine(1).here().spawn(write_held_key(placed(1), std::to_string(key), &written));
        }
        world.run_for(3s);
        return written;
    }

    held_answers read_all(std::size_t on, consistency_level level) {
        held_answers answers;

        for (int key = 0; key < held_keys; ++key) {
            machine(on).here().spawn(read_held_key(placed(on), std::to_string(key), level, &answers));
        }
        world.run_for(3s);
        return answers;
    }

    [[nodiscard]] keyspace_status status(std::size_t on) { return placed(on)->space.status(); }
};

} // namespace

BOOST_AUTO_TEST_CASE(an_emptied_copy_stays_closed_while_the_other_one_is_down) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        holders_lab here(5, 2, uses_raft);
        BOOST_TEST_REQUIRE(here.write_all() == held_keys);
        here.switch_off({4, 5});
        here.start_empty(here[4]);

        const held_answers during = here.read_all(1, consistency_level::local);
        BOOST_TEST(during.missing == 0);
        BOOST_TEST(during.failed > 0);
        BOOST_TEST(during.error.contains("its data may be on node 5"), during.error);
        BOOST_TEST(has_logged(here[4], "shard_closed"));
        BOOST_TEST(here.status(4).awaited_holders == ids{5});
        const auto metrics = testing::scrape(*here[1]);
        BOOST_TEST(metrics.value("phoenix_keyspace_unavailable_shards") > 0);
        BOOST_TEST(metrics.value("phoenix_keyspace_degraded_shards") >
                   metrics.value("phoenix_keyspace_unavailable_shards"));

        here.restart(here[5]);
        here.world.run_for(10s);
        BOOST_TEST(here.read_all(4, consistency_level::majority).found == held_keys);
        BOOST_TEST(here.status(1).is_settled());
    }
}

BOOST_AUTO_TEST_CASE(a_cache_prefers_misses_and_counts_them) {
    holders_lab here(5, 2, true, true);
    BOOST_TEST_REQUIRE(here.write_all() == held_keys);
    here.switch_off({4, 5});
    here.start_empty(here[4]);
    const held_answers during = here.read_all(1, consistency_level::local);
    BOOST_TEST(during.failed == 0);
    BOOST_TEST(during.missing > 0);
    BOOST_TEST(here.status(4).counters.opened_without_evidence > 0U);
    BOOST_TEST(here.status(4).loading == 0U);
    BOOST_TEST(has_logged(here[4], "shard_opened_without_evidence"));
}

BOOST_AUTO_TEST_CASE(a_cache_serves_shards_whose_replicas_are_all_down_and_gives_them_back) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        holders_lab here(5, 2, uses_raft, true);
        BOOST_TEST_REQUIRE(here.write_all() == held_keys);
        const std::size_t held = here.status(1).holding;
        here.switch_off({4, 5});
        here.world.run_for(15s);
        const held_answers during = here.read_all(1, consistency_level::local);
        BOOST_TEST(during.failed == 0, during.error);
        BOOST_TEST(during.missing > 0);

        here.restart(here[4]);
        here.restart(here[5]);
        here.world.run_for(20s);
        BOOST_TEST(here.read_all(1, consistency_level::local).found == held_keys);
        BOOST_TEST(here.status(1).is_settled());
        BOOST_TEST(here.status(1).holding == held);
    }
}

BOOST_AUTO_TEST_CASE(absent_nodes_stay_holders_until_their_loss_is_accepted) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        holders_lab here(5, 2, uses_raft);
        BOOST_TEST_REQUIRE(here.write_all() == held_keys);
        here.switch_off({4, 5});
        for (const node_id gone : {4, 5}) {
            BOOST_TEST(is_outcome(here.remove(1, gone, departure::for_good), rejected, "may lose all data"));
        }
        here.world.run_for(10s);
        const held_answers during = here.read_all(1, consistency_level::local);
        BOOST_TEST(during.missing == 0);
        BOOST_TEST(during.failed > 0);

        for (const node_id gone : {4, 5}) {
            BOOST_TEST_REQUIRE(here.remove(1, gone, departure::with_loss).is_ok());
        }
        here.world.run_for(10s);
        const held_answers after = here.read_all(1, consistency_level::majority);
        BOOST_TEST(after.missing == during.failed);
        BOOST_TEST(after.found == during.found);
        BOOST_TEST(here.write_all() == held_keys);
    }
}

BOOST_AUTO_TEST_CASE(with_raft_an_empty_copy_waits_only_for_the_holders_of_its_shard) {
    holders_lab here(5, 1, true);
    here.switch_off({4, 5});
    const std::size_t before = here.status(1).holding + here.status(2).holding + here.status(3).holding;
    BOOST_TEST_REQUIRE(here.remove(1, 4, departure::with_loss).is_ok());
    here.world.run_for(15s);
    BOOST_TEST(here.status(1).holding + here.status(2).holding + here.status(3).holding > before);
    BOOST_TEST(here.status(1).loading + here.status(2).loading + here.status(3).loading == 0U);
    for (std::uint32_t shard = 0; shard < 16; ++shard) {
        const shard_status status = here.placed(1)->space.status(shard);
        BOOST_TEST((status.holders == status.replicas || status.replicas == ids{5}));
    }
}

BOOST_AUTO_TEST_CASE(a_seed_that_has_lost_its_disk_forms_no_majority_with_a_stale_copy) {
    holders_lab here(3, 3, false);
    here.switch_off({3});
    BOOST_TEST_REQUIRE(here.write_all() == held_keys);
    here.switch_off({1, 2});
    here.start_empty(here[1]);
    here.restart(here[3]);
    here.world.run_for(20s);
    BOOST_TEST(here.read_all(3, consistency_level::majority).missing == 0);
    here.restart(here[2]);
    here.world.run_for(20s);
    BOOST_TEST(here.read_all(3, consistency_level::majority).found == held_keys);
}

BOOST_AUTO_TEST_CASE(a_node_whose_disk_hangs_follows_the_lists_that_only_record_holders) {
    holders_lab here(5, 2, true);
    here.world.stall_disk(here.machine(5), 10min);
    const std::uint64_t before = list_of(here[1]).status().number;
    here.switch_off({4});
    here.start_empty(here[4]);
    BOOST_TEST_REQUIRE(list_of(here[1]).status().number > before);
    BOOST_TEST(list_of(here[5]).status().number == list_of(here[1]).status().number);
}

BOOST_AUTO_TEST_CASE(a_single_node_reads_at_a_majority_but_cannot_write_at_one) {
    holders_lab here(1, 3, true);
    BOOST_TEST(here.write_all() == 0);
    BOOST_TEST(here.read_all(1, consistency_level::majority).found == held_keys);
}

BOOST_AUTO_TEST_CASE(a_write_that_waits_for_its_copy_to_confirm_is_answered_as_soon_as_it_does) {
    // A copy serves a few turns before it confirms. Without a disk or a peer, no later event causes a tick.
    for (int turns = 0; turns < 4; ++turns) {
        BOOST_TEST_INFO_SCOPE("turns " << turns);
        lab here;
        here.factor = 1;
        here.is_cache = true;
        here.common.bootstrap_expect = 1;
        test_node& only = here.add_host(no_service);
        here.restart(only);
        here.await([&] { return only.is_running() && here.placed(1)->space.status().unavailable == 0; });
        int written = 0;
        only.machine().here().spawn(write_after_turns(here.placed(1), turns, &written));
        here.world.run_for(100ms);
        BOOST_TEST(written == 1);
    }
}

BOOST_AUTO_TEST_CASE(half_of_the_copies_replace_the_others_only_once_these_are_no_holders) {
    using namespace detail;
    const witness newcomer{.node = 3, .heard = answer::closed, .is_holder = true};
    const witness survivor{1, standing::confirming, answer::open, true};
    const witness absent{2, standing::confirming, answer::none, true};
    const witness removed{2, standing::confirming, answer::none, false};
    BOOST_TEST(!is_quorum(std::vector{survivor, removed, newcomer}, 2));
    BOOST_TEST(is_census(std::vector{survivor, removed, newcomer}));
    BOOST_TEST(!is_census(std::vector{survivor, absent, newcomer}));
}

BOOST_AUTO_TEST_CASE(a_copy_that_opens_waits_for_an_unheard_holder_until_that_has_no_copy) {
    holders_lab here(0, 1, false);
    // Without a voter that has a disk, the list records no holders.
    here.common.raft_members = {.may_vote = false};
    here.common.members = {1, 2, 3, 4};
    here.start(4, false);
    here.switch_off({4});
    here.restart(here[1]);
    here.world.run_for(20s);
    BOOST_TEST(here.status(1).blocked_by.contains(4));
    here.restart(here[4]);
    here.world.run_for(20s);
    BOOST_TEST(here.status(1).blocked_by.empty());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
