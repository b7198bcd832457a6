// A service catalog: backends register at any node, and load balancers ask any node where to send requests.
// docs/tutorial.md builds it, and scripts/demo runs three of them. For a single node:
//
//   head -c 32 /dev/urandom | base64 > secret
//   catalog --id 1 --cluster shop --secret-file secret --listen 127.0.0.1:7901 --data data --bootstrap-expect 1
//
// Clients, such as `nc 127.0.0.1 7000`, send one request on each line. They are not authenticated.
//
//   put NAME ADDRESS RELEASE WEIGHT   registers a backend, or replaces it
//   remove NAME                       removes a backend
//   load NAME CONNECTIONS             reports the load of a backend; the catalog keeps the peak
//   activate RELEASE                  sends all traffic to this release
//   list                              prints all backends
//   route                             prints the backends of the active release
//
// The last line of each reply begins with its outcome: ok, unconfirmed (the change stays, but no majority has it yet),
// rejected (nothing has changed), or unknown (the change may still be made).
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/daemon.hpp>
#include <phoenix/replication/flatbuffer.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include <catalog_generated.h>

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;

namespace catalog {

/// The highest load that any balancer has reported. Merging keeps the higher one, so reports may arrive in any order.
struct peak_load {
    static constexpr bool is_memberwise = true;
    std::uint32_t connections = 0;

    void join(const peak_load& other) { connections = std::max(connections, other.connections); }

    bool leq(const peak_load& other) const { return connections <= other.connections; }

    /// The value that subscribers and `phoenix-admin get` see.
    std::uint32_t observe() const { return connections; }

    bool operator==(const peak_load&) const = default;
};

using backend_map = map<std::string, crdt::encoded<Backend>>;
using peak_map = map<std::string, crdt::resettable<peak_load>>;

struct service_options {
    net::endpoint address;
    std::chrono::milliseconds timeout = 2s;
};

class service {
public:
    service(node& node, std::chrono::milliseconds timeout) : node_(node), timeout_(timeout) {}

    /// Answers the requests of one client, in order.
    net::task<> talk(net::stream client) {
        net::line_reader lines(client, 1024);
        while (const auto line = co_await lines.next()) {
            // A request that has begun gets its reply even after SIGTERM, since enqueue() is never cancelled.
            net::event stopping;
            const std::string reply = co_await net::shielded(answer(*line), stopping);
            client.enqueue(std::as_bytes(std::span(reply)));
            co_await client.flush();
        }
    }

    void write_metrics(telemetry::metric_writer& out) const {
        if (!node_.is_loading()) {
            out.gauge("catalog_backends", "Backends that are registered.").add(backends_->size());
        }
    }

private:
    net::task<std::string> answer(std::string_view line) {
        std::string rows;
        try {
            const result<> done = co_await execute(line, rows);
            co_return rows + to_string(done) + '\n';
        } catch (const std::invalid_argument& mistake) {
            co_return std::string("rejected: ") + mistake.what() + '\n';
        }
    }

    /// Appends the lines that precede the outcome to `rows`. Throws std::invalid_argument before any change.
    net::task<result<>> execute(std::string_view line, std::string& rows) {
        std::istringstream input{std::string(line)};
        const std::vector<std::string> words(std::istream_iterator<std::string>(input), {});
        const auto is = [&](std::string_view command, std::size_t arguments) {
            return words.size() == arguments + 1 && words[0] == command;
        };
        if (node_.is_loading()) {
            // A balancer would take an incomplete list for the truth.
            co_return result<>::rejected(errc::unavailable, "this node is loading; ask another one");
        }
        if (is("put", 4)) {
            co_return co_await put(words[1], words[2], words[3], net::parse_number<std::uint32_t>(words[4]));
        }
        if (is("remove", 1)) {
            co_return co_await remove(words[1]);
        }
        if (is("load", 2)) {
            co_return co_await report_load(words[1], net::parse_number<std::uint32_t>(words[2]));
        }
        if (is("activate", 1)) {
            co_return co_await activate(words[1]);
        }
        if (is("route", 0)) {
            co_return co_await route(rows);
        }
        if (is("list", 0)) {
            rows = describe_backends(std::nullopt);
            co_return result<>();
        }
        throw std::invalid_argument("expected put NAME ADDRESS RELEASE WEIGHT, remove NAME, "
                                    "load NAME CONNECTIONS, activate RELEASE, list or route");
    }

