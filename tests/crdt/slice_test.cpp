// Large states in slices (crdt/slice.hpp).
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/two_phase_set.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(slice_test)

namespace {

using words = or_set<std::string>;

constexpr replica_id first_writer{1, 1};
constexpr replica_id second_writer{2, 1};
constexpr std::size_t entries = 5000;

words large_set() {
    words made;
    for (std::size_t i = 0; i < entries; ++i) {
        made.add(i % 7 == 0 ? second_writer : first_writer, std::to_string(i));
    }
    return made;
}

void overwrite(words& set, std::size_t number) {
    set.add(number % 2 == 0 ? first_writer : second_writer, std::to_string(number * 7919 % entries));
}

std::vector<std::vector<std::byte>> contents_of(const words& set) {
    std::vector<std::vector<std::byte>> all;
    for (slice_cursor at(slice_purpose::hash); !at.is_done; at.adapt(all.back().size())) {
        byte_writer out;
        set.slice(at).write_content(out);
        all.push_back(out.take());
    }
    return all;
}

/// Joins the slices of a large state. Calls `change` after each.
template <class T, class Change>
T transferred(const T& state, Change change) {
    BOOST_TEST(state.is_large(slice_purpose::transfer));
    T copy;
    for (slice_cursor at(slice_purpose::transfer); !at.is_done; at.adapt(0), change()) {
        const std::vector<std::byte> bytes = encode(state.slice(at));
        BOOST_TEST_REQUIRE(bytes.size() < 10'000U);
        copy.join(decode<T>(bytes));
    }
    return copy;
}

struct shop {
    two_phase_set<std::string> tickets;
    words few;
    lww_map<std::string, int> prices;
    grow_set<std::string> guests;

    static constexpr auto fields() {
        return std::tuple(field("tickets", &shop::tickets), field("few", &shop::few),
                          field("prices", &shop::prices), field("guests", &shop::guests));
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(an_overwritten_entry_is_never_missing_at_the_receiver) {
    words mine = large_set();
    words lagging = mine;
    std::size_t writes = 0;
    while (writes < 2000) {
        overwrite(mine, writes++);
    }
    const words before = mine;
    words fresh;
    for (slice_cursor at(slice_purpose::transfer); !at.is_done; at.adapt(0)) {
        const words part = mine.slice(at);
        BOOST_TEST(part.size() < 600U);
        BOOST_TEST(part.leq(mine));
        fresh.join(part);
        lagging.join(part);
        BOOST_TEST(lagging.size() == entries);
        BOOST_TEST((!at.is_done || fresh == mine));
        for (int i = 0; i < 20; ++i) {
            overwrite(mine, writes++);
        }
    }
    BOOST_TEST(fresh.size() == entries);
    BOOST_TEST(before.leq(fresh));
    BOOST_TEST(before.leq(lagging));
}

BOOST_AUTO_TEST_CASE(slices_end_although_the_state_grows_faster_than_they_advance) {
    words mine;
    slice_cursor at(slice_purpose::transfer);
    at.count = 1;
    for (int turn = 0; turn < 30 && !at.is_done; ++turn) {
        for (int i = 0; i < 50; ++i) {
            mine.add(first_writer, std::to_string(mine.size()));
        }
        (void)mine.slice(at);
    }
    BOOST_TEST(at.is_done);
}

BOOST_AUTO_TEST_CASE(a_state_can_be_cleared_between_slices) {
    words mine = large_set();
    slice_cursor at(slice_purpose::transfer);
    words theirs = mine.slice(at);
    mine.clear(first_writer);
    while (!at.is_done) {
        theirs.join(mine.slice(at));
    }
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(the_number_of_slices_does_not_grow_with_the_history) {
    words mine = large_set();
    causal_context history;
    history.insert(first_writer, entries, std::uint64_t{1} << 40);
    std::vector<std::byte> removals = encode(history);
    removals.push_back(std::byte{0}); // an empty store
    mine.join(decode<words>(removals));
    mine.add(first_writer, "tea");
    words theirs;
    slice_cursor at(slice_purpose::transfer);
    for (int turn = 0; turn < 100 && !at.is_done; ++turn, at.adapt(0)) {
        theirs.join(mine.slice(at));
    }
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(equal_content_gives_equal_slices_whatever_the_layout_and_history) {
    const words mine = large_set();
    words theirs;
    theirs.add({3, 1}, "tea");
    theirs.join(decode<words>(encode(mine)));
    BOOST_TEST((contents_of(theirs) != contents_of(mine)));
    theirs.remove({3, 1}, "tea");
    BOOST_TEST((contents_of(theirs) == contents_of(mine)));
}

BOOST_AUTO_TEST_CASE(one_small_slice_collects_as_much_as_the_whole_state) {
    words mine = large_set();
    mine.add({3, 1}, "tea");
    mine.remove({3, 1}, "tea");
    slice_cursor at(slice_purpose::collect);
    const words outline = decode<words>(encode(mine.slice(at)));
    BOOST_TEST(outline.size() == 2U);
    mine.collect(outline, first_writer);
    BOOST_TEST((mine == large_set()));
}

BOOST_AUTO_TEST_CASE(only_the_last_slice_of_a_transfer_has_the_deadline) {
    expiring<words> mine;
    mine.change(first_writer, 0, [](words& set) { return set = large_set(); });
    mine.expire_at(first_writer, 7);
    BOOST_TEST(mine.is_large(slice_purpose::transfer));
    for (slice_cursor at(slice_purpose::transfer); !at.is_done; at.adapt(0)) {
        const std::uint64_t deadline = mine.slice(at).deadline();
        BOOST_TEST((deadline == 7) == at.is_done);
    }
}

BOOST_AUTO_TEST_CASE(the_slices_of_a_record_contain_all_fields_although_they_change) {
    record<shop> mine;
    std::size_t next = 0;
    const auto write = [&] {
        const std::string key = std::to_string(next++);
        const std::string earlier = std::to_string(next / 8);
        mine.update(&shop::guests, [&](auto& set) { return set.add(first_writer, key); });
        mine.update(&shop::tickets, [&](auto& set) { return set.add(first_writer, key); });
        mine.update(&shop::tickets, [&](auto& set) { return set.remove(first_writer, earlier); });
        mine.update(&shop::prices, [&](auto& map) { return map.put(first_writer, key, 1, {1, 0}); });
        mine.update(&shop::prices, [&](auto& map) { return map.remove(first_writer, earlier, {2, 0}); });
    };
    mine.update(&shop::few, [](words& set) { return set.add(first_writer, "tea"); });
    while (next < entries) {
        write();
    }
    const record<shop> before = mine;
    const record<shop> copy = transferred(mine, write);
    BOOST_TEST((before.leq(copy) && copy.leq(mine)));

    slice_cursor at(slice_purpose::collect);
    lww_map<std::string, int> prices = mine->prices;
    const record<shop> outline = mine.slice(at);
    prices.collect(outline->prices, first_writer);
    BOOST_TEST((at.is_done && outline->prices.size() == 1 && prices.tombstones() == 0));
}

BOOST_AUTO_TEST_CASE(the_small_fields_of_a_record_are_as_new_as_its_large_set) {
    record<shop> mine;
    mine.update(&shop::few, [](words& set) { return set = large_set(); });
    int writes = 0;
    record<shop> copy;
    for (slice_cursor at(slice_purpose::transfer); !at.is_done; at.adapt(0)) {
        const auto add = [key = "new " + std::to_string(++writes)](auto& set) {
            return set.add(first_writer, key);
        };
        mine.update(&shop::tickets, add);
        mine.update(&shop::few, add);
        mine.update(&shop::guests, add);
        copy.join(mine.slice(at));
    }
    BOOST_TEST((copy == mine));
}

BOOST_AUTO_TEST_CASE(a_scan_ends_although_the_table_grows_faster_than_it_advances) {
    grow_set<std::string> mine;
    slice_cursor at(slice_purpose::transfer);
    for (int turn = 0; turn < 20 && !at.is_done; ++turn) {
        for (int i = 0; i < 160; ++i) {
            mine.add(first_writer, std::to_string(mine.size()));
        }
        (void)mine.slice(at);
    }
    BOOST_TEST(at.is_done);
}

BOOST_AUTO_TEST_CASE(a_large_set_in_a_map_of_few_keys_has_slices) {
    or_map<std::string, or_set_store<std::string>> mine;
    for (std::size_t i = 0; i < 2 * entries; ++i) {
        mine.update(first_writer, i % 2 == 0 ? "large" : std::to_string(i % 20),
                    [&](auto set) { set.add(std::to_string(i)); });
    }
    BOOST_TEST((transferred(mine, [] {}) == mine));
}

BOOST_AUTO_TEST_CASE(a_large_map_of_counters_keeps_track_of_its_garbage) {
    or_map<std::string, resettable_counter_store> mine;
    for (std::size_t i = 0; i < entries; ++i) {
        mine.update(first_writer, std::to_string(i), [](auto counter) { counter.increment(); });
    }
    BOOST_TEST((mine.is_large(slice_purpose::hash) && !mine.has_garbage()));
    mine.remove({9, 1}, "7");
    auto theirs = transferred(mine, [] {});
    BOOST_TEST((mine.has_garbage() && theirs.has_garbage()));
    theirs.join(mine.tidy(first_writer));
    mine.collect(mine, first_writer);
    theirs.collect(theirs, first_writer);
    BOOST_TEST((!mine.has_garbage() && !theirs.has_garbage() && mine == theirs));
}

BOOST_AUTO_TEST_CASE(a_large_set_reuses_the_slots_of_forgotten_writers) {
    words mine = large_set();
    for (std::uint64_t start = 1; start <= 100; ++start) {
        // One delta brings a new writer, and a forgotten one that returns.
        words delta = words().add({3, start + 1}, "tea");
        delta.join(words().add({3, start}, "rum"));
        mine.join(delta);
        BOOST_TEST_REQUIRE((delta.leq(mine) && mine.size() == entries + 2));
        mine.remove(first_writer, "tea");
        mine.remove(first_writer, "rum");
        mine.collect(mine, first_writer);
    }
    BOOST_TEST(mine.context().slot_count() <= 10U);
    BOOST_TEST((mine == large_set() && encode(mine) == encode(large_set())));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
