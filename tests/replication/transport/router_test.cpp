// Members dial each other, find a relay if that fails, and move back to the direct path.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "../../net/test_authority.hpp"
#include "../../support/test_cluster.hpp"
#include "transport/mesh.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <deque>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(router_test)

namespace {

using namespace std::chrono_literals;

/// A mesh that sends numbered frames to node 1 or 2, and checks those that arrive.
class routed_machine final : public mesh_handler {
public:
    routed_machine(net::sim::world& world, node_id id, std::size_t size) {
        who.self = {id, 1000 + id};
        who.cluster = "lab";
        who.secret = "a secret of some length";
        for (node_id other = 1; other <= size; ++other) {
            members[other] = test_cluster::address_of(other);
        }
        members.erase(id);
        machine = &world.add_node([this](net::sim::node& self) { return run(self); });
    }

    /// Returns the relay of the link to a node, 0 for a direct link, or -1 for none.
    [[nodiscard]] int way_to(node_id node) const {
        const session* const link = running != nullptr ? running->find(node) : nullptr;
        return link != nullptr ? static_cast<int>(link->relay()) : -1;
    }

    /// Queues a frame on each lane. Their sizes vary up to `bytes_max`.
    void send_to(node_id node, std::size_t bytes_max) {
        for (const codec::frame_kind kind :
             {codec::frame_kind::sync_request, codec::frame_kind::ack_request}) {
            const std::uint64_t number = sent[static_cast<std::size_t>(codec::lane_of(kind))]++;
            std::vector<std::byte> payload(8 + number * 7919 % bytes_max, std::byte{7});
            std::memcpy(payload.data(), &number, 8);
            running->find(node)->send(codec::frame::of(kind, codec::lane_of(kind), payload));
        }
    }

    handshake_options who;
    session_options options;
    std::map<node_id, std::string> members;
    net::sim::node* machine = nullptr;
    mesh* running = nullptr;
    /// The numbers of frames on each lane.
    std::array<std::uint64_t, 2> sent{};
    std::array<std::uint64_t, 2> arrived{};
    bool is_in_order = true;
    std::map<node_id, std::size_t> ups;

private:
    [[nodiscard]] net::task<> run(net::sim::node& self) {
        mesh sessions(self.here(), who, options, *this);
        sessions.listen(net::endpoint::any_v4(7000));
        sessions.set_members(members);
        running = &sessions;
        const scope_exit ended([this] { running = nullptr; });
        co_await sessions.run();
    }

    void received(session& /*from*/, const codec::received_frame& frame) override {
        std::uint64_t number = 0;
        std::memcpy(&number, frame.payload().data(), 8);
        is_in_order = number == arrived[static_cast<std::size_t>(frame.on())]++ && is_in_order;
    }

    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }

    void session_up(session& added) override { ++ups[added.peer().replica.node]; }

    void session_down(session& /*gone*/, const std::string& /*why*/) noexcept override {}

    void fenced(std::uint64_t /*highest*/) override {}
};

struct routed_lab {
    explicit routed_lab(std::size_t size, std::uint64_t seed = 1, const net::sim::plan& plan = {})
        : world(seed, plan) {
        for (node_id id = 1; id <= size; ++id) {
            machines.emplace_back(world, id, size);
        }
    }

    [[nodiscard]] routed_machine& operator[](int id) { return machines.at(id - 1); }

    /// Cuts the link between the nodes 1 and 2, and returns their relay, or -1.
    int cut_and_await_relay(net::nanoseconds patience = 3s) {
        world.run_for(3s);
        world.cut(*machines[0].machine, *machines[1].machine);
        return await_relay(0, patience);
    }

    int await_relay(int other_than, net::nanoseconds patience = 3s) {
        const auto has_changed = [&] {
            const int way = machines[0].way_to(2);
            return way > 0 && way != other_than && machines[1].way_to(1) == way;
        };
        return world.run_until(has_changed, patience) ? machines[0].way_to(2) : -1;
    }

