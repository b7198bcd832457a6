// Backups of a running cluster, and restores into a new one.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../from_environment.hpp"
#include "../shard/persistence/cancellation.hpp"
#include "../shard/persistence/whole_files.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(backup_test)

namespace {

using namespace std::chrono_literals;

// In a unity build, the namespace `testing` has another `counter`.
using replication::counter;

using name_set = set<std::string>;
using page_map = map<int, std::string>;
using vote_map = map<int, counter>;
using stock_left = crdt::bounded_counter<0>;
using file_bytes = std::vector<std::byte>;

constexpr int cart_count = 40;
constexpr std::size_t small_memory = 16UL * 1024 * 1024;
constexpr const char* unfinished_backup = "/.backup-lab-1.new";

struct courier {
    agents::field<int> draft{agents::policy::local};
    agents::field<counter> parcels{agents::policy::persistent};
    agents::field<std::string> town{agents::policy::crdt.on_all_nodes()};
    agents::field<counter> licences{agents::policy::consensus};
    agents::field<stock_left> vouchers{agents::policy::consensus};
    agents::field<int> shift{agents::policy::consensus.with_ttl(1h)};
};

/// The same kind with another tier.
struct later_courier {
    agents::field<counter> parcels{agents::policy::consensus};
};

struct lab_layout {
    std::size_t nodes = 3;
    /// Empty for a cluster that restores nothing.
    file_bytes backup = {};
    /// The time that passes in the world before the nodes start.
    net::nanoseconds delay = {};
    std::uint32_t factor = 3;
    std::uint64_t seed = 1;
};

[[nodiscard]] net::task<> prepare_disk(std::string directory, const file_bytes* backup) {
    if (!directory.empty()) {
        co_await ensure_directory(directory);
    }
    if (!backup->empty()) {
        [[maybe_unused]] const bool is_stored = co_await store_whole_file("/monday", *backup);
    }
}

template <class Kind>
void declare_lab_types(agents::schema& kinds) {
    type_registry types;
    types.add<counter>();
    types.add<name_set>();
    types.add<value<std::string>>();
    types.add<page_map>();
    types.add<vote_map>();
    types.add<crdt::rw_set<std::string>>("tables");
    types.add<stock_left>("stock");
    kinds = agents::schema(types);
    kinds.add<Kind>("courier");
}

/// Nodes with directories, agents, a keyspace and a raft::kv. They start when time passes.
class backup_lab : public test_cluster {
public:
    explicit backup_lab(lab_layout wanted = {}) : test_cluster(wanted.seed), layout(std::move(wanted)) {
        task_patience = 120s;
        world.run_for(layout.delay);
        for (test_node& added : add_mesh(layout.nodes)) {
            equip(added);
        }
    }

    ~backup_lab() { shut_down(); }

    void equip(test_node& added) {
        added.options.directory = "/data";
        added.options.bootstrap_expect = layout.nodes;
        added.options.field_shards = 4;
        added.options.restore_from = layout.backup.empty() ? "" : "/monday";
        added.declare = declare_lab_types<courier>;
        added.prepare = [this, &added] {
            return prepare_disk(added.options.directory, &layout.backup);
        };
        added.on_start = [this](node& self) {
            keyspace& space =
                self.open_keyspace({.name = "carts", .shards = shards, .factor = layout.factor});
            spaces_[self.self().node] = &space;
            add_ = space.define<counter, std::int64_t>(
                "add", [](auto editor, std::int64_t amount) { editor.increment(amount); });
            put_page_ = space.define<page_map, int>(
                "put", [](auto pages, int number) { pages.put(number, page(number)); });
            static_cast<void>(self.open_kv("settings"));
        };
        added.serve = [this](node& self) {
            return run_or_refuse(&self, &refusals[self.self().node]);
        };
    }

    /// Waits until all nodes serve, and all groups have a leader.
    void start() {
        settle();
        world.run_for(20s);
    }

    [[nodiscard]] raft::kv settings(std::size_t id = 1) const { return at(id)->open_kv("settings"); }

    [[nodiscard]] keyspace& carts(node_id id = 1) const { return *spaces_.at(id); }

    [[nodiscard]] static std::string cart_key(int number) { return "cart:" + std::to_string(number); }

