// Backups of a running cluster, and restores into it and into a new one.
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../persistence/cancellation.hpp"
#include "../persistence/whole_files.hpp"
#include "sim_lab.hpp"
#include "storage/file_io.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

/// No other test may use this type, since it would not see the specialization.
using seat_set = phoenix::crdt::rw_set<std::int16_t>;

template <>
struct phoenix::replication::restore_traits<seat_set> {
    static constexpr bool is_idempotent = true;

    static void write(auto editor, const seat_set& saved) {
        for (const std::int16_t seat : saved) {
            editor.add(seat);
        }
    }
};

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(backup_test)

namespace {

using namespace std::chrono_literals;

// In a unity build, the namespace `testing` has another `counter`.
using replication::counter;

using name_set = set<std::string>;
using price_map = map<std::string, std::string>;

constexpr int cart_count = 40;
constexpr const char* unfinished_backup = "/.backup-lab-1.new";

/// Three nodes with directories, a keyspace of counters with two copies of each, and a raft::kv.
class backup_lab {
public:
    explicit backup_lab(bool has_group = true) {
        for (std::uint64_t id = 1; id <= 3; ++id) {
            node_options options =
                sim_lab::options(node_id(id), {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"});
            options.directory = "/";
            options.bootstrap_expect = 3;
            sim_peer& added = *peers_.emplace_back(&lab_.add(options));
            added.has_usual_types = false;
            added.add_types = [](type_registry& types) {
                types.add<counter>();
                types.add<name_set>();
                types.add<value<std::string>>();
                types.add<price_map>();
                types.add<crdt::grow_counter>("visits");
                types.add<seat_set>("seats");
                types.add<set<int>>();
                types.add<map<int, double>>();
                types.add<crdt::rw_set<int>>("tables");
            };
        }
        pass(100ms);
        for (sim_peer* const each : peers_) {
            keyspace& space = (*each)->open_keyspace({.name = "carts", .shards = 8, .factor = 2});
            spaces_.push_back(&space);
            add_ = space.define<counter, std::int64_t>(
                "add", [](auto editor, std::int64_t amount) { editor.increment(amount); });
            if (has_group) {
                static_cast<void>((*each)->open_kv("settings"));
            }
        }
        pass(20s);
    }

    [[nodiscard]] node& at(std::size_t id) const { return **peers_.at(id - 1); }

    [[nodiscard]] raft::kv settings() const { return at(1).open_kv("settings"); }

    void pass(net::nanoseconds time) { lab_.all.run_for(time); }

    [[nodiscard]] bool run_until(const std::function<bool()>& is_done) {
        return lab_.all.run_until(is_done, 60s);
    }

    void isolate(std::size_t id) { lab_.all.isolate(peers_.at(id - 1)->machine()); }

    void rejoin(std::size_t id) { lab_.all.rejoin(peers_.at(id - 1)->machine()); }

    void stall_disk(std::size_t id) { lab_.all.stall_disk(peers_.at(id - 1)->machine(), 1h); }

    void empty(std::size_t id) {
        peers_.at(id - 1)->options.directory.clear();
        lab_.all.kill(peers_.at(id - 1)->machine());
        lab_.all.start(peers_.at(id - 1)->machine());
        pass(20s);
    }

    void lose(std::size_t id) {
        lab_.all.lose_power(peers_.at(id - 1)->machine());
        pass(10s);
    }

    [[nodiscard]] keyspace& carts() const { return *spaces_.front(); }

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

    /// Saves a backup, and gives nodes 1 and 2 the file.
    void save() {
        await(write_backup(at(1), "/monday"));
        await(store_whole_file("/monday", await(load_whole_file("/monday"))), 2);
    }

    struct running_restore {
        std::optional<restore_result> done;
        std::exception_ptr failure;
    };

    /// The result lasts as long as the lab.
    const running_restore& start_restore(std::size_t id, restore_options options = {}) {
        running_restore& added = restores_.emplace_back();
        peers_.at(id - 1)->machine().here().spawn(
            keep(restore_backup(at(id), "/monday", std::move(options)), &added.done, &added.failure));
        return added;
    }

    /// Runs a task on a node, and passes its exception on.
    template <class Result>
    Result await(net::task<Result> work, std::size_t id = 1) {
        std::optional<Result> outcome;
        std::exception_ptr failure;
        peers_.at(id - 1)->machine().here().spawn(keep(std::move(work), &outcome, &failure));
        BOOST_TEST_REQUIRE(lab_.all.run_until([&] { return outcome || failure; }, 120s));
        if (failure) {
            std::rethrow_exception(failure);
        }
        return *std::move(outcome);
    }

    restore_result restore(restore_options options = {}) {
        restore_result done = await(restore_backup(at(1), "/monday", std::move(options)));
        pass(1s);
        return done;
    }

    /// Writes 4 ordinary objects, the carts, a setting and a lock. Returns the revision of the lock.
    raft::log_index fill() {
        at(2).open<counter>("hits").update([](auto hits) { hits.decrement(5); });
        at(2).open<name_set>("guests").update([](auto guests) { guests.add("ann"); });
        at(2).open<price_map>("prices").update([](auto prices) { prices.put("tea", "3"); });
        at(2).open<value<std::string>>("motto").update([](auto motto) { motto.set("tea first"); });
        at(2).open<name_set>("guests").expire_after(1h);
        for (int number = 0; number < cart_count; ++number) {
            await(spaces_[0]->update(*add_, cart_key(number), 2, consistency_level::all, 5s))
                .throw_if_failed();
            await(settings().put("serial", std::to_string(number))).throw_if_failed();
        }
        return await(settings().put("lock", "ann", 1h)).value_or_throw();
    }

    void remove_all() {
        at(3).open<counter>("hits").remove();
        at(3).open<name_set>("guests").remove();
        at(3).open<price_map>("prices").remove();
        at(3).open<value<std::string>>("motto").remove();
        for (int number = 0; number < cart_count; ++number) {
            await(spaces_[0]->remove<counter>(cart_key(number), consistency_level::all, 5s))
                .throw_if_failed();
        }
        await(settings().erase("serial")).throw_if_failed();
        await(settings().erase("lock")).throw_if_failed();
    }

    [[nodiscard]] std::int64_t total_in_carts() {
        std::int64_t total = 0;
        for (int number = 0; number < cart_count; ++number) {
            const auto found =
                await(spaces_[0]->read<counter>(cart_key(number), consistency_level::local, 5s));
            total += found.value_or_throw().value();
        }
        return total;
    }

    [[nodiscard]] std::string setting(const std::string& key) {
        const std::optional<raft::kv::item> found = await(settings().get(key)).value_or_throw();
        return found ? found->value : "missing";
    }

private:
    [[nodiscard]] static std::string cart_key(int number) { return "cart:" + std::to_string(number); }

    template <class Result>
    static net::task<> keep(net::task<Result> work, std::optional<Result>* outcome,
                            std::exception_ptr* failure) {
        try {
            *outcome = co_await std::move(work);
        } catch (...) {
            *failure = std::current_exception();
        }
    }

    std::deque<running_restore> restores_;
    sim_lab lab_;
    std::vector<sim_peer*> peers_;
    std::vector<keyspace*> spaces_;
    std::optional<keyspace_operation<counter, std::int64_t>> add_;
};

/// Returns a predicate for an exception whose text contains all parts.
[[nodiscard]] auto names_all(const std::vector<std::string>& parts) {
    return [parts](const std::system_error& e) {
        const std::string text = e.what();
        BOOST_TEST_INFO(text);
        return std::ranges::all_of(parts,
                                   [&](const std::string& each) { return text.find(each) != text.npos; });
    };
}

[[nodiscard]] net::task<bool> cancel_a_backup(node* source) {
    net::task<> work = cancel_once_it_exists(write_backup(*source, "/monday"), unfinished_backup);
    co_await std::move(work);
    co_return true;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_restore_undoes_removals_once_and_revives_no_lock) {
    backup_lab lab;
    lab.fill();
    const auto deadline = lab.at(2).open<name_set>("guests").deadline();
    const backup_summary saved = lab.await(write_backup(lab.at(1), "/monday"));
    BOOST_TEST(saved.objects == 4U);
    BOOST_TEST(saved.keyspaces.at("carts") == 40U);
    BOOST_TEST((saved.groups.size() == 1 && saved.omitted.empty()));
    lab.remove_all();

    BOOST_TEST(lab.restore({.prefix = "cart:1"}).restored == 11U);
    const restore_result rest = lab.restore();
    BOOST_TEST((rest.restored == 34 && rest.present == 11 && rest.expired == 1 && rest.skipped.empty()));
    BOOST_TEST(lab.restore().restored == 0U);
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 44U);
    BOOST_TEST(lab.total_in_carts() == 80);
    BOOST_TEST(lab.at(3).open<counter>("hits")->value() == -5);
    BOOST_TEST(lab.at(3).open<name_set>("guests")->contains("ann"));
    BOOST_TEST((lab.at(3).open<name_set>("guests").deadline() == deadline));
    BOOST_TEST(lab.at(3).open<price_map>("prices")->contains("tea"));
    BOOST_TEST(lab.at(3).open<value<std::string>>("motto")->get_or("") == "tea first");
    BOOST_TEST(lab.setting("serial") == "39");
    BOOST_TEST(lab.setting("lock") == "missing");
}

BOOST_AUTO_TEST_CASE(overwrite_lowers_no_number_in_a_group_and_expired_keys_stay_gone) {
    backup_lab lab;
    lab.fill();
    lab.at(2).open<name_set>("guests").expire_after(10s);
    lab.await(write_backup(lab.at(1), "/monday"));
    lab.await(lab.settings().put("serial", "100")).throw_if_failed();
    lab.pass(20s);
    BOOST_TEST(lab.restore({.overwrite = true}).expired == 2U);
    BOOST_TEST(lab.setting("serial") == "100");
    BOOST_TEST(lab.at(1).open<name_set>("guests")->empty());
}

BOOST_AUTO_TEST_CASE(revisions_go_on_rising_in_a_new_cluster) {
    std::vector<std::byte> file;
    raft::log_index fence;
    {
        backup_lab lost;
        fence = lost.fill();
        lost.await(write_backup(lost.at(1), "/monday"));
        file = lost.await(load_whole_file("/monday"));
    }
    backup_lab lab;
    lab.await(store_whole_file("/monday", {file.begin(), file.end() - 8}));
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error,
                          [](const auto& e) { return e.code() == errc::unreadable_data; });
    BOOST_TEST(lab.total_in_carts() == 0);
    lab.await(store_whole_file("/monday", file));
    BOOST_TEST(lab.restore().restored == 45U);
    const raft::log_index next =
        lab.await(lab.settings().compare_and_set("lock", raft::kv::absent, "bob", 1h)).value_or_throw();
    BOOST_TEST(next.value > fence.value);
    BOOST_TEST(lab.await(lab.settings().erase("lock", next)).is_ok());
}

BOOST_AUTO_TEST_CASE(default_types_are_restored_whatever_their_elements) {
    backup_lab lab;
    auto primes = lab.at(2).open<set<int>>("primes");
    auto roots = lab.at(2).open<map<int, double>>("roots");
    primes.update([](auto numbers) { numbers.add(7); });
    roots.update([](auto table) { table.put(9, 3.0); });
    roots.expire_after(1h);
    const std::optional<std::uint64_t> deadline = roots.deadline();
    lab.await(write_backup(lab.at(1), "/monday"));

    roots.remove();
    primes.update([](auto numbers) { numbers.add(8); });
    primes.expire_after(1h);
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 2U);
    BOOST_TEST((primes->contains(7) && !primes->contains(8)));
    BOOST_TEST(!primes.deadline());
    BOOST_TEST((roots->size() == 1U && roots.deadline() == deadline));
}

