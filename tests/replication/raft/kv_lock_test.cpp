// Tests of kv::with_lock() and kv::with_lease() on three simulated nodes.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "kv_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>
#include <stdexcept>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_kv_lock)

namespace {

struct contender {
    std::string name;
    /// The work takes this long.
    net::nanoseconds time;
    /// Null unless the work runs.
    const kv::held_lock* held = nullptr;
    log_index fencing_number = {};
    net::nanoseconds began{0};
    net::nanoseconds ended{0};
    replication::testing::pending<result<>> outcome = {};
};

struct lock_lab : kv_lab {
    ~lock_lab() { shut_down(); }

    net::task<> work(contender* who, const kv::held_lock* held) {
        who->held = held;
        who->fencing_number = held->fencing_number();
        who->began = world.elapsed();
        const scope_exit at_end([&] {
            who->held = nullptr;
            who->ended = world.elapsed();
        });
        co_await net::sleep_for(who->time);
    }

    [[nodiscard]] net::task<result<>> take(node_id on, contender& who, std::chrono::milliseconds lease,
                                           net::nanoseconds timeout = net::nanoseconds::max()) {
        return map(on).with_lock(
            "lock", who.name, lease, [this, &who](const kv::held_lock& held) { return work(&who, &held); },
            timeout);
    }

    /// Asks for the lock, and waits until the group has the request.
    contender& ask(node_id on, std::string name, net::nanoseconds time = 1h,
                   std::chrono::milliseconds lease = 3s) {
        contender& who = contenders.emplace_back(contender{std::move(name), time});
        who.outcome = spawn(at(on), take(on, who, lease));
        world.run_for(20ms);
        return who;
    }

