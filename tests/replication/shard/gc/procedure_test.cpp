// A procedure continues only while its condition holds, never after a restart, and again after a failure.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "../../../support/test_cluster.hpp"
#include "base/procedure.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <exception>
#include <stdexcept>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(procedure_test)

namespace {

using namespace std::chrono_literals;

/// A procedure that takes one step whenever `is_ready` is set.
struct stepper {
    explicit stepper(net::loop& loop)
        : host{loop, ticked, [this] { return is_open; }, [] {}, [](const std::exception_ptr&) {}} {}

    net::task<> step_when_ready() {
        const auto holds = [this] {
            ++checks;
            return is_ready;
        };
        for (++runs;; ++steps) {
            co_await runner.until(holds);
            is_ready = false;
        }
    }

    change_signal ticked;
    const procedure::host host;
    procedure runner{host};
    bool is_open = true;
    bool is_ready = false;
    int runs = 0;
    int checks = 0;
    int steps = 0;
};

using script = net::task<> (*)(stepper&);

net::task<> run_beside(net::scope& children, stepper* tested, script play) {
    children.spawn(tested->runner.run([tested] { return tested->step_when_ready(); }));
    co_await net::sleep_for(1ms);
    co_await play(*tested);
}

void play_with_stepper(script play) {
    test_cluster cluster;
    const test_node& one = cluster.add();
    cluster.settle();
    stepper tested(one.machine().here());
    cluster.await(one, net::with_scope(run_beside, &tested, play));
}

/// A maximum that always has garbage. Its collect() throws as often as `failures_left` says.
struct fragile_maximum {
    static inline int failures_left = 0;
    static inline int collections = 0;

    int value = 0;

    void join(const fragile_maximum& other) { value = std::max(value, other.value); }

    [[nodiscard]] bool leq(const fragile_maximum& other) const { return value <= other.value; }

    [[nodiscard]] bool has_garbage() const { return true; }

    void collect(const fragile_maximum& /*stable*/, const crdt::replica_id& /*here*/) {
        if (failures_left > 0) {
            --failures_left;
            throw std::runtime_error("too fragile");
        }
        ++collections;
    }

    void write(crdt::byte_writer& out) const { crdt::write_value(out, value); }

    static fragile_maximum read(crdt::byte_reader& in) { return {crdt::read_value<int>(in)}; }

    friend bool operator==(const fragile_maximum&, const fragile_maximum&) = default;
};

} // namespace

BOOST_AUTO_TEST_CASE(a_tick_costs_a_waiting_procedure_one_check) {
    play_with_stepper([](stepper& tested) -> net::task<> {
        tested.checks = 0;
        tested.ticked.notify();
        co_await net::sleep_for(1ms);
        BOOST_TEST(tested.checks == 1);
    });
}

BOOST_AUTO_TEST_CASE(a_condition_must_still_hold_when_the_procedure_resumes) {
    play_with_stepper([](stepper& tested) -> net::task<> {
        tested.is_ready = true;
        tested.ticked.notify();
        tested.is_open = false;
        co_await net::sleep_for(1ms);
        BOOST_TEST(tested.steps == 0);
        tested.is_open = true;
        tested.ticked.notify();
        co_await net::sleep_for(1ms);
        BOOST_TEST(tested.steps == 1);
    });
}

BOOST_AUTO_TEST_CASE(a_restart_ends_a_run_that_was_woken_already) {
    play_with_stepper([](stepper& tested) -> net::task<> {
        tested.is_ready = true;
        tested.ticked.notify();
        tested.runner.restart();
        co_await net::yield();
        BOOST_TEST(tested.steps == 0);
        co_await net::sleep_for(1ms);
        BOOST_TEST(tested.runs == 2);
    });
}

BOOST_AUTO_TEST_CASE(a_collection_that_throws_is_logged_and_repeated) {
    fragile_maximum::failures_left = 2;
    fragile_maximum::collections = 0;
    test_cluster cluster;
    test_node& one = cluster.add();
    one.types.add<fragile_maximum>("fragile");
    one.options.bootstrap_expect = 1;
    one.options.tuning.gc.search_interval = 1s;
    cluster.settle();
    one->open<fragile_maximum>("vase").update(
        [](fragile_maximum& state, const crdt::replica_id&) { return state = {1}; });
    cluster.await([] { return fragile_maximum::collections > 0; });
    BOOST_TEST(one.has_said("too fragile"));
    BOOST_TEST(one.is_running());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
