// With constant live data, neither removals nor restarts make a cluster grow.
//
// `PHOENIX_TEST_RESTARTS=1000` runs the long version, and `--log_level=message` prints the sizes.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/types.hpp>

#include "../../../net/heap_in_use.hpp"
#include "../../../support/test_cluster.hpp"
#include "../../from_environment.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <type_traits>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(growth_test)

namespace {

using namespace std::chrono_literals;

template <class Tags>
struct tagged {
    Tags tags;

    static constexpr auto fields() { return std::tuple(crdt::field("tags", &tagged::tags)); }
};

/// Calls visit(type, name, edit) for each removable type. The edit replaces the content `before` by `next`.
template <class Visit>
void for_each_removable(const std::string& before, const std::string& next, crdt::timestamp now,
                        Visit visit) {
    using std::string;
    using std::type_identity;
    const auto replace_element = [&](auto edited) {
        edited.remove(before);
        edited.add(next);
    };
    const auto assign = [&](auto edited) {
        edited.set(next);
    };
    visit(type_identity<replication::counter>(), "counter", [](auto edited) { edited.increment(1); });
    visit(type_identity<set<string>>(), "set", replace_element);
    visit(type_identity<value<string>>(), "value", assign);
    visit(type_identity<map<string, string>>(), "map", [&](auto edited) {
        edited.remove(before);
        edited.put(next, next);
    });
    visit(type_identity<crdt::or_set<string>>(), "or_set", replace_element);
    visit(type_identity<crdt::rw_set<string>>(), "rw_set", replace_element);
    visit(type_identity<crdt::mv_register<string>>(), "mv_register", assign);
    visit(type_identity<crdt::enable_wins_flag>(), "enable_wins_flag", [](auto edited) { edited.enable(); });
    visit(type_identity<crdt::disable_wins_flag>(), "disable_wins_flag",
          [](auto edited) { edited.disable(); });
    visit(type_identity<crdt::resettable_counter>(), "resettable_counter", [](auto edited) {
        edited.reset();
        edited.increment(1);
    });
    visit(type_identity<crdt::or_map<string, crdt::or_set_store<string>>>(), "or_map", [&](auto edited) {
        edited.remove(before);
        edited.update(next, [&](auto inner) { inner.add(next); });
    });
    visit(type_identity<crdt::lww_register<string>>(), "lww_register",
          [&](auto edited) { edited.set(next, now); });
    visit(type_identity<crdt::lww_map<string, string>>(), "lww_map", [&](auto edited) {
        edited.remove(before, now);
        edited.put(next, next, now);
    });
    visit(type_identity<crdt::append_log<string>>(), "append_log", [&](auto edited) {
        edited.append(next);
        edited.trim(1);
    });
    using stores = tagged<crdt::or_set_store<string>>;
    visit(type_identity<crdt::composite<stores>>(), "composite",
          [&](auto edited) { replace_element(edited.at(&stores::tags)); });
    using sets = tagged<crdt::or_set<string>>;
    visit(type_identity<crdt::record<sets>>(), "record",
          [&](crdt::record<sets>& all, const crdt::replica_id& self) {
              return all.update(&sets::tags, [&](crdt::or_set<string>& tags) {
                  auto delta = tags.remove(self, before);
                  delta.join(tags.add(self, next));
                  return delta;
              });
          });
    visit(type_identity<crdt::sequence<string>>(), "sequence",
          [&](crdt::sequence<string>& list, const crdt::replica_id& self) {
              auto delta = list.insert(self, list.size(), next);
              delta.join(list.erase(self, 0, list.size() - 1));
              return delta;
          });
}

void add_removable_types(type_registry& types) {
    for_each_removable({}, {}, {},
                       [&]<class T>(std::type_identity<T>, const char* name, auto) { types.add<T>(name); });
}

/// Changes a lasting object of each type, and replaces a temporary one.
void churn(node& writer, std::uint64_t round) {
    const std::string before = std::to_string(1'000'000 + round);
    const std::string next = std::to_string(1'000'001 + round);
    for_each_removable(before, next, writer.stamp(),
                       [&]<class T>(std::type_identity<T>, const char* name, auto edit) {
                           writer.open<T>(name).update(edit);
                           writer.open<T>(name + next).update(edit);
                           BOOST_TEST(writer.open<T>(name + before).remove() == (round > 0));
                       });
}

} // namespace

BOOST_AUTO_TEST_CASE(memory_and_transfers_stop_growing_under_churn_and_restarts) {
    const std::uint64_t restarts = from_environment("PHOENIX_TEST_RESTARTS", 64);
    // The long run keeps as many incarnations as by default, and so reaches its level only in the third quarter.
    const bool is_long = restarts >= 1000;
    const std::size_t heap_before = net::testing::heap_in_use_bytes();
    // Node 1 restarts from its disk, node 2 restarts empty, and node 3 keeps running.
    test_cluster here;
    for (test_node& each : here.add_mesh(3)) {
        node_options& options = each.options;
        options.tuning.gc.search_interval = 1s;
        // A log keeps a mark for each process within the retention, so that must end before the third quarter does.
        options.gc.incarnation_retention = is_long ? 40min : 0min;
        if (!is_long) {
            options.tuning.gc.incarnations_kept = restarts / 32;
        }
        options.directory = options.id == 1 ? "/" : "";
        options.tuning.durability.journal.segment_bytes = 16'384;
        options.tuning.durability.snapshot_after_bytes = 4096;
        each.types = {};
        add_removable_types(each.types);
    }
    here.world.run_for(1s);

    // The highest value of each size in each quarter of the run.
    std::map<std::string, std::array<std::uint64_t, 4>> sizes;
    for (std::uint64_t round = 0; round < restarts; ++round) {
        const auto record = [&](const std::string& name, std::uint64_t size) {
            std::uint64_t& highest = sizes[name].at(4 * round / restarts);
            highest = std::max(highest, size);
        };
        test_node& restarted = here[1 + round % 2];
        const auto sent = [&] {
            return here[2 - round % 2]->status().delta.bytes_sent + here[3]->status().delta.bytes_sent;
        };
        const std::uint64_t sent_before = sent();
        here.restart_at_once(restarted);
        here.await([&] { return restarted.is_running() && !restarted->is_loading(); }, 10s);
        record("bytes to load a node", sent() - sent_before);
        churn(*restarted, round);
        here.world.run_for(4s);
        for (test_node& each : here.nodes()) {
            BOOST_TEST_REQUIRE(each->open<replication::counter>("counter")->value() ==
                               static_cast<std::int64_t>(round + 1));
            const node_status status = each->status();
            record("objects", status.objects);
            record("vector entries", status.has.size());
            record("watermark entries", status.gc.watermark.size());
            record("token bytes", each->token().to_string().size());
            each.said.clear();
            each.events.clear();
        }
        record("snapshot bytes", here[1]->status().durability->snapshot_bytes);
        record("heap bytes", net::testing::heap_in_use_bytes() - heap_before);
    }
    for (const auto& each : sizes) {
        const std::array<std::uint64_t, 4>& size = each.second;
        BOOST_TEST_MESSAGE(each.first << ": " << size[0] << ", " << size[1] << ", " << size[2] << ", "
                                      << size[3]);
        BOOST_TEST(size[3] <= (is_long ? size[2] + size[2] / 20 : size[1] + size[1] / 10),
                   each.first << " grew from " << size[1] << " to " << size[3]);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
