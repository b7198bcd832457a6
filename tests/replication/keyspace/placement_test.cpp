#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "../telemetry/scrape.hpp"
#include "keyspace/keyspace_service.hpp"
#include "keyspace/rendezvous.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <stdexcept>

namespace phoenix::replication {

using namespace std::chrono_literals;

namespace {

using ids = std::vector<node_id>;
using hit_counter = crdt::grow_counter;
using word_set = crdt::or_set<std::string>;

/// A value that cannot be encoded once it is true.
struct brittle_flag {
    bool is_set = false;

    void join(const brittle_flag& other) { is_set = is_set || other.is_set; }

    [[nodiscard]] bool leq(const brittle_flag& other) const { return !is_set || other.is_set; }

    void write(crdt::byte_writer& out) const {
        if (is_set) {
            throw std::runtime_error("the flag is broken");
        }
        out.write_byte(0);
    }

    [[nodiscard]] static brittle_flag read(crdt::byte_reader& in) { return {crdt::read_value<bool>(in)}; }

    friend bool operator==(const brittle_flag&, const brittle_flag&) = default;
};

struct placed_program {
    placed_program(const keyspace_options& layout, const node_options& limits)
        : service(limits), space(service.add_keyspace(layout)) {}

    keyspace_service service;
    keyspace& space;
    keyspace_operation<hit_counter, std::uint32_t> increment = space.define<hit_counter, std::uint32_t>(
        "increment", [](auto counter, std::uint32_t amount) { counter.increment(amount); });
    keyspace_operation<word_set, std::string> add = space.define_change<word_set, std::string>(
        "add", [](word_set& set, const crdt::replica_id& self, const std::string& word) {
            return set.add(self, word);
        });
};

/// Nodes with the ids 1, 2, ... in a full mesh, each with one keyspace.
class placement_lab : public testing::test_cluster {
public:
    /// With factor 1, the nodes have disks, unless the keyspace is a cache.
    placement_lab(std::uint64_t count, std::uint32_t factor, std::uint32_t shards = 8, bool is_cache = false)
        : layout{"lab", shards, factor, nullptr, is_cache}, initial_members_(count) {
        while (nodes().size() < count) {
            add_member();
        }
    }

    ~placement_lab() { shut_down(); }

    testing::test_node& add_member() {
        const node_id id(nodes().size() + 1);
        testing::test_node& added =
            add(options(id, addresses(std::max<std::uint64_t>(id, initial_members_))));
        if (layout.factor == 1 && !layout.is_cache) {
            added.options.directory = "/";
            added.options.tuning.durability.journal.segment_bytes = 32UL * 1024;
        }
        added.options.bootstrap_expect = initial_members_ == 1 ? 1 : 0;
        renew(id);
        return added;
    }

    /// Waits until the leader of the list has added the last node.
    void await_membership() {
        await([this] { return at(1)->admin().members()->status().members.size() == nodes().size(); });
    }

    /// Gives the node's next process a new service.
    void renew(node_id id) {
        latest_[id] = &programs_.emplace_back(layout, limits);
        at(id).start_with(latest_[id]->service);
    }

    [[nodiscard]] placed_program& operator[](node_id id) const { return *latest_.at(id); }

    void settle_shards() {
        await_in_steps(100ms, [this] { return is_settled(); }, 30s);
    }

    result<acknowledgements> increment(node_id id, const std::string& key,
                                       consistency_level wanted = consistency_level::majority) {
        return await(id, (*this)[id].space.update((*this)[id].increment, key, 1, call_options(wanted, 1s)));
    }

    /// Returns -1 if the read fails.
    [[nodiscard]] std::int64_t read(node_id id, const std::string& key,
                                    consistency_level wanted = consistency_level::majority) {
        const auto found = await(id, (*this)[id].space.read<hit_counter>(key, call_options(wanted, 1s)));
        return found ? static_cast<std::int64_t>(found.value.value()) : -1;
    }

    /// Increments each of `keys()` once.
    void fill(consistency_level wanted = consistency_level::majority) {
        for (const std::string& key : keys()) {
            BOOST_TEST_REQUIRE(static_cast<bool>(increment(1, key, wanted)));
        }
        world.run_for(100ms);
    }

    [[nodiscard]] static std::vector<std::string> keys() {
        std::vector<std::string> all;
        while (all.size() < 24) {
            all.push_back("key:" + std::to_string(all.size()));
        }
        return all;
    }

    /// Returns the running nodes whose copy of a counter has this value.
    [[nodiscard]] ids nodes_with(const std::string& key, std::uint64_t value) const {
        ids found;
        for (const auto& [id, program] : latest_) {
            const auto* const counter =
                at(node_id(id)).is_running() ? program->space.find_here<hit_counter>(key) : nullptr;
            if (counter != nullptr && counter->value() == value) {
                found.push_back(node_id(id));
            }
        }
        return found;
    }

    [[nodiscard]] ids replicas(const std::string& key, const ids& members) const {
        return assign_shards(keyspace_id(layout.name), layout.shards, members,
                             layout.factor)[shard_of(key, layout.shards)];
    }

    /// Returns the replica that another node asks first.
    [[nodiscard]] node_id preferred(const std::string& key, const ids& among) const {
        return std::ranges::max(among, {}, [&](node_id node) {
            return score_of(keyspace_id(layout.name), shard_of(key, layout.shards), node);
        });
    }

