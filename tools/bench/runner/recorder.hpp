// Measurements of one side: messages, bytes, CPU time and latencies.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/metrics.hpp>
#include <phoenix/net/time.hpp>

#include <bench/runner/schedule.hpp>

#include <boost/json/object.hpp>

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::bench {

struct time_summary {
    std::uint64_t p50_ns;
    std::uint64_t p99_ns;
    std::uint64_t max_ns;

    /// Returns nothing if the histogram is empty.
    [[nodiscard]] static std::optional<time_summary> of(const net::histogram_snapshot& ns) noexcept;
};

/// Totals since the start. The difference of two samples gives the totals for the period between them.
struct sample {
    /// Time of the side's steady clock, in seconds.
    double at_s = 0;
    /// CPU time of the whole process, in seconds.
    double cpu_s = 0;
    std::uint64_t messages = 0;
    std::uint64_t sent_bytes = 0;
    std::uint64_t received_bytes = 0;
    /// In a cluster, the number of values of other nodes that have arrived.
    std::uint64_t deliveries = 0;
    /// Number of writes that were replaced by a later one on their way. They are not among the `messages`.
    std::uint64_t overwritten = 0;
    /// Number of TCP segments that this side has sent again; empty if it is unknown.
    std::optional<std::uint64_t> retransmissions = {};
    /// The delays with which this side has sent the messages of an open loop, since the measurement began. A difference
    /// of two samples has the value of the later one.
    std::optional<time_summary> lateness = {};
    /// See recorder::prepared(). A difference of two samples has neither this nor `obstacle`.
    std::uint64_t steps = 0;
    /// The reason why this side cannot take part in the test; empty if none is known.
    std::string obstacle = {};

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

    /// Counts a step of a preparation that may take long, so that the client does not take it for a stall.
    void prepared() noexcept { ++total_.steps; }

    void took(net::nanoseconds latency) noexcept { record(latencies_, latency); }

    void sent_late(net::nanoseconds lateness) noexcept { record(lateness_, lateness); }

    void reset_lateness() noexcept { lateness_.reset(); }

    /// Returns a copy of `times` that lives as long as the recorder. Its current message is the worker's oldest
    /// unfinished one, so the recorder knows which messages are still awaited.
    [[nodiscard]] schedule& track(const schedule& times) { return tracked_.emplace_back(times); }

    /// Records that the current message of a tracked schedule has arrived, and advances the schedule. If the message
    /// was overwritten, `time` is the arrival of its successor.
    void finish(schedule& times, net::monotonic_time time, bool is_overwritten = false) noexcept {
        if (times.due() < end_) {
            took(time - times.due());
        }
        ++(is_overwritten ? total_.overwritten : total_.messages);
        times.advance();
    }

    /// Ends the measurement. From now on, only messages that were due before `end` have their latency recorded.
    void end_at(net::monotonic_time end) noexcept { end_ = end; }

    /// Returns true if a message that was due before the end has not arrived yet.
    [[nodiscard]] bool awaits_messages() const noexcept { return awaits_messages_before(end_); }

    [[nodiscard]] bool awaits_messages_before(net::monotonic_time time) const noexcept;

    /// Records the age of each awaited message as its latency, and returns their number. Throws std::runtime_error if
    /// they are so many that this would take seconds.
    std::uint64_t give_up(net::monotonic_time now);

    /// Sets a function that completes each sample. Needed if a Phoenix node does the workload's I/O.
    void complete_samples_with(std::function<void(sample&)> update) { complete_ = std::move(update); }

    [[nodiscard]] std::uint64_t messages() const noexcept { return total_.messages; }

    /// Returns a number that grows with each message and each step.
    [[nodiscard]] std::uint64_t progress() const noexcept { return total_.messages + total_.steps; }

    [[nodiscard]] sample take_sample(net::monotonic_time now) const;

    /// Returns the latencies since the last call.
    [[nodiscard]] net::histogram_snapshot take_latencies();

private:
    static void record(net::histogram& to, net::nanoseconds time) noexcept {
        to.record(time.count() > 0 ? static_cast<std::uint64_t>(time.count()) : 0);
    }

    sample total_;
    net::histogram latencies_;
    net::histogram lateness_;
    std::deque<schedule> tracked_;
    net::monotonic_time end_ = net::monotonic_time::max();
    std::function<void(sample&)> complete_;
};

/// Describes this machine for a report: processor, number of cores, kernel, and the settings of the loop.
[[nodiscard]] boost::json::object describe_machine(const net::loop& here);

} // namespace phoenix::bench
