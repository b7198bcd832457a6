// A member that is down, or whose disk has trouble, neither fills the memory of the others nor fails their writes.
#include <phoenix/replication/unstable.hpp>

#include "behaviour_lab.hpp"
#include "shard/shard.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace phoenix::replication::testing::behaviour {

BOOST_AUTO_TEST_SUITE(sick_member_test)

namespace {

using id_list = std::vector<node_id>;

constexpr std::size_t pinned_max = 20'000;

[[nodiscard]] node_options bounded(bool has_disk = true) {
    node_options options;
    options.gc.pinned_bytes_max = pinned_max;
    options.directory = has_disk ? "/" : "";
    options.tuning.durability.journal.segment_bytes = 65'536;
    return options;
}

[[nodiscard]] node_options limited() {
    node_options options;
    options.memory_max = 16UL * 1024 * 1024;
    return options;
}

[[nodiscard]] state_kind cache_kind(std::uint32_t factor, std::uint32_t shards, durability kept) {
    return {"cache",
            [factor, shards](node& self) {
                return std::make_unique<placed_adapter>(self, keyspace_options{"lab", shards, factor});
            },
            true, [kept](test_node& added) { added.types.add<words>(kept); }};
}

/// By default, the keyspace has one shard, whose replicas are `user` and `replicas`.
struct cache_lab : behaviour_lab {
    explicit cache_lab(std::uint32_t factor, const node_options& options = bounded(),
                       std::uint32_t shards = 1, durability kept = durability::interval)
        : behaviour_lab(cache_kind(factor, shards, kept), options) {}

    [[nodiscard]] placed_adapter& placed(node_id id) const {
        return dynamic_cast<placed_adapter&>(state(id));
    }

    /// Writes twice the bound in keys that expire after a second, and waits for the reaction. Returns the last refusal.
    std::string churn(node_id id) {
        std::string refusal;
        for (std::size_t index = 0; index < 2 * pinned_max / 200; ++index) {
            const std::string name = std::to_string(++keys) + std::string(200, 'k');
            const auto written = await(id, placed(id).space.update(placed(id).add_word, name, "tea",
                                                                   expiry::after(1s), request_timeout));
            refusal = written ? refusal : written.reason;
        }
        world.run_for(30s);
        return refusal;
    }

    /// Writes and removes twice the bound in keys.
    void leave_tombstones(node_id id) {
        for (std::size_t index = 0; index < 2 * pinned_max / 200; ++index) {
            const std::string name = std::to_string(++keys) + std::string(200, 'k');
            BOOST_TEST_REQUIRE(add(id, name, "tea").is_ok());
            remove(id, name);
        }
        world.run_for(30s);
    }