    [[nodiscard]] static std::string page(int number) {
        return std::string(16'000, static_cast<char>('a' + number % 26));
    }

    [[nodiscard]] net::task<result<acknowledgements>> add_to_cart(node_id id, int number) const {
        return carts(id).update(*add_, cart_key(number), 1, consistency_level::majority);
    }

    void put_placed_page(const std::string& key, int number) {
        await(1, carts().update(*put_page_, key, number, consistency_level::all)).throw_if_failed();
    }

    /// Writes 4 ordinary objects, the carts and a setting.
    void fill() {
        at(2)->open<counter>("hits").update([](auto hits) { hits.decrement(5); });
        at(2)->open<name_set>("guests").update([](auto guests) { guests.add("ann"); });
        at(2)->open<crdt::rw_set<std::string>>("tables").update([](auto tables) { tables.add("7"); });
        at(2)->open<value<std::string>>("motto").update([](auto motto) { motto.set("tea first"); });
        for (int number = 0; number < cart_count; ++number) {
            await(1, add_to_cart(1, number)).throw_if_failed();
        }
        await(1, settings().put("serial", "39")).throw_if_failed();
        world.run_for(1s);
    }

    void expect_filled(node_id id) {
        BOOST_TEST_INFO_SCOPE("node " << id);
        BOOST_TEST(at(id)->open<counter>("hits")->value() == -5);
        BOOST_TEST(at(id)->open<name_set>("guests")->contains("ann"));
        BOOST_TEST(at(id)->open<crdt::rw_set<std::string>>("tables")->contains("7"));
        BOOST_TEST(at(id)->open<value<std::string>>("motto")->get_or("") == "tea first");
        BOOST_TEST(total_in_carts(id) == cart_count);
        BOOST_TEST(setting("serial", id) == "39");
    }

    [[nodiscard]] backup_summary save(backup_options options = {}) {
        return await(1, write_backup(*at(1), "/monday", options));
    }

    /// Returns the layout of a cluster that restores node 1's last backup, a minute later.
    [[nodiscard]] lab_layout successor(std::size_t count = 3) {
        return {count, await(1, load_whole_file("/monday")), world.elapsed() + 1min, layout.factor,
                layout.seed};
    }

    void lose(std::size_t id) {
        world.lose_power(machine(id));
        world.run_for(10s);
    }

    /// Returns the shards of which a node is a replica, as errors list them.
    [[nodiscard]] std::string shards_on(node_id id) const {
        std::string text;
        for (const std::uint32_t shard : carts().shards_with("")) {
            if (std::ranges::count(carts().status(shard).replicas, id) > 0) {
                text += (text.empty() ? "" : ", ") + std::to_string(shard);
            }
        }
        return text;
    }

    [[nodiscard]] std::int64_t in_cart(int number, node_id id = 1) {
        const consistency_level level = consistency_level::local;
        return await(id, carts(id).read<counter>(cart_key(number), level)).value_or_throw().value();
    }

    [[nodiscard]] std::int64_t total_in_carts(node_id id = 1) {
        std::int64_t total = 0;
        for (int number = 0; number < cart_count; ++number) {
            total += in_cart(number, id);
        }
        return total;
    }

    [[nodiscard]] std::string setting(const std::string& key, node_id id = 1) {
        const std::optional<raft::kv::item> found = await(id, settings(id).read(key)).value_or_throw().found;
        return found ? found->value : "missing";
    }

    /// Waits until a node's run() has failed, and returns the text of its error.
    [[nodiscard]] std::string refusal_of(node_id id) {
        await([&] { return !refusals[id].empty(); });
        await([&] { return !at(id).is_running(); });
        return std::exchange(refusals[id], {});
    }

    lab_layout layout;
    std::uint32_t shards = 8;
    std::map<node_id, std::string> refusals;

private:
    [[nodiscard]] static net::task<> run_or_refuse(node* self, std::string* refusal) {
        try {
            co_await self->run();
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            *refusal = e.what();
        }
    }

    std::map<node_id, keyspace*> spaces_;
    std::optional<keyspace_operation<counter, std::int64_t>> add_;
    std::optional<keyspace_operation<page_map, int>> put_page_;
};

[[nodiscard]] lab_layout filled_backup(std::size_t count = 3) {
    backup_lab lost;
    lost.start();
    lost.fill();
    static_cast<void>(lost.save());
    return lost.successor(count);
}

[[nodiscard]] boost::test_tools::predicate_result has_all(const std::string& text,
                                                          const std::vector<std::string>& parts) {
    boost::test_tools::predicate_result found =
        std::ranges::all_of(parts, [&](const std::string& each) { return text.find(each) != text.npos; });
    found.message() << text;
    return found;
}

[[nodiscard]] std::string failure_text(const std::function<void()>& action) {
    try {
        action();
    } catch (const std::system_error& e) {
        return e.what();
    }
    return "no error";
}

[[nodiscard]] net::task<> cancel_a_backup(node* source) {
    net::task<> work = cancel_once_it_exists(write_backup(*source, "/monday"), unfinished_backup);
    co_await std::move(work);
}

/// The number of increments of one counter that were begun, and that were confirmed by a majority.
struct increments {
    std::int64_t begun = 0;
    std::int64_t confirmed = 0;
};

using load_ledger = std::map<std::string, increments>;

/// Increments an ordinary object, a cart, two fields and a setting in turn, until the node ends.
[[nodiscard]] net::task<> keep_writing(backup_lab* lab, node_id id, load_ledger* ledger) {
    node& self = *lab->at(id);
    const auto add_one = [](auto count) {
        count.increment();
    };
    const auto record = [ledger](const std::string& name, bool is_confirmed) {
        (*ledger)[name].confirmed += is_confirmed ? 1 : 0;
    };
    const consistency_level most = consistency_level::majority;
    const std::string own = "setting " + std::to_string(id);
    for (int round = 0;; ++round) {
        const std::string cart = backup_lab::cart_key(round % cart_count);
        for (const std::string& name :
             {std::string("hits"), cart, std::string("parcels"), std::string("licences"), own}) {
            ++(*ledger)[name].begun;
        }
        self.open<counter>("hits").update(add_one);
        const result<acknowledgements> spread = co_await self.write_barrier(most);
        record("hits", spread.is_ok());
        const result<acknowledgements> added = co_await lab->add_to_cart(id, round % cart_count);
        record(cart, added.is_ok());
        agents::agent<courier> ann = self.open_agent<courier>("ann");
        const result<> delivered = co_await ann.parcels.update(add_one, most);
        record("parcels", delivered.is_ok());
        const result<> licensed = co_await ann.licences.update(add_one, most);
        record("licences", licensed.is_ok());
        raft::kv settings = lab->settings(id);
        const std::string number = std::to_string(round + 1);
        const result<raft::kv::receipt> put = co_await settings.put(own, number);
        record(own, put.is_ok());
    }
}

[[nodiscard]] net::task<> write_while_running(backup_lab* lab, node_id id, load_ledger* ledger,
                                              net::event* stop) {
    co_await net::when_any(keep_writing(lab, id, ledger), stop->wait());
}

/// Returns the value that a restored node has for an entry of a load_ledger.
[[nodiscard]] std::int64_t restored_count(backup_lab& lab, node_id id, const std::string& name) {
    if (name == "hits") {
        return lab[id]->open<counter>(name)->value();
    }
    if (name.starts_with("cart:")) {
        return lab.in_cart(std::stoi(name.substr(5)), id);
    }
    if (name.starts_with("setting")) {
        const std::string found = lab.setting(name, id);
        return found == "missing" ? 0 : std::stoll(found);
    }
    agents::agent<courier> ann = lab[id]->open_agent<courier>("ann");
    return lab.await(id, (name == "parcels" ? ann.parcels : ann.licences).read()).value_or_throw().value();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_backup_of_five_nodes_under_load_is_restored_into_three_that_keep_crashing) {
    const std::uint64_t seed = from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    load_ledger before;
    load_ledger after;
    lab_layout next;
    {
        net::event stop;
        backup_lab lost({.nodes = 5, .seed = seed});
        lost.start();
        for (int number = 0; number < 100; ++number) {
            lost.put_placed_page("book", number);
            lost[5]->open<page_map>("book").update(
                [number](auto pages) { pages.put(number, backup_lab::page(number)); });
        }
        lost.world.run_for(1s);
        // The backup needs only majorities.
        lost.lose(5);
        for (node_id id = 1; id <= 4; ++id) {
            lost.machine(id).here().spawn(write_while_running(&lost, id, &after, &stop));
        }
        lost.await([&] { return after["licences"].confirmed > 60; });
        before = after;
        BOOST_TEST(lost.save().omitted.empty());
        BOOST_TEST(after["hits"].confirmed > before["hits"].confirmed);
        next = lost.successor(3);
        stop.set();
        lost.world.run_for(1s);
    }
    backup_lab lab(next);
    const auto serves = [](const test_node& each) {
        return each.is_running() && !each->is_loading();
    };
    int crashes = 0;
    for (; crashes < 12 && std::ranges::none_of(lab.nodes(), serves); ++crashes) {
        // Simulated time hardly passes during a restore, so the moment is chosen by events.
        std::uint64_t events = 200 + random() % (1500U << (crashes / 3));
        lab.await([&] { return --events == 0 || std::ranges::any_of(lab.nodes(), serves); });
        if (random() % 3 == 0) {
            lab.black_out();
            lab.world.run_for(10ms);
            lab.start_machines();
        } else {
            lab.restart(lab[1 + random() % 3],
                        random() % 2 == 0 ? net::sim::ending::killed : net::sim::ending::lost_power);
        }
    }
    BOOST_TEST(crashes > 1);
    // The first node that serves must have everything.
    for (int answered = 0; answered < 2; ++answered) {
        lab.await([&] { return std::ranges::any_of(lab.nodes(), serves); });
        for (node_id id = 1; id <= 3; ++id) {
            if (!serves(lab[id])) {
                continue;
            }
            for (const auto& [name, counts] : after) {
                BOOST_TEST_INFO_SCOPE(name << " at node " << id);
                const std::int64_t found = restored_count(lab, id, name);
                BOOST_TEST(found >= before[name].confirmed);
                BOOST_TEST(found <= counts.begun);
            }
            BOOST_TEST(lab[id]->open<page_map>("book")->size() == 100U);
            const auto placed = lab.await(id, lab.carts(id).read<page_map>("book", consistency_level::local));
            BOOST_TEST(placed.value_or_throw().size() == 100U);
        }
        lab.settle();
    }
    BOOST_TEST(std::ranges::all_of(lab.refusals, [](const auto& each) { return each.second.empty(); }));
}

BOOST_AUTO_TEST_CASE(without_disks_no_node_serves_before_all_linked_copies_are_loaded) {
    const auto keep_only_objects = [](backup_lab& lab) {
        for (test_node& each : lab.nodes()) {
            each.options.bootstrap_expect = 0;
            each.declare = [](agents::schema& kinds) {
                type_registry types;
                types.add<page_map>();
                kinds = agents::schema(types);
            };
            each.on_start = {};
        }
    };
    lab_layout next;
    {
        backup_lab lost;
        keep_only_objects(lost);
        lost.start();
        for (int number = 0; number < 200; ++number) {
            lost[1]->open<page_map>("book" + std::to_string(number)).update([](auto pages) {
                pages.put(0, backup_lab::page(0));
            });
        }
        static_cast<void>(lost.save());
        next = lost.successor();
    }
    backup_lab lab(next);
    keep_only_objects(lab);
    for (test_node& each : lab.nodes()) {
        each.options.directory.clear();
    }
    lab.await([&] { return lab[3].is_running() && lab[3]->status().objects > 0; });
    lab.restart(lab[2]);
    // Node 1 has loaded the backup. If it dies now, the others must not be left with a part.
    lab.await([&] { return !lab[1]->is_loading(); });
    BOOST_TEST(lab[3]->status().objects == 200U);
    lab.restart(lab[1]);
    lab.settle();
    for (test_node& each : lab.nodes()) {
        BOOST_TEST(each->status().objects == 200U);
    }
}

BOOST_AUTO_TEST_CASE(a_backup_from_the_future_is_refused) {
    lab_layout next;
    {
        backup_lab lost({.delay = 10min});
        lost.start();
        lost.fill();
        static_cast<void>(lost.save());
        next = lost.successor(1);
    }
    next.delay = {};
    backup_lab lab(next);
    BOOST_TEST(has_all(lab.refusal_of(1), {"writes from the future", "clock"}));
}

BOOST_AUTO_TEST_CASE(a_cluster_of_any_size_gets_the_data) {
    lab_layout next = filled_backup();
    for (const std::size_t count : {1U, 2U, 4U}) {
        next.nodes = count;
        backup_lab lab(next);
        for (test_node& each : lab.nodes()) {
            if (count == 4) {
                each.options.raft_members.emplace();
            }
        }
        lab.settle();
        lab.expect_filled(node_id(count));
    }
}

BOOST_AUTO_TEST_CASE(deadlines_keep_running_and_leases_end) {
    lab_layout next;
    raft::log_index fence;
    std::optional<std::uint64_t> deadline;
    {
        backup_lab lost;
        lost.start();
        lost.fill();
        lost[1]->open<name_set>("guests").expire_after(1h);
        lost[1]->open<counter>("hits").expire_after(30s);
        deadline = lost[1]->open<name_set>("guests").deadline();
        lost.await(1, lost.settings().put("short", "1", expiry::after(30s))).throw_if_failed();
        lost.await(1, lost.settings().put("long", "2", expiry::after(5min))).throw_if_failed();
        const raft::lease_id lease = lost.await(1, lost.settings().grant(1h)).value_or_throw().lease;
        fence = lost.await(1, lost.settings().put("lock", "ann", lease)).value_or_throw().revision;
        agents::agent<courier> ann = lost[1]->open_agent<courier>("ann");
        lost.await(1, ann.shift.set(3)).throw_if_failed();
        static_cast<void>(lost.save());
        next = lost.successor();
    }
    backup_lab lab(next);
    lab.settle();
    BOOST_TEST((lab[3]->open<name_set>("guests").deadline() == deadline));
    BOOST_TEST(lab[3]->open<counter>("hits")->value() == 0);
    BOOST_TEST(lab.setting("short") == "missing");
    BOOST_TEST(lab.setting("lock") == "missing");
    const result<raft::kv::receipt> taken =
        lab.await(1, lab.settings().compare_and_set("lock", raft::kv::absent, "bob"));
    BOOST_TEST(taken.value_or_throw().revision.value > fence.value);

    // The successor has started a minute after the backup.
    lab.world.run_for(next.delay + 4min - 5s - lab.world.elapsed());
    BOOST_TEST(lab.setting("long") == "2");
    lab.world.run_for(10s);
    BOOST_TEST(lab.setting("long") == "missing");
    agents::agent<courier> ann = lab[1]->open_agent<courier>("ann");
    BOOST_TEST(lab.await(1, ann.shift.read()).value_or_throw() == 3);
    lab.world.run_for(55min);
    BOOST_TEST(lab.await(1, ann.shift.read()).value_or_throw() == 0);
}

BOOST_AUTO_TEST_CASE(a_restored_renewal_is_not_late) {
    lab_layout next;
    {
        backup_lab lost;
        lost.start();
        lost.fill();
        // These are saved in slices.
        for (int number = 0; number < 100; ++number) {
            lost[2]->open<page_map>("book").update(
                [&](auto pages) { pages.put(number, backup_lab::page(number)); });
            lost.put_placed_page("atlas", number);
        }
        agents::agent<courier> ann = lost[2]->open_agent<courier>("ann");
        lost.await(2, ann.town.set("Leeds")).throw_if_failed();
        for (const auto lifetime : {1h, 2h}) {
            lost[2]->open<name_set>("guests").expire_after(lifetime);
            lost[2]->open<counter>("hits").expire_after(lifetime);
            lost[2]->open<page_map>("book").expire_after(lifetime);
            lost.await(1, lost.carts().expire_after<counter>("cart:1", lifetime)).throw_if_failed();
            lost.await(1, lost.carts().expire_after<page_map>("atlas", lifetime)).throw_if_failed();
            lost.await(2, ann.town.expire_after(lifetime)).throw_if_failed();
            lost.world.run_for(1s);
        }
        static_cast<void>(lost.save());
        next = lost.successor();
    }
    backup_lab lab(next);
    lab.start();
    for (const node_id id : {1, 2, 3}) {
        lab.expect_filled(id);
        BOOST_TEST(lab[id]->open<page_map>("book").deadline().has_value());
        BOOST_TEST(!lab[id].has_event("late_renewal"), "node " << id << " warns of a late renewal");
    }
}

BOOST_AUTO_TEST_CASE(former_writers_count_as_ended_even_if_their_clocks_were_ahead) {
    lab_layout next;
    {
        backup_lab lost({.nodes = 5, .delay = 1min});
        lost.start();
        for (const std::size_t id : {1U, 5U}) {
            lost[id]->open<stock_left>("stock").update([](auto stock) { stock.increment(50); });
            lost[id]->open<counter>("hits").update([](auto hits) { hits.increment(100); });
            lost[id]->open<value<std::string>>("motto").update([](auto motto) { motto.set("old"); });
        }
        agents::agent<courier> ann = lost[5]->open_agent<courier>("ann");
        lost.await(5, ann.vouchers.update([](auto left) { left.increment(9); })).throw_if_failed();
        lost.await(5, ann.town.set("Kew")).throw_if_failed();
        lost.await(5, ann.draft.set(1)).throw_if_failed();
        static_cast<void>(lost.save());
        next = lost.successor();
    }
    // The new nodes would get the very incarnations of the old ones.
    next.delay = 1min;
    backup_lab lab(next);
    lab.settle();
    lab[1]->open<counter>("hits").update([](auto hits) { hits.increment(); });
    lab[2]->open<value<std::string>>("motto").update([](auto motto) { motto.set("new"); });
    lab.world.run_for(1min);
    BOOST_TEST(lab[3]->open<counter>("hits")->value() == 201);
    BOOST_TEST(lab[3]->open<value<std::string>>("motto")->get_or("") == "new");
    lab[1]->open<stock_left>("stock").update([](auto stock) { stock.decrement(100); });
    agents::agent<courier> ann = lab[2]->open_agent<courier>("ann");
    BOOST_TEST(lab.await(2, ann.vouchers.update([](auto left) { left.decrement(9); })).is_ok());
    BOOST_TEST(lab.await(2, ann.town.read()).value_or_throw() == "Kew");
    BOOST_TEST(lab.await(2, ann.draft.read()).value_or_throw() == 0);
    // The new cluster has no node 5, whose dot is in this object.
    lab[1]->open<value<std::string>>("motto").remove();
    lab.world.run_for(1min);
    BOOST_TEST((unstable::objects(*lab[3]).find<stored_type<value<std::string>>>("motto") == nullptr));
}

BOOST_AUTO_TEST_CASE(nothing_is_served_until_all_is_loaded) {
    backup_lab lab(filled_backup());
    for (test_node& each : lab.nodes()) {
        each.options.bootstrap_expect = 0;
    }
    lab.world.run_for(30s);
    BOOST_TEST(lab[2]->is_loading());
    BOOST_TEST((lab[2]->status().phase == node_phase::loading));
    BOOST_TEST(
        has_all(lab[2]->admin().loading_obstacle(), {"restores a backup", "to be opened and bootstrapped"}));
    const auto refused = lab.await(2, lab.add_to_cart(2, 0));
    BOOST_TEST((refused.outcome == outcome::rejected));
    BOOST_TEST(has_all(refused.reason, {"restoring a backup"}));
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }), {"has loaded its data"}));

    lab.await(1, lab[1]->admin().bootstrap());
    lab.await(3, lab[3]->caught_up());
    lab.expect_filled(1);
}

