#include <phoenix/crdt/conflict/manual.hpp>
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/conflict/versioned.hpp>
#include <phoenix/crdt/laws.hpp>
#include <phoenix/crdt/mv_register.hpp>

#include "../laws_hold.hpp"
#include "any_order.hpp"

#include <string>
#include <vector>

namespace phoenix::crdt::conflict {

BOOST_AUTO_TEST_SUITE(conflict_versioned_test)

namespace {

using laws::random_source;
using testing::alice;
using testing::bob;
using testing::carol;

using stored = mv_register<versioned<value>>;

struct replica {
    replica_id id;
    stored state;

    void set(std::uint64_t at, const value& to) { (void)conflict::set(state, id, to, {at, 0}); }

    /// Resolves the conflict. Returns false if there is none. `ancestor` is the value from which the siblings were
    /// derived.
    bool resolve(const value& ancestor) {
        if (!in_conflict(state)) {
            return false;
        }
        const auto found = conflict::resolve(
            context_of(state, {.data_type = "counter", .ancestor = ancestor}), semantic<value>());
        BOOST_REQUIRE_MESSAGE(found.is_resolved(), found.why());
        BOOST_TEST(apply(state, id, found.result(), {100, 0}).has_value());
        BOOST_TEST(!in_conflict(state));
        return true;
    }
};

void sync(std::vector<replica>& all) {
    for (replica& each : all) {
        for (const replica& other : all) {
            each.state.join(other.state);
        }
    }
}

std::vector<replica> three_with_five() {
    std::vector<replica> all{{alice, {}}, {bob, {}}, {carol, {}}};
    all[0].set(1, 5);
    sync(all);
    return all;
}

} // namespace

BOOST_AUTO_TEST_CASE(an_unknown_ancestor_is_not_the_empty_value) {
    std::vector<replica> all = three_with_five();
    all[0].set(2, 6);
    all[1].state.join(all[0].state);
    all[2].set(3, 6);
    all[0].set(4, 7);
    all[2].state.join(all[0].state);
    BOOST_TEST(!resolve(context_of(all[2].state), counter_merge()).is_resolved());
    BOOST_TEST(
        (resolve(context_of(all[2].state, {.ancestor = 5}), counter_merge()).result().value == value(8)));

    // Two of the three writes now share an increment that the ancestor lacks.
    all[1].set(5, 7);
    sync(all);
    BOOST_TEST(!resolve(context_of(all[2].state, {.ancestor = 5}), counter_merge()).is_resolved());

    causal_register<value> mine;
    (void)mine.set(alice, 5, {1, 0});
    causal_register<value> theirs = mine;
    (void)mine.set(alice, 6, {2, 0});
    mine.join(theirs.set(bob, 6, {3, 0}));
    BOOST_TEST(!resolve(context_of(mine), counter_merge()).is_resolved());
}

BOOST_AUTO_TEST_CASE(a_register_has_a_value_after_its_first_write) {
    stored state;
    BOOST_TEST(!in_conflict(state));
    BOOST_TEST(!value_of(state).has_value());
    (void)conflict::set(state, alice, value("tea"), {1, 0});
    BOOST_TEST((*value_of(state) == value("tea")));
    BOOST_TEST(!in_conflict(state));
    const auto about = context_of(state);
    BOOST_TEST((about.siblings.begin()->by == dot{alice, 1}));
    BOOST_TEST(about.siblings.begin()->time.wall_us == 1U);
    BOOST_TEST(about.siblings.begin()->clock.at(alice) == 1U);
}

BOOST_AUTO_TEST_CASE(concurrent_resolutions_lead_to_one_value) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    sync(all);
    BOOST_TEST(in_conflict(all[2].state));
    BOOST_TEST(all[0].resolve(5));
    BOOST_TEST(all[1].resolve(5));
    BOOST_TEST((*value_of(all[0].state) == value(8)));
    sync(all);
    for (const replica& each : all) {
        // The register holds both resolutions, which are equal.
        BOOST_TEST(each.state.size() == 2U);
        BOOST_TEST(!in_conflict(each.state));
        BOOST_TEST((*value_of(each.state) == value(8)));
        BOOST_TEST((each.state == all[0].state));
    }
    all[2].set(3, 9);
    sync(all);
    BOOST_TEST(all[0].state.size() == 1U);
    BOOST_TEST((*value_of(all[0].state) == value(9)));
}

