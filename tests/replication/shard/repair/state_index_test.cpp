// Two stores with the same content have equal indexes, even if the stores have different histories.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include "../../../net/heap_in_use.hpp"
#include "../../shared_types.hpp"
#include "shard/repair/state_index.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(state_index_test)

namespace {

using text_set = crdt::or_set<std::string>;
using ban_list = crdt::rw_set<std::string>;
using prices = crdt::lww_map<std::string, int>;

constexpr std::array<std::byte, 3> key{std::byte{1}, std::byte{2}, std::byte{3}};

const type_registry& types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<text_set>("set");
        all.add<ban_list>("bans");
        all.add<prices>("prices");
        all.add<crdt::pn_counter>("counter");
        return all;
    }();
    return made;
}

state_index::totals totals_of(object_store& objects) {
    state_index all(objects, key);
    BOOST_TEST(all.update());
    return all.summary();
}

/// Joins all objects of `from` into `to`, in reverse order.
void copy(const object_store& from, object_store& to) {
    for (std::size_t index = from.indices(); index-- > 0;) {
        crdt::byte_writer state;
        from.at(index).write_state(state);
        (void)to.join_state(from.at(index).type().id(), from.at(index).key(), state.bytes());
    }
}

void add(object_store& objects, const std::string& name, const std::string& element) {
    objects.edit<text_set>(name, [&](auto&& set) { set.add(element); });
}

