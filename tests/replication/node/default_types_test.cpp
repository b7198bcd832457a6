// The default types need no registration, can be removed, can expire, and do not grow.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/laws.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../shared_types.hpp"
#include "typed_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(default_types_test)

namespace {

using namespace std::chrono_literals;
using replication::counter;
using guests = set<std::string>;
using motto = value<std::string>;
using prices = map<std::string, std::int64_t>;

struct point {
    static constexpr bool is_memberwise = true;
    int x = 0;
    int y = 0;

    friend bool operator==(const point&, const point&) = default;
};

void put(node& writer, const std::string& key, std::int64_t price) {
    writer.open<prices>("prices").update([&](auto all) { all.put(key, price); });
}

void write_each_type(node& writer, const std::string& text = "tea") {
    writer.open<counter>("hits").update([](auto hits) { hits.increment(); });
    writer.open<guests>("guests").update([&](auto all) { all.add(text); });
    writer.open<motto>("motto").update([&](auto one) { one.set(text); });
    put(writer, "tea", std::ssize(text));
}

void for_each_object(node& owner, auto visit) {
    visit(owner.open<counter>("hits"));
    visit(owner.open<guests>("guests"));
    visit(owner.open<motto>("motto"));
    visit(owner.open<prices>("prices"));
}

[[nodiscard]] std::string summary(node& reader) {
    std::string text = std::to_string(reader.open<counter>("hits")->value()) + " hits, " +
                       std::to_string(reader.open<guests>("guests")->size()) + " guests, " +
                       reader.open<motto>("motto")->get_or("no motto");
    const auto all = reader.open<prices>("prices");
    for (const auto& [name, price] : *all) {
        text += ", " + name + "=" + std::to_string(price);
    }
    return text;
}

[[nodiscard]] std::size_t stored_bytes(node& owner) {
    std::size_t bytes = 0;
    for_each_object(owner, [&]<class T, class Stored>(const object<T, Stored>& each) {
        bytes += crdt::encode(unstable::objects(owner).read<Stored>(each.key())).size();
    });
    return bytes;
}

/// Checks the laws for the stored form of T. `write(editor, number)` makes a change.
template <class T>
void check_laws(auto write) {
    struct random_clock {
        crdt::laws::random_source& random;

        [[nodiscard]] crdt::timestamp stamp() const { return {random.below(3), 0}; }
    };

    const auto mutate = [&](stored_type<T>& state, const crdt::replica_id& here,
                            crdt::laws::random_source& random) {
        if (state.exists(5) && random.below(3) == 0) {
            return random.below(2) == 0 ? state.remove_all(here) : state.expire_at(here, random.below(10));
        }
        stored_type<T> delta;
        random_clock clock{random};
        state.update(here, 5, delta, [&](T& inner, T& inner_delta) {
            replication::detail::edit_with_clock(clock, inner, here, inner_delta, [&](auto editor) {
                write(editor, static_cast<int>(random.below(3)));
            });
        });
        return delta;
    };
    const auto report =
        crdt::laws::check_all<stored_type<T>>({.mutate = mutate}, {.cases = 30, .steps_max = 24});
    BOOST_TEST(report.all_hold(), to_string(report));
}

net::task<> count_as_client(net::sim::node& machine, std::int64_t& seen) {
    const client_options options{
        .cluster = "lab", .secret = test_cluster::options(1).secret, .members = {"10.0.0.1:7000"}};
    client writer(machine.here(), options);
    net::scope running(machine.here());
    running.spawn(writer.run());
    co_await writer.caught_up();
    const auto hits = writer.open<counter>("hits");
    const counter::operation three = counter::operations::increment{3};
    const auto counted = co_await hits.update(three);
    const auto limited = co_await hits.expire_after(1h);
    seen = counted && limited ? hits->value() : -1;
    running.cancel();
    co_await running.drain();
}

} // namespace

BOOST_AUTO_TEST_CASE(the_types_obey_the_laws) {
    static_assert(has_digests<stored_type<guests>> && has_digests<stored_type<prices>>);
    check_laws<counter>([](auto hits, int number) { hits.increment(number); });
    check_laws<guests>([](auto all, int number) { all.add(std::to_string(number)); });
    check_laws<motto>([](auto one, int number) { one.set(std::to_string(number)); });
    check_laws<prices>([](auto all, int number) {
        all.put(std::to_string(number), number);
        all.remove(std::to_string(number + 1));
    });
}

BOOST_AUTO_TEST_CASE(a_node_without_a_registry_opens_objects_before_it_runs) {
    net::loop loop;
    node_options options = test_cluster::options(1);
    options.listen = "127.0.0.1:0";
    node alone(loop, options);
    write_each_type(alone);
    BOOST_TEST(summary(alone) == "1 hits, 1 guests, tea, tea=3");
    BOOST_TEST(alone.open<value<point>>("origin")->get() == nullptr);
    BOOST_TEST(alone.open<crdt::pn_counter>("hits")->value() == 0);
    // Both types have the name "value<uint64>".
    BOOST_CHECK_THROW((void)alone.open<value<unsigned long>>("a"), std::system_error);
    BOOST_CHECK_THROW((void)alone.open<value<unsigned long long>>("a"), std::system_error);
}

