// Replicas of a sequence collect tombstones at different times, and still read like replicas that never collect.
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/sequence.hpp>

#include "laws_hold.hpp"
#include "replicas.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(sequence_gc_test)

namespace {

using testing::alice;
using testing::bob;
using page = sequence<char>;

[[nodiscard]] std::vector<std::byte> content_of(const page& text) {
    byte_writer out;
    write_content(out, text);
    return out.take();
}

page edit_at_random(page& text, const replica_id& here, laws::random_source& random) {
    std::string expected = text.text();
    const std::uint64_t size = text.size();
    const std::uint64_t index = random.one_in(3) ? random.below(2) * size : random.below(size + 1);
    page delta;
    if (random.one_in(50)) {
        delta = text.remove_all(here);
        expected.clear();
    } else if (random.below(20) < size) {
        delta = text.erase(here, index, std::min(1 + random.below(4), size - index));
        expected.erase(index, size - text.size());
    } else {
        const std::string typed(1 + random.below(3), static_cast<char>('a' + random.below(26)));
        delta = text.insert(here, index, typed);
        expected.insert(index, typed);
    }
    BOOST_REQUIRE_EQUAL(text.text(), expected);
    return decode<page>(encode(delta));
}

/// Three replicas that write, exchange deltas in any order, and collect whenever gc.hpp allows it.
class history {
public:
    explicit history(std::uint64_t seed) : random_(seed) {}

    void step() {
        const std::size_t who = random_.below(all_.size());
        replica& mine = all_[who];
        const replica& other = all_[random_.below(all_.size())];
        if (random_.one_in(2)) {
            deltas_.push_back(edit_at_random(mine.text, laws::replica_number(who), random_));
            mine.oracle.join(deltas_.back());
        } else if (random_.one_in(2)) {
            advance_collection(who);
        } else if (random_.one_in(4)) {
            mine.text.join(random_.one_in(2) ? other.text : other.text.delta_since(mine.text.digest()));
            mine.oracle.join(other.oracle);
        } else if (mine.joined < deltas_.size()) {
            deliver(mine, mine.joined + random_.below(deltas_.size() - mine.joined));
        }
    }

    void finish() {
        // Any mixture of the replicas' states will do for a new replica.
        page newcomer;
        for (replica& each : all_) {
            catch_up(each, deltas_.size());
            for (const page& part : each.text.decompose()) {
                newcomer.join(random_.one_in(3) ? part : page());
            }
        }
        for (replica& each : all_) {
            newcomer.join(each.text);
            BOOST_REQUIRE(content_of(newcomer) == content_of(each.oracle));
            each.text.collect(each.text, alice);
            BOOST_REQUIRE(!each.text.has_garbage());
            BOOST_REQUIRE_LE(each.text.passage_count(), 4 * each.text.size());
        }
    }

private:
    struct replica {
        page text;
        /// Joins the same deltas, and never collects.
        page oracle;
        /// All earlier deltas have been joined, and are not delivered again.
        std::size_t joined = 0;
        page stable;
        /// The steps of the present collection so far, and the number of deltas that its barrier waits for.
        std::size_t steps = 0;
        std::size_t awaited = 0;
    };

    void deliver(replica& to, std::size_t index) {
        to.text.join(deltas_[index]);
        to.oracle.join(deltas_[index]);
    }

    void catch_up(replica& each, std::size_t until) {
        for (; each.joined < until; ++each.joined) {
            deliver(each, each.joined);
        }
        BOOST_REQUIRE_EQUAL(each.text.text(), each.oracle.text());
        BOOST_REQUIRE(content_of(each.text) == content_of(each.oracle));
    }

    /// Copies the state, passes one of two barriers, or collects.
    void advance_collection(std::size_t who) {
        replica& mine = all_[who];
        if (const std::size_t step = mine.steps++ % 4; step == 0) {
            slice_cursor outline(slice_purpose::collect);
            mine.stable = decode<page>(encode(random_.one_in(2) ? mine.text : mine.text.slice(outline)));
        } else if (step < 3) {
            std::ranges::for_each(all_, [&](replica& each) { catch_up(each, mine.awaited); });
        } else {
            page decoded = decode<page>(encode(mine.text));
            decoded.collect(mine.stable, laws::replica_number(who));
            BOOST_REQUIRE(mine.text.collect(mine.stable, laws::replica_number(who)).is_bottom());
            BOOST_REQUIRE(encode(decoded) == encode(mine.text));
        }
        mine.awaited = deltas_.size();
    }

