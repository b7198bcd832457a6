#include <phoenix/replication/pubsub.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"
#include "../../telemetry/scrape.hpp"
#include "base/builtin_protocol.hpp"
#include "cluster/member_host.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <map>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

using namespace std::chrono_literals;

BOOST_AUTO_TEST_SUITE(pubsub_test)

namespace {

/// Records messages, as in "news=tea ".
struct reader {
    reader(const test_node& at, std::string_view name, topic_kind kind = topic_kind::channel)
        : reading(at->channels().subscribe(kind, name, [this](const channel_message& got) {
              text.append(got.channel).append("=").append(got.payload).append(" ");
          })) {}

    std::string take() { return std::exchange(text, {}); }

    std::string text;
    subscription reading;
};

struct pubsub_lab : test_cluster {
    using test_cluster::test_cluster;

    /// Adds a node that dials the given ones.
    test_node& start(const std::vector<std::size_t>& dialled) {
        test_node& added = add_dialling(dialled);
        added.options.pubsub.backlog_bytes_max = 1024UL * 1024;
        world.run_for(100ms);
        return added;
    }

    static net::task<> confirm(node* at, std::function<void()> then) {
        co_await at->channels().until_subscribed();
        then();
    }

    static void once_subscribed(const test_node& at, std::function<void()> then) {
        at.machine().here().spawn(confirm(&*at, std::move(then)));
    }
};

struct trio : pubsub_lab {
    test_node& one = start({});
    test_node& two = start({1});
    test_node& three = start({1, 2});
};

/// A link so slow that a large write takes seconds, while small messages pass it.
struct slow_pair : pubsub_lab {
    static constexpr std::size_t large_bytes = 600'000;

    slow_pair() : pubsub_lab(1, slow_network()) { world.run_for(5s); }

    [[nodiscard]] static net::sim::plan slow_network() {
        net::sim::plan network;
        network.bytes_per_second = 200'000;
        network.connection_bytes = 16UL * 1024;
        return network;
    }

    /// Writes small objects that cannot be compressed, and then the object "last".
    void write_much() {
        std::minstd_rand random(1);
        for (std::size_t key = 0; key < large_bytes / 1'000; ++key) {
            std::string noise(1'000, ' ');
            std::ranges::generate(noise, [&] { return static_cast<char>(random()); });
            publisher->open<crdt::or_set<std::string>>(std::to_string(key)).update([&](auto set) {
                set.add(noise);
            });
            world.run_for(10us);
        }
        publisher->open<crdt::grow_counter>("last").update([](auto count) { count.increment(); });
    }

    [[nodiscard]] static bool has_last(const test_node& at) {
        return at->open<crdt::grow_counter>("last")->value() == 1;
    }

    /// Records the first character of each message, or a "!" if the message has overtaken the writes.
    [[nodiscard]] subscription listen(const test_node& at) {
        return at->channels().subscribe("done", [this, &at](const channel_message& got) {
            seen += has_last(at) ? got.payload.front() : '!';
        });
    }

    test_node& publisher = start({});
    test_node& subscriber = start({1});
    std::string seen;
};

/// Makes its node announce what the node of a program without these parts announces.
struct lacking_parts final : protocol {
    explicit lacking_parts(std::uint64_t bits) : features(bits) {}

    void attach(const node_context& node) override { node.internals.host.announce_feature(features); }

    std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time, link_id, const link_peer&) override {}

    void link_down(net::monotonic_time, link_id) noexcept override {}

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time, protocol_output&) override {}

