// Tests of raft::kv on three simulated nodes.
#include <phoenix/replication/raft/kv.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_kv)

namespace {

struct kv_lab : service_lab {
    kv_lab() : service_lab({.snapshot_after = 20, .has_kv = true}) {}

    [[nodiscard]] kv map(node_id id) { return {group(id), process(id).map}; }

    log_index put(std::string_view key, std::string_view value, kv::time_to_live ttl = {}) {
        const auto stored = await(1, map(1).put(key, value, ttl));
        BOOST_REQUIRE_MESSAGE(stored, stored.reason);
        return stored.value;
    }

    [[nodiscard]] std::optional<kv::item> get(node_id id, const std::string& key) {
        const auto read = await(id, map(id).get(key));
        BOOST_REQUIRE_MESSAGE(read, read.reason);
        return read.value;
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(every_node_reads_the_last_write, kv_lab) {
    BOOST_TEST(!get(2, "drink"));
    put("drink", "coffee");
    const log_index revision = put("drink", "tea");
    BOOST_TEST(get(3, "drink").value().value == "tea");
    BOOST_TEST((get(2, "drink").value().revision == revision));
    BOOST_TEST((await(2, map(2).erase("drink")).value == revision));
    BOOST_TEST(!get(3, "drink"));
}

BOOST_FIXTURE_TEST_CASE(conditional_writes_need_the_present_revision, kv_lab) {
    const auto ann = await(2, map(2).compare_and_set("lock", kv::absent, "ann"));
    const auto bob = await(3, map(3).compare_and_set("lock", kv::absent, "bob"));
    BOOST_TEST((bob.outcome == replication::outcome::rejected));
    BOOST_TEST((bob.error == errc::conflict));
    BOOST_TEST((bob.value == ann.value));
    BOOST_TEST(get(1, "lock").value().value == "ann");

    const auto again = await(3, map(3).compare_and_set("lock", bob.value, "bob"));
    BOOST_TEST((again.value > ann.value));
    BOOST_TEST(!await(2, map(2).erase("lock", ann.value)));
    BOOST_CHECK(await(3, map(3).erase("lock", again.value)));
}

BOOST_FIXTURE_TEST_CASE(a_key_expires_unless_a_write_replaces_its_ttl, kv_lab) {
    put("brief", "1", 2s);
    put("kept", "1", 2s);
    put("kept", "2");
    put("long", "1", std::chrono::milliseconds::max());
    put("late", "1", 0s);
    BOOST_TEST(!get(2, "late"));
    world.run_for(1500ms);
    BOOST_CHECK(get(2, "brief"));
    world.run_for(600ms);
    BOOST_TEST(!get(2, "brief"));
    BOOST_CHECK(get(2, "kept"));
    BOOST_CHECK(get(2, "long"));
}

BOOST_FIXTURE_TEST_CASE(a_prefix_is_listed_in_pages, kv_lab) {
    for (const char* const key : {"a", "b/3", "b/1", "b/2", "c"}) {
        put(key, "x");
    }
    const auto first = await(2, map(2).list("b/", 2)).value;
    BOOST_REQUIRE(first.size() == 2);
    BOOST_TEST(first[0].key == "b/1");
    const auto rest = await(3, map(3).list("b/", 2, first[1].key)).value;
    BOOST_REQUIRE(rest.size() == 1);
    BOOST_TEST(rest[0].key == "b/3");
}

BOOST_FIXTURE_TEST_CASE(a_snapshot_carries_revisions_and_deadlines, kv_lab) {
    kill(3);
    world.run_for(1s);
    const log_index revision = put("brief", "1", 30s);
    for (int number = 0; number < 60; ++number) {
        put(std::to_string(number), std::string(2000, 'x'));
    }
    restart(3);
    world.run_for(5s);
    BOOST_TEST((get(3, "brief").value().revision == revision));
    BOOST_TEST(status(3).counters.snapshots_installed > 0U);
    world.run_for(30s);
    BOOST_TEST(!get(3, "brief"));
    BOOST_TEST(process(3).map->size() == 60U);
}

BOOST_FIXTURE_TEST_CASE(requests_fail_without_a_majority, kv_lab) {
    put("drink", "tea");
    kill(2);
    kill(3);
    BOOST_TEST((await(1, map(1).put("drink", "coffee")).outcome == replication::outcome::unknown));
    BOOST_TEST((await(1, map(1).get("drink")).error == errc::unavailable));
}

BOOST_AUTO_TEST_CASE(other_formats_are_refused) {
    kv_machine machine;
    for (const std::vector<std::byte>& other : {bytes_of(""), bytes_of("of another release")}) {
        crdt::byte_reader in(other);
        BOOST_CHECK_EXCEPTION(machine.restore(in), std::system_error,
                              [](const auto& e) { return e.code() == errc::unsupported_format; });
        BOOST_CHECK_THROW(machine.validate(other), crdt::decode_error);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
