// Sketches are computed on demand and in steps, and equal those of the entries, whatever has changed in between.
#include "../../from_environment.hpp"
#include "shard/repair/range_sketches.hpp"

#include <boost/test/unit_test.hpp>

#include <cstring>
#include <random>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(range_sketches_test)

namespace {

struct sketched_tree {
    explicit sketched_tree(std::size_t count, std::uint64_t seed = 1) : random(seed), values(count) {
        for (std::size_t slot = 0; slot < count; ++slot) {
            tree.attach(slot, tree_key(field_element(random())));
            set(slot, field_element(random()));
        }
    }

    /// A value of 0 removes the entry.
    void set(std::size_t slot, field_element value) {
        digest256 bytes{};
        const std::uint64_t word = value.value();
        std::memcpy(bytes.data(), &word, sizeof(word));
        tree.assign(slot, word != 0 ? std::optional(bytes) : std::nullopt);
        sketches.change(key_hash_in(tree.key_at(slot)), values[slot], value);
        values[slot] = value;
    }

    void change_first(std::size_t count) {
        for (std::size_t slot = 0; slot < count; ++slot) {
            set(slot, field_element(random()));
        }
    }

    [[nodiscard]] std::size_t turns_for(const key_range& range) {
        std::size_t turns = 1;
        while (!sketches.of(range)) {
            ++turns;
        }
        return turns;
    }

    std::mt19937_64 random;
    std::vector<field_element> values;
    merkle_tree tree{sizeof(field_element)};
    range_sketches sketches{tree};
};

} // namespace

BOOST_AUTO_TEST_CASE(sketches_are_computed_when_needed_and_kept_while_that_pays) {
    sketched_tree lab(5000);
    BOOST_TEST(lab.turns_for({4, 0}) == 1U, "only the wanted range is computed");
    BOOST_TEST(lab.turns_for({}) >= 15U);
    for (int round = 0; round < 4; ++round) {
        lab.change_first(1000);
        BOOST_TEST(lab.turns_for({}) <= 2U);
    }
    lab.change_first(5000);
    BOOST_TEST(lab.turns_for({}) >= 15U);
}

BOOST_AUTO_TEST_CASE(a_sketch_equals_that_of_the_entries_after_random_changes) {
    const std::uint64_t seed = testing::from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    sketched_tree lab(2500, seed);
    for (int round = 0; round < 60; ++round) {
        // The tree shrinks and grows, so that its parts are joined and split.
        const bool shrinks = round / 10 % 2 == 1;
        const auto change_one = [&] {
            lab.set(lab.random() % lab.values.size(), field_element(shrinks ? 0 : lab.random()));
        };
        for (std::uint64_t left = lab.random() % 1500; left > 0; --left) {
            change_one();
        }
        const key_range range = key_range::of(lab.random(), static_cast<unsigned>(lab.random() % 4 * 2));
        std::optional<key_sketch> found;
        while (!(found = lab.sketches.of(range))) {
            change_one();
        }
        key_sketch expected;
        for (const merkle_tree::entry& each : lab.tree.entries(range)) {
            expected.add(key_hash_in(each.key), value_hash_in(each.value));
        }
        BOOST_TEST_REQUIRE((*found == expected));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
