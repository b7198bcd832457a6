// Two stores find all objects that differ between them, whether few or many objects differ.
#include <phoenix/crdt/lww_register.hpp>

#include "shard/repair/difference_search.hpp"
#include "shard/repair/difference_server.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <string_view>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(difference_search_test)

namespace {

using value = crdt::lww_register<std::string>;

const type_registry& types() {
    static const type_registry all = [] {
        type_registry made;
        made.add<value>("value");
        return made;
    }();
    return all;
}

struct side {
    side(node_id node, repair_method method) : objects(types(), {node, 1}), index(objects, {}, method) {}

    void write(std::size_t key, const std::string& text) {
        objects.change<value>(std::to_string(key), [&](auto& state, auto& /*self*/) {
            // Both sides write as the same replica and at the same time, so objects with equal values do not differ.
            return state.set({3, 1}, text, {1'000'000, 0});
        });
    }

    object_store objects;
    state_index index;
};

struct search_result {
    std::set<std::string, std::less<>> keys;
    std::size_t bytes = 0;
    std::vector<codec::merkle_query> queries;
};

search_result run(
    difference_search& search, const side& ours, const side& theirs, const codec::limits& bounds = {},
    const std::function<void()>& after_answer = [] {}) {
    search_result all;
    difference_server answers(theirs.index);
    while (const auto question = search.ask(bounds)) {
        const codec::frame sent = codec::encode(*question, bounds);
        answers.begin(codec::decode<codec::merkle_request>(sent.payload(), bounds));
        while (!answers.work()) {
        }
        const codec::frame reply = codec::encode(answers.finish(), bounds);
        after_answer();
        all.queries.push_back(question->query);
        all.bytes += sent.bytes().size() + reply.bytes().size();
        for (const std::uint64_t name :
             search.take(codec::decode<codec::merkle_reply>(reply.payload(), bounds))) {
            const side& holder = ours.index.find(field_element(name)) ? ours : theirs;
            all.keys.emplace(holder.objects.at(*holder.index.find(field_element(name))).key());
        }
    }
    return all;
}

/// Two stores with 5,000 objects. The parameter `differing` is the number of objects that differ. Each such object is
/// missing on one side, or has different values on the two sides.
struct two_sides {
    explicit two_sides(std::size_t differing, repair_method method = repair_method::tree_and_sketches)
        : ours(1, method), theirs(2, method) {
        for (std::size_t key = 0; key < 5000; ++key) {
            if (key >= differing || key % 3 != 0) {
                ours.write(key, "tea");
            }
            if (key >= differing || key % 3 != 1) {
                theirs.write(key, key < differing ? "milk" : "tea");
            }
        }
        BOOST_TEST_REQUIRE((ours.index.update() && theirs.index.update()));
    }

    side ours;
    side theirs;
};

} // namespace

BOOST_AUTO_TEST_CASE(all_differences_are_found) {
    codec::limits small;
    small.frame_bytes_max = 4096;
    codec::limits smallest;
    smallest.frame_bytes_max = 1024;
    for (const repair_method method : {repair_method::tree_and_sketches, repair_method::tree}) {
        for (const std::size_t differing : {0, 1, 20, 21, 150, 1000, 3000, 5000}) {
            const two_sides both(differing, method);
            for (const codec::limits& bounds : {codec::limits(), small, smallest}) {
                difference_search search(both.ours.index);
                BOOST_TEST(run(search, both.ours, both.theirs, bounds).keys.size() == differing);
            }
        }
        const two_sides full(0, method);
        side empty(3, method);
        BOOST_TEST_REQUIRE(empty.index.update());
        difference_search from_empty(empty.index);
        difference_search from_full(full.ours.index);
        BOOST_TEST(run(from_empty, empty, full.ours, smallest).keys.size() == 5000U);
        BOOST_TEST(run(from_full, full.ours, empty, smallest).keys.size() == 5000U);
    }
}

