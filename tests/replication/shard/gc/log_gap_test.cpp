// A log reports the entries that a reader has missed, and its marks are still freed in the end.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/backup.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../node/sim_client.hpp"
#include "../../telemetry/scrape.hpp"
#include "../persistence/whole_files.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(log_gap_test)

namespace {

using namespace std::chrono_literals;

using letters = crdt::append_log<char>;
using brief_letters = crdt::expiring<letters>;

constexpr std::chrono::minutes retention(4);

struct clerk {
    agents::field<letters> everywhere{agents::policy::crdt.on_all_nodes()};
    agents::field<letters> placed{agents::policy::crdt.with_factor(1)};
    agents::field<letters> brief{agents::policy::crdt.with_ttl(10s)};
    agents::field<letters> agreed{agents::policy::consensus};
    agents::field<letters> own{agents::policy::local};
};

using clerk_field = agents::field<letters> clerk::*;

/// Returns the next entries, after a "!" if there is a gap.
[[nodiscard]] std::string read_on(const letters& all, crdt::log_cursor& cursor) {
    letters::page page = all.since(cursor);
    cursor = std::move(page.next);
    return (page.has_gap ? "!" : "") + std::string(page.entries.begin(), page.entries.end());
}

[[nodiscard]] std::string read_all(const letters& all) {
    crdt::log_cursor fresh;
    return read_on(all, fresh);
}

[[nodiscard]] net::task<> store_backup(const std::vector<std::byte>* backup) {
    co_await ensure_directory("/data");
    [[maybe_unused]] const bool is_stored = co_await store_whole_file("/monday", *backup);
}

/// Three nodes with directories.
struct log_lab : test_cluster {
    log_lab() {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.gc.incarnation_retention = retention;
            each.options.tuning.gc.search_interval = 5s;
            each.types = {};
            each.types.add<letters>("letters");
            each.types.add<brief_letters>("brief letters");
        }
    }

    ~log_lab() { shut_down(); }

    [[nodiscard]] object<letters> log(std::size_t id, std::string_view key = "orders") const {
        return at(id)->open<letters>(key);
    }

    void append(std::size_t id, char entry, std::string_view key = "orders") {
        log(id, key).update([entry](auto all) { all.append(entry); });
        world.run_for(1s);
    }

    void restart_all() {
        black_out();
        world.run_for(1s);
        start_machines();
        settle();
    }

    [[nodiscard]] double total(std::string_view metric) const {
        return scrape(*at(1)).value(metric) + scrape(*at(2)).value(metric) + scrape(*at(3)).value(metric);
    }
};

struct field_lab : log_lab {
    field_lab() {
        for (test_node& each : nodes()) {
            each.options.bootstrap_expect = 3;
            each.options.field_shards = 2;
            each.declare = [](agents::schema& kinds) {
                kinds.add<clerk>("clerk");
            };
        }
        settle();
        world.run_for(15s);
    }

    template <class Change>
    void update(clerk_field field, Change change) {
        agents::agent<clerk> ann = at(1)->open_agent<clerk>("ann");
        await(1, (ann.*field).update(change)).throw_if_failed();
    }

    void append(clerk_field field, char entry) {
        update(field, [entry](auto all) { all.append(entry); });
    }

