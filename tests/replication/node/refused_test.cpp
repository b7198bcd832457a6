// Clusters that were founded separately stay apart, and a node that its peers refuse is not ready.
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../net/test_authority.hpp"
#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(refused_test)

namespace {

[[nodiscard]] std::string readiness_text(const test_node& which) {
    return to_string(readiness_probe(which.machine().here(), *which).check());
}

/// Two clusters with one name and secret, and the ids 1 to 3 in each. The second is on the machines 4 to 6.
struct twin_lab : lab {
    twin_lab() {
        while (nodes().size() < 6) {
            world.kill(add_host(disk_with_data).machine());
        }
        for (const std::size_t first : {1, 4}) {
            for (node_id id = 1; id <= 3; ++id) {
                test_node& added = at(first + id - 1);
                added.options.id = id;
                added.options.bootstrap_expect = 3;
                added.options.peers = {address_of(first), address_of(first + 1), address_of(first + 2)};
                // The process that add_host() has started has written its id to the first directories.
                added.options.directory = "/objects";
                use_directory(added, "/second");
                restart(added);
            }
        }
        world.run_for(15s);
        put(at(1), "ours");
        put(at(4), "theirs");
        world.run_for(2s);
        BOOST_TEST_REQUIRE(list_of(at(4)).status().voters == (ids{1, 2, 3}));
    }

    void expect_apart() {
        for (const std::size_t number : {1, 2, 3}) {
            BOOST_TEST(!holds(at(number), "theirs"));
            BOOST_TEST(!holds(at(number + 3), "ours"));
        }
    }
};

enum class storage : std::uint8_t { none, raft_only, all };

/// The same with the default member list, and a Raft group in each cluster.
struct unlisted_twin_lab : testing::test_cluster {
    explicit unlisted_twin_lab(storage kept) {
        for (std::size_t number = 1; number <= 6; ++number) {
            add();
        }
        for (std::size_t number = 1; number <= 6; ++number) {
            test_node& each = (*this)[number];
            each.options.id = node_id((number - 1) % 3 + 1);
            each.options.peers = addresses_from(number <= 3 ? 1 : 4);
            each.options.bootstrap_expect = 3;
            each.options.directory = kept == storage::all ? "/data" : "";
            each.options.raft.directory = kept == storage::raft_only ? "/" : "";
            each.on_start = [](node& self) {
                static_cast<void>(self.open_kv("map"));
            };
        }
        world.run_for(15s);
        put((*this)[1], "ours");
        put((*this)[4], "theirs");
        world.run_for(2s);
    }

    [[nodiscard]] std::vector<std::string> addresses_from(std::size_t first) {
        return {(*this)[first].address(), (*this)[first + 1].address(), (*this)[first + 2].address()};
    }

    [[nodiscard]] raft::group group_of(std::size_t number) { return (*this)[number]->open_kv("map").group(); }

