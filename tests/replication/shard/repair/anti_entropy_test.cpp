// Nodes find out which of their objects differ, and repair the differences.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../node/set_options.hpp"
#include "../../shared_types.hpp"
#include "../delta/lab.hpp"
#include "driven_repair.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(anti_entropy_test)

namespace {

using namespace std::chrono_literals;

/// Nodes that are all linked to each other.
class repair_lab : public test_cluster {
public:
    explicit repair_lab(std::size_t count, const repair_options& settings = {},
                        std::size_t batches_kept = delta_options().buffer_batches_max) {
        for (test_node& each : add_mesh(count)) {
            set_options(each.options, settings);
            each.options.tuning.delta.buffer_batches_max = batches_kept;
        }
        await([&] { return std::ranges::all_of(nodes(), is_open); }, 20s);
    }

    /// Simulates a flipped bit in memory: changes "tea" to "tee" in a set without telling the store.
    static void flip_bit(test_node& at, const std::string& key) {
        const text_set& set = unstable::objects(*at).read<text_set>(key);
        std::vector<std::byte> bytes = crdt::encode(set);
        std::ranges::search(bytes, std::as_bytes(std::span(std::string_view("tea")))).back() = std::byte{'e'};
        const_cast<text_set&>(set) = crdt::decode<text_set>(bytes);
    }

    /// Replaces a set with a set that contains only `element`, as if the other elements had never arrived.
    static void damage(test_node& at, const std::string& key, const std::string& element) {
        text_set state;
        state.add({99, 1}, element);
        unstable::objects(*at).restore(unstable::objects(*at).types().at<text_set>().id(), key,
                                       crdt::encode(state));
    }

    static void put(test_node& at, const std::string& key, const std::string& element) {
        unstable::objects(*at).edit<text_set>(key, [&](auto set) { set.add(element); });
    }

    [[nodiscard]] static bool contains(test_node& at, const std::string& key, const std::string& element) {
        return unstable::objects(*at).read<text_set>(key).contains(element);
    }

    [[nodiscard]] static bool agrees(const test_node& with_all) {
        const convergence_status seen = with_all->status().convergence;
        return !seen.peers.empty() && std::ranges::all_of(seen.peers, [](const peer_convergence& each) {
            return each.state == agreement::equal;
        });
    }

    /// Returns true once all nodes have found out that they are equal.
    [[nodiscard]] bool converges(net::nanoseconds within) {
        return world.run_until([&] { return std::ranges::all_of(nodes(), agrees); }, within);
    }

private:
    [[nodiscard]] static bool is_open(const test_node& each) {
        return each.is_running() && !each->is_loading() && each.links() > 0;
    }
};

void fill_basket(object_store& objects) {
    objects.edit<text_set>("basket", [](auto set) {
        for (int i = 0; i < 5000; ++i) {
            set.add(std::to_string(i));
        }
    });
}

/// A fetcher, and a server that has a large set.
struct fetch_lab {
    fetch_lab() {
        fill_basket(theirs);
        their_index.update();
    }

    /// Returns the number of turns that the fetcher needed.
    int fetch(object_fetcher::purpose why, const objects_call& ask) {
        my_index.update();
        my_host.pauses = 0;
        fetcher.add(their_index.key_hash(0).value(), why, their_index.value_hash(0).value());
        fetched = loop.run(fetcher.fetch_some(ask));
        return my_host.pauses;
    }

    /// Fetches from the server, which believes that the fetcher has its changes up to `settled`.
    int fetch(object_fetcher::purpose why, std::uint64_t settled) {
        their_host.settled = settled;
        return fetch(why, std::bind_front(&object_server::answer, &server));
    }

