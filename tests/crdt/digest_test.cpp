// Digests of large states. Such digests contain hashes, because an exact digest would be too large.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/two_phase_set.hpp>

#include "laws_hold.hpp"
#include "refusal.hpp"
#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(digest_test)

namespace {

using testing::alice;
using testing::bob;
using testing::refusal_of;
using testing::says;

using numbers = or_set<std::uint16_t>;
using shelves = or_map<std::uint8_t, or_map_store<std::uint8_t, causal_register_store<std::uint64_t>>>;
using prices = lww_map<std::uint16_t, std::uint64_t>;
using names = two_phase_set<std::uint16_t>;
using page = sequence<std::uint8_t>;

timestamp at(std::uint64_t us) {
    return {us, 0};
}

/// Checks the law `b join a.delta_since(b.digest()) == b join a`. Each step of a history makes up to 300 changes.
template <class T, class Change>
void deltas_are_complete(Change change) {
    const laws::subject<T> of{
        .mutate = [change](T& state, const replica_id& here, laws::random_source& random) {
            T delta;
            edit(state, here, delta, [&](auto&& editor) {
                for (std::uint64_t left = 1 + random.below(300); left > 0; --left) {
                    change(editor, state, random);
                }
            });
            return delta;
        }};
    std::vector<laws::law> all = laws::decomposition_laws(of);
    std::erase_if(all, [](const laws::law& each) { return each.name != "delta_since"; });
    BOOST_TEST_REQUIRE(all.size() == 1U);
    const std::string broken = testing::broken_laws(all, 30);
    BOOST_TEST(broken.empty(), broken);
}

BOOST_AUTO_TEST_CASE(deltas_for_large_sets_are_complete) {
    deltas_are_complete<numbers>([](auto& set, const numbers&, laws::random_source& random) {
        const auto element = static_cast<std::uint16_t>(random.below(150));
        random.one_in(3) ? set.remove(element) : set.add(element);
    });
}

BOOST_AUTO_TEST_CASE(deltas_for_large_nested_maps_are_complete) {
    deltas_are_complete<shelves>([](auto& map, const shelves&, laws::random_source& random) {
        const auto outer = static_cast<std::uint8_t>(random.below(10));
        const auto inner = static_cast<std::uint8_t>(random.below(15));
        if (random.one_in(50)) {
            map.remove(outer);
            return;
        }
        map.update(outer, [&](auto&& shelf) {
            if (random.one_in(4)) {
                shelf.remove(inner);
            } else {
                shelf.update(inner, [&](auto&& price) { price.set(random.next(), at(random.below(9))); });
            }
        });
    });
}

BOOST_AUTO_TEST_CASE(deltas_for_large_texts_are_complete) {
    deltas_are_complete<page>([](auto& text, const page& state, laws::random_source& random) {
        const std::uint64_t index = random.below(state.size() + 1);
        if (index < state.size() && random.one_in(3)) {
            text.erase(index);
        } else {
            text.insert(index, static_cast<std::uint8_t>(random.below(256)));
        }
    });
}

BOOST_AUTO_TEST_CASE(deltas_for_large_maps_and_sets_without_dots_are_complete) {
    deltas_are_complete<prices>([](auto& map, const prices&, laws::random_source& random) {
        const auto key = static_cast<std::uint16_t>(random.below(200));
        const timestamp time = at(random.below(1000));
        random.one_in(4) ? map.remove(key, time) : map.put(key, random.below(3), time);
    });
    deltas_are_complete<names>([](auto& set, const names&, laws::random_source& random) {
        const auto element = static_cast<std::uint16_t>(random.below(400));
        random.one_in(4) ? set.remove(element) : set.add(element);
    });
}

BOOST_AUTO_TEST_CASE(a_digest_with_another_seed_finds_a_difference_hidden_by_a_hash_collision) {
    // With seed 0, Bob's two entries below have equal hashes. Finding such values took about 100,000 tries.
    prices theirs;
    for (std::uint16_t key = 0; key < 20; ++key) {
        (void)theirs.put(alice, key, 0, at(1));
    }
    prices mine = theirs;
    (void)theirs.put(bob, 7, 105'721, at(2));
    (void)mine.put(bob, 7, 19'635, at(2));
    BOOST_TEST(mine.delta_since(theirs.digest(0)).is_bottom());
    theirs.join(mine.delta_since(theirs.digest(1)));
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(the_digest_of_a_large_set_is_small_although_its_dots_are_scattered) {
    or_set<std::uint32_t> theirs;
    for (std::uint32_t element = 0; element < 20'000; ++element) {
        (void)theirs.add(alice, element);
        (void)theirs.remove(alice, element / 3 * 2);
    }
    or_set<std::uint32_t> mine = theirs;
    const std::uint32_t removed = *theirs.begin();
    (void)mine.remove(bob, removed);
    (void)mine.add(bob, 20'000);
    const auto digest = encode(theirs.digest());
    const auto delta = encode(mine.delta_since(decode<causal_digest>(digest)));
    BOOST_TEST(digest.size() < 1000U);
    BOOST_TEST(delta.size() < 1000U);
    BOOST_TEST(encode(theirs).size() > 40'000U);
    theirs.join(decode<or_set<std::uint32_t>>(delta));
    BOOST_TEST((theirs == mine));
}

BOOST_AUTO_TEST_CASE(hostile_digests_are_refused) {
    // The state has seen dots 1 to 9 of replica 1.10. Dots 2 and 3 are live (not removed), as are some of dots 5 to 8.
    const auto good = {1, 1, 1, 10, 1, 0, 8, 77, 2, 1, 2, 0, 7, 1, 2, 3, 4};
    BOOST_TEST(refusal_of<causal_digest>(good).empty());
    BOOST_TEST(says(refusal_of<causal_digest>({1, 1, 1, 10, 1, 0, 8, 77, 1, 1, 18}),
                    "at byte 9: expected live dots that are among the seen ones"));
    BOOST_TEST(says(refusal_of<causal_digest>({1, 1, 1, 10, 1, 0, 8, 77, 1, 8, 3, 1, 2, 3, 4}),
                    "at byte 9: expected live dots that are among the seen ones"));
    BOOST_TEST(says(refusal_of<causal_digest>({1, 1, 1, 10, 1, 0, 8, 77, 9, 0, 0}),
                    "at byte 8: expected no more ranges of live dots"));
    BOOST_TEST(says(refusal_of<causal_digest>({1, 1, 1, 10, 1, 0, 8, 77, 1, 0, 3, 1, 2}),
                    "at byte 11: expected 4 more bytes, found 2"));
    BOOST_TEST(refusal_of<entry_hashes>({1, 1, 77, 1, 2, 3, 4, 1, 2, 3, 4, 1, 2, 3, 4}).empty());
    BOOST_TEST(says(refusal_of<entry_hashes>({1, 2, 77, 1, 2, 3, 4, 1, 2, 3, 4, 1, 2, 3, 4}),
                    "at byte 1: expected no more hashes of entries"));
    BOOST_TEST(says(refusal_of<entry_hashes>({1, 1, 77, 1, 2, 3, 4, 1, 2, 3, 4, 1, 2, 3}),
                    "at byte 11: expected 4 more bytes, found 3"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace
} // namespace phoenix::crdt