BOOST_AUTO_TEST_CASE(a_complete_restore_is_never_repeated) {
    backup_lab lab(filled_backup());
    lab.settle();
    lab[1]->open<counter>("hits").remove();
    lab.await(1, lab.carts().remove<counter>("cart:0", consistency_level::all)).throw_if_failed();
    lab.await(1, lab.settings().remove("serial")).throw_if_failed();
    lab.world.run_for(1min);
    BOOST_TEST_REQUIRE(lab[1]->status().gc.collected_objects == 1U);
    const auto expect_removed = [&] {
        lab.start();
        BOOST_TEST(lab[1]->open<counter>("hits")->value() == 0);
        BOOST_TEST(lab[1]->open<name_set>("guests")->contains("ann"));
        BOOST_TEST(lab.total_in_carts() == cart_count - 1);
        BOOST_TEST(lab.setting("serial") == "missing");
    };

    // Node 1 would be the one to load the backup. It keeps the option, and starts empty while all others start, too.
    lab.black_out();
    lab[1].options.directory = "/emptied";
    lab[2].options.restore_from.clear();
    lab.world.run_for(1s);
    lab.start_machines();
    expect_removed();

    test_node& newcomer = lab.add();
    lab.equip(newcomer);
    newcomer.options.restore_from.clear();
    expect_removed();
    BOOST_TEST(newcomer->open<name_set>("guests")->contains("ann"));
}

