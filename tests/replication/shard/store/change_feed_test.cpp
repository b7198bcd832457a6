// Subscriptions: which callbacks a change triggers, in which order, and with which events.
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/types.hpp>

#include "../../../net/random_seed.hpp"
#include "../../event_log.hpp"
#include "../../shared_types.hpp"
#include "shard/store/change_feed.hpp"
#include "shard/store/key_listing.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <list>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(change_feed_test)

namespace {

using text_set = crdt::or_set<std::string>;
using timed_set = set<std::string>;

const crdt::replica_id self{1, 10};
const crdt::replica_id other{2, 20};

/// The highest bid of each bidder. The join() of this type cannot report which part of its argument was new.
class bids {
public:
    bids() = default;

    bids(std::string name, std::uint64_t amount) { highest_[std::move(name)] = amount; }

    bids bid(const std::string& name, std::uint64_t amount) {
        const bids made(name, amount);
        join(made);
        return made;
    }

    void join(const bids& theirs) {
        for (const auto& [name, amount] : theirs.highest_) {
            highest_[name] = std::max(highest_[name], amount);
        }
    }

    [[nodiscard]] bool leq(const bids& theirs) const {
        bids both = theirs;
        both.join(*this);
        return both == theirs;
    }

    [[nodiscard]] std::size_t size() const noexcept { return highest_.size(); }

    friend bool operator==(const bids&, const bids&) = default;

    void write(crdt::byte_writer& out) const { crdt::write_value(out, highest_); }

    [[nodiscard]] static bids read(crdt::byte_reader& in) {
        bids made;
        made.highest_ = crdt::read_value<std::map<std::string, std::uint64_t>>(in);
        return made;
    }

private:
    std::map<std::string, std::uint64_t> highest_;
};

static_assert(crdt::delta_crdt<bids> && !crdt::delta_reporting_crdt<bids>);

struct bench {
    bench() {
        types.add<text_set>("set");
        types.add<crdt::pn_counter>("counter");
        types.add<bids>("bids");
        types.add<timed_set>();
    }

    template <class T>
    object<T> open(const std::string& key) {
        return object<T>(objects, changes, key);
    }

    void add(const std::string& key, const std::string& element) {
        open<text_set>(key).update([&](auto&& set) { set.add(element); });
    }

    /// Adds elements to the other node's copy of a set, and joins that copy into `objects`.
    void join(const std::string& key, const std::vector<std::string>& elements) {
        for (const std::string& each : elements) {
            theirs[key].add(other, each);
        }
        objects.join(types.at<text_set>().id(), key, crdt::encode(theirs[key]));
    }

    void deliver(std::size_t at_most = 1000) {
        changes.deliver([&](const std::exception_ptr&) { ++failures; }, at_most);
    }

    /// Delivers everything that is due at this cluster time, and returns the events in `log`.
    std::string events_at(std::uint64_t time) {
        objects.set_wall_time(time);
        for (changes.check_deadlines(); !changes.empty(); changes.check_deadlines()) {
            deliver();
        }
        BOOST_TEST(failures == 0);
        return log.take();
    }

    void add_until(const std::string& element, std::uint64_t deadline) {
        open<timed_set>("banned").update([&](auto names) { names.add(element); });
        open<timed_set>("banned").expire_at(deadline);
    }

    /// Removes a set, and collects it, which frees its index.
    void erase(const std::string& key) {
        if (open<text_set>(key).remove()) {
            for (stored_object* const each : objects.sorted_pending()) {
                objects.settle(*each);
            }
            objects.sweep_pending();
            BOOST_REQUIRE(objects.collect(objects.find_object(types.at<text_set>(), key)->index()));
        }
    }

    subscription watch_prefix(const std::string& prefix,
                              const detail::event_source<text_set>::callback& callback,
                              const std::function<void()>& on_loaded = {}) {
        return changes.report(
            detail::events_of<text_set>(types.at<text_set>(), prefix, true, callback, on_loaded));
    }

