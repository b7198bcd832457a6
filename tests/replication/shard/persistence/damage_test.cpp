// Files that are deleted, emptied, cut or zeroed never make a node lose a confirmed write in silence, and a loss of power
// is never mistaken for such damage.
//
// By default, a sample of the damage is tried. PHOENIX_TEST_CASES=200 tries all single faults, and 200 pairs. With an
// even PHOENIX_TEST_SEED, Raft manages the member list.
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../from_environment.hpp"
#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(damage_test)

namespace {

using namespace std::chrono_literals;
using net::sim::file_damage;

using text_set = crdt::or_set<std::string>;
using damages = std::vector<file_damage>;

enum class state_kind : std::uint8_t { object, placed, consensus };

constexpr std::array all_kinds{state_kind::object, state_kind::placed, state_kind::consensus};

/// Stores numbers under keys, in each kind of state.
class number_store {
public:
    number_store(node& running, std::uint32_t factor)
        : node_(running), space_(running.open_keyspace({.name = "lab", .shards = 2, .factor = factor})),
          map_(running.open_kv("map")) {}

    /// Returns true if the number is on the disks of a majority.
    [[nodiscard]] net::task<bool> write(state_kind kind, std::string key, std::uint64_t number) {
        const call_options options(consistency_level::majority.durable(), 2s);
        const std::string text = std::to_string(number) + std::string(300, ' ');
        if (kind == state_kind::consensus) {
            const call_options patiently(2s);
            const auto written = co_await map_.put(key, text, patiently);
            co_return written.is_ok();
        }
        if (kind == state_kind::placed) {
            const auto written = co_await space_.update(assign_, key, text, options);
            co_return written.is_ok();
        }
        try {
            node_.open<text_set>(key).update([&text](auto set) {
                set.clear();
                set.add(text);
            });
        } catch (const std::system_error&) {
            co_return false;
        }
        const auto written = co_await node_.write_barrier(options);
        co_return written.is_ok();
    }

    /// Reads at a majority. Returns 0 for a missing key, and nothing if the read is refused.
    [[nodiscard]] net::task<std::optional<std::uint64_t>> read(state_kind kind, std::string key) {
        const call_options options(consistency_level::majority, 300ms);
        if (kind == state_kind::consensus) {
            const call_options briefly(300ms);
            const auto found = co_await map_.read(key, briefly);
            if (found) {
                co_return found.value.found ? std::stoull(found.value.found->value) : 0;
            }
        } else if (kind == state_kind::placed) {
            const auto found = co_await space_.read<text_set>(key, options);
            if (found) {
                co_return highest(found.value);
            }
        } else {
            const auto found = co_await node_.read_barrier(options);
            if (found) {
                co_return highest(*node_.open<text_set>(key));
            }
        }
        co_return std::nullopt;
    }

private:
    [[nodiscard]] static std::uint64_t highest(const text_set& set) {
        std::uint64_t found = 0;
        for (const std::string& each : set) {
            found = std::max<std::uint64_t>(found, std::stoull(each));
        }
        return found;
    }

    node& node_;
    keyspace& space_;
    raft::kv map_;
    keyspace_operation<text_set, std::string> assign_ =
        space_.define<text_set, std::string>("assign", [](auto set, const std::string& text) {
            set.clear();
            set.add(text);
        });
};

/// Nodes with small files, so that a few writes make snapshots and several segments.
class damage_lab : public test_cluster {
public:
    damage_lab(std::uint64_t seed, std::uint32_t count) : test_cluster(seed) {
        for (test_node& each : add_mesh(count)) {
            node_options& options = each.options;
            std::erase(options.peers, address_of(options.id));
            options.directory = "/data";
            options.bootstrap_expect = count;
            options.bootstrap_delay = 0s;
            if (seed % 2 == 0 && count > 1) {
                options.raft_members.emplace();
            }
            options.raft.failure_stops_node = false;
            options.life.handover_max = 200ms;
            options.tuning.loading = {.links_max = 1s, .links_max_beside_open = count > 1 ? 300ms : 0ms};
            options.tuning.keyspaces.load_timeout = 500ms;
            options.snapshot_compression = codec::compression::none;
            options.tuning.durability.journal.segment_bytes = 8192;
            options.tuning.durability.snapshot_after_bytes = 24'000;
            options.tuning.raft.log.journal.segment_bytes = 8192;
            options.tuning.raft.log.checkpoint_after_bytes = 12'000;
            options.tuning.raft.snapshot_after_entries = 40;
            each.on_start = [this, &each, count](node& running) {
                stores_[each.options.id] = &each.keep<number_store>(running, count);
            };
        }
    }

