// Views: they show consistent and recent states, whatever their readers do, and never hold up the node.
#include <phoenix/replication/unstable.hpp>

#include "../net/temporary_folder.hpp"
#include "lab.hpp"

#include <algorithm>
#include <atomic>
#include <optional>
#include <stdexcept>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(views_test)

namespace {

/// A maximum whose joins can be made to wait or to throw, unless they run on the node's thread.
struct gauge {
    inline static std::atomic<std::thread::id> node_thread_id;
    inline static std::atomic<bool> is_stalled;
    inline static std::atomic<bool> throws_once;
    inline static std::atomic<int> copies;
    /// Each makes one operation on the node's thread throw.
    inline static thread_local bool fails_to_copy;
    inline static thread_local bool fails_after_join;

    struct census {
        census() noexcept { ++copies; }

        census(const census&) noexcept { ++copies; }

        census& operator=(const census&) {
            if (std::exchange(fails_to_copy, false)) {
                throw std::bad_alloc();
            }
            return *this;
        }

        census& operator=(census&&) noexcept = default;

        ~census() { --copies; }

        bool operator==(const census&) const = default;
    };

    void join(const gauge& theirs) {
        if (std::this_thread::get_id() != node_thread_id) {
            eventually([] { return !is_stalled; });
            if (throws_once.exchange(false)) {
                throw std::bad_alloc();
            }
        }
        level = std::max(level, theirs.level);
        if (std::exchange(fails_after_join, false)) {
            throw std::bad_alloc();
        }
    }

    [[nodiscard]] bool leq(const gauge& theirs) const { return level <= theirs.level; }

    bool operator==(const gauge&) const = default;

    void write(crdt::byte_writer& out) const { crdt::write_value(out, level); }

    static gauge read(crdt::byte_reader& in) { return {crdt::read_value<int>(in)}; }

    int level = 0;
    census counted = {};
};

struct gauge_lab {
    /// Returns after a round of the node's change feed.
    void raise(int level) {
        one.call([level](node& self) {
               self.open<gauge>("gauge").update(
                   [level](gauge& state, const auto&) { return state = {level}; });
               return self.list<gauge>("");
           })
            .get();
    }

    thread_options counting_restarts() {
        thread_options options{.view_backlog_max = 10};
        options.before_run = [](node&) {
            gauge::node_thread_id = std::this_thread::get_id();
        };
        options.loop.log.sink = [this](const net::log_record& each) {
            restarts += each.message.starts_with("a view shows an outdated") ? 1 : 0;
        };
        return options;
    }

    std::atomic<int> restarts = 0;
    node_thread one{options_of(1), counting_restarts()};
    std::optional<view<gauge>> seen = one.view_of<gauge>("gauge");
};

} // namespace

BOOST_AUTO_TEST_CASE(a_view_shows_each_write_after_a_flush) {
    node_thread one(options_of(1), quiet());
    BOOST_TEST(put(one, "tea", "black").is_ok());
    const view<texts> seen = one.view_of<texts>("texts");
    const view<counter> hits = one.view_of<counter>("hits");
    BOOST_TEST((seen->contains("tea") && !hits.read().exists()));
    for (int round = 1; round <= 100; ++round) {
        BOOST_REQUIRE(put(one, "tea", std::to_string(round)) && one.increment("hits") && one.flush());
        BOOST_REQUIRE(*seen->find("tea") == std::to_string(round) && hits->value() == round);
    }
    BOOST_TEST((one.remove<texts>("texts") && one.flush() && !seen.read().exists() && seen->empty()));
}

BOOST_AUTO_TEST_CASE(views_follow_other_nodes_and_outlive_their_own) {
    node_thread one(options_of(1), quiet());
    std::optional<node_thread> two(std::in_place, options_beside(one), quiet());
    const view<counter> hits = two->view_of<counter>("hits");
    BOOST_TEST(one.increment("hits", 3).is_ok());
    BOOST_TEST(eventually([&] { return hits->value() == 3; }));
    BOOST_TEST(two->increment("hits").is_ok());
    two.reset();
    BOOST_TEST(hits->value() == 4);
}

