// One suite of behaviour for all kinds of replicated objects.

#include <phoenix/replication/agents/accept_clients.hpp>

#include "../node/sim_client.hpp"
#include "behaviour_lab.hpp"
#include "field_adapter.hpp"

namespace phoenix::replication::testing::behaviour {

namespace {

void for_each_kind(const std::function<void(behaviour_lab&)>& test, const node_options& options = {}) {
    const state_kind ordinary{"ordinary",
                              [](node& self) { return std::make_unique<ordinary_adapter>(self); }};
    for (const state_kind& kind :
         {ordinary, placed_kind(true), placed_kind(false), field_kind(true), field_kind(false)}) {
        BOOST_TEST_CONTEXT(kind.name) {
            behaviour_lab lab(kind, options);
            test(lab);
        }
    }
}

type_registry guest_types() {
    type_registry types;
    types.add<words>();
    types.add<value<std::string>>();
    return types;
}

/// Lets clients write to all keys but "secret". Returns the options of a client of `user` that follows `key`.
client_options admit_guests(behaviour_lab& lab) {
    for (const node_id id : lab.ids()) {
        lab.state(id).accept_clients([](const codec::client_write& write) {
            if (write.key.ends_with("secret")) {
                throw_error(errc::invalid_request, "not yours");
            }
        });
    }
    client_options options = sim_client::lab_options({"10.0.0." + std::to_string(lab.user) + ":7000"});
    const auto names = lab.state(lab.user).client_names();
    if (!names.first.empty()) {
        options.keyspace = names.first;
        options.keys.push_back(names.second + lab.key);
    }
    return options;
}

using add_operation = words::operations::add;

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
        lab.until_all([&](node_id id) { return lab.state(id).objects() == 0; });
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
        BOOST_TEST((deadline - lab[lab.user]->cluster_time() + 50'000) / 100'000 == 10U);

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
        lab.until_all([&](node_id id) { return lab.state(id).objects() == 0; });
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
        subscription watching = lab.state(lab.user).on_change(lab.key, events.handler());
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
        lab.until_all([&](node_id id) { return lab.state(id).objects() <= 1; });
        watching.end();
        lab.put(lab.key, "tea");
        lab.pause();
        BOOST_TEST(events.take() == "");
    });
}

BOOST_AUTO_TEST_CASE(the_subscriber_of_a_prefix_gets_the_present_objects_and_misses_nothing_in_a_partition) {
    for_each_kind([](behaviour_lab& lab) {
        if (!lab.state(lab.user).has_prefix_events()) {
            return;
        }
        lab.put(lab.key, "tea");
        lab.put("{u}a", "gin");
        event_log events;
        const subscription watching =
            lab.state(lab.user).on_prefix("{t", events.handler(), [&] { events.note("loaded"); });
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
        lab.settle_state();
        lab.world.run_for(5s);
        BOOST_TEST(events.take() == "removed {t}a -tea");
    });
}

BOOST_AUTO_TEST_CASE(a_listing_has_each_present_key_once_and_in_order) {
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
        std::vector<std::string> found;
        key_page page;
        for (int pages = 0; pages == 0 || page.next; ++pages) {
            page = lab.await(lab.user, lab.state(lab.user).list("{t", page.next, 3)).value_or_throw();
            BOOST_TEST_REQUIRE((page.keys.size() <= 3 && pages < 8));
            found.insert(found.end(), page.keys.begin(), page.keys.end());
        }
        BOOST_TEST(found == expected, boost::test_tools::per_element());
    });
}