    ~damage_lab() { shut_down(); }

    [[nodiscard]] number_store& store(node_id id) { return *stores_.at(id); }

    [[nodiscard]] bool is_open(node_id id) const { return at(id).is_running() && !at(id)->is_loading(); }

    void start(node_id id) {
        world.start(machine(id));
        world.run_for(100ms);
    }

    void stop(node_id id) {
        world.stop(machine(id));
        await([&] { return !machine(id).is_up(); });
    }

    /// Makes node 1 write to each kind of state. The first keys are soon left alone, so that only snapshots have them.
    void write_rounds(int rounds) {
        for (; rounds > 0; --rounds) {
            const std::string key = std::to_string(++written_ / 8);
            for (const state_kind kind : all_kinds) {
                await_in_steps(1ms, [&] { return await(1, store(1).write(kind, key, written_)); });
            }
            confirmed_[key] = written_;
        }
    }

    /// Checks that a node has lost no confirmed write. Returns false if it refuses a read.
    bool judge(node_id id) {
        bool has_answered = true;
        for (const state_kind kind : all_kinds) {
            for (const auto& [key, number] : confirmed_) {
                const std::optional<std::uint64_t> found = await(id, store(id).read(kind, key));
                if (!found) {
                    has_answered = false;
                    break;
                }
                if (*found != number) {
                    BOOST_ERROR("node " << id << " has lost key " << key << " of kind "
                                        << static_cast<int>(kind));
                    break;
                }
            }
        }
        return has_answered;
    }

    /// Leaves three stopped nodes. Node 3 lacks most writes.
    void fill_two_of_three() {
        settle();
        write_rounds(3);
        world.run_for(2s);
        stop(3);
        write_rounds(97);
        stop(2);
        stop(1);
    }

    void damage(node_id id, const damages& all) {
        for (const file_damage& each : all) {
            world.damage_file(machine(id), each);
        }
    }

    /// Deletes all files whose paths begin like this.
    void delete_files(node_id id, const std::string& prefix) {
        for (const net::sim::stored_file& each : world.list_files(machine(id))) {
            if (each.path.starts_with(prefix)) {
                damage(id, {{each.path}});
            }
        }
    }