    net::loop loop;
    const codec::limits bounds = {};
    hasty_host my_host;
    hasty_host their_host;
    object_store mine{lab_types(), {1, 1}};
    object_store theirs{lab_types(), {2, 1}};
    state_index my_index{mine, {}};
    state_index their_index{theirs, {}};
    object_fetcher fetcher{mine, my_index, my_host, bounds};
    object_server server{theirs, their_index, their_host, bounds, true};
    std::vector<object_fetcher::outcome> fetched;
};

net::task<codec::object_copies> answer_with(codec::object_copies reply,
                                            const codec::object_request& /*request*/) {
    co_return reply;
}

/// A node that has just requested the object "basket" from its peer.
struct requesting_lab {
    requesting_lab() {
        bench.connect(0, 1);
        bench.settle();
        node.link_up(bench.now(), bench.replica(1));
        node.receive(bench.now(), codec::encode(codec::state_digest{.round = 1}));
        state_index names(bench.objects(1), driven_repair::key);
        const std::uint64_t name = names.key_hash_of(type, "basket").value();
        node.receive(bench.now(), codec::encode(codec::object_offer{{name}}));
        request = codec::decode<codec::rpc_request>(node.tick(bench.now()).frames.back().frame, {}).id;
    }

    void answer(const codec::rpc_reply& reply) {
        node.receive(bench.now(), codec::encode(reply, {}, codec::lane::bulk));
    }

    void answer_with_copy(const std::string& key) {
        text_set state;
        state.add({2, 1}, "tea");
        answer({.id = request,
                .body = codec::encode(codec::object_copies{{{type, key, crdt::encode(state), 1}}})});
    }

