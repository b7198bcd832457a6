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
    collects_without_raising_start,
    reuses_the_bound,
    lowers_start,
    encodes_start,
    joins_start,
    denies_garbage,
    always_has_garbage,
    removes_only_its_own,
    removes_without_delta,
    removes_unseen_writes,
    is_removed_too_early,
    keep_only_removes,
    keep_only_drops_removals,
    keep_only_mixes_incarnations,
    forgets_removed_writers,
    retires_live_data,
    retires_without_delta,
    prepared_share_counts,
    removal_misses_prepared_share,
    completes_despite_changes,
    never_completes,
};

/// A sum of payments, with an entry for each. It satisfies all concepts of gc.hpp.
template <mistake Wrong>
class takings {
public:
    takings pay(const replica_id& here, std::uint64_t amount) {
        return joined(single(next_key(here), amount, counted));
    }

    [[nodiscard]] std::uint64_t observe() const {
        return sum([](const key&) { return true; });
    }

    void join(const takings& theirs) {
        for (const auto& [at, other] : theirs.entries_) {
            auto& [amount, stage] = entries_[at];
            stage = std::max(stage, other.second);
            amount = stage == removed ? 0 : std::max(amount, other.first);
        }
        start_ = Wrong == mistake::joins_start ? theirs.start_ : start_;
    }

    [[nodiscard]] bool leq(const takings& theirs) const {
        takings both = theirs;
        both.join(*this);
        return both == theirs;
    }

    friend bool operator==(const takings& a, const takings& b) { return a.entries_ == b.entries_; }

    void write(byte_writer& out) const {
        write_value(out, entries_);
        if (Wrong == mistake::encodes_start) {
            out.write_varint(start_);
        }
    }

    [[nodiscard]] static takings read(byte_reader& in) {
        takings made;
        made.entries_ = read_value<decltype(entries_)>(in);
        made.start_ = Wrong == mistake::encodes_start ? in.read_varint() : 0;
        return made;
    }

    takings remove_all(const replica_id& here) {
        takings delta;
        for (const auto& [at, each] : entries_) {
            if ((Wrong != mistake::removes_only_its_own || at.first == here) &&
                (Wrong != mistake::removal_misses_prepared_share || each.second != prepared)) {
                const std::uint64_t number =
                    Wrong == mistake::removes_unseen_writes ? at.second + 1 : at.second;
                delta.entries_[at] = delta.entries_[{at.first, number}] = {0, removed};
            }
        }
        join(delta);
        return Wrong == mistake::removes_without_delta ? takings() : delta;
    }

    [[nodiscard]] bool is_removed() const {
        return observe() <= (Wrong == mistake::is_removed_too_early ? 1 : 0);
    }

    [[nodiscard]] used_numbers start() const { return {.dots = start_}; }

    void start_above(const used_numbers& used) {
        start_ = Wrong == mistake::lowers_start ? used.dots : std::max(start_, used.dots);
    }

    void keep_only(std::span<const replica_id> writers) {
        for (auto each = entries_.begin(); each != entries_.end();) {
            const replica_id writer = each->first.first;
            const bool is_listed = std::ranges::any_of(writers, [&](const replica_id& id) {
                return Wrong == mistake::keep_only_mixes_incarnations ? id.node == writer.node : id == writer;
            });
            if (is_listed || (each->second.second == removed && Wrong != mistake::keep_only_drops_removals)) {
                ++each;
            } else if (Wrong == mistake::keep_only_removes) {
                (each++)->second = {0, removed};
            } else {
                each = entries_.erase(each);
            }
        }
    }

    [[nodiscard]] bool has_garbage() const {
        const bool has_any =
            std::ranges::any_of(entries_, [](const auto& each) { return each.second.first == 0; });
        return Wrong == mistake::always_has_garbage || (has_any && Wrong != mistake::denies_garbage);
    }

    [[nodiscard]] bool has_writes_of(const replica_id& writer) const {
        return std::ranges::any_of(entries_, [&](const auto& each) {
            return each.first.first == writer &&
                   (Wrong != mistake::forgets_removed_writers || each.second.first > 0);
        });
    }

    void collect(const takings& stable, const replica_id& here) {
        const auto earlier = Wrong == mistake::collects_unstable_removals ? entries_ : stable.entries_;
        for (const auto& [at, each] : earlier) {
            if (each.first == 0 && Wrong != mistake::collects_nothing) {
                const bool raises = at.first == here && Wrong != mistake::collects_without_raising_start;
                start_ = std::max(start_, raises ? at.second : 0);
                entries_.erase(at);
                if (Wrong == mistake::collects_live_data) {
                    entries_.erase({at.first, at.second + 1});
                }
            }
        }
    }

    /// Removes the shares of folds that were never completed.
    takings retire(const replica_id& here, const takings& stable) {
        if (!leq(stable) || (!is_removed() && Wrong != mistake::retires_live_data)) {
            return {};
        }
        const takings delta = remove_all(here);
        return Wrong == mistake::retires_without_delta ? takings() : delta;
    }

    takings prepare_fold(const replica_id& here) {
        const std::uint64_t amount = former_sum(here);
        const std::uint8_t stage = Wrong == mistake::prepared_share_counts ? counted : prepared;
        return amount == 0 ? takings() : joined(single(next_key(here), amount, stage));
    }

