#include <phoenix/crdt/version_vector.hpp>

#include "laws_hold.hpp"
#include "refusal.hpp"

#include <limits>
#include <map>
#include <ranges>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(version_vector_test)

namespace {

using laws::random_source;
using testing::is_refused;
using testing::laws_hold;
using testing::refusal_of;
using testing::says;

constexpr replica_id alice{1, 10};
constexpr replica_id bob{2, 10};
constexpr replica_id carol{3, 10};
constexpr auto highest = std::numeric_limits<std::uint64_t>::max();

static_assert(decomposable<version_vector> && explainable<version_vector>);
static_assert(std::ranges::forward_range<version_vector>);

version_vector vector_of(std::initializer_list<version_vector::entry> entries) {
    byte_writer out;
    std::map<replica_id, std::uint64_t> sorted;
    for (const auto& each : entries) {
        sorted[each.replica] = each.counter;
    }
    out.write_varint(sorted.size());
    const replica_id* previous = nullptr;
    for (const auto& [replica, counter] : sorted) {
        detail::write_replica(out, replica, previous);
        out.write_varint(counter);
        previous = &replica;
    }
    byte_reader in(out.bytes());
    return version_vector::read(in);
}

laws::subject<version_vector> ticks(std::uint64_t incarnations) {
    return {
        .mutate = [incarnations](version_vector& mine, const replica_id& here, laws::random_source& random) {
            const replica_id life{here.node, here.incarnation + random.below(incarnations)};
            const version_vector before = mine;
            if (random.one_in(3)) {
                version_vector other;
                other.tick({node_id(random.below(20)), 5});
                mine.receive(life, other);
            } else {
                mine.tick(life);
            }
            return mine.delta_since(before);
        }};
}

} // namespace

BOOST_AUTO_TEST_CASE(satisfies_every_law) {
    laws_hold(ticks(1));
    laws_hold(ticks(9));
}

BOOST_AUTO_TEST_CASE(a_tick_counts_one_event_of_one_replica) {
    version_vector mine;
    BOOST_TEST(mine.at(alice) == 0U);
    BOOST_TEST(mine.tick(alice) == 1U);
    BOOST_TEST(mine.tick(alice) == 2U);
    BOOST_TEST(mine.tick(bob) == 1U);
    BOOST_TEST(mine.at(alice) == 2U);
    BOOST_TEST(mine.size() == 2U);
}

BOOST_AUTO_TEST_CASE(advance_raises_one_counter_and_never_lowers_it) {
    version_vector mine;
    mine.advance(alice, 0);
    BOOST_TEST(mine.empty());
    mine.advance(alice, 5);
    mine.advance(alice, 3);
    BOOST_TEST(mine.at(alice) == 5U);
    BOOST_TEST(mine.tick(alice) == 6U);
}

BOOST_AUTO_TEST_CASE(merge_takes_the_higher_counter_of_each_replica) {
    version_vector mine = vector_of({{alice, 5}, {carol, 1}});
    mine.merge(vector_of({{alice, 3}, {bob, 4}}));
    BOOST_TEST((mine == vector_of({{alice, 5}, {bob, 4}, {carol, 1}})));
}

BOOST_AUTO_TEST_CASE(receive_merges_and_then_ticks) {
    version_vector sender;
    sender.tick(alice);
    version_vector mine;
    BOOST_TEST(mine.receive(bob, sender) == 1U);
    BOOST_TEST((mine == vector_of({{alice, 1}, {bob, 1}})));
    BOOST_TEST(sender.happens_before(mine));
    // If the receiver was restored from a backup, the received vector may have a higher counter for the receiver.
    BOOST_TEST(mine.receive(bob, vector_of({{bob, 7}})) == 8U);
}

