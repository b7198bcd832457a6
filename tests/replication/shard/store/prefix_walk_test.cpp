// Walks over the keys under a prefix: their order, their cost in steps, and tables that change meanwhile.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/pn_counter.hpp>

#include "../../../net/random_seed.hpp"
#include "../../shared_types.hpp"
#include "shard/store/prefix_walk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(prefix_walk_test)

namespace {

using key_list = std::vector<std::string>;

struct walk_lab {
    walk_lab() {
        types.add<crdt::pn_counter>("counter");
        types.add<crdt::grow_counter>("other");
    }

    [[nodiscard]] const object_type& type() const { return types.at<crdt::pn_counter>(); }

    /// Creates the object, or erases it if it exists.
    void toggle(const std::string& key) {
        if (present.insert(key).second) {
            table.create(type(), key);
        } else {
            present.erase(key);
            table.erase(*table.find(type(), key));
        }
    }

    /// Returns the keys of a whole walk, and sets `steps`.
    key_list keys_of(prefix_walk walk) {
        constexpr std::size_t plenty = 1'000'000;
        key_list found;
        std::size_t budget = plenty;
        while (const stored_object* const object = walk.next(table, budget)) {
            found.emplace_back(object->key());
        }
        BOOST_TEST(walk.is_done());
        steps = plenty - budget;
        return found;
    }

    key_list ascending(const std::string& prefix, const std::optional<std::string>& after = std::nullopt) {
        return keys_of(prefix_walk::ascending(type(), prefix, after));
    }

    type_registry types;
    object_table table;
    std::set<std::string> present;
    std::size_t steps = 0;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(keys_ascend_by_their_bytes_and_continue_after_any_key, walk_lab) {
    const key_list all{"", "a", std::string("a\0", 2), "ab", "a\xff", "a\xff\xff", "b", "\xff"};
    std::for_each(all.rbegin(), all.rend(), [this](const std::string& key) { toggle(key); });
    BOOST_TEST(ascending("") == all);
    for (auto key = all.begin(); key != all.end(); ++key) {
        BOOST_TEST(ascending("", *key) == key_list(key + 1, all.end()));
    }
    BOOST_TEST(ascending("a\xff") == (key_list{"a\xff", "a\xff\xff"}));
    BOOST_TEST(ascending("a", "aa") == (key_list{"ab", "a\xff", "a\xff\xff"}));
    BOOST_TEST(ascending("b", "") == key_list{"b"});
    BOOST_TEST(ascending("a", "az\xff") == (key_list{"a\xff", "a\xff\xff"}));
    BOOST_TEST(ascending("a", "b").empty());
}

BOOST_FIXTURE_TEST_CASE(only_the_first_walk_pays_for_other_objects, walk_lab) {
    const object_type& other = types.at<crdt::grow_counter>();
    for (int number = 0; number < 2000; ++number) {
        toggle((number % 200 == 0 ? "cart:" : "user:") + std::to_string(number));
        table.create(other, "cart:" + std::to_string(number));
    }
    BOOST_TEST(keys_of(prefix_walk::in_any_order(type(), "")).size() == 2000U);
    BOOST_TEST(!table.has_order(type()));
    BOOST_TEST((ascending("cart:").size() == 10U && steps > 4000U));
    BOOST_TEST((ascending("cart:").size() == 10U && steps == 11U));
    BOOST_TEST((ascending("user:", "user:998").size() == 1U && steps == 2U));
    BOOST_TEST(!table.has_order(other));
}

BOOST_FIXTURE_TEST_CASE(a_walk_has_each_lasting_key_once_while_the_table_changes, walk_lab) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    const auto any_key = [&] {
        return std::to_string(random() % 6000);
    };
    while (present.size() < 2000) {
        toggle(any_key());
    }
    // The first walk builds the order, and the second finds it built.
    for (int walks = 0; walks < 2; ++walks) {
        std::set<std::string> lasting = present;
        std::string last;
        for (prefix_walk walk = prefix_walk::ascending(type(), ""); !walk.is_done();) {
            std::size_t budget = random() % 20;
            while (const stored_object* const object = walk.next(table, budget)) {
                BOOST_REQUIRE(object->key() > last && present.contains(std::string(object->key())));
                lasting.erase(last = object->key());
            }
            for (const std::string& key :
                 {any_key(), random() % 4 == 0 && !last.empty() ? last : any_key()}) {
                toggle(key);
                lasting.erase(key);
            }
        }
        BOOST_TEST(lasting.empty());
    }
    key_list doomed(present.begin(), present.end());
    std::ranges::shuffle(doomed, random);
    for (const std::string& key : doomed) {
        toggle(key);
        if (present.size() % 300 == 0) {
            BOOST_REQUIRE(ascending("") == key_list(present.begin(), present.end()));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