BOOST_AUTO_TEST_CASE(an_object_may_be_larger_than_a_frame) {
    node_options options;
    options.tuning.delta.frames.frame_bytes_max = 16 * 1024;
    options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 1024;
    const auto test = [](behaviour_lab& lab) {
        std::string large;
        while (large.size() < 50'000) {
            large += std::to_string(large.size());
        }
        event_log events;
        const subscription watching = lab.state(lab.user).on_change(lab.key, events.handler());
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
    options.tuning.durability.journal.segment_bytes = 16'384;
    const auto test = [](behaviour_lab& lab) {
        lab.put("{t}removed", "gin");
        lab.remove(lab.user, "{t}removed");
        lab.put(lab.key, "rum");
        BOOST_TEST(lab.expire_after(lab.key, 1h));
        const std::uint64_t deadline = lab.deadline(lab.key).value();
        causal_token token;
        BOOST_TEST(lab.add(lab.user, lab.key, "tea", consistency_level::majority.durable(), &token).is_ok());
        lab.black_out();
        lab.pause();
        lab.start_machines();
        lab.settle_state();
        BOOST_TEST(lab.read(lab.user, lab.key, consistency_level::local, &token) == " rum tea");
        BOOST_TEST(lab.deadline(lab.key).value_or(0) == deadline);
        BOOST_TEST(lab.read(lab.user, "{t}removed") == "");
    };
    for_each_kind(test, options);
}

// --- Clients.

BOOST_AUTO_TEST_CASE(a_client_follows_an_object_and_sees_its_own_writes) {
    for_each_kind([](behaviour_lab& lab) {
        lab.put(lab.key, "tea");
        sim_client guest(lab.world, guest_types(), admit_guests(lab));
        guest.catch_up();
        const std::string start = lab.state(lab.user).client_names().second;
        const auto text = guest->open<words>(start + lab.key);
        BOOST_TEST(spell(*text) == " tea");
        BOOST_TEST(lab.add(lab.replicas[0], lab.key, "rum").is_ok());
        lab.pause();
        BOOST_TEST(spell(*text) == " rum tea");
        for (const char* const word : {"a", "b", "c"}) {
            guest.begin(text.update(add_operation{word}));
            guest.begin(text.update(words::operations::remove{word}));
        }
        BOOST_TEST(guest.succeeds(text.update(add_operation{"gin"})));
        BOOST_TEST(spell(*text) == " gin rum tea");
        BOOST_TEST(
            guest.succeeds(text.update(words::operations::remove{"absent"}, {consistency_level::all})));
        BOOST_TEST(lab.read(lab.replicas[1], lab.key) == " gin rum tea");

        BOOST_TEST(guest.succeeds(guest->open<words>(start + "other").update(add_operation{"x"})));
        BOOST_TEST(lab.read(lab.user, "other") == " x");
        const result<> refused =
            guest.finish(guest->open<words>(start + "secret").update(add_operation{"x"}));
        BOOST_TEST((refused.error == errc::invalid_request && refused.reason.starts_with("not yours")));
        BOOST_TEST(lab.read(lab.user, "secret") == "");
        BOOST_TEST((guest.finish(guest->open<value<std::string>>(start + lab.key).remove()).error ==
                    errc::invalid_request));

        BOOST_TEST((guest.succeeds(text.expire_after(1s)) && guest.succeeds(text.persist())));
        lab.world.run_for(2s);
        BOOST_TEST((guest.succeeds(text.expire_after(1s)) && !text->empty()));
        lab.world.run_for(1100ms);
        BOOST_TEST(text->empty());
        BOOST_TEST((guest.succeeds(text.update(add_operation{"new"})) && spell(*text) == " new"));
        BOOST_TEST((guest.succeeds(text.remove()) && text->empty()));
        BOOST_TEST(guest->status().copies == 1U);
    });
}

BOOST_AUTO_TEST_CASE(a_client_outlasts_the_loss_of_each_replica_and_of_its_member) {
    for_each_kind([](behaviour_lab& lab) {
        sim_client guest(lab.world, guest_types(), admit_guests(lab));
        const auto text = guest->open<words>(lab.state(lab.user).client_names().second + lab.key);
        for (const node_id away : lab.replicas) {
            lab.set_cut_off(away, true);
            lab.pause();
            const std::string word = std::to_string(away);
            BOOST_TEST((guest.succeeds(text.update(add_operation{word})) && text->contains(word)));
            const result<> partial =
                guest.finish(text.update(add_operation{"all"}, {consistency_level::all, 1s}));
            BOOST_TEST((partial.outcome == outcome::unconfirmed && text->contains("all")));
            lab.set_cut_off(away, false);
            lab.until_all(
                [&](node_id id) { return lab.read(id, lab.key, consistency_level::all) == spell(*text); });
        }
        lab.set_cut_off(lab.replicas[0], true);
        lab.pause();
        guest.begin(text.update(add_operation{"waits"}, {consistency_level::all}));
        const auto last = guest.begin(text.update(add_operation{"queued"}, {consistency_level::all}));
        lab.pause();
        lab.world.kill(lab.machine(lab.user));
        BOOST_TEST((guest.finish(last).outcome == outcome::unknown));
    });
}

BOOST_AUTO_TEST_CASE(a_member_bounds_the_placed_objects_and_writes_of_its_clients) {
    node_options limits;
    limits.clients.client_bytes_max = 128UL * 1024;
    behaviour_lab lab(placed_kind(false), limits);
    client_options options = admit_guests(lab);
    sim_client modest(lab.world, guest_types(), options);
    options.keyspace = "lab";
    options.prefixes = {"cart:"};
    sim_client greedy(lab.world, guest_types(), options);
    const std::string large(40'000, 'x');
    lab.put("cart:0", large);
    lab.pause();
    BOOST_TEST(greedy->open<words>("cart:0")->contains(large));
    BOOST_TEST(modest->status().objects == 0U);
    BOOST_TEST(!greedy->open<words>("cart:1")->contains(large));
    // A key outside the selection is unknown, not empty.
    BOOST_CHECK_THROW(static_cast<void>(modest->open<words>("cart:0").read()), std::system_error);
    BOOST_CHECK_THROW(static_cast<void>(modest->open<words>("cart:0").on_change([](const words&) {})),
                      std::system_error);
    for (const char* const key : {"cart:1", "cart:2", "cart:3"}) {
        lab.put(key, large);
    }
    lab.world.run_for(1s);
    BOOST_TEST((!greedy->status().is_current && greedy.said.contains("client_bytes_max")));
    BOOST_TEST((modest->status().is_current && modest->status().copies == 1U));

    lab.set_cut_off(lab.user, true);
    lab.pause();
    const auto text = modest->open<words>(lab.key);
    modest.begin(text.update(add_operation{large}));
    const auto second = modest.begin(text.update(add_operation{large}));
    BOOST_TEST(modest.finish(text.remove()).reason.starts_with("too many writes"));
    BOOST_TEST((modest.finish(second).error == errc::unavailable));
    lab.set_cut_off(lab.user, false);
    BOOST_TEST(modest.succeeds(text.remove()));
}

BOOST_AUTO_TEST_CASE(a_client_uses_a_plain_field_as_a_value_once_the_member_allows_it) {
    behaviour_lab lab(field_kind(false));
    node& member = *lab[lab.user];
    client_options options = admit_guests(lab);
    options.keyspace = client_options::agent_fields;
    options.keys = {"note.title/7", "note.text/7"};
    sim_client guest(lab.world, guest_types(), options);
    lab.pause();
    BOOST_TEST(guest.said.contains("accept_client_reads"));
    accept_client_reads(member, &note::title);
    guest.catch_up();
    using text = value<std::string>;
    const auto title = guest->open<text>("note.title/7");
    BOOST_TEST((guest.finish(title.remove()).error == errc::invalid_request));
    accept_client_writes(member, &note::title);
    std::string seen;
    const subscription watching =
        title.on_change([&](const text& now, const change_event<text>&) { seen += now.get_or("-"); });
    auto one = lab[lab.replicas[0]]->open_agent<note>("7");
    BOOST_TEST(guest.succeeds(title.update(text::operations::set{"a", {}}, {consistency_level::all})));
    BOOST_TEST(lab.await(lab.replicas[0], one.title.read()).value == "a");
    BOOST_TEST(lab.await(lab.replicas[0], one.title.set("b")).is_ok());
    lab.pause();
    BOOST_TEST(guest.succeeds(title.update(text::operations::clear{})));
    BOOST_TEST(seen == "ab-");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::behaviour
