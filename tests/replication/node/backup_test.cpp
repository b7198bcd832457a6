// Backups of a running cluster, and restores into it and into a new one.
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../persistence/cancellation.hpp"
#include "../persistence/whole_files.hpp"
#include "storage/file_io.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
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

using page_map = map<int, std::string>;
using vote_map = map<int, counter>;

constexpr std::size_t small_memory = 16UL * 1024 * 1024;
constexpr std::size_t page_bytes = 16'000;
constexpr int cart_count = 40;
constexpr const char* unfinished_backup = "/.backup-lab-1.new";

/// Three nodes with directories, a keyspace of counters with two copies of each, and a raft::kv.
class backup_lab : public test_cluster {
public:
    explicit backup_lab(bool has_group = true, std::size_t memory_max = 0) {
        task_patience = 120s;
        for (test_node& added : add_mesh(3)) {
            added.options.directory = "/";
            added.options.bootstrap_expect = 3;
            added.options.memory_max = memory_max;
            added.types = {};
            added.types.add<counter>();
            added.types.add<name_set>();
            added.types.add<value<std::string>>();
            added.types.add<price_map>();
            added.types.add<crdt::grow_counter>("visits");
            added.types.add<seat_set>("seats");
            added.types.add<set<int>>();
            added.types.add<map<int, double>>();
            added.types.add<crdt::rw_set<int>>("tables");
            added.types.add<page_map>();
            added.types.add<vote_map>();
            added.types.add<crdt::grow_set<int>>("tickets");
        }
        world.run_for(100ms);
        for (test_node& each : nodes()) {
            keyspace& space = each->open_keyspace({.name = "carts", .shards = 8, .factor = 2});
            spaces_.push_back(&space);
            add_ = space.define<counter, std::int64_t>(
                "add", [](auto editor, std::int64_t amount) { editor.increment(amount); });
            put_page_ = space.define<page_map, int>(
                "put", [](auto pages, int number) { pages.put(number, std::string(page_bytes, 'x')); });
            if (has_group) {
                static_cast<void>(each->open_kv("settings"));
            }
        }
        world.run_for(20s);
    }

    ~backup_lab() { shut_down(); }

    [[nodiscard]] raft::kv settings() const { return at(1)->open_kv("settings"); }

    void empty(std::size_t id) {
        at(id).options.directory.clear();
        restart_at_once(at(id));
        world.run_for(20s);
    }

    void lose(std::size_t id) {
        world.lose_power(machine(id));
        world.run_for(10s);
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
        await(1, write_backup(*at(1), "/monday"));
        await(2, store_whole_file("/monday", await(1, load_whole_file("/monday"))));
    }

    struct running_restore {
        std::optional<restore_result> done;
        std::exception_ptr failure;
    };

    /// The result lasts as long as the lab.
    const running_restore& start_restore(std::size_t id, restore_options options = {}) {
        running_restore& added = restores_.emplace_back();
        machine(id).here().spawn(
            record_restore(restore_backup(*at(id), "/monday", std::move(options)), &added));
        return added;
    }

    /// Makes a restore at node 1 fail, as soon as `has_begun` returns true.
    void interrupt_restore(const std::function<bool()>& has_begun) {
        const running_restore& started = start_restore(1);
        await(has_begun);
        unstable::objects(*at(1)).freeze(errc::stopping);
        await([&] { return static_cast<bool>(started.failure); });
        unstable::objects(*at(1)).thaw();
    }

    restore_result restore(restore_options options = {}) {
        restore_result done = await(1, restore_backup(*at(1), "/monday", std::move(options)));
        world.run_for(1s);
        return done;
    }

    /// Writes 4 ordinary objects, the carts, a setting and a lock. Returns the revision of the lock.
    raft::log_index fill() {
        at(2)->open<counter>("hits").update([](auto hits) { hits.decrement(5); });
        at(2)->open<name_set>("guests").update([](auto guests) { guests.add("ann"); });
        at(2)->open<price_map>("prices").update([](auto prices) { prices.put("tea", "3"); });
        at(2)->open<value<std::string>>("motto").update([](auto motto) { motto.set("tea first"); });
        at(2)->open<name_set>("guests").expire_after(1h);
        for (int number = 0; number < cart_count; ++number) {
            await(1, spaces_[0]->update(*add_, cart_key(number), 2, consistency_level::all, 5s))
                .throw_if_failed();
            await(1, settings().put("serial", std::to_string(number))).throw_if_failed();
        }
        return await(1, settings().put("lock", "ann", 1h)).value_or_throw().revision;
    }

