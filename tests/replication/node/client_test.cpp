// Clients keep a copy of the objects and write through a member, and the cluster never waits for them.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/store/tally.hpp"
#include "member_lab.hpp"
#include "services/client/client_copy.hpp"
#include "services/client/copy_stream.hpp"
#include "sim_client.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(client_test)

namespace {

using namespace std::chrono_literals;
using words = crdt::or_set<std::string>;
using visits = crdt::expiring<crdt::resettable_counter>;
using prices = crdt::or_map<std::string, crdt::causal_register_store<std::string>>;
using add_word = words::operations::add;
using increment = crdt::counter_operations::increment;

void add_client_types(type_registry& types) {
    types.add<words>("set");
    types.add<visits>("visits");
    types.add<prices>("prices", 1, durability::disk);
}

[[nodiscard]] type_registry client_types() {
    type_registry types;
    add_client_types(types);
    return types;
}

/// Three members, which also have a type that the clients lack.
struct client_lab : test_cluster {
    explicit client_lab(const std::function<void(node_options&)>& adjust = {}) {
        for (test_node& each : add_mesh(3)) {
            each.options.finalizes_upgrades = true;
            if (adjust) {
                adjust(each.options);
            }
            each.types = client_types();
            each.types.add<tally, crdt::grow_counter>("tally", 2);
        }
        world.run_for(2s);
        for (const test_node& each : nodes()) {
            accept_client_writes<words>(*each);
            accept_client_writes<visits>(*each);
            accept_client_writes<prices>(*each);
        }
    }

    void put(std::size_t id, const std::string& key, const std::string& word = "tea") const {
        at(id)->open<words>(key).update([&](auto set) { set.add(word); });
    }

    void fill(const std::string& key, int count) const {
        for (int index = 0; index < count; ++index) {
            put(1, key, "word " + std::to_string(index));
        }
    }
};

[[nodiscard]] bool is_rejected(const result<>& result, errc code, std::string_view reason) {
    BOOST_TEST_INFO(result.reason);
    return result.outcome == outcome::rejected && result.error == code && result.reason.contains(reason);
}

/// A store and a client's copy of it, without a network.
struct stream_lab {
    explicit stream_lab(std::size_t history_bytes, bool whole_states = false)
        : source(std::make_shared<copy_source>(objects, history_bytes)),
          stream(source, {.frame_bytes_max = 1024}, types.ids(), whole_states) {}

    /// Delivers at most this many frames.
    void deliver(std::size_t count = 100'000) {
        for (stream.request(objects.changes()); count > 0 && stream.can_send(window); --count) {
            if (const auto frame = stream.next(window)) {
                auto message = codec::decode<codec::client_objects>(frame->payload(), {});
                deltas +=
                    std::ranges::count(message.entries, codec::copy_action::join, &codec::copy_entry::action);
                commits += std::ranges::count(message.entries, codec::copy_action::commit,
                                              &codec::copy_entry::action);
                copy.apply(std::move(message));
                stream.acknowledge(++frames);
            }
        }
    }

    void close_batch() {
        for (stored_object* const each : objects.sorted_pending()) {
            objects.settle(*each);
        }
        objects.sweep_pending();
        objects.close_dots();
    }

    void put(const std::string& key, const std::string& word) {
        objects.edit<words>(key, [&](auto set) { set.add(word); });
    }

    void erase(const std::string& key) {
        if (const stored_object* const found = objects.find_object(types.at<words>(), key)) {
            objects.remove(found->index());
            close_batch();
            BOOST_REQUIRE(objects.collect(found->index()));
        }
    }

    static constexpr std::size_t window = 4096;
    const type_registry types = client_types();
    object_store objects{types, {1, 1}};
    const std::shared_ptr<copy_source> source;
    copy_stream stream;
    client_copy copy{types, {}};
    std::uint64_t frames = 0;
    std::ptrdiff_t deltas = 0;
    std::ptrdiff_t commits = 0;
};

/// A stream of selected topics beside that of the lab, and its copy.
struct topic_lab : stream_lab {
    topic_lab() : stream_lab(1'000'000) {}

    /// Delivers at most this many frames.
    void deliver_topics(std::size_t count = 100'000) {
        for (topics.request(objects.changes()); count > 0 && topics.can_send(1'000'000); --count) {
            if (const auto frame = topics.next(1'000'000)) {
                auto message = codec::decode<codec::client_objects>(frame->payload(), {});
                largest_frame = std::max(largest_frame, message.entries.size());
                reader.assemble(message);
                for (const codec::copy_entry& entry : message.entries) {
                    largest_state = std::max(largest_state, entry.state.size());
                    reader.take(watched, entry);
                }
                topics.acknowledge(++topic_frames);
            }
        }
    }

