#include "host_watcher.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <system_error>
#include <vector>

namespace top {

namespace net = phoenix::net;

net::task<> host_watcher::run() {
    net::loop& here = co_await net::this_loop();
    for (;;) {
        const net::monotonic_time next = net::later(here.now(), options_.interval);
        try {
            co_await net::with_deadline(poll(&here), options_.timeout);
        } catch (const std::system_error& e) {
            if (net::is_canceled(e.code())) {
                throw;
            }
            if (e.code() == net::errc::timed_out) {
                const auto limit = std::chrono::duration_cast<std::chrono::milliseconds>(options_.timeout);
                record_failure(poll_failure::kind::timeout,
                               fmt::format("no reply within {} ms", limit.count()));
            } else {
                record_failure(poll_failure::kind::down, e.code().message());
            }
        } catch (const resp_client::refusal& e) {
            const std::string text = e.what();
            record_failure(poll_failure::kind::error,
                           text.starts_with("NOAUTH") ? text + " Use --password-file." : text);
        } catch (const std::runtime_error& e) {
            record_failure(poll_failure::kind::down, e.what());
        }
        ++polls_;
        // After a slow poll, the next one still waits a little. Rates over a very short time would be meaningless.
        co_await net::sleep_until(std::max(next, net::later(here.now(), options_.interval / 2)));
    }
}

net::task<> host_watcher::poll(net::loop* here) {
    const resp_client::reply info = co_await ask_info();
    node_sample taken = node_sample::parse(info.text, here->now());
    const bool is_same_process =
        latest_ && latest_->node.text("phoenix_incarnation") == taken.node.text("phoenix_incarnation");
    previous_ = is_same_process ? std::move(latest_) : std::nullopt;
    latest_ = std::move(taken);
    failure_.reset();
}

net::task<resp_client::reply> host_watcher::ask_info() {
    if (!connection_) {
        resp_client::connection opened = co_await peers_->connect(address_);
        connection_.emplace(std::move(opened));
    }
    const std::vector<std::string> info{"INFO"};
    co_return co_await connection_->ask(info);
}

void host_watcher::record_failure(poll_failure::kind what, const std::string& text) {
    connection_.reset();
    latest_.reset();
    previous_.reset();
    failure_ = poll_failure{what, resp_client::printable(text)};
}

} // namespace top
