// Folds and floors of counters, also inside maps, composites and records.
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "laws_hold.hpp"

#include <array>
#include <limits>
#include <map>
#include <optional>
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
    resettable_counter hits;
    or_set<int> users;

    static constexpr auto fields() {
        return std::tuple(field("pages", &site::pages), field("hits", &site::hits),
                          field("users", &site::users));
    }
};

static_assert(foldable<resettable_counter> && foldable<expiring<counts>> && foldable<composite<page>> &&
              foldable<record<site>> && !foldable<or_map<int, or_set_store<int>>>);

static_assert(forgets_alone<counts> && forgets_alone<composite<page>> && tidyable<record<site>>);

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

/// Returns a vector in which `last` and the earlier incarnations of its node are closed.
[[nodiscard]] dot_vector closed_through(const replica_id& last) {
    dot_vector ended;
    ended.advance(last, dot_vector::closed);
    return ended;
}

/// Three nodes with a map of two counters. Each increment is one bit of a count. Batches keep only the order of their
/// writer, as between nodes.
class counting_cluster {
public:
    static constexpr std::size_t size = 3;

    void increment(std::size_t node, int key) {
        if (next_bit_ < 62) {
            const std::int64_t bit = std::int64_t{1} << next_bit_++;
            key_bits_.at(static_cast<std::size_t>(key)) |= bit;
            write(node, bit, 0, [&](counts& map, const replica_id& here) {
                return map.update(here, key, [&](auto&& count) { count.increment(bit); });
            });
        }
    }

    void remove(std::size_t node, int key) {
        write(node, 0, shown(members_[node], key),
              [&](counts& map, const replica_id& here) { return map.remove(here, key); });
    }

    void tidy(std::size_t node) {
        write(node, 0, 0, [](counts& map, const replica_id& here) { return map.tidy(here); });
    }

    void fold() {
        if (folder_) {
            write(*folder_, 0, 0,
                  [&](counts& map, const replica_id& here) { return map.fold(here, ended_); });
        }
    }

    void forget(std::size_t node) {
        member& one = members_[node];
        one.map.forget(one.map, one.joined);
        one.clock.forgotten = one.joined.at(one.clock.writer);
        judge(one);
    }

    void restart(std::size_t node) {
        dot_clock& clock = members_[node].clock;
        clock = {.writer = {clock.writer.node, clock.writer.incarnation + 1}};
        folder_ = folder_ == node ? std::nullopt : folder_;
    }

    /// Gives the node the next batch of one writer.
    void deliver(std::size_t node, std::uint64_t choice) {
        if (!logs_.empty()) {
            static_cast<void>(join_next(
                members_[node],
                std::next(logs_.begin(), static_cast<std::ptrdiff_t>(choice % logs_.size()))->first));
        }
    }

    void deliver_all() {
        for (member& one : members_) {
            for (const auto& [writer, log] : logs_) {
                while (join_next(one, writer)) {
                }
            }
        }
    }

    void close(std::size_t closer) {
        deliver_all();
        for (const member& one : members_) {
            ended_.advance({one.clock.writer.node, one.clock.writer.incarnation - 1}, dot_vector::closed);
        }
        folder_ = closer;
    }

    [[nodiscard]] const counts& at(std::size_t node) const { return members_[node].map; }

private:
    struct batch {
        std::vector<std::byte> delta;
        std::uint64_t last_dot = 0;
        std::int64_t added = 0;
        std::int64_t removed = 0;
    };

    struct member {
        dot_clock clock;
        counts map = {};
        std::map<replica_id, std::size_t> batches = {};
        dot_vector joined = {};
        std::int64_t added = 0;
        std::int64_t removed = 0;
    };

    [[nodiscard]] static std::int64_t shown(const member& one, int key) {
        return one.map.contains(key) ? one.map.find(key)->value() : 0;
    }

    template <class Write>
    void write(std::size_t node, std::int64_t added, std::int64_t removed, Write&& change) {
        member& one = members_[node];
        const dot_clock::scope writing(one.clock);
        const counts delta = change(one.map, one.clock.writer);
        removed_ |= removed;
        logs_[one.clock.writer].push_back({encode(delta), one.clock.close(), added, removed});
        const counts before = one.map;
        BOOST_TEST_REQUIRE((join_next(one, one.clock.writer) && one.map == before));
    }

    [[nodiscard]] bool join_next(member& one, const replica_id& writer) {
        std::size_t& position = one.batches[writer];
        if (position == logs_.at(writer).size()) {
            return false;
        }
        const batch& next = logs_.at(writer)[position++];
        one.map.join(decode<counts>(next.delta));
        one.joined.advance(writer, next.last_dot);
        one.added |= next.added;
        one.removed |= next.removed;
        judge(one);
        return true;
    }