    /// Returns a key that has exactly these replicas among `members`.
    [[nodiscard]] std::string key_held_by(const ids& wanted, const ids& members) const {
        for (const std::string& key : keys()) {
            if (replicas(key, members) == wanted) {
                return key;
            }
        }
        throw std::logic_error("no key has these replicas");
    }

    void expect_placed(const ids& members, std::uint64_t value = 1) const {
        for (const std::string& key : keys()) {
            BOOST_TEST(nodes_with(key, value) == replicas(key, members), boost::test_tools::per_element());
        }
    }

    /// Returns the size of all frames of the keyspace that the running nodes have sent.
    [[nodiscard]] double sent_bytes() const {
        double sum = 0;
        for (const testing::test_node& each : nodes()) {
            if (each.is_running()) {
                sum += testing::scrape(*each).value("phoenix_protocol_bytes_total",
                                                    {{"direction", "out"}, {"protocol", "keyspace"}});
            }
        }
        return sum;
    }

    /// Lets the shards fall asleep, and checks that they send nothing for some time.
    void expect_silence(net::nanoseconds time = 40s) {
        world.run_for(100s);
        const double before = sent_bytes();
        world.run_for(time);
        BOOST_TEST(before > 0);
        BOOST_TEST(sent_bytes() == before);
    }

    /// The options for services that are made from now on.
    keyspace_options layout;
    node_options limits;

private:
    [[nodiscard]] bool is_settled() const {
        return std::ranges::all_of(latest_, [this](const auto& each) {
            return !at(node_id(each.first)).is_running() || each.second->space.status().is_settled();
        });
    }

