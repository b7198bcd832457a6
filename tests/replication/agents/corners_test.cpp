// Corner cases of fields: full disks, lost replies, the upkeep of the Raft group, and nodes that cannot run.
#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

namespace phoenix::replication::agents::corner_tests {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;
using testing::state_lab;
using testing::update_result;

struct worker {
    field<counter> request_count{policy::request_count};
    field<log<std::string>> audit{policy::audit_log};
    field<std::string> last_result{policy::cache_data};
    field<std::string> page{policy::cache};
    field<int> scratch{policy::local};
    field<int> sequence{policy::consensus};
    field<std::string> lease{policy::consensus.with_ttl(10s)};
    field<std::string> on_disk{policy::persistent};
    field<std::string> name;
    field<set<std::string>> tags;
    field<map<std::string, int>> scores;
    field<counter> recent{policy::crdt.with_ttl(10s)};
    field<value<std::string>> motto{policy::consensus};
};

struct in_memory {
    field<std::string> name;
};

constexpr auto add_one = [](int& number) {
    ++number;
};
constexpr auto append_entry = [](auto all) {
    all.append("entry");
};

[[nodiscard]] std::string metrics_of(replication::node& self) {
    auto all = self.admin().metrics().collect();
    std::erase_if(all, [](const auto& each) { return !each.name.starts_with("phoenix_field"); });
    return telemetry::to_string(all);
}

net::task<bool> found_again(replication::node* self) {
    co_await self->admin().bootstrap();
    co_return true;
}

struct worker_lab : state_lab<worker> {
    worker_lab() { bootstrap(); }

    [[nodiscard]] agent<worker>& on(node_id id) { return (*this)[id]; }
};

/// Concurrent updates. The first one on a node is committed alone, while the others wait for it.
struct sharing_lab : worker_lab {
    using texts = std::vector<std::string>;

    void begin(node_id id, net::task<update_result> update) {
        outcomes.emplace_back();
        machine(id).here().spawn(note(std::move(update), outcomes.size() - 1));
        if (outcomes.size() == 1) {
            world.run_for(10us);
        }
    }

    net::task<> note(net::task<update_result> update, std::size_t index) {
        try {
            const result<> ended = co_await std::move(update);
            outcomes[index] = to_string(ended.outcome);
        } catch (const std::exception&) {
            outcomes[index] = "thrown";
        }
    }

    void expect(const texts& expected) {
        await([this] { return std::ranges::count(outcomes, "") == 0; });
        BOOST_TEST(outcomes == expected, boost::test_tools::per_element());
    }

    /// Lets the first update of node 1 end, and holds up the next commit.
    void stall_second_commit(net::nanoseconds time) {
        await([this] { return !outcomes.front().empty(); });
        for (const node_id id : {2, 3}) {
            world.stall_disk(machine(id), time);
        }
    }

