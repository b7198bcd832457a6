// The difference between the steady clocks of two machines, estimated from round trips.
//
// The server reads its clock at some moment between the request and the reply. The estimate assumes that this moment is
// halfway between them, so its error is at most half of the round trip. The estimate therefore uses the shortest recent
// round trip (D. Mills, RFC 5905). Processes on one machine are no exception, since a time namespace gives them
// different clocks.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <bench/runner/control.hpp>
#include <bench/workloads/workload.hpp>

#include <algorithm>
#include <deque>

namespace phoenix::bench {

class clock_difference {
public:
    /// Keeps `summary` up to date, in the format of result::clock.
    clock_difference(const client_run& run, controlled_server& server, boost::json::object& summary);

    /// Makes the first estimate.
    [[nodiscard]] net::task<> begin();

    /// Renews the estimate regularly, since the clocks drift apart. Runs until it is cancelled.
    [[nodiscard]] net::task<> keep_measuring();

    /// Converts a time of the server's clock to this machine's clock.
    [[nodiscard]] net::monotonic_time here_at(net::monotonic_time there) const noexcept {
        return there - best_.server_is_ahead;
    }

private:
    struct estimate {
        net::monotonic_time made;
        net::nanoseconds server_is_ahead{0};
        net::nanoseconds error{0};
    };

    [[nodiscard]] net::task<> measure();
    void report();

    const client_run& run_;
    controlled_server& server_;
    boost::json::object& summary_;
    std::deque<estimate> latest_;
    estimate best_;
    /// The greatest error of any estimate since begin() finished.
    net::nanoseconds greatest_error_{0};
};

} // namespace phoenix::bench
