// The verdict, may-stop and the result of a stop, on simulated nodes. The scenario `verdict` has random faults.
#include <phoenix/net/file.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/daemon.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../net/temporary_folder.hpp"
#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include <sys/wait.h>
#include <unistd.h>

namespace phoenix::replication::verdicts_of_nodes {

namespace {

using namespace std::chrono_literals;
using testing::test_node;
using text_set = crdt::or_set<std::string>;

net::task<> run_until_signal(node& self) {
    co_await net::when_any(net::until_signal(), self.run());
}

net::task<> run_late(node& self) {
    co_await net::sleep_for(1min);
    co_await self.run();
}

/// Three nodes. Those with disks have `groups` maps.
struct judged_cluster : testing::test_cluster {
    explicit judged_cluster(bool has_disks, const net::sim::plan& plan = {}, std::size_t groups = 1)
        : test_cluster(1, plan) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = has_disks ? "/data" : "";
            each.options.bootstrap_expect = has_disks ? 3 : 0;
            each.options.tuning.raft.log.journal.segment_bytes = 32UL * 1024;
            each.options.memory_max = 64UL << 20;
            each.on_start = [this, count = has_disks ? groups : 0](node& self) {
                for (std::size_t index = 0; index < count; ++index) {
                    static_cast<void>(self.open_kv("map" + std::to_string(index)));
                }
                keyspace& space = self.open_keyspace({.name = "carts", .shards = 2});
                const auto add = space.define<text_set, std::string>(
                    "add", [](auto set, const std::string& text) { set.add(text); });
                if (self.self().node == 3) {
                    carts = &space;
                    add_to_cart = add;
                }
            };
            each.serve = &run_until_signal;
            each.on_end = [this, &each] {
                stopped = stop_result(*each);
                losses += stopped ? 0 : 1;
            };
        }
        world.run_for(15s);
        BOOST_REQUIRE_EQUAL(headline(1), "ok: all 3 members are healthy");
    }

    ~judged_cluster() { shut_down(); }

    [[nodiscard]] std::string headline(std::size_t number) {
        const cluster_health health = await(number, check_health(*at(number)));
        return std::string(to_string(health.level)) + ": " + health.summary;
    }

    [[nodiscard]] result<> may_stop(std::size_t number) { return await(number, request_stop(*at(number))); }

    [[nodiscard]] bool put(std::size_t number, const std::string& key, const std::string& value) {
        raft::kv map = at(number)->open_kv("map0");
        return await(number, map.put(key, value)).is_ok();
    }

    /// Stops a node in order, and returns its stop_result().
    [[nodiscard]] result<> stop(std::size_t number) {
        world.stop(machine(number));
        await([&] { return !machine(number).is_up(); });
        return stopped;
    }

    result<> stopped;
    int losses = 0;
    /// These are of node 3.
    keyspace* carts = nullptr;
    std::optional<keyspace_operation<text_set, std::string>> add_to_cart;
};

[[nodiscard]] boost::test_tools::assertion_result has_text(const std::string& found,
                                                           std::string_view wanted) {
    boost::test_tools::assertion_result has(found.contains(wanted));
    has.message() << "expected \"" << wanted << "\" in \"" << found << '"';
    return has;
}

/// Returns text that does not compress.
[[nodiscard]] std::string noise(net::loop& from, std::size_t bytes) {
    std::string text(bytes, ' ');
    std::ranges::generate(text, [&from] { return static_cast<char>(from.random()); });
    return text;
}

/// Changes the text "first" in all Raft files.
net::task<> damage_first_key() {
    const std::string folder = "/data/raft";
    const net::file_options writing{.access = net::file_access::read_write};
    const std::vector<std::string> names = co_await net::list_directory(folder);
    for (const std::string& name : names) {
        const std::string path = folder + "/" + name;
        net::file each = co_await net::file::open(path, writing);
        std::string content(64UL * 1024, ' ');
        const std::span<std::byte> bytes = std::as_writable_bytes(std::span(content));
        co_await each.read_at(0, bytes);
        if (const std::size_t found = content.find("first"); found != std::string::npos) {
            const std::span<const std::byte> other = bytes.subspan(found + 1, 1);
            co_await each.write_durably_at(found, other);
        }
    }
}

