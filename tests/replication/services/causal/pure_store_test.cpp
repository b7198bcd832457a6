// Pure operation-based types on causal delivery.
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/causal.hpp>

#include "causal_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <limits>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(pure_store_test)

using namespace std::chrono_literals;

namespace {

using names = crdt::pure_set<std::string>;
using shop = causal::pure_store<names, crdt::pure_counter>;
using stock = crdt::set_operations<std::string>;
using till = crdt::counter_operations;

/// Two members, and the stores of their present processes.
struct two_shops {
    two_shops() {
        const causal::pure_callbacks callbacks{
            [this](std::string_view key) { events += "changed " + std::string(key) + ", "; },
            [this](std::string_view key, const std::system_error&) {
                events += "dropped " + std::string(key) + ", ";
            }};
        ann.on_start = [this, callbacks](node& self) {
            anns = &self.open_causal<shop>(callbacks);
        };
        bob.on_start = [this](node& self) {
            bobs = &self.open_causal<shop>();
        };
        for (test_node& each : here.nodes()) {
            each.options.tuning.causal.log_bytes_max = 16'000;
        }
        here.settle();
    }

    std::string events;
    shop* anns = nullptr;
    shop* bobs = nullptr;
    causal_lab here;
    test_node& ann = here.add_mesh(2).front();
    test_node& bob = here[2];
};

net::task<> run_and_show(net::scope& children, node* self, std::function<void(std::string_view)> show) {
    children.spawn(self->run());
    co_await self->until_directory_read();
    show("sales");
    co_await net::sleep_until(net::no_deadline);
}

} // namespace

BOOST_FIXTURE_TEST_CASE(a_removal_takes_what_it_has_seen_and_stability_drops_the_timestamps, two_shops) {
    auto mine = anns->open<names>("shelf");
    auto theirs = bobs->open<names>("shelf");
    (void)mine.publish(stock::add{"tea"});
    (void)mine.publish(stock::add{"milk"});
    here.world.run_for(3s);
    (void)theirs.publish(stock::clear{});
    (void)mine.publish(stock::add{"tea"});
    BOOST_TEST(mine.log().operations().rbegin()->second.timestamp.has_value());

    here.world.run_for(3s);
    BOOST_TEST((theirs.value() == std::set<std::string>{"tea"}));
    BOOST_TEST((mine.log() == theirs.log()));
    BOOST_TEST(!mine.log().operations().begin()->second.timestamp.has_value());
}

BOOST_FIXTURE_TEST_CASE(a_counter_does_not_grow_while_a_member_is_absent, two_shops) {
    here.partition({2});
    auto sales = anns->open<crdt::pure_counter>("sales");
    for (int round = 0; round < 200; ++round) {
        (void)sales.publish(till::increment{1});
        here.world.run_for(10ms);
    }
    (void)bobs->open<crdt::pure_counter>("sales").publish(till::increment{5});
    BOOST_TEST((anns->service().stable().empty() && sales.log().operations().empty()));
    here.heal();
    here.settle();
    BOOST_TEST((sales.value() == 205 && bobs->open<crdt::pure_counter>("sales").value() == 205));
}

