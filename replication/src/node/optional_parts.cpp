#include "node/optional_parts.hpp"

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/error.hpp>

#include "base/builtin_protocol.hpp"
#include "base/options_check.hpp"
#include "transport/protocol_host.hpp"

#include <array>
#include <chrono>

namespace phoenix::replication {

// Every node checks all of its options.

void pubsub_options::validate() const {
    constexpr options_check expect("node_options", "pubsub.");
    expect(backlog_bytes_max >= 64UL * 1024, "backlog_bytes_max", "at least 64 KiB");
    expect(wait_max >= net::nanoseconds(0) && wait_max <= std::chrono::seconds(10), "wait_max",
           "from 0 to 10 s");
}

void presence_options::validate() const {
    constexpr options_check expect("node_options", "presence.");
    expect(timeout >= std::chrono::milliseconds(100) && timeout <= std::chrono::hours(1), "timeout",
           "from 100 ms to 1 h");
    expect(own_bytes_max > 0, "own_bytes_max", "at least 1");
    expect(others_bytes_max > 0, "others_bytes_max", "at least 1");
}

namespace detail {

namespace {

/// Without this, a node would skip the subscription of a client in silence.
class clients_stand_in final : public builtin_protocol {
    [[nodiscard]] std::string_view name() const noexcept override { return "clients"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override {
        static constexpr std::array all{codec::frame_kind::client_subscribe};
        return all;
    }

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    void link_up(net::monotonic_time /*now*/, link_id /*link*/, const link_peer& /*peer*/) override {}

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override {}

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {
        throw_error(errc::invalid_request, "this member serves no clients: call accept_client_reads() or "
                                           "accept_client_writes() in its program");
    }

    void tick(net::monotonic_time /*now*/, protocol_output& /*out*/) override {}
};

} // namespace

std::unique_ptr<protocol> make_clients_stand_in() {
    return std::make_unique<clients_stand_in>();
}

} // namespace detail

} // namespace phoenix::replication
