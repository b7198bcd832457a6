// The server that a benchmark client talks to: phoenix-bench, a group of them, or a Redis-compatible server.
#pragma once

#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <bench/runner/recorder.hpp>

#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <vector>

namespace phoenix::bench {

/// The measurements of one node of a cluster.
struct node_result {
    /// The address of the node's server, as the client was given it.
    std::string address;
    boost::json::object machine;
    sample total;
    /// The times until the writes of other nodes were visible at this one.
    net::histogram_snapshot latencies_ns;
    /// The difference between this node's clock and the client's.
    boost::json::object clock;
};

class far_side {
public:
    far_side() = default;
    far_side(const far_side&) = delete;
    far_side& operator=(const far_side&) = delete;
    virtual ~far_side() = default;

    /// Opens a connection for messages. If the server is phoenix-bench, the client must send first, because data that
    /// the server sends earlier may be lost.
    [[nodiscard]] virtual net::task<net::stream> connect() = 0;

    /// Returns nothing if the server does not report its CPU time. `is_first` says that the measurement begins.
    [[nodiscard]] virtual net::task<std::optional<sample>> take_sample(bool is_first) = 0;

    /// Sends regular requests until it is cancelled, so that the server does not time out and end the test.
    [[nodiscard]] virtual net::task<> keep_alive() { co_return; }

    /// Announces the end of the test, so that the server does not report closed connections as errors.
    [[nodiscard]] virtual net::task<> end() = 0;

    /// Describes the machine in the format of describe_machine(). Omits fields whose values are unknown.
    [[nodiscard]] virtual boost::json::object machine() const = 0;

    /// Returns the measurements of each node from the first sample to the latest one, if this is a cluster. Writes that
    /// were due before `end` and have not reached a node count with their age at the time `now`.
    [[nodiscard]] virtual std::vector<node_result> finish_nodes(net::monotonic_time /*end*/,
                                                                net::monotonic_time /*now*/) {
        return {};
    }
};

} // namespace phoenix::bench
