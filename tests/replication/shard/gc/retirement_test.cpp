// The vector entries of former incarnations are retired, and no batch of theirs counts as joined unless it is.
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"
#include "base/batch_vector.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <malloc.h>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(retirement_test)

namespace {

using namespace std::chrono_literals;
using guest_list = crdt::or_set<std::string>;

/// Three nodes without disks, which keep the entries of two former incarnations.
struct retiring_trio : test_cluster {
    retiring_trio() {
        for (test_node& each : add_mesh(3)) {
            node_options& settings = each.options;
            settings.tuning.gc.incarnations_kept = 2;
            settings.gc.incarnation_retention = {};
            // Repair would hide a lost batch.
            settings.repair.interval = settings.tuning.repair.scrub_interval = {};
            settings.tuning.durability.journal.segment_bytes = 16'384;
            settings.tuning.durability.snapshot_after_bytes = 65'536;
        }
        world.run_for(1s);
    }

    void begin_restart(node_id id) {
        restart_at_once(at(id));
        await([&] { return at(id).is_running(); }, 1s);
    }

    void restart_and_load(node_id id) {
        begin_restart(id);
        world.run_for(5s);
    }

    /// Restarts a node with its disk, or without it if `directory` is empty.
    void restart_in(node_id id, std::string directory) {
        at(id).options.directory = std::move(directory);
        restart_and_load(id);
    }

    /// Restarts a node with a disk that has missed closings.
    void roll_back(node_id id) {
        at(id).prepare = [] {
            return accept_rollback("/");
        };
        restart_in(id, "/");
        at(id).prepare = nullptr;
    }

    void invite(node_id id, const std::string& name) const {
        at(id)->open<guest_list>("guests").update([&](auto list) { list.add(name); });
    }

    [[nodiscard]] std::size_t guests(node_id id) const { return at(id)->open<guest_list>("guests")->size(); }

    [[nodiscard]] std::size_t entries(node_id id) const { return at(id)->status().has.size(); }

    /// Node 1 adds one guest before each restart.
    void live(int lives) {
        for (; lives > 0; --lives) {
            invite(1, std::to_string(++invited));
            world.run_for(2s);
            restart_and_load(1);
        }
    }

    [[nodiscard]] std::error_code reach(node_id id, const causal_token& token) {
        const auto reached = spawn(at(id), at(id)->reach(causal_token::parse(token.to_string()), 1s));
        world.run_for(2s);
        return reached->has_value() ? reached->value().error : make_error_code(errc::busy);
    }

