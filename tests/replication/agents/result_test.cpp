// Objects and fields report the same failure with the same outcome and error code.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/result.hpp>

#include "../shared_types.hpp"
#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

BOOST_AUTO_TEST_SUITE(results)

namespace {

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;
using agents::policy;

struct one_of_each {
    agents::field<int> own{policy::local};
    agents::field<int> brief{policy::cache_data};
    agents::field<int> shared{policy::crdt};
    agents::field<int> agreed{policy::consensus};
};

struct result_lab : testing::any_state_lab {
    result_lab() : any_state_lab(3, declare) {}

    static void declare(agents::schema& kinds) {
        type_registry types;
        types.add<crdt::pn_counter>("counter", 1);
        kinds = agents::schema(std::move(types));
        kinds.add<one_of_each>("worker");
    }

    void isolate_first() {
        propagate();
        world.isolate(machine(1));
    }

    template <class Value>
    [[nodiscard]] bool ends(net::task<result<Value>> work, outcome expected, errc error) {
        const result<Value> found = await(1, std::move(work));
        BOOST_TEST_INFO(to_string(found) << ": " << found.error.message());
        return found.outcome == expected && found.error == error && !found.reason.empty();
    }

    template <class Value>
    [[nodiscard]] bool throws_invalid_options(net::task<result<Value>> work) {
        try {
            (void)await(1, std::move(work));
        } catch (const std::system_error& e) {
            return e.code() == errc::invalid_options;
        }
        return false;
    }

    agents::agent<one_of_each>& fields = open<one_of_each>(1);
};

constexpr auto count_up = [](auto count) {
    count.increment();
};

} // namespace

BOOST_AUTO_TEST_CASE(value_or_throw_throws_the_error_of_a_failure) {
    BOOST_TEST(result<int>::ok(3).value_or_throw() == 3);
    const result<int> failed = result<>::rejected(errc::busy, "try later");
    BOOST_TEST(to_string(failed) == "rejected: try later");
    BOOST_CHECK_EXCEPTION((void)failed.value_or_throw(), std::system_error,
                          [](const std::system_error& e) { return e.code() == errc::busy; });
}

BOOST_FIXTURE_TEST_CASE(a_write_that_misses_its_level_is_unconfirmed_and_stays, result_lab) {
    isolate_first();
    auto hits = node(1).open<crdt::pn_counter>("hits");
    BOOST_TEST(ends(hits.update(count_up, call_options(consistency_level::all, 10ms)), outcome::unconfirmed,
                    errc::level_not_met));
    BOOST_TEST(ends(fields.shared.set(1, call_options(consistency_level::all, 10ms)), outcome::unconfirmed,
                    errc::level_not_met));
    BOOST_TEST(hits.read().value() == 1);
    BOOST_TEST(value_of(1, fields.shared.read()) == 1);
}

BOOST_FIXTURE_TEST_CASE(a_read_that_cannot_be_answered_is_rejected_and_does_not_throw, result_lab) {
    BOOST_TEST(ends(fields.shared.read(1us), outcome::rejected, errc::not_ready));
    BOOST_TEST(ends(fields.snapshot(1us), outcome::rejected, errc::not_ready));
    isolate_first();
    BOOST_TEST(ends(node(1).read_barrier(call_options(consistency_level::all, 10ms)), outcome::rejected,
                    errc::level_not_met));
    BOOST_TEST(ends(fields.shared.read(call_options(consistency_level::all, 10ms)), outcome::rejected,
                    errc::level_not_met));
    BOOST_TEST(ends(fields.agreed.read(10ms), outcome::rejected, errc::unavailable));
}

BOOST_FIXTURE_TEST_CASE(a_node_outside_the_group_does_not_show_its_fields_as_empty, result_lab) {
    propagate();
    world.cut(machine(1), machine(2));
    world.cut(machine(1), machine(3));
    machine(2).here().spawn(node(2).agents().group().force_bootstrap());
    apply(2, open<one_of_each>(2).agreed.set(5, 30s));
    BOOST_TEST(ends(fields.snapshot(1s), outcome::rejected, errc::unavailable));
    BOOST_TEST(ends(fields.describe(call_options(consistency_level::local, 1s)), outcome::rejected,
                    errc::unavailable));
    BOOST_TEST(ends(node(1).agents().list<one_of_each>("", "", 9, call_options(consistency_level::local, 1s)),
                    outcome::rejected, errc::unavailable));
    world.heal(machine(1), machine(2));
    world.heal(machine(1), machine(3));
    BOOST_TEST(value_of(1, fields.snapshot(30s))[&one_of_each::agreed] == 5);
}

