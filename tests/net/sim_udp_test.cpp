// Datagrams between simulated machines.
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include "random_seed.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <vector>

namespace phoenix::net::sim_udp {

using namespace std::chrono_literals;

namespace {

constexpr std::uint16_t port = 7000;
constexpr std::size_t count = 2000;

endpoint group() {
    return endpoint::ipv4("239.255.0.1", port);
}

task<> collect(std::vector<int>* numbers, bool joins) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::any_v4(port));
    if (joins) {
        socket.join(group());
    }
    for (;;) {
        const datagram got = co_await socket.receive();
        numbers->push_back(
            std::stoi(std::string(reinterpret_cast<const char*>(got.data.data()), got.data.size())));
    }
}

task<> send_numbers(endpoint to) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::any_v4(0), {.broadcast = true});
    for (std::size_t number = 0; number < count; ++number) {
        const std::string text = std::to_string(number);
        co_await socket.send(text, to);
        co_await sleep_for(20us);
    }
}

task<> note_refusal(endpoint to, bool& is_refused) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::any_v4(0));
    socket.connect(to);
    co_await socket.send("anybody?");
    try {
        co_await when_any(socket.receive(), sleep_for(1s));
    } catch (const std::system_error& error) {
        is_refused = error.code() == std::errc::connection_refused;
    }
}

/// A sender, two members of the group, and a node that is none.
struct lan {
    explicit lan(const sim::plan& plan, std::uint64_t seed = testing::random_seed()) : all(seed, plan) {
        first.here().spawn(collect(&at_first, true));
        second.here().spawn(collect(&at_second, true));
        stranger.here().spawn(collect(&at_stranger, false));
        all.run_for(1ms);
    }

    void send(const endpoint& to) {
        at_first = at_second = at_stranger = {};
        sender.here().spawn(send_numbers(to));
        all.run_for(1s);
    }

    bool refuses(const endpoint& to) {
        bool is_refused = false;
        sender.here().spawn(note_refusal(to, is_refused));
        all.run_for(2s);
        return is_refused;
    }

    std::vector<int> at_first;
    std::vector<int> at_second;
    std::vector<int> at_stranger;
    sim::world all;
    sim::node& sender = all.add_node({});
    sim::node& first = all.add_node({});
    sim::node& second = all.add_node({});
    sim::node& stranger = all.add_node({});
};

sim::plan lossy() {
    sim::plan plan;
    plan.faults.datagram_loss_rate = 200'000;
    plan.faults.datagram_repeat_rate = 100'000;
    return plan;
}

} // namespace

BOOST_AUTO_TEST_SUITE(sim_udp_test)

BOOST_AUTO_TEST_CASE(datagrams_are_lost_and_repeated_until_the_world_is_calm_and_always_reordered) {
    lan in(lossy());
    in.send(in.first.address().with_port(port));
    const std::size_t distinct = std::set(in.at_first.begin(), in.at_first.end()).size();
    BOOST_TEST((distinct > 1400U && distinct < 1800U), distinct);
    BOOST_TEST(count - distinct == in.all.counted().lost_datagrams);
    BOOST_TEST(in.at_first.size() - distinct == in.all.counted().repeated_datagrams);
    BOOST_TEST(in.at_first.size() - distinct > 50U);

    in.all.calm();
    in.send(in.first.address().with_port(port));
    BOOST_TEST(in.at_first.size() == count);
    BOOST_TEST(!std::ranges::is_sorted(in.at_first));
}

BOOST_AUTO_TEST_CASE(a_seed_determines_the_fate_of_each_datagram) {
    lan one(lossy(), 7);
    lan other(lossy(), 7);
    one.send(group());
    other.send(group());
    BOOST_TEST(one.at_first == other.at_first);
    BOOST_TEST(one.at_first != one.at_second);
}

BOOST_AUTO_TEST_CASE(a_multicast_reaches_the_members_whose_link_is_open) {
    lan in({});
    in.all.cut(in.sender, in.second);
    in.send(group());
    BOOST_TEST(in.at_first.size() == count);
    BOOST_TEST(in.at_second.size() + in.at_stranger.size() == 0U);

    in.all.heal(in.sender, in.second);
    in.all.kill(in.first);
    in.send(group());
    BOOST_TEST(in.at_first.size() == 0U);
    BOOST_TEST(in.at_second.size() == count);
}

BOOST_AUTO_TEST_CASE(a_broadcast_to_the_subnet_reaches_all_machines) {
    lan in({});
    in.send(endpoint::ipv4("10.255.255.255", port));
    BOOST_TEST(in.at_first.size() == count);
    BOOST_TEST(in.at_stranger.size() == count);
}

BOOST_AUTO_TEST_CASE(only_a_machine_that_can_answer_refuses_a_datagram) {
    lan in({});
    BOOST_TEST(!in.refuses(in.first.address().with_port(port)));
    in.all.kill(in.first);
    BOOST_TEST(in.refuses(in.first.address().with_port(port)));
    in.all.cut(in.sender, in.first);
    BOOST_TEST(!in.refuses(in.first.address().with_port(port)));
    in.all.lose_power(in.second);
    BOOST_TEST(!in.refuses(in.second.address().with_port(port)));
    BOOST_TEST(!in.refuses(endpoint::ipv4("10.0.0.99", port)));
}

BOOST_AUTO_TEST_CASE(a_paused_receiver_keeps_only_what_fits_into_its_buffer) {
    lan in({});
    in.all.pause(in.first, 500ms);
    in.send(in.first.address().with_port(port));
    BOOST_TEST((in.at_first.size() > 300U && in.at_first.size() < 400U), in.at_first.size());
}

BOOST_AUTO_TEST_CASE(a_simulated_node_has_no_descriptors_to_wait_for) {
    sim::world all(1);
    sim::node& only = all.add_node({});
    BOOST_CHECK_EXCEPTION(only.here().run(readable(0)), std::system_error,
                          [](const auto& error) { return error.code() == errc::not_supported; });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::net::sim_udp
