// Subscriptions: which callbacks a change triggers, in which order, and which part of the state they receive as new.
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/shard/store/change_feed.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(change_feed_test)

namespace {

using text_set = crdt::or_set<std::string>;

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

    type_registry types;
    object_store objects{types, self};
    change_feed changes{objects};
    std::map<std::string, text_set> theirs;
    int failures = 0;
};

std::string text_of(const text_set& set) {
    std::vector<std::string> sorted(set.begin(), set.end());
    std::ranges::sort(sorted);
    std::string text;
    for (const std::string& each : sorted) {
        text += (text.empty() ? "" : " ") + each;
    }
    return text;
}

} // namespace

BOOST_FIXTURE_TEST_CASE(a_subscriber_gets_the_elements_that_are_new, bench) {
    join("guests", {"ann", "bob"});
    deliver();
    std::vector<std::string> told;
    const auto watching = open<text_set>("guests").on_change([&](const text_set& all, const text_set& news) {
        told.push_back(text_of(news) + " of " + std::to_string(all.size()));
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
    const std::vector<std::string> expected{"carl of 3", "dora emil fay of 6"};
    BOOST_TEST(told == expected, boost::test_tools::per_element());
}

BOOST_FIXTURE_TEST_CASE(subscribing_to_new_elements_does_not_remove_anything_from_the_pending_delta, bench) {
    add("guests", "ann");
    const auto watching = open<text_set>("guests").on_change([](const text_set&, const text_set&) {});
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

BOOST_FIXTURE_TEST_CASE(subscribers_receive_whole_deltas_of_types_that_cannot_report_the_new_part, bench) {
    std::vector<std::size_t> sizes;
    const auto watching =
        open<bids>("lot").on_change([&](const bids&, const bids& news) { sizes.push_back(news.size()); });
    open<bids>("lot").update([](auto& all, auto&) { return all.bid("ann", 3); });
    objects.join(types.at<bids>().id(), "lot", crdt::encode(bids("bob", 4)));
    deliver();
    objects.join(types.at<bids>().id(), "lot", crdt::encode(bids("bob", 4)));
    deliver();
    BOOST_TEST(sizes == (std::vector<std::size_t>{2, 1}), boost::test_tools::per_element());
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
    std::size_t watched = 0;
    for (int i = 0; i < 10'000; ++i) {
        watched += objects.find_watch(types.at<text_set>(), std::to_string(i)) != nullptr ? 1 : 0;
    }
    BOOST_TEST(watched <= 64U);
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

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