    const std::uint64_t initial_members_;
    std::deque<placed_program> programs_;
    std::map<std::uint64_t, placed_program*> latest_;
};

[[nodiscard]] net::task<result<acknowledgements>> cancel_after(net::task<result<acknowledgements>> work,
                                                               net::nanoseconds time) {
    co_return co_await net::with_deadline(std::move(work), time);
}

[[nodiscard]] bool mentions(const std::string& text, std::string_view part) {
    return text.contains(part);
}

[[nodiscard]] auto is_invalid(std::string_view part) {
    return [part](const std::system_error& e) {
        return e.code() == errc::invalid_options && mentions(e.what(), part);
    };
}

} // namespace

BOOST_AUTO_TEST_SUITE(placement_test)

BOOST_AUTO_TEST_CASE(a_zone_outlasts_the_absence_of_its_node_and_changes_with_its_options) {
    placement_lab here(3, 2);
    here.at(1).options.zone = here.at(2).options.zone = "east";
    here.settle_shards();
    here.fill();
    const auto restart = [&](node_id id) {
        here.renew(id);
        here.restart_at_once(here.at(id));
    };
    BOOST_TEST(here[3].space.status().holding == 8U);

    const std::uint64_t loaded = here[2].space.status().counters.loaded;
    restart(1);
    here.settle_shards();
    BOOST_TEST(here[2].space.status().counters.loaded == loaded);
    BOOST_TEST(here[3].space.status().counters.loaded == 8U);

    here.at(1).options.zone.clear();
    restart(1);
    here.settle_shards();
    BOOST_TEST(here[3].space.status().holding < 8U);
    here.expect_placed({1, 2, 3});

    here.at(1).options.zone = "east";
    restart(1);
    here.settle_shards();
    here.world.kill(here.machine(1));
    restart(3);
    here.world.run_for(15s);
    // The copies whose only other replica is the absent node stay closed.
    BOOST_TEST(here[3].space.status().holding + here[3].space.status().loading == 8U);
}

BOOST_AUTO_TEST_CASE(a_newcomer_disturbs_no_replica_of_another_zone) {
    placement_lab here(2, 2);
    const auto configure = [](node_options& options, const char* zone) {
        options.zone = zone;
        options.raft.directory = "/";
        options.tuning.raft.log.journal.segment_bytes = 16UL * 1024;
        options.raft_members.emplace();
        options.bootstrap_expect = 2;
    };
    configure(here.at(1).options, "east");
    configure(here.at(2).options, "west");
    here.world.run_for(10s);
    configure(here.add_member().options, "east");
    here.settle_shards();
    BOOST_TEST(here[3].space.status().holding > 0U);
    BOOST_TEST(here[2].space.status().counters.loaded == 8U);
}

BOOST_AUTO_TEST_CASE(any_node_reads_and_writes_any_key_but_only_the_replicas_keep_it) {
    placement_lab here(5, 3);
    here.settle_shards();
    const ids members{1, 2, 3, 4, 5};
    const ids replicas = here.replicas("hits", members);
    BOOST_TEST(here.read(1, "hits") == 0);
    for (const node_id id : members) {
        const result<acknowledgements> written = here.increment(id, "hits", consistency_level::all);
        BOOST_TEST((written && written.outcome == outcome::ok && written.reason.empty()));
        BOOST_TEST(written.value.nodes == replicas);
        BOOST_TEST(here.read(node_id(6 - id), "hits", consistency_level::local) ==
                   static_cast<std::int64_t>(id));
    }
    BOOST_TEST(here.nodes_with("hits", 5) == replicas);
    for (const node_id id : members) {
        const bool is_holder = std::ranges::binary_search(replicas, id);
        const testing::scrape metrics(*here.at(id));
        BOOST_TEST(metrics.value("phoenix_keyspace_objects", {{"keyspace", "lab"}}) == (is_holder ? 1 : 0));
        BOOST_TEST((metrics.value("phoenix_keyspace_forwarded_total") == 0) == is_holder);
        BOOST_TEST(metrics.value("phoenix_keyspace_writes_total", {{"outcome", "applied"}}) == 1);
        BOOST_TEST(unstable::objects(*here.at(id)).size() == 0U);
        BOOST_TEST(here.at(id).warnings == 0U);
    }
}

BOOST_AUTO_TEST_CASE(keyspaces_with_different_factors_share_a_node) {
    placement_lab here(3, 3);
    std::map<std::uint64_t, keyspace*> single;
    for (const node_id id : {1, 2, 3}) {
        single[id] =
            &here[id].service.add_keyspace({.name = "single", .shards = 4, .factor = 1, .is_cache = true});
    }
    here.settle_shards();
    BOOST_TEST(static_cast<bool>(here.await(
        1, single[1]->update(here[1].add, "key", "tea", call_options(consistency_level::all, 1s)))));
    BOOST_TEST(static_cast<bool>(here.await(
        1, here[1].space.update(here[1].add, "key", "rum", call_options(consistency_level::all, 1s)))));
    BOOST_TEST(single[1]->status().objects + single[2]->status().objects + single[3]->status().objects == 1U);
    for (const auto& [id, space] : single) {
        const auto found = here.await(node_id(id), space->read<word_set>("key", 1s));
        BOOST_TEST((found && found.value.contains("tea") && !found.value.contains("rum")));
    }

    BOOST_TEST(static_cast<bool>(
        here.await(2, single[2]->remove<word_set>("key", call_options(consistency_level::all, 1s)))));
    BOOST_TEST(here.await(3, single[3]->read<word_set>("key", 1s)).value_or_throw().empty());
    BOOST_TEST(here[3].space.find_here<word_set>("key")->contains("rum"));
}

BOOST_AUTO_TEST_CASE(a_write_stays_if_its_level_is_not_met_and_the_result_names_the_missing_replicas) {
    placement_lab here(3, 3);
    here.settle_shards();
    here.world.isolate(here.machine(3));
    BOOST_TEST(static_cast<bool>(here.increment(1, "hits", consistency_level::majority)));
    const result<acknowledgements> written = here.increment(1, "hits", consistency_level::all);
    BOOST_TEST((written.outcome == outcome::unconfirmed && written.error == errc::level_not_met));
    BOOST_TEST(written.reason == "level not met: acknowledged by 1, 2; missing 3");
    BOOST_TEST(here.read(3, "hits", consistency_level::local) == 0);
    BOOST_TEST(here.read(3, "hits", consistency_level::majority) == -1);

    here.world.rejoin(here.machine(3));
    here.await([&] { return here.nodes_with("hits", 2).size() == 3; });
}

BOOST_AUTO_TEST_CASE(a_write_that_changes_nothing_waits_for_the_write_that_it_repeats) {
    placement_lab here(3, 3);
    const auto erase = here[2].space.define<word_set, std::string>(
        "erase", [](auto set, const std::string& word) { set.remove(word); });
    here.settle_shards();
    BOOST_TEST(static_cast<bool>(here.await(
        1, here[1].space.update(here[1].add, "key", "tea", call_options(consistency_level::all, 1s)))));
    here.world.isolate(here.machine(3));
    BOOST_TEST(static_cast<bool>(
        here.await(1, here[1].space.remove<word_set>("key", call_options(consistency_level::majority, 1s)))));
    keyspace& space = here[2].space;
    BOOST_TEST(here.await(2, space.remove<word_set>("key", call_options(consistency_level::all, 1s)))
                   .value.missing == ids{3});
    BOOST_TEST(here.await(2, space.update(erase, "key", "tea", call_options(consistency_level::all, 1s)))
                   .value.missing == ids{3});
    BOOST_TEST(static_cast<bool>(
        here.await(2, space.update(erase, "key", "tea", call_options(consistency_level::majority, 1s)))));
}

BOOST_AUTO_TEST_CASE(a_write_with_a_partial_effect_waits_for_the_write_that_did_the_rest) {
    placement_lab here(3, 3);
    const auto replace =
        here[2].space.define<word_set, std::string>("replace", [](auto set, const std::string& word) {
            set.remove("tea");
            set.add(word);
        });
    here.settle_shards();
    BOOST_TEST(static_cast<bool>(here.await(
        1, here[1].space.update(here[1].add, "key", "tea", call_options(consistency_level::all, 1s)))));
    here.world.clog(here.machine(1), here.machine(3));
    BOOST_TEST(static_cast<bool>(
        here.await(1, here[1].space.remove<word_set>("key", call_options(consistency_level::majority, 1s)))));
    BOOST_TEST(static_cast<bool>(here.await(
        2, here[2].space.update(replace, "key", "rum", call_options(consistency_level::all, 1s)))));
    BOOST_TEST(!here[3].space.find_here<word_set>("key")->contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_cancelled_request_does_not_stay_until_its_deadline) {
    placement_lab here(2, 2, 1);
    here.settle_shards();
    here.world.isolate(here.machine(2));
    net::task<result<acknowledgements>> write =
        here[1].space.update(here[1].increment, "hits", 1, call_options(consistency_level::all, 1h));
    BOOST_CHECK_THROW((void)here.await(1, cancel_after(std::move(write), 100ms)), std::system_error);
    const protocol& service = here[1].service;
    BOOST_TEST(!service.delays_stop());
    BOOST_TEST(here.read(1, "hits", consistency_level::local) == 1);
}

BOOST_AUTO_TEST_CASE(a_read_that_throws_fails_without_stopping_its_shard) {
    placement_lab here(1, 1, 1, true);
    here.at(1).types.add<brittle_flag>("flag");
    const auto set = here[1].space.define_change<brittle_flag, bool>(
        "set", [](brittle_flag& flag, const crdt::replica_id&, bool is_set) {
            flag.is_set = is_set;
            return brittle_flag();
        });
    here.settle_shards();
    BOOST_TEST(static_cast<bool>(here.await(1, here[1].space.update(set, "flag", true, 1s))));
    const call_options queued(consistency_level::majority, 1s);
    BOOST_TEST(here.await(1, here[1].space.read<brittle_flag>("flag", queued)).reason ==
               "the flag is broken");
    BOOST_TEST(here.await(1, here[1].space.read<brittle_flag>("flag", 1s)).value.is_set,
               "a direct read encodes nothing");
    BOOST_TEST(static_cast<bool>(here.increment(1, "hits")));
}

BOOST_AUTO_TEST_CASE(requests_avoid_a_suspected_holder) {
    placement_lab here(4, 3);
    here.settle_shards();
    const std::string key = here.key_held_by({2, 3, 4}, {1, 2, 3, 4});
    const node_id preferred = here.preferred(key, {2, 3, 4});
    here.world.isolate(here.machine(preferred));
    here.await([&] { return here.at(1)->admin().is_suspected(preferred); });
    BOOST_TEST(here.at(1).is_linked(preferred));
    BOOST_TEST(static_cast<bool>(here.increment(1, key)));
}

BOOST_AUTO_TEST_CASE(the_limit_on_unread_frames_allows_for_the_windows_of_the_protocols) {
    placement_lab here(2, 1, 1, true);
    for (const node_id id : {1, 2}) {
        here.at(id).options.tuning.session.bulk_bytes_max = 1;
        here.at(id).options.tuning.delta.buffer_bytes_max = here.at(id).options.tuning.delta.window_bytes =
            1024UL * 1024;
    }
    here.settle_shards();
    const node_id asking = node_id(3 - here.replicas("w", {1, 2}).front());
    keyspace& space = here[asking].space;
    const std::string large(500'000, 'x');
    BOOST_TEST(static_cast<bool>(here.await(
        asking, space.update(here[asking].add, "w", large, call_options(consistency_level::all, 1s)))));
    // The replies to these reads exceed the windows of all channels and of the node's own objects.
    here.world.clog(here.machine(node_id(3 - asking)), here.machine(asking));
    for (int reads = 0; reads < 40; ++reads) {
        BOOST_TEST(!here.await(asking, space.read<word_set>("w", 10ms)));
    }
    here.world.unclog(here.machine(node_id(3 - asking)), here.machine(asking));
    here.world.run_for(2s);
    BOOST_TEST(!here.at(asking).has_said("left unread"));
}

BOOST_AUTO_TEST_CASE(a_write_whose_reply_is_lost_is_unknown_and_later_requests_go_to_another_holder) {
    placement_lab here(4, 3);
    here.settle_shards();
    const std::string key = here.key_held_by({2, 3, 4}, {1, 2, 3, 4});
    const node_id preferred = here.preferred(key, {2, 3, 4});
    here.world.clog(here.machine(preferred), here.machine(1));
    const result<acknowledgements> lost = here.increment(1, key);
    BOOST_TEST((lost.outcome == outcome::unknown && lost.error == errc::interrupted));
    BOOST_TEST(lost.reason == "node " + std::to_string(preferred) + " did not answer in time");
    BOOST_TEST(here.nodes_with(key, 1).size() == 3U);
    BOOST_TEST(static_cast<bool>(here.increment(1, key)));

    here.world.unclog(here.machine(preferred), here.machine(1));
    here.world.run_for(5s);
    BOOST_TEST(here.nodes_with(key, 2).size() == 3U);
    here.world.isolate(here.machine(preferred));
    BOOST_TEST(here.read(1, key) == 2);

    for (const node_id id : {2, 3, 4}) {
        here.world.kill(here.machine(id));
    }
    here.await([&] { return here.at(1).links() == 0; });
    const auto unserved = here.increment(1, key);
    BOOST_TEST((unserved.outcome == outcome::rejected && unserved.error == errc::unavailable));
}

BOOST_AUTO_TEST_CASE(a_moving_shard_is_sent_once_and_the_former_holder_frees_it) {
    placement_lab here(3, 3, 1);
    here.settle_shards();
    BOOST_TEST_REQUIRE(here.replicas("", {1, 2, 3, 4}).back() == 4U);
    const std::string large(100'000, 'x');
    for (const node_id id : {1, 2, 3}) {
        const std::string word = large + std::to_string(id);
        BOOST_TEST(static_cast<bool>(here.await(
            id, here[id].space.update(here[id].add, "w", word, call_options(consistency_level::all, 1s)))));
    }
    here.fill();
    here.add_member();
    here.settle_shards();
    here.expect_placed({1, 2, 3, 4});
    const testing::scrape metrics(*here.at(4));
    const double received =
        metrics.value("phoenix_protocol_bytes_total", {{"direction", "in"}, {"protocol", "keyspace"}});
    BOOST_TEST((received > 300'000 && received < 321'000), received);
    BOOST_TEST(metrics.value("phoenix_keyspace_moved_bytes_total") > 300'000);
}

BOOST_AUTO_TEST_CASE(a_replacement_node_restores_the_replication_factor) {
    placement_lab here(3, 3);
    here.settle_shards();
    here.fill();
    here.world.kill(here.machine(3));
    here.world.run_for(1s);
    BOOST_TEST_REQUIRE(here.forget(here.at(1), 3).is_ok());
    here.add_member();
    here.settle_shards();
    here.expect_placed({1, 2, 4});
}

BOOST_AUTO_TEST_CASE(the_only_copy_stays_and_takes_writes_until_the_new_holder_has_loaded) {
    placement_lab here(2, 1);
    // A relay would let the new holder load.
    here.at(1).options.tuning.session.splices_max = here.at(2).options.tuning.session.splices_max = 0;
    here.settle_shards();
    here.fill();
    const std::string key = here.key_held_by({3}, {1, 2, 3});
    const node_id former = here.replicas(key, {1, 2}).front();
    const std::uint32_t shard = here[1].space.shard_of(key);
    here.add_member();
    here.await_membership();
    here.await([&] { return here.at(3)->admin().members()->status().is_member; });
    here.world.cut(here.machine(former), here.machine(3));
    here.world.run_for(20s);
    BOOST_TEST((here[former].space.status(shard).role == shard_role::leaving));
    BOOST_TEST((here[3].space.status(shard).role == shard_role::loading));
    BOOST_TEST(here.read(3, key, consistency_level::local) == -1);
    BOOST_TEST(static_cast<bool>(here.increment(node_id(3 - former), key, consistency_level::local)));

    here.world.heal(here.machine(former), here.machine(3));
    here.settle_shards();
    BOOST_TEST(here.nodes_with(key, 2) == ids{3});
    BOOST_TEST(here[former].space.status(shard).objects == 0U);
}

BOOST_AUTO_TEST_CASE(a_shard_keeps_its_majority_while_most_of_its_replicas_move) {
    for (const std::uint32_t factor : {1U, 3U}) {
        placement_lab here(3, factor);
        here.settle_shards();
        here.fill();
        here.limits.tuning.keyspaces.moves_max = 1;
        here.limits.move_bytes_per_second_max = 400;
        for (int added = 0; added < 3; ++added) {
            here.add_member();
        }
        here.world.run_for(500ms);
        here.fill();
        for (const std::string& key : placement_lab::keys()) {
            BOOST_TEST(here.read(6, key) == 2);
        }
        BOOST_TEST(here[4].space.status().loading + here[5].space.status().loading +
                       here[6].space.status().loading >
                   0U);
        here.world.run_for(60s);
        here.settle_shards();
        here.expect_placed({1, 2, 3, 4, 5, 6}, 2);
    }
}

BOOST_AUTO_TEST_CASE(a_former_replica_belongs_to_the_quorum_of_a_loading_copy_until_it_is_retired) {
    placement_lab here(4, 3);
    here.settle_shards();
    here.fill();
    const std::string key = here.key_held_by({1, 2, 5}, {1, 2, 3, 4, 5});
    const std::uint32_t shard = here[1].space.shard_of(key);
    const node_id former = here.replicas(key, {1, 2, 3, 4}).back();
    here.add_member();
    here.await_membership();
    here.world.isolate(here.machine(2));
    here.world.isolate(here.machine(former));
    here.world.run_for(10s);
    BOOST_TEST((here[5].space.status(shard).role == shard_role::loading));

    here.world.rejoin(here.machine(former));
    here.await([&] { return here[5].space.status(shard).role == shard_role::holding; });
    BOOST_TEST(here.read(5, key) == 1);
}

BOOST_AUTO_TEST_CASE(a_move_survives_the_death_of_its_source) {
    placement_lab here(3, 3, 1);
    here.settle_shards();
    here.fill();
    const ids remaining = here.replicas("", {1, 2, 3, 4});
    const node_id source = node_id(10 - remaining[0] - remaining[1] - remaining[2]);
    here.add_member();
    here.await([&] { return here[4].space.status().counters.moved_bytes > 0; });
    here.world.lose_power(here.machine(source));
    here.await([&] { return here[4].space.status().holding == 1; });
    here.expect_placed(remaining);
}

BOOST_AUTO_TEST_CASE(a_newcomer_that_lacks_a_type_does_not_take_a_shard_over) {
    placement_lab here(1, 1);
    here.at(1).options.admits_restrictive_nodes = true;
    here.at(1).types.add<crdt::or_set<std::uint64_t>>("numbers");
    const auto add = here[1].space.define<crdt::or_set<std::uint64_t>, std::uint64_t>(
        "add number", [](auto set, std::uint64_t number) { set.add(number); });
    here.settle_shards();
    const std::string key = here.key_held_by({2}, {1, 2});
    BOOST_TEST(static_cast<bool>(
        here.await(1, here[1].space.update(add, key, 7U, call_options(consistency_level::all, 1s)))));
    here.add_member();
    here.world.run_for(10s);
    BOOST_TEST(here.at(2).has_said("cannot hold the shard"));
    BOOST_TEST(here[1].space.status().leaving == 1U);
    BOOST_TEST(here[1].space.find_here<crdt::or_set<std::uint64_t>>(key) != nullptr);
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse_when_a_shard_returns_to_a_node) {
    placement_lab here(3, 3, 1);
    here.settle_shards();
    const ids remaining = here.replicas("", {1, 2, 3, 4});
    const node_id former = node_id(10 - remaining[0] - remaining[1] - remaining[2]);
    BOOST_TEST(static_cast<bool>(here.increment(former, "hits")));
    here.add_member();
    here.settle_shards();
    BOOST_TEST(here.nodes_with("hits", 1) == remaining);

    here.world.kill(here.machine(4));
    here.world.run_for(1s);
    BOOST_TEST_REQUIRE(here.forget(here.at(1), 4).is_ok());
    here.settle_shards();
    BOOST_TEST(static_cast<bool>(here.increment(former, "hits", consistency_level::all)));
    BOOST_TEST(here.nodes_with("hits", 2) == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(trap_ready_while_empty) {
    placement_lab here(3, 3);
    for (const node_id id : {1, 2, 3}) {
        here.at(id).options.members = {1, 2, 3};
    }
    here.settle_shards();
    here.fill();
    here.world.kill(here.machine(1));
    here.world.isolate(here.machine(1));
    here.renew(1);
    here.at(1).options.life.starts_leniently = true;
    here.world.start(here.machine(1));
    here.world.run_for(20s);
    BOOST_TEST(!here.at(1)->is_loading());
    BOOST_TEST(here[1].space.status().holding == 0U);
    BOOST_TEST(here.read(1, "key:0", consistency_level::local) == -1);

    here.world.rejoin(here.machine(1));
    here.settle_shards();
    here.expect_placed({1, 2, 3});
}

BOOST_AUTO_TEST_CASE(nodes_that_have_opened_without_a_cluster_open_their_shards_once_it_is_founded) {
    placement_lab here(4, 3);
    for (const node_id id : {1, 2, 3, 4}) {
        here.at(id).options.life.starts_leniently = true;
    }
    here.world.isolate(here.machine(1));
    here.world.run_for(15s);
    for (const node_id id : {1, 2}) {
        BOOST_TEST_REQUIRE(!here.at(id)->is_loading());
        BOOST_TEST((here.increment(id, "key:0", consistency_level::local).outcome == outcome::rejected));
    }

    here.world.rejoin(here.machine(1));
    here.world.run_for(10s);
    here.settle_shards();
    here.fill();
    here.expect_placed({1, 2, 3, 4});
}

BOOST_AUTO_TEST_CASE(trap_stop_loses_writes) {
    placement_lab here(2, 2, 1);
    // The node must not wait for the sake of its own objects, and its window holds only one of the writes.
    here.at(1).options.life.handover_max = 0s;
    here.at(1).options.tuning.delta.window_bytes = codec::limits().frame_bytes_max;
    here.settle_shards();
    here.world.clog(here.machine(2), here.machine(1));
    const std::string large(900'000, 'x');
    for (const char* const key : {"a", "b", "c"}) {
        BOOST_TEST(static_cast<bool>(here.await(1, here[1].space.update(here[1].add, key, large, 1s))));
    }
    here.world.after(500ms, [&] { here.world.unclog(here.machine(2), here.machine(1)); });
    here.world.stop(here.machine(1));
    here.world.run_for(1s);
    BOOST_TEST(here[2].space.status().objects == 3U);
}

BOOST_AUTO_TEST_CASE(a_stopping_node_waits_for_an_absent_replica_only_if_that_lacks_writes) {
    for (const bool writes : {false, true}) {
        placement_lab here(2, 2, 1);
        here.settle_shards();
        BOOST_TEST(here.increment(1, "hits").is_ok());
        here.world.isolate(here.machine(2));
        here.await([&] { return !here.at(1).is_linked(2); });
        BOOST_TEST((!writes || here.increment(1, "hits", consistency_level::local).is_ok()));
        const net::nanoseconds began = here.world.elapsed();
        here.world.after(2s, [&] { here.world.rejoin(here.machine(2)); });
        here.world.stop(here.machine(1));
        BOOST_TEST((here.world.elapsed() - began > 2s) == writes);
        BOOST_TEST(here.nodes_with("hits", writes ? 2 : 1) == ids{2});
    }
}

BOOST_AUTO_TEST_CASE(a_damaged_copy_is_repaired) {
    placement_lab here(3, 3, 1);
    here.settle_shards();
    here.fill();
    // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast)
    *const_cast<hit_counter*>(here[2].space.find_here<hit_counter>("key:0")) = {};
    here.world.run_for(65s);
    here.expect_placed({1, 2, 3});
}

BOOST_AUTO_TEST_CASE(idle_shards_send_nothing_and_still_collect_and_repair) {
    placement_lab here(3, 3, 2);
    here.at(3).options.tuning.repair.scrub_interval = 20s;
    here.settle_shards();
    here.fill();
    BOOST_TEST(here.await(1, here[1].space.update(here[1].add, "set", "tea",
                                                  call_options(consistency_level::all, 1s)))
                   .is_ok());
    here.expect_silence(10min);
    BOOST_TEST(here.at(1)->status().keyspaces.at(0).idle == 2U);

    const auto damage = [&](node_id id, const char* key) {
        // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast)
        *const_cast<hit_counter*>(here[id].space.find_here<hit_counter>(key)) = {};
    };
    const auto expect_repairs = [&](node_id id, net::nanoseconds time, double count) {
        here.world.run_for(time);
        here.expect_placed({1, 2, 3});
        const testing::scrape metrics(*here.at(id));
        BOOST_TEST(metrics.value("phoenix_keyspace_object_events_total", {{"event", "repaired"}}) >= count);
    };
    damage(3, "key:0");
    expect_repairs(3, 30s, 1);
    damage(2, "key:1");
    here[1].space.repair_now();
    expect_repairs(2, 5s, 1);
    damage(1, "key:2");
    here.at(2)->admin().repair_now();
    expect_repairs(1, 5s, 1);
    here.expect_silence();

    const std::uint64_t removed_at = here.at(1)->cluster_time();
    BOOST_TEST(here.await(2, here[2].space.remove<word_set>("set", call_options(consistency_level::all, 1s)))
                   .is_ok());
    here.expect_silence();
    BOOST_TEST(here[1].space.status().counters.collected_objects == 1U);
    BOOST_TEST(here[1].space.status(here[1].space.shard_of("set")).convergence.compared_us > removed_at);
}

BOOST_AUTO_TEST_CASE(a_shard_sleeps_until_a_deadline_and_expiry_also_works_through_a_relay) {
    placement_lab here(3, 3, 1);
    for (const node_id id : {1, 2, 3}) {
        here.at(id).types.add<replication::counter>("visits");
    }
    const auto visit = here[2].space.define<replication::counter, bool>(
        "visit", [](auto count, bool) { count.increment(); });
    here.settle_shards();
    for (const std::chrono::seconds lifetime : {150s, 320s}) {
        const std::string key = std::to_string(lifetime.count());
        BOOST_TEST(here.await(2, here[2].space.update(visit, key, true, expiry::after(lifetime),
                                                      call_options(consistency_level::all, 1s)))
                       .is_ok());
    }
    here.expect_silence();
    BOOST_TEST(here[3].space.status().objects == 2U);
    here.world.run_for(20s);
    BOOST_TEST(here[3].space.status().objects == 1U);

    here.expect_silence();
    testing::cut(*here.at(1), 3);
    here.world.run_for(50s);
    BOOST_TEST(here[3].space.status().objects == 0U);
    BOOST_TEST(here[1].space.status().counters.expired_objects == 2U);
}

BOOST_AUTO_TEST_CASE(shards_sleep_while_a_replica_is_down_and_the_status_names_it) {
    placement_lab here(3, 3, 2);
    here.settle_shards();
    BOOST_TEST(here[1].space.status().blocked_by.empty());
    here.world.isolate(here.machine(3));
    here.fill();
    here.expect_silence();
    BOOST_TEST(testing::scrape(*here.at(1)).value("phoenix_keyspace_blocked_shards", {{"peer", "3"}}) == 2);
    here.world.rejoin(here.machine(3));
    here.expect_silence();
    here.expect_placed({1, 2, 3});
    BOOST_TEST(here[1].space.status().blocked_by.empty());
}

BOOST_AUTO_TEST_CASE(moves_keep_to_their_rate_and_show_their_progress) {
    placement_lab here(1, 2);
    here.settle_shards();
    for (const std::string& key : placement_lab::keys()) {
        const std::string word(10'000, 'x');
        BOOST_TEST(here.await(1, here[1].space.update(here[1].add, key, word, 1s)).is_ok());
    }
    here.limits.tuning.keyspaces.moves_max = 1;
    here.limits.move_bytes_per_second_max = 20'000;
    here.add_member();
    keyspace_status now;
    here.await([&] {
        now = here[2].space.status();
        return !now.moves.empty() && now.moves.front().bytes > 0;
    });
    BOOST_TEST(now.moves.front().source == 1U);
    here.world.run_for(5s);
    now = here[2].space.status();
    BOOST_TEST((now.loading > 0 && now.holding > 0));
    BOOST_TEST(now.counters.moved_bytes >= 100'000U);
    BOOST_TEST(now.counters.moved_bytes < 170'000U);
    here.world.run_for(10s);
    BOOST_TEST(here[2].space.status().is_settled());
}

BOOST_AUTO_TEST_CASE(members_without_the_same_keyspace_count_as_unreachable) {
    placement_lab here(4, 3);
    here.settle_shards();
    here.world.kill(here.machine(4));
    here.at(4).on_start = nullptr;
    here.world.start(here.machine(4));
    here.world.run_for(5s);
    here.fill();
    BOOST_TEST(here[1].space.status().awaited == ids{4});
    BOOST_TEST(here.at(4).links() == 3U);

    here.world.kill(here.machine(4));
    here.layout.factor = 2;
    here.renew(4);
    here.world.start(here.machine(4));
    here.world.run_for(5s);
    BOOST_TEST(here.at(1).has_said("expected 8 shards with factor 3, found 8 shards with factor 2"));
    BOOST_TEST(here.at(4).has_said("expected 8 shards with factor 2, found 8 shards with factor 3"));
    BOOST_TEST(here.at(4).links() == 3U);
    BOOST_TEST(here[4].space.status().objects == 0U);
    BOOST_TEST(here.read(1, "key:0") == 1);
}

BOOST_AUTO_TEST_CASE(a_request_that_no_holder_accepts_names_the_awaited_members) {
    placement_lab here(2, 1);
    here.at(2).on_start = nullptr;
    // Without voters, the list cannot show that node 2 has no copy.
    here.at(1).options.raft_members = here.at(2).options.raft_members = {.may_vote = false};
    here.world.run_for(5s);
    const result<acknowledgements> refused = here.increment(1, here.key_held_by({1}, {1, 2}));
    BOOST_TEST(mentions(refused.reason, "replicas: 1; members that are unreachable"), refused.reason);
    BOOST_TEST(mentions(refused.reason, "member list: 2; its data may be on node 2"), refused.reason);

    keyspace& unused = here[2].space;
    BOOST_CHECK_EXCEPTION((void)unused.remove<word_set>("k", 1s), std::system_error,
                          is_invalid("node_admin::add_service()"));
    BOOST_CHECK_EXCEPTION((void)here.await(2, unused.read<word_set>("k", 1s)), std::system_error,
                          is_invalid("node_admin::add_service()"));
}

BOOST_AUTO_TEST_CASE(mistakes_are_reported_with_what_was_expected) {
    placement_lab here(2, 1, 8, true);
    BOOST_CHECK_EXCEPTION(here[1].service.add_keyspace({"lab"}), std::system_error,
                          is_invalid("unused name"));
    BOOST_CHECK_EXCEPTION(here[1].service.add_keyspace({"x", 0}), std::system_error, is_invalid("shards"));
    const auto fail = here[1].space.define<hit_counter, bool>("fail", [](auto counter, bool) {
        counter.increment();
        throw std::runtime_error("no more tea");
    });
    here.settle_shards();
    BOOST_CHECK_EXCEPTION((void)here.read(1, "k", consistency_level::all.durable()), std::system_error,
                          is_invalid("without durable()"));
    BOOST_CHECK_EXCEPTION((void)here.increment(1, "k", consistency_level::nodes(2)), std::system_error,
                          is_invalid("factor"));

    keyspace& space = here[1].space;
    const std::string near = here.key_held_by({1}, {1, 2});
    const std::string far = here.key_held_by({2}, {1, 2});
    const result<acknowledgements> thrown = here.await(1, space.update(fail, near, true, 1s));
    BOOST_TEST((thrown.outcome == outcome::unknown && thrown.reason == "no more tea"));
    const result<acknowledgements> undefined = here.await(1, space.update(fail, far, true, 1s));
    BOOST_TEST((undefined.error == errc::invalid_request));
    BOOST_TEST((undefined.outcome == outcome::rejected && mentions(undefined.reason, "define()")));

    const result<acknowledgements> unsent =
        here.increment(1, "{" + far + "}" + std::string(70'000, 'x'), consistency_level::local);
    BOOST_TEST((unsent.outcome == outcome::rejected && mentions(unsent.reason, "at most 65536")));
    const auto immortal = here.await(1, space.update(here[1].add, far, "tea", expiry::after(1s), 1s));
    BOOST_TEST((immortal.error == errc::invalid_request && mentions(immortal.reason, "crdt::expiring")));
    BOOST_TEST(here.at(1).links() == 1U);
}

BOOST_AUTO_TEST_CASE(placed_objects_count_against_the_memory_limit_until_they_shrink_or_move) {
    placement_lab lab(2, 1, 8, true);
    lab.at(2).options.memory_max = 16UL << 20;
    lab.settle_shards();
    const auto define_clear = [&](node_id id) {
        return lab[id].space.define<word_set, bool>("clear", [](auto set, bool) { set.clear(); });
    };
    static_cast<void>(define_clear(2));
    const auto clear = define_clear(1);
    keyspace& space = lab[1].space;
    const auto put = [&](node_id id, const std::string& key, std::size_t bytes) {
        const std::string word(bytes, 'x');
        return lab
            .await(id, lab[id].space.update(lab[id].add, key, word,
                                            call_options(consistency_level::majority, 1s)))
            .error;
    };
    std::vector<std::string> stored;
    for (int number = 0; number < 200 && !lab.at(2)->status().memory.is_full; ++number) {
        if (const std::string key = std::to_string(number); lab.replicas(key, {1, 2}) == ids{2}) {
            BOOST_TEST_REQUIRE(!put(2, stored.emplace_back(key), 500'000));
            lab.world.run_for(100ms); // until then, the batch counts too
        }
    }
    BOOST_TEST(put(1, stored[0], 1) == errc::memory_full);
    lab.world.run_for(3s);
    BOOST_TEST(lab.at(2)->status().memory.objects_used / 500'000 == stored.size());
    BOOST_TEST(
        !lab.await(1, space.shrink(clear, stored[0], true, call_options(consistency_level::majority, 1s)))
             .error);
    BOOST_TEST(!put(1, stored[0], 500'000));
    BOOST_TEST(lab.at(2)->status().memory.is_full);
    lab.add_member();
    lab.await([&] { return !unstable::objects(*lab.at(2)).is_memory_full(); });
}

BOOST_AUTO_TEST_CASE(a_lagging_replica_slows_the_writers_down) {
    placement_lab here(2, 2, 1);
    here.at(1).options.slow_peers.lag_max = 100ms;
    here.settle_shards();
    here.world.pause(here.machine(2), 600ms);
    const net::nanoseconds began = here.world.elapsed();
    BOOST_TEST(here.increment(1, "key", consistency_level::local).is_ok());
    here.world.run_for(200ms);
    BOOST_TEST(here.at(1)->admin().is_throttled());
    BOOST_TEST(here.read(1, "key", consistency_level::local) == 1);
    BOOST_TEST((here.world.elapsed() - began) / 100ms == 2);
    BOOST_TEST(here.increment(1, "key", consistency_level::local).is_ok());
    BOOST_TEST((here.world.elapsed() - began) / 100ms == 6);
    BOOST_TEST(!here.at(1)->admin().is_throttled());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
