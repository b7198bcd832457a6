// Revisions, fencing numbers and the ids of leases do not repeat when a group loses entries, or is replaced.
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing::numbers {

using namespace std::chrono_literals;
using replication::testing::test_cluster;
using replication::testing::test_node;

/// Each command takes the lock from its holder. The reply is the new lease, and its fencing number.
struct printer final : state_machine {
    std::vector<std::byte> apply(const command& next) override {
        leases.expire(std::chrono::microseconds::max());
        const lease_id lease = leases.grant(next, 1h);
        const log_index number = leases.acquire(next, lease, "printer").value();
        return crdt::encode(std::pair(static_cast<std::uint64_t>(lease), number.value));
    }

    void snapshot(crdt::byte_writer& out) const override { leases.snapshot(out); }

    void restore(crdt::byte_reader& in) override { leases.restore(in); }

    lease_table leases;
};

[[nodiscard]] net::task<> note_number(std::uint64_t* number, const kv::held_lock& lock) {
    *number = lock.fencing_number().value;
    co_return;
}

struct office : test_cluster {
    ~office() { shut_down(); }

    void start(const std::string& directory, std::size_t size = 3) {
        for (test_node& each : add_mesh(size)) {
            each.options.directory = directory;
            each.options.bootstrap_expect = size;
            each.options.bootstrap_delay = 100ms;
            each.on_start = [this](node& self) {
                static_cast<void>(self.open_kv("jobs"));
                printers.insert_or_assign(self.self().node,
                                          self.open_group("own", std::make_shared<printer>()));
            };
        }
        settle();
        world.run_for(2s);
    }

    void restart_all() {
        shut_down();
        start_machines();
        settle();
        world.run_for(3s);
    }

    [[nodiscard]] kv jobs(node_id on) { return at(on)->open_kv("jobs"); }

    /// Returns a new number of each kind.
    [[nodiscard]] std::vector<std::uint64_t> draw(node_id on) {
        const kv::receipt granted = await(on, jobs(on).grant(1h)).value_or_throw();
        std::uint64_t fence = 0;
        await(on, jobs(on).with_lock("lock", "ann", 3s, std::bind_front(note_number, &fence)))
            .throw_if_failed();
        const receipt done = await(on, printers.at(on).propose(crdt::encode(1))).value_or_throw();
        const auto [lease, number] = crdt::decode<std::pair<std::uint64_t, std::uint64_t>>(done.reply);
        BOOST_TEST(done.index.value == number);
        return {granted.revision.value, static_cast<std::uint64_t>(granted.lease), fence, lease, number};
    }

    /// Draws the numbers that will be lost.
    void work(node_id on = 2) {
        for (int left = 5; left > 0; --left) {
            lost = draw(on);
        }
        kv_position = await(on, jobs(on).read("job")).value_or_throw().watch_from;
        own_position = printers.at(on).applied().next();
    }

    template <class T>
    [[nodiscard]] std::error_code error_of(net::task<T> request) {
        try {
            static_cast<void>(await(1, std::move(request)));
        } catch (const std::system_error& e) {
            return e.code();
        }
        return {};
    }

    void check_successor() {
        const std::vector<std::uint64_t> next = draw(1);
        for (std::size_t kind = 0; kind < next.size(); ++kind) {
            BOOST_TEST(next[kind] > lost[kind]);
            BOOST_TEST(next[kind] < std::uint64_t{1} << 52);
        }
        for (int left = 10; left > 0; --left) {
            static_cast<void>(draw(1));
        }
        BOOST_TEST((error_of(jobs(1).watch_prefix("", kv_position).next()) == errc::compacted));
        raft::watch commands = printers.at(1).watch(own_position);
        BOOST_TEST((error_of(commands.next()) == errc::compacted));
    }

    std::map<node_id, group> printers;
    std::vector<std::uint64_t> lost;
    log_index kv_position;
    log_index own_position;
};

BOOST_FIXTURE_TEST_SUITE(raft_numbers, office)

BOOST_AUTO_TEST_CASE(no_number_repeats_after_a_restart_of_all_nodes_without_disks) {
    start("");
    work();
    restart_all();
    check_successor();
}

BOOST_AUTO_TEST_CASE(no_number_repeats_after_a_restore) {
    start("/old", 1);
    static_cast<void>(draw(1));
    static_cast<void>(await(1, write_backup(*at(1), "/backup")));
    work(1);
    at(1).options.directory = "/new";
    at(1).options.restore_from = "/backup";
    restart_all();
    check_successor();
}

BOOST_AUTO_TEST_CASE(no_number_repeats_after_a_recovery) {
    start("/data");
    static_cast<void>(draw(1));
    partition({1});
    world.run_for(2s);
    work();
    kv::watcher waiting = jobs(1).watch_prefix("", kv_position);
    world.run_for(10s);
    jobs(1).group().recover();
    printers.at(1).recover();
    check_successor();
    BOOST_TEST((error_of(waiting.next()) == errc::compacted));
}

BOOST_AUTO_TEST_CASE(a_restart_from_disks_keeps_all_positions_valid) {
    start("/data");
    work();
    restart_all();
    const std::vector<std::uint64_t> next = draw(1);
    BOOST_TEST(await(1, jobs(1).watch_prefix("", kv_position).next()).at(0).revision.value == next[2]);
    BOOST_TEST(!error_of(jobs(1).watch_prefix("", log_index(1)).next()));
    raft::watch commands = printers.at(1).watch(own_position);
    BOOST_TEST(await(1, commands.next()).index.value == next[4]);
}

BOOST_AUTO_TEST_CASE(a_raise_covers_the_numbers_of_a_group_whose_clock_was_ahead) {
    start("");
    work();
    const log_index floor(kv_position.value + 3'600'000'000);
    await(1, jobs(1).raise_revisions(floor)).throw_if_failed();
    BOOST_TEST(draw(1).front() > floor.value);
    BOOST_TEST((error_of(jobs(1).watch_prefix("", floor.previous()).next()) == errc::compacted));
}

BOOST_AUTO_TEST_CASE(a_position_from_before_a_lost_raise_gets_an_error) {
    start("");
    work();
    const std::uint64_t hour_us = 3'600'000'000;
    await(1, jobs(1).raise_revisions(log_index(kv_position.value + hour_us))).throw_if_failed();
    work();
    restart_all();
    BOOST_TEST((error_of(jobs(1).watch_prefix("", kv_position).next()) == errc::compacted));
    raft::watch commands = printers.at(1).watch(log_index(own_position.value + hour_us));
    BOOST_TEST((error_of(commands.next()) == errc::compacted));
}

BOOST_AUTO_TEST_CASE(a_member_that_lags_does_not_take_a_position_for_the_future) {
    start("");
    partition({1});
    world.run_for(5s);
    work();
    const auto events = spawn(at(1), jobs(1).watch_prefix("", kv_position).next());
    raft::watch commands = printers.at(1).watch(own_position);
    const auto command = spawn(at(1), commands.next());
    world.run_for(10s);
    heal();
    world.run_for(10s);
    const std::vector<std::uint64_t> next = draw(2);
    BOOST_TEST(await(events).at(0).revision.value == next[2]);
    BOOST_TEST(await(command).index.value == next[4]);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing::numbers
