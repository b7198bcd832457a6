// Causal delivery: order, fetching, bounds, stability, restarts, and peers that break the protocol.
#include <phoenix/codec/detail/causal_messages.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "causal_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <stdexcept>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(causal_service_test)

using namespace std::chrono_literals;

namespace {

/// Three members in a full mesh, all of which have loaded.
struct trio : causal_lab {
    explicit trio(const causal::causal_options& options = {}, std::vector<node_id> members = {1, 2, 3},
                  std::uint32_t frame_bytes = codec::limits().frame_bytes_max)
        : causal_lab(std::move(members), options, frame_bytes), ann(start(1)), bob(start(2)), cat(start(3)) {
        link(ann, bob);
        link(bob, cat);
        link(ann, cat);
    }

    lab_process& ann;
    lab_process& bob;
    lab_process& cat;
};

struct small_trio : trio {
    small_trio() : trio({}, {1, 2, 3}, 1024) {}

    /// Says words that fill more than three frames together. Returns them, as a node hears them in a state.
    static std::string say_much(lab_process& speaker) {
        std::string all;
        for (const char letter : {'a', 'b', 'c', 'd'}) {
            speaker.say(std::string(749, letter));
            all += "[" + std::string(749, letter) + "] ";
        }
        return all;
    }
};

[[nodiscard]] std::error_code refusal_of(lab_process& speaker, std::string_view word,
                                         const crdt::version_vector& after = {}) {
    try {
        speaker.say(word, after);
        return {};
    } catch (const std::system_error& e) {
        return e.code();
    }
}

[[nodiscard]] bool mentions(const std::string& text, std::string_view part) {
    return text.find(part) != std::string::npos;
}

} // namespace

// --- Order.

BOOST_FIXTURE_TEST_CASE(an_answer_waits_for_its_question, trio) {
    between(ann, cat).is_held = true;
    BOOST_TEST((ann.say("tea?") == std::error_code()));
    run_for(1ms);
    bob.say("yes");
    run_for(1ms);
    BOOST_TEST(cat.heard == "");
    BOOST_TEST(cat.service.status().pending.operations == 1U);

    between(ann, cat).is_held = false;
    run_for(1s);
    BOOST_TEST(cat.heard == "tea? yes ");
    BOOST_TEST(cat.counted().fetches == 0U);
}

BOOST_FIXTURE_TEST_CASE(an_operation_that_is_fetched_and_then_pushed_is_delivered_once, trio) {
    between(ann, cat).is_held = true;
    ann.say("tea?");
    run_for(1s);
    BOOST_TEST(cat.heard == "tea? ");

    between(ann, cat).is_held = false;
    run_for(1s);
    BOOST_TEST(cat.heard == "tea? ");
    BOOST_TEST(cat.counted().duplicate == 1U);
}

BOOST_FIXTURE_TEST_CASE(the_operations_of_a_distant_origin_soon_arrive_only_once, trio) {
    for (int word = 0; word < 20; ++word) {
        between(ann, cat).is_held = true;
        ann.say("tea?");
        run_for(300ms);
        between(ann, cat).is_held = false;
        run_for(100ms);
    }
    BOOST_TEST(cat.counted().delivered == 20U);
    BOOST_TEST(cat.counted().duplicate <= 3U);
}

BOOST_FIXTURE_TEST_CASE(nothing_is_fetched_while_the_backlog_of_an_origin_keeps_arriving, trio) {
    between(ann, cat).holds_bulk = true;
    for (int word = 0; word < 20; ++word) {
        ann.say("tea?");
        run_for(1ms);
    }
    for (const codec::frame& each : std::exchange(between(ann, cat).frames, {})) {
        BOOST_TEST(inject(ann, cat, each) == "accepted");
        run_for(30ms);
    }
    BOOST_TEST(cat.counted().delivered == 20U);
    BOOST_TEST(cat.counted().fetches == 0U);
}