BOOST_AUTO_TEST_CASE(an_overwritten_object_outlives_a_deadline_that_the_restore_has_not_seen) {
    backup_lab lab;
    lab.at(1).open<set<int>>("primes").update([](auto numbers) { numbers.add(7); });
    lab.await(write_backup(lab.at(1), "/monday"));
    lab.isolate(3);
    BOOST_TEST(lab.at(3).open<set<int>>("primes").expire_after(1min));
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
    lab.rejoin(3);
    lab.pass(2min);
    BOOST_TEST(lab.at(3).open<set<int>>("primes")->contains(7));
}

BOOST_AUTO_TEST_CASE(another_kind_of_file_is_refused) {
    backup_lab lab;
    lab.await(store_whole_file("/monday", std::vector<std::byte>(4096, std::byte{'x'})));
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, [](const auto& e) {
        return std::string(e.what()).find("another kind of file") != std::string::npos;
    });
}

BOOST_AUTO_TEST_CASE(a_removable_type_without_restore_traits_is_named) {
    backup_lab lab;
    auto tables = lab.at(1).open<crdt::rw_set<int>>("hall");
    tables.update([](auto numbers) { numbers.add(7); });
    lab.await(write_backup(lab.at(1), "/monday"));
    tables.remove();
    BOOST_TEST(lab.restore().skipped.at("type tables: it needs restore_traits") == 1U);
}

