#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/detail/replica_renaming.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(replica_renaming_test)

namespace {

/// True if renaming two of four writers gives the encoding of the same writes under the new names.
template <class State>
[[nodiscard]] bool is_renamed(auto write) {
    const auto state_after = [&](const std::vector<replica_id>& writers) {
        State state;
        for (const replica_id& each : writers) {
            static_cast<void>(write(state, each));
        }
        return state;
    };
    const State state = state_after({{1, 10}, {1, 20}, {1, 900}, {2, 10}});
    const std::vector<std::byte> expected = encode(state_after({{1, 500}, {1, 501}, {1, 900}, {2, 10}}));
    const std::vector<std::byte> before = encode(state);
    const detail::replica_renaming renaming{{{{1, 10}, 500}, {{1, 20}, 501}}};
    const detail::replica_renaming::scope renamed(renaming);
    return before != expected && encode(state) == expected;
}

} // namespace

BOOST_AUTO_TEST_CASE(counters_are_renamed) {
    const auto increment = [](auto& counter, const replica_id& here) {
        return counter.increment(here, 3);
    };
    BOOST_TEST(is_renamed<grow_counter>(increment));
    BOOST_TEST(is_renamed<resettable_counter>(increment));
    BOOST_TEST(is_renamed<bounded_counter<0>>(increment));
    BOOST_TEST(
        is_renamed<version_vector>([](auto& clock, const replica_id& here) { return clock.tick(here); }));
}

BOOST_AUTO_TEST_CASE(sets_and_maps_are_renamed) {
    const auto add = [](auto& set, const replica_id& here) {
        return set.add(here, std::to_string(set.size()));
    };
    BOOST_TEST(is_renamed<or_set<std::string>>(add));
    BOOST_TEST(is_renamed<rw_set<std::string>>(add));
    using baskets = or_map<std::string, or_set_store<std::string>>;
    BOOST_TEST(is_renamed<baskets>([](auto& map, const replica_id& here) {
        return map.update(here, "ann", [](auto&& basket) { basket.add("tea"); });
    }));
}

BOOST_AUTO_TEST_CASE(registers_and_deadlines_are_renamed) {
    BOOST_TEST(is_renamed<mv_register<std::string>>(
        [](auto& title, const replica_id& here) { return title.set(here, "tea"); }));
    BOOST_TEST(is_renamed<lww_register<std::string>>([](auto& title, const replica_id& here) {
        // The register names only its last writer, which must be a renamed one.
        return title.stamp() ? title : title.set(here, "tea", timestamp{7, 0});
    }));
    BOOST_TEST(is_renamed<expiring<or_set<std::string>>>([](auto& basket, const replica_id& here) {
        static_cast<void>(basket.change(here, 0, [&](auto& set) { return set.add(here, "tea"); }));
        return basket.expire_at(here, 1000);
    }));
}

BOOST_AUTO_TEST_CASE(sequences_and_logs_are_renamed) {
    BOOST_TEST(is_renamed<sequence<char32_t>>(
        [](auto& page, const replica_id& here) { return page.insert(here, page.size() / 2, U"tea"); }));
    BOOST_TEST(is_renamed<append_log<std::string>>(
        [](auto& audit, const replica_id& here) { return audit.append(here, "started"); }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
