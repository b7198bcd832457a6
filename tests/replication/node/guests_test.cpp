// Guests: nodes that come and go without an id, a directory or an operator.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/store/tally.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(guests_test)

namespace {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;
using stock = crdt::bounded_counter<0>;

const call_options by_majority(consistency_level::majority, 2s);

/// Three members with disks.
struct guest_lab : test_cluster {
    explicit guest_lab(net::nanoseconds absence_max = 30s) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.bootstrap_expect = 3;
            each.options.guest_absence_max = absence_max;
            equip(each);
        }
    }

    guest_lab(const guest_lab&) = delete;
    guest_lab& operator=(const guest_lab&) = delete;

    ~guest_lab() { shut_down(); }

    static void equip(test_node& each) {
        each.types.add<counter>("total");
        each.types.add<stock>("stock");
    }

    /// Adds a guest, whose error and stop_result() go to `error` and `stopped`.
    test_node& new_guest() {
        test_node& added = add_guest();
        equip(added);
        added.serve = std::bind_front(&guest_lab::run_guest, this);
        return added;
    }

    net::task<> run_guest(node& guest) {
        const scope_exit at_end([&] { stopped = stop_result(guest); });
        try {
            co_await guest.run();
        } catch (const std::system_error& e) {
            if (e.code() != errc::banned) {
                throw;
            }
            error = e.what();
        }
    }

    test_node& until_ready(test_node& guest) {
        await([&guest] { return guest.is_running() && !guest->is_loading(); });
        return guest;
    }

    test_node& ready_guest() { return until_ready(new_guest()); }

    void stop(const test_node& which) {
        world.stop(which.machine());
        await([&which] { return !which.machine().is_up(); });
    }

    static void insert(const test_node& on, const std::string& name) {
        on->open<names>("names").update([&](auto set) { set.add(name); });
    }

    result<acknowledgements> insert(const test_node& on, const std::string& name, const call_options& level) {
        return await(on, on->open<names>("names").update([name](auto set) { set.add(name); }, level));
    }

    [[nodiscard]] static bool has(const test_node& on, const std::string& name) {
        return on->open<names>("names")->contains(name);
    }

    [[nodiscard]] std::size_t guests_at(std::size_t member) const {
        const guest_counts found = at(member)->status().guests;
        return found.linked + found.absent;
    }

    /// Returns the error of borrow_identity() on the first machine.
    [[nodiscard]] std::system_error failure_to_borrow(node_options wanted, net::nanoseconds timeout = 10s) {
        try {
            static_cast<void>(await(1, borrow_identity(std::move(wanted), timeout)));
        } catch (const std::system_error& e) {
            return e;
        }
        return {std::error_code(), "no error"};
    }

    [[nodiscard]] static node_options guest_options(std::size_t member = 2) {
        return {
            .cluster = "lab", .secret = options(1).secret, .peers = {address_of(member)}, .is_guest = true};
    }

    std::string error;
    result<> stopped;
};

struct profile {
    agents::field<counter> placed{agents::policy::persistent};
    agents::field<counter> everywhere{agents::policy::persistent.on_all_nodes()};
    agents::field<std::string> agreed{agents::policy::consensus};
    agents::field<std::string> cached{agents::policy::cache};
};

net::task<> use_profile(node* guest) {
    auto own = guest->open_agent<profile>("ann");
    const auto increment = [](auto count) {
        count.increment();
    };
    (co_await own.placed.update(increment, 10s)).throw_if_failed();
    (co_await own.everywhere.update(increment, 10s)).throw_if_failed();
    (co_await own.agreed.set("north", 10s)).throw_if_failed();
    (co_await own.cached.set("tea", 10s)).throw_if_failed();
}

net::task<std::string> describe_profile(node* reader) {
    auto own = reader->open_agent<profile>("ann");
    const auto placed = co_await own.placed.read(by_majority);
    const auto everywhere = co_await own.everywhere.read(by_majority);
    const auto agreed = co_await own.agreed.read(10s);
    const auto cached = co_await own.cached.read(10s);
    co_return std::to_string(placed.value_or_throw().value()) +
        std::to_string(everywhere.value_or_throw().value()) + agreed.value_or_throw() +
        cached.value_or_throw();
}

} // namespace

// --- Coming.