BOOST_AUTO_TEST_CASE(a_type_that_cannot_be_removed_is_restored_but_never_overwritten) {
    backup_lab lab;
    const auto add_visits = [](object<crdt::grow_counter>& visits, std::uint64_t amount) {
        visits.update([amount](auto& state, auto& here) { return state.increment(here, amount); });
    };
    auto visits = lab.at(1).open<crdt::grow_counter>("visits");
    add_visits(visits, 3);
    lab.await(write_backup(lab.at(1), "/monday"));
    const std::vector<std::byte> file = lab.await(load_whole_file("/monday"));

    backup_lab other;
    other.await(store_whole_file("/monday", file));
    BOOST_TEST(other.restore().restored == 1U);
    BOOST_TEST(other.at(2).open<crdt::grow_counter>("visits")->value() == 3U);
    const std::string reason = "type visits: it cannot be overwritten, since its type cannot be removed";
    BOOST_TEST(other.restore({.overwrite = true}).skipped.at(reason) == 1U);
}

BOOST_AUTO_TEST_CASE(restore_traits_undo_the_removal_of_another_type) {
    backup_lab lab;
    lab.at(2).open<seat_set>("row 1").update([](auto seats) { seats.add(7); });
    lab.await(write_backup(lab.at(1), "/monday"));
    lab.at(2).open<seat_set>("row 1").remove();
    BOOST_TEST(lab.restore().restored == 1U);
    BOOST_TEST(lab.at(3).open<seat_set>("row 1")->contains(7));
}

