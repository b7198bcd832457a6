// Later releases of a program: appended members, conversions, refusals, rollbacks and finalizing.
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv_store.hpp>
#include <phoenix/replication/rpc.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../node/sim_client.hpp"
#include "cluster/format_catalog.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents {

BOOST_AUTO_TEST_SUITE(releases_test)

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;

namespace first {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    bool operator==(const feature&) const = default;
};
} // namespace first

namespace wider {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    int percent = 100; // new in this release
    bool operator==(const feature&) const = default;
};
} // namespace wider

/// Gives the position of `percent` another meaning.
namespace rival {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    int priority = 0;
    bool operator==(const feature&) const = default;
};
} // namespace rival

namespace second {
struct feature {
    static constexpr bool is_memberwise = true;
    int percent = 0; // replaces `bool on`
    bool operator==(const feature&) const = default;
};
} // namespace second

second::feature up(const first::feature& old) {
    return {old.on ? 100 : 0};
}

first::feature down(const second::feature& latest) {
    return {latest.percent > 0};
}

template <class Feature>
using features = crdt::lww_map<std::string, Feature>;

using release = std::function<void(schema&)>;

template <class Feature>
[[nodiscard]] release with_features(std::uint32_t number = 1) {
    return [number](schema& kinds) {
        type_registry types;
        types.add<features<Feature>>("features", number);
        kinds = schema(types);
    };
}

[[nodiscard]] release with_functions(decltype(&up) forward, decltype(&down) backward) {
    return [=](schema& kinds) {
        type_registry types;
        types.add<features<second::feature>, features<first::feature>>("features", 2, forward, backward);
        kinds = schema(types);
    };
}

void with_conversion(schema& kinds) {
    with_functions(up, down)(kinds);
}

using file_hashes = std::map<std::string, std::uint64_t>;

net::task<file_hashes> hash_files() {
    file_hashes hashes;
    const std::vector<std::string> folders{"/", "/raft/"};
    for (const std::string& folder : folders) {
        std::vector<std::string> names = co_await net::list_directory(folder);
        std::erase(names, "raft");
        for (const std::string& name : names) {
            const std::string path = folder + name;
            const net::file file = co_await net::file::open(path);
            const std::uint64_t size = co_await file.size();
            std::vector<std::byte> content(size);
            const std::size_t taken = co_await file.read_at(0, content);
            hashes[path] = crdt::hash_bytes(std::span(content).first(taken));
        }
    }
    co_return hashes;
}

struct release_lab : testing::any_state_lab {
    explicit release_lab(const release& initial, bool has_disks = true, std::uint64_t nodes = 3)
        : any_state_lab(nodes, initial) {
        for (node_id id = 1; id <= nodes; ++id) {
            at(id).options.directory = has_disks ? "/" : "";
            at(id).options.tuning.durability.snapshot_after_bytes = 4096;
            at(id).options.tuning.raft.snapshot_after_entries = 10;
            at(id).options.tuning.raft.log.checkpoint_after_bytes = 64UL * 1024;
            at(id).prepare = [this, id] {
                return testing::idle_if(!at(id).declare);
            };
        }
        world.run_for(1s);
    }

    void deploy(const std::vector<node_id>& ids, const release& next) {
        for (const node_id id : ids) {
            world.run_for(1200ms);
            at(id).declare = next;
            restart(at(id));
            world.run_for(1s);
        }
    }

    /// Returns the error of a release that must not start, and checks that it has changed no file.
    [[nodiscard]] std::string refusal_of(node_id id, const release& refused) {
        const file_hashes before = files_of(id);
        at(id).said.clear();
        deploy({id}, refused);
        BOOST_TEST_REQUIRE(!at(id).is_running());
        std::string failure = at(id).said.back();
        BOOST_TEST((files_of(id) == before));
        return failure;
    }

    /// Ends the node's process.
    [[nodiscard]] file_hashes files_of(node_id id) {
        deploy({id}, nullptr);
        return await(id, hash_files());
    }

