// Writes and reads with a consistency level, and causal tokens, on simulated machines.
#include <phoenix/net/error.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "../telemetry/scrape.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <list>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(levels_test)

namespace {

using namespace std::chrono_literals;

net::task<> store_text(net::task<result<acknowledgements>> work, std::optional<std::string>* result) {
    const auto found = co_await std::move(work);
    *result = found ? "level met: " + to_string(found.value) : found.reason;
}

/// Nodes 1 to `count`, which have caught up. Each dials all others, or only its predecessor in a line.
class levels_lab : public test_cluster {
public:
    struct shape {
        std::uint64_t count = 3;
        bool is_line = false;
        bool has_disks = false;
    };

    explicit levels_lab(const shape& settings) {
        for (node_id id = 1; id <= settings.count; ++id) {
            node_options& made = add(options(id, addresses(settings.count))).options;
            if (settings.is_line) {
                made.peers = id > 1 ? std::vector{at(id - 1).address()} : addresses(0);
            }
            made.directory = settings.has_disks ? "/" : "";
            made.tuning.durability.journal.segment_bytes = 16'384;
            made.tuning.durability.journal.sync_interval = 1h;
            made.tuning.durability.snapshot_after_bytes = 65'536;
        }
        if (settings.is_line) {
            cut_unnamed_links();
        }
        world.run_for(12s);
    }

    [[nodiscard]] std::uint64_t hits(node_id id) const { return counter(id)->value(); }

    [[nodiscard]] object<crdt::or_set<std::string>> guests(node_id id) const {
        return at(id)->open<crdt::or_set<std::string>>("guests");
    }

    [[nodiscard]] std::optional<std::string>& begin_write(node_id id, consistency_level wanted,
                                                          net::nanoseconds timeout) {
        const auto increment = [](auto& state, auto& here) {
            return state.increment(here, 1);
        };
        return begin(id, counter(id).update(increment, call_options(wanted, timeout)));
    }

    std::string write(node_id id, consistency_level wanted, net::nanoseconds timeout = 100ms) {
        return finish(begin_write(id, wanted, timeout));
    }

    /// Removes a guest on one node, and waits for the level.
    std::string remove(node_id id, const std::string& guest, consistency_level wanted) {
        const auto remove = [&](auto set) {
            set.remove(guest);
        };
        return finish(begin(id, guests(id).update(remove, call_options(wanted, 5ms))));
    }

    std::string read(node_id id, consistency_level wanted, net::nanoseconds timeout = 100ms) {
        return finish(begin(id, at(id)->read_barrier(call_options(wanted, timeout))));
    }

    /// Returns "reached", or the message of the error code. The token travels as text.
    std::string reach(node_id id, const causal_token& token) {
        const result<> reached = await(id, at(id)->reach(causal_token::parse(token.to_string()), 5s));
        return reached ? "reached" : reached.error.message();
    }

    std::string finish(const std::optional<std::string>& result) {
        await([&] { return result.has_value(); });
        return result.value_or("");
    }

    void power_cycle(node_id id) {
        restart_at_once(at(id), net::sim::ending::lost_power);
        await([&] { return at(id).is_running(); }, 1s);
    }

    void until_open(node_id id) {
        await([&] { return !at(id)->is_loading(); }, 20s);
    }

private:
    [[nodiscard]] object<crdt::grow_counter> counter(node_id id) const {
        return at(id)->open<crdt::grow_counter>("hits");
    }

    std::optional<std::string>& begin(node_id id, net::task<result<acknowledgements>> work) {
        std::optional<std::string>& result = results_.emplace_back();
        machine(id).here().spawn(store_text(std::move(work), &result));
        return result;
    }

    std::list<std::optional<std::string>> results_;
};

bool is_met(const std::string& result) {
    return result.starts_with("level met");
}

bool is_invalid_token(const std::system_error& e) {
    return e.code() == errc::invalid_token;
}

const std::string timed_out = make_error_code(net::errc::timed_out).message();

} // namespace