BOOST_AUTO_TEST_CASE(a_node_with_the_backup_may_join_during_the_restore) {
    const lab_layout next = filled_backup();
    for (const int events : {300, 600, 900, 1200}) {
        BOOST_TEST_INFO_SCOPE(events << " events");
        backup_lab lab(next);
        lab.await([&] { return lab[1].is_running() && lab[1].links() == 2; });
        int left = events;
        lab.await([&] { return --left == 0; });
        lab.equip(lab.add());
        lab.settle();
        lab.expect_filled(4);
    }
}

BOOST_AUTO_TEST_CASE(a_restoring_node_never_links_with_a_running_cluster) {
    backup_lab lab;
    lab.start();
    lab.fill();
    static_cast<void>(lab.save());
    lab[1]->open<counter>("hits").remove();
    lab.world.run_for(1min);
    lab.layout.backup = lab.successor().backup;

    lab[3].options.restore_from = "/monday";
    lab.restart(lab[3]);
    BOOST_TEST(has_all(lab.refusal_of(3), {"expected an empty directory", "only into a new cluster"}));

    lab[3].options.directory = "/emptied";
    lab.restart(lab[3]);
    lab.world.run_for(1min);
    BOOST_TEST(lab[3]->is_loading());
    BOOST_TEST(has_all(lab[3]->admin().loading_obstacle(), {"node 3 restores a backup from which node 1"}));
    BOOST_TEST(lab[1]->open<counter>("hits")->value() == 0);

    lab[3].options.restore_from.clear();
    lab.restart(lab[3]);
    BOOST_TEST(has_all(lab.refusal_of(3), {"a restore was interrupted"}));
}