    [[nodiscard]] std::string finalize(node_id id) {
        return text_of(id, node(id).admin().finalize_upgrade(10s));
    }

    template <class Feature>
    void put(node_id id, const std::string& key, const Feature& value) {
        unstable::objects(node(id)).edit<features<Feature>>(
            "all", [&](auto map) { map.put(key, value, node(id).stamp()); });
        world.run_for(50ms);
    }

    template <class Feature>
    [[nodiscard]] Feature get(node_id id, const std::string& key) {
        const Feature* const found = unstable::objects(node(id)).read<features<Feature>>("all").find(key);
        BOOST_TEST_REQUIRE((found != nullptr));
        return *found;
    }
};

// --- Appended members.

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

template <class Feature>
struct service_state {
    field<Feature> settings{policy::configuration};
    field<Feature> profile{policy::persistent};
    field<Feature> cached{policy::cache};
    field<Feature> merged{policy::crdt, crdt::conflict::first_writer<Feature>()};
    field<log<Feature>> audit{policy::audit_log};
    field<log<Feature>> minutes{policy::consensus};

    [[nodiscard]] std::vector<field<Feature>*> plain() { return {&settings, &profile, &cached, &merged}; }
};

template <class Feature>
void with_agents(schema& kinds) {
    kinds.add<service_state<Feature>>("service");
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
            return lab.value_of(3, wide->space.read<wide_lists::list>(key, all, 1s)).get()->front();
        };
        BOOST_TEST_REQUIRE(lab.await(3, wide->space.update(wide->assign, key, {true}, all, 1s)).is_ok());
        BOOST_TEST((stored() == wider::feature{true}));
        const bool is_on_new_node = wide->space.find_here<wide_lists::list>(key) != nullptr;
        ++keys[is_on_new_node];
        const auto set =
            lab.await(3, wide->space.update(wide->assign, key, {true, 20}, all, 1s, {.preferred = 1}));
        if (is_on_new_node) {
            BOOST_TEST(set.is_ok());
            BOOST_TEST(lab.await(1, old.at(1).space.update(old.at(1).toggle, key, true, all, 1s)).is_ok());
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
    lab.deploy({1}, with_default_types<first::feature>);
    await_loading();
    BOOST_TEST(lab.await(1, restore_backup(lab.node(1), "/monday")).restored == 3U);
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

// --- Refusals.

BOOST_AUTO_TEST_CASE(a_new_member_does_not_inherit_the_position_of_an_abandoned_one) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({3}, with_features<wider::feature>());
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(
        says(lab.refusal_of(1, with_features<rival::feature>()), {"percent", "priority", "renamed()"}));
    lab.at(1).options.directory = "";
    lab.deploy({1}, with_features<rival::feature>());
    BOOST_TEST(lab.node(1).is_loading());
    BOOST_TEST(lab.at(2).has_said("renamed()"));
}

BOOST_AUTO_TEST_CASE(the_members_that_a_client_has_written_are_remembered) {
    using wide_map = features<wider::feature>;
    release_lab lab(with_features<first::feature>());
    accept_client_writes<features<first::feature>>(lab.node(1));
    schema wide;
    with_features<wider::feature>()(wide);
    testing::sim_client guest(lab.world, wide.types());
    guest.catch_up();
    BOOST_TEST(guest.succeeds(guest->open<wide_map>("all").update(
        wide_map::operations::put{"dark", wider::feature{true, 20}, {}})));
    BOOST_TEST(says(lab.refusal_of(2, with_features<rival::feature>()), {"percent", "priority"}));
}

BOOST_AUTO_TEST_CASE(an_incompatible_release_is_refused_at_the_start_and_changes_no_file) {
    release_lab lab(with_features<first::feature>());
    lab.bootstrap();
    lab.put(3, "dark", first::feature{true});
    BOOST_TEST(says(lab.refusal_of(3, with_features<second::feature>()),
                    {"type features", "on (bool)", "percent (int32)", "add a conversion"}));
    BOOST_TEST(says(lab.refusal_of(3, with_features<second::feature>(2)),
                    {"type features", "has version 1", "no conversion"}));
    BOOST_TEST(says(lab.refusal_of(3, [](schema&) {}), {"version 1 of the type features"}));
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(lab.get<first::feature>(3, "dark").on);
}

