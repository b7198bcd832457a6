// The settings of a test, which the client sends to the server.
#pragma once

#include <phoenix/net/tls/context.hpp>

#include <bench/runner/program.hpp>

#include <boost/json/object.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::bench {

/// The settings of the links between the nodes. The defaults are those of the library.
struct link_settings {
    bool uses_tls = false;
    /// Ignored with TLS.
    bool authenticates_frames = true;
    /// A name that replication::link_compression_of() accepts.
    std::string compression = "auto";

    [[nodiscard]] bool operator==(const link_settings&) const = default;
};

/// The login to a Redis-compatible server. The members are those of resp_client::login_options.
struct login_settings {
    std::string password_file = {};
    bool uses_tls = false;
    std::string authority_file = {};
    std::string certificate_file = {};
    std::string key_file = {};
    std::string server_name = {};
};

struct plan {
    std::string workload = "ping";
    /// Length of the measured period, in seconds; up to a week. If 0, the test runs until the user ends it.
    double seconds = 10;
    /// Warm-up time before the measured period, in seconds.
    double omit = 1;
    /// Number of servers; more than one only for the workload `cluster`.
    std::uint64_t servers = 1;
    /// Number of connections, or of concurrent writers at all servers together.
    std::uint64_t parallel = 1;
    /// Size of a message, a written value or an object.
    std::uint64_t bytes = 64;
    /// Messages per second, over all connections. 0 for a closed loop: each connection sends its next message after the
    /// reply to the last one.
    double rate = 0;
    /// True if the messages of an open loop are evenly spaced. Otherwise, they are due at random times.
    bool has_even_arrivals = false;
    /// True if the server sends the stream.
    bool is_reverse = false;
    /// Number of objects at the server's node, or of keys in a Redis-compatible server.
    std::uint64_t objects = 100'000;
    /// In a closed loop, the number of messages that a connection sends before it waits for their replies.
    std::uint64_t pipeline = 1;
    /// The requests for a Redis-compatible server. Each connection cycles through them. Format: resp_requests.hpp.
    std::vector<std::string> commands = {"SET __key__ __data__", "GET __key__"};
    /// For a Redis-compatible server. Results may be published, so to_json() says only whether TLS is used.
    login_settings login = {};
    /// True for compressible values instead of random bytes.
    bool has_json_values = false;
    link_settings links = {};
    /// The certificate of this side's node. It is not part of to_json().
    net::tls_credentials credentials = {};
    /// This side's program::type. Workloads with nodes need it. from_json() leaves it null.
    const detail::erased_type* type = nullptr;

    /// Returns true if the workload runs Phoenix nodes.
    [[nodiscard]] bool has_nodes() const noexcept {
        return workload != "ping" && workload != "stream" && workload != "resp";
    }

    /// Returns true if the nodes replicate objects of `type`.
    [[nodiscard]] bool has_objects() const noexcept { return has_nodes() && workload != "raft"; }

    /// Returns true if the workload has the writers of writers.hpp.
    [[nodiscard]] bool has_writers() const noexcept { return workload == "delta" || workload == "cluster"; }

    /// Returns true if any period of this length has messages that are due, even if they are due at random times.
    [[nodiscard]] bool has_messages_in(double period_s) const noexcept {
        return !is_open_loop() || rate * period_s >= 20;
    }

    [[nodiscard]] bool is_endless() const noexcept { return seconds == 0; }

    [[nodiscard]] bool is_open_loop() const noexcept { return rate > 0; }

    /// Throws std::runtime_error if a value is invalid. The error names the option and the accepted values.
    void validate() const;

    [[nodiscard]] boost::json::object to_json() const;

    /// Throws std::runtime_error if a value is missing or invalid.
    [[nodiscard]] static plan from_json(const boost::json::object& from);
};

} // namespace phoenix::bench