    takings complete_fold(const replica_id& here) {
        const auto share = std::ranges::find_if(entries_, [&](const auto& each) {
            return each.first.first == here && each.second.second == prepared;
        });
        if (share == entries_.end() || Wrong == mistake::never_completes) {
            return {};
        }
        const std::uint64_t amount = share->second.first;
        if (amount != former_sum(here) && Wrong != mistake::completes_despite_changes) {
            return joined(single(share->first, 0, removed));
        }
        takings delta = single(share->first, amount, counted);
        for (const auto& [at, each] : entries_) {
            if (is_former(at, here)) {
                delta.entries_[at] = {0, removed};
            }
        }
        return joined(delta);
    }

private:
    using key = std::pair<replica_id, std::uint64_t>;

    /// The stages of an entry.
    static constexpr std::uint8_t prepared = 0;
    static constexpr std::uint8_t counted = 1;
    static constexpr std::uint8_t removed = 2;

    [[nodiscard]] static takings single(const key& at, std::uint64_t amount, std::uint8_t stage) {
        takings made;
        made.entries_[at] = {amount, stage};
        return made;
    }

    [[nodiscard]] static bool is_former(const key& at, const replica_id& here) {
        return at.first.node == here.node && at.first < here;
    }

    takings joined(const takings& delta) {
        join(delta);
        return delta;
    }

    [[nodiscard]] key next_key(const replica_id& here) const {
        std::uint64_t last = Wrong == mistake::reuses_the_bound && start_ > 0 ? start_ - 1 : start_;
        for (const auto& [at, each] : entries_) {
            last = std::max(last, at.first == here ? at.second : 0);
        }
        return {here, last + 1};
    }

    [[nodiscard]] std::uint64_t sum(auto is_chosen) const {
        std::uint64_t all = 0;
        for (const auto& [at, each] : entries_) {
            all += each.second == counted && is_chosen(at) ? each.first : 0;
        }
        return all;
    }

    [[nodiscard]] std::uint64_t former_sum(const replica_id& here) const {
        return sum([&](const key& at) { return is_former(at, here); });
    }

    /// The amount and the stage of each payment or share. The amount is 0 once it is removed.
    std::map<key, std::pair<std::uint64_t, std::uint8_t>> entries_;
    std::uint64_t start_ = 0;
};

using sound_takings = takings<mistake::none>;

static_assert(removable<sound_takings> && attributable<sound_takings> && retiring<sound_takings> &&
              foldable<sound_takings>);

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
    return laws::to_string(laws::check_gc<T>({.mutate = [](T& state, auto&, auto&) {
        return state;
    }}));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_correct_type_satisfies_every_law) {
    BOOST_TEST(laws::gc_laws(payments<sound_takings>()).size() == 12U);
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
    expect_broken<mistake::forgets_removed_writers>("has_writes_of");
    expect_broken<mistake::retires_live_data>("retire");
    expect_broken<mistake::retires_without_delta>("retire");
}

BOOST_AUTO_TEST_CASE(mistakes_in_removal_are_found) {
    expect_broken<mistake::removes_only_its_own>("remove_all");
    expect_broken<mistake::removes_without_delta>("remove_all");
    expect_broken<mistake::is_removed_too_early>("remove_all");
    expect_broken<mistake::removes_unseen_writes>("concurrent_writes");
    expect_broken<mistake::keep_only_removes>("keep_only");
    expect_broken<mistake::keep_only_drops_removals>("keep_only");
    expect_broken<mistake::keep_only_mixes_incarnations>("keep_only");
}

BOOST_AUTO_TEST_CASE(mistakes_in_creating_an_object_again_are_found) {
    expect_broken<mistake::collects_without_raising_start>("twin");
    expect_broken<mistake::reuses_the_bound>("twin");
    expect_broken<mistake::lowers_start>("start");
    expect_broken<mistake::encodes_start>("start");
    expect_broken<mistake::joins_start>("start");
}

BOOST_AUTO_TEST_CASE(mistakes_in_folding_are_found) {
    expect_broken<mistake::prepared_share_counts>("folding");
    expect_broken<mistake::removal_misses_prepared_share>("folding");
    expect_broken<mistake::completes_despite_changes>("folding");
    expect_broken<mistake::never_completes>("folding");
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
    for (const char* const part : {"calls remove_all()", " collect", "before = ", "stable = ", "after = "}) {
        BOOST_TEST(shown.find(part) != std::string::npos, shown);
    }
}

BOOST_AUTO_TEST_CASE(an_incomplete_concept_is_reported) {
    struct misspelt : highest_number {
        static misspelt read(byte_reader& in) { return {{in.read_varint()}}; }

        void remove_all(const replica_id&) {}

        bool has_garbage() { return number > 0; }

        void collect(const misspelt&, const replica_id&) {}
    };

    const std::string shown = report_on<misspelt>();
    for (const char* const part :
         {"gc_members: BROKEN", "T remove_all(", "has_garbage() const", "keep_only("}) {
        BOOST_TEST(shown.find(part) != std::string::npos, shown);
    }
    BOOST_TEST(shown.find("collect(") == std::string::npos, shown);
}

BOOST_AUTO_TEST_CASE(a_type_must_describe_the_data_that_readers_see) {
    struct opaque : highest_number {
        static opaque read(byte_reader& in) { return {{in.read_varint()}}; }

        [[nodiscard]] bool has_garbage() const { return number > 0; }

        void collect(const opaque&, const replica_id&) {}
    };

    BOOST_TEST(report_on<opaque>().find("add observe()") != std::string::npos);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
