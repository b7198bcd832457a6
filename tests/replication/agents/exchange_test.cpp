// Tests the protocols of fields with policies, between nodes on simulated machines.
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/inspection.hpp>

#include "../../support/test_cluster.hpp"
#include "../telemetry/scrape.hpp"
#include "agents/exchange/conflict_server.hpp"
#include "agents/exchange/schema_exchange.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::agents {

BOOST_AUTO_TEST_SUITE(state_exchange)

namespace {

using namespace std::chrono_literals;

using ids = std::vector<node_id>;

bool has_text(std::string_view text, std::string_view part) {
    return text.contains(part);
}

/// Records decisions. Each task takes `delay`, and then throws if `is_broken`.
struct scripted_source final : conflict_source {
    net::task<std::vector<field_conflict>> conflicts() override {
        co_await work();
        co_return listed;
    }

    net::task<replication::result<>> resolve(std::string field, std::string agent, std::uint64_t ticket,
                                             std::size_t write) override {
        co_await work();
        decisions.push_back(field + " " + agent + " " + std::to_string(ticket) + " " + std::to_string(write));
        co_return result;
    }

    net::task<> work() {
        most_at_once = std::max(most_at_once, ++at_once);
        const scope_exit leave([this] { --at_once; });
        co_await net::sleep_for(delay);
        if (is_broken) {
            throw std::runtime_error("the source is broken");
        }
    }

    std::vector<field_conflict> listed;
    replication::result<> result;
    net::nanoseconds delay = 1ms;
    bool is_broken = false;
    std::vector<std::string> decisions;
    int at_once = 0;
    int most_at_once = 0;
};

struct agent_process {
    agent_process(node& running, const std::vector<field_description>& fields, conflict_source& source)
        : self(running), server(source), owned_schema(std::make_shared<schema_exchange>(fields)) {
        self.admin().add_service(owned_schema);
        server.serve(self.rpc());
    }

    node& self;
    conflict_server server;
    std::shared_ptr<schema_exchange> owned_schema;
    schema_exchange& schema = *owned_schema;
};

/// A node with the protocols. Changes of `fields` take effect at the next start of its process.
struct agent_host {
    testing::test_node& site;
    std::vector<field_description> fields;
    scripted_source source = {};
    agent_process* running = nullptr;

    agent_process* operator->() const noexcept { return running; }

    /// Counts the errors in the log that contain `part`, or else the other records that do.
    [[nodiscard]] std::size_t count_lines(std::string_view part, bool are_errors) const {
        std::size_t count = 0;
        for (std::size_t line = 0; line < site.said.size(); ++line) {
            const bool is_error = has_text(site.events[line], R"("level":"error")");
            count += is_error == are_errors && has_text(site.said[line], part) ? 1 : 0;
        }
        return count;
    }

    [[nodiscard]] std::size_t errors(std::string_view part = "") const { return count_lines(part, true); }

    [[nodiscard]] std::size_t infos(std::string_view part) const { return count_lines(part, false); }
};

class exchange_lab : public testing::test_cluster {
public:
    ~exchange_lab() { shut_down(); }

    /// Adds a node that dials all earlier ones. Its process starts when time passes.
    agent_host& add_host(std::vector<field_description> fields = {}) {
        agent_host& host = hosts_.emplace_back(agent_host{add(), std::move(fields)});
        host.site.types = {};
        host.site.on_start = [&host](node& self) {
            host.running = &host.site.keep<agent_process>(self, host.fields, host.source);
        };
        return host;
    }

    void restart_and_link(const agent_host& host) {
        restart_at_once(host.site);
        world.run_for(5s);
    }

private:
    std::deque<agent_host> hosts_;
};

const field_description raft_settings{"worker.settings", "configuration", "consensus"};
const field_description merged_settings{"worker.settings", "configuration", "crdt"};
const field_description request_count{"worker.requests", "pn_counter", "crdt"};

} // namespace

// --- Schemas.