    type_registry types;
    object_store objects{types, self};
    change_feed changes{objects};
    std::map<std::string, text_set> theirs;
    int failures = 0;
    testing::event_log log;
};

template <class Set>
std::string text_of(const Set& set) {
    std::vector<std::string> sorted(set.begin(), set.end());
    std::ranges::sort(sorted);
    std::string text;
    for (const std::string& each : sorted) {
        text += (text.empty() ? "" : " ") + each;
    }
    return text;
}

/// The sets under a prefix, kept from events alone.
struct prefix_mirror {
    prefix_mirror(bench& of, std::string start)
        : prefix(std::move(start)),
          watching(
              of.watch_prefix(prefix, std::bind_front(&prefix_mirror::apply, this), [this] { ++loads; })) {}

    void apply(const text_set& /*all*/, const change_event<text_set>& event) {
        const auto [found, is_new] = sets.try_emplace(std::string(event.key));
        BOOST_REQUIRE(is_new == (event.kind == change_kind::added));
        found->second.insert(event.added.begin(), event.added.end());
        for (const std::string& each : event.removed) {
            BOOST_REQUIRE(found->second.erase(each) == 1);
        }
        if (event.kind == change_kind::removed) {
            BOOST_REQUIRE(sets.extract(found).mapped().empty());
        }
    }