    // Declared before `world`, whose processes use the machines.
    std::deque<routed_machine> machines;
    net::sim::world world;
};

[[nodiscard]] net::task<> send_route(routed_machine* from, node_id to, codec::route message, int times) {
    for (int each = 0; each < times; ++each) {
        from->running->find(to)->send(codec::encode(message));
    }
    co_return;
}

/// Takes the part of both ends of a splice, on raw sockets.
struct splice_lab : routed_lab {
    splice_lab() : routed_lab(1) {
        world.run_for(1s);
        host = &world.add_node([this](net::sim::node& self) { return serve(self); });
        world.run_for(1s);
    }

    [[nodiscard]] net::task<> serve(net::sim::node& self) {
        mesh_state state(self.here(), machines[0].who, {}, machines[0]);
        relay made(state);
        handshaker handshakes(state.loop, state.who, state.options, machines[0], state.counters);
        handshakes.set_relay(made);
        session_host sessions(state, handshakes);
        session_acceptor acceptor(state, sessions);
        acceptor.listen(net::endpoint::any_v4(7000));
        splices = &made;
        counters = &state.counters;
        co_await net::with_scope(&splice_lab::accept, this, &acceptor);
    }

    [[nodiscard]] static net::task<> accept(net::scope& scope, splice_lab* self, session_acceptor* acceptor) {
        self->children = &scope;
        acceptor->run_in(scope);
        co_await scope.join();
    }

    std::array<digest256, 2> open(node_id first, node_id second) {
        std::array<digest256, 2> tickets{};
        host->here().post([&] {
            relay::offer made = splices->open(first, second);
            tickets = made.tickets;
            children->spawn(std::move(made.work));
        });
        world.run_for(1ms);
        return tickets;
    }

    struct raw_end {
        std::size_t bytes_to_write = 0;
        std::size_t written = 0;
        std::size_t read = 0;
        bool reads = true;
        bool has_ended = false;
    };

    [[nodiscard]] static net::task<> talk(digest256 ticket, raw_end* end) {
        try {
            net::stream socket = co_await net::connect_to("10.0.0.2:7000");
            socket.enqueue(std::as_bytes(std::span(relay_opening)));
            socket.enqueue(ticket);
            const std::vector<std::byte> block(32UL * 1024);
            for (; end->written < end->bytes_to_write; end->written += block.size()) {
                co_await socket.write(block);
            }
            for (std::size_t size = 1; size > 0; end->read += size) {
                while (!end->reads) {
                    co_await net::sleep_for(100ms);
                }
                const auto data = co_await socket.read_some();
                size = data.size();
            }
        } catch (const std::system_error&) {
            // The relay has closed the connection.
        }
        end->has_ended = true;
    }

    raw_end& connect(const digest256& ticket, const raw_end& settings) {
        machines[0].machine->here().spawn(talk(ticket, &ends.emplace_back(settings)));
        return ends.back();
    }

    ~splice_lab() {
        world.kill(*host);
        world.kill(*machines[0].machine);
        world.run_for(1s);
    }

    std::deque<raw_end> ends;
    net::sim::node* host = nullptr;
    relay* splices = nullptr;
    const mesh_counters* counters = nullptr;
    net::scope* children = nullptr;
};

} // namespace

// --- Addresses.

BOOST_AUTO_TEST_CASE(one_seed_address_is_enough_for_a_full_mesh) {
    test_cluster lab;
    lab.add();
    for (std::size_t earlier = 1; earlier < 5; ++earlier) {
        lab.add_dialling({earlier});
    }
    lab[5].options.listen = {};
    lab.world.run_for(3s);
    for (const test_node& each : lab.nodes()) {
        BOOST_TEST(each.links() == 4U);
        for (const link_status& link : each->status().links) {
            BOOST_TEST(link.relay == 0U);
        }
    }
}

