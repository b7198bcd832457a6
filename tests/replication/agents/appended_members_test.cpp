// A later release appends members to a struct. Earlier releases must keep them, or reject the write.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/replication/agents/accept_clients.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/rpc.hpp>

#include "../node/sim_client.hpp"
#include "release_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::agents::releases {

BOOST_AUTO_TEST_SUITE(appended_members_test)

BOOST_AUTO_TEST_CASE(value_gains_member) {
    for (const bool has_disks : {false, true}) {
        release_lab lab(with_features<first::feature>(), has_disks);
        lab.put(1, "dark", first::feature{true});
        lab.node(1).open<counter>("hits").update([](auto hits) { hits.increment(); });
        lab.deploy({3}, with_features<wider::feature>());
        lab.put(3, "beta", wider::feature{false, 20});
        unstable::objects(lab.node(1)).edit<features<first::feature>>("all", [&](auto map) {
            map.update("beta", [](first::feature& beta) { beta.on = true; }, lab.node(1).stamp());
        });
        lab.deploy({3}, with_features<first::feature>());
        lab.deploy({3, 2, 1}, with_features<wider::feature>());
        BOOST_TEST((lab.get<wider::feature>(1, "dark") == wider::feature{true, 100}));
        BOOST_TEST((lab.get<wider::feature>(2, "beta") == wider::feature{true, 20}));
        BOOST_TEST(lab.node(3).open<counter>("hits")->value() == 1);
    }
}

/// A class that skips the numbers that it does not know.
template <std::size_t Known>
struct rule {
    void write(crdt::byte_writer& out) const { crdt::write_value(out, numbers); }

    [[nodiscard]] static rule read(crdt::byte_reader& in) {
        rule made{crdt::read_value<std::vector<int>>(in)};
        made.numbers.resize(Known);
        return made;
    }

    bool operator==(const rule&) const = default;

    std::vector<int> numbers;
};

BOOST_AUTO_TEST_CASE(versioned_value) {
    release_lab lab(with_features<rule<1>>(), false);
    lab.deploy({3}, with_features<rule<2>>());
    lab.put(3, "api", rule<2>{{100, 20}});
    lab.node(3).admin().repair_now();
    lab.world.run_for(10s);
    BOOST_TEST(lab.get<rule<2>>(3, "api").numbers.at(1) == 20);
    BOOST_TEST(lab.node(3).status().convergence.converged_members == 2U);
}