    void expect_undisturbed() {
        for (const std::size_t number : {1, 2, 3}) {
            BOOST_TEST(!holds((*this)[number], "theirs"));
            BOOST_TEST(!holds((*this)[number + 3], "ours"));
        }
        for (const std::size_t number : {1, 4}) {
            const cluster_health health = await((*this)[number], check_health(*(*this)[number]));
            BOOST_TEST((health.level == health_level::ok), health.summary);
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(twin_clusters_with_the_default_member_list_are_told_apart_by_their_groups) {
    for (const storage kept : {storage::none, storage::raft_only, storage::all}) {
        BOOST_TEST_INFO_SCOPE("storage " << static_cast<int>(kept));
        unlisted_twin_lab here(kept);
        const crdt::replica_id before = here[2]->self();
        if (kept == storage::none) {
            here[5]->admin().dial(here[1].address());
        } else {
            here[5].options.peers = here.addresses_from(1);
            here.restart(here[5]);
        }
        here.world.run_for(30s);
        BOOST_TEST(here[1].has_said("founded separately"));
        BOOST_TEST((here[2]->self() == before));
        here[5]->admin().stop_dialling(here[1].address());
        here[5].options.peers = here.addresses_from(4);
        if (kept != storage::none) {
            here.restart(here[5]);
        }
        here.world.run_for(30s);
        here.expect_undisturbed();
    }
}

BOOST_AUTO_TEST_CASE(a_node_without_groups_joins_one_of_two_twin_clusters_and_stays_there) {
    unlisted_twin_lab here(storage::all);
    test_node& both = here.add_dialling({1, 2, 3, 4, 5, 6});
    both.options.directory = "/data";
    here.world.run_for(30s);
    const bool is_ours = holds(both, "ours");
    BOOST_TEST(is_ours != holds(both, "theirs"));
    both.options.peers = here.addresses_from(is_ours ? 4 : 1);
    here.restart(both);
    here.world.run_for(30s);
    // It still knows the addresses of its own members.
    BOOST_TEST(both.links() == 3U);
    BOOST_TEST(holds(both, is_ours ? "ours" : "theirs"));
    BOOST_TEST(!holds(both, is_ours ? "theirs" : "ours"));
    BOOST_TEST(both->status().targets.at(0).failure.contains("correct the peers' addresses"));
    both.options.peers = here.addresses_from(is_ours ? 1 : 4);
    here.restart(both);
    here.world.run_for(30s);
    here.expect_undisturbed();
}

BOOST_AUTO_TEST_CASE(a_member_that_was_away_during_a_recovery_is_no_twin) {
    unlisted_twin_lab here(storage::all);
    here.world.kill(here.machine(2));
    here.world.kill(here.machine(3));
    here.world.run_for(5s);
    here.group_of(1).recover();
    here.world.run_for(5s);
    here.restart(here[1]);
    here.world.start(here.machine(2));
    here.world.run_for(10s);
    BOOST_TEST(here[1].is_linked(2));
}

BOOST_FIXTURE_TEST_CASE(a_twin_cluster_takes_no_votes_and_no_links, twin_lab) {
    const std::uint64_t list = list_of(at(1)).status().number;
    std::vector<std::pair<crdt::replica_id, std::uint64_t>> before;
    for (const std::size_t number : {1, 2, 3}) {
        before.emplace_back(at(number)->self(), at(number)->status().sessions.sessions);
    }
    for (const std::size_t number : {5, 6}) {
        at(number).options.peers = addresses(3);
        restart(at(number));
    }
    world.run_for(30s);

    expect_apart();
    for (const std::size_t number : {1, 2, 3}) {
        BOOST_TEST(
            (before[number - 1] == std::pair(at(number)->self(), at(number)->status().sessions.sessions)));
        BOOST_TEST(at(number).has_said("founded separately"));
        BOOST_TEST(readiness_text(at(number + 3)) == "ready");
    }
    const cluster_health health = await(at(1), check_health(*at(1)));
    BOOST_TEST((health.level == health_level::degraded));
    BOOST_TEST(health.summary.contains("meets another cluster of the same name"), health.summary);
    BOOST_TEST(list_of(at(1)).status().number == list);
    add_host(memory, &at(1));
    BOOST_TEST(await(at(7), list_of(at(7)).until_joined()).is_ok());
}

BOOST_AUTO_TEST_CASE(no_group_exists_before_all_initial_members_have_the_list_that_names_their_cluster) {
    testing::test_cluster here;
    for (test_node& each : here.add_mesh(3)) {
        each.options.directory = "/data";
        each.options.bootstrap_expect = 3;
        each.options.raft_members.emplace();
        each.on_start = [](node& self) {
            static_cast<void>(self.open_kv("map"));
        };
    }
    const auto has_group = [](const test_node& each) {
        return each.is_running() && !each->open_kv("map").group().status().members.voters.empty();
    };
    here.await([&] { return std::ranges::any_of(here.nodes(), has_group); });
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(each->admin().members()->status().number != 0U);
    }
}

BOOST_FIXTURE_TEST_CASE(a_node_with_only_the_addresses_of_a_twin_cluster_is_not_ready, twin_lab) {
    for (const std::size_t number : {4, 5}) {
        world.kill(machine(number));
    }
    at(6).options.peers = addresses(3);
    restart(at(6));
    world.run_for(30s);
    BOOST_TEST(readiness_text(at(6)).contains("correct the peers' addresses"), readiness_text(at(6)));
    world.start(machine(4));
    world.run_for(20s);
    BOOST_TEST(readiness_text(at(6)) == "ready");
}

BOOST_FIXTURE_TEST_CASE(blank_nodes_that_dial_both_clusters_join_one_and_bridge_nothing, twin_lab) {
    // Each of the first two is linked to the other before it learns of a cluster.
    common.bootstrap_delay = 1h;
    test_node& left = add_host(memory);
    test_node& right = add_host(disk, &left);
    world.run_for(5s);
    BOOST_TEST_REQUIRE(left.is_linked(right.options.id));
    left->admin().dial(address_of(1));
    right->admin().dial(address_of(4));
    for (const equipment has : {memory, disk}) {
        test_node& both = add_host(has);
        both.options.peers = addresses(6);
        restart(both);
    }
    world.run_for(20s);

    expect_apart();
    for (std::size_t number = 7; number <= 10; ++number) {
        BOOST_TEST(holds(at(number), "ours") != holds(at(number), "theirs"));
        BOOST_TEST(
            std::ranges::count(listed_by(at(1)), number) + std::ranges::count(listed_by(at(4)), number) == 1);
    }
}

BOOST_FIXTURE_TEST_CASE(a_member_that_runs_without_its_list_links_to_only_one_cluster, twin_lab) {
    for (const std::size_t number : {3, 6}) {
        world.kill(machine(number));
    }
    at(3).options.raft_members.reset();
    at(3).options.raft.directory = at(3).options.directory = "";
    at(3).options.bootstrap_expect = 0;
    at(3).options.peers = {address_of(1), address_of(5)};
    world.start(machine(3));
    world.run_for(30s);
    BOOST_TEST((!holds(at(1), "theirs") && !holds(at(5), "ours")));
    BOOST_TEST(holds(at(3), "ours") != holds(at(3), "theirs"));
}

BOOST_AUTO_TEST_CASE(a_node_that_all_peers_refuse_is_not_ready_and_says_why) {
    const net::testing::test_authority authority("root", net::wall_time(1'600'000'000s));
    const std::pair<std::string, std::function<void(node_options&)>> mistakes[] = {
        {"the same secret", [](node_options& options) { options.secret = "the secret of another cluster"; }},
        {"the same limits", [](node_options& options) { --options.tuning.delta.frames.peers_max; }},
        {"TLS",
         [&](node_options& options) {
             options.security.tls = tls_mode::required;
             options.security.credentials =
                 authority.credentials_for({.names = "URI:phoenix://lab/node/3", .until = 900h});
         }},
    };
    for (const auto& [advice, make_mistake] : mistakes) {
        for (const bool has_disk : {true, false}) {
            BOOST_TEST_INFO_SCOPE(advice << ", has_disk " << has_disk);
            testing::test_cluster here;
            for (test_node& each : here.add_mesh(3)) {
                each.options.directory = has_disk ? "/" : "";
                each.options.life.starts_leniently = true;
            }
            here.world.run_for(5s);
            test_node& changed = here[3];
            make_mistake(changed.options);
            here.restart(changed);
            here.world.run_for(40s);
            const std::string text = readiness_text(changed);
            BOOST_TEST(text.starts_with("loading: no peer accepts it"), text);
            BOOST_TEST(text.contains(advice), text);
            BOOST_TEST(changed.has_said("keeps loading, because no peer accepts it"));
            BOOST_TEST(readiness_text(here[1]) == "ready");

            // One peer that accepts a node outweighs one that refuses it.
            here.restart(here[1]);
            here.world.run_for(15s);
            BOOST_TEST(readiness_text(here[1]) == "ready");

            // A refusal counts only while its peer runs.
            here.world.kill(here.machine(1));
            here.world.kill(here.machine(2));
            here.world.run_for(30s);
            BOOST_TEST(readiness_text(changed) == "ready");
        }
    }
}

BOOST_AUTO_TEST_CASE(a_stranger_keeps_no_node_from_becoming_ready) {
    const net::testing::test_authority authority("root", net::wall_time(1'600'000'000s));
    for (const bool has_disk : {false, true}) {
        for (const bool uses_tls : {false, true}) {
            BOOST_TEST_INFO_SCOPE("has_disk " << has_disk << ", uses_tls " << uses_tls);
            testing::test_cluster here;
            for (test_node& each : here.add_mesh(2)) {
                each.options.directory = has_disk ? "/" : "";
                each.options.life.starts_leniently = true;
            }
            here.world.run_for(5s);
            here.shut_down();
            // The stranger has the id of the absent member, but another address.
            node_options& stranger = here.add_dialling({1}).options;
            stranger.id = 2;
            stranger.secret = "the secret of another cluster";
            if (uses_tls) {
                stranger.security.tls = tls_mode::required;
                stranger.security.credentials =
                    authority.credentials_for({.names = "URI:phoenix://lab/node/2", .until = 900h});
            }
            here.world.start(here.machine(1));
            here.world.run_for(40s);
            BOOST_TEST_REQUIRE(here[1].has_said("no session with 10.0.0.3"));
            BOOST_TEST(readiness_text(here[1]) == "ready");
        }
    }
}

BOOST_AUTO_TEST_CASE(a_stranger_that_dials_a_single_node_delays_neither_its_work_nor_its_restart) {
    testing::test_cluster here;
    test_node& only = here.add();
    only.options.directory = "/";
    here.world.run_for(5s);
    here.add().options.cluster = "another";
    here.world.run_for(5s);
    BOOST_TEST_REQUIRE(only.has_said("another cluster"));
    BOOST_TEST(readiness_text(only) == "ready");
    here.restart(only);
    here.world.run_for(4s);
    BOOST_TEST(readiness_text(only) == "ready");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