BOOST_AUTO_TEST_CASE(an_incompatible_newcomer_keeps_loading_and_harms_nobody) {
    for (const std::uint32_t number : {1, 2}) {
        release_lab lab(with_features<first::feature>(), false);
        lab.at(3).options.directory = "/";
        lab.deploy({3}, with_features<second::feature>(number));
        lab.world.run_for(15s);
        BOOST_TEST(lab.node(3).is_loading());
        BOOST_TEST(lab.at(3).has_said("keeps loading, because its release is incompatible"));
        BOOST_TEST(lab.at(1).has_said("incompatible releases: type features"));
        lab.put(1, "dark", first::feature{true});
        lab.deploy({1, 3}, with_features<first::feature>());
        BOOST_TEST(lab.get<first::feature>(3, "dark").on);
        BOOST_TEST(!lab.node(1).is_loading());
    }
}

/// The policy with which the next schema declares `number`.
policy declared_policy;

struct one_number {
    field<int> number{runtime_policy(declared_policy)};
};

[[nodiscard]] release with_policy(const policy& chosen) {
    return [chosen](schema& kinds) {
        declared_policy = chosen;
        kinds.add<one_number>("worker");
    };
}

/// Only their tiers tell these apart.
constexpr std::array all_tiers{policy::local, policy::crdt.on_all_nodes(), policy::persistent.on_all_nodes(),
                               policy::consensus.with_ttl(1h), policy::cache};

[[nodiscard]] std::string tier_of(const policy& chosen) {
    return "tier=" + std::string(to_string(chosen.consistency()));
}

BOOST_AUTO_TEST_CASE(a_release_with_another_tier_is_refused_at_the_start_and_loses_nothing) {
    for (const policy& before : all_tiers) {
        release_lab lab(with_policy(before), true, 1);
        lab.bootstrap();
        lab.propagate();
        lab.apply(1, lab.open<one_number>(1).number.set(5));
        for (const policy& after : all_tiers) {
            if (after != before) {
                BOOST_TEST(says(lab.refusal_of(1, with_policy(after)),
                                {"worker.number", tier_of(before), tier_of(after), "new name"}));
            }
        }
        lab.deploy({1}, with_policy(before));
        const bool is_kept = before != policy::local && before != policy::cache;
        BOOST_TEST(lab.value_of(1, lab.open<one_number>(1).number.read()) == (is_kept ? 5 : 0));
    }
}

/// The strategy of the next schema.
crdt::conflict::strategy<crdt::conflict::value> page_strategy;

struct one_page {
    field<crdt::conflict::value> page{policy::crdt, page_strategy};
};

BOOST_AUTO_TEST_CASE(a_release_that_would_merge_other_parts_of_a_value_is_refused) {
    namespace conflict = crdt::conflict;
    const auto with_strategy = [](const conflict::strategy<conflict::value>& chosen) {
        return [chosen](schema& kinds) {
            page_strategy = chosen;
            kinds.add<one_page>("worker");
        };
    };
    release_lab lab(with_strategy(conflict::map_merge()), true, 1);
    lab.apply(1, lab.open<one_page>(1).page.set(100, 20s));
    for (const auto& other : {conflict::last_writer<conflict::value>(),
                              conflict::map_merge({.by_key = {{"visits", conflict::counter_merge()}}})}) {
        BOOST_TEST(says(lab.refusal_of(1, with_strategy(other)), {"worker.page", "new name"}));
    }
    lab.deploy({1}, with_strategy(conflict::map_merge()));
    BOOST_TEST((lab.value_of(1, lab.open<one_page>(1).page.read()) == conflict::value(100)));
}