BOOST_FIXTURE_TEST_CASE(a_guest_needs_one_address_and_never_becomes_a_member, guest_lab) {
    settle();
    insert(at(3), "ann");
    const test_node& guest = ready_guest();
    BOOST_TEST(has(guest, "ann"));
    BOOST_TEST(insert(guest, "bob", call_options(consistency_level::all.durable(), 2s)).reason == "");
    world.run_for(1min);
    BOOST_TEST(at(1)->admin().members()->status().members.size() == 3U);
    BOOST_TEST(at(1)->status().guests.linked == 1U);
    BOOST_TEST(at(1)->status(status_scope::brief).links.size() == 2U);
    BOOST_TEST(await(guest, check_health(*guest)).summary == "all 3 members are healthy");
    BOOST_TEST(await(guest, guest->admin().members()->leave()).error == errc::invalid_request);
    BOOST_TEST(guest.warnings == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_guest_takes_no_write_until_it_has_the_data_of_a_majority, guest_lab) {
    settle();
    test_node& guest = new_guest();
    cut_link(4, 2);
    cut_link(4, 3);
    await([&guest] { return guest.is_running(); });
    cut_link(1, 2);
    cut_link(1, 3);
    world.run_for(20s);
    BOOST_TEST(guest->admin().loading_obstacle().contains("it reaches 1 of 3"));
    BOOST_CHECK_EXCEPTION(insert(guest, "ann"), std::system_error,
                          [](const std::system_error& e) { return e.code() == errc::not_ready; });
    heal();
    await(guest, guest->until_directory_read());
    BOOST_TEST(insert(guest, "ann", by_majority).reason == "");
}

BOOST_FIXTURE_TEST_CASE(a_guest_that_cannot_join_names_the_reason, guest_lab) {
    settle();
    node_options wanted = guest_options();
    BOOST_CHECK_THROW(node(machine(1).here(), wanted), std::system_error);
    wanted.directory = "/data";
    BOOST_TEST(std::string(failure_to_borrow(wanted).what()).contains("directory to be empty for a guest"));
    wanted = guest_options();
    wanted.secret = "another secret of some length";
    BOOST_TEST(failure_to_borrow(wanted).code() == errc::refused);
    wanted.secret_fallbacks = {options(1).secret};
    BOOST_TEST(!failure_to_borrow(wanted).code());
    world.kill(machine(2));
    world.kill(machine(3));
    const std::system_error alone = failure_to_borrow(guest_options(1));
    BOOST_TEST(alone.code() == errc::unavailable);
    BOOST_TEST(std::string(alone.what()).contains("node 1 admits no guest"), alone.what());
    BOOST_CHECK_THROW(options(node_id(codec::applicant_node + 1)).validate(), std::system_error);
}

BOOST_AUTO_TEST_CASE(guests_that_ask_at_once_get_different_ids_and_one_too_many_harms_nobody) {
    guest_lab lab(10min);
    lab.settle();
    const test_node& first = lab.ready_guest();
    std::vector<pending<node_options>> loans;
    for (std::size_t count = 1; count < codec::guests_max; ++count) {
        loans.push_back(lab.spawn(first, borrow_identity(guest_lab::guest_options(count % 3 + 1))));
    }
    std::set<node_id> ids{first->self().node};
    for (const pending<node_options>& each : loans) {
        ids.insert(lab.await(each).id);
    }
    BOOST_TEST(ids.size() == codec::guests_max);
    const std::system_error refusal = lab.failure_to_borrow(guest_lab::guest_options());
    BOOST_TEST(refusal.code() == errc::limit_exceeded);
    BOOST_TEST(std::string(refusal.what()).contains("the cluster has 200 guests"));
    BOOST_TEST(lab.insert(first, "ann", by_majority).reason == "");
    BOOST_TEST(lab.await(1, check_health(*lab[1])).summary == "all 3 members are healthy");
}

// --- Staying.

BOOST_FIXTURE_TEST_CASE(a_guest_counts_for_no_level_and_takes_nothing_over, guest_lab) {
    at(1).options.directory.clear();
    const test_node& guest = ready_guest();
    ready_guest();
    world.kill(machine(2));
    world.kill(machine(3));
    for (const test_node* const writer : {&std::as_const(at(1)), &guest}) {
        BOOST_TEST(!insert(*writer, "ann", by_majority));
        BOOST_TEST(!insert(*writer, "bob", call_options(consistency_level::nodes(2), 2s)));
        BOOST_TEST(insert(*writer, "cat", call_options(consistency_level::nodes(1), 2s)).reason == "");
        BOOST_TEST(!await(*writer, (*writer)->read_barrier(by_majority)));
    }
    BOOST_TEST(has(at(5), "cat"));
    stop(at(1));
    BOOST_TEST(at(1).has_said("no linked peer has"));
}

BOOST_FIXTURE_TEST_CASE(groups_and_keyspaces_work_on_guests_and_give_them_no_part, guest_lab) {
    std::map<const node*, keyspace*> spaces;
    new_guest();
    for (test_node& each : nodes()) {
        each.on_start = [&spaces](node& self) {
            static_cast<void>(self.open_kv("map"));
            spaces[&self] = &self.open_keyspace({.name = "carts", .shards = 4, .factor = 2});
            static_cast<void>(spaces[&self]->define<names, std::string>(
                "add", [](auto items, const std::string& item) { items.add(item); }));
        };
    }
    // The second process has the id of the first.
    for (const std::string item : {"tea", "milk"}) {
        const test_node& guest = until_ready(at(4));
        raft::kv map = guest->open_kv("map");
        BOOST_TEST(await(guest, map.put("item", item, call_options(20s))).reason == "");
        BOOST_TEST(await(guest, map.read("item")).value.found.value().value == item);
        BOOST_TEST(await(guest, spaces[guest.get()]->read<names>("cart", by_majority)).reason == "");
        world.run_for(5s);
        const cluster_health health = await(1, check_health(*at(1)));
        BOOST_TEST(health.summary == "all 3 members are healthy");
        BOOST_TEST(health.groups.front().voters.size() == 3U);
        BOOST_TEST(spaces[guest.get()]->status().is_settled());
        restart(guest, net::sim::ending::stopped);
    }
}

BOOST_FIXTURE_TEST_CASE(a_guest_follows_a_group_that_was_created_anew, guest_lab) {
    test_node& guest = new_guest();
    for (test_node& each : nodes()) {
        each.options.directory.clear();
        each.on_start = [](node& started) {
            static_cast<void>(started.open_kv("map"));
        };
    }
    until_ready(guest);
    std::string seen;
    guest.keep<subscription>(guest->open_kv("map").on_change(
        "tea", [&seen](std::span<const raft::kv::event> events) { seen = events.back().value; }));
    BOOST_TEST_REQUIRE(await(guest, guest->open_kv("map").put("tea", "old")).is_ok());
    BOOST_TEST_REQUIRE(await(guest, guest->open_kv("map").put("milk", "old")).is_ok());
    restart_at_once(at(1));
    restart_at_once(at(2));
    until_ready(at(1));
    until_ready(at(2));
    restart_at_once(at(3));
    world.run_for(1min);
    BOOST_TEST_REQUIRE(await(1, at(1)->open_kv("map").put("tea", "new")).is_ok());
    BOOST_TEST(await(guest, guest->open_kv("map").put("rice", "new")).reason == "");
    BOOST_TEST(seen == "new");
    BOOST_TEST(!await(guest, guest->open_kv("map").read("milk", consistency_level::local)).value.found);
}

BOOST_FIXTURE_TEST_CASE(agents_work_on_guests, guest_lab) {
    new_guest();
    new_guest();
    for (test_node& each : nodes()) {
        each.options.field_shards = 4;
        each.declare = [](agents::schema& kinds) {
            kinds.add<profile>("profile");
        };
    }
    await(4, use_profile(until_ready(at(4)).get()));
    BOOST_TEST(await(5, describe_profile(until_ready(at(5)).get())) == "11northtea");
}

BOOST_FIXTURE_TEST_CASE(guests_call_and_see_each_other, guest_lab) {
    constexpr rpc_method<std::string, std::string> greet{"greet"};
    test_node& one = ready_guest();
    test_node& other = ready_guest();
    std::vector<std::string> news;
    one.keep<subscription>(one->rpc().serve(greet, [](const std::string& name) { return "hello " + name; }));
    one.keep<subscription>(one->channels().subscribe(
        "news", [&news](const channel_message& got) { news.emplace_back(got.payload); }));
    one.keep<presence_handle<std::string>>(one->open_presence<std::string>("lobby").join("ann"));
    BOOST_TEST(await(other, other->rpc().call(one->self().node, greet, "bob", 5s)).value == "hello bob");
    world.run_for(2s);
    BOOST_TEST(other->channels().publish("news", "tea") == 1U);
    insert(one, "ann");
    BOOST_TEST(await(other, other->reach(one->token())).reason == "");
    BOOST_TEST(has(other, "ann"));
    await([&] { return !news.empty() && other->open_presence<std::string>("lobby").size() == 1; });
    BOOST_TEST(
        std::ranges::all_of(other->status().links, [](const link_status& each) { return each.relay == 0; }));
    stop(one);
    await([&] { return other->open_presence<std::string>("lobby").size() == 0; }, 1s);
}

BOOST_AUTO_TEST_CASE(fifty_guests_of_which_ten_are_paused_delay_no_majority) {
    net::sim::plan steady;
    steady.jitter = {};
    test_cluster cluster(1, steady);
    cluster.add_mesh(3);
    cluster.settle();
    const auto slowest_write = [&cluster](const test_node& on) {
        net::nanoseconds slowest{0};
        for (int round = 0; round < 40; ++round) {
            cluster.world.run_for(97ms);
            const net::nanoseconds began = cluster.world.elapsed();
            const auto count = [](auto hits) {
                hits.increment();
            };
            BOOST_TEST_REQUIRE(
                cluster.await(on, on->open<crdt::grow_counter>("hits").update(count, by_majority)).is_ok());
            slowest = std::max(slowest, cluster.world.elapsed() - began);
        }
        return slowest.count();
    };
    // The simulator delivers the messages of one moment a nanosecond apart.
    const auto without_guests = slowest_write(cluster[2]) + 100;
    while (cluster.nodes().size() < 53) {
        cluster.add_guest();
    }
    cluster.await_in_steps(1s, [&cluster] {
        return std::ranges::all_of(cluster.nodes(), [](const test_node& each) { return each.links() == 52; });
    });
    for (std::size_t paused = 44; paused <= 53; ++paused) {
        cluster.world.pause(cluster.machine(paused), 1min);
    }
    BOOST_TEST(slowest_write(cluster[2]) <= without_guests);
    BOOST_TEST(slowest_write(cluster[4]) <= without_guests);
}

BOOST_FIXTURE_TEST_CASE(a_paused_guest_throttles_no_writer, guest_lab) {
    at(1).options.slow_peers.lag_max = 100ms;
    const test_node& guest = ready_guest();
    world.pause(guest.machine(), 10s);
    insert(at(1), "ann");
    world.run_for(500ms);
    const net::nanoseconds began = world.elapsed();
    await(1, at(1)->throttle());
    BOOST_TEST((world.elapsed() - began < 1ms));
}

BOOST_FIXTURE_TEST_CASE(a_conversion_ends_only_after_the_members_have_the_old_writes_of_guests, guest_lab) {
    test_node& guest = new_guest();
    for (test_node& each : nodes()) {
        each.types.add<tally, crdt::grow_counter>("tally", 2);
    }
    until_ready(guest);
    await([this] { return at(1)->status().upgrades.at(0).awaited.empty(); });
    partition({4});
    guest->open<tally>("hits").update([](auto& state, auto& me) { return state.add_to_total(me, 4); });
    BOOST_TEST(!await(1, at(1)->admin().finalize_upgrade(5s)).is_ok());
    BOOST_TEST(at(1)->status().upgrades.at(0).awaited.size() == 4U);
    heal();
    await([this] { return at(1)->status().upgrades.empty(); });
    BOOST_TEST(at(3)->open<tally>("hits")->value() == 4U);
}

// --- Going.

BOOST_FIXTURE_TEST_CASE(an_orderly_stop_hands_the_writes_over_and_frees_the_id, guest_lab) {
    test_node& guest = ready_guest();
    const crdt::replica_id first = guest->self();
    insert(guest, "ann");
    stop(guest);
    BOOST_TEST(stopped.reason == "");
    BOOST_TEST(has(at(1), "ann") + has(at(2), "ann") + has(at(3), "ann") >= 2);
    world.run_for(100ms);
    BOOST_TEST(guests_at(3) == 0U);
    world.start(guest.machine());
    BOOST_TEST(until_ready(guest)->self().node == first.node);
    BOOST_TEST(guest->self().incarnation > first.incarnation);
    for (const test_node& each : nodes()) {
        BOOST_TEST(each.warnings == 0U);
    }
    partition({4});
    insert(guest, "bob");
    stop(guest);
    BOOST_TEST(stopped.error == errc::not_durable);
}

BOOST_AUTO_TEST_CASE(a_guest_that_vanishes_troubles_nobody_and_is_removed_after_ten_minutes) {
    guest_lab lab(node_options().guest_absence_max);
    lab.world.kill(lab.ready_guest().machine());
    lab.world.run_for(9min + 55s);
    BOOST_TEST(lab[1]->status().guests.absent == 1U);
    const std::string health = to_string(lab.await(1, check_health(*lab[1])));
    BOOST_TEST((health.starts_with("ok: ") && health.ends_with("guests: 0 linked, 1 absent\n")), health);
    BOOST_TEST(lab.await(1, request_stop(*lab[1])).reason == "");
    lab.world.run_for(10s);
    BOOST_TEST(lab.guests_at(1) + lab.guests_at(2) + lab.guests_at(3) == 0U);
}

BOOST_FIXTURE_TEST_CASE(no_guest_is_removed_for_the_faults_of_members, guest_lab) {
    // Only the guest can dial the first member, so that one is no relay.
    at(1).options.address = "";
    at(2).options.peers = at(3).options.peers = {address_of(2), address_of(3)};
    const test_node& guest = ready_guest();
    cut_link(4, 2);
    cut_link(4, 3);
    world.run_for(2min);
    BOOST_TEST_REQUIRE(!at(2).is_linked(guest->self().node));
    for (std::size_t each = 1; each <= 3; ++each) {
        partition({each});
    }
    world.run_for(2min);
    heal();
    partition({4});
    world.run_for(15s);
    heal();
    world.run_for(20s);
    BOOST_TEST_REQUIRE(error == "");
    BOOST_TEST(insert(guest, "ann", by_majority).reason == "");
}

BOOST_AUTO_TEST_CASE(a_removed_guest_says_whether_it_had_unconfirmed_writes_and_brings_nothing_back) {
    for (const bool writes : {false, true}) {
        guest_lab lab;
        const test_node& guest = lab.ready_guest();
        BOOST_TEST_REQUIRE(lab.insert(guest, "ann", by_majority).is_ok());
        lab.partition({4});
        lab.restart(lab[1]);
        lab.restart(lab[2], net::sim::ending::killed, 1s);
        BOOST_TEST(lab[3]->open<names>("names").remove());
        lab.world.run_for(2min);
        if (writes) {
            guest_lab::insert(guest, "bob");
        }
        BOOST_TEST(guest_lab::has(guest, "ann"));
        BOOST_TEST(lab[1]->status().objects == 0U);
        lab.heal();
        lab.await([&guest] { return !guest.machine().is_up(); });
        BOOST_TEST(lab.error.contains(writes ? "It has unconfirmed writes" : "It has no unconfirmed writes"),
                   lab.error);
        BOOST_TEST(lab.error.contains("cut off or paused"), lab.error);
        BOOST_TEST(lab.stopped.is_ok() == !writes);
        BOOST_TEST(lab[1]->status().objects == 0U);
    }
}

BOOST_FIXTURE_TEST_CASE(a_removed_guest_ends_even_if_it_lacks_a_type_of_the_members, guest_lab) {
    const test_node& guest = ready_guest();
    partition({4});
    for (std::size_t each = 1; each <= 3; ++each) {
        at(each).types.add<tally>("added");
        restart(at(each));
        until_ready(at(each));
    }
    await([this] { return guests_at(1) == 0; });
    at(1)->open<tally>("hits").update([](auto& state, auto& me) { return state.add_to_total(me, 1); });
    heal();
    await([&guest] { return !guest.machine().is_up(); });
    BOOST_TEST(error.contains("the members have removed this guest"), error);
}

BOOST_FIXTURE_TEST_CASE(a_guest_that_no_member_accepts_ends_with_their_reason, guest_lab) {
    settle();
    test_node& guest = new_guest();
    guest.types = {};
    guest.types.add<counter>("total");
    world.run_for(3min);
    BOOST_TEST(error.contains("before it had loaded"), error);
    BOOST_TEST(error.contains("type"), error);
}

BOOST_FIXTURE_TEST_CASE(a_guest_with_a_write_that_a_closing_has_excluded_is_removed, guest_lab) {
    at(3).options.directory.clear();
    const test_node& guest = ready_guest();
    partition({3, 4});
    insert(at(3), "ann");
    await([&guest] { return has(guest, "ann"); });
    heal();
    partition({4});
    restart(at(3));
    world.run_for(20s);
    BOOST_TEST_REQUIRE(guests_at(1) == 1U);
    heal();
    await([&guest] { return !guest.machine().is_up(); }, 9s);
    BOOST_TEST(error.contains("have removed this guest"));
    BOOST_TEST(!has(at(1), "ann"));
}

BOOST_FIXTURE_TEST_CASE(a_guest_ends_once_its_cluster_was_founded_anew, guest_lab) {
    const test_node& guest = ready_guest();
    insert(guest, "ann");
    for (std::size_t each = 1; each <= 3; ++each) {
        at(each).options.directory = "/other";
        restart_at_once(at(each));
    }
    await([&guest] { return !guest.machine().is_up(); });
    BOOST_TEST(error.contains("another one runs at 10.0.0.1:7000"), error);
    BOOST_TEST(at(1)->status().objects == 0U);
}

// --- Collection.

BOOST_FIXTURE_TEST_CASE(guests_that_keep_crashing_stop_no_collection, guest_lab) {
    test_node& guest = ready_guest();
    const auto size_after = [&](int crashes) {
        for (; crashes > 0; --crashes) {
            until_ready(guest)->open<counter>("total").update([](auto total) { total.increment(); });
            const std::string key = "set of " + std::to_string(guest->self().incarnation);
            guest->open<names>(key).update([](auto set) { set.add("ann"); });
            BOOST_TEST(guest->open<names>(key).remove());
            BOOST_TEST_REQUIRE(await(guest, guest->write_barrier(by_majority)).is_ok());
            restart(guest, net::sim::ending::killed, 10s);
        }
        BOOST_TEST(at(2)->status().guests.absent > 1U);
        BOOST_TEST(at(2)->status().objects == 1U);
        return crdt::encode(*at(2)->open<counter>("total")).size();
    };
    const std::size_t early = size_after(15);
    BOOST_TEST(size_after(45) < early * 3 / 2);
    BOOST_TEST(at(2)->open<counter>("total")->value() == 60);
}

BOOST_FIXTURE_TEST_CASE(a_fold_waits_for_a_guest_that_is_cut_off, guest_lab) {
    const test_node& resetter = ready_guest();
    const test_node& passer = ready_guest();
    const auto increment = [](auto total) {
        total.increment();
    };
    BOOST_TEST_REQUIRE(await(passer, passer->open<counter>("total").update(increment, by_majority)).is_ok());
    await([&resetter] { return resetter->open<counter>("total")->value() == 1; });
    partition({4});
    passer->open<counter>("total").update(increment);
    stop(passer);
    world.run_for(20s);
    BOOST_TEST(at(1)->status().gc.folded_objects == 0U);
    BOOST_TEST(at(1)->status().gc.fold_blocked_by == resetter->self().node);
    resetter->open<counter>("total").shrink([](auto total) { total.reset(); });
    heal();
    await_in_steps(1s, [this] { return at(1)->status().gc.folded_objects > 0; });
    world.run_for(1s);
    BOOST_TEST(at(3)->open<counter>("total")->value() == 1);
    BOOST_TEST(resetter->open<counter>("total")->value() == 1);
}

BOOST_FIXTURE_TEST_CASE(the_rights_of_a_guest_are_its_own_until_it_has_gone, guest_lab) {
    const test_node& holder = ready_guest();
    const test_node& buyer = ready_guest();
    holder->open<stock>("tea").update([](auto tea) { tea.increment(5); });
    restart(at(3));
    world.run_for(1min);
    holder->open<stock>("tea").update([](auto tea) { tea.decrement(1); });
    stop(holder);
    BOOST_TEST(await(buyer, buyer->open<stock>("tea").acquire(4, 50s)).reason == "");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