    void fill(const std::string& key) {
        objects.edit<words>(key, [](auto set) {
            for (std::size_t word = 0; word <= crdt::unsliced_entries_max + 50; ++word) {
                set.add(std::to_string(word));
            }
        });
        close_batch();
    }

    [[nodiscard]] bool has_current(const std::string& key) const {
        return watched.read<words>(key).live() == objects.read<words>(key).live();
    }

    const std::uint64_t type = types.at<words>().id();
    copy_stream topics{source, {}, 4};
    object_store watched{types, {2, 1}};
    copy_reader reader;
    std::uint64_t topic_frames = 0;
    std::size_t largest_frame = 0;
    std::size_t largest_state = 0;
};

/// Counts two visits, one after the other. The second write waits for five seconds.
net::task<result<>> visit_twice(const sim_client* guest) {
    const auto hits = (*guest)->open<visits>("hits");
    const increment one;
    result<> result = co_await hits.update(one);
    const call_options unreachable{consistency_level::others(3), 5s};
    result = co_await hits.update(one, unreachable);
    co_return result;
}

net::task<> write_as_admin_client(net::loop* loop, result<>* refusal) {
    admin_client guest(*loop, {.cluster = "lab", .secret = test_cluster::options(1).secret});
    const net::endpoint address = net::endpoint::parse("10.0.0.1:7000");
    co_await guest.connect(address);
    const codec::rpc_body write = codec::encode(
        codec::client_write{client_types().at<words>().id(), "kept", codec::client_action::remove});
    const result<codec::rpc_body> answer = co_await guest.call("phoenix.write", write);
    *refusal = answer;
}

} // namespace

BOOST_AUTO_TEST_CASE(slow_writes_of_many_clients_are_spread_over_turns_and_keep_their_order) {
    client_lab lab;
    std::vector<std::uint64_t> turns;
    std::map<char, std::vector<std::string>> keys;
    set_client_handler<words>(*lab.at(1), [&](const client_write& write) {
        lab.machine(1).block_for(3ms);
        turns.push_back(lab.machine(1).here().statistics().turns);
        keys[write.key.front()].push_back(write.key);
        apply_client_write<words>(*lab.at(1), write);
    });
    std::deque<sim_client> guests;
    for (int count = 0; count < 3; ++count) {
        guests.emplace_back(lab.world, client_types()).catch_up();
    }
    const add_word tea{"tea"};
    std::vector<std::tuple<sim_client*, std::string, sim_client::future>> writes;
    for (char name = 'a'; sim_client& guest : guests) {
        for (char number = '0'; number <= '9'; ++number) {
            const std::string key{name, number};
            writes.emplace_back(&guest, key, guest.begin(guest->open<words>(key).update(tea)));
        }
        ++name;
    }
    for (const auto& [guest, key, write] : writes) {
        BOOST_TEST(guest->finish(write).is_ok());
        BOOST_TEST((*guest)->open<words>(key)->contains("tea"));
    }
    BOOST_TEST(turns.size() == writes.size());
    BOOST_TEST((std::ranges::adjacent_find(turns) == turns.end()));
    for (const auto& each : keys) {
        BOOST_TEST(std::ranges::is_sorted(each.second));
    }
}

