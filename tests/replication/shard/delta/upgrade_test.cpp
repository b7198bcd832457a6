// Objects that are published (sent in new batches), and peers that can read only the previous version of a type.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/grow_counter.hpp>

#include "../../shared_types.hpp"
#include "../store/tally.hpp"
#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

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

struct upgrade_lab {
    explicit upgrade_lab(const delta_options& options) : bench(3, options, types()) {
        // add_leftovers() needs a time in the past.
        bench.pass(3 * options.stall_max);
    }

    /// Gives node 0 ten `tally` objects from a batch that no node has, and for which it has waited long enough.
    void add_leftovers() {
        const crdt::replica_id lost{9, 1};
        std::vector<std::size_t> indices;
        for (int i = 0; i < 10; ++i) {
            indices.push_back(*bench.objects(0).join(types().at<tally>().id(), "tally " + std::to_string(i),
                                                     crdt::encode(tally().add(lost, 4))));
        }
        batch_vector has;
        has.advance(lost, 1);
        bench.machine(0).rejoin().restore_leftovers(bench.now() - 3 * delta_options().stall_max, indices,
                                                    has);
    }

    /// Makes changes until node 0 has evicted all earlier batches. Linked nodes receive these batches before that.
    void flush() {
        for (int i = 0; i < 5; ++i) {
            bench.count(0, "visits", 1);
            bench.pass(10ms);
        }
    }

    /// Returns how many of the tallies a node has.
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

BOOST_AUTO_TEST_CASE(leftovers_are_published_one_batch_at_a_time) {
    upgrade_lab upgrade(small_batches());
    lab& bench = upgrade.bench;
    bench.connect(0, 1);
    bench.connect(0, 2);
    bench.settle();
    // Node 0 forwards node 2's batches to node 1 until the send window is full. So the first batch that node 0
    // publishes cannot be sent to node 1.
    bench.hold(0, 1);
    for (int i = 0; i < 100; ++i) {
        bench.count(2, "visits " + std::to_string(i), 1);
        bench.pass(1ms);
    }
    bench.pass(1s);
    upgrade.add_leftovers();
    bench.pass(1s);
    BOOST_TEST(bench.machine(0).counters().objects_published == 2U);
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(bench.machine(0).counters().objects_published == 10U);
    BOOST_TEST(upgrade.complete(1) == 10);
}

BOOST_AUTO_TEST_CASE(leftovers_in_a_transfer_also_reach_the_other_nodes) {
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
    upgrade.add_leftovers();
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
    bench.machine(0).others().members().merge(
        {.node = bench.replica(0).node, .incarnation = bench.replica(0).incarnation, .types = types().ids()});
    bench.machine(0).others().members().merge({.node = bench.replica(1).node,
                                               .incarnation = bench.replica(1).incarnation,
                                               .types = {type.previous_id()},
                                               .skipped = {type.id()}});
    bench.connect(0, 1);
    bench.count(0, "visits", 1);
    const std::uint64_t written = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.holders(0, written) == 1U);
}

BOOST_AUTO_TEST_CASE(a_transfer_names_the_types_of_which_the_peer_cannot_hold_all_data) {
    object_store objects(types(), {1, 1});
    const object_type& type = types().at<tally>();
    const auto left_out = [&] {
        transfer_source source(1, objects, 0, {}, readable_types(objects, {type.previous_id()}));
        static_cast<void>(source.next(objects, {}));
        return codec::decode<codec::transfer_end>(source.next(objects, {}), {}).left_out;
    };
    objects.change<tally>("hits", [](auto& state, auto& self) { return state.add_to_total(self, 4); });
    BOOST_TEST(left_out().empty());
    objects.change<tally>("hits", [](auto& state, auto& self) { return state.add(self, 4); });
    BOOST_TEST(left_out() == std::vector{type.id()});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
