// How nodes find each other. A host name can have several addresses. An address may be unreachable or outdated, or may
// belong to the dialling node itself.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/replication/detail/close_reason.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(addresses_test)

namespace {

using namespace std::chrono_literals;

const std::string everybody = "peers.internal:7000";

std::vector<net::endpoint> addresses_of(const std::vector<const test_node*>& peers) {
    std::vector<net::endpoint> all;
    for (const test_node* const each : peers) {
        all.push_back(each->machine().address());
    }
    return all;
}

target_status target_at(const test_node& peer, const std::string& address) {
    for (const target_status& each : peer->status().targets) {
        if (each.address == address) {
            return each;
        }
    }
    BOOST_FAIL("no target " << address);
    return {};
}

/// Behaves like a health check: closes one connection normally, and resets another.
net::task<> probe(net::endpoint where) {
    net::stream polite = co_await net::connect(where);
    co_await polite.close();
    net::stream rude = co_await net::connect(where);
    rude.reset();
}

/// Claims, without any proof, that the nodes keep another connection.
net::task<> forge_bye(net::stream peer) {
    const codec::frame bye = handshake_refused(close_reason::replaced, "forged").bye();
    co_await peer.write(bye.bytes());
    co_await net::sleep_for(1s);
}

/// Sends a forged bye on a connection to `node`, and then on each accepted one.
net::task<> forge_byes(net::loop& here, net::endpoint node) {
    net::listener door(here, net::endpoint::any_v4(7000));
    net::stream dialled = co_await net::connect(node);
    co_await forge_bye(std::move(dialled));
    co_await net::serve(door, &forge_bye);
}

} // namespace

BOOST_AUTO_TEST_CASE(nodes_find_each_other_by_one_host_name_that_resolves_to_all_of_them) {
    test_cluster here;
    std::vector<const test_node*> peers;
    for (node_id id = 1; id <= 4; ++id) {
        peers.push_back(&here.add(here.options(id, {everybody})));
    }
    here.world.name_host(addresses_of(peers), "peers.internal");
    BOOST_TEST(here.world.run_until(
        [&] { return std::ranges::all_of(peers, [](const auto* each) { return each->links() == 3; }); }, 5s));
    here.world.run_for(5s);
    for (const test_node* const each : peers) {
        const node_status now = (*each)->status();
        BOOST_TEST_REQUIRE(now.targets.size() == 4U);
        for (node_id id = 1; id <= 4; ++id) {
            const target_status& target = now.targets[id - 1];
            BOOST_TEST(target.name == everybody);
            BOOST_TEST(target.address == "10.0.0." + std::to_string(id) + ":7000");
            BOOST_TEST(target.is_self == (id == now.self.node));
            BOOST_TEST(target.is_linked == (id != now.self.node));
        }
    }
}

BOOST_AUTO_TEST_CASE(unreachable_addresses_of_a_host_name_do_not_delay_a_link_to_a_reachable_one) {
    test_cluster here;
    std::vector<const test_node*> peers;
    for (node_id id = 1; id <= 20; ++id) {
        peers.push_back(&here.add(here.options(id)));
    }
    here.world.name_host(addresses_of(peers), "peers.internal");
    for (std::size_t dead = 0; dead + 1 < peers.size(); ++dead) {
        here.world.lose_power(peers[dead]->machine());
    }
    const test_node& last = here.add(here.options(21, {everybody}));
    BOOST_TEST(here.world.run_until([&] { return last.is_linked(20); }, 1s));
    here.world.run_for(10s);
    const target_status dead = target_at(last, "10.0.0.1:7000");
    BOOST_TEST(!dead.is_linked);
    BOOST_TEST(dead.failure.contains("no connection within 5000 ms"), dead.failure);
}

BOOST_AUTO_TEST_CASE(trap_address_outlives_node_a_new_node_at_an_old_address_is_found) {
    test_cluster here;
    test_node& old_index = here.add(here.options(1));
    const test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
    BOOST_TEST(here.world.run_until([&] { return two.is_linked(1); }, 5s));
    // Node 1 moves to another address, and dials node 2.
    here.world.stop(old_index.machine());
    here.add(here.options(1, {"10.0.0.2:7000"}));
    here.world.run_for(5s);
    BOOST_TEST(two.is_linked(1));
    BOOST_TEST(!target_at(two, "10.0.0.1:7000").is_linked);
    BOOST_TEST(target_at(two, "10.0.0.1:7000").failure != "");
    // Another node starts at the old address, and dials no peer.
    old_index.options = here.options(4);
    here.world.start(old_index.machine());
    BOOST_TEST(here.world.run_until([&] { return two.is_linked(4); }, 5s));
    BOOST_TEST(two.is_linked(1));
    BOOST_TEST(target_at(two, "10.0.0.1:7000").node == 4U);
}