BOOST_AUTO_TEST_CASE(agent_second_release) {
    constexpr auto all = consistency_level::all;
    const auto toggle = [](first::feature& value) {
        value.on = !value.on;
    };
    release_lab lab(with_agents<first::feature>);
    lab.bootstrap();
    auto& old = lab.open<service_state<first::feature>>(1);
    lab.apply(1, old.settings.set(first::feature{true}));
    lab.apply(1, old.audit.update([](auto audit) { audit.append({true}); }));
    lab.deploy({3}, with_agents<wider::feature>);
    auto& wide = lab.open<service_state<wider::feature>>(3);
    BOOST_TEST((lab.value_of(3, wide.settings.read()) == wider::feature{true, 100}));
    // Encoding the new member is no change.
    const agent_description written = lab.value_of(3, wide.describe());
    lab.apply(3, wide.settings.update([](wider::feature& /*value*/) {}));
    BOOST_TEST((lab.value_of(3, wide.describe()).version == written.version));
    lab.apply(3, wide.audit.update([](auto audit) { audit.append({true, 5}); }));
    for (std::size_t index = 0; index < old.plain().size(); ++index) {
        lab.apply(3, wide.plain()[index]->set(wider::feature{false, 20}));
        lab.world.run_for(100ms);
        lab.apply(1, old.plain()[index]->update(toggle));
        lab.world.run_for(100ms);
        BOOST_TEST((lab.value_of(3, wide.plain()[index]->read()) == wider::feature{true, 20}), index);
    }

    // An old node edits the result of a strategy.
    lab.world.isolate(lab.machine(3));
    lab.apply(3, wide.merged.set(wider::feature{false, 30}));
    lab.world.run_for(10ms);
    lab.apply(1, old.merged.set(first::feature{true}));
    lab.world.rejoin(lab.machine(3));
    lab.propagate();
    lab.apply(1, old.merged.update(toggle, all));
    BOOST_TEST((lab.value_of(3, wide.merged.read()) == wider::feature{true, 30}));
    lab.apply(1, old.merged.set(first::feature{true}, all));
    BOOST_TEST(lab.value_of(3, wide.merged.read()).percent == 100);

    // An old node cannot tell which of two writes that look alike the strategy has chosen.
    lab.world.isolate(lab.machine(3));
    lab.apply(3, wide.merged.set(wider::feature{false, 40}));
    lab.world.run_for(10ms);
    lab.apply(1, old.merged.set(first::feature{false}));
    lab.world.rejoin(lab.machine(3));
    lab.propagate();
    BOOST_TEST(says(lab.text_of(1, old.merged.update(toggle)), {"rejected", "upgraded node"}));
    BOOST_TEST(lab.value_of(3, wide.merged.read()).percent == 40);

    lab.deploy({2, 1}, with_agents<wider::feature>);
    auto& last = lab.open<service_state<wider::feature>>(1);
    BOOST_TEST((lab.value_of(1, last.profile.read()) == wider::feature{true, 20}));
    BOOST_TEST(lab.value_of(1, last.settings.read()).percent == 20);
    BOOST_TEST(std::ranges::equal(lab.value_of(1, last.audit.read()), std::vector{100, 5}, {},
                                  &wider::feature::percent));
}

struct narrow_post {
    crdt::pn_counter likes;

    static constexpr auto fields() { return std::tuple(crdt::field("likes", &narrow_post::likes)); }
};

struct wide_post {
    crdt::pn_counter likes;
    crdt::pn_counter views;

    static constexpr auto fields() {
        return std::tuple(crdt::field("likes", &wide_post::likes), crdt::field("views", &wide_post::views));
    }
};

template <class Post, class Feature>
void with_posts(schema& kinds) {
    type_registry types;
    types.add<crdt::record<Post>>("post");
    kinds = schema(types);
    with_agents<Feature>(kinds);
}

BOOST_AUTO_TEST_CASE(new_members_that_only_old_nodes_have_acknowledged_survive_the_loss_of_their_writer) {
    using post = crdt::record<wide_post>;
    const auto view = [](post& state, const crdt::replica_id& writer) {
        return state.update(&wide_post::views, [&](auto& views) { return views.increment(writer, 7); });
    };
    const consistency_level level = consistency_level::all.durable();
    release_lab lab(with_posts<narrow_post, first::feature>);
    lab.bootstrap();
    lab.deploy({3}, with_posts<wide_post, wider::feature>);
    auto& wide = lab.open<service_state<wider::feature>>(3);
    lab.apply(3, wide.profile.set(wider::feature{true, 20}, level));
    lab.apply(3, lab.at(3).keep<object<post>>(lab.node(3).open<post>("news")).update(view, level));
    lab.black_out();
    lab.world.run_for(1s);
    for (const node_id id : {node_id(1), node_id(2)}) {
        lab.at(id).declare = with_posts<wide_post, wider::feature>;
        lab.world.start(lab.machine(id));
    }
    lab.world.run_for(15s);
    BOOST_TEST(lab.value_of(1, lab.open<service_state<wider::feature>>(1).profile.read()).percent == 20);
    BOOST_TEST((*lab.node(1).open<post>("news"))->views.value() == 7);
}

struct narrow_worker {
    field<int> load{policy::crdt};
};

struct wide_worker {
    field<int> load{policy::crdt};
    field<int> limit{policy::crdt};
    field<counter> visits{policy::crdt};
};

