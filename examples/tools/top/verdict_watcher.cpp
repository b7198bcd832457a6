#include "verdict_watcher.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <system_error>
#include <utility>
#include <vector>

namespace top {

namespace net = phoenix::net;

net::task<> verdict_watcher::run() {
    constexpr std::chrono::seconds wait_for_silent_members{2};
    constexpr std::chrono::milliseconds startup_pause{20};
    for (;;) {
        const auto host =
            std::ranges::find_if(hosts_, [](const host_watcher& each) { return each.latest().has_value(); });
        if (host != hosts_.end()) {
            try {
                co_await net::with_deadline(poll(host->address()),
                                            options_.timeout + wait_for_silent_members);
            } catch (const std::system_error& e) {
                if (net::is_canceled(e.code())) {
                    throw;
                }
                record_failure(e.code().message());
            } catch (const std::runtime_error& e) {
                record_failure(e.what());
            }
        } else if (std::ranges::all_of(hosts_, &host_watcher::is_settled)) {
            record_failure("no host answers");
        }
        const net::nanoseconds pause = latest_.text.empty() ? startup_pause : options_.interval;
        co_await net::sleep_for(pause);
    }
}

net::task<> verdict_watcher::poll(std::string address) {
    if (!connection_ || address != address_) {
        resp_client::connection opened = co_await peers_->connect(address);
        connection_.emplace(std::move(opened));
        address_ = address;
    }
    const std::vector<std::string> command{"PHOENIX.HEALTH", "TEXT"};
    const resp_client::reply found = co_await connection_->ask(command);
    const std::string first = resp_client::printable(found.text.substr(0, found.text.find('\n')));
    if (first.starts_with("ok:")) {
        latest_ = {first, line_style::plain};
    } else if (first.starts_with("degraded:")) {
        latest_ = {first, line_style::warning};
    } else if (first.starts_with("down:")) {
        latest_ = {first, line_style::failure};
    } else {
        record_failure("the reply to PHOENIX.HEALTH has none");
    }
}

void verdict_watcher::record_failure(const std::string& text) {
    connection_.reset();
    latest_ = {"no verdict: " + resp_client::printable(text), line_style::warning};
}

} // namespace top
