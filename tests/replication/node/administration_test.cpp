// The commands of phoenix-admin whose output is streamed. tests/tools/admin has the others, with real processes.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/persistence/whole_files.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(administration_test)

namespace {

using namespace std::chrono_literals;
using detail::admin_reply;
using detail::objects_command;
using shown = objects_command::verb;
using price_map = map<std::string, std::string>;

/// Two nodes. The admin client runs on the machine of the second one, and asks the first.
struct admin_lab : test_cluster {
    admin_lab() {
        for (test_node& each : add_mesh(2)) {
            each.types = type_registry();
            each.types.add<value<std::string>>();
            each.types.add<price_map>();
            each.types.add<counter>();
            each.on_start = [&each](node& self) {
                each.keep<subscription>(serve_administration(self));
            };
        }
        settle();
    }

    ~admin_lab() { shut_down(); }

    void set(const std::string& key, const std::string& text) {
        at(1)->open<value<std::string>>(key).update([&](auto it) { it.set(text); });
    }

    [[nodiscard]] net::task<> take(std::string_view piece) {
        output += piece;
        co_await net::sleep_for(reading_time);
    }

    [[nodiscard]] net::task<admin_reply> call(detail::admin_command command, std::size_t asked = 1) {
        const admin_options access{at(1).options.cluster, at(1).options.secret};
        admin_client client(machine(2).here(), access);
        const net::endpoint address = net::endpoint::parse(at(asked).address());
        co_await client.connect(address);
        const admin_client::output_handler reader = std::bind_front(&admin_lab::take, this);
        co_return co_await detail::administer(client, command, reader);
    }

    admin_reply run(const detail::admin_command& command) {
        output.clear();
        return await(at(2), call(command), 10min);
    }

    std::string output;
    net::nanoseconds reading_time{0};
};

} // namespace

BOOST_FIXTURE_TEST_CASE(get_and_list_show_only_present_objects_of_each_type, admin_lab) {
    set("motto", "tea first");
    set("gone", "x");
    set("old", "x");
    at(1)->open<price_map>("motto").update([](auto it) { it.put("tea", "3"); });
    at(1)->open<value<std::string>>("gone").remove();
    at(1)->open<value<std::string>>("old").expire_after(1ms);
    world.run_for(5ms);
    const std::string motto = R"({"key":"motto","type":"value<string>","value":"tea first"})"
                              "\n";
    BOOST_TEST(run(objects_command{shown::get, "motto"}).number == 2);
    BOOST_TEST(output == R"({"key":"motto","type":"map<string,string>","value":{"tea":"3"}})"
                         "\n" +
                             motto);
    BOOST_TEST(run(objects_command{shown::list, "", "value<string>"}).number == 1);
    BOOST_TEST(output == motto);
    BOOST_TEST(run(objects_command{shown::get, "mot"}).number == 0);
    BOOST_TEST(
        run(objects_command{shown::list, "", "ledger"}).reason.starts_with("expected one of the types"));
}

BOOST_FIXTURE_TEST_CASE(a_count_beyond_64_bits_is_not_shown_as_the_limit, admin_lab) {
    for (const std::size_t id : {1U, 2U}) {
        at(id)->open<counter>("debt").update([](auto count) { count.increment(INT64_MAX); });
    }
    settle();
    BOOST_CHECK_THROW((void)at(1)->open<counter>("debt")->value(), std::system_error);
    BOOST_TEST(run(objects_command{shown::list, ""}).number == 1);
    BOOST_TEST(output.ends_with("\"too_large\":true}\n"));
}

