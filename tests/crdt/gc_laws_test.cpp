// Tests the laws of gc.hpp on a type that uses only public names, with one mistake at a time.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/laws.hpp>

#include "laws_hold.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(gc_laws_test)

namespace {

enum class mistake {
    none,
    collects_live_data,
    collects_unstable_removals,
    collects_nothing,
    ignores_the_clock,
    denies_garbage,
    always_has_garbage,
    removes_only_its_own,
    removes_without_delta,
    removes_unseen_writes,
    is_removed_too_early,
    forgets_live_data,
    forgets_beyond_the_watermark,
    forgets_nothing,
    forgotten_is_empty,
    short_forgotten_is_empty,
    forgotten_ignores_the_watermark,
    tidies_live_data,
    tidies_without_delta,
    sum_counts_twice,
    sum_has_no_anchor,
    never_folds,
};

/// A sum of payments, with an entry for each. It satisfies all concepts of gc.hpp.
template <mistake Wrong>
class takings {
public:
    static constexpr bool forgets_alone = true;

    takings pay(const replica_id& here, std::uint64_t amount) {
        takings delta;
        delta.entries_[next_key(here)] = {amount, {}};
        return joined(delta);
    }

    [[nodiscard]] std::uint64_t observe() const {
        std::uint64_t all = 0;
        for (const auto& [at, each] : entries_) {
            all += counts(each) ? each.first : 0;
        }
        return all;
    }

    void join(const takings& theirs) {
        for (const auto& [at, other] : theirs.entries_) {
            entry& mine = entries_.try_emplace(at, other).first->second;
            mine = mine.first == 0 || other.first == 0 ? entry() : std::max(mine, other);
        }
    }

    [[nodiscard]] bool leq(const takings& theirs) const {
        takings both = theirs;
        both.join(*this);
        return both == theirs;
    }

    friend bool operator==(const takings&, const takings&) = default;

    void write(byte_writer& out) const { write_value(out, entries_); }

    [[nodiscard]] static takings read(byte_reader& in) {
        takings made;
        made.entries_ = read_value<decltype(entries_)>(in);
        return made;
    }

    takings remove_all(const replica_id& here) {
        takings delta;
        for (const auto& [at, each] : entries_) {
            if (Wrong != mistake::removes_only_its_own || at.first == here) {
                const std::uint64_t number =
                    Wrong == mistake::removes_unseen_writes ? at.second + 1 : at.second;
                delta.entries_[at] = delta.entries_[{at.first, number}] = {};
            }
        }
        join(delta);
        return Wrong == mistake::removes_without_delta ? takings() : delta;
    }

    [[nodiscard]] bool is_removed() const {
        return observe() <= (Wrong == mistake::is_removed_too_early ? 1 : 0);
    }

    [[nodiscard]] bool has_garbage() const {
        const bool has_any =
            std::ranges::any_of(entries_, [this](const auto& each) { return !counts(each.second); });
        return Wrong == mistake::always_has_garbage || (has_any && Wrong != mistake::denies_garbage);
    }

    void collect(const takings& stable, const replica_id& /*here*/) {
        const auto earlier = Wrong == mistake::collects_unstable_removals ? entries_ : stable.entries_;
        for (const auto& [at, each] : earlier) {
            if (each.first == 0 && Wrong != mistake::collects_nothing) {
                drop(at, Wrong == mistake::collects_live_data);
            }
        }
    }

    void forget(const takings& earlier, const dot_vector& watermark) {
        for (const auto& [at, each] : decltype(entries_)(earlier.entries_)) {
            const bool is_covered =
                at.second <= watermark.at(at.first) || Wrong == mistake::forgets_beyond_the_watermark;
            if (each.first == 0 && is_covered && Wrong != mistake::forgets_nothing) {
                drop(at, Wrong == mistake::forgets_live_data);
            }
        }
    }

    [[nodiscard]] takings forgotten(const dot_vector& watermark, const takings& other) const {
        takings delta;
        for (const auto& [at, each] : other.entries_) {
            const bool is_covered =
                at.second <= watermark.at(at.first) || Wrong == mistake::forgotten_ignores_the_watermark;
            if (is_covered && !entries_.contains(at) && Wrong != mistake::forgotten_is_empty) {
                delta.entries_[at] = {};
            }
        }
        return delta;
    }

    /// The laws pass no closed entries to this form. A real type would store intervals.
    [[nodiscard]] takings forgotten(const dot_vector& watermark) const {
        takings all;
        for (const auto& [writer, last] : watermark) {
            for (std::uint64_t number = 1; number <= last && Wrong != mistake::short_forgotten_is_empty;
                 ++number) {
                all.entries_[{writer, number}] = {};
            }
        }
        return forgotten(watermark, all);
    }