BOOST_AUTO_TEST_CASE(counters_need_a_member_that_may_have_restored_them) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"all members", "Node 3"}));
    BOOST_TEST(lab.at(1).open<name_set>("guests")->empty());
    BOOST_TEST(lab.restore({.prefix = "guests"}).restored == 1U);
}

BOOST_AUTO_TEST_CASE(a_restore_whose_disk_hangs_fails_and_frees_the_lock) {
    backup_lab lab(false);
    lab.at(1).open<counter>("hits").update([](auto hits) { hits.decrement(5); });
    lab.save();
    lab.at(1).open<counter>("hits").remove();
    lab.pass(1s);
    const backup_lab::running_restore& stuck = lab.start_restore(2);
    BOOST_TEST_REQUIRE(lab.run_until([&] { return lab.at(2).open<counter>("hits")->value() != 0; }));
    lab.stall_disk(2);
    lab.pass(30s);
    BOOST_TEST_REQUIRE(static_cast<bool>(stuck.failure));
    BOOST_CHECK_EXCEPTION(std::rethrow_exception(stuck.failure), std::system_error, names_all({"disk"}));
    BOOST_TEST(lab.restore().restored == 0U);
    BOOST_TEST(lab.at(1).open<counter>("hits")->value() == -5);
}

BOOST_AUTO_TEST_CASE(two_restores_at_once_double_no_counter) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    for (int round = 0; round < 2; ++round) {
        const auto& first = lab.start_restore(1, {.overwrite = round > 0});
        const auto& second = lab.start_restore(2, {.overwrite = round > 0});
        lab.pass(10s);
        BOOST_TEST((first.done && second.done));
        BOOST_TEST(lab.total_in_carts() == 80);
        BOOST_TEST(lab.at(3).open<counter>("hits")->value() == -5);
    }
}

BOOST_AUTO_TEST_CASE(a_restore_that_is_cut_off_is_completed_elsewhere_and_only_once) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    const auto& first = lab.start_restore(2);
    while (lab.at(2).open<counter>("hits")->value() == 0) {
        lab.pass(10us);
    }
    lab.isolate(2);
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"Node 2"}));
    lab.pass(30s);
    BOOST_TEST_REQUIRE(static_cast<bool>(first.failure));
    BOOST_CHECK_EXCEPTION(std::rethrow_exception(first.failure), std::system_error, names_all({"shard"}));
    lab.rejoin(2);
    BOOST_TEST(lab.restore().restored > 0U);
    BOOST_TEST(lab.total_in_carts() == 80);
    BOOST_TEST(lab.at(3).open<counter>("hits")->value() == -5);
}