BOOST_AUTO_TEST_CASE(names_are_derived_from_the_types_unless_they_are_given) {
    type_registry own;
    own.add<motto>("motto");
    const type_registry types = own.with_opened_types();
    BOOST_TEST(own.all().size() == 1U);
    BOOST_TEST(types.at<stored_type<motto>>().name() == "motto");
    BOOST_TEST(types.at<stored_type<counter>>().name() == "counter");
    BOOST_TEST(types.at<stored_type<counter>>().version() == 2U);
    BOOST_TEST(types.at<stored_type<guests>>().name() == "set<string>");
    BOOST_TEST(types.at<stored_type<prices>>().name() == "map<string,int64>");
    BOOST_TEST(types.at<stored_type<value<point>>>().name() == "value<point>");
    BOOST_TEST(default_name<crdt::bounded_counter<-5>>() == "bounded_counter<-5,0>");
}

BOOST_FIXTURE_TEST_CASE(data_from_a_peer_or_a_disk_waits_until_it_is_opened, typed_pair) {
    write_each_type(*one);
    world.run_for(1s);
    world.kill(one.machine());
    restart_and_load(two);
    BOOST_TEST(summary(*two) == "1 hits, 1 guests, tea, tea=3");
}

BOOST_FIXTURE_TEST_CASE(the_later_of_concurrent_writes_wins, typed_pair) {
    world.isolate(one.machine());
    write_each_type(*two, "first");
    world.run_for(100ms);
    write_each_type(*one, "second");
    world.rejoin(one.machine());
    world.run_for(10s);
    BOOST_TEST(summary(*one) == "2 hits, 2 guests, second, tea=6");
    BOOST_TEST(summary(*two) == summary(*one));
}

BOOST_FIXTURE_TEST_CASE(removed_objects_are_freed, typed_pair) {
    write_each_type(*one);
    world.run_for(1s);
    for_each_object(*two, [](auto each) { BOOST_TEST(each.remove()); });
    world.run_for(20s);
    BOOST_TEST(one->status().objects + two->status().objects == 0U);
}

BOOST_FIXTURE_TEST_CASE(expired_objects_are_hidden_and_then_freed, typed_pair) {
    write_each_type(*one);
    for_each_object(*one, [](auto each) { BOOST_TEST(each.expire_after(2s)); });
    world.run_for(1900ms);
    BOOST_TEST(summary(*two) == "1 hits, 1 guests, tea, tea=3");
    world.run_for(200ms);
    BOOST_TEST(summary(*two) == "0 hits, 0 guests, no motto");
    world.run_for(30s);
    BOOST_TEST(one->status().objects + two->status().objects == 0U);
}

BOOST_FIXTURE_TEST_CASE(restarts_and_removed_keys_leave_nothing_behind, typed_pair) {
    const auto bytes_after = [&](int first, int last) {
        for (int run = first; run <= last; ++run) {
            restart_and_load(one);
            write_each_type(*one);
            put(*one, std::to_string(run), 1);
            one->open<prices>("prices").update([&](auto list) { list.remove(std::to_string(run)); });
        }
        world.run_for(30s);
        return stored_bytes(*two);
    };
    const std::size_t early = bytes_after(1, 12);
    BOOST_TEST(bytes_after(13, 36) <= early + 8); // some varints get longer
    BOOST_TEST(summary(*two) == "36 hits, 1 guests, tea, tea=3");
}

BOOST_FIXTURE_TEST_CASE(a_client_needs_no_registry, typed_pair) {
    accept_client_writes<counter>(*one);
    std::int64_t notified = 0;
    const auto watching =
        two->on_any_change([&](const change& each) { notified = each.state<counter>()->value(); });
    std::int64_t seen = 0;
    world.add_node([&](net::sim::node& machine) { return count_as_client(machine, seen); });
    world.run_for(5s);
    BOOST_TEST(seen == 3);
    BOOST_TEST(notified == 3);
    BOOST_TEST(two->open<counter>("hits").deadline().has_value());
}

BOOST_AUTO_TEST_CASE(a_kv_can_be_opened_twice) {
    net::loop loop;
    replication::node alone(loop, {.id = 1, .cluster = "lab", .secret = "a secret of some length"});
    static_cast<void>(alone.open_kv("locks"));
    BOOST_CHECK_NO_THROW(static_cast<void>(alone.open_kv("locks")));
}

BOOST_AUTO_TEST_CASE(a_bootstrap_cannot_expect_more_nodes_than_are_members) {
    node_options three{.id = 1, .cluster = "lab", .secret = "a secret of some length", .members = {1, 2, 3}};
    three.bootstrap_expect = 3;
    three.validate();
    three.bootstrap_expect = 4;
    BOOST_CHECK_THROW(three.validate(), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