BOOST_AUTO_TEST_CASE(an_old_node_acknowledges_a_field_that_its_agents_lack_only_if_it_stores_it) {
    const call_options everywhere(consistency_level::all.durable(), 30s);
    testing::any_state_lab lab(2, [](schema& kinds) { kinds.add<narrow_worker>("worker"); });
    lab.world.run_for(5s);
    lab.at(2).declare = [](schema& kinds) {
        kinds.add<wide_worker>("worker");
    };
    // Node 2 restarts without hearing from node 1, so the fields are not disputed yet.
    lab.partition({2});
    lab.restart(lab.at(2));
    lab.world.run_for(15s);
    auto& wide = lab.open<wide_worker>(2);
    const auto visit = [](auto visits) {
        visits.increment();
    };
    const auto known_type = lab.spawn(lab.at(2), wide.limit.set(5, everywhere));
    const auto new_type = lab.spawn(lab.at(2), wide.visits.update(visit, everywhere));
    lab.world.run_for(100ms);
    lab.heal();
    BOOST_TEST(to_string(lab.await(known_type)) == "ok");
    BOOST_TEST(says(to_string(lab.await(new_type)), {"rejected", "node 1 does not know this type"}));
    BOOST_TEST(says(lab.text_of(2, wide.limit.set(6)), {"rejected", "node 1 does not declare it"}));

    lab.black_out();
    lab.world.run_for(1s);
    lab.at(1).declare = lab.at(2).declare;
    lab.world.start(lab.machine(1));
    lab.world.run_for(15s);
    BOOST_TEST(lab.value_of(1, lab.open<wide_worker>(1).limit.read()) == 5);
}

template <class Feature>
struct rollout_state {
    using stages = std::vector<Feature>;

    field<stages> agreed{policy::configuration};
    field<stages> stored{policy::persistent};
    field<stages> cached{policy::cache};
    field<stages> merged{policy::crdt};

    [[nodiscard]] std::vector<field<stages>*> all() { return {&agreed, &stored, &cached, &merged}; }

    static void declare(schema& kinds) { kinds.add<rollout_state>("rollout"); }
};

BOOST_AUTO_TEST_CASE(a_field_rejects_an_edit_that_could_misplace_members) {
    const std::vector<wider::feature> stages{{false, 10}, {true, 20}};
    const auto toggle_all = [](std::vector<first::feature>& all) {
        for (first::feature& each : all) {
            each.on = !each.on;
        }
    };
    release_lab lab(rollout_state<first::feature>::declare);
    lab.bootstrap();
    lab.deploy({3}, rollout_state<wider::feature>::declare);
    const auto old = lab.open<rollout_state<first::feature>>(1).all();
    const auto wide = lab.open<rollout_state<wider::feature>>(3).all();
    for (std::size_t index = 0; index < old.size(); ++index) {
        lab.apply(3, wide[index]->set(stages));
        lab.world.run_for(100ms);
        BOOST_TEST(says(lab.text_of(1, old[index]->update(toggle_all)), {"rejected", "upgraded node"}));
        lab.world.run_for(100ms);
        BOOST_TEST((lab.value_of(3, wide[index]->read()) == stages), index);
        lab.apply(3, wide[index]->set(std::vector<wider::feature>{{false}, {true}}));
        lab.world.run_for(100ms);
        lab.apply(1, old[index]->update(toggle_all));
    }
}

