#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/conflict/merge_plan.hpp>
#include <phoenix/crdt/detail/conflict/merged_value.hpp>

#include "../laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <limits>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

BOOST_AUTO_TEST_SUITE(merged_value_test)

namespace {

constexpr std::int64_t highest_count = std::numeric_limits<std::int64_t>::max();
constexpr std::int64_t lowest_count = std::numeric_limits<std::int64_t>::min();

/// Three replicas of a value, which exchange whole states.
template <class Value = value>
class merging_trio {
public:
    explicit merging_trio(const strategy<Value>& chosen = semantic<value>())
        : rule_{.name = {}, .decide = {}, .plan = chosen.plan} {}

    [[nodiscard]] detail::merged_reading reading(std::size_t replica) const {
        return detail::read(states_.at(replica), rule_);
    }

    [[nodiscard]] Value at(std::size_t replica) const {
        const value content = reading(replica).content.value();
        return detail::value_from<Value>(rule_.plan->to_bytes ? rule_.plan->to_bytes(content)
                                                              : detail::bytes_of(content));
    }

    /// Returns the delta.
    detail::merged_value write(std::size_t replica, const Value& next) {
        const std::optional<value> stored = reading(replica).content;
        const std::string bytes = detail::bytes_of(next);
        detail::merged_value delta;
        detail::assign(states_.at(replica), delta, rule_,
                       rule_.plan->to_value ? rule_.plan->to_value(bytes, stored ? &*stored : nullptr)
                                            : detail::value_from<value>(bytes),
                       {node_id(replica + 1), 1}, {++now_, 0});
        return decode<detail::merged_value>(encode(delta));
    }

    detail::merged_value remove(std::size_t replica) {
        return states_.at(replica).remove_all({node_id(replica + 1), 1});
    }

    void join(std::size_t replica, const detail::merged_value& delta) { states_.at(replica).join(delta); }

    /// Returns the value that all replicas read afterwards.
    Value exchange() {
        for (const detail::merged_value& each : std::array(states_)) {
            for (detail::merged_value& other : states_) {
                other.join(each);
            }
        }
        BOOST_TEST((at(0) == at(1) && at(1) == at(2)));
        return at(0);
    }

