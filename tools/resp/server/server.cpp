#include <resp/server/server.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <resp/server/client_connection.hpp>
#include <resp/server/server_state.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace resp {

using namespace std::chrono_literals;

namespace {

/// Each port accepts this many connections beyond its limits, for clients that are being refused or evicted.
constexpr std::size_t surplus_max = 16;

/// Returns the options with the limits for clients adapted to their shares of the memory.
[[nodiscard]] server_options with_client_shares(server_options options, std::size_t memory_max) noexcept {
    request_limits& requests = options.requests;
    requests.value_bytes_max = largest_value(memory_max);
    requests.request_bytes_max = std::max(requests.request_bytes_max, requests.value_bytes_max + (1UL << 20));
    if (memory_max != 0) {
        // The backlog must hold a reply with the largest storable value, plus 2 MiB of other replies.
        const std::size_t one_value = std::min(requests.value_bytes_max, memory_max) + (2UL << 20);
        options.total_backlog_bytes_max =
            std::min(options.total_backlog_bytes_max, std::max(memory_max / 4, one_value));
        options.backlog_bytes_max = std::min(options.backlog_bytes_max, options.total_backlog_bytes_max);
        options.total_request_bytes_max = std::min(options.total_request_bytes_max, memory_max / 8);
    }
    return options;
}

void write_server_metrics(const server_state& all, replication::telemetry::metric_writer& out) {
    auto used = out.gauge("phoenix_buffer_used_bytes", "Present size of a buffer.");
    auto limit = out.gauge("phoenix_buffer_limit_bytes", "Maximum size of a buffer.");
    used.add({{"buffer", "replies"}}, all.backlogs.bytes());
    limit.add({{"buffer", "replies"}}, all.options.total_backlog_bytes_max);
    used.add({{"buffer", "requests"}}, all.requests.bytes());
    limit.add({{"buffer", "requests"}}, all.options.total_request_bytes_max);
    out.gauge("phoenix_resp_clients_limit", "Maximum number of clients.").add(all.options.clients_max);
    all.entrance.write_metrics(out);
}

/// Connects the pools of a server to its executor. Clients that are connected keep their own limits.
class server_buffers final : public client_buffers {
public:
    server_buffers(server_state& all, const server_options& configured) noexcept
        : all_(all), configured_(configured) {
        all_.run.set_buffers(this);
    }

    server_buffers(const server_buffers&) = delete;
    server_buffers& operator=(const server_buffers&) = delete;

    ~server_buffers() override { all_.run.set_buffers(nullptr); }

    [[nodiscard]] std::size_t request_bytes() const noexcept override { return all_.requests.bytes(); }

    [[nodiscard]] std::size_t reply_bytes() const noexcept override { return all_.backlogs.mapped_bytes(); }

    void limit_changed() noexcept override {
        all_.options = with_client_shares(configured_, all_.run.options().memory_max);
        all_.backlogs.set_limit(all_.options.total_backlog_bytes_max);
        all_.requests.set_limit(all_.options.total_request_bytes_max);
    }

private:
    server_state& all_;
    const server_options& configured_;
};

/// Sheds backlogs that have found room, if the data grows later or their clients stall. Ends only if it is cancelled.
net::task<> watch_backlogs(server_state* all) {
    for (;;) {
        co_await all->has_backlogs.wait();
        while (all->has_large_backlogs()) {
            co_await net::sleep_for(memory_poll_interval);
            client_connection::shed_output(*all);
        }
        all->has_backlogs.reset();
    }
}

net::task<> talk(net::scope& senders, client_connection* client) {
    return client->talk(senders);
}

/// `tls` is null for a plain connection.
net::task<> serve_client(net::stream socket, const net::tls_context* tls, server_state* all) {
    net::loop& here = co_await net::this_loop();
    net::endpoint address;
    try {
        address = socket.peer_endpoint();
        const std::uint64_t generation = tls != nullptr ? tls->generation() : 0;
        std::optional<net::any_stream> peer = co_await all->entrance.admit(std::move(socket), address, tls);
        if (peer) {
            client_connection client(*all, here, *peer, address, generation);
            co_await net::with_scope(&talk, &client);
        }
    } catch (const std::system_error& lost) {
        if (lost.code() == net::errc::canceled) {
            throw;
        }
        if (lost.code().category() == net::tls_category()) {
            all->entrance.report_tls_failure(lost, address, here);
        } else {
            here.log(net::log_level::debug, "resp.server", "client_lost",
                     std::string("a client's connection ended: ") + lost.what());
        }
    }
}

net::task<> serve_doors(net::scope& children, std::span<net::listener> doors, tls_doors secure,
                        server_state* all) {
    const auto serve_door = [&](net::listener& door, const net::tls_context* tls) {
        net::serve_options limits;
        limits.max_connections =
            all->options.clients_max + surplus_max + (tls != nullptr ? all->options.handshakes_max : 0);
        const auto handler = [tls, all](net::stream peer) {
            return serve_client(std::move(peer), tls, all);
        };
        children.spawn(net::serve(door, handler, limits));
    };
    for (net::listener& each : doors) {
        serve_door(each, nullptr);
    }
    for (net::listener& each : secure.doors) {
        serve_door(each, secure.context);
    }
    co_await children.join();
}

} // namespace

net::listener_options client_listener_options(std::chrono::seconds keepalive) {
    net::listener_options made;
    if (keepalive > 0s) {
        constexpr int probes = 3;
        made.accepted.keepalive = net::keepalive_options{keepalive, std::max(keepalive / probes, 1s), probes};
        made.accepted.user_timeout = 2 * keepalive;
    }
    return made;
}

net::task<> serve_clients(std::span<net::listener> doors, executor& run, replication::node& node,
                          server_options options, raft_frontend* consensus, tls_doors secure,
                          const placed_keys* placed) {
    net::loop& here = co_await net::this_loop();
    run.traffic().clients_max = options.clients_max;
    server_state all{run,
                     node,
                     consensus,
                     placed,
                     with_client_shares(options, run.options().memory_max),
                     here.now() + options.opening_max,
                     net::turn_budget(here, long_request_bytes_a_turn),
                     time_share(here)};
    const server_buffers buffers(all, options);
    const replication::telemetry::registration metrics = node.admin().metrics().add_collector(
        [&all](replication::telemetry::metric_writer& out) { write_server_metrics(all, out); });
    if (secure.context == nullptr) {
        co_await net::when_any(watch_backlogs(&all), net::with_scope(&serve_doors, doors, secure, &all));
        co_return;
    }
    client_certificates& certificates = all.certificates.emplace(here, *secure.context);
    co_await net::when_any(certificates.watch(), watch_backlogs(&all),
                           net::with_scope(&serve_doors, doors, secure, &all));
}

} // namespace resp