    /// Returns the first file whose path begins like this.
    [[nodiscard]] net::sim::stored_file file(node_id id, const std::string& prefix) {
        for (const net::sim::stored_file& each : world.list_files(machine(id))) {
            if (each.path.starts_with(prefix) && each.used_bytes > 0) {
                return each;
            }
        }
        throw std::runtime_error("expected a file " + prefix);
    }

private:
    std::map<node_id, number_store*> stores_;
    std::map<std::string, std::uint64_t> confirmed_;
    std::uint64_t written_ = 0;
};

[[nodiscard]] net::task<> repair_data() {
    [[maybe_unused]] const directory_report found = co_await repair_directory("/data");
}

/// Returns each kind of damage to each file of node 2.
[[nodiscard]] damages list_damage(std::uint64_t seed) {
    damage_lab lab(seed, 3);
    lab.fill_two_of_three();
    for (const char* const prefix : {"segment-", "snapshot-", "shard-", "manifest", "raft/segment-",
                                     "raft/snapshot-", "raft/entries-", "raft/checkpoint"}) {
        BOOST_TEST_REQUIRE(lab.file(2, std::string("/data/") + prefix).used_bytes > 0U);
    }
    damages all{{"/data/raft"}};
    for (const auto& [path, used] : lab.world.list_files(lab.machine(2))) {
        all.push_back({path, file_damage::kind::deleted});
        all.push_back({path, file_damage::kind::cut, 0});
        if (used == 0) {
            continue;
        }
        for (const std::uint64_t offset : {used / 5, used / 2, used - 1}) {
            all.push_back({path, file_damage::kind::cut, offset});
        }
        for (std::uint64_t offset = 0; offset < used; offset += 4096) {
            all.push_back({path, file_damage::kind::zeroed, offset});
        }
    }
    return all;
}

[[nodiscard]] bool has_reported_damage(const test_node& peer) {
    return peer.has_event("data_damaged") || peer.has_event("raft_id_lost");
}

[[nodiscard]] bool has_named(const test_node& peer, const file_damage& damage) {
    const std::string name = damage.path.substr(damage.path.rfind('/') + 1);
    // Nothing records the last entry of such a file but its name.
    return peer.has_said(name.starts_with("entries-") ? name.substr(0, name.rfind('-')) : name);
}

/// Damages node 2, and starts it with node 3, which is behind. Node 1, which has everything, comes later.
void try_damage(std::uint64_t seed, const damages& all, bool restarts) {
    BOOST_TEST_CONTEXT("seed " << seed << ": " << to_string(all.front()) << ", " << to_string(all.back())) {
        damage_lab lab(seed, 3);
        lab.fill_two_of_three();
        lab.damage(2, all);
        lab.start(2);
        lab.start(3);
        for (int round = 0; round < 2; ++round) {
            lab.world.run_for(3s);
            lab.judge(2);
            lab.judge(3);
            if (restarts && round == 0) {
                lab.stop(2);
                lab.start(2);
            }
        }
        BOOST_TEST((!has_reported_damage(lab[2]) || std::ranges::any_of(all, [&](const file_damage& each) {
            return has_named(lab[2], each);
        })));
        lab.start(1);
        for (const node_id id : {1, 2, 3}) {
            lab.await_in_steps(500ms, [&] { return lab.is_open(id) && lab.judge(id); });
        }
        lab.await_in_steps(500ms, [&] { return !lab[2]->status().durability->is_damaged; });
        BOOST_TEST((!has_reported_damage(lab[1]) && !has_reported_damage(lab[3])));
    }
}

/// Checks that a number has survived the restart, and then keeps raising it.
net::task<> keep_writing(node* self, number_store* store, state_kind kind, std::uint64_t* confirmed) {
    co_await self->caught_up();
    const std::string key = "key";
    std::optional<std::uint64_t> found;
    while (!found) {
        co_await net::sleep_for(1ms);
        found = co_await store->read(kind, key);
    }
    BOOST_TEST(*found >= *confirmed);
    for (std::uint64_t number = *found + 1; number < *found + 30; ++number) {
        const bool is_confirmed = co_await store->write(kind, key, number);
        *confirmed = is_confirmed ? number : *confirmed;
    }
}

[[nodiscard]] net::task<> run_beside(net::scope& children, node* self, number_store* store,
                                     std::array<std::uint64_t, 3>* confirmed) {
    for (const state_kind kind : all_kinds) {
        children.spawn(keep_writing(self, store, kind, &confirmed->at(static_cast<std::size_t>(kind))));
    }
    co_await self->run();
}

[[nodiscard]] std::size_t count_events(const test_node& peer, const std::string& json) {
    return static_cast<std::size_t>(
        std::ranges::count_if(peer.events, [&](const std::string& each) { return each.contains(json); }));
}

} // namespace

