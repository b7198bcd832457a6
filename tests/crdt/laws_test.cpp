// Tests the checks in laws.hpp. If a type breaks a law, the check for that law must fail with a short counterexample.
#include <phoenix/crdt/laws.hpp>
#include <phoenix/crdt/memberwise.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(laws_test)

namespace {

enum class flaw {
    none,
    joins_by_sum,
    prefers_its_own,
    averages,
    bottom_counts,
    order_is_reversed,
    shrinks,
    delta_says_too_little,
    delta_says_too_much,
    merge_returns_all,
    digest_is_blunt,
    delta_since_is_everything,
    delta_since_misses,
    parts_overlap,
    part_is_missing,
    bytes_lose_something,
    bytes_in_order_of_arrival,
    reads_what_was_cut,
    reads_what_it_cannot_write,
    compaction_loses,
    throws,
};

/// A map from replicas to totals, with the flaw `Wrong`. Without a flaw, a join keeps the higher total of each replica.
template <flaw Wrong>
class flawed {
public:
    using totals = std::map<std::uint64_t, std::uint64_t>;
    using digest_type = std::vector<std::pair<std::uint64_t, std::uint64_t>>;

    flawed grow(const replica_id& here) {
        const std::uint64_t before = totals_[here.node];
        totals_[here.node] = before + (Wrong == flaw::shrinks && before == 2 ? std::uint64_t(0) - 1 : 1);
        note(here.node);
        flawed delta;
        delta.totals_[here.node] = totals_[here.node] -
                                   (Wrong == flaw::delta_says_too_little && before > 0 ? 1 : 0) +
                                   (Wrong == flaw::delta_says_too_much ? 1 : 0);
        delta.note(here.node);
        if (Wrong == flaw::throws && before == 3) {
            throw std::runtime_error("three is too many");
        }
        return delta;
    }

    void join(const flawed& theirs) {
        for (const auto& [node, total] : theirs.totals_) {
            std::uint64_t& mine = totals_[node];
            switch (Wrong) {
            case flaw::joins_by_sum:
                mine += total;
                break;
            case flaw::prefers_its_own:
                mine = mine == 0 ? total : mine;
                break;
            case flaw::averages:
                mine = (mine + total + 1) / 2;
                break;
            case flaw::bottom_counts:
                mine = std::max<std::uint64_t>(mine, total);
                break;
            default:
                mine = std::max(mine, total);
                break;
            }
            note(node);
        }
        if (Wrong == flaw::bottom_counts) {
            totals_[9] += 1;
            note(9);
        }
    }

    [[nodiscard]] bool leq(const flawed& theirs) const {
        if (Wrong == flaw::order_is_reversed) {
            return theirs.is_below(*this);
        }
        return is_below(theirs);
    }

    [[nodiscard]] bool is_bottom() const { return totals_.empty(); }

    void compact(const flawed& /*stable*/) {
        if (Wrong == flaw::compaction_loses) {
            *this = flawed();
        }
    }

    void write_content(byte_writer& out) const { write(out); }

    [[nodiscard]] flawed delta_and_merge(const flawed& theirs) {
        const flawed fresh = Wrong == flaw::merge_returns_all ? theirs : theirs.news_for(totals_);
        join(theirs);
        return fresh;
    }

    [[nodiscard]] digest_type digest() const {
        return Wrong == flaw::digest_is_blunt ? digest_type{{0, totals_.size()}}
                                              : digest_type(totals_.begin(), totals_.end());
    }

    [[nodiscard]] flawed delta_since(const digest_type& theirs) const {
        if (Wrong == flaw::delta_since_is_everything) {
            return *this;
        }
        flawed news = news_for(totals(theirs.begin(), theirs.end()));
        if (Wrong == flaw::delta_since_misses && !news.totals_.empty()) {
            news.totals_.erase(news.totals_.begin());
        }
        return news;
    }

    [[nodiscard]] std::vector<flawed> decompose() const {
        std::vector<flawed> parts;
        for (const auto& [node, total] : totals_) {
            flawed part;
            part.totals_[node] = total;
            part.note(node);
            parts.push_back(part);
        }
        if (Wrong == flaw::parts_overlap && parts.size() > 1) {
            parts.push_back(*this);
        }
        if (Wrong == flaw::part_is_missing && parts.size() > 2) {
            parts.pop_back();
        }
        return parts;
    }

    friend bool operator==(const flawed& a, const flawed& b) { return a.totals_ == b.totals_; }