    lab bench{2};
    driven_repair node{bench.objects(0), bench.machine(0)};
    const std::uint64_t type = lab_types().at<text_set>().id();
    std::uint64_t request = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(equal_nodes_find_out_that_they_are_equal) {
    repair_lab here(3);
    repair_lab::put(here[1], "basket", "tea");
    BOOST_TEST(!repair_lab::agrees(here[1]));
    BOOST_TEST(here.converges(31s));
    BOOST_TEST(here[2]->status().convergence.objects == 1U);
    BOOST_TEST(here[2]->status().convergence.repaired == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_without_peers_does_not_wait_busily_for_one) {
    object_store objects(lab_types(), {1, 1});
    member_list members(objects.self().node);
    replicator machine(objects, members);
    driven_repair node(objects, machine);
    node.repair.repair_now();
    const net::monotonic_time now{1s};
    static_cast<void>(node.tick(now));
    BOOST_TEST((node.repair.next_tick() > now));
}

BOOST_AUTO_TEST_CASE(a_copy_is_joined_while_collection_waits_or_not_at_all) {
    for (const bool closes : {false, true}) {
        requesting_lab here;
        here.answer_with_copy("basket");
        // The reply has woken the task, which has not resumed yet.
        BOOST_TEST(here.node.repair.is_busy());
        if (closes) {
            here.node.repair.link_down(here.bench.now(), driven_repair::link);
            BOOST_TEST(!here.node.repair.is_busy());
        }
        BOOST_TEST(here.node.tick(here.bench.now()).failed.empty());
        BOOST_TEST(here.bench.objects(0).read<text_set>("basket").contains("tea") == !closes);
        BOOST_TEST(!here.node.repair.is_busy());
    }
}

BOOST_AUTO_TEST_CASE(a_wrong_copy_or_a_failed_call_closes_the_link) {
    for (const bool is_rejected : {false, true}) {
        requesting_lab here;
        if (is_rejected) {
            here.answer({.id = here.request, .outcome = codec::rpc_outcome::rejected});
        } else {
            here.answer_with_copy("shelf");
        }
        BOOST_TEST(here.node.tick(here.bench.now()).failed.size() == 1U);
        BOOST_TEST(here.bench.objects(0).changes() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(an_object_that_was_lost_completely_is_repaired) {
    for (const std::size_t damaged : {0U, 1U}) {
        repair_lab here(2);
        repair_lab::put(here[1], "basket", "tea");
        here.world.run_for(3s);
        object_store& objects = unstable::objects(*here[damaged + 1]);
        objects.restore(objects.types().at<text_set>().id(), "basket", crdt::encode(text_set()));
        here.world.run_for(1500ms);
        here[2]->admin().repair_now();
        here.world.run_for(1s);
        BOOST_TEST(repair_lab::contains(here[damaged + 1], "basket", "tea"));
    }
}

BOOST_AUTO_TEST_CASE(a_requested_comparison_includes_large_objects_that_have_changed_recently) {
    repair_lab here(2);
    for (int i = 0; i < 10'000; ++i) {
        repair_lab::put(here[1], "large", "element " + std::to_string(i));
    }
    here.world.run_for(40s);
    repair_lab::damage(here[2], "large", "salt");
    here.world.run_for(1500ms);
    here[2]->admin().repair_now();
    here.world.run_for(4s);
    BOOST_TEST(repair_lab::contains(here[2], "large", "element 7"));
}

BOOST_AUTO_TEST_CASE(a_large_object_that_changes_in_every_round_is_compared_eventually) {
    repair_lab here(2, {{.interval = 4s}, {}});
    for (int i = 0; i < 10'000; ++i) {
        repair_lab::put(here[1], "large", "element " + std::to_string(i));
    }
    here.world.run_for(10s);
    // Each write comes 0.5 s after a comparison round, so that the write is acknowledged long before the next round.
    here.world.run_for(4500ms - std::chrono::microseconds(here[1]->cluster_time() % 4'000'000));
    repair_lab::damage(here[2], "large", "salt");
    for (int round = 0; round < 125; ++round) {
        repair_lab::put(here[1], "large", "new " + std::to_string(round));
        here.world.run_for(4s);
    }
    BOOST_TEST(repair_lab::contains(here[1], "large", "salt"));
}

BOOST_AUTO_TEST_CASE(a_large_set_that_is_never_quiet_is_repaired_and_holds_up_nothing) {
    repair_lab here(2, {{.interval = 200ms}, {}});
    fill_basket(unstable::objects(*here[1]));
    repair_lab::put(here[1], "shelf", "tea");
    repair_lab::put(here[1], "gone", "tea");
    const auto write_for = [&](net::nanoseconds time) {
        for (; time > 0s; time -= 20ms) {
            repair_lab::put(here[1], "basket", "tea");
            here.world.run_for(20ms);
        }
    };
    write_for(3s);
    repair_lab::damage(here[2], "basket", "salt");
    repair_lab::damage(here[2], "shelf", "salt");
    here[1]->open<text_set>("gone").remove();
    // A thorough round comes every 24 s.
    write_for(28s);
    BOOST_TEST(unstable::objects(*here[2]).read<text_set>("basket").size() == 5002U);
    BOOST_TEST(repair_lab::contains(here[2], "shelf", "tea"));
    BOOST_TEST(here[2]->status().gc.collected_objects == 1U);
    const std::uint64_t repaired = here[2]->status().convergence.repaired;
    here[1]->admin().repair_now();
    write_for(4s);
    BOOST_TEST(repair_lab::contains(here[1], "basket", "salt"));
    BOOST_TEST(here[2]->status().convergence.repaired == repaired);
}

BOOST_AUTO_TEST_CASE(a_missing_large_set_comes_in_slices_but_not_before_its_batches) {
    fetch_lab here;
    here.theirs.edit<text_set>("basket", [](auto set) { set.add("tea"); });
    here.fetch(object_fetcher::purpose::receive, here.theirs.changes() - 1);
    BOOST_TEST((here.mine.changes() == 0 && !here.fetcher.has_wanted()));
    BOOST_TEST(here.fetch(object_fetcher::purpose::receive, here.theirs.changes()) > 10);
    BOOST_TEST(here.mine.changes() == 1U);
    BOOST_TEST((here.mine.read<text_set>("basket") == here.theirs.read<text_set>("basket")));
}

BOOST_AUTO_TEST_CASE(the_removal_of_a_large_set_is_offered_to_a_peer_that_has_missed_it) {
    fetch_lab here;
    here.mine.join(lab_types().at<text_set>().id(), "basket",
                   crdt::encode(here.theirs.read<text_set>("basket")));
    here.mine.edit<text_set>("basket", [](auto set) { set.clear(); });
    BOOST_TEST(here.fetch(object_fetcher::purpose::exchange, here.theirs.changes()) > 10);
    BOOST_TEST(here.fetched.at(0).needs_offer);
}

BOOST_AUTO_TEST_CASE(slices_replace_an_outvoted_copy_only_if_they_have_all_its_changes) {
    for (const bool has_more : {false, true}) {
        fetch_lab here;
        // Unless it is a further change, "salt" has the dot of "0".
        text_set damaged;
        damaged.add({2, has_more ? 2U : 1U}, "salt");
        here.mine.join(lab_types().at<text_set>().id(), "basket", crdt::encode(damaged));
        here.fetch(object_fetcher::purpose::replace, here.theirs.changes());
        BOOST_TEST(here.mine.read<text_set>("basket").contains("0"));
        BOOST_TEST(here.mine.read<text_set>("basket").contains("salt") == has_more);
    }
}

BOOST_AUTO_TEST_CASE(a_corrupt_copy_is_replaced_only_once_the_peer_has_its_latest_change) {
    for (const bool is_sliced : {false, true}) {
        fetch_lab here;
        const std::uint64_t type = lab_types().at<text_set>().id();
        if (!is_sliced) {
            here.theirs.restore(type, "basket", crdt::encode(text_set().add({2, 1}, "0")));
        }
        const std::vector<std::byte> latest = crdt::encode(text_set().add({3, 1}, "tea"));
        here.mine.join(type, "basket", latest);
        here.my_index.update();
        const_cast<text_set&>(here.mine.read<text_set>("basket")).add({99, 1}, "poison");

        here.my_host.settled = here.mine.changes() - 1;
        here.fetch(object_fetcher::purpose::receive, here.theirs.changes());
        BOOST_TEST(here.mine.read<text_set>("basket").contains("tea"));
        BOOST_TEST(here.my_index.is_corrupt(0));

        here.theirs.join(type, "basket", latest);
        here.my_host.settled = here.mine.changes();
        here.fetch(object_fetcher::purpose::receive, here.theirs.changes());
        BOOST_TEST(here.mine.read<text_set>("basket").contains("tea"));
        BOOST_TEST(!here.mine.read<text_set>("basket").contains("poison"));
    }
}

BOOST_AUTO_TEST_CASE(a_slice_that_is_longer_than_its_answer_is_refused) {
    fetch_lab here;
    const std::vector<std::byte> bytes(9, std::byte{0xff});
    const codec::object_copy copy{lab_types().at<text_set>().id(), "basket", bytes, 0};
    const objects_call ask =
        std::bind_front(&answer_with, codec::object_copies{{copy}, 0, bytes.size(), true});
    BOOST_CHECK_THROW(here.fetch(object_fetcher::purpose::receive, ask), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_comparison_with_one_peer_does_not_involve_the_others) {
    repair_lab here(3, {{.interval = 0s}, {}});
    repair_lab::put(here[1], "basket", "tea");
    here.world.run_for(3s);
    BOOST_TEST(!here[1]->admin().repair_now(9));
    BOOST_TEST(here[1]->admin().repair_now(3));
    here.world.run_for(3s);
    for (const peer_convergence& row : here[1]->status().convergence.peers) {
        BOOST_TEST((row.state == (row.peer.node == 3 ? agreement::equal : agreement::unknown)));
    }
    BOOST_TEST(here[2]->status().convergence.compared_us == 0U);

    repair_lab::damage(here[3], "basket", "salt");
    here.world.run_for(3s);
    BOOST_TEST(here[3]->admin().repair_now(1));
    here.world.run_for(500ms);
    BOOST_TEST(repair_lab::contains(here[3], "basket", "tea"));
    BOOST_TEST(here.converges(5s));
}

BOOST_AUTO_TEST_CASE(a_comparison_with_one_peer_does_not_cancel_that_with_another) {
    repair_lab here(3, {{.interval = 0s}, {}});
    here.world.run_for(3s);
    BOOST_TEST(here[1]->admin().repair_now(2));
    here.world.run_for(10us);
    BOOST_TEST(here[1]->admin().repair_now(3));
    here.world.run_for(3s);
    BOOST_TEST(repair_lab::agrees(here[1]));
}

BOOST_AUTO_TEST_CASE(a_peer_has_no_vote_in_a_comparison_unless_it_took_part) {
    repair_lab here(3, {{.interval = 20s}, {.scrub_interval = 0s}});
    for (int i = 0; i < 10'000; ++i) {
        repair_lab::put(here[1], "large", "element " + std::to_string(i));
    }
    here.world.run_for(61s - std::chrono::microseconds(here[1]->cluster_time() % 20'000'000));
    repair_lab::put(here[1], "large", "tea");
    here.world.run_for(1s);
    // A bit flips before "tea" is hashed. The set has changed recently, so the next comparison round skips it.
    repair_lab::flip_bit(here[1], "large");
    here.world.run_for(20s);
    for (int round = 0; round < 2; ++round) {
        BOOST_TEST(here[1]->admin().repair_now(2));
        here.world.run_for(2s);
    }
    for (int second = 0; second < 120; ++second) {
        here.world.run_for(1s);
        BOOST_TEST_REQUIRE(repair_lab::contains(here[2], "large", "tea"));
    }
    BOOST_TEST(repair_lab::contains(here[1], "large", "tea"));
}

BOOST_AUTO_TEST_CASE(rounds_are_skipped_after_a_slow_one) {
    repair_options options;
    options.interval = 1s;
    repair_lab here(2, options);
    constexpr int objects = 200;
    for (int i = 0; i < objects; ++i) {
        repair_lab::put(here[1], std::to_string(i), std::string(60'000, 'x'));
    }
    std::set<std::uint64_t> rounds;
    for (int second = 0; second < 12; ++second) {
        // Each change is small, but all changed objects are hashed again: 12 MB.
        for (int i = 0; i < objects; ++i) {
            repair_lab::put(here[1], std::to_string(i), std::to_string(second));
        }
        here.world.run_for(1s);
        rounds.insert(here[1]->status().convergence.compared_us);
    }
    BOOST_TEST(rounds.size() >= 3U);
    BOOST_TEST(rounds.size() <= 6U);
}

BOOST_AUTO_TEST_CASE(under_heavy_load_objects_are_repaired_one_subset_at_a_time) {
    repair_lab here(2);
    for (int i = 0; i < 100; ++i) {
        repair_lab::put(here[1], std::to_string(i), "tea");
    }
    here.world.run_for(3s);
    for (int i = 0; i < 100; ++i) {
        repair_lab::damage(here[2], std::to_string(i), "salt");
    }
    here.world.run_for(3s);
    std::size_t rounds = 0;
    std::uint64_t repaired = 0;
    // The objects are divided into at most 16 parts. Each part may need two comparisons, one for each direction.
    while (repaired < 100 && rounds < 40) {
        for (int i = 0; i < 100'000; ++i) {
            unstable::objects(*here[1]).edit<crdt::grow_counter>("hits", [](auto hits) { hits.increment(); });
        }
        here[1]->admin().repair_now();
        here.world.run_for(500ms);
        repaired = here[2]->status().convergence.repaired;
        ++rounds;
    }
    BOOST_TEST(repaired == 100U);
    BOOST_TEST(rounds > 2U);
}

BOOST_AUTO_TEST_CASE(lost_changes_are_repaired_in_both_directions) {
    repair_lab here(2);
    for (int i = 0; i < 100; ++i) {
        repair_lab::put(here[1], std::to_string(i), "tea");
    }
    here.world.run_for(3s);
    repair_lab::damage(here[1], "7", "salt");
    repair_lab::damage(here[2], "8", "rum");
    here.world.run_for(3s);
    BOOST_TEST(!repair_lab::contains(here[1], "7", "tea"));
    here[1]->admin().repair_now();
    here.world.run_for(3s);
    for (const std::size_t each : {0U, 1U}) {
        BOOST_TEST(repair_lab::contains(here[each + 1], "7", "tea"));
        BOOST_TEST(repair_lab::contains(here[each + 1], "7", "salt"));
        BOOST_TEST(repair_lab::contains(here[each + 1], "8", "tea"));
        BOOST_TEST(repair_lab::contains(here[each + 1], "8", "rum"));
        BOOST_TEST(here[each + 1]->status().convergence.repaired == 2U);
    }
    BOOST_TEST(here.converges(3s));
}

BOOST_AUTO_TEST_CASE(thousands_of_differences_are_repaired) {
    repair_lab here(2);
    constexpr int objects = 5000;
    for (int i = 0; i < objects; ++i) {
        repair_lab::put(here[1], std::to_string(i), "tea");
    }
    here.world.run_for(3s);
    for (int i = 0; i < objects; i += 3) {
        repair_lab::damage(here[i % 2 + 1], std::to_string(i), "salt");
    }
    here.world.run_for(3s);
    here[2]->admin().repair_now();
    BOOST_TEST(here.converges(10s));
    for (int i = 0; i < objects; i += 3) {
        const std::string key = std::to_string(i);
        BOOST_TEST_REQUIRE(
            (repair_lab::contains(here[1], key, "tea") && repair_lab::contains(here[2], key, "tea")), key);
    }
}

BOOST_AUTO_TEST_CASE(an_object_larger_than_a_frame_is_repaired) {
    repair_lab here(2);
    for (int i = 0; i < 40; ++i) {
        repair_lab::put(here[1], "basket", std::string(10'000, 'x') + std::to_string(i));
    }
    here.world.run_for(3s);
    repair_lab::damage(here[1], "basket", "salt");
    here.world.run_for(3s);
    here[1]->admin().repair_now();
    BOOST_TEST(here.converges(5s));
    BOOST_TEST(unstable::objects(*here[1]).read<text_set>("basket").size() == 41U);
}

BOOST_AUTO_TEST_CASE(the_repair_of_one_element_does_not_transfer_the_whole_set) {
    repair_lab here(2);
    constexpr std::size_t elements = 20'000;
    unstable::objects(*here[1]).edit<text_set>("basket", [](auto set) {
        for (std::size_t i = 0; i < elements; ++i) {
            set.add(std::to_string(i));
        }
    });
    here.world.run_for(5s);
    crdt::byte_writer before;
    const replication::stored_object& object = unstable::objects(*here[2]).at(0);
    object.write_state(before);
    repair_lab::put(here[1], "basket", "tea");
    here.world.run_for(3s);
    unstable::objects(*here[2]).restore(object.type().id(), object.key(), before.bytes());
    here.world.run_for(3s);
    const std::uint64_t received = here[2]->status().links.at(0).received_bytes;
    here[2]->admin().repair_now();
    here.world.run_for(3s);
    BOOST_TEST(repair_lab::contains(here[2], "basket", "tea"));
    BOOST_TEST(here[2]->status().links.at(0).received_bytes - received < before.size() / 10);
}

BOOST_AUTO_TEST_CASE(a_corrupt_copy_is_replaced_and_does_not_spread) {
    repair_lab here(3, {{}, {.scrub_interval = 2s}});
    repair_lab::put(here[1], "basket", "tea");
    BOOST_TEST(here.converges(31s));
    // Changes the state without telling the store, as a flipped bit in memory would.
    auto& state = const_cast<text_set&>(unstable::objects(*here[1]).read<text_set>("basket"));
    state.add({99, 1}, "poison");
    here.world.run_for(5s);
    BOOST_TEST(here[1].has_said("the memory of an object has changed by itself: 'basket'"));
    for (const std::size_t each : {0U, 1U, 2U}) {
        BOOST_TEST(!repair_lab::contains(here[each + 1], "basket", "poison"));
        BOOST_TEST(repair_lab::contains(here[each + 1], "basket", "tea"));
    }
}

BOOST_AUTO_TEST_CASE(a_corrupt_large_set_is_replaced_and_does_not_spread) {
    for (const bool is_found_by_transfer : {false, true}) {
        repair_lab here(2, {{}, {.scrub_interval = 0s}}, 1);
        unstable::objects(*here[1]).edit<text_set>("basket", [](auto set) {
            for (std::size_t i = 0; i < crdt::unsliced_entries_max; ++i) {
                set.add(std::to_string(i));
            }
        });
        here.world.run_for(1s);
        repair_lab::put(here[1], "basket", "tea");
        BOOST_TEST(here.converges(31s));
        repair_lab::flip_bit(here[1], "basket");
        if (is_found_by_transfer) {
            here.add_dialling({1});
        } else {
            here[1]->admin().repair_now();
        }
        here.world.run_for(65s);
        BOOST_TEST(here[1].has_said("the memory of an object has changed by itself: 'basket'"));
        for (std::size_t each = 0; each < (is_found_by_transfer ? 3U : 2U); ++each) {
            BOOST_TEST(repair_lab::contains(here[each + 1], "basket", "tea"));
            BOOST_TEST(!repair_lab::contains(here[each + 1], "basket", "tee"));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_new_node_does_not_get_a_corrupt_copy) {
    repair_lab here(2, {}, 1);
    for (const char* const key : {"basket", "shelf"}) {
        repair_lab::put(here[1], key, "tea");
        here.world.run_for(31s);
    }
    repair_lab::flip_bit(here[1], "basket");
    test_node& added = here.add_dialling({1});
    here.world.run_for(70s);
    BOOST_TEST(here[1].has_said("has changed by itself: 'basket'"));
    for (test_node* const each : {&here[1], &here[2], &added}) {
        BOOST_TEST(repair_lab::contains(*each, "basket", "tea"));
    }
}

BOOST_AUTO_TEST_CASE(one_requested_comparison_repairs_a_flipped_bit) {
    for (const bool was_hashed : {false, true}) {
        for (const bool is_pairwise : {false, true}) {
            repair_lab here(3, {{.interval = 0s}, {.scrub_interval = 0s}});
            repair_lab::put(here[1], "basket", "tea");
            if (was_hashed) {
                here[1]->admin().repair_now();
            }
            here.world.run_for(3s);
            repair_lab::flip_bit(here[2], "basket");
            if (is_pairwise) {
                BOOST_TEST(here[1]->admin().repair_now(2));
            } else {
                here[1]->admin().repair_now();
            }
            here.world.run_for(6s);
            BOOST_TEST(repair_lab::contains(here[2], "basket", "tea"), was_hashed << is_pairwise);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_damaged_key_does_not_spread_and_the_original_is_restored) {
    for (const bool was_hashed : {false, true}) {
        repair_lab here(3, {{.interval = 0s}, {}});
        repair_lab::put(here[1], "basket", "tea");
        repair_lab::put(here[1], "shelf", "tea");
        if (was_hashed) {
            here[1]->admin().repair_now();
        }
        here.world.run_for(3s);
        const_cast<char&>(unstable::objects(*here[2]).at(0).key().front()) = 'c';
        here[1]->admin().repair_now();
        here.world.run_for(6s);
        BOOST_TEST(here.converges(1s));
        BOOST_TEST(repair_lab::contains(here[2], "basket", "tea"));
        BOOST_TEST(!repair_lab::contains(here[1], "casket", "tea"));
        BOOST_TEST(std::ranges::any_of(here[2].said, [](const std::string& line) {
            return line.contains("has changed by itself: 'casket'");
        }));
    }
}

BOOST_AUTO_TEST_CASE(a_peer_can_request_a_memory_check_after_hashing_has_begun) {
    lab bench(2);
    driven_repair node(bench.objects(0), bench.machine(0));
    node.link_up(bench.now(), bench.replica(1));
    node.receive(bench.now(), codec::encode(codec::state_digest{.round = 1}));
    node.receive(bench.now(), codec::encode(codec::state_digest{.round = 1, .checks_memory = true}));
    const protocol_output out = node.tick(bench.now());
    BOOST_TEST_REQUIRE(!out.frames.empty());
    BOOST_TEST(codec::decode<codec::state_digest>(out.frames[0].frame.payload(), {}).checks_memory);
}

BOOST_AUTO_TEST_CASE(changes_in_flight_do_not_count_as_differences) {
    repair_lab here(3);
    for (int i = 0; i < 500; ++i) {
        repair_lab::put(here[i % 3 + 1], std::to_string(i % 50), std::to_string(i));
        if (i % 100 == 0) {
            here[2]->admin().repair_now();
        }
        here.world.run_for(10ms);
    }
    for (const std::size_t each : {0U, 1U, 2U}) {
        BOOST_TEST(here[each + 1]->status().convergence.repaired == 0U);
        for (const peer_convergence& row : here[each + 1]->status().convergence.peers) {
            BOOST_TEST((row.state != agreement::different));
        }
    }
    BOOST_TEST(here.converges(31s));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
