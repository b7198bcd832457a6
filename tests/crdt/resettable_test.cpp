// The adapter for lattices, and the log that is a value of a map.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/resettable.hpp>

#include "lattices.hpp"
#include "laws_hold.hpp"
#include "refusal.hpp"
#include "replicas.hpp"
#include "under_a_map.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::crdt::testing {

BOOST_AUTO_TEST_SUITE(resettable_test)

namespace {

using maximum = max_register<int>;
using logs = or_map<std::uint64_t, detail::log_store<int>>;

template <class Lattice>
resettable<Lattice> offer(resettable<Lattice>& state, const replica_id& here, const Lattice& offered,
                          std::uint64_t time) {
    return state.apply(here, typename resettable<Lattice>::operations::join{offered, {time, 0}});
}

template <class Lattice>
[[nodiscard]] std::size_t writes_in(const resettable<Lattice>& state) {
    return state.store().nested_keys();
}

/// Counts its joins.
struct counted_buckets : hyperloglog {
    static constexpr bool is_memberwise = false;
    static inline std::size_t joins = 0;

    void join(const counted_buckets& other) {
        ++joins;
        hyperloglog::join(other);
    }

    void write(byte_writer& out) const { write_value(out, ranks); }

    [[nodiscard]] static counted_buckets read(byte_reader& in) { return {{read_value<decltype(ranks)>(in)}}; }
};

/// The highest number for each key. Like the types of the guides, it compares at the cost of a copy.
struct highest_by_key {
    static constexpr bool is_memberwise = true;
    static inline std::size_t comparisons = 0;
    std::map<int, int> numbers;
    /// Makes a state of a few writes large.
    std::string padding = {};

    [[nodiscard]] static highest_by_key of(int key, int number) {
        return {{{key, number}}, std::string(1000, 'x')};
    }

    void join(const highest_by_key& other) {
        padding = std::max(padding, other.padding);
        for (const auto& [key, number] : other.numbers) {
            numbers[key] = std::max(numbers[key], number);
        }
    }

    [[nodiscard]] bool leq(const highest_by_key& other) const {
        ++comparisons;
        highest_by_key both = other;
        both.join(*this);
        return both == other;
    }

    bool operator==(const highest_by_key&) const = default;
};

/// Its join is not commutative.
struct first_by_key {
    static constexpr bool is_memberwise = true;
    std::map<int, int> numbers;

    void join(const first_by_key& other) { numbers.insert(other.numbers.begin(), other.numbers.end()); }

    [[nodiscard]] bool leq(const first_by_key& other) const {
        return std::ranges::includes(other.numbers, numbers);
    }

    bool operator==(const first_by_key&) const = default;
};

[[nodiscard]] std::vector<int> entries_of(const logs& all) {
    const auto* const log = all.find(0);
    return log != nullptr ? std::vector<int>(log->begin(), log->end()) : std::vector<int>();
}

logs append(logs& all, const replica_id& here, int entry, std::uint64_t time) {
    return all.update(here, 0, [&](auto log) { log.append(entry, {time, 0}); });
}

} // namespace

BOOST_AUTO_TEST_CASE_TEMPLATE(the_laws_hold_alone_and_in_a_map, Lattice, five_lattices) {
    using state = resettable<Lattice>;
    const auto draw = [](laws::random_source& random) -> typename state::operation {
        if (random.one_in(12)) {
            return typename state::operations::clear{};
        }
        return typename state::operations::join{sample<Lattice>(random.below(30)), {random.time(4), 0}};
    };
    laws_hold<state>({.mutate = [&](state& mine, const replica_id& here, laws::random_source& random) {
        state delta;
        mine.edit(here, delta, [&](auto editor) {
            for (std::uint64_t left = 1 + random.below(5); left > 0; --left) {
                editor.apply(draw(random));
            }
        });
        BOOST_REQUIRE(decode<state>(encode(mine)).value() == mine.value());
        BOOST_REQUIRE(decode<state>(encode(delta)).value() == delta.value());
        return delta;
    }});
    laws_hold_under_a_map<resettable_store<Lattice>>(draw);
}

