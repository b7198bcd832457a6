// Asks a node about its objects, without joining its cluster.
//
//   admin client seen(loop, {.cluster = "tea", .secret = secret});
//   co_await seen.connect(address);                          // where the node listens for its peers
//   const codec::frame answer = co_await seen.ask(question, codec::frame_kind::object_copies);
//
// The node sends no changes to an admin client, and does not list it as a member. comparison.hpp uses admin clients to
// compare the objects of two nodes. Use only on the loop's thread.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/security_options.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::replication {

struct admin_options {
    /// Name and secret of the node's cluster.
    std::string cluster;
    std::string secret;
    codec::limits frames = {};
    /// Timeout for connecting, and for each answer.
    net::nanoseconds deadline = std::chrono::seconds(20);
    /// With TLS, the certificate needs the URI phoenix://CLUSTER/visitor. An admin client watches no files.
    security_options security = {};
};

class admin_client {
public:
    /// Throws errc::invalid_options, or net::tls_errc::invalid_credentials.
    admin_client(net::loop& owner, admin_options options);
    admin_client(admin_client&&) noexcept;
    admin_client& operator=(admin_client&&) noexcept;
    ~admin_client();

    /// Connects to a node. May be called again only after a failure. Throws std::system_error, e.g. `session_closed`
    /// if the node refuses the admin client.
    [[nodiscard]] net::task<> connect(net::endpoint where);

    /// The connected node.
    [[nodiscard]] const crdt::replica_id& node() const noexcept;

    /// The limits for questions and answers.
    [[nodiscard]] const codec::limits& limits() const noexcept;

    /// Calls a method that the node serves for admin clients. The value is the body of the reply, if it has one. A
    /// request that does not fit into a frame is rejected. Throws like ask().
    [[nodiscard]] net::task<result<codec::frame>> call(std::string_view method, codec::frame body);

    /// Sends a question, and returns the node's answer, which has the kind `expected`. Throws std::system_error if the
    /// connection ends, or if no answer arrives in time. Do not call ask() again after an error.
    [[nodiscard]] net::task<codec::frame> ask(codec::frame question, codec::frame_kind expected);

private:
    struct connection;

    [[nodiscard]] net::task<codec::frame> next_answer(codec::frame_kind expected);

    std::unique_ptr<connection> connection_;
};

} // namespace phoenix::replication