    /// Removes the sums whose anchors are gone.
    takings tidy(const replica_id& /*here*/) {
        takings delta;
        for (const auto& [at, each] : entries_) {
            if (each.first > 0 && (!counts(each) || Wrong == mistake::tidies_live_data)) {
                delta.entries_[at] = {};
            }
        }
        join(delta);
        return Wrong == mistake::tidies_without_delta ? takings() : delta;
    }

    /// Keeps one payment of an ended replica as the anchor, and replaces the others and all sums by a new sum.
    takings fold(const replica_id& here, const dot_vector& ended) {
        takings delta;
        entry sum;
        bool is_needed = false;
        for (const auto& [at, each] : entries_) {
            const bool is_sum = each.second != key();
            if (!counts(each) || (!is_sum && !ended.is_closed(at.first))) {
                continue;
            }
            if (!is_sum && sum.second == key()) {
                sum.second = at;
                sum.first += Wrong == mistake::sum_counts_twice ? each.first : 0;
            } else {
                is_needed = is_needed || !is_sum;
                sum.first += each.first;
                delta.entries_[at] = {};
            }
        }
        if (!is_needed || Wrong == mistake::never_folds) {
            return {};
        }
        delta.entries_[next_key(here)] = {sum.first,
                                          Wrong == mistake::sum_has_no_anchor ? key() : sum.second};
        return joined(delta);
    }

private:
    using key = std::pair<replica_id, std::uint64_t>;
    /// The amount, which is 0 once it is removed, and the anchor if the entry is a sum.
    using entry = std::pair<std::uint64_t, key>;

    [[nodiscard]] bool counts(const entry& each) const {
        const auto anchor = entries_.find(each.second);
        return each.first > 0 &&
               (each.second == key() || (anchor != entries_.end() && anchor->second.first > 0));
    }

    takings joined(const takings& delta) {
        join(delta);
        return delta;
    }

    void drop(const key& at, bool drops_next) {
        entries_.erase(at);
        if (const auto next = entries_.upper_bound(at); drops_next && next != entries_.end()) {
            entries_.erase(next);
        }
    }

    [[nodiscard]] key next_key(const replica_id& here) const {
        std::uint64_t last = 0;
        for (const auto& [at, each] : entries_) {
            last = std::max(last, at.first == here ? at.second : 0);
        }
        dot_clock* const clock = dot_clock::of(here);
        return {here, clock != nullptr && Wrong != mistake::ignores_the_clock ? clock->next(last) : last + 1};
    }

    std::map<key, entry> entries_;
};

using sound_takings = takings<mistake::none>;

static_assert(forgets_alone<sound_takings> && tidyable<sound_takings> && foldable<sound_takings>);

template <class T>
laws::subject<T> payments() {
    return {.mutate = [](T& state, const replica_id& here, laws::random_source& random) {
        return state.pay(here, 1 + random.below(3));
    }};
}

/// Returns the counterexample for a law that must be broken.
std::string counterexample(std::vector<laws::law> all, const std::string& law, int line) {
    std::erase_if(all, [&](const laws::law& each) { return each.name != law; });
    const laws::report found = laws::check(all, {.seed = testing::random_seed()});
    BOOST_TEST(!found.all_hold(),
               law << " held in line " << line << " (PHOENIX_TEST_SEED=" << testing::random_seed() << ")");
    BOOST_TEST_MESSAGE("line " << line << ": " << laws::to_string(found));
    return laws::to_string(found);
}

template <mistake Wrong>
std::string expect_broken(const char* law, int line = __builtin_LINE()) {
    return counterexample(laws::gc_laws(payments<takings<Wrong>>()), law, line);
}

/// A type without removal, to which the tests add single members.
struct highest_number {
    std::uint64_t number = 0;

    void join(const highest_number& theirs) { number = std::max(number, theirs.number); }

    [[nodiscard]] bool leq(const highest_number& theirs) const { return number <= theirs.number; }

    friend bool operator==(const highest_number&, const highest_number&) = default;

