// The Merkle tree agrees with a model that hashes everything anew, as the header defines it.
#include <phoenix/replication/merkle_tree.hpp>

#include "../../../net/random_seed.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <system_error>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(merkle_tree_test)

namespace {

using entry_list = std::vector<merkle_tree::entry>;

[[nodiscard]] digest256 value_of(std::uint64_t number) {
    return sha256({std::as_bytes(std::span(&number, 1))});
}

[[nodiscard]] entry_list within(entry_list all, unsigned bits, std::uint64_t prefix) {
    std::erase_if(all, [&](const auto& each) { return bits > 0 && each.key >> (64 - bits) != prefix; });
    return all;
}

struct modelled_tree {
    explicit modelled_tree(std::size_t bytes) : tree(bytes), value_bytes(bytes) {}

    void insert(std::uint64_t key, digest256 value) {
        const bool is_new = tree.insert(key, value);
        std::ranges::fill(std::span(value).subspan(value_bytes), std::byte{0});
        BOOST_REQUIRE(model.insert_or_assign(key, value).second == is_new);
    }

    void erase(std::uint64_t key) { BOOST_REQUIRE(tree.erase(key) == (model.erase(key) == 1)); }

    [[nodiscard]] entry_list entries() const {
        entry_list all;
        for (const auto& [key, value] : model) {
            all.push_back({key, value});
        }
        return all;
    }

    [[nodiscard]] digest256 hash(const entry_list& all, unsigned bits, std::uint64_t prefix) const {
        const entry_list own = within(all, bits, prefix);
        const bool is_leaf = own.size() <= 128;
        std::vector<std::byte> bytes(1, std::byte(is_leaf ? 0 : 1));
        for (std::size_t index = 0; index < (is_leaf ? own.size() : 16); ++index) {
            for (unsigned shift = 0; is_leaf && shift < 64; shift += 8) {
                bytes.push_back(static_cast<std::byte>(own[index].key >> shift));
            }
            const digest256 part = is_leaf ? own[index].value : hash(own, bits + 4, 16 * prefix + index);
            bytes.insert(bytes.end(), part.data(), part.data() + (is_leaf ? value_bytes : part.size()));
        }
        return sha256({bytes});
    }

    merkle_tree tree;
    std::size_t value_bytes;
    std::map<std::uint64_t, digest256> model;
};

/// Returns one of 3,000 keys. Some are spread evenly, and the others are the lowest and the highest numbers.
[[nodiscard]] std::uint64_t some_key(std::mt19937_64& random) {
    const std::uint64_t number = random() % 3000;
    return number < 600 ? number - 300 : number * 0x9e37'79b9'7f4a'7c15U;
}

} // namespace

BOOST_AUTO_TEST_CASE(random_changes_agree_with_the_model) {
    std::mt19937_64 random(net::testing::random_seed());
    for (const std::size_t value_bytes : {8, 32}) {
        modelled_tree both(value_bytes);
        for (int round = 0; round < 80; ++round) {
            const modelled_tree before = both;
            const bool is_growing = round < 30;
            for (std::uint64_t left = random() % 600; left > 0; --left) {
                if ((random() % 40 != 0) == is_growing) {
                    both.insert(some_key(random), value_of(random() % 3));
                } else {
                    both.erase(some_key(random));
                }
                if (random() % 50 == 0) {
                    both.tree.update(random() % 3000);
                }
            }
            const entry_list all = both.entries();
            const auto bits = static_cast<unsigned>(random() % (round % 2 == 0 ? 10 : 65));
            const key_range range = key_range::of(some_key(random), bits);
            BOOST_REQUIRE(both.tree.entries(range) == within(all, range.bits, range.prefix));
            BOOST_REQUIRE(both.tree.size(range) == within(all, range.bits, range.prefix).size());

            const key_range subtree = key_range::of(range.first(), std::min(range.bits / 4 * 4, 60U));
            const auto children = both.tree.children(subtree);
            for (std::size_t index = 0; index < children.size(); ++index) {
                BOOST_REQUIRE(children[index] ==
                              both.hash(all, subtree.bits + 4, 16 * subtree.prefix + index));
            }
            BOOST_REQUIRE(both.tree.root() == both.hash(all, 0, 0));

            std::map<std::uint64_t, digest256> changed;
            std::ranges::set_symmetric_difference(both.model, before.model,
                                                  std::inserter(changed, changed.end()));
            BOOST_REQUIRE(
                std::ranges::equal(both.tree.difference(before.tree), changed,
                                   [](std::uint64_t key, const auto& each) { return key == each.first; }));
        }
    }
}

BOOST_AUTO_TEST_CASE(equal_content_gives_equal_roots_in_any_order) {
    std::mt19937_64 random(net::testing::random_seed());
    for (const std::size_t size : {0, 1, 128, 129, 2500}) {
        std::vector<std::uint64_t> keys(size);
        std::ranges::generate(keys, std::ref(random));
        std::set<digest256> roots;
        for (const std::uint64_t passing : {0, 1, 500}) {
            merkle_tree tree;
            for (std::uint64_t key = 0; key < passing; ++key) {
                tree.insert(key, value_of(key));
            }
            std::ranges::shuffle(keys, random);
            for (const std::uint64_t key : keys) {
                tree.insert(key, value_of(random()));
                tree.insert(key, value_of(key));
            }
            BOOST_TEST(!roots.contains(tree.root()));
            for (std::uint64_t key = 0; key < passing; ++key) {
                tree.erase(key);
            }
            roots.insert(tree.root());
        }
        BOOST_TEST(roots.size() == 1U);
    }
}

BOOST_AUTO_TEST_CASE(only_changed_paths_are_hashed_again_and_in_slices) {
    merkle_tree tree;
    for (std::uint64_t number = 0; number < 10'000; ++number) {
        tree.insert(number * 0x9e37'79b9'7f4a'7c15U, {});
    }
    std::size_t total = 0;
    while (!tree.is_up_to_date()) {
        const std::size_t slice = tree.update(10'000);
        BOOST_TEST(slice < 15'000U);
        total += slice;
    }
    BOOST_TEST(total > 400'000U);
    for (std::uint64_t version = 0; version < 100; ++version) {
        tree.insert(0, value_of(version));
    }
    BOOST_TEST(tree.update(total) < 4000U);
    BOOST_TEST(tree.update(total) == 0U);
}

BOOST_AUTO_TEST_CASE(a_tree_can_be_used_again_after_a_move) {
    merkle_tree first;
    first.insert(7, value_of(7));
    const merkle_tree second = std::move(first);
    first.insert(7, value_of(7)); // NOLINT(bugprone-use-after-move)
    BOOST_TEST((first.root() == second.root()));
}

BOOST_AUTO_TEST_CASE(impossible_sizes_and_subtrees_are_refused) {
    BOOST_CHECK_THROW(static_cast<void>(merkle_tree().difference(merkle_tree(8))), std::system_error);
    BOOST_CHECK_THROW(merkle_tree(20), std::system_error);
    BOOST_CHECK_THROW(static_cast<void>(merkle_tree().children({3, 0})), std::system_error);
    BOOST_CHECK_THROW(static_cast<void>(merkle_tree().children({64, 0})), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
