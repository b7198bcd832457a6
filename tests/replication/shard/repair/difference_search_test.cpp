// Two stores find all objects that differ between them, whether few or many objects differ.
#include <phoenix/crdt/lww_register.hpp>

#include "../../shared_types.hpp"
#include "driven_repair.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/difference_server.hpp"
#include "shard/repair/repair_methods.hpp"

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

/// Answers the requests of a search, and counts the bytes of their bodies, each as if it were a frame.
struct answering_side {
    [[nodiscard]] net::task<codec::merkle_reply> answer(const codec::merkle_request& request) {
        const codec::rpc_body sent = codec::encode(request, bounds);
        const auto received = codec::decode<codec::merkle_request>(sent, bounds);
        const std::function<bool(const difference&)> accept_all = [](const difference&) {
            return true;
        };
        const codec::merkle_reply made = co_await compare_ranges(&index, &host, received, accept_all);
        const codec::rpc_body reply = codec::encode(made, bounds);
        // With its envelope, each must fit into a frame.
        const std::string method(merkle_method.name);
        static_cast<void>(codec::encode(codec::rpc_request{1, method, {}, sent}, bounds));
        static_cast<void>(codec::encode(codec::rpc_reply{.id = 1, .body = reply, .method = method}, bounds));
        after_answer();
        all.queries.push_back(request.query);
        all.bytes += codec::frame_bytes(sent.size()) + codec::frame_bytes(reply.size());
        co_return codec::decode<codec::merkle_reply>(reply, bounds);
    }

    const state_index& index;
    codec::limits bounds;
    std::function<void()> after_answer;
    testing::hasty_host host = {};
    search_result all = {};
};

constexpr search_options whole_search{codec::limits().frame_bytes_max};

search_result run(
    const side& ours, const side& theirs, const search_options& options = whole_search,
    const std::function<void()>& after_answer = [] {}) {
    answering_side peer{theirs.index, {}, after_answer};
    peer.bounds.frame_bytes_max = options.frame_bytes_max;
    const auto found = [&](field_element name) {
        const side& holder = ours.index.find(name) ? ours : theirs;
        peer.all.keys.emplace(holder.objects.at(*holder.index.find(name)).key());
    };
    net::loop().run(
        find_differences(&ours.index, options, std::bind_front(&answering_side::answer, &peer), found));
    return peer.all;
}

net::task<codec::merkle_reply> reply_with(codec::merkle_reply reply,
                                          const codec::merkle_request& /*request*/) {
    co_return reply;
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
    const search_options small{4096};
    const search_options smallest{1024};
    for (const repair_method method : {repair_method::tree_and_sketches, repair_method::tree}) {
        for (const std::size_t differing : {0, 1, 20, 21, 150, 1000, 3000, 5000}) {
            const two_sides both(differing, method);
            for (const search_options& bounds : {whole_search, small, smallest}) {
                BOOST_TEST(run(both.ours, both.theirs, bounds).keys.size() == differing);
            }
        }
        const two_sides full(0, method);
        side empty(3, method);
        BOOST_TEST_REQUIRE(empty.index.update());
        BOOST_TEST(run(empty, full.ours, smallest).keys.size() == 5000U);
        BOOST_TEST(run(full.ours, empty, smallest).keys.size() == 5000U);
    }
}

BOOST_AUTO_TEST_CASE(sketches_end_the_descent_early_unless_the_tree_is_used_alone) {
    using enum codec::merkle_query;
    const auto search = [](std::size_t differing, repair_method method) {
        const two_sides both(differing, method);
        return run(both.ours, both.theirs);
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
    for (const codec::merkle_reply& reply : {codec::merkle_reply{}, codec::merkle_reply{hashes, {}, {0}}}) {
        const merkle_call ask = std::bind_front(&reply_with, reply);
        BOOST_CHECK_THROW(
            net::loop().run(find_differences(&both.ours.index, whole_search, ask, [](field_element) {})),
            std::system_error);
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
            const search_result found =
                run(both.ours, both.theirs, whole_search, [&] { write(behind, key); });
            BOOST_TEST(found.keys.size() == differing - key - 1);
        }
    }
}

BOOST_AUTO_TEST_CASE(the_parts_of_a_search_cover_all_objects) {
    const two_sides both(1000);
    std::set<std::string, std::less<>> found;
    for (std::uint64_t prefix = 0; prefix < 8; ++prefix) {
        const search_result part = run(both.ours, both.theirs, {whole_search.frame_bytes_max, {3, prefix}});
        BOOST_TEST(part.keys.size() < 200U);
        found.insert(part.keys.begin(), part.keys.end());
    }
    BOOST_TEST(found.size() == 1000U);
}

BOOST_AUTO_TEST_CASE(if_most_objects_differ_a_list_is_shorter_than_sketches) {
    const two_sides both(4000);
    const search_result by_list = run(both.ours, both.theirs);
    const search_result by_sketches = run(both.ours, both.theirs, {whole_search.frame_bytes_max, {}, 1e9});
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
