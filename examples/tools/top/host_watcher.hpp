// Polls one phoenix-peer. Each host has a watcher of its own, so a dead or slow one does not delay the others.
//
//   host_watcher watcher("10.0.0.1:6379", options, peers);
//   children.spawn(watcher.run());
//   if (watcher.latest()) { ... }
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "node_sample.hpp"
#include <tools/resp_client/client.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace top {

struct watch_options {
    phoenix::net::nanoseconds interval = std::chrono::seconds(1);
    /// The time limit for one poll, including name resolution, connecting and authentication.
    phoenix::net::nanoseconds timeout = std::chrono::seconds(2);
};

struct poll_failure {
    enum class kind : std::uint8_t {
        down,    ///< the connection failed
        timeout, ///< no reply in time
        error,   ///< the server refused the client or a command, or is not a phoenix-peer
    };

    kind what = kind::down;
    /// Printable ASCII.
    std::string text;
};

class host_watcher {
public:
    /// `peers` must outlive the watcher.
    host_watcher(std::string address, const watch_options& options, const resp_client::connector& peers)
        : address_(std::move(address)), options_(options), peers_(&peers) {}

    /// Polls until it is cancelled.
    [[nodiscard]] phoenix::net::task<> run();

    [[nodiscard]] const std::string& address() const noexcept { return address_; }

    /// The result of the last poll: a sample or a failure. Both are empty until the first poll has ended.
    [[nodiscard]] const std::optional<node_sample>& latest() const noexcept { return latest_; }

    [[nodiscard]] const std::optional<poll_failure>& failure() const noexcept { return failure_; }

    /// The sample before latest(), for rates. Empty if the earlier poll failed, or if the peer has restarted since.
    [[nodiscard]] const std::optional<node_sample>& previous() const noexcept { return previous_; }

    /// True after two polls, or after a failed poll.
    [[nodiscard]] bool is_settled() const noexcept { return polls_ >= 2 || failure_.has_value(); }

private:
    [[nodiscard]] phoenix::net::task<> poll(phoenix::net::loop* here);
    [[nodiscard]] phoenix::net::task<resp_client::reply> ask_info();
    void record_failure(poll_failure::kind what, const std::string& text);

    std::string address_;
    watch_options options_;
    const resp_client::connector* peers_;
    /// Empty after a failure, so that a late reply is never taken for the answer to the next request.
    std::optional<resp_client::connection> connection_;
    std::optional<node_sample> latest_;
    std::optional<node_sample> previous_;
    std::optional<poll_failure> failure_;
    std::uint64_t polls_ = 0;
};

} // namespace top