BOOST_AUTO_TEST_CASE(vectors_are_either_equal_or_ordered_or_concurrent) {
    const version_vector none;
    const auto one = vector_of({{alice, 1}});
    const auto two = vector_of({{alice, 2}});
    const auto both = vector_of({{alice, 1}, {bob, 1}});
    const auto last = vector_of({{carol, 1}});
    BOOST_TEST((none.compare(none) == clock_order::equal));
    BOOST_TEST((both.compare(both) == clock_order::equal));
    BOOST_TEST((none.compare(one) == clock_order::less));
    BOOST_TEST((one.compare(none) == clock_order::greater));
    BOOST_TEST((one.compare(two) == clock_order::less));
    BOOST_TEST((two.compare(one) == clock_order::greater));
    BOOST_TEST((one.compare(both) == clock_order::less));
    BOOST_TEST((both.compare(one) == clock_order::greater));
    BOOST_TEST((two.compare(both) == clock_order::concurrent));
    BOOST_TEST((both.compare(two) == clock_order::concurrent));
    BOOST_TEST((both.compare(last) == clock_order::concurrent));
    BOOST_TEST((last.compare(both) == clock_order::concurrent));
    BOOST_TEST(one.happens_before(two));
    BOOST_TEST(!two.happens_before(one));
    BOOST_TEST(!one.happens_before(one));
    BOOST_TEST(!one.concurrent(one));
    BOOST_TEST(two.concurrent(both));
    BOOST_TEST(!one.concurrent(both));
}

BOOST_AUTO_TEST_CASE(compare_agrees_with_a_simple_reference_model) {
    random_source random(testing::random_seed());
    BOOST_TEST_MESSAGE("PHOENIX_TEST_SEED=" << testing::random_seed());
    for (std::size_t run = 0; run < testing::cases_wanted(); ++run) {
        std::map<replica_id, std::uint64_t> plain[2];
        version_vector vectors[2];
        for (int i = 0; i < 12; ++i) {
            const std::size_t which = random.below(2);
            const replica_id replica{node_id(random.below(4)), random.below(2)};
            ++plain[which][replica];
            vectors[which].tick(replica);
            if (random.one_in(4)) {
                for (const auto& [each, counter] : plain[1 - which]) {
                    plain[which][each] = std::max(plain[which][each], counter);
                }
                vectors[which].merge(vectors[1 - which]);
            }
        }
        bool less = false;
        bool greater = false;
        for (std::uint64_t node = 0; node < 4; ++node) {
            for (std::uint64_t life = 0; life < 2; ++life) {
                const std::uint64_t mine = plain[0][{node_id(node), life}];
                const std::uint64_t theirs = plain[1][{node_id(node), life}];
                BOOST_TEST_REQUIRE(vectors[0].at({node_id(node), life}) == mine);
                less = less || mine < theirs;
                greater = greater || mine > theirs;
            }
        }
        const auto expected = less && greater ? clock_order::concurrent
                              : less          ? clock_order::less
                              : greater       ? clock_order::greater
                                              : clock_order::equal;
        BOOST_TEST_REQUIRE((vectors[0].compare(vectors[1]) == expected));
        BOOST_TEST_REQUIRE((vectors[0].leq(vectors[1]) == !greater));
    }
}

BOOST_AUTO_TEST_CASE(entries_are_sorted_by_replica_id) {
    version_vector mine;
    for (const std::uint64_t node : {7U, 3U, 9U, 1U, 5U, 8U}) {
        mine.tick({node_id(node), 2});
        mine.tick({node_id(node), 1});
    }
    std::vector<replica_id> seen;
    for (const auto& [replica, counter] : mine) {
        BOOST_TEST(counter == 1U);
        seen.push_back(replica);
    }
    BOOST_TEST(seen.size() == 12U);
    BOOST_TEST(std::ranges::is_sorted(seen));
}

BOOST_AUTO_TEST_CASE(vectors_with_many_entries_are_merged_correctly) {
    version_vector even;
    version_vector odd;
    version_vector all;
    for (std::uint64_t node = 0; node < 200; ++node) {
        (node % 2 == 0 ? even : odd).tick({node_id(node), 1});
        all.tick({node_id(node), 1});
    }
    version_vector mine = even;
    mine.merge(odd);
    BOOST_TEST((mine == all));
    odd.merge(all);
    BOOST_TEST((odd == all));
    all.merge(all);
    BOOST_TEST((odd == all));
}

BOOST_AUTO_TEST_CASE(a_counter_at_its_maximum_cannot_advance) {
    version_vector mine = vector_of({{alice, highest}});
    BOOST_TEST(is_refused(errc::counter_overflow, [&] { mine.tick(alice); }));
    version_vector fresh;
    BOOST_TEST(is_refused(errc::counter_overflow, [&] { fresh.receive(alice, mine); }));
    BOOST_TEST(fresh.empty());
    BOOST_TEST(mine.tick(bob) == 1U);
}

