// Views of the fields of agents.
#include <phoenix/replication/agents/agent.hpp>

#include "../../net/temporary_folder.hpp"
#include "lab.hpp"

#include <atomic>
#include <optional>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(field_views)

using agents::policy;

struct viewed_state {
    agents::field<int> scratch{policy::local};
    agents::field<int> shared{policy::crdt};
    agents::field<int> agreed{policy::consensus.with_factor(1)};
    agents::field<int> cached{policy::cache};
    agents::field<int> brief{policy::local.with_ttl(50ms)};
    agents::field<counter> own_hits{policy::local};
    agents::field<counter> hits{policy::crdt};
    agents::field<counter> agreed_hits{policy::consensus.with_factor(1)};
};

struct field_lab {
    using number = agents::field<int> viewed_state::*;

    field_lab() {
        thread.wait_until_caught_up();
        thread.call([](node& self) { return self.admin().bootstrap(); }).get();
    }

    static node_options lone_options() {
        node_options options = options_of(1);
        options.members = {1};
        options.field_shards = 2;
        options.cache.lease = options.cache.lease_max = 50ms;
        return options;
    }

    static net::task<result<>> assign(node& self, number member, int value) {
        auto target = self.open_agent<viewed_state>("7").*member;
        co_return co_await target.set(value);
    }

    static net::task<result<>> count_in(node& self, agents::field<counter> viewed_state::* member) {
        auto hits = self.open_agent<viewed_state>("7").*member;
        const auto increment = [](auto count) {
            count.increment();
        };
        co_return co_await hits.update(increment);
    }

    void write(const std::function<net::task<result<>>(node&)>& update) {
        thread.call(update).get().throw_if_failed();
        thread.flush().throw_if_failed();
    }

    node_thread thread{lone_options(), agents::schema().add<viewed_state>("viewed"), quiet()};
};

BOOST_FIXTURE_TEST_CASE(a_flush_shows_the_update_of_a_field_in_every_tier, field_lab) {
    for (const number member :
         {&viewed_state::scratch, &viewed_state::shared, &viewed_state::agreed, &viewed_state::cached}) {
        const view<int> early = thread.view_of(member, "7");
        BOOST_TEST(!early.read().exists());
        for (int next = 1; next <= 5; ++next) {
            write([&](node& self) { return assign(self, member, next); });
            const auto shown = early.read();
            BOOST_TEST(*shown == next);
        }
        const view<int> late = thread.view_of(member, "7");
        const auto shown = late.read();
        BOOST_TEST(*shown == 5);
    }
    BOOST_TEST(
        (error_of([&] { return thread.view_of(&viewed_state::shared, ""); }) == errc::invalid_options));
}

BOOST_FIXTURE_TEST_CASE(a_view_follows_a_crdt_in_every_tier, field_lab) {
    for (const auto member : {&viewed_state::own_hits, &viewed_state::hits, &viewed_state::agreed_hits}) {
        const view<counter> hits = thread.view_of(member, "7");
        for (const int expected : {1, 2}) {
            write([&](node& self) { return count_in(self, member); });
            BOOST_TEST(hits->value() == expected);
        }
    }
}

BOOST_FIXTURE_TEST_CASE(a_viewed_field_expires_while_its_node_is_busy, field_lab) {
    const view<int> brief = thread.view_of(&viewed_state::brief, "7");
    write([](node& self) { return assign(self, &viewed_state::brief, 1); });
    const blockade busy(thread);
    BOOST_TEST(eventually([&] { return !brief.read().exists(); }));
}

BOOST_AUTO_TEST_CASE(a_view_starts_with_the_last_commit_after_a_restart) {
    const net::testing::temporary_folder folder;
    node_options options = field_lab::lone_options();
    options.directory = folder.path();
    options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
        64UL * 1024;
    const auto schema = agents::schema().add<viewed_state>("viewed");
    {
        node_thread first(options, schema, quiet());
        first.wait_until_caught_up();
        first.call([](node& self) { return self.admin().bootstrap(); }).get();
        for (int next = 1; next <= 3; ++next) {
            const auto assign = [next](node& self) {
                return field_lab::assign(self, &viewed_state::agreed, next);
            };
            BOOST_REQUIRE(first.call(assign).get());
        }
    }
    node_thread second(options, schema, quiet());
    const view<int> agreed = second.view_of(&viewed_state::agreed, "7");
    const auto shown = agreed.read();
    BOOST_TEST(*shown == 3);
}