    void write(byte_writer& out) const {
        out.write_varint(totals_.size());
        if (Wrong == flaw::bytes_in_order_of_arrival) {
            for (const std::uint64_t node : arrived_) {
                out.write_varint(node);
                out.write_varint(totals_.at(node));
            }
            return;
        }
        for (const auto& [node, total] : totals_) {
            out.write_varint(node);
            if (Wrong == flaw::reads_what_it_cannot_write && total > 100) {
                continue;
            }
            out.write_varint(Wrong == flaw::bytes_lose_something ? std::min<std::uint64_t>(total, 3) : total);
        }
    }

    [[nodiscard]] static flawed read(byte_reader& in) {
        flawed made;
        const bool checks = Wrong != flaw::reads_what_was_cut;
        for (std::uint64_t left = checks ? in.read_count(2, "totals") : in.read_varint(); left > 0; --left) {
            if (!checks && in.remaining() < 2) {
                break;
            }
            const std::size_t at = in.position();
            const std::uint64_t node = in.read_varint();
            const std::uint64_t total = in.read_varint();
            if (Wrong != flaw::bytes_in_order_of_arrival && !made.totals_.empty() &&
                made.totals_.rbegin()->first >= node) {
                byte_reader::fail_at(at, "replicas in order");
            }
            if (!made.totals_.emplace(node, total).second || total == 0) {
                byte_reader::fail_at(at, "each replica once, with a total");
            }
            made.note(node);
        }
        return made;
    }

private:
    [[nodiscard]] bool is_below(const flawed& theirs) const {
        return news_for(theirs.totals_).totals_.empty();
    }

    [[nodiscard]] flawed news_for(const totals& known) const {
        flawed news;
        for (const auto& [node, total] : totals_) {
            const auto found = known.find(node);
            if (found == known.end() || found->second < total) {
                news.totals_[node] = total;
                news.note(node);
            }
        }
        return news;
    }

    void note(std::uint64_t node) {
        if (!std::ranges::contains(arrived_, node)) {
            arrived_.push_back(node);
        }
    }

    totals totals_;
    std::vector<std::uint64_t> arrived_;
};

template <flaw Wrong>
laws::subject<flawed<Wrong>> subject_with() {
    return {.mutate = [](flawed<Wrong>& state, const replica_id& here, laws::random_source&) {
        return state.grow(here);
    }};
}

laws::report check_only(std::vector<laws::law> all, const char* law) {
    std::erase_if(all, [law](const laws::law& each) { return each.name != law; });
    return laws::check(all, laws::options());
}

template <flaw Wrong>
void breaks(const char* law) {
    const laws::report found = check_only(laws::all_laws(subject_with<Wrong>()), law);
    const laws::law_result* const result = found.find(law);
    BOOST_TEST_REQUIRE((result != nullptr), law);
    BOOST_TEST(!result->holds, law << " held for flaw " << static_cast<int>(Wrong));
    BOOST_TEST(result->counterexample.contains("after these steps (case "));
}

/// A leaderboard. Once it is full, a tie goes to the entry that came first.
struct unfair_board {
    static constexpr bool is_memberwise = true;
    static inline std::size_t places = 0;
    /// Scores and players, in ascending order.
    std::set<std::pair<std::uint64_t, std::uint64_t>> entries;

    void join(const unfair_board& other) {
        for (const auto& each : other.entries) {
            if (entries.size() < places || each.first > entries.begin()->first) {
                entries.insert(each);
            }
            if (entries.size() > places) {
                entries.erase(entries.begin());
            }
        }
    }

    [[nodiscard]] bool leq(const unfair_board& other) const {
        unfair_board both = other;
        both.join(*this);
        return both == other;
    }

    bool operator==(const unfair_board&) const = default;
};

/// Keeps its items until there are too many, and then only a bit for each. A dense argument replaces a sparse state.
struct forgetful_sketch {
    static constexpr bool is_memberwise = true;
    static constexpr std::size_t items_max = 768;
    std::set<std::uint64_t> items;
    std::vector<std::uint64_t> bits;

    void join(const forgetful_sketch& other) {
        if (bits.empty() && !other.bits.empty()) {
            *this = other;
            return;
        }
        items.insert(other.items.begin(), other.items.end());
        if (items.size() > items_max || !bits.empty()) {
            bits.resize(64);
            std::ranges::transform(other.bits, bits, bits.begin(), std::bit_or());
            for (const std::uint64_t item : std::exchange(items, {})) {
                bits[item / 64 % 64] |= std::uint64_t{1} << item % 64;
            }
        }
    }

