// Views: they show consistent and recent states, whatever their readers do, and never hold up the node.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../net/temporary_folder.hpp"
#include "lab.hpp"
#include "threads/thread_host.hpp"

#include <algorithm>
#include <atomic>
#include <deque>
#include <filesystem>
#include <map>
#include <optional>
#include <random>
#include <stdexcept>
#include <vector>

#include <malloc.h>
#include <sched.h>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(views_test)

namespace {

/// A maximum whose joins can be made to throw, and all of whose operations to wait, if they run on a thread of views.
struct gauge {
    inline static std::atomic<std::thread::id> node_thread_id;
    inline static std::atomic<bool> is_stalled;
    inline static std::atomic<int> stalled_threads;
    inline static std::atomic<bool> throws_once;
    inline static std::atomic<int> copies;
    inline static const std::thread::id test_thread_id = std::this_thread::get_id();
    /// Each makes one operation on the node's thread throw.
    inline static thread_local bool fails_to_copy;
    inline static thread_local bool fails_after_join;

    static void stall() noexcept {
        if (const auto id = std::this_thread::get_id();
            is_stalled && id != node_thread_id && id != test_thread_id) {
            ++stalled_threads;
            eventually([] { return !is_stalled; });
            --stalled_threads;
        }
    }

    struct census {
        census() noexcept { ++copies; }

        census(const census& other) {
            *this = other;
            ++copies;
        }

        census& operator=(const census&) {
            stall();
            if (std::exchange(fails_to_copy, false)) {
                throw std::bad_alloc();
            }
            return *this;
        }

        census& operator=(census&&) noexcept = default;

        ~census() {
            stall();
            --copies;
        }

        bool operator==(const census&) const = default;
    };