net::task<> add_steadily(node* writer) {
    for (std::uint64_t number = 0;; ++number) {
        writer->open<text_set>(std::to_string(number)).update([](auto set) { set.add("tea"); });
        co_await net::sleep_for(5ms);
    }
}

net::task<> write_and_delete_directory(node& self) {
    raft::kv map = self.open_kv("map");
    co_await self.caught_up();
    co_await self.admin().bootstrap();
    const auto written = co_await map.put("lock", "1");
    written.throw_if_failed();
    self.open<text_set>("menu").update([](auto set) { set.add("tea"); });
    co_await or_throw(self.until_durable());
    std::filesystem::remove_all(self.admin().options().directory);
}

/// Adds a node that records its stop_result().
test_node& add_stopping(testing::test_cluster& to, const std::string& directory, result<>* stopped) {
    test_node& added = to.add();
    added.options.directory = directory;
    added.serve = &run_until_signal;
    added.on_end = [&added, stopped] {
        *stopped = stop_result(*added);
    };
    return added;
}

} // namespace

BOOST_AUTO_TEST_SUITE(verdict_test)

BOOST_AUTO_TEST_CASE(a_hung_disk_of_an_idle_voter_is_named_and_keeps_the_others_from_stopping) {
    judged_cluster here(true);
    here.world.stall_disk(here.machine(1), 60s);
    BOOST_TEST(has_text(here.may_stop(2).reason, "would lose its majority, since node 1 is"));
    here.world.run_for(10s);
    BOOST_TEST(has_text(here.headline(2), "down: node 1 has been waiting for its disk for 1"));
    here.world.run_for(60s);
    BOOST_TEST(has_text(here.headline(2), "ok: "));
    BOOST_TEST(here.may_stop(2).is_ok());
}

BOOST_AUTO_TEST_CASE(a_relayed_link_is_named_and_its_relay_may_not_stop) {
    judged_cluster here(true);
    here.world.cut(here.machine(1), here.machine(2));
    here.world.run_for(5s);
    for (const std::size_t number : {1U, 2U, 3U}) {
        BOOST_TEST(here.headline(number) == "degraded: node 1 reaches node 2 only through node 3");
    }
    BOOST_TEST(has_text(here.may_stop(3).reason, "no other relay would be left between nodes 1 and 2"));
    here.world.heal(here.machine(1), here.machine(2));
    here.world.run_for(15s);
    BOOST_TEST(has_text(here.headline(1), "ok: "));
    BOOST_TEST(here.may_stop(3).is_ok());
}