BOOST_FIXTURE_TEST_CASE(a_list_has_each_packed_object_once_and_marks_values_that_are_too_large, admin_lab) {
    constexpr int count = 6000;
    for (int number = 0; number < count; ++number) {
        set("key:" + std::to_string(number), std::string(30, 'v'));
    }
    set("large", std::string(100'000, 'v'));
    world.run_for(10s);
    BOOST_TEST(run(objects_command{shown::list, "key:"}).number == count);
    BOOST_TEST(std::ranges::count(output, '\n') == count);
    run(objects_command{shown::list, "large"});
    BOOST_TEST(output.ends_with("\"too_large\":true}\n"));
    run(objects_command{shown::get, "large"});
    BOOST_TEST(output.size() > 100'000);
}

BOOST_FIXTURE_TEST_CASE(a_node_shows_its_shards_and_names_the_nodes_that_have_the_others, admin_lab) {
    const keyspace_options layout{.name = "carts", .shards = 1, .factor = 1, .is_cache = true};
    const auto put = [](auto cart, const std::string& item) {
        cart.put(item, "3");
    };
    keyspace& carts = at(1)->open_keyspace(layout);
    const auto add = carts.define<price_map, std::string>("add", put);
    (void)at(2)->open_keyspace(layout).define<price_map, std::string>("add", put);
    world.run_for(10s);
    BOOST_TEST(
        await(at(1), carts.update(add, "ann", "tea", call_options(consistency_level::all, 1s))).is_ok());
    const std::size_t holder = carts.status(0).replicas.at(0) == at(1)->self().node ? 1 : 2;
    for (const objects_command& command : {objects_command{shown::list}, {shown::get, "ann"}}) {
        output.clear();
        BOOST_TEST(await(at(2), call(command, holder), 1min).omitted.empty());
        BOOST_TEST(output ==
                   R"({"keyspace":"carts","key":"ann","type":"map<string,string>","value":{"tea":"3"}})"
                   "\n");
        const admin_reply elsewhere = await(at(2), call(command, 3 - holder), 1min);
        BOOST_TEST(elsewhere.number == 0U);
        BOOST_TEST(elsewhere.omitted.at(0).ends_with("the replicas are nodes " + std::to_string(holder)));
    }
}

BOOST_FIXTURE_TEST_CASE(a_watch_shows_the_present_objects_and_then_changes_and_removals, admin_lab) {
    set("a", "1");
    const pending<admin_reply> watching = spawn(at(2), call(objects_command{shown::watch, "a"}));
    world.run_for(1min);
    at(2)->open<value<std::string>>("a").update([](auto it) { it.set("2"); });
    set("b", "other");
    world.run_for(1s);
    at(1)->open<value<std::string>>("a").remove();
    world.run_for(1s);
    const std::string head = R"({"key":"a","type":"value<string>",)";
    BOOST_TEST(output ==
               head + "\"value\":\"1\"}\n" + head + "\"value\":\"2\"}\n" + head + "\"removed\":true}\n");
    BOOST_TEST(!watching->has_value());
}

BOOST_FIXTURE_TEST_CASE(a_loading_node_refuses_to_show_objects, admin_lab) {
    set("motto", "tea first");
    world.run_for(1s);
    at(1).options.peers.emplace_back("10.0.0.9:7000");
    restart(at(1));
    world.run_for(1s);
    BOOST_REQUIRE(at(1)->is_loading());
    BOOST_TEST(run(objects_command{shown::get, "motto"}).reason.starts_with("node 1 is loading"));
}

BOOST_FIXTURE_TEST_CASE(a_backup_waits_for_a_slow_reader_but_not_for_one_that_has_stalled, admin_lab) {
    set("motto", "tea first");
    reading_time = 30s;
    BOOST_TEST(run(detail::backup_command()).reason == "");
    const std::span<const std::byte> bytes = std::as_bytes(std::span(output));
    const std::vector<std::byte> file(bytes.begin(), bytes.end());
    BOOST_REQUIRE(await(2, store_whole_file("/monday", file)));
    BOOST_TEST(await(2, verify_backup("/monday")).objects == 1);

    reading_time = 5min;
    const pending<admin_reply> stalled = spawn(at(2), call(detail::backup_command()));
    world.run_for(10s);
    BOOST_TEST(await(at(1), write_backup(*at(1), "/tuesday"), 2min).objects == 1);
    await([&] { return stalled->has_value(); }, 10min);
    BOOST_TEST(((*stalled)->outcome == outcome::rejected));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