BOOST_AUTO_TEST_CASE(a_replica_refuses_a_late_write_of_an_earlier_restore) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.restore();
    crdt::byte_writer late;
    crdt::write_value(late, false);
    late.write_varint(17); // its ticket
    const std::uint64_t operation = crdt::bytes_hash(std::string("phoenix.restore carts"));
    const auto written = lab.await(unstable::raw(lab.carts())
                                       .call_raw(operation, operation_kind::update, "cart:1", late.take(),
                                                 consistency_level::local, 1s, {}));
    BOOST_TEST((written.error == errc::conflict));
}

BOOST_AUTO_TEST_CASE(a_majority_of_the_cluster_is_no_majority_of_a_shard) {
    backup_lab lab;
    lab.fill();
    lab.lose(3);
    const std::string shards = lab.shards_on(3);
    BOOST_CHECK_EXCEPTION(lab.await(write_backup(lab.at(1), "/monday")), std::system_error,
                          names_all({"'carts': " + shards + "; missing nodes: 3"}));
    const auto page = lab.await(lab.carts().list<counter>("", 0, 99, consistency_level::majority, 1s));
    BOOST_TEST(page.reason.starts_with("listing shard " + shards.substr(0, 1)));

    const backup_summary saved = lab.await(write_backup(lab.at(1), "/monday", {.allows_partial = true}));
    BOOST_TEST(saved.keyspaces.at("carts") == 40U);
    BOOST_TEST(saved.omitted ==
               std::vector<std::string>{"recent writes in these shards of keyspace carts: " + shards});
    BOOST_CHECK_EXCEPTION(lab.restore({.prefix = "guests"}), std::system_error,
                          names_all({"partial", "Node 3"}));
}

BOOST_AUTO_TEST_CASE(the_last_survivor_saves_what_it_has_if_it_may) {
    backup_lab lab;
    lab.fill();
    lab.pass(1s);
    lab.lose(2);
    lab.lose(3);
    const backup_summary saved = lab.await(write_backup(lab.at(1), "/monday", {.allows_partial = true}));
    BOOST_TEST(saved.objects == 4U);
    BOOST_TEST(saved.keyspaces.at("carts") == lab.carts().status().objects);
    BOOST_TEST(saved.groups.contains("settings"));
    BOOST_TEST_REQUIRE(saved.omitted.size() == 4U);
    BOOST_TEST(saved.omitted[0].ends_with("carts: " + lab.shards_on(1)));
    BOOST_TEST(saved.omitted[1].starts_with("all objects in these shards"));
    BOOST_TEST(saved.omitted[2].ends_with("missing nodes: 2, 3"));
    BOOST_TEST(saved.omitted[3].starts_with("the end of the log of group settings"));
}

BOOST_AUTO_TEST_CASE(an_emptied_member_completes_no_majority) {
    backup_lab lab(false);
    lab.at(1).open<name_set>("guests").update([](auto guests) { guests.add("ann"); });
    lab.save();
    lab.lose(3);
    lab.empty(2);
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"kept their data", "node 3"}));
    BOOST_CHECK_EXCEPTION(lab.save(), std::system_error, names_all({"kept their data", "node 3"}));
}

BOOST_AUTO_TEST_CASE(a_minority_restores_nothing) {
    backup_lab lab;
    lab.fill();
    lab.await(write_backup(lab.at(1), "/monday"));
    lab.remove_all();
    lab.lose(2);
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(lab.restore({.prefix = "motto"}), std::system_error, names_all({"1 of 3 members"}));
    BOOST_TEST(lab.at(1).open<value<std::string>>("motto")->empty());
}

BOOST_AUTO_TEST_CASE(a_backup_that_is_cancelled_or_misses_a_shard_leaves_no_file) {
    backup_lab lab;
    lab.fill();
    lab.await(cancel_a_backup(&lab.at(1)));
    BOOST_TEST(!lab.await(exists(unfinished_backup)));
    lab.lose(2);
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(
        lab.await(write_backup(lab.at(1), "/monday")), std::system_error,
        [](const auto& e) { return std::string(e.what()).find("shard") != std::string::npos; });
    BOOST_TEST(!lab.await(exists(unfinished_backup)));
    BOOST_TEST(!lab.await(exists("/monday")));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
