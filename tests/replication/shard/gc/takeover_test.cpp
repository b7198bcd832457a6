// Neither rights nor shares stay with an incarnation that has ended, and a node can fetch rights from the others.
//
// `PHOENIX_TEST_CASES=1000` runs that many random histories, from the seed `PHOENIX_TEST_SEED` on.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/when_any.hpp>

#include "../../agents/state_lab.hpp"
#include "../../from_environment.hpp"
#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(takeover_test)

namespace {

using namespace std::chrono_literals;
using stock = crdt::bounded_counter<0>;
using counts = crdt::or_map<std::string, crdt::resettable_counter_store>;

struct article {
    crdt::pn_counter views;
    stock left;

    static constexpr auto fields() {
        return std::tuple(crdt::field("views", &article::views), crdt::field("left", &article::left));
    }
};

/// Nodes that dial each other. Each process runs `work` beside its node, if that is set.
struct shops : test_cluster {
    explicit shops(std::uint64_t count, std::uint64_t seed = 1) : test_cluster(seed) {
        for (test_node& each : add_mesh(count)) {
            each.options.tuning.durability.journal.segment_bytes = 64UL * 1024;
            each.options.tuning.gc.search_interval = 1s;
            each.types = type_registry().with_opened_types();
            each.serve = [this](node& self) {
                return serve(&self);
            };
        }
    }

    [[nodiscard]] net::task<> serve(node* self) const {
        std::vector<net::task<>> tasks;
        tasks.push_back(self->run());
        if (work) {
            tasks.push_back(work(self));
        }
        co_await net::when_any(std::move(tasks));
    }

    [[nodiscard]] object<stock> tea(node_id id) const { return at(id)->open<stock>("tea"); }

    [[nodiscard]] std::int64_t rights(node_id id) const { return tea(id)->rights(at(id)->self()); }

    /// Lets the nodes load, and adds stock on one of them.
    void fill(node_id id, std::int64_t amount) {
        world.run_for(1s);
        tea(id).update([&](auto items) { items.increment(amount); });
        world.run_for(100ms);
    }

    void power_cycle(node_id id, net::nanoseconds then = 3s) {
        restart_at_once(at(id), net::sim::ending::lost_power);
        world.run_for(then);
    }

    [[nodiscard]] static net::task<result<>> sell(object<stock> from, std::int64_t amount) {
        const result<> acquired = co_await from.acquire(amount, 8s);
        if (acquired) {
            from.update([&](auto items) { items.decrement(amount); });
        }
        co_return acquired;
    }

    [[nodiscard]] result<> sell(node_id id, std::int64_t amount) {
        return await(at(id), sell(tea(id), amount), 10s);
    }

    std::function<net::task<>(node*)> work;
};

/// Sales and deliveries on all nodes, among faults.
class sales_history {
public:
    explicit sales_history(std::uint64_t seed)
        : random_(seed, "sales"), count_(random_.between(2, 5)), has_disks_(random_.below(2) == 0),
          has_crashes_(!has_disks_ || random_.below(3) != 0),
          pause_max_us_(std::array<std::uint64_t, 4>{0, 1000, 20'000, 100'000}[random_.below(4)]),
          lab_(count_, seed) {
        const bool has_fixed_members = random_.below(2) == 0;
        for (test_node& each : lab_.nodes()) {
            each.options.directory = has_disks_ ? "/" : "";
            // Nodes finish loading while a partition lasts.
            each.options.tuning.loading.links_max = each.options.tuning.loading.links_max_beside_open = 100ms;
            each.options.life.starts_leniently = true;
            for (node_id id = 1; id <= count_ && has_fixed_members; ++id) {
                each.options.members.push_back(id);
            }
        }
        lab_.work = [this](node* self) {
            return trade(self);
        };
    }

    void run() {
        pass(1s);
        node_id victim = pick();
        for (int fault = 0; fault < 16; ++fault) {
            if (has_disks_) {
                victim = pick();
            } else if (fault % 8 == 7) {
                // A write that two nodes have survives the loss of only one of them.
                recover();
                victim = pick();
            }
            steps_left_ = 40;
            pass(std::chrono::microseconds(random_.below(3 * pause_max_us_ + 8000)));
            inject(victim);
            pass(std::chrono::milliseconds(random_.below(random_.below(2) == 0 ? 1500 : 30)));
        }
        recover();
        std::int64_t left = lab_.tea(1)->value();
        BOOST_TEST_REQUIRE(left + sold_.tried >= stocked_.confirmed);
        BOOST_TEST_REQUIRE(left + sold_.confirmed <= stocked_.tried);
        while (left > 0) {
            const auto amount = static_cast<std::int64_t>(random_.between(1, left));
            BOOST_TEST_REQUIRE(to_string(lab_.sell(pick(), amount)) == "ok");
            left -= amount;
        }
        BOOST_TEST_REQUIRE((lab_.sell(pick(), 1).error == crdt::errc::insufficient_rights));
    }

private:
    struct total {
        std::int64_t tried = 0;
        /// The part that no fault of this history can lose.
        std::int64_t confirmed = 0;
    };

