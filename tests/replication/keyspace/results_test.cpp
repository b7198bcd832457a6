// Operations of keyspaces that return values, and lifetimes that are set once.
#include "behaviour_lab.hpp"

namespace phoenix::replication::testing::behaviour::results {

namespace {

using tally = replication::counter;

struct old_grant {
    static constexpr bool is_memberwise = true;

    std::int64_t used = 0;
};

struct new_grant {
    static constexpr bool is_memberwise = true;

    std::int64_t used = 0;
    std::int64_t left = -1;
};

/// A quota of 3 for each key.
struct quota_operations {
    keyspace& space;
    keyspace_operation<tally, std::int64_t, bool> take =
        space.define<tally, std::int64_t>("take", [](auto used, std::int64_t amount) {
            const bool is_granted = used->value() + amount <= 3;
            if (is_granted) {
                used.increment(amount);
            }
            return is_granted;
        });
    keyspace_operation<tally, std::int64_t, std::int64_t> count = space.define_change<tally, std::int64_t>(
        "count", [](tally& used, const crdt::replica_id& self, std::int64_t amount) {
            const tally delta = used.increment(self, amount);
            return std::pair(delta, used.value());
        });
    keyspace_operation<words, std::uint32_t, std::string> pad =
        space.define<words, std::uint32_t>("pad", [](auto all, std::uint32_t bytes) {
            all.add(std::to_string(bytes));
            return spell(*all) + std::string(bytes, '.');
        });
};

struct quota_lab : behaviour_lab {
    explicit quota_lab(const node_options& options = {}) : behaviour_lab(kind(), options) {
        for (const node_id id : ids()) {
            on.try_emplace(id, quota_operations{dynamic_cast<placed_adapter&>(state(id)).space});
        }
    }

    [[nodiscard]] static state_kind kind() {
        state_kind placed = placed_kind(false);
        placed.declare = [](test_node& added) {
            added.types.add<words>();
            added.types.add<tally>();
        };
        return placed;
    }

    [[nodiscard]] net::task<result<bool>> take(node_id id, node_id preferred = 0) {
        return on.at(id).space.update(on.at(id).take.preferring(preferred), key, 1, expiry::unless_set(1s),
                                      1s);
    }

    [[nodiscard]] net::task<result<std::int64_t>> count(consistency_level level) {
        return on.at(user).space.update(on.at(user).count.preferring(replicas[0]), key, 5,
                                        call_options(level, 1s));
    }

    std::map<node_id, quota_operations> on;
};

} // namespace

BOOST_AUTO_TEST_SUITE(placed_results_test)

BOOST_FIXTURE_TEST_CASE(steady_requests_do_not_prolong_the_window_of_a_quota, quota_lab) {
    std::string grants;
    for (std::size_t round = 0; round < 12; ++round) {
        const node_id id = ids()[round % 4];
        grants += await(id, take(id)).value_or_throw() ? '+' : '-';
        world.run_for(220ms);
    }
    BOOST_TEST(grants == "+++--+++--++");
}

BOOST_FIXTURE_TEST_CASE(a_count_without_a_deadline_gets_one_even_from_a_refused_request, quota_lab) {
    BOOST_TEST(await(user, count(consistency_level::all)).value_or_throw() == 5);
    BOOST_TEST(!await(user, take(user)).value_or_throw());
    world.run_for(1100ms);
    BOOST_TEST(await(user, count(consistency_level::all)).value_or_throw() == 5);
}

BOOST_FIXTURE_TEST_CASE(a_refusal_at_another_replica_does_not_cancel_the_deadline_of_a_new_window,
                        quota_lab) {
    const auto request = [&](node_id id, std::int64_t amount) {
        return spawn(at(id), on.at(id).space.update(on.at(id).take, key, amount, expiry::unless_set(1s), 1s));
    };
    const auto granted = request(replicas[0], 3);
    const auto refused = request(replicas[1], 4);
    BOOST_TEST((await(granted).value_or_throw() && !await(refused).value_or_throw()));
    world.run_for(1100ms);
    BOOST_TEST(await(request(replicas[0], 3)).value_or_throw());
}

BOOST_FIXTURE_TEST_CASE(concurrent_requests_keep_a_quota_only_at_one_replica, quota_lab) {
    const auto granted = [&](node_id preferred) {
        std::vector<pending<result<bool>>> requests;
        for (const node_id id : ids()) {
            for (int round = 0; round < 3; ++round) {
                requests.push_back(spawn(at(id), take(id, preferred)));
            }
        }
        const auto found =
            std::ranges::count_if(requests, [&](const auto& each) { return await(each).value_or_throw(); });
        world.run_for(2s);
        return found;
    };
    for (const node_id replica : replicas) {
        BOOST_TEST(granted(replica) == 3);
    }
    BOOST_TEST(granted(0) == 9);
}

BOOST_FIXTURE_TEST_CASE(an_unconfirmed_write_has_its_value_and_an_unknown_one_has_none, quota_lab) {
    world.clog(machine(replicas[0]), machine(replicas[1]));
    world.clog(machine(replicas[0]), machine(replicas[2]));
    const result<std::int64_t> unconfirmed = await(user, count(consistency_level::all));
    BOOST_TEST((unconfirmed.outcome == outcome::unconfirmed && unconfirmed.value == 5));
    world.clog(machine(replicas[0]), machine(user));
    const result<std::int64_t> unknown = await(user, count(consistency_level::local));
    BOOST_TEST((unknown.outcome == outcome::unknown && unknown.value == 0));
}

BOOST_AUTO_TEST_CASE(a_large_result_travels_in_pieces_and_a_larger_one_is_not_repeated) {
    node_options options;
    options.tuning.keyspaces.large_bytes_max = 700'000;
    quota_lab lab(options);
    const quota_operations& user = lab.on.at(lab.user);
    const auto pad = [&](std::uint32_t bytes) {
        return lab.await(lab.user, user.space.update(user.pad, lab.key, bytes, consistency_level::all));
    };
    BOOST_TEST((pad(600'000).value_or_throw() == " 600000" + std::string(600'000, '.')));
    const result<std::string> lost = pad(800'000);
    BOOST_TEST((lost.outcome == outcome::unknown && lost.value.empty()));
    BOOST_TEST(lost.reason.contains("large_bytes_max"));
    BOOST_TEST(pad(1).value_or_throw() == " 1 600000 800000.");
}

BOOST_FIXTURE_TEST_CASE(a_result_may_gain_a_member_but_not_appear, quota_lab) {
    const auto define = [&](node_id id, const std::string& name, auto answer) {
        return on.at(id).space.define<tally, bool>(name, [answer](auto, bool) { return answer(); });
    };
    const auto call = [&](auto operation) {
        return await(user, on.at(user).space.update(operation, key, true, 1s));
    };
    for (const node_id id : replicas) {
        (void)define(id, "upgraded", [] { return new_grant{1, 2}; });
        (void)define(id, "outdated", [] { return old_grant{3}; });
        (void)define(id, "silent", [] {});
    }
    BOOST_TEST(call(define(user, "upgraded", [] { return old_grant(); })).value_or_throw().used == 1);
    const new_grant filled = call(define(user, "outdated", [] { return new_grant(); })).value_or_throw();
    BOOST_TEST((filled.used == 3 && filled.left == -1));
    const result<bool> missing = call(define(user, "silent", [] { return true; }));
    BOOST_TEST((missing.outcome == outcome::unknown && missing.error == errc::protocol_violation));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing::behaviour::results