    std::string prefix;
    std::map<std::string, std::set<std::string>> sets;
    int loads = 0;
    subscription watching;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_subscriber_gets_the_elements_that_are_new, bench) {
    join("guests", {"ann", "bob"});
    deliver();
    std::vector<std::string> told;
    const auto watching = open<text_set>("guests").on_change([&](const text_set& all, const auto& event) {
        told.push_back(text_of(event.added) + " of " + std::to_string(all.size()));
    });
    // The whole set of the other node arrives, but only one of its elements is new.
    join("guests", {"carl"});
    deliver();
    add("guests", "dora");
    add("guests", "emil");
    join("guests", {"fay"});
    deliver();
    join("guests", {});
    deliver();
    const std::vector<std::string> expected{"ann bob of 2", "carl of 3", "dora emil fay of 6"};
    BOOST_TEST(told == expected, boost::test_tools::per_element());
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_begins_with_the_present_value_if_there_is_one, bench) {
    add("guests", "ann");
    add("busy", "ann");
    add("gone", "ann");
    open<text_set>("gone").remove();
    for (const auto& [key, expected] :
         {std::pair("guests", "1."), {"busy", "2."}, {"gone", "."}, {"missing", "."}}) {
        std::string calls;
        const subscription watching = open<text_set>(key).on_change(
            [&](const text_set& all) { calls += std::to_string(all.size()); }, [&] { calls += '.'; });
        if (key == std::string_view("busy")) {
            add(key, "bob");
        }
        deliver();
        BOOST_TEST(calls == expected);
    }
    std::string present;
    const subscription events =
        open<text_set>("guests").on_change(log.recorder(), [&] { present = log.take(); });
    deliver();
    BOOST_TEST(present == "added +ann");
}

BOOST_FIXTURE_TEST_CASE(a_subscriber_that_throws_at_the_present_value_misses_no_change, bench) {
    add("guests", "ann");
    std::string seen;
    const subscription watching =
        open<text_set>("guests").on_change([&](const text_set& all, const auto& event) {
            if (event.kind == change_kind::added) {
                throw std::runtime_error("a bug");
            }
            seen = text_of(all);
        });
    add("guests", "bob");
    deliver();
    BOOST_TEST((failures == 1 && seen == "ann bob"));
}

BOOST_FIXTURE_TEST_CASE(subscribing_to_new_elements_does_not_remove_anything_from_the_pending_delta, bench) {
    add("guests", "ann");
    const auto watching = open<text_set>("guests").on_change([](const text_set&, const auto&) {});
    add("guests", "bob");
    BOOST_CHECK_THROW(open<text_set>("guests").update([](auto&& set) {
        set.add("carl");
        throw std::runtime_error("no more");
    }),
                      std::runtime_error);
    deliver();
    add("guests", "dora");
    crdt::byte_writer pending;
    objects.at(0).write_pending(pending);
    BOOST_TEST(text_of(crdt::decode<text_set>(pending.bytes())) == "ann bob carl dora");
}

BOOST_FIXTURE_TEST_CASE(events_of_a_type_without_diffs_have_both_states, bench) {
    std::vector<std::size_t> sizes;
    const auto watching = open<bids>("lot").on_change([&](const bids&, const auto& event) {
        sizes.insert(sizes.end(), {event.before.size(), event.after.size()});
    });
    open<bids>("lot").update([](auto& all, auto&) { return all.bid("ann", 3); });
    objects.join(types.at<bids>().id(), "lot", crdt::encode(bids("bob", 4)));
    deliver();
    objects.join(types.at<bids>().id(), "lot", crdt::encode(bids("bob", 4)));
    deliver();
    BOOST_TEST(sizes == (std::vector<std::size_t>{0, 2}), boost::test_tools::per_element());
}

BOOST_FIXTURE_TEST_CASE(a_change_that_the_store_undoes_causes_no_event, bench) {
    join("guests", {"ann"});
    const std::vector<std::byte> before = crdt::encode(theirs["guests"]);
    int events = 0;
    const auto watching = open<text_set>("guests").on_change([&](const text_set&, const auto&) { ++events; });
    join("guests", {"bob"});
    objects.restore(types.at<text_set>().id(), "guests", before);
    deliver();
    BOOST_TEST(events == 1, "only the present value is reported");
}

BOOST_FIXTURE_TEST_CASE(only_interested_subscribers_are_called, bench) {
    std::map<std::string, int> told;
    std::vector<subscription> watching;
    for (int i = 0; i < 1000; ++i) {
        const std::string key = std::to_string(i);
        watching.push_back(open<text_set>(key).on_change([&told, key](const text_set&) { ++told[key]; }));
    }
    // Two objects of different types have the same key.
    watching.push_back(open<crdt::pn_counter>("7").on_change([&](const auto&) { ++told["counter"]; }));
    add("7", "tea");
    add("1001", "tea");
    BOOST_TEST(!changes.empty());
    deliver();
    BOOST_TEST((told == std::map<std::string, int>{{"7", 1}}));
    watching.clear();
    add("7", "milk");
    deliver();
    BOOST_TEST(told["7"] == 1);
    // deliver() has found that the object has no subscribers left, so changes to it are no longer recorded.
    add("7", "salt");
    BOOST_TEST(changes.empty());
}

BOOST_FIXTURE_TEST_CASE(ended_subscriptions_of_objects_that_never_change_are_dropped, bench) {
    for (int i = 0; i < 10'000; ++i) {
        open<text_set>(std::to_string(i)).on_change([](const text_set&) {}).end();
    }
    BOOST_TEST(changes.topics() <= 64U);
}

BOOST_FIXTURE_TEST_CASE(deliver_calls_subscribers_in_the_order_of_the_latest_change_of_each_object, bench) {
    std::vector<std::string> told;
    const auto watching =
        changes.subscribe([&](const change& seen) { told.emplace_back(seen.object.key()); });
    for (const char* key : {"a", "b", "c", "a"}) {
        add(key, "tea");
    }
    deliver(2);
    BOOST_TEST(!changes.empty());
    add("b", "milk");
    deliver(2);
    deliver(2);
    BOOST_TEST(changes.empty());
    const std::vector<std::string> expected{"b", "c", "a", "b"};
    BOOST_TEST(told == expected, boost::test_tools::per_element());
}

BOOST_FIXTURE_TEST_CASE(a_callback_may_edit_objects_and_start_or_end_subscriptions, bench) {
    std::vector<subscription> more;
    int calls = 0;
    int later_calls = 0;
    subscription own = open<text_set>("guests").on_change([&](const text_set&) {
        ++calls;
        own.end();
        add("log", "a guest");
        more.push_back(open<text_set>("guests").on_change([&](const text_set&) { ++later_calls; }));
        throw std::runtime_error("a callback that throws");
    });
    add("guests", "ann");
    deliver();
    BOOST_TEST(calls == 1);
    BOOST_TEST(later_calls == 0);
    BOOST_TEST(failures == 1);
    add("guests", "bob");
    deliver();
    BOOST_TEST(calls == 1);
    BOOST_TEST(later_calls == 1);
    BOOST_TEST(objects.read<text_set>("log").size() == 1U);
}

BOOST_FIXTURE_TEST_CASE(the_destructor_of_a_callback_may_start_subscriptions, bench) {
    // The callback of "guests" ends its own subscription and, when destroyed, subscribes to 200 other objects. The feed
    // then drops objects that have no subscribers, but must keep "guests" while it is running the callbacks.
    std::vector<subscription> more;
    const auto subscribe_to_many = [&](const int* owned) {
        delete owned;
        for (int each = 0; each < 200; ++each) {
            more.push_back(open<text_set>(std::to_string(each)).on_change([](const text_set&) {}));
        }
    };
    std::shared_ptr<const int> last(new int(1), subscribe_to_many);
    subscription own =
        open<text_set>("guests").on_change([&own, last = std::move(last)](const text_set&) { own.end(); });
    add("guests", "ann");
    deliver();
    BOOST_TEST(more.size() == 200U);
    int calls = 0;
    own = open<text_set>("guests").on_change([&](const text_set&) { ++calls; });
    add("guests", "bob");
    deliver();
    BOOST_TEST(calls == 1);
}

BOOST_FIXTURE_TEST_CASE(subscribers_to_changes_from_other_nodes_are_not_called_for_local_changes, bench) {
    int told = 0;
    const auto watching =
        changes.subscribe([&](const change& seen) { told += seen.elsewhere ? 1 : 100; }, false);
    add("guests", "ann");
    BOOST_TEST(changes.empty());
    join("guests", {"bob"});
    deliver();
    BOOST_TEST(told == 1);
}

BOOST_FIXTURE_TEST_CASE(a_prefix_begins_with_the_present_objects, bench) {
    for (const char* const key : {"a", "a:", "a:1", "a:gone", "b:1"}) {
        add(key, "ann");
    }
    open<text_set>("a:gone").remove();
    open<crdt::pn_counter>("a:2").update([](auto count) { count.increment(); });
    std::string present;
    const subscription watching = watch_prefix("a:", log.recorder(true), [&] { present = log.take(); });
    add("a:1", "bob");
    BOOST_TEST(events_at(1) == "");
    BOOST_TEST(present == "a: added +ann; a:1 added +ann +bob");
    erase("a:1");
    join("a:1", {"eve"});
    add("b:1", "bob");
    BOOST_TEST(events_at(2) == "a:1 removed -ann -bob; a:1 added +eve");
}

BOOST_FIXTURE_TEST_CASE(subscribers_of_prefixes_miss_nothing_that_happens_during_their_scans, bench) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    constexpr std::uint64_t keys = 9000;
    for (std::uint64_t key = 0; key < keys; ++key) {
        add(std::to_string(key), "ann");
    }
    std::list<prefix_mirror> mirrors;
    const auto step = [&] {
        // The objects return at each other's indices, so they cross the cursors in both directions.
        const std::string one = std::to_string(random() % 2000);
        const std::string another = std::to_string(random() % keys);
        erase(one);
        erase(another);
        deliver(random() % 40);
        add(another, "bob");
        add(random() % 4 == 0 ? "1" : one, std::to_string(random() % 100));
        deliver(random() % 40);
    };
    for (const char* const prefix : {"", "1", "12", "1"}) {
        mirrors.emplace_back(*this, prefix);
        for (int steps = 0; steps < 20 || !changes.is_delivering(); ++steps) {
            step();
        }
    }
    while (std::ranges::count(mirrors, 0, &prefix_mirror::loads) > 0) {
        step();
    }
    events_at(1);
    for (const prefix_mirror& each : mirrors) {
        std::map<std::string, std::set<std::string>> expected;
        for (std::uint64_t number = 0; number < keys; ++number) {
            const std::string key = std::to_string(number);
            if (const auto* const found = objects.find<text_set>(key);
                found != nullptr && key.starts_with(each.prefix)) {
                expected[key] = {found->begin(), found->end()};
            }
        }
        BOOST_TEST((each.sets == expected && each.loads == 1));
    }
}

