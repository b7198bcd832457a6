// node::mark() identifies all of a node's writes so far. wait_for_holders() counts the other nodes that have them.
#include <phoenix/replication/core/error.hpp>

#include "node_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(marks_test)

namespace {

using namespace std::chrono_literals;

net::task<> begin_another_incarnation(node_lab& here, node_log& /*log*/) {
    test_node& peer = here.start(1);
    test_node& former = here.start(3, {&peer});
    here.expect("linked", [&] { return former.links() == 1; });
    co_await here.expected();
    co_await here.stop(former);
    node_options how = options_of_node(2);
    // An incarnation is usually the start time. This one is a minute too high, as if the clock had been fast.
    how.incarnation = peer->self().incarnation + 60'000'000;
    how.peers = {peer.address()};
    const std::uint64_t first = how.incarnation;
    test_node& before = here.start(how);
    here.expect("linked", [&] { return before.links() == 1; });
    co_await here.expected();
    co_await here.stop(before);
    how.incarnation = 0;
    test_node& after = here.start(how);
    after.count();
    here.expect("the node begins another incarnation", [&] { return after->self().incarnation > first; });
    co_await here.expected();
    // Node 2 made the write under its previous incarnation. Only node 1 has it, since node 3 was stopped.
    const std::size_t holders = co_await after->wait_for_holders(after->mark(), 2, 50ms);
    BOOST_TEST(holders == 1U);
    BOOST_TEST(peer.counted() == 1);
}

net::task<> write_too_much(node_lab& here, node_log& log) {
    test_node& one = here.start(1);
    node_options how = options_of_node(2);
    how.peers = {one.address()};
    how.delta.frames.object_bytes_max = 4096;
    test_node& small = here.start(how);
    one.count();
    here.expect("linked", [&] { return small.counted() == 1; });
    co_await here.expected();
    const std::string large(5000, 'x');
    one.add(large);
    const std::size_t none = co_await one->wait_for_holders(one->mark(), 1, 50ms);
    BOOST_TEST(none == 0U);
    BOOST_TEST(log.has("is not sent"));
    one->open<names>("guests").edit([&](auto set) { set.remove(large); });
    const std::size_t holders = co_await one->wait_for_holders(one->mark(), 1, 5s);
    BOOST_TEST(holders == 1U);
    one.add(large);
    co_await here.stop(one);
    BOOST_TEST(log.has("stopping with changes that are larger than a member accepts"));
}

net::task<> wait_until_loaded(node* self, std::error_code* seen) {
    try {
        co_await self->caught_up();
    } catch (const std::system_error& e) {
        *seen = e.code();
    }
}

net::task<> stop_while_loading(node_lab& here, node_log& /*log*/) {
    node_options how = options_of_node(1);
    how.peers = {"127.0.0.1:1"};
    how.life.loading.links_max = 1h;
    test_node& alone = here.start(how);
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

net::task<> fill_a_batch(node_lab& here, node_log& /*log*/) {
    node_options how = options_of_node(1);
    how.delta.batch_objects_max = 3;
    test_node& alone = here.start(how);
    for (const std::size_t pending : {1U, 2U, 0U, 1U}) {
        const std::string key = "set " + std::to_string(alone->objects().size());
        alone->open<names>(key).edit([](auto set) { set.add("ann"); });
        alone->close_full_batch();
        BOOST_TEST(alone->objects().pending() == pending);
    }
    co_await here.stop(alone);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_batch_is_closed_early_only_if_it_is_full) {
    on_each_driver(fill_a_batch);
}

BOOST_AUTO_TEST_CASE(a_mark_covers_writes_of_an_earlier_incarnation) {
    on_each_driver(begin_another_incarnation);
}

BOOST_AUTO_TEST_CASE(a_node_does_not_count_as_a_holder_while_a_write_is_too_large_for_it) {
    on_each_driver(write_too_much);
}

BOOST_AUTO_TEST_CASE(a_task_that_waits_for_a_loading_node_gets_an_error_when_the_node_stops) {
    on_each_driver(stop_while_loading);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