// --- Writes.

BOOST_AUTO_TEST_CASE(levels_count_members_rather_than_links_and_an_unmet_write_stays) {
    levels_lab lab({.count = 4});
    BOOST_TEST(lab.write(1, consistency_level::all) == "level met: acknowledged by 1, 2, 3, 4; missing none");
    lab.world.isolate(lab.machine(4));
    BOOST_TEST(lab.write(1, consistency_level::majority) == "level met: acknowledged by 1, 2, 3; missing 4");
    BOOST_TEST(lab.write(1, consistency_level::all) == "level not met: acknowledged by 1, 2, 3; missing 4");

    lab.world.isolate(lab.machine(3));
    lab.await([&] { return lab[1].links() == 1; }, 20s);
    BOOST_TEST(lab.write(1, consistency_level::majority) ==
               "level not met: acknowledged by 1, 2; missing 3, 4");
    BOOST_TEST(lab.write(1, consistency_level::local) == "level met: acknowledged by 1; missing 2, 3, 4");
    BOOST_TEST(is_met(lab.write(1, consistency_level::nodes(2))));
    BOOST_TEST(!is_met(lab.write(1, consistency_level::others(2))));

    lab.world.rejoin(lab.machine(4));
    BOOST_TEST(lab.world.run_until([&] { return lab.hits(4) == 7; }, 20s));
}

BOOST_AUTO_TEST_CASE(writes_and_reads_do_not_wait_for_the_periodic_reports) {
    levels_lab lab({});
    for (int round = 0; round < 3; ++round) {
        BOOST_TEST(is_met(lab.write(1, consistency_level::all, 1ms)));
        BOOST_TEST(is_met(lab.read(2, consistency_level::all, 1ms)));
    }
}

BOOST_AUTO_TEST_CASE(the_awaited_writes_of_a_turn_share_a_batch_and_each_waits_for_its_own) {
    levels_lab lab({.count = 2, .has_disks = true});
    const auto write_many = [&](consistency_level wanted) {
        std::vector<pending<result<acknowledgements>>> written;
        for (int number = 0; number < 20; ++number) {
            const auto increment = [](auto hits) {
                hits.increment();
            };
            auto hits = lab[1]->open<crdt::grow_counter>(std::to_string(number));
            written.push_back(lab.spawn(lab[1], hits.update(increment, call_options(wanted, 20ms))));
        }
        lab.world.run_for(30ms);
        return std::ranges::count_if(written, [](const auto& each) { return each->value().is_ok(); });
    };
    const std::uint64_t before = lab[1]->status().delta.batches_made;
    BOOST_TEST(write_many(consistency_level::all.durable()) == 20);
    BOOST_TEST(lab[1]->status().delta.batches_made - before == 2U);
    lab.partition({1});
    BOOST_TEST(write_many(consistency_level::all) == 0);
}

BOOST_AUTO_TEST_CASE(awaited_writes_to_one_key_do_not_wait_for_the_writes_of_other_nodes) {
    levels_lab lab({});
    lab.cut_link(2, 3);
    lab.write(2, consistency_level::nodes(2));
    lab.write(3, consistency_level::nodes(2));
    std::vector<const std::optional<std::string>*> written;
    for (int number = 0; number < 4; ++number) {
        written.push_back(&lab.begin_write(1, consistency_level::all, 20ms));
    }
    lab.world.run_for(30ms);
    for (const auto* const each : written) {
        BOOST_TEST(is_met(each->value()));
    }
}

BOOST_AUTO_TEST_CASE(a_waiting_write_notices_that_a_member_was_forgotten) {
    levels_lab lab({});
    lab.world.kill(lab.machine(3));
    lab.world.run_for(10s);
    const auto& result = lab.begin_write(1, consistency_level::all, 1h);
    lab.world.run_for(100ms);
    BOOST_TEST(!result.has_value());
    BOOST_TEST(lab.forget(lab[1], 3).is_ok());
    lab.world.run_for(1ms);
    BOOST_TEST(result.value_or("") == "level met: acknowledged by 1, 2; missing none");
}

