// An admin client (a program that is not a member) finds out which objects differ between two running nodes. The visit
// does not disturb the nodes.
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/delta/lab.hpp"
#include "keyspace/keyspace_service.hpp"
#include "shard/shard.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <exception>
#include <optional>
#include <span>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(comparison_test)

namespace {

using namespace std::chrono_literals;
using lag = differing_object::lag;

/// Linked nodes with automatic repair turned off, and a machine for the admin client, which compares the first two.
class comparison_lab : public test_cluster {
public:
    /// There is a node for each service, or two nodes without keyspaces.
    explicit comparison_lab(std::span<keyspace_service> services = {}) {
        for (std::size_t id = 1; id <= std::max<std::size_t>(services.size(), 2); ++id) {
            test_node& added = add(options(node_id(id), addresses(2)));
            added.options.repair.interval = {};
            if (!services.empty()) {
                added.start_with(services[id - 1]);
            }
        }
        await([&] { return is_linked(at(1)) && is_linked(at(2)); }, 20s);
    }

    void put(std::size_t id, const std::string& key, const std::string& element) {
        unstable::objects(*at(id)).edit<text_set>(key, [&](auto set) { set.add(element); });
    }

    /// Empties the set `key` on one node, as if its elements had never arrived.
    void lose(std::size_t id, const std::string& key) {
        object_store& objects = unstable::objects(*at(id));
        objects.restore(objects.types().at<text_set>().id(), key, crdt::encode(text_set()));
    }

    [[nodiscard]] comparison compare(const std::string& secret = "a secret of some length") {
        std::optional<comparison> found;
        std::exception_ptr failure;
        world.add_node(
            [&](net::sim::node& machine) { return visit(&machine.here(), secret, &found, &failure); });
        await([&] { return found || failure; }, 30s);
        if (failure) {
            std::rethrow_exception(failure);
        }
        return std::move(*found);
    }

private:
    [[nodiscard]] static bool is_linked(const test_node& each) {
        return each.is_running() && !each->is_loading() && each.links() > 0;
    }

    static net::task<> visit(net::loop* here, std::string secret, std::optional<comparison>* found,
                             std::exception_ptr* failure) {
        try {
            admin_client first(*here, {.cluster = "lab", .secret = secret});
            admin_client second(*here, {.cluster = "lab", .secret = secret});
            const net::endpoint first_at = net::endpoint::parse("10.0.0.1:7000");
            const net::endpoint second_at = net::endpoint::parse("10.0.0.2:7000");
            co_await first.connect(first_at);
            co_await second.connect(second_at);
            *found = co_await compare_nodes(&first, &second, &lab_types());
        } catch (...) {
            *failure = std::current_exception();
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(equal_nodes_differ_in_nothing) {
    comparison_lab here;
    for (int i = 0; i < 100; ++i) {
        here.put(1, std::to_string(i), "tea");
    }
    here.world.run_for(1s);
    const comparison found = here.compare();
    BOOST_TEST(found.differing.empty());
    BOOST_TEST(found.first.objects == 100U);
    BOOST_TEST((found.first.node == here[1]->self()));
    BOOST_TEST((found.second.has == here[2]->status().has));
}

BOOST_AUTO_TEST_CASE(each_difference_names_the_node_that_is_behind) {
    comparison_lab here;
    for (int i = 0; i < 300; ++i) {
        here.put(1, std::to_string(i), "tea");
    }
    here.world.run_for(1s);
    for (int i = 100; i < 300; ++i) {
        here.lose(i % 2 == 0 ? 1 : 2, std::to_string(i));
    }
    const comparison found = here.compare();
    BOOST_TEST_REQUIRE(found.differing.size() == 200U);
    for (const differing_object& each : found.differing) {
        BOOST_TEST((each.behind == (std::stoi(each.key) % 2 == 0 ? lag::first : lag::second)));
        BOOST_TEST(each.type == "set");
    }
}

BOOST_AUTO_TEST_CASE(the_shards_that_both_nodes_hold_are_compared) {
    constexpr std::uint32_t shards = 8;
    std::array<keyspace_service, 3> services;
    std::array<std::vector<keyspace*>, 3> spaces;
    for (std::size_t index = 0; index < services.size(); ++index) {
        for (const char* const name : {"carts", "wishes"}) {
            spaces[index].push_back(
                &services[index].add_keyspace({.name = name, .shards = shards, .factor = 2}));
        }
    }
    comparison_lab here(services);
    here.world.run_for(15s);

    std::vector<std::pair<std::string, std::uint32_t>> common;
    for (std::size_t space = 0; space < 2; ++space) {
        for (std::uint32_t number = 0; number < shards; ++number) {
            auto* const first = unstable::raw(*spaces[0][space]).serving_copy(number);
            auto* const second = unstable::raw(*spaces[1][space]).serving_copy(number);
            if (first == nullptr || second == nullptr) {
                continue;
            }
            // The first object needs more than one frame.
            const std::string element(common.empty() ? 1'200'000 : 3, 't');
            common.emplace_back(spaces[0][space]->options().name, number);
            first->objects().edit<text_set>("kept", [](auto set) { set.add("tea"); });
            first->objects().edit<text_set>("lost", [&](auto set) { set.add(element); });
            here.world.run_for(1s);
            object_store& damaged = (number % 2 == 0 ? first : second)->objects();
            damaged.restore(damaged.types().at<text_set>().id(), "lost", crdt::encode(text_set()));
        }
    }
    BOOST_TEST_REQUIRE((common.size() < 2 * shards && common.at(0).first != common.back().first));

    const comparison found = here.compare();
    BOOST_TEST(found.differing.empty());
    BOOST_TEST_REQUIRE(found.shards.size() == common.size());
    for (std::size_t index = 0; index < common.size(); ++index) {
        const compared_shard& each = found.shards[index];
        BOOST_TEST((std::pair(each.keyspace, each.number) == common[index]));
        BOOST_TEST_REQUIRE(each.differing.size() == 1U);
        BOOST_TEST(each.differing[0].key == "lost");
        BOOST_TEST((each.differing[0].behind == (each.number % 2 == 0 ? lag::first : lag::second)));
    }
}

BOOST_AUTO_TEST_CASE(an_admin_client_does_not_join_the_cluster) {
    comparison_lab here;
    here.put(1, "basket", "tea");
    static_cast<void>(here.compare());
    here.world.run_for(1s);
    for (const std::size_t each : {0U, 1U}) {
        BOOST_TEST(here[each + 1]->status().peers.size() == 1U);
        BOOST_TEST(here[each + 1]->status().links.size() == 1U);
    }
}

BOOST_AUTO_TEST_CASE(an_admin_client_needs_the_secret) {
    comparison_lab here;
    BOOST_CHECK_THROW(static_cast<void>(here.compare("another secret of some length")), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