    net::task<result<>> put(std::string name, std::string address, std::string release,
                            std::uint32_t weight) {
        flatbuffers::FlatBufferBuilder builder;
        builder.ForceDefaults(true); // `phoenix-admin get` shows only the fields that are stored
        const auto table = CreateBackendDirect(builder, address.c_str(), release.c_str(), weight);
        co_return co_await backends_.update([&](auto all) { all.put(name, finish_table(builder, table)); },
                                            {consistency_level::majority.durable(), timeout_});
    }

    net::task<result<>> remove(std::string name) {
        const auto change = [&](auto all) {
            all.remove(name);
        };
        // Unlike update(), shrink() works while the memory is full.
        // The peak goes first: if that is rejected, nothing has changed.
        const result<> forgotten = co_await peaks_.shrink(change, timeout_);
        if (!forgotten) {
            co_return forgotten;
        }
        co_return co_await backends_.shrink(change, {consistency_level::majority.durable(), timeout_});
    }

    /// Waits for no other node, since reports are frequent, and the loss of one does little harm.
    net::task<result<>> report_load(std::string name, std::uint32_t connections) {
        if (!backends_->contains(name)) {
            co_return result<>::rejected(errc::invalid_request, "this node knows no backend " + name);
        }
        co_return co_await peaks_.update(
            [&](auto all) { all.update(name, [&](auto peak) { peak.join(peak_load{connections}); }); },
            timeout_);
    }

    /// Needs a majority, so that two sides of a partition cannot activate different releases.
    net::task<result<>> activate(std::string release) {
        co_return co_await settings_.put("release", release, call_options(timeout_));
    }

    /// Reads only this node's copies, so balancers get an answer during a partition, although it may be stale.
    net::task<result<>> route(std::string& rows) {
        const auto active = co_await settings_.read("release", {consistency_level::local, timeout_});
        if (!active) {
            co_return active;
        }
        if (!active.value.found) {
            co_return result<>::rejected(errc::unavailable, "no release is active; use `activate`");
        }
        rows = describe_backends(active.value.found->value);
        co_return result<>();
    }

    /// Returns a line for each backend of a release, or of all releases, sorted by name.
    std::string describe_backends(const std::optional<std::string>& wanted) const {
        std::map<std::string, const Backend*> sorted;
        for (const auto& [name, backend] : *backends_) {
            if (!wanted || flatbuffers::GetString(backend->release()) == *wanted) {
                sorted.emplace(name, &*backend);
            }
        }
        std::ostringstream rows;
        for (const auto& [name, backend] : sorted) {
            const auto* peak = peaks_->find(name);
            rows << "backend " << name << ' ' << flatbuffers::GetString(backend->address()) << ' '
                 << flatbuffers::GetString(backend->release()) << " weight=" << backend->weight()
                 << " peak=" << (peak != nullptr ? peak->value().connections : 0) << '\n';
        }
        return rows.str();
    }

    node& node_;
    const std::chrono::milliseconds timeout_;
    object<backend_map> backends_ = node_.open<backend_map>("backends");
    object<peak_map> peaks_ = node_.open<peak_map>("peaks");
    raft::kv settings_ = node_.open_kv("settings");
};

net::task<> serve(node& node, service_options options) {
    service catalog(node, options.timeout);
    accept_client_reads(node); // for example, of a balancer in Python
    const telemetry::registration metrics =
        node.admin().metrics().add_collector(std::bind_front(&service::write_metrics, &catalog));

    net::loop& here = co_await net::this_loop();
    net::listener door(here, options.address);
    co_await net::serve(door, std::bind_front(&service::talk, &catalog));
}

} // namespace catalog

int main(int argc, char** argv) {
    std::string address = "127.0.0.1:7000";
    catalog::service_options options;

    daemon_options daemon{.name = "catalog", .description = "A service catalog for load balancers"};
    daemon.add_flags = [&](flag_set& flags) {
        flags.add("--serve", address, "ADDRESS:PORT at which backends and load balancers connect");
        flags.add("--timeout", options.timeout, "Milliseconds for which a request waits for other nodes", 1,
                  60'000);
        flags.add_check([&] { options.address = read_address("--serve", address); });
    };
    return run_daemon(argc, argv, daemon, [&](node& node) { return catalog::serve(node, options); });
}