BOOST_AUTO_TEST_CASE(a_node_without_the_backup_opens_nothing_empty) {
    backup_lab lab(filled_backup());
    lab[3].options.restore_from.clear();
    lab.world.run_for(1min);
    BOOST_TEST(std::ranges::all_of(lab.nodes(), [](const test_node& each) { return each->is_loading(); }));
    BOOST_TEST(
        has_all(lab[3]->admin().loading_obstacle(), {"start all nodes of a new cluster with the same"}));
}

BOOST_AUTO_TEST_CASE(a_backup_that_does_not_fit_is_refused_before_the_directory_changes) {
    const lab_layout next = filled_backup(1);
    backup_lab lab(next);
    const auto expect_refusal = [&](const std::vector<std::string>& parts) {
        BOOST_TEST(has_all(lab.refusal_of(1), parts));
        lab.shards = 8;
        lab.layout = next;
        lab[1].options.shared_settings.clear();
        lab.equip(lab[1]);
        lab.restart(lab[1]);
    };
    lab.shards = 4;
    expect_refusal({"keyspace carts to have 8 shards", "found 4"});
    lab[1].declare = declare_lab_types<later_courier>;
    expect_refusal({"courier.parcels", "the backup /monday"});
    lab[1].options.shared_settings = "other prefixes";
    expect_refusal({"settings of its cluster", "other prefixes"});
    lab[1].declare = [](agents::schema& kinds) {
        kinds.add<courier>("courier");
    };
    expect_refusal({"tables", "not registered"});
    lab.layout.backup.resize(next.backup.size() - 8);
    expect_refusal({"expected a complete backup"});
    lab.layout.backup.assign(4096, std::byte{'x'});
    expect_refusal({"another kind of file"});
    lab.settle();
    lab.expect_filled(1);
}

