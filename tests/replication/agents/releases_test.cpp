// A later release converts a type: rollbacks, conversions that fail, and finalizing.
#include <phoenix/replication/keyspace.hpp>

#include "release_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <functional>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents::releases {

BOOST_AUTO_TEST_SUITE(releases_test)

BOOST_AUTO_TEST_CASE(a_conversion_that_fails_on_stored_data_is_refused_at_the_start) {
    release_lab lab(with_features<first::feature>());
    lab.bootstrap();
    lab.put(3, "dark", first::feature{true});
    const auto failing_up = [](const first::feature&) -> second::feature {
        throw std::out_of_range("too old");
    };
    const auto failing_down = [](const second::feature&) -> first::feature {
        throw std::out_of_range("too new");
    };
    const auto wrong_down = [](const second::feature& latest) {
        return first::feature{latest.percent > 100};
    };
    BOOST_TEST(says(lab.refusal_of(3, with_functions(failing_up, down)), {"features", "too old"}));
    BOOST_TEST(says(lab.refusal_of(3, with_functions(up, failing_down)), {"features", "too new"}));
    BOOST_TEST(says(lab.refusal_of(3, with_functions(up, wrong_down)), {"features", "down() reverses up()"}));
    lab.deploy({3}, with_conversion);
    BOOST_TEST(lab.get<second::feature>(3, "dark").percent == 100);
}

BOOST_AUTO_TEST_CASE(a_conversion_that_fails_on_a_change_of_a_peer_loses_nothing) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({3}, with_functions(up, [](const second::feature&) { return first::feature(); }));
    lab.put(1, "dark", first::feature{true});
    lab.propagate();
    BOOST_TEST(lab.at(3).has_said("down() reverses up()"));
    BOOST_TEST(lab.get<first::feature>(2, "dark").on);
    lab.deploy({3}, with_features<first::feature>());
    lab.propagate();
    BOOST_TEST(lab.get<first::feature>(3, "dark").on);
}

BOOST_AUTO_TEST_CASE(repair_resumes_once_all_members_have_the_conversion) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({1, 2}, with_conversion);
    lab.put(3, "dark", first::feature{true});
    lab.node(1).admin().repair_now();
    lab.propagate();
    BOOST_TEST(lab.node(1).status().convergence.converged_members == 2U);

    lab.deploy({3}, with_conversion);
    features<second::feature> unsent;
    unsent.put({9, 1}, "beta", {100}, lab.node(1).stamp());
    unstable::objects(lab.node(1)).join_state(type_id("features", 2), "all", crdt::encode(unsent));
    lab.node(1).admin().repair_now();
    lab.propagate();
    BOOST_TEST(lab.get<second::feature>(3, "beta").percent == 100);
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(lab.get<first::feature>(3, "dark").on);
}

BOOST_AUTO_TEST_CASE(a_removed_member_does_not_hold_up_an_upgrade) {
    release_lab lab(with_features<first::feature>());
    for (const node_id id : {1, 2, 3}) {
        lab.at(id).options.members.clear();
    }
    lab.deploy({3}, with_features<first::feature>());
    lab.deploy({1, 2}, with_conversion);
    lab.world.kill(lab.machine(3));
    lab.propagate();
    BOOST_TEST(lab.await(1, lab.node(1).admin().remove_member(3)).is_ok());
    lab.propagate();
    BOOST_TEST(lab.finalize(2) == "ok");
}

/// Each key has two copies.
struct keyspace_lab : release_lab {
    explicit keyspace_lab(bool has_disks = false) : release_lab(with_features<first::feature>(), has_disks) {}

    template <class Feature>
    void run(const std::vector<node_id>& ids, const release& next) {
        for (const node_id id : ids) {
            at(id).on_start = [this, id](replication::node& self) {
                spaces[id] = &self.open_keyspace({.name = "tenants", .shards = 4, .factor = 2});
                const auto set = spaces[id]->define<features<Feature>, int>(
                    "set", [](auto map, int percent, const auto& now) {
                        using member = boost::pfr::tuple_element_t<0, Feature>;
                        map.put("dark", Feature{static_cast<member>(percent)}, now);
                    });
                write[id] = [this, id, set](const std::string& key, int percent) {
                    return to_string(
                        await(id, spaces[id]->update(set, key, percent, consistency_level::all)));
                };
            };
            deploy({id}, next);
            propagate();
        }
    }

