// Links that a secret protects: against eavesdroppers, while the secret changes, and with the keys of clients.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/admin.hpp>

#include "../../support/test_cluster.hpp"
#include "../node/sim_client.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(secrets_test)

namespace {

using namespace std::chrono_literals;

constexpr const char* old_secret = "a secret of some length";
constexpr const char* new_secret = "the secret of next year";

net::task<> save_secrets(std::string text) {
    net::file out = co_await net::file::open(
        "/secret", {.access = net::file_access::read_write, .creation = net::file_creation::if_missing});
    co_await out.resize(0);
    co_await out.write_at(0, std::as_bytes(std::span(text)));
}

net::task<> copy_and_keep(net::stream* from, net::stream* to, std::string* seen) {
    for (auto data = co_await from->read_some(); !data.empty(); data = co_await from->read_some()) {
        seen->append(reinterpret_cast<const char*>(data.data()), data.size());
        co_await to->write(data);
    }
}

net::task<> forward_to_first(net::stream near, std::string* seen) {
    net::stream far = co_await net::connect(net::endpoint::parse(test_cluster::address_of(1)));
    co_await net::when_any(copy_and_keep(&near, &far, seen), copy_and_keep(&far, &near, seen));
}

net::task<> eavesdrop(net::loop* here, std::string* seen) {
    net::listener door(*here, net::endpoint::any_v4(7000));
    co_await net::serve(door, [seen](net::stream near) { return forward_to_first(std::move(near), seen); });
}

/// Returns the bytes between node 1 and node 2, and between node 1 and a client, while both get a write.
[[nodiscard]] std::string traffic_with(const security_options& security) {
    std::string seen;
    test_cluster lab;
    test_node& one = lab.add(test_cluster::options(1));
    test_node& two = lab.add(test_cluster::options(2, {test_cluster::address_of(3)}));
    one.on_start = &accept_client_reads;
    one.options.security = two.options.security = security;
    lab.cut_link(1, 2);
    lab.world.add_node([&seen](net::sim::node& self) { return eavesdrop(&self.here(), &seen); });
    client_options options = sim_client::lab_options({test_cluster::address_of(3)});
    options.security = security;
    sim_client reader(lab.world, one.types, options);
    lab.world.run_for(30s);
    one->open<crdt::or_set<std::string>>("account of ann").update([](auto cards) {
        cards.add("card 0000 1111");
    });
    lab.world.run_for(1s);
    BOOST_TEST(two->open<crdt::or_set<std::string>>("account of ann")->contains("card 0000 1111"));
    BOOST_TEST(reader->open<crdt::or_set<std::string>>("account of ann")->contains("card 0000 1111"));
    BOOST_TEST(one.has_said("not encrypted") == (security.encryption == link_encryption::off));
    return seen;
}

struct watching_cluster : test_cluster {
    watching_cluster() {
        for (test_node& each : add_mesh(3)) {
            each.options.security.watched_secret_file = "/secret";
            each.options.repair.interval = 2s;
            each.prepare = [&each] {
                return save_secrets(each.options.secret);
            };
            each.on_start = &accept_client_reads;
        }
        settle();
        at(1)->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
        world.run_for(3s);
    }

    void give_all(const std::string& first, const std::string& second = "") {
        for (const test_node& each : nodes()) {
            await(each, save_secrets(first + "\n" + second));
        }
        world.run_for(10s);
    }

    [[nodiscard]] std::uint64_t sessions() const {
        return at(1)->status().sessions.sessions + at(2)->status().sessions.sessions +
               at(3)->status().sessions.sessions;
    }

    [[nodiscard]] bool are_all_equal() const {
        return std::ranges::all_of(nodes(), [](const test_node& each) {
            const auto peers = each->status().convergence.peers;
            return peers.size() == 2 && std::ranges::all_of(peers, [](const auto& peer) {
                       return peer.state == agreement::equal;
                   });
        });
    }

    [[nodiscard]] static client_options with_key(const std::string& secret) {
        return {.cluster = "lab", .secret = client_key_of(secret), .members = {"10.0.0.1:7000"}};
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(an_eavesdropper_sees_neither_keys_nor_values) {
    const std::string usual = traffic_with({});
    const std::string readable = traffic_with({.encryption = link_encryption::off});
    for (const char* const text : {"account of ann", "card 0000 1111"}) {
        BOOST_TEST(!usual.contains(text), text);
        BOOST_TEST(readable.contains(text), text);
    }
}

BOOST_FIXTURE_TEST_CASE(the_secret_changes_without_a_restart, watching_cluster) {
    const digest256 old_root = at(1)->status().convergence.root;
    const std::uint64_t at_first = sessions();
    give_all(old_secret, new_secret);
    BOOST_TEST(sessions() == at_first);
    give_all(new_secret, old_secret);
    const std::uint64_t renewed = sessions();
    BOOST_TEST(renewed >= at_first + 6);
    give_all(new_secret);
    BOOST_TEST(sessions() == renewed, "the last step closes no link");
    BOOST_TEST(are_all_equal());
    BOOST_TEST((at(1)->status().convergence.root != old_root));

    // A node that starts with the new secret can be compared with those that have changed to it.
    at(3).options.secret = new_secret;
    restart(at(3));
    world.run_for(20s);
    BOOST_TEST(are_all_equal());
}

BOOST_FIXTURE_TEST_CASE(a_removed_secret_closes_its_links, watching_cluster) {
    sim_client reader(world, at(1).types, with_key(old_secret));
    reader.catch_up();
    await(at(1), save_secrets(new_secret));
    world.run_for(4s);
    BOOST_TEST(at(1).links() == 0U);
    BOOST_TEST(!reader->status().is_current);
    BOOST_TEST(at(2).is_linked(3));
}

BOOST_FIXTURE_TEST_CASE(an_unusable_file_changes_nothing, watching_cluster) {
    const std::uint64_t at_first = sessions();
    for (const std::string& text :
         {std::string(), std::string("# the secret of the shop"), client_key_of(old_secret)}) {
        at(1).said.clear();
        give_all(text);
        BOOST_TEST(std::ranges::count_if(at(1).said,
                                         [](const std::string& line) {
                                             return line.contains("the present secrets stay in use");
                                         }) == 1,
                   text);
    }
    // A reader may see a file that is only half written.
    await(at(1), save_secrets(std::string(old_secret, 20)));
    world.run_for(999ms);
    give_all(old_secret);
    BOOST_TEST(sessions() == at_first);
}

BOOST_FIXTURE_TEST_CASE(a_client_with_a_key_verifies_its_copy, watching_cluster) {
    give_all(new_secret, old_secret);
    sim_client reader(world, at(1).types, with_key(old_secret));
    reader.catch_up();
    BOOST_TEST(reader->open<crdt::grow_counter>("hits")->value() == 1U);
    BOOST_TEST(reader.repair() == 0U);
    BOOST_TEST(!reader.said.contains("cannot be compared"));
}

BOOST_FIXTURE_TEST_CASE(a_client_key_may_come_straight_from_its_file, watching_cluster) {
    client_options options = with_key(old_secret);
    options.secret = "\xef\xbb\xbf" + options.secret + " \r\n";
    sim_client reader(world, at(1).types, options);
    reader.catch_up();
    BOOST_TEST(reader.repair() == 0U);

    options.secret.resize(70);
    BOOST_CHECK_EXCEPTION(
        client(reader.machine().here(), at(1).types, options), std::system_error,
        [](const auto& e) { return std::string_view(e.what()).contains("a client key of 79 characters"); });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