BOOST_AUTO_TEST_CASE(a_prefix_view_starts_with_the_present_objects_of_its_type) {
    node_thread one(options_of(1), quiet());
    for (int key = 0; key < 1000; ++key) {
        BOOST_REQUIRE(one.increment("te" + std::to_string(key)) &&
                      one.increment("other" + std::to_string(key)));
    }
    BOOST_TEST(put(one, "tea", "black").is_ok());
    const prefix_view<counter> seen = one.view_of_prefix<counter>("te");
    std::int64_t sum = 0;
    seen->for_each([&](const std::string&, const counter& each) { sum += each.value(); });
    BOOST_TEST(sum == 1000);
    BOOST_TEST((one.remove<counter>("te7") && one.increment("tea", 2) && one.flush()));
    BOOST_TEST((seen->find("te7") == nullptr && seen->get("tea").value() == 2));
}

BOOST_AUTO_TEST_CASE(objects_disappear_at_their_deadline_even_while_the_node_is_busy) {
    node_thread one(options_of(1), quiet());
    const view<counter> hits = one.view_of<counter>("hits");
    const prefix_view<counter> all = one.view_of_prefix<counter>("");
    const auto began = std::chrono::steady_clock::now();
    BOOST_TEST((one.increment("hits", 1, 200ms) && one.increment("later", 1, 1h) && one.flush()));
    const blockade busy(one);
    BOOST_TEST(eventually([&] { return hits->value() == 0; }));
    BOOST_TEST((std::chrono::steady_clock::now() - began >= 150ms));
    BOOST_TEST((all->find("hits") == nullptr && all->find("later") != nullptr));
}

BOOST_AUTO_TEST_CASE(a_view_follows_a_state_that_a_repair_replaces) {
    node_thread one(options_of(1), quiet());
    const view<counter> hits = one.view_of<counter>("hits");
    for (const std::int64_t value : {9, 4}) {
        one.call([value](node& self) {
               stored_type<counter> state;
               state.change({7, 1}, 0, [&](counter& inner) { return inner.increment({7, 1}, value); });
               unstable::objects(self).restore(
                   unstable::objects(self).types().at<stored_type<counter>>().id(), "hits",
                   crdt::encode(state));
           })
            .get();
        BOOST_TEST(one.flush().is_ok());
        BOOST_TEST(hits->value() == value);
    }
}

BOOST_FIXTURE_TEST_CASE(pins_keep_their_states_and_the_extra_copies_are_freed_afterwards, gauge_lab) {
    std::vector<pinned<gauge>> pins;
    for (int level = 0; level < 30; ++level) {
        raise(level);
        BOOST_REQUIRE(one.flush());
        std::generate_n(std::back_inserter(pins), 20, [&] { return seen->read(); });
    }
    for (std::size_t index = 0; index < pins.size(); ++index) {
        BOOST_REQUIRE_EQUAL(pins[index]->level, static_cast<int>(index / 20));
    }
    pins.clear();
    // The object, two empty constants, and the view's two copies.
    BOOST_TEST(eventually([] { return gauge::copies <= 5; }));
    seen.reset();
    BOOST_TEST(eventually([] { return gauge::copies <= 3; }));
}

BOOST_FIXTURE_TEST_CASE(a_stalled_view_neither_holds_up_the_node_nor_collects_changes_without_end,
                        gauge_lab) {
    gauge::is_stalled = true;
    for (int level = 1; level <= 500; ++level) {
        raise(level);
    }
    BOOST_TEST(gauge::copies < 50);
    BOOST_TEST((*seen)->level == 0);
    gauge::is_stalled = false;
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST((*seen)->level == 500);
    BOOST_TEST(restarts > 0);
}

