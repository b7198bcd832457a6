// The writers of the workloads `delta` and `cluster`, which run at servers.
//
// Each writer has an object of its own. In a closed loop, a writer waits until its last value is visible. The client
// reports this over a separate connection. In an open loop, values are due on a schedule.
//
// If an object has several new values, a node sends or shows only the last one. The others are *overwritten*, and are not
// part of the throughput. Their latency lasts until the value that has replaced them is visible.
//
// The state of an object does not show how many writes it contains. So each write carries a record with its number and
// its time: at the start of its payload if the program can read that back, and otherwise in a second object.
#pragma once

#include <bench/workloads/peer_node.hpp>
#include <bench/workloads/workload.hpp>

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace phoenix::bench {

/// See workload::remark.
inline constexpr std::string_view writers_remark = "In a closed loop, batches are not paced.";

/// A write that has arrived at another node.
struct visible_write {
    std::uint64_t writer = 0;  ///< from 0 to plan::parallel - 1
    std::uint64_t number = 0;  ///< counts the writes of this writer
    std::int64_t start_ns = 0; ///< the start of the writer's schedule, on the writer's steady clock

    [[nodiscard]] net::monotonic_time start() const noexcept {
        return net::monotonic_time(net::nanoseconds(start_ns));
    }
};

/// Finds the writes in the changes that a node receives.
class write_detector {
public:
    explicit write_detector(const plan& wanted);

    /// Returns the last write of a writer, if this change has made it visible. Throws std::runtime_error if the
    /// program does not return the payload of that write.
    [[nodiscard]] std::optional<visible_write> see(const replication::change& change);

private:
    /// A write is visible once both its object and its record have changed. A record alone proves nothing, since a
    /// state transfer may bring it long before the object.
    struct partial_arrival {
        bool has_changed = false;
        std::optional<visible_write> record;
    };

    const detail::erased_type& type_;
    std::vector<partial_arrival> writers_;
};

/// Returns the options of a server's node that has writers.
[[nodiscard]] replication::node_options writing_node(const server_run& run);

/// Runs the writers of one server, which are those whose number modulo plan::servers is `server`. They start when
/// `client` sends one byte. In a closed loop, `client` then sends a std::uint32_t for each writer that may write again.
[[nodiscard]] net::task<> run_writers(server_run* run, replication::node* node, net::stream* client,
                                      std::uint64_t server);

} // namespace phoenix::bench