BOOST_AUTO_TEST_CASE(two_members_that_cannot_be_dialled_link_through_their_seed) {
    test_cluster lab;
    lab.add();
    lab.add_dialling({1}).options.address = "";
    lab.add_dialling({1}).options.listen = {};
    lab.world.run_for(3s);
    BOOST_TEST_REQUIRE(lab[2].links() == 2U);
    BOOST_TEST(lab[2]->status().links.back().relay == 1U);
    BOOST_TEST(lab[1]->status().sessions.relaying == 1U);
}

BOOST_AUTO_TEST_CASE(a_node_loads_although_the_link_to_one_of_its_seeds_is_broken_from_the_start) {
    test_cluster lab;
    lab.add_mesh(3);
    lab.cut_link(1, 2);
    lab.world.run_for(3s);
    for (const test_node& each : lab.nodes()) {
        BOOST_TEST(!each->is_loading());
    }
}

BOOST_AUTO_TEST_CASE(the_announced_address_is_the_widest_that_the_node_knows) {
    own_address own;
    own.add_listener(net::endpoint::any_v4(7000));
    BOOST_TEST(!own.text().has_value());
    BOOST_TEST(!own.learn(net::endpoint::parse("[2001:db8::1]:40000")));
    BOOST_TEST(own.learn(net::endpoint::parse("127.0.0.1:40000")));
    BOOST_TEST(own.learn(net::endpoint::parse("10.0.0.1:40000")));
    BOOST_TEST(!own.learn(net::endpoint::parse("10.0.0.9:40000")));
    BOOST_TEST(own.text().value() == "10.0.0.1:7000");
}

BOOST_AUTO_TEST_CASE(another_node_at_the_address_of_a_member_gets_no_link) {
    routed_lab lab(2);
    lab[1].members = {{7, test_cluster::address_of(2)}};
    lab[2].members.clear();
    lab.world.run_for(10s);
    BOOST_TEST(lab[1].running->counters().dialled > 1U);
    BOOST_TEST(lab[1].ups.empty());
    BOOST_TEST(lab[2].ups.empty());
}

// --- Detours.

