// A peer sends repair messages that are well-formed, but make no sense. The receiver may close the link, but must go
// on.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/rpc.hpp>

#include "../../../codec/random_frames.hpp"
#include "../../../net/random_seed.hpp"
#include "../../../support/test_cluster.hpp"
#include "../../shared_types.hpp"
#include "../delta/lab.hpp"
#include "driven_repair.hpp"
#include "shard/repair/repair_methods.hpp"
#include "transport/rpc_service.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <set>
#include <span>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(faulty_peer_test)

namespace {

using namespace std::chrono_literals;

/// Sends a random repair message every 10 ms, until `left` is 0.
class babbler final : public protocol {
public:
    explicit babbler(std::uint64_t seed) : random_(seed) {}

    int left = 1000;

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void attach(const node_context& node) override { calls_ = node.calls.service().get(); }

    void link_up(net::monotonic_time, link_id link, const link_peer&) override { links_.insert(link); }

    void link_down(net::monotonic_time, link_id link) noexcept override { links_.erase(link); }

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time now, protocol_output& out) override {
        if (next_tick() <= now) {
            due_ = now + 10ms;
            --left;
            babble(*links_.begin(), out);
        }
    }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return left > 0 && !links_.empty() ? due_ : net::no_deadline;
    }

    void babble(link_id link, protocol_output& out) {
        using codec::testing::some;
        switch (random_.below(7)) {
        case 0:
            return out.send(link, codec::encode(some<codec::state_digest>(random_)));
        case 1:
            return out.send(link, codec::encode(some<codec::merkle_end>(random_)));
        case 2:
            return out.send(link, codec::encode(some<codec::object_offer>(random_)));
        case 3:
            return call<codec::merkle_reply>(link, merkle_method, some<codec::merkle_request>(random_));
        case 4:
            return call<codec::object_copies>(link, objects_method, some<codec::object_request>(random_));
        case 5:
            return out.send(link, some_reply(codec::encode(some<codec::merkle_reply>(random_))));
        default:
            return out.send(link, some_reply(codec::encode(some<codec::object_copies>(random_))));
        }
    }

    template <class Reply, class Request>
    void call(link_id link, const wire_method& method, const Request& request) {
        calls_->start<Reply>(link, method, request, no_timeout, [](const result<Reply>&) {});
    }

    [[nodiscard]] codec::frame some_reply(const codec::rpc_body& body) {
        return codec::encode(codec::rpc_reply{.id = random_.below(100), .body = body}, {}, codec::lane::bulk);
    }

    rpc_service* calls_ = nullptr;
    codec::testing::random_frames random_;
    std::set<link_id> links_;
    net::monotonic_time due_{};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_node_survives_random_repair_messages_and_keeps_its_objects) {
    using names = crdt::or_set<std::string>;
    babbler faulty(net::testing::random_seed());
    test_cluster here;
    node_options options = test_cluster::options(1, {"10.0.0.1:7000", "10.0.0.2:7000"});
    options.repair.interval = 2s;
    const test_node& victim = here.add(options);
    options.id = 2;
    test_node& sender = here.add(options);
    sender.start_with(faulty);
    here.world.run_for(1ms);
    victim->open<names>("basket").update([](auto set) { set.add("tea"); });
    BOOST_TEST(here.world.run_until([&] { return faulty.left == 0; }, 10h));
    here.world.run_for(1min);
    BOOST_TEST_REQUIRE((victim.is_running() && sender.is_running()));
    BOOST_TEST(victim.links() == 1U);
    BOOST_TEST(victim->open<names>("basket")->contains("tea"));
    BOOST_TEST(sender->open<names>("basket")->contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_node_survives_random_replies_to_its_own_calls) {
    using codec::testing::some;
    codec::testing::random_frames random(net::testing::random_seed());
    lab bench(2);
    bench.connect(0, 1);
    bench.set(0, "basket", [](auto&& set) { set.add("tea"); });
    bench.settle();
    int replies = 0;
    for (int attempt = 0; attempt < 100; ++attempt) {
        driven_repair node(bench.objects(0), bench.machine(0));
        node.link_up(bench.now(), bench.replica(1));
        const std::uint64_t scope = state_index(bench.objects(1), driven_repair::key).find_scope();
        node.receive(bench.now(), codec::encode(codec::state_digest{.round = 1, .scope = scope}));
        for (protocol_output out = node.tick(bench.now());
             out.failed.empty() && !out.frames.empty() &&
             out.frames.back().frame.kind() == codec::rpc_request::kind;
             out = node.tick(bench.now())) {
            const auto request = codec::decode<codec::rpc_request>(out.frames.back().frame, {});
            codec::rpc_reply reply{.id = request.id,
                                   .body = codec::encode(some<codec::object_copies>(random))};
            if (request.method == merkle_method.name) {
                auto hashes = some<codec::merkle_reply>(random);
                hashes.overflowed.resize(random.coin() ? 0 : hashes.overflowed.size());
                reply.body = codec::encode(hashes);
            }
            node.receive(bench.now(), codec::encode(reply, {}, codec::lane::bulk));
            ++replies;
        }
    }
    BOOST_TEST(replies > 100);
    BOOST_TEST(bench.set(0, "basket").contains("tea"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