BOOST_AUTO_TEST_CASE(overlapping_resolutions_count_each_sibling_once) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].set(2, 9);
    all[0].state.join(all[1].state);
    all[2].state.join(all[1].state);
    BOOST_TEST(all[0].resolve(5));
    BOOST_TEST(all[2].resolve(5));
    BOOST_TEST((*value_of(all[0].state) == value(8)));
    BOOST_TEST((*value_of(all[2].state) == value(11)));
    sync(all);
    BOOST_TEST(all[1].resolve(5));
    BOOST_TEST((*value_of(all[1].state) == value(12)));
    sync(all);
    BOOST_TEST((*value_of(all[0].state) == value(12)));
}

BOOST_AUTO_TEST_CASE(a_complete_resolution_wins_over_a_resolution_of_fewer_siblings) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].set(2, 9);
    all[0].state.join(all[1].state);
    for (const replica& other : {all[0], all[1]}) {
        all[2].state.join(other.state);
    }
    BOOST_TEST(all[0].resolve(5));
    BOOST_TEST(all[2].resolve(5));
    sync(all);
    for (const replica& each : all) {
        BOOST_TEST(!in_conflict(each.state));
        BOOST_TEST((*value_of(each.state) == value(12)));
    }
}

BOOST_AUTO_TEST_CASE(a_write_after_a_resolution_also_replaces_the_resolved_siblings) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].set(2, 9);
    stored both = all[0].state;
    both.join(all[1].state);
    all[0].state = both;
    BOOST_TEST(all[0].resolve(5));
    all[0].set(3, 10); // 10 = 5 (ancestor) + 1 + 2 (the two siblings) + 2 (this write)
    all[2].state.join(both);
    BOOST_TEST(all[2].resolve(5)); // resolves to 12
    sync(all);
    BOOST_TEST((context_of(all[1].state).siblings.size() == 2U));
    BOOST_TEST(all[1].resolve(5));
    BOOST_TEST((*value_of(all[1].state) == value(14)));
    // The ancestor is stored in the resolution.
    BOOST_TEST((context_of(all[2].state).ancestor == std::optional(value(5))));
}

BOOST_AUTO_TEST_CASE(replicas_with_different_strategies_converge_without_a_new_conflict) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    sync(all);
    const auto last = resolve(context_of(all[0].state), last_writer<value>());
    const auto first = resolve(context_of(all[1].state), first_writer<value>());
    BOOST_TEST(apply(all[0].state, alice, last.result(), {3, 0}).has_value());
    BOOST_TEST(apply(all[1].state, bob, first.result(), {3, 0}).has_value());
    sync(all);
    for (const replica& each : all) {
        BOOST_TEST(!in_conflict(each.state));
        BOOST_TEST((*value_of(each.state) == value(6)));
    }
}

BOOST_AUTO_TEST_CASE(a_write_after_a_clear_still_supersedes_the_cleared_writes) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].state.join(all[0].state);
    all[2].state.join(all[1].state);
    BOOST_TEST(all[2].resolve(5)); // resolves alice's 6 and bob's 7
    (void)all[0].state.clear(alice);
    all[0].set(3, 1);
    sync(all);
    const auto about = context_of(all[0].state);
    BOOST_TEST((about.siblings.dots() == std::vector<dot>{{alice, 3}, {bob, 1}}));
}

BOOST_AUTO_TEST_CASE(an_outdated_resolution_is_not_written) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].set(2, 9);
    all[0].state.join(all[1].state);
    const auto found = resolve(context_of(all[0].state), vector_clock<value>());
    const stored before = all[0].state;
    all[0].state.join(all[2].state);
    const stored changed = all[0].state;
    BOOST_TEST(!apply(all[0].state, alice, found.result(), {3, 0}).has_value());
    BOOST_TEST((all[0].state == changed));
    stored copy = before;
    const auto delta = apply(copy, alice, found.result(), {3, 0});
    BOOST_TEST((value_of(*delta) == value_of(copy)));
    BOOST_TEST(!apply(copy, alice, found.result(), {3, 0}).has_value());
}

BOOST_AUTO_TEST_CASE(different_manual_decisions_conflict_with_each_other) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    sync(all);
    for (int i : {0, 1}) {
        replica& at = all[static_cast<std::size_t>(i)];
        manual_queue<value> waiting;
        const auto said = resolve(context_of(at.state, {.object = "count"}), manual(waiting));
        BOOST_TEST(!said.is_resolved());
        const auto found =
            waiting.resolve(waiting.find("count")->ticket, i == 0 ? "ann's" : "ben's", "somebody");
        BOOST_TEST(apply(at.state, at.id, found.result(), {9, 0}).has_value());
        BOOST_TEST(!in_conflict(at.state));
    }
    sync(all);
    BOOST_TEST(in_conflict(all[2].state));
    const auto siblings = context_of(all[2].state).siblings;
    BOOST_TEST(siblings.size() == 2U);
    BOOST_TEST((siblings.begin()->value == value("ann's")));
}