BOOST_AUTO_TEST_CASE(a_full_disk_is_named_if_only_the_raft_log_grows) {
    judged_cluster here(true);
    const std::size_t leader = here[1]->open_kv("map0").group().status().leader.node;
    const std::size_t full = leader % 3 + 1;
    here.world.change_disk(here.machine(full), {.capacity_bytes = 1});
    for (int left = 60; left > 0; --left) {
        BOOST_REQUIRE(here.put(leader, "key", std::string(4'000, 'x')));
    }
    BOOST_TEST(!here.put(full, "lock", "1"));
    BOOST_TEST(has_text(here.headline(leader),
                        "down: node " + std::to_string(full) + " cannot save its data: its disk is full"));
}

BOOST_AUTO_TEST_CASE(a_group_whose_copies_are_all_damaged_is_down) {
    judged_cluster here(true);
    for (const char* const key : {"first", "second", "third"}) {
        BOOST_REQUIRE(here.put(1, key, "1"));
    }
    here.world.run_for(3s);
    for (test_node& each : here.nodes()) {
        each.prepare = &damage_first_key;
    }
    here.shut_down();
    here.start_machines();
    here.world.run_for(20s);
    BOOST_TEST(has_text(here.headline(1),
                        "down: the Raft group map0 does not commit on node 1: its data was damaged"));
}

BOOST_AUTO_TEST_CASE(a_group_that_was_never_created_is_down_only_while_requests_need_it) {
    judged_cluster here(false);
    static_cast<void>(here[2]->open_kv("map0"));
    here.world.run_for(1s);
    BOOST_TEST(has_text(here.headline(1), "ok: "));
    BOOST_TEST(!here.put(2, "lock", "1"));
    BOOST_TEST(
        has_text(here.headline(1), "down: the Raft group map0 does not commit on node 2: the group was not"));
    here.world.run_for(10s);
    BOOST_TEST(has_text(here.headline(1), "ok: "));
}

BOOST_AUTO_TEST_CASE(a_node_that_refuses_writes_is_down_with_the_error_of_a_write) {
    judged_cluster here(false);
    detail::node_access::set_view_bytes(*here[3], here[3].options.memory_max);
    const std::string said = here.headline(1);
    BOOST_TEST(has_text(said, "down: node 3 refuses writes: the objects of node 3 exceed"));
    BOOST_TEST(said.ends_with("or raise the limit"), said);
}

BOOST_AUTO_TEST_CASE(a_check_writes_to_only_a_few_of_many_idle_groups) {
    constexpr std::size_t groups = 40;
    judged_cluster here(true, {}, groups);
    const auto count_entries = [&] {
        std::uint64_t sum = 0;
        for (std::size_t index = 0; index < groups; ++index) {
            sum += here[1]->open_kv("map" + std::to_string(index)).group().status().last.value;
        }
        return sum;
    };
    const std::uint64_t before = count_entries();
    BOOST_TEST(has_text(here.headline(1), "ok: "));
    BOOST_TEST(count_entries() - before >= 4U);
    BOOST_TEST(count_entries() - before <= 8U);
    // The groups that have only read count on the same disk.
    here.world.stall_disk(here.machine(3), 10s);
    for (const cluster_health::group& each : here.await(1, check_health(*here[1])).groups) {
        BOOST_TEST(std::ranges::count(each.up, node_id(3)) == 0);
    }
}

BOOST_AUTO_TEST_CASE(writes_that_are_only_in_memory_forbid_a_stop_and_spoil_its_result) {
    for (const bool has_disks : {false, true}) {
        for (const bool is_placed : {false, true}) {
            judged_cluster here(has_disks, {.bytes_per_second = 100'000, .disk = {}, .faults = {}}, 0);
            for (int index = 0; index < 500; ++index) {
                const std::string key = std::to_string(index);
                const std::string text = noise(here.machine(3).here(), 3'000);
                if (is_placed) {
                    BOOST_REQUIRE(here.await(3, here.carts->update(*here.add_to_cart, key, text)).is_ok());
                } else {
                    here[3]->open<text_set>(key).update([&text](auto set) { set.add(text); });
                }
            }
            const result<> allowed = here.may_stop(3);
            BOOST_TEST(allowed.is_ok() == has_disks, allowed.reason);
            BOOST_TEST((has_disks || has_text(allowed.reason, "neither on its disk nor at a peer")));
            BOOST_TEST(here.stop(3).is_ok() == has_disks);
        }
    }
}

BOOST_AUTO_TEST_CASE(writes_in_a_deleted_directory_are_not_on_the_disk) {
    judged_cluster here(true, {}, 0);
    here.partition({3});
    here[3]->open<text_set>("menu").update([](auto set) { set.add("tea"); });
    here.world.run_for(5s);
    here.world.damage_file(here.machine(3), {"/data"});
    here.world.run_for(2s);
    BOOST_TEST(has_text(here.may_stop(3).reason, "neither on its disk nor at a peer"));
    BOOST_TEST(!here.stop(3).is_ok());
}

BOOST_AUTO_TEST_CASE(nodes_that_have_lost_their_directories_may_restart_one_by_one) {
    judged_cluster here(true, {}, 0);
    for (const std::size_t number : {1, 2}) {
        here.world.damage_file(here.machine(number), {"/data"});
    }
    here.world.run_for(5s);
    BOOST_TEST(has_text(here.headline(3), "has lost its directory, and saves nothing until it is restarted"));
    BOOST_TEST(!here.may_stop(3).is_ok());
    BOOST_TEST(here.may_stop(1).is_ok());
    BOOST_TEST(!here.may_stop(2).is_ok());
}

BOOST_AUTO_TEST_CASE(steady_writes_do_not_forbid_a_stop) {
    judged_cluster here(false, {.latency = 20ms, .disk = {}, .faults = {}}, 0);
    here.machine(3).here().spawn(add_steadily(here[3].get()));
    here.world.run_for(1s);
    BOOST_TEST(here.may_stop(3).is_ok());
    BOOST_TEST(here.stop(3).is_ok());
}

BOOST_AUTO_TEST_CASE(nodes_without_disks_lose_nothing_by_stopping_together_but_the_last_one_does) {
    for (const bool is_together : {true, false}) {
        judged_cluster here(false);
        here[1]->open<text_set>("menu").update([](auto set) { set.add("tea"); });
        here.settle();
        if (is_together) {
            // Each hears that the others stop before it hears that they have its last write.
            for (test_node& each : here.nodes()) {
                each->open<text_set>("menu").update([](auto set) { set.add("milk"); });
                here.world.signal(each.machine(), SIGTERM);
            }
            here.await([&] { return std::ranges::none_of(here.nodes(), &test_node::is_running); });
            BOOST_TEST(here.losses == 0);
        } else {
            BOOST_TEST(here.stop(1).is_ok());
            BOOST_TEST(here.stop(2).is_ok());
            BOOST_TEST(!here.stop(3).is_ok());
        }
    }
}

BOOST_AUTO_TEST_CASE(a_stop_notices_a_directory_that_was_deleted_just_before) {
    for (const bool is_deleted : {false, true}) {
        result<> stopped;
        testing::test_cluster here;
        test_node& lone = add_stopping(here, "/data", &stopped);
        here.settle();
        lone->open<text_set>("menu").update([](auto set) { set.add("tea"); });
        BOOST_REQUIRE(here.await(1, lone->until_durable()).is_ok());
        if (is_deleted) {
            here.world.damage_file(lone.machine(), {"/data"});
        }
        here.world.signal(lone.machine(), SIGTERM);
        here.await([&] { return !lone.is_running(); });
        BOOST_TEST(stopped.is_ok() == !is_deleted);
    }
}

BOOST_AUTO_TEST_CASE(a_daemon_that_ends_because_its_directory_is_gone_has_lost_writes) {
    const net::testing::temporary_folder folder;
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(60);
        daemon_options options{.name = "lone"};
        options.node = testing::test_cluster::options(1);
        options.node.listen = {};
        options.node.tuning.loading.links_max = 0s;
        options.loop.log.level = net::log_level::off;
        options.node.directory = folder / "data";
        options.make_node = [](net::loop& owner, const node_options& given) {
            type_registry types;
            types.add<text_set>("set");
            return std::make_unique<node>(owner, std::move(types), given);
        };
        std::array<char*, 1> arguments{options.name.data()};
        ::_exit(run_daemon(1, arguments.data(), options, &write_and_delete_directory));
    }
    int status = 0;
    BOOST_REQUIRE(::waitpid(child, &status, 0) == child);
    BOOST_TEST(WIFEXITED(status));
    BOOST_TEST(WEXITSTATUS(status) == 3);
}

BOOST_AUTO_TEST_CASE(a_node_without_a_disk_gives_nothing_up_by_stopping_together_with_one_that_has_a_disk) {
    for (const bool is_delivered : {false, true}) {
        result<> stopped;
        result<> ignored;
        testing::test_cluster here(1, {.bytes_per_second = 100'000, .disk = {}, .faults = {}});
        test_node& keeper = add_stopping(here, "/data", &ignored);
        test_node& writer = add_stopping(here, "", &stopped);
        here.settle();
        for (int index = 0; index < 100; ++index) {
            const std::string text = noise(writer.machine().here(), 3'000);
            writer->open<text_set>(std::to_string(index)).update([&text](auto set) { set.add(text); });
        }
        here.world.run_for(is_delivered ? 20s : 0s);
        here.world.signal(keeper.machine(), SIGTERM);
        here.world.signal(writer.machine(), SIGTERM);
        here.await([&] { return !keeper.is_running() && !writer.is_running(); });
        BOOST_TEST(stopped.is_ok() == is_delivered);
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_misses_its_own_report_may_stop_only_if_it_has_not_read_its_directory) {
    for (const bool has_disk : {false, true}) {
        testing::test_cluster here;
        test_node& silent = here.add();
        silent.options.directory = has_disk ? "/data" : "";
        silent.serve = &run_late;
        here.world.run_for(100ms);
        if (!has_disk) {
            silent->open<text_set>("menu").update([](auto set) { set.add("tea"); });
        }
        BOOST_REQUIRE(silent->is_loading());
        const result<> allowed = here.await(1, request_stop(*silent, 1s));
        BOOST_TEST(allowed.is_ok() == has_disk);
        BOOST_TEST((has_disk || has_text(allowed.reason, "cannot ask the members")));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::verdicts_of_nodes
