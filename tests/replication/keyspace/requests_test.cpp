// Tokens, cursors and subscriptions of keyspaces while the replicas change, and the limits of requests.
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "behaviour_lab.hpp"

#include <random>

namespace phoenix::replication::testing::behaviour {

namespace {

[[nodiscard]] placed_adapter& placed_at(const behaviour_lab& lab, node_id id) {
    return dynamic_cast<placed_adapter&>(lab.state(id));
}

/// Returns the replica to which `user` sends its requests.
[[nodiscard]] node_id preferred_replica(behaviour_lab& lab) {
    placed_adapter& user = placed_at(lab, lab.user);
    return lab.await(lab.user, user.space.remove<words>("{t}none", 1s)).value.nodes.at(0);
}

/// Writes and reads `count` times, and returns the number of turns that have ended meanwhile.
net::task<std::uint64_t> turns_for_requests(state_adapter* state, std::string key, int count) {
    placed_adapter& user = dynamic_cast<placed_adapter&>(*state);
    const net::loop& here = co_await net::this_loop();
    const std::uint64_t before = here.statistics().turns;
    const std::string word = "tea";
    for (; count > 0; --count) {
        const auto written = co_await user.space.update(user.add_word, key, word, 1s);
        const auto read = co_await user.space.read<words>(key, 1s);
        BOOST_TEST_REQUIRE((written.is_ok() && read.value.contains(word)));
    }
    co_return here.statistics().turns - before;
}

net::task<std::uint64_t> turns_for_listing(state_adapter* state, std::string prefix) {
    const net::loop& here = co_await net::this_loop();
    const std::uint64_t before = here.statistics().turns;
    const std::optional<std::string> start;
    const result<key_page> page = co_await state->list(prefix, start, 100);
    BOOST_TEST(page.value.keys.size() == 11U);
    co_return here.statistics().turns - before;
}

using eventful_operation = keyspace_operation<words, std::string, std::uint64_t>;

/// Defines an operation on all nodes that counts its `runs`, and returns the size of the set. It adds its word, except
/// that some words make it fail or do nothing.
[[nodiscard]] eventful_operation define_eventful(const behaviour_lab& lab, int& runs) {
    const auto edit = [&runs](auto editor, const std::string& word) -> std::uint64_t {
        ++runs;
        if (word == "refuse") {
            throw std::system_error(make_error_code(crdt::errc::insufficient_rights));
        }
        if (word != "nothing") {
            editor.add(word);
        }
        if (word == "throw") {
            throw std::runtime_error("too late");
        }
        return editor->size();
    };
    std::optional<eventful_operation> defined;
    for (const node_id id : lab.ids()) {
        defined = placed_at(lab, id).space.define<words, std::string>("eventful", edit);
    }
    return *defined;
}

[[nodiscard]] std::string counters_of(const keyspace& space, const keyspace_counters& before) {
    using counters = keyspace_counters;
    const counters now = space.status().counters;
    std::string text;
    for (const auto member :
         {&counters::writes_applied, &counters::writes_rejected, &counters::writes_unknown,
          &counters::reads_answered, &counters::reads_failed, &counters::forwarded}) {
        text += " " + std::to_string(now.*member - before.*member);
    }
    return text;
}

} // namespace

BOOST_AUTO_TEST_SUITE(placed_requests_test)

BOOST_AUTO_TEST_CASE(a_token_a_cursor_and_subscriptions_survive_the_move_of_the_only_copy) {
    behaviour_lab lab(placed_kind(false, 1));
    const node_id former = lab.replicas[0];
    event_log near;
    event_log far;
    const subscription on_replica = lab.state(former).on_change(lab.key, near.handler());
    const subscription elsewhere = lab.state(lab.user).on_change(lab.key, far.handler());
    causal_token token;
    for (const char* const key : {"{t}d", "{t}c", "{t}b", "{t}a"}) {
        BOOST_TEST(lab.add(lab.user, key, "tea", consistency_level::local, &token).is_ok());
    }
    const key_page first = lab.await(former, lab.state(former).list("{t}", std::nullopt, 2)).value_or_throw();
    while (lab.state(former).is_replica_of(lab.key)) {
        BOOST_TEST_REQUIRE(lab.ids().size() < 12U);
        lab.add_node();
        lab.settle_state();
    }
    lab.world.run_for(3s);
    BOOST_TEST(lab.add(former, lab.key, "rum", consistency_level::local, &token).is_ok());
    key_page rest = lab.await(lab.user, lab.state(lab.user).list("{t}", first.next, 9)).value_or_throw();
    BOOST_TEST((rest.keys.size() == 2 && !rest.next));
    rest.keys.insert(rest.keys.end(), first.keys.begin(), first.keys.end());
    BOOST_TEST(spell(rest.keys) == " {t}a {t}b {t}c {t}d");
    lab.pause();
    BOOST_TEST(near.take() == "added {t}a +tea; changed {t}a +rum");
    BOOST_TEST(far.take() == "added {t}a +tea; changed {t}a +rum");
}

BOOST_AUTO_TEST_CASE(subscribers_get_a_lone_write_without_waiting_for_a_timer) {
    behaviour_lab lab(placed_kind(false, 2));
    std::array<event_log, 2> logs;
    const subscription here = lab.state(lab.replicas[0]).on_change(lab.key, logs[0].handler());
    const subscription there = lab.state(lab.replicas[1]).on_change(lab.key, logs[1].handler());
    for (const char* const word : {"tea", "rum", "gin", "ale"}) {
        lab.world.run_for(1s);
        BOOST_TEST(lab.add(lab.replicas[0], lab.key, word, consistency_level::local).is_ok());
        lab.world.run_for(8ms);
        for (event_log& each : logs) {
            BOOST_TEST(each.take().ends_with(word));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_replica_serves_its_own_requests_at_once_but_lets_the_loop_turn) {
    behaviour_lab lab(placed_kind(false, 2));
    const node_id self = lab.replicas[0];
    const std::uint64_t turns = lab.await(self, turns_for_requests(&lab.state(self), lab.key, 1));
    BOOST_TEST(turns == 0U);
    const std::uint64_t more = lab.await(self, turns_for_requests(&lab.state(self), lab.key, 1000));
    BOOST_TEST((more >= 5 && more <= 20), more << " turns");
    lab.pause();
    BOOST_TEST(lab.read(lab.replicas[1], lab.key) == " tea");
}

BOOST_AUTO_TEST_CASE(direct_calls_have_the_results_and_counters_of_queued_requests) {
    node_options options;
    options.tuning.store.unpacked_objects_min = options.tuning.store.unpacked_objects_max = 2;
    behaviour_lab lab(placed_kind(true), options);
    placed_adapter& user = placed_at(lab, lab.user);
    int runs = 0;
    const eventful_operation eventful = define_eventful(lab, runs);
    const std::vector<std::string> choices{"tea", "rum", "gin", "ale", "nothing", "refuse", "throw"};
    // A token sends a request through the queue. The two ways have separate keys in one shard.
    const auto play = [&](std::uint32_t seed, causal_token* token) {
        std::mt19937 random(seed);
        const std::string key = (token != nullptr ? "{t}queued" : "{t}direct") +
                                std::to_string(random() % 5) +
                                std::string(random() % 40 == 0 ? 100'000 : 0, 'k');
        const std::string& word = choices[random() % choices.size()];
        const call_options call(consistency_level::local, random() % 20 == 0 ? 0s : 1s, token);
        const keyspace_counters before = user.space.status().counters;
        const auto outcome_of = [&](const result<>& status) {
            return std::string(to_string(status.outcome)) + " " + status.error.message() + ", runs " +
                   std::to_string(std::exchange(runs, 0)) + ", counters" + counters_of(user.space, before) +
                   ": ";
        };
        const auto action = random() % 6;
        if (action == 0) {
            const auto written = lab.await(lab.user, user.space.update(user.add_word, key, word, call));
            return outcome_of(written) + to_string(written.value) + " " +
                   std::to_string(written.value.others);
        }
        if (action <= 2) {
            const auto written = lab.await(
                lab.user, action == 1 ? user.space.shrink(eventful, key, word, call)
                                      : user.space.update(eventful, key, word, expiry::after(10s), call));
            return outcome_of(written) + std::to_string(written.value);
        }
        const result<words> found = lab.await(lab.user, user.space.read<words>(key, call));
        return outcome_of(found) + spell(found.value);
    };
    for (std::uint32_t seed = 0; seed < 400; ++seed) {
        causal_token token;
        const std::string direct = play(seed, nullptr);
        BOOST_TEST_REQUIRE(direct == play(seed, &token), "seed " << seed << ": " << direct);
        // Objects are packed in the short pauses, and expire in the long ones.
        lab.world.run_for(seed % 50 == 49 ? 11'000ms : seed % 5 == 0 ? 200ms : 0ms);
    }
}

BOOST_AUTO_TEST_CASE(a_direct_call_begins_when_it_is_awaited_and_a_refusal_runs_once_on_each_replica) {
    behaviour_lab lab(placed_kind(true));
    keyspace& space = placed_at(lab, lab.user).space;
    int runs = 0;
    const eventful_operation eventful = define_eventful(lab, runs);
    auto read = space.read<words>(lab.key);
    auto write = space.update(eventful, lab.key, "tea");
    lab.pause();
    BOOST_TEST(runs == 0);
    BOOST_TEST(lab.await(lab.user, std::move(write)).value_or_throw() == 1U);
    BOOST_TEST(spell(lab.await(lab.user, std::move(read)).value_or_throw()) == " tea");

    const auto refused = lab.await(lab.user, space.update(eventful, lab.key, "refuse"));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == crdt::errc::insufficient_rights));
    BOOST_TEST(runs == 1 + 3);
}

BOOST_AUTO_TEST_CASE(a_direct_write_of_a_strict_type_runs_once_and_waits_for_the_disk) {
    state_kind strict = placed_kind(true, 1);
    strict.declare = [](test_node& added) {
        added.types.add<words>(durability::disk);
        added.options.directory = "/";
    };
    behaviour_lab lab(strict);
    int runs = 0;
    const eventful_operation eventful = define_eventful(lab, runs);
    keyspace& space = placed_at(lab, lab.user).space;
    BOOST_TEST(lab.await(lab.user, space.update(eventful, lab.key, "tea")).value_or_throw() == 1U);
    BOOST_TEST(runs == 1);
    BOOST_TEST(lab.await(lab.user, turns_for_requests(&lab.state(lab.user), "{t}b", 1)) > 0U);
}

BOOST_AUTO_TEST_CASE(slow_operations_are_spread_over_turns_and_keep_their_order) {
    behaviour_lab lab(placed_kind(false, 1));
    const node_id replica = lab.replicas[0];
    net::sim::node& machine = lab.machine(replica);
    std::vector<std::uint64_t> turns;
    std::vector<std::byte> order;
    const auto slow = [&](const operation_call& input) {
        machine.block_for(3ms);
        turns.push_back(machine.here().statistics().turns);
        order.push_back(input.argument.front());
        return operation_effect();
    };
    const std::uint64_t operation = unstable::raw(placed_at(lab, replica).space).define_raw("slow", slow);
    const auto call = [&](node_id caller, operation_kind kind, int number, net::nanoseconds timeout) {
        raw_keyspace& raw = unstable::raw(placed_at(lab, caller).space);
        return lab.spawn(lab.at(caller),
                         raw.call_raw(operation, kind, lab.key, {static_cast<std::byte>(number)},
                                      consistency_level::local, timeout, {}));
    };
    for (const node_id caller : {replica, lab.user}) {
        for (const operation_kind kind : {operation_kind::update, operation_kind::query}) {
            turns.clear();
            order.clear();
            std::vector<pending<result<operation_reply>>> calls;
            for (int number = 0; number < 20; ++number) {
                calls.push_back(call(caller, kind, number, 1s));
            }
            for (const auto& each : calls) {
                BOOST_TEST(lab.await(each).is_ok());
            }
            BOOST_TEST(turns.size() == calls.size());
            BOOST_TEST((std::ranges::adjacent_find(turns) == turns.end()));
            BOOST_TEST(std::ranges::is_sorted(order));
        }
    }
}

BOOST_AUTO_TEST_CASE(the_token_of_a_visit_names_its_writes_also_after_the_copy_has_moved) {
    behaviour_lab lab(placed_kind(false, 1));
    const node_id former = lab.replicas[0];
    placed_adapter& user = placed_at(lab, former);
    raw_keyspace& raw = unstable::raw(user.space);
    const std::uint32_t shard = user.space.shard_of(lab.key);
    causal_token seen;
    std::uint64_t incarnation = 0;
    static_cast<void>(raw.visit(shard, operation_kind::update, seen, incarnation));
    BOOST_TEST_REQUIRE(incarnation != 0U);
    causal_token expected;
    BOOST_TEST(lab.add(former, lab.key, "tea", consistency_level::local, &expected).is_ok());
    raw.end_visit(shard, seen, incarnation);
    BOOST_TEST((seen == expected));

    while (user.space.status(shard).role != shard_role::none) {
        BOOST_TEST_REQUIRE(lab.ids().size() < 12U);
        lab.add_node();
        lab.settle_state();
        lab.world.run_for(3s);
    }
    seen = {};
    raw.end_visit(shard, seen, incarnation);
    causal_token both = seen;
    both.merge(expected);
    BOOST_TEST((both == seen));
    BOOST_TEST(lab.read(former, lab.key, consistency_level::local, &seen) == " tea");
}

BOOST_AUTO_TEST_CASE(a_copy_that_lacks_a_write_of_the_token_cannot_be_visited) {
    behaviour_lab lab(placed_kind(false, 2));
    keyspace& behind = placed_at(lab, lab.replicas[1]).space;
    lab.world.clog(lab.machine(lab.replicas[0]), lab.machine(lab.replicas[1]));
    causal_token seen;
    BOOST_TEST(lab.add(lab.replicas[0], lab.key, "tea", consistency_level::local, &seen).is_ok());
    const auto can_visit = [&] {
        std::uint64_t incarnation = 0;
        static_cast<void>(
            unstable::raw(behind).visit(behind.shard_of(lab.key), operation_kind::query, seen, incarnation));
        return incarnation != 0;
    };
    BOOST_TEST(!can_visit());
    lab.world.unclog(lab.machine(lab.replicas[0]), lab.machine(lab.replicas[1]));
    lab.pause();
    BOOST_TEST(can_visit());
}

BOOST_AUTO_TEST_CASE(a_write_without_effect_meets_its_level_promptly_beside_a_steady_writer) {
    behaviour_lab lab(placed_kind(true));
    keyspace& space = placed_at(lab, lab.user).space;
    for (int round = 0; round < 100; ++round) {
        BOOST_TEST_REQUIRE(lab.add(lab.replicas[0], lab.key, std::to_string(round)).is_ok());
        lab.world.run_for(5ms);
        // The level covers the other replica's write, which the third one has not reported to this node.
        const result<> removed =
            lab.await(lab.user, space.remove<words>("{t}none", call_options(consistency_level::all, 100ms)));
        BOOST_TEST_REQUIRE(removed.is_ok(), "round " << round << ": " << removed.reason);
    }
}

BOOST_AUTO_TEST_CASE(a_subscriber_does_not_go_back_in_time_at_a_lagging_replica) {
    behaviour_lab lab(placed_kind(false, 2));
    const node_id first = preferred_replica(lab);
    const node_id second(lab.replicas[0] + lab.replicas[1] - first);
    event_log events;
    const subscription watching = lab.state(lab.user).on_change(lab.key, events.handler());
    lab.world.clog(lab.machine(first), lab.machine(second));
    BOOST_TEST(lab.add(first, lab.key, "tea").is_ok());
    lab.pause();
    testing::cut(*lab[lab.user], first);
    lab.world.run_for(1s);
    lab.world.unclog(lab.machine(first), lab.machine(second));
    BOOST_TEST(lab.add(second, lab.key, "rum").is_ok());
    lab.pause();
    BOOST_TEST(events.take() == "added {t}a +tea; changed {t}a +rum");
}

BOOST_AUTO_TEST_CASE(a_subscriber_leaves_a_dead_replica_and_learns_that_a_write_died_with_it) {
    node_options options;
    options.tuning.keyspaces.watch_lease = 1s;
    behaviour_lab lab(placed_kind(false, 2), options);
    const node_id first = preferred_replica(lab);
    const node_id second(lab.replicas[0] + lab.replicas[1] - first);
    event_log events;
    const subscription watching = lab.state(lab.user).on_change(lab.key, events.handler());
    lab.world.run_for(3s);
    testing::cut(*lab[second], first);
    BOOST_TEST(lab.add(first, lab.key, "tea").is_ok());
    lab.pause();
    lab.world.isolate(lab.machine(first));
    lab.world.run_for(8s);
    BOOST_TEST(events.take() == "added {t}a +tea; removed {t}a -tea");
}

BOOST_AUTO_TEST_CASE(overlapping_subscriptions_begin_and_end_independently) {
    behaviour_lab lab(placed_kind(false));
    state_adapter& user = lab.state(lab.user);
    lab.put(lab.key, "tea");
    lab.put("{t}b", "gin");
    event_log ignored;
    event_log events;
    subscription prefix = user.on_prefix("{t}", ignored.handler(), {});
    subscription twin = user.on_change(lab.key, ignored.handler());
    lab.pause();
    const subscription kept = user.on_change(lab.key, events.handler());
    lab.pause();
    prefix.end();
    twin.end();
    lab.pause();
    lab.remove(lab.user, "{t}b");
    lab.put(lab.key, "rum");
    lab.pause();
    BOOST_TEST(events.take() == "added {t}a +tea; changed {t}a +rum");
    prefix = user.on_prefix("{t}", events.handler(), [&] { prefix.end(); });
    lab.pause();
    BOOST_TEST(events.take() == "added {t}a +rum +tea");
    BOOST_TEST(!prefix.is_active());
}

BOOST_AUTO_TEST_CASE(listings_and_subscriptions_cover_more_objects_than_one_turn_or_one_request) {
    behaviour_lab lab(placed_kind(false, 1));
    keyspace& space = placed_at(lab, lab.user).space;
    const auto name = [](std::size_t number) {
        return "{t}" + std::to_string(number);
    };
    const std::uint64_t fill =
        unstable::raw(placed_at(lab, lab.replicas[0]).space)
            .define_raw("fill", [&](const operation_call& call) {
                for (std::size_t number = 0; number < 4200; ++number) {
                    object<words>(call.objects, call.changes, name(number)).update([](auto all) {
                        all.add("tea");
                    });
                }
                return operation_effect{.value = crdt::encode(call.objects.size())};
            });
    const auto filled =
        lab.await(lab.user, unstable::raw(space).call_raw(fill, operation_kind::update, lab.key, {},
                                                          consistency_level::all, 1s, {}));
    BOOST_TEST(crdt::decode<std::size_t>(filled.value_or_throw().value) == 4200U);
    BOOST_TEST(lab.await(lab.user, lab.state(lab.user).list("", std::nullopt, 9999)).value.keys.size() ==
               4200U);

    // The replica has sorted its keys, so it no longer examines all objects.
    placed_adapter& replica = placed_at(lab, lab.replicas[0]);
    BOOST_TEST(lab.await(lab.replicas[0], turns_for_listing(&replica, "{t}419")) <= 1U);

    std::size_t calls = 0;
    std::vector<subscription> all;
    all.push_back(space.on_change_prefix<words>("{t}41", [&](const words& found) { calls += found.size(); }));
    const object_type& type = *unstable::objects(*lab[lab.user]).types().all().front();
    while (all.size() <= 1100) {
        all.push_back(unstable::raw(space).watch_raw(
            type, name(all.size()), [&](const change& seen) { calls += seen.state<words>()->size(); }));
    }
    lab.pause();
    BOOST_TEST(calls == 111U + 1100U);
}

BOOST_AUTO_TEST_CASE(a_write_can_set_a_lifetime_and_tokens_of_several_shards_merge) {
    behaviour_lab lab(placed_kind(false, 1));
    placed_adapter& user = placed_at(lab, lab.user);
    causal_token one;
    causal_token other;
    BOOST_TEST(lab.await(lab.user, user.space.update(user.add_word, lab.key, "tea", expiry::after(1s),
                                                     call_options(consistency_level::all, 1s, &one)))
                   .is_ok());
    BOOST_TEST(lab.deadline(lab.key).has_value());
    std::string far = "x";
    while (user.space.shard_of(far) == user.space.shard_of(lab.key)) {
        far += "x";
    }
    causal_token both = one;
    BOOST_TEST(lab.add(lab.user, far, "tea", consistency_level::all, &other).is_ok());
    BOOST_TEST(lab.read(lab.user, far, consistency_level::local, &both) == " tea");
    BOOST_TEST((one != both && other != both));
    one.merge(other);
    BOOST_TEST((causal_token::parse(one.to_string()) == both));
}

BOOST_AUTO_TEST_CASE(a_write_keeps_the_deadline_unless_it_names_another) {
    behaviour_lab lab(placed_kind(false, 1));
    placed_adapter& user = placed_at(lab, lab.user);
    const auto deadline_after = [&](auto... ends) {
        lab.await(lab.user, user.space.update(user.add_word, lab.key, "tea", ends..., consistency_level::all))
            .throw_if_failed();
        return lab.deadline(lab.key);
    };
    const auto first = deadline_after(expiry::unless_set(1min));
    BOOST_TEST((first && deadline_after() == first && deadline_after(expiry::unless_set(1h)) == first));
    BOOST_TEST((deadline_after(expiry::after(1h)) > first));
    BOOST_TEST(!deadline_after(expiry::never()));
}

BOOST_AUTO_TEST_CASE(large_bodies_and_subscriptions_are_bounded) {
    node_options options;
    options.tuning.keyspaces.large_bytes_max = 700'000;
    options.tuning.keyspaces.watches_max = 1;
    behaviour_lab lab(placed_kind(false, 1), options);
    const result<> refused = lab.add(lab.user, lab.key, std::string(800'000, 'x'));
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::limit_exceeded));
    lab.put(lab.key, std::string(600'000, 'x'));
    BOOST_TEST(lab.read(lab.user, lab.key).size() == 600'001U);
    lab.put(lab.key, std::string(600'000, 'y'));
    BOOST_TEST(lab.read(lab.user, lab.key) == "rejected");

    event_log events;
    subscription only = lab.state(lab.user).on_change("a", events.handler());
    BOOST_CHECK_THROW((void)lab.state(lab.user).on_change("b", events.handler()), std::system_error);
    only.end();
    BOOST_CHECK_NO_THROW((void)lab.state(lab.user).on_change("b", events.handler()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::behaviour
