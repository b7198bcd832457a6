#include <bench/runner/result.hpp>

#include <phoenix/bench/run.hpp>
#include <phoenix/config.hpp>

#include <bench/report/text.hpp>
#include <bench/runner/control.hpp>

#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace phoenix::bench {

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
    if (part.retransmissions) {
        made["retransmissions"] = *part.retransmissions;
    }
    if (part.bytes_per_delivery) {
        made["bytes_per_delivery"] = *part.bytes_per_delivery;
    }
    return made;
}

/// Adds the retransmissions and the per-message costs to the description of a machine.
json::object with_costs(json::object machine, const sample& done, std::uint64_t messages) {
    if (done.retransmissions) {
        machine["retransmissions"] = *done.retransmissions;
    }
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

std::string describe_traffic(const plan& wanted, const workload& about) {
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
        text.append(", encryption ").append(links.authenticates_frames ? "on" : "off");
    }
    text.append(", compression ").append(links.compression);
    text += wanted.has_json_values ? ". Values are compressible JSON, and count as payload after compression."
                                   : ". Values are random.";
    if (wanted.has_objects() && wanted.type != nullptr) {
        const bool has_payloads = static_cast<bool>(wanted.type->read_payload);
        text += fmt::format(" The type is {}{}.", wanted.type->name,
                            has_payloads ? "" : ", and its writes may use only a part of each value");
        if (wanted.has_writers()) {
            text += has_payloads
                        ? " Each value starts with 16 bytes of sequence number and time."
                        : " Each write also sets a second object to 16 bytes of sequence number and time.";
        }
    }
    if (!about.remark.empty()) {
        text.append(" ").append(about.remark);
    }
    return text;
}

std::string describe_cpu_use(std::string_view side, const json::object& machine) {
    std::string text;
    if (const json::value* const cpu = machine.if_contains("pinned_cpu")) {
        text += fmt::format(" The {} is pinned to CPU {}.", side, printable(json::serialize(*cpu)));
    }
    if (const json::value* const us = machine.if_contains("busy_poll_us")) {
        text += fmt::format(" The {} busy-polls for {} us.", side, printable(json::serialize(*us)));
    }
    return text;
}

/// Returns the number of messages of which at most 1 % may be missing. A closed loop sends nothing more once it has
/// stalled, so only its messages in flight can be missing.
std::uint64_t messages_at_stake(const result& test) noexcept {
    const plan& wanted = test.wanted;
    return wanted.is_open_loop() ? test.latencies_ns.count() : wanted.parallel * wanted.pipeline;
}

bool has_lost_too_many(const result& test) noexcept {
    return test.missing * 100 > messages_at_stake(test);
}

} // namespace

std::optional<std::uint64_t> activity::retransmissions() const noexcept {
    if (!client.retransmissions || !server) {
        return client.retransmissions;
    }
    return *client.retransmissions + server->retransmissions.value_or(0);
}

activity operator-(const activity& later, const activity& earlier) noexcept {
    activity between{later.client - earlier.client, std::nullopt};
    if (later.server && earlier.server) {
        between.server = *later.server - *earlier.server;
    }
    return between;
}

double result::bits_per_s(const activity& part) const noexcept {
    // In a cluster, each write arrives at all nodes but one. A Redis-compatible server may have other clients.
    const std::uint64_t receivers = std::max<std::uint64_t>(wanted.servers - 1, 1);
    const std::uint64_t at_server = about.answer != nullptr && part.server
                                        ? part.server->received_bytes / receivers
                                        : part.client.sent_bytes;
    const std::uint64_t arrived = std::max(part.client.received_bytes, at_server);
    // Fewer bytes arrive than the messages have if they are compressed, or if a request of `resp` contains no value.
    const std::uint64_t bytes =
        about.has_latency ? std::min(part.messages() * wanted.bytes, arrived) : arrived;
    // The payload of a cluster is that of one link: a node does not receive the writes of its own writers.
    const auto nodes = static_cast<double>(wanted.servers);
    const double share = wanted.servers > 1 && wanted.parallel >= wanted.servers ? (nodes - 1) / nodes : 1;
    constexpr double bits = 8;
    return static_cast<double>(bytes) * share * bits / part.seconds();
}

std::optional<std::string> result::failure() const {
    if (!about.has_latency && wanted.has_messages_in(total.seconds()) && bits_per_s(total) == 0) {
        return "no data has arrived: " + stall_advice(wanted);
    }
    if (!has_lost_too_many(*this)) {
        return std::nullopt;
    }
    const std::uint64_t all = messages_at_stake(*this);
    return fmt::format("{} % of the {}{} did not arrive ({} of {}): lower the load, or {}",
                       short_number(100 * static_cast<double>(missing) / static_cast<double>(all)),
                       about.unit, wanted.is_open_loop() ? "" : " in flight", count(missing), count(all),
                       stall_advice(wanted));
}

bool result::is_overloaded() const noexcept {
    // Neither sign is enough alone. Random arrivals can fall short of the rate, and a long link holds many messages.
    constexpr double tolerance = 0.05;
    const double planned = wanted.rate * total.seconds();
    const auto finished = static_cast<double>(total.messages() + total.client.overwritten);
    return has_lost_too_many(*this) ||
           std::min(planned - finished, static_cast<double>(overdue + missing)) > tolerance * planned;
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
    return describe_traffic(wanted, about) + describe_cpu_use("client", client_machine) +
           describe_cpu_use("server", server_machine);
}

json::object result::to_json() const {
    const std::uint64_t messages = total.messages();
    json::object made;
    if (const std::optional<std::string> reason = failure()) {
        made["failure"] = *reason;
    }
    made.insert({{"program", "phoenix-bench " PHOENIX_VERSION_STRING},
                 {"started", started},
                 {"workload", about.name},
                 {"target", target},
                 {"loop", wanted.is_open_loop() ? "open" : "closed"}});
    json::object options = wanted.to_json();
    options.erase("workload");
    made["options"] = std::move(options);
    made["settings"] = settings();
    made["unit"] = about.unit;
    made["totals"] = json::object{{"messages", messages},
                                  {"seconds", total.seconds()},
                                  {"messages_per_s", messages_per_s()},
                                  {"bits_per_s", bits_per_s(total)},
                                  {"overwritten", total.client.overwritten},
                                  {"overdue", overdue},
                                  {"missing", missing}};
    if (about.has_latency) {
        if (latencies_ns.count() > 0) {
            made["latency_us"] = summary_of(latencies_ns);
        }
        made["histogram_ns"] = buckets_of(latencies_ns);
    }
    if (const std::optional<time_summary> late = total.lateness()) {
        made["lateness_us"] = {
            {"p50", in_us(late->p50_ns)}, {"p99", in_us(late->p99_ns)}, {"max", in_us(late->max_ns)}};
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

} // namespace phoenix::bench