    [[nodiscard]] node_id pick() { return node_id(random_.between(1, count_)); }

    [[nodiscard]] net::task<> trade(node* self) {
        object<stock> tea = self->open<stock>("tea");
        const consistency_level level = !has_crashes_ ? consistency_level::local
                                        : has_disks_  ? consistency_level::local.durable()
                                                      : consistency_level::others(1);
        co_await self->until_directory_read();
        for (;;) {
            const std::uint64_t idle_us = is_recovering_ ? 500'000 : 5000;
            const std::chrono::microseconds pause(steps_left_ > 0 ? random_.below(pause_max_us_ + 1)
                                                                  : idle_us);
            co_await net::sleep_for(pause);
            if (steps_left_ == 0) {
                continue;
            }
            --steps_left_;
            const bool is_sale = random_.below(5) != 0;
            const auto amount = static_cast<std::int64_t>(random_.between(1, is_sale ? 4 : 12));
            if (is_sale && random_.below(4) != 0) {
                [[maybe_unused]] const result<> acquired = co_await tea.acquire(amount, 200ms);
                BOOST_TEST((!acquired || tea->rights(self->self()) >= amount));
            }
            if (is_sale && tea->rights(self->self()) < amount) {
                continue;
            }
            total& sum = is_sale ? sold_ : stocked_;
            const auto step = [&](auto items) {
                is_sale ? items.decrement(amount) : items.increment(amount);
                sum.tried += amount;
            };
            const result<acknowledgements> written = co_await tea.update(step, call_options(level, 200ms));
            sum.confirmed += written ? amount : 0;
        }
    }

    void inject(node_id victim) {
        net::sim::world& world = lab_.world;
        net::sim::node& target = lab_.machine(victim);
        net::sim::node& one = lab_.machine(pick());
        net::sim::node& other = lab_.machine(pick());
        const std::uint64_t kind = random_.below(8);
        if (kind < 4) {
            // Only `one` gets the last writes of the process. They reach the others late, if at all.
            const bool has_witness = kind < 2 && &target != &one;
            if (has_witness) {
                lab_.partition({target.number(), one.number()});
                steps_left_ = 40;
                pass(std::chrono::microseconds(3 * pause_max_us_ + 8000));
            }
            if (!has_crashes_ || random_.below(4) == 0) {
                world.stop(target);
                lab_.await([&] { return !lab_[victim].is_running(); }, 30s);
                pass(100ms);
            } else {
                random_.below(2) == 0 ? world.kill(target) : world.lose_power(target);
            }
            if (has_witness) {
                heal();
                world.isolate(one);
                remedies_.emplace_back([&] { world.rejoin(one); });
            }
            world.start(target);
        } else if (kind == 4) {
            world.isolate(one);
            remedies_.emplace_back([&] { world.rejoin(one); });
        } else if (kind == 5 && &one != &other) {
            world.cut(one, other);
            remedies_.emplace_back([&] { world.heal(one, other); });
        } else {
            heal();
        }
    }

    void heal() {
        for (const auto& remedy : std::exchange(remedies_, {})) {
            remedy();
        }
        lab_.heal();
    }

    void recover() {
        steps_left_ = 0;
        heal();
        is_recovering_ = true;
        pass(12s);
        is_recovering_ = false;
        pass(500ms);
    }

    /// Lets time pass, and checks the bound meanwhile.
    void pass(net::nanoseconds time) {
        for (net::nanoseconds step = 1ms; time > 0ms; time -= step, step += step / 2) {
            lab_.world.run_for(std::min(step, time));
            BOOST_TEST_REQUIRE(sold_.confirmed <= stocked_.tried);
            for (const test_node& each : lab_.nodes()) {
                if (each.has_objects()) {
                    check_rights(*each->open<stock>("tea"));
                }
            }
        }
    }

