#include <phoenix/crdt/append_log.hpp>

#include "laws_hold.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <set>
#include <string>
#include <tuple>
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

/// Returns the next entries, after a "!" if there is a gap. Passes the cursor through its encoding.
[[nodiscard]] std::string read_on(const letters& all, log_cursor& cursor, std::size_t limit = 1000) {
    const letters::page page = decode<letters>(encode(all)).since(cursor, limit);
    cursor = decode<log_cursor>(encode(page.next));
    return (page.has_gap ? "!" : "") + std::string(page.entries.begin(), page.entries.end());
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

BOOST_AUTO_TEST_CASE(a_cursor_gets_the_entries_that_sort_into_the_middle_on_any_replica) {
    letters mine;
    letters cut_off;
    for (const char letter : {'a', 'b', 'c'}) {
        (void)mine.append(alice, letter);
    }
    (void)cut_off.append(bob, 'x');
    log_cursor cursor;
    BOOST_TEST(read_on(mine, cursor, 2) == "ab");
    BOOST_TEST(read_on(letters(), cursor) == "");
    mine.join(cut_off);
    BOOST_TEST(text_of(mine) == "axbc");
    BOOST_TEST(read_on(mine, cursor) == "xc");
    BOOST_TEST(read_on(cut_off, cursor) == "");
    BOOST_TEST(read_on(mine, cursor) == "");
}

BOOST_AUTO_TEST_CASE(an_entry_that_was_overtaken_is_neither_skipped_nor_trimmed_unseen) {
    letters writer;
    const std::array deltas{writer.append(alice, 'a'), writer.append(alice, 'b'), writer.append(alice, 'c')};
    letters mine = deltas[0];
    mine.join(deltas[2]);
    log_cursor cursor;
    BOOST_TEST(read_on(mine, cursor) == "ac");
    (void)mine.trim(cursor);

    log_cursor other = cursor;
    letters emptied = mine;
    (void)emptied.trim(0);
    BOOST_TEST(read_on(emptied, other) == "!");

    mine.join(deltas[1]);
    BOOST_TEST(read_on(mine, cursor) == "b");
    (void)mine.trim(cursor);
    BOOST_TEST(mine.empty());
    BOOST_CHECK(cursor == writer.since({}).next);
}

BOOST_AUTO_TEST_CASE(a_late_entry_that_is_trimmed_at_once_is_a_gap_even_after_collection) {
    letters mine;
    for (int index = 0; index < 200; ++index) {
        (void)mine.append(alice, 'a');
    }
    log_cursor cursor = mine.since({}).next;
    mine.join(letters().append(bob, 'x'));
    letters inbox = mine;
    (void)inbox.trim(cursor);
    BOOST_TEST(text_of(inbox) == "x");

    (void)mine.trim(100);
    mine.collect(mine, alice);
    BOOST_TEST(!mine.has_garbage());
    BOOST_TEST(read_on(mine, cursor) == "!");
    BOOST_TEST(read_on(mine, cursor) == "");
}

BOOST_AUTO_TEST_CASE(a_cursor_outlasts_removal_collection_and_a_new_log) {
    dot_clock clock{.writer = alice};
    const dot_clock::scope writing(clock);
    letters writer;
    letters reader = writer.append(alice, 'a');
    log_cursor cursor;
    BOOST_TEST(read_on(reader, cursor) == "a");
    reader.join(writer.append(alice, 'b'));
    reader.join(writer.remove_all(alice));
    reader.collect(reader, bob);
    BOOST_TEST_REQUIRE(reader.is_bottom());
    reader.join(writer.append(alice, 'c'));
    BOOST_TEST(read_on(reader, cursor) == "!c");

    (void)writer.trim(cursor);
    writer.collect(writer, alice);
    letters again;
    clock.close();
    (void)again.append(alice, 'd');
    (void)again.append(bob, 'e');
    BOOST_TEST(read_on(again, cursor) == "de");
}

BOOST_AUTO_TEST_CASE(a_mark_is_kept_for_its_retention_and_a_copy_follows_without_a_clock) {
    letters mine;
    (void)mine.append(alice, 'a');
    (void)mine.remove_all(alice);
    letters copy = mine;
    const auto collect_at = [&](std::uint64_t now) {
        detail::mark_retention retention{.now = now, .length = 100};
        {
            const detail::mark_retention::scope keeping(retention);
            mine = decode<letters>(encode(mine));
            copy.join(decode<letters>(encode(mine.collect(mine, alice))));
        }
        BOOST_TEST(copy.collect(copy, alice).is_bottom());
        return retention.next_due;
    };
    BOOST_TEST(collect_at(1000) == 1101U);
    BOOST_TEST(collect_at(1100) == 1101U);
    BOOST_TEST((mine.since({}).has_gap && copy == mine));

    // A higher mark has its own time, in whichever order the two meet.
    letters higher;
    (void)higher.append(alice, 'a');
    (void)higher.append(alice, 'b');
    (void)higher.remove_all(alice);
    const letters lower = mine;
    BOOST_TEST((lower.leq(higher) && !higher.leq(lower)));
    mine.join(higher);
    copy = higher;
    copy.join(lower);
    BOOST_TEST((encode(mine) == encode(higher) && encode(copy) == encode(higher)));
    BOOST_TEST(collect_at(1101) == 1202U);

    BOOST_TEST(collect_at(1202) == detail::mark_retention::forever);
    BOOST_TEST(copy.is_bottom());
    (void)collect_at(1202);
    BOOST_TEST(mine.is_bottom());
}

BOOST_AUTO_TEST_CASE(a_reader_that_changes_replicas_gets_each_entry_once_or_a_gap) {
    using numbers = append_log<int>;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        laws::random_source random(seed);
        std::array<numbers, 3> replicas;
        std::vector<numbers> deltas(1);
        std::set<int> seen;
        log_cursor cursor;
        bool has_gap = false;
        const auto read = [&](const numbers& from, std::size_t limit) {
            const numbers::page page = from.since(cursor, limit);
            for (const int each : page.entries) {
                BOOST_TEST_REQUIRE(seen.insert(each).second);
            }
            has_gap = has_gap || page.has_gap;
            cursor = page.next;
        };
        std::size_t written = 0;
        for (int step = 0; step < 60; ++step) {
            const std::size_t index = random.below(replicas.size());
            numbers& log = replicas[index];
            if (random.one_in(3)) {
                deltas.push_back(log.append(laws::replica_number(index), static_cast<int>(written++)));
            } else if (random.one_in(2)) {
                log.join(deltas[random.below(deltas.size())]);
            } else if (!random.one_in(4)) {
                read(log, 1 + random.below(3));
            } else {
                deltas.push_back(seed % 2 == 0 ? log.trim(cursor) : log.trim(2 + random.below(8)));
            }
        }
        for (const numbers& each : deltas) {
            replicas[0].join(each);
        }
        read(replicas[0], written);
        BOOST_TEST(has_gap == (seen.size() < written));
        BOOST_TEST((seed % 2 == 1 || !has_gap));
    }
}

BOOST_AUTO_TEST_CASE(malformed_cursors_and_links_are_refused) {
    using runs = std::vector<std::tuple<replica_id, std::uint64_t, std::uint64_t>>;
    BOOST_CHECK_NO_THROW((void)decode<log_cursor>(encode(runs{{alice, 0, 2}, {alice, 3, 4}})));
    BOOST_CHECK_THROW((void)decode<log_cursor>(encode(runs{{alice, 0, 2}, {alice, 2, 4}})), decode_error);
    BOOST_CHECK_THROW((void)decode<log_cursor>(encode(runs{{alice, 2, 2}})), decode_error);
    std::vector<std::byte> bytes = encode(append_log<bool>().append(alice, true));
    for (const std::byte distance : {std::byte{0}, std::byte{2}}) {
        bytes.end()[-2] = distance;
        BOOST_CHECK_THROW((void)decode<append_log<bool>>(bytes), decode_error);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
