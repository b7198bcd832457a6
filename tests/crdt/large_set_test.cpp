// Compares a large `or_set` (thousands of elements) with a `std::set`, and with replicas that receive only deltas.
#include <phoenix/crdt/or_set.hpp>

#include "causal_history.hpp"
#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(large_set_test)

namespace {

using testing::alice;
using testing::bob;

std::uint64_t element(std::uint64_t number, const std::uint64_t&) {
    return number * 0x9e37'79b9'7f4a'7c15U;
}

std::string element(std::uint64_t number, const std::string&) {
    return "element " + std::to_string(number);
}

template <class Element>
bool holds_just(const or_set<Element>& found, const std::set<Element>& expected, std::uint64_t range) {
    if (std::set<Element>(found.begin(), found.end()) != expected || found.size() != expected.size()) {
        return false;
    }
    for (std::uint64_t number = 0; number < range; ++number) {
        const Element each = element(number, Element());
        if (found.contains(each) != expected.contains(each)) {
            return false;
        }
    }
    return true;
}

/// Joins the deltas in random order, some of them repeatedly.
template <class Element>
void deliver(or_set<Element>& to, std::vector<or_set<Element>>& deltas, laws::random_source& random) {
    while (!deltas.empty()) {
        const std::size_t which = random.below(deltas.size());
        to.join(deltas[which]);
        if (random.below(4) != 0) {
            if (which + 1 < deltas.size()) {
                deltas[which] = std::move(deltas.back());
            }
            deltas.pop_back();
        }
    }
}

template <class Element>
void agrees_with_a_plain_set() {
    const std::uint64_t seed = testing::random_seed();
    laws::random_source random(seed);
    constexpr std::uint64_t range = 3000;
    or_set<Element> mine;
    or_set<Element> by_deltas;
    or_set<Element> by_delta;
    std::set<Element> expected;
    for (int round = 0; round < 12; ++round) {
        std::vector<or_set<Element>> deltas;
        // Mostly additions in some rounds and mostly removals in others, so that the set grows and shrinks.
        const std::uint64_t additions = round % 4 == 3 ? 1 : 7;
        for (int step = 0; step < 2000; ++step) {
            const Element each = element(random.below(range), Element());
            const replica_id writer = random.below(2) == 0 ? alice : bob;
            if (random.below(10) < additions) {
                deltas.push_back(mine.add(writer, each));
                expected.insert(each);
            } else {
                deltas.push_back(mine.remove(writer, each));
                expected.erase(each);
            }
        }
        if (round == 7) {
            deltas.push_back(mine.clear(alice));
            expected.clear();
        }
        deliver(by_deltas, deltas, random);
        const or_set<Element> missing = mine.delta_since(by_delta.digest());
        BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed << ", round " << round) {
            // The digest contains hashes, so `missing` may repeat removals that `by_delta` already has.
            BOOST_TEST(by_delta.delta_and_merge(missing).leq(missing));
            BOOST_TEST(holds_just(mine, expected, range));
            BOOST_TEST(holds_just(by_deltas, expected, range));
            BOOST_TEST(holds_just(by_delta, expected, range));
            BOOST_TEST((by_deltas == mine && by_delta == mine));
            BOOST_TEST((or_set<Element>(mine) == mine));
            const auto bytes = encode(mine);
            BOOST_TEST((encode(by_deltas) == bytes && encode(by_delta) == bytes));
            or_set<Element> read = decode<or_set<Element>>(bytes);
            BOOST_TEST(holds_just(read, expected, range));
            BOOST_TEST((read == mine));
            // Continue with the deserialized set, to test that later removals find its elements.
            if (round % 2 == 1) {
                by_deltas = std::move(read);
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_large_set_of_numbers_agrees_with_a_std_set) {
    agrees_with_a_plain_set<std::uint64_t>();
}

BOOST_AUTO_TEST_CASE(a_large_set_of_texts_agrees_with_a_std_set) {
    agrees_with_a_plain_set<std::string>();
}

BOOST_AUTO_TEST_CASE(add_makes_the_same_state_and_delta_as_an_editor) {
    or_set<std::uint64_t> direct;
    or_set<std::uint64_t> concurrent;
    for (std::uint64_t number = 0; number < 20; ++number) {
        (void)direct.add(bob, number);
        (void)concurrent.add(alice, number + 10);
    }
    direct.join(concurrent);
    or_set<std::uint64_t> edited = direct;
    // Alice adds elements that were added before by Bob, by both, by herself, and by nobody.
    for (std::uint64_t number = 0; number < 40; ++number) {
        or_set<std::uint64_t> expected;
        edited.edit(alice, expected, [&](auto&& set) { set.add(number); });
        BOOST_TEST((encode(direct.add(alice, number)) == encode(expected)));
        BOOST_TEST((encode(direct) == encode(edited)));
    }
}

BOOST_AUTO_TEST_CASE(a_replica_stays_equal_to_the_writer_when_batches_add_existing_elements_again) {
    const std::uint64_t seed = testing::random_seed();
    laws::random_source random(seed);
    constexpr std::uint64_t range = 3000;
    or_set<std::uint64_t> writer;
    or_set<std::uint64_t> reader;
    for (std::uint64_t number = 0; number < range; ++number) {
        reader.join(writer.add(alice, number));
    }
    for (int round = 0; round < 20; ++round) {
        or_set<std::uint64_t> batch;
        for (int step = 0; step < 100; ++step) {
            writer.edit(alice, batch, [&](auto&& set) { set.add(random.below(range)); });
        }
        writer.edit(alice, batch, [&](auto&& set) { set.remove(random.below(range)); });
        reader.join(batch);
        BOOST_TEST_REQUIRE((reader == writer), "PHOENIX_TEST_SEED=" << seed << ", round " << round);
    }
}

BOOST_AUTO_TEST_CASE(accepts_references_to_its_own_elements) {
    or_set<std::string> mine;
    or_set<std::string> batch;
    mine.edit(alice, batch, [](auto&& set) {
        for (std::uint64_t number = 0; number < 100; ++number) {
            set.add(element(number, std::string()));
        }
    });
    or_set<std::string> theirs = mine;
    while (!mine.empty()) {
        theirs.join(mine.add(alice, *mine.begin()));
        mine.edit(bob, batch, [&](auto&& set) { set.remove(*mine.begin()); });
    }
    theirs.join(batch);
    BOOST_TEST(theirs.empty());
    BOOST_TEST((batch == mine));
}

BOOST_AUTO_TEST_CASE(a_set_accepts_other_replicas_after_a_refused_join) {
    or_set<std::uint64_t> few;
    (void)few.add({1, 1}, 1);
    or_set<std::uint64_t> many;
    for (std::uint64_t node = 2; node <= 65'536; ++node) {
        (void)many.add({node_id(node), 1}, 1);
    }
    BOOST_CHECK_THROW(few.join(many), std::system_error);
    (void)few.add({99'999, 1}, 2);
    BOOST_TEST(few.size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_repeated_dot_is_found_among_close_and_distant_dots) {
    for (const std::uint64_t distance : {1U, 1000U}) {
        std::vector<detail::compact_dot> dots;
        for (std::uint64_t number = 100; number > 0; --number) {
            dots.emplace_back(detail::replica_slot{0}, number * distance);
        }
        BOOST_TEST(!detail::has_duplicates(dots));
        dots.emplace_back(detail::replica_slot{0}, 100 * distance);
        BOOST_TEST(detail::has_duplicates(dots));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace
} // namespace phoenix::crdt
