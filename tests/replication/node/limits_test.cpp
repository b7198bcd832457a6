// Nodes with different limits.
#include "node_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(limits_test)

namespace {

net::task<> join_with_lower_limits(node_lab& here, node_log& /*log*/) {
    loopback_node& first = here.start(options_of_tolerant_node(1));
    first.count(5);
    first.add(std::string(20'000, 'x'));
    static_cast<void>(first->mark());
    node_options options = options_of_node(2);
    options.peers = {first.address()};
    options.tuning.delta.frames.frame_bytes_max = 4096;
    options.tuning.delta.frames.key_bytes_max = 1024;
    options.tuning.store.key_bytes_max = 1024;
    loopback_node& small = here.start(options);
    here.expect("node 2 receives earlier batches, although their frames exceed its limit",
                [&] { return small.counted() == 5 && small->open<names>("guests")->size() == 1; });
    co_await here.expected();
    // Node 2 accepts keys of at most 1024 bytes, so node 1 refuses to write an object with a longer key.
    BOOST_CHECK_EXCEPTION(
        first->open<counter>(std::string(2000, 'k')).update([](auto hits) { hits.increment(); }),
        std::system_error, [](const auto& e) {
            return e.code() == errc::limit_exceeded &&
                   std::string(e.what()).find("at most 1024 bytes") != std::string::npos;
        });
    first.count();
    here.expect("later changes arrive", [&] { return small.counted() == 6; });
    co_await here.expected();
}

} // namespace

BOOST_AUTO_TEST_CASE(nodes_refuse_keys_that_are_too_long_for_a_node_that_has_joined) {
    on_each_driver(join_with_lower_limits);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
