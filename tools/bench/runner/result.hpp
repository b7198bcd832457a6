// The result of a test.
#pragma once

#include <phoenix/net/metrics.hpp>

#include <bench/runner/plan.hpp>
#include <bench/runner/recorder.hpp>
#include <bench/workloads/workload.hpp>

#include <boost/json/object.hpp>

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::bench {

/// The percentiles that are reported, with their names.
struct percentile {
    std::string_view name;
    double percent;
};

inline constexpr std::array<percentile, 6> percentiles{{
    {"p50", 50},
    {"p90", 90},
    {"p99", 99},
    {"p99.9", 99.9},
    {"p99.99", 99.99},
    {"p99.999", 99.999},
}};

/// A part of the measured period.
struct interval {
    /// Seconds since the start of the measured period.
    double from_s = 0;
    double to_s = 0;
    double messages_per_s = 0;
    double bits_per_s = 0;
    /// The latencies; empty if no message was completed.
    std::optional<time_summary> took = {};
    std::optional<std::uint64_t> retransmissions = {};
    /// Only for a cluster.
    std::optional<double> bytes_per_delivery = {};
};

/// The measurements of both sides in a period. `server` is empty if the server reports nothing.
struct activity {
    sample client;
    std::optional<sample> server;

    /// Number of completed messages. Round trips are counted by the client, one-way messages by the server.
    [[nodiscard]] std::uint64_t messages() const noexcept {
        return client.messages + (server ? server->messages : 0);
    }

    /// Returns the length of the period, measured on the clock of the side that completes the messages.
    [[nodiscard]] double seconds() const noexcept {
        return server && server->messages > 0 ? server->at_s : client.at_s;
    }

    /// Returns the sum of both sides, or the client's number if the server does not report any.
    [[nodiscard]] std::optional<std::uint64_t> retransmissions() const noexcept;

    /// Returns the lateness of the side that sends the messages.
    [[nodiscard]] std::optional<time_summary> lateness() const noexcept {
        return server && server->lateness ? server->lateness : client.lateness;
    }
};

[[nodiscard]] activity operator-(const activity& later, const activity& earlier) noexcept;

struct result {
    const workload& about;
    plan wanted;
    /// The address that the client was given.
    std::string target;
    /// Time of the start in UTC: "2026-12-22T17:30:00Z".
    std::string started;
    activity total = {};
    /// Messages that were due before the end, and arrived after it. They are not part of the throughput.
    std::uint64_t overdue = 0;
    /// Messages that were due before the end, and did not arrive.
    std::uint64_t missing = 0;
    /// Includes overwritten, overdue and missing messages. A missing one counts with its age when the client gave up.
    net::histogram_snapshot latencies_ns = {};
    std::vector<interval> intervals = {};
    boost::json::object client_machine = {};
    boost::json::object server_machine = {};
    /// The difference of the two clocks, if the workload depends on it.
    boost::json::object clock = {};
    /// The nodes of a cluster; `total.server` has their sums. Empty for other workloads.
    std::vector<node_result> nodes = {};

    [[nodiscard]] double messages_per_s() const noexcept {
        return static_cast<double>(total.messages()) / total.seconds();
    }

    /// Returns a sentence if more than 1 % of the messages are missing; in a closed loop, of those in flight. A
    /// stream fails if nothing has arrived.
    [[nodiscard]] std::optional<std::string> failure() const;

    /// Returns true if an open loop has failed, or has fallen behind its rate by more than 5 %.
    [[nodiscard]] bool is_overloaded() const noexcept;

    /// Returns the greatest possible error of a latency between two of `nodes`.
    [[nodiscard]] double clock_error_us() const;

    /// Returns the document that --json prints. The names of its figures include their units.
    [[nodiscard]] boost::json::object to_json() const;

    /// Returns the payload throughput during a part of the test, in bits per second. Partly received one-way messages
    /// count too, because on a slow link a large message may take longer than a whole interval. The result never
    /// exceeds the bytes that have arrived in the busier direction.
    [[nodiscard]] double bits_per_s(const activity& part) const noexcept;

    /// Returns sentences that describe the connection's settings, the values, and how the programs use their CPUs.
    [[nodiscard]] std::string settings() const;
};

} // namespace phoenix::bench