BOOST_AUTO_TEST_CASE(a_node_that_has_met_none_of_its_peers_is_no_majority) {
    levels_lab lab({});
    lab.world.isolate(lab.machine(1));
    lab[1].options.life.starts_leniently = true;
    for (const std::vector<node_id>& members : {std::vector<node_id>(), {1, 2, 3}}) {
        lab[1].options.members = members;
        lab.power_cycle(1);
        lab.until_open(1);
        BOOST_TEST(
            lab.write(1, consistency_level::majority).contains("belongs to no cluster yet, and waits for"));
        BOOST_TEST(lab.read(1, consistency_level::all).contains("belongs to no cluster yet, and waits for"));
        BOOST_TEST(lab.hits(1) == 0U, "a rejected write is not made");
    }

    levels_lab lone({.count = 1});
    BOOST_TEST(lone.write(1, consistency_level::majority).contains("set bootstrap_expect to 1"));
    BOOST_TEST(is_met(lone.write(1, consistency_level::local)));
    lone[1].options.bootstrap_expect = 1;
    lone.power_cycle(1);
    lone.until_open(1);
    BOOST_TEST(is_met(lone.write(1, consistency_level::majority)));
}

BOOST_AUTO_TEST_CASE(a_restarted_node_without_a_disk_does_not_count_for_what_it_lost) {
    levels_lab lab({});
    BOOST_TEST(is_met(lab.write(1, consistency_level::all)));
    const write_mark mark = lab[1]->mark();
    lab.power_cycle(3);
    const auto counts_again = [&] {
        return lab[1]->admin().acknowledged(mark, consistency_level::all).is_ok();
    };
    lab.await([&] { return !counts_again(); }, 5s);
    BOOST_TEST(lab.hits(3) == 0U);
    lab.await(counts_again, 5s);
    BOOST_TEST(lab.hits(3) == 1U);
}

BOOST_AUTO_TEST_CASE(a_restarted_node_stops_counting_before_it_has_a_link_again) {
    levels_lab lab({.is_line = true});
    BOOST_TEST(is_met(lab.write(1, consistency_level::all)));
    const write_mark mark = lab[1]->mark();
    lab.world.run_for(1s);
    lab.power_cycle(3);
    lab.await([&] { return lab[3].is_linked(2); }, 5s);
    lab.world.clog(lab.machine(2), lab.machine(3));
    lab.world.run_for(5ms);
    BOOST_TEST_REQUIRE(lab.hits(3) == 0U);
    BOOST_TEST(lab[1]->admin().acknowledged(mark, consistency_level::all).reason ==
               "level not met: acknowledged by 1, 2; missing 3");
}

BOOST_AUTO_TEST_CASE(a_write_that_changes_nothing_waits_for_the_write_that_it_repeats) {
    levels_lab lab({.count = 4});
    lab.guests(1).update([](auto set) { set.add("ann"); });
    BOOST_TEST(is_met(lab.write(1, consistency_level::all)));
    lab.world.run_for(1s);
    lab.world.clog(lab.machine(1), lab.machine(3));
    lab.world.clog(lab.machine(1), lab.machine(4));
    BOOST_TEST(lab.remove(1, "ann", consistency_level::majority) ==
               "level not met: acknowledged by 1, 2; missing 3, 4");

    // The client tries again on node 2, which has the removal but has not forwarded it yet.
    BOOST_TEST(lab.remove(2, "ann", consistency_level::majority) ==
               "level not met: acknowledged by 1, 2; missing 3, 4");
    BOOST_TEST(is_met(lab.write(2, consistency_level::majority, 1ms)));
    BOOST_TEST_REQUIRE(lab.guests(3)->contains("ann"));

    lab.world.run_for(1s);
    BOOST_TEST(is_met(lab.remove(2, "ann", consistency_level::majority)));
}

