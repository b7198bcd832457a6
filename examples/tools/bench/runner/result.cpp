#include <tools/bench/runner/result.hpp>

#include <phoenix/config.hpp>

#include <boost/json/array.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace bench {

namespace {

namespace json = boost::json;

constexpr double ns_a_us = 1000;

double in_us(std::uint64_t ns) noexcept {
    return static_cast<double>(ns) / ns_a_us;
}

json::object summary_of(const net::histogram_snapshot& ns) {
    json::object made{{"min", in_us(ns.min())}, {"mean", ns.mean() / ns_a_us}};
    for (const percentile& each : percentiles) {
        made[each.name] = in_us(ns.percentile(each.percent));
    }
    made["max"] = in_us(ns.max());
    return made;
}

json::array buckets_of(const net::histogram_snapshot& ns) {
    json::array made;
    const auto counts = ns.counts();
    for (std::size_t bucket = 0; bucket < counts.size(); ++bucket) {
        if (counts[bucket] > 0) {
            made.push_back(json::array{net::histogram::bucket_max(bucket), counts[bucket]});
        }
    }
    return made;
}

json::object to_json(const interval& part) {
    json::object made{{"from_s", part.from_s},
                      {"to_s", part.to_s},
                      {"messages_per_s", part.messages_per_s},
                      {"bits_per_s", part.bits_per_s}};
    if (part.took) {
        made["p50_us"] = in_us(part.took->p50_ns);
        made["p99_us"] = in_us(part.took->p99_ns);
        made["max_us"] = in_us(part.took->max_ns);
    }
    if (part.bytes_per_delivery) {
        made["bytes_per_delivery"] = *part.bytes_per_delivery;
    }
    return made;
}

/// Adds the per-message costs to the description of a machine.
json::object with_costs(json::object machine, const sample& done, std::uint64_t messages) {
    if (messages > 0) {
        const auto each = static_cast<double>(messages);
        constexpr double us_a_second = 1e6;
        machine["cpu_us_per_message"] = done.cpu_s * us_a_second / each;
        if (done.knows_bytes()) {
            machine["sent_bytes_per_message"] = static_cast<double>(done.sent_bytes) / each;
            machine["received_bytes_per_message"] = static_cast<double>(done.received_bytes) / each;
        }
    }
    return machine;
}

void add_deliveries(json::object& to, const sample& done) {
    to["deliveries"] = done.deliveries;
    if (done.deliveries > 0) {
        to["bytes_per_delivery"] = done.bytes_per_delivery();
    }
}

json::array describe_nodes(const std::vector<node_result>& nodes, std::uint64_t messages) {
    json::array all;
    for (const node_result& node : nodes) {
        json::object made = with_costs(node.machine, node.total, messages);
        made["address"] = node.address;
        add_deliveries(made, node.total);
        if (node.latencies_ns.count() > 0) {
            made["latency_us"] = summary_of(node.latencies_ns);
        }
        made["clock"] = node.clock;
        all.push_back(std::move(made));
    }
    return all;
}

} // namespace

activity operator-(const activity& later, const activity& earlier) noexcept {
    activity between{later.client - earlier.client, std::nullopt};
    if (later.server && earlier.server) {
        between.server = *later.server - *earlier.server;
    }
    return between;
}

double result::bits_per_s(const activity& part) const noexcept {
    const std::uint64_t bytes =
        !about.has_latency && part.server ? part.server->received_bytes : part.messages() * wanted.bytes;
    constexpr double bits = 8;
    return static_cast<double>(bytes) * bits / part.seconds();
}

double result::clock_error_us() const {
    double greatest = 0;
    double greatest_pair = 0;
    for (const node_result& node : nodes) {
        const auto error = node.clock.at("error_us").to_number<double>();
        greatest_pair = std::max(greatest_pair, greatest + error);
        greatest = std::max(greatest, error);
    }
    return greatest_pair;
}

std::string result::settings() const {
    if (wanted.workload == "resp") {
        return fmt::format("TLS {}. Each __data__ is a new random value.",
                           wanted.login.uses_tls ? "on" : "off");
    }
    if (!wanted.has_nodes()) {
        return "Plain TCP. One random message is repeated.";
    }
    const link_settings& links = wanted.links;
    std::string text = links.uses_tls ? "TLS on" : "TLS off";
    if (!links.uses_tls) {
        text.append(", frame authentication ").append(links.authenticates_frames ? "on" : "off");
    }
    text.append(", compression ").append(links.compression);
    text += wanted.has_json_values ? ". Values are compressible JSON." : ". Values are random.";
    if (!about.remark.empty()) {
        text.append(" ").append(about.remark);
    }
    return text;
}

json::object result::to_json() const {
    const std::uint64_t messages = total.messages();
    const double rate = static_cast<double>(messages) / total.seconds();
    json::object made{{"program", "phoenix-bench " PHOENIX_VERSION_STRING},
                      {"started", started},
                      {"workload", about.name},
                      {"target", target},
                      {"loop", wanted.is_open_loop() ? "open" : "closed"}};
    json::object options = wanted.to_json();
    options.erase("workload");
    made["options"] = std::move(options);
    made["settings"] = settings();
    made["unit"] = about.unit;
    made["totals"] = json::object{{"messages", messages},
                                  {"seconds", total.seconds()},
                                  {"messages_per_s", rate},
                                  {"bits_per_s", bits_per_s(total)}};
    if (about.has_latency) {
        if (latencies_ns.count() > 0) {
            made["latency_us"] = summary_of(latencies_ns);
        }
        made["histogram_ns"] = buckets_of(latencies_ns);
    }
    json::array parts;
    for (const interval& each : intervals) {
        parts.push_back(bench::to_json(each));
    }
    made["intervals"] = std::move(parts);
    made["client"] = with_costs(client_machine, total.client, messages);
    if (total.server) {
        made["server"] = with_costs(server_machine, *total.server, messages);
    } else if (!server_machine.empty()) {
        made["server"] = server_machine;
    }
    if (!clock.empty()) {
        made["clock"] = clock;
    }
    if (!nodes.empty() && total.server) {
        add_deliveries(made["totals"].as_object(), *total.server);
        made["clock"].emplace_object()["error_us"] = clock_error_us();
        made["nodes"] = describe_nodes(nodes, messages);
    }
    return made;
}

} // namespace bench
