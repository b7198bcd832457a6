#include <phoenix/net/offload.hpp>
#include <phoenix/net/sim/world.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_offload_test)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

constexpr int calls_count = 20;

void offload_numbers(sim::node& node, std::vector<int>& called) {
    for (int number = 0; number < calls_count; ++number) {
        node.here().spawn(offload([&called, number] { called.push_back(number); }));
    }
}

std::vector<int> order_of_calls(std::uint64_t seed) {
    std::vector<int> called;
    sim::world all(seed);
    offload_numbers(all.add_node(), called);
    all.run_for(1s);
    return called;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_seed_decides_the_order_of_concurrent_calls) {
    BOOST_TEST(order_of_calls(1).size() == std::size_t{calls_count});
    BOOST_TEST(order_of_calls(1) == order_of_calls(1));
    BOOST_TEST(order_of_calls(1) != order_of_calls(2));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_ended_calls_no_further_function) {
    for (const auto end : {&sim::world::kill, &sim::world::lose_power, &sim::world::stop}) {
        std::vector<int> called;
        sim::world all(1);
        sim::node& node = all.add_node();
        offload_numbers(node, called);
        BOOST_REQUIRE(all.run_until([&called] { return called.size() == 5; }, 1s));
        (all.*end)(node);
        BOOST_TEST(!node.is_up());
        all.start(node);
        all.run_for(1s);
        BOOST_TEST(called.size() == 5U);
    }
}

BOOST_AUTO_TEST_SUITE_END()
