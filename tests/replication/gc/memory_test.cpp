// A node measures its objects, and keeps them within its memory limit.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../net/heap_in_use.hpp"
#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(memory_test)

namespace {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;

constexpr std::size_t value_bytes = 200'000;

[[nodiscard]] std::string text_number(std::size_t number, std::size_t bytes = value_bytes) {
    return std::to_string(number) + std::string(bytes, 'x');
}

template <class T, class Add>
void compare_with_malloc(Add add) {
    for (const std::size_t bytes : {1U, 100U}) {
        const std::size_t before = net::testing::heap_in_use_bytes();
        T state;
        for (std::size_t number = 0; number < 5000; ++number) {
            add(state, text_number(number, bytes));
        }
        const std::size_t used = net::testing::heap_in_use_bytes() - before;
        BOOST_TEST(crdt::heap_meter()(state) > used / 4 * 3);
        BOOST_TEST(crdt::heap_meter()(state) < used / 3 * 4);
    }
}

struct limited_node : test_cluster {
    limited_node() {
        peer.options.memory_max = 16UL << 20;
        world.run_for(2s);
    }

    /// Returns false if the memory is full.
    bool put(const std::string& key, std::size_t number) const {
        try {
            peer->open<names>(key).update([&](auto set) { set.add(text_number(number)); });
            return true;
        } catch (const std::system_error& e) {
            BOOST_TEST((e.code() == errc::memory_full));
            return false;
        }
    }

    [[nodiscard]] memory_status memory() const { return peer->status().memory; }

    test_node& peer = add();
};

} // namespace

BOOST_AUTO_TEST_CASE(estimates_are_close_to_the_memory_that_malloc_holds) {
    const crdt::replica_id here{1, 10};
    compare_with_malloc<names>([&](auto& state, const std::string& text) { (void)state.add(here, text); });
    compare_with_malloc<crdt::lww_map<std::string, int>>(
        [&](auto& state, const std::string& text) { (void)state.put(here, text, 1, crdt::timestamp()); });
    compare_with_malloc<crdt::sequence<std::string>>(
        [&](auto& state, const std::string& text) { (void)state.insert(here, state.size() / 2, text); });
}

BOOST_AUTO_TEST_CASE(one_huge_element_is_not_extrapolated) {
    std::vector<std::string> texts(2000);
    texts.front() = text_number(0);
    BOOST_TEST(crdt::heap_meter().elements(texts) / value_bytes == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_burst_of_new_objects_ends_at_the_limit_and_removals_make_room, limited_node) {
    std::size_t count = 0;
    while (count < 100 && put(std::to_string(count), 0)) {
        ++count;
    }
    BOOST_TEST(count - memory().objects_share / value_bytes <= 1U);
    world.run_for(2s);
    const memory_status full = memory();
    BOOST_TEST(full.is_full);
    BOOST_TEST(full.objects_used / value_bytes == count);
    const type_memory largest = *std::ranges::max_element(full.types, {}, &type_memory::bytes);
    BOOST_TEST(largest.type == unstable::objects(*peer).types().at<names>().name());
    BOOST_TEST(largest.objects == count);
    for (std::size_t number = 0; number < count; ++number) {
        BOOST_TEST(peer->open<names>(std::to_string(number)).remove());
    }
    world.run_for(5s);
    BOOST_TEST(memory().objects_used == 0U);
    BOOST_TEST(put("again", 0));
}

BOOST_FIXTURE_TEST_CASE(a_full_set_can_shrink_and_a_batch_is_not_cut_short, limited_node) {
    std::size_t count = 0;
    for (; count < 100 && put("all", count); ++count) {
        world.run_for(10ms);
    }
    BOOST_TEST(count < 100U);
    peer->open<names>("all").shrink([](auto set) { set.remove(text_number(0)); });
    peer->batch([&] { BOOST_TEST((put("a", 0) && put("b", 0) && put("c", 0))); });
    peer->batch([&] { BOOST_TEST(!put("d", 0)); });
    unstable::set_memory_gauge(*peer, [] { return std::size_t{0}; });
    BOOST_TEST(put("d", 0));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
