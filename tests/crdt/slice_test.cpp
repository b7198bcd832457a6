// Large states in slices (crdt/slice.hpp).
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/slice.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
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
    const words removal = mine.clear(first_writer);
    while (!at.is_done) {
        theirs.join(mine.slice(at));
    }
    BOOST_TEST((theirs.context() == mine.context()));
    theirs.join(removal);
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

BOOST_AUTO_TEST_CASE(every_slice_has_the_deadline) {
    expiring<words> mine;
    mine.change(first_writer, 0, [](words& set) { return set = large_set(); });
    mine.expire_at(first_writer, 7);
    BOOST_TEST(mine.is_large(slice_purpose::transfer));
    for (slice_cursor at(slice_purpose::transfer); !at.is_done; at.adapt(0)) {
        BOOST_TEST(mine.slice(at).deadline() == 7U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