// The model never drops a write. The index of a write is its time.
BOOST_AUTO_TEST_CASE_TEMPLATE(random_histories_agree_with_a_model, Lattice, five_lattices) {
    struct replica {
        replica_id id;
        resettable<Lattice> state = {};
        std::set<std::size_t> seen = {};
        std::set<std::size_t> removed = {};
    };

    const std::uint64_t seed = random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    laws::random_source random(seed);
    for (std::size_t left = cases_wanted(); left > 0; --left) {
        std::array<replica, 3> all{{{alice}, {bob}, {carol}}};
        std::vector<Lattice> writes;
        for (std::uint64_t step = 0; step < 100; ++step) {
            replica& here = all[random.below(3)];
            if (random.one_in(15)) {
                here.state.remove_all(here.id);
                here.removed = here.seen;
            } else if (random.one_in(15)) {
                ++here.id.incarnation;
                here.state = decode<resettable<Lattice>>(encode(here.state));
            } else if (random.one_in(3)) {
                const replica peer = all[random.below(3)];
                const Lattice before = here.state.value();
                const bool is_same = join_and_diff(here.state, peer.state).empty();
                BOOST_REQUIRE(is_same == (before == here.state.value()));
                here.seen.insert(peer.seen.begin(), peer.seen.end());
                here.removed.insert(peer.removed.begin(), peer.removed.end());
            } else {
                const auto offered = sample<Lattice>(step / 2 + random.below(10));
                const bool adds = !offered.leq(here.state.value());
                BOOST_REQUIRE(offer(here.state, here.id, offered, writes.size()).is_bottom() == !adds);
                if (adds) {
                    here.seen.insert(writes.size());
                    writes.push_back(offered);
                }
            }
            // A write that was not removed is in the value, unless later writes that were removed help to cover it.
            Lattice unremoved;
            Lattice cover = here.state.value();
            for (auto each = here.seen.rbegin(); each != here.seen.rend(); ++each) {
                (here.removed.contains(*each) ? cover : unremoved).join(writes[*each]);
                BOOST_REQUIRE(writes[*each].leq(cover));
            }
            BOOST_REQUIRE(here.state.value().leq(unremoved));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_concurrent_write_survives_a_removal_without_the_removed_content) {
    resettable<top_ten> one;
    resettable<top_ten> two = offer(one, alice, top_ten::of("ann", 9), 1);
    const auto removal = one.remove_all(alice);
    one.join(offer(two, bob, top_ten::of("bob", 5), 2));
    const auto changes = join_and_diff(two, removal);
    BOOST_TEST((one == two && two.value() == top_ten::of("bob", 5)));
    BOOST_TEST((changes.removed.size() == 1 && changes.removed[0].key == "ann" && changes.added.empty()));
}

BOOST_AUTO_TEST_CASE(two_replicas_never_drop_both_of_two_equal_writes) {
    resettable<bit_mask> one;
    resettable<bit_mask> two;
    const auto first = offer(one, alice, {1}, 1);
    one.join(offer(two, bob, {1}, 1));
    two.join(first);
    const auto later = offer(one, alice, {2}, 2);
    one.join(offer(two, bob, {4}, 2));
    one.join(later);
    BOOST_TEST(one.value().bits == 7U);
    BOOST_TEST(writes_in(one) == 3U);
}

BOOST_AUTO_TEST_CASE(a_delta_neither_lowers_the_value_of_a_receiver_nor_repeats_the_writes_of_others) {
    resettable<bit_mask> one;
    resettable<bit_mask> two;
    resettable<bit_mask> behind = offer(one, alice, {1}, 1);
    one.join(offer(two, bob, {3}, 2));
    const resettable<bit_mask> delta = offer(one, alice, {8}, 3);
    // A member that has been away sends this to replicas that may have removed and forgotten all earlier writes.
    BOOST_TEST(delta.value().bits == 8U);
    behind.join(delta);
    BOOST_TEST(behind.value().bits == 9U);
}

BOOST_AUTO_TEST_CASE(endless_writes_and_restarts_leave_the_state_bounded) {
    resettable<maximum> rising;
    resettable<maximum> falling;
    resettable<top_ten> best;
    for (std::uint64_t time = 1; time <= 1000; ++time) {
        const replica_id here{node_id(1 + time % 3), 1 + time / 100};
        offer(rising, here, sample<maximum>(time), time);
        offer(falling, here, sample<maximum>(1000 - time), time);
        offer(best, here, top_ten::of(std::to_string(time), static_cast<int>(time)), time);
        // Three processes and their predecessors keep ten writes each, and a pass waits until the state has doubled.
        BOOST_REQUIRE(writes_in(rising) <= 3 && writes_in(falling) == 1 && writes_in(best) <= 120);
        best.collect(best, here);
    }
    BOOST_TEST(encode(best).size() < 2000U);
}

BOOST_AUTO_TEST_CASE(the_work_and_the_bytes_of_a_write_do_not_grow_with_the_state) {
    constexpr std::size_t writes = 4000;
    std::array<resettable<counted_buckets>, 2> both;
    std::size_t bytes = 0;
    counted_buckets::joins = 0;
    for (std::size_t time = 0; time < writes; ++time) {
        const counted_buckets next{{{{time % 499, static_cast<int>(time) + 1}}}};
        const auto delta = offer(both[time % 2], time % 2 == 0 ? alice : bob, next, time);
        both[1 - time % 2].join(delta);
        bytes += encode(delta).size();
    }
    BOOST_TEST(writes_in(both[0]) <= 3 * 499U);
    BOOST_TEST(counted_buckets::joins < 12 * writes);
    BOOST_TEST(bytes < 50 * writes);
}

BOOST_AUTO_TEST_CASE(a_write_compares_only_a_few_of_the_stored_ones) {
    constexpr int keys = 150;
    std::array<resettable<highest_by_key>, 2> both;
    std::size_t most = 0;
    for (int time = 1; time <= 10 * keys; ++time) {
        // The second replica writes seldom, so that the drops of the first interrupt its passes.
        const std::size_t writer = time % 7 == 0 ? 1 : 0;
        highest_by_key::comparisons = 0;
        const auto delta =
            offer(both[writer], writer == 0 ? alice : bob, highest_by_key::of(time % keys, time), time);
        most = std::max(most, writer == 0 ? highest_by_key::comparisons : 0);
        both[1 - writer].join(delta);
        BOOST_REQUIRE(both[0].value() == both[1].value() && writes_in(both[0]) <= 4U * keys);
    }
    BOOST_TEST(most <= 70U);
}

BOOST_AUTO_TEST_CASE(a_state_that_is_decoded_for_each_write_stays_bounded) {
    constexpr int keys = 40;
    resettable<highest_by_key> state;
    for (int time = 1; time <= 6 * keys; ++time) {
        state = decode<resettable<highest_by_key>>(encode(state));
        offer(state, alice, highest_by_key::of(time % keys, time), time);
    }
    BOOST_TEST(writes_in(state) <= 2U * keys);
}

BOOST_AUTO_TEST_CASE(a_pass_drops_nothing_in_favour_of_writes_that_were_removed_meanwhile) {
    // Carol's removal has seen only Alice's writes. It arrives at each possible moment of Alice's passes.
    for (int count = 1; count <= 60; ++count) {
        resettable<highest_by_key> mine;
        resettable<highest_by_key> theirs;
        resettable<highest_by_key> remover;
        for (int key = 0; key < 40; ++key) {
            mine.join(offer(theirs, bob, highest_by_key::of(key, 1), 1));
        }
        for (int time = 2; time < 2 + count; ++time) {
            remover.join(offer(mine, alice, highest_by_key::of(time % 40, time), time));
        }
        mine.join(remover.remove_all(carol));
        const highest_by_key left = mine.value();
        for (int key = 100; key < 110; ++key) {
            offer(mine, alice, highest_by_key::of(key, 1), 1000);
        }
        BOOST_REQUIRE(left.leq(decode<resettable<highest_by_key>>(encode(mine)).value()));
    }
}

BOOST_AUTO_TEST_CASE(a_wrong_join_is_found_in_a_state_that_is_hashed_in_slices) {
    std::array<resettable<first_by_key>, 2> both;
    for (int key = 1; key <= 4200; ++key) {
        offer(both[0], alice, {{{-key, 1}}}, key);
    }
    const auto fails_audit = [](const resettable<first_by_key>& state) {
        detail::join_audit audit;
        for (slice_cursor cursor(slice_purpose::hash); !cursor.is_done; cursor.count = 1000) {
            static_cast<void>(state.slice(cursor));
        }
        return audit.has_failed;
    };
    BOOST_REQUIRE(both[0].is_large(slice_purpose::hash) && !fails_audit(both[0]));
    both[1] = both[0];
    const auto first = offer(both[0], alice, {{{0, 1}}}, 5000);
    both[0].join(offer(both[1], bob, {{{0, 2}}}, 5000));
    both[1].join(first);
    BOOST_REQUIRE(both[0].value() != both[1].value());
    BOOST_TEST((fails_audit(both[0]) || fails_audit(both[1])));
}

BOOST_AUTO_TEST_CASE(mutators_run_on_a_copy_so_that_an_exception_changes_nothing) {
    resettable<maximum> state;
    resettable<maximum> delta;
    const auto change = [](auto editor) {
        editor.update([](auto highest) { highest.set(3); }, {});
        editor.update([](auto& highest, const replica_id& here) { return highest.set(here, 4); }, {});
        editor.update(
            [](auto highest) {
                highest.set(9);
                throw std::runtime_error("refused");
            },
            {});
    };
    BOOST_CHECK_THROW(state.edit(alice, delta, change), std::runtime_error);
    BOOST_TEST((state.value().value() == 4 && decode<resettable<maximum>>(encode(delta)) == state));
}

BOOST_AUTO_TEST_CASE(a_write_beyond_the_limit_changes_nothing) {
    resettable<top_ten> state;
    const detail::value_limit limit{2000, "the limit", make_error_code(errc::limit_exceeded)};
    const detail::value_limit::scope limited(limit);
    BOOST_TEST(is_refused(errc::limit_exceeded,
                          [&] { offer(state, alice, top_ten::of(std::string(3000, 'x'), 1), 1); }));
    BOOST_TEST((state.is_bottom() && state.value().scores.empty()));
}

BOOST_AUTO_TEST_CASE(a_large_state_is_sliced_measured_and_removed) {
    resettable<grow_set<int>> whole;
    for (std::uint64_t number = 0; number < 5000; ++number) {
        offer(whole, alice, sample<grow_set<int>>(number), number);
    }
    BOOST_TEST(whole.is_large(slice_purpose::transfer));
    BOOST_TEST(heap_meter()(whole) > heap_meter()(whole.value()) + 5000 * sizeof(std::string));
    resettable<grow_set<int>> copy;
    for (slice_cursor cursor(slice_purpose::transfer); !cursor.is_done; cursor.count = 1000) {
        copy.join(whole.slice(cursor));
    }
    BOOST_TEST((copy == whole && copy.value().size() == 5000));
    copy.join(whole.remove_all(alice));
    BOOST_TEST((copy.value().empty() && whole.value().empty()));
}

BOOST_AUTO_TEST_CASE(writes_are_explained_and_converted) {
    resettable<maximum> state;
    offer(state, alice, sample<maximum>(6), 2'000'000);
    BOOST_TEST(says(to_string(explain(state)), "joined at 2.0"));
    const auto halved = convert<resettable<max_register<double>>>(state, [](int each) { return each / 2.0; });
    BOOST_TEST((halved.value().value() == 3.0 && halved.context() == state.context()));

    logs all;
    append(all, alice, 6, 2'000'000);
    BOOST_TEST(says(to_string(explain(all)), "appended at 2.0"));
    const auto texts = convert<or_map<std::uint64_t, detail::log_store<std::string>>>(
        all, [](int each) { return std::to_string(each); });
    BOOST_TEST(*texts.find(0)->begin() == "6");
}

BOOST_AUTO_TEST_CASE(the_laws_hold_for_logs_in_a_map) {
    using store = detail::log_store<int>;
    laws_hold_under_a_map<store>([](laws::random_source& random) -> store::operation {
        if (random.one_in(5)) {
            return store::operations::trim{random.below(4)};
        }
        return store::operations::append{static_cast<int>(random.below(9)), {random.time(4), 0}};
    });
}

BOOST_AUTO_TEST_CASE(an_entry_follows_all_that_its_writer_has_seen_and_survives_an_earlier_trim) {
    logs one;
    logs two = append(one, alice, 1, 900);
    one.join(append(two, bob, 2, 5));
    BOOST_TEST((entries_of(one) == std::vector{1, 2}));
    const logs trimmed = two.update(bob, 0, [](auto log) { log.trim(0); });
    one.remove(alice, 0);
    append(one, alice, 3, 6);
    one.join(trimmed);
    BOOST_TEST((entries_of(one) == std::vector{3}));
}

BOOST_AUTO_TEST_CASE(the_splices_of_a_log_lead_to_its_new_entries) {
    const auto expect_splices = [](std::vector<int> entries, const diff<logs>& changes, const logs& after) {
        for (const auto* list : {&changes.added, &changes.changed, &changes.removed}) {
            for (const auto& [position, removed, inserted] :
                 list->empty() ? list_diff<int>().splices : list->front().diff.splices) {
                const auto at = entries.begin() + static_cast<std::ptrdiff_t>(position);
                BOOST_REQUIRE(position + removed.size() <= entries.size());
                BOOST_REQUIRE(std::equal(removed.begin(), removed.end(), at));
                entries.insert(entries.erase(at, at + std::ssize(removed)), inserted.begin(), inserted.end());
            }
        }
        BOOST_REQUIRE(entries == entries_of(after));
    };
    const std::uint64_t seed = random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    laws::random_source random(seed);
    std::array<logs, 3> all;
    std::vector<logs> deltas(1);
    for (int step = 0; step < 1000; ++step) {
        const std::size_t index = random.below(3);
        const replica_id here = laws::replica_number(index);
        const logs before = all[index];
        const logs other = random.one_in(4) ? all[random.below(3)] : deltas[random.below(deltas.size())];
        expect_splices(entries_of(before), diff_between(before, other), other);
        const auto changes = join_and_diff(all[index], other);
        expect_splices(entries_of(before), changes, all[index]);
        deltas.push_back(random.one_in(20)
                             ? all[index].update(here, 0, [&](auto log) { log.trim(random.below(30)); })
                             : append(all[index], here, step, static_cast<std::uint64_t>(step)));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt::testing
