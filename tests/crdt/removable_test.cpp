// Objects of every built-in type can be removed, unless the type's meaning forbids it.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/two_phase_set.hpp>

#include "laws_hold.hpp"
#include "replicas.hpp"

#include <tuple>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(removable_test)

namespace {

using testing::alice;
using testing::bob;

template <class Member>
struct holder {
    Member only;

    static constexpr auto fields() { return std::tuple(field("only", &holder::only)); }
};

template <class... T>
constexpr bool all_removable = (... && removable<T>);

template <class... T>
constexpr bool none_removable = (... && !removable<T>);

static_assert(all_removable<resettable_counter, or_set<int>, rw_set<int>, enable_wins_flag, disable_wins_flag,
                            causal_register<int>, mv_register<int>, lww_register<int>, lww_map<int, int>,
                            or_map<int, or_set_store<int>>, composite<holder<or_set_store<int>>>,
                            record<holder<sequence<char>>>, sequence<char>, append_log<char>,
                            expiring<append_log<char>>, pure_set<int>, pure_register<int>>);

template <class... T>
constexpr bool all_forget_alone = (... && forgets_alone<T>);

template <class... T>
constexpr bool all_wait = (... && (collectable<T> && !forgets_alone<T>));

// The reference lists how each type forgets.
static_assert(all_forget_alone<resettable_counter, or_set<int>, enable_wins_flag, disable_wins_flag,
                               causal_register<int>, mv_register<int>,
                               or_map<int, or_map_store<int, resettable_counter_store>>,
                               or_map<int, append_log<char>::nested_store>,
                               composite<holder<or_set_store<int>>>, expiring<or_set<int>>>);
static_assert(all_wait<rw_set<int>, or_map<int, composite_store<holder<rw_set_store<int>>>>,
                       lww_register<int>, lww_map<int, int>, record<holder<or_set<int>>>, sequence<char>,
                       append_log<char>, pure_set<int>, expiring<rw_set<int>>>);

// The guide to memory gives the reason for each of these.
static_assert(
    none_removable<grow_counter, pn_counter, pure_counter, bounded_counter<0>, grow_set<int>,
                   two_phase_set<int>, max_register<int>, min_register<int>, record<holder<pn_counter>>>);

template <class T>
[[nodiscard]] std::vector<std::byte> content_of(const T& state) {
    byte_writer out;
    write_content(out, state);
    return out.take();
}

/// `write(state, here, time)` makes one write, and returns its delta.
template <class T, class Write>
void expect_removal(Write write) {
    dot_clock clock{.writer = alice};
    const dot_clock::scope writing(clock);
    T mine;
    const T first = write(mine, alice, timestamp{1, 0});
    T theirs = mine;
    const T removal = decode<T>(encode(theirs.remove_all(bob)));
    theirs.join(first);
    BOOST_TEST(theirs.is_removed());
    BOOST_TEST(theirs.has_garbage());
    BOOST_CHECK(content_of(theirs) == content_of(T()));

    T concurrent = mine;
    (void)write(concurrent, alice, timestamp{1, 1});
    concurrent.join(removal);
    BOOST_TEST(!concurrent.is_removed());

    mine.join(removal);
    mine.collect(first, alice);
    BOOST_TEST(!is_bottom(mine));
    mine.collect(mine, alice);
    BOOST_TEST(is_bottom(mine));

    // Bob still has the tombstone.
    T again;
    clock.close();
    theirs.join(write(again, alice, timestamp{1, 1}));
    BOOST_TEST(!theirs.is_removed());
    BOOST_CHECK(content_of(theirs) == content_of(again));
}

} // namespace

BOOST_AUTO_TEST_CASE(lists_are_removed_forgotten_and_written_again) {
    using text = sequence<char>;
    expect_removal<text>([](auto& state, auto here, auto) { return state.insert(here, 0, 'a'); });
    expect_removal<append_log<char>>([](auto& state, auto here, auto) { return state.append(here, 'a'); });
    expect_removal<record<holder<text>>>([](auto& state, auto here, auto) {
        return state.update(&holder<text>::only, [&](text& only) { return only.insert(here, 0, 'a'); });
    });
}

BOOST_AUTO_TEST_CASE(last_writer_wins_types_are_removed_forgotten_and_written_again) {
    const auto put = [](auto& state, auto here, auto time) {
        return state.put(here, 1, 2, time);
    };
    expect_removal<lww_map<int, int>>(put);
    expect_removal<lww_map<int, int, lww_bias::remove>>(put);
    expect_removal<lww_register<int>>(
        [](auto& state, auto here, auto time) { return state.set(here, 1, time); });
}

BOOST_AUTO_TEST_CASE(an_operation_log_is_removed_forgotten_and_written_again) {
    expect_removal<pure_set<int>>(
        [](auto& state, auto here, auto) { return state.apply(here, set_operations<int>::add{1}); });
}

BOOST_AUTO_TEST_CASE(a_register_with_removals_satisfies_every_law) {
    testing::laws_hold(laws::subject<lww_register<int>>{
        .mutate = [](lww_register<int>& state, const replica_id& here, laws::random_source& random) {
            const int value = static_cast<int>(random.below(3));
            return random.one_in(3) ? state.remove_all(here) : state.set(here, value, {random.time(4), 0});
        }});
}

BOOST_AUTO_TEST_CASE(a_small_set_frees_the_text_of_a_removed_element) {
    const std::string text(10'000, 'x');
    or_set<std::string> state;
    (void)state.add(alice, text);
    (void)state.remove_all(alice);
    BOOST_TEST(heap_meter()(state) < text.size());
    (void)state.add(alice, text);
    (void)state.add(alice, "short");
    (void)state.remove(alice, text);
    BOOST_TEST(heap_meter()(state) < text.size());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