BOOST_AUTO_TEST_CASE(consensus_fields_on_a_disk_need_the_directory_of_the_node) {
    net::loop here;
    node_options options = testing::test_cluster::options(1);
    options.listen = {};
    options.raft.directory = "unused";
    const auto start = [&] {
        const node self(here, options, agents::schema().add<one_of_each>("worker"));
    };
    BOOST_TEST(testing::says(testing::error_of(start), {"worker.agreed", "node_options::directory"}));
}

BOOST_FIXTURE_TEST_CASE(a_refused_write_is_rejected_with_its_cause, result_lab) {
    propagate();
    auto oversized = node(1).open<crdt::pn_counter>(std::string(2'000'000, 'k'));
    BOOST_TEST(ends(oversized.update(count_up, call_options(consistency_level::all, 1s)), outcome::rejected,
                    errc::limit_exceeded));
    BOOST_TEST(oversized->value() == 0);
    BOOST_TEST(ends(fields.brief.persist(), outcome::rejected, errc::invalid_request));
    BOOST_TEST(ends(fields.agreed.set(1, 10ms), outcome::rejected, errc::unavailable));
}

BOOST_FIXTURE_TEST_CASE(an_option_that_a_field_cannot_honour_throws_and_changes_nothing, result_lab) {
    bootstrap();
    apply(1, fields.own.set(1));
    apply(1, fields.shared.set(1));
    apply(1, fields.agreed.set(1));
    BOOST_TEST(throws_invalid_options(fields.own.set(2, consistency_level::all)));
    BOOST_TEST(throws_invalid_options(fields.own.remove(consistency_level::all)));
    BOOST_TEST(throws_invalid_options(fields.own.expire_after(0s, consistency_level::all)));
    BOOST_TEST(throws_invalid_options(fields.shared.set(2, consistency_level::nodes(4))));
    BOOST_TEST(throws_invalid_options(fields.agreed.set(2, consistency_level::all)));
    BOOST_TEST(throws_invalid_options(fields.remove(consistency_level::nodes(4))));
    causal_token token;
    const call_options session(consistency_level::local, 1s, &token);
    BOOST_TEST(throws_invalid_options(node(1).agents().list<one_of_each>("", "", 9, session)));
    BOOST_TEST(
        throws_invalid_options(node(1).agents().list<one_of_each>("", "", 9, consistency_level::nodes(4))));
    const auto seen = value_of(1, fields.snapshot());
    BOOST_TEST(
        (seen[&one_of_each::own] == 1 && seen[&one_of_each::shared] == 1 && seen[&one_of_each::agreed] == 1));
}

BOOST_FIXTURE_TEST_CASE(a_consensus_field_is_read_at_the_levels_of_a_kv, result_lab) {
    bootstrap();
    apply(1, fields.agreed.set(1));
    for (const consistency_level level :
         {consistency_level::all, consistency_level::nodes(1), consistency_level::majority.durable(),
          consistency_level::local.durable()}) {
        BOOST_TEST(throws_invalid_options(fields.agreed.read(level)));
    }
    BOOST_TEST(value_of(1, fields.agreed.read(consistency_level::local)) == 1);
    BOOST_TEST(value_of(1, fields.agreed.read(consistency_level::majority)) == 1);
    BOOST_TEST(value_of(1, fields.snapshot(consistency_level::all))[&one_of_each::agreed] == 1);
}

BOOST_FIXTURE_TEST_CASE(a_session_sees_its_writes_to_all_shared_fields_of_an_agent, result_lab) {
    bootstrap();
    causal_token token;
    const call_options session(consistency_level::local, 1s, &token);
    auto& elsewhere = open<one_of_each>(3);
    world.isolate(machine(3));
    apply(1, fields.agreed.set(2, session));
    BOOST_TEST(!await(3, elsewhere.snapshot(session)), "this node's copy lacks the commit");
    world.rejoin(machine(3));
    propagate();
    apply(1, fields.shared.set(1, session));
    const auto seen = value_of(3, elsewhere.snapshot(session));
    BOOST_TEST((seen[&one_of_each::shared] == 1 && seen[&one_of_each::agreed] == 2));
    BOOST_TEST(value_of(3, elsewhere.describe(session)).last_modified.has_value());
}

BOOST_AUTO_TEST_SUITE_END()
