// Deadlines, their spares, and how both are removed and forgotten.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include "laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <stdexcept>
#include <string>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(expiring_test)

namespace {

using goods = or_set<std::string>;
using basket = expiring<goods>;

constexpr replica_id ann{1, 10};
constexpr replica_id bob{2, 10};
constexpr replica_id cat{3, 10};

static_assert(forgets_alone<basket> && tidyable<basket> && foldable<basket>);
static_assert(collectable<expiring<rw_set<int>>> && !forgets_alone<expiring<rw_set<int>>>);

basket put(basket& target, const replica_id& here, const std::string& good) {
    return target.change(here, 0, [&](goods& all) { return all.add(here, good); });
}

basket take(basket& target, const replica_id& here, const std::string& good) {
    return target.change(here, 0, [&](goods& all) { return all.remove(here, good); });
}

/// Three replicas have Ann's "tea", which expires at 10.
struct shared_basket {
    shared_basket() {
        put(anns, ann, "tea");
        anns.expire_at(ann, 10);
        bobs = cats = anns;
    }

    basket anns;
    basket bobs;
    basket cats;
};

/// Returns a watermark with all dots of the nodes 1 to 3, up to this incarnation.
[[nodiscard]] dot_vector closed_up_to(std::uint64_t incarnation) {
    dot_vector ended;
    for (const replica_id& each : {ann, bob, cat}) {
        ended.advance({each.node, incarnation}, dot_vector::closed);
    }
    return ended;
}

} // namespace

BOOST_AUTO_TEST_CASE(an_expiring_set_satisfies_every_law) {
    testing::laws_hold<basket>(
        {.mutate = [](basket& all, const replica_id& here, laws::random_source& random) {
            const std::uint64_t now = random.below(10);
            if (all.exists(now) && random.one_in(3)) {
                return random.one_in(3) ? all.remove_all(here) : all.expire_at(here, random.below(10));
            }
            const std::string good = std::to_string(random.below(4));
            return all.change(here, now, [&](goods& set) {
                return random.one_in(4) ? set.remove(here, good) : set.add(here, good);
            });
        }});
}

BOOST_AUTO_TEST_CASE(the_latest_concurrent_deadline_wins_and_a_change_after_expiry_starts_from_zero) {
    expiring<resettable_counter> mine;
    const auto count = [](resettable_counter& counter) {
        return counter.increment(ann, 2);
    };
    mine.change(ann, 0, count);
    expiring<resettable_counter> theirs = mine;
    mine.expire_at(ann, 10);
    mine.join(theirs.expire_at(bob, 20));
    mine.change(ann, 15, count);
    BOOST_TEST(mine.at(19).value() == 4);
    BOOST_TEST(mine.at(20).value() == 0);
    mine.change(ann, 20, count);
    BOOST_TEST(mine.at(1000).value() == 2);
}

BOOST_FIXTURE_TEST_CASE(a_write_keeps_its_deadline_although_the_object_was_removed_and_forgotten,
                        shared_basket) {
    const basket late = put(bobs, bob, "milk");
    anns.remove_all(ann);
    anns.forget(anns, closed_up_to(10));
    BOOST_TEST(anns.is_bottom());
    anns.join(decode<basket>(encode(late)));
    BOOST_TEST((anns.at(9).size() == 1 && anns.deadline() == 10));
}

BOOST_FIXTURE_TEST_CASE(each_write_leaves_a_new_spare_in_place_of_its_writers_last, shared_basket) {
    anns.join(put(bobs, bob, "milk"));
    anns.remove_all(ann);
    anns.join(put(bobs, bob, "milk"));
    BOOST_TEST(anns.deadline() == 10U);

    const std::size_t bytes = encode(bobs).size();
    for (int round = 0; round < 50; ++round) {
        put(bobs, bob, "milk");
    }
    BOOST_TEST(encode(bobs).size() == bytes);
}

BOOST_FIXTURE_TEST_CASE(any_deadline_outranks_a_spare, shared_basket) {
    put(anns, ann, "milk");
    anns.expire_at(ann, 5);
    BOOST_TEST(anns.deadline() == 5U);
    anns.expire_at(ann, basket::never);
    BOOST_TEST(anns.deadline() == basket::never);
}

BOOST_FIXTURE_TEST_CASE(neither_a_renewal_nor_a_later_incarnation_replaces_a_spare, shared_basket) {
    constexpr replica_id bob_again{bob.node, bob.incarnation + 1};
    const basket overtaken = put(bobs, bob, "milk");
    cats.join(bobs.expire_at(bob_again, 20));
    cats.join(put(bobs, bob_again, "rice"));
    cats.remove_all(cat);
    cats.join(overtaken);
    BOOST_TEST((cats.value().contains("milk") && cats.deadline() == 10));
}

BOOST_FIXTURE_TEST_CASE(a_write_that_throws_leaves_a_spare_and_one_without_an_effect_does_not,
                        shared_basket) {
    BOOST_TEST(take(bobs, bob, "milk").is_bottom());
    basket delta;
    const auto add_and_fail = [](goods& all, goods& change) {
        change.join(all.add(bob, "milk"));
        throw std::runtime_error("spilled");
    };
    BOOST_CHECK_THROW(bobs.update(bob, 0, delta, add_and_fail), std::runtime_error);
    BOOST_TEST(delta.deadline() == 10U);
}

BOOST_FIXTURE_TEST_CASE(a_write_that_empties_the_object_removes_its_deadline, shared_basket) {
    bobs.join(take(anns, ann, "tea"));
    bobs.forget(bobs, closed_up_to(10));
    BOOST_TEST(bobs.is_bottom());
}

BOOST_FIXTURE_TEST_CASE(a_renewal_that_has_overtaken_its_data_is_not_tidied_away, shared_basket) {
    basket newcomer;
    newcomer.join(bobs.expire_at(bob, 20));
    BOOST_TEST(newcomer.tidy(cat).is_bottom());
    newcomer.join(anns);
    BOOST_TEST((newcomer.exists(19) && newcomer.deadline() == 20));
}

BOOST_FIXTURE_TEST_CASE(the_renewal_of_a_removed_object_goes_by_its_writer_or_by_a_fold, shared_basket) {
    const basket removal = anns.remove_all(ann);
    anns.join(bobs.expire_at(bob, 20));
    bobs.join(removal);
    BOOST_TEST((anns.has_garbage() && !anns.deadlines().empty()));
    cats = anns;
    anns.join(bobs.tidy(bob));
    cats.fold({cat.node, 11}, closed_up_to(10));
    BOOST_TEST((anns.deadlines().empty() && cats.deadlines().empty()));
}

BOOST_FIXTURE_TEST_CASE(a_fold_drops_the_spares_of_ended_incarnations_but_not_one_that_applies,
                        shared_basket) {
    constexpr replica_id folder{ann.node, 100};
    const basket removal = anns.remove_all(ann);
    for (const bool is_removed : {false, true}) {
        basket mine = bobs;
        for (std::uint64_t incarnation = 11; incarnation < 50; ++incarnation) {
            put(mine, {bob.node, incarnation}, "milk");
        }
        mine.join(is_removed ? removal : basket());
        BOOST_TEST(!mine.fold(folder, closed_up_to(50)).is_bottom());
        BOOST_TEST(mine.fold(folder, closed_up_to(50)).is_bottom());
        mine.forget(mine, closed_up_to(50));
        BOOST_TEST(mine.deadline() == 10U);
        BOOST_TEST(encode(mine).size() < 50U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
