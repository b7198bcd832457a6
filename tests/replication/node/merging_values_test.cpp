// Maps whose values merge, and lattices in a crdt::resettable, on a cluster.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../crdt/lattices.hpp"
#include "../shard/persistence/whole_files.hpp"
#include "typed_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(merging_values_test)

namespace {

using namespace std::chrono_literals;
using crdt::resettable;
using crdt::testing::sample;
using replication::counter;

using score_map = map<std::string, counter>;
using tag_map = map<std::string, set<std::string>>;
using history_map = map<std::string, map<int, crdt::append_log<std::string>>>;
using setting_map = map<std::string, map<std::string, std::string>>;

template <class Lattice>
struct alone {
    using lattice = Lattice;
    using type = resettable<Lattice>;

    static void join(auto editor, const Lattice& state) { editor.join(state); }

    [[nodiscard]] static Lattice value(const type& state) { return state.value(); }
};

template <class Lattice>
struct in_a_map {
    using lattice = Lattice;
    using type = map<std::string, resettable<Lattice>>;

    static void join(auto editor, const Lattice& state) {
        editor.update("key", [&](auto entry) { entry.join(state); });
    }

    [[nodiscard]] static Lattice value(const type& state) {
        return state.contains("key") ? state.find("key")->value() : Lattice();
    }
};

using placed_lattices =
    std::tuple<alone<summaries::top_ten>, in_a_map<summaries::hyperloglog>, in_a_map<crdt::max_register<int>>,
               alone<crdt::grow_set<int>>, alone<crdt::testing::bit_mask>>;

/// Has a wrong join: the first number stays.
struct first_come {
    static constexpr bool is_memberwise = true;
    int number = 0;

    void join(const first_come& other) { number = number != 0 ? number : other.number; }

    [[nodiscard]] bool leq(const first_come& other) const { return number == 0 || number == other.number; }

    bool operator==(const first_come&) const = default;
};

struct merging_lab : typed_pair {
    /// Replaces both nodes by new ones, which start from the backup of the first.
    void restore() {
        BOOST_TEST(await(two, store_whole_file("/monday", await(one, load_whole_file("/monday")))));
        shut_down();
        for (test_node& each : nodes()) {
            each.options.directory = "/restored";
            each.options.restore_from = "/monday";
        }
        start_machines();
        settle();
    }
};

void add_score(node& writer, const std::string& player, std::int64_t points) {
    writer.open<score_map>("scores").update(
        [&](auto all) { all.update(player, [&](auto score) { score.increment(points); }); });
}

void write_nested(node& writer, const std::string& text) {
    add_score(writer, "ann", 2);
    writer.open<tag_map>("tags").update(
        [&](auto all) { all.update("ann", [&](auto tags) { tags.add(text); }); });
    writer.open<setting_map>("settings").update([&](auto all) {
        all.update("ann", [&](auto settings) { settings.put(text, "on"); });
    });
    writer.open<history_map>("history").update([&](auto all) {
        all.update("ann", [&](auto days) { days.update(1, [&](auto log) { log.append(text); }); });
    });
}

void remove_nested(node& writer) {
    const auto remove_ann = [](auto all) {
        all.remove("ann");
    };
    writer.open<score_map>("scores").update(remove_ann);
    writer.open<tag_map>("tags").update(remove_ann);
    writer.open<setting_map>("settings").update(remove_ann);
    writer.open<history_map>("history").update(remove_ann);
}

void expect_nested(node& reader, const std::vector<std::string>& texts) {
    const auto* const score = reader.open<score_map>("scores")->find("ann");
    const auto* const tags = reader.open<tag_map>("tags")->find("ann");
    const auto settings = reader.open<setting_map>("settings")->find("ann");
    const auto days = reader.open<history_map>("history")->find("ann");
    BOOST_REQUIRE(score != nullptr && tags != nullptr && settings && days);
    BOOST_TEST(score->value() == 2 * std::ssize(texts));
    BOOST_TEST((tags->size() == texts.size() && settings->size() == texts.size()));
    BOOST_TEST((tags->contains(texts.back()) && *settings->find(texts.back()) == "on"));
    for (const auto& [day, log] : *days) {
        BOOST_TEST((day == 1 && std::vector<std::string>(log.begin(), log.end()) == texts));
    }
}

} // namespace

