// A release that would misread the existing data is refused, and changes nothing.
#include <phoenix/replication/client.hpp>

#include "../node/sim_client.hpp"
#include "cluster/format_catalog.hpp"
#include "release_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <string>

namespace phoenix::replication::agents::releases {

BOOST_AUTO_TEST_SUITE(refused_releases_test)

BOOST_AUTO_TEST_CASE(a_new_member_does_not_inherit_the_position_of_an_abandoned_one) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({3}, with_features<wider::feature>());
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(
        says(lab.refusal_of(1, with_features<rival::feature>()), {"percent", "priority", "renamed()"}));
    lab.at(1).options.directory = "";
    lab.deploy({1}, with_features<rival::feature>());
    BOOST_TEST(lab.node(1).is_loading());
    BOOST_TEST(lab.at(2).has_said("renamed()"));
}

BOOST_AUTO_TEST_CASE(the_members_that_a_client_has_written_are_remembered) {
    using wide_map = features<wider::feature>;
    release_lab lab(with_features<first::feature>());
    accept_client_writes<features<first::feature>>(lab.node(1));
    schema wide;
    with_features<wider::feature>()(wide);
    testing::sim_client guest(lab.world, wide.types());
    guest.catch_up();
    BOOST_TEST(guest.succeeds(guest->open<wide_map>("all").update(
        wide_map::operations::put{"dark", wider::feature{true, 20}, {}})));
    BOOST_TEST(says(lab.refusal_of(2, with_features<rival::feature>()), {"percent", "priority"}));
}

BOOST_AUTO_TEST_CASE(an_incompatible_release_is_refused_at_the_start_and_changes_no_file) {
    release_lab lab(with_features<first::feature>());
    lab.bootstrap();
    lab.put(3, "dark", first::feature{true});
    BOOST_TEST(says(lab.refusal_of(3, with_features<second::feature>()),
                    {"type features", "on (bool)", "percent (int32)", "add a conversion"}));
    BOOST_TEST(says(lab.refusal_of(3, with_features<second::feature>(2)),
                    {"type features", "has version 1", "no conversion"}));
    BOOST_TEST(says(lab.refusal_of(3, [](schema&) {}), {"version 1 of the type features"}));
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(lab.get<first::feature>(3, "dark").on);
}

BOOST_AUTO_TEST_CASE(an_incompatible_newcomer_keeps_loading_and_harms_nobody) {
    for (const std::uint32_t number : {1, 2}) {
        release_lab lab(with_features<first::feature>(), false);
        lab.at(3).options.directory = "/";
        lab.deploy({3}, with_features<second::feature>(number));
        lab.world.run_for(15s);
        BOOST_TEST(lab.node(3).is_loading());
        BOOST_TEST(lab.at(3).has_said("keeps loading, because its release is incompatible"));
        BOOST_TEST(lab.at(1).has_said("incompatible releases: type features"));
        lab.put(1, "dark", first::feature{true});
        lab.deploy({1, 3}, with_features<first::feature>());
        BOOST_TEST(lab.get<first::feature>(3, "dark").on);
        BOOST_TEST(!lab.node(1).is_loading());
    }
}

/// The policy with which the next schema declares `number`.
policy declared_policy;

struct one_number {
    field<int> number{runtime_policy(declared_policy)};
};

[[nodiscard]] release with_policy(const policy& chosen) {
    return [chosen](schema& kinds) {
        declared_policy = chosen;
        kinds.add<one_number>("worker");
    };
}

/// Only their tiers tell these apart.
constexpr std::array all_tiers{policy::local, policy::crdt.on_all_nodes(), policy::persistent.on_all_nodes(),
                               policy::consensus.with_ttl(1h), policy::cache};

[[nodiscard]] std::string tier_of(const policy& chosen) {
    return "tier=" + std::string(to_string(chosen.consistency()));
}

BOOST_AUTO_TEST_CASE(a_release_with_another_tier_is_refused_at_the_start_and_loses_nothing) {
    for (const policy& before : all_tiers) {
        release_lab lab(with_policy(before), true, 1);
        lab.bootstrap();
        lab.propagate();
        lab.apply(1, lab.open<one_number>(1).number.set(5));
        for (const policy& after : all_tiers) {
            if (after != before) {
                BOOST_TEST(says(lab.refusal_of(1, with_policy(after)),
                                {"worker.number", tier_of(before), tier_of(after), "new name"}));
            }
        }
        lab.deploy({1}, with_policy(before));
        const bool is_kept = before != policy::local && before != policy::cache;
        BOOST_TEST(lab.value_of(1, lab.open<one_number>(1).number.read()) == (is_kept ? 5 : 0));
    }
}

/// The strategy of the next schema.
crdt::conflict::strategy<crdt::conflict::value> page_strategy;

struct one_page {
    field<crdt::conflict::value> page{policy::crdt, page_strategy};
};