BOOST_AUTO_TEST_CASE(a_session_moves_to_the_direct_path_without_losing_or_repeating_a_frame) {
    const net::testing::test_authority root("root", net::wall_time(1'600'000'000s));
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        net::sim::plan plan;
        plan.latency = seed % 4 == 0 ? 20ms : 100us;
        routed_lab lab(3, seed, plan);
        for (routed_machine& each : lab.machines) {
            each.options.compression = seed % 2 == 0 ? link_compression::zlib : link_compression::automatic;
            if (seed % 3 == 0) {
                each.who.security.tls = tls_mode::required;
                each.who.security.credentials = root.credentials_for(
                    {.names = "URI:" + certified_name("lab", each.who.self.node), .until = 900h});
            }
        }
        BOOST_TEST_REQUIRE(lab.cut_and_await_relay() == 3);
        lab.world.run_for(1s);
        const std::size_t ups = lab[1].ups[2] + lab[2].ups[1];
        lab.world.heal(*lab[1].machine, *lab[2].machine);
        for (int step = 0, after = 0; after < 50; ++step, after += lab[1].way_to(2) == 0 ? 1 : 0) {
            BOOST_TEST_REQUIRE(step < 4000);
            const std::size_t bytes_max = step % 50 == 0 ? 150'000 : 500;
            lab[1].machine->here().post([&lab, bytes_max] { lab[1].send_to(2, bytes_max); });
            lab[2].machine->here().post([&lab, bytes_max] { lab[2].send_to(1, bytes_max); });
            lab.world.run_for(2ms);
        }
        const std::uint64_t sent_bytes = lab[1].running->find(2)->total().sent_bytes;
        lab.world.run_for(10s);
        BOOST_TEST((lab[1].is_in_order && lab[2].is_in_order));
        BOOST_TEST((lab[1].arrived == lab[2].sent && lab[2].arrived == lab[1].sent));
        BOOST_TEST(lab[1].ups[2] + lab[2].ups[1] == ups);
        BOOST_TEST(lab[2].way_to(1) == 0);
        BOOST_TEST(lab[1].running->find(2)->total().sent_bytes > sent_bytes);
        BOOST_TEST(lab[3].running->counters().relaying == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_relay_is_released_as_soon_as_its_session_has_moved) {
    routed_lab lab(3);
    BOOST_TEST_REQUIRE(lab.cut_and_await_relay() == 3);
    lab.world.heal(*lab[1].machine, *lab[2].machine);
    for (int step = 0; lab[1].way_to(2) != 0; ++step) {
        BOOST_TEST_REQUIRE(step < 4000);
        lab.world.run_for(10ms);
    }
    lab.world.run_for(50ms);
    BOOST_TEST(lab[3].running->counters().relaying == 0U);
}

BOOST_AUTO_TEST_CASE(the_death_of_a_relay_costs_one_reconnection) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        routed_lab lab(4, seed);
        const int first = lab.cut_and_await_relay();
        BOOST_TEST_REQUIRE(first > 0);
        lab.world.run_for(2s);
        const std::size_t ups = lab[1].ups[2];
        seed % 2 == 0 ? lab.world.kill(*lab[first].machine) : lab.world.isolate(*lab[first].machine);
        BOOST_TEST(lab.await_relay(first) == 7 - first);
        lab.world.run_for(20s);
        BOOST_TEST(lab[1].ups[2] == ups + 1);
    }
}

BOOST_AUTO_TEST_CASE(a_direct_path_that_keeps_stalling_after_its_handshake_is_tried_less_and_less_often) {
    routed_lab lab(3);
    BOOST_TEST_REQUIRE(lab.cut_and_await_relay() == 3);
    int moves = 0;
    for (const net::nanoseconds end = lab.world.elapsed() + 3min; lab.world.elapsed() < end; ++moves) {
        lab.world.heal(*lab[1].machine, *lab[2].machine);
        BOOST_TEST_REQUIRE(lab.world.run_until([&] { return lab[1].way_to(2) == 0; }, 70s));
        lab.world.run_for(50ms);
        lab.world.cut(*lab[1].machine, *lab[2].machine);
        BOOST_TEST_REQUIRE(lab.await_relay(0, 5s) == 3);
    }
    BOOST_TEST(moves <= 7);
}

BOOST_AUTO_TEST_CASE(a_path_that_passes_only_handshakes_is_soon_left_for_a_relay) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        routed_lab lab(3, seed);
        lab[1].options.recovery_time = lab[2].options.recovery_time = 5s;
        lab.world.run_for(3s);
        // Like a wrong MTU: new connections work until they carry a session.
        net::nanoseconds last_stall{0};
        for (net::nanoseconds time{0}; time < 4s; time += 10ms) {
            if (lab[1].way_to(2) == 0 && lab[2].way_to(1) == 0) {
                lab.world.cut(*lab[1].machine, *lab[2].machine);
                last_stall = time;
            } else {
                lab.world.heal(*lab[1].machine, *lab[2].machine);
            }
            lab.world.run_for(10ms);
        }
        BOOST_TEST((last_stall < 2s && lab[1].way_to(2) == 3), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(a_link_leaves_its_relay_early_if_another_link_needs_it_for_a_detour) {
    routed_lab lab(4);
    lab.world.run_for(3s);
    // The link between the nodes 1 and 3 flaps, and ends up held on node 4.
    lab.world.cut(*lab[2].machine, *lab[3].machine);
    for (int flap = 0; flap < 5; ++flap) {
        BOOST_TEST_REQUIRE(lab.world.run_until([&] { return lab[1].way_to(3) == 0; }, 70s));
        lab.world.cut(*lab[1].machine, *lab[3].machine);
        BOOST_TEST_REQUIRE(lab.world.run_until([&] { return lab[1].way_to(3) == 4; }, 10s));
        lab.world.heal(*lab[1].machine, *lab[3].machine);
    }
    lab.world.heal(*lab[2].machine, *lab[3].machine);
    BOOST_TEST_REQUIRE(lab.world.run_until([&] { return lab[2].way_to(3) == 0; }, 15s));
    BOOST_TEST_REQUIRE(lab[1].way_to(3) == 4);
    lab.world.cut(*lab[1].machine, *lab[2].machine);
    lab.world.cut(*lab[4].machine, *lab[2].machine);
    BOOST_TEST(lab.await_relay(0, 15s) == 3);
}

BOOST_AUTO_TEST_CASE(a_neighbour_that_cannot_be_dialled_is_passed_over) {
    for (std::uint64_t seed = 1; seed <= 6; ++seed) {
        routed_lab lab(4, seed);
        lab[1].members[3] = lab[2].members[3] = "10.0.0.3:9";
        BOOST_TEST(lab.cut_and_await_relay(6s) == 4, "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(a_relay_serves_only_its_members) {
    routed_lab lab(3);
    lab[3].members.erase(2);
    BOOST_TEST(lab.cut_and_await_relay(20s) == -1);
    BOOST_TEST_REQUIRE(lab[2].way_to(3) == 0);

    lab[3].machine->here().post([&] { lab[3].running->set_members({{1, ""}, {2, ""}}); });
    BOOST_TEST(lab.await_relay(0) == 3);
    lab[3].machine->here().post([&] { lab[3].running->set_members({{1, ""}}); });
    lab.world.run_for(100ms);
    BOOST_TEST(lab[1].way_to(2) == -1);
}

BOOST_AUTO_TEST_CASE(a_flood_of_requests_for_a_relay_does_not_disturb_a_healthy_link) {
    routed_lab lab(3);
    lab.world.run_for(3s);
    const codec::route request{.step = codec::route_step::open, .origin = 1, .target = 2};
    lab[1].machine->here().spawn(send_route(&lab[1], 3, request, 2000));
    const auto has_too_many = [&] {
        return lab[3].running->counters().relaying > relay::splices_of_pair_max;
    };
    BOOST_TEST(!lab.world.run_until(has_too_many, 10s));
    BOOST_TEST(lab[3].running->counters().accepted < 50U);
    BOOST_TEST(lab[1].way_to(2) == 0);
    BOOST_TEST(lab[1].ups[2] == 1U);
}

// --- Splices.

BOOST_FIXTURE_TEST_CASE(a_splice_passes_back_pressure_on, splice_lab) {
    const std::array<digest256, 2> tickets = open(1, 2);
    const raw_end& writer = connect(tickets[0], {.bytes_to_write = 32UL << 20U});
    raw_end& reader = connect(tickets[1], {.reads = false});
    world.run_for(3s);
    BOOST_TEST(counters->relaying == 1U);
    BOOST_TEST(writer.written < 3UL << 20U);
    reader.reads = true;
    world.run_for(3s);
    BOOST_TEST(reader.read == writer.bytes_to_write);
}

BOOST_FIXTURE_TEST_CASE(a_ticket_is_valid_once_and_for_a_short_time, splice_lab) {
    const std::array<digest256, 2> tickets = open(1, 2);
    const raw_end& first = connect(tickets[0], {});
    world.run_for(100ms);
    const raw_end& again = connect(tickets[0], {});
    const raw_end& stranger = connect({}, {});
    world.run_for(1s);
    BOOST_TEST((!first.has_ended && again.has_ended && stranger.has_ended));
    world.run_for(5s);
    BOOST_TEST(first.has_ended);
    BOOST_TEST(!splices->expects_tickets());
}

BOOST_FIXTURE_TEST_CASE(a_silent_splice_ends, splice_lab) {
    const std::array<digest256, 2> tickets = open(1, 2);
    const raw_end& first = connect(tickets[0], {});
    connect(tickets[1], {});
    world.run_for(9s);
    BOOST_TEST(counters->relaying == 1U);
    world.run_for(2s);
    BOOST_TEST(counters->relaying == 0U);
    BOOST_TEST(first.has_ended);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