BOOST_AUTO_TEST_CASE(with_many_links_only_peers_that_wait_get_each_report) {
    causal_lab here;
    lab_process& hub = here.start(1);
    std::vector<lab_process*> others;
    for (node_id node = 2; node <= 27; ++node) {
        here.connect(hub, *others.emplace_back(&here.start(node)));
    }
    lab_process& origin = *others[0];
    lab_process& linked = *others[1];
    const lab_process& distant = *others[2];
    here.connect(origin, linked);
    here.run_for(2s);
    for (std::uint64_t word = 1; word <= 6; ++word) {
        const std::size_t before = here.between(hub, linked).frames_sent;
        origin.say("tea?");
        here.run_for(25ms);
        BOOST_TEST(distant.counted().delivered == word);
        BOOST_TEST((word == 1 || here.between(hub, linked).frames_sent == before));
    }
    here.run_for(1s);
    BOOST_TEST(hub.is_all_stable());
    BOOST_TEST(linked.is_all_stable());
}

BOOST_FIXTURE_TEST_CASE(an_operation_with_a_token_is_queued_and_holds_up_no_other, trio) {
    ann.say("tea?");
    BOOST_TEST((cat.say("yes", ann.service.delivered()) == errc::queued));
    BOOST_TEST((cat.say("hello") == std::error_code()));
    run_for(1s);
    BOOST_TEST(cat.heard == "hello tea? yes ");
    BOOST_TEST(bob.heard == "tea? hello yes ");
}

BOOST_FIXTURE_TEST_CASE(a_handler_may_publish, trio) {
    bob.on_word = [&](const std::string& word) {
        if (word == "ping") {
            BOOST_TEST((bob.say("pong") == errc::queued));
        }
    };
    bob.say("ping");
    bob.say("later");
    run_for(1s);
    BOOST_TEST(ann.heard == "ping pong later ");
}

BOOST_FIXTURE_TEST_CASE(a_failing_handler_is_logged_and_stops_nothing, trio) {
    bob.on_word = [](const std::string&) {
        throw std::runtime_error("spilled");
    };
    ann.say("one");
    ann.say("two");
    run_for(1s);
    BOOST_TEST(bob.heard == "one two ");
    BOOST_TEST(bob.counted().handler_failures == 2U);
    BOOST_TEST(mentions(bob.said, "deliver() failed: spilled"));
}

// --- Fetching.

BOOST_AUTO_TEST_CASE(operations_and_stability_cross_a_line_of_nodes_which_then_fall_silent) {
    causal_lab here({1, 2, 3, 4});
    lab_process& ann = here.start(1);
    lab_process& bob = here.start(2);
    lab_process& cat = here.start(3);
    lab_process& dan = here.start(4);
    here.link(ann, bob);
    here.link(cat, dan);
    here.link(bob, cat);
    ann.say("tea?");
    here.run_for(1s);
    BOOST_TEST(dan.heard == "tea? ");
    BOOST_TEST(ann.is_all_stable());
    BOOST_TEST(ann.service.status().log.operations == 0U);

    const std::size_t sent = here.between(bob, cat).frames_sent;
    here.run_for(1min);
    BOOST_TEST(here.between(bob, cat).frames_sent == sent);
}

BOOST_FIXTURE_TEST_CASE(the_operations_of_a_dead_origin_are_fetched_from_another_node, trio) {
    between(ann, cat).is_held = true;
    ann.say("farewell");
    run_for(1ms);
    isolate(ann);
    run_for(1s);
    BOOST_TEST(cat.heard == "farewell ");
}

BOOST_FIXTURE_TEST_CASE(another_peer_is_asked_if_a_fetch_has_no_answer, trio) {
    isolate(cat);
    ann.say("tea?");
    run_for(1s);
    // Both peers have reported the operation, but the first one hears nothing, and so pushes nothing.
    connect(ann, cat);
    between(cat, ann).is_held = true;
    link(bob, cat);
    run_for(1s);
    BOOST_TEST(cat.heard == "tea? ");
    BOOST_TEST(cat.counted().fetches == 2U);
}