    void remove_all() {
        at(3)->open<counter>("hits").remove();
        at(3)->open<name_set>("guests").remove();
        at(3)->open<price_map>("prices").remove();
        at(3)->open<value<std::string>>("motto").remove();
        for (int number = 0; number < cart_count; ++number) {
            await(1, spaces_[0]->remove<counter>(cart_key(number), consistency_level::all, 5s))
                .throw_if_failed();
        }
        await(1, settings().erase("serial")).throw_if_failed();
        await(1, settings().erase("lock")).throw_if_failed();
    }

    /// Adds a page to an ordinary object. Returns false if the memory is full.
    bool put_page(const std::string& key, int number) {
        if (at(1)->status(status_scope::brief).memory.is_full) {
            return false;
        }
        at(1)->open<page_map>(key).update(
            [number](auto pages) { pages.put(number, std::string(page_bytes, 'x')); });
        world.run_for(2ms);
        return true;
    }

    bool put_placed_page(const std::string& key, int number) {
        return await(1, carts().update(*put_page_, key, number, consistency_level::all, 5s)).is_ok();
    }

    [[nodiscard]] std::size_t placed_pages(const std::string& key) {
        return await(1, carts().read<page_map>(key, consistency_level::all, 5s)).value_or_throw().size();
    }

    /// Returns a key of whose shard node 1 has no copy.
    [[nodiscard]] std::string remote_key() const {
        std::string key = "book";
        while (std::ranges::count(carts().status(carts().shard_of(key)).replicas, node_id(1)) > 0) {
            key += "+";
        }
        return key;
    }

    [[nodiscard]] std::int64_t total_in_carts() {
        std::int64_t total = 0;
        for (int number = 0; number < cart_count; ++number) {
            const auto found =
                await(1, spaces_[0]->read<counter>(cart_key(number), consistency_level::local, 5s));
            total += found.value_or_throw().value();
        }
        return total;
    }

    [[nodiscard]] std::string setting(const std::string& key) {
        const std::optional<raft::kv::item> found = await(1, settings().get(key)).value_or_throw().found;
        return found ? found->value : "missing";
    }

private:
    [[nodiscard]] static std::string cart_key(int number) { return "cart:" + std::to_string(number); }

    static net::task<> record_restore(net::task<restore_result> work, running_restore* into) {
        try {
            into->done = co_await std::move(work);
        } catch (...) {
            into->failure = std::current_exception();
        }
    }

    std::deque<running_restore> restores_;