    void write(byte_writer& out) const { out.write_varint(number); }
};

template <class T>
std::string report_on() {
    return laws::to_string(laws::check_gc<T>({.mutate = [](T& state, auto&, auto&) { return state; }}));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_correct_type_satisfies_every_law) {
    BOOST_TEST(laws::gc_laws(payments<sound_takings>()).size() == 11U);
    testing::laws_hold(payments<sound_takings>());
    using timed = expiring<sound_takings>;
    testing::laws_hold<timed>({.mutate = [](timed& state, const replica_id& here, laws::random_source&) {
        return state.change(here, 0, [&](sound_takings& inner) { return inner.pay(here, 1); });
    }});
}

BOOST_AUTO_TEST_CASE(mistakes_in_collection_are_found) {
    expect_broken<mistake::collects_live_data>("collection");
    expect_broken<mistake::collects_unstable_removals>("twin");
    expect_broken<mistake::collects_nothing>("forgetting");
    expect_broken<mistake::denies_garbage>("has_garbage");
    expect_broken<mistake::always_has_garbage>("has_garbage");
    expect_broken<mistake::tidies_live_data>("tidy");
    expect_broken<mistake::tidies_without_delta>("tidy");
}

BOOST_AUTO_TEST_CASE(mistakes_in_removal_are_found) {
    expect_broken<mistake::removes_only_its_own>("remove_all");
    expect_broken<mistake::removes_without_delta>("remove_all");
    expect_broken<mistake::is_removed_too_early>("remove_all");
    expect_broken<mistake::removes_unseen_writes>("concurrent_writes");
}

BOOST_AUTO_TEST_CASE(a_number_that_is_used_again_is_found) {
    expect_broken<mistake::ignores_the_clock>("twin");
}

BOOST_AUTO_TEST_CASE(mistakes_in_forgetting_are_found) {
    expect_broken<mistake::forgets_live_data>("watermark");
    expect_broken<mistake::forgets_beyond_the_watermark>("watermark");
    expect_broken<mistake::forgets_nothing>("forgets_alone");
    expect_broken<mistake::forgotten_is_empty>("watermark");
    expect_broken<mistake::short_forgotten_is_empty>("watermark");
    expect_broken<mistake::forgotten_ignores_the_watermark>("watermark");
}

BOOST_AUTO_TEST_CASE(mistakes_in_folding_are_found) {
    expect_broken<mistake::sum_counts_twice>("folding");
    expect_broken<mistake::sum_has_no_anchor>("folding");
    expect_broken<mistake::never_folds>("folding");
}

BOOST_AUTO_TEST_CASE(a_take_over_that_makes_new_rights_is_found) {
    struct minting {
        bounded_counter<0> stock;

        void join(const minting& theirs) { stock.join(theirs.stock); }

        [[nodiscard]] bool leq(const minting& theirs) const { return stock.leq(theirs.stock); }

        bool operator==(const minting&) const = default;

        void write(byte_writer& out) const { stock.write(out); }

        static minting read(byte_reader& in) { return {bounded_counter<0>::read(in)}; }

        void find_rights(std::vector<held_rights>& found) const { stock.find_rights(found); }

        minting take_over(const replica_id& here, const replica_id& ended) {
            return {stock.increment(here, stock.rights(ended))};
        }
    };

    const laws::subject<minting> supplies{.mutate = [](minting& state, const replica_id& here, auto&) {
        return minting{state.stock.increment(here)};
    }};
    counterexample(laws::gc_laws(supplies), "take_over", __LINE__);
}

BOOST_AUTO_TEST_CASE(the_counterexample_is_short_and_shows_the_states) {
    const laws::report found =
        laws::check_gc(payments<takings<mistake::collects_live_data>>(), {.cases = 100});
    const std::string& shown = found.find("collection")->counterexample;
    BOOST_TEST(std::ranges::count(shown, '\n') <= 12, shown);
    for (const char* const part : {"replica ", " collect", "before = ", "stable = ", "after = "}) {
        BOOST_TEST(shown.contains(part), shown);
    }
}

BOOST_AUTO_TEST_CASE(an_incomplete_concept_is_reported) {
    struct misspelt : highest_number {
        static misspelt read(byte_reader& in) { return {{in.read_varint()}}; }

        void remove_all(const replica_id&) {}

        bool has_garbage() { return number > 0; }

        void collect(const misspelt&, const replica_id&) {}

        void forget(const misspelt&, const dot_vector&) {}

        [[nodiscard]] misspelt forgoten(const dot_vector&) const { return *this; }
    };

    const std::string shown = report_on<misspelt>();
    for (const char* const part : {"gc_members: BROKEN", "T remove_all(", "has_garbage() const",
                                   "T forgotten(", "bool forgets_alone"}) {
        BOOST_TEST(shown.contains(part), shown);
    }
    BOOST_TEST(!shown.contains("collect("), shown);
}

BOOST_AUTO_TEST_CASE(a_type_must_describe_the_data_that_readers_see) {
    struct opaque : highest_number {
        static opaque read(byte_reader& in) { return {{in.read_varint()}}; }

        [[nodiscard]] bool has_garbage() const { return number > 0; }

        void collect(const opaque&, const replica_id&) {}
    };

    BOOST_TEST(report_on<opaque>().contains("add observe()"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
