// A program's task ends before its node stops.
#include <phoenix/net/result.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/supervision.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(service_run_test)

namespace {

using namespace std::chrono_literals;

/// Three members. The service of the first is in a request, which writes `delay` after the stop.
struct serving_cluster : test_cluster {
    serving_cluster() {
        add_mesh(3);
        at(1).serve = [this](node& own) {
            return own.run(serve(&own));
        };
        settle();
    }

    serving_cluster(const serving_cluster&) = delete;
    serving_cluster& operator=(const serving_cluster&) = delete;

    ~serving_cluster() { shut_down(); }

    net::task<> serve(node* own) { co_await net::shielded(finish_request(own), is_stopped); }

    net::task<> finish_request(node* own) {
        co_await is_stopped.wait();
        co_await net::sleep_for(delay);
        readiness_at_end = to_string(readiness_probe(at(1).machine().here(), *own).check());
        try {
            const auto written = co_await own->open<crdt::grow_counter>("hits").update(
                [](auto hits) { hits.increment(); }, consistency_level::majority);
            outcome = written.is_ok() ? "confirmed" : written.reason;
        } catch (const std::system_error& e) {
            outcome = e.what();
        }
    }

    void stop_first() {
        world.stop(machine(1));
        await([this] { return !machine(1).is_up(); });
    }

    net::event is_stopped;
    net::nanoseconds delay = 1s;
    std::string readiness_at_end;
    std::string outcome;
};

net::task<> fail_when_ready(node* own) {
    co_await own->caught_up();
    own->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    throw std::runtime_error("the service has failed");
}

net::task<> fail_when_stopped() {
    net::event never;
    const auto ended = co_await net::as_result(never.wait());
    throw std::runtime_error("the cleaning has failed: " + ended.error().message());
}

net::task<> run_failing(node* own, net::task<> service, std::string* error) {
    try {
        co_await own->run(std::move(service));
    } catch (const std::runtime_error& e) {
        *error = e.what();
    }
}

} // namespace

BOOST_FIXTURE_TEST_CASE(a_request_that_has_begun_can_write_while_the_node_is_unready, serving_cluster) {
    stop_first();
    BOOST_TEST(outcome == "confirmed");
    BOOST_TEST(readiness_at_end == "stopping");
    BOOST_TEST(!at(1).has_said("stop_grace"));
}

BOOST_FIXTURE_TEST_CASE(the_node_stops_without_a_service_that_takes_too_long, serving_cluster) {
    delay = 6s;
    stop_first();
    BOOST_TEST(outcome.contains("stopping"), outcome);
    BOOST_TEST(at(1).has_said("has not ended within life.stop_grace"));
}

BOOST_AUTO_TEST_CASE(a_failure_of_the_service_is_thrown_after_the_handover) {
    std::string error;
    test_cluster here;
    here.add_mesh(3);
    here[1].serve = [&error](node& own) {
        return run_failing(&own, fail_when_ready(&own), &error);
    };
    here.await([&error] { return !error.empty(); });
    here.world.run_for(1s);
    BOOST_TEST(error == "the service has failed");
    BOOST_TEST(here[2]->open<crdt::grow_counter>("hits")->value() == 1U);
}

BOOST_AUTO_TEST_CASE(a_failure_during_the_stop_is_thrown_and_logged) {
    std::string error;
    test_cluster here;
    here.add_mesh(3);
    here[1].serve = [&error](node& own) {
        return run_failing(&own, fail_when_stopped(), &error);
    };
    here.settle();
    here.world.stop(here.machine(1));
    here.await([&here] { return !here.machine(1).is_up(); });
    BOOST_TEST(error.starts_with("the cleaning has failed"), error);
    BOOST_TEST(here[1].has_said("has failed while it was stopping"));
}

BOOST_AUTO_TEST_CASE(a_program_can_have_its_own_reason_not_to_be_ready) {
    test_cluster here;
    here.add_mesh(3);
    here.settle();
    node_monitor& monitor = here[1].keep<node_monitor>(here.machine(1).here(), *here[1]);
    here.machine(1).here().spawn(monitor.run());
    here.await([&monitor] { return monitor.obstacle().empty(); });
    monitor.set_own_obstacle([] { return "warming up"; });
    BOOST_TEST(monitor.obstacle() == "warming up");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