    std::vector<keyspace*> spaces_;
    std::optional<keyspace_operation<counter, std::int64_t>> add_;
    std::optional<keyspace_operation<page_map, int>> put_page_;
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

[[nodiscard]] net::task<> cancel_a_backup(node* source) {
    net::task<> work = cancel_once_it_exists(write_backup(*source, "/monday"), unfinished_backup);
    co_await std::move(work);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_restore_undoes_removals_once_and_revives_no_lock) {
    backup_lab lab;
    lab.fill();
    const auto deadline = lab[2]->open<name_set>("guests").deadline();
    const backup_summary saved = lab.await(1, write_backup(*lab[1], "/monday"));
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
    BOOST_TEST(lab[3]->open<counter>("hits")->value() == -5);
    BOOST_TEST(lab[3]->open<name_set>("guests")->contains("ann"));
    BOOST_TEST((lab[3]->open<name_set>("guests").deadline() == deadline));
    BOOST_TEST(lab[3]->open<price_map>("prices")->contains("tea"));
    BOOST_TEST(lab[3]->open<value<std::string>>("motto")->get_or("") == "tea first");
    BOOST_TEST(lab.setting("serial") == "39");
    BOOST_TEST(lab.setting("lock") == "missing");
}

BOOST_AUTO_TEST_CASE(overwrite_lowers_no_number_in_a_group_and_expired_keys_stay_gone) {
    backup_lab lab;
    lab.fill();
    lab[2]->open<name_set>("guests").expire_after(10s);
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab.await(1, lab.settings().put("serial", "100")).throw_if_failed();
    lab.world.run_for(20s);
    BOOST_TEST(lab.restore({.overwrite = true}).expired == 2U);
    BOOST_TEST(lab.setting("serial") == "100");
    BOOST_TEST(lab[1]->open<name_set>("guests")->empty());
}

BOOST_AUTO_TEST_CASE(revisions_go_on_rising_in_a_new_cluster) {
    std::vector<std::byte> file;
    raft::log_index fence;
    {
        backup_lab lost;
        fence = lost.fill();
        lost.await(1, write_backup(*lost[1], "/monday"));
        file = lost.await(1, load_whole_file("/monday"));
    }
    backup_lab lab;
    lab.await(1, store_whole_file("/monday", {file.begin(), file.end() - 8}));
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error,
                          [](const auto& e) { return e.code() == errc::unreadable_data; });
    BOOST_TEST(lab.total_in_carts() == 0);
    lab.await(1, store_whole_file("/monday", file));
    BOOST_TEST(lab.restore().restored == 45U);
    const raft::log_index next =
        lab.await(1, lab.settings().compare_and_set("lock", raft::kv::absent, "bob", 1h))
            .value_or_throw()
            .revision;
    BOOST_TEST(next.value > fence.value);
    BOOST_TEST((lab.await(1, lab.settings().grant(1h)).value.lease > raft::lease_id{fence.value}));
    BOOST_TEST(lab.await(1, lab.settings().erase("lock", next)).is_ok());
}

BOOST_AUTO_TEST_CASE(a_restore_leaves_out_the_keys_of_leases) {
    backup_lab lab;
    const raft::lease_id lease = lab.await(1, lab.settings().grant(1h)).value_or_throw().lease;
    lab.await(1, lab.settings().put("owner", "ann", lease)).throw_if_failed();
    lab.await(1, lab.settings().put("seat", "ann")).throw_if_failed();
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab.await(1, lab.settings().erase("owner")).throw_if_failed();
    lab.await(1, lab.settings().put("seat", "bob", lease)).throw_if_failed();
    BOOST_TEST(lab.restore({.overwrite = true}).expired == 1U);
    BOOST_TEST(lab.setting("owner") == "missing");
    BOOST_TEST(lab.setting("seat") == "bob");
}

BOOST_AUTO_TEST_CASE(default_types_are_restored_whatever_their_elements) {
    backup_lab lab;
    auto primes = lab[2]->open<set<int>>("primes");
    auto roots = lab[2]->open<map<int, double>>("roots");
    primes.update([](auto numbers) { numbers.add(7); });
    roots.update([](auto table) { table.put(9, 3.0); });
    roots.expire_after(1h);
    const std::optional<std::uint64_t> deadline = roots.deadline();
    lab.await(1, write_backup(*lab[1], "/monday"));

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
    lab[1]->open<set<int>>("primes").update([](auto numbers) { numbers.add(7); });
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab.world.isolate(lab.machine(3));
    BOOST_TEST(lab[3]->open<set<int>>("primes").expire_after(1min));
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
    lab.world.rejoin(lab.machine(3));
    lab.world.run_for(2min);
    BOOST_TEST(lab[3]->open<set<int>>("primes")->contains(7));
}

BOOST_AUTO_TEST_CASE(another_kind_of_file_is_refused) {
    backup_lab lab;
    lab.await(1, store_whole_file("/monday", std::vector<std::byte>(4096, std::byte{'x'})));
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, [](const auto& e) {
        return std::string(e.what()).find("another kind of file") != std::string::npos;
    });
}

BOOST_AUTO_TEST_CASE(a_removable_type_without_restore_traits_is_named) {
    backup_lab lab;
    auto tables = lab[1]->open<crdt::rw_set<int>>("hall");
    tables.update([](auto numbers) { numbers.add(7); });
    lab.await(1, write_backup(*lab[1], "/monday"));
    tables.remove();
    BOOST_TEST(lab.restore().skipped.at("type tables: it needs restore_traits") == 1U);
}

