// A connection on which a process that is no node sends requests to a node, one at a time.
//
//   command_link link(loop, who, 20s);
//   co_await link.connect(address);
//   const result<codec::rpc_body> reply = co_await link.call(method, body);
//
// The link is read only during a request, so the node closes an idle one. Use it only on the loop's thread.
#pragma once

#include <phoenix/replication/result.hpp>

#include "transport/handshaker.hpp"
#include "transport/link_credentials.hpp"
#include "transport/rpc_protocol.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

namespace phoenix::replication {

class command_link final : private cluster_view {
public:
    /// Answers a frame of kind `rpc_request`, which the node has sent during a call.
    using request_handler = std::function<net::task<>(const codec::frame&)>;

    /// `who.self.node` must be the id of an admin client; its incarnation is replaced. `deadline` limits connecting, and
    /// each wait for a frame. Throws net::tls_errc::invalid_credentials.
    command_link(net::loop& owner, handshake_options who, net::nanoseconds deadline);
    command_link(const command_link&) = delete;
    command_link& operator=(const command_link&) = delete;
    ~command_link() override;

    /// Throws std::system_error, and may then be called again. For `secret`, see handshaker::greet().
    [[nodiscard]] net::task<> connect(net::endpoint where, std::size_t secret = 0);

    // --- These require a connection.

    [[nodiscard]] const session_peer& node() const noexcept { return node_; }

    [[nodiscard]] const net::endpoint& local_endpoint() const noexcept { return local_; }

    [[nodiscard]] frame_stream& frames() noexcept { return *frames_; }

    /// See the functions of the same names in admin_client.
    [[nodiscard]] net::task<result<codec::rpc_body>> call(std::string_view method, codec::rpc_body body,
                                                          request_handler serve = {});
    [[nodiscard]] net::task<codec::frame> ask(codec::frame question, codec::frame_kind expected);

private:
    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }

    /// Answers a ping, and throws at the end of the connection.
    [[nodiscard]] net::task<codec::frame> next_frame();
    [[nodiscard]] net::task<codec::frame> next_answer(codec::frame_kind expected);

    handshake_options who_;
    const session_options options_;
    const net::nanoseconds deadline_;
    const std::unique_ptr<link_credentials> credentials_;
    mesh_counters counters_;
    handshaker handshakes_;
    std::optional<frame_stream> frames_;
    net::endpoint local_;
    session_peer node_;
    std::uint64_t last_call_ = 0;
};

} // namespace phoenix::replication