BOOST_AUTO_TEST_CASE(a_node_finds_a_peer_whose_host_name_first_resolved_to_the_node_itself) {
    test_cluster here;
    const test_node& self = here.add(here.options(1, {everybody}));
    const test_node& other = here.add(here.options(2));
    here.world.name_host(self.machine(), "peers.internal");
    here.world.run_for(5s);
    BOOST_TEST(target_at(self, "10.0.0.1:7000").is_self);
    here.world.name_host(other.machine(), "peers.internal");
    BOOST_TEST(here.world.run_until([&] { return self.is_linked(2); }, 30s));
    here.world.run_for(2min);
    // The node's own address is no longer a target, since the name does not resolve to it any more.
    BOOST_TEST(self->status().targets.size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_wrong_first_answer_for_a_host_name_is_soon_corrected) {
    test_cluster here;
    const test_node& self = here.add(here.options(1, {everybody}));
    const test_node& other = here.add(here.options(2));
    here.world.name_host(self.machine(), "peers.internal");
    here.world.run_for(500ms);
    BOOST_TEST(target_at(self, "10.0.0.1:7000").is_self);
    here.world.name_host(other.machine(), "peers.internal");
    BOOST_TEST(here.world.run_until([&] { return self.is_linked(2); }, 4s));
}

BOOST_AUTO_TEST_CASE(a_node_follows_changes_to_the_addresses_of_a_host_name) {
    test_cluster here;
    const test_node& one = here.add(here.options(1, {everybody}));
    here.world.run_for(5s);
    BOOST_TEST_REQUIRE(one->status().targets.size() == 1U);
    BOOST_TEST(one->status().targets[0].address == "");
    BOOST_TEST(one->status().targets[0].failure.contains("peers.internal"));
    const test_node& two = here.add(here.options(2));
    const test_node& three = here.add(here.options(3));
    here.world.name_host(two.machine(), "peers.internal");
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(2); }, 5s));
    // The address of node 3 is added to the host name after node 2 has been linked.
    here.world.name_host(addresses_of({&two, &three}), "peers.internal");
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(3); }, 30s));
    // The address of node 2 is removed from the host name, but the link to node 2 stays up.
    here.world.name_host(three.machine(), "peers.internal");
    here.world.run_for(60s);
    BOOST_TEST(one.is_linked(2));
    here.world.stop(two.machine());
    here.world.run_for(60s);
    BOOST_TEST_REQUIRE(one->status().targets.size() == 1U);
    BOOST_TEST(one->status().targets[0].node == 3U);
}

BOOST_AUTO_TEST_CASE(a_node_dials_all_targets_of_a_service_and_follows_its_records) {
    test_cluster here;
    const std::string service = "_phoenix._tcp.internal";
    const test_node& one = here.add(here.options(1, {service}));
    const test_node& two = here.add(here.options(2));
    node_options other_port = here.options(3);
    other_port.listen = net::endpoint::any_v4(7003);
    const test_node& three = here.add(other_port);
    here.world.name_host(one.machine(), "one.internal");
    here.world.name_host(two.machine(), "two.internal");
    here.world.name_host(three.machine(), "three.internal");
    // As in cockroachdb/cockroach issue 102415, the records appear only after the start.
    here.world.run_for(3s);
    BOOST_TEST(target_at(one, "").name == service);
    here.world.name_service({{0, 0, 7000, "one.internal."}, {9, 0, 7000, "two.internal."}}, service);
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(2); }, 3s));
    BOOST_TEST(target_at(one, "10.0.0.2:7000").name == "two.internal.:7000");
    here.world.name_service({{0, 0, 7003, "three.internal."}}, service);
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(3); }, 15s));
    BOOST_TEST(one.is_linked(2));
    here.world.kill(two.machine());
    here.world.run_for(2min);
    BOOST_TEST(one->status().targets.size() == 1U);
    // The target "." withdraws the service.
    here.world.name_service({{0, 0, 0, "."}}, service);
    here.world.kill(three.machine());
    here.world.run_for(30s);
    BOOST_TEST(one->status().targets.size() == 1U);
    BOOST_TEST(target_at(one, "").failure == "the domain does not offer this service");
}