key_sketch sketch_of(const state_index& index, const key_range& range) {
    for (;;) {
        if (const std::optional<key_sketch> found = index.sketch(range)) {
            return *found;
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(equal_content_has_equal_totals_whatever_the_order_of_objects) {
    object_store mine(types(), {1, 10});
    object_store theirs(types(), {2, 20});
    for (int i = 0; i < 100; ++i) {
        add(mine, std::to_string(i), "tea");
        mine.edit<crdt::pn_counter>(std::to_string(i), [&](auto counter) { counter.increment(i); });
    }
    copy(mine, theirs);
    BOOST_TEST((totals_of(mine) == totals_of(theirs)));
    BOOST_TEST(totals_of(mine).objects == 199U); // counter 0 was incremented by 0, and has no content
    add(theirs, "7", "milk");
    BOOST_TEST((totals_of(mine) != totals_of(theirs)));
    copy(theirs, mine);
    BOOST_TEST((totals_of(mine) == totals_of(theirs)));
}

BOOST_AUTO_TEST_CASE(the_hash_of_an_object_depends_on_its_key_and_on_the_key_of_the_index) {
    object_store objects(types(), {1, 10});
    objects.edit<text_set>("a", [](auto&& set) { set.add("tea"); });
    objects.edit<text_set>("b", [](auto&& set) { set.add("tea"); });
    state_index all(objects, key);
    BOOST_TEST(all.update());
    BOOST_TEST((all.key_hash(0) != all.key_hash(1)));
    BOOST_TEST((all.value_hash(0) != all.value_hash(1)));
    state_index other_key(objects, {});
    BOOST_TEST(other_key.update());
    BOOST_TEST((all.value_hash(0) != other_key.value_hash(0)));
    BOOST_TEST(all.summary().scope != other_key.summary().scope);
}

BOOST_AUTO_TEST_CASE(objects_without_content_do_not_affect_the_totals) {
    object_store objects(types(), {1, 10});
    add(objects, "basket", "tea");
    objects.edit<text_set>("basket", [](auto&& set) { set.remove("tea"); });
    objects.edit<ban_list>("bans", [](auto&& set) { set.remove("bob"); });
    objects.edit<prices>("prices", [&](auto map) { map.remove("tea", objects.stamp()); });
    object_store empty(types(), {1, 10});
    BOOST_TEST((totals_of(objects) == totals_of(empty)));
}

BOOST_AUTO_TEST_CASE(compaction_does_not_change_the_totals) {
    object_store objects(types(), {1, 10});
    objects.edit<ban_list>("bans", [](auto&& set) {
        set.add("ann");
        set.remove("bob");
    });
    objects.edit<prices>("prices", [&](auto map) {
        map.put("milk", 3, objects.stamp());
        map.remove("tea", objects.stamp());
    });
    const state_index::totals before = totals_of(objects);
    const std::uint64_t changes = objects.changes();
    crdt::byte_writer stable;
    objects.at(0).write_state(stable);
    objects.compact(0, stable.bytes());
    objects.compact(1);
    BOOST_TEST(objects.read<ban_list>("bans").removals() == 0U);
    BOOST_TEST(objects.read<ban_list>("bans").contains("ann"));
    BOOST_TEST(objects.read<prices>("prices").tombstones() == 0U);
    BOOST_TEST(objects.changes() == changes);
    BOOST_TEST((totals_of(objects) == before));
}

BOOST_AUTO_TEST_CASE(an_index_is_updated_in_slices_while_objects_change) {
    object_store objects(types(), {1, 10});
    for (int i = 0; i < 200; ++i) {
        add(objects, std::to_string(i), "tea");
    }
    state_index all(objects, key);
    int slices = 0;
    while (!all.update(2000)) {
        if (++slices < 30) {
            add(objects, std::to_string(slices * 7 % 250), "milk");
        }
    }
    BOOST_TEST(slices >= 19);
    BOOST_TEST((all.summary() == totals_of(objects)));
    // Only the changed object is hashed again.
    BOOST_TEST(all.update(0));
    add(objects, "3", "salt");
    BOOST_TEST(!all.update(0));
    BOOST_TEST(all.update(1));
    BOOST_TEST((all.summary() == totals_of(objects)));
}

BOOST_AUTO_TEST_CASE(sketches_find_the_objects_in_which_two_stores_differ) {
    object_store mine(types(), {1, 10});
    for (int i = 0; i < 5000; ++i) {
        add(mine, std::to_string(i), "tea");
    }
    object_store theirs(types(), {2, 20});
    copy(mine, theirs);
    add(mine, "missing", "tea");
    add(theirs, "17", "milk");
    state_index ours(mine, key);
    state_index others(theirs, key);
    BOOST_TEST(ours.update());
    BOOST_TEST(others.update());
    const auto differences_in = [&](const key_range& range) {
        key_sketch left = sketch_of(ours, range);
        left -= sketch_of(others, range);
        return left.decode().value();
    };
    const auto all = differences_in({});
    BOOST_TEST_REQUIRE(all.size() == 2U);
    for (const key_sketch::difference& each : all) {
        const std::size_t index = ours.find(each.key_hash).value();
        const bool is_missing = mine.at(index).key() == "missing";
        BOOST_TEST((is_missing || mine.at(index).key() == "17"));
        BOOST_TEST(others.find(each.key_hash).has_value() == !is_missing);
        // A range covers all names with one prefix, of any length. Its sketch shows only differences in that range.
        for (unsigned bits = 1; bits <= field_element::bits; bits += 4) {
            const auto near = differences_in(key_range::of(tree_key(each.key_hash), bits));
            BOOST_TEST(std::ranges::count(near, each) == 1);
            BOOST_TEST(
                differences_in({bits, key_range::of(tree_key(each.key_hash), bits).prefix ^ 1}).size() +
                    near.size() <=
                2U);
        }
    }
}

BOOST_AUTO_TEST_CASE(an_index_can_be_limited_to_some_types) {
    type_registry only_sets;
    only_sets.add<text_set>("set");
    object_store few(only_sets, {1, 10});
    object_store many(types(), {2, 20});
    add(few, "basket", "tea");
    copy(few, many);
    many.edit<crdt::pn_counter>("hits", [](auto counter) { counter.increment(); });
    state_index limited(many, key, repair_method::tree_and_sketches, only_sets.ids());
    BOOST_TEST(limited.update());
    BOOST_TEST((limited.summary() == totals_of(few)));
    BOOST_TEST((limited.summary() != totals_of(many)));
}

BOOST_AUTO_TEST_CASE(the_tree_alone_holds_the_sha256_of_each_object) {
    object_store objects(types(), {1, 10});
    add(objects, "basket", "tea");
    state_index all(objects, key, repair_method::tree);
    BOOST_TEST(all.update());
    crdt::byte_writer content;
    objects.at(0).write_content(content);
    const std::uint64_t name = all.key_hash(0).value();
    const digest256 expected =
        sha256({key, std::as_bytes(std::span(&name, 1)), sha256({key, content.bytes()})});
    const digest256 found = all.tree().entries().at(0).value;
    BOOST_TEST(std::ranges::equal(std::span(found).subspan(8), std::span(expected).subspan(8)));
    BOOST_TEST(all.summary().scope != totals_of(objects).scope);
}

BOOST_AUTO_TEST_CASE(a_large_object_is_hashed_only_when_it_has_stopped_changing) {
    object_store objects(types(), {1, 10});
    state_index all(objects, key);
    const auto hash_round = [&] {
        const state_index::totals before = all.summary();
        all.begin_round();
        BOOST_TEST(all.update());
        return all.summary() != before;
    };
    for (int i = 0; i < 10'000; ++i) {
        add(objects, "large", "element " + std::to_string(i));
    }
    hash_round();
    for (int i = 0; i < 5; ++i) {
        add(objects, "large", "new " + std::to_string(i));
        BOOST_TEST(!hash_round());
        add(objects, "small", "new " + std::to_string(i));
        add(objects, "large", "newer " + std::to_string(i));
        BOOST_TEST(hash_round());
    }
    BOOST_TEST(hash_round());
    BOOST_TEST((all.summary() == totals_of(objects)));
}

BOOST_AUTO_TEST_CASE(a_large_set_is_hashed_in_slices_and_again_after_a_change_between_them) {
    object_store mine(types(), {1, 10});
    for (int i = 0; i < 5000; ++i) {
        add(mine, "large", std::to_string(i));
    }
    state_index all(mine, key);
    BOOST_TEST(!all.update(4096));
    add(mine, "large", "0");
    std::size_t turns = 0;
    while (!all.update(4096)) {
        ++turns;
    }
    BOOST_TEST(turns > 10U);
    object_store theirs(types(), {2, 20});
    copy(mine, theirs);
    BOOST_TEST((all.summary() == totals_of(theirs)));
    theirs.edit<text_set>("large", [](auto set) { set.remove("4999"); });
    BOOST_TEST((all.summary() != totals_of(theirs)));
}

BOOST_AUTO_TEST_CASE(the_hash_of_a_large_table_ignores_its_order_and_its_tombstones) {
    object_store mine(types(), {1, 10});
    for (int i = 0; i < 6000; ++i) {
        const std::string name = std::to_string(i);
        mine.edit<ban_list>("bans", [&](auto&& set) { i % 4 == 0 ? set.remove(name) : set.add(name); });
        mine.edit<prices>(
            "prices", [&](auto map) { i % 4 == 0 ? map.remove(name, {1, 0}) : map.put(name, i, {1, 0}); });
    }
    state_index all(mine, key);
    std::size_t turns = 0;
    while (!all.update(4096)) {
        ++turns;
    }
    BOOST_TEST(turns > 24U);
    object_store theirs(types(), {2, 20});
    copy(mine, theirs);
    theirs.compact(0);
    theirs.compact(1);
    BOOST_TEST((all.summary() == totals_of(theirs)));
    const field_element of_bans = all.value_hash(0);
    const field_element of_prices = all.value_hash(1);
    mine.edit<ban_list>("bans", [](auto&& set) { set.remove("1"); });
    mine.edit<prices>("prices", [](auto map) { map.put("1", 2, {2, 0}); });
    BOOST_TEST((all.update() && all.value_hash(0) != of_bans && all.value_hash(1) != of_prices));
}

BOOST_AUTO_TEST_CASE(trap_digest_changes_when_a_merge_changes_the_state) {
    object_store objects(types(), {1, 10});
    state_index all(objects, key);
    state_index::totals before = all.summary();
    const auto changed = [&] {
        BOOST_TEST(all.update());
        return std::exchange(before, all.summary()) != all.summary();
    };
    const auto state_of = [](const std::string& element) {
        text_set made;
        made.add({2, 20}, element);
        return crdt::encode(made);
    };
    const std::uint64_t type = types().at<text_set>().id();
    add(objects, "basket", "tea");
    BOOST_TEST(changed());
    objects.join(type, "basket", state_of("milk"));
    BOOST_TEST(changed());
    (void)objects.join_state(type, "shelf", state_of("salt"));
    BOOST_TEST(changed());
    objects.restore(type, "shelf", state_of("rum"));
    BOOST_TEST(changed());
    BOOST_TEST(!changed());
}

BOOST_AUTO_TEST_CASE(an_index_is_small_and_stays_exact_while_its_objects_disappear) {
    constexpr std::size_t count = 4000;
    object_store objects(types(), {1, 10});
    for (std::size_t index = 0; index < count; ++index) {
        add(objects, std::to_string(index), "tea");
    }
    state_index all(objects, key);
    static_cast<void>(totals_of(objects));
    const std::size_t before = net::testing::heap_in_use_bytes();
    BOOST_TEST(all.update());
    BOOST_TEST(net::testing::heap_in_use_bytes() < before + 32 * count);
    const auto check = [&] {
        BOOST_TEST(all.update());
        BOOST_TEST((all.summary() == totals_of(objects)));
        for (unsigned bits = 0; bits < 7; ++bits) {
            key_sketch expected;
            for (const auto& [key_hash, value_hash] : all.list({bits, 0})) {
                expected.add(key_hash, value_hash);
            }
            BOOST_TEST((sketch_of(all, {bits, 0}) == expected));
        }
    };
    check();
    for (std::size_t index = 100; index < count; ++index) {
        objects.remove(index);
    }
    check();
    const state_index::totals with_removed = all.summary();
    const field_element removed = all.key_hash(100);
    BOOST_TEST((all.find(removed) == std::size_t{100}));
    for (stored_object* const each : objects.sorted_pending()) {
        objects.settle(*each);
    }
    objects.sweep_pending();
    for (std::size_t index = 100; index < count; ++index) {
        BOOST_REQUIRE(objects.collect(index));
    }
    check();
    BOOST_TEST((all.summary() == with_removed));
    BOOST_TEST(!all.find(removed));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