BOOST_FIXTURE_TEST_CASE_TEMPLATE(a_lattice_has_all_features_of_the_default_types, Placed, placed_lattices,
                                 merging_lab) {
    using type = typename Placed::type;
    using lattice = typename Placed::lattice;
    const auto open = [](const test_node& owner) {
        return owner->template open<type>("it");
    };
    const auto write = [&](const test_node& writer, std::uint64_t number) {
        open(writer).update([&](auto editor) { Placed::join(editor, sample<lattice>(number)); });
    };
    const auto both_show = [&](const lattice& expected) {
        return Placed::value(*open(one)) == expected && Placed::value(*open(two)) == expected;
    };
    std::vector<change_kind> kinds;
    const auto watch = [&] {
        return open(two).on_change([&](const type& /*now*/, const change_event<type>& event) {
            BOOST_TEST(!event.empty());
            kinds.push_back(event.kind);
        });
    };
    subscription watching = watch();

    BOOST_TEST_INFO_SCOPE("a removal that races with a write");
    write(one, 3);
    world.run_for(1s);
    partition({1});
    BOOST_TEST(open(one).remove());
    write(two, 7);
    world.run_for(1s);
    heal();
    world.run_for(10s);
    BOOST_TEST(both_show(sample<lattice>(7)));
    BOOST_TEST(
        (kinds.size() >= 2 && kinds.front() == change_kind::added && kinds.back() == change_kind::changed));
    watching.end();

    BOOST_TEST_INFO_SCOPE("restarts");
    lattice expected = sample<lattice>(7);
    for (std::uint64_t number = 10; number < 13; ++number) {
        write(one, number);
        expected.join(sample<lattice>(number));
        restart_and_load(one);
    }
    BOOST_TEST(both_show(expected));

    BOOST_TEST_INFO_SCOPE("repair");
    object_store& objects = unstable::objects(*two);
    objects.restore(objects.types().at<stored_type<type>>().id(), "it", crdt::encode(stored_type<type>()));
    BOOST_TEST(!both_show(expected));
    world.run_for(1500ms);
    two->admin().repair_now();
    world.run_for(2s);
    BOOST_TEST(both_show(expected));

    BOOST_TEST_INFO_SCOPE("expiry");
    await(one, write_backup(*one, "/monday"));
    watching = watch();
    BOOST_TEST(open(one).expire_after(2s));
    world.run_for(30s);
    BOOST_TEST((both_show(lattice()) && kinds.back() == change_kind::expired));
    BOOST_TEST(one->status().objects + two->status().objects == 0U);

    BOOST_TEST_INFO_SCOPE("a restore");
    watching.end();
    restore();
    BOOST_TEST(both_show(expected));
}

BOOST_FIXTURE_TEST_CASE(values_merge_and_a_removal_takes_only_what_it_has_seen, merging_lab) {
    partition({1});
    write_nested(*two, "tea");
    world.run_for(1s);
    write_nested(*one, "jam");
    heal();
    world.run_for(10s);
    expect_nested(*one, {"tea", "jam"});

    std::vector<std::int64_t> totals;
    const subscription watching =
        two->open<score_map>("scores").on_change([&](const auto&, const auto& event) {
            totals.push_back(event.kind == change_kind::added ? 0 : event.changed.at(0).after);
        });
    partition({1});
    remove_nested(*one);
    write_nested(*two, "ham");
    heal();
    world.run_for(10s);
    expect_nested(*one, {"ham"});
    expect_nested(*two, {"ham"});
    BOOST_TEST((totals == std::vector<std::int64_t>{0, 6, 2}));
}

BOOST_FIXTURE_TEST_CASE(nested_values_are_restored, merging_lab) {
    write_nested(*one, "tea");
    write_nested(*one, "jam");
    one->open<score_map>("scores").update([](auto all) {
        all.update("bob", [](auto score) { score.increment(); });
        all.update("bob", [](auto score) { score.decrement(); });
    });
    await(one, write_backup(*one, "/monday"));
    remove_nested(*one);
    one->open<score_map>("scores").remove();
    restore();
    expect_nested(*two, {"tea", "jam"});
    BOOST_TEST(two->open<score_map>("scores")->contains("bob"));
}