    /// If a holder had spent more than it held, the others would hold more than the whole stock.
    static void check_rights(const stock& state) {
        std::vector<crdt::held_rights> found;
        state.find_rights(found);
        std::int64_t held = 0;
        for (const crdt::held_rights& each : found) {
            held += static_cast<std::int64_t>(each.amount);
        }
        if (held != state.value()) {
            BOOST_FAIL("rights were spent twice:\n" << to_string(crdt::explain(state)));
        }
    }

    net::sim::random_source random_;
    const std::uint64_t count_;
    const bool has_disks_;
    /// If false, nodes only stop in order, so that every step that has returned counts.
    const bool has_crashes_;
    const std::uint64_t pause_max_us_;
    int steps_left_ = 0;
    bool is_recovering_ = false;
    total stocked_;
    total sold_;
    std::vector<std::function<void()>> remedies_;
    shops lab_;
};

struct depot {
    agents::field<stock> everywhere{agents::policy::crdt.on_all_nodes()};
    agents::field<stock> placed{agents::policy::crdt.with_factor(2)};
    agents::field<counts> visits{agents::policy::crdt.with_factor(2)};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_node_takes_over_its_rights_also_in_records_and_those_that_arrive_later) {
    shops lab(3);
    lab.fill(1, 100);
    const crdt::replica_id former = lab[1]->self();
    lab[1]->open<crdt::record<article>>("cup").update(
        [](auto cup) { cup.update(&article::left, [](auto left) { left.increment(7); }); });
    lab[2]->open<stock>("milk").update([](auto milk) { milk.increment(5); });
    lab.world.run_for(100ms);
    lab.power_cycle(1);
    BOOST_TEST(lab.rights(1) == 100);
    BOOST_TEST((*lab[1]->open<crdt::record<article>>("cup"))->left.rights(lab[1]->self()) == 7);
    lab[2]->open<stock>("milk").update([&](auto milk) { milk.transfer(former, 5); });
    lab.world.run_for(2s);
    BOOST_TEST(lab[1]->open<stock>("milk")->rights(lab[1]->self()) == 5);
}

BOOST_AUTO_TEST_CASE(a_takeover_waits_for_a_node_that_may_have_the_only_copy_of_a_sale) {
    shops lab(3);
    lab.fill(1, 100);
    lab.world.cut(lab.machine(1), lab.machine(2));
    lab.world.cut(lab.machine(2), lab.machine(3));
    BOOST_TEST(lab.sell(1, 30).is_ok());
    lab.world.run_for(100ms);
    lab.world.isolate(lab.machine(3));
    lab.world.heal(lab.machine(1), lab.machine(2));
    lab.power_cycle(1, 18s);
    BOOST_TEST(lab.tea(1)->value() == 100);
    BOOST_TEST(lab[1]->status().gc.fold_blocked_by == 3U);
    BOOST_TEST(says(to_string(lab.sell(1, 1)), {"found 0 on this node", "Could not reach node 3"}));
    lab.world.rejoin(lab.machine(3));
    lab.world.run_for(15s);
    BOOST_TEST(lab.rights(1) == 70);
}

BOOST_AUTO_TEST_CASE(a_takeover_waits_until_no_member_has_a_link_to_the_former_incarnation) {
    // The last sale of node 1 is still on its way to node 2 when the node starts again on the third machine.
    shops lab(3);
    for (test_node& each : lab.nodes()) {
        each.options.peers = {"10.0.0.2:7000"};
    }
    lab[3].prepare = [] {
        return idle_if(true);
    };
    // Where members are dialled, the first closing waits for further ones. That must not be what delays the takeover.
    lab.world.run_for(2s);
    lab.power_cycle(1, 35s);
    lab.fill(1, 100);
    lab.world.clog(lab.machine(1), lab.machine(2));
    BOOST_TEST(lab.sell(1, 30).is_ok());
    lab.world.run_for(10ms);
    lab.world.kill(lab.machine(1));
    lab[3].prepare = nullptr;
    lab[3].options.id = 1;
    lab.power_cycle(3, 3500ms);
    BOOST_TEST(!lab[3]->is_loading());
    BOOST_TEST(lab.tea(3)->value() == 100);
    BOOST_TEST(lab.rights(3) == 0);
    lab.world.unclog(lab.machine(1), lab.machine(2));
    lab.world.run_for(8s);
    BOOST_TEST(lab.rights(3) == 70);
}

BOOST_AUTO_TEST_CASE(the_first_member_takes_over_from_a_node_that_was_removed) {
    shops lab(3);
    lab.fill(1, 100);
    lab.world.kill(lab.machine(1));
    lab.world.run_for(7s);
    BOOST_TEST(lab.rights(2) == 0);
    BOOST_TEST(lab.forget(lab[3], 1, departure::for_good).is_ok());
    lab.world.run_for(3s);
    BOOST_TEST(lab.rights(2) == 100);
    BOOST_TEST(lab.rights(3) == 0);
    lab.power_cycle(1, 5s);
    BOOST_TEST(lab.rights(1) == 0);
}

BOOST_AUTO_TEST_CASE(a_failure_to_acquire_says_whether_the_stock_is_short_or_who_is_missing) {
    shops lab(3);
    lab.fill(1, 2);
    lab.fill(2, 3);
    const result<> too_many = lab.sell(3, 6);
    BOOST_TEST((too_many.error == crdt::errc::insufficient_rights));
    BOOST_TEST(says(too_many.reason, {"expected at least 6, found 5"}));
    lab.world.isolate(lab.machine(2));
    // The larger holder seems to be linked, but must not hold the sale up.
    BOOST_TEST(lab.sell(3, 1).is_ok());
    for (const std::int64_t amount : {2, 9}) {
        const result<> failed = lab.sell(3, amount);
        BOOST_TEST((failed.error == errc::unavailable));
        BOOST_TEST(failed.reason.ends_with("Could not reach node 2"), failed.reason);
    }
    lab.world.rejoin(lab.machine(2));
    BOOST_TEST(lab.sell(3, 4).is_ok());
}

BOOST_AUTO_TEST_CASE(of_two_nodes_that_each_need_the_rights_of_the_other_one_gets_them) {
    shops lab(2);
    lab.fill(1, 5);
    lab.fill(2, 5);
    std::optional<result<>> sold[2];
    for (const node_id id : {1, 2}) {
        lab.spawn(lab[id], shops::sell(lab.tea(id), 10), &sold[id - 1]);
    }
    BOOST_TEST(lab.world.run_until([&] { return sold[0] && sold[1]; }, 9ms));
    lab.world.run_for(10s);
    BOOST_TEST(sold[0]->is_ok() != sold[1]->is_ok());
    BOOST_TEST((sold[sold[0]->is_ok() ? 1 : 0]->error == crdt::errc::insufficient_rights));
}

BOOST_AUTO_TEST_CASE(a_large_map_of_counters_does_not_grow_with_restarts) {
    // More keys than one fold covers.
    constexpr int keys = 4200;
    shops lab(2);
    lab.world.run_for(1s);
    std::vector<std::size_t> sizes;
    for (int run = 1; run <= 5; ++run) {
        lab[1]->open<counts>("requests").update([&](auto map) {
            for (int key = 0; key < keys; ++key) {
                map.update(std::to_string(key), [](auto count) { count.increment(); });
            }
        });
        lab.world.run_for(100ms);
        lab.power_cycle(1);
        const counts& map = *lab[2]->open<counts>("requests");
        BOOST_TEST(std::ranges::count(map, run, [](const auto& each) { return each.value.value(); }) == keys);
        crdt::dot_vector ended;
        ended.advance({1, lab[1]->self().incarnation - 1}, crdt::dot_vector::closed);
        BOOST_TEST(crdt::is_bottom(counts(map).fold(lab[1]->self(), ended)));
        sizes.push_back(crdt::encode(map).size());
    }
    // A sum names the sum and the anchor before it, so the first folds differ from the later ones.
    BOOST_TEST(sizes[4] <= sizes[3]);
}

BOOST_AUTO_TEST_CASE(rights_and_shares_of_fields_survive_restarts_and_moves_of_their_shards) {
    state_lab<depot> lab(3);
    for (node_id id = 1; id <= 3; ++id) {
        lab.at(id).options.tuning.gc.search_interval = 1s;
    }
    lab.bootstrap();
    const auto restock = [](auto items) {
        items.increment(10);
    };
    const auto sell = [](auto items) {
        items.decrement(3);
    };
    const auto visit = [](auto map) {
        map.update("door", [](auto count) { count.increment(); });
    };
    const std::vector<node_id> replicas = lab[1].placed.replicas();
    const node_id user = replicas[1];
    lab.apply(user, lab[user].everywhere.update(restock));
    lab.apply(user, lab[user].placed.update(restock));
    for (int run = 0; run < 2; ++run) {
        lab.apply(user, lab[user].visits.update(visit));
        lab.propagate();
        lab.restart(lab.at(user), net::sim::ending::lost_power);
        lab.propagate();
        lab.propagate();
        lab.apply(user, lab[user].everywhere.update(sell));
        lab.apply(user, lab[user].placed.update(sell));
    }
    const auto explained = [](const counts& map) {
        return to_string(crdt::explain(map));
    };
    const auto at_door = [](const counts& map) {
        return map.find("door")->value();
    };
    BOOST_TEST(says(lab.value_of(user, lab[user].visits.read(explained)), {"a fold"}));
    BOOST_TEST(lab.value_of(user, lab[user].visits.read(at_door)) == 2);

    lab.propagate();
    lab.world.kill(lab.machine(user));
    std::vector<node_id> others{1, 2, 3};
    std::erase(others, user);
    for (const node_id id : others) {
        lab.at(id).options.members = others;
        lab.restart(lab.at(id), net::sim::ending::lost_power);
    }
    lab.world.run_for(30s);

    BOOST_TEST(lab.forget(lab.at(others[0]), user, departure::for_good).is_ok());
    lab.world.run_for(30s);
    lab.apply(others[0], lab[others[0]].everywhere.update(sell));
    lab.apply(others[0], lab[others[0]].placed.update(sell));
}

BOOST_AUTO_TEST_CASE(each_replica_of_a_field_can_acquire_its_rights) {
    state_lab<depot> lab(3);
    lab.propagate();
    const auto restock = [](auto items) {
        items.increment(10);
    };
    const auto sell = [](auto items) {
        items.decrement(7);
    };
    const std::vector<node_id> replicas = lab[1].placed.replicas();
    const node_id stocker = replicas[0];
    const node_id seller = replicas[1];
    for (const auto member : {&depot::everywhere, &depot::placed}) {
        lab.apply(stocker, (lab[stocker].*member).update(restock));
        agents::field<stock>& items = lab[seller].*member;
        lab.apply(seller, items.acquire(7));
        lab.apply(seller, items.update(sell));
        BOOST_TEST((lab.await(seller, items.acquire(4)).error == crdt::errc::insufficient_rights));
        lab.world.isolate(lab.machine(stocker));
        BOOST_TEST(says(lab.text_of(seller, items.acquire(3, 10s)), {"rejected", "Could not reach"}));
        lab.world.rejoin(lab.machine(stocker));
        lab.apply(seller, items.acquire(3, 30s));
    }
    const node_id other(1 + 2 + 3 - stocker - seller);
    BOOST_TEST(says(lab.text_of(other, lab[other].placed.acquire(1)), {"rejected", "only replicas"}));
}

BOOST_AUTO_TEST_CASE(a_keyspace_passes_a_sale_to_the_replica_that_has_the_rights) {
    any_state_lab lab(3, [](agents::schema& kinds) {
        type_registry types;
        types.add<stock>("stock");
        kinds = agents::schema(types);
    });
    std::vector<keyspace*> spaces;
    std::optional<keyspace_operation<stock, std::int64_t>> add;
    for (node_id id = 1; id <= 3; ++id) {
        spaces.push_back(&lab.node(id).open_keyspace({.name = "stocks", .shards = 1, .factor = 2}));
        add = spaces.back()->define<stock, std::int64_t>("add", [](auto items, std::int64_t amount) {
            amount < 0 ? items.decrement(-amount) : items.increment(amount);
        });
    }
    lab.propagate();
    const auto change = [&](node_id id, std::int64_t amount) {
        return lab.await(id, spaces[id - 1]->update(*add, "tea", amount, consistency_level::all));
    };
    for (node_id stocker = 1; stocker <= 3; ++stocker) {
        BOOST_TEST(change(stocker, 3).is_ok());
        for (node_id id = 1; id <= 3; ++id) {
            BOOST_TEST(to_string(change(id, -1)) == "ok");
        }
        const auto sold_out = change(stocker, -1);
        BOOST_TEST(
            (sold_out.outcome == outcome::rejected && sold_out.error == crdt::errc::insufficient_rights));
    }
}

BOOST_AUTO_TEST_CASE(in_random_histories_no_item_is_sold_twice_and_all_can_be_sold) {
    const std::uint64_t first = from_environment("PHOENIX_TEST_SEED", 1);
    for (std::uint64_t seed = first; seed < first + from_environment("PHOENIX_TEST_CASES", 6); ++seed) {
        BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed) {
            sales_history(seed).run();
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
