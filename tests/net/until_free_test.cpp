#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <optional>
#include <stdexcept>
#include <system_error>

BOOST_AUTO_TEST_SUITE(until_free_test)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

task<> hold_for(nanoseconds time) {
    loop& here = co_await this_loop();
    const listener door(here, endpoint::any_v4(7000));
    co_await sleep_for(time);
}

task<> take_over(nanoseconds patience, nanoseconds& taken, std::error_code& refused) {
    loop& here = co_await this_loop();
    const monotonic_time begun = here.now();
    std::optional<listener> door;
    const auto open = [&] {
        door.emplace(here, endpoint::any_v4(7000));
    };
    try {
        co_await until_free(open, patience);
    } catch (const std::system_error& e) {
        refused = e.code();
    }
    taken = here.now() - begun;
}

} // namespace

BOOST_AUTO_TEST_CASE(an_address_in_use_is_retried_until_it_is_free_or_the_timeout_expires) {
    for (const nanoseconds patience : {nanoseconds(2s), nanoseconds(300ms), nanoseconds::max()}) {
        sim::world all(1);
        loop& here = all.add_node().here();
        nanoseconds taken{};
        std::error_code refused;
        here.spawn(hold_for(1s));
        here.spawn(take_over(patience, taken, refused));
        all.run_for(5s);
        BOOST_TEST((refused == std::errc::address_in_use) == (patience < 1s));
        const nanoseconds expected = std::min<nanoseconds>(patience, 1s);
        BOOST_TEST((taken >= expected && taken < expected + 50ms), "after " << taken.count() << " ns");
    }
}

BOOST_AUTO_TEST_CASE(errors_other_than_address_in_use_are_rethrown_immediately) {
    sim::world all(1);
    bool failed = false;
    const auto fail = [](bool& has_failed) -> task<> {
        const auto open = [] {
            throw std::runtime_error("no such thing");
        };
        try {
            co_await until_free(open);
        } catch (const std::runtime_error&) {
            has_failed = true;
        }
    };
    all.add_node().here().spawn(fail(failed));
    all.run_for(1ms);
    BOOST_TEST(failed);
}

BOOST_AUTO_TEST_SUITE_END()