BOOST_AUTO_TEST_CASE(a_manual_decision_also_replaces_automatic_resolutions) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    all[2].set(2, 9);
    all[0].state.join(all[1].state);
    BOOST_TEST(all[0].resolve(5));
    sync(all);
    manual_queue<value> waiting;
    BOOST_TEST(!resolve(context_of(all[1].state, {.object = "count"}), manual(waiting)).is_resolved());
    const auto found = waiting.resolve(waiting.find("count")->ticket, 40, "ann");
    BOOST_TEST(apply(all[1].state, bob, found.result(), {9, 0}).has_value());
    sync(all);
    BOOST_TEST(all[0].state.size() == 1U);
    BOOST_TEST((*value_of(all[0].state) == value(40)));
}

BOOST_AUTO_TEST_CASE(random_resolutions_count_every_write_once) {
    const std::uint64_t seed = phoenix::crdt::testing::random_seed();
    random_source random(seed);
    BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed)
    for (std::size_t round = 0; round < phoenix::crdt::testing::cases_wanted() / 5; ++round) {
        std::vector<replica> all;
        for (std::uint64_t i = 1; i <= 4; ++i) {
            all.push_back({{node_id(i), 1}, {}});
        }
        std::int64_t total = 0;
        for (std::uint64_t time = 1; time <= 3; ++time) {
            const value before = total;
            for (replica& each : all) {
                if (!random.one_in(4)) {
                    const auto more = static_cast<std::int64_t>(random.below(9)) - 2;
                    each.set(time,
                             before == value(0) ? value(more) : value(*before.as<std::int64_t>() + more));
                    total += more;
                }
            }
            for (std::uint64_t steps = random.below(12); steps > 0; --steps) {
                replica& here = all[random.below(all.size())];
                here.state.join(all[random.below(all.size())].state);
                if (random.one_in(2)) {
                    (void)here.resolve(before);
                }
            }
            // Once all replicas have the same siblings, every replica resolves the conflict to the same value.
            sync(all);
            for (replica& each : all) {
                (void)each.resolve(before);
            }
            sync(all);
            for (const replica& each : all) {
                BOOST_TEST(!in_conflict(each.state));
                BOOST_TEST((each.state == all[0].state));
                if (!each.state.empty()) {
                    BOOST_TEST(to_string(*value_of(each.state)) == std::to_string(total));
                }
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(versioned_values_survive_a_round_trip) {
    auto all = three_with_five();
    all[0].set(2, 6);
    all[1].set(2, 7);
    sync(all);
    BOOST_TEST(all[0].resolve(5));
    BOOST_TEST((decode<stored>(encode(all[0].state)) == all[0].state));
    BOOST_TEST((decode<stored>(encode(all[1].state)) == all[1].state));
}

BOOST_AUTO_TEST_CASE(strategies_that_choose_a_value_work_with_a_causal_register) {
    causal_register<int> mine;
    causal_register<int> theirs;
    theirs.join(mine.set(alice, 1, {1, 0}));
    const auto first = mine.set(alice, -3, {5, 0});
    const auto second = theirs.set(bob, 2, {4, 0});
    mine.join(second);
    theirs.join(first);
    BOOST_TEST(in_conflict(mine));
    const auto positive = configuration<int>([](const int& number) {
        return number > 0 ? std::nullopt : std::optional<std::string>("expected a positive number");
    });
    const auto found = resolve(context_of(mine), positive);
    BOOST_TEST(found.result().value == 2);
    const auto late = causal_register<int>(theirs).set(carol, 7, {9, 0});
    const auto change = apply(mine, alice, found.result(), {6, 0});
    const auto same_change = apply(theirs, bob, resolve(context_of(theirs), positive).result(), {6, 0});
    mine.join(same_change);
    theirs.join(change);
    BOOST_TEST((mine == theirs));
    BOOST_TEST(!in_conflict(mine));
    BOOST_TEST(*mine.value() == 2);
    // Carol's write is concurrent with the resolution, so the two conflict.
    mine.join(late);
    BOOST_TEST(in_conflict(mine));
    const auto before = mine;
    BOOST_TEST(apply(mine, alice, found.result(), {7, 0}).is_bottom());
    BOOST_TEST((mine == before));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt::conflict