    /// All replicas see `ancestor`, and then two of them write at once.
    Value race(const Value& ancestor, const Value& first, const Value& second) {
        write(2, ancestor);
        exchange();
        write(0, first);
        write(1, second);
        return exchange();
    }

private:
    strategy<value> rule_;
    std::array<detail::merged_value, 3> states_;
    std::uint64_t now_ = 0;
};

[[nodiscard]] value letters(std::string_view text) {
    value::list items;
    for (const char each : text) {
        items.emplace_back(std::string(1, each));
    }
    return value(std::move(items));
}

[[nodiscard]] std::string race_of_lists(std::string_view ancestor, std::string_view first,
                                        std::string_view second) {
    const value merged = merging_trio().race(letters(ancestor), letters(first), letters(second));
    std::string text;
    for (const value& each : *merged.as<value::list>()) {
        text += *each.as<std::string>();
    }
    return text;
}

[[nodiscard]] value random_merged_value(std::mt19937_64& random, int depth) {
    const std::uint64_t choice = random() % (depth > 0 ? 9 : 5);
    if (choice < 5) {
        const std::uint64_t bits = random();
        return std::array<value, 5>{bits % 3, static_cast<std::int64_t>(bits), std::bit_cast<double>(bits),
                                    static_cast<double>(bits % 30) / 10, std::to_string(bits % 3)}[choice];
    }
    value::list items(random() % 7);
    value::map entries;
    for (value& each : items) {
        each = choice == 5 ? value(random() % 4) : random_merged_value(random, depth - 1);
        entries[std::to_string(random() % 3)] = each;
    }
    return choice < 7    ? value(items)
           : choice == 7 ? value(value::set(items.begin(), items.end()))
                         : value(entries);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_writer_reads_what_it_wrote_whatever_it_has_merged_before) {
    const std::uint64_t seed = crdt::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    for (std::size_t round = 0; round < crdt::testing::cases_wanted(); ++round) {
        merging_trio all(round % 2 == 0
                             ? semantic<value>()
                             : map_merge({.by_key = {{"0", counter_merge()}, {"1", first_writer<value>()}}}));
        std::vector<detail::merged_value> deltas;
        for (int step = 0; step < 20; ++step) {
            const std::size_t replica = random() % 3;
            for (std::uint64_t left = deltas.empty() ? 0 : random() % 4; left > 0; --left) {
                all.join(replica, deltas[random() % deltas.size()]);
            }
            if (random() % 10 == 0) {
                deltas.push_back(all.remove(replica));
            }
            const value next = random_merged_value(random, 2);
            deltas.push_back(all.write(replica, next));
            BOOST_TEST_REQUIRE(to_string(all.at(replica)) == to_string(next));
            BOOST_TEST_REQUIRE((all.at(replica) == next));
        }
        all.exchange();
    }
}

BOOST_AUTO_TEST_CASE(three_steady_writers_count_exactly_across_carries) {
    merging_trio all;
    all.write(0, 0);
    for (std::int64_t round = 0; round < 200; ++round) {
        const std::int64_t seen = *all.exchange().as<std::int64_t>();
        BOOST_TEST_REQUIRE(seen == round * 3 * 9'000'001);
        for (const std::size_t replica : {0, 1, 2}) {
            all.write(replica, seen + 9'000'001);
        }
    }
}

BOOST_AUTO_TEST_CASE(trap_float_sum_order) {
    merging_trio all;
    all.write(0, 1e100);
    all.write(1, 1.5);
    all.write(2, -1e100);
    BOOST_TEST((all.exchange() == value(1.5)));
    BOOST_TEST((merging_trio().race(5, 6, 5.25) == value(6.25)));
}

BOOST_AUTO_TEST_CASE(a_total_beyond_64_bits_is_a_conflict_until_the_next_write) {
    for (const std::int64_t limit : {highest_count, lowest_count}) {
        merging_trio all;
        BOOST_TEST((all.race(0, limit / 2, limit - limit / 2) == value(limit)));
        BOOST_TEST(all.reading(0).conflict == "");
        all.race(0, limit, limit / 1000);
        BOOST_TEST(all.reading(0).conflict.starts_with("expected a total within 64 bits"));
        all.write(0, 7);
        BOOST_TEST((all.exchange() == value(7)));
        BOOST_TEST(all.reading(1).conflict == "");
    }
}

BOOST_AUTO_TEST_CASE(a_total_beyond_the_range_of_reals_is_a_conflict) {
    merging_trio all;
    all.race(0.0, 1e308, 1e308);
    BOOST_TEST(all.reading(0).conflict.starts_with("expected a total within the range of double"));
    all.write(0, 0.5);
    BOOST_TEST((all.exchange() == value(0.5)));
    BOOST_TEST(all.reading(1).conflict == "");
}

BOOST_AUTO_TEST_CASE(a_removal_takes_only_what_it_has_seen) {
    merging_trio all;
    all.write(0, 10);
    all.exchange();
    all.remove(0);
    all.write(1, 11);
    BOOST_TEST((all.exchange() == value(1)));

    // The remover has seen the later write, but not the earlier one.
    merging_trio late;
    late.join(1, late.write(0, 3));
    late.join(2, late.write(1, 4));
    late.remove(2);
    BOOST_TEST((late.exchange() == value(3)));
}

BOOST_AUTO_TEST_CASE(lists_keep_each_item_once) {
    BOOST_TEST(race_of_lists("abc", "axbc", "aby") == "axby");
    BOOST_TEST(race_of_lists("a", "a123", "a789") == "a123789");
    BOOST_TEST(race_of_lists("ab", "a123b", "a789b") == "a123789b");
    BOOST_TEST(race_of_lists("a", "ax", "ax") == "axx");
    BOOST_TEST(race_of_lists("abcd", "bcda", "bcad") == "bcad");
    BOOST_TEST(race_of_lists("dcba", "abcd", "abcd") == "abcd");
    BOOST_TEST(race_of_lists("abc", "bc", "bca") == "bc");
}

BOOST_AUTO_TEST_CASE(a_move_may_arrive_before_its_item) {
    merging_trio all;
    all.write(0, letters("bc"));
    all.exchange();
    all.join(1, all.write(0, letters("abc")));
    all.join(2, all.write(1, letters("bca")));
    all.write(2, letters("xbc"));
    BOOST_TEST((all.exchange() == letters("xbca")));
}

BOOST_AUTO_TEST_CASE(a_long_list_can_be_reversed_by_two_writers_at_once) {
    value::list items;
    for (int each = 0; each < 1100; ++each) {
        items.emplace_back(each);
    }
    const value reversed(value::list(items.rbegin(), items.rend()));
    BOOST_TEST((merging_trio().race(value(items), reversed, reversed) == reversed));
}

BOOST_AUTO_TEST_CASE(each_key_follows_its_strategy) {
    const auto page = [](int visits, const char* owner, const char* tags, int size) {
        return value(
            value::map{{"visits", visits}, {"owner", owner}, {"tags", letters(tags)}, {"size", size}});
    };
    merging_trio all(map_merge({.by_key = {{"visits", counter_merge()}, {"owner", first_writer<value>()}}}));
    BOOST_TEST(to_string(all.race(page(5, "ann", "a", 1), page(6, "bob", "ab", 2),
                                  page(7, "cem", "ac", 3))) == to_string(page(8, "bob", "abc", 3)));
}

BOOST_AUTO_TEST_CASE(a_key_in_conflict_offers_the_value_of_each_writer) {
    const strategy<value> undecided{"undecided", [](const context<value>& about) {
                                        return outcome<value>::unresolved("ask about " + about.object);
                                    }};
    const auto page = [](const char* title, int visits) {
        return value(value::map{{"title", title}, {"visits", visits}});
    };
    merging_trio all(map_merge({.by_key = {{"title", undecided}, {"visits", counter_merge()}}}));
    all.race(page("a", 1), page("b", 2), page("c", 2));
    const detail::merged_reading found = all.reading(2);
    BOOST_TEST(found.conflict == "key \"title\": ask about /title");
    BOOST_TEST_REQUIRE(found.choices.size() == 2U);
    BOOST_TEST((found.choices.begin()->value == page("b", 3) && found.choices.back().value == page("c", 3)));
    all.write(2, page("c", 3));
    BOOST_TEST(all.reading(2).conflict == "");
}

BOOST_AUTO_TEST_CASE(the_strategy_of_a_key_judges_its_writes) {
    const auto check = [](const value& workers) {
        return workers > value(0) ? std::nullopt : std::optional<std::string>("expected workers");
    };
    const strategy<value> rule = map_merge({.by_key = {{"workers", configuration<value>(check)}}});
    BOOST_TEST(!rule.check(nullptr, value(value::map{{"workers", 1}, {"other", 0}})));
    BOOST_TEST(rule.check(nullptr, value(value::map{{"workers", 0}})).value() ==
               "key \"workers\": expected workers");
}

BOOST_AUTO_TEST_CASE(two_writers_reset_or_extend_a_histogram_at_once) {
    const auto counts = [](std::uint64_t low, std::uint64_t high) {
        return metric(metric_histogram{{1}, {low, high}});
    };
    merging_trio<metric> all(metrics());
    BOOST_TEST(to_string(all.race(counts(5, 5), counts(1, 0), counts(0, 2))) == to_string(counts(1, 2)));
    BOOST_TEST(to_string(all.race(counts(5, 5), counts(0, 0), counts(5, 6))) == to_string(counts(0, 1)));

    merging_trio<metric> mixed(metrics());
    mixed.write(0, metric_histogram{{0, 4}, {0, 8, 0}});
    mixed.write(1, metric_histogram{{0, 2, 4}, {0, 1, 1, 0}});
    BOOST_TEST((mixed.exchange() == metric(metric_histogram{{0, 2, 4}, {0, 5, 5, 0}})));
    mixed.write(0, metric_histogram{{0, 2, 4}, {0, 6, 5, 0}});
    mixed.write(1, metric_histogram{{0, 2, 4}, {0, 5, 6, 0}});
    BOOST_TEST((mixed.exchange() == metric(metric_histogram{{0, 2, 4}, {0, 6, 6, 0}})));
}

BOOST_AUTO_TEST_CASE(writers_that_refine_the_buckets_at_once_keep_the_total) {
    merging_trio<metric> all(metrics());
    all.write(0, metric_histogram{{0, 12}, {0, 5, 0}});
    all.write(1, metric_histogram{{0, 6, 12}, {0, 2, 3, 0}});
    const auto before = std::get<metric_histogram>(all.exchange());
    for (std::size_t writer = 0; writer < 3; ++writer) {
        metric_histogram finer = split(before, std::array<double, 5>{0, 3, 6, 7.0 + double(writer), 12});
        ++finer.counts[1];
        all.write(writer, finer);
        BOOST_TEST(to_string(all.at(writer)) == to_string(finer));
    }
    BOOST_TEST(std::get<metric_histogram>(all.exchange()).total() == 13U);
}

BOOST_AUTO_TEST_CASE(a_histogram_grows_or_is_emptied) {
    const metric before = metric_histogram{{0, 4}, {0, 8, 0}};
    const auto complaint = [&](metric_histogram after) {
        return metrics().check(&before, std::move(after)).value_or("");
    };
    BOOST_TEST(complaint({{0, 2, 4}, {0, 4, 5, 0}}) == "");
    BOOST_TEST(complaint({{9}, {0, 0}}) == "");
    BOOST_TEST(complaint({{0, 4}, {0, 7, 0}}).starts_with("expected a histogram that"));
    BOOST_TEST(complaint({{4}, {8, 0}}).starts_with("expected a histogram that"));
}

BOOST_AUTO_TEST_CASE(gauges_are_not_added_and_sets_are_united) {
    merging_trio<metric> all(metrics());
    BOOST_TEST((all.race(metric_gauge{1}, metric_gauge{2}, metric_gauge{3}) == metric(metric_gauge{3})));
    BOOST_TEST(to_string(all.race(metric_set{{"a"}}, metric_set{{"a", "b"}}, metric_set{{"c"}})) ==
               "{\"b\", \"c\"}");
}

BOOST_AUTO_TEST_CASE(claims_are_scaled_once_however_many_writers_see_that) {
    merging_trio<claims> all(resource_allocation({.available = 12}));
    BOOST_TEST(to_string(all.race({}, {{{"a", 8}}}, {{{"b", 8}}})) == "a 6, b 6");
    all.write(0, {{{"a", 6}, {"c", 1}}});
    all.write(1, {{{"a", 6}, {"d", 1}}});
    BOOST_TEST(to_string(all.exchange()) == "a 6, c 1, d 1");
    BOOST_TEST(to_string(all.race({{{"a", 4}}}, {{{"a", 1}}}, {{{"a", 1}}})) == "");
    BOOST_TEST(to_string(all.race({{{"a", 2}}}, {{{"a", 3}}}, {{{"a", 4}}})) == "a 5");
}

BOOST_AUTO_TEST_CASE(the_scaling_of_a_released_claim_does_not_cut_a_new_one) {
    merging_trio<claims> all(resource_allocation({.available = 12}));
    all.race({}, {{{"db", 8}}}, {{{"web", 8}}});
    all.write(0, {{{"web", 6}}});
    all.write(0, {{{"db", 2}, {"web", 6}}});
    all.write(1, {{{"db", 6}, {"web", 5}}});
    BOOST_TEST(to_string(all.exchange()) == "db 2, web 5");
}

BOOST_AUTO_TEST_CASE(the_scaling_of_a_claim_ends_with_its_release) {
    merging_trio<claims> all(resource_allocation({.available = 10}));
    all.race({}, {{{"batch", 8}}}, {{{"web", 8}}});
    all.write(0, {{{"batch", 5}}});
    all.write(1, {{{"batch", 3}, {"web", 7}}});
    BOOST_TEST(to_string(all.exchange()) == "batch 3, web 2");
}

BOOST_AUTO_TEST_CASE(a_claim_that_was_released_twice_begins_at_zero) {
    merging_trio<claims> all(resource_allocation({.available = 10}));
    BOOST_TEST(to_string(all.race({{{"web", 5}}}, {{{"web", 2}}}, {})) == "");
    all.write(0, {{{"web", 4}}});
    all.write(1, {{{"batch", 1}}});
    BOOST_TEST(to_string(all.exchange()) == "batch 1, web 4");
}

BOOST_AUTO_TEST_CASE(a_rounded_sum_that_stays_as_it_is_does_not_undo_a_removal) {
    merging_trio all(map_merge({.by_key = {{"sum", counter_merge()}}}));
    const value merged =
        all.race(value(value::map()), value(value::map{{"sum", 0.1}}), value(value::map{{"sum", 0.2}}));
    value::map titled = *merged.as<value::map>();
    titled["title"] = "tea";
    all.write(0, value(value::map()));
    all.write(1, value(titled));
    BOOST_TEST(to_string(all.exchange()) == "{\"title\": \"tea\"}");
}

BOOST_AUTO_TEST_CASE(the_writes_of_one_replica_are_never_in_conflict) {
    merging_trio all(map_merge({.otherwise = first_writer<value>()}));
    all.join(1, all.write(0, value(value::map{{"owner", 1}})));
    all.write(0, value(value::map{{"owner", 2}}));
    all.join(1, all.write(0, value(value::map{{"owner", 3}})));
    BOOST_TEST(to_string(all.at(1)) == "{\"owner\": 3}");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt::conflict
