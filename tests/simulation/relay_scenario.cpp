// The scenarios `relay` and `relay_tls`: clients write while a relay between the nodes tampers with all links.
#include "../net/test_authority.hpp"
#include "cluster_run.hpp"
#include "hostile_relay.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <openssl/rand.h>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t certified_nodes_max = 3;

/// While this object exists, OpenSSL's random numbers come from a seed. The effect of an attack can depend on encrypted
/// bytes, so a seed would not repeat otherwise.
class seeded_openssl {
public:
    explicit seeded_openssl(std::uint64_t seed) {
        static const RAND_METHOD method{nullptr, &fill, nullptr, nullptr, &fill, [] {
                                            return 1;
                                        }};
        source() = net::sim::random_source(seed, "OpenSSL");
        use(&method);
    }

    seeded_openssl(const seeded_openssl&) = delete;
    seeded_openssl& operator=(const seeded_openssl&) = delete;

    ~seeded_openssl() { use(nullptr); }

private:
    static net::sim::random_source& source() {
        static net::sim::random_source only(0);
        return only;
    }

    static int fill(unsigned char* out, int size) {
        std::generate_n(out, size, [] { return static_cast<unsigned char>(source().next()); });
        return 1;
    }

    static void use(const RAND_METHOD* method) {
        // The replacement of this function can be called only before OpenSSL's first random number.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
        RAND_set_rand_method(method);
#pragma GCC diagnostic pop
    }
};

/// The credentials of node 1, 2 and so on, which are the same for all seeds.
const std::vector<net::tls_credentials>& relayed_credentials() {
    static const std::vector<net::tls_credentials> all = [] {
        const seeded_openssl fixed(0);
        // Simulated clocks start at about this time.
        constexpr net::wall_time start{1'600'000'000s};
        const net::testing::test_authority root("root", start - 500h);
        std::vector<net::tls_credentials> made;
        for (std::uint64_t id = 1; id <= certified_nodes_max; ++id) {
            made.push_back(root.credentials_for(
                {.names = "URI:" + replication::certified_name("simulated", id), .until = 1000h}));
        }
        return made;
    }();
    return all;
}

cluster_shape draw_relayed_shape(net::sim::random_source& random, bool uses_tls) {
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
    drawn.adjust = [uses_tls, has_secret, relay = drawn.nodes + 1](replication::node_options& how) {
        for (std::string& each : how.peers) {
            // "10.0.0.2:7000" becomes the relay's port 7002.
            each = "10.0.0." + std::to_string(relay) + ":700" + each[each.find(':') - 1];
        }
        // The default, which a relay must not be able to lower.
        how.security.frames = replication::frame_authentication::preferred;
        if (uses_tls) {
            how.security.tls = replication::tls_mode::required;
            how.security.credentials = relayed_credentials()[how.id - 1];
        }
        if (!has_secret) {
            how.secret.clear();
        }
    };
    return drawn;
}

net::sim::outcome run_relayed(const net::sim::run_options& how, bool uses_tls) {
    // TLS handshakes take most of the time of a run, so those runs are smaller.
    const net::nanoseconds faulty = uses_tls ? 1500ms : 3000ms;
    net::sim::random_source random(how.seed, "relayed cluster");
    net::sim::plan plan = net::sim::plan::drawn_from(how.seed, faulty);
    // Without crashes, no write may be lost, and all counters must be exact.
    plan.faults = {};
    cluster_shape shape = draw_relayed_shape(random, uses_tls);
    // The beginning of some keys, and the name of the cluster. Shorter words would occur in encrypted bytes by chance.
    hostile_relay attacker(how.seed, shape.nodes, {"count:", "simulated"}, !how.without_faults);
    cluster_course course{.faulty = faulty};
    course.disturb = [&attacker](cluster& nodes) {
        net::sim::world& all = nodes.world();
        if (all.nodes().size() == nodes.size()) {
            all.add_node([&attacker, &all](net::sim::node& self) { return attacker.run(self, all); });
        }
        all.run_for(100ms);
    };
    const bool is_readable = !uses_tls && shape.session.compression == replication::link_compression::none;
    course.judge = [&](const cluster& /*nodes*/) -> std::string {
        if (uses_tls && (attacker.has_seen(0) || attacker.has_seen(1))) {
            return "the relay has read the name of a key, or of the cluster";
        }
        return is_readable && !attacker.has_seen(0) ? "the relay finds no key, even without TLS" : "";
    };
    net::sim::outcome found = run_cluster(how, how.adjusted(plan), std::move(shape), course);
    // Each attack can end a connection.
    found.counted.resets += attacker.attacks();
    return found;
}

} // namespace

net::sim::outcome run_relay(const net::sim::run_options& how) {
    return run_relayed(how, false);
}

net::sim::outcome run_relay_tls(const net::sim::run_options& how) {
    static_cast<void>(relayed_credentials());
    const seeded_openssl repeatable(how.seed);
    return run_relayed(how, true);
}

} // namespace phoenix::simulation
