// The writers of the workloads `delta` and `cluster`, which run at servers.
//
// Each writer has an object of its own. In a closed loop, a writer waits until its last value is visible. The client
// reports this over a separate connection. In an open loop, values are due on a schedule.
//
// If an object has several new values, a node sends or shows only the last one. The others are *overwritten*, and are not
// part of the throughput. Their latency lasts until the value that has replaced them is visible.
#pragma once

#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>

#include <cstdint>
#include <optional>
#include <string_view>

namespace bench {

/// See workload::remark.
inline constexpr std::string_view writers_remark =
    "Each value starts with 16 bytes of sequence number and time. In a closed loop, batches are not paced.";

/// A write that has arrived at another node.
struct visible_write {
    std::uint64_t writer = 0;  ///< from 0 to plan::parallel - 1
    std::uint64_t number = 0;  ///< counts the writes of this writer
    std::int64_t start_ns = 0; ///< the start of the writer's schedule, on the writer's steady clock

    /// Returns nothing if the object has no value.
    [[nodiscard]] static std::optional<visible_write> from(const replication::change& change);

    [[nodiscard]] net::monotonic_time start() const noexcept {
        return net::monotonic_time(net::nanoseconds(start_ns));
    }
};

/// Returns the options of a server's node that has writers.
[[nodiscard]] replication::node_options writing_node(const server_run& run);

/// Runs the writers of one server, which are those whose number modulo plan::servers is `server`. They start when
/// `client` sends one byte. In a closed loop, `client` then sends a std::uint32_t for each writer that may write again.
[[nodiscard]] net::task<> run_writers(server_run* run, replication::node* node, net::stream* client,
                                      std::uint64_t server);

} // namespace bench
