// Fields while their cluster changes: new releases of the program, and nodes that join and leave.
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>

namespace phoenix::replication::agents::change_tests {

using namespace std::chrono_literals;
using testing::says;
using testing::state_lab;

struct first_release {
    field<int> limit;
    field<counter> hits;
    field<std::string> name;
};

struct second_release {
    field<int> limit{policy::consensus};
    field<counter> hits;
    field<std::string> name;
};

/// Chooses the release for a node's next start.
template <class State>
void install(testing::any_state_lab& lab, node_id id) {
    lab.at(id).declare = [](schema& kinds) {
        kinds.add<State>("worker");
    };
}

/// Restarts all three nodes at once with another release.
template <class State>
void replace_release(testing::any_state_lab& lab) {
    for (const node_id id : {1, 2, 3}) {
        install<State>(lab, id);
        lab.world.lose_power(lab.machine(id));
    }
    lab.world.run_for(10ms);
    for (const node_id id : {1, 2, 3}) {
        lab.world.start(lab.machine(id));
    }
}

BOOST_AUTO_TEST_SUITE(state_changes_test)

struct without_counter {
    field<int> limit;
};

struct with_unused_counter {
    field<int> limit;
    field<counter> unused{policy::local};
};

BOOST_AUTO_TEST_CASE(a_release_that_drops_a_type_is_told_how_to_keep_the_other_fields) {
    state_lab<first_release> lab;
    lab.apply(1, lab[1].hits.update([](auto hits) { hits.increment(); }));
    lab.apply(1, lab[1].limit.set(5, consistency_level::all.durable()));
    replace_release<without_counter>(lab);
    lab.propagate();
    BOOST_TEST(says(lab.machine(1).failure(), {"last field", "policy::local", "new name"}));
    replace_release<with_unused_counter>(lab);
    BOOST_TEST(lab.value_of(1, lab.open<with_unused_counter>(1).limit.read()) == 5);
}

struct tuning {
    static constexpr bool is_memberwise = true;
    std::string region;
    int workers = 4;
};

/// The struct `tuning` of a later release.
struct wider_tuning {
    static constexpr bool is_memberwise = true;
    static constexpr std::string_view type_name = "tuning";
    std::string region;
    int workers = 4;
    int limit = 0;
};

template <class Entry>
struct history {
    field<log<Entry>> changes;
    field<int> limit;
};

BOOST_AUTO_TEST_CASE(a_struct_with_another_member_is_the_same_type) {
    state_lab<history<tuning>> lab;
    install<history<wider_tuning>>(lab, 3);
    lab.propagate();
    auto& newer = lab.open<history<wider_tuning>>(3);
    lab.apply(3, newer.changes.update([](auto all) { all.append({}); }, consistency_level::all));
    BOOST_TEST(lab.value_of(1, lab[1].changes.read()).size() == 1U);
    lab.apply(3, newer.limit.set(1, consistency_level::all));
}

/// A class whose encoding differs between releases, although its name does not.
template <int Numbers>
struct version_number {
    static constexpr std::string_view type_name = "version_number";

    void write(crdt::byte_writer& out) const { crdt::write_value(out, parts); }

    [[nodiscard]] static version_number read(crdt::byte_reader& in) {
        return {crdt::read_value<std::array<int, Numbers>>(in)};
    }

    std::array<int, Numbers> parts{};
};

template <int Numbers>
struct deployment {
    field<version_number<Numbers>> version{policy::crdt.with_conflicts(conflict_strategy::manual)};
};

BOOST_AUTO_TEST_CASE(a_conflict_can_be_listed_and_resolved_even_if_its_values_are_unreadable) {
    state_lab<deployment<1>> lab;
    lab.propagate();
    lab.world.isolate(lab.machine(1));
    lab.apply(1, lab[1].version.set(version_number<1>{{1}}));
    lab.apply(2, lab[2].version.set(version_number<1>{{2}}));
    lab.world.rejoin(lab.machine(1));
    lab.world.run_for(10s);
    replace_release<deployment<2>>(lab);
    const std::vector<field_conflict> listed = lab.await(3, lab.node(3).agents().conflicts());
    BOOST_TEST_REQUIRE(listed.size() == 1U);
    BOOST_TEST(says(listed[0].writes.at(0).value, {"unreadable"}));
    lab.apply(3, lab.open<deployment<2>>(3).version.resolve(listed[0], {{2, 1}}));
}

BOOST_AUTO_TEST_CASE(a_node_with_a_group_of_its_own_does_not_keep_others_from_joining) {
    state_lab<second_release> lab(4);
    lab.world.isolate(lab.machine(2));
    for (const node_id id : {1, 2}) {
        lab.world.isolate(lab.machine(node_id(id + 2)));
        lab.machine(id).here().spawn(lab.node(id).agents().group().force_bootstrap());
    }
    lab.world.run_for(1s);
    lab.world.rejoin(lab.machine(2));
    lab.world.run_for(10s);
    for (const node_id id : {3, 4}) {
        lab.world.cut(lab.machine(2), lab.machine(id));
        lab.world.rejoin(lab.machine(id));
    }
    lab.world.run_for(10s);
    lab.apply(4, lab[4].limit.set(1));
}

BOOST_AUTO_TEST_CASE(a_group_that_was_founded_twice_does_not_flood_the_log) {
    state_lab<second_release> lab;
    for (const node_id id : {1, 2, 3}) {
        lab.machine(id).here().spawn(lab.node(id).agents().group().force_bootstrap());
    }
    lab.world.run_for(10s);
    BOOST_TEST(lab.at(1).has_said("bootstrapped twice"));
    const std::size_t lines = lab.at(1).said.size();
    lab.world.run_for(10s);
    BOOST_TEST(lab.at(1).said.size() == lines);
}

/// The nodes agree on their member list. Nodes 1 to 3 vote in the fields' group, and node 1 leads it.
struct listed_lab : state_lab<second_release> {
    explicit listed_lab(std::uint64_t nodes) : state_lab(nodes) {
        for (node_id id = 1; id <= nodes; ++id) {
            at(id).options.members = {};
            at(id).options.raft_members.emplace();
        }
        propagate();
        BOOST_TEST_REQUIRE(await(1, node(1).admin().members()->bootstrap()).is_ok());
        bootstrap();
        propagate();
        apply(1, (*this)[1].limit.set(9));
    }

