// A write to an expired object starts it anew on any node, but a renewal that a majority has had in time keeps its
// content.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/types.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../node/sim_client.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(renewal_test)

namespace {

using namespace std::chrono_literals;
using cart = set<std::string>;
using bills = map<std::string, counter>;
using diary = crdt::expiring<crdt::append_log<std::string>>;
using number = value<std::int64_t>;
using price_list = crdt::expiring<crdt::lww_map<std::string, int>>;

[[nodiscard]] type_registry used_types() {
    type_registry types;
    types.add<counter>("hits");
    types.add<cart>("cart");
    types.add<bills>("bills");
    types.add<number>("number");
    types.add<diary>("diary");
    types.add<price_list>("prices");
    return types;
}

template <class Names>
[[nodiscard]] std::string text_of(const Names& names) {
    std::string text;
    for (const std::string& each : std::set<std::string>(names.begin(), names.end())) {
        text += (text.empty() ? "" : " ") + each;
    }
    return text;
}

struct visitor {
    agents::field<counter> hits{agents::policy::persistent.with_ttl(1min)};
    agents::field<int> visits{agents::policy::persistent.with_ttl(1min)};
};

struct cluster : test_cluster {
    explicit cluster(std::size_t size = 3) {
        for (test_node& each : add_mesh(size)) {
            each.types = used_types();
            each.options.directory = "/data";
            each.on_start = accept_client_reads;
        }
        settle();
        world.run_for(10s);
    }

    [[nodiscard]] object<counter> hits(std::size_t id) { return at(id)->open<counter>("hits"); }

    [[nodiscard]] object<cart> items(std::size_t id) { return at(id)->open<cart>("cart"); }

    void count(std::size_t id, std::int64_t amount) {
        hits(id).update([amount](auto all) { all.increment(amount); });
    }

    void put(std::size_t id, const std::string& item) {
        items(id).update([&](auto all) { all.add(item); });
    }

    /// Gives the object a minute, and cuts `side` off. Returns after that minute.
    template <class Object>
    void outlive(Object first, const std::vector<std::size_t>& side, bool renews) {
        world.run_for(1s);
        BOOST_REQUIRE(first.expire_after(1min));
        world.run_for(5s);
        partition(side);
        if (renews) {
            BOOST_REQUIRE(first.expire_after(1h));
            BOOST_REQUIRE(await(1, at(1)->write_barrier(consistency_level::majority.durable())).is_ok());
        }
        world.run_for(70s);
    }

    void rejoin() {
        heal();
        world.run_for(40s);
        for (const test_node& each : nodes()) {
            const object_table& table = detail::node_access::objects(*each).table();
            for (std::size_t index = 0; index < table.indices(); ++index) {
                BOOST_TEST((table.find_at(index) == nullptr || !table.at(index).has_restarts()));
            }
        }
    }