BOOST_FIXTURE_TEST_CASE(a_view_recovers_from_an_exception, gauge_lab) {
    gauge::throws_once = true;
    raise(1);
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST((*seen)->level == 1);
    BOOST_TEST(!gauge::throws_once);
}

BOOST_AUTO_TEST_CASE(a_view_of_an_unregistered_type_is_refused) {
    type_registry types;
    types.add<counter>();
    node_thread one(types, options_of(1), quiet());
    BOOST_TEST(error_of([&] { return one.view_of<texts>("texts"); }) == errc::unknown_type);
    BOOST_TEST(error_of([&] { return one.view_of_prefix<texts>(""); }) == errc::unknown_type);
}

BOOST_FIXTURE_TEST_CASE(a_view_recovers_from_a_change_that_could_not_be_recorded, gauge_lab) {
    raise(1);
    const auto restore = [](node& self) {
        gauge::fails_to_copy = true;
        unstable::objects(self).restore(unstable::objects(self).types().at<gauge>().id(), "gauge",
                                        crdt::encode(gauge{2}));
        return !gauge::fails_to_copy;
    };
    BOOST_TEST((one.call(restore).get() && one.flush()));
    BOOST_TEST((*seen)->level == 2);

    const auto join = [](node& self) {
        gauge::fails_after_join = true;
        unstable::objects(self).join_state(unstable::objects(self).types().at<gauge>().id(), "gauge",
                                           crdt::encode(gauge{3}));
    };
    BOOST_CHECK_THROW(one.call(join).get(), std::bad_alloc);
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST((*seen)->level == 3);
}

BOOST_FIXTURE_TEST_CASE(the_first_copy_of_a_large_view_does_not_count_as_a_backlog, gauge_lab) {
    for (int key = 0; key < 100; ++key) {
        BOOST_REQUIRE(one.increment(std::to_string(key)));
    }
    gauge::is_stalled = true;
    raise(1);
    auto opening = std::async(std::launch::async, [&] { return one.view_of_prefix<counter>(""); });
    for (int round = 0; round < 5; ++round) {
        BOOST_TEST((one.increment("hits") && !one.flush(20ms)));
    }
    gauge::is_stalled = false;
    const prefix_view<counter> all = opening.get();
    BOOST_TEST((one.flush() && all->get("hits").value() == 5));
    BOOST_TEST(restarts == 0);
}

BOOST_FIXTURE_TEST_CASE(a_flush_does_not_wait_for_a_broken_view_that_is_closed, gauge_lab) {
    gauge::throws_once = true;
    raise(1);
    BOOST_TEST(eventually([] { return !gauge::throws_once; }));
    seen.reset();
    BOOST_TEST(one.flush().is_ok());
}

BOOST_AUTO_TEST_CASE(a_view_opens_only_once_the_directory_has_been_read) {
    const net::testing::temporary_folder folder;
    node_options options = options_of(1);
    options.directory = folder.path();
    options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
        64UL * 1024;
    for (int start = 0; start < 3; ++start) {
        node_thread one(options, quiet());
        BOOST_TEST((one.increment("hits") && put(one, "tea", "green") && one.flush()));
        BOOST_TEST(one.view_of<counter>("hits")->value() == start + 1);
    }
    type_registry too_few;
    too_few.add<counter>();
    node_thread failing(too_few, options, quiet());
    BOOST_TEST(error_of([&] { return failing.view_of<counter>("hits"); }) == errc::stopping);
}

BOOST_AUTO_TEST_CASE(the_destructor_of_a_thread_local_variable_may_read_and_write) {
    node_thread one(options_of(1), quiet());
    const view<counter> hits = one.view_of<counter>("hits");
    const auto count = [&](void*) {
        static_cast<void>(one.increment("hits", hits->value() + 1) && one.flush());
    };
    std::thread([&] {
        thread_local const std::shared_ptr<void> at_exit(nullptr, count);
        count(nullptr);
    }).join();
    BOOST_TEST(hits->value() == 3);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
