// The tracer alone: the frames that it sends, and its handling of unusual frames.
#include <phoenix/codec/detail/generated/trace.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "services/tracing/write_tracer.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(write_tracer_test)

namespace {

constexpr crdt::replica_id here{1, 1};
constexpr crdt::replica_id far{9, 1};

/// A tracer with links to the nodes 2, 3 and 4. Node 4 does not support tracing.
struct lone_tracer final : batch_progress {
    lone_tracer() {
        for (const node_id node : {2U, 3U, 4U}) {
            tracer.link_up(time, link_id{std::uint64_t{node}},
                           {.replica = {node, 1}, .features = node == 4 ? 0 : codec::feature::tracing});
        }
    }

    void set_listener(batch_listener* added) noexcept override { listener = added; }

    [[nodiscard]] std::uint64_t joined(const crdt::replica_id&) const noexcept override { return has; }

    [[nodiscard]] std::uint64_t acknowledged(link_id, const crdt::replica_id&,
                                             const crdt::replica_id&) const noexcept override {
        return all_have;
    }

    [[nodiscard]] std::uint64_t in_transfer(link_id, const crdt::replica_id&) const noexcept override {
        return 0;
    }

    void await_reports(const crdt::replica_id&, std::uint64_t) override {}

    [[nodiscard]] bool is_held_by_all(const crdt::replica_id&, std::uint64_t number) const noexcept override {
        return number <= all_have;
    }

    [[nodiscard]] net::monotonic_time now() const noexcept override { return time; }

    [[nodiscard]] net::wall_time wall_now() const noexcept override { return {}; }

    void announce(std::uint64_t from, std::uint64_t batch, const std::string& state = {},
                  std::uint8_t flags = 1) {
        const codec::frame sent = codec::encode(
            codec::batch_trace{to_wire(far), batch, {std::byte{1}}, {std::byte{2}}, flags, state});
        codec::frame_reader(codec::limits{}).feed(sent.bytes(), [&](const codec::received_frame& frame) {
            tracer.receive(time, link_id{from}, frame);
        });
    }

    /// Ticks, and returns the contexts of the `joined` events.
    std::vector<trace_context> tick() {
        tracer.tick(time, out);
        std::vector<trace_context> found;
        hub.deliver([&](const trace_event& event) {
            if (event.step == trace_step::joined) {
                found.push_back(event.context);
            }
        });
        return found;
    }

    net::monotonic_time time{};
    std::uint64_t has = 0;
    std::uint64_t all_have = 0;
    batch_listener* listener = nullptr;
    protocol_output out;
    trace_hub hub{{.writes_max = 4}};
    write_tracer tracer{*this, hub, {}};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_context_is_sent_only_with_its_batch_and_only_to_peers_that_support_tracing) {
    lone_tracer node;
    node.tracer.add_write(trace_context({std::byte{1}}, {std::byte{2}}, 3, "a=1"), node.time);
    node.listener->batch_closed(here, 7);
    node.listener->sending_batch(link_id{2}, here, 6, 6, node.out);
    node.listener->sending_batch(link_id{2}, here, 8, 9, node.out);
    node.listener->sending_batch(link_id{2}, far, 7, 7, node.out);
    node.listener->sending_batch(link_id{4}, here, 7, 7, node.out);
    BOOST_TEST(node.out.empty());
    node.listener->sending_batch(link_id{3}, here, 5, 7, node.out);
    BOOST_TEST_REQUIRE(node.out.frames.size() == 1U);
    const codec::frame& sent = node.out.frames[0].frame;
    BOOST_TEST((sent.on() == codec::lane::bulk));
    BOOST_TEST((codec::decode<codec::batch_trace>(sent.payload(), {}) ==
                codec::batch_trace{to_wire(here), 7, {std::byte{1}}, {std::byte{2}}, 3, "a=1"}));
}

BOOST_AUTO_TEST_CASE(the_tracer_has_no_listener_and_no_timer_unless_it_is_tracing_a_write) {
    lone_tracer node;
    BOOST_TEST(node.listener == nullptr);
    node.tracer.add_write(trace_context({std::byte{1}}, {std::byte{2}}), node.time);
    node.listener->batch_closed(here, 1);
    BOOST_TEST((node.tracer.next_tick() == node.time + trace_options().timeout));
    node.all_have = 1;
    node.tick();
    BOOST_TEST(node.listener == nullptr);
    BOOST_TEST((node.tracer.next_tick() == net::no_deadline));
}

BOOST_AUTO_TEST_CASE(a_batch_from_several_peers_has_one_span_for_each_write) {
    lone_tracer node;
    for (const std::uint64_t from : {2U, 3U}) {
        node.announce(from, 1, "write=1");
        node.announce(from, 1, "write=2");
    }
    BOOST_TEST(node.tick().empty());
    node.has = 1;
    BOOST_TEST(node.tick().size() == 2U);
    node.announce(3, 1, "write=1");
    BOOST_TEST(node.tick().empty());
}

BOOST_AUTO_TEST_CASE(a_batch_that_is_joined_just_before_its_link_ends_is_reported) {
    lone_tracer node;
    node.announce(2, 1);
    node.announce(2, 2);
    node.has = 1;
    node.tracer.link_down(node.time, link_id{2});
    BOOST_TEST(node.tick().size() == 1U);
    node.has = 2;
    BOOST_TEST(node.tick().empty());
}

BOOST_AUTO_TEST_CASE(an_invalid_state_and_unknown_flags_from_a_peer_never_reach_a_hook) {
    lone_tracer node;
    node.announce(2, 1, "a=1\r\nhost: elsewhere", 0xfd);
    node.has = 1;
    BOOST_TEST((node.tick() == std::vector{trace_context({std::byte{1}}, {std::byte{2}})}));
}

BOOST_AUTO_TEST_CASE(contexts_whose_batches_never_arrive_are_bounded_and_expire) {
    lone_tracer node;
    for (std::uint64_t batch = 1; batch <= 10; ++batch) {
        node.announce(2, ~std::uint64_t{0} - 10 + batch);
    }
    node.tick();
    BOOST_TEST_REQUIRE(node.out.records.size() == 1U);
    BOOST_TEST(node.out.records[0].text.starts_with("6 writes of other nodes are not traced"));
    node.time = node.tracer.next_tick();
    BOOST_TEST((node.time == net::monotonic_time() + trace_options().timeout));
    node.tick();
    BOOST_TEST(node.listener == nullptr);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
