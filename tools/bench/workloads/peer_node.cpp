#include <bench/workloads/peer_node.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/status.hpp>

#include <bench/runner/control.hpp>
#include <bench/workloads/object_writer.hpp>

#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::bench {

namespace {

replication::node_options node_with(phoenix::node_id id, std::string secret, const plan& wanted,
                                    const net::tls_credentials& credentials) {
    replication::node_options options;
    options.id = id;
    options.cluster = "phoenix-bench";
    options.secret = std::move(secret);
    // The output states the protection, so the link must not fall back to a weaker one.
    // A relay would hide a blocked port, and the figures would be those of another path.
    options.tuning.session.splices_max = 0;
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
    // Each run has a secret of its own, so no earlier cluster can exist.
    options.bootstrap_delay = {};
    return options;
}

} // namespace

replication::type_registry node_types(const plan& wanted, replication::durability kept) {
    replication::type_registry types;
    wanted.type->add(types, kept);
    if (types.find<replication::stored_type<record_value>>() == nullptr) {
        types.add<record_value>();
    }
    return types;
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
    for (std::uint64_t number = 0; number < run->wanted.objects; ++number) {
        object_writer writer(*node, run->wanted, number, run->here.random());
        writer.write(0, writer.next_payload());
        run->seen.prepared();
        constexpr std::uint64_t objects_a_turn = 256;
        if (number % objects_a_turn == 0) {
            // Unlike yield(), a timer lets the loop serve its sockets first. So the server keeps replying.
            co_await net::sleep_for(std::chrono::microseconds(1));
        }
    }
}

data_folder::data_folder(net::loop& here) : path_(fmt::format("phoenix-bench-{}", here.random())) {
    std::filesystem::create_directory(path_);
}

data_folder::~data_folder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
}

link_monitor::link_monitor(recorder& seen, const replication::node& node) : seen_(seen), node_(node) {
    seen_.complete_samples_with([this](sample& taken) { complete(taken); });
}

link_monitor::~link_monitor() {
    seen_.complete_samples_with({});
    sample last;
    complete(last);
    seen_.sent(last.sent_bytes);
    seen_.received(last.received_bytes);
}

void link_monitor::complete(sample& taken) const {
    const replication::node_status now = node_.status();
    taken.sent_bytes += now.sessions.ended_sent_bytes;
    taken.received_bytes += now.sessions.ended_received_bytes;
    for (const replication::link_status& link : now.links) {
        taken.sent_bytes += link.sent_bytes;
        taken.received_bytes += link.received_bytes;
    }
    for (const replication::target_status& target : now.targets) {
        // If a link has worked before, its port is not blocked.
        if (target.is_missing() && (target.node == 0 || now.sessions.sessions == 0)) {
            taken.obstacle = fmt::format(
                "no link to the server's node at {}: check that no firewall blocks this port (the value of "
                "--port plus 1){}",
                target.name, target.failure.empty() ? "" : "; the last attempt failed: " + target.failure);
        }
    }
}

} // namespace phoenix::bench