    template <class Feature>
    [[nodiscard]] bool has(node_id id, const std::string& key, const Feature& expected) {
        const auto found = value_of(id, spaces[id]->read<features<Feature>>(key, consistency_level::all));
        return found.find("dark") != nullptr && *found.find("dark") == expected;
    }

    std::map<node_id, keyspace*> spaces;
    std::map<node_id, std::function<std::string(const std::string&, int)>> write;
};

BOOST_AUTO_TEST_CASE(a_keyspace_keeps_its_objects_through_a_rollback_and_an_upgrade) {
    const std::vector<std::string> keys{"a", "b", "c", "d", "e", "f"};
    keyspace_lab lab;
    lab.run<first::feature>({1, 2}, with_features<first::feature>());
    lab.run<second::feature>({3}, with_conversion);
    for (const std::string& key : keys) {
        BOOST_TEST(lab.write[3](key, 100) == "ok");
        BOOST_TEST(lab.has(1, key, first::feature{true}));
        BOOST_TEST(lab.has(3, key, second::feature{100}));
    }
    lab.run<second::feature>({1, 2}, with_conversion);
    BOOST_TEST(says(lab.write[1]("a", 20), {"finalize_upgrade"}));
    lab.run<first::feature>({3}, with_features<first::feature>());
    for (const std::string& key : keys) {
        BOOST_TEST(lab.has(3, key, first::feature{true}));
        BOOST_TEST(lab.write[3](key + key, 100) == "ok");
    }
    lab.run<second::feature>({3}, with_conversion);
    BOOST_TEST(lab.finalize(1) == "ok");
    BOOST_TEST(lab.write[2]("late", 20) == "ok");
    lab.run<second::feature>({3, 2, 1}, with_features<second::feature>(2));
    BOOST_TEST(lab.has(1, "late", second::feature{20}));
    for (const std::string& key : keys) {
        BOOST_TEST(lab.has(1, key, second::feature{100}));
        BOOST_TEST(lab.has(2, key + key, second::feature{100}));
    }
}

BOOST_AUTO_TEST_CASE(an_upgrade_rewrites_the_files_of_idle_shards) {
    keyspace_lab lab(true);
    lab.run<first::feature>({1, 2, 3}, with_features<first::feature>());
    BOOST_TEST(lab.write[1]("a", 100) == "ok");
    lab.run<second::feature>({1, 2, 3}, with_conversion);
    BOOST_TEST(lab.finalize(1) == "ok");
    lab.run<second::feature>({1, 2, 3}, with_features<second::feature>(2));
    BOOST_TEST(lab.has(1, "a", second::feature{100}));
}

BOOST_AUTO_TEST_CASE(an_upgrade_waits_for_the_batches_of_all_copies) {
    keyspace_lab lab(true);
    lab.run<second::feature>({1, 2, 3}, with_conversion);
    BOOST_TEST(lab.write[1]("a", 100) == "ok");
    const node_id late = lab.spaces[1]->status(lab.spaces[1]->shard_of("a")).replicas.back();
    const auto open = std::exchange(lab.at(late).on_start, [](replication::node&) {});
    lab.deploy({late}, with_conversion);
    BOOST_TEST(says(lab.finalize(1), {"has not ended"}));
    open(lab.node(late));
    BOOST_TEST(lab.finalize(1) == "ok");
    lab.run<second::feature>({late}, with_features<second::feature>(2));
    BOOST_TEST(lab.has(late, "a", second::feature{100}));
}

