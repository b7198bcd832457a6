// A protocol that sends arbitrary frames in the name of its node, as a node with a bug would.
#pragma once

#include <phoenix/replication/protocol.hpp>

#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

class frame_forger final : public protocol {
public:
    /// Precondition: the node is linked.
    void send(node_id node, codec::frame frame) {
        queued_.push_back({links_.at(node), std::move(frame)});
        request_tick();
    }

    std::uint64_t links_lost = 0;

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) override {
        links_[peer.replica.node] = link;
    }

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override { ++links_lost; }

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {}

    void tick(net::monotonic_time /*now*/, protocol_output& out) override {
        for (protocol_output::outgoing& each : std::exchange(queued_, {})) {
            out.send(each.link, std::move(each.frame));
        }
    }

    std::map<std::uint64_t, link_id> links_;
    std::vector<protocol_output::outgoing> queued_;
};

} // namespace phoenix::replication::raft::testing