BOOST_AUTO_TEST_CASE(no_damage_to_one_or_two_files_of_a_stopped_node_loses_a_confirmed_write) {
    const std::uint64_t seed = from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t pairs = from_environment("PHOENIX_TEST_CASES", 15);
    const damages all = list_damage(seed);
    BOOST_TEST_MESSAGE("seed " << seed << ": " << all.size() << " single faults, " << pairs << " pairs");
    net::sim::random_source random(seed);
    for (const file_damage& each : all) {
        if (each.what == file_damage::kind::deleted || random.below(200) < pairs) {
            try_damage(seed, {each}, random.below(2) == 0);
        }
    }
    for (std::uint64_t pair = 0; pair < pairs; ++pair) {
        const file_damage& first = all[random.below(all.size())];
        const file_damage& second = all[random.below(all.size())];
        try_damage(seed, {first, second}, pair % 2 == 0);
    }
}

BOOST_AUTO_TEST_CASE(a_voter_that_has_lost_all_files_but_its_id_does_not_vote) {
    damages all = list_damage(1);
    std::erase_if(all, [](const file_damage& each) {
        return each.what != file_damage::kind::deleted || !each.path.starts_with("/data/raft/") ||
               each.path == "/data/raft/disk";
    });
    try_damage(1, all, false);
}

BOOST_AUTO_TEST_CASE(an_emptied_node_is_no_witness_for_a_damaged_one) {
    for (const std::uint64_t seed : {1U, 2U}) {
        damage_lab lab(seed, 3);
        lab.fill_two_of_three();
        lab.damage(1, {{"/data"}});
        lab.delete_files(2, "/data/segment-");
        lab.start_machines();
        lab.world.run_for(30s);
        // Node 1 can have loaded only from node 3, which is behind.
        BOOST_TEST(!lab.is_open(2));
        BOOST_TEST(lab[2]->admin().loading_obstacle().contains("/data/segment-"));
        BOOST_TEST((lab.await(3, check_health(*lab[3])).level != health_level::ok));
    }
}

BOOST_AUTO_TEST_CASE(a_damaged_node_beside_open_peers_says_whether_waiting_can_help) {
    for (const std::uint64_t seed : {1U, 2U}) {
        damage_lab lab(seed, 3);
        lab.settle();
        lab.write_rounds(3);
        lab.world.run_for(2s);
        for (const node_id id : {3, 2, 1}) {
            lab.stop(id);
        }
        lab.delete_files(1, "/data/");
        lab.delete_files(2, "/data/segment-");
        lab.start(3);
        lab.world.run_for(3s);
        BOOST_TEST_REQUIRE(lab.is_open(3));
        lab.start(2);
        lab.world.run_for(5s);
        BOOST_TEST(lab[2].has_said("keeps loading, because its data is damaged"));
        BOOST_TEST(lab[2].has_said("waits for intact data from node 1"));
        BOOST_TEST(!lab[2].has_said("waiting will not help"));

        lab.start(1);
        lab.world.run_for(10s);
        BOOST_TEST(lab[2].has_said("waiting will not help"));
        BOOST_TEST(lab[2]->status().loading_obstacle.ends_with("emptied or damaged: node 1"));

        lab.stop(2);
        lab[2].prepare = [] {
            return repair_data();
        };
        lab.start(2);
        lab.world.run_for(10s);
        BOOST_TEST(lab.is_open(2));
        BOOST_TEST(lab.await(2, lab.store(2).read(state_kind::object, "0")).value_or(0) == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_damaged_node_whose_peers_all_wait_for_its_data_says_that_waiting_will_not_help) {
    damage_lab lab(1, 2);
    lab.settle();
    lab.write_rounds(3);
    lab.stop(1);
    lab.stop(2);
    lab.delete_files(1, "/data/");
    lab.delete_files(2, "/data/segment-");
    lab.start_machines();
    lab.world.run_for(10s);
    BOOST_TEST((!lab.is_open(1) && !lab.is_open(2)));
    BOOST_TEST(lab[2].has_said("waiting will not help"));
}

BOOST_AUTO_TEST_CASE(a_new_directory_and_its_new_ancestors_survive_a_loss_of_power) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
        test_cluster lab(seed);
        lab.add_mesh(1);
        lab.settle();
        lab.await(1, create_durable_directory("/var/lib/tea/"));
        lab.await(1, create_durable_directory("/var/lib/tea"));
        lab.world.lose_power(lab.machine(1));
        lab.world.run_for(100ms);
        lab.world.start(lab.machine(1));
        lab.settle();
        BOOST_TEST(lab.await(1, net::list_directory("/var/lib")) == std::vector<std::string>{"tea"});
    }
}