BOOST_AUTO_TEST_CASE(a_stream_of_some_prefixes_does_not_examine_the_other_objects) {
    const type_registry types = client_types();
    object_store objects(types, {1, 1});
    for (int number = 0; number < 3000; ++number) {
        objects.edit<words>(std::to_string(number), [](auto set) { set.add("tea"); });
    }
    const auto source = std::make_shared<copy_source>(objects, 8192);
    const std::uint64_t type = types.at<words>().id();
    const auto steps_of = [](copy_stream stream, std::size_t entries) {
        constexpr std::size_t window = 1'000'000;
        int steps = 0;
        for (; stream.can_send(window); ++steps) {
            if (const auto frame = stream.next(window)) {
                entries -= codec::decode<codec::client_objects>(frame->payload(), {}).entries.size();
            }
        }
        BOOST_TEST(entries == 0U);
        return steps;
    };
    topic_set topics;
    for (const char* const key : {"12", "123", "299"}) {
        topics.insert({type, key, true});
        topics.insert({type, key, false});
    }
    topics.insert({type, "7", false});
    BOOST_TEST(steps_of(copy_stream(source, {}, types.ids(), false, topics), 123) > 10);
    BOOST_TEST(steps_of(copy_stream(source, {}, types.ids(), false, topics), 123) == 1);
    copy_stream of_replica(source, {}, 512);
    of_replica.select({type, "299", true});
    BOOST_TEST(steps_of(std::move(of_replica), 11) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_large_topic_holds_up_no_changes_and_comes_in_small_parts, topic_lab) {
    topics.select({type, "flag", false});
    deliver_topics();
    fill("many:large");
    for (int number = 0; number < 100; ++number) {
        put("many:small " + std::to_string(number), "tea");
    }
    deliver_topics();
    topics.select({type, "many:", true});
    for (int round = 0; !topics.covers(objects.changes()); ++round) {
        put("flag", std::to_string(round));
        put("many:large", "new " + std::to_string(round));
        close_batch();
        deliver_topics(1);
        BOOST_REQUIRE((has_current("flag") && round < 100));
    }
    BOOST_TEST((has_current("many:large") && has_current("many:small 99")));
    BOOST_TEST(largest_frame <= 6U);
    BOOST_TEST(largest_state < crdt::encode(objects.read<words>("many:large")).size() / 2);
}

BOOST_AUTO_TEST_CASE(selected_objects_equal_the_store_after_any_schedule) {
    const std::array<std::string, 4> keys{"a0", "a1", "b0", "b1"};
    for (std::uint64_t seed = 0; seed < 6; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        std::mt19937_64 random(seed);
        topic_lab lab;
        lab.fill("a1");
        lab.fill("b0");
        // An earlier stream has left this copy, to which no delta of the present one applies.
        lab.watched.join(lab.type, "b1", crdt::encode(words().add({3, 1}, "stale")));
        lab.put("b1", std::string(2000, 'x'));
        lab.topics.select({lab.type, "a", true});
        for (std::uint64_t step = 1; step <= 60; ++step) {
            const std::string& key = keys.at(random() % keys.size());
            if (const std::uint64_t choice = random() % 100; choice < 30) {
                lab.put(key, std::to_string(step));
            } else if (choice < 35) {
                lab.objects.join_state(lab.type, key, crdt::encode(words().add({2, step}, "theirs")));
            } else if (choice < 39) {
                lab.objects.edit<words>(key, [](auto set) { set.clear(); });
            } else if (choice < 42) {
                lab.erase(key);
            } else if (choice < 55) {
                lab.close_batch();
            } else if (choice < 62) {
                lab.topics.select({lab.type, key, false});
            } else {
                lab.deliver_topics(1);
            }
        }
        lab.topics.select({lab.type, "b", true});
        lab.put("b1", "last");
        lab.deliver_topics();
        BOOST_TEST(std::ranges::all_of(keys, [&](const std::string& key) { return lab.has_current(key); }));
    }
}

BOOST_AUTO_TEST_CASE(a_copy_equals_the_store_after_any_schedule) {
    for (std::uint64_t seed = 0; seed < 12; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        std::mt19937_64 random(seed);
        stream_lab lab(seed % 2 == 0 ? 8192 : 1'000'000, seed == 0);
        const std::uint64_t type = lab.types.at<words>().id();
        for (std::uint64_t step = 1; step <= 600; ++step) {
            const std::string key = std::to_string(random() % 4);
            const std::string word = std::string(150, 'x') + std::to_string(random() % 40);
            if (const std::uint64_t choice = random() % 100; choice < 30) {
                lab.put(key, word);
            } else if (choice < 50) {
                lab.objects.join(type, key, crdt::encode(words().add({2, step}, word)));
            } else if (choice < 52) {
                lab.objects.join_state(type, key, crdt::encode(words().add({2, step}, word)));
            } else if (choice < 62) {
                lab.objects.edit<words>(key, [&](auto set) { set.remove(word); });
            } else if (choice < 64) {
                lab.erase(key);
            } else if (choice < 75) {
                lab.close_batch();
            } else if (choice < 95) {
                lab.deliver(random() % 4);
            } else {
                lab.deliver();
                for (const char* const each : {"0", "1", "2", "3"}) {
                    BOOST_REQUIRE(lab.copy.objects().read<words>(each).live() ==
                                  lab.objects.read<words>(each).live());
                }
            }
        }
        BOOST_TEST((lab.deltas > 0) == (seed != 0));
    }
}

BOOST_AUTO_TEST_CASE(a_copy_does_not_keep_the_tombstones_that_its_member_has_forgotten) {
    stream_lab lab(1'000'000);
    lab.put("large", std::string(2000, 'x'));
    for (node_id writer = 2; writer < 1000; ++writer) {
        words theirs;
        static_cast<void>(theirs.add({writer, 1}, "brief"));
        static_cast<void>(theirs.remove_all({writer, 1}));
        lab.close_batch();
        lab.objects.collect(
            lab.objects.join(lab.types.at<words>().id(), "large", crdt::encode(theirs)).value());
        lab.deliver();
        BOOST_REQUIRE(crdt::encode(lab.copy.objects().read<words>("large")).size() < 4200);
    }
    BOOST_TEST(lab.deltas > 980);
}

BOOST_AUTO_TEST_CASE(a_copy_loses_the_data_that_a_sweep_takes_from_its_member) {
    stream_lab lab(1'000'000);
    const std::string long_word(2000, 'x');
    lab.put("small", "tea");
    lab.put("large", long_word);
    lab.put("mixed", long_word);
    lab.close_batch();
    crdt::dot_vector watermark;
    watermark.advance(lab.objects.self(), lab.objects.dots().last);
    lab.deliver();
    lab.put("mixed", "later");
    lab.deliver();
    BOOST_TEST(lab.deltas == 1);

    for (std::size_t index = 0; index < lab.objects.indices(); ++index) {
        BOOST_TEST(lab.objects.sweep(index, watermark));
    }
    lab.deliver();
    const words& mixed = lab.copy.objects().read<words>("mixed");
    BOOST_TEST((mixed.size() == 1 && mixed.contains("later")));
    BOOST_TEST(lab.copy.objects().size() == 1U, "the copy keeps no tombstone of an emptied object");
}

BOOST_AUTO_TEST_CASE(a_stalled_stream_fills_only_its_window_and_fails_once_it_has_missed_erasures) {
    stream_lab lab(1024);
    for (int index = 0; index < 300; ++index) {
        lab.put(std::to_string(index), "tea");
    }
    std::size_t bytes = 0;
    for (; lab.stream.can_send(lab.window); ++lab.frames) {
        bytes += lab.stream.next(lab.window).value().bytes().size();
    }
    BOOST_TEST(bytes < lab.window + 1024);
    for (int index = 0; index < 30; ++index) {
        lab.erase(std::to_string(index));
    }
    BOOST_CHECK_THROW(lab.stream.acknowledge(lab.frames + 1), std::system_error);
    lab.stream.acknowledge(lab.frames);
    BOOST_CHECK_THROW(lab.deliver(), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_client_follows_its_types_and_reads_its_writes) {
    client_lab lab([](node_options& options) { options.members = {1, 2, 3}; });
    lab.put(2, "shelf");
    lab[1]->open<tally>("other").update([](tally& state, auto& here) { return state.add(here, 1); });
    lab.world.run_for(100ms);
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    const auto shelf = guest->open<words>("shelf");
    BOOST_TEST((shelf->contains("tea") && guest->status().objects == 1));
    std::vector<std::size_t> sizes;
    const subscription watching = shelf.on_change([&](const words& set) { sizes.push_back(set.size()); });

    // This state needs more than one window.
    const std::string large(900'000, 'x');
    lab.put(1, "shelf", large + "y");
    BOOST_TEST(guest.succeeds(shelf.update(add_word{large})));
    BOOST_TEST(shelf->contains(large));
    BOOST_TEST(guest.succeeds(shelf.remove(consistency_level::all)));
    BOOST_TEST(lab[3]->open<words>("shelf")->size() == 0U);
    BOOST_TEST((guest->status().objects == 0 && std::ranges::count(sizes, 3U) == 1 && sizes.back() == 0));
    const client_counts counted = lab[1]->status().clients;
    BOOST_TEST((counted.linked == 1 && counted.applied_writes == 2));
}

BOOST_AUTO_TEST_CASE(the_first_copy_of_a_large_set_arrives_in_slices) {
    stream_lab lab(1'000'000);
    for (int index = 0; index < 5000; ++index) {
        lab.objects.edit<words>("large", [&](auto set) { set.add(std::to_string(index)); });
    }
    lab.deliver(10);
    BOOST_TEST(lab.deltas > 0);
    BOOST_TEST(!lab.copy.is_complete());
    lab.objects.edit<words>("large", [](auto set) {
        set.remove("0");
        set.add("4999");
    });
    lab.deliver();
    BOOST_TEST((lab.copy.objects().read<words>("large") == lab.objects.read<words>("large")));
}

BOOST_AUTO_TEST_CASE(a_later_copy_of_a_large_set_arrives_in_slices_and_appears_at_once) {
    for (const bool has_delta : {true, false}) {
        stream_lab lab(1'000'000);
        lab.put("large", "tea");
        lab.deliver();
        for (int index = 0; index < 5000; ++index) {
            lab.put("large", std::to_string(index));
        }
        lab.close_batch();
        lab.deliver(10);
        lab.objects.edit<words>("large", [](auto set) { set.remove("0"); });
        if (!has_delta) {
            lab.objects.join_state(lab.types.at<words>().id(), "large",
                                   crdt::encode(words().add({2, 1}, "rum")));
        }
        for (int frame = 0; frame < 1000 && lab.copy.objects().read<words>("large").size() == 1; ++frame) {
            lab.deliver(1);
        }
        BOOST_TEST((lab.copy.objects().read<words>("large") == lab.objects.read<words>("large")));
        lab.deliver();
        BOOST_TEST((lab.commits > 0) == has_delta);
    }
}

BOOST_AUTO_TEST_CASE(a_client_frees_a_large_set_that_was_removed) {
    client_lab lab;
    lab.fill("large", 5000);
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    BOOST_TEST(guest.succeeds(guest->open<words>("large").remove()));
    lab.world.run_for(100ms);
    const crdt::reclaimer& garbage = const_cast<object_store&>(unstable::objects(*guest)).reclaimer();
    BOOST_TEST((garbage.empty() && garbage.steps() > 4));
}

BOOST_AUTO_TEST_CASE(small_changes_of_a_large_object_travel_as_deltas) {
    client_lab lab([](node_options& options) { options.links.compression = link_compression::none; });
    lab.fill("large", 2000);
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    lab.world.run_for(100ms);
    const std::uint64_t before = guest->status().received_bytes;
    for (std::size_t id = 1; id <= 3; ++id) {
        lab.put(id, "large", std::to_string(id));
        lab.world.run_for(50ms);
        BOOST_TEST(guest->open<words>("large")->size() == 2000 + id);
    }
    BOOST_TEST(guest->status().received_bytes - before < 1500U);
    BOOST_TEST(guest.repair() == 0U);
}

BOOST_AUTO_TEST_CASE(the_result_of_a_write_waits_while_the_member_is_throttled) {
    client_lab lab([](node_options& options) { options.slow_peers.lag_max = 100ms; });
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    const auto shelf = guest->open<words>("shelf");
    lab.world.pause(lab.machine(2), 600ms);
    lab.put(1, "shelf");
    lab.world.run_for(200ms);
    const sim_client::future written = guest.begin(shelf.update(add_word{"rice"}));
    lab.world.run_for(300ms);
    BOOST_TEST(!written->has_value());
    lab.world.run_for(200ms);
    BOOST_TEST((written->has_value() && written->value()));
}

BOOST_AUTO_TEST_CASE(the_clock_of_a_client_decides_nothing) {
    client_lab lab;
    sim_client guest(lab.world, client_types());
    lab.world.jump_clock(guest.machine(), 24h);
    const auto set_price = [](const crdt::timestamp& time) {
        return prices::operations::update{"tea",
                                          crdt::timed_register_operations<std::string>::set{"3", time}};
    };
    const std::uint64_t began = lab[1]->cluster_time();
    const auto menu = guest->open<prices>("menu");
    BOOST_TEST(guest.succeeds(menu.update(set_price({2 * began, 0}))));
    BOOST_TEST((*menu->find("tea")->siblings().begin()).time.wall_us - began < 1'000'000U);

    const auto brief = guest->open<visits>("brief");
    const auto lasting = guest->open<visits>("lasting");
    for (const auto& each : {brief, lasting}) {
        BOOST_TEST(guest.succeeds(each.update(increment{5})));
        BOOST_TEST(guest.succeeds(each.expire_after(1s)));
    }
    BOOST_TEST(guest.succeeds(lasting.persist()));
    BOOST_TEST(brief->value() == 5);
    lab.world.run_for(1010ms);
    BOOST_TEST((brief->value() == 0 && lasting->value() == 5));
    BOOST_TEST(guest.succeeds(brief.update(increment{1})));
    BOOST_TEST(brief->value() == 1);
}

BOOST_AUTO_TEST_CASE(a_rejected_write_changes_nothing_and_names_the_reason) {
    client_lab lab;
    type_registry types = client_types();
    types.add<crdt::pn_counter>("unknown");
    sim_client guest(lab.world, types);
    const auto rejects = [&](net::task<result<>> write, std::string_view reason) {
        return is_rejected(guest.finish(std::move(write)), errc::invalid_request, reason);
    };
    const auto shelf = guest->open<words>("shelf");
    BOOST_TEST(rejects(guest->open<visits>("hits").update(increment{-1}), "-1"));
    BOOST_TEST(rejects(guest->open<visits>("hits").update<words>(add_word{"tea"}), "expected"));
    BOOST_TEST(rejects(guest->open<crdt::pn_counter>("hits").update(increment{}), "upgrade members"));
    BOOST_TEST(rejects(shelf.expire_after(1s), "crdt::expiring"));
    BOOST_TEST(is_rejected(guest.finish(shelf.update(add_word{std::string(2'000'000, 'x')})),
                           errc::limit_exceeded, "at most"));
    unstable::objects(*lab[1]).set_disk_full(true);
    BOOST_TEST(is_rejected(guest.finish(shelf.update(add_word{"tea"})), errc::unavailable, "disk"));
    set_client_handler<words>(*lab[1], {});
    BOOST_TEST(rejects(shelf.remove(), "accept_client_writes"));
    BOOST_TEST(unstable::objects(*lab[1]).changes() == 0U);
    BOOST_TEST((lab[1]->status().clients.rejected_writes == 6 && guest->status().copies == 1));
}

BOOST_AUTO_TEST_CASE(a_result_waits_for_the_level_and_for_the_disk_of_a_strict_type) {
    client_lab lab([](node_options& options) {
        options.directory = "/";
        options.tuning.durability.journal.segment_bytes = 16'384;
        options.tuning.durability.journal.sync_interval = 1h;
    });
    sim_client guest(lab.world, client_types());
    const auto hits = guest->open<visits>("hits");
    lab.world.kill(lab.machine(3));
    BOOST_TEST(guest.succeeds(hits.update(increment{}, {consistency_level::majority.durable(), 500ms})));
    const result<> late = guest.finish(hits.update(increment{}, {consistency_level::others(2), 100ms}));
    BOOST_TEST((late.outcome == outcome::unconfirmed && late.reason.ends_with("missing 3")), late.reason);
    BOOST_TEST((late.error == errc::level_not_met));
    BOOST_TEST(hits->value() == 2);

    lab.world.stall_disk(lab.machine(1), 1s);
    const auto strict = guest.begin(guest->open<prices>("menu").update(
        prices::operations::update{"tea", crdt::timed_register_operations<std::string>::set{"3", {}}}));
    lab.world.run_for(500ms);
    BOOST_TEST(!strict->has_value());
    BOOST_TEST((guest.finish(strict).outcome == outcome::ok));
}

BOOST_AUTO_TEST_CASE(after_a_broken_link_the_copy_is_replaced_and_writes_are_unknown) {
    client_lab lab;
    lab.put(1, "kept");
    lab.put(1, "gone");
    lab.world.run_for(100ms);
    sim_client guest(lab.world, client_types(), sim_client::lab_options(lab.addresses(3)));
    guest.catch_up();
    std::multiset<std::string> changed;
    const subscription watching =
        guest->on_any_change([&](const change& seen) { changed.emplace(seen.object.key()); });
    const std::uint64_t first = guest->status().member;
    lab.world.clog(lab.machine(first), guest.machine());
    lab[1]->open<words>("gone").remove();

    const auto hits = guest->open<visits>("hits");
    BOOST_TEST((guest.finish(hits.update(increment{})).outcome == outcome::unknown));
    BOOST_TEST(guest->open<words>("gone")->size() == 1U, "the old copy stays readable");
    BOOST_TEST(lab[first]->status().gc.collected_objects == 1U);
    guest.catch_up();
    lab.world.run_for(1s);
    BOOST_TEST(guest->status().member != first);
    BOOST_TEST((hits->value() == 1 && guest->open<words>("gone")->size() == 0));
    BOOST_TEST((changed == std::multiset<std::string>{"gone", "hits"}));
}

BOOST_AUTO_TEST_CASE(a_loading_member_serves_no_copy) {
    test_cluster lab;
    test_node& member = lab.add(test_cluster::options(1, {"10.0.0.9:7000"}));
    member.options.life.starts_leniently = true;
    sim_client guest(lab.world, client_types());
    BOOST_TEST(
        is_rejected(guest.finish(guest->open<words>("shelf").remove(1s)), errc::unavailable, "not complete"));
    guest.catch_up();
    BOOST_TEST(!member->is_loading());
    BOOST_TEST(guest->status().last_failure.contains("loading"));
}

BOOST_AUTO_TEST_CASE(a_repair_changes_only_the_client) {
    for (const repair_method method : {repair_method::tree_and_sketches, repair_method::tree}) {
        client_lab lab([&](node_options& options) {
            options.repair.method = method;
            options.tuning.delta.frames.frame_bytes_max = 2048;
            options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 64;
        });
        lab[1]->open<tally>("other").update([](tally& state, auto& here) { return state.add(here, 1); });
        lab.fill("large", 500);
        for (int index = 0; index < 200; ++index) {
            lab.put(1, std::to_string(index));
        }
        client_options options = sim_client::lab_options();
        options.repair = method;
        options.repair_interval = 4s;
        sim_client guest(lab.world, client_types(), options);
        guest.catch_up();
        BOOST_TEST(guest.repair() == 0U);

        const std::uint64_t changes = unstable::objects(*lab[1]).changes();
        auto& copy = const_cast<object_store&>(unstable::objects(*guest));
        const std::uint64_t type = copy.types().at<words>().id();
        copy.restore(type, "large", crdt::encode(words()));
        for (int index = 170; index < 210; ++index) {
            copy.join(type, std::to_string(index), crdt::encode(words().add({9, 9}, "forged")));
        }
        lab.world.run_for(7s);
        BOOST_TEST(guest->status().repaired == 41U, guest->status().last_failure);
        BOOST_TEST((guest->open<words>("large")->size() == 500 && guest->open<words>("170")->size() == 1));
        BOOST_TEST((guest->status().objects == 201 && unstable::objects(*lab[1]).changes() == changes));
    }
}

BOOST_AUTO_TEST_CASE(a_repair_keeps_the_objects_of_a_type_that_members_stop_comparing) {
    client_lab lab;
    for (int index = 0; index < 10; ++index) {
        lab.put(1, std::to_string(index));
    }
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    lab.world.run_for(100ms);
    auto& copy = const_cast<object_store&>(unstable::objects(*guest));
    const std::uint64_t type = copy.types().at<words>().id();
    copy.join(type, "0", crdt::encode(words().add({9, 9}, "forged")));

    // Once the client has the digest, the member learns of a node without the type.
    const std::uint64_t before = guest->status().received_bytes;
    guest.machine().here().post([&] { guest->repair_now(); });
    lab.await([&] { return guest->status().received_bytes > before; }, 1s);
    unstable::objects(*lab[1]).select_versions([&](std::uint64_t id) { return id == type ? 4U : 0U; },
                                               [](const object_type&) { return true; });
    lab.world.run_for(3s);
    BOOST_TEST(guest->status().objects == 10U);
    BOOST_TEST(guest->open<words>("0")->size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_waiting_write_is_not_overtaken_by_later_ones) {
    client_lab lab;
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    const auto hits = guest->open<visits>("hits");
    for (std::size_t slot = 1; slot < codec::client_write::in_flight_max; ++slot) {
        guest.begin(hits.update(increment{}, {consistency_level::others(3), 5s}));
    }
    guest.begin(visit_twice(&guest));
    BOOST_TEST(guest.succeeds(hits.update(increment{}, {consistency_level::local, 1s})));

    // Now all slots are taken. A write that gives up is never sent.
    const result<> late = guest.finish(hits.update(increment{}, {consistency_level::local, 100ms}));
    BOOST_TEST(is_rejected(late, errc::unavailable, "too many writes"));
    lab.world.run_for(7s);
    BOOST_TEST(hits->value() == std::int64_t{codec::client_write::in_flight_max + 2});
}

BOOST_AUTO_TEST_CASE(a_client_may_have_an_earlier_or_later_version_of_a_type) {
    client_lab lab;
    lab[1]->open<tally>("hits").update([](tally& state, auto& here) { return state.add(here, 7); });
    type_registry earlier;
    earlier.add<crdt::grow_counter>("tally");
    type_registry later;
    later.add<late_tally, tally>("tally", 3);
    sim_client behind(lab.world, earlier);
    const sim_client ahead(lab.world, later);
    lab.world.run_for(1s);
    BOOST_TEST(behind->open<crdt::grow_counter>("hits")->value() == 7U);
    BOOST_TEST(ahead->open<late_tally>("hits")->value() == 7U);

    const auto hits = behind->open<crdt::grow_counter>("hits");
    accept_client_writes<tally>(*lab[1]);
    BOOST_TEST(
        is_rejected(behind.finish(hits.update(increment{})), errc::invalid_request, "upgrade the client"));
    accept_client_writes<tally, crdt::grow_counter::operation>(*lab[1]);
    BOOST_TEST(behind.succeeds(hits.update(increment{})));
    BOOST_TEST(hits->value() == 8U);
}

BOOST_AUTO_TEST_CASE(a_member_bounds_its_clients_and_lets_no_admin_client_write) {
    client_lab lab([](node_options& options) { options.clients.clients_max = 1; });
    lab.put(1, "kept");
    sim_client first(lab.world, client_types());
    first.catch_up();
    sim_client second(lab.world, client_types());
    result<> refusal;
    lab.world.add_node([&](net::sim::node& on) { return write_as_admin_client(&on.here(), &refusal); });
    lab.world.run_for(1s);
    BOOST_TEST(second->status().last_failure.contains("clients_max"));
    BOOST_TEST(is_rejected(refusal, errc::refused, "admin clients may not call"));
    lab.world.stop(first.machine());
    second.catch_up();
    BOOST_TEST(second->open<words>("kept")->size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_client_stays_outside_a_raft_managed_list_and_leaves_a_former_member) {
    listed::lab lab;
    lab.bootstrap({listed::equipment::disk, listed::equipment::memory});
    accept_client_writes<words>(*lab[3]);
    type_registry types;
    types.add<words>("names");
    client_options options = sim_client::lab_options({lab[3].address()});
    options.cluster = "tea";
    sim_client guest(lab.world, types, options);
    BOOST_TEST(guest.succeeds(guest->open<words>("shelf").update(add_word{"tea"}, consistency_level::all)));
    BOOST_TEST((listed::holds(lab[1], "shelf") && listed::listed_by(lab[1]) == listed::ids{1, 2, 3}));
    BOOST_TEST(lab.await(lab[3], listed::list_of(lab[3]).leave()).is_ok());
    lab.world.run_for(1s);
    BOOST_TEST(!guest->status().is_current);
}

BOOST_AUTO_TEST_CASE(a_type_that_the_member_does_not_know_is_not_read_as_empty) {
    client_lab lab;
    type_registry types;
    types.add<words>("sett");
    types.add<visits>("visits");
    sim_client guest(lab.world, types);
    guest.catch_up();
    BOOST_TEST(guest.said.contains("does not know the type \"sett\""));
    BOOST_TEST(!guest.said.contains("visits"));
    const auto is_unsupported = [](const std::system_error& e) {
        return e.code() == errc::unsupported_type;
    };
    BOOST_CHECK_EXCEPTION(std::ignore = guest->open<words>("shelf").read(), std::system_error,
                          is_unsupported);
    BOOST_TEST(guest->open<visits>("missing")->value() == 0);
}

BOOST_AUTO_TEST_CASE(a_thousand_clients_come_write_and_go_and_leave_nothing_behind) {
    constexpr int waves = 50;
    client_lab lab;
    std::deque<sim_client> guests;
    for (std::size_t index = 0; index < 20; ++index) {
        guests.emplace_back(lab.world, client_types(),
                            sim_client::lab_options({lab[1 + index % 3].address()}));
    }
    std::size_t linked_max = 0;
    for (int wave = 0; wave < waves; ++wave) {
        const std::string key = std::to_string(wave);
        std::vector<sim_client::future> writes;
        for (sim_client& guest : guests) {
            guest.await_start();
            writes.push_back(
                guest.begin(guest->open<words>(key).update(add_word{std::to_string(writes.size())})));
            writes.push_back(guest.begin(guest->open<visits>("hits").update(increment{})));
        }
        lab.world.run_for(100ms);
        BOOST_REQUIRE(std::ranges::all_of(writes, [](const auto& each) { return *each && **each; }));
        for (std::size_t index = 0; index < guests.size(); ++index) {
            const sim_client& guest = guests[index];
            BOOST_REQUIRE(guest->open<words>(key)->size() == guests.size());
            BOOST_REQUIRE_MESSAGE(guest->status().objects == 2, "nothing removed returns");
            if (index % 2 == 0) {
                // The member notices this end only by its timeout.
                BOOST_REQUIRE(lab.world.silence_connection(guest.machine(), lab.machine(index % 3 + 1)));
                lab.world.kill(guest.machine());
            } else {
                lab.world.stop(guest.machine());
            }
        }
        lab[1]->open<words>(key).remove();
        lab.world.run_for(400ms);
        for (const test_node& each : lab.nodes()) {
            const node_status status = each->status();
            BOOST_REQUIRE_MESSAGE(status.gc.waiting < 100ms && status.gc.removed_objects <= 3,
                                  "collection does not wait");
            BOOST_REQUIRE(status.peers.size() == 2 && status.links.size() == 2 && status.has.size() == 3);
            linked_max = std::max(linked_max, status.clients.linked);
        }
        for (const sim_client& guest : guests) {
            if (wave + 1 < waves) {
                lab.world.start(guest.machine());
            }
        }
    }
    BOOST_TEST(linked_max > 20U, "dead clients were linked during the collections");
    lab.world.run_for(7s);
    for (const test_node& each : lab.nodes()) {
        const node_status status = each->status();
        BOOST_TEST(each->open<visits>("hits")->value() == 1000);
        BOOST_TEST((status.objects == 1 && status.clients.linked == 0));
        BOOST_TEST(each->admin().acknowledged({}, consistency_level::all).value.nodes.size() == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_member_whose_memory_is_full_accepts_only_removals) {
    const client_lab here;
    here.put(1, "basket");
    node& member = *here[1];
    unstable::objects(member).set_exceeded_share(1);
    const auto send = [&](const words::operation& operation) {
        codec::client_write write;
        write.type = unstable::objects(member).types().at<words>().id();
        write.key = "basket";
        write.action = codec::client_action::apply;
        write.operation = crdt::encode(operation);
        apply_client_write<words>(member, write);
    };
    BOOST_CHECK_THROW(send(add_word{"milk"}), std::system_error);
    send(words::operations::remove{"tea"});
    BOOST_TEST(member.open<words>("basket")->empty());
}

static_assert(detail::removal_of<crdt::sequence<char>::operations::erase, crdt::sequence<char>>);

BOOST_AUTO_TEST_CASE(an_idle_client_frees_a_removed_large_set) {
    client_lab lab;
    lab.fill("large", 6000);
    sim_client guest(lab.world, client_types());
    guest.catch_up();
    BOOST_TEST(lab[1]->open<words>("large").remove());
    lab.world.run_for(100ms);
    const crdt::reclaimer& garbage = const_cast<object_store&>(unstable::objects(*guest)).reclaimer();
    BOOST_TEST((garbage.empty() && garbage.steps() > 5));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