BOOST_AUTO_TEST_CASE(prune_keeps_only_the_given_replicas) {
    version_vector mine = vector_of({{alice, 1}, {bob, 2}, {carol, 3}});
    const std::vector<replica_id> keep{carol, {9, 9}, alice};
    BOOST_TEST(mine.prune(keep) == 1U);
    BOOST_TEST((mine == vector_of({{alice, 1}, {carol, 3}})));
    BOOST_TEST(mine.prune(keep) == 0U);
    BOOST_TEST(mine.prune({}) == 2U);
    BOOST_TEST(mine.empty());
}

BOOST_AUTO_TEST_CASE(pruning_preserves_the_causal_order_only_if_both_vectors_are_pruned) {
    version_vector older = vector_of({{alice, 1}, {bob, 4}});
    version_vector newer = vector_of({{alice, 2}, {bob, 4}});
    BOOST_TEST(older.happens_before(newer));
    const std::vector<replica_id> keep{alice};
    newer.prune(keep);
    BOOST_TEST(older.concurrent(newer));
    older.prune(keep);
    BOOST_TEST(older.happens_before(newer));
}

BOOST_AUTO_TEST_CASE(incarnations_of_a_node_have_separate_entries) {
    version_vector mine;
    mine.tick({1, 10});
    mine.tick({1, 10});
    BOOST_TEST(mine.tick({1, 11}) == 1U);
    BOOST_TEST(mine.at({1, 10}) == 2U);
}

BOOST_AUTO_TEST_CASE(the_encoding_is_compact) {
    version_vector mine;
    for (std::uint64_t node = 1; node <= 15; ++node) {
        // An incarnation is a start time in microseconds since 1970. These replicas all started within one day.
        const replica_id replica{node_id(node), 1'700'000'000'000'000 + (node * 7919 % 15) * 5'000'000'000};
        for (int i = 0; i < 100; ++i) {
            mine.tick(replica);
        }
    }
    const auto bytes = encode(mine);
    BOOST_TEST_MESSAGE("15 entries in " << bytes.size() << " bytes");
    BOOST_TEST(bytes.size() <= 2 + 10 + 14 * 8U);
    BOOST_TEST((decode<version_vector>(bytes) == mine));
}

BOOST_AUTO_TEST_CASE(extreme_replica_ids_survive_a_round_trip) {
    version_vector mine;
    for (const replica_id& each : {replica_id{0, 0}, replica_id{0, highest}, replica_id{node_id(highest), 0},
                                   replica_id{node_id(highest), highest}, replica_id{5, highest / 2 + 1}}) {
        mine.tick(each);
    }
    BOOST_TEST((decode<version_vector>(encode(mine)) == mine));
    BOOST_TEST(mine.size() == 5U);
}

BOOST_AUTO_TEST_CASE(hostile_bytes_are_refused) {
    BOOST_TEST(refusal_of<version_vector>({1, 1, 1, 2, 1}).empty());
    BOOST_TEST(says(refusal_of<version_vector>({1, 1, 1, 2, 0}), "at byte 4: expected a total above zero"));
    BOOST_TEST(says(refusal_of<version_vector>({1, 9, 1, 2, 1}), "at byte 1: expected no more totals"));
    BOOST_TEST(says(refusal_of<version_vector>({1, 1, 1, 2}), "expected no more totals"));
    // The second node number would be 2^64, which does not fit into 64 bits.
    BOOST_TEST(says(
        refusal_of<version_vector>({1, 2, 1, 2, 1, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1, 2, 1}),
        "at byte 5: expected a replica id above the previous one"));
    // The second replica would have the same node number and the incarnation 2^64.
    BOOST_TEST(says(
        refusal_of<version_vector>({1, 2, 1, 0, 1, 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1, 1}),
        "at byte 5: expected a replica id above the previous one"));
}

BOOST_AUTO_TEST_CASE(explains_each_entry) {
    BOOST_TEST(to_string(explain(vector_of({{alice, 3}}))) == "stands 1.10 = 3 (events seen)\n");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