BOOST_AUTO_TEST_CASE(a_member_truncates_neither_the_writes_nor_the_reads_of_a_client_of_a_field) {
    using list = value<std::vector<wider::feature>>;
    using state = rollout_state<first::feature>;
    release_lab lab([](schema& kinds) {
        type_registry types;
        types.add<value<state::stages>>("list");
        kinds = schema(types);
        state::declare(kinds);
    });
    lab.bootstrap();
    accept_client_writes(lab.node(1), &state::merged);
    type_registry wide;
    wide.add<list>("list");
    client_options options = testing::sim_client::lab_options();
    options.keyspace = client_options::agent_fields;
    options.keys = {"rollout.merged/7"};
    testing::sim_client guest(lab.world, wide, options);
    guest.catch_up();
    const auto write = [&](const wider::feature& only) {
        return guest.finish(
            guest->open<list>("rollout.merged/7").update(list::operations::set{std::vector{only}, {}}));
    };
    BOOST_TEST(to_string(write({true})) == "ok");
    BOOST_TEST(says(to_string(write({true, 20})), {"rejected", "at most 1 members"}));

    // A member also passes on the members that it does not know.
    lab.at(2).declare = [&](schema& kinds) {
        kinds = schema(wide);
        rollout_state<wider::feature>::declare(kinds);
    };
    lab.restart(lab.at(2), net::sim::ending::lost_power);
    for (const int percent : {20, 30}) {
        const std::vector<wider::feature> stages{{true, percent}};
        lab.apply(2, lab.open<rollout_state<wider::feature>>(2).merged.set(stages));
        lab.propagate();
        BOOST_TEST((guest->open<list>("rollout.merged/7")->get_or({}) == stages));
    }
}

template <class Feature>
struct feature_lists {
    using list = value<std::vector<Feature>>;

    static void declare(schema& kinds) {
        type_registry types;
        types.add<list>("list");
        kinds = schema(types);
    }

    explicit feature_lists(replication::node& self)
        : space(self.open_keyspace({.name = "lists", .shards = 8, .factor = 2})) {}

    keyspace& space;
    keyspace_operation<list, Feature> assign =
        space.define<list, Feature>("assign", [](auto stored, const Feature& only) { stored.set({only}); });
    keyspace_operation<list, bool> toggle = space.define<list, bool>("toggle", [](auto stored, bool) {
        stored.update([](std::vector<Feature>& all) { all.front().on = !all.front().on; });
    });
};

BOOST_AUTO_TEST_CASE(a_keyspace_finds_a_replica_that_knows_the_members_or_rejects_the_write) {
    constexpr auto all = consistency_level::all;
    using wide_lists = feature_lists<wider::feature>;
    std::map<node_id, feature_lists<first::feature>> old;
    std::optional<wide_lists> wide;
    release_lab lab(nullptr, false);
    for (const node_id id : {1, 2}) {
        lab.at(id).on_start = [&old, id](replication::node& self) {
            old.try_emplace(id, self);
        };
    }
    lab.at(3).on_start = [&wide](replication::node& self) {
        wide.emplace(self);
    };
    lab.deploy({1, 2}, feature_lists<first::feature>::declare);
    lab.deploy({3}, wide_lists::declare);
    lab.propagate();
    std::map<bool, int> keys;
    for (char letter = 'a'; letter <= 'p'; ++letter) {
        const std::string key(1, letter);
        const auto stored = [&] {
            return lab.value_of(3, wide->space.read<wide_lists::list>(key, call_options(all, 1s)))
                .get()
                ->front();
        };
        BOOST_TEST_REQUIRE(
            lab.await(3, wide->space.update(wide->assign, key, {true}, call_options(all, 1s))).is_ok());
        BOOST_TEST((stored() == wider::feature{true}));
        const bool is_on_new_node = wide->space.find_here<wide_lists::list>(key) != nullptr;
        ++keys[is_on_new_node];
        const auto set = lab.await(
            3, wide->space.update(wide->assign.preferring(1), key, {true, 20}, call_options(all, 1s)));
        if (is_on_new_node) {
            BOOST_TEST(set.is_ok());
            BOOST_TEST(
                lab.await(1, old.at(1).space.update(old.at(1).toggle, key, true, call_options(all, 1s)))
                    .is_ok());
            BOOST_TEST((stored() == wider::feature{false, 20}));
        } else {
            BOOST_TEST(says(to_string(set), {"rejected", "until all nodes are upgraded"}));
            BOOST_TEST((set.error == crdt::errc::unknown_members && stored() == wider::feature{true}));
        }
    }
    BOOST_TEST(keys.size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_request_is_rejected_only_if_it_sets_an_unknown_member) {
    release_lab lab(with_features<first::feature>(), false);
    const auto echo = [](const first::feature& request) {
        return request;
    };
    const subscription strict =
        lab.node(1).rpc().serve(rpc_method<first::feature, first::feature>{"echo"}, echo);
    const subscription lenient =
        lab.node(2).rpc().serve(rpc_method<crdt::kept<first::feature>, first::feature>{"echo"}, echo);
    const auto call = [&](node_id peer, const wider::feature& request) {
        return lab.await(
            3, lab.node(3).rpc().call(peer, rpc_method<wider::feature, wider::feature>{"echo"}, request, 1s));
    };
    BOOST_TEST(call(1, {true}).value.on);
    const auto refused = call(1, {true, 20});
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == crdt::errc::unknown_members));
    BOOST_TEST(call(2, {true, 20}).value.on);

    struct wrapped_request {
        wider::feature inner;

        void write(crdt::byte_writer& out) const { crdt::write_value(out, inner); }

        [[nodiscard]] static wrapped_request read(crdt::byte_reader& in) {
            return {crdt::read_value<wider::feature>(in)};
        }
    };

    const rpc_method<wrapped_request, wider::feature> wrapped{"echo"};
    BOOST_TEST(lab.await(3, lab.node(3).rpc().call(1, wrapped, wrapped_request{{true}}, 1s)).is_ok());
}