BOOST_AUTO_TEST_CASE(sketches_end_the_descent_early_unless_the_tree_is_used_alone) {
    using enum codec::merkle_query;
    const auto search = [](std::size_t differing, repair_method method) {
        const two_sides both(differing, method);
        difference_search whole(both.ours.index);
        return run(whole, both.ours, both.theirs);
    };
    BOOST_TEST((search(20, repair_method::tree_and_sketches).queries == std::vector{sketch}));
    BOOST_TEST((search(20, repair_method::tree).queries == std::vector{children, children, list}));
    const search_result many = search(100, repair_method::tree_and_sketches);
    BOOST_TEST((many.queries.at(1) == children && many.queries.back() == sketch));
    BOOST_TEST(many.bytes <= 5850U);
}

BOOST_AUTO_TEST_CASE(replies_that_do_not_fit_the_request_are_refused) {
    const two_sides both(1, repair_method::tree);
    const std::vector<std::byte> hashes(16 * 32UL);
    for (const codec::merkle_reply& reply :
         {codec::merkle_reply{2, hashes}, codec::merkle_reply{1}, codec::merkle_reply{1, hashes, {}, {0}}}) {
        difference_search search(both.ours.index);
        BOOST_TEST_REQUIRE(search.ask({}).has_value());
        BOOST_CHECK_THROW(search.take(reply), std::system_error);
    }
}

BOOST_AUTO_TEST_CASE(an_object_that_becomes_equal_after_the_first_question_is_not_reported) {
    const auto write = [](side& to, std::size_t key) {
        to.write(key, "honey");
        BOOST_TEST_REQUIRE(to.index.update());
    };
    for (const bool are_ours_behind : {false, true}) {
        two_sides both(0);
        side& behind = are_ours_behind ? both.ours : both.theirs;
        side& ahead = are_ours_behind ? both.theirs : both.ours;
        constexpr std::size_t differing = 40;
        for (std::size_t key = 0; key < differing; ++key) {
            write(ahead, key);
        }
        for (std::size_t key = 0; key < 12; ++key) {
            difference_search search(both.ours.index);
            const search_result found = run(search, both.ours, both.theirs, {}, [&] { write(behind, key); });
            BOOST_TEST(found.keys.size() == differing - key - 1);
        }
    }
}

BOOST_AUTO_TEST_CASE(the_parts_of_a_search_cover_all_objects) {
    const two_sides both(1000);
    std::set<std::string, std::less<>> found;
    for (std::uint64_t prefix = 0; prefix < 8; ++prefix) {
        difference_search search(both.ours.index, {3, prefix});
        const search_result part = run(search, both.ours, both.theirs);
        BOOST_TEST(part.keys.size() < 200U);
        found.insert(part.keys.begin(), part.keys.end());
    }
    BOOST_TEST(found.size() == 1000U);
}

BOOST_AUTO_TEST_CASE(if_most_objects_differ_a_list_is_shorter_than_sketches) {
    const two_sides both(4000);
    difference_search planned(both.ours.index);
    difference_search with_sketches(both.ours.index, {}, 1e9);
    const search_result by_list = run(planned, both.ours, both.theirs);
    const search_result by_sketches = run(with_sketches, both.ours, both.theirs);
    BOOST_TEST((by_list.keys == by_sketches.keys));
    BOOST_TEST(by_list.bytes < 0.9 * static_cast<double>(by_sketches.bytes));
}

BOOST_AUTO_TEST_CASE(partial_searches_of_alternating_sizes_skip_no_name) {
    range_cursor parts;
    std::vector<bool> is_covered(16);
    for (unsigned search = 0; search < 16; ++search) {
        const key_range part = parts.next(search % 2 == 0 ? 4 : 3);
        for (std::uint64_t sixteenth = 0; sixteenth < 16; ++sixteenth) {
            is_covered[sixteenth] = is_covered[sixteenth] || sixteenth >> (4 - part.bits) == part.prefix;
        }
    }
    BOOST_TEST(std::ranges::count(is_covered, false) == 0);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
