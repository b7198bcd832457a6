// The diffs of counters whose counts are beyond 64 bits.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "refusal.hpp"
#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <limits>
#include <string>
#include <tuple>
#include <variant>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(count_overflow_test)

namespace {

using testing::alice;
using testing::bob;
using testing::carol;

constexpr std::int64_t huge = 7'000'000'000'000'000'000;

using tallies = or_map<std::string, resettable_counter_store>;

struct till {
    pn_counter sales;

    static constexpr auto fields() { return std::tuple(field("sales", &till::sales)); }
};

struct page {
    resettable_counter_store visits;

    static constexpr auto fields() { return std::tuple(field("visits", &page::visits)); }
};

[[nodiscard]] std::string text_of(auto count) {
    return count == huge ? "huge" : std::to_string(count);
}

template <class Count>
[[nodiscard]] std::string text_of(const value_diff<Count>& changes) {
    const char* const mark = changes.overflow == count_overflow::begins ? " begins"
                             : changes.overflow == count_overflow::ends ? " ends"
                                                                        : "";
    return changes.empty() ? "" : text_of(changes.before) + '>' + text_of(changes.after) + mark;
}

[[nodiscard]] std::string text_of(const map_diff<std::string, std::int64_t>& changes) {
    std::string text;
    for (const auto& [key, count] : changes.added) {
        text += '+' + key + text_of(count) + ' ';
    }
    for (const auto& [key, count] : changes.removed) {
        text += '-' + key + text_of(count) + ' ';
    }
    for (const auto& [key, before, after] : changes.changed) {
        text += key + text_of(before) + '>' + text_of(after) + ' ';
    }
    for (const std::string& key : changes.overflowed) {
        text += '!' + key + ' ';
    }
    BOOST_TEST(changes.empty() == text.empty());
    return text;
}

/// Joins a delta, and checks that both ways to make its diff agree.
template <class T>
[[nodiscard]] std::string join_as_text(T& state, const T& delta) {
    const T before = state;
    const std::string text = text_of(join_and_diff(state, delta));
    BOOST_TEST(text == text_of(diff_between(before, state)));
    return text;
}

/// The first two operations of each counter are its increment and its decrement.
template <class Counter>
[[nodiscard]] Counter added(const replica_id& writer, std::int64_t amount) {
    return Counter().apply(writer, std::variant_alternative_t<0, typename Counter::operation>{amount});
}

[[nodiscard]] tallies tallied(const replica_id& writer, const std::string& key) {
    return tallies().update(writer, key, [](auto&& count) { count.increment(huge); });
}

using signed_counters = std::tuple<resettable_counter, pn_counter, bounded_counter<0>, pure_counter>;

} // namespace

BOOST_AUTO_TEST_CASE_TEMPLATE(a_diff_marks_the_begin_and_the_end_of_an_overflow, Counter, signed_counters) {
    Counter ours = added<Counter>(alice, huge);
    Counter watched;
    BOOST_TEST(join_as_text(watched, ours) == "0>huge");
    BOOST_TEST(join_as_text(watched, added<Counter>(bob, huge)) == "huge>huge begins");
    BOOST_TEST(join_as_text(watched, added<Counter>(carol, 5)) == "");
    BOOST_TEST(text_of(diff_between(Counter(), watched)) == "0>0 begins");
    BOOST_TEST(text_of(diff_between(watched, Counter())) == "0>0 ends");
    (void)ours.apply(alice, std::variant_alternative_t<1, typename Counter::operation>{huge});
    BOOST_TEST(join_as_text(watched, ours) == "7000000000000000005>7000000000000000005 ends");
}

BOOST_AUTO_TEST_CASE(the_highest_count_is_no_overflow) {
    constexpr std::int64_t most = std::numeric_limits<std::int64_t>::max();
    pn_counter watched;
    BOOST_TEST(join_as_text(watched, added<pn_counter>(alice, most)) == "0>9223372036854775807");

    grow_counter growing = added<grow_counter>(alice, most);
    growing.join(added<grow_counter>(bob, most));
    BOOST_TEST(join_as_text(growing, added<grow_counter>(carol, 2)) ==
               "18446744073709551614>18446744073709551614 begins");
}

BOOST_AUTO_TEST_CASE(a_map_names_the_keys_that_overflow) {
    tallies ours = tallied(alice, "a");
    tallies watched;
    BOOST_TEST(join_as_text(watched, ours) == "+ahuge ");
    BOOST_TEST(join_as_text(watched, tallied(bob, "a")) == "!a ");
    BOOST_TEST(text_of(diff_between(tallies(), watched)) == "!a ");
    BOOST_TEST(
        join_as_text(watched, tallies().update(carol, "a", [](auto&& count) { count.increment(0); })) == "");

    tallies emptied = watched;
    BOOST_TEST(join_as_text(emptied, tallies(watched).remove(carol, "a")) == "-a0 !a ");

    BOOST_TEST(join_as_text(watched, ours.update(alice, "a", [](auto&& count) { count.decrement(1); })) ==
               "");
    BOOST_TEST(join_as_text(watched, ours.remove(alice, "a")) == "ahuge>huge !a ");
}

BOOST_AUTO_TEST_CASE(the_field_of_a_struct_marks_its_overflow) {
    record<till> shop;
    composite<page> home;
    for (const replica_id& writer : {alice, bob}) {
        const auto sold = record<till>().update(
            &till::sales, [&](pn_counter& sales) { return sales.increment(writer, huge); });
        const auto visited =
            composite<page>().update(writer, &page::visits, [](auto&& visits) { visits.increment(huge); });
        const std::string expected = writer == alice ? "0>huge" : "huge>huge begins";
        BOOST_TEST(text_of(join_and_diff(shop, sold).at(&till::sales)) == expected);
        BOOST_TEST(text_of(join_and_diff(home, visited).at(&page::visits)) == expected);
    }
}

BOOST_AUTO_TEST_CASE(observe_converts_to_the_count_or_throws) {
    pn_counter count = added<pn_counter>(alice, huge);
    BOOST_TEST(std::int64_t{count.observe()} == huge);
    count.join(added<pn_counter>(bob, huge));
    BOOST_TEST(testing::is_refused(errc::counter_overflow, [&] { (void)std::int64_t{count.observe()}; }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