    laws::random_source random_;
    std::array<replica, 3> all_;
    std::vector<page> deltas_;
};

} // namespace

BOOST_AUTO_TEST_CASE(random_histories_read_like_those_without_collection) {
    const std::uint64_t first = testing::random_seed();
    for (std::uint64_t index = 0; index < testing::cases_wanted(); ++index) {
        BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << first + index);
        history played(first + index);
        for (int step = 0; step < 200; ++step) {
            played.step();
        }
        played.finish();
    }
}

BOOST_AUTO_TEST_CASE(replicas_agree_on_the_insertions_of_one_that_missed_a_collection) {
    const std::uint64_t first = testing::random_seed();
    for (std::uint64_t index = 0; index < testing::cases_wanted(); ++index) {
        BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << first + index);
        laws::random_source random(first + index);
        page mine;
        page absent;
        for (int step = 0; step < 40; ++step) {
            const page delta = edit_at_random(mine, alice, random);
            absent.join(step < 25 ? delta : page());
        }
        page theirs = mine;
        mine.collect(mine, alice);
        for (int step = 0; step < 5; ++step) {
            const page late = edit_at_random(absent, bob, random);
            mine.join(late);
            theirs.join(late);
        }
        if (random.one_in(2)) {
            theirs.join(mine.collect(mine, alice));
            BOOST_REQUIRE_EQUAL(mine.size(), theirs.size());
        }
        while (!mine.leq(theirs) || !theirs.leq(mine)) {
            mine.join(theirs);
            theirs.join(mine);
        }
        BOOST_REQUIRE(content_of(mine) == content_of(theirs));
    }
}

BOOST_AUTO_TEST_CASE(a_queue_forgets_its_erased_ancestors_and_their_writers) {
    for (const bool appends : {true, false}) {
        page queue;
        for (std::uint64_t item = 0; item < 3000; ++item) {
            (void)queue.insert({1, 1 + item / 3}, appends ? queue.size() : 0, 'x');
            if (queue.size() > 10) {
                (void)queue.erase(alice, appends ? 0 : 10);
            }
        }
        BOOST_TEST(queue.has_garbage());
        queue.collect(queue, alice);
        BOOST_TEST(queue.size() == 10U);
        BOOST_TEST(queue.context().count() == 11U);
        BOOST_TEST(queue.context().slot_count() == 5U);
    }
}

BOOST_AUTO_TEST_CASE(many_collected_tombstones_are_freed_in_steps) {
    page queue;
    for (int item = 0; item < 50'000; ++item) {
        (void)queue.insert(alice, 0, 'x');
    }
    (void)queue.erase(alice, 3, queue.size() - 3);
    reclaimer garbage;
    const reclaimer::scope deferring(garbage);
    queue.collect(queue, alice);
    while (garbage.free_some()) {
    }
    BOOST_TEST(garbage.steps() == 3U);
    BOOST_TEST(queue.text() == "xxx");
}

BOOST_AUTO_TEST_CASE(typing_stays_one_run_while_other_objects_advance_the_clock) {
    dot_clock clock{.writer = alice};
    const dot_clock::scope writing(clock);
    page text;
    for (int letter = 0; letter < 20; ++letter) {
        (void)text.insert(alice, text.size(), 'x');
        clock.last += 7;
        clock.close();
    }
    BOOST_TEST(text.passage_count() == 1U);
}

BOOST_AUTO_TEST_CASE(a_decoded_sequence_does_not_reuse_a_collected_number) {
    dot_clock clock{.writer = alice};
    const dot_clock::scope writing(clock);
    page mine;
    (void)mine.insert(alice, 0, "cat");
    (void)mine.erase(alice, 2);
    page theirs = mine;
    clock.close();
    mine.collect(mine, alice);
    mine = decode<page>(encode(mine));
    theirs.join(mine.insert(alice, 2, 'r'));
    BOOST_TEST(theirs.text() == "car");
}

BOOST_AUTO_TEST_CASE(a_replaced_letter_stays_before_text_that_was_appended_concurrently) {
    page mine;
    (void)mine.insert(alice, 0, "cat");
    page theirs = mine;
    (void)mine.erase(alice, 2);
    (void)mine.insert(alice, 2, 'r');
    mine.join(theirs.insert(bob, 3, " door"));
    BOOST_TEST(mine.text() == "car door");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