BOOST_FIXTURE_TEST_CASE(subscribers_that_want_most_objects_make_the_store_sort_no_keys, bench) {
    add("a:1", "ann");
    add("b:1", "bob");
    const subscription all = watch_prefix("", log.recorder(true));
    std::string found;
    const subscription some =
        changes.follow({.type = &types.at<text_set>(),
                        .key = "a:",
                        .is_prefix = true,
                        .snapshot = [](const stored_object&) { return std::unique_ptr<object_delta>(); },
                        .examines_all = true},
                       [&](const detail::shared_patch& patch) { found += patch->key; });
    BOOST_TEST(events_at(1) == "a:1 added +ann; b:1 added +bob");
    BOOST_TEST(found == "a:1");
    BOOST_TEST(!objects.table().has_order(types.at<text_set>()));
}

BOOST_FIXTURE_TEST_CASE(a_listing_skips_removed_objects_in_steps, bench) {
    for (int key = 100; key < 200; ++key) {
        add(std::to_string(key), "ann");
        open<text_set>(std::to_string(key)).remove();
    }
    add("1:", "ann");
    std::size_t budget = 10'000;
    BOOST_TEST(key_listing(types.at<text_set>(), "2", std::nullopt, 1).advance(objects, budget).has_value());
    key_listing listing(types.at<text_set>(), "1", std::nullopt, 1);
    budget = 60;
    BOOST_TEST(!listing.advance(objects, budget));
    budget = 60;
    BOOST_TEST((listing.advance(objects, budget) == key_listing::page({"1:"}, false)));
}