BOOST_AUTO_TEST_CASE(a_node_without_a_disk_does_not_read_a_field_of_another_tier_as_empty) {
    for (const auto& [before, after] :
         {std::pair(policy::crdt, policy::consensus), std::pair(policy::consensus, policy::crdt),
          std::pair(policy::cache, policy::crdt), std::pair(policy::crdt, policy::local)}) {
        release_lab lab(with_policy(before), false);
        lab.bootstrap();
        lab.propagate();
        lab.apply(1, lab.open<one_number>(1).number.set(5));
        lab.deploy({3}, with_policy(after));
        lab.world.run_for(15s);
        BOOST_TEST((lab.node(3).is_loading() && lab.at(3).has_said(tier_of(before))));
        if (after != policy::local) {
            BOOST_TEST(!lab.await(3, lab.open<one_number>(3).number.read()));
        }
        lab.deploy({3}, with_policy(before));
        if (before != policy::cache) {
            BOOST_TEST(lab.value_of(3, lab.open<one_number>(3).number.read()) == 5);
        }
    }
}

struct with_retired_fields {
    field<int> number;
    field<int> shared{policy::crdt.with_factor(2)};
    field<counter> agreed{policy::consensus};
};

BOOST_AUTO_TEST_CASE(a_release_can_drop_fields) {
    release_lab lab([](schema& kinds) { kinds.add<with_retired_fields>("worker"); });
    lab.bootstrap();
    auto& old = lab.open<with_retired_fields>(1);
    lab.apply(1, old.number.set(5));
    lab.apply(1, old.shared.set(6));
    lab.apply(1, old.agreed.update([](auto count) { count.increment(); }));
    lab.deploy({1, 2, 3}, with_policy(policy::crdt));
    lab.apply(2, lab.open<one_number>(2).number.update([](int& number) { ++number; }));
    BOOST_TEST(lab.value_of(2, lab.open<one_number>(2).number.read()) == 6);
}

BOOST_AUTO_TEST_CASE(a_client_with_an_incompatible_shape_is_refused) {
    release_lab lab(with_features<first::feature>(), false);
    schema wrong;
    with_features<second::feature>()(wrong);
    schema wide;
    with_features<wider::feature>()(wide);
    const testing::sim_client refused(lab.world, wrong.types());
    const testing::sim_client accepted(lab.world, wide.types());
    lab.world.run_for(1s);
    BOOST_TEST(says(refused->status().last_failure, {"type features", "on (bool)"}));
    BOOST_TEST(accepted->status().is_current);
}

BOOST_AUTO_TEST_CASE(a_member_that_was_rolled_back_is_remembered) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({3}, with_features<wider::feature>());
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(says(lab.refusal_of(1, with_conversion), {"would drop members", "percent:int32"}));

    format_catalog old;
    old.declare({"type t", 1, "s{a:bool}"});
    old.merge(std::vector<codec::data_format>{{"type t", 1, "s{a:bool,b:int32}", codec::format_stage::used}},
              "node 2");
    old.use();
    format_catalog other;
    other.declare({"type t", 1, "s{a:bool,c:string}"});
    BOOST_TEST(says(error_of([&] { other.merge(old.rows(), "node 1"); }), {"b (int32)", "c (string)"}));
}