BOOST_AUTO_TEST_CASE(a_durable_write_makes_the_disks_sync_at_once_and_survives_a_power_failure) {
    levels_lab lab({.has_disks = true});
    lab.world.stall_disk(lab.machine(3), 10s);
    BOOST_TEST(lab.write(1, consistency_level::all.durable()) ==
               "level not met: acknowledged by 1, 2; missing 3");
    BOOST_TEST(is_met(lab.write(1, consistency_level::local.durable())));
    BOOST_TEST(is_met(lab.write(1, consistency_level::majority.durable())));
    lab.world.lose_power(lab.machine(1));
    lab.power_cycle(3);
    lab.power_cycle(2);
    lab.until_open(3);
    BOOST_TEST(is_met(lab.read(3, consistency_level::majority, 10s)));
    BOOST_TEST(lab.hits(3) == 3U);
}

BOOST_AUTO_TEST_CASE(a_node_without_a_disk_never_acknowledges_a_durable_write) {
    BOOST_TEST(levels_lab({}).write(1, consistency_level::nodes(1).durable()) ==
               "level not met: acknowledged by none; missing 1, 2, 3; a durable level counts only nodes with "
               "a directory");
}

BOOST_AUTO_TEST_CASE(only_nodes_with_a_disk_count_for_a_durable_level_before_the_first_write) {
    levels_lab lab({.has_disks = true});
    lab[3].options.directory = "";
    lab.power_cycle(3);
    lab.until_open(3);
    lab.world.run_for(1s);
    BOOST_TEST(lab[1]->admin().acknowledged({}, consistency_level::all.durable()).reason ==
               "level not met: acknowledged by 1, 2; missing 3");
}

// --- Reads.

BOOST_AUTO_TEST_CASE(a_majority_read_does_not_trust_earlier_reports) {
    levels_lab lab({});
    BOOST_TEST(is_met(lab.read(3, consistency_level::majority)));
    lab.world.isolate(lab.machine(3));
    BOOST_TEST(is_met(lab.write(1, consistency_level::majority)));
    BOOST_TEST_REQUIRE(lab[3].links() == 2U);
    BOOST_TEST(lab.read(3, consistency_level::majority) == "level not met: acknowledged by 3; missing 1, 2");
    BOOST_TEST(is_met(lab.read(3, consistency_level::local)));
    BOOST_TEST(lab.hits(3) == 0U);

    lab.world.kill(lab.machine(1));
    lab.world.rejoin(lab.machine(3));
    BOOST_TEST(lab.read(3, consistency_level::majority, 20s) == "level met: acknowledged by 2, 3; missing 1");
    BOOST_TEST(lab.hits(3) == 1U);
}

BOOST_AUTO_TEST_CASE(a_majority_read_does_not_count_a_node_that_is_loading) {
    levels_lab lab({});
    lab.world.isolate(lab.machine(1));
    lab.power_cycle(2);
    lab.await([&] { return lab[2].is_linked(3); }, 1s);
    BOOST_TEST(!is_met(lab.read(3, consistency_level::majority, 1s)));
    lab.until_open(2);
    BOOST_TEST(is_met(lab.read(3, consistency_level::majority)));
}

BOOST_AUTO_TEST_CASE(levels_reach_across_one_relay_and_name_the_members_beyond) {
    levels_lab lab({.count = 5, .is_line = true});
    BOOST_TEST(lab.write(5, consistency_level::majority) ==
               "level met: acknowledged by 3, 4, 5; missing 1, 2");
    BOOST_TEST(lab.read(1, consistency_level::majority) ==
               "level met: acknowledged by 1, 2, 3; missing 4, 5");
    BOOST_TEST(lab.hits(1) == 1U);
    BOOST_TEST(is_met(lab.write(3, consistency_level::all)));
    BOOST_TEST(lab.write(1, consistency_level::all) ==
               "level not met: acknowledged by 1, 2, 3; missing 4, 5");
    BOOST_TEST(lab.hits(5) == 3U);
    lab.world.cut(lab.machine(2), lab.machine(3));
    BOOST_TEST(lab.read(1, consistency_level::majority) ==
               "level not met: acknowledged by 1, 2; missing 3, 4, 5");
}

