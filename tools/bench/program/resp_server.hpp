// A Redis-compatible server, as the far side of a test.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <bench/runner/far_side.hpp>
#include <resp/client/client.hpp>

#include <boost/json/object.hpp>

#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::bench {

/// Describes the server by its reply to INFO: program, kernel and I/O driver, as far as they are known.
[[nodiscard]] boost::json::object describe_redis(std::string_view info);

/// Returns the CPU time in a reply to INFO, in seconds, or nothing if the server does not report it.
[[nodiscard]] std::optional<double> redis_cpu_s(std::string_view info);

/// Returns the error that the user sees for an error reply.
[[nodiscard]] std::runtime_error refusal_error(const resp_client::error_reply& reply);

class redis_server final : public far_side {
public:
    /// Connects and logs in. Throws std::runtime_error if the server refuses that, or does not reply.
    [[nodiscard]] static net::task<std::unique_ptr<far_side>> open(std::string address,
                                                                   resp_client::login_options login);

    redis_server(resp_client::connector clients, std::string address, const net::endpoint& endpoint) noexcept
        : clients_(std::move(clients)), address_(std::move(address)), endpoint_(endpoint) {}

    /// Pass the result to log_in().
    [[nodiscard]] net::task<net::stream> connect() override { return net::connect(endpoint_); }

    /// Performs the TLS handshake and the login, if they were asked for. Throws like open().
    [[nodiscard]] net::task<resp_client::connection> log_in(net::stream socket) const;

    [[nodiscard]] net::task<std::optional<sample>> take_sample(bool is_first) override;

    [[nodiscard]] net::task<> end() override { co_return; }

    [[nodiscard]] boost::json::object machine() const override { return describe_redis(info_); }

private:
    /// Updates `info_`, which stays empty if the server does not support or allow INFO.
    [[nodiscard]] net::task<> ask_info();

    const resp_client::connector clients_;
    /// The address as it was given, and the endpoint at which the first connection has succeeded.
    const std::string address_;
    const net::endpoint endpoint_;
    /// The connection for INFO. Empty only during open().
    std::optional<resp_client::connection> steering_;
    std::string info_;
};

} // namespace phoenix::bench