    std::uint64_t features;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(messages_reach_channels_and_patterns_on_all_nodes, trio) {
    BOOST_TEST(one->channels().publish("news", "early") == 0U);
    reader near(one, "news");
    reader far(three, "news");
    reader twin(three, "news");
    reader wide(three, "n[a-e]*", topic_kind::pattern);
    world.run_for(50ms);
    BOOST_TEST(two->channels().subscribers(topic_kind::channel, "news") == 3U);
    BOOST_TEST(two->channels().topics(topic_kind::channel) == std::vector<std::string>{"news"});
    BOOST_TEST(one->channels().publish("news", "tea") == 4U);
    BOOST_TEST(one->channels().publish("names", "") == 1U);
    BOOST_TEST(one->channels().publish("notes", "none") == 0U);
    world.run_for(50ms);
    BOOST_TEST(near.take() + far.take() + twin.take() == "news=tea news=tea news=tea ");
    BOOST_TEST(wide.take() == "news=tea names= ");
    BOOST_TEST(scrape(*two).value("phoenix_pubsub_received_total") == 0);
    twin.reading.end();
    wide.reading.end();
    world.run_for(50ms);
    BOOST_TEST(one->channels().publish("news", "cake") == 2U);
    world.kill(three.machine());
    world.run_for(50ms);
    BOOST_TEST(two->channels().subscribers(topic_kind::channel, "news") == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_large_message_keeps_its_place, trio) {
    reader far(three, "a");
    world.run_for(50ms);
    const std::string large = std::string(700'000, 'x') + "y";
    one->channels().publish("a", "1");
    one->channels().publish("a", large);
    one->channels().publish("a", "2");
    world.run_for(1s);
    BOOST_TEST((far.take() == "a=1 a=" + large + " a=2 "));
    BOOST_CHECK_THROW(one->channels().publish("a", std::string(pubsub::payload_bytes_max + 1, 'x')),
                      std::system_error);
    BOOST_CHECK_THROW(reader(one, std::string(pubsub::name_bytes_max + 1, 'x')), std::system_error);
    BOOST_CHECK_NO_THROW(reader(one, std::string(pubsub::name_bytes_max, 'x')));
    BOOST_CHECK_THROW(std::ignore = unstable::rooms(*one)->join("phoenix.channel/a", {}), std::system_error);
}

BOOST_FIXTURE_TEST_CASE(a_message_follows_the_earlier_writes_of_its_publisher, trio) {
    std::string seen;
    const subscription reading = three->channels().subscribe("done", [&](const channel_message&) {
        seen += std::to_string(three->open<crdt::or_set<std::string>>("results")->size());
    });
    world.run_for(5s);
    for (const char letter : {'a', 'b', 'c'}) {
        one->open<crdt::or_set<std::string>>("results").update(
            [&](auto set) { set.add(std::string(600'000, letter)); });
        one->channels().publish("done", "");
        world.run_for(300ms);
    }
    BOOST_TEST(seen == "123");
}

BOOST_FIXTURE_TEST_CASE(a_message_waits_for_writes_that_take_seconds, slow_pair) {
    const subscription reading = listen(subscriber);
    world.run_for(1s);
    write_much();
    BOOST_TEST(publisher->channels().publish("done", "a") == 1U);
    world.run_for(2s);
    BOOST_TEST_REQUIRE(!has_last(subscriber));
    world.run_for(10s);
    BOOST_TEST(seen == "a");
}

BOOST_FIXTURE_TEST_CASE(a_loading_node_gets_messages_and_confirmations_after_its_transfer, slow_pair) {
    write_much();
    world.run_for(1min);
    restart(subscriber);
    await([this] { return subscriber.is_running(); });
    const subscription reading = listen(subscriber);
    await([this] { return publisher->channels().subscribers(topic_kind::channel, "done") == 1; });
    once_subscribed(subscriber, [this] { seen += has_last(subscriber) ? '+' : '-'; });
    BOOST_TEST(publisher->channels().publish("done", "a") == 1U);
    world.run_for(2s);
    BOOST_TEST_REQUIRE(subscriber->is_loading());
    await([this] { return !subscriber->is_loading(); });
    world.run_for(10ms);
    BOOST_TEST(seen == "a+");
}

BOOST_FIXTURE_TEST_CASE(a_message_waits_for_the_writes_of_its_nodes_previous_process, slow_pair) {
    publisher.options.directory = "/data";
    restart(publisher, net::sim::ending::stopped);
    world.run_for(20s);
    const subscription reading = listen(subscriber);
    partition({1});
    write_much();
    world.run_for(2s);
    restart(publisher);
    heal();
    await([this] {
        return publisher.has_objects() && publisher->channels().subscribers(topic_kind::channel, "done") == 1;
    });
    BOOST_TEST_REQUIRE((has_last(publisher) && !has_last(subscriber)));
    BOOST_TEST(publisher->channels().publish("done", "a") == 1U);
    world.run_for(20s);
    BOOST_TEST(seen == "a");
}

BOOST_FIXTURE_TEST_CASE(a_message_is_dropped_if_its_writes_have_died_with_the_publisher, slow_pair) {
    const subscription reading = listen(subscriber);
    world.run_for(1s);
    write_much();
    publisher->channels().publish("done", "a");
    publisher->channels().publish("done", "b");
    world.run_for(1500ms);
    world.kill(publisher.machine());
    world.run_for(10s);
    BOOST_TEST(seen == "");
    BOOST_TEST(scrape(*subscriber).value("phoenix_pubsub_dropped_total") == 2);
    BOOST_TEST(subscriber.has_said("pubsub_options::wait_max"));
}

BOOST_FIXTURE_TEST_CASE(the_oldest_messages_are_dropped_if_too_many_wait_for_writes, slow_pair) {
    subscriber.options.pubsub.backlog_bytes_max = 64UL * 1024;
    restart(subscriber);
    world.run_for(10s);
    const subscription reading = listen(subscriber);
    world.run_for(1s);
    write_much();
    for (const char letter : std::string_view("abcde")) {
        BOOST_TEST(publisher->channels().publish("done", std::string(30'000, letter)) == 1U);
    }
    world.run_for(30s);
    BOOST_TEST(seen == "cde");
    BOOST_TEST(scrape(*subscriber).value("phoenix_pubsub_dropped_total") == 2);
    BOOST_TEST(subscriber.has_said("pubsub_options::backlog_bytes_max"));
}

BOOST_FIXTURE_TEST_CASE(a_confirmed_subscription_misses_nothing, trio) {
    reader first(two, "a");
    std::size_t receivers = 0;
    once_subscribed(two, [&] { receivers = one->channels().subscribers(topic_kind::channel, "a"); });
    world.run_for(50ms);
    BOOST_TEST(receivers == 1U);

    // A frozen node delays only one subscription.
    world.pause(three.machine(), 3s);
    int confirmed = 0;
    const reader second(two, "b");
    once_subscribed(two, [&] { ++confirmed; });
    world.run_for(900ms);
    BOOST_TEST(confirmed == 0);
    world.run_for(200ms);
    const reader third(two, "c");
    once_subscribed(two, [&] { ++confirmed; });
    world.run_for(50ms);
    BOOST_TEST(confirmed == 2);
}

BOOST_AUTO_TEST_CASE(a_peer_without_presence_is_neither_awaited_nor_sent_entries) {
    lacking_parts lacking(codec::feature::no_presence | codec::feature::no_pubsub);
    pubsub_lab lab;
    test_node& one = lab.start({});
    test_node& bare = lab.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    bare.start_with(lacking);
    lab.world.run_for(2s);
    BOOST_TEST_REQUIRE(one.is_linked(2));
    const reader listening(one, "a");
    bool is_over = false;
    pubsub_lab::once_subscribed(one, [&] { is_over = true; });
    lab.world.run_for(50ms);
    BOOST_TEST(is_over);
    BOOST_TEST(bare->channels().subscribers(topic_kind::channel, "a") == 0U);
}

BOOST_AUTO_TEST_CASE(messages_cross_one_relay_even_if_it_lacks_presence_but_never_two) {
    lacking_parts lacking(codec::feature::no_presence | codec::feature::no_pubsub);
    pubsub_lab lab;
    test_node& one = lab.start({});
    test_node& two = lab.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    two.start_with(lacking);
    test_node& three = lab.start({1, 2});
    test_node& four = lab.start({1, 2, 3});
    reader near(three, "a");
    reader far(four, "a");
    lab.world.run_for(2s);
    BOOST_TEST(one->channels().subscribers(topic_kind::channel, "a") == 2U);
    // The line 1 - 2 - 3 - 4 remains.
    lab.world.cut(one.machine(), three.machine());
    lab.world.cut(one.machine(), four.machine());
    lab.world.cut(two.machine(), four.machine());
    lab.world.run_for(6s);
    for (int round = 0; round < 20; ++round) {
        BOOST_TEST(one->channels().publish("a", "tea") == 1U);
        lab.world.run_for(130ms);
        BOOST_TEST(near.take() == "a=tea ");
    }
    BOOST_TEST(far.take().empty());
}

BOOST_FIXTURE_TEST_CASE(the_wait_for_a_confirmation_ends_with_the_last_subscription, trio) {
    world.pause(three.machine(), 3s);
    reader brief(two, "a");
    bool is_over = false;
    once_subscribed(two, [&] { is_over = true; });
    world.run_for(50ms);
    brief.reading.end();
    world.run_for(50ms);
    BOOST_TEST(is_over);
}

BOOST_FIXTURE_TEST_CASE(a_slow_node_loses_messages_and_holds_up_nobody, trio) {
    reader fast(one, "a");
    reader slow(three, "a");
    world.run_for(50ms);
    world.pause(three.machine(), 1s);
    std::mt19937 noise(1);
    std::string payload(100'000, ' ');
    for (int round = 0; round < 100; ++round) {
        std::ranges::generate(payload, [&] { return static_cast<char>(noise()); });
        two->channels().publish("a", payload);
        world.run_for(5ms);
    }
    BOOST_TEST(scrape(*two).value("phoenix_pubsub_backlog_bytes") < 1'200'000);
    world.run_for(2s);
    const auto dropped = static_cast<std::size_t>(scrape(*two).value("phoenix_pubsub_dropped_total"));
    BOOST_TEST(dropped > 0U);
    BOOST_TEST(two.has_said("backlog_bytes_max"));
    BOOST_TEST(fast.text.size() == 100 * (payload.size() + 3));
    BOOST_TEST(slow.text.size() == (100 - dropped) * (payload.size() + 3));
}

BOOST_FIXTURE_TEST_CASE(a_callback_may_publish_unsubscribe_and_throw, trio) {
    subscription once;
    once = two->channels().subscribe("ping", [&](const channel_message& got) {
        once.end();
        two->channels().publish("pong", got.payload);
        throw std::runtime_error("spilled");
    });
    reader answers(one, "pong");
    world.run_for(50ms);
    one->channels().publish("ping", "1");
    one->channels().publish("ping", "2");
    world.run_for(50ms);
    BOOST_TEST(answers.take() == "pong=1 ");
    BOOST_TEST(two.has_said("spilled"));
    BOOST_TEST(one->channels().publish("ping", "3") == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_stopping_node_sends_its_last_messages, trio) {
    reader last(two, "a");
    world.run_for(5s);
    one->channels().publish("a", std::string(900'000, 'x'));
    world.stop(one.machine());
    world.run_for(2s);
    BOOST_TEST(last.text.size() == 900'003U);
}

BOOST_FIXTURE_TEST_CASE(no_message_is_lost_when_a_direct_link_replaces_a_relayed_one, trio) {
    reader listening(three, "a");
    world.run_for(2s);
    world.cut(one.machine(), three.machine());
    world.run_for(5s);
    world.heal(one.machine(), three.machine());
    std::string expected;
    for (int number = 0; number < 1000; ++number) {
        // Some messages take several frames.
        const std::string payload = std::to_string(number) + std::string(number % 20 == 0 ? 100'000 : 0, ' ');
        one->channels().publish("a", payload);
        expected += "a=" + payload + " ";
        world.run_for(10ms);
    }
    world.run_for(1s);
    BOOST_TEST((listening.take() == expected));
    BOOST_TEST(scrape(*one).value("phoenix_link_relayed", {{"peer", "3"}}) == 0);
}

BOOST_AUTO_TEST_CASE(a_stopping_node_ends_as_soon_as_a_slow_link_has_taken_its_messages) {
    net::sim::plan network;
    network.bytes_per_second = 2'000'000;
    network.connection_bytes = 16UL * 1024;
    pubsub_lab here(1, network);
    test_node& sender = here.start({});
    const test_node& receiver = here.start({1});
    std::size_t received = 0;
    const subscription reading = receiver->channels().subscribe(
        topic_kind::channel, "news", [&received](const channel_message& /*got*/) { ++received; });
    here.world.run_for(4s);
    std::minstd_rand random(1);
    constexpr std::size_t messages = 800;
    for (std::size_t each = 0; each < messages; ++each) {
        std::string incompressible(1'000, ' ');
        std::ranges::generate(incompressible, [&] { return static_cast<char>(random()); });
        BOOST_TEST_REQUIRE(sender->channels().publish("news", incompressible) == 1U);
    }
    const net::nanoseconds began = here.world.elapsed();
    here.world.stop(sender.machine());
    BOOST_TEST_REQUIRE(!sender.machine().is_up());
    // The link needs a little over 400 ms. The next periodic tick would come later.
    BOOST_TEST((here.world.elapsed() - began < 450ms));
    here.world.run_for(100ms);
    BOOST_TEST(received == messages);
}

BOOST_AUTO_TEST_CASE(failing_links_never_repeat_or_reorder_messages) {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        pubsub_lab lab(seed);
        const std::vector<test_node*> ring{&lab.start({}), &lab.start({1}), &lab.start({2}),
                                           &lab.start({1, 3})};
        std::map<std::pair<const test_node*, std::string>, int> last;
        std::size_t arrived = 0;
        std::vector<subscription> readers;
        for (const test_node* const each : ring) {
            readers.push_back((*each)->channels().subscribe(
                topic_kind::pattern, "*", [&, each](const channel_message& got) {
                    const int number = std::stoi(std::string(got.payload));
                    const int before = std::exchange(last[{each, std::string(got.channel)}], number);
                    BOOST_TEST(before < number);
                    ++arrived;
                }));
        }
        std::mt19937_64 random(seed);
        int published = 0;
        const auto publish_everywhere = [&] {
            for (const test_node* const each : ring) {
                const std::string padding(random() % 50 == 0 ? 100'000 : 0, ' ');
                (*each)->channels().publish(std::to_string((*each)->self().node),
                                            std::to_string(++published) + padding);
            }
            lab.world.run_for(std::chrono::milliseconds(random() % 2 * (random() % 100)));
        };
        for (int round = 0; round < 12; ++round) {
            const std::size_t index = random() % 4;
            const test_node& from = *ring[index];
            const test_node& to = *ring[(index + 1) % 4];
            random() % 2 == 0 ? testing::cut(*from, to->self().node)
                              : lab.world.clog(from.machine(), to.machine());
            for (std::uint64_t left = random() % 60; left > 0; --left) {
                publish_everywhere();
            }
            testing::heal(*from, to->self().node);
            lab.world.unclog(from.machine(), to.machine());
        }
        // Without faults, nothing is lost.
        lab.world.run_for(15s);
        arrived = 0;
        for (int round = 0; round < 100; ++round) {
            publish_everywhere();
        }
        lab.world.run_for(1s);
        BOOST_TEST(arrived == 1600U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
