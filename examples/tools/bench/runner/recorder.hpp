// Measurements of one side: messages, bytes, CPU time and latencies.
#pragma once

#include <phoenix/net/metrics.hpp>
#include <phoenix/net/time.hpp>

#include <boost/json/object.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace bench {

namespace net = phoenix::net;

/// Totals since the start. The difference of two samples gives the totals for the period between them.
struct sample {
    /// Time of the side's steady clock, in seconds.
    double at_s = 0;
    /// CPU time of the whole process, in seconds.
    double cpu_s = 0;
    std::uint64_t messages = 0;
    std::uint64_t sent_bytes = 0;
    std::uint64_t received_bytes = 0;
    /// In a cluster, the number of writes of other nodes that have become visible.
    std::uint64_t deliveries = 0;

    /// False for a Redis-compatible server that does not report its traffic.
    [[nodiscard]] bool knows_bytes() const noexcept { return sent_bytes + received_bytes > 0; }

    /// Requires at least one delivery.
    [[nodiscard]] double bytes_per_delivery() const noexcept {
        return static_cast<double>(received_bytes) / static_cast<double>(deliveries);
    }

    [[nodiscard]] boost::json::object to_json() const;
    [[nodiscard]] static sample from_json(const boost::json::object& from);
};

[[nodiscard]] sample operator-(const sample& later, const sample& earlier) noexcept;

class recorder {
public:
    void sent(std::uint64_t bytes) noexcept { total_.sent_bytes += bytes; }

    void received(std::uint64_t bytes) noexcept { total_.received_bytes += bytes; }

    void completed(std::uint64_t messages) noexcept { total_.messages += messages; }

    void delivered(std::uint64_t writes) noexcept { total_.deliveries += writes; }

    void took(net::nanoseconds latency) noexcept {
        latencies_.record(latency.count() > 0 ? static_cast<std::uint64_t>(latency.count()) : 0);
    }

    /// Sets a function that increases each sample's byte counts. Needed if a Phoenix node does the workload's I/O.
    void count_bytes_with(std::function<void(sample&)> update) { update_bytes_ = std::move(update); }

    [[nodiscard]] std::uint64_t messages() const noexcept { return total_.messages; }

    [[nodiscard]] sample take_sample(net::monotonic_time now) const;

    /// Returns the latencies since the last call.
    [[nodiscard]] net::histogram_snapshot take_latencies();

private:
    sample total_;
    net::histogram latencies_;
    std::function<void(sample&)> update_bytes_;
};

/// Describes this machine for a report: processor, number of cores, kernel and I/O driver.
[[nodiscard]] boost::json::object describe_machine(std::string_view driver);

/// Returns a string that is unique to this machine and its current boot.
[[nodiscard]] std::string boot_id();

} // namespace bench