// cortexproject/cortex issue 7730: failed lookups of the targets cleared all known addresses.
BOOST_AUTO_TEST_CASE(failed_lookups_of_a_service_or_its_targets_keep_the_last_addresses) {
    test_cluster here;
    const std::string service = "_phoenix._tcp.internal";
    const test_node& two = here.add(here.options(2));
    here.world.name_host(two.machine(), "two.internal");
    here.world.name_service({{0, 0, 7000, "two.internal."}, {0, 0, 7000, "late.internal."}}, service);
    const test_node& one = here.add(here.options(1, {service}));
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(2); }, 1s));
    here.world.run_for(1s);
    // The target without an address may be a peer with more data.
    BOOST_TEST(one->is_loading());
    BOOST_TEST(target_at(one, "").name == "late.internal.:7000");
    here.world.name_host(std::vector<net::endpoint>(), "two.internal");
    for (int outage = 0; outage < 2; ++outage) {
        here.world.kill(two.machine());
        here.world.run_for(30s);
        BOOST_TEST(!one.is_linked(2));
        here.world.start(two.machine());
        BOOST_TEST(here.world.run_until([&] { return one.is_linked(2); }, 5s));
        here.world.name_service({}, service);
    }
}

BOOST_AUTO_TEST_CASE(an_unreachable_ipv6_address_is_not_reported_missing_if_the_peer_is_linked_over_ipv4) {
    test_cluster here;
    const test_node& one = here.add(here.options(1, {everybody}));
    const test_node& two = here.add(here.options(2));
    std::vector<net::endpoint> both = addresses_of({&two});
    both.push_back(net::endpoint::parse("[fd00::2]:0"));
    here.world.name_host(both, "peers.internal");
    here.world.run_for(5s);
    BOOST_TEST(one.is_linked(2));
    const target_status unused = target_at(one, "[fd00::2]:7000");
    BOOST_TEST(unused.is_spare);
    BOOST_TEST(!unused.is_missing());
    BOOST_TEST(unused.failure != "");
    // Once the peer has stopped, both of its addresses are reported as missing.
    here.world.stop(two.machine());
    here.world.run_for(5s);
    BOOST_TEST(target_at(one, "10.0.0.2:7000").is_missing());
    BOOST_TEST(target_at(one, "[fd00::2]:7000").is_missing());
}

BOOST_AUTO_TEST_CASE(addresses_are_added_and_removed_while_a_node_runs) {
    test_cluster here;
    const test_node& one = here.add(here.options(1));
    test_node& two = here.add(here.options(2));
    // Otherwise, node 1 would go on dialling it as a member.
    two.options.address = "";
    here.world.run_for(1s);
    BOOST_TEST(one.links() == 0U);
    BOOST_TEST(one->admin().dial("10.0.0.2:7000"));
    BOOST_TEST(!one->admin().dial("10.0.0.2:7000"));
    BOOST_TEST(here.world.run_until([&] { return one.is_linked(2); }, 5s));
    BOOST_TEST(one->admin().stop_dialling("10.0.0.2:7000"));
    BOOST_TEST(!one->admin().stop_dialling("10.0.0.2:7000"));
    BOOST_TEST(one->status().targets.empty());
    here.world.run_for(60s);
    BOOST_TEST(one.is_linked(2));
    here.world.stop(two.machine());
    here.world.start(two.machine());
    here.world.run_for(60s);
    BOOST_TEST(one.links() == 0U);
}

BOOST_AUTO_TEST_CASE(nodes_that_list_each_other_under_several_addresses_keep_one_session) {
    test_cluster here;
    // Each node lists the other one several times: by name and by address.
    const test_node& one = here.add(here.options(1, {"a.internal:7000", "b.internal:7000", "10.0.0.2:7000"}));
    const test_node& two = here.add(here.options(2, {"c.internal:7000", "10.0.0.1:7000"}));
    here.world.name_host(two.machine(), "a.internal");
    here.world.name_host(two.machine(), "b.internal");
    here.world.name_host(one.machine(), "c.internal");
    here.world.run_for(10s);
    BOOST_TEST(one.links() == 1U);
    const mesh_counters before = one->status().sessions;
    const mesh_counters others = two->status().sessions;
    BOOST_TEST(before.sessions <= 2U);
    for (const target_status& each : one->status().targets) {
        BOOST_TEST(each.is_linked);
    }
    here.world.run_for(10min);
    const mesh_counters after = one->status().sessions;
    BOOST_TEST(after.sessions == before.sessions);
    // The addresses that the session does not use are dialled once a minute.
    BOOST_TEST(after.dialled - before.dialled <= 30U);
    BOOST_TEST(two->status().sessions.dialled - others.dialled <= 30U);
    BOOST_TEST(after.refused == 0U);
}