    std::deque<contender> contenders;
};

[[nodiscard]] net::task<> fail_with_lock() {
    co_await net::sleep_for(1ms);
    throw std::runtime_error("a bug");
}

[[nodiscard]] net::task<> clean_up_after(net::event* stop) {
    co_await stop->wait();
    co_await net::sleep_for(50ms);
}

[[nodiscard]] net::task<> work_with_cleanup(const kv::held_lock& /*held*/) {
    net::event stop;
    co_await net::shielded(clean_up_after(&stop), stop);
}

[[nodiscard]] net::task<> register_for(kv map, net::nanoseconds time, const kv::held_lease& held) {
    co_await or_throw(map.put("worker", "idle", held.lease()));
    co_await net::sleep_for(time);
}

[[nodiscard]] net::task<> give_up_after(net::task<result<>> request, net::nanoseconds time) {
    [[maybe_unused]] const auto done = co_await net::with_deadline(std::move(request), time);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_lock_in_a_group_that_nobody_creates_logs_the_reason) {
    kv_lab here({.is_bootstrapped = false, .has_kv = true});
    here.spawn(here.at(1), here.map(1).with_lock("kettle", "ann", 3s, work_with_cleanup));
    here.world.run_for(11s);
    BOOST_TEST(here.at(1).has_event("raft_lock_delayed"));
    BOOST_TEST(here.at(1).has_said("bootstrap_expect"));
}

BOOST_FIXTURE_TEST_CASE(a_missing_majority_is_logged_but_a_wait_for_the_holder_is_not, lock_lab) {
    ask(1, "ann");
    ask(2, "bob");
    partition({3});
    ask(3, "carol");
    world.run_for(11s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(at(id).has_event("raft_lock_delayed") == (id == 3));
    }
    partition({2});
    world.run_for(21s);
    BOOST_TEST(at(2).has_event("raft_lock_delayed"));
}

BOOST_FIXTURE_TEST_CASE(waiters_get_the_lock_in_order_and_do_not_poll, lock_lab) {
    const kv_mirror& leaders = mirror(3, "lock");
    const contender& ann = ask(1, "ann", 10s);
    const contender& bob = ask(3, "bob", 1s);
    const contender& carol = ask(2, "carol", 1s);
    const contender& dave = ask(1, "dave", 1s);
    const group_counters before = status(2).counters;
    world.run_for(9s);
    BOOST_TEST(status(2).counters.committed - before.committed <= 9U); // three renewals per lease
    BOOST_TEST(status(2).counters.reads == before.reads);
    BOOST_TEST((ann.held->is_valid() && ann.held->fencing_number() == ann.fencing_number));
    BOOST_TEST(get(2, "lock").value().revision == ann.fencing_number);
    BOOST_CHECK(await(dave.outcome));
    for (const auto& [earlier, later] :
         {std::pair(&ann, &bob), std::pair(&bob, &carol), std::pair(&carol, &dave)}) {
        BOOST_TEST((earlier->ended < later->began && later->began < earlier->ended + 20ms));
        BOOST_TEST(earlier->fencing_number < later->fencing_number);
    }
    world.run_for(100ms);
    BOOST_TEST(leaders.calls ==
               (texts{"loaded", "added lock=ann", "removed lock, added lock=bob",
                      "removed lock, added lock=carol", "removed lock, added lock=dave", "removed lock"}));
}

BOOST_FIXTURE_TEST_CASE(a_holder_that_is_cut_off_is_cancelled_before_the_next_one_begins, lock_lab) {
    const contender& ann = ask(3, "ann");
    const contender& bob = ask(2, "bob");
    world.run_for(5s);
    kv::transaction fenced;
    fenced.expect(*ann.held).put("owner", "ann");
    BOOST_CHECK(await(3, map(3).commit(fenced)));
    partition({3});
    await([&] { return bob.held != nullptr; });
    BOOST_TEST((ann.held == nullptr && ann.ended + 300ms < bob.began));
    const result<> lost = await(ann.outcome);
    BOOST_TEST((lost.outcome == outcome::unknown && lost.error == errc::interrupted));
    BOOST_TEST((await(1, map(1).commit(fenced)).error == errc::conflict));
}

BOOST_FIXTURE_TEST_CASE(a_paused_holder_sees_that_its_lock_is_invalid, lock_lab) {
    const contender& ann = ask(3, "ann");
    const contender& bob = ask(2, "bob");
    world.pause(machine(3), 1min);
    await([&] { return bob.held != nullptr; });
    BOOST_TEST(!ann.held->is_valid());
    world.resume(machine(3));
    BOOST_TEST((await(ann.outcome).error == errc::interrupted));
}

BOOST_FIXTURE_TEST_CASE(a_waiter_whose_lease_has_ended_does_not_work_and_asks_again, lock_lab) {
    ask(1, "ann", 1s);
    const contender& bob = ask(3, "bob", 1s);
    const contender& carol = ask(2, "carol", 5s);
    // Bob's turn comes and goes while he is paused. The entries that say so wait in his connection.
    world.pause(machine(3), 1min);
    await([&] { return carol.held != nullptr; });
    world.resume(machine(3));
    BOOST_CHECK(await(bob.outcome));
    BOOST_TEST((bob.began > carol.ended && carol.held == nullptr));
}

BOOST_FIXTURE_TEST_CASE(a_write_to_the_key_ends_the_holder_first, lock_lab) {
    const contender& ann = ask(3, "ann");
    const contender& bob = ask(2, "bob");
    world.pause(machine(3), 1min);
    await(1, map(1).remove("lock")).throw_if_failed();
    world.run_for(500ms);
    BOOST_TEST(bob.held == nullptr);
    world.resume(machine(3));
    world.run_for(50ms);
    BOOST_TEST((bob.held != nullptr && ann.ended < bob.began));
    BOOST_TEST((await(ann.outcome).error == errc::interrupted));
}

BOOST_FIXTURE_TEST_CASE(a_write_that_keeps_leases_also_ends_the_holder, lock_lab) {
    const contender& ann = ask(3, "ann");
    put("lock", "blocked");
    BOOST_TEST((await(ann.outcome).error == errc::interrupted));
    BOOST_TEST(!get(1, "lock").value().lease);
}

BOOST_FIXTURE_TEST_CASE(a_timeout_limits_the_wait_but_not_the_work, lock_lab) {
    contender ann{"ann", 5s};
    const auto holding = spawn(at(1), take(1, ann, 1h, 1s));
    world.run_for(20ms);
    contender bob{"bob", 1s};
    const net::nanoseconds asked = world.elapsed();
    const result<> late = await(2, take(2, bob, 1h, 2s));
    BOOST_TEST((late.outcome == outcome::rejected && late.error == net::errc::timed_out && bob.began == 0s));
    BOOST_TEST((world.elapsed() >= asked + 2s && world.elapsed() < asked + 2100ms));
    const contender& carol = ask(3, "carol", 1s);
    BOOST_CHECK(await(holding));
    BOOST_CHECK(await(carol.outcome));
    BOOST_TEST((ann.ended >= ann.began + 5s && carol.began < ann.ended + 20ms));
}

BOOST_FIXTURE_TEST_CASE(a_lease_lasts_as_long_as_its_work, lock_lab) {
    const auto start = [&](std::chrono::milliseconds length) {
        const auto running =
            spawn(at(3), map(3).with_lease(length, std::bind_front(register_for, map(3), 10s)));
        world.run_for(5s);
        BOOST_REQUIRE(get(1, "worker"));
        return running;
    };
    BOOST_CHECK(await(start(1s)));
    BOOST_TEST(!get(1, "worker"));

    const auto revoked = start(1h);
    await(1, map(1).revoke(get(1, "worker").value().lease.value())).throw_if_failed();
    const net::nanoseconds ended = world.elapsed();
    BOOST_TEST((await(revoked).error == errc::interrupted && world.elapsed() < ended + 100ms));

    const auto cut_off = start(1s);
    partition({3});
    BOOST_TEST((await(cut_off).outcome == outcome::unknown));
    world.run_for(2s);
    BOOST_TEST(!get(1, "worker"));
}

BOOST_FIXTURE_TEST_CASE(exceptions_and_cancellations_release_the_lock_at_once, lock_lab) {
    const auto fail = [](const kv::held_lock& /*held*/) {
        return fail_with_lock();
    };
    BOOST_CHECK_THROW(static_cast<void>(await(2, map(2).with_lock("lock", "ann", 1h, fail))),
                      std::runtime_error);
    BOOST_TEST(!get(1, "lock"));
    BOOST_TEST(
        (failure_of(2, discard(map(2).with_lock("lock", "ann", 0s, fail))).code() == errc::invalid_options));

    // The first cancellation comes while the claim is on its way.
    contender bob{"bob", 1h};
    for (const net::nanoseconds time : {net::nanoseconds(50us), net::nanoseconds(1s)}) {
        BOOST_TEST((failure_of(2, give_up_after(take(2, bob, 1h), time)).code() == net::errc::timed_out));
        BOOST_TEST(!get(1, "lock"));
    }
    const contender& carol = ask(1, "carol", 2s);
    BOOST_TEST((failure_of(2, give_up_after(take(2, bob, 1h), 1s)).code() == net::errc::timed_out));
    BOOST_CHECK(await(carol.outcome));
    BOOST_TEST(!get(1, "lock"));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_stops_releases_its_locks, lock_lab) {
    for (const node_id leaving : {3, 1}) {
        const contender& ann = ask(leaving, "ann", 1h, 1h);
        ask(leaving, "waiter", 1h, 1h);
        const contender& bob = ask(2, "bob", 1s, 1h);
        BOOST_TEST(ann.held != nullptr);
        world.stop(machine(leaving));
        world.run_for(100ms);
        BOOST_TEST((bob.held != nullptr && ann.ended < bob.began));
        BOOST_CHECK(await(bob.outcome));
        restart(leaving);
        world.run_for(5s);
    }
}

BOOST_FIXTURE_TEST_CASE(a_removed_member_gives_up_its_lock_and_its_place_in_the_queue, lock_lab) {
    const contender& ann = ask(3, "ann");
    const contender& waiter = ask(3, "waiter");
    const contender& bob = ask(2, "bob");
    await(1, group(1).remove_member(3));
    await([&] { return bob.held != nullptr; });
    BOOST_TEST((ann.held == nullptr && ann.ended < bob.began && waiter.began == 0s));
    BOOST_TEST((await(ann.outcome).outcome == outcome::unknown));
    BOOST_TEST((await(waiter.outcome).error == errc::unavailable));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_stops_waits_for_work_that_cleans_up, lock_lab) {
    spawn(at(3), map(3).with_lock("lock", "ann", 1h, work_with_cleanup));
    world.run_for(20ms);
    const contender& bob = ask(2, "bob", 1s, 1h);
    const net::nanoseconds stopped = world.elapsed();
    world.stop(machine(3));
    world.run_for(100ms);
    BOOST_TEST((bob.held != nullptr && bob.began > stopped + 50ms));
}

BOOST_FIXTURE_TEST_CASE(a_waiter_whose_lease_is_nearly_over_renews_it_before_it_works, lock_lab) {
    ask(1, "ann", 1s);
    const contender& bob = ask(3, "bob", 1s);
    world.pause(machine(3), 2800ms);
    BOOST_CHECK(await(bob.outcome));
}

BOOST_FIXTURE_TEST_CASE(a_claim_with_an_unknown_outcome_is_settled, lock_lab) {
    put("warm", "up");
    // The leader appends the claim, and gets no answer. A second claim would wait an hour for the first one.
    world.pause(machine(2), 1min);
    world.pause(machine(3), 1min);
    const contender& ann = ask(1, "ann", 1s, 1h);
    world.run_for(6s);
    BOOST_TEST(status(1).counters.unknown > 0U);
    world.resume(machine(2));
    world.resume(machine(3));
    BOOST_CHECK(await(ann.outcome));
}

BOOST_FIXTURE_TEST_CASE(a_snapshot_keeps_the_queue, lock_lab) {
    const contender& ann = ask(1, "ann", 50s, 1h);
    const contender& bob = ask(3, "bob", 1s, 1h);
    const contender& carol = ask(2, "carol", 1s, 1h);
    kill_links(3);
    write_many(60);
    heal();
    await([&] { return bob.held != nullptr; });
    BOOST_TEST(status(3).counters.snapshots_installed > 0U);
    BOOST_CHECK(await(carol.outcome));
    BOOST_TEST((ann.ended < bob.began && bob.ended < carol.began));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
