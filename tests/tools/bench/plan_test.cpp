#include <bench/runner/plan.hpp>
#include <bench/runner/schedule.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <exception>
#include <functional>
#include <string>
#include <vector>

using namespace std::chrono_literals;
using namespace phoenix;
using namespace phoenix::bench;

BOOST_AUTO_TEST_SUITE(plan_test)

namespace {

std::string error_of(const std::function<void(plan&)>& change) {
    plan wanted;
    change(wanted);
    try {
        wanted.validate();
    } catch (const std::exception& e) {
        return e.what();
    }
    return "";
}

} // namespace

BOOST_AUTO_TEST_CASE(an_invalid_value_is_reported_with_the_accepted_ones) {
    BOOST_TEST(error_of([](plan&) {}) == "");
    BOOST_TEST(error_of([](plan& p) { p.seconds = -1; }) == "--time: expected 0 s to a week, found -1.00 s");
    BOOST_TEST(error_of([](plan& p) { p.parallel = 20'000; }) ==
               "--parallel: expected 1 to 10,000, found 20,000");
    BOOST_TEST(error_of([](plan& p) { p.bytes = 0; }) ==
               "--length: expected 1 byte to 16 MiB, found 0 bytes");
    BOOST_TEST(error_of([](plan& p) {
                   p.workload = "join";
                   p.objects = 1'000'000;
                   p.bytes = 10'000;
               }) == "--objects times --length: expected at most 4 GiB, found 10.0 GB");
    BOOST_TEST(error_of([](plan& p) { p.rate = 0.0001; }) ==
               "--rate: expected 0.001 to 1,000,000,000 messages per second, found 0.000100");
}

BOOST_AUTO_TEST_CASE(the_server_receives_the_plan_that_the_client_sent) {
    plan sent;
    sent.workload = "delta";
    sent.seconds = 2.5;
    sent.parallel = 7;
    sent.rate = 1000;
    sent.has_even_arrivals = true;
    const plan received = plan::from_json(sent.to_json());
    BOOST_TEST(received.workload == "delta");
    BOOST_TEST(received.seconds == 2.5);
    BOOST_TEST(received.parallel == 7U);
    BOOST_TEST(received.rate == 1000);
    BOOST_TEST(received.has_even_arrivals);
}

BOOST_AUTO_TEST_CASE(a_server_refuses_a_plan_with_an_invalid_value) {
    plan sent;
    sent.parallel = 1'000'000;
    BOOST_CHECK_THROW((void)plan::from_json(sent.to_json()), std::exception);
}

BOOST_AUTO_TEST_CASE(the_messages_of_all_connections_are_evenly_spaced) {
    plan wanted;
    wanted.parallel = 4;
    wanted.rate = 1000;
    wanted.has_even_arrivals = true;
    const net::monotonic_time start{5s};
    const auto due = [&](std::uint64_t worker, std::uint64_t message) {
        schedule times(wanted, worker, start);
        while (times.number() < message) {
            times.advance();
        }
        return times.due();
    };
    BOOST_TEST((due(0, 0) == start));
    BOOST_TEST((due(3, 0) == start + 3ms));
    BOOST_TEST((due(0, 1) == start + 4ms));
    BOOST_TEST((due(3, 1000) == start + 4003ms));
}

BOOST_AUTO_TEST_CASE(by_default_the_messages_of_all_connections_form_a_poisson_process) {
    plan wanted;
    wanted.parallel = 4;
    wanted.rate = 1000;
    const net::monotonic_time start{5s};
    std::vector<net::monotonic_time> all;
    for (std::uint64_t worker = 0; worker < wanted.parallel; ++worker) {
        for (schedule times(wanted, worker, start); times.due() < start + 40s; times.advance()) {
            all.push_back(times.due());
        }
    }
    std::ranges::sort(all);
    BOOST_TEST(static_cast<double>(all.size()) == 40'000, boost::test_tools::tolerance(0.02));
    // The share of the gaps that are longer than n times their mean is e^-n.
    for (const int means : {1, 2}) {
        double longer = 0;
        for (std::size_t index = 1; index < all.size(); ++index) {
            longer += all[index] - all[index - 1] > means * 1ms ? 1 : 0;
        }
        BOOST_TEST(longer / 40'000 == std::exp(-means), boost::test_tools::tolerance(0.04));
    }
}

BOOST_AUTO_TEST_SUITE_END()