    std::size_t invited = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(a_vector_that_grows_with_each_restart_has_little_spare_capacity) {
    batch_vector has;
    for (std::uint64_t incarnation = 1; incarnation <= 300; ++incarnation) {
        has.advance({1, incarnation}, 1);
        if (has.size() >= 32) {
            const std::size_t bytes = ::malloc_usable_size(const_cast<batch_vector::entry*>(has.begin()));
            BOOST_TEST_REQUIRE(bytes <= has.size() * sizeof(batch_vector::entry) * 5 / 4);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_summary_equals_exactly_the_entries_that_it_replaces) {
    batch_vector full;
    for (const node_id id : {1, 2, 3}) {
        for (const std::uint64_t incarnation : {10U, 20U, 30U, 40U}) {
            full.advance({id, incarnation}, 7);
        }
    }
    batch_vector brief = full;
    brief.advance({2, 20}, brief.summarize({2, 20}));
    const batch_vector::entry summary{{2, 30}, brief.summarize({2, 30})};
    brief.shorten(summary);
    BOOST_TEST(brief.size() == 10U);
    BOOST_TEST((brief.is_retired({2, 15}) && !brief.is_retired({2, 31}) && !brief.is_retired({1, 50})));
    BOOST_TEST((brief.leq(full) && full.leq(brief) && !full.contradicts(summary)));
    brief.merge(full);
    BOOST_TEST(brief.size() == 10U);

    for (const std::uint64_t incarnation : {10U, 15U, 30U}) {
        batch_vector further = full;
        further.advance({2, incarnation}, 8);
        BOOST_TEST(further.contradicts(summary));
    }
    BOOST_TEST((!brief.leq({}) && !batch_vector().contradicts(summary)));
}

BOOST_FIXTURE_TEST_CASE(all_nodes_retire_without_a_transfer_and_an_empty_node_loads_everything,
                        retiring_trio) {
    live(11);
    BOOST_TEST(at(2)->status().delta.transfers_joined == 0U);
    restart_and_load(3);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(entries(id) == 3U);
        BOOST_TEST(guests(id) == invited);
        BOOST_TEST(at(id)->status().peers.front().batches_behind == 0U);
    }
}

BOOST_FIXTURE_TEST_CASE(retirement_waits_for_an_absent_node_that_has_a_further_batch, retiring_trio) {
    world.cut(at(1).machine(), at(2).machine());
    world.cut(at(3).machine(), at(2).machine());
    invite(1, "late");
    world.run_for(1s);
    world.isolate(at(3).machine());
    // The batch waits in this connection.
    BOOST_TEST_REQUIRE(world.reset_connection(at(1).machine(), at(2).machine()));
    begin_restart(1);
    world.heal(at(1).machine(), at(2).machine());
    world.run_for(10s);
    BOOST_TEST_REQUIRE(guests(2) == 0U);
    live(5);
    BOOST_TEST(entries(2) == 5U);
    live(1);
    BOOST_TEST(entries(2) == 6U);

    world.rejoin(at(3).machine());
    world.heal(at(3).machine(), at(2).machine());
    world.run_for(20s);
    BOOST_TEST(guests(2) == invited + 1);
    BOOST_TEST(entries(2) == 3U);
}

BOOST_FIXTURE_TEST_CASE(an_accepted_disk_from_before_a_retirement_returns_if_it_has_the_retired_batches,
                        retiring_trio) {
    restart_in(3, "/");
    live(3);
    restart_in(3, "");
    live(2);
    BOOST_TEST(at(2)->open<guest_list>("guests").remove());
    world.run_for(5s);
    roll_back(3);
    BOOST_TEST(!at(3)->is_loading());
    BOOST_TEST(entries(3) == 4U);
    BOOST_TEST(guests(3) + guests(2) == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_disk_with_an_unknown_batch_of_a_retired_incarnation_is_refused_and_kept,
                        retiring_trio) {
    restart_in(1, "/");
    invite(1, "known");
    world.run_for(1s);
    world.isolate(at(1).machine());
    invite(1, "only on the disk");
    const causal_token unknown = at(1)->token();
    world.run_for(10s);
    restart_in(1, "");
    world.rejoin(at(1).machine());
    world.run_for(10s);
    live(4);
    BOOST_TEST(reach(2, unknown) == errc::invalid_token);

    for (int attempt = 0; attempt < 2; ++attempt) {
        // Not even an operator's word lets the batch count as joined.
        attempt == 0 ? restart_in(1, "/") : roll_back(1);
        world.run_for(20s);
        BOOST_TEST(at(1).has_event("data_outdated"));
        BOOST_TEST(at(1)->is_loading());
        BOOST_TEST(guests(1) == 2U);
        BOOST_TEST(guests(2) == invited + 1);
    }
    restart_in(1, "");
    BOOST_TEST(guests(1) == invited + 1);
}

BOOST_FIXTURE_TEST_CASE(a_crash_loop_does_not_outdate_a_recent_disk_or_token, retiring_trio) {
    at(1).options.gc.incarnation_retention = 60s;
    restart_in(3, "/");
    live(1);
    const causal_token token = at(2)->token();
    restart_in(3, "");
    live(5);
    BOOST_TEST(!reach(2, token));
    roll_back(3);
    BOOST_TEST((!at(3)->is_loading() && guests(3) == invited));
    world.run_for(60s);
    live(1);
    // The summary, and the two incarnations that are kept at any age.
    BOOST_TEST(entries(2) == 3U);
}

BOOST_FIXTURE_TEST_CASE(a_token_outlives_the_retirement_of_earlier_incarnations, retiring_trio) {
    live(2);
    const causal_token outdated = at(2)->token();
    std::vector<causal_token> tokens;
    for (int life = 0; life < 3; ++life) {
        live(1);
        tokens.push_back(at(2)->token());
    }
    BOOST_TEST_REQUIRE(entries(3) == 3U);
    for (const causal_token& each : tokens) {
        BOOST_TEST(!reach(3, each));
    }
    BOOST_TEST(reach(3, outdated) == errc::invalid_token);
}

BOOST_AUTO_TEST_CASE(early_writes_in_a_closed_incarnation_are_renamed_and_a_disk_prevents_them) {
    for (const char* const directory : {"", "/"}) {
        for (const bool has_watermark : {false, true}) {
            retiring_trio here;
            here.restart_in(1, directory);
            here.live(5);
            if (has_watermark) {
                BOOST_TEST(here.at(2)->open<guest_list>("guests").remove());
                here.invited = 0;
                here.world.run_for(5s);
            }
            here.at(1).options.incarnation = 1000;
            here.begin_restart(1);
            BOOST_TEST_REQUIRE(here.at(1)->status().self.incarnation == 1000U);
            here.await([&] { return here.at(1).has_objects(); });
            here.invite(1, "early");
            here.world.run_for(5s);
            const bool has_disk = *directory != '\0';
            const std::size_t expected = here.invited + 1;
            BOOST_TEST(here.at(1).has_event("early_writes_renamed") == !has_disk);
            BOOST_TEST(!here.at(1).has_event("data_outdated"));
            BOOST_TEST(here.guests(1) == expected);
            BOOST_TEST(here.guests(2) == expected);
            here.restart_and_load(1);
            BOOST_TEST(here.guests(1) == expected);
            BOOST_TEST(!here.at(1)->is_loading());
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