    [[nodiscard]] bool leq(const forgetful_sketch& other) const {
        forgetful_sketch both = other;
        both.join(*this);
        return both == other;
    }

    bool operator==(const forgetful_sketch&) const = default;
};

/// Each mutation joins draw(random).
template <class T>
laws::subject<T> joining(T (*draw)(laws::random_source&)) {
    return {.mutate = [draw](T& state, const replica_id&, laws::random_source& random) {
        T delta = draw(random);
        state.join(delta);
        return delta;
    }};
}

} // namespace

BOOST_AUTO_TEST_CASE(a_wrong_tie_in_a_full_board_is_found) {
    const auto subject = joining<unfair_board>(
        [](laws::random_source& random) { return unfair_board{{{random.below(9), random.below(1000)}}}; });
    for (const std::size_t places : {10, 25, 100}) {
        unfair_board::places = places;
        BOOST_TEST(!check_only(laws::all_laws(subject), "commutativity").all_hold(), places << " places");
    }
}

BOOST_AUTO_TEST_CASE(a_wrong_join_of_the_dense_form_of_a_sketch_is_found) {
    const auto subject = joining<forgetful_sketch>(
        [](laws::random_source& random) { return forgetful_sketch{{random.next()}, {}}; });
    const laws::report found = check_only(laws::all_laws(subject), "commutativity");
    BOOST_TEST(found.laws.at(0).counterexample.contains("a smaller capacity"));
}

BOOST_AUTO_TEST_CASE(a_correct_type_satisfies_every_law) {
    const laws::report found = laws::check_all(subject_with<flaw::none>());
    BOOST_TEST(found.all_hold(), laws::to_string(found));
    BOOST_TEST(found.laws.size() == 20U);
    for (const laws::law_result& each : found.laws) {
        BOOST_TEST(each.cases == laws::options().cases, each.law);
    }
}

BOOST_AUTO_TEST_CASE(each_law_detects_a_type_that_breaks_it) {
    breaks<flaw::prefers_its_own>("commutativity");
    breaks<flaw::averages>("associativity");
    breaks<flaw::joins_by_sum>("idempotency");
    breaks<flaw::bottom_counts>("bottom");
    breaks<flaw::order_is_reversed>("order");
    breaks<flaw::shrinks>("inflation");
    breaks<flaw::delta_says_too_little>("delta_equals_state");
    breaks<flaw::delta_says_too_much>("delta_groups");
    breaks<flaw::compaction_loses>("compaction");
    breaks<flaw::merge_returns_all>("delta_and_merge");
    breaks<flaw::part_is_missing>("parts");
    breaks<flaw::parts_overlap>("parts_are_irreducible");
    breaks<flaw::digest_is_blunt>("digest");
    breaks<flaw::delta_since_misses>("delta_since");
    breaks<flaw::delta_since_is_everything>("delta_since_is_least");
    breaks<flaw::joins_by_sum>("every_order");
    breaks<flaw::bytes_lose_something>("bytes_there_and_back");
    breaks<flaw::bytes_in_order_of_arrival>("canonical_bytes");
    breaks<flaw::reads_what_was_cut>("truncated_bytes");
    breaks<flaw::reads_what_it_cannot_write>("damaged_bytes");
}

BOOST_AUTO_TEST_CASE(the_counterexample_is_short) {
    const laws::report found = check_only(laws::all_laws(subject_with<flaw::shrinks>()), "inflation");
    const std::string& shown = found.find("inflation")->counterexample;
    // The shortest counterexample has three mutations, the last of which breaks the law.
    BOOST_TEST(std::ranges::count(shown, '\n') <= 7, shown);
    BOOST_TEST(shown.contains("before = "), shown);
}

BOOST_AUTO_TEST_CASE(a_law_fails_if_a_mutator_throws) {
    const laws::report found = check_only(laws::all_laws(subject_with<flaw::throws>()), "commutativity");
    BOOST_TEST(!found.all_hold());
    BOOST_TEST(found.find("commutativity")->counterexample.contains("three is too many"));
}

BOOST_AUTO_TEST_CASE(equal_seeds_produce_equal_histories) {
    laws::random_source first(7);
    laws::random_source second(7);
    BOOST_TEST((laws::random_history(first, 4, 50) == laws::random_history(second, 4, 50)));
    BOOST_TEST((laws::random_history(first, 4, 50) != laws::history()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