BOOST_AUTO_TEST_CASE(both_sides_say_why_they_are_not_linked) {
    test_cluster here;
    node_options other = here.options(2, {"10.0.0.1:7000"});
    other.cluster = "another lab";
    const test_node& one = here.add(here.options(1));
    const test_node& two = here.add(other);
    here.world.run_for(5s);
    const target_status target = target_at(two, "10.0.0.1:7000");
    BOOST_TEST(!target.is_linked);
    BOOST_TEST(target.failure.contains("another cluster"), target.failure);
    BOOST_TEST(two.has_said("another cluster"));
    const node_status now = one->status();
    BOOST_TEST_REQUIRE(now.refusals.size() == 1U);
    BOOST_TEST(now.refusals[0].node == 2U);
    BOOST_TEST(now.refusals[0].address.starts_with("10.0.0.2:"));
    BOOST_TEST(now.refusals[0].reason.contains("another cluster"));
    BOOST_TEST(one.has_said("another cluster"));
    // The peer was refused several times, but this was logged only once.
    BOOST_TEST(now.sessions.refused >= 3U);
    BOOST_TEST(std::ranges::count_if(one.said, [](const std::string& each) {
                   return each.starts_with("no session") && each.contains("another cluster");
               }) == 1);
}

BOOST_AUTO_TEST_CASE(a_stranger_cannot_pass_off_a_failure_as_a_harmless_second_connection) {
    test_cluster here;
    const test_node& one = here.add(here.options(1, {"10.0.0.2:7000"}));
    here.world.run_for(10ms);
    const net::endpoint door = one.machine().address().with_port(7000);
    here.world.add_node([door](net::sim::node& self) { return forge_byes(self.here(), door); });
    here.world.run_for(3s);
    BOOST_TEST(one.has_said("no link to 10.0.0.2:7000, retrying: the peer reports: another connection"));
    BOOST_TEST(one.has_event("link_refused"));
    BOOST_TEST(one->status().sessions.refused >= 2U);
}

BOOST_AUTO_TEST_CASE(a_dialling_node_finds_the_secret_that_its_peer_accepts) {
    test_cluster here;
    node_options options = here.options(2, {"10.0.0.1:7000"});
    options.secret_fallbacks = {options.secret};
    options.secret = "the secret of next year";
    const test_node& one = here.add(here.options(1));
    const test_node& two = here.add(options);
    BOOST_TEST(here.world.run_until([&] { return two.is_linked(1); }, 1s));
    here.world.run_for(1s);
    BOOST_TEST(one->status().refusals.empty());
}

BOOST_AUTO_TEST_CASE(a_client_that_sends_nothing_causes_no_warning) {
    test_cluster here;
    test_node& one = here.add(here.options(1));
    here.await([&] { return one.is_running() && !one->is_loading(); }, 5s);
    here.world.run_for(1ms);
    one.said.clear();
    net::sim::node& prober = here.world.add_node();
    prober.here().spawn(probe(one.machine().address().with_port(7000)));
    here.world.run_for(10s);
    BOOST_TEST(one->status().sessions.accepted == 2U);
    BOOST_TEST(one.warnings == 0U);
}

BOOST_AUTO_TEST_CASE(subscribers_are_told_of_peers_that_join_and_leave) {
    test_cluster here;
    test_node& one = here.add(here.options(1));
    one.options.bootstrap_expect = 1;
    here.world.run_for(1s);
    std::vector<peer_event> seen;
    {
        const subscription watching =
            one->admin().on_peer([&](const peer_event& each) { seen.push_back(each); });
        const test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
        here.world.run_for(5s);
        BOOST_TEST_REQUIRE(seen.size() == 1U);
        BOOST_TEST((seen[0].peer == two->self()));
        BOOST_TEST(seen[0].is_up);
        here.world.stop(two.machine());
        here.world.run_for(5s);
        BOOST_TEST_REQUIRE(seen.size() == 2U);
        BOOST_TEST((seen[1].peer == seen[0].peer));
        BOOST_TEST(!seen[1].is_up);
        BOOST_TEST(seen[1].reason.contains("the node leaves"), seen[1].reason);
        here.world.start(two.machine());
        here.world.run_for(5s);
        BOOST_TEST_REQUIRE(seen.size() == 3U);
        BOOST_TEST((seen[2].peer.incarnation > seen[0].peer.incarnation));
    }
    here.world.stop(here.add(here.options(3, {"10.0.0.1:7000"})).machine());
    here.world.run_for(5s);
    BOOST_TEST(seen.size() == 3U);
}

BOOST_AUTO_TEST_CASE(a_node_listens_at_several_addresses) {
    test_cluster here;
    node_options options = here.options(1);
    options.listen.push_back(net::endpoint::any_v4(7001));
    const test_node& one = here.add(options);
    const test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
    const test_node& three = here.add(here.options(3, {"10.0.0.1:7001"}));
    here.world.run_for(5s);
    BOOST_TEST(two.is_linked(1));
    BOOST_TEST(three.is_linked(1));
    BOOST_TEST(one->status().listens.size() == 2U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