BOOST_AUTO_TEST_CASE(a_type_that_cannot_be_removed_is_restored_but_never_overwritten) {
    backup_lab lab;
    const auto add_visits = [](object<crdt::grow_counter>& visits, std::uint64_t amount) {
        visits.update([amount](auto& state, auto& here) { return state.increment(here, amount); });
    };
    auto visits = lab[1]->open<crdt::grow_counter>("visits");
    add_visits(visits, 3);
    lab.await(1, write_backup(*lab[1], "/monday"));
    const std::vector<std::byte> file = lab.await(1, load_whole_file("/monday"));

    backup_lab other;
    other.await(1, store_whole_file("/monday", file));
    BOOST_TEST(other.restore().restored == 1U);
    BOOST_TEST(other[2]->open<crdt::grow_counter>("visits")->value() == 3U);
    const std::string reason = "type visits: it cannot be overwritten, since its type cannot be removed";
    BOOST_TEST(other.restore({.overwrite = true}).skipped.at(reason) == 1U);
}

BOOST_AUTO_TEST_CASE(restore_traits_undo_the_removal_of_another_type) {
    backup_lab lab;
    lab[2]->open<seat_set>("row 1").update([](auto seats) { seats.add(7); });
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab[2]->open<seat_set>("row 1").remove();
    BOOST_TEST(lab.restore().restored == 1U);
    BOOST_TEST(lab[3]->open<seat_set>("row 1")->contains(7));
}

BOOST_AUTO_TEST_CASE(counters_need_a_member_that_may_have_restored_them) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"all members", "Node 3"}));
    BOOST_TEST(lab[1]->open<name_set>("guests")->empty());
    BOOST_TEST(lab.restore({.prefix = "guests"}).restored == 1U);
}

BOOST_AUTO_TEST_CASE(a_restore_whose_disk_hangs_fails_and_frees_the_lock) {
    backup_lab lab(false);
    lab[1]->open<counter>("hits").update([](auto hits) { hits.decrement(5); });
    lab.save();
    lab[1]->open<counter>("hits").remove();
    lab.world.run_for(1s);
    const backup_lab::running_restore& stuck = lab.start_restore(2);
    lab.await([&] { return lab[2]->open<counter>("hits")->value() != 0; });
    lab.world.stall_disk(lab.machine(2), 1h);
    lab.world.run_for(30s);
    BOOST_TEST_REQUIRE(static_cast<bool>(stuck.failure));
    BOOST_CHECK_EXCEPTION(std::rethrow_exception(stuck.failure), std::system_error, names_all({"disk"}));
    BOOST_TEST(lab.restore().restored == 0U);
    BOOST_TEST(lab[1]->open<counter>("hits")->value() == -5);
}

BOOST_AUTO_TEST_CASE(two_restores_at_once_double_no_counter) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    for (int round = 0; round < 2; ++round) {
        const auto& first = lab.start_restore(1, {.overwrite = round > 0});
        const auto& second = lab.start_restore(2, {.overwrite = round > 0});
        lab.world.run_for(10s);
        BOOST_TEST((first.done && second.done));
        BOOST_TEST(lab.total_in_carts() == 80);
        BOOST_TEST(lab[3]->open<counter>("hits")->value() == -5);
    }
}

BOOST_AUTO_TEST_CASE(a_restore_that_is_cut_off_is_completed_elsewhere_and_only_once) {
    backup_lab lab;
    lab.fill();
    lab.save();
    lab.remove_all();
    const auto& first = lab.start_restore(2);
    while (lab[2]->open<counter>("hits")->value() == 0) {
        lab.world.run_for(10us);
    }
    lab.world.isolate(lab.machine(2));
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"Node 2"}));
    lab.world.run_for(30s);
    BOOST_TEST_REQUIRE(static_cast<bool>(first.failure));
    BOOST_CHECK_EXCEPTION(std::rethrow_exception(first.failure), std::system_error, names_all({"shard"}));
    lab.world.rejoin(lab.machine(2));
    BOOST_TEST(lab.restore().restored > 0U);
    BOOST_TEST(lab.total_in_carts() == 80);
    BOOST_TEST(lab[3]->open<counter>("hits")->value() == -5);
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
    const auto written = lab.await(1, unstable::raw(lab.carts())
                                          .call_raw(operation, operation_kind::update, "cart:1", late.take(),
                                                    consistency_level::local, 1s, {}));
    BOOST_TEST((written.error == errc::conflict));
}

BOOST_AUTO_TEST_CASE(a_majority_of_the_cluster_is_no_majority_of_a_shard) {
    backup_lab lab;
    lab.fill();
    lab.lose(3);
    const std::string shards = lab.shards_on(3);
    BOOST_CHECK_EXCEPTION(lab.await(1, write_backup(*lab[1], "/monday")), std::system_error,
                          names_all({"'carts': " + shards + "; missing nodes: 3"}));
    const auto page =
        lab.await(1, lab.carts().list<counter>("", std::nullopt, 99, consistency_level::majority, 1s));
    BOOST_TEST(page.reason.starts_with("listing shard " + shards.substr(0, 1)));

    const backup_summary saved = lab.await(1, write_backup(*lab[1], "/monday", {.allows_partial = true}));
    BOOST_TEST(saved.keyspaces.at("carts") == 40U);
    BOOST_TEST(saved.omitted ==
               std::vector<std::string>{"recent writes in these shards of keyspace carts: " + shards});
    BOOST_CHECK_EXCEPTION(lab.restore({.prefix = "guests"}), std::system_error,
                          names_all({"partial", "Node 3"}));
}

BOOST_AUTO_TEST_CASE(the_last_survivor_saves_what_it_has_if_it_may) {
    backup_lab lab;
    lab.fill();
    lab.world.run_for(1s);
    lab.lose(2);
    lab.lose(3);
    const backup_summary saved = lab.await(1, write_backup(*lab[1], "/monday", {.allows_partial = true}));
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
    lab[1]->open<name_set>("guests").update([](auto guests) { guests.add("ann"); });
    lab.save();
    lab.lose(3);
    lab.empty(2);
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error, names_all({"kept their data", "node 3"}));
    BOOST_CHECK_EXCEPTION(lab.save(), std::system_error, names_all({"kept their data", "node 3"}));
}

BOOST_AUTO_TEST_CASE(a_minority_restores_nothing) {
    backup_lab lab;
    lab.fill();
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab.remove_all();
    lab.lose(2);
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(lab.restore({.prefix = "motto"}), std::system_error, names_all({"1 of 3 members"}));
    BOOST_TEST(lab[1]->open<value<std::string>>("motto")->empty());
}

BOOST_AUTO_TEST_CASE(a_backup_that_is_cancelled_or_misses_a_shard_leaves_no_file) {
    backup_lab lab;
    lab.fill();
    lab.await(1, cancel_a_backup(lab[1].get()));
    BOOST_TEST(!lab.await(1, exists(unfinished_backup)));
    lab.lose(2);
    lab.lose(3);
    BOOST_CHECK_EXCEPTION(
        lab.await(1, write_backup(*lab[1], "/monday")), std::system_error,
        [](const auto& e) { return std::string(e.what()).find("shard") != std::string::npos; });
    BOOST_TEST(!lab.await(1, exists(unfinished_backup)));
    BOOST_TEST(!lab.await(1, exists("/monday")));
}

// --- Large objects, and the memory limit.

BOOST_AUTO_TEST_CASE(a_map_that_fills_the_memory_is_restored_over_itself_in_small_steps) {
    backup_lab lab(false, small_memory);
    std::size_t pages = 0;
    while (lab.put_page("book", static_cast<int>(pages))) {
        ++pages;
    }
    auto book = lab[1]->open<page_map>("book");
    book.expire_after(1h);
    const std::optional<std::uint64_t> deadline = book.deadline();
    BOOST_TEST(lab.await(1, write_backup(*lab[1], "/monday")).objects == 1U);

    const auto& restoring = lab.start_restore(1, {.overwrite = true});
    std::size_t smallest = pages;
    std::size_t largest_step = 0;
    std::size_t before = pages;
    lab.await([&] {
        const std::size_t size = book->size();
        smallest = std::min(smallest, size);
        largest_step = std::max(largest_step, size - std::min(size, before));
        before = size;
        return restoring.done || restoring.failure;
    });
    BOOST_TEST_REQUIRE(restoring.done.has_value());
    BOOST_TEST(restoring.done->restored == 1U);
    BOOST_TEST(smallest < 32U);
    BOOST_TEST(largest_step < 32U);
    lab.world.run_for(1s);
    BOOST_TEST(lab[3]->open<page_map>("book")->size() == pages);
    BOOST_TEST((lab[3]->open<page_map>("book").deadline() == deadline));
}

BOOST_AUTO_TEST_CASE(a_large_placed_map_is_restored_at_full_replicas_unless_it_does_not_fit) {
    backup_lab lab(false, small_memory);
    const std::string key = lab.remote_key();
    std::size_t pages = 0;
    while (lab.put_placed_page(key, static_cast<int>(pages))) {
        ++pages;
    }
    BOOST_TEST(lab.await(1, write_backup(*lab[1], "/monday")).keyspaces.at("carts") == 1U);
    BOOST_TEST(lab.restore().present == 1U);
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
    BOOST_TEST(lab.placed_pages(key) == pages);

    lab.await(1, lab.carts().remove<page_map>(key, consistency_level::all, 5s)).throw_if_failed();
    for (int number = 0; number < 200; ++number) {
        lab.put_page("other", number);
    }
    BOOST_CHECK_EXCEPTION(lab.restore(), std::system_error,
                          names_all({"0 keys were restored", key, "is incomplete", "raise the limit"}));
    lab[1]->open<page_map>("other").remove();
    BOOST_TEST(lab.restore().restored == 1U);
    BOOST_TEST(lab.placed_pages(key) == pages);
}

BOOST_AUTO_TEST_CASE(a_large_object_is_saved_as_of_one_moment) {
    constexpr int window = 3000;
    backup_lab lab(false);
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
    BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
    BOOST_TEST_REQUIRE(votes->size() == std::size_t{window});
    const auto moves = static_cast<int>(votes->find(window - 1)->value() - 4);
    BOOST_TEST(moves > 0);
    for (int key = moves; key < moves + window; ++key) {
        BOOST_TEST_REQUIRE(votes->contains(key));
        BOOST_TEST_REQUIRE((key == window - 1 || votes->find(key)->value() == 4));
    }
}

BOOST_AUTO_TEST_CASE(counters_that_are_removed_while_their_map_is_saved_do_not_return) {
    constexpr int keys = 6000;
    constexpr int removed = 2000;
    backup_lab lab(false);
    auto votes = lab[1]->open<vote_map>("votes");
    // The removal comes ever later, until that is too late for the backup.
    for (int delay = 10; votes->size() != keys; delay *= 2) {
        votes.update([](auto table) {
            for (int key = 0; key < keys; ++key) {
                table.update(key, [](auto count) { count.increment(); });
            }
        });
        const auto saved = lab.spawn(lab[1], write_backup(*lab[1], "/monday"));
        int events = 0;
        lab.await([&] { return ++events >= delay || saved->has_value(); });
        votes.update([](auto table) {
            for (int key = 0; key < removed; ++key) {
                table.remove(key);
            }
        });
        lab.await([&] { return saved->has_value(); });
        BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
        BOOST_TEST_REQUIRE((votes->size() == keys || votes->size() == keys - removed), votes->size());
    }
}

BOOST_AUTO_TEST_CASE(a_second_restore_at_the_same_time_removes_no_parts_of_the_first) {
    constexpr std::size_t pages = 100;
    backup_lab lab(false);
    for (std::size_t number = 0; number < pages; ++number) {
        lab.put_page("book", static_cast<int>(number));
    }
    lab.save();
    auto book = lab[1]->open<page_map>("book");
    book.remove();
    const auto& first = lab.start_restore(1);
    lab.await([&] { return book->size() > pages / 4; });
    const auto& second = lab.start_restore(2);
    std::size_t most = 0;
    lab.await([&] {
        BOOST_REQUIRE(book->size() >= std::exchange(most, book->size()));
        return first.done && second.done;
    });
    BOOST_TEST((book->size() == pages && !book.deadline()));
}

BOOST_AUTO_TEST_CASE(an_object_that_is_replaced_while_it_is_saved_keeps_none_of_its_earlier_parts) {
    constexpr std::size_t pages = 100;
    backup_lab lab(false);
    auto book = lab[1]->open<page_map>("book");
    const std::uint64_t empty_bytes = lab.await(1, write_backup(*lab[1], "/monday")).bytes;
    bool has_void_parts = false;
    // The object is replaced ever later, until that comes too late for the backup.
    for (int delay = 10; book->size() != pages; delay += delay / 4) {
        book.remove();
        book.update([](auto table) {
            for (std::size_t number = 0; number < pages; ++number) {
                table.put(static_cast<int>(number), std::string(page_bytes, 'x'));
            }
        });
        lab.world.run_for(1s);
        const auto saved = lab.spawn(lab[1], write_backup(*lab[1], "/monday"));
        int events = 0;
        lab.await([&] { return ++events > delay; });
        book.remove();
        book.update([](auto table) { table.put(500, "new"); });
        BOOST_TEST(lab.await(saved).objects == 1U);
        BOOST_TEST(lab.restore({.overwrite = true}).restored == 1U);
        BOOST_TEST_REQUIRE(book->size() == (book->contains(500) ? 1 : pages));
        has_void_parts = has_void_parts || (book->contains(500) && (*saved)->bytes > empty_bytes + 500);
    }
    BOOST_TEST(has_void_parts);
}

BOOST_AUTO_TEST_CASE(a_partial_object_never_counts_as_present_or_restored) {
    constexpr std::size_t pages = 100;
    backup_lab lab(false);
    for (std::size_t number = 0; number < pages; ++number) {
        lab.put_page("book", static_cast<int>(number));
    }
    lab.save();
    auto book = lab[1]->open<page_map>("book");
    book.remove();

    const auto& overtaken = lab.start_restore(1);
    lab.await([&] { return !book->empty(); });
    book.remove();
    book.update([](auto table) { table.put(500, "new"); });
    lab.await([&] { return overtaken.done.has_value(); });
    BOOST_TEST((overtaken.done->restored == 0U && overtaken.done->skipped.size() == 1U));
    BOOST_TEST(book->size() == 1U);

    book.remove();
    lab.interrupt_restore([&] { return !book->empty(); });
    lab.await(1, write_backup(*lab[1], "/tuesday"));
    book.remove();
    BOOST_TEST(lab.await(1, restore_backup(*lab[1], "/tuesday")).skipped.size() == 1U);
    BOOST_TEST(book->empty());

    lab.start_restore(2);
    lab.await([&] { return !book->empty(); });
    lab.lose(2);
    BOOST_TEST_REQUIRE(book->size() < pages);
    BOOST_TEST(lab.restore().restored == 1U);
    BOOST_TEST((book->size() == pages && !book.deadline()));
}

BOOST_AUTO_TEST_CASE(a_large_set_that_cannot_be_removed_is_completed_by_a_second_restore) {
    constexpr int count = 5000;
    std::vector<std::byte> file;
    {
        backup_lab lost(false);
        lost[1]->open<crdt::grow_set<int>>("sold").update([](auto tickets) {
            for (int number = 0; number < count; ++number) {
                tickets.add(number);
            }
        });
        lost.await(1, write_backup(*lost[1], "/monday"));
        file = lost.await(1, load_whole_file("/monday"));
    }
    backup_lab lab(false);
    lab.await(1, store_whole_file("/monday", file));
    auto sold = lab[1]->open<crdt::grow_set<int>>("sold");
    lab.interrupt_restore([&] { return !sold->empty(); });
    BOOST_TEST_REQUIRE(sold->size() < std::size_t{count});
    BOOST_TEST(lab.restore().restored == 1U);
    BOOST_TEST(sold->size() == std::size_t{count});
    BOOST_TEST(lab.restore().present == 1U);
}

BOOST_AUTO_TEST_CASE(a_group_is_restored_part_by_part) {
    backup_lab lab;
    const std::string page(5 * page_bytes, 'x');
    for (const char* const key : {"a", "b", "c"}) {
        lab.await(1, lab.settings().put(key, page)).throw_if_failed();
    }
    lab.await(1, write_backup(*lab[1], "/monday"));
    lab.await(1, lab.settings().erase("a")).throw_if_failed();
    lab.await(1, lab.settings().erase("c")).throw_if_failed();
    const restore_result done = lab.restore();
    BOOST_TEST((done.restored == 2U && done.present == 1U));
    BOOST_TEST((lab.setting("c") == page));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
