// A node that lacks descriptors, space or quota loses nothing, and goes on without a restart.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <map>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(shortage_test)

namespace {

using namespace std::chrono_literals;
using net::sim::shortage;
using words = set<std::string>;

constexpr std::array all_kinds{shortage::kind::descriptors, shortage::kind::space, shortage::kind::quota};

[[nodiscard]] std::string word_of(int number) {
    return std::to_string(number) + std::string(1500, 'x');
}

/// Nodes with objects, a Raft map and a keyspace. Their files are so small that a few writes use all kinds of them.
class small_disks : public test_cluster {
public:
    explicit small_disks(std::size_t count = 1) {
        for (test_node& each : add_mesh(count)) {
            each.options.directory = "/data";
            each.options.bootstrap_expect = count;
            auto& tuning = each.options.tuning;
            tuning.durability.journal = {.segment_bytes = 4096, .first_segment_bytes = 4096};
            tuning.raft.log.journal = tuning.durability.journal;
            tuning.durability.snapshot_after_bytes = tuning.raft.log.checkpoint_after_bytes = 8192;
            tuning.raft.snapshot_after_entries = 4;
            each.types = type_registry().with_opened_types();
            each.prepare = [] {
                return create_durable_directory("/data");
            };
            each.on_start = [this, &each](node& self) {
                keyspace& space = self.open_keyspace({.name = "placed", .shards = 1, .factor = 1});
                const auto add = space.define<words, std::string>(
                    "add", [](auto all, const std::string& word) { all.add(word); });
                parts_[each.options.id] = &each.keep<parts>(self.open_kv("agreed"), &space, add);
            };
        }
    }

    ~small_disks() { shut_down(); }

    /// Writes a word in all three ways, and repeats each write until it is confirmed.
    void write(int number) {
        await([this] { return at(1).has_objects() || !machine(1).failure().empty(); });
        BOOST_TEST_REQUIRE(machine(1).failure() == "");
        await(1, write_all(word_of(number)));
    }

    /// Cuts the power, and checks that the first `count` words are back.
    void expect_saved(int count) {
        BOOST_TEST_REQUIRE(machine(1).failure() == "");
        restart(at(1), net::sim::ending::lost_power);
        await([this] { return at(1).has_objects() && !at(1)->is_loading(); });
        for (int number = 0; number < count; ++number) {
            BOOST_TEST_REQUIRE(await(1, find_all(word_of(number))) == "object, map, keyspace",
                               "word " << number);
        }
        BOOST_TEST_REQUIRE((!at(1).has_event("data_damaged") && machine(1).failure().empty()));
    }

    [[nodiscard]] raft::kv map_of(node_id id) const { return parts_.at(id)->map; }

private:
    struct parts {
        raft::kv map;
        keyspace* space;
        keyspace_operation<words, std::string> add;
    };

    [[nodiscard]] net::task<> write_all(std::string word) {
        const parts& own = *parts_.at(1);
        const call_options durable = consistency_level::local.durable();
        auto object = at(1)->open<words>("words");
        while (!co_await object.update([&word](auto all) { all.add(word); }, durable)) {
            co_await net::sleep_for(100ms);
        }
        while (!co_await map_of(1).put(word, "")) {
            co_await net::sleep_for(100ms);
        }
        while (!co_await own.space->update(own.add, "words", word, durable)) {
            co_await net::sleep_for(100ms);
        }
    }

    [[nodiscard]] net::task<std::string> find_all(std::string word) {
        std::string found = at(1)->open<words>("words")->contains(word) ? "object" : "";
        const auto entry = co_await map_of(1).read(word, call_options(20s));
        found += entry && entry.value.found ? ", map" : "";
        const auto placed = co_await parts_.at(1)->space->read<words>("words", call_options(20s));
        co_return found + (placed && placed.value.contains(word) ? ", keyspace" : "");
    }