BOOST_AUTO_TEST_CASE(nodes_that_are_all_damaged_stay_closed_and_name_the_file) {
    for (const char* const prefix : {"/data/snapshot-", "/data/shard-"}) {
        damage_lab lab(1, 2);
        lab.settle();
        lab.write_rounds(40);
        for (const node_id id : {1, 2}) {
            lab.stop(id);
            lab.delete_files(id, prefix);
        }
        lab.start_machines();
        lab.world.run_for(30s);
        BOOST_TEST(!lab.judge(1), prefix);
        BOOST_TEST(lab[1].has_said(prefix));
        BOOST_TEST((lab.is_open(1) || lab[1]->admin().loading_obstacle().contains(prefix)));
    }
}

BOOST_AUTO_TEST_CASE(a_lone_node_loses_nothing_or_refuses_to_serve_and_names_the_file) {
    const auto fill = [](damage_lab& lab) {
        lab.settle();
        lab.write_rounds(60);
        lab.stop(1);
        return lab.world.list_files(lab.machine(1));
    };
    damage_lab first(1, 1);
    for (const auto& [path, used] : fill(first)) {
        for (const file_damage& each : damages{{path}, {path, file_damage::kind::cut, used / 2}}) {
            BOOST_TEST_CONTEXT(to_string(each)) {
                damage_lab lab(1, 1);
                fill(lab);
                lab.damage(1, {each});
                lab.start(1);
                lab.world.run_for(3s);
                lab[1].said.push_back(lab.machine(1).failure());
                BOOST_TEST(((lab[1].is_running() && lab.judge(1)) || has_named(lab[1], each)));
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(voters_that_have_all_lost_their_raft_folders_do_not_begin_anew_until_told_to) {
    for (const std::uint32_t count : {1U, 3U}) {
        damage_lab lab(1, count);
        lab.settle();
        lab.write_rounds(3);
        for (node_id id = 1; id <= count; ++id) {
            lab.stop(id);
            if (count == 1) {
                lab.damage(id, {{"/data/raft"}});
            } else {
                lab.delete_files(id, "/data/raft/");
            }
        }
        for (int starts = 0; starts < 2; ++starts) {
            lab.start_machines();
            lab.world.run_for(10s);
            BOOST_TEST(!lab.await(1, lab.store(1).read(state_kind::consensus, "0")).has_value());
            BOOST_TEST((lab.await(1, check_health(*lab[1])).level == health_level::down));
            lab.shut_down();
        }
        BOOST_TEST(lab[1].has_said("/data/raft is missing or empty"));
        for (node_id id = 1; id <= count; ++id) {
            lab.delete_files(id, "/data/raft/damaged-");
        }
        lab.start_machines();
        lab.world.run_for(10s);
        BOOST_TEST(lab.await(1, lab.store(1).write(state_kind::consensus, "0", 1)));
    }
}

BOOST_AUTO_TEST_CASE(a_last_copy_does_not_vanish_with_the_manifest_and_the_journal) {
    for (const bool is_cache : {false, true}) {
        for (const bool opens_late : {false, true}) {
            damage_lab lab(1, 3);
            const keyspace_options lone{.name = "lone", .shards = 8, .factor = 1, .is_cache = is_cache};
            for (test_node& each : lab.nodes()) {
                each.options.tuning.durability = {};
                each.on_start = [&lone](node& running) {
                    static_cast<void>(running.open_keyspace(lone));
                };
            }
            lab.settle();
            lab.world.run_for(2s);
            lab.stop(2);
            lab.delete_files(2, "/data/manifest");
            lab.delete_files(2, "/data/segment-");
            std::string failure;
            lab[2].on_failure = [&failure](const std::exception& e) {
                failure = e.what();
            };
            if (opens_late) {
                lab[2].on_start = nullptr;
            }
            lab.start(2);
            lab.world.run_for(5s);
            try {
                if (opens_late) {
                    static_cast<void>(lab[2]->open_keyspace(lone));
                }
            } catch (const std::system_error& e) {
                failure = e.what();
            }
            BOOST_TEST((failure.contains("manifest")) == !is_cache, failure);
            lab.shut_down();
        }
    }
}

BOOST_AUTO_TEST_CASE(restarts_do_not_accept_the_damage_of_a_last_copy_whose_manifest_was_lost) {
    const keyspace_options lone{.name = "lone", .shards = 8, .factor = 1};
    const call_options durably(consistency_level::majority.durable(), 2s);
    const call_options briefly(consistency_level::local, 300ms);
    constexpr int keys = 60;
    for (const char* const lost : {"/data/segment-", "/data/shard-"}) {
        for (const auto& [is_alone, opens_early] :
             {std::pair(false, false), {false, true}, {true, false}, {true, true}}) {
            BOOST_TEST_INFO_SCOPE("without " << lost << "; alone: " << is_alone
                                             << "; early: " << opens_early);
            damage_lab lab(1, 3);
            std::map<node_id, keyspace*> spaces;
            std::optional<keyspace_operation<text_set, std::string>> add;
            const auto open = [&](node& running) {
                keyspace& space = running.open_keyspace(lone);
                spaces[running.self().node] = &space;
                add = space.define<text_set, std::string>(
                    "add", [](auto set, const std::string& text) { set.add(text); });
            };
            for (test_node& each : lab.nodes()) {
                each.on_start = open;
            }
            lab.settle();
            for (int key = 0; key < keys; ++key) {
                const std::string text(2000, 'x');
                lab.await(1, spaces[1]->update(*add, std::to_string(key), text, durably)).throw_if_failed();
            }
            lab.stop(2);
            lab.delete_files(2, "/data/manifest");
            lab.delete_files(2, lost);
            // Without its peers, the node cannot repair its ordinary objects before it is restarted.
            if (is_alone) {
                lab.stop(1);
                lab.stop(3);
            }
            lab[2].on_start = nullptr;
            lab.start(2);
            lab.world.run_for(5s);
            BOOST_CHECK_THROW(open(*lab.at(2)), std::system_error);
            lab.stop(2);
            if (is_alone) {
                lab.start(1);
                lab.start(3);
            }
            if (opens_early) {
                lab[2].on_start = open;
            }
            // The first restart tells the new manifest that the keyspace has factor 1.
            for (int restart = 0; restart < 2; ++restart) {
                lab.start(2);
                if (!opens_early) {
                    open(*lab.at(2));
                }
                lab.world.run_for(20s);
                int vanished = 0;
                for (int key = 0; key < keys; ++key) {
                    const auto found = lab.await(1, spaces[1]->read<text_set>(std::to_string(key), briefly));
                    vanished += found && found.value.empty() ? 1 : 0;
                }
                BOOST_TEST(vanished == 0, vanished << " keys have vanished after restart " << restart);
                lab.stop(2);
            }
            lab.shut_down();
        }
    }
}

BOOST_AUTO_TEST_CASE(damage_heals_in_a_cluster_that_has_no_objects) {
    damage_lab lab(1, 3);
    for (test_node& each : lab.nodes()) {
        each.on_start = [](node& running) {
            static_cast<void>(running.open_kv("map"));
        };
    }
    lab.settle();
    lab.stop(2);
    lab.damage(2, {{"/data/length"}});
    lab.start(2);
    lab.world.run_for(10s);
    BOOST_TEST(has_reported_damage(lab[2]));
    BOOST_TEST(!lab[2]->status().durability->is_damaged);
}

BOOST_AUTO_TEST_CASE(damage_to_a_keyspace_that_is_not_open_waits_for_it_and_holds_nothing_else_up) {
    damage_lab lab(1, 3);
    lab.settle();
    lab.write_rounds(3);
    lab.stop(2);
    lab.damage(2, {{"/data/length"}});
    const auto open_all = std::exchange(lab[2].on_start, nullptr);
    lab.start(2);
    lab.world.run_for(10s);
    BOOST_TEST(has_reported_damage(lab[2]));
    BOOST_TEST(!lab[2]->status().durability->is_damaged);
    lab.stop(3);
    lab.stop(2);
    lab.start(2);
    lab.world.run_for(10s);
    BOOST_TEST(lab.is_open(2));
    const auto has_mark = [&lab] {
        return std::ranges::any_of(
            lab.world.list_files(lab.machine(2)),
            [](const net::sim::stored_file& each) { return each.path.starts_with("/data/damaged."); });
    };
    BOOST_TEST(has_mark());

    lab.stop(2);
    lab[2].on_start = open_all;
    lab.start_machines();
    lab.world.run_for(10s);
    BOOST_TEST(lab.judge(2));
    BOOST_TEST(!has_mark());
}

BOOST_AUTO_TEST_CASE(a_node_follows_the_members_after_only_its_list_was_deleted) {
    damage_lab lab(2, 3);
    lab.settle();
    lab.world.run_for(5s);
    lab.damage(2, {{"/data/members"}});
    test_node& added = lab.add_dialling({1});
    added.options.raft_members.emplace();
    added.on_start = [](node& running) {
        static_cast<void>(running.open_keyspace({.name = "lab", .shards = 2, .factor = 3}));
    };
    lab.world.run_for(20s);
    BOOST_TEST(lab[1]->admin().members()->status().members.size() == 4U);
    BOOST_TEST(lab[2]->admin().members()->status().members.size() == 4U);
}

BOOST_AUTO_TEST_CASE(a_thousand_losses_of_power_raise_no_alarm) {
    const std::uint64_t first_seed = from_environment("PHOENIX_TEST_SEED", 1);
    std::uint64_t writes = 0;
    std::uint64_t torn_writes = 0;
    for (std::uint64_t seed = first_seed; seed < first_seed + 20; ++seed) {
        BOOST_TEST_CONTEXT("seed " << seed) {
            std::array<std::uint64_t, 3> confirmed{};
            damage_lab lab(seed, 1);
            lab[1].serve = [&](node& self) {
                return net::with_scope(&run_beside, &self, &lab.store(1), &confirmed);
            };
            lab[1].on_failure = [&](const std::exception& e) {
                lab[1].said.emplace_back(e.what());
            };
            lab.world.run_for(2s);
            const std::uint32_t error_rate = seed % 2 == 0 ? 10'000 : 0;
            lab.world.change_disk(lab.machine(1),
                                  {.write_error_rate = error_rate, .sync_error_rate = error_rate});
            net::sim::random_source random(seed);
            for (int losses = 0; losses < 50;) {
                // Processes that are killed or stopped leave unsynced data and repeated records to the next loss.
                const auto ending = std::array{net::sim::ending::killed, net::sim::ending::stopped,
                                               net::sim::ending::lost_power, net::sim::ending::lost_power}
                                        .at(random.below(4));
                losses += ending == net::sim::ending::lost_power ? 1 : 0;
                lab.restart(lab[1], ending);
                // Most moments fall into the start or the writes, and the others around the end of the first idle second.
                const std::uint64_t span = random.below(8) == 0 ? 2'200'000 : 40'000;
                lab.world.run_for(std::chrono::microseconds(random.below(span)));
            }
            lab.world.calm();
            lab.restart(lab[1]);
            lab.world.run_for(3s);
            BOOST_TEST(lab.is_open(1));
            BOOST_TEST(!has_reported_damage(lab[1]));
            for (const std::string& each : lab[1].said) {
                BOOST_TEST_REQUIRE(!each.contains("is damaged"), each);
            }
            writes += std::ranges::min(confirmed);
            torn_writes += lab.world.counted_on_disks().torn_writes;
        }
    }
    BOOST_TEST_MESSAGE(writes << " writes of each kind, " << torn_writes << " torn writes");
    BOOST_TEST(writes > 1000U);
    BOOST_TEST(torn_writes > 0U);
}

BOOST_AUTO_TEST_CASE(a_durable_write_needs_one_sync_and_one_more_if_no_other_follows) {
    for (const state_kind kind : all_kinds) {
        for (const net::nanoseconds pause : {0ms, 1500ms}) {
            damage_lab lab(1, 1);
            lab[1].options.tuning.durability = {};
            lab[1].options.tuning.raft = {};
            lab.world.run_for(5s);
            const std::uint64_t writes = pause == 0ms ? 2000 : 100;
            const std::uint64_t before = lab.world.counted_on_disks().syncs;
            for (std::uint64_t number = 1; number <= writes; ++number) {
                BOOST_TEST_REQUIRE(lab.await(1, lab.store(1).write(kind, "key", number)));
                lab.world.run_for(pause);
            }
            const std::uint64_t syncs = lab.world.counted_on_disks().syncs - before;
            BOOST_TEST_MESSAGE("kind " << static_cast<int>(kind) << ": " << syncs << " syncs for " << writes
                                       << " writes");
            // An idle Raft group also saves its commit index. Each new segment takes a few syncs.
            const std::uint64_t tenths = pause == 0ms ? 10 : kind == state_kind::consensus ? 33 : 20;
            BOOST_TEST(syncs <= writes * tenths / 10 + 10);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_deleted_directory_is_a_failed_disk_within_two_seconds) {
    for (const std::string path : {"/data", "/data/raft"}) {
        damage_lab lab(1, 1);
        lab.settle();
        lab.write_rounds(3);
        lab.damage(1, {{path}});
        lab.await(1, ensure_directory(path));
        lab.world.run_for(1100ms);
        for (int round = 0; round < 3; ++round) {
            for (const state_kind kind : all_kinds) {
                BOOST_TEST(lab.await(1, lab.store(1).write(kind, "0", 9)) ==
                           (path != "/data" && kind != state_kind::consensus));
            }
            BOOST_TEST(lab.await(1, lab[1]->until_durable()).is_ok() == (path != "/data"));
            lab.world.run_for(20s);
        }
        BOOST_TEST(count_events(lab[1], "directory_lost") ==
                   (path == "/data" ? 2U : 1U)); // one for each journal
        const net::nanoseconds began = lab.world.elapsed();
        lab.stop(1);
        BOOST_TEST((lab.world.elapsed() - began < 2s));
        BOOST_TEST(lab.world.list_files(lab.machine(1), path).empty());
    }
}

BOOST_AUTO_TEST_CASE(a_deleted_directory_confirms_nothing_for_its_peers) {
    damage_lab lab(1, 3);
    lab.settle();
    lab.write_rounds(3);
    lab.damage(2, {{"/data"}});
    lab.world.run_for(2s);
    lab.write_rounds(3);
    lab.stop(3);
    for (const state_kind kind : all_kinds) {
        BOOST_TEST(!lab.await(1, lab.store(1).write(kind, "late", 1)));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