    /// A node may learn of a removal early, from a write that repeats it. Once it has all batches, both bounds are
    /// equal.
    void judge(const member& one) const {
        for (const int key : {0, 1}) {
            const std::int64_t added = one.added & key_bits_.at(static_cast<std::size_t>(key));
            const std::int64_t found = shown(one, key);
            BOOST_TEST_REQUIRE((found & ~(added & ~one.removed)) == 0);
            BOOST_TEST_REQUIRE((added & ~removed_ & ~found) == 0);
        }
    }

    std::array<member, size> members_{{{{.writer = {1, 2}}}, {{.writer = {2, 2}}}, {{.writer = {3, 2}}}}};
    std::map<replica_id, std::vector<batch>> logs_;
    dot_vector ended_;
    std::optional<std::size_t> folder_;
    int next_bit_ = 0;
    std::array<std::int64_t, 2> key_bits_{};
    std::int64_t removed_ = 0;
};

void take_counting_step(counting_cluster& cluster, laws::random_source& random) {
    const std::size_t node = random.below(counting_cluster::size);
    const int key = random.one_in(4) ? 1 : 0;
    if (const std::uint64_t kind = random.below(40); kind < 9) {
        cluster.increment(node, key);
    } else if (kind < 12) {
        cluster.remove(node, key);
    } else if (kind < 15) {
        cluster.tidy(node);
    } else if (kind < 18) {
        cluster.forget(node);
    } else if (kind < 20) {
        cluster.restart(node);
    } else if (kind < 21) {
        cluster.close(node);
    } else if (kind < 24) {
        cluster.fold();
    } else {
        const std::uint64_t writer = random.next();
        for (std::uint64_t left = 1 + random.below(4); left > 0; --left) {
            cluster.deliver(node, writer);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(counters_at_any_depth_keep_their_values_and_their_size) {
    record<site> mine;
    record<site> theirs;
    std::vector<std::size_t> sizes;
    for (std::int64_t run = 1; run <= 20; ++run) {
        const replica_id here{1, static_cast<std::uint64_t>(run)};
        theirs.join(mine.update(&site::hits, [&](auto& hits) { return hits.increment(here, 2); }));
        theirs.join(mine.update(&site::pages, [&](auto& pages) {
            return pages.update(here, 7, [](auto&& one) {
                one.at(&page::visits).update(8, [](auto&& count) { count.decrement(); });
            });
        }));
        const dot_vector ended = closed_through({1, here.incarnation - 1});
        theirs.join(decode<record<site>>(encode(mine.fold(here, ended))));
        BOOST_TEST(mine.fold(here, ended).is_bottom());
        BOOST_TEST_REQUIRE((theirs == mine));
        BOOST_TEST(mine->hits.value() == 2 * run);
        BOOST_TEST(mine->pages.find(7)->at(&page::visits).find(8)->value() == -run);
        static_cast<void>(collect(mine, mine, other));
        static_cast<void>(collect(theirs, theirs, other));
        BOOST_TEST(!mine.has_garbage());
        sizes.push_back(encode(mine).size());
    }
    BOOST_TEST(sizes.back() <= sizes[4]);

    static_cast<void>(mine.remove_all(other));
    static_cast<void>(mine.tidy({1, 20}));
    static_cast<void>(mine.fold(other, closed_through({1, 19})));
    static_cast<void>(collect(mine, mine, other));
    BOOST_TEST(mine.is_bottom());
}

BOOST_AUTO_TEST_CASE(a_fold_leaves_a_sum_and_its_anchor) {
    counts mine = two_shares();
    (void)add(mine, third, 100);
    (void)mine.fold(other, closed_through(third));
    BOOST_TEST((mine.live().count() == 2U && count_of(mine) == 111));
}

BOOST_AUTO_TEST_CASE(a_folded_counter_that_is_back_at_zero_keeps_its_key) {
    counts mine = two_shares();
    (void)mine.update(third, 0, [](auto&& count) { count.decrement(11); });
    BOOST_TEST(!mine.fold(other, closed_through(third)).is_bottom());
    BOOST_TEST((decode<counts>(encode(mine)).contains(0) && count_of(mine) == 0));
}

BOOST_AUTO_TEST_CASE(shares_whose_sum_is_too_large_are_not_folded) {
    counts mine;
    for (const replica_id& writer : {first, second, third}) {
        (void)add(mine, writer, std::numeric_limits<std::int64_t>::max());
    }
    BOOST_TEST(mine.fold(other, closed_through(third)).is_bottom());
}

BOOST_AUTO_TEST_CASE(a_removal_before_beside_or_after_a_fold_leaves_only_later_counts) {
    const dot_vector ended = closed_through(second);
    for (int moment = 0; moment < 3; ++moment) {
        counts mine = two_shares();
        counts theirs = mine;
        if (moment == 2) {
            theirs.join(mine.fold(third, ended));
        }
        const counts removal = theirs.remove(other, 0);
        if (moment == 0) {
            mine.join(removal);
        }
        (void)add(mine, third, 100);
        (void)mine.fold(third, ended);
        mine.join(removal);
        BOOST_TEST(count_of(mine) == 100);
        (void)mine.fold(third, ended);
        BOOST_TEST((count_of(mine) == 100 && mine.live().count() == 1U));
    }
}

BOOST_AUTO_TEST_CASE(a_removal_that_overtakes_a_fold_removes_the_folded_shares) {
    counts mine = two_shares();
    counts behind = mine;
    (void)mine.fold(third, closed_through(second));
    behind.join(mine.remove(other, 0));
    BOOST_TEST(behind.empty());
}

BOOST_AUTO_TEST_CASE(a_removal_leaves_a_sum_whose_anchor_another_removal_has_taken) {
    counts folder;
    (void)add(folder, first, 1);
    const counts early = counts(folder).remove(other, 0);
    (void)add(folder, first, 10);
    folder.join(early);
    counts remover = folder;
    (void)remover.remove({3, 10}, 0);
    remover.join(folder.fold(third, closed_through(first)));
    (void)add(remover, {3, 20}, 100);
    folder.join(remover.remove({3, 20}, 0));
    BOOST_TEST(count_of(folder) == 10);
}

BOOST_AUTO_TEST_CASE(a_large_map_is_folded_and_tidied_in_bounded_parts) {
    constexpr int keys = 9000;
    counts mine;
    for (const replica_id& writer : {first, second}) {
        counts delta;
        mine.edit(writer, delta, [](auto&& map) {
            for (int key = 0; key < keys; ++key) {
                map.update(key, [](auto&& count) { count.increment(); });
            }
        });
    }
    const auto count_parts = [](auto write) {
        int parts = 0;
        while (!write().is_bottom()) {
            ++parts;
        }
        return parts;
    };
    counts removed = mine;
    BOOST_TEST(count_parts([&] { return mine.fold(other, closed_through(second)); }) == 3);
    BOOST_TEST((mine.size() == std::size_t{keys} && mine.find(keys - 1)->value() == 2));

    (void)removed.clear(second);
    BOOST_TEST(removed.hidden() == std::size_t{keys});
    BOOST_TEST(count_parts([&] { return removed.tidy(second); }) == 0);
    BOOST_TEST(count_parts([&] { return removed.tidy(first); }) == 3);
    BOOST_TEST(removed.store().empty());
}

BOOST_AUTO_TEST_CASE(exactly_the_increments_that_no_removal_saw_count_and_nothing_is_left_in_the_end) {
    laws::random_source random(testing::random_seed());
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << testing::random_seed());
    for (std::size_t run = 0; run < testing::cases_wanted(); ++run) {
        counting_cluster cluster;
        for (int step = 0; step < 250; ++step) {
            take_counting_step(cluster, random);
        }
        cluster.close(0);
        cluster.remove(1, 0);
        cluster.remove(1, 1);
        cluster.deliver_all();
        cluster.fold();
        for (std::size_t node = 0; node < counting_cluster::size; ++node) {
            cluster.tidy(node);
        }
        cluster.deliver_all();
        for (std::size_t node = 0; node < counting_cluster::size; ++node) {
            cluster.forget(node);
            BOOST_TEST_REQUIRE(cluster.at(node).is_bottom());
        }
    }
}

BOOST_AUTO_TEST_CASE(replicas_converge_even_if_they_fold_at_any_time) {
    testing::laws_hold_without_gc(laws::subject<counts>{
        .mutate = [](counts& map, const replica_id& writer, laws::random_source& random) {
            // Each writer plays three incarnations, of which the last folds.
            const replica_id here{writer.node, 3 * writer.incarnation + 2};
            switch (random.below(6)) {
            case 0:
                return map.remove(here, 0);
            case 1:
                return map.tidy({here.node, here.incarnation - random.below(3)});
            case 2:
                return map.fold(here, closed_through({node_id(1 + random.below(3)), here.incarnation - 1}));
            default:
                return add(map, {here.node, here.incarnation - random.below(3)}, 1);
            }
        }});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
