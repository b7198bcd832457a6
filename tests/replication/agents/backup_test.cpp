// Backups of the fields of agents, and restores into the same cluster, a new one, and another release.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../persistence/whole_files.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <ranges>

namespace phoenix::replication::agents::backup_tests {

using namespace std::chrono_literals;
using replication::testing::load_whole_file;
using replication::testing::store_whole_file;
using testing::error_of;
using testing::says;

struct order {
    field<int> draft{policy::local};
    field<std::string> name{policy::crdt.with_factor(1)};
    field<int> everywhere{policy::crdt.on_all_nodes()};
    field<int> agreed{policy::consensus};
    field<int> lease{policy::consensus.with_ttl(1h)};
    field<int> cached{policy::cache};
    field<counter> hits{policy::persistent.with_factor(2)};
    field<counter> agreed_hits{policy::consensus};
    field<log<int>> history;
};

/// The same kind in a later release, with other tiers and factors, and another type for `name`.
struct later_order {
    field<int> name;
    field<int> agreed{policy::persistent};
    field<counter> hits{policy::consensus};
    field<counter> agreed_hits{policy::local};
};

struct tally {
    field<crdt::pn_counter> total;
    field<crdt::rw_set<int>> members;
};

template <class State>
struct backup_lab : testing::state_lab<State> {
    explicit backup_lab(const net::sim::plan& plan = {}) : testing::state_lab<State>(3, plan) {
        this->bootstrap();
    }

    backup_summary save() { return this->await(1, write_backup(this->node(1), "/monday")); }

    restore_result restore(restore_options options = {}) {
        restore_result done = this->await(1, restore_backup(this->node(1), "/monday", std::move(options)));
        this->propagate();
        return done;
    }
};

constexpr int order_count = 30;
/// The fields of an order that a backup has, and those of them that a restore writes.
constexpr std::uint64_t saved_fields = 7;
constexpr std::uint64_t restored_fields = 6;

struct order_lab : backup_lab<order> {
    using backup_lab::backup_lab;

    void fill() {
        for (int number = 0; number < order_count; ++number) {
            agent<order>& each = open<order>(2, std::to_string(number));
            for (field<int>* const plain :
                 {&each.draft, &each.everywhere, &each.agreed, &each.lease, &each.cached}) {
                apply(2, plain->set(number));
            }
            apply(2, each.name.set("tea"));
            apply(2, each.hits.update([](auto hits) { hits.increment(5); }));
            apply(2, each.agreed_hits.update([](auto hits) { hits.decrement(2); }));
            apply(2, each.history.update([](auto history) {
                history.append(1);
                history.append(2);
            }));
        }
        propagate();
    }