    void expect_hits(std::int64_t expected) {
        for (std::size_t id = 1; id <= nodes().size(); ++id) {
            BOOST_TEST(hits(id)->value() == expected, "node " << id << " has " << hits(id)->value());
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(a_confirmed_renewal_survives_a_write_in_a_minority) {
    for (const bool renews : {true, false}) {
        cluster all;
        all.put(1, "tea");
        all.put(3, "gin");
        all.outlive(all.items(1), {3}, renews);
        std::set<std::string> told;
        const subscription watching = all.items(3).on_change([&](const cart&, const auto& event) {
            told.insert_range(event.added);
            std::erase_if(
                told, [&](const std::string& each) { return std::ranges::contains(event.removed, each); });
        });
        all.put(3, "milk");
        all.world.run_for(1s);
        BOOST_TEST(text_of(*all.items(3)) == "milk");
        BOOST_TEST(text_of(told) == "milk");
        all.rejoin();
        const std::string expected = renews ? "gin milk tea" : "milk";
        BOOST_TEST(text_of(*all.items(1)) == expected);
        BOOST_TEST(text_of(*all.items(3)) == expected);
        BOOST_TEST(text_of(told) == expected);
    }
}

BOOST_AUTO_TEST_CASE(each_writer_of_a_minority_counts_from_zero_and_keeps_its_old_share) {
    for (const bool renews : {true, false}) {
        cluster all(5);
        for (std::size_t id = 1; id <= 5; ++id) {
            all.count(id, 20);
        }
        all.outlive(all.hits(1), {4, 5}, renews);
        for (const std::size_t id : {4, 5, 4, 5}) {
            all.count(id, 1);
            all.world.run_for(1s);
        }
        BOOST_TEST(all.hits(4)->value() == 4);
        all.restart(all[5], net::sim::ending::stopped);
        all.world.run_for(20s);
        BOOST_TEST(all.hits(5)->value() == 4);
        all.rejoin();
        all.expect_hits(renews ? 104 : 4);
        all.count(4, 1);
        all.count(1, 1);
        all.world.run_for(1s);
        all.expect_hits(renews ? 106 : 6);
    }
}

BOOST_AUTO_TEST_CASE(counters_in_maps_and_maps_without_dots_are_kept_too) {
    for (const bool renews : {true, false}) {
        cluster all;
        const auto bill = [&](std::size_t id, std::int64_t amount) {
            all[id]->open<bills>("").update(
                [&](auto map) { map.update("ann", [&](auto sum) { sum.increment(amount); }); });
            return all[id]->open<bills>("")->find("ann")->value();
        };
        bill(1, 70);
        bill(3, 30);
        all.outlive(all[1]->open<bills>(""), {3}, renews);
        BOOST_TEST(bill(3, 1) == 1);
        all.rejoin();
        BOOST_TEST(bill(1, 1) == (renews ? 102 : 2));

        const auto price = [&](std::size_t id, const std::string& item) {
            auto prices = all[id]->open<price_list>("");
            prices.update([&](auto map) { map.put(item, 1, all[id]->stamp()); });
            return prices->size();
        };
        price(1, "tea");
        all.outlive(all[1]->open<price_list>(""), {3}, renews);
        BOOST_TEST(price(3, "milk") == 1U);
        all.rejoin();
        BOOST_TEST(price(1, "gin") == (renews ? 3U : 2U));
    }
}

BOOST_AUTO_TEST_CASE(a_writer_of_a_log_keeps_its_renewed_entries) {
    for (const bool renews : {true, false}) {
        cluster all;
        const auto note = [&](const std::string& entry) {
            all[3]->open<diary>("").update([&](auto log) { log.append(entry); });
            return text_of(*all[3]->open<diary>(""));
        };
        note("tea");
        all.outlive(all[1]->open<diary>(""), {3}, renews);
        BOOST_TEST(note("milk") == "milk");
        all.rejoin();
        BOOST_TEST(text_of(*all[1]->open<diary>("")) == (renews ? "milk tea" : "milk"));
    }
}

BOOST_AUTO_TEST_CASE(a_renewed_value_wins_against_an_edited_default_but_not_against_a_later_value) {
    const auto outcome = [](const auto& write) {
        cluster all;
        all[1]->open<number>("").update([](auto held) { held.set(100); });
        all.outlive(all[1]->open<number>(""), {3}, true);
        write(all[3]->open<number>(""));
        write(all[3]->open<number>(""));
        const std::int64_t alone = all[3]->open<number>("")->get_or(-1);
        all.rejoin();
        BOOST_TEST(all[3]->open<number>("")->get_or(-1) == all[1]->open<number>("")->get_or(-1));
        return std::to_string(alone) + ", " + std::to_string(all[1]->open<number>("")->get_or(-1));
    };
    BOOST_TEST(outcome([](auto held) {
                   held.update([](auto it) { it.update([](std::int64_t& sum) { ++sum; }); });
               }) == "2, 100");
    BOOST_TEST(outcome([](auto held) { held.update([](auto it) { it.set(7); }); }) == "7, 7");
    BOOST_TEST(outcome([](auto held) { held.update([](auto it) { it.clear(); }); }) == "-1, -1");
    BOOST_TEST(outcome([](auto held) { held.remove(); }) == "-1, -1");
}

BOOST_AUTO_TEST_CASE(fields_and_keyspaces_keep_a_confirmed_renewal) {
    std::optional<keyspace_operation<counter, std::int64_t>> add;
    std::array<keyspace*, 4> spaces{};
    test_cluster all;
    for (test_node& each : all.add_mesh(3)) {
        each.options.directory = "/data";
        each.options.field_shards = 1;
        each.declare = [](agents::schema& schema) {
            schema.add<visitor>("visitor");
        };
        each.on_start = [&](node& started) {
            keyspace& space = started.open_keyspace({.name = "limits", .shards = 1});
            spaces.at(started.self().node) = &space;
            add = space.define<counter, std::int64_t>(
                "add", [](auto sum, std::int64_t amount) { sum.increment(amount); });
        };
    }
    all.settle();
    all.world.run_for(10s);
    const auto open = [&](std::size_t id) -> auto& {
        return all[id].keep<agents::agent<visitor>>(all[id]->open_agent<visitor>("ann"));
    };
    const auto count = [&](std::size_t id, int amount, const call_options& level) {
        auto& ann = open(id);
        BOOST_REQUIRE(
            all.await(id, ann.hits.update([amount](auto sum) { sum.increment(amount); }, level)).is_ok());
        BOOST_REQUIRE(all.await(id, ann.visits.update([amount](int& sum) { sum += amount; }, level)).is_ok());
        BOOST_REQUIRE(
            all.await(id, spaces.at(id)->update(*add, "ann", amount, expiry::after(1min), level)).is_ok());
    };
    const auto counts = [&](std::size_t id) {
        auto& ann = open(id);
        return std::vector<std::int64_t>{
            all.await(id, ann.hits.read()).value_or_throw().value(),
            all.await(id, ann.visits.read()).value_or_throw(),
            all.await(id, spaces.at(id)->read<counter>("ann")).value_or_throw().value()};
    };
    count(1, 99, consistency_level::all);
    all.partition({3});
    all.world.run_for(50s);
    count(1, 1, consistency_level::majority.durable());
    all.world.run_for(15s);
    count(3, 1, consistency_level::local);
    BOOST_TEST(counts(3) == (std::vector<std::int64_t>{1, 1, 1}));
    all.heal();
    all.world.run_for(20s);
    BOOST_TEST(counts(1) == (std::vector<std::int64_t>{101, 100, 101}));
    BOOST_TEST(counts(3) == counts(1));
}

BOOST_AUTO_TEST_CASE(a_rate_limit_in_a_minority_needs_bounded_memory) {
    for (const bool renews : {true, false}) {
        cluster all;
        all.count(1, 100);
        all.outlive(all.hits(1), {3}, renews);
        const auto bytes = [&] {
            crdt::byte_writer state;
            const object_store& objects = detail::node_access::objects(*all[3]);
            objects.find_object(objects.types().at<stored_type<counter>>(), "hits")->write_state(state);
            return state.size();
        };
        std::size_t early = 0;
        for (int window = 0; window < 200; ++window) {
            all.world.run_for(1100ms);
            all.count(3, 1);
            all.hits(3).expire_after(1s);
            all.count(3, 1);
            BOOST_REQUIRE(all.hits(3)->value() == 2);
            early = window == 20 ? bytes() : early;
        }
        BOOST_TEST(bytes() < 2 * early);
        all.hits(3).persist();
        all.rejoin();
        BOOST_TEST((renews ? all.hits(1)->value() >= 102 : all.hits(1)->value() == 2), all.hits(1)->value());
        all.expect_hits(all.hits(1)->value());
    }
}

BOOST_AUTO_TEST_CASE(the_renewal_of_later_content_brings_no_expired_content_back) {
    cluster all;
    all.partition({3});
    all.put(3, "tea");
    all.items(3).expire_after(10s);
    all.world.run_for(20s);
    all.put(3, "milk");
    all.put(1, "gin");
    all.world.run_for(1s);
    all.items(1).expire_after(1h);
    all.rejoin();
    BOOST_TEST(text_of(*all.items(1)) == "gin milk");
}

BOOST_AUTO_TEST_CASE(a_healthy_cluster_settles_a_restart_within_a_fraction_of_a_second) {
    cluster all;
    sim_client reader(all.world, used_types());
    reader.catch_up();
    const object_store& objects = detail::node_access::objects(*all[2]);
    for (int window = 0; window < 20; ++window) {
        for (std::size_t id = 1; id <= 3; ++id) {
            all.count(id, 1);
            all.hits(id).expire_after(1s);
        }
        all.world.run_for(500ms);
        all.expect_hits(3);
        BOOST_TEST(reader->open<counter>("hits")->value() == 3);
        BOOST_TEST(!objects.find_object(objects.types().at<stored_type<counter>>(), "hits")->has_restarts());
        all.world.run_for(510ms);
    }
    all.world.run_for(3min);
    for (const test_node& each : all.nodes()) {
        BOOST_TEST(each->status().objects == 0U);
        BOOST_TEST(each->status().gc.late_renewals == 0U);
    }
}

BOOST_AUTO_TEST_CASE(expired_objects_do_not_fill_a_node_without_a_memory_limit) {
    constexpr std::size_t bound = 1'000'000;
    for (const bool is_absent : {true, false}) {
        test_cluster all;
        for (test_node& each : all.add_mesh(3)) {
            each.types = used_types();
            each.options.gc.pinned_bytes_max = bound;
        }
        all.settle();
        all.world.run_for(10s);
        // Either the member that sweeps for all is absent, or two others have no link.
        all.cut_link(1, 3);
        if (is_absent) {
            all.cut_link(1, 2);
        }
        for (int second = 0; second < 200; ++second) {
            auto session = all[2]->open<cart>(std::to_string(second));
            session.update([](auto items) { items.add(std::string(20'000, 'x')); });
            session.expire_after(2s);
            all.world.run_for(1s);
            const node_status status = all[3]->status();
            BOOST_REQUIRE_LT(status.objects - status.gc.removed_objects, 2 * bound / 20'000);
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
