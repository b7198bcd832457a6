// Version 2 of a type adds a field. Once all nodes can read version 2, the field is published (sent in new batches).
#include <phoenix/crdt/grow_counter.hpp>

#include "../store/tally.hpp"
#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(upgrade_test)

namespace {

using namespace std::chrono_literals;

const type_registry& types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<tally, crdt::grow_counter>("tally", 2);
        all.add<crdt::pn_counter>("counter");
        return all;
    }();
    return made;
}

/// Node 0 has changed ten `tally` objects at a time when another member could read only the first version of `tally`.
struct upgrade_lab {
    explicit upgrade_lab(const delta_options& options) : bench(3, options, types()) {
        select(2);
        for (int i = 0; i < 10; ++i) {
            write("tally " + std::to_string(i));
        }
        (void)bench.machine(0).close_batch(bench.now());
    }

    void write(const std::string& key) {
        bench.objects(0).change<tally>(key, [](auto& state, const auto& self) { return state.add(self, 4); });
    }

    /// Tells node 0 which node can read only the first version. Pass 0 if all nodes can read the second one.
    void select(node_id node_without_latest) {
        bench.objects(0).select_versions(
            [&](std::uint64_t id) {
                return id == types().at<tally>().id() ? node_without_latest : node_id();
            },
            [&](const object_type&) { return node_without_latest != 0; });
    }

    /// Makes changes until node 0 has evicted all earlier batches. Linked nodes receive these batches before that.
    void flush() {
        for (int i = 0; i < 5; ++i) {
            bench.count(0, "visits", 1);
            bench.pass(10ms);
        }
    }

    /// Tells node 0 that this incarnation of node 1 accepts keys of up to `bytes` bytes.
    void limit_keys(std::uint64_t incarnation, std::uint32_t bytes) {
        bench.machine(0).acks().members().merge(
            {.node = bench.replica(1).node, .incarnation = incarnation, .key_bytes_max = bytes});
    }

    /// Links node 0 to node 1, which accepts keys of up to `bytes` bytes. Then tells node 0 that all nodes can read the
    /// second version.
    void link_with_key_limit(std::uint32_t bytes) {
        limit_keys(1000, bytes);
        bench.connect(0, 1);
        bench.settle();
        select(0);
        bench.settle();
    }

    /// Returns how many of a node's tallies have the field that only the second version can express.
    [[nodiscard]] int complete(std::size_t node) {
        int count = 0;
        for (int i = 0; i < 10; ++i) {
            count += bench.objects(node).read<tally>("tally " + std::to_string(i)).largest() == 4 ? 1 : 0;
        }
        return count;
    }

    lab bench;
};

/// Returns options with a small window, and with batches of two changes.
delta_options small_batches() {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    options.window_bytes = 1024;
    options.batch_changes_max = 2;
    return options;
}

} // namespace

BOOST_AUTO_TEST_CASE(after_an_upgrade_unsent_state_is_published_one_batch_at_a_time) {
    upgrade_lab upgrade(small_batches());
    lab& bench = upgrade.bench;
    bench.connect(0, 1);
    bench.connect(0, 2);
    bench.settle();
    BOOST_TEST(bench.objects(1).read<tally>("tally 0").value() == 4U);
    BOOST_TEST(upgrade.complete(1) == 0);
    // Node 0 forwards node 2's batches to node 1 until the send window is full. So the first batch that node 0
    // publishes after the upgrade cannot be sent to node 1.
    bench.hold(0, 1);
    for (int i = 0; i < 100; ++i) {
        bench.count(2, "visits " + std::to_string(i), 1);
        bench.pass(1ms);
    }
    bench.pass(1s);
    upgrade.select(0);
    bench.pass(1s);
    BOOST_TEST(bench.machine(0).counters().objects_published == 2U);
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(bench.machine(0).counters().objects_published == 10U);
    BOOST_TEST(upgrade.complete(1) == 10);
}

BOOST_AUTO_TEST_CASE(after_an_upgrade_state_sent_in_a_transfer_also_reaches_the_other_nodes) {
    delta_options options = small_buffers();
    options.batch_changes_max = 2;
    upgrade_lab upgrade(options);
    lab& bench = upgrade.bench;
    bench.connect(0, 2);
    upgrade.flush();
    bench.settle();
    // Without acknowledgements from node 2, node 0 publishes only two objects. It must publish the other eight before
    // it transfers its state to node 1.
    bench.hold(2, 0);
    upgrade.select(0);
    bench.pass(10ms);
    bench.connect(0, 1);
    bench.pass(1s);
    BOOST_TEST(upgrade.complete(1) == 10);
    // If the transfer to node 1 contained changes that are in no batch, node 2 would never get them.
    bench.restart(0);
    bench.connect(1, 2);
    bench.settle();
    BOOST_TEST(upgrade.complete(2) == 10);
}

BOOST_AUTO_TEST_CASE(a_node_that_skipped_the_latest_version_of_a_type_still_acknowledges_other_writes) {
    upgrade_lab upgrade(small_batches());
    lab& bench = upgrade.bench;
    const object_type& type = types().at<tally>();
    bench.machine(0).acks().members().merge(
        {.node = bench.replica(0).node, .incarnation = bench.replica(0).incarnation, .types = types().ids()});
    bench.machine(0).acks().members().merge({.node = bench.replica(1).node,
                                             .incarnation = bench.replica(1).incarnation,
                                             .types = {type.previous_id()},
                                             .skipped = {type.id()}});
    bench.connect(0, 1);
    bench.count(0, "visits", 1);
    const std::uint64_t written = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.holders(0, written) == 1U);
}

BOOST_AUTO_TEST_CASE(after_an_upgrade_objects_refused_by_a_member_do_not_delay_other_objects) {
    upgrade_lab upgrade(small_batches());
    lab& bench = upgrade.bench;
    upgrade.write("z");
    upgrade.link_with_key_limit(6);
    BOOST_TEST(!bench.objects(0).may_have_unsent());
    BOOST_TEST(bench.objects(1).read<tally>("z").largest() == 4U);
}

BOOST_AUTO_TEST_CASE(a_refused_object_is_published_as_soon_as_all_members_accept_it) {
    upgrade_lab upgrade(small_batches());
    lab& bench = upgrade.bench;
    upgrade.link_with_key_limit(6);
    BOOST_TEST(upgrade.complete(1) == 0);
    BOOST_TEST(bench.machine(0).has_unpublished_state());
    upgrade.limit_keys(1001, 256);
    bench.settle();
    BOOST_TEST(upgrade.complete(1) == 10);
    BOOST_TEST(!bench.machine(0).has_unpublished_state());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
