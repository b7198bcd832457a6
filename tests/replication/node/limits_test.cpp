// Members have equal limits, and a write either throws and changes nothing, or replicates.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "sim_client.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(limits_test)

namespace {

using namespace std::chrono_literals;
using texts = set<std::string>;

struct letter {
    static constexpr bool is_memberwise = true;

    std::string subject;
    std::vector<std::string> pages;

    friend bool operator==(const letter&, const letter&) = default;
};

struct desk_state {
    agents::field<std::string> note{agents::policy::crdt};
};

const std::string fitting(4096, 'x');
const std::string too_large(4097, 'x');

[[nodiscard]] bool is_too_large(const std::system_error& e) {
    return e.code() == errc::limit_exceeded &&
           std::string(e.what()).contains("4096 bytes (tuning.delta.frames.object_bytes_max)");
}

[[nodiscard]] bool is_rejected_for_size(const result<>& status) {
    BOOST_TEST_INFO(status.reason);
    return status.outcome == outcome::rejected && status.error == errc::limit_exceeded;
}

/// Two members with disks, which accept values of 4 KiB.
struct limits_lab : test_cluster {
    limits_lab() {
        for (test_node& each : add_mesh(2)) {
            each.options.directory = "/";
            each.options.tuning.durability.journal.segment_bytes = 65'536;
            each.options.tuning.delta.frames.object_bytes_max = 4096;
            each.types.add<texts>();
            each.types.add<value<letter>>();
            each.types.add<map<std::string, std::string>>();
            each.types.add<crdt::sequence<char>>();
            each.types.add<crdt::lww_register<std::string>>();
        }
    }

    void put(const std::string& key, const std::string& text) const {
        at(1)->open<texts>(key).update([&](auto all) { all.add(text); });
    }

    /// Checks that a level and a token cover the writes of node 1.
    void expect_confirmed() {
        BOOST_TEST(await(1, at(1)->write_barrier(consistency_level::all.durable())).is_ok());
        BOOST_TEST(at(2)->has_reached(at(1)->token()));
    }

