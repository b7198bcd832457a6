// One suite of behaviour for all kinds of replicated objects.
#include "behaviour_lab.hpp"
#include "field_adapter.hpp"

namespace phoenix::replication::testing::behaviour {

namespace {

void for_each_kind(const std::function<void(behaviour_lab&)>& test, const node_options& options = {}) {
    const state_kind ordinary{"ordinary", [](node& self) {
                                  return std::make_unique<ordinary_adapter>(self);
                              }};
    for (const state_kind& kind :
         {ordinary, placed_kind(true), placed_kind(false), field_kind(true), field_kind(false)}) {
        BOOST_TEST_CONTEXT(kind.name) {
            behaviour_lab lab(kind, options);
            test(lab);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_SUITE(behaviour_test)

BOOST_AUTO_TEST_CASE(levels_count_the_replicas_and_an_unconfirmed_write_stays) {
    for_each_kind([](behaviour_lab& lab) {
        const node_id away = lab.replicas[0];
        lab.put(lab.key, "a");
        lab.set_cut_off(away, true);
        lab.pause();
        BOOST_TEST(lab.add(lab.user, lab.key, "b", consistency_level::majority).is_ok());
        const result<> partial = lab.add(lab.user, lab.key, "c", consistency_level::all);
        BOOST_TEST((partial.outcome == outcome::unconfirmed && partial.error == errc::level_not_met));
        BOOST_TEST(lab.read(lab.user, lab.key, consistency_level::majority) == " a b c");
        BOOST_TEST(lab.read(lab.user, lab.key, consistency_level::all) == "rejected");
        BOOST_TEST(lab.read(away, lab.key) == " a");
        BOOST_TEST(lab.read(away, lab.key, consistency_level::majority) == "rejected");
        lab.set_cut_off(away, false);
        lab.until_all([&](node_id id) { return lab.read(id, lab.key) == " a b c"; });
    });
}

BOOST_AUTO_TEST_CASE(a_removal_spares_a_concurrent_write_and_leaves_nothing_behind) {
    for_each_kind([](behaviour_lab& lab) {
        const node_id away = lab.replicas[0];
        lab.put(lab.key, "tea");
        lab.set_cut_off(away, true);
        lab.pause();
        lab.remove(lab.user, lab.key);
        BOOST_TEST(lab.read(lab.user, lab.key) == "");
        BOOST_TEST(lab.add(away, lab.key, "rum").is_ok());
        lab.world.run_for(4s);
        lab.set_cut_off(away, false);
        lab.until_all([&](node_id id) { return lab.read(id, lab.key) == " rum"; });
        lab.remove(lab.user, lab.key);
        lab.until_all([&](node_id id) { return lab.at(id).objects() == 0; });
    });
}

BOOST_AUTO_TEST_CASE(an_object_is_hidden_at_its_deadline_and_a_write_starts_it_anew) {
    for_each_kind([](behaviour_lab& lab) {
        BOOST_TEST(!lab.expire_after(lab.key, 1s));
        lab.put(lab.key, "tea");
        BOOST_TEST((lab.expire_after(lab.key, 1s) && lab.expire_after(lab.key, std::nullopt)));
        BOOST_TEST(!lab.deadline(lab.key));
        lab.world.run_for(1s);
        BOOST_TEST(lab.expire_after(lab.key, 1s));
        lab.put(lab.key, "gin");
        const std::uint64_t deadline = lab.deadline(lab.key).value();
        BOOST_TEST((deadline - lab.node_at(lab.user).cluster_time() + 50'000) / 100'000 == 10U);

        // Without this replica, the others cannot delete the object.
        lab.set_cut_off(lab.replicas[0], true);
        lab.world.run_for(900ms);
        BOOST_TEST(lab.read(lab.user, lab.key) == " gin tea");
        lab.pause();
        BOOST_TEST(lab.read(lab.user, lab.key) == "");
        BOOST_TEST((!lab.deadline(lab.key) && !lab.expire_after(lab.key, std::nullopt)));
        BOOST_TEST(lab.add(lab.user, lab.key, "rum").is_ok());
        BOOST_TEST(lab.read(lab.user, lab.key) == " rum");
        BOOST_TEST(!lab.deadline(lab.key));

        BOOST_TEST(lab.expire_after(lab.key, 1s));
        lab.set_cut_off(lab.replicas[0], false);
        lab.until_all([&](node_id id) { return lab.at(id).objects() == 0; });
    });
}

BOOST_AUTO_TEST_CASE(a_token_never_shows_a_client_less_than_it_has_written_or_read) {
    for_each_kind([](behaviour_lab& lab) {
        constexpr consistency_level local = consistency_level::local;
        const node_id away = lab.replicas[0];
        lab.set_cut_off(away, true);
        lab.pause();
        causal_token writer;
        causal_token reader;
        BOOST_TEST(lab.add(away, lab.key, "tea", local, &writer).is_ok());
        BOOST_TEST(lab.read(away, lab.key, local, &reader) == " tea");
        writer = causal_token::parse(writer.to_string());

        BOOST_TEST(lab.read(lab.user, lab.key, local, &reader) == "rejected");
        const result<> early = lab.add(lab.user, lab.key, "rum", local, &writer);
        BOOST_TEST((early.outcome == outcome::rejected && early.error == net::errc::timed_out),
                   to_string(early));
        BOOST_TEST(lab.read(lab.user, lab.key) == "");

        lab.set_cut_off(away, false);
        lab.until_all([&](node_id id) {
            const std::string found = lab.read(id, lab.key, local, &writer);
            BOOST_TEST(found != "");
            return found == " tea";
        });
    });
}

BOOST_AUTO_TEST_CASE(the_subscriber_of_a_key_gets_each_kind_of_event) {
    for_each_kind([](behaviour_lab& lab) {
        event_log events;
        subscription watching = lab.at(lab.user).on_change(lab.key, events.handler());
        lab.put(lab.key, "tea");
        lab.put(lab.key + "x", "gin");
        lab.pause();
        BOOST_TEST(lab.add(lab.replicas[0], lab.key, "rum").is_ok());
        lab.pause();
        lab.remove(lab.replicas[1], lab.key);
        lab.pause();
        BOOST_TEST(events.take() == "added {t}a +tea; changed {t}a +rum; removed {t}a -rum -tea");
        lab.put(lab.key, "ale");
        BOOST_TEST(lab.expire_after(lab.key, 1s));
        lab.world.run_for(1100ms);
        BOOST_TEST(events.take() == "added {t}a +ale; expired {t}a -ale");
        lab.until_all([&](node_id id) { return lab.at(id).objects() <= 1; });
        watching.end();
        lab.put(lab.key, "tea");
        lab.pause();
        BOOST_TEST(events.take() == "");
    });
}

BOOST_AUTO_TEST_CASE(the_subscriber_of_a_prefix_gets_the_present_objects_and_misses_nothing_in_a_partition) {
    for_each_kind([](behaviour_lab& lab) {
        if (!lab.at(lab.user).has_prefix_events()) {
            return;
        }
        lab.put(lab.key, "tea");
        lab.put("{u}a", "gin");
        event_log events;
        const subscription watching =
            lab.at(lab.user).on_prefix("{t", events.handler(), [&] { events.note("loaded"); });
        lab.pause();
        lab.put("{t2}b", "rum");
        lab.pause();
        BOOST_TEST(events.take() == "added {t}a +tea; loaded; added {t2}b +rum");

        lab.set_cut_off(lab.user, true);
        lab.remove(lab.replicas[0], lab.key);
        // Replicas that do not wait for `user` collect the removal meanwhile.
        lab.world.run_for(8s);
        BOOST_TEST(events.take() == "");
        lab.set_cut_off(lab.user, false);
        lab.settle();
        lab.world.run_for(5s);
        BOOST_TEST(events.take() == "removed {t}a -tea");
    });
}

BOOST_AUTO_TEST_CASE(a_listing_has_each_present_key_once) {
    for_each_kind([](behaviour_lab& lab) {
        std::multiset<std::string> expected;
        for (int number = 0; number < 20; ++number) {
            lab.put(*expected.insert("{t" + std::to_string(number) + "}a"), "tea");
        }
        for (const char* const other : {"{t}removed", "{t}expired", "{u}a"}) {
            lab.put(other, "tea");
        }
        lab.remove(lab.user, "{t}removed");
        BOOST_TEST(lab.expire_after("{t}expired", 0s));
        std::multiset<std::string> found;
        key_page page;
        for (int pages = 0; pages == 0 || page.next != 0; ++pages) {
            page = lab.finish(lab.user, lab.at(lab.user).list("{t", page.next, 3)).value_or_throw();
            BOOST_TEST_REQUIRE((page.keys.size() <= 3 && pages < 8));
            found.insert(page.keys.begin(), page.keys.end());
        }
        BOOST_TEST(found == expected, boost::test_tools::per_element());
    });
}

BOOST_AUTO_TEST_CASE(an_object_may_be_larger_than_a_frame) {
    node_options options;
    options.delta.frames.frame_bytes_max = 16 * 1024;
    options.store.key_bytes_max = options.delta.frames.key_bytes_max = 1024;
    const auto test = [](behaviour_lab& lab) {
        std::string large;
        while (large.size() < 50'000) {
            large += std::to_string(large.size());
        }
        event_log events;
        const subscription watching = lab.at(lab.user).on_change(lab.key, events.handler());
        lab.put(lab.key, large);
        BOOST_TEST((lab.read(lab.user, lab.key) == " " + large));
        lab.pause();
        lab.put(lab.key, "tea");
        lab.pause();
        BOOST_TEST((events.take() == "added {t}a +" + large + "; changed {t}a +tea"));
    };
    for_each_kind(test, options);
}

BOOST_AUTO_TEST_CASE(writes_removals_deadlines_and_tokens_survive_a_loss_of_power_on_all_nodes) {
    node_options options;
    options.directory = "/";
    options.durability.journal.segment_bytes = 16'384;
    const auto test = [](behaviour_lab& lab) {
        lab.put("{t}removed", "gin");
        lab.remove(lab.user, "{t}removed");
        lab.put(lab.key, "rum");
        BOOST_TEST(lab.expire_after(lab.key, 1h));
        const std::uint64_t deadline = lab.deadline(lab.key).value();
        causal_token token;
        BOOST_TEST(lab.add(lab.user, lab.key, "tea", consistency_level::majority.durable(), &token).is_ok());
        for (const node_id id : lab.ids()) {
            lab.world.lose_power(lab.machine(id));
        }
        lab.pause();
        for (const node_id id : lab.ids()) {
            lab.world.start(lab.machine(id));
        }
        lab.settle();
        BOOST_TEST(lab.read(lab.user, lab.key, consistency_level::local, &token) == " rum tea");
        BOOST_TEST(lab.deadline(lab.key).value_or(0) == deadline);
        BOOST_TEST(lab.read(lab.user, "{t}removed") == "");
    };
    for_each_kind(test, options);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::behaviour
