// The connection over which a client controls a phoenix-bench server. Requests and replies are lines of JSON.
//
//   client: {"program": TEXT, "type": TEXT, "plan": {...}}       server: {"connection": TOKEN, "machine": {...}, ...}
//   client: {"clock": true}                                      server: {"ns": TIME}
//   client: {"sample": true, "first": BOOLEAN}                   server: {"at_s": ..., "cpu_s": ..., ...}
//   client: {"end": true}                                        server: {}
//   on each further connection: {"connection": TOKEN}            server: {}, and then the bytes of the workload
//
// A reply {"error": TEXT} refuses the request, or reports that the workload has failed at the server. "end" announces
// that the client will close its connections. The test ends when the control connection closes. It also ends if no
// request arrives for `silence_max`, so that a suspended client cannot occupy the server.
#pragma once

#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <bench/runner/far_side.hpp>
#include <bench/runner/plan.hpp>

#include <boost/json/object.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::bench {

inline constexpr std::chrono::seconds silence_max(10);

/// Returns the options of all connections between a client and a server. They make the kernel close a connection if the
/// other machine does not answer for 6 s, for example because its cable was pulled.
[[nodiscard]] net::stream_options connection_options() noexcept;

/// Returns the likely reasons why the messages of a test do not arrive, as advice to the user.
[[nodiscard]] std::string stall_advice(const plan& wanted);

/// Returns the error for a connection that has timed out during a test.
[[nodiscard]] std::string timeout_text(const plan& wanted);

/// Returns the name of a type with a hash of its encoding. The two sides of a test must agree on this text.
[[nodiscard]] std::string type_signature(const detail::erased_type& type);

/// Waits for a line, and returns nothing if the connection has ended. Throws std::runtime_error with the text
/// `if_silent` after `silence_max`.
[[nodiscard]] net::task<std::optional<std::string_view>> next_line(net::line_reader* lines,
                                                                   std::string if_silent);

/// Sends an object as one line of JSON.
[[nodiscard]] net::task<> send_line(net::stream* to, boost::json::object content);

/// Parses a line as a JSON object. Throws std::runtime_error if the line contains anything else.
[[nodiscard]] boost::json::object parse_line(std::string_view line);

class controlled_server final : public far_side {
public:
    /// Connects and sends the plan. Throws std::runtime_error if the server refuses it.
    [[nodiscard]] static net::task<std::unique_ptr<controlled_server>> open(const plan* wanted,
                                                                            std::string address);

    controlled_server(std::string address, net::stream steering) noexcept
        : address_(std::move(address)), steering_(std::move(steering)), replies_(steering_), turn_(1) {}

    [[nodiscard]] net::task<net::stream> connect() override;
    [[nodiscard]] net::task<std::optional<sample>> take_sample(bool is_first) override;
    [[nodiscard]] net::task<> keep_alive() override;
    [[nodiscard]] net::task<> end() override;

    [[nodiscard]] boost::json::object machine() const override { return hello_.at("machine").as_object(); }

    /// The server's first reply.
    [[nodiscard]] const boost::json::object& hello() const noexcept { return hello_; }

    /// The address of the server, with the port of its control connection.
    [[nodiscard]] net::endpoint peer() const { return steering_.peer_endpoint(); }

    /// Sends a request and returns the reply. Several coroutines may call this concurrently. Throws std::runtime_error
    /// if the server replies with an error.
    [[nodiscard]] net::task<boost::json::object> ask(boost::json::object request);

private:
    std::string address_;
    net::stream steering_;
    net::line_reader replies_;
    net::semaphore turn_;
    boost::json::object hello_;
};

/// Returns the number of connections that the process may have. Raises its soft limit on open files first.
[[nodiscard]] std::uint64_t connections_max() noexcept;

} // namespace phoenix::bench