    texts outcomes;
};

net::task<update_result> cancel_after(net::task<update_result> update, net::nanoseconds time) {
    co_return co_await net::with_deadline(std::move(update), time);
}

BOOST_AUTO_TEST_SUITE(state_corners_test)

BOOST_FIXTURE_TEST_SUITE(shared_commits, sharing_lab)

BOOST_AUTO_TEST_CASE(hot_consensus_field) {
    const std::uint64_t before = node(1).agents().group().applied().value;
    for (int client = 0; client < 192; ++client) {
        const node_id id = 1 + client % 3;
        begin(id, on(id).sequence.update(add_one));
    }
    expect(texts(192, "ok"));
    BOOST_TEST(value_of(1, on(1).sequence.read()) == 192);
    BOOST_TEST(node(1).agents().group().applied().value - before < 30U);
}

BOOST_AUTO_TEST_CASE(updates_keep_their_order_and_their_own_exceptions) {
    const auto take_one = [](int& stock) {
        if (stock-- == 0) {
            throw std::out_of_range("sold out");
        }
    };
    begin(2, on(2).sequence.set(1));
    begin(2, on(2).sequence.update(take_one));
    begin(2, on(2).sequence.update(take_one));
    begin(2, on(2).sequence.update(add_one));
    expect({"ok", "ok", "thrown", "ok"});
    BOOST_TEST(value_of(1, on(1).sequence.read()) == 1);
}

BOOST_AUTO_TEST_CASE(a_value_that_is_too_large_fails_alone) {
    for (const std::size_t size : {1UL, 2UL, raft::command_bytes_max}) {
        begin(1, on(1).lease.set(std::string(size, 'x')));
    }
    expect({"ok", "ok", "rejected"});
    BOOST_TEST(value_of(2, on(2).lease.read()) == "xx");
}

BOOST_AUTO_TEST_CASE(a_value_that_follows_a_removal_does_not_inherit_the_deadline) {
    apply(1, on(1).sequence.set(1));
    BOOST_TEST(value_of(1, on(1).sequence.expire_after(2s)));
    begin(1, on(1).sequence.set(2));
    begin(1, on(1).sequence.remove());
    begin(1, on(1).sequence.update(add_one));
    expect({"ok", "ok", "ok"});
    propagate();
    BOOST_TEST(value_of(2, on(2).sequence.read()) == 1);
}

BOOST_AUTO_TEST_CASE(a_caller_that_gives_up_does_not_harm_the_others) {
    begin(1, on(1).sequence.update(add_one));
    begin(1, cancel_after(on(1).sequence.update(add_one), 100ms));
    begin(1, on(1).sequence.update(add_one, 200ms));
    begin(1, on(1).sequence.update(add_one));
    stall_second_commit(500ms);
    world.run_for(10ms);
    begin(1, on(1).sequence.update(add_one, 300ms));
    expect({"ok", "thrown", "unknown", "ok", "rejected"});
    BOOST_TEST(value_of(2, on(2).sequence.read()) == 4);
}

BOOST_AUTO_TEST_CASE(an_exception_about_an_uncommitted_value_is_not_passed_on) {
    begin(1, on(1).sequence.set(1));
    begin(1, on(1).sequence.set(2, 100ms));
    begin(1, on(1).sequence.update([](int&) { throw std::out_of_range("not 1"); }, 100ms));
    stall_second_commit(500ms);
    expect({"ok", "unknown", "rejected"});
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(founded, worker_lab)

BOOST_AUTO_TEST_CASE(full_disks_reject_only_the_updates_that_need_them) {
    for (const node_id id : {1, 2, 3}) {
        apply(1, on(1).audit.update(append_entry));
        world.change_disk(machine(id), {.capacity_bytes = 1});
        for (int round = 0; round < 20 && !testing::store_of(on(id).audit).is_disk_full(); ++round) {
            (void)await(id, on(id).on_disk.set(std::string(50'000, 'x'), 100ms));
        }
        BOOST_TEST_REQUIRE(testing::store_of(on(id).audit).is_disk_full());
    }
    propagate();
    BOOST_TEST(says(text_of(1, on(1).audit.update(append_entry)), {"rejected", "is full"}));
    BOOST_TEST(value_of(1, on(1).audit.read()).size() == 3U);
    apply(1, on(1).name.set("ann"));
}

BOOST_AUTO_TEST_CASE(fields_can_only_shrink_while_the_memory_is_full) {
    apply(1, on(1).tags.update([](auto all) { all.add("red"); }));
    testing::store_of(on(1).name).set_exceeded_share(1);
    BOOST_TEST(says(text_of(1, on(1).name.set("ann")), {"rejected", "memory_max"}));
    apply(1, on(1).name.shrink([](std::string& name) { name.clear(); }));
    apply(1, on(1).tags.shrink([](auto all) { all.remove("red"); }));
    BOOST_TEST(value_of(1, on(1).tags.read()).empty());
}

BOOST_AUTO_TEST_CASE(an_update_that_may_still_be_committed_is_unknown) {
    apply(1, on(1).sequence.set(1));
    world.clog(machine(2), machine(1));
    world.clog(machine(3), machine(1));
    BOOST_TEST(says(text_of(1, on(1).sequence.set(2, 50ms)), {"unknown: worker.sequence/7"}));
    world.unclog(machine(2), machine(1));
    world.unclog(machine(3), machine(1));
    propagate();
    BOOST_TEST(value_of(2, on(2).sequence.read()) == 2);
    BOOST_TEST(says(metrics_of(node(1)), {R"({outcome="unknown",tier="consensus"} 1)",
                                          R"({outcome="rejected",tier="consensus"} 0)"}));
}

BOOST_AUTO_TEST_CASE(the_default_counter_can_have_a_ttl) {
    apply(1, on(1).recent.update([](auto count) { count.increment(); }));
    BOOST_TEST(value_of(2, on(2).recent.read(consistency_level::all)).value() == 1);
    world.run_for(11s);
    BOOST_TEST(value_of(2, on(2).recent.read()).value() == 0);
}

BOOST_AUTO_TEST_CASE(the_default_value_can_be_a_field) {
    apply(1, on(1).motto.update([](auto motto) { motto.set("tea"); }));
    BOOST_TEST(value_of(2, on(2).motto.read()).get_or("") == "tea");
}

BOOST_AUTO_TEST_CASE(the_last_writer_of_a_key_in_a_map_wins) {
    world.isolate(machine(1));
    apply(2, on(2).scores.update([](auto scores) { scores.put("ann", 5); }));
    world.run_for(500ms);
    apply(1, on(1).scores.update([](auto scores) { scores.put("ann", 3); }));
    world.rejoin(machine(1));
    BOOST_TEST(*value_of(2, on(2).scores.read(call_options(consistency_level::all, 20s))).find("ann") == 3);
}

BOOST_AUTO_TEST_CASE(copies_of_fields_and_agents_are_handles) {
    field<int> copy = on(1).scratch;
    apply(1, copy.set(7));
    agent<worker> other = open<worker>(1, "8");
    BOOST_TEST(value_of(1, other.scratch.read()) == 0);
    other = on(1);
    BOOST_TEST(value_of(1, other.scratch.read()) == 7);
}

BOOST_AUTO_TEST_CASE(a_computed_value_follows_a_local_field) {
    auto size = on(1).last_result.computed([](const std::string& text) { return text.size(); });
    for (const std::string text : {"ann", "carol"}) {
        apply(1, on(1).last_result.set(text));
        BOOST_TEST(value_of(1, size.read()) == text.size());
    }
}

BOOST_AUTO_TEST_CASE(a_member_of_the_group_does_not_found_it_again) {
    apply(1, on(1).sequence.set(1));
    BOOST_TEST(error_of([&] { await(2, found_again(&node(2))); }) == "no error");
    BOOST_TEST(value_of(2, on(2).sequence.read()) == 1);
}

BOOST_AUTO_TEST_CASE(any_node_settles_an_unknown_update) {
    apply(1, on(1).sequence.set(1));
    world.stall_disk(machine(2), 200ms);
    world.stall_disk(machine(3), 200ms);
    const update_result late = await(1, on(1).sequence.update(add_one, 50ms));
    BOOST_TEST_REQUIRE((late.outcome == outcome::unknown));
    apply(2, on(2).sequence.resolve(late.value));

    world.isolate(machine(1));
    const update_result lost = await(1, on(1).sequence.update(add_one, 50ms));
    BOOST_TEST_REQUIRE((lost.outcome == outcome::unknown));
    propagate();
    BOOST_TEST((await(2, on(2).sequence.resolve(lost.value)).outcome == outcome::rejected));
    BOOST_TEST(value_of(2, on(2).sequence.read()) == 2);
    BOOST_TEST(says(text_of(2, on(2).name.resolve(raft::operation_id())), {"unknown", "consensus field"}));
}

BOOST_AUTO_TEST_CASE(a_restarted_node_reports_no_old_setting_and_reads_its_copy_without_a_quorum) {
    for (int setting = 1; setting <= 20; ++setting) {
        apply(3, on(3).sequence.set(setting));
    }
    propagate();
    world.isolate(machine(3));
    restart(at(3), net::sim::ending::lost_power);
    std::vector<int> seen;
    const subscription watching =
        on(3).sequence.on_change([&](int setting) { seen.push_back(setting); }, [&] { seen.push_back(-1); });
    BOOST_TEST(value_of(3, on(3).sequence.read(consistency_level::local)) == 20);
    BOOST_TEST((await(3, on(3).sequence.read()).error == errc::unavailable));
    world.rejoin(machine(3));
    propagate();
    BOOST_TEST(seen == (std::vector{20, -1}), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_malformed_record_fails_only_its_own_field_and_can_be_removed) {
    raft::kv agreed = detail::field_access::bound_slot(on(1).sequence)->context().agreed;
    apply(1, agreed.put("worker.sequence/7", "tea"));
    BOOST_TEST(
        says(error_of([&] { value_of(2, on(2).sequence.read()); }), {"worker.sequence/7", "another type"}));
    apply(2, on(2).lease.set("ann"));
    apply(2, on(2).sequence.remove());
    BOOST_TEST(value_of(3, on(3).sequence.read()) == 0);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(a_snapshot_of_the_group_keeps_deadlines) {
    state_lab<worker> lab;
    for (const node_id id : {1, 2, 3}) {
        lab.at(id).options.tuning.raft.snapshot_after_entries = 10;
    }
    lab.bootstrap();
    lab.world.isolate(lab.machine(3));
    lab.apply(1, lab[1].lease.set("ann"));
    const raft::group group = lab.node(1).agents().group();
    for (const std::uint64_t before = group.status().applied.value; group.status().snapshot.value < before;) {
        lab.apply(1, lab[1].sequence.update(add_one));
    }
    lab.restart(lab.at(1), net::sim::ending::lost_power);
    lab.propagate();
    BOOST_TEST(lab.value_of(1, lab[1].lease.read()) == "ann");
    lab.world.run_for(15s);
    BOOST_TEST(!lab.value_of(1, lab[1].lease.find()));
}

BOOST_AUTO_TEST_CASE(a_former_member_leaves_the_group) {
    state_lab<in_memory> lab;
    for (const node_id id : {1, 2, 3}) {
        lab.at(id).options.members = {};
    }
    lab.bootstrap();
    lab.world.kill(lab.machine(3));
    lab.propagate();
    BOOST_TEST_REQUIRE(lab.await(1, lab.node(1).admin().remove_member(3)).is_ok());
    lab.propagate();
    BOOST_TEST(lab.node(1).agents().group().status().members.all().size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_node_that_is_not_running_or_lacks_its_directory_says_so) {
    net::loop here;
    node_options options = testing::test_cluster::options(1, {"127.0.0.1:1"});
    options.listen = {};
    options.directory = "/no/such/directory";
    replication::node self(here, options, schema().add<worker>("worker"));
    agent<worker> state = self.open_agent<worker>("7");
    for (const auto member : {&worker::name, &worker::on_disk, &worker::lease, &worker::page}) {
        BOOST_TEST(says(to_string(here.run((state.*member).set("ann", 1ms))), {"rejected", "run()"}));
    }
    BOOST_TEST(says(error_of([&] { here.run(self.run()); }), {"/no/such/directory", "create it"}));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::corner_tests