// --- Tokens.

BOOST_AUTO_TEST_CASE(a_token_names_what_was_written_or_read_and_tokens_can_be_merged) {
    levels_lab lab({});
    lab.world.isolate(lab.machine(3));
    BOOST_TEST(is_met(lab.write(1, consistency_level::majority)));
    BOOST_TEST(is_met(lab.write(3, consistency_level::local)));
    const causal_token has_read = lab[2]->token();
    causal_token both = lab[3]->token();
    both.merge(has_read);
    BOOST_TEST(lab.reach(1, has_read) == "reached");
    BOOST_TEST(lab.reach(3, causal_token()) == "reached");
    BOOST_TEST(lab.reach(3, has_read) == timed_out);
    BOOST_TEST(!lab[1]->has_reached(both));
    BOOST_TEST(!lab[3]->has_reached(both));
    lab.world.rejoin(lab.machine(3));
    BOOST_TEST(lab.reach(3, both) == "reached");
    BOOST_TEST(lab.hits(3) == 2U);
}

BOOST_AUTO_TEST_CASE(a_token_of_lost_writes_is_never_reached) {
    levels_lab lab({});
    lab.world.isolate(lab.machine(1));
    lab.await([&] { return lab[1].links() == 0; }, 20s);
    BOOST_TEST(is_met(lab.write(1, consistency_level::local)));
    const causal_token lost = lab[1]->token();
    lab.power_cycle(1);
    lab.world.rejoin(lab.machine(1));
    lab.until_open(1);
    BOOST_TEST(is_met(lab.write(1, consistency_level::all, 20s)));
    BOOST_TEST(lab.hits(2) == 1U);
    BOOST_TEST(lab.reach(1, lost) == timed_out);
    BOOST_TEST(lab.reach(2, lost) == timed_out);
}

BOOST_AUTO_TEST_CASE(a_token_does_not_grow_with_restarts_but_still_names_their_writes) {
    const auto write_in_incarnation = [](levels_lab& lab, std::uint64_t number) {
        lab[1].options.incarnation = 4'000'000'000'000'000 + number;
        lab.power_cycle(1);
        BOOST_TEST(is_met(lab.write(1, consistency_level::all, 20s)));
        return lab[1]->token();
    };
    levels_lab lab({.count = 2});
    std::vector<causal_token> tokens;
    for (std::uint64_t number = 0; number < 8; ++number) {
        tokens.push_back(write_in_incarnation(lab, number));
    }
    BOOST_TEST(tokens[7].to_string().size() == tokens[2].to_string().size());
    causal_token merged;
    merged.merge(tokens[2]);
    BOOST_TEST(lab.reach(2, merged) == "reached");
    BOOST_TEST(lab.reach(2, tokens[7]) == "reached");

    // This cluster has the batches that the token lists, but not the one that the token's hash stands for.
    levels_lab lacking({.count = 2});
    static_cast<void>(write_in_incarnation(lacking, 1));
    static_cast<void>(write_in_incarnation(lacking, 2));
    BOOST_TEST(lacking.reach(2, merged) == timed_out);
}