BOOST_FIXTURE_TEST_CASE(nothing_waits_for_ever_for_an_operation_whose_only_holders_died, trio) {
    between(ann, cat).is_held = true;
    ann.say("secret");
    run_for(1ms);
    bob.say("gossip");
    cat.say("rumour", bob.service.delivered());
    run_for(1ms);
    BOOST_TEST(cat.service.status().pending.operations == 1U);

    isolate(ann);
    isolate(bob);
    BOOST_TEST(cat.service.status().pending.operations == 0U);
    BOOST_TEST((cat.say("anyone?") == std::error_code()));
    run_for(31s);
    BOOST_TEST(cat.heard == "anyone? ");
    BOOST_TEST((cat.lost["rumour"] == std::errc::timed_out));
    BOOST_TEST(cat.service.status().queue.bytes == 0U);
}

// --- Bounds.

BOOST_AUTO_TEST_CASE(operations_that_overflow_the_pending_queue_are_fetched_later) {
    trio here({.pending_bytes_max = 400});
    here.between(here.ann, here.cat).is_held = true;
    here.ann.say("count!");
    here.run_for(1ms);
    for (const char* const word : {"1", "2", "3"}) {
        here.bob.say(word);
    }
    here.run_for(1ms);
    BOOST_TEST(here.cat.counted().overflowed == 2U);
    here.run_for(1s);
    BOOST_TEST(here.cat.heard == "count! 1 2 3 ");
}

BOOST_AUTO_TEST_CASE(a_full_queue_refuses_only_operations_that_would_wait) {
    trio here({.queue_bytes_max = 400});
    here.ann.say("tea?");
    const crdt::version_vector token = here.ann.service.delivered();
    BOOST_TEST(!refusal_of(here.bob, "yes", token));
    BOOST_TEST((refusal_of(here.bob, "please", token) == errc::overloaded));
    BOOST_TEST(!refusal_of(here.bob, "hello"));
}

BOOST_AUTO_TEST_CASE(a_peer_that_does_not_acknowledge_gets_one_window) {
    trio here({.window_bytes = 100});
    here.between(here.ann, here.bob).is_held = true;
    for (int number = 0; number < 50; ++number) {
        here.ann.say(std::string(100, 'x'));
        here.run_for(1ms);
    }
    std::size_t pushed = 0;
    for (const codec::frame& each : here.between(here.ann, here.bob).frames) {
        pushed += each.kind() == codec::frame_kind::causal_operations ? 1 : 0;
    }
    BOOST_TEST(pushed < 3U);
    here.between(here.ann, here.bob).is_held = false;
    here.run_for(2s);
    BOOST_TEST(here.bob.counted().delivered == 50U);
}

BOOST_AUTO_TEST_CASE(a_node_that_missed_evicted_operations_merges_the_state_and_keeps_its_own) {
    trio here({.log_bytes_max = 700});
    here.isolate(here.cat);
    here.cat.say("alone");
    for (const char* const word : {"1", "2", "3"}) {
        here.ann.say(word);
    }
    BOOST_TEST(here.ann.counted().evicted == 1U);
    here.link(here.ann, here.cat);
    BOOST_TEST(here.cat.heard == "alone [1] [2] [3] ");
    BOOST_TEST((here.bob.service.delivered() == here.cat.service.delivered()));
}

