// The scenarios `relay` and `relay_tls`: clients write while a relay between the nodes tampers with all links.
#include "cluster_run.hpp"
#include "hostile_relay.hpp"
#include "scenarios.hpp"
#include "seeded_tls.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t certified_nodes_max = 3;

cluster_shape draw_relayed_shape(net::sim::random_source& random, bool uses_tls,
                                 replication::link_encryption encryption) {
    cluster_shape drawn = cluster_shape::drawn_from(random);
    drawn.nodes = random.between(2, uses_tls ? certified_nodes_max : 4);
    drawn.dials.assign(drawn.nodes, {});
    for (std::size_t at = 1; at < drawn.nodes; ++at) {
        const std::size_t other = random.below(at);
        drawn.dials[at].push_back(other);
        if (random.below(4) == 0) {
            drawn.dials[other].push_back(at);
        }
    }
    drawn.write_every = std::chrono::milliseconds(random.between(5, 30));
    drawn.keys = random.between(1, 8);
    drawn.may_be_forged = true;
    // Compression would hide the keys from the relay even without TLS.
    if (random.below(2) == 0) {
        drawn.session.compression = replication::link_compression::none;
    }
    const bool has_secret = !uses_tls || random.below(2) == 0;
    drawn.adjust = [uses_tls, encryption, has_secret,
                    relay = drawn.nodes + 1](replication::node_options& options) {
        for (std::string& each : options.peers) {
            // "10.0.0.2:7000" becomes the relay's port 7002.
            each = "10.0.0." + std::to_string(relay) + ":700" + each[each.find(':') - 1];
        }
        // Members must not find a way around the relay.
        options.address = "";
        // A relay must not be able to lower either level.
        options.security.frames = replication::frame_authentication::preferred;
        options.security.encryption = encryption;
        if (uses_tls) {
            options.security.tls = replication::tls_mode::required;
            options.security.credentials = seeded_tls::credentials_of(options.id);
        }
        if (!has_secret) {
            options.secret.clear();
        }
    };
    return drawn;
}

net::sim::outcome run_relayed(const net::sim::run_options& options, bool uses_tls) {
    // TLS handshakes take most of the time of a run, so those runs are smaller.
    const net::nanoseconds faulty = uses_tls ? 1500ms : 3000ms;
    net::sim::random_source random(options.seed, "relayed cluster");
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, faulty);
    // Without crashes, no write may be lost, and all counters must be exact.
    plan.faults = {};
    const auto encryption = static_cast<replication::link_encryption>(options.seed % 3);
    const bool is_encrypted = uses_tls || encryption != replication::link_encryption::off;
    cluster_shape shape = draw_relayed_shape(random, uses_tls, encryption);
    // The beginning of some keys, and the name of the cluster. Shorter words would occur in encrypted bytes by chance.
    hostile_relay attacker(options.seed, shape.nodes, {"count:", "simulated"}, !options.without_faults);
    cluster_course course{.faulty = faulty};
    course.disturb = [&attacker](cluster& nodes) {
        net::sim::world& all = nodes.world();
        if (all.nodes().size() == nodes.size()) {
            all.add_node([&attacker, &all](net::sim::node& self) { return attacker.run(self, all); });
        }
        all.run_for(100ms);
    };
    const bool is_readable =
        !is_encrypted && shape.session.compression == replication::link_compression::none;
    course.judge = [&](const cluster& /*nodes*/) -> std::string {
        if ((is_encrypted && attacker.has_seen(0)) || (uses_tls && attacker.has_seen(1))) {
            return "the relay has read the name of a key, or of the cluster";
        }
        return is_readable && !attacker.has_seen(0) ? "the relay finds no key, even without encryption" : "";
    };
    net::sim::outcome found = run_cluster(options, options.adjusted(plan), std::move(shape), course);
    // Each attack can end a connection.
    found.counted.resets += attacker.attacks();
    return found;
}

} // namespace

net::sim::outcome run_relay(const net::sim::run_options& options) {
    return run_relayed(options, false);
}

net::sim::outcome run_relay_tls(const net::sim::run_options& options) {
    const seeded_tls repeatable(options.seed);
    return run_relayed(options, true);
}

} // namespace phoenix::simulation
