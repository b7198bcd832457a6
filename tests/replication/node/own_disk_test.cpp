// A restarted node never works on a state that is older than its own disk. The scenario `restarts` adds random faults.
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::testing::own_disk {

using namespace std::chrono_literals;
using net::sim::ending;

struct account {
    agents::field<int> balance{agents::policy::persistent};
    agents::field<int> limit{agents::policy::configuration};
};

struct limit_machine final : raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        limit = crdt::decode<int>(next.data);
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, limit); }

    void restore(crdt::byte_reader& in) override { limit = crdt::read_value<int>(in); }

    int limit = 0;
};

/// Three nodes with disks. The functions refer to node 1.
struct bank : test_cluster {
    bank() {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.members = {1, 2, 3};
            each.options.bootstrap_expect = 3;
            each.options.bootstrap_delay = 100ms;
            each.options.field_shards = 2;
            each.declare = [](agents::schema& kinds) {
                kinds.add<account>("account");
            };
            each.on_start = [this](node& self) {
                const auto made = std::make_shared<limit_machine>();
                const raft::group opened = self.open_group("limits", made);
                static_cast<void>(self.open_kv("settings"));
                if (self.self().node == 1) {
                    machine = made;
                    limits = opened;
                    ann = &at(1).keep<agents::agent<account>>(self.open_agent<account>("ann"));
                }
            };
        }
        settle();
        world.run_for(2s);
    }

    ~bank() { shut_down(); }

    void start_again(ending how) {
        restart(at(1), how);
        await([this] { return at(1).is_running(); });
        await(1, at(1)->caught_up());
    }

    [[nodiscard]] raft::kv settings() { return at(1)->open_kv("settings"); }

    std::shared_ptr<limit_machine> machine;
    std::optional<raft::group> limits;
    agents::agent<account>* ann = nullptr;
};

BOOST_FIXTURE_TEST_SUITE(own_disk_test, bank)

BOOST_AUTO_TEST_CASE(the_first_update_after_a_restart_builds_on_a_write_that_only_the_own_disk_has) {
    await(1, ann->balance.set(100, consistency_level::all)).throw_if_failed();
    partition({1});
    await(1, ann->balance.set(200)).throw_if_failed();
    world.lose_power(at(1).machine());
    world.run_for(6s);
    heal();
    start_again(ending::lost_power);
    await(1, ann->balance.update([](int& amount) { ++amount; })).throw_if_failed();
    world.run_for(5s);
    BOOST_TEST(await(1, ann->balance.read(consistency_level::all)).value_or_throw() == 201);
}

BOOST_AUTO_TEST_CASE(every_group_applies_its_committed_log_before_anybody_sees_it) {
    for (int limit = 1; limit <= 20; ++limit) {
        await(1, ann->limit.set(limit)).throw_if_failed();
        await(1, limits->propose(crdt::encode(limit))).throw_if_failed();
    }
    start_again(ending::stopped);
    std::vector<int> reported;
    subscription following = ann->limit.on_change([&](const int& limit) { reported.push_back(limit); });
    await(1, or_throw(limits->catch_up(consistency_level::local)));
    BOOST_TEST(machine->limit == 20);
    world.run_for(2s);
    BOOST_TEST(reported == std::vector{20}, boost::test_tools::per_element());
    following.end();

    partition({1});
    start_again(ending::lost_power);
    await(1, or_throw(limits->catch_up(consistency_level::local)));
    BOOST_TEST(machine->limit == 20);
}

BOOST_AUTO_TEST_CASE(a_stale_read_waits_for_a_leader_if_a_crash_has_followed_a_commit) {
    await(1, settings().put("route", "north")).throw_if_failed();
    await(1, settings().put("route", "south")).throw_if_failed();
    partition({1});
    start_again(ending::lost_power);
    const auto alone = await(1, settings().read("route", consistency_level::local));
    BOOST_TEST((alone.error == errc::unavailable));
    BOOST_TEST(alone.reason.find("only a leader can tell") != std::string::npos, alone.reason);
    heal();
    const auto linked = await(1, settings().read("route", call_options(consistency_level::local, 30s)));
    BOOST_TEST(linked.value_or_throw().found.value().value == "south");
}

BOOST_AUTO_TEST_CASE(a_listing_waits_until_the_directory_is_read) {
    at(1)->open<counter>("hits").update([](auto hits) { hits.increment(); });
    restart(at(1), ending::stopped);
    await([this] { return at(1).is_running(); });
    BOOST_TEST(await(1, at(1)->list<counter>("")).value.keys.size() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::own_disk