    template <class T, class Change>
    void expect_refused(Change change) {
        object<T> target = at(1)->open<T>("refused");
        const T before = *target;
        BOOST_CHECK_EXCEPTION(target.update(change), std::system_error, is_too_large);
        BOOST_TEST((*target == before));
        expect_confirmed();
        BOOST_TEST((*at(2)->open<T>("refused") == before));
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_value_that_is_too_large_is_refused_and_changes_nothing, limits_lab) {
    settle();
    put("refused", fitting);
    expect_refused<texts>([](auto all) { all.add(too_large); });
    expect_refused<value<letter>>([](auto one) { one.set({"tea", {fitting, "milk"}}); });
    expect_refused<value<letter>>([](auto one) { one.update([](letter& it) { it.subject = too_large; }); });
    expect_refused<map<std::string, std::string>>([](auto all) { all.put("tea", too_large); });
    expect_refused<map<std::string, std::string>>([](auto all) { all.put(too_large, "tea"); });
    expect_refused<crdt::sequence<char>>([](auto text) { text.insert(0, too_large); });
    expect_refused<crdt::lww_register<std::string>>(
        [](auto& state, const auto& self) { return state.set(self, too_large, {1, 0}); });
    // Outside a write, there is no limit.
    BOOST_CHECK_NO_THROW(static_cast<void>(crdt::or_set<std::string>().add({1, 1}, too_large)));
}

BOOST_FIXTURE_TEST_CASE(values_that_are_too_large_only_together_replicate, limits_lab) {
    at(1).options.tuning.delta.buffer_bytes_kept = 0;
    at(1).options.tuning.delta.buffer_batches_max = 1;
    settle();
    at(1)->open<texts>("many").update([](auto all) {
        for (char each = '0'; each < '0' + 50; ++each) {
            all.add(std::string(4000, each));
        }
    });
    expect_confirmed();
    BOOST_TEST(at(2)->open<texts>("many")->size() == 50U);

    put("later", "tea");
    test_node& newcomer = add();
    newcomer.types = at(1).types;
    newcomer.options.tuning.delta.frames = at(1).options.tuning.delta.frames;
    settle();
    BOOST_TEST(newcomer->open<texts>("many")->size() == 50U);
    sim_client guest(world, at(1).types);
    guest.catch_up();
    BOOST_TEST(guest->open<texts>("many")->size() == 50U);
}

BOOST_FIXTURE_TEST_CASE(a_keyspace_rejects_a_value_that_is_too_large, limits_lab) {
    std::vector<keyspace*> spaces;
    std::vector<keyspace_operation<texts, std::string>> adds;
    for (test_node& each : nodes()) {
        each.on_start = [&](node& member) {
            spaces.push_back(
                &member.open_keyspace({.name = "carts", .shards = 1, .factor = 1, .is_cache = true}));
            adds.push_back(spaces.back()->define<texts, std::string>(
                "add", [](auto all, const std::string& text) { all.add(text); }));
        };
    }
    settle();
    for (std::size_t index = 0; index < 2; ++index) {
        const test_node& on = at(index + 1);
        keyspace& space = *spaces.at(index);
        causal_token token;
        const auto write = [&](const std::string& text) {
            return await(on, space.update(adds.at(index), "cart", text,
                                          call_options(consistency_level::all, 5s, &token)));
        };
        BOOST_TEST(is_rejected_for_size(write(too_large)));
        BOOST_TEST(write(fitting).is_ok());
        BOOST_TEST(await(on, space.read<texts>("cart", call_options(consistency_level::all, 5s, &token)))
                       .value.size() == 1U);
    }
    shut_down();
}

BOOST_FIXTURE_TEST_CASE(a_client_adopts_the_limits_and_its_large_writes_are_rejected, limits_lab) {
    for (test_node& each : nodes()) {
        each.options.tuning.delta.frames.frame_bytes_max = 8192;
        each.options.tuning.store.key_bytes_max = each.options.tuning.delta.frames.key_bytes_max = 64;
    }
    settle();
    accept_client_writes<texts>(*at(1));
    sim_client guest(world, at(1).types);
    guest.catch_up();
    const auto write = [&](const std::string& key, const std::string& text) {
        return guest.finish(guest->open<texts>(key).update(texts::operations::add{text}));
    };
    BOOST_TEST(is_rejected_for_size(write("cart", too_large)));
    BOOST_TEST(is_rejected_for_size(write("cart", std::string(9000, 'x'))));
    BOOST_TEST(is_rejected_for_size(write(std::string(65, 'k'), "tea")));
    BOOST_TEST(write("cart", fitting).is_ok());
    BOOST_TEST((guest->open<texts>("cart")->size() == 1 && guest->status().copies == 1));
    expect_confirmed();
}

BOOST_FIXTURE_TEST_CASE(a_field_rejects_a_value_that_is_too_large, limits_lab) {
    for (test_node& each : nodes()) {
        each.declare = [](agents::schema& kinds) {
            kinds.add<desk_state>("desk");
        };
    }
    settle();
    auto& desk = at(1).keep<agents::agent<desk_state>>(at(1)->open_agent<desk_state>("7"));
    BOOST_TEST(await(1, desk.note.set("tea")).is_ok());
    BOOST_TEST(is_rejected_for_size(await(1, desk.note.set(too_large))));
    BOOST_TEST(await(1, desk.note.read()).value == "tea");
}

BOOST_AUTO_TEST_CASE(members_with_unequal_limits_refuse_each_other_and_name_the_limit) {
    test_cluster cluster;
    const test_node& one = cluster.add();
    // The option admits only nodes with fewer types.
    cluster[1].options.admits_restrictive_nodes = true;
    cluster.add_dialling({1}).options.tuning.delta.frames.object_bytes_max = 4096;
    cluster.add_dialling({1}).options.tuning.delta.frames.text_bytes_max = 2048;
    cluster.world.run_for(5s);
    BOOST_TEST(one.has_said("frames.object_bytes_max is 1073741824 on node 1, and 4096 on node 2"));
    BOOST_TEST(cluster[2].has_said("frames.object_bytes_max is 4096 on node 2, and 1073741824 on node 1"));
    BOOST_TEST(
        cluster[3].has_said("frames.text_bytes_max is 2048 on node 3, and 1024 on node 1: give all members"));
    BOOST_TEST((one.links() == 0 && one->status().peers.empty()));
}

BOOST_AUTO_TEST_CASE(a_limit_is_named_even_if_the_welcome_of_the_peer_exceeds_it) {
    test_cluster cluster;
    cluster.add().options.tuning.delta.frames.text_bytes_max = 16;
    cluster.add_dialling({1}).options.software = "a program with a rather long name";
    cluster.world.run_for(5s);
    BOOST_TEST(cluster[1].has_said("frames.text_bytes_max is 16 on node 1, and 1024 on node 2"));
    BOOST_TEST(cluster[2].has_said("frames.text_bytes_max is"));
}

BOOST_FIXTURE_TEST_CASE(a_directory_from_higher_limits_loads_and_replicates_or_is_refused, limits_lab) {
    settle();
    partition({1});
    put(std::string(100, 'k'), fitting);
    for (int index = 0; index < 20; ++index) {
        put(std::to_string(index), "tea");
    }
    BOOST_TEST(await(1, at(1)->until_durable()).is_ok());
    const auto restart_all = [&](const codec::limits& frames) {
        for (test_node& each : nodes()) {
            each.options.tuning.delta.frames = frames;
            each.options.tuning.store.key_bytes_max = frames.key_bytes_max;
            restart(each);
        }
    };
    restart_all({.frame_bytes_max = 1024, .entries_max = 4, .key_bytes_max = 100, .object_bytes_max = 1024});
    heal();
    settle();
    BOOST_TEST(at(2)->open<texts>(std::string(100, 'k'))->contains(fitting));
    BOOST_TEST(unstable::objects(*at(2)).size() == 21U);

    std::string failure;
    at(1).on_failure = at(2).on_failure = [&](const std::exception& e) {
        failure = e.what();
    };
    restart_all({.key_bytes_max = 99});
    world.run_for(1s);
    BOOST_TEST(failure.contains("99 bytes (tuning.delta.frames.key_bytes_max), found one of 100"), failure);
    shut_down();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
