// Causal delivery: order, bounds, checkpoints, stability, restarts, and the guarantees that it has from the shard.
#include <phoenix/crdt/laws.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/error.hpp>

#include "../../shared_types.hpp"
#include "causal_lab.hpp"
#include "services/causal/causal_log.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(causal_service_test)

using namespace std::chrono_literals;
using causal::detail::causal_log;

namespace {

/// A single word is worth a checkpoint once it is stable, and a few more are even before that.
constexpr causal::causal_options small_log{.log_bytes_max = 4000};

/// Three members that dial each other, and have loaded.
struct trio : causal_lab {
    explicit trio(const causal::causal_options& delivery = {}, const std::string& directory = "")
        : trio([&](node_options& settings) {
              settings.tuning.causal = delivery;
              settings.directory = directory;
          }) {}

    explicit trio(const std::function<void(node_options&)>& adjust) {
        for (test_node& each : nodes()) {
            adjust(each.options);
        }
        settle();
    }

    std::deque<test_node>& mesh = add_mesh(3);
    speaker& ann = add_speaker(&mesh[0]);
    speaker& bob = add_speaker(&mesh[1]);
    speaker& cat = add_speaker(&mesh[2]);
};

[[nodiscard]] std::error_code refusal_of(const speaker& who, std::string_view word,
                                         const crdt::version_vector& after = {}) {
    try {
        who.say(word, after);
        return {};
    } catch (const std::system_error& e) {
        return e.code();
    }
}

/// Says the numbers from 1 to `count`.
void count_aloud(const speaker& who, int count) {
    for (int number = 1; number <= count; ++number) {
        who.say(std::to_string(number));
    }
}

[[nodiscard]] const causal_log& log_of(const speaker& who) {
    return detail::node_access::objects(*who.host).read<causal_log>("log");
}

/// Replaces a node's log by an empty one, as the repair of a corrupt log can.
void lose_log(const speaker& who) {
    object_store& objects = detail::node_access::objects(*who.host);
    objects.restore(objects.types().at<causal_log>().id(), "log", crdt::encode(causal_log()));
}

/// The origin of the operations of slip_in().
constexpr crdt::replica_id stranger{9, 9};

/// Gives a node an operation without its batch, as a transfer does whose source then dies.
void slip_in(const speaker& who, const std::string& word, std::uint64_t number = 1,
             const crdt::version_vector& dependencies = {}) {
    object_store& objects = detail::node_access::objects(*who.host);
    const std::vector<std::byte> delta = crdt::encode(causal_log({stranger, number}, {dependencies, word}));
    objects.join(objects.types().at<causal_log>().id(), "log", delta);
}

/// Returns what a node has heard at the very moment when it reaches a token.
net::task<std::string> heard_at_token(const speaker* who, causal_token token) {
    while (!who->host->has_reached(token)) {
        co_await net::sleep_for(10us);
    }
    co_return who->heard;
}

net::task<std::string> heard_after(const speaker* who, net::task<result<>> waiting) {
    const result<> waited = co_await std::move(waiting);
    waited.throw_if_failed();
    co_return who->heard;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_log_obeys_the_laws_of_crdts) {
    const crdt::laws::subject<causal_log> subject{
        .mutate = [](causal_log& state, const crdt::replica_id& here, crdt::laws::random_source& random) {
            // Few ids and vectors, so that different entries and states often share one.
            crdt::version_vector vector;
            vector.advance({node_id(1 + random.below(2)), 1}, 1 + random.below(3));
            const std::string text(1, random.one_in(2) ? 'a' : 'b');
            const crdt::dot id{{node_id(1 + here.node % 2), 1}, 1 + random.below(4)};
            causal_log delta = random.one_in(4) ? causal_log(causal::detail::checkpoint{vector, {}, text})
                                                : causal_log(id, {vector, text});
            state.join(delta);
            return delta;
        }};
    const auto report = crdt::laws::check_all(subject, {.steps_max = 24});
    BOOST_TEST(report.all_hold(), crdt::laws::to_string(report));
}

BOOST_AUTO_TEST_CASE(a_checkpoint_with_predecessors_that_it_does_not_cover_is_refused) {
    crdt::version_vector earlier;
    earlier.advance({1, 1}, 5);
    crdt::version_vector later;
    later.advance({1, 2}, 1);
    crdt::version_vector both = earlier;
    both.merge(later);
    const auto read_covering = [&](const crdt::version_vector& covered) {
        const causal_log log(causal::detail::checkpoint{covered, {{{1, 2}, earlier}}, ""});
        return crdt::decode<causal_log>(crdt::encode(log));
    };
    BOOST_CHECK_NO_THROW(read_covering(both));
    BOOST_CHECK_THROW(read_covering(earlier), crdt::decode_error);
    BOOST_CHECK_THROW(read_covering(later), crdt::decode_error);
}

// --- Order.

BOOST_FIXTURE_TEST_CASE(an_answer_waits_for_its_question, trio) {
    world.cut(machine(1), machine(3));
    BOOST_TEST((ann.say("tea?") == std::error_code()));
    await([&] { return !bob.heard.empty(); });
    bob.say("yes");
    await([&] { return !log_of(cat).is_bottom(); });
    BOOST_TEST(cat.heard == "");
    BOOST_TEST(cat.service->status().pending.operations == 1U);

    // The question comes through Bob, and then once more from Ann.
    await([&] { return !cat.heard.empty(); });
    world.heal(machine(1), machine(3));
    world.run_for(5s);
    BOOST_TEST(cat.heard == "tea? yes ");
}

BOOST_FIXTURE_TEST_CASE(an_operation_with_a_token_is_queued_and_holds_up_no_other, trio) {
    ann.say("tea?");
    BOOST_TEST((cat.say("yes", ann.service->delivered()) == errc::queued));
    BOOST_TEST((cat.say("hello") == std::error_code()));
    world.run_for(1s);
    BOOST_TEST(cat.heard == "hello tea? yes ");
    BOOST_TEST(bob.heard.ends_with(" yes "));
}

BOOST_FIXTURE_TEST_CASE(a_handler_may_publish, trio) {
    bob.on_word = [&](const std::string& word) {
        if (word == "ping") {
            BOOST_TEST((bob.say("pong") == errc::queued));
        }
    };
    bob.say("ping");
    bob.say("later");
    world.run_for(1s);
    BOOST_TEST(ann.heard == "ping pong later ");
}

BOOST_FIXTURE_TEST_CASE(a_failed_delivery_stops_the_later_ones_and_is_tried_again, trio) {
    bob.can_deliver = false;
    count_aloud(ann, 2);
    world.run_for(5s);
    BOOST_TEST(bob.service->delivered().empty());
    BOOST_TEST(bob.counted().handler_failures == 1U);
    BOOST_TEST(bob.host.has_said("deliver() failed: spilled"));
    BOOST_TEST(bob.service->status().failure.ends_with("deliver() failed: spilled"));
    BOOST_TEST((refusal_of(bob, "hello") == errc::unavailable));

    bob.can_deliver = true;
    world.run_for(6s);
    BOOST_TEST(bob.heard == "1 2 ");
    BOOST_TEST(bob.service->status().failure.empty());
    BOOST_TEST(!refusal_of(bob, "hello"));
}

BOOST_FIXTURE_TEST_CASE(an_own_operation_whose_delivery_fails_is_published_and_delivered_later, trio) {
    bob.can_deliver = false;
    BOOST_TEST((bob.say("tea") == errc::queued));
    bob.can_deliver = true;
    world.run_for(11s);
    bob.say("milk");
    settle();
    BOOST_TEST(bob.heard == "tea milk ");
    BOOST_TEST(ann.heard == "tea milk ");
}

BOOST_FIXTURE_TEST_CASE(an_operation_that_fails_on_one_node_holds_it_up_only_until_its_author_is_removed,
                        trio) {
    bob.can_deliver = false;
    cat.say("tea");
    world.run_for(1s);
    world.kill(cat.host.machine());
    world.run_for(5s);
    BOOST_TEST_REQUIRE(forget(ann.host, 3, departure::for_good).is_ok());
    ann.say("milk");
    world.run_for(15s);
    BOOST_TEST(bob.heard == "[tea] ");
    bob.can_deliver = true;
    world.run_for(11s);
    BOOST_TEST(bob.heard == "[tea] milk ");
}

BOOST_AUTO_TEST_CASE(no_checkpoint_spreads_a_failed_delivery) {
    trio here(small_log, "/data");
    // Ann is the first member, and so saves the checkpoints for all.
    here.ann.can_deliver = false;
    here.bob.say("tea");
    here.world.run_for(100ms);
    here.ann.can_deliver = true;
    here.bob.say("milk");
    here.await([&] { return log_of(here.cat).entries().empty(); });
    here.restart(here.cat.host, net::sim::ending::stopped);
    here.settle();
    BOOST_TEST(here.cat.heard == "[tea] [milk] ");
}

BOOST_FIXTURE_TEST_CASE(operations_and_stability_cross_a_line_of_nodes_which_then_fall_silent, causal_lab) {
    const speaker& ann = add_speaker();
    for (std::size_t before = 1; before <= 3; ++before) {
        add_speaker(&add_dialling({before}));
    }
    settle();
    ann.say("tea?");
    world.run_for(5s);
    BOOST_TEST(speakers.back().heard == "tea? ");
    BOOST_TEST(std::ranges::all_of(speakers, &speaker::is_all_stable));

    const object_store& objects = detail::node_access::objects(*ann.host);
    const std::uint64_t barriers = objects.barriers_answered();
    world.run_for(10s);
    BOOST_TEST(objects.barriers_answered() == barriers);
}

BOOST_FIXTURE_TEST_CASE(the_operations_of_a_dead_origin_come_from_another_node, trio) {
    world.cut(machine(1), machine(3));
    ann.say("farewell");
    await([&] { return !bob.heard.empty(); });
    world.kill(machine(1));
    world.run_for(5s);
    BOOST_TEST(cat.heard == "farewell ");
}

BOOST_FIXTURE_TEST_CASE(nothing_waits_for_ever_for_an_operation_whose_only_holders_died, trio) {
    world.cut(machine(1), machine(3));
    ann.say("secret");
    await([&] { return !bob.heard.empty(); });
    bob.say("gossip");
    cat.say("rumour", bob.service->delivered());
    await([&] { return !log_of(cat).is_bottom(); });
    restart_at_once(ann.host, net::sim::ending::lost_power);
    restart_at_once(bob.host, net::sim::ending::lost_power);
    world.heal(machine(1), machine(3));

    BOOST_TEST((cat.say("anyone?") == std::error_code()));
    world.run_for(31s);
    BOOST_TEST((cat.lost["rumour"] == std::errc::timed_out));
    BOOST_TEST(cat.service->status().queue.bytes == 0U);
    for (const speaker& each : speakers) {
        BOOST_TEST(each.heard == "anyone? ");
        BOOST_TEST(each.is_all_stable());
        BOOST_TEST(each.service->status().pending.operations == 1U);
    }
}

// --- Bounds and checkpoints.

BOOST_AUTO_TEST_CASE(a_full_queue_refuses_only_operations_that_would_wait) {
    const trio here({.queue_bytes_max = 400});
    here.ann.say("tea?");
    const crdt::version_vector token = here.ann.service->delivered();
    BOOST_TEST(!refusal_of(here.bob, "yes", token));
    BOOST_TEST((refusal_of(here.bob, "please", token) == errc::overloaded));
    BOOST_TEST(!refusal_of(here.bob, "hello"));
}

BOOST_AUTO_TEST_CASE(an_operation_and_a_state_may_be_as_large_as_any_value) {
    constexpr std::size_t limit = 1100UL * 1024;
    trio here([](node_options& settings) { settings.tuning.delta.frames.object_bytes_max = limit; });
    const std::string large(limit - 100, 'x');
    BOOST_TEST((refusal_of(here.bob, std::string(limit + 1, 'x')) == errc::limit_exceeded));
    here.bob.say(large);
    here.await([&] { return here.ann.counted().states_saved == 1; }, 5s);
    BOOST_TEST((here.cat.heard == large + " "));

    // The next state is too large, so the log keeps the operations.
    here.bob.say(std::string(limit, 'y'));
    here.await([&] { return !here.ann.service->status().failure.empty(); });
    BOOST_TEST(here.ann.service->status().failure.contains("object_bytes_max"));
    BOOST_TEST(log_of(here.ann).entries().size() == 1U);
}

BOOST_AUTO_TEST_CASE(the_log_does_not_fill_the_memory_while_the_first_member_is_absent) {
    trio here([](node_options& settings) { settings.memory_max = 16UL * 1024 * 1024; });
    here.world.kill(here.machine(1));
    here.world.kill(here.machine(3));
    const std::string word(128UL * 1024, 'x');
    for (int said = 0; said < 24; ++said) {
        here.bob.say(word);
        here.world.run_for(10ms);
    }
    BOOST_TEST(here.bob.service->status().log.bytes <= 2UL * 1024 * 1024);
}

BOOST_FIXTURE_TEST_CASE(a_node_whose_memory_is_full_publishes_nothing_but_delivers, trio) {
    ann.say("tea?");
    BOOST_TEST((bob.say("yes", ann.service->delivered()) == errc::queued));
    detail::node_access::objects(*bob.host).set_exceeded_share(1);
    BOOST_TEST((refusal_of(bob, "hello") == errc::memory_full));
    await([&] { return !bob.lost.empty(); });
    BOOST_TEST((bob.lost["yes"] == errc::memory_full));
    BOOST_TEST(bob.heard == "tea? ");
}

BOOST_AUTO_TEST_CASE(a_checkpoint_does_not_split_an_atomic_batch) {
    trio here(small_log);
    auto names = here.ann.host->open<crdt::or_set<std::string>>("log");
    here.ann.host->batch([&] {
        names.update([](auto set) { set.add("tea"); });
        count_aloud(here.ann, 20);
        BOOST_TEST(here.ann.host->status().pending_objects == 2U);
    });
    here.world.run_for(1s);
    BOOST_TEST(here.bob.heard == here.ann.heard);
    BOOST_TEST(here.bob.host->open<crdt::or_set<std::string>>("log")->contains("tea"));
    BOOST_TEST(here.bob.service->status().log.bytes < small_log.log_bytes_max);
}

BOOST_AUTO_TEST_CASE(an_idle_node_tries_again_to_save_a_checkpoint) {
    trio here(small_log);
    here.ann.can_save = false;
    here.ann.say("tea?");
    here.world.run_for(5s);
    BOOST_TEST(here.ann.service->status().failure.ends_with("no ink"));
    here.ann.can_save = true;
    here.world.run_for(6s);
    BOOST_TEST(here.ann.service->status().failure == "");
    BOOST_TEST(log_of(here.bob).entries().empty());
}

BOOST_AUTO_TEST_CASE(one_node_truncates_the_log_and_those_that_keep_up_merge_no_state) {
    for (const bool is_one_absent : {false, true}) {
        trio here(small_log);
        if (is_one_absent) {
            here.partition({3});
        }
        for (int number = 0; number < 40; ++number) {
            here.bob.say(std::to_string(number));
            here.world.run_for(50ms);
            BOOST_TEST(here.bob.service->status().log.bytes < small_log.log_bytes_max);
        }
        BOOST_TEST(here.ann.counted().states_saved > 0U);
        BOOST_TEST(here.bob.counted().states_saved == 0U);
        BOOST_TEST(here.bob.counted().states_merged == 0U);
        BOOST_TEST(here.ann.heard == here.bob.heard);
    }
}

BOOST_AUTO_TEST_CASE(nodes_that_missed_truncated_operations_merge_the_state_and_keep_their_own) {
    // A node that gets the missed batches delivers their operations, whatever checkpoints follow them.
    trio here([](node_options& settings) {
        settings.tuning.causal = small_log;
        settings.tuning.delta.buffer_batches_max = 1;
    });
    here.partition({3});
    here.cat.say("alone");
    count_aloud(here.ann, 20);
    for (int number = 0; number < 20; ++number) {
        here.cat.say("c" + std::to_string(number));
    }
    here.world.run_for(10s);
    BOOST_TEST(here.cat.counted().states_saved > 0U);
    here.heal();
    here.await([&] { return here.bob.service->delivered() == here.cat.service->delivered(); });
    BOOST_TEST(here.cat.heard.starts_with("alone c0 "));
    BOOST_TEST(here.cat.heard.contains("[1] [2] "));
    BOOST_TEST(here.bob.heard.contains("[alone] "));
}

BOOST_AUTO_TEST_CASE(without_a_checkpoint_the_log_loses_nothing_and_refuses_operations) {
    trio here(small_log);
    for (speaker& each : here.speakers) {
        each.can_save = false;
    }
    int said = 0;
    while (!refusal_of(here.bob, std::to_string(said + 1)) && said < 100) {
        ++said;
    }
    BOOST_TEST((refusal_of(here.bob, "more") == errc::overloaded));
    BOOST_TEST(here.bob.service->status().failure.ends_with("no ink"));
    here.restart(here.cat.host);
    here.settle();
    BOOST_TEST(here.cat.heard == here.bob.heard);

    // The first member still cannot save, so another one does.
    here.bob.can_save = true;
    here.world.run_for(10s);
    BOOST_TEST(!refusal_of(here.bob, "more"));
    BOOST_TEST(here.bob.service->status().failure == "");
}

// --- Stability.

BOOST_FIXTURE_TEST_CASE(an_absent_member_holds_up_stability_until_it_is_forgotten, trio) {
    partition({3});
    ann.say("tea?");
    world.run_for(1min);
    BOOST_TEST(!ann.is_all_stable());
    BOOST_TEST(ann.service->status().stability_blocker == 3U);

    BOOST_TEST(forget(bob.host, 3).is_ok());
    await([&] { return ann.is_all_stable(); });
    BOOST_TEST(ann.service->status().stability_blocker == 0U);
}

BOOST_AUTO_TEST_CASE(an_early_collection_makes_nothing_stable_and_no_operation_late) {
    trio here([](node_options& settings) { settings.gc.pinned_bytes_max = 1; });
    auto names = here.ann.host->open<crdt::or_set<std::string>>("names");
    names.update([](auto set) { set.add("tea"); });
    here.settle();
    here.partition({3});
    names.remove();
    here.await_in_steps(1s, [&] { return here.ann.host->status().gc.early_collections > 0; });
    here.ann.say("tea");
    here.cat.say("coffee");
    here.world.run_for(10s);
    BOOST_TEST(here.ann.service->stable().empty());
    BOOST_TEST(here.ann.service->status().stability_blocker == 3U);

    here.heal();
    here.await([&] { return here.ann.is_all_stable() && here.cat.is_all_stable(); });
    BOOST_TEST(here.ann.heard == "tea coffee ");
    BOOST_TEST(here.cat.heard == "coffee tea ");
    BOOST_TEST(here.ann.counted().late + here.cat.counted().late == 0U);
}

BOOST_FIXTURE_TEST_CASE(an_operation_is_not_stable_while_a_concurrent_one_is_missing, trio) {
    partition({2});
    bob.say("coffee");
    ann.say("tea");
    world.run_for(5s);
    BOOST_TEST(ann.service->stable().empty());

    heal();
    await([&] { return !ann.service->stable().empty(); });
    BOOST_TEST(ann.heard == "tea coffee ");
    BOOST_TEST(ann.counted().late == 0U);
}

BOOST_FIXTURE_TEST_CASE(nothing_is_stable_while_a_former_incarnation_is_linked, trio) {
    const speaker& new_cat = add_speaker(&add(options(3, addresses(2))));
    await([&] { return cat.host->admin().is_fenced(); });
    BOOST_TEST((refusal_of(cat, "more") == errc::fenced));
    ann.say("tea?");
    world.run_for(5s);
    BOOST_TEST(new_cat.heard == "tea? ");
    BOOST_TEST(ann.service->stable().empty());

    world.kill(machine(3));
    await([&] { return ann.is_all_stable(); });
}

// --- Starting and stopping.

BOOST_AUTO_TEST_CASE(a_restarted_node_gets_the_state_before_it_publishes) {
    trio here(small_log);
    here.cat.say("history");
    here.await([&] { return log_of(here.bob).entries().empty() && !log_of(here.bob).is_bottom(); });
    here.restart(here.cat.host);
    here.await([&] { return here.cat.host.is_running(); });
    BOOST_TEST((here.cat.say("back") == errc::queued));
    here.world.run_for(5s);
    BOOST_TEST(here.cat.heard.find("history") < here.cat.heard.find("back"));
    BOOST_TEST(here.bob.heard == "history back ");
    BOOST_TEST(here.bob.counted().late == 0U);
}

BOOST_AUTO_TEST_CASE(a_newcomer_that_cannot_merge_the_state_says_so_and_tries_again) {
    trio here(small_log, "/data");
    here.ann.say("history");
    here.await([&] { return log_of(here.ann).entries().empty(); });
    here.partition({3});
    here.restart(here.ann.host, net::sim::ending::stopped);
    here.ann.can_merge = false;
    here.bob.say("news");
    here.heal();
    here.world.run_for(15s);
    BOOST_TEST(here.ann.heard == "");
    BOOST_TEST(here.ann.service->status().failure.ends_with("merge_state() failed: no room"));
    BOOST_TEST((refusal_of(here.ann, "hello") == errc::compacted));

    here.ann.can_merge = true;
    here.world.run_for(10s);
    BOOST_TEST(here.ann.heard == "[history] news ");
    BOOST_TEST(!refusal_of(here.ann, "hello"));
}

BOOST_FIXTURE_TEST_CASE(the_operations_of_a_node_that_opens_alone_count_as_late, trio) {
    ann.say("tea");
    await([&] { return ann.is_all_stable(); });
    partition({3});
    cat.host.options.life.starts_leniently = true;
    restart(cat.host);
    await([&] { return cat.host.is_running() && !cat.host->is_loading(); });
    cat.say("coffee");

    heal();
    await([&] { return ann.heard == "tea coffee " && cat.heard == "coffee tea "; });
    BOOST_TEST(ann.counted().late == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_stopping_node_hands_over_its_operations_and_drops_its_queue, trio) {
    crdt::version_vector never;
    never.advance({9, 9}, 1);
    ann.say("bye");
    ann.say("what?", never);
    ann.host.on_end = [&] {
        BOOST_TEST((refusal_of(ann, "more") == errc::stopping));
    };
    world.stop(machine(1));
    await([&] { return !ann.host.is_running(); });
    BOOST_TEST((ann.lost["what?"] == errc::stopping));
    BOOST_TEST((bob.heard == "bye " || cat.heard == "bye "));
}

BOOST_FIXTURE_TEST_CASE(a_node_delivers_until_it_has_stopped, trio) {
    // The node waits for a peer to confirm this.
    partition({3});
    cat.say("bye");
    world.after(50ms, [&] { cat.host.post([&] { slip_in(cat, "wait"); }); });
    world.stop(machine(3));
    await([&] { return !cat.host.is_running(); });
    BOOST_TEST(cat.heard == "bye wait ");
}

BOOST_AUTO_TEST_CASE(a_node_that_returns_behind_the_watermark_delivers_everything_once) {
    trio here([](node_options& settings) {
        settings.gc.pinned_bytes_max = 1;
        settings.tuning.delta.buffer_batches_max = 1;
    });
    auto names = here.ann.host->open<crdt::or_set<std::string>>("names");
    names.update([](auto set) { set.add("tea"); });
    here.ann.say("before");
    here.settle();
    here.partition({3});
    here.cat.say("away");
    names.remove();
    here.await_in_steps(1s, [&] { return here.ann.host->status().gc.early_collections > 0; });
    here.ann.say("meanwhile");
    here.world.run_for(5s);

    here.heal();
    here.await([&] { return here[3].links() == 2; });
    here.settle();
    here.cat.say("after");
    here.settle();
    BOOST_TEST(here.cat.heard == "before away meanwhile after ");
    BOOST_TEST(here.bob.heard == "before meanwhile away after ");
    BOOST_TEST(here.cat.host->open<crdt::or_set<std::string>>("names")->size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(an_operation_that_only_a_handler_still_has_reaches_the_others_as_a_state, trio) {
    slip_in(cat, "rare");
    await([&] { return !cat.heard.empty(); });
    lose_log(cat);
    cat.say("next");
    world.run_for(1s);
    BOOST_TEST(ann.heard == "[rare] next ");
}

BOOST_FIXTURE_TEST_CASE(an_operation_that_only_a_handler_still_has_is_not_stable, trio) {
    slip_in(cat, "rare");
    await([&] { return !cat.heard.empty(); });
    cat.can_save = false;
    lose_log(cat);
    world.run_for(5s);
    BOOST_TEST(cat.service->stable().empty());

    cat.can_save = true;
    await([&] { return cat.is_all_stable(); });
    BOOST_TEST(ann.heard == "[rare] ");
}

BOOST_AUTO_TEST_CASE(a_node_that_gets_a_faulty_version_of_a_delivered_operation_sends_its_state) {
    enum class fault : std::uint8_t { false_dependency, cycle, gap };
    for (const fault kind : {fault::false_dependency, fault::cycle, fault::gap}) {
        BOOST_TEST_INFO_SCOPE("fault " << static_cast<int>(kind));
        trio here;
        slip_in(here.cat, "one", 1);
        slip_in(here.cat, "two", 2);
        here.await([&] { return here.cat.heard == "one two "; });

        // Afterwards all logs are equal, so no repair can help.
        lose_log(here.cat);
        crdt::version_vector wrong;
        wrong.advance(kind == fault::cycle ? stranger : crdt::replica_id{8, 8}, 2);
        for (const speaker& each : here.speakers) {
            if (kind != fault::gap) {
                slip_in(each, "one", 1, wrong);
            }
            slip_in(each, "two", 2);
        }
        here.cat.say("next");
        here.world.run_for(1s);
        BOOST_TEST(here.ann.heard == "[one] [two] next ");
    }
}

BOOST_AUTO_TEST_CASE(operations_do_not_grow_with_restarts_and_keep_their_whole_past) {
    for (const causal::causal_options& delivery : {causal::causal_options{}, small_log}) {
        trio here(delivery);
        for (std::size_t restarts = 1; restarts <= 5; ++restarts) {
            here.cat.say("back" + std::to_string(restarts));
            here.world.run_for(2500ms);
            here.restart(here.cat.host);
            here.settle();
        }
        const crdt::version_vector past = here.ann.service->delivered();
        here.ann.say("tea");
        BOOST_TEST(log_of(here.ann).entries().begin()->second.dependencies.size() == 1U);
        here.settle();
        BOOST_TEST(past.size() == 5U);
        BOOST_TEST((here.bob.last_past == past));
        BOOST_TEST((here.cat.last_past == past));
    }
}

BOOST_FIXTURE_TEST_CASE(a_member_without_causal_delivery_makes_publishing_fail, causal_lab) {
    const speaker& ann = add_speaker();
    ann.host.options.admits_restrictive_nodes = true;
    add();
    settle();
    BOOST_TEST((refusal_of(ann, "tea?") == errc::unsupported_type));
    BOOST_CHECK_THROW(at(2)->open_causal(std::shared_ptr<causal::handler>()), std::system_error);
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_without_causal_delivery_is_refused, trio) {
    const test_node& newcomer = add();
    world.run_for(5s);
    BOOST_TEST(newcomer.links() == 0U);
    BOOST_TEST(!refusal_of(ann, "tea?"));
    await([&] { return ann.is_all_stable(); });
}

// --- Tokens, levels, repair, disks and backups.

BOOST_FIXTURE_TEST_CASE(repair_finds_an_operation_that_no_batch_has, trio) {
    ann.say("tea");
    settle();
    slip_in(cat, "rare");
    world.run_for(1s);
    BOOST_TEST(ann.heard == "tea ");
    ann.host->admin().repair_now();
    world.run_for(5s);
    BOOST_TEST(ann.heard == "tea rare ");
}

BOOST_FIXTURE_TEST_CASE(tokens_and_levels_cover_operations, trio) {
    ann.say("tea?");
    const pending<std::string> polled = spawn(cat.host, heard_at_token(&cat, ann.host->token()));
    BOOST_TEST(await(2, heard_after(&bob, bob.host->reach(ann.host->token(), 1s))) == "tea? ");
    BOOST_TEST(await(polled) == "tea? ");

    bob.say("yes");
    BOOST_TEST(await(2, bob.host->write_barrier(call_options(consistency_level::all, 1s))).is_ok());
    BOOST_TEST(cat.heard == "tea? yes ");
}

BOOST_AUTO_TEST_CASE(a_whole_cluster_restarts_from_its_disks) {
    trio here(small_log, "/data");
    here.bob.say("old");
    here.await([&] { return log_of(here.cat).entries().empty() && !log_of(here.cat).is_bottom(); });
    here.partition({3});
    here.cat.say("durable");
    BOOST_TEST(here.await(3, here.cat.host->until_durable()).is_ok());
    for (const test_node& each : here.nodes()) {
        here.restart_at_once(each, net::sim::ending::lost_power);
    }
    here.heal();
    here.settle();
    for (const speaker& each : here.speakers) {
        BOOST_TEST(each.heard.find("old") < each.heard.find("durable"));
        BOOST_TEST(each.heard.contains("durable"));
    }
    BOOST_TEST(here.cat.heard == "[old] durable ");
}

BOOST_FIXTURE_TEST_CASE(a_backup_brings_operations_to_a_new_cluster, causal_lab) {
    const speaker& ann = add_speaker();
    settle();
    count_aloud(ann, 2);
    await(1, write_backup(*ann.host, "/backup"));
    restart(ann.host);
    settle();
    BOOST_TEST(ann.heard == "");
    ann.host.options.restore_from = "/backup";
    restart(ann.host);
    settle();
    BOOST_TEST(ann.heard == "1 2 ");
    ann.say("3");
    settle();
    BOOST_TEST(ann.heard == "1 2 3 ");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