    std::map<node_id, parts*> parts_;
};

} // namespace

BOOST_AUTO_TEST_CASE(each_call_may_fail_once) {
    for (const shortage::kind what : all_kinds) {
        std::uint64_t spared = 0;
        for (bool has_struck = true; has_struck; ++spared) {
            BOOST_TEST_INFO_SCOPE("shortage " << static_cast<int>(what) << " after " << spared << " calls");
            small_disks lab;
            lab.world.cause_shortage(lab.machine(1), {.what = what, .spared_calls = spared});
            for (int number = 0; number < 6; ++number) {
                lab.write(number);
            }
            // The next process has something to read, and to write again.
            lab.restart(lab[1], net::sim::ending::lost_power);
            lab.write(6);
            has_struck = lab.world.counted_on_disks().shortages > 0;
            lab.expect_saved(7);
        }
        BOOST_TEST(spared > 50U);
    }
}

BOOST_AUTO_TEST_CASE(writes_are_refused_during_a_long_shortage) {
    for (const shortage::kind what : all_kinds) {
        small_disks lab;
        lab.write(0);
        lab.world.cause_shortage(lab.machine(1), {.what = what, .time = 10min});
        int attempts = 0;
        std::error_code last;
        for (; attempts < 20 && last != errc::storage_full; ++attempts) {
            const auto add = [&](auto all) {
                all.add(word_of(100 + attempts));
            };
            last = lab.await(1, lab[1]->open<words>("words").update(add, consistency_level::local.durable()))
                       .error;
            static_cast<void>(lab.await(1, lab.map_of(1).put(word_of(100 + attempts), "")));
        }
        BOOST_TEST((last == errc::storage_full), last.message());
        lab.world.run_for(10min);
        lab.write(1);
        lab.expect_saved(2);
    }
}

BOOST_AUTO_TEST_CASE(a_full_disk_may_refuse_to_overwrite) {
    small_disks lab;
    lab.write(0);
    lab.world.change_disk(lab.machine(1), {.capacity_bytes = 1, .is_copy_on_write = true});
    BOOST_TEST(!lab.await(1, lab.map_of(1).put("key", "value")));
    lab.world.run_for(1min);
    lab.world.change_disk(lab.machine(1), {});
    lab.write(1);
    lab.expect_saved(2);
}

BOOST_AUTO_TEST_CASE(a_node_that_waits_at_its_start_can_be_stopped) {
    for (std::uint64_t spared = 0; spared < 60; spared += 3) {
        small_disks lab;
        lab.world.cause_shortage(lab.machine(1), {.time = 1h, .spared_calls = spared});
        lab.world.run_for(10s);
        BOOST_TEST((lab[1].has_event("shortage") || lab[1].has_said("no space")), spared);
        lab.world.stop(lab.machine(1));
        BOOST_TEST(lab.world.run_until([&] { return !lab.machine(1).is_up(); }, 20s), spared);
    }
}

BOOST_AUTO_TEST_CASE(a_group_goes_on_while_any_member_has_no_space) {
    small_disks lab(3);
    for (test_node& each : lab.nodes()) {
        each.options.tuning.raft.log.journal.backlog_bytes_max = 10'000'000;
    }
    lab.write(0);
    for (const test_node& each : lab.nodes()) {
        lab.world.cause_shortage(each.machine(), {.time = 1h});
        const node_id writer(each.options.id % 3 + 1);
        int confirmed = 0;
        for (int number = 0; number < 300; ++number) {
            confirmed +=
                lab.await(writer, lab.map_of(writer).put("key", std::string(50'000, 'x'), call_options(5s)))
                    ? 1
                    : 0;
            lab.world.run_for(50ms);
        }
        BOOST_TEST(confirmed >= 298);
        lab.world.cause_shortage(each.machine(), {});
        lab.world.run_for(30s);
        BOOST_TEST_REQUIRE(each.machine().failure() == "");
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
