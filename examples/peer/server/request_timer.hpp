// Measures the requests of one connection, for the latency histograms and for SLOWLOG.
//
//   timer.begin(what, units, is_first);
//   const outcome done = run.execute(client, request, reply);
//   if (done.what != outcome::kind::done) {
//       timer.note(done.what);
//       ...                                          // complete the request, or leave its reply owed
//   }
//   timer.end(request, owed);
//   ...
//   timer.settle(owed);                              // after each owed reply
//
// Reading the clock costs as much as a quick command. So of the quick commands that this peer answers at once, only the
// first of each read from the socket is timed. That covers all requests of a client without a pipeline.
#pragma once

#include <phoenix/net/metrics.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <peer/commands/executor.hpp>
#include <peer/protocol/time_share.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

enum class request_class : std::uint8_t {
    quick,     ///< command::is_quick(), with few arguments, and answered by this peer
    consensus, ///< needs the Raft group
    forwarded, ///< on placed keys, and sent to a replica
    spanning,  ///< on several kinds of key, or several shards
    other,
};

/// The durations of the timed requests of all clients.
class request_durations {
public:
    void record(request_class kind, net::nanoseconds duration) noexcept {
        histograms_[static_cast<std::size_t>(kind)].record(static_cast<std::uint64_t>(duration.count()));
    }

    void write_metrics(replication::telemetry::metric_writer& out) const;

private:
    std::array<net::histogram, static_cast<std::size_t>(request_class::other) + 1> histograms_;
};

class request_timer {
public:
    using arguments = std::span<const std::string_view>;

    /// All arguments must outlive the timer.
    request_timer(net::loop& here, time_share::user& share, request_durations& durations, slow_log& log,
                  const client_state& client) noexcept
        : loop_(here), share_(share), durations_(durations), log_(log), client_(client) {}

    /// Precedes the execution of a request. `what` is null for an unknown command, and for one that is only queued.
    /// `units` is its work for the time share. `is_first` is true for the first request of a read.
    void begin(const command* what, std::size_t units, bool is_first) {
        what_ = what;
        units_ = units;
        outcome_ = outcome::kind::done;
        began_.reset();
        if (what != nullptr && (is_first || units >= time_share::timed_units || log_.wants_all_timed())) {
            start();
        }
    }

    /// Takes the outcome of a request that the executor has not completed.
    void note(outcome::kind what);

    /// Follows the request, and charges it to the time share. `owed` is the number of requests that now wait for the
    /// Raft group or for a replica.
    void end(arguments request, std::size_t owed) {
        if (began_ || owed > waiting_.size()) {
            stop(request, owed);
        } else {
            share_.spend(units_);
        }
    }

    /// Ends the oldest waiting requests, until `owed` are left.
    void settle(std::size_t owed);

private:
    struct waiting_request {
        request_class kind;
        net::monotonic_time began;
        std::vector<std::string> abridged;
    };

    void start();
    void stop(arguments request, std::size_t owed);
    [[nodiscard]] request_class classify(bool is_owed) const noexcept;
    /// Adds a duration to its histogram. Returns true if the request also belongs in the slow log.
    [[nodiscard]] bool record(request_class kind, net::nanoseconds duration) noexcept;
    void log(std::vector<std::string> abridged, net::nanoseconds duration);

    net::loop& loop_;
    time_share::user& share_;
    request_durations& durations_;
    slow_log& log_;
    const client_state& client_;

    // The current request.
    const command* what_ = nullptr;
    std::size_t units_ = 0;
    outcome::kind outcome_ = outcome::kind::done;
    /// Empty unless it is being timed.
    std::optional<net::monotonic_time> began_;
    /// For EXEC, the abridged block, since the block is gone when its duration is known. Otherwise empty.
    std::vector<std::string> block_;

    /// One element for each owed request, oldest first. Unlike a deque, an empty list takes no memory.
    std::list<waiting_request> waiting_;
};

} // namespace resp