BOOST_FIXTURE_TEST_CASE(an_operation_that_needs_a_frame_of_its_own_is_fetched, trio) {
    const std::string large(500'000, 'x');
    between(ann, cat).is_held = true;
    ann.say(large);
    run_for(1s);
    BOOST_TEST((cat.heard == large + " "));
}

BOOST_FIXTURE_TEST_CASE(an_operation_must_fit_into_the_frames_of_all_members, small_trio) {
    BOOST_TEST((refusal_of(ann, std::string(1000, 'x')) == errc::limit_exceeded));
    BOOST_TEST(!refusal_of(ann, std::string(800, 'x')));
}

// --- Stability.

BOOST_AUTO_TEST_CASE(an_absent_member_holds_up_stability_until_it_is_forgotten) {
    trio here({}, {});
    here.isolate(here.cat);
    here.ann.say("tea?");
    here.run_for(24h);
    BOOST_TEST(!here.ann.is_all_stable());
    BOOST_TEST(here.ann.service.status().log.operations == 1U);
    BOOST_TEST(here.ann.service.status().stability_blocker == 3U);

    here.bob.listed.remove_member(3);
    here.run_for(1s);
    BOOST_TEST(here.ann.is_all_stable());
    BOOST_TEST(here.ann.service.status().log.operations == 0U);
    BOOST_TEST(here.ann.service.status().stability_blocker == 0U);
}

BOOST_AUTO_TEST_CASE(a_report_that_arrives_before_its_node_is_listed_is_relayed_again) {
    causal_lab here;
    lab_process& ann = here.start(1);
    lab_process& bob = here.start(2);
    here.link(ann, bob);
    here.between(bob, ann).holds_members = true;
    here.link(bob, here.start(3));
    ann.say("tea?");
    here.run_for(1s);
    BOOST_TEST(!ann.is_all_stable());

    here.between(bob, ann).holds_members = false;
    here.run_for(1s);
    BOOST_TEST(ann.is_all_stable());
}

BOOST_FIXTURE_TEST_CASE(an_operation_is_not_stable_while_a_concurrent_one_is_missing, trio) {
    // Reports overtake operations: Ann learns that the others have "tea", but lacks the concurrent "coffee".
    between(bob, ann).holds_bulk = between(cat, ann).holds_bulk = true;
    bob.say("coffee");
    ann.say("tea");
    run_for(5s);
    BOOST_TEST(ann.service.stable().empty());

    between(bob, ann).holds_bulk = false;
    run_for(1s);
    BOOST_TEST(ann.is_all_stable());
    BOOST_TEST(ann.counted().late == 0U);
}

BOOST_FIXTURE_TEST_CASE(nothing_is_stable_while_a_former_incarnation_is_linked, trio) {
    isolate(cat);
    link(bob, cat);
    between(cat, bob).is_held = true;
    cat.say("last words");
    lab_process& new_cat = start(3);
    link(ann, new_cat);
    ann.say("tea?");
    run_for(5s);
    BOOST_TEST(new_cat.heard == "tea? ");
    BOOST_TEST(ann.service.stable().empty());
    BOOST_TEST((refusal_of(cat, "more") == errc::fenced));

    between(cat, bob).is_held = false;
    run_for(1s);
    isolate(cat);
    run_for(1s);
    BOOST_TEST(ann.heard == "tea? last words ");
    BOOST_TEST(ann.is_all_stable());
    BOOST_TEST(ann.counted().late == 0U);
}

// --- Starting and stopping.

BOOST_FIXTURE_TEST_CASE(a_restarted_node_gets_the_state_in_parts_before_it_publishes, small_trio) {
    const std::string restored = say_much(cat);
    run_for(1s);
    const std::string heard_before = cat.heard;
    isolate(cat);
    lab_process& new_cat = start(3);
    BOOST_TEST((new_cat.say("back") == errc::queued));
    link(ann, new_cat);
    BOOST_TEST(new_cat.heard == restored + "back ");
    BOOST_TEST(new_cat.counted().fetches == 4U);
    BOOST_TEST(bob.heard == heard_before + "back ");
    BOOST_TEST(bob.counted().late == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_stalled_state_transfer_continues_from_another_peer, small_trio) {
    say_much(ann);
    run_for(1s);
    isolate(cat);
    lab_process& new_cat = start(3);
    connect(ann, new_cat);
    between(ann, new_cat).holds_bulk = true;
    run_for(100ms);
    between(ann, new_cat).holds_bulk = false;
    between(new_cat, ann).is_held = true;
    link(bob, new_cat);
    BOOST_TEST(new_cat.service.is_loading());
    run_for(10s);
    BOOST_TEST(!new_cat.service.is_loading());
    BOOST_TEST(bob.counted().states_sent == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_that_cannot_merge_the_state_says_so_and_tries_again, trio) {
    ann.say("history");
    run_for(1s);
    lab_process& dan = start(4);
    dan.refuses_states = true;
    link(ann, dan);
    ann.say("news");
    run_for(5s);
    BOOST_TEST(dan.heard == "");
    BOOST_TEST(mentions(dan.service.status().failure, "merge_state() failed: no room"));
    BOOST_TEST((refusal_of(dan, "hello") == errc::compacted));

    dan.refuses_states = false;
    run_for(10s);
    BOOST_TEST(dan.heard == "[history] [news] ");
    BOOST_TEST(!refusal_of(dan, "hello"));
}

BOOST_AUTO_TEST_CASE(a_state_above_the_limit_of_either_side_is_an_error) {
    trio here({.state_bytes_max = 100});
    here.ann.say(std::string(60, 'x'));
    here.run_for(1s);
    here.options.state_bytes_max = 50;
    lab_process& dan = here.start(4);
    here.link(here.ann, dan);
    BOOST_TEST(mentions(dan.said, "expected at most 50: raise tuning.causal.state_bytes_max"));

    here.ann.say(std::string(60, 'y'));
    here.run_for(10s);
    BOOST_TEST(mentions(dan.said, "expected at most 100: raise"));
    BOOST_TEST(mentions(here.ann.said, "a peer needs the state"));
    BOOST_TEST(dan.service.is_loading());
}

BOOST_FIXTURE_TEST_CASE(a_node_that_reaches_no_peer_opens_alone_and_its_operations_count_as_late, trio) {
    ann.say("tea");
    run_for(1s);
    isolate(cat);
    lab_process& new_cat = start(3);
    new_cat.say("coffee");
    run_for(2s);
    BOOST_TEST(new_cat.service.is_loading());
    run_for(2s);
    BOOST_TEST(mentions(new_cat.said, "starts without a peer"));

    link(ann, new_cat);
    BOOST_TEST(new_cat.heard == "coffee [tea] ");
    BOOST_TEST(ann.heard == "tea coffee ");
    BOOST_TEST(ann.counted().late == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_stopping_node_waits_for_a_peer_and_drops_its_queue, trio) {
    between(ann, bob).is_held = between(ann, cat).is_held = between(bob, ann).is_held = true;
    between(cat, ann).is_held = true;
    bob.say("wait!");
    ann.say("bye");
    ann.say("what?", bob.service.delivered());
    ann.node_phase = codec::node_phase::stopping;
    run_for(1ms);
    const protocol& stopping = ann.service;
    BOOST_TEST(stopping.delays_stop());
    BOOST_TEST((ann.lost["what?"] == errc::stopping));
    BOOST_TEST((refusal_of(ann, "more") == errc::stopping));

    between(ann, cat).is_held = between(cat, ann).is_held = false;
    run_for(100ms);
    BOOST_TEST(!stopping.delays_stop());
}

// --- Other peers.

BOOST_FIXTURE_TEST_CASE(a_peer_that_never_answers_gets_one_report, trio) {
    lab_process& dan = start(4);
    connect(ann, dan);
    between(dan, ann).is_held = true;
    run_for(1s);
    ann.say("tea?");
    run_for(1min);
    BOOST_TEST(between(ann, dan).frames_sent == 1U);
}

BOOST_FIXTURE_TEST_CASE(frames_that_break_the_protocol_are_refused, trio) {
    using namespace codec;
    const auto refuses = [&](const lab_process& from, const frame& sent, std::string_view reason) {
        const std::string answer = inject(from, ann, sent);
        BOOST_TEST(mentions(answer, reason), answer);
    };
    const identity bobs = to_wire(bob.self);
    const identity cats = to_wire(cat.self);
    bob.say("tea?");
    run_for(1s);
    for (const frame_kind kind : static_cast<const protocol&>(ann.service).kinds()) {
        refuses(bob, frame::of(kind, lane::control, key_bytes_of("no FlatBuffer")), to_string(kind));
    }
    refuses(bob, encode(causal_report{.about = bobs}), "all operations of the previous one");
    refuses(bob, encode(causal_operations{{{cats}}}), "only its own operations");
    refuses(bob, encode(causal_operations{{{bobs, {{bobs, ~0ULL}}}}}), "numbers up to 2^62");
    refuses(bob, encode(causal_operations{.is_reply = true}), "only after a causal_fetch");
    refuses(bob, encode(causal_state{}), "only after a causal_fetch");
    refuses(bob, encode(causal_fetch{.state_offset = 1'000'000}), "accepted");
    refuses(bob, encode(causal_fetch{}), "one causal_fetch at a time");
    BOOST_TEST(ann.heard == "tea? ");

    lab_process& dan = start(4);
    connect(ann, dan);
    between(ann, dan).is_held = between(dan, ann).is_held = between(ann, bob).is_held = true;
    const identity dans = to_wire(dan.self);
    refuses(dan, encode(causal_fetch{}), "a causal_report first");
    refuses(dan, encode(causal_report{.about = cats}), "a first report about 4/");
    refuses(dan, encode(causal_report{.about = dans, .delivered = {{dans, 1}}}), "accepted");
    run_for(100ms);
    refuses(dan, encode(causal_state{{{dans, 1}}, 10, 0, {std::byte{1}}}), "accepted");
    run_for(1ms);
    refuses(dan, encode(causal_state{{}, 10, 5, {std::byte{1}}}), "expected the part at 1 of 10");
    BOOST_CHECK_THROW((void)encode(causal_state{{}, 10, ~0ULL, {std::byte{1}}}), std::system_error);
}

BOOST_AUTO_TEST_CASE(traffic_does_not_grow_with_restarts_and_a_late_operation_loses_nothing) {
    trio here;
    here.cat.say("first");
    here.run_for(1s);
    here.isolate(here.cat);
    here.cat.say("late");
    const auto bytes_after = [&](int restarts) {
        for (; restarts > 0; --restarts) {
            lab_process& next = here.start(3);
            here.link(next, here.ann);
            next.say("back" + std::to_string(next.self.incarnation));
            here.run_for(1s);
            here.isolate(next);
        }
        here.run_for(1s);
        here.between(here.ann, here.bob).is_held = true;
        here.ann.say("tea");
        here.run_for(1s);
        here.between(here.ann, here.bob).is_held = false;
        std::size_t bytes = 0;
        for (const codec::frame& each : here.between(here.ann, here.bob).frames) {
            bytes += each.bytes().size();
        }
        return bytes;
    };
    here.ann.say("hello");
    const std::size_t early = bytes_after(4);
    BOOST_TEST((early > 0 && bytes_after(10) == early));

    // The summary in the waiting push no longer matches when it arrives.
    here.between(here.ann, here.bob).is_held = true;
    here.link(here.cat, here.bob);
    BOOST_TEST(here.bob.heard.ends_with("late "));
    here.between(here.ann, here.bob).is_held = false;
    here.run_for(2s);
    BOOST_TEST(here.bob.heard.ends_with("late tea "));
    BOOST_TEST((here.bob.service.delivered() == here.ann.service.delivered()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
