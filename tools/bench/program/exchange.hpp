// Requests and replies on one connection, for workloads that measure round trips.
#pragma once

#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/any_stream.hpp>

#include <bench/workloads/workload.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::bench {

/// The requests of one connection, and the format of their replies.
class requests {
public:
    requests() = default;
    requests(const requests&) = delete;
    requests& operator=(const requests&) = delete;
    virtual ~requests() = default;

    /// Returns the next request, which is valid until the next call.
    [[nodiscard]] virtual std::span<const std::byte> next() = 0;

    /// Parses the next received bytes, and returns the number of replies that end in these bytes. Throws if a
    /// reply is malformed or reports an error.
    [[nodiscard]] virtual std::uint64_t count_replies(std::span<const std::byte> received) = 0;
};

/// Sends requests until it is cancelled. `number` is the number of this connection, from 0 to plan::parallel - 1.
///
/// In a closed loop, plan::pipeline requests are sent together. The next ones follow after all replies have arrived. In
/// an open loop, requests are due on a schedule, and are sent even if earlier replies are missing. Their latency is
/// measured from the time they were due, so a server pause shows up in every request that it delays (G. Tene,
/// "coordinated omission").
[[nodiscard]] net::task<> exchange(client_run* run, net::stream* peer, requests* all, std::uint64_t number);
[[nodiscard]] net::task<> exchange(client_run* run, net::any_stream* peer, requests* all,
                                   std::uint64_t number);

} // namespace phoenix::bench