BOOST_FIXTURE_TEST_CASE(a_restarted_node_gets_folded_counters_with_the_state, two_shops) {
    for (int round = 0; round < 3; ++round) {
        (void)anns->open<crdt::pure_counter>("sales").publish(till::increment{2});
        (void)anns->open<names>("sales").publish(stock::add{"tea"});
        (void)bobs->open<crdt::pure_counter>("sales").publish(till::decrement{1});
    }
    here.world.run_for(3s);
    BOOST_TEST(anns->open<crdt::pure_counter>("sales").log().operations().empty());

    here.restart(bob);
    here.await([&] { return bob.is_running(); });
    auto sales = bobs->open<crdt::pure_counter>("sales");
    BOOST_TEST((sales.publish(till::increment{10}).error == errc::queued));
    here.world.run_for(3s);
    BOOST_TEST(bobs->service().status().counters.states_merged > 0U);
    BOOST_TEST(sales.value() == 13);
    BOOST_TEST(anns->open<crdt::pure_counter>("sales").value() == 13);
    BOOST_TEST(bobs->open<names>("sales").value().contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_restarted_node_shows_no_state_before_the_last_one_on_its_disk) {
    shop* store = nullptr;
    std::string shown;
    const auto show = [&](std::string_view key) {
        try {
            shown += std::to_string(store->open<crdt::pure_counter>(std::string(key)).value()) + " ";
        } catch (const std::system_error& e) {
            shown += e.code() == errc::not_ready ? "refused " : e.what();
        }
    };
    causal_lab here;
    test_node& ann = here.add_mesh(1).front();
    ann.options.directory = "/data";
    ann.on_start = [&](node& self) {
        store = &self.open_causal<shop>(causal::pure_callbacks{show});
        shown.clear();
        show("sales");
    };
    ann.serve = [&](node& self) {
        return net::with_scope(&run_and_show, &self, std::function<void(std::string_view)>(show));
    };
    here.settle();
    for (int count = 0; count < 3; ++count) {
        BOOST_TEST(store->open<crdt::pure_counter>("sales").publish(till::increment{1}).is_ok());
        here.world.run_for(1s);
    }
    BOOST_TEST(shown == "refused 0 1 2 3 ");

    here.restart(ann);
    here.settle();
    BOOST_TEST(shown == "refused 3 3 ");
}

BOOST_FIXTURE_TEST_CASE(a_batch_is_published_except_for_the_refused_operations, two_shops) {
    shop::batch order;
    order.add<names>("shelf", stock::add{"tea"});
    order.add<crdt::pure_counter>("sales", till::increment{-1});
    order.add<crdt::pure_counter>("sales", till::increment{5});
    std::vector<shop::batch::refusal> refused;
    BOOST_TEST((bobs->publish(order, refused).is_ok()));
    BOOST_TEST(order.empty());
    BOOST_TEST_REQUIRE(refused.size() == 1U);
    BOOST_TEST((refused[0].code == crdt::errc::negative_amount));

    here.world.run_for(3s);
    BOOST_TEST(events == "changed shelf, changed sales, ");
    BOOST_TEST(anns->open<crdt::pure_counter>("sales").value() == 5);
}

BOOST_FIXTURE_TEST_CASE(a_queued_operation_is_checked_when_its_turn_comes, two_shops) {
    auto sales = anns->open<crdt::pure_counter>("sales");
    (void)bobs->open<names>("shelf").publish(stock::add{"tea"});
    (void)sales.publish(till::increment{1}, bobs->service().delivered());
    (void)sales.publish(till::increment{std::numeric_limits<std::int64_t>::max()});
    here.world.run_for(3s);
    BOOST_TEST(events == "changed sales, changed shelf, dropped sales, ");
}

BOOST_FIXTURE_TEST_CASE(operations_and_states_of_other_types_are_errors, two_shops) {
    const speaker& talker = here.add_speaker(&bob);
    // Otherwise, the restarted node would get the operations from old batches, and need no state.
    bob.options.tuning.delta.buffer_bytes_kept = 0;
    here.restart(bob);
    here.settle();
    talker.say("no operation");
    here.settle();
    BOOST_TEST(ann.has_said("the position of a type"));

    for (int count = 0; count < 100; ++count) {
        talker.say("no state");
    }
    here.restart(ann);
    here.settle();
    BOOST_TEST(anns->service().status().failure.contains("merge_state() failed"));
}

BOOST_AUTO_TEST_CASE(a_later_release_may_append_a_type) {
    // A state begins with the number of types. A type without objects takes one byte.
    using objects = causal::pure_objects<names, crdt::pure_counter>;
    objects source;
    causal::operation added{{1, 1}, {}, objects::payload_of<names>("shelf", stock::add{"tea"})};
    source.prepare(added.origin, added.payload);
    source.deliver(added);
    std::vector<std::byte> earlier = source.save_state();
    std::vector<std::byte> later = earlier;
    earlier.front() = std::byte{1};
    earlier.pop_back();
    later.front() = std::byte{3};
    later.push_back(std::byte{0});
    for (const std::vector<std::byte>& state : {earlier, later}) {
        objects target;
        target.merge_state(state, {});
        BOOST_TEST(target.find<names>("shelf").value().contains("tea"));
    }

    later.back() = std::byte{1};
    BOOST_CHECK_THROW(source.merge_state(later, {}), crdt::decode_error);
}

BOOST_FIXTURE_TEST_CASE(the_metrics_show_the_counters_and_the_buffers, two_shops) {
    here.partition({2});
    (void)anns->open<names>("shelf").publish(stock::add{"tea"});
    here.world.run_for(3s);
    const std::string text = telemetry::to_string(ann->admin().metrics().collect());
    for (const char* const line : {"phoenix_causal_operations_total{event=\"published\"} 1\n",
                                   "phoenix_causal_buffered_operations{buffer=\"log\"} 1\n",
                                   "phoenix_causal_stability_blocker_id 2\n"}) {
        BOOST_TEST(text.contains(line), line);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