template <class Feature>
void with_default_types(schema& kinds) {
    type_registry types;
    types.add<value<std::vector<Feature>>>("list");
    types.add<map<int, Feature>>("map");
    types.add<log<Feature>>("log");
    kinds = schema(types);
}

BOOST_AUTO_TEST_CASE(an_object_refuses_an_edit_that_could_misplace_members) {
    const std::vector<wider::feature> stages{{false, 10}, {true, 20}};
    release_lab lab(with_default_types<first::feature>, false);
    lab.deploy({3}, with_default_types<wider::feature>);
    auto wide = lab.node(3).open<value<std::vector<wider::feature>>>("a");
    wide.update([&](auto it) { it.set(stages); });
    lab.propagate();
    const auto reverse = [](auto it) {
        it.update([](auto& all) { std::ranges::reverse(all); });
    };
    auto old = lab.node(1).open<value<std::vector<first::feature>>>("a");
    BOOST_TEST(says(error_of([&] { old.update(reverse); }), {"upgraded node"}));
    lab.propagate();
    BOOST_TEST((!old->get()->front().on && *wide->get() == stages));
}

BOOST_AUTO_TEST_CASE(a_restore_keeps_unknown_members_and_remembers_them) {
    using list = value<std::vector<wider::feature>>;
    const wider::feature saved{true, 20};
    release_lab lab(with_default_types<wider::feature>, false, 1);
    const auto await_loading = [&] {
        lab.await([&] { return !lab.node(1).is_loading(); });
    };
    await_loading();
    lab.node(1).open<list>("a").update([&](auto it) { it.set({saved}); });
    lab.node(1).open<map<int, wider::feature>>("a").update([&](auto it) { it.put(7, saved); });
    lab.node(1).open<log<wider::feature>>("a").update([&](auto it) { it.append(saved); });
    static_cast<void>(lab.await(1, write_backup(lab.node(1), "/monday")));
    lab.at(1).options.directory = "/";
    lab.at(1).options.restore_from = "/monday";
    lab.deploy({1}, with_default_types<first::feature>);
    await_loading();
    BOOST_TEST(lab.node(1).status().objects == 3U);
    lab.at(1).options.restore_from.clear();
    const release with_rival = [](schema& kinds) {
        type_registry types;
        types.add<log<rival::feature>>("log");
        kinds = schema(types);
    };
    BOOST_TEST(says(lab.refusal_of(1, with_rival), {"percent", "priority"}));
    lab.deploy({1}, with_default_types<wider::feature>);
    await_loading();
    BOOST_TEST((lab.node(1).open<list>("a")->get()->front() == saved));
    BOOST_TEST((*lab.node(1).open<map<int, wider::feature>>("a")->find(7) == saved));
    BOOST_TEST((*lab.node(1).open<log<wider::feature>>("a")->begin() == saved));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::releases
