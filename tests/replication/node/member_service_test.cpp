#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/scope_exit.hpp>
#include <phoenix/replication/durability/data_directory.hpp>
#include <phoenix/replication/level.hpp>
#include <phoenix/replication/member_service.hpp>
#include <phoenix/replication/membership/list_rules.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_status.hpp>
#include <phoenix/replication/raft/group/raft_service.hpp>

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <csignal>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication {
namespace {
namespace listed {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;
using ids = std::vector<std::uint64_t>;

enum class equipment : std::uint8_t { disk, memory, no_service };

/// A simulated machine. Its settings apply from the next start on.
struct host {
    std::uint64_t id = 0;
    equipment has = equipment::disk;
    std::vector<std::string> peers = {};
    std::uint16_t port = 7000;
    /// Changing the directory empties the disk.
    std::string directory = "/first";
    /// If true, the file with the member list is deleted.
    bool forgets_list = false;
    delta_options delta = {};
    net::sim::node* machine = nullptr;
    node* self = nullptr;
    member_service* members = nullptr;
    /// The events of all log records.
    std::set<std::string> events = {};

    [[nodiscard]] std::string address() const {
        return "10.0.0." + std::to_string(id) + ":" + std::to_string(port);
    }

    [[nodiscard]] ids listed() const {
        ids all;
        for (const members_status::member& each : members->status().members) {
            all.push_back(each.node);
        }
        return all;
    }

    void write(const std::string& key) const {
        self->open<names>(key).edit([](auto set) { set.add("tea"); });
    }

    [[nodiscard]] bool holds(const std::string& key) const { return self->open<names>(key)->contains("tea"); }

    [[nodiscard]] std::size_t links() const { return self->status().links.size(); }

    [[nodiscard]] bool has_logged(const std::string& event) const { return events.contains(event); }
};

net::task<> run_parts(net::scope& children, host* own, raft::raft_service* voting) {
    children.spawn(own->self->run());
    if (own->has == equipment::disk) {
        children.spawn(voting->run());
    }
    if (own->has != equipment::no_service) {
        children.spawn(own->members->run());
    }
    co_await children.join();
}

net::task<> run_host(net::loop& here, host* own) {
    const bool has_disk = own->has == equipment::disk;
    const bool has_directory = co_await exists(own->directory + "/disk");
    if (has_disk && !has_directory) {
        co_await net::create_directory(own->directory);
    }
    if (has_directory && own->forgets_list) {
        co_await net::remove_file(own->directory + "/members");
    }
    raft::service_options raft_how{.directory = own->directory};
    raft_how.log.journal.segment_bytes = 16UL * 1024;
    raft::raft_service voting(here, own->id, raft_how);
    const member_options how{
        .address = own->address(), .directory = has_disk ? own->directory : "", .voters_max = 3};
    member_service members(here, how, has_disk ? &voting : nullptr);
    type_registry types;
    types.add<names>("names");
    node self(here, std::move(types),
              {.id = own->id,
               .cluster = "tea",
               .secret = "a secret of some length",
               .listen = net::endpoint::any_v4(own->port),
               .peers = own->peers,
               .delta = own->delta});
    if (has_disk) {
        self.add(voting);
    }
    if (own->has != equipment::no_service) {
        self.add(members.exchange());
    }
    own->self = &self;
    own->members = &members;
    const scope_exit at_end([own] { own->self = nullptr; });
    co_await net::when_any(net::until_signal(), net::with_scope(&run_parts, own, &voting));
}

net::task<> store_outcome(net::task<list_outcome> change, std::optional<list_outcome>* into) {
    *into = co_await std::move(change);
}

net::task<> until_voter(const member_service* members) {
    while (members->status().voters.empty()) {
        co_await net::sleep_for(10us);
    }
}

net::task<> found_until_group_exists(member_service* members, std::optional<list_outcome>* into) {
    co_await net::when_any(store_outcome(members->found(), into), until_voter(members));
}

struct lab {
    /// Starts a node that knows at most one address.
    host& add(equipment has, const host* through = nullptr) {
        host& added = hosts.emplace_back(host{hosts.size() + 1, has});
        added.delta = delta;
        if (through != nullptr) {
            added.peers = {through->address()};
        }
        net::loop_options logged;
        logged.log.sink = [&added](const net::log_record& each) {
            added.events.emplace(each.event);
        };
        added.machine =
            &all.add_node([&added](net::sim::node& on) { return run_host(on.here(), &added); }, logged);
        all.run_for(1s);
        return added;
    }

    /// Founds a list on node 1, and lets further nodes join through it.
    void found(std::initializer_list<equipment> others) {
        const host& first = add(equipment::disk);
        BOOST_REQUIRE(finish(first, first.members->found()).is_committed());
        for (const equipment has : others) {
            add(has, &first);
        }
        all.run_for(4s);
    }

    list_outcome finish(const host& on, net::task<list_outcome> change) {
        std::optional<list_outcome> found;
        on.machine->here().spawn(store_outcome(std::move(change), &found));
        BOOST_REQUIRE(all.run_until([&] { return found.has_value(); }, 1min));
        return found.value_or(list_outcome());
    }

    void restart(const host& which) {
        all.kill(*which.machine);
        all.run_for(10ms);
        all.start(*which.machine);
    }

    host& operator[](std::size_t id) { return hosts.at(id - 1); }

    /// Applies to the nodes that are added from now on.
    delta_options delta;
    std::deque<host> hosts;
    net::sim::world all{1};
};

[[nodiscard]] bool is_outcome(const list_outcome& found, list_outcome::result kind, std::string_view reason) {
    BOOST_TEST_INFO(found.reason);
    return found.kind == kind && found.reason.find(reason) != std::string::npos;
}

using enum equipment;
using enum list_outcome::result;

BOOST_AUTO_TEST_SUITE(member_service_test)

BOOST_AUTO_TEST_CASE(a_newcomer_needs_only_the_address_of_any_member) {
    lab here;
    here.found({disk, memory});
    here[1].write("old");

    const host& fourth = here.add(disk, &here[3]);
    const host& fifth = here.add(disk, &fourth);

    BOOST_TEST(here.finish(fifth, fifth.members->until_joined()).is_committed());
    BOOST_TEST(!fifth.self->is_loading());
    BOOST_TEST(fifth.holds("old"));
    for (const host& each : here.hosts) {
        BOOST_TEST(each.listed() == (ids{1, 2, 3, 4, 5}));
        BOOST_TEST(each.links() == 4U);
    }
    BOOST_TEST(here[1].members->status().voters == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(without_a_quorum_members_replicate_but_a_newcomer_gets_nothing) {
    lab here;
    here.found({disk, disk, memory});
    here.all.kill(*here[2].machine);
    here.all.kill(*here[3].machine);
    here.restart(here[1]);
    here.restart(here[4]);
    here.all.run_for(11s);
    here[1].write("secret");

    const host& newcomer = here.add(memory, &here[4]);
    BOOST_TEST(is_outcome(here.finish(newcomer, newcomer.members->until_joined(20s)), unknown, "the voters"));
    BOOST_TEST(here[4].holds("secret"));
    BOOST_TEST(!newcomer.holds("secret"));
    BOOST_TEST(newcomer.self->is_loading());

    here.all.start(*here[2].machine);
    here.all.run_for(8s);
    BOOST_TEST(newcomer.holds("secret"));
    BOOST_TEST(!newcomer.self->is_loading());
}

BOOST_AUTO_TEST_CASE(a_running_cluster_changes_to_an_agreed_list_one_node_at_a_time) {
    lab here;
    const host& first = here.add(disk);
    host& second = here.add(no_service, &first);
    second.write("old");
    here.all.run_for(4s);
    BOOST_TEST(first.holds("old"));
    BOOST_TEST(is_outcome(here.finish(first, first.members->found()), rejected, "node 2 is not linked"));

    second.has = memory;
    here.restart(second);
    here.all.run_for(1s);
    BOOST_TEST(is_outcome(here.finish(second, second.members->found()), rejected, "without a disk"));
    BOOST_TEST(here.finish(first, first.members->found()).number == 1U);
    BOOST_TEST(first.listed() == (ids{1, 2}));

    const host& stranger = here.add(no_service, &first);
    BOOST_TEST(second.holds("old"));
    BOOST_TEST(!stranger.holds("old"));
}

BOOST_AUTO_TEST_CASE(a_newcomer_keeps_loading_while_its_only_peer_is_down) {
    lab here;
    here.found({disk, disk});
    here[1].write("old");
    here.all.run_for(1s);
    here.all.kill(*here[1].machine);
    const host& newcomer = here.add(disk, &here[1]);
    here.all.run_for(15s);
    BOOST_TEST(newcomer.self->is_loading());

    here.all.start(*here[1].machine);
    BOOST_TEST(here.all.run_until([&] { return !newcomer.self->is_loading(); }, 30s));
    BOOST_TEST(newcomer.holds("old"));
}

BOOST_AUTO_TEST_CASE(newcomers_that_reach_only_each_other_keep_loading) {
    lab here;
    here.found({memory});
    here[1].write("old");
    here.all.kill(*here[2].machine);
    const host& third = here.add(disk, &here[2]);
    const host& fourth = here.add(memory, &here[2]);
    fourth.self->dial(third.address());
    fourth.write("early");
    here.all.run_for(15s);
    BOOST_TEST(third.holds("early"));
    BOOST_TEST(third.self->is_loading());
    BOOST_TEST(fourth.self->is_loading());

    here.all.start(*here[2].machine);
    BOOST_TEST(here.all.run_until([&] { return !fourth.self->is_loading(); }, 30s));
    BOOST_TEST(fourth.holds("old"));
}

BOOST_AUTO_TEST_CASE(a_new_cluster_opens_once_one_node_stops_dialling_the_missing_peer) {
    lab here;
    const host& gone = here.add(memory);
    here.all.kill(*gone.machine);
    const host& first = here.add(memory, &gone);
    const host& second = here.add(memory, &gone);
    second.self->dial(first.address());
    here.all.run_for(15s);
    BOOST_TEST((first.self->is_loading() && second.self->is_loading()));
    BOOST_TEST(second.has_logged("loading_blocked"));

    second.self->stop_dialling(gone.address());
    BOOST_TEST(
        here.all.run_until([&] { return !first.self->is_loading() && !second.self->is_loading(); }, 5s));
}

BOOST_AUTO_TEST_CASE(without_a_list_nodes_that_have_earlier_data_open_although_a_peer_is_down) {
    lab here;
    const host& first = here.add(memory);
    const host& second = here.add(memory, &first);
    first.write("old");
    here.all.run_for(1s);
    here.all.kill(*first.machine);
    const host& third = here.add(memory, &first);
    third.self->dial(second.address());
    BOOST_TEST_REQUIRE(here.all.run_until([&] { return third.holds("old"); }, 1s));
    here.all.kill(*second.machine);
    here.all.run_for(11s);
    BOOST_TEST(!third.self->is_loading());
}

BOOST_AUTO_TEST_CASE(a_node_without_the_service_keeps_loading_while_it_is_refused) {
    lab here;
    here.found({memory});
    const host& stranger = here.add(no_service, &here[1]);
    here.all.run_for(15s);
    BOOST_TEST(stranger.self->is_loading());
    // In some attempts, the reset of the connection overtakes the reason.
    const auto knows_reason = [&] {
        return stranger.self->status().targets.at(0).failure.find("Node 3 does not take part") !=
               std::string::npos;
    };
    BOOST_TEST(here.all.run_until(knows_reason, 15s));

    here.all.kill(*here[1].machine);
    here.all.run_for(15s);
    BOOST_TEST(stranger.self->is_loading());
}

BOOST_AUTO_TEST_CASE(only_one_list_is_founded_if_all_nodes_try_at_once) {
    lab here;
    here.add(memory);
    for (std::size_t id = 2; id <= 4; ++id) {
        const host& added = here.add(disk, &here[1]);
        for (std::size_t other = 2; other < id; ++other) {
            added.self->dial(here[other].address());
        }
    }
    here.all.run_for(1s);
    BOOST_TEST(is_outcome(here.finish(here[2], here[2].members->remove(9)), rejected, "no member list"));
    std::array<std::optional<list_outcome>, 3> found;
    for (std::size_t id = 2; id <= 4; ++id) {
        here[id].machine->here().spawn(store_outcome(here[id].members->found(), &found.at(id - 2)));
    }
    here.all.run_for(3s);
    BOOST_TEST(is_outcome(found[0].value_or(list_outcome()), committed, ""));
    BOOST_TEST(is_outcome(found[1].value_or(list_outcome()), rejected, "only node 2 can found"));
    BOOST_TEST(is_outcome(found[2].value_or(list_outcome()), rejected, "only node 2 can found"));
    BOOST_TEST(here[4].members->status().voters == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(a_node_whose_founding_was_overtaken_becomes_a_voter) {
    lab here;
    const host& first = here.add(disk);
    const host& second = here.add(disk);
    BOOST_TEST(here.finish(first, first.members->found()).is_committed());
    // A founding creates the Raft group first, and then commits the list.
    std::optional<list_outcome> overtaken;
    second.machine->here().spawn(found_until_group_exists(second.members, &overtaken));
    here.all.run_for(1s);
    BOOST_REQUIRE(!overtaken && second.members->status().voters == ids{2});

    second.self->dial(first.address());
    here.all.run_for(5s);
    BOOST_TEST(second.members->status().voters == (ids{1, 2}));
    BOOST_TEST(here.finish(first, first.members->leave()).is_committed());
}

BOOST_AUTO_TEST_CASE(a_new_list_can_be_founded_beside_the_remains_of_a_lost_group) {
    lab here;
    here.found({disk, disk});
    for (host& each : here.hosts) {
        each.peers = {here[1].address(), here[2].address(), here[3].address()};
        each.forgets_list = true;
        here.all.kill(*each.machine);
    }
    here[2].directory = here[3].directory = "/second";
    for (const host& each : here.hosts) {
        here.all.start(*each.machine);
    }
    here.all.run_for(2s);

    BOOST_TEST(is_outcome(here.finish(here[1], here[1].members->found()), committed, ""));
    here.all.run_for(3s);
    BOOST_TEST(here[3].members->status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(former_voters_vote_again_after_a_recovery) {
    lab here;
    here.found({disk, disk});
    here.all.run_for(2s);
    here.all.kill(*here[1].machine);
    here.all.kill(*here[2].machine);
    here.all.run_for(1s);
    BOOST_TEST(here.finish(here[3], here[3].members->recover()).is_committed());

    here.all.start(*here[1].machine);
    here.all.start(*here[2].machine);
    here.all.run_for(8s);
    here.all.kill(*here[3].machine);
    here.all.run_for(1s);
    BOOST_TEST(here.finish(here[1], here[1].members->remove(3)).is_committed());
}

BOOST_AUTO_TEST_CASE(nodes_that_stop_together_do_not_wait_for_a_former_member) {
    lab here;
    here.found({disk, disk});
    here[1].write("tea");
    BOOST_TEST(here.finish(here[1], here[1].members->leave()).is_committed());
    here.all.kill(*here[1].machine);
    here.restart(here[3]); // it still dials node 1, but has never had an answer from that address
    here.all.run_for(5s);

    // Each node hears that the other is stopping before its own last write is acknowledged.
    for (const std::size_t id : {2, 3}) {
        here[id].write("last");
        here.all.signal(*here[id].machine, SIGTERM);
    }
    BOOST_TEST(
        here.all.run_until([&] { return !here[2].machine->is_up() && !here[3].machine->is_up(); }, 2s));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_founds_no_second_list) {
    lab here;
    here.found({disk, disk});
    host& first = here[1];
    first.directory = "/second";
    first.peers = {here[2].address()};
    here.all.isolate(*first.machine);
    here.restart(first);
    here.all.run_for(11s);
    BOOST_TEST(is_outcome(here.finish(first, first.members->found()), rejected, "found none to 10.0.0.2"));

    here.all.rejoin(*first.machine);
    here.all.run_for(10s);
    BOOST_TEST(is_outcome(here.finish(first, first.members->found()), rejected, "already has member list"));
    BOOST_TEST(first.members->status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_and_no_peers_waits_until_the_members_have_dialled_it) {
    lab here;
    here.found({disk, disk});
    host& first = here[1];
    first.write("old");
    here.all.run_for(1s);
    here.all.kill(*first.machine);
    first.directory = "/second";
    here.all.run_for(8s);
    here.all.start(*first.machine);
    here.all.run_for(10ms);
    BOOST_TEST_REQUIRE(first.links() == 0U);

    BOOST_TEST(is_outcome(here.finish(first, first.members->found()), rejected, "already has member list"));
    here.all.run_for(5s);
    BOOST_TEST(first.holds("old"));
}

BOOST_AUTO_TEST_CASE(nodes_of_separately_founded_lists_exchange_nothing) {
    lab here;
    here.found({memory});
    const host& other = here.add(disk);
    BOOST_TEST(here.finish(other, other.members->found()).is_committed());

    other.write("theirs");
    here[1].write("ours");
    other.self->dial(here[1].address());
    here.all.run_for(5s);
    BOOST_TEST((!other.holds("ours") && !here[1].holds("theirs")));
    BOOST_TEST(
        (other.has_logged("member_list_founded_twice") && here[1].has_logged("member_list_founded_twice")));
    BOOST_TEST(other.links() == 0U);
    BOOST_TEST(other.listed() == ids{3});
    BOOST_TEST(here[1].listed() == (ids{1, 2}));
}

BOOST_AUTO_TEST_CASE(voters_find_each_other_after_all_of_them_have_moved) {
    lab here;
    here.found({disk, disk, memory});
    for (const std::size_t id : {1, 2, 3}) {
        here.all.kill(*here[id].machine);
    }
    for (const std::size_t id : {1, 2, 3}) {
        here[id].port = 7001;
        here[id].peers = {here[4].address()};
        here.restart(here[id]);
    }
    here.all.run_for(5s);

    for (const members_status::member& each : here[4].members->status().members) {
        BOOST_TEST(each.address == here[each.node].address());
        BOOST_TEST(here[each.node].links() == 3U);
    }
    BOOST_TEST(here[4].self->status().targets.size() == 4U); // the new addresses, and its configured peer
}

BOOST_AUTO_TEST_CASE(a_leaving_leader_hands_over_its_writes_and_its_vote) {
    lab here;
    here.found({disk, memory});
    const host& first = here[1];
    here.all.cut(*first.machine, *here[3].machine);
    first.write("last");
    first.self->cut(2);
    BOOST_TEST(is_outcome(here.finish(first, first.members->leave(1s)), unknown, "too few members have"));
    BOOST_CHECK_THROW(first.write("late"), std::system_error);

    first.self->heal(2);
    BOOST_TEST(here.finish(first, first.members->leave()).is_committed());
    BOOST_TEST(here[3].holds("last"));
    here.all.stop(*first.machine);
    here.all.run_for(1500ms);
    BOOST_TEST(!first.machine->is_up());

    BOOST_TEST(
        is_outcome(here.finish(here[2], here[2].members->leave()), rejected, "no other member can vote"));
    BOOST_TEST(here.add(memory, &here[3]).listed() == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(if_the_last_two_voters_leave_at_once_one_stays_and_writes_again) {
    lab here;
    here.found({disk, memory});
    std::optional<list_outcome> first;
    here[1].machine->here().spawn(store_outcome(here[1].members->leave(), &first));
    const list_outcome second = here.finish(here[2], here[2].members->leave());
    here.all.run_for(10s);
    const list_outcome other = first.value_or(list_outcome());
    BOOST_TEST_REQUIRE(other.is_committed() != second.is_committed());
    BOOST_TEST(is_outcome(second.is_committed() ? other : second, rejected, "no other member can vote"));

    const host& staying = here[second.is_committed() ? 1 : 2];
    staying.write("again");
    const host& newcomer = here.add(disk, &staying);
    here.all.run_for(4s);
    BOOST_TEST(newcomer.holds("again"));
    BOOST_TEST(staying.members->status().voters == (ids{staying.id, 4}));
    BOOST_TEST(here.finish(staying, staying.members->leave()).is_committed());
}

BOOST_AUTO_TEST_CASE(a_leaving_node_waits_for_every_linked_member_since_a_majority_may_be_leaving_too) {
    lab here;
    here.found({memory, memory, memory});
    for (const std::size_t id : {2, 3, 4}) {
        here.all.clog(*here[id].machine, *here[1].machine);
    }
    here[4].write("last");
    BOOST_TEST(is_outcome(here.finish(here[4], here[4].members->leave(1s)), unknown, "too few members have"));
    BOOST_TEST((here[2].holds("last") && here[3].holds("last")));

    here.all.unclog(*here[4].machine, *here[1].machine);
    BOOST_TEST(here.finish(here[4], here[4].members->leave()).is_committed());
    BOOST_TEST(here[1].holds("last"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_also_hands_over_the_writes_that_it_has_acknowledged_while_waiting) {
    lab here;
    here.found({memory, memory, memory, memory});
    const host& leaving = here[5];
    here.all.kill(*here[3].machine);
    here.all.kill(*here[4].machine);
    leaving.write("early");
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(1s)), unknown, "too few members have"));
    here.all.isolate(*here[2].machine);
    here[1].write("late");
    here.all.run_for(7s);

    // Nodes 1 and 2 become a majority of the other members. Both have the early write, but node 2 lacks the late one.
    BOOST_TEST(here.finish(here[1], here[1].members->remove(4)).is_committed());
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(2s)), unknown, "too few members have"));
    here.all.rejoin(*here[2].machine);
    BOOST_TEST(here.finish(leaving, leaving.members->leave()).is_committed());
    BOOST_TEST(here[2].holds("late"));
}

BOOST_AUTO_TEST_CASE(a_leaving_node_that_stops_while_it_is_listed_hands_over_later_data_too) {
    lab here;
    here.found({disk, memory, memory});
    const host& leaving = here[3];
    here.all.kill(*here[2].machine);
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(1s)), unknown, "the voters"));
    here[1].self->cut(3);
    here[1].self->cut(4);
    here[4].write("later");
    here.all.run_for(100ms);
    here.all.kill(*here[4].machine);
    here.all.run_for(100ms);
    here.all.after(1500ms, [&] { here[1].self->heal(3); });
    here.all.stop(*leaving.machine);
    here.all.run_for(3s);
    BOOST_TEST(here[1].holds("later"));
}

BOOST_AUTO_TEST_CASE(of_two_voters_that_leave_at_the_same_moment_one_succeeds) {
    lab here;
    here.found({disk});
    std::optional<list_outcome> first;
    std::optional<list_outcome> second;
    here[1].machine->here().spawn(store_outcome(here[1].members->leave(5s), &first));
    here[2].machine->here().spawn(store_outcome(here[2].members->leave(5s), &second));
    here.all.run_for(6s);
    BOOST_TEST(first.value_or(list_outcome()).is_committed() !=
               second.value_or(list_outcome()).is_committed());
}

BOOST_AUTO_TEST_CASE(a_node_gets_no_vote_while_the_list_that_removes_it_waits_for_the_disk) {
    lab here;
    here.found({memory, memory});
    host& leaving = here[3];
    here.all.cut(*here[1].machine, *leaving.machine);
    leaving.has = disk;
    leaving.peers = {here[2].address()};
    here.restart(leaving);
    here.all.run_for(2s);
    BOOST_TEST_REQUIRE(here[1].members->status().members.back().can_vote);

    here.all.stall_disk(*here[1].machine, 8s);
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(100ms)), unknown, "have not agreed"));
    here.all.heal(*here[1].machine, *leaving.machine);
    BOOST_TEST(here.finish(leaving, leaving.members->leave(20s)).is_committed());
    here.all.kill(*leaving.machine);
    here.all.run_for(3s);
    BOOST_TEST(here[1].members->status().voters == ids{1});
    BOOST_TEST(here.add(memory, &here[2]).listed() == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(a_removed_node_that_leaves_does_not_bring_back_the_objects_of_an_interrupted_transfer) {
    lab here;
    here.delta.buffer_batches_max = 2;
    here.delta.transfer_window_bytes = 1;
    here.found({memory});
    const host& absent = here[2];
    const auto key = [](int i) {
        return std::string(30'000, 'x') + std::to_string(i);
    };
    for (int i = 0; i < 20; ++i) {
        here[1].write(key(i));
        here.all.run_for(10ms);
    }
    here.restart(absent);
    BOOST_TEST_REQUIRE(
        here.all.run_until([&] { return absent.self != nullptr && absent.self->status().objects > 0; }, 1s));
    here.all.isolate(*absent.machine);
    here.all.run_for(7s);
    BOOST_TEST_REQUIRE(absent.self->status().has.empty());
    BOOST_TEST(here.finish(here[1], here[1].members->remove(2)).is_committed());
    for (int i = 0; i < 20; ++i) {
        here[1].self->open<names>(key(i)).remove();
    }
    BOOST_TEST(is_outcome(here.finish(absent, absent.members->leave(5s)), unknown, "too few members have"));
    BOOST_TEST_REQUIRE(here[1].self->status().objects == 0U);

    here.all.rejoin(*absent.machine);
    BOOST_TEST(here.finish(absent, absent.members->leave(20s)).is_committed());
    BOOST_TEST(here[1].self->status().objects == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_can_leave_although_the_changes_that_it_handed_over_before_a_reload_are_lost) {
    lab here;
    here.found({memory, memory});
    const host& absent = here[3];
    here[1].write("deleted");
    here.all.run_for(1s);
    here.all.isolate(*absent.machine);
    absent.write("lost");
    BOOST_TEST(is_outcome(here.finish(absent, absent.members->leave(7s)), unknown, "too few members have"));
    BOOST_TEST(here.finish(here[1], here[1].members->remove(3)).is_committed());
    here[1].self->open<names>("deleted").remove();
    here.all.run_for(5s);

    here.all.kill(*here[2].machine);
    here.all.rejoin(*absent.machine);
    BOOST_TEST_REQUIRE(
        here.all.run_until([&] { return absent.self->status().forgetting.reloads == 1; }, 15s));
    here.restart(here[1]);
    here.all.start(*here[2].machine);
    BOOST_TEST(here.finish(absent, absent.members->leave(30s)).is_committed());
}

BOOST_AUTO_TEST_CASE(a_voter_that_has_left_joins_again_with_its_old_directory) {
    lab here;
    here.found({disk, disk});
    for (int round = 0; round < 2; ++round) {
        BOOST_TEST(here.finish(here[3], here[3].members->leave()).is_committed());
        here.all.run_for(5s);
        BOOST_TEST(here[1].listed() == (ids{1, 2}));

        here.restart(here[3]);
        here.all.run_for(5s);
        BOOST_TEST(here[3].members->status().voters == (ids{1, 2, 3}));
    }
}

BOOST_AUTO_TEST_CASE(an_absent_member_blocks_forgetting_until_it_is_removed_and_loses_nothing) {
    lab here;
    here.found({disk, disk, memory});
    const host& absent = here[3];
    const host& asked = here[4];
    asked.write("deleted");
    BOOST_TEST(is_outcome(here.finish(asked, asked.members->remove(3)), rejected, "is running"));
    BOOST_TEST(is_outcome(here.finish(asked, asked.members->remove(9)), rejected, "never been"));
    here.all.run_for(1s);

    here.all.isolate(*absent.machine);
    absent.write("unsent");
    asked.self->open<names>("deleted").remove();
    here.all.run_for(1min);
    BOOST_TEST(asked.self->status().forgetting.blocked_by == 3U);
    BOOST_TEST(asked.self->status().forgetting.pinned_bytes > 0U);

    BOOST_TEST(here.finish(asked, asked.members->remove(3)).is_committed());
    here.all.run_for(3s);
    BOOST_TEST(asked.self->status().forgetting.pinned_bytes == 0U);
    BOOST_TEST(asked.self->acknowledged(asked.self->mark(), level::all).is_met);
    BOOST_TEST(here[1].members->status().voters == (ids{1, 2}));

    here.all.rejoin(*absent.machine);
    here.all.run_for(15s);
    BOOST_TEST(absent.self->status().forgetting.reloads == 1U);
    for (const host& each : here.hosts) {
        BOOST_TEST(each.listed() == (ids{1, 2, 3, 4}));
        BOOST_TEST(each.holds("unsent"));
        BOOST_TEST(!each.holds("deleted"));
    }
}

BOOST_AUTO_TEST_CASE(a_member_with_an_old_list_settles_no_time_at_which_a_newcomer_has_written) {
    lab here;
    here.found({disk, disk});
    const host& late = here[3];
    here.all.stall_disk(*late.machine, 1min);
    const host& newcomer = here.add(memory, &here[1]);
    here.all.run_for(4s);
    BOOST_TEST_REQUIRE(!newcomer.self->is_loading());
    here.all.isolate(*newcomer.machine);
    const std::uint64_t written = newcomer.self->cluster_time();
    newcomer.write("only here");
    here.all.run_for(30s);
    BOOST_TEST_REQUIRE(late.listed() == (ids{1, 2, 3}));
    BOOST_TEST(late.self->settled_until() < written);

    here.all.rejoin(*newcomer.machine);
    BOOST_TEST(here.all.run_until([&] { return late.self->settled_until() >= written; }, 1min));
    BOOST_TEST(late.holds("only here"));
}

BOOST_AUTO_TEST_CASE(a_surviving_voter_recovers_the_list) {
    lab here;
    here.found({disk, disk, memory});
    const host& survivor = here[3];
    here.all.run_for(2s);
    BOOST_TEST(is_outcome(here.finish(survivor, survivor.members->recover()), rejected, "majority"));
    here.all.kill(*here[1].machine);
    here.all.kill(*here[2].machine);
    here.all.run_for(1s);
    BOOST_TEST(
        is_outcome(here.finish(survivor, survivor.members->remove(1)), unknown, "no link to node 1, 2"));

    BOOST_TEST(here.finish(survivor, survivor.members->recover()).number >= 1'000'000U);
    BOOST_TEST(here.finish(here[4], here[4].members->remove(1, departure::for_good)).is_committed());
    BOOST_TEST(here.finish(here[4], here[4].members->remove(2, departure::for_good)).is_committed());
    BOOST_TEST(here.add(disk, &here[4]).listed() == (ids{3, 4, 5}));
    BOOST_TEST(survivor.members->status().voters == (ids{3, 5}));
}

BOOST_AUTO_TEST_CASE(two_survivors_that_both_recover_choose_different_numbers) {
    lab here;
    here.found({disk, disk});
    here.all.isolate(*here[2].machine);
    here.all.isolate(*here[3].machine);
    here.all.run_for(6s);
    const list_outcome second = here.finish(here[2], here[2].members->recover());
    const list_outcome third = here.finish(here[3], here[3].members->recover());
    BOOST_TEST((second.is_committed() && third.is_committed()));
    BOOST_TEST(second.number != third.number);
}

BOOST_AUTO_TEST_CASE(a_removal_succeeds_if_a_recovered_list_has_never_had_the_node) {
    lab here;
    here.found({disk, disk, memory});
    const host& survivor = here[3];
    here.all.kill(*survivor.machine);
    here.add(memory, &here[1]);
    BOOST_TEST(here[4].listed() == (ids{1, 2, 3, 4, 5}));
    for (const std::size_t id : {1, 2, 5}) {
        here.all.kill(*here[id].machine);
    }
    here.all.isolate(*survivor.machine);
    here.all.start(*survivor.machine);
    here.all.run_for(6s);
    BOOST_TEST(here.finish(survivor, survivor.members->recover()).is_committed());

    here.all.after(1s, [&] { here.all.rejoin(*survivor.machine); });
    BOOST_TEST(here.finish(here[4], here[4].members->remove(5, departure::for_now, 30s)).is_committed());
    BOOST_TEST(here[4].listed() == (ids{1, 2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(the_failure_detector_watches_the_members_of_an_agreed_list) {
    lab here;
    here.found({memory});
    BOOST_TEST(!here[1].self->is_suspected(2));
    here.all.isolate(*here[2].machine);
    here.all.run_for(2s);
    BOOST_TEST(here[1].self->is_suspected(2));
}

BOOST_AUTO_TEST_CASE(a_delayed_request_undoes_no_later_change) {
    codec::agreed_list list;
    const codec::list_row joining = joining_row(list, 7, "tea:1", false);
    put_row(list, joining);
    const codec::list_row removing = removing_row(joining, departure::for_now);
    BOOST_TEST(is_applicable(list, removing));
    put_row(list, removing);
    BOOST_TEST(!is_applicable(list, joining));
    put_row(list, joining_row(list, 7, "tea:2", false));
    BOOST_TEST(has_member(list, 7));
    BOOST_TEST(!is_applicable(list, removing));
}

BOOST_AUTO_TEST_CASE(the_largest_list_fits_into_a_command_and_takes_no_further_node) {
    codec::agreed_list list;
    for (std::uint64_t node = 1; node <= list_members_max; ++node) {
        put_row(list, joining_row(list, node, std::string(250, 'a') + ":7000", true));
    }
    BOOST_TEST(!is_applicable(list, joining_row(list, 9'999, {}, false)));
    for (std::uint64_t node = list_members_max + 1; node <= list_rows_max; ++node) {
        put_row(list, {.node = node, .revision = 2, .listing = 1});
    }
    BOOST_TEST(codec::encode(list).payload().size() <= raft::command_bytes_max);
    put_row(list, removing_row(list.rows.front(), departure::for_good));
    BOOST_TEST(is_applicable(list, joining_row(list, 1, {}, false)));
    BOOST_TEST(!is_applicable(list, joining_row(list, 9'999, {}, false)));
}

BOOST_AUTO_TEST_CASE(an_address_that_others_cannot_dial_is_refused) {
    for (const char* const address : {"0.0.0.0:7000", "[::]:7000", "10.0.0.1:0", "tea"}) {
        BOOST_CHECK_THROW(member_options{address}.validate(), std::system_error);
        BOOST_CHECK_THROW(check_row({.node = 1, .address = address}), std::system_error);
    }
    BOOST_CHECK_NO_THROW(member_options{"tea.internal:7000"}.validate());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace listed
} // namespace
} // namespace phoenix::replication