// --- Backups during faults.

BOOST_AUTO_TEST_CASE(a_majority_of_the_cluster_is_no_majority_of_a_shard) {
    lab_layout next;
    {
        backup_lab lab({.factor = 2});
        lab.start();
        lab.fill();
        lab.lose(3);
        const std::string shards = lab.shards_on(3);
        BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }),
                           {"'carts': " + shards + "; missing nodes: 3"}));
        const auto page =
            lab.await(1, lab.carts().list<counter>("", std::nullopt, 99,
                                                   call_options(consistency_level::majority, 1s)));
        BOOST_TEST(page.reason.starts_with("listing shard " + shards.substr(0, 1)));

        const backup_summary saved = lab.save({.allows_partial = true});
        BOOST_TEST(saved.keyspaces.at("carts") == 40U);
        BOOST_TEST(saved.omitted ==
                   std::vector<std::string>{"recent writes in these shards of keyspace carts: " + shards});
        next = lab.successor();
    }
    backup_lab lab(next);
    lab.settle();
    lab.expect_filled(3);
    BOOST_TEST(lab[3].has_said("the backup is partial"));
}

BOOST_AUTO_TEST_CASE(the_last_survivor_saves_what_it_has_if_it_may) {
    backup_lab lab({.factor = 2});
    lab.start();
    lab.fill();
    lab.lose(2);
    lab.lose(3);
    const backup_summary saved = lab.save({.allows_partial = true});
    BOOST_TEST(saved.objects == 4U);
    BOOST_TEST(saved.keyspaces.at("carts") == lab.carts().status().objects);
    BOOST_TEST(saved.groups.contains("settings"));
    const auto omits = [&](const std::string& begin, const std::string& end) {
        return std::ranges::any_of(saved.omitted, [&](const std::string& each) {
            return each.starts_with(begin) && each.ends_with(end);
        });
    };
    BOOST_TEST(omits("recent writes, since only 1 of 3 members", "missing nodes: 2, 3"));
    BOOST_TEST(omits("recent writes in these shards", "carts: " + lab.shards_on(1)));
    BOOST_TEST(omits("all objects in these shards of keyspace carts", ""));
    BOOST_TEST(omits("the end of the log of group settings", ""));
}