BOOST_AUTO_TEST_CASE(a_token_hashes_no_entries_of_which_an_absent_member_may_have_more) {
    levels_lab lab({.has_disks = true});
    lab.world.isolate(lab.machine(2));
    BOOST_TEST(is_met(lab.write(1, consistency_level::others(1).durable())));
    lab.world.lose_power(lab.machine(3));
    // Node 1 loses its disk. Only node 3 has the first write.
    lab[1].options.directory = "";
    lab.power_cycle(1);
    lab.world.rejoin(lab.machine(2));
    for (int restarts = 0; restarts < 3; ++restarts) {
        lab.power_cycle(1);
        BOOST_TEST(is_met(lab.write(1, consistency_level::others(1), 20s)));
    }
    const causal_token issued = lab[2]->token();
    lab.world.start(lab.machine(3));
    lab.await([&] { return lab.hits(2) == 4; }, 20s);
    BOOST_TEST(lab.reach(2, issued) == "reached");
}

BOOST_AUTO_TEST_CASE(the_metrics_count_the_waits_for_levels_and_tokens) {
    levels_lab lab({.count = 2});
    lab.world.isolate(lab.machine(2));
    lab.write(2, consistency_level::local);
    lab.write(1, consistency_level::local);
    lab.write(1, consistency_level::local);
    lab.write(1, consistency_level::all, 100ms);
    lab.read(1, consistency_level::local);
    lab.read(1, consistency_level::all, 200ms);
    lab.reach(1, lab[1]->token());
    lab.reach(1, lab[2]->token());

    const scrape found(*lab[1]);
    const auto expect = [&](const char* kind, double met, double seconds) {
        BOOST_TEST(found.value("phoenix_consistency_waits_total", {{"kind", kind}, {"outcome", "met"}}) ==
                   met);
        BOOST_TEST(
            found.value("phoenix_consistency_waits_total", {{"kind", kind}, {"outcome", "timed_out"}}) == 1);
        BOOST_TEST(found.value("phoenix_consistency_wait_seconds_total", {{"kind", kind}}) == seconds,
                   boost::test_tools::tolerance(0.05));
    };
    expect("write", 2, 0.1);
    expect("read", 1, 0.2);
    expect("token", 1, 5);
    BOOST_TEST(found.value("phoenix_tokens_issued_total") == 1);
}

BOOST_AUTO_TEST_CASE(a_damaged_token_is_refused) {
    levels_lab lab({.count = 1});
    BOOST_TEST(is_met(lab.write(1, consistency_level::local)));
    const std::string text = lab[1]->token().to_string();
    BOOST_TEST((causal_token::parse(text) == lab[1]->token()));
    for (std::size_t at = 0; at < text.size(); ++at) {
        std::string changed = text;
        changed[at] = text[at] == 'A' ? 'B' : 'A';
        for (const std::string& each :
             {changed, text.substr(0, at), text.substr(0, at) + " " + text.substr(at)}) {
            BOOST_CHECK_EXCEPTION(static_cast<void>(causal_token::parse(each)), std::system_error,
                                  is_invalid_token);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_forged_token_cannot_make_a_node_check_more_hashes_than_it_has_entries) {
    // Both tokens have an entry for incarnation 30 of node 2. Their hashes end at the incarnations 30 and 29.
    const std::string issued = "AgcAAAAAAAAAAQIeBAECHgkAAAAAAAAATvGOYA";
    const std::string forged = "AgcAAAAAAAAAAQIeBAECHQkAAAAAAAAAZ_0heQ";
    BOOST_TEST(causal_token::parse(issued).to_string() == issued);
    BOOST_CHECK_EXCEPTION(static_cast<void>(causal_token::parse(forged)), std::system_error,
                          is_invalid_token);
}

BOOST_AUTO_TEST_CASE(a_token_of_another_cluster_is_refused) {
    levels_lab lab({.count = 1});
    causal_token foreign = lab[1]->token();
    lab[1].options.cluster = "another";
    lab.power_cycle(1);
    BOOST_TEST(lab.reach(1, foreign) == "invalid token");
    BOOST_CHECK_EXCEPTION(foreign.merge(lab[1]->token()), std::system_error, is_invalid_token);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