    [[nodiscard]] letters read(std::size_t id, clerk_field field) {
        const agents::agent<clerk> ann = at(id)->open_agent<clerk>("ann");
        return await(id, (ann.*field).read()).value_or_throw();
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(an_emptied_log_reports_its_gap_across_restarts_and_is_freed_in_the_end, log_lab) {
    // This node gets the marks by state transfers.
    at(3).options.directory = "";
    settle();
    for (const char* const key : {"trimmed", "removed"}) {
        append(1, 'a', key);
    }
    const crdt::log_cursor behind = log(3, "trimmed")->since({}).next;
    append(1, 'b', "trimmed");
    const crdt::log_cursor complete = log(3, "trimmed")->since({}).next;
    log(2, "trimmed").shrink([&](auto all) { all.trim(complete); });
    log(2, "removed").remove();
    auto brief = at(2)->open<brief_letters>("expired");
    brief.update([](auto all) { all.append('a'); });
    brief.expire_after(1s);
    // No process lives for as long as the retention.
    for (int minute = 1; minute <= 3; ++minute) {
        world.run_for(1min);
        restart_all();
        for (const std::size_t id : {1, 2, 3}) {
            BOOST_TEST_INFO_SCOPE("minute " << minute << ", node " << id);
            BOOST_TEST(log(id, "trimmed")->since(behind).has_gap);
            BOOST_TEST(!log(id, "trimmed")->since(complete).has_gap);
            BOOST_TEST(read_all(*log(id, "removed")) + read_all(*at(id)->open<brief_letters>("expired")) ==
                       "!!");
        }
    }
    world.run_for(2min);
    BOOST_TEST(total("phoenix_gc_removed_objects") == 0);
    BOOST_TEST(log(1, "trimmed")->is_bottom());
}

BOOST_FIXTURE_TEST_CASE(the_marks_of_earlier_processes_last_for_the_retention_in_a_busy_log, log_lab) {
    settle();
    append(1, 'a');
    restart(at(1), net::sim::ending::stopped);
    settle();
    // A subscriber has a copy of the log, which must keep and drop the same marks.
    std::size_t copy_bytes = 0;
    bool has_gap_in_copy = false;
    crdt::log_cursor cursor;
    const subscription watching = log(2).on_change([&](const letters& all, const auto& /*event*/) {
        copy_bytes = crdt::encode(all).size();
        has_gap_in_copy = all.since(cursor).has_gap;
    });
    append(1, 'b');
    log(1).shrink([](auto all) { all.trim(1); });
    world.run_for(1s);
    const auto keep_busy = [this](std::chrono::seconds time) {
        for (; time > 0s; time -= 10s) {
            append(1, 'c');
            log(1).shrink([](auto all) { all.trim(1); });
            world.run_for(9s);
        }
    };
    keep_busy(retention - 20s);
    // Only the mark of the first process can be a gap for a cursor that has all of the second.
    const crdt::replica_id second = at(1)->self();
    cursor = crdt::decode<crdt::log_cursor>(crdt::encode(
        std::vector<std::tuple<crdt::replica_id, std::uint64_t, std::uint64_t>>{{second, 0, 1'000'000}}));
    keep_busy(10s);
    BOOST_TEST((log(3)->since(cursor).has_gap && has_gap_in_copy));
    keep_busy(1min);
    BOOST_TEST((!log(3)->since(cursor).has_gap && !has_gap_in_copy));
    BOOST_TEST(copy_bytes == crdt::encode(*log(2)).size());
}

BOOST_FIXTURE_TEST_CASE(no_collection_runs_while_marks_wait_for_their_time, log_lab) {
    settle();
    append(1, 'a');
    log(2).remove();
    world.run_for(30s);
    BOOST_TEST_REQUIRE(total("phoenix_gc_removed_objects") == 3);
    // A collection would wait for the absent member.
    world.kill(machine(3));
    world.run_for(2min);
    BOOST_TEST(scrape(*at(1)).value("phoenix_gc_waiting_seconds") == 0);
    world.run_for(3min);
    BOOST_TEST(scrape(*at(1)).value("phoenix_gc_waiting_seconds") > 0);
}

BOOST_AUTO_TEST_CASE(a_backup_keeps_the_marks_of_an_empty_log) {
    std::vector<std::byte> backup;
    {
        log_lab lost;
        lost.settle();
        lost.append(1, 'a');
        lost.log(2).remove();
        lost.world.run_for(30s);
        static_cast<void>(lost.await(1, write_backup(*lost[1], "/monday")));
        backup = lost.await(1, load_whole_file("/monday"));
    }
    log_lab lab;
    for (test_node& each : lab.nodes()) {
        each.options.restore_from = "/monday";
        each.prepare = [&backup] {
            return store_backup(&backup);
        };
    }
    lab.settle();
    lab.world.run_for(1min);
    BOOST_TEST(read_all(*lab.log(3)) == "!");
    lab.world.run_for(5min);
    BOOST_TEST(lab.total("phoenix_gc_removed_objects") == 0);
}

BOOST_FIXTURE_TEST_CASE(a_client_learns_of_a_gap_with_the_next_entry, log_lab) {
    settle();
    sim_client remote(world, at(1).types);
    const auto copy = remote->open<letters>("orders");
    remote.catch_up();
    append(2, 'a');
    log(2).remove();
    world.run_for(1min);
    append(3, 'b');
    BOOST_TEST(read_all(*copy) == "!b");
}

BOOST_FIXTURE_TEST_CASE(a_removed_log_in_a_keyspace_reports_its_gap_on_any_node, log_lab) {
    std::map<node_id, keyspace*> spaces;
    std::optional<keyspace_operation<letters, char>> add;
    for (test_node& each : nodes()) {
        each.on_start = [&](node& self) {
            keyspace& space = self.open_keyspace({.name = "inboxes", .shards = 2, .factor = 2});
            spaces[self.self().node] = &space;
            add = space.define<letters, char>("add", [](auto all, char entry) { all.append(entry); });
        };
    }
    settle();
    await(1, spaces[1]->update(*add, "ann", 'a', consistency_level::all)).throw_if_failed();
    await(1, spaces[1]->remove<letters>("ann", consistency_level::all)).throw_if_failed();
    world.run_for(1min);
    restart_all();
    world.run_for(1min);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(read_all(await(id, spaces[id]->read<letters>("ann")).value_or_throw()) == "!");
    }
    world.run_for(3min);
    BOOST_TEST(await(1, spaces[1]->read<letters>("ann")).value_or_throw().is_bottom());
}

BOOST_FIXTURE_TEST_CASE(emptied_fields_report_their_gaps_but_do_not_exist, field_lab) {
    const std::vector<clerk_field> shared{&clerk::everywhere, &clerk::placed, &clerk::brief, &clerk::agreed};
    for (const clerk_field field : shared) {
        append(field, 'a');
    }
    for (const clerk_field field : {&clerk::everywhere, &clerk::placed, &clerk::agreed}) {
        update(field, [](auto all) { all.trim(0); });
    }
    world.run_for(1min);
    restart_all();
    world.run_for(1min);
    for (const std::size_t id : {1, 2, 3}) {
        std::string found;
        for (const clerk_field field : shared) {
            found += read_all(read(id, field)) + ',';
        }
        BOOST_TEST(found == "!,!,!,!,");
    }
    BOOST_TEST(await(1, at(1)->agents().list<clerk>()).value_or_throw().keys.empty());
    world.run_for(3min);
    for (const clerk_field field : shared) {
        BOOST_TEST(read(2, field).is_bottom());
    }
    BOOST_TEST(total("phoenix_fields_in_group") == 0);
}

BOOST_FIXTURE_TEST_CASE(a_cursor_follows_a_field_through_removals, field_lab) {
    agents::agent<clerk> ann = at(1)->open_agent<clerk>("ann");
    for (const clerk_field field : {&clerk::everywhere, &clerk::placed, &clerk::agreed, &clerk::own}) {
        crdt::log_cursor cursor;
        std::string found;
        const auto read_next = [&] {
            world.run_for(10s);
            found += read_on(read(1, field), cursor) + ',';
        };
        append(field, 'a');
        read_next();
        update(field, [&cursor](auto all) { all.trim(cursor); });
        read_next();
        append(field, 'b');
        await(1, (ann.*field).remove()).throw_if_failed();
        read_next();
        append(field, 'c');
        BOOST_TEST(await(1, (ann.*field).expire_after(0s)).value_or_throw());
        BOOST_TEST(!await(1, (ann.*field).expire_after(1h)).value_or_throw());
        append(field, 'd');
        read_next();
        BOOST_TEST(found == "a,,!,!d,");
    }
    // The entry must not inherit the deadline of the marks.
    world.run_for(retention + 1min);
    BOOST_TEST(read(1, &clerk::agreed).size() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