BOOST_AUTO_TEST_CASE(an_emptied_member_completes_no_majority) {
    backup_lab lab;
    lab.start();
    lab.lose(3);
    lab[2].options.directory = "/emptied";
    lab.restart(lab[2]);
    lab.world.run_for(20s);
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }), {"kept their data", "node 3"}));
}

BOOST_AUTO_TEST_CASE(a_backup_that_is_cancelled_or_misses_a_shard_leaves_no_file) {
    backup_lab lab;
    lab.start();
    lab.fill();
    lab.await(1, cancel_a_backup(lab[1].get()));
    BOOST_TEST(!lab.await(1, exists(unfinished_backup)));
    lab.lose(2);
    lab.lose(3);
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }),
                       {"these shards of keyspace 'carts'", "these shards of keyspace 'phoenix.fields/3'"}));
    BOOST_TEST(!lab.await(1, exists(unfinished_backup)));
    BOOST_TEST(!lab.await(1, exists("/monday")));
}

BOOST_AUTO_TEST_CASE(a_group_that_does_not_exist_is_no_omission) {
    backup_lab lab;
    for (test_node& each : lab.nodes()) {
        each.options.bootstrap_expect = 0;
    }
    lab.start();
    const backup_summary saved = lab.save();
    BOOST_TEST((saved.omitted.empty() && saved.groups.empty()));
}

BOOST_AUTO_TEST_CASE(keyspaces_and_groups_that_only_other_members_have_opened_are_omissions) {
    backup_lab lab;
    for (test_node& each : lab.nodes()) {
        each.options.bootstrap_expect = 0;
    }
    lab.start();
    raft::kv locks = lab.at(2)->open_kv("locks");
    static_cast<void>(lab.at(2)->open_kv("never_created"));
    BOOST_TEST(lab.save().omitted.empty());

    raft::group created = locks.group();
    lab.await(2, created.bootstrap());
    lab.await(2, locks.put("door", "ann")).throw_if_failed();
    const std::string group = "group locks, which is open on node 2, but not on this one";
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }), {group}));

    static_cast<void>(lab.at(3)->open_keyspace({.name = "orders"}));
    const std::string space = "keyspace orders, which is open on node 3, but not on this one";
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }), {group, space}));
    BOOST_TEST(lab.save({.allows_partial = true}).omitted == (std::vector{group, space}));

    // A program gives data up by no longer opening it, although it stays on the disks.
    lab.restart(lab[2]);
    lab.restart(lab[3]);
    lab.world.run_for(20s);
    BOOST_TEST(lab.save().omitted.empty());
}

BOOST_AUTO_TEST_CASE(a_group_that_only_an_absent_member_has_opened_is_an_omission) {
    backup_lab lab;
    lab.start();
    static_cast<void>(lab.at(3)->open_kv("locks"));
    lab.world.run_for(1s);
    lab.lose(3);
    BOOST_TEST(has_all(failure_text([&] { static_cast<void>(lab.save()); }),
                       {"group locks, if one of these absent members has it: 3"}));
}

