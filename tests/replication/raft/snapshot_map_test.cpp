// Takes snapshots of a `snapshot_map` while it keeps changing, and compares each with a copy of a `std::map`.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include "../from_environment.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_snapshot_map)

namespace {

using text_map = snapshot_map<std::uint64_t, std::string>;
using part_list = std::vector<std::vector<std::byte>>;

/// Appends the next part of a snapshot to `to`. Returns false if no part is left.
bool take_part(snapshot_parts& from, part_list& to) {
    crdt::byte_writer next;
    from.write_next(next);
    if (next.size() > 0) {
        to.push_back(next.take());
        return true;
    }
    return false;
}

/// A snapshot that is being written, with the content that it must have.
struct running_snapshot {
    std::unique_ptr<snapshot_parts> parts;
    std::map<std::uint64_t, std::string> wanted;
    part_list written = {};

    void check() const {
        text_map restored;
        std::size_t returned = 0;
        for (const std::vector<std::byte>& each : written) {
            crdt::byte_reader in(each);
            returned += static_cast<std::size_t>(std::ranges::distance(restored.restore_part(in)));
        }
        BOOST_TEST(std::ranges::equal(restored, wanted));
        BOOST_TEST(returned == wanted.size());
        // The parts must equal those of a map that has the same content and did not change during the snapshot.
        part_list again;
        for (const auto calm = restored.stream_parts(); take_part(*calm, again);) {
        }
        BOOST_TEST((again == written));
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(each_snapshot_has_the_content_from_the_time_when_it_began) {
    const std::uint64_t seed = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    net::sim::random_source random(seed, "snapshot map");
    text_map live;
    std::map<std::uint64_t, std::string> model;
    std::list<running_snapshot> snapshots;
    std::size_t longest = 0;
    for (std::uint64_t step = 0; step < 5000; ++step) {
        const std::uint64_t key = random.below(60);
        const std::uint64_t luck = random.below(1000);
        if (luck < 600) {
            live.edit(key) = model[key] = std::string(random.below(15'000), 'x') + std::to_string(step);
        } else if (luck < 900) {
            BOOST_TEST(live.erase(key) == (model.erase(key) == 1));
        } else if (luck < 902) {
            live.clear();
            model.clear();
        } else if (luck < 930) {
            snapshots.push_back({live.stream_parts(), model});
        } else {
            snapshots.remove_if([&](running_snapshot& each) {
                if (take_part(*each.parts, each.written)) {
                    return false;
                }
                each.check();
                longest = std::max(longest, each.written.size());
                return true;
            });
        }
    }
    BOOST_TEST(longest > 3U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
