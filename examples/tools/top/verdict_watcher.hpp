// Polls the verdict on the cluster. Each poll reaches all members, so only the first host that answers is asked.
//
//   verdict_watcher verdict(hosts, options, peers);
//   children.spawn(verdict.run());
#pragma once

#include <phoenix/net/task.hpp>

#include "host_watcher.hpp"
#include "table.hpp"
#include <tools/resp_client/client.hpp>

#include <optional>
#include <span>
#include <string>

namespace top {

class verdict_watcher {
public:
    /// The hosts and `peers` must outlive the watcher.
    verdict_watcher(std::span<const host_watcher> hosts, const watch_options& options,
                    const resp_client::connector& peers)
        : hosts_(hosts), options_(options), peers_(&peers) {}

    /// Polls until it is cancelled.
    [[nodiscard]] phoenix::net::task<> run();

    /// The verdict, or the reason why there is none. Empty until the first poll has ended.
    [[nodiscard]] const line& latest() const noexcept { return latest_; }

private:
    [[nodiscard]] phoenix::net::task<> poll(std::string address);
    void record_failure(const std::string& text);

    std::span<const host_watcher> hosts_;
    watch_options options_;
    const resp_client::connector* peers_;
    /// The connection to `address_`; empty after a failure.
    std::optional<resp_client::connection> connection_;
    std::string address_;
    line latest_;
};

} // namespace top
