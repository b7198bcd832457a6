// Large consensus keys go into a snapshot in parts, and keep the content that they had when it began.
#include <phoenix/net/sim/random.hpp>

#include "../replication/from_environment.hpp"
#include <peer/keyspace/raft_keyspace.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace resp::testing {

BOOST_AUTO_TEST_SUITE(raft_collections)

namespace {

using value_map = raft::snapshot_map<std::string, raft_value>;
using encoded_parts = std::vector<std::vector<std::byte>>;

/// Calls between() after each part.
[[nodiscard]] encoded_parts write_all_parts(value_map& from, const std::function<void()>& between) {
    encoded_parts parts;
    for (const auto snapshot = from.stream_parts();; between()) {
        crdt::byte_writer next;
        snapshot->write_next(next);
        if (next.size() == 0) {
            return parts;
        }
        BOOST_TEST(next.size() < 3 * raft::snapshot_part_bytes);
        parts.push_back(next.take());
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_snapshot_divides_a_hash_and_a_set_that_keep_changing) {
    const std::uint64_t seed = phoenix::replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    phoenix::net::sim::random_source random(seed, "raft collections");
    value_map live;
    live.edit("hash") = {raft_hash(), 77};
    live.edit("name").content = "between them";
    live.edit("set").content = raft_set();
    std::map<std::string, std::string> model;
    const auto change = [&](int count) {
        auto& hash = std::get<raft_hash>(live.edit("hash").content);
        auto& set = std::get<raft_set>(live.edit("set").content);
        for (; count > 0; --count) {
            const std::string name = std::to_string(random.below(4000)) + std::string(100, '.');
            if (random.below(3) == 0) {
                hash.erase(name);
                set.erase(name);
                model.erase(name);
            } else {
                BOOST_TEST(hash.put(name, std::to_string(count)) == !model.contains(name));
                set.insert(name);
                model[name] = std::to_string(count);
            }
        }
    };
    change(8000);
    for (int round = 0; round < 2; ++round) {
        const std::map<std::string, std::string> wanted = model;
        const encoded_parts parts = write_all_parts(live, [&] { change(100); });
        value_map restored;
        for (const std::vector<std::byte>& each : parts) {
            crdt::byte_reader in(each);
            restored.restore_part(in);
        }
        const raft_value& hash = *restored.find("hash");
        BOOST_TEST((restored.size() == 3 && hash.expiry == 77U && !hash.has_more));
        BOOST_TEST(hash.field_count() == wanted.size());
        BOOST_TEST(restored.find("set")->members().size() == wanted.size());
        BOOST_TEST(std::ranges::all_of(wanted, [&](const auto& each) {
            const raft_scalar field = hash.field(each.first);
            return field.exists() && *field.written == each.second &&
                   restored.find("set")->set().contains(each.first);
        }));
        // Members compare their states by these bytes, whatever their chunks are.
        BOOST_TEST((write_all_parts(restored, [] {}) == parts));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp::testing
