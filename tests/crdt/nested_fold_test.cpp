// Folds of counters inside maps, composites and records.
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/folding_counter.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "laws_hold.hpp"

#include <array>
#include <string>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(nested_fold_test)

namespace {

using counts = or_map<int, resettable_counter_store>;

struct page {
    or_set_store<int> tags;
    boxed_store<or_map_store<int, resettable_counter_store>> visits;

    static constexpr auto fields() {
        return std::tuple(field("tags", &page::tags), field("visits", &page::visits));
    }
};

struct site {
    or_map<int, composite_store<page>> pages;
    folding_counter hits;
    or_set<int> users;

    static constexpr auto fields() {
        return std::tuple(field("pages", &site::pages), field("hits", &site::hits),
                          field("users", &site::users));
    }
};

static_assert(foldable<resettable_counter> && foldable<expiring<counts>> && foldable<composite<page>> &&
              foldable<record<site>> && !foldable<or_map<int, or_set_store<int>>>);

constexpr replica_id first{1, 10};
constexpr replica_id second{1, 20};
constexpr replica_id third{1, 30};
constexpr replica_id other{2, 10};

counts add(counts& map, const replica_id& here, std::int64_t amount) {
    return map.update(here, 0, [&](auto&& count) { count.increment(amount); });
}

[[nodiscard]] std::int64_t count_of(const counts& map) {
    return map.contains(0) ? map.find(0)->value() : 0;
}

[[nodiscard]] counts two_shares() {
    counts map;
    (void)add(map, first, 1);
    (void)add(map, second, 10);
    return map;
}

/// Does the work of garbage collection, for a state that all replicas have.
template <class T>
void clean(T& state) {
    for (int round = 0; round < 2; ++round) {
        const T stable = state;
        state.collect(stable, other);
        (void)state.retire(other, stable);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(counters_at_any_depth_keep_their_values_and_their_size) {
    record<site> mine;
    record<site> theirs;
    std::vector<std::size_t> sizes;
    for (std::int64_t run = 1; run <= 20; ++run) {
        const replica_id here{1, static_cast<std::uint64_t>(run)};
        theirs.join(decode<record<site>>(encode(mine.prepare_fold(here))));
        theirs.join(mine.update(&site::hits, [&](auto& hits) { return hits.increment(here, 2); }));
        theirs.join(mine.update(&site::pages, [&](auto& pages) {
            return pages.update(here, 7, [](auto&& one) {
                one.at(&page::visits).update(8, [](auto&& count) { count.decrement(); });
            });
        }));
        theirs.join(decode<record<site>>(encode(mine.complete_fold(here))));
        BOOST_TEST_REQUIRE((theirs == mine));
        BOOST_TEST(mine->hits.value() == 2 * run);
        BOOST_TEST(mine->pages.find(7)->at(&page::visits).find(8)->value() == -run);
        clean(mine);
        clean(theirs);
        BOOST_TEST(!mine.has_garbage());
        sizes.push_back(encode(mine).size());
    }
    BOOST_TEST(sizes.back() <= sizes[3]);
}

BOOST_AUTO_TEST_CASE(a_fold_leaves_no_garbage_in_the_keys) {
    counts mine;
    for (std::uint64_t run = 1; run <= 5; ++run) {
        (void)mine.prepare_fold({1, run});
        (void)mine.complete_fold({1, run});
        (void)add(mine, {1, run}, 1);
    }
    // The folded share, the totals that it has replaced, and the present share.
    BOOST_TEST(mine.live().count() == 3U);
}

BOOST_AUTO_TEST_CASE(a_removal_at_any_moment_of_a_fold_leaves_only_later_counts) {
    for (int moment = 0; moment < 4; ++moment) {
        counts mine = two_shares();
        counts theirs = mine;
        const counts prepared = mine.prepare_fold(third);
        if (moment > 0) {
            theirs.join(prepared);
        }
        if (moment == 3) {
            theirs.join(mine.complete_fold(third));
        }
        const counts removal = theirs.remove(other, 0);
        if (moment < 2) {
            mine.join(removal);
        }
        (void)add(mine, third, 100);
        (void)mine.complete_fold(third);
        mine.join(removal);
        BOOST_TEST(count_of(mine) == 100);
        clean(mine);
        BOOST_TEST(count_of(mine) == 100);
        (void)mine.remove(other, 0);
        clean(mine);
        BOOST_TEST(mine.is_bottom());
    }
}

BOOST_AUTO_TEST_CASE(a_fold_that_is_never_completed_leaves_nothing_behind) {
    counts mine = two_shares();
    counts theirs = mine;
    (void)mine.prepare_fold(third);
    mine.join(theirs.remove(other, 0));
    BOOST_TEST(mine.empty());
    clean(mine);
    BOOST_TEST(mine.is_bottom());
}

BOOST_AUTO_TEST_CASE(late_writes_of_an_overtaken_process_count_once) {
    counts cluster = two_shares();
    counts away = cluster;
    cluster.join(away.prepare_fold(third));
    const std::array late{away.complete_fold(third), add(away = two_shares(), second, 100)};
    (void)cluster.prepare_fold({1, 40});
    (void)cluster.complete_fold({1, 40});
    clean(cluster);
    cluster.join(late[0]);
    BOOST_TEST(count_of(cluster) == 11);
    cluster.join(late[1]);
    BOOST_TEST(count_of(cluster) == 111);
}

BOOST_AUTO_TEST_CASE(among_random_folds_and_restarts_exactly_the_increments_that_no_removal_saw_count) {
    // Each increment is a bit of the count.
    struct member {
        replica_id self;
        counts map = {};
        std::int64_t added = 0;
        std::int64_t removed = 0;
        /// One bit for each member: it has the prepared fold, and this member has its answer.
        unsigned told = 0;
        unsigned heard = 0;
    };

    laws::random_source random(testing::random_seed());
    BOOST_TEST_MESSAGE("PHOENIX_TEST_SEED=" << testing::random_seed());
    for (std::size_t run = 0; run < testing::cases_wanted(); ++run) {
        std::array<member, 3> all{{{{1, 1}}, {{2, 1}}, {{3, 1}}}};
        for (int step = 0, bit = 0; step < 200 && bit < 62; ++step) {
            const std::size_t index = random.below(4) % 3;
            const std::size_t peer = random.below(3);
            member& one = all[index];
            if (const std::uint64_t kind = random.below(20); kind < 4) {
                one.added |= std::int64_t{1} << bit;
                (void)add(one.map, one.self, std::int64_t{1} << bit++);
            } else if (kind < 5) {
                one.removed = one.added;
                (void)one.map.remove(one.self, 0);
            } else if (kind < 7) {
                ++one.self.incarnation;
                (void)one.map.prepare_fold(one.self);
                one.told = one.heard = 1U << index;
            } else if (kind < 8 && all[0].map == all[1].map && all[0].map == all[2].map) {
                (void)one.map.retire(one.self, counts(one.map));
            } else {
                one.map.join(counts(all[peer].map));
                one.added |= all[peer].added;
                one.removed |= all[peer].removed;
                all[peer].told |= 1U << index;
                one.heard |= one.told & 1U << peer;
            }
            if (one.heard == 7) {
                (void)one.map.complete_fold(one.self);
            }
            BOOST_TEST_REQUIRE(count_of(one.map) == (one.added & ~one.removed));
        }
    }
}

BOOST_AUTO_TEST_CASE(folds_satisfy_every_law) {
    testing::laws_hold_without_gc(laws::subject<counts>{
        .mutate = [](counts& map, const replica_id& writer, laws::random_source& random) {
            // Each writer plays three incarnations, of which the last folds.
            const replica_id here{writer.node, 3 * writer.incarnation + 2};
            switch (random.below(6)) {
            case 0:
                return map.remove(here, 0);
            case 1:
                return map.prepare_fold(here);
            case 2:
                return map.complete_fold(here);
            default:
                return add(map, {here.node, here.incarnation - random.below(3)}, 1);
            }
        }});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