BOOST_AUTO_TEST_CASE(a_release_that_would_merge_other_parts_of_a_value_is_refused) {
    namespace conflict = crdt::conflict;
    const auto with_strategy = [](const conflict::strategy<conflict::value>& chosen) {
        return [chosen](schema& kinds) {
            page_strategy = chosen;
            kinds.add<one_page>("worker");
        };
    };
    release_lab lab(with_strategy(conflict::map_merge()), true, 1);
    lab.apply(1, lab.open<one_page>(1).page.update([](conflict::value& page) { page = 100; }, 20s));
    for (const auto& other : {conflict::last_writer<conflict::value>(),
                              conflict::map_merge({.by_key = {{"visits", conflict::counter_merge()}}})}) {
        BOOST_TEST(says(lab.refusal_of(1, with_strategy(other)), {"worker.page", "new name"}));
    }
    lab.deploy({1}, with_strategy(conflict::map_merge()));
    BOOST_TEST((lab.value_of(1, lab.open<one_page>(1).page.read()) == conflict::value(100)));
}

BOOST_AUTO_TEST_CASE(a_node_without_a_disk_does_not_read_a_field_of_another_tier_as_empty) {
    for (const auto& [before, after] :
         {std::pair(policy::crdt, policy::consensus), std::pair(policy::consensus, policy::crdt),
          std::pair(policy::cache, policy::crdt), std::pair(policy::crdt, policy::local)}) {
        release_lab lab(with_policy(before), false);
        lab.bootstrap();
        lab.propagate();
        lab.apply(1, lab.open<one_number>(1).number.set(5));
        lab.deploy({3}, with_policy(after));
        lab.world.run_for(15s);
        BOOST_TEST((lab.node(3).is_loading() && lab.at(3).has_said(tier_of(before))));
        if (after != policy::local) {
            BOOST_TEST(!lab.await(3, lab.open<one_number>(3).number.read()));
        }
        lab.deploy({3}, with_policy(before));
        if (before != policy::cache) {
            BOOST_TEST(lab.value_of(3, lab.open<one_number>(3).number.read()) == 5);
        }
    }
}

struct with_retired_fields {
    field<int> number;
    field<int> shared{policy::crdt.with_factor(2)};
    field<counter> agreed{policy::consensus};
};

BOOST_AUTO_TEST_CASE(a_release_can_drop_fields) {
    release_lab lab([](schema& kinds) { kinds.add<with_retired_fields>("worker"); });
    lab.bootstrap();
    auto& old = lab.open<with_retired_fields>(1);
    lab.apply(1, old.number.set(5));
    lab.apply(1, old.shared.set(6));
    lab.apply(1, old.agreed.update([](auto count) { count.increment(); }));
    lab.deploy({1, 2, 3}, with_policy(policy::crdt));
    lab.apply(2, lab.open<one_number>(2).number.update([](int& number) { ++number; }));
    BOOST_TEST(lab.value_of(2, lab.open<one_number>(2).number.read()) == 6);
}

BOOST_AUTO_TEST_CASE(a_client_with_an_incompatible_shape_is_refused) {
    release_lab lab(with_features<first::feature>(), false);
    schema wrong;
    with_features<second::feature>()(wrong);
    schema wide;
    with_features<wider::feature>()(wide);
    const testing::sim_client refused(lab.world, wrong.types());
    const testing::sim_client accepted(lab.world, wide.types());
    lab.world.run_for(1s);
    BOOST_TEST(says(refused->status().last_failure, {"type features", "on (bool)"}));
    BOOST_TEST(accepted->status().is_current);
}

BOOST_AUTO_TEST_CASE(a_member_that_was_rolled_back_is_remembered) {
    release_lab lab(with_features<first::feature>());
    lab.deploy({3}, with_features<wider::feature>());
    lab.deploy({3}, with_features<first::feature>());
    BOOST_TEST(says(lab.refusal_of(1, with_conversion), {"would drop members", "percent:int32"}));

    format_catalog old;
    old.declare({"type t", 1, "s{a:bool}"});
    old.merge(std::vector<codec::data_format>{{"type t", 1, "s{a:bool,b:int32}", codec::format_stage::used}},
              "node 2");
    old.use();
    format_catalog other;
    other.declare({"type t", 1, "s{a:bool,c:string}"});
    BOOST_TEST(says(error_of([&] { other.merge(old.rows(), "node 1"); }), {"b (int32)", "c (string)"}));
}

BOOST_AUTO_TEST_CASE(no_peer_can_make_a_release_refuse_its_own_directory) {
    const std::string long_name(150'000, 'n');
    // The first shape of each list is that of the release. Each of the others fits those before it, once they are merged.
    const std::vector<std::vector<std::string>> histories{
        {"s{a:bool}", "s{x:bool,y:bool}", "s{x:bool,y:bool,a:bool}"},
        {"s{a:bool}", "s{a:?any}", "s{a:string,b:bool}"},
        {"p<s{},s{}>", "p<s{" + long_name + ":bool},s{}>", "p<s{},s{" + long_name + ":bool}>"},
        {"", "{{"}};
    for (const std::vector<std::string>& shapes : histories) {
        format_catalog running;
        running.declare({"type t", 1, shapes.front()});
        std::string error;
        for (const std::string& each : std::span(shapes).subspan(1)) {
            const codec::data_format row{"type t", 1, each, codec::format_stage::used};
            error = error_of([&] { running.merge({&row, 1}, "node 2"); });
        }
        BOOST_TEST(says(error, {"type t", "node 2"}));
        running.use();
        format_catalog restarted;
        restarted.declare({"type t", 1, shapes.front()});
        BOOST_CHECK_NO_THROW(restarted.restore(running.rows(), "/"));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::releases