BOOST_FIXTURE_TEST_CASE(the_counters_of_a_map_are_folded, merging_lab) {
    const auto bytes_after = [&](int runs) {
        for (; runs > 0; --runs) {
            restart_and_load(one);
            add_score(*one, "ann", 1);
        }
        world.run_for(30s);
        return crdt::encode(unstable::objects(*two).read<stored_type<score_map>>("scores")).size();
    };
    const std::size_t early = bytes_after(4);
    BOOST_TEST(bytes_after(8) <= early + 8); // some varints get longer
    BOOST_TEST(two->open<score_map>("scores")->find("ann")->value() == 12);
}

BOOST_FIXTURE_TEST_CASE(a_keyspace_holds_a_lattice, merging_lab) {
    using summaries::top_ten;
    const auto play = [](auto best, const std::string& player) {
        best.join(top_ten::of(player, 1));
    };
    keyspace& near = one->open_keyspace({.name = "games", .shards = 1, .factor = 1, .is_cache = true});
    keyspace& far = two->open_keyspace({.name = "games", .shards = 1, .factor = 1, .is_cache = true});
    const auto here = near.define<resettable<top_ten>, std::string>("play", play);
    const auto there = far.define<resettable<top_ten>, std::string>("play", play);
    world.run_for(10s);
    BOOST_TEST(await(one, near.update(here, "go", "ann", call_options(consistency_level::all, 1s))).is_ok());
    BOOST_TEST(await(two, far.update(there, "go", "bob", call_options(consistency_level::all, 1s))).is_ok());
    const auto found =
        await(one, near.read<resettable<top_ten>>("go", call_options(consistency_level::all, 1s)));
    BOOST_TEST(found.value.value().scores.size() == 2U);
}

BOOST_FIXTURE_TEST_CASE(a_wrong_join_in_a_resettable_is_logged_with_its_key, merging_lab) {
    using wrong = resettable<first_come>;
    const auto offer = [](auto state, int number) {
        state.join({number});
    };
    keyspace& near = one->open_keyspace({.name = "games", .shards = 1, .factor = 2});
    keyspace& far = two->open_keyspace({.name = "games", .shards = 1, .factor = 2});
    const auto here = near.define<wrong, int>("offer", offer);
    const auto there = far.define<wrong, int>("offer", offer);
    world.run_for(10s);
    // A map of this size is hashed in slices.
    one->open<map<int, wrong>>("large").update([&](auto all) {
        for (int key = 1; key <= 4200; ++key) {
            all.update(key, [&](auto state) { offer(state, 1); });
        }
    });
    for (const int number : {1, 2}) {
        node& writer = number == 1 ? *one : *two;
        writer.open<wrong>("alone").update([&](auto state) { offer(state, number); });
        for (const char* const key : {"small", "large"}) {
            writer.open<map<int, wrong>>(key).update(
                [&](auto all) { all.update(0, [&](auto state) { offer(state, number); }); });
        }
        writer.open<resettable<summaries::top_ten>>("sound").update([&](auto best) {
            for (int player = 0; player < 100; ++player) {
                best.join(summaries::top_ten::of(std::to_string(player * number), player / 8));
            }
        });
    }
    BOOST_TEST(await(one, near.update(here, "placed", 1, 1s)).is_ok());
    BOOST_TEST(await(two, far.update(there, "placed", 2, 1s)).is_ok());
    world.run_for(2min);
    const auto is_logged = [&](const std::string& key) {
        const std::string text = "different values for '" + key + "'";
        return one.has_said(text) || two.has_said(text);
    };
    for (const char* const key : {"alone", "small", "large", "placed"}) {
        BOOST_TEST(is_logged(key), key);
    }
    BOOST_TEST(!is_logged("sound"));
}

BOOST_AUTO_TEST_CASE(names_and_shapes_describe_the_values) {
    using best = map<std::string, resettable<summaries::top_ten>>;
    BOOST_TEST(default_name<best>() == "map<string,resettable<top_ten>>");
    BOOST_TEST(detail::shape_of<best>() == "map<string,resettable<top_ten(scores:std_map<string,int32>)>>");
    BOOST_TEST(detail::shape_of<history_map>() == "map<string,map<int32,append_log<string>>>");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