    void expect_filled() {
        for (int number = 0; number < order_count; ++number) {
            agent<order>& each = open<order>(3, std::to_string(number));
            BOOST_TEST(value_of(3, each.name.read()) == "tea");
            BOOST_TEST(value_of(3, each.everywhere.read()) == number);
            BOOST_TEST(value_of(3, each.agreed.read()) == number);
            BOOST_TEST(value_of(3, each.hits.read()).value() == 5);
            BOOST_TEST(value_of(3, each.agreed_hits.read()).value() == -2);
            BOOST_TEST(std::ranges::equal(value_of(3, each.history.read()), std::vector{1, 2}));
        }
    }
};

BOOST_AUTO_TEST_SUITE(agent_backup_test)

BOOST_AUTO_TEST_CASE(a_restore_undoes_the_removal_of_agents_once_and_revives_no_lease) {
    order_lab lab;
    lab.fill();
    const backup_summary saved = lab.save();
    BOOST_TEST(saved.fields == order_count * saved_fields);
    BOOST_TEST(
        (saved.objects == 0 && saved.keyspaces.empty() && saved.groups.empty() && saved.omitted.empty()));
    for (int number = 0; number < order_count; ++number) {
        lab.apply(2, lab.open<order>(2, std::to_string(number)).remove());
    }

    BOOST_TEST(lab.restore({.prefix = "worker.hits/2"}).restored == 11U);
    const restore_result rest = lab.restore();
    BOOST_TEST(rest.restored == order_count * restored_fields - 11);
    BOOST_TEST((rest.present == 11 && rest.expired == order_count && rest.skipped.empty()));
    BOOST_TEST(lab.restore().restored == 0U);
    lab.world.run_for(20s);
    lab.expect_filled();
    BOOST_TEST(lab.value_of(1, lab[1].lease.read()) == 0);
}

struct agreed_stock {
    field<crdt::bounded_counter<0>> left{policy::consensus};
};

BOOST_AUTO_TEST_CASE(a_restored_stock_in_the_tier_consensus_can_be_sold) {
    backup_lab<agreed_stock> lab;
    lab.apply(1, lab[1].left.update([](auto items) { items.increment(100); }));
    lab.save();
    lab.apply(1, lab[1].remove());
    BOOST_TEST(lab.restore().restored == 1U);
    lab.apply(2, lab[2].left.update([](auto items) { items.decrement(100); }));
}

BOOST_AUTO_TEST_CASE(overwrite_replaces_values_and_deadlines_but_no_consensus_field) {
    order_lab lab;
    lab.fill();
    lab.value_of(1, lab[1].name.expire_after(1min));
    lab.propagate();
    lab.save();
    lab.value_of(1, lab[1].name.persist());
    lab.apply(1, lab[1].name.set("coffee"));
    lab.apply(1, lab[1].hits.update([](auto hits) { hits.increment(); }));
    lab.value_of(1, lab[1].hits.expire_after(1min));
    lab.apply(1, lab[1].agreed.set(100));

    BOOST_TEST(lab.restore({.overwrite = true}).restored == order_count * 4U);
    BOOST_TEST(lab.value_of(1, lab[1].agreed.read()) == 100);
    lab.apply(1, lab[1].agreed.set(7));
    lab.expect_filled();
    lab.world.run_for(1min);
    BOOST_TEST(lab.value_of(2, lab[2].name.read()).empty());
    BOOST_TEST(lab.value_of(2, lab[2].hits.read()).value() == 5);
}

BOOST_AUTO_TEST_CASE(a_new_cluster_gets_the_values) {
    std::vector<std::byte> file;
    {
        order_lab lost;
        lost.fill();
        BOOST_TEST(lost.save().fields == order_count * saved_fields);
        file = lost.await(1, load_whole_file("/monday"));
    }
    order_lab lab;
    lab.await(1, store_whole_file("/monday", file));
    BOOST_TEST(lab.restore().restored == order_count * restored_fields);
    lab.expect_filled();
}

BOOST_AUTO_TEST_CASE(another_release_gets_the_fields_that_it_can_read) {
    std::vector<std::byte> file;
    {
        order_lab lost;
        lost.fill();
        lost.save();
        file = lost.await(1, load_whole_file("/monday"));
    }
    backup_lab<later_order> lab;
    lab.await(1, store_whole_file("/monday", file));
    const restore_result done = lab.restore();
    BOOST_TEST(done.restored == order_count * 2U);
    BOOST_TEST(lab.value_of(2, lab[2].agreed.read()) == 7);
    BOOST_TEST(lab.value_of(2, lab[2].hits.read()).value() == 5);
    BOOST_TEST(done.skipped.at("field worker.agreed_hits: it is in the tier local now") == 30U);
    BOOST_TEST(done.skipped.at("field worker.everywhere: it is not in the schema") == 30U);
    BOOST_TEST(std::ranges::any_of(done.skipped, [](const auto& each) {
        return says(each.first, {"field worker.name", "the backup", "string", "int32"});
    }));
}

BOOST_AUTO_TEST_CASE(counters_and_logs_need_a_member_that_may_have_restored_them) {
    order_lab lab;
    lab.fill();
    lab.save();
    lab.apply(2, lab[2].remove());
    lab.world.lose_power(lab.machine(3));
    lab.world.run_for(10s);
    BOOST_TEST(says(error_of([&] { lab.restore({.prefix = "worker.hits"}); }), {"all members", "Node 3"}));
    BOOST_TEST(says(error_of([&] { lab.restore({.prefix = "worker.history"}); }), {"all members", "Node 3"}));
}

net::task<> restore_and_count(node* target, restore_options options, int* finished) {
    [[maybe_unused]] const restore_result done = co_await restore_backup(*target, "/monday", options);
    ++*finished;
}

BOOST_AUTO_TEST_CASE(two_restores_at_once_double_no_counter_and_no_log) {
    // Slow links and a single kind of field keep the restores in step, so that they would collide without the lock.
    net::sim::plan network;
    network.latency = 10ms;
    order_lab lab(network);
    lab.fill();
    lab.save();
    lab.await(2, store_whole_file("/monday", lab.await(1, load_whole_file("/monday"))));
    for (int number = 0; number < order_count; ++number) {
        lab.apply(2, lab.open<order>(2, std::to_string(number)).remove());
    }
    for (const bool overwrite : {false, true}) {
        for (const char* const prefix : {"worker.history", "worker.hits", ""}) {
            lab.propagate();
            int finished = 0;
            for (node_id id = 1; id <= 2; ++id) {
                lab.machine(id).here().spawn(
                    restore_and_count(&lab.node(id), {prefix, overwrite}, &finished));
            }
            lab.await([&] { return finished == 2; });
        }
        lab.propagate();
        lab.expect_filled();
    }
}

struct pair_of_copies {
    field<int> size{policy::crdt.with_factor(2)};
    field<int> agreed{policy::consensus};
};

BOOST_AUTO_TEST_CASE(backups_restores_and_listings_name_all_shards_without_a_majority) {
    backup_lab<pair_of_copies> lab;
    for (int number = 0; number < order_count; ++number) {
        lab.apply(1, lab.open<pair_of_copies>(1, std::to_string(number)).size.set(1));
    }
    lab.apply(1, lab[1].agreed.set(1));
    lab.save();
    const std::vector<node_id> replicas = lab[1].size.replicas();
    const node_id lost = replicas.back();
    lab.world.lose_power(lab.machine(lost));
    lab.world.run_for(10s);
    const std::vector<std::string> names{"these shards of keyspace 'phoenix.fields/2'",
                                         "missing nodes: " + std::to_string(lost)};
    BOOST_TEST(says(error_of([&] { lab.save(); }), names));
    BOOST_TEST(says(error_of([&] { lab.restore(); }), names));
    BOOST_TEST(says(lab.await(1, lab.node(1).agents().list<pair_of_copies>()).reason, names));
    const backup_options partial{.allows_partial = true};
    BOOST_TEST(lab.await(1, write_backup(lab.node(1), "/monday", partial)).fields == order_count + 1U);

    lab.world.isolate(lab.machine(1));
    lab.world.run_for(10s);
    const backup_summary alone = lab.await(1, write_backup(lab.node(1), "/monday", partial));
    BOOST_TEST(alone.fields == lab.cells_on(1) + 1);
    BOOST_TEST(says(alone.omitted.back(), {"recent writes of the consensus fields"}));
}

BOOST_AUTO_TEST_CASE(a_group_that_does_not_exist_is_no_omission_but_an_absent_majority_is) {
    testing::any_state_lab lab(3, [](schema&) {});
    static_cast<void>(lab.node(1).open_kv("unused"));
    lab.propagate();
    BOOST_TEST(lab.await(1, write_backup(lab.node(1), "/monday")).omitted.empty());
    lab.world.isolate(lab.machine(1));
    lab.world.run_for(10s);
    BOOST_TEST(
        says(error_of([&] { lab.await(1, write_backup(lab.node(1), "/monday")); }), {"1 of 3 members"}));
    const backup_summary stale = lab.await(1, write_backup(lab.node(1), "/monday", {.allows_partial = true}));
    BOOST_TEST(says(stale.omitted.at(0), {"recent writes", "1 of 3 members"}));
}

BOOST_AUTO_TEST_CASE(a_type_without_removal_is_joined_and_any_other_needs_traits) {
    std::vector<std::byte> file;
    {
        backup_lab<tally> lost;
        lost.apply(1, lost[1].total.update([](auto total) { total.increment(4); }));
        lost.apply(1, lost[1].members.update([](auto members) { members.add(1); }));
        lost.save();
        file = lost.await(1, load_whole_file("/monday"));
    }
    backup_lab<tally> lab;
    lab.await(1, store_whole_file("/monday", file));
    BOOST_TEST(lab.restore().skipped.at("field worker.members: its type needs restore_traits") == 1U);
    lab.apply(2, lab[2].total.update([](auto total) { total.increment(); }));
    lab.propagate();
    BOOST_TEST(lab.value_of(3, lab[3].total.read()).value() == 5);
}

BOOST_FIXTURE_TEST_CASE(a_field_whose_type_has_no_removal_is_overwritten, backup_lab<tally>) {
    const auto add = [&](node_id id, int amount) {
        apply(id, (*this)[id].total.update([amount](auto total) { total.increment(amount); }));
        propagate();
    };
    add(2, 4);
    save();
    add(2, 10);
    add(3, 20);
    BOOST_TEST(restore({.overwrite = true}).restored == 1U);
    add(2, 1);
    BOOST_TEST(value_of(3, (*this)[3].total.read()).value() == 5);
}

struct archive {
    field<log<int>> lines{policy::crdt.with_factor(1)};
    field<log<int>> shared_lines{policy::crdt.on_all_nodes()};
    field<std::string> page{policy::crdt.with_factor(2)};
};

BOOST_FIXTURE_TEST_CASE(large_fields_are_saved_and_restored_in_parts_wherever_they_are, backup_lab<archive>) {
    constexpr int count = 5000;
    const auto append_all = [](auto lines) {
        for (int number = 0; number < count; ++number) {
            lines.append(number);
        }
    };
    apply(2, (*this)[2].lines.update(append_all));
    apply(2, (*this)[2].shared_lines.update(append_all));
    value_of(2, (*this)[2].lines.expire_after(1min));
    propagate();
    // Only one of the two nodes can have the placed field.
    for (const node_id id : {1, 2}) {
        BOOST_TEST(await(id, write_backup(node(id), "/monday")).fields == 2U);
        BOOST_TEST(await(id, restore_backup(node(id), "/monday")).present == 2U);
        apply(2, (*this)[2].lines.update([](auto lines) { lines.trim(10); }));
        propagate();
        const auto done = spawn(at(id), restore_backup(node(id), "/monday", {.overwrite = true}));
        const object_store& store = testing::store_of((*this)[id].shared_lines);
        const std::uint64_t changes = store.changes();
        BOOST_TEST(await(done).restored == 2U);
        BOOST_TEST(store.changes() - changes > 5U);
        propagate();
        for (field<log<int>>* const each : {&(*this)[3].lines, &(*this)[3].shared_lines}) {
            BOOST_TEST(std::ranges::equal(value_of(3, each->read()), std::views::iota(0, count)));
        }
    }
    world.run_for(1min);
    BOOST_TEST(value_of(3, (*this)[3].lines.read()).empty());
    BOOST_TEST(!value_of(3, (*this)[3].shared_lines.read()).empty());
}

BOOST_AUTO_TEST_CASE(nodes_that_are_full_of_fields_take_their_own_backup) {
    testing::state_lab<archive> lab;
    for (replication::testing::test_node& each : lab.nodes()) {
        each.options.memory_max = 16UL * 1024 * 1024;
    }
    lab.bootstrap();
    const std::string page(100'000, 'x');
    std::uint64_t pages = 0;
    const auto write_next = [&] {
        agent<archive> each = lab.node(1).open_agent<archive>(std::to_string(pages));
        return lab.await(1, each.page.set(page, consistency_level::all, 5s));
    };
    while (write_next().error != errc::memory_full) {
        ++pages;
    }
    lab.await(1, write_backup(lab.node(1), "/monday"));
    BOOST_TEST(lab.await(1, restore_backup(lab.node(1), "/monday", {.overwrite = true})).restored == pages);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::backup_tests
