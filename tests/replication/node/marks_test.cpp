// node::mark() identifies all of a node's writes so far. until_acknowledged() finds the nodes that have them.
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "node_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(marks_test)

namespace {

using namespace std::chrono_literals;

net::task<> begin_another_incarnation(node_lab& here, node_log& /*log*/) {
    loopback_node& peer = here.start(1);
    loopback_node& former = here.start(3, {&peer});
    here.expect("linked", [&] { return former.links() == 1; });
    co_await here.expected();
    co_await here.stop(former);
    node_options options = options_of_node(2);
    // An incarnation is usually the start time. This one is a minute too high, as if the clock had been fast.
    options.incarnation = peer->self().incarnation + 60'000'000;
    options.peers = {peer.address()};
    const std::uint64_t first = options.incarnation;
    loopback_node& before = here.start(options);
    here.expect("linked", [&] { return before.links() == 1; });
    co_await here.expected();
    co_await here.stop(before);
    options.incarnation = 0;
    loopback_node& after = here.start(options);
    after.count();
    here.expect("the node begins another incarnation", [&] { return after->self().incarnation > first; });
    co_await here.expected();
    // Node 2 made the write under its previous incarnation. Only node 1 has it, since node 3 was stopped.
    const result<acknowledgements> one =
        co_await after->until_acknowledged(after->mark(), call_options(consistency_level::others(1), 30s));
    BOOST_TEST(one.is_ok());
    const result<acknowledgements> holders =
        co_await after->until_acknowledged(after->mark(), call_options(consistency_level::others(2), 50ms));
    BOOST_TEST(holders.value.others == 1U);
    BOOST_TEST(peer.counted() == 1);
}

net::task<> wait_until_loaded(node* self, std::error_code* seen) {
    try {
        co_await self->caught_up();
    } catch (const std::system_error& e) {
        *seen = e.code();
    }
}

net::task<> stop_while_loading(node_lab& here, node_log& /*log*/) {
    node_options options = options_of_node(1);
    options.peers = {"127.0.0.1:1"};
    options.tuning.loading.links_max = 1h;
    loopback_node& alone = here.start(options);
    std::error_code seen;
    net::scope waiting(here.loop());
    waiting.spawn(wait_until_loaded(&*alone, &seen));
    co_await net::sleep_for(5ms);
    co_await alone.stop();
    co_await waiting.join();
    BOOST_TEST((seen == errc::stopping));
    // A stopped node refuses changes, since it would never send them.
    BOOST_CHECK_EXCEPTION(alone.count(), std::system_error,
                          [](const auto& e) { return e.code() == errc::stopping; });
}

/// Adds a name to `count` new sets, and records how many objects were pending before.
net::task<> add_sets(node* to, int count, std::vector<std::size_t>* pending) {
    co_await net::yield();
    pending->push_back(unstable::objects(*to).pending());
    to->batch([&] {
        for (int each = 0; each < count; ++each) {
            const std::string key = "set " + std::to_string(unstable::objects(*to).size());
            to->open<names>(key).update([](auto set) { set.add("ann"); });
        }
        BOOST_TEST(unstable::objects(*to).pending() == pending->back() + count);
    });
}

net::task<> fill_a_batch(node_lab& here, node_log& /*log*/) {
    node_options options = options_of_node(1);
    options.tuning.delta.batch_objects_max = 3;
    loopback_node& alone = here.start(options);
    co_await net::sleep_for(1ms);
    // All writers are ready at the same time, so no tick comes between them.
    std::vector<std::size_t> pending;
    net::scope writers(here.loop());
    for (const int count : {1, 1, 1, 1, 5, 1}) {
        writers.spawn(add_sets(&*alone, count, &pending));
    }
    co_await writers.join();
    BOOST_TEST(pending == std::vector<std::size_t>({0, 1, 2, 0, 1, 0}), boost::test_tools::per_element());
    co_await here.stop(alone);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_full_batch_is_closed_before_the_next_writer_runs_but_not_within_a_group) {
    on_each_driver(fill_a_batch);
}

BOOST_AUTO_TEST_CASE(a_mark_covers_writes_of_an_earlier_incarnation) {
    on_each_driver(begin_another_incarnation);
}

BOOST_AUTO_TEST_CASE(a_task_that_waits_for_a_loading_node_gets_an_error_when_the_node_stops) {
    on_each_driver(stop_while_loading);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