BOOST_AUTO_TEST_CASE(nodes_with_the_same_fields_know_each_other_and_have_no_dispute) {
    exchange_lab here;
    agent_host& one = here.add_host({raft_settings, request_count});
    agent_host& two = here.add_host({request_count, raft_settings});
    agent_host& three = here.add_host({request_count, raft_settings});
    here.await([&] { return two.site.is_running(); }, 1s);
    BOOST_TEST(two->schema.members() == ids{2});
    BOOST_TEST(!two->schema.knows_members());

    here.world.run_for(5s);
    BOOST_TEST(one->schema.has_links());
    BOOST_TEST((two->schema.members() == ids{1, 2, 3} && two->schema.knows_members()));
    BOOST_TEST((one->schema.disputes().empty() && one->schema.why_disputed(0).empty() && one.errors() == 0));

    here.world.kill(three.site.machine());
    here.world.run_for(1s);
    BOOST_TEST((one->schema.members() == ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_met_none_of_its_peers_does_not_take_itself_for_the_only_member) {
    exchange_lab here;
    const agent_host& one = here.add_host({request_count});
    agent_host& two = here.add_host({request_count});
    two.site.options.life.starts_leniently = true;
    here.world.isolate(two.site.machine());
    here.world.run_for(15s);
    BOOST_TEST_REQUIRE(!two->self.is_loading());
    BOOST_TEST(!two->schema.knows_members());

    here.world.rejoin(two.site.machine());
    here.world.run_for(15s);
    BOOST_TEST((one->schema.knows_members() && two->schema.knows_members()));
}

BOOST_AUTO_TEST_CASE(a_field_is_disputed_if_it_differs_or_is_missing_unless_it_is_local_everywhere) {
    exchange_lab here;
    agent_host& one = here.add_host({{"w.same", "int", "crdt"},
                                     {"w.type", "int", "crdt"},
                                     {"w.policy", "int", "crdt"},
                                     {"w.only_one", "int", "crdt"},
                                     {"w.local", "int", "local", true},
                                     {"w.local_on_one", "int", "local", true},
                                     {"w.shared_on_two", "int", "local", true}});
    agent_host& two = here.add_host({{"w.same", "int", "crdt"},
                                     {"w.type", "string", "crdt"},
                                     {"w.policy", "int", "consensus"},
                                     {"w.only_two", "int", "crdt"},
                                     {"w.local", "string", "local, ttl", true},
                                     {"w.shared_on_two", "int", "crdt"}});
    here.world.run_for(5s);

    const std::vector<std::string> expected{"w.only_one", "w.only_two", "w.policy", "w.shared_on_two",
                                            "w.type"};
    for (agent_host* const host : {&one, &two}) {
        std::vector<std::string> found;
        for (const dispute& each : (*host)->schema.disputes()) {
            found.push_back(each.field);
            BOOST_TEST(each.node == 3 - host->site.options.id);
            BOOST_TEST(host->errors(each.reason) == 1U);
        }
        BOOST_TEST(found == expected, boost::test_tools::per_element());
        for (std::size_t field = 0; field < host->fields.size(); ++field) {
            BOOST_TEST((*host)->schema.is_disputed(field) ==
                       (std::ranges::count(expected, host->fields[field].name) == 1));
        }
    }
    BOOST_TEST(
        one->schema.why_disputed(2) ==
        "field w.policy is disputed: node 1 declares it as int (crdt), but node 2 declares it as int "
        "(consensus). Give both nodes the same declaration and restart the one that you change, or remove "
        "one of them from the members");
    BOOST_TEST(has_text(one->schema.why_disputed(3), "but node 2 does not declare it"));
    BOOST_TEST(replication::testing::scrape(one->self).value("phoenix_state_disputes") == 5);
    BOOST_TEST(one->self.status().links.size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_dispute_outlasts_the_link_and_ends_when_the_peer_announces_the_same_field) {
    exchange_lab here;
    agent_host& one = here.add_host({raft_settings});
    agent_host& two = here.add_host({merged_settings});
    here.world.run_for(5s);
    here.world.kill(two.site.machine());
    here.world.run_for(60s);
    BOOST_TEST((one->schema.is_disputed(0) && !one->schema.has_links()));
    here.restart_and_link(two);
    BOOST_TEST((one->schema.is_disputed(0) && two->schema.is_disputed(0)));
    BOOST_TEST(one.errors("worker.settings is disputed") == 1U);
    BOOST_TEST(one.infos("about field worker.settings has ended") == 0U);

    two.fields = {raft_settings};
    here.restart_and_link(two);
    BOOST_TEST((!one->schema.is_disputed(0) && !two->schema.is_disputed(0)));
    BOOST_TEST(one.infos("the dispute with node 2 about field worker.settings has ended") == 1U);
}

BOOST_AUTO_TEST_CASE(a_dispute_ends_when_the_last_node_that_disagrees_is_no_longer_a_member) {
    exchange_lab here;
    agent_host& one = here.add_host({raft_settings});
    agent_host& two = here.add_host({merged_settings});
    agent_host& three = here.add_host();
    here.world.run_for(5s);
    here.world.kill(two.site.machine());
    here.world.kill(three.site.machine());
    here.world.run_for(60s);
    const auto forget = [&](node_id gone) {
        return here.await(
            one.site, one->self.admin().remove_member(gone, departure::with_loss, 1s, removal_mode::forced));
    };
    BOOST_TEST_REQUIRE(forget(2).is_ok());
    here.world.run_for(1ms);
    BOOST_TEST((one->schema.is_disputed(0) && has_text(one->schema.why_disputed(0), "node 3 does not")));
    BOOST_TEST_REQUIRE(forget(3).is_ok());
    here.world.run_for(1ms);
    BOOST_TEST((!one->schema.is_disputed(0) && one->schema.members() == ids{1}));
    BOOST_TEST(one.infos("about field worker.settings has ended") == 2U);
}

BOOST_AUTO_TEST_CASE(the_log_counts_the_disputes_that_it_does_not_name) {
    std::vector<field_description> many;
    for (std::size_t number = 0; number < schema_exchange::logged_max + 100; ++number) {
        many.push_back({"w.field" + std::to_string(number), "int", "crdt"});
    }
    exchange_lab here;
    agent_host& one = here.add_host();
    here.add_host(many);
    here.world.run_for(5s);
    BOOST_TEST(one->schema.disputes().size() == many.size());
    BOOST_TEST(one.errors("is disputed") == schema_exchange::logged_max);
    BOOST_TEST(one.errors("further fields in dispute with node 2: 100") == 1U);
}

BOOST_AUTO_TEST_CASE(fields_that_cannot_be_announced_are_refused_at_the_start) {
    const auto error_of = [](std::vector<field_description> fields) {
        try {
            const schema_exchange schema(std::move(fields));
        } catch (const std::system_error& e) {
            return e.code();
        }
        return std::error_code();
    };
    BOOST_TEST((error_of({raft_settings, request_count, merged_settings}) == errc::invalid_options));
    BOOST_TEST((error_of({{"w.large", std::string(200'000, 't'), "crdt"}}) == errc::limit_exceeded));
}

// --- Conflicts.

namespace {

struct conflict_lab : exchange_lab {
    conflict_lab() { world.run_for(1s); }

    net::task<conflict_client> visit() {
        conflict_client client(one.site.machine().here(), visitor);
        co_await client.connect(net::endpoint::loopback_v4(7000));
        co_return client;
    }

    net::task<conflict_list> list() {
        conflict_client client = co_await visit();
        co_return co_await client.list();
    }

    net::task<std::string> resolve() {
        conflict_client client = co_await visit();
        const result<> result = co_await client.resolve("worker.owner", "w1", 77, 1);
        co_return to_string(result);
    }

    /// Sends two requests without waiting for a reply.
    net::task<std::string> ask_twice() {
        admin_client hasty(one.site.machine().here(),
                           {.cluster = visitor.cluster, .secret = visitor.secret, .deadline = 100ms});
        co_await hasty.connect(net::endpoint::loopback_v4(7000));
        const codec::rpc_body request = codec::encode(codec::conflict_request{});
        const std::string first = co_await failure_of(hasty.call(conflicts_method, request));
        BOOST_TEST(has_text(first, "deadline"), first);
        const auto second = co_await hasty.call(conflicts_method, request);
        co_return second.reason;
    }

    template <class Result>
    static net::task<std::string> failure_of(net::task<Result> work) {
        try {
            [[maybe_unused]] const Result ignored = co_await std::move(work);
        } catch (const std::system_error& e) {
            co_return e.what();
        }
        co_return "no failure";
    }

    agent_host& one = add_host();
    admin_options visitor{.cluster = one.site.options.cluster, .secret = one.site.options.secret};
};

field_conflict conflict_of(std::string agent, std::string value) {
    return {"worker.owner",
            std::move(agent),
            77,
            "manual",
            {{1, {10, 2}, "ann"}, {2, {11, 0}, std::move(value)}}};
}

} // namespace

BOOST_AUTO_TEST_CASE(an_admin_client_lists_and_resolves_conflicts_without_becoming_a_member) {
    conflict_lab here;
    here.one.source.listed = {conflict_of("w1", "bob")};
    const conflict_list found = here.await(here.one.site, here.list());
    BOOST_TEST_REQUIRE((found.conflicts.size() == 1U && found.omitted == 0U));
    const field_conflict& first = found.conflicts[0];
    BOOST_TEST((first.field == "worker.owner" && first.agent == "w1" && first.ticket == 77U));
    BOOST_TEST_REQUIRE((first.reason == "manual" && first.writes.size() == 2U));
    BOOST_TEST((first.writes[0].time == crdt::timestamp{10, 2}));
    BOOST_TEST((first.writes[1].node == 2U && first.writes[1].value == "bob"));

    for (const result<>& each :
         {result<>{}, result<>::unconfirmed(errc::level_not_met, "few copies"),
          result<>::rejected(errc::conflict, "stale"), result<>::unknown(errc::unavailable, "no leader")}) {
        here.one.source.result = each;
        BOOST_TEST(here.await(here.one.site, here.resolve()) == to_string(each));
    }
    BOOST_TEST(here.one.source.decisions.at(0) == "worker.owner w1 77 1");
    BOOST_TEST(here.one->schema.members() == ids{1});
}

BOOST_AUTO_TEST_CASE(a_long_list_is_cut_to_the_size_of_a_frame_and_counts_the_rest) {
    conflict_lab here;
    std::string long_value;
    for (int letter = 0; letter < 1000; ++letter) {
        long_value += "\xc3\xa4";
    }
    here.one.source.listed.assign(1000, conflict_of("w1", long_value));
    here.one.source.listed[0].agent.assign(conflict_server::list_bytes_max, 'a');
    const conflict_list found = here.await(here.one.site, here.list());
    BOOST_TEST_REQUIRE((found.conflicts.size() > 300U && found.conflicts.size() < 512U));
    BOOST_TEST(found.conflicts.size() + found.omitted == 1000U);
    BOOST_TEST(found.conflicts[0].writes[1].value == long_value.substr(0, 508) + "...");

    codec::limits& frames = here.one.site.options.tuning.delta.frames;
    frames.frame_bytes_max = 1024;
    here.one.site.options.tuning.store.key_bytes_max = frames.key_bytes_max = 64;
    here.restart(here.one.site);
    here.world.run_for(1s);
    BOOST_TEST(here.await(here.one.site, here.list()).omitted == 999U);
}

BOOST_AUTO_TEST_CASE(requests_are_served_one_at_a_time) {
    conflict_lab here;
    here.one.source.delay = 6s;
    const auto first = here.spawn(here.one.site, here.resolve());
    const auto second = here.spawn(here.one.site, here.resolve());
    BOOST_TEST((here.await(first) == "ok" && here.await(second) == "ok"));
    BOOST_TEST(here.one.source.most_at_once == 1);
}

BOOST_AUTO_TEST_CASE(the_server_outlasts_a_failing_source_and_admin_clients_that_leave_or_do_not_wait) {
    conflict_lab here;
    here.one.source.is_broken = true;
    BOOST_TEST(here.await(here.one.site, here.resolve()) == "unknown: the source is broken");
    BOOST_TEST(has_text(here.await(here.one.site, conflict_lab::failure_of(here.list())),
                        "node 1 cannot list its conflicts: the source is broken"));
    here.one.source.is_broken = false;

    here.one.source.delay = 1h;
    BOOST_TEST(here.await(here.one.site, here.resolve()).starts_with("unknown: the deadline passed"));
    BOOST_TEST(has_text(here.await(here.one.site, here.ask_twice()), "wait for a reply"));
    // The server works for one admin client, so the next one leaves while its request is in the queue.
    here.spawn(here.one.site, here.resolve());
    here.world.run_for(1s);
    here.visitor.deadline = 1s;
    BOOST_TEST(here.await(here.one.site, here.resolve()).starts_with("unknown: the node did not answer"));

    here.one.source.delay = 1ms;
    here.visitor.deadline = 20s;
    BOOST_TEST(here.await(here.one.site, here.resolve()) == "ok");
    BOOST_TEST(here.one.source.decisions.size() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents
