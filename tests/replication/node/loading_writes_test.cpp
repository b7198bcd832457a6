// A node without data takes writes while it is loading, but guesses neither a value nor the time.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/types.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(loading_writes_test)

namespace {

using namespace std::chrono_literals;
using number = value<int>;
using numbers = map<std::string, int>;
using limit = crdt::lww_register<int>;
using limits = crdt::lww_map<std::string, int>;

constexpr auto add_one = [](int& held) {
    ++held;
};

[[nodiscard]] bool is_not_ready(const std::function<void()>& call) {
    try {
        call();
    } catch (const std::system_error& e) {
        return e.code() == errc::not_ready;
    }
    return false;
}

void write_both(node& writer, int written) {
    writer.open<number>("").update([&](auto held) { held.set(written); });
    writer.open<limit>("").update([&](auto held) { held.set(written, writer.stamp()); });
}

struct cluster : test_cluster {
    explicit cluster(std::size_t size = 3) {
        for (test_node& each : add_mesh(size)) {
            each.types.add<number>("number");
            each.types.add<numbers>("numbers");
            each.types.add<limit>("limit");
            each.types.add<limits>("limits");
        }
        settle();
        world.run_for(10s);
    }

    /// Restarts a node without its data, behind a partition.
    void restart_apart(std::size_t id, net::nanoseconds clock_jump) {
        world.kill(machine(id));
        world.run_for(1s);
        world.jump_clock(machine(id), clock_jump);
        world.start(machine(id));
        world.run_for(5s);
        BOOST_REQUIRE(at(id)->is_loading());
    }

    void expect_both(int expected) {
        world.run_for(30s);
        for (const test_node& each : nodes()) {
            BOOST_TEST(each->open<number>("")->get_or(-1) == expected);
            BOOST_TEST(each->open<limit>("")->value().value_or(-1) == expected);
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(an_edit_of_a_value_that_is_not_loaded_is_refused) {
    cluster all;
    all[1]->open<number>("").update([](auto held) { held.set(200); });
    all[1]->open<numbers>("").update([](auto held) { held.put("ann", 200); });
    all.world.run_for(1s);
    all.partition({3});
    all.restart_apart(3, 0s);
    node& late = *all[3];
    const auto edit_value = [&] {
        late.open<number>("").update([](auto held) { held.update(add_one); });
    };
    const auto edit_entry = [&](const std::string& key) {
        late.open<numbers>("").update([&](auto held) { held.update(key, add_one); });
    };
    BOOST_TEST(is_not_ready(edit_value));
    BOOST_TEST(is_not_ready([&] { edit_entry("ann"); }));
    BOOST_TEST(is_not_ready([&] {
        late.open<limits>("").update([&](auto held) { held.update("ann", add_one, late.stamp()); });
    }));
    BOOST_TEST(is_not_ready(
        [&] { late.open<limit>("").update([&](auto held) { held.update(add_one, late.stamp()); }); }));
    late.open<numbers>("").update([](auto held) { held.put("bob", 1); });
    edit_entry("bob");
    BOOST_TEST(*late.open<numbers>("")->find("bob") == 2);

    all.heal();
    all.settle();
    edit_value();
    edit_entry("ann");
    edit_entry("eve");
    all.world.run_for(1s);
    BOOST_TEST(all[1]->open<number>("")->get_or(0) == 201);
    BOOST_TEST(*all[1]->open<numbers>("")->find("ann") == 201);
    BOOST_TEST(all[1]->open<numbers>("")->size() == 3U);
}

BOOST_AUTO_TEST_CASE(a_refused_edit_leaves_the_deadline_of_the_object) {
    cluster all;
    all[1]->open<numbers>("").update([](auto held) { held.put("ann", 200); });
    all[1]->open<numbers>("").expire_after(1h);
    all.world.run_for(1s);
    all.partition({3});
    all.restart_apart(3, 0s);
    BOOST_TEST(is_not_ready(
        [&] { all[3]->open<numbers>("").update([](auto held) { held.update("ann", add_one); }); }));
    all.heal();
    all.settle();
    BOOST_TEST(all[3]->open<numbers>("").deadline().has_value());
}

BOOST_AUTO_TEST_CASE(an_early_write_has_its_true_time_whatever_the_clock_says) {
    for (const net::nanoseconds jump : {24h, 0h, -24h}) {
        for (const bool is_overwritten : {false, true}) {
            BOOST_TEST_INFO_SCOPE(jump / 1h << " h, " << is_overwritten);
            cluster all;
            write_both(*all[1], 1);
            all.partition({3});
            all.restart_apart(3, jump);
            write_both(*all[3], 2);
            BOOST_TEST(all[3]->open<limit>("")->value().value() == 2);
            all.world.run_for(5s);
            if (is_overwritten) {
                write_both(*all[1], 3);
            }
            all.heal();
            all.expect_both(is_overwritten ? 3 : 2);
            write_both(*all[3], 4);
            all.world.run_for(1s);
            write_both(*all[2], 5);
            all.expect_both(5);
        }
    }
}

BOOST_AUTO_TEST_CASE(an_early_write_on_a_disk_outlasts_no_later_one_once_its_clock_is_set_right) {
    cluster all;
    all.partition({3});
    all[3].options.directory = "/data";
    all.restart_apart(3, 24h);
    write_both(*all[3], 2);
    all.world.run_for(5s);
    all.restart_apart(3, -24h);
    all.heal();
    all.expect_both(2);
    write_both(*all[1], 3);
    all.expect_both(3);
}

BOOST_AUTO_TEST_CASE(a_fast_clock_gives_way_to_another_newcomer) {
    cluster all(5);
    all.partition({4, 5});
    all.world.cut(all.machine(4), all.machine(5));
    all.restart_apart(4, 0s);
    all.restart_apart(5, 24h);
    write_both(*all[5], 2);
    all.world.heal(all.machine(4), all.machine(5));
    all.world.run_for(20s);
    write_both(*all[5], 3);
    all.world.run_for(5s);
    write_both(*all[1], 4);
    all.heal();
    all.expect_both(4);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
