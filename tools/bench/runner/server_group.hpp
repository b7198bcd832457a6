// Several phoenix-bench servers that take part in one test. Errors name the server that has caused them.
#pragma once

#include <bench/runner/control.hpp>
#include <bench/runner/far_side.hpp>

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::bench {

/// Splits "A,B,C" at its commas. Keeps empty parts.
[[nodiscard]] std::vector<std::string> split_addresses(std::string_view list);

class server_group final : public far_side {
public:
    struct member {
        std::size_t index = 0;
        std::string address;
        std::unique_ptr<controlled_server> server;
        /// The sample at the start of the measured period, and the latest one.
        sample first;
        sample last;
        /// The workload fills these two; see node_result.
        recorder arrivals;
        boost::json::object clock;
    };

    /// Connects to all servers of "HOST:PORT,HOST:PORT,...", and sends them the plan.
    [[nodiscard]] static net::task<std::unique_ptr<far_side>> open(const plan* wanted, std::string addresses);

    /// Connects to the first server.
    [[nodiscard]] net::task<net::stream> connect() override;
    /// Returns the sums over all servers, the greatest lateness, and the first obstacle.
    [[nodiscard]] net::task<std::optional<sample>> take_sample(bool is_first) override;
    [[nodiscard]] net::task<> keep_alive() override;
    [[nodiscard]] net::task<> end() override;
    /// Returns the fields that are equal at all servers.
    [[nodiscard]] boost::json::object machine() const override;
    [[nodiscard]] std::vector<node_result> finish_nodes(net::monotonic_time end,
                                                        net::monotonic_time now) override;

    [[nodiscard]] std::deque<member>& members() noexcept { return members_; }

    /// Returns a task that runs `work` for all members concurrently, and ends at the first error.
    [[nodiscard]] net::task<> for_each(const std::function<net::task<>(member*)>& work);

private:
    std::deque<member> members_;
};

} // namespace phoenix::bench