BOOST_AUTO_TEST_CASE(an_upgrade_can_be_rolled_back_until_it_is_finalized) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({1, 2}, with_conversion);
    BOOST_TEST(says(lab.finalize(1), {"rejected", "node 3", "version 2 of the type features"}));
    BOOST_TEST(says(lab.finalize(3), {"rejected", "node 3"}));
    BOOST_TEST((lab.node(1).status().upgrades.at(0).awaited == std::vector<node_id>{3}));
    lab.deploy({3}, with_conversion);
    const std::uint64_t snapshots = lab.node(3).status().durability->snapshots;
    for (int key = 0; lab.node(3).status().durability->snapshots == snapshots; ++key) {
        lab.put(3, std::to_string(key), second::feature{100});
    }
    lab.world.kill(lab.machine(3));
    BOOST_TEST(says(lab.finalize(1), {"rejected", "all members to be up", "3"}));
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(lab.get<first::feature>(3, "0").on);

    lab.deploy({3}, with_conversion);
    BOOST_TEST(lab.finalize(2) == "ok");
    BOOST_TEST(lab.node(2).status().upgrades.empty());
    lab.put(1, "beta", second::feature{20});
    BOOST_TEST(says(lab.refusal_of(3, with_features<first::feature>()), {"type features", "was finalized"}));
    lab.deploy({3, 2, 1}, with_features<second::feature>(2));
    BOOST_TEST(lab.get<second::feature>(3, "0").percent == 100);
    BOOST_TEST(lab.get<second::feature>(3, "beta").percent == 20);
}

BOOST_AUTO_TEST_CASE(a_write_that_the_previous_version_cannot_express_is_undone) {
    release_lab lab(with_conversion, false);
    // The long key makes the store keep an undo log.
    for (const std::string& key : {std::string("short"), std::string(3000, 'k')}) {
        lab.put(1, key, second::feature{100});
        lab.put(1, "local", second::feature{100});
        lab.put(2, "remote " + std::to_string(key.size()), second::feature{100});
        object_store& objects = unstable::objects(lab.node(1));
        const auto put = [&](int percent) {
            objects.edit<features<second::feature>>(
                "all", [&](auto map) { map.put("local", {percent}, objects.stamp()); });
        };
        put(0);
        const auto before = objects.read<features<second::feature>>("all");
        BOOST_TEST(says(error_of([&] { put(20); }), {"features", "finalize_upgrade"}));
        lab.world.run_for(100ms);
        for (const node_id id : {1, 2}) {
            BOOST_TEST((unstable::objects(lab.node(id)).read<features<second::feature>>("all") == before));
        }
    }
}

BOOST_AUTO_TEST_CASE(an_automatic_finalization_survives_the_loss_of_its_node) {
    release_lab lab(with_features<first::feature>(), false);
    lab.put(1, "dark", first::feature{true});
    lab.at(1).options.finalizes_upgrades = true;
    lab.deploy({1, 2}, with_conversion);
    lab.at(3).declare = with_conversion;
    lab.restart(lab.at(3), net::sim::ending::lost_power);
    replication::node& witness = lab.node(2);
    lab.await([&] { return witness.status().upgrades.at(0).is_finalized; });
    lab.world.kill(lab.machine(1));
    lab.deploy({1}, with_features<first::feature>());
    BOOST_TEST(lab.at(1).has_said("was finalized"));
    lab.deploy({1}, with_features<second::feature>(2));
    lab.await([&] { return witness.status().upgrades.empty(); });
    BOOST_TEST(lab.get<second::feature>(1, "dark").percent == 100);
}

[[nodiscard]] release with_converted_fields(decltype(&up) forward) {
    using state = service_state<second::feature>;
    return [forward](schema& kinds) {
        kinds.add<state>("service", {version<first::feature>(&state::settings, 2, forward, down),
                                     version<first::feature>(&state::profile, 2, forward, down),
                                     version<first::feature>(&state::cached, 2, forward, down),
                                     version<first::feature>(&state::merged, 2, forward, down),
                                     version<log<first::feature>>(&state::audit, 2, forward, down),
                                     version<log<first::feature>>(&state::minutes, 2, forward, down)});
    };
}

BOOST_AUTO_TEST_CASE(a_conversion_that_fails_on_a_field_ends_no_node) {
    release_lab lab(with_agents<first::feature>);
    lab.bootstrap();
    auto& old = lab.open<service_state<first::feature>>(1);
    lab.apply(1, old.profile.set(first::feature{true}));
    lab.apply(1, old.settings.set(first::feature{true}));
    lab.deploy({1, 2, 3}, with_converted_fields([](const first::feature&) -> second::feature {
                   throw std::out_of_range("too old");
               }));
    BOOST_TEST(says(lab.text_of(1, lab.node(1).admin().finalize_upgrade(3s)), {"unconfirmed"}));
    for (const std::string name : {"profile", "settings"}) {
        BOOST_TEST(lab.at(1).has_said(name + "/7 is not converted yet"));
    }
    lab.deploy({1, 2, 3}, with_converted_fields(up));
    BOOST_TEST(lab.finalize(1) == "ok");
    for (const auto* const each : {&lab.open<service_state<second::feature>>(2).profile,
                                   &lab.open<service_state<second::feature>>(2).settings}) {
        BOOST_TEST(lab.value_of(2, each->read()).percent == 100);
    }
}

