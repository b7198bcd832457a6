#include <phoenix/crdt/append_log.hpp>

#include "laws_hold.hpp"

#include <iterator>
#include <string>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(append_log_test)

namespace {

constexpr replica_id alice{1, 10};
constexpr replica_id bob{2, 10};

using letters = append_log<char>;

[[nodiscard]] std::string text_of(const letters& all) {
    return {all.begin(), all.end()};
}

} // namespace

BOOST_AUTO_TEST_CASE(satisfies_every_law) {
    testing::laws_hold(laws::subject<letters>{
        .mutate = [](letters& all, const replica_id& here, laws::random_source& random) {
            return random.one_in(4) ? all.trim(random.below(3))
                                    : all.append(here, static_cast<char>('a' + random.below(3)));
        }});
}

BOOST_AUTO_TEST_CASE(an_entry_follows_all_that_its_writer_had_seen) {
    letters mine;
    letters theirs;
    (void)theirs.append(bob, 'a');
    (void)theirs.append(bob, 'b');
    mine.join(theirs);
    theirs.join(mine.append(alice, 'c'));
    BOOST_TEST(text_of(theirs) == "abc");
}

BOOST_AUTO_TEST_CASE(an_entry_is_visible_although_the_one_before_it_is_lost) {
    letters mine;
    (void)mine.append(alice, 'a');
    BOOST_TEST(text_of(mine.append(bob, 'b')) == "b");
}

BOOST_AUTO_TEST_CASE(trimming_spares_concurrent_entries_and_is_final) {
    letters mine;
    const letters first = mine.append(alice, 'a');
    (void)mine.append(alice, 'b');
    (void)mine.trim(0);
    mine.join(first);
    mine.join(letters().append(bob, 'x'));
    (void)mine.append(alice, 'c');
    BOOST_TEST(text_of(mine) == "xc");
}

BOOST_AUTO_TEST_CASE(a_copy_shares_the_entries_and_never_changes) {
    letters mine;
    letters theirs;
    std::string expected;
    for (int index = 0; index < 1000; ++index) {
        (void)mine.append(alice, 'a');
        (void)theirs.append(bob, 'b');
        expected += "ab";
    }
    const letters copy = mine;
    (void)mine.append(alice, 'c');
    BOOST_CHECK(&*copy.begin() == &*mine.begin());
    mine.join(theirs);
    BOOST_TEST(text_of(mine) == expected + 'c');
    mine.join(theirs.trim(1));
    BOOST_TEST(mine.size() == 1002U);
    (void)mine.trim(300);
    BOOST_TEST(text_of(mine) == std::string(298, 'a') + "bc");
    BOOST_TEST(*std::prev(mine.end(), 300) == 'a');
    BOOST_TEST(text_of(copy) == std::string(1000, 'a'));
}

BOOST_AUTO_TEST_CASE(the_slices_of_a_growing_log_end_and_contain_its_earlier_state) {
    letters mine;
    for (int index = 0; index < 300; ++index) {
        (void)mine.append(index % 3 == 0 ? alice : bob, 'a');
    }
    (void)mine.trim(290);
    const letters before = mine;
    letters theirs;
    for (slice_cursor at(slice_purpose::transfer); !at.is_done;) {
        const letters part = mine.slice(at);
        BOOST_TEST(part.size() <= at.count);
        theirs.join(part);
        (void)mine.append(alice, 'b');
    }
    BOOST_CHECK(theirs == before);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