    /// Writes twice the limit of limited() in values that expire after a second. Returns the last refusal.
    std::string overfill(node_id id) {
        const std::string word(50'000, 'x');
        std::string refusal;
        for (std::size_t bytes = 0; bytes < 2 * limited().memory_max; bytes += word.size()) {
            const auto written =
                await(id, placed(id).space.update(placed(id).add_word, std::to_string(++keys), word,
                                                  expiry::after(1s), request_timeout));
            refusal = written ? refusal : written.reason;
            world.run_for(50ms);
        }
        return refusal;
    }

    [[nodiscard]] keyspace_status status(node_id id) const { return placed(id).space.status(); }

    void fill_disk(node_id id) {
        world.change_disk(machine(id), {.capacity_bytes = 1});
        node_id writer = 1;
        while (writer == id || !at(writer)->status().durability->accepts_changes) {
            writer = node_id(writer + 1);
        }
        for (int round = 0; round < 100 && at(id)->status().durability->accepts_changes; ++round) {
            at(writer)->open<words>("filler").update([](auto all) { all.add(std::string(30'000, 'x')); });
            pause();
        }
        BOOST_TEST_REQUIRE(!at(id)->status().durability->accepts_changes);
    }

    /// Each node must be able to write to all shards, and read its writes.
    void expect_writes(consistency_level level) {
        for (const node_id id : ids()) {
            for (int index = 0; index < 12; ++index) {
                const std::string name = std::to_string(++keys);
                const result<> written = add(id, name, "tea", level);
                BOOST_TEST_REQUIRE(written.is_ok(), to_string(written));
                BOOST_TEST_REQUIRE(read(id, name) == " tea");
            }
        }
    }

    std::size_t keys = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(beside_a_dead_replica_the_others_expire_early_instead_of_refusing_writes) {
    for (const std::uint32_t factor : {2U, 3U}) {
        BOOST_TEST_INFO_SCOPE("factor " << factor);
        cache_lab lab(factor, limited());
        lab.world.kill(lab.machine(lab.replicas[0]));
        BOOST_TEST(lab.overfill(lab.user) == "");
        BOOST_TEST(lab.status(lab.user).counters.early_expirations > 0U);
    }
}

BOOST_AUTO_TEST_CASE(the_last_replica_of_three_refuses_writes_rather_than_lose_confirmed_renewals) {
    cache_lab lab(3, limited());
    for (const node_id id : lab.replicas) {
        lab.world.kill(lab.machine(id));
    }
    BOOST_TEST(lab.overfill(lab.user) != "");
    BOOST_TEST(lab.status(lab.user).counters.early_expirations == 0U);
}

BOOST_AUTO_TEST_CASE(former_replicas_pin_data_only_within_the_bound_while_a_member_is_down) {
    cache_lab lab(3, bounded(false), 16);
    lab.world.kill(lab.machine(4));
    lab.add_node();
    lab.world.run_for(20s);
    for (int round = 0; round < 6; ++round) {
        lab.leave_tombstones(1);
    }
    for (const node_id id : {1, 2, 3, 5}) {
        BOOST_TEST(lab.status(id).pinned_bytes <= pinned_max);
    }
}

BOOST_AUTO_TEST_CASE(the_renewals_of_an_absent_replica_are_kept_while_there_is_memory) {
    cache_lab lab(2);
    const node_id away = lab.replicas[0];
    lab.put(lab.key, "tea");
    BOOST_TEST(lab.expire_after(lab.key, 10s));
    lab.pause();
    lab.set_cut_off(away, true);
    BOOST_TEST(lab.await(away, lab.state(away).expire_after(lab.key, std::nullopt)).value);
    BOOST_TEST(lab.churn(lab.user) == "");
    lab.set_cut_off(away, false);
    lab.world.run_for(20s);
    BOOST_TEST(lab.read(lab.user, lab.key) == " tea");
}

BOOST_AUTO_TEST_CASE(a_replica_returns_with_its_changes_but_without_the_data_whose_removal_is_forgotten) {
    cache_lab lab(2);
    const node_id away = lab.replicas[0];
    lab.put("removed", "tea");
    lab.set_cut_off(away, true);
    BOOST_TEST(lab.add(away, "unsent", "rum").is_ok());
    lab.remove(lab.user, "removed");
    lab.leave_tombstones(lab.user);
    BOOST_TEST(lab.status(lab.user).counters.early_collections > 0U);
    lab.set_cut_off(away, false);
    lab.world.run_for(20s);
    for (const node_id id : {lab.user, away}) {
        BOOST_TEST(lab.read(id, "unsent") + lab.read(id, "removed") == " rum");
    }
}

BOOST_AUTO_TEST_CASE(replicas_that_are_away_in_turn_both_forget_removals_and_bring_nothing_back) {
    cache_lab lab(2);
    const node_id first = lab.replicas[0];
    const node_id second = lab.user;
    lab.put("early", "tea");
    lab.put("late", "tea");
    lab.world.run_for(2s);
    lab.world.kill(lab.machine(first));
    lab.remove(second, "early");
    lab.leave_tombstones(second);
    BOOST_TEST(lab.status(second).counters.early_collections > 0U);
    lab.world.kill(lab.machine(second));
    lab.world.start(lab.machine(first));
    lab.world.run_for(20s);
    lab.remove(first, "late");
    lab.leave_tombstones(first);
    BOOST_TEST(lab.status(first).counters.early_collections > 0U);
    lab.world.start(lab.machine(second));
    lab.world.run_for(100s);
    for (const node_id id : {first, second}) {
        BOOST_TEST(lab.state(id).objects() == 0U);
        BOOST_TEST(lab.read(id, "early") + lab.read(id, "late") == "");
    }
}

BOOST_AUTO_TEST_CASE(a_full_or_hung_disk_pins_data_only_within_the_bound) {
    for (const bool is_full : {true, false}) {
        cache_lab lab(3);
        // The replica with the lowest id removes the expired objects.
        is_full ? lab.fill_disk(lab.user) : lab.world.stall_disk(lab.machine(lab.user), 1h);
        lab.world.run_for(1s);
        BOOST_TEST(lab.churn(lab.replicas[0]) == "");
        BOOST_TEST(lab.status(lab.replicas[0]).counters.collected_objects > 0U);
        BOOST_TEST(lab.status(lab.replicas[0]).pinned_bytes <= pinned_max);
    }
}

BOOST_AUTO_TEST_CASE(the_logs_of_the_shards_stay_within_their_limit_beside_a_dead_node_or_a_full_disk) {
    node_options options = bounded();
    options.tuning.keyspaces.log_bytes_max = options.tuning.delta.frames.frame_bytes_max;
    const std::size_t limit = options.tuning.keyspaces.log_bytes_max;
    for (const bool is_dead : {true, false}) {
        cache_lab lab(2, options);
        is_dead ? lab.world.kill(lab.machine(lab.replicas[0])) : lab.fill_disk(lab.replicas[0]);
        for (std::size_t bytes = 0; bytes < 2 * limit; bytes += 50'000) {
            BOOST_TEST(lab.add(lab.user, std::to_string(bytes), std::string(50'000, 'x')).is_ok());
            lab.pause();
        }
        BOOST_TEST(unstable::raw(lab.placed(lab.user).space).serving_copy(0)->delta().log().bytes() <= limit);
    }
}

BOOST_AUTO_TEST_CASE(a_full_disk_does_not_keep_the_shards_of_other_nodes_from_forgetting) {
    cache_lab lab(2);
    node_id bystander = 1;
    while (lab.state(bystander).is_replica_of(lab.key)) {
        bystander = node_id(bystander + 1);
    }
    lab.fill_disk(bystander);
    lab.world.kill(lab.machine(lab.replicas[0]));
    lab.leave_tombstones(lab.user);
    BOOST_TEST(lab.status(lab.user).pinned_bytes <= pinned_max);
}

BOOST_AUTO_TEST_CASE(a_removed_replica_is_replaced_beside_a_node_whose_disk_is_full) {
    cache_lab lab(3);
    lab.add_node();
    lab.world.run_for(5s);
    lab.settle_state();
    const id_list replicas = lab.placed(1).space.status(0).replicas;
    BOOST_TEST_REQUIRE(lab.add(replicas[0], lab.key, "tea", consistency_level::all).is_ok());
    lab.fill_disk(replicas[1]);
    lab.world.kill(lab.machine(replicas[2]));
    lab.world.run_for(1s);
    BOOST_TEST_REQUIRE(lab.forget(lab[replicas[0]], replicas[2]).is_ok());
    lab.world.run_for(20s);
    // Only the newcomer can complete this majority.
    BOOST_TEST(to_string(lab.add(replicas[0], lab.key, "rum", consistency_level::majority.durable())) ==
               "ok");
}

BOOST_AUTO_TEST_CASE(one_full_failed_or_hung_disk_fails_no_write) {
    const std::vector<std::function<void(cache_lab&)>> faults{
        [](cache_lab& lab) { lab.fill_disk(lab.user); },
        [](cache_lab& lab) { lab.world.change_disk(lab.machine(lab.user), {.write_error_rate = 1'000'000}); },
        [](cache_lab& lab) { lab.world.stall_disk(lab.machine(lab.user), 1min); }};
    const std::vector<std::pair<durability, consistency_level>> demands{
        {durability::disk, consistency_level::local},
        {durability::interval, consistency_level::local.durable()},
        {durability::interval, consistency_level::majority.durable()}};
    for (const auto& fault : faults) {
        for (const auto& [kept, level] : demands) {
            cache_lab lab(3, bounded(), 4, kept);
            // The first write to a disk that has just failed or hung is applied before anybody knows.
            fault(lab);
            lab.expect_writes(level);
            lab.world.change_disk(lab.machine(lab.user), {});
            lab.world.run_for(90s);
            const std::uint64_t forwarded = lab.placed(lab.user).space.status().counters.forwarded;
            BOOST_TEST(lab.add(lab.user, lab.key, "tea", consistency_level::all.durable()).is_ok());
            BOOST_TEST(lab.placed(lab.user).space.status().counters.forwarded == forwarded);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_write_is_rejected_if_the_disks_of_all_replicas_are_full) {
    cache_lab lab(2);
    lab.fill_disk(lab.user);
    lab.fill_disk(lab.replicas[0]);
    for (const node_id id : lab.ids()) {
        BOOST_TEST(lab.add(id, lab.key, "tea").error == make_error_code(errc::storage_full));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::behaviour