void with_finalized_fields(schema& kinds) {
    using state = service_state<second::feature>;
    kinds.add<state>("service",
                     {version(&state::settings, 2), version(&state::profile, 2), version(&state::cached, 2),
                      version(&state::merged, 2), version(&state::audit, 2), version(&state::minutes, 2)});
}

BOOST_AUTO_TEST_CASE(fields_of_all_tiers_are_converted) {
    using state = service_state<second::feature>;
    const release convert = with_converted_fields(up);
    release_lab lab(with_agents<first::feature>);
    lab.bootstrap();
    lab.deploy({3}, convert);
    auto& old = lab.open<service_state<first::feature>>(1);
    auto& latest = lab.open<state>(3);
    for (std::size_t index = 0; index < old.plain().size(); ++index) {
        lab.apply(3, latest.plain()[index]->set(second::feature{100}));
        BOOST_TEST(says(lab.text_of(3, latest.plain()[index]->set(second::feature{20})),
                        {"rejected", "finalize_upgrade"}));
        lab.world.run_for(100ms);
        BOOST_TEST(lab.value_of(1, old.plain()[index]->read()).on);
        BOOST_TEST(lab.value_of(3, latest.plain()[index]->read()).percent == 100);
    }
    for (auto* const each : {&latest.audit, &latest.minutes}) {
        auto& audit = *each;
        lab.apply(3, audit.update([](auto all) { all.append({100}); }, consistency_level::majority));
        lab.propagate();
        BOOST_TEST(says(lab.text_of(3, audit.update([](auto all) { all.append({20}); })),
                        {"rejected", "finalize_upgrade"}));
        BOOST_TEST(lab.value_of(1, (each == &latest.audit ? old.audit : old.minutes).read()).size() == 1U);
    }

    lab.deploy({2, 1}, convert);
    BOOST_TEST(lab.finalize(3) == "ok");
    lab.deploy({1, 2, 3}, with_finalized_fields);
    auto& last = lab.open<state>(2);
    for (const auto* const each : {&last.settings, &last.profile, &last.merged}) {
        BOOST_TEST(lab.value_of(2, each->read()).percent == 100);
    }
    for (const auto* const each : {&last.audit, &last.minutes}) {
        BOOST_TEST(std::ranges::equal(lab.value_of(2, each->read()), std::vector{100}, {},
                                      &second::feature::percent));
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_is_no_replica_takes_part_in_a_conversion) {
    using state = service_state<second::feature>;
    release_lab lab(with_agents<first::feature>, true, 4);
    lab.bootstrap();
    const std::vector<node_id> replicas = lab.open<service_state<first::feature>>(1).audit.replicas();
    const node_id other(1 + 2 + 3 + 4 - replicas.at(0) - replicas.at(1) - replicas.at(2));
    const auto append = [](int percent) {
        return [percent](auto all) {
            all.append({percent});
        };
    };
    lab.deploy({other}, with_converted_fields(up));
    auto& latest = lab.open<state>(other);
    lab.apply(other, latest.profile.set(second::feature{100}));
    lab.apply(other, latest.audit.update(append(100)));
    BOOST_TEST(says(lab.text_of(other, latest.audit.update(append(20))), {"rejected", "finalize_upgrade"}));

    lab.deploy(replicas, with_converted_fields(up));
    BOOST_TEST(lab.finalize(other) == "ok");
    lab.apply(other, latest.audit.update(append(20)));
    lab.deploy({1, 2, 3, 4}, with_finalized_fields);
    auto& last = lab.open<state>(other);
    BOOST_TEST(lab.value_of(other, last.profile.read()).percent == 100);
    BOOST_TEST(std::ranges::equal(lab.value_of(other, last.audit.read()), std::vector{100, 20}, {},
                                  &second::feature::percent));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::releases