BOOST_AUTO_TEST_CASE(a_group_that_was_lost_to_damage_is_an_omission) {
    backup_lab lab({.nodes = 1, .factor = 1});
    lab.start();
    lab.await(1, lab.settings().put("serial", "39")).throw_if_failed();
    BOOST_TEST(lab.await(1, store_whole_file("/data/raft/checkpoint", file_bytes(100))));
    lab.restart(lab[1]);
    lab.world.run_for(20s);
    BOOST_TEST(
        has_all(failure_text([&] { static_cast<void>(lab.save()); }), {"would lack group", "damaged-*"}));
}

// --- Large objects.

BOOST_AUTO_TEST_CASE(a_shard_is_saved_anew_if_its_source_dies) {
    lab_layout next;
    {
        backup_lab lab({.nodes = 5});
        lab.start();
        std::string key = "book";
        while (std::ranges::count(lab.carts().status(lab.carts().shard_of(key)).replicas, node_id(1)) > 0) {
            key += "+";
        }
        for (int number = 0; number < 200; ++number) {
            lab.put_placed_page(key, number);
        }
        const auto bytes_from = [&](node_id id) {
            const std::vector<link_status> links = lab[1]->status().links;
            return std::ranges::find(links, id, [](const auto& each) { return each.peer.node; })
                ->received_bytes;
        };
        std::map<node_id, std::uint64_t> before;
        for (node_id id = 2; id <= 5; ++id) {
            before[id] = bytes_from(id);
        }
        const auto saved = lab.spawn(lab[1], write_backup(*lab[1], "/monday"));
        const auto is_source = [&](const auto& each) {
            return bytes_from(each.first) > each.second + 1'000'000;
        };
        lab.await([&] { return std::ranges::any_of(before, is_source); });
        lab.world.kill(lab.machine(std::ranges::find_if(before, is_source)->first));
        BOOST_TEST(lab.await(saved).keyspaces.at("carts") == 1U);
        next = lab.successor();
        backup_lab restored(next);
        restored.settle();
        const auto found = restored.await(1, restored.carts().read<page_map>(key, consistency_level::all));
        BOOST_TEST(found.value_or_throw().size() == 200U);
    }
}

BOOST_AUTO_TEST_CASE(a_large_object_is_saved_as_of_one_moment) {
    constexpr int window = 5000;
    lab_layout next;
    {
        backup_lab lab;
        lab.start();
        // Two nodes count each key, so its shares are far apart in the order of the slices.
        for (const std::size_t id : {1U, 2U}) {
            lab[id]->open<vote_map>("votes").update([](auto votes) {
                for (int key = 0; key < window; ++key) {
                    votes.update(key, [](auto count) { count.increment(2); });
                }
            });
        }
        lab.world.run_for(1s);
        auto votes = lab[1]->open<vote_map>("votes");
        const auto saved = lab.spawn(lab[1], write_backup(*lab[1], "/monday"));
        int first = 0;
        int events = 0;
        lab.await([&] {
            if (++events % 20 == 0) {
                votes.update([&](auto table) {
                    table.remove(first);
                    table.update(first + window, [](auto count) { count.increment(4); });
                    table.update(window - 1, [](auto count) { count.increment(); });
                });
                ++first;
            }
            return saved->has_value();
        });
        BOOST_TEST_REQUIRE(first < window);
        next = lab.successor();
    }
    backup_lab lab(next);
    lab.settle();
    const auto votes = lab[3]->open<vote_map>("votes");
    BOOST_TEST_REQUIRE(votes->size() == std::size_t{window});
    const auto moves = static_cast<int>(votes->find(window - 1)->value() - 4);
    BOOST_TEST(moves > 0);
    for (int key = moves; key < moves + window; ++key) {
        BOOST_TEST_REQUIRE(votes->contains(key));
        BOOST_TEST_REQUIRE((key == window - 1 || votes->find(key)->value() == 4));
    }
}

BOOST_AUTO_TEST_CASE(keys_of_a_third_of_the_memory_are_restored) {
    const std::string text(small_memory / 3, 'x');
    constexpr int pages = small_memory / 3 / 16'000;
    const auto limit_memory = [](backup_lab& lab) {
        for (test_node& each : lab.nodes()) {
            each.options.memory_max = small_memory;
        }
    };
    lab_layout next;
    {
        backup_lab lab;
        limit_memory(lab);
        lab.start();
        for (int number = 0; number < pages; ++number) {
            lab.put_placed_page("book", number);
        }
        lab[2]->open<value<std::string>>("text").update([&](auto it) { it.set(text); });
        lab.world.run_for(1s);
        static_cast<void>(lab.save());
        next = lab.successor();
    }
    backup_lab lab(next);
    limit_memory(lab);
    lab.settle();
    BOOST_TEST((lab[3]->open<value<std::string>>("text")->get_or("") == text));
    const page_map book = lab.await(3, lab.carts(3).read<page_map>("book", consistency_level::local)).value;
    BOOST_TEST_REQUIRE(book.size() == std::size_t{pages});
    BOOST_TEST((*book.find(pages - 1) == backup_lab::page(pages - 1)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