    void join(const gauge& theirs) {
        if (std::this_thread::get_id() != node_thread_id) {
            stall();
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

int level_of(const view<gauge>& seen) {
    const pinned<gauge> state = seen.read();
    return state->level;
}

struct gauge_lab {
    /// Returns after a round of the node's change feed.
    void raise(int level, const std::string& key = "gauge") {
        one.call([&](node& self) {
               self.open<gauge>(key).update([level](gauge& state, const auto&) { return state = {level}; });
               return self.list<gauge>("");
           })
            .get()
            .throw_if_failed();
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

/// A number that counts its copies, on each thread and on all.
struct tracked {
    inline static thread_local int copies;
    inline static std::atomic<int> all_copies;

    tracked(int given = 0) noexcept : number(given) {}

    tracked(const tracked& other) noexcept : number(other.number) {
        ++copies;
        ++all_copies;
    }

    tracked(tracked&&) noexcept = default;
    tracked& operator=(const tracked&) = default;
    tracked& operator=(tracked&&) noexcept = default;
    ~tracked() = default;

    bool operator==(const tracked&) const = default;

    void write(crdt::byte_writer& out) const { crdt::write_value(out, number); }

    static tracked read(crdt::byte_reader& in) { return crdt::read_value<int>(in); }

    int number;
};

using tracked_map = map<int, tracked>;

/// Changes the map "huge" in each turn. Returns the most copies that the node's thread has made in one.
net::task<int> churn(node* self, int keys, const std::atomic<bool>* is_over) {
    int most = 0;
    for (int turn = 1; !*is_over; ++turn) {
        tracked::copies = 0;
        self->open<tracked_map>("huge").update([&](auto all) {
            all.remove(turn * 37 % keys);
            all.put(0, turn);
            all.put(keys, turn);
        });
        co_await net::sleep_for(100us);
        most = std::max(most, tracked::copies);
    }
    co_return most;
}

std::size_t allocated_bytes() {
    const auto heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_view_shows_each_write_after_a_flush) {
    node_thread one(options_of(1), quiet());
    BOOST_TEST(put(one, "tea", "black").is_ok());
    const view<texts> seen = one.view_of<texts>("texts");
    const view<counter> hits = one.view_of<counter>("hits");
    BOOST_TEST((seen->contains("tea") && !hits.read().exists()));
    for (int round = 1; round <= 100; ++round) {
        BOOST_REQUIRE(put(one, "tea", std::to_string(round)) && one.increment("hits") && one.flush());
        const pinned<texts> state = seen.read();
        BOOST_REQUIRE(*state->find("tea") == std::to_string(round) && hits->value() == round);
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

BOOST_AUTO_TEST_CASE(the_results_of_reads_stay_valid_after_changes_and_without_the_view) {
    using text = value<std::string>;
    const std::string first(100, 'a');
    std::optional<node_thread> one(std::in_place, options_of(1), quiet());
    const auto set = [&](const std::string& next) {
        BOOST_REQUIRE(one->update<text>("limit", [next](auto limit) { limit.set(next); }) && one->flush());
    };
    set(first);
    std::optional<view<text>> single = one->view_of<text>("limit");
    const prefix_view<text> all = one->view_of_prefix<text>("");
    const std::string& copied = (*single)->get_or("");
    const text& converted = all->get("limit");
    const auto& held = all->get("limit");
    const pinned<text> pin = single->read();
    single.reset();
    for (const char letter : {'b', 'c', 'd'}) {
        set(std::string(100, letter));
    }
    BOOST_TEST((copied == first && converted.get_or("") == first && held.get_or("") == first));
    BOOST_TEST(pin->get_or("") == first);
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
    BOOST_TEST((!seen->contains("te7") && seen->get("tea").value() == 2));
}

BOOST_AUTO_TEST_CASE(objects_disappear_at_their_deadline_even_while_the_node_is_busy) {
    node_thread one(options_of(1), quiet());
    const view<counter> hits = one.view_of<counter>("hits");
    const prefix_view<counter> all = one.view_of_prefix<counter>("");
    const auto began = std::chrono::steady_clock::now();
    BOOST_TEST((one.increment("hits", 1, expiry::unless_set(200ms)) &&
                one.increment("later", 1, expiry::unless_set(1h)) && one.flush()));
    const blockade busy(one);
    BOOST_TEST(eventually([&] { return hits->value() == 0; }));
    BOOST_TEST((std::chrono::steady_clock::now() - began >= 150ms));
    BOOST_TEST((!all->contains("hits") && all->contains("later")));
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
    BOOST_TEST(level_of(*seen) == 0);
    gauge::is_stalled = false;
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(level_of(*seen) == 500);
    BOOST_TEST(restarts > 0);
}

BOOST_FIXTURE_TEST_CASE(a_view_recovers_from_an_exception, gauge_lab) {
    gauge::throws_once = true;
    raise(1);
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(level_of(*seen) == 1);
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
    BOOST_TEST(level_of(*seen) == 2);

    const auto join = [](node& self) {
        gauge::fails_after_join = true;
        unstable::objects(self).join_state(unstable::objects(self).types().at<gauge>().id(), "gauge",
                                           crdt::encode(gauge{3}));
    };
    BOOST_CHECK_THROW(one.call(join).get(), std::bad_alloc);
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(level_of(*seen) == 3);
}

BOOST_FIXTURE_TEST_CASE(the_first_copy_of_a_large_view_does_not_count_as_a_backlog, gauge_lab) {
    for (int key = 0; key < 100; ++key) {
        raise(1, "many:" + std::to_string(key));
    }
    gauge::is_stalled = true;
    auto opening = std::async(std::launch::async, [&] { return one.view_of_prefix<gauge>("many:"); });
    BOOST_TEST(eventually([] { return gauge::stalled_threads == 1; }));
    for (int level = 2; level <= 5; ++level) {
        raise(level, "many:7");
        BOOST_TEST(!one.flush(20ms));
    }
    gauge::is_stalled = false;
    const prefix_view<gauge> all = opening.get();
    BOOST_TEST((one.flush() && gauge(all->get("many:7")).level == 5));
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

BOOST_AUTO_TEST_CASE(a_worker_never_goes_behind_the_directory) {
    const net::testing::temporary_folder folder;
    node_options options = options_of(1);
    options.directory = folder.path();
    options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
        64UL * 1024;
    const auto add_one = [](auto held) {
        held.update([](int& sum) { ++sum; });
    };
    for (int start = 0; start < 5; ++start) {
        node_thread one(options, quiet());
        if (start == 0) {
            // Without any data, a node refuses this edit while it is loading.
            BOOST_REQUIRE(
                eventually([&] { return !one.call([](node& self) { return self.is_loading(); }).get(); }));
        }
        BOOST_CHECK(one.update<value<int>>("starts", add_one));
        BOOST_CHECK(start == 3 ? one.remove<counter>("hits") : one.increment("hits"));
        // This stop must not let the queued writes begin early.
        if (start != 1) {
            BOOST_CHECK(one.flush());
            BOOST_TEST(count_at(one, "hits") == (start + 1) % 4);
            const view<value<int>> starts = one.view_of<value<int>>("starts");
            const auto shown = starts.read();
            BOOST_TEST(shown->get_or(0) == start + 1);
        }
    }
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

BOOST_FIXTURE_TEST_CASE(no_view_holds_up_another_whatever_it_does, gauge_lab) {
    const view<counter> hits = one.view_of<counter>("hits");
    for (const char* const key : {"closed", "opened", "pinned"}) {
        raise(1, key);
    }
    std::optional<prefix_view<gauge>> closed = one.view_of_prefix<gauge>("closed");
    const view<gauge> held = one.view_of<gauge>("pinned");
    const pinned<gauge> pin = held.read();
    raise(2, "pinned");
    BOOST_TEST(one.flush().is_ok());

    std::future<prefix_view<gauge>> opening;
    const std::vector<std::function<void()>> endless_steps{
        [&] { raise(1); }, [&] { raise(3, "pinned"); }, [&] { closed.reset(); },
        [&] {
            opening = std::async(std::launch::async, [&] { return one.view_of_prefix<gauge>("opened"); });
        }};
    gauge::is_stalled = true;
    int begun = 0;
    for (const std::function<void()>& begin : endless_steps) {
        begin();
        ++begun;
        BOOST_TEST(eventually([&] { return gauge::stalled_threads == begun; }));
        BOOST_TEST((one.increment("hits") && eventually([&] { return hits->value() == begun; })));
        BOOST_TEST(gauge::stalled_threads == begun);
    }
    gauge::is_stalled = false;
    BOOST_TEST((one.flush() && level_of(*seen) == 1 && level_of(held) == 3 && pin->level == 1));
}

BOOST_AUTO_TEST_CASE(a_huge_object_is_copied_in_slices_while_it_changes) {
    constexpr int keys = 20'000;
    node_thread one(options_of(1), quiet());
    const auto fill = [](auto all) {
        for (int key = 0; key <= keys; ++key) {
            all.put(key, 0);
        }
    };
    BOOST_TEST((one.update<tracked_map>("huge", fill) && one.flush()));
    std::atomic<bool> is_over = false;
    std::future<int> most_copies = one.call([&](node& self) { return churn(&self, keys, &is_over); });
    const view<tracked_map> seen = one.view_of<tracked_map>("huge");
    const pinned<tracked_map> first = seen.read();
    is_over = true;
    BOOST_TEST(most_copies.get() < keys / 4);
    const int turns = first->find(0)->number;
    BOOST_TEST((turns > 1 && first->find(keys)->number == turns));
    BOOST_TEST(first->size() == static_cast<std::size_t>(keys + 1 - turns));
    BOOST_TEST(one.flush().is_ok());
    const pinned<tracked_map> last = seen.read();
    BOOST_TEST(one.call([&](node& self) { return *self.open<tracked_map>("huge") == *last; }).get());
}

BOOST_AUTO_TEST_CASE(a_huge_object_under_a_prefix_is_copied_in_slices_while_it_changes) {
    constexpr int keys = 20'000;
    node_thread one(options_of(1), quiet());
    const auto fill = [](auto all) {
        for (int key = 0; key <= keys; ++key) {
            all.put(key, 0);
        }
    };
    BOOST_TEST((one.update<tracked_map>("huge", fill) && one.flush()));
    std::atomic<bool> is_over = false;
    std::future<int> most_copies = one.call([&](node& self) { return churn(&self, keys, &is_over); });
    const prefix_view<tracked_map> seen = one.view_of_prefix<tracked_map>("hu");
    const pinned_objects<tracked_map> first = seen.read();
    is_over = true;
    BOOST_TEST(most_copies.get() < keys / 4);
    const int turns = first.get("huge").find(0)->number;
    BOOST_TEST(first.get("huge").size() == static_cast<std::size_t>(keys + 1 - turns));
    BOOST_TEST(one.flush().is_ok());
    const pinned_objects<tracked_map> last = seen.read();
    BOOST_TEST(
        one.call([&](node& self) { return *self.open<tracked_map>("huge") == last.get("huge"); }).get());
}

BOOST_AUTO_TEST_CASE(a_viewed_counter_takes_at_most_480_bytes_even_beside_a_pin) {
    constexpr std::size_t keys = 10'000;
    node_thread one(options_of(1), quiet());
    for (std::size_t key = 0; key < keys; ++key) {
        BOOST_REQUIRE(one.increment("requests:" + std::to_string(key)));
    }
    BOOST_TEST(one.flush().is_ok());
    // The first view also makes the node's buffers grow.
    const prefix_view<counter> first = one.view_of_prefix<counter>("requests:");
    const std::size_t before = allocated_bytes();
    std::optional<prefix_view<counter>> second = one.view_of_prefix<counter>("requests:");
    {
        const pinned_objects<counter> pin = second->read();
        for (int round = 0; round < 2; ++round) {
            BOOST_TEST((one.increment("requests:7") && one.flush()));
        }
        BOOST_TEST((pin.get("requests:7").value() == 1 && (*second)->get("requests:7").value() == 3));
        BOOST_TEST(allocated_bytes() <= before + 480 * keys);
    }
    second.reset();
    BOOST_TEST(eventually([&] { return allocated_bytes() <= before + 40 * keys; }));
}

BOOST_AUTO_TEST_CASE(pins_of_a_prefix_view_keep_their_states_while_objects_grow_shrink_and_vanish) {
    using contents = std::map<std::string, std::map<std::string, std::string>>;
    const auto contents_of = [](const pinned_objects<texts>& pin) {
        contents found;
        pin.for_each([&](const std::string& key, const texts& each) {
            for (const auto& [name, text] : each) {
                found[key][name] = text;
            }
        });
        return found;
    };
    node_thread one(options_of(1), quiet());
    const prefix_view<texts> seen = one.view_of_prefix<texts>("");
    contents expected;
    std::deque<std::pair<pinned_objects<texts>, contents>> pins;
    std::mt19937 random(1);
    for (int step = 0; step < 1000; ++step) {
        const std::string key = std::to_string(random() % 4);
        const std::string name = std::to_string(random() % 4);
        if (random() % 8 == 0) {
            BOOST_REQUIRE(one.remove<texts>(key));
            expected.erase(key);
        } else {
            const std::string text = expected[key][name] =
                std::string(random() % 4 == 0 ? 5000 : random() % 9, 'x');
            BOOST_REQUIRE(one.update<texts>(key, [name, text](auto all) { all.put(name, text); }));
        }
        if (random() % 2 == 0) {
            BOOST_REQUIRE(one.flush());
            pins.emplace_back(seen.read(), expected);
            for (const auto& [pin, then] : pins) {
                BOOST_REQUIRE(contents_of(pin) == then);
            }
            pins.erase(pins.begin(), pins.begin() + static_cast<int>(random() % 3 == 0 ? pins.size() : 0));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_change_of_a_large_object_under_a_prefix_does_not_copy_it) {
    node_thread one(options_of(1), quiet());
    const auto fill = [](auto all) {
        for (int key = 0; key < 1000; ++key) {
            all.put(key, key);
        }
    };
    BOOST_TEST(one.update<tracked_map>("large", fill).is_ok());
    const prefix_view<tracked_map> seen = one.view_of_prefix<tracked_map>("");
    const auto change = [&](int number) {
        BOOST_REQUIRE(one.update<tracked_map>("large", [number](auto all) { all.put(0, number); }) &&
                      one.flush());
    };
    change(1);
    change(2);
    const int before = tracked::all_copies;
    for (int number = 3; number <= 20; ++number) {
        change(number);
    }
    BOOST_TEST(tracked::all_copies - before < 1000);
    const pinned_objects<tracked_map> last = seen.read();
    BOOST_TEST(last.get("large").find(0)->number == 20);
}

BOOST_AUTO_TEST_CASE(the_threads_of_views_are_not_pinned_to_the_cpu_of_the_node) {
    thread_options options = quiet();
    options.loop.cpu = ::sched_getcpu();
    node_thread one(options_of(1), options);
    const view<counter> hits = one.view_of<counter>("hits");
    cpu_set_t own;
    BOOST_REQUIRE(::sched_getaffinity(0, sizeof own, &own) == 0);
    int restricted = 0;
    for (const auto& thread : std::filesystem::directory_iterator("/proc/self/task")) {
        cpu_set_t allowed;
        const bool exists =
            ::sched_getaffinity(std::stoi(thread.path().filename()), sizeof allowed, &allowed) == 0;
        restricted += exists && CPU_COUNT(&allowed) < CPU_COUNT(&own) ? 1 : 0;
    }
    BOOST_TEST(restricted == (CPU_COUNT(&own) > 1 ? 1 : 0));
}

BOOST_AUTO_TEST_CASE(a_table_shows_a_group_of_changes_whole_or_starts_anew) {
    std::atomic<int> starts = 0;
    detail::view_sink* fed = nullptr;
    const auto put_both = [&fed](int value, bool fails) {
        detail::put_values<int>(*fed, [&](auto put) {
            put("left", value);
            if (fails) {
                throw std::bad_alloc();
            }
            put("right", value);
        });
    };
    detail::thread_host host(quiet());
    host.start([](net::loop& loop) { return std::make_unique<node>(loop, type_registry(), options_of(1)); });
    const table_view<int> seen(host.open_view([&](node&, change_feed&, detail::view_sink& sink) {
        fed = &sink;
        sink.begin(std::make_unique<detail::prefix_copy<detail::plain_state<int>>>());
        put_both(++starts, false);
        sink.complete();
        return subscription();
    }));
    const subscription unused = host.subscribe([&](node&) {
        put_both(-1, true);
        put_both(-2, false);
        return subscription();
    });
    bool has_shown_failed_group = false;
    BOOST_TEST(eventually([&] {
        const auto pin = seen.read();
        has_shown_failed_group = has_shown_failed_group || pin.get("left") < 0 || pin.get("right") < 0;
        return pin.get("left") == 2 && pin.get("right") == 2;
    }));
    BOOST_TEST(!has_shown_failed_group);
    host.join();
}

BOOST_AUTO_TEST_CASE(a_view_of_a_room_starts_with_its_entries_and_follows_them) {
    node_thread one(options_of(1), quiet());
    std::optional<node_thread> two(std::in_place, options_beside(one), quiet());
    const auto empty = one.view_of_presence<int>("lobby");
    std::vector<presence_handle<int>> own;
    presence_handle<int> other;
    presence_handle<std::string> foreign;
    one.call([&](node& self) {
           foreign = self.open_presence<std::string>("lobby").join("no number");
           for (int number = 1; number <= 2000; ++number) {
               own.push_back(self.open_presence<int>("lobby").join(1));
           }
       })
        .get();
    const table_view<presence_entry<int>> lobby = one.view_of_presence<int>("lobby");
    BOOST_TEST(lobby->size() == 2000U);
    const auto sum_of = [&](node_id owner) {
        int sum = 0;
        lobby->for_each([&](const std::string&, const presence_entry<int>& each) {
            sum += each.owner.node == owner ? each.value : 0;
        });
        return sum;
    };
    two->call([&](node& self) { other = self.open_presence<int>("lobby").join(7); }).get();
    one.call([&](node&) {
           own.resize(2);
           own[0].update(4);
       })
        .get();
    BOOST_TEST(eventually([&] { return sum_of(1) == 5 && sum_of(2) == 7 && empty->size() == 3; }));
    two.reset();
    BOOST_TEST(eventually([&] { return lobby->size() == 2; }));
    one.stop();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