    [[nodiscard]] result<std::uint64_t> leave(node_id id) {
        return await(id, node(id).admin().members()->leave());
    }
};

BOOST_AUTO_TEST_CASE(consensus_fields_survive_if_all_voters_leave_and_stop) {
    listed_lab lab(6);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(lab.leave(id).reason == "");
        lab.world.kill(lab.machine(id));
    }
    BOOST_TEST(lab.value_of(6, lab[6].limit.read()) == 9);
}

struct with_factor_two {
    field<int> limit;
    field<int> retired{policy::crdt.with_factor(2)};
};

struct with_unused_factor {
    field<int> limit;
    field<int> unused{policy::crdt.with_factor(2)};
};

BOOST_AUTO_TEST_CASE(a_release_that_drops_a_factor_is_told_how_to_let_a_node_leave) {
    state_lab<with_factor_two> lab;
    for (auto& each : lab.nodes()) {
        each.options.members = {};
        each.options.raft_members.emplace();
    }
    lab.propagate();
    BOOST_TEST_REQUIRE(lab.await(1, lab.node(1).admin().members()->bootstrap()).is_ok());
    lab.propagate();
    for (int agent = 0; agent < 8; ++agent) {
        auto& worker = lab.open<with_factor_two>(1, std::to_string(agent));
        lab.apply(1, worker.retired.set(5, consistency_level::all.durable()));
    }
    replace_release<without_counter>(lab);
    lab.world.run_for(10s);
    BOOST_TEST(says(lab.text_of(3, lab.node(3).admin().members()->leave()),
                    {"phoenix.fields/2", "declare a field with that factor"}));
    replace_release<with_unused_factor>(lab);
    lab.world.run_for(10s);
    lab.apply(3, lab.node(3).admin().members()->leave());
}

BOOST_AUTO_TEST_CASE(a_node_stays_while_the_fields_need_its_vote) {
    listed_lab lab(5);
    lab.world.kill(lab.machine(3));
    for (const node_id voter : {1, 2}) {
        lab.world.cut(lab.machine(voter), lab.machine(4));
        lab.world.cut(lab.machine(voter), lab.machine(5));
    }
    lab.world.run_for(15s);
    const result<std::uint64_t> refused = lab.leave(2);
    BOOST_TEST((refused.outcome == outcome::rejected));
    BOOST_TEST(says(refused.reason, {"phoenix.fields still needs"}));
    lab.apply(2, lab[2].name.set("ann"));
    lab.world.start(lab.machine(3));
    lab.world.run_for(10s);
    BOOST_TEST(lab.node(1).agents().group().status().members.voters.size() == 3U);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_passes_its_vote_only_to_a_node_with_a_disk) {
    state_lab<second_release> lab(6);
    for (node_id id = 1; id <= 6; ++id) {
        lab.at(id).options.members = {};
        lab.at(id).options.directory = id == 1 || id == 4 || id == 5 ? "" : "/";
        lab.at(id).options.raft_members.emplace();
    }
    lab.propagate();
    BOOST_TEST_REQUIRE(lab.await(2, lab.node(2).admin().members()->bootstrap()).is_ok());
    lab.bootstrap(); // on node 1, which has no disk
    lab.propagate();
    lab.apply(1, lab[1].limit.set(9));
    for (const node_id id : {2, 3}) {
        BOOST_TEST(lab.await(id, lab.node(id).admin().members()->leave()).reason == "");
        lab.world.kill(lab.machine(id));
    }
    lab.propagate();
    const std::vector<raft::member> voters = lab.node(6).agents().group().status().members.voters;
    BOOST_TEST((voters.size() == 1 && voters.front().id.node == 6));
}

BOOST_AUTO_TEST_CASE(founders_that_start_one_after_the_other_create_the_list_and_the_group) {
    state_lab<second_release> lab(4);

    for (node_id id = 1; id <= 4; ++id) {
        lab.at(id).options.members = {};
        lab.at(id).options.life.starts_leniently = id < 4;
        lab.at(id).options.bootstrap_expect = 3;
        lab.world.kill(lab.machine(id));
    }
    for (node_id id = 1; id <= 4; ++id) {
        lab.world.start(lab.machine(id));
        const node& started = lab.node(id);
        lab.await([&] { return !started.is_loading(); });
    }
    lab.propagate();
    lab.apply(4, lab[4].limit.set(9));
    BOOST_TEST(lab.node(4).admin().members()->status().voters.size() == 4U);
    // The group is created after the list, so the fourth vote comes later, too.
    lab.await([&] { return lab.node(4).agents().group().status().members.voters.size() == 4; });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::change_tests