BOOST_AUTO_TEST_CASE(no_peer_can_make_a_release_refuse_its_own_directory) {
    const std::string long_name(150'000, 'n');
    // The first shape of each list is that of the release. Each of the others fits those before it, once they are merged.
    const std::vector<std::vector<std::string>> histories{
        {"s{a:bool}", "s{x:bool,y:bool}", "s{x:bool,y:bool,a:bool}"},
        {"s{a:bool}", "s{a:?any}", "s{a:string,b:bool}"},
        {"p<s{},s{}>", "p<s{" + long_name + ":bool},s{}>", "p<s{},s{" + long_name + ":bool}>"},
        {"", "{{"}};
    for (const std::vector<std::string>& shapes : histories) {
        format_catalog running;
        running.declare({"type t", 1, shapes.front()});
        std::string error;
        for (const std::string& each : std::span(shapes).subspan(1)) {
            const codec::data_format row{"type t", 1, each, codec::format_stage::used};
            error = error_of([&] { running.merge({&row, 1}, "node 2"); });
        }
        BOOST_TEST(says(error, {"type t", "node 2"}));
        running.use();
        format_catalog restarted;
        restarted.declare({"type t", 1, shapes.front()});
        BOOST_CHECK_NO_THROW(restarted.restore(running.rows(), "/"));
    }
}

// --- Conversions.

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
                        await(id, spaces[id]->update(set, key, percent, consistency_level::all, 5s)));
                };
            };
            deploy({id}, next);
            propagate();
        }
    }

    template <class Feature>
    [[nodiscard]] bool has(node_id id, const std::string& key, const Feature& expected) {
        const auto found = value_of(id, spaces[id]->read<features<Feature>>(key, consistency_level::all, 5s));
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
        lab.apply(3, audit.update([](auto all) { all.append({100}); }, consistency_level::all));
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

// --- Raft state machines.

struct first_ledger : raft::state_machine {
    std::vector<std::byte> apply(const raft::command& /*next*/) override {
        ++sold;
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { out.write_varint(sold); }

    void restore(crdt::byte_reader& in) override { sold = in.read_varint(); }

    std::uint64_t sold = 0;
};

struct second_ledger : first_ledger {
    raft::version_range snapshot_versions() const override { return {.oldest = 1, .latest = 2}; }

    void snapshot(crdt::byte_writer& out) const override {
        out.write_varint(sold);
        if (snapshot_version() >= 2) {
            out.write_varint(refunded);
        }
    }

    void restore(crdt::byte_reader& in) override {
        sold = in.read_varint();
        refunded = snapshot_version() >= 2 ? in.read_varint() : 0;
    }

    std::uint64_t refunded = 0;
};

struct third_ledger final : second_ledger {
    raft::version_range snapshot_versions() const override { return {.oldest = 2, .latest = 2}; }
};

/// Appends a number without declaring a version, once it has sold this much.
template <std::uint64_t From>
struct careless_ledger final : first_ledger {
    void snapshot(crdt::byte_writer& out) const override {
        out.write_varint(sold);
        if (sold + 1 > From) {
            out.write_varint(0);
        }
    }

    void restore(crdt::byte_reader& in) override {
        sold = in.read_varint();
        static_cast<void>(in.read_raw(in.remaining()));
    }
};

template <class Feature>
struct feature_store final : raft::kv_store<Feature> {
    feature_store() : raft::kv_store<Feature>("features") {}

    std::vector<std::byte> apply(const raft::command& next) override {
        Feature& dark = this->edit("dark", next.index);
        dark.on = true;
        if constexpr (requires { dark.percent; }) {
            dark.percent -= static_cast<int>(next.data.size());
        }
        return {};
    }
};

struct machine_lab : release_lab {
    explicit machine_lab(bool has_disks = true) : release_lab([](schema&) {}, has_disks) {}

    template <class Machine>
    void run(const std::vector<node_id>& ids) {
        for (const node_id id : ids) {
            at(id).on_start = [this, id](replication::node& self) {
                machines[id] = std::make_shared<Machine>();
                groups.insert_or_assign(id, self.open_group("ledger", machines[id]));
            };
            deploy({id}, at(id).declare);
            propagate();
        }
    }

    void sell(int count) {
        for (; count > 0; --count) {
            BOOST_TEST_REQUIRE(to_string(await(1, groups.at(1).propose({}))) == "ok");
            world.run_for(100ms);
        }
    }

    [[nodiscard]] std::uint64_t sold(node_id id) { return static_cast<first_ledger&>(*machines.at(id)).sold; }

    [[nodiscard]] std::ptrdiff_t losses(node_id id) {
        return std::ranges::count_if(
            at(id).said, [](const std::string& each) { return each.find("cannot be trusted") != each.npos; });
    }

    std::map<node_id, std::shared_ptr<raft::state_machine>> machines;
    std::map<node_id, raft::group> groups;
};

BOOST_AUTO_TEST_CASE(raft_machine_second_release) {
    for (const bool has_disks : {true, false}) {
        machine_lab lab(has_disks);
        lab.run<first_ledger>({1, 2, 3});
        lab.bootstrap();
        lab.run<second_ledger>({3});
        lab.sell(25);
        lab.run<third_ledger>({3});
        BOOST_TEST(lab.at(3).has_said("no conversion"));
        lab.run<first_ledger>({3});
        BOOST_TEST(lab.sold(3) == 25U);
        lab.run<second_ledger>({3, 2, 1});
        BOOST_TEST(lab.machines.at(3)->snapshot_version() == 1U);
        BOOST_TEST(lab.finalize(2) == "ok");
        BOOST_TEST(lab.machines.at(3)->snapshot_version() == 2U);
        lab.run<first_ledger>({3});
        BOOST_TEST(lab.at(3).has_said("was finalized"));
        lab.run<third_ledger>({3});
        lab.sell(25);
        BOOST_TEST(lab.sold(3) == 50U);
        BOOST_TEST(lab.losses(3) == 0);
        BOOST_TEST(!lab.at(3).has_said("not compared"));
    }
}

BOOST_AUTO_TEST_CASE(a_new_group_begins_with_the_oldest_version_of_its_release) {
    machine_lab lab;
    lab.run<third_ledger>({1, 2, 3});
    lab.bootstrap();
    lab.sell(2);
    lab.run<second_ledger>({3});
    BOOST_TEST(lab.sold(3) == 2U);
    BOOST_TEST(lab.machines.at(3)->snapshot_version() == 2U);
}

BOOST_AUTO_TEST_CASE(an_undeclared_snapshot_format_is_reported_and_drops_the_data_at_most_once) {
    machine_lab lab;
    lab.run<first_ledger>({1, 2});
    lab.run<careless_ledger<0>>({3});
    lab.bootstrap();
    lab.sell(30);
    BOOST_TEST(lab.at(3).has_said("must declare a new version"));
    BOOST_TEST(lab.losses(3) == 0);
    // This change does not show in the initial state, so it looks like damage at first.
    lab.run<careless_ledger<1>>({3});
    lab.sell(80);
    BOOST_TEST(lab.losses(3) == 1);
    BOOST_TEST(says(lab.groups.at(3).status().failure, {"snapshot_versions()"}));
}

BOOST_AUTO_TEST_CASE(a_struct_in_a_kv_store_gains_a_member) {
    machine_lab lab;
    lab.run<feature_store<first::feature>>({1, 2, 3});
    lab.bootstrap();
    lab.sell(15);
    lab.run<feature_store<wider::feature>>({3});
    lab.sell(30);
    lab.run<feature_store<first::feature>>({3});
    lab.sell(30);
    BOOST_TEST(lab.losses(3) == 0);
    BOOST_TEST(lab.groups.at(3).status().failure == "");
    lab.run<feature_store<rival::feature>>({3});
    BOOST_TEST(says(lab.at(3).said.back(), {"group ledger", "percent", "priority"}));
}

BOOST_AUTO_TEST_CASE(an_old_release_refuses_a_snapshot_that_sets_an_unknown_member) {
    machine_lab lab;
    lab.run<feature_store<wider::feature>>({1, 2, 3});
    lab.bootstrap();
    BOOST_TEST(to_string(lab.await(1, lab.groups.at(1).propose(crdt::encode(1)))) == "ok");
    lab.sell(30);
    lab.run<feature_store<first::feature>>({3});
    BOOST_TEST(says(lab.groups.at(3).status().failure, {"at most 1 members"}));
    lab.run<feature_store<wider::feature>>({3});
    BOOST_TEST((lab.losses(3) == 0 && lab.groups.at(3).status().failure == ""));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents
