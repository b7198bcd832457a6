#include <bench/workloads/peer_node.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/status.hpp>

#include <bench/runner/control.hpp>
#include <bench/workloads/random_values.hpp>

#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace bench {

namespace {

replication::node_options node_with(phoenix::node_id id, std::string secret, const plan& wanted,
                                    const net::tls_credentials& credentials) {
    replication::node_options options;
    options.id = id;
    options.cluster = "phoenix-bench";
    options.secret = std::move(secret);
    // The output states the protection, so the link must not fall back to a weaker one.
    options.security.frames = wanted.links.authenticates_frames ? replication::frame_authentication::required
                                                                : replication::frame_authentication::off;
    if (wanted.links.uses_tls) {
        options.security.tls = replication::tls_mode::required;
        options.security.credentials = credentials;
    }
    options.links.compression =
        replication::link_compression_of(wanted.links.compression).value_or(options.links.compression);
    options.software = "phoenix-bench " PHOENIX_VERSION_STRING;
    // The data is not needed after the test, so the node does not wait for a peer to take it over.
    options.life.handover_max = std::chrono::milliseconds(1);
    return options;
}

} // namespace

replication::type_registry node_types() {
    replication::type_registry made;
    made.add<text_register>("value");
    return made;
}

net::endpoint node_address(const net::endpoint& server) {
    return server.with_port(static_cast<std::uint16_t>(server.port() + 1));
}

replication::node_options server_node(const server_run& run) {
    replication::node_options options = node_with(1, run.secret, run.wanted, run.credentials);
    options.listen = node_address(run.listens);
    return options;
}

replication::node_options client_node(const client_run& run) {
    const auto& server = dynamic_cast<const controlled_server&>(run.server);
    replication::node_options options =
        node_with(2, boost::json::value_to<std::string>(server.hello().at("connection")), run.wanted,
                  run.wanted.credentials);
    options.peers = {node_address(server.peer()).to_string()};
    return options;
}

net::task<> create_objects(const server_run* run, replication::node* node) {
    random_values values(run->here.random());
    for (std::uint64_t number = 0; number < run->wanted.objects; ++number) {
        const std::string value = run->wanted.has_json_values ? values.next_json(run->wanted.bytes)
                                                              : values.next(run->wanted.bytes);
        node->open<text_register>(std::to_string(number)).update([&](auto& state, auto& me) {
            return state.set(me, value, node->stamp());
        });
        constexpr std::uint64_t objects_a_turn = 256;
        if (number % objects_a_turn == 0) {
            co_await net::yield();
        }
    }
}

std::runtime_error no_link_error(const replication::node_status& status, const std::string& address) {
    const auto target = std::ranges::find(status.targets, address, &replication::target_status::address);
    const bool has_failure = target != status.targets.end() && !target->failure.empty();
    return std::runtime_error(fmt::format(
        "no link to the server's node at {}: check that no firewall blocks this port (the value of "
        "--port plus 1){}",
        address, has_failure ? "; the last attempt failed: " + target->failure : ""));
}

net::task<> catch_up_with_server(replication::node* node) {
    co_await node->caught_up();
    const replication::node_status now = node->status();
    if (now.links.empty()) {
        throw no_link_error(now, now.targets.at(0).address);
    }
}

data_folder::data_folder(net::loop& here) : path_(fmt::format("phoenix-bench-{}", here.random())) {
    std::filesystem::create_directory(path_);
}

data_folder::~data_folder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
}

link_bytes::link_bytes(recorder& seen, const replication::node& node) : seen_(seen) {
    seen_.count_bytes_with([&node](sample& taken) {
        const replication::node_status now = node.status();
        taken.sent_bytes += now.sessions.ended_sent_bytes;
        taken.received_bytes += now.sessions.ended_received_bytes;
        for (const replication::link_status& link : now.links) {
            taken.sent_bytes += link.sent_bytes;
            taken.received_bytes += link.received_bytes;
        }
    });
}

link_bytes::~link_bytes() {
    seen_.count_bytes_with({});
}

} // namespace bench