BOOST_FIXTURE_TEST_CASE(a_subscription_in_the_middle_of_a_round_gets_no_change_twice, bench) {
    const subscription earlier = watch_prefix("", [](const auto&, const auto&) {});
    add("first", "ann");
    add("guests", "ann");
    deliver(1);
    add("guests", "bob");
    const subscription later = open<text_set>("guests").on_change(log.recorder());
    add("guests", "eve");
    BOOST_TEST(events_at(1) == "added +ann +bob; changed +eve");
}

BOOST_FIXTURE_TEST_CASE(a_join_without_an_effect_hides_no_later_change, bench) {
    const subscription values = open<text_set>("guests").on_change([](const text_set&) {});
    objects.join_state(types.at<text_set>().id(), "guests", crdt::encode(text_set()));
    const subscription events = open<text_set>("guests").on_change(log.recorder());
    add("guests", "ann");
    BOOST_TEST(events_at(1) == "added +ann");
}

BOOST_FIXTURE_TEST_CASE(an_expired_object_returns_if_the_time_is_set_back, bench) {
    add_until("ann", 100);
    const subscription watching = open<timed_set>("banned").on_change(log.recorder());
    int expiries = 0;
    const subscription any =
        changes.subscribe([&](const change& seen) { expiries += seen.is_expired ? 1 : 0; });
    BOOST_TEST(events_at(99) == "added +ann");
    BOOST_TEST(events_at(150) == "expired -ann");
    BOOST_TEST(events_at(100) == "");
    BOOST_TEST(events_at(99) == "added +ann");
    BOOST_TEST(events_at(100) == "expired -ann");
    BOOST_TEST(expiries == 2);
}

BOOST_FIXTURE_TEST_CASE(
    a_write_after_an_unreported_deadline_is_two_events_unless_the_first_ends_the_subscription, bench) {
    add_until("ann", 100);
    const subscription watching = open<timed_set>("banned").on_change(log.recorder());
    int calls = 0;
    subscription once = open<timed_set>("banned").on_change([&](const auto&, const auto& event) {
        if (event.kind != change_kind::added || calls > 0) {
            ++calls;
            once.end();
        }
    });
    objects.set_wall_time(100);
    add_until("bob", 200);
    BOOST_TEST(events_at(100) == "added +ann; expired -ann; added +bob");
    BOOST_TEST(calls == 1);
}

BOOST_FIXTURE_TEST_CASE(deferred_calls_are_delivered_in_slices_and_in_order, bench) {
    std::string order;
    const subscription rounds = changes.on_round_end([&] { order += '.'; });
    for (const char letter : {'a', 'b', 'c'}) {
        changes.defer([&order, letter] { order += letter; });
    }
    deliver(2);
    BOOST_TEST(order == "ab");
    deliver(2);
    BOOST_TEST(order == "abc.");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