BOOST_AUTO_TEST_CASE(a_view_of_a_consensus_field_opens_from_the_disk_without_a_quorum) {
    const auto schema = agents::schema().add<viewed_state>("viewed");
    const net::testing::temporary_folder folders[2];
    const auto with_disk = [](node_options options, const std::string& path) {
        options.members = {1, 2};
        options.bootstrap_expect = 2;
        options.field_shards = 2;
        options.directory = path;
        options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
            64UL * 1024;
        return options;
    };
    const auto assign = [](node_thread& on, int value, net::nanoseconds timeout) {
        const auto set = [=](node& self) {
            return (self.open_agent<viewed_state>("7").*&viewed_state::agreed).set(value, timeout);
        };
        return on.call(set).get().is_ok();
    };
    const node_options options = with_disk(options_of(1), folders[0].path());
    {
        node_thread first(options, schema, quiet());
        {
            node_thread second(with_disk(options_beside(first), folders[1].path()), schema, quiet());
            BOOST_REQUIRE(eventually([&] { return assign(second, 3, 1s); }));
            // With a leader, a view starts with the last commit.
            const view<int> fresh = first.view_of(&viewed_state::agreed, "7");
            const auto shown = fresh.read();
            BOOST_TEST(*shown == 3);
        }
        BOOST_TEST(!assign(first, 4, 20ms));
    }
    node_thread alone(options, schema, quiet());
    for (const call_options& wanted : {call_options(30s), call_options(consistency_level::local, 30s)}) {
        const view<int> agreed = alone.view_of(&viewed_state::agreed, "7", wanted);
        const auto shown = agreed.read();
        BOOST_TEST(*shown == 3);
    }
    const call_options fresh(consistency_level::majority, 20ms);
    BOOST_TEST(error_of([&] { return alone.view_of(&viewed_state::agreed, "7", fresh); }) ==
               errc::unavailable);
    BOOST_TEST(error_of([&] { return alone.view_of(&viewed_state::shared, "7", fresh); }) ==
               errc::invalid_options);
}

BOOST_AUTO_TEST_CASE(a_view_of_a_consensus_field_is_refused_without_its_group) {
    node_thread one(field_lab::lone_options(), agents::schema().add<viewed_state>("viewed"), quiet());
    BOOST_TEST(error_of([&] { return one.view_of(&viewed_state::agreed, "7", 20ms); }) == errc::unavailable);
}

BOOST_AUTO_TEST_CASE(a_subscription_may_end_on_any_thread_or_outlive_its_node) {
    std::atomic<int> calls = 0;
    subscription lasting;
    subscription once;
    field_lab lab;
    const auto watch = [&](const std::function<void(int)>& callback) {
        return lab.thread.subscribe(
            [&](node& self) { return self.open_agent<viewed_state>("7").scratch.on_change(callback); });
    };
    subscription brief = watch([&](int) { calls += 100; });
    once = watch([&](int) {
        once.end();
        calls += 10;
    });
    lasting = watch([&](int) { ++calls; });
    for (int next = 1; next <= 2; ++next) {
        lab.write([&](node& self) { return field_lab::assign(self, &viewed_state::scratch, next); });
        BOOST_TEST(eventually([&] { return calls % 10 == next; }));
        brief.end();
    }
    lab.thread.stop();
    BOOST_TEST(calls == 112);
    BOOST_TEST(error_of([&] { return watch([](int) {}); }) == errc::stopping);
}

BOOST_AUTO_TEST_CASE(a_kept_agent_is_released_even_if_the_node_fails) {
    node_options options = field_lab::lone_options();
    options.directory = "/dev/null/data";
    std::optional<agents::agent<viewed_state>> kept;
    thread_options hooks = quiet();
    hooks.before_run = [&](node& self) {
        kept.emplace(self.open_agent<viewed_state>("7"));
    };
    hooks.after_run = [&](node&) {
        kept.reset();
    };
    node_thread one(options, agents::schema().add<viewed_state>("viewed"), hooks);
    BOOST_CHECK_THROW(one.wait_until_caught_up(), std::system_error);
    BOOST_TEST(!kept);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
