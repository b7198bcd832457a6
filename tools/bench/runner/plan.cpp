#include <bench/runner/plan.hpp>

#include <phoenix/bench/run.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/options.hpp>

#include <bench/report/text.hpp>

#include <boost/json/value_from.hpp>
#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <stdexcept>
#include <string_view>

namespace phoenix::bench {

namespace {

constexpr double week_seconds = 7 * 24 * 3600;
/// At much lower rates, the due times of messages would overflow.
constexpr double rate_min = 0.001;
constexpr double rate_max = 1e9;
constexpr std::uint64_t servers_max = 256;
constexpr std::uint64_t parallel_max = 10'000;
constexpr std::uint64_t bytes_max = 16 << 20;
constexpr std::uint64_t objects_max = 10'000'000;
constexpr std::uint64_t pipeline_max = 10'000;
/// Limit on the data that a server keeps in memory: one message per connection, or all objects.
constexpr std::uint64_t total_bytes_max = std::uint64_t{4} << 30;

void expect(bool valid, std::string_view what, std::string_view expected, const std::string& found) {
    if (!valid) {
        throw std::runtime_error(std::string(what).append(": expected ").append(expected).append(", found ") +
                                 found);
    }
}

plan read_fields(const boost::json::object& from) {
    plan made;
    try {
        made.workload = boost::json::value_to<std::string>(from.at("workload"));
        made.seconds = from.at("seconds").to_number<double>();
        made.omit = from.at("omit").to_number<double>();
        made.parallel = from.at("parallel").to_number<std::uint64_t>();
        made.bytes = from.at("bytes").to_number<std::uint64_t>();
        made.rate = from.at("rate").to_number<double>();
        made.objects = from.at("objects").to_number<std::uint64_t>();
        made.pipeline = from.at("pipeline").to_number<std::uint64_t>();
        made.has_even_arrivals = made.is_open_loop() && from.at("arrivals") == "even";
        made.is_reverse = from.contains("reverse");
        made.has_json_values = from.contains("json_values");
        if (made.workload == "cluster") {
            made.servers = from.at("servers").to_number<std::uint64_t>();
        }
        if (made.has_nodes()) {
            made.links = {.uses_tls = from.at("tls").as_bool(),
                          .authenticates_frames = from.at("frame_authentication").as_bool(),
                          .compression = boost::json::value_to<std::string>(from.at("compression"))};
        }
    } catch (const std::exception& e) {
        throw std::runtime_error(fmt::format("{}{}): use the same version on both machines",
                                             "expected a test as phoenix-bench " PHOENIX_VERSION_STRING
                                             " describes it, found one with a missing or invalid field (",
                                             e.what()));
    }
    return made;
}

} // namespace

void plan::validate() const {
    expect(seconds >= 0 && seconds <= week_seconds, "--time", "0 s to a week", short_number(seconds) + " s");
    expect(omit >= 0 && omit <= week_seconds, "--omit", "0 s to a week", short_number(omit) + " s");
    if (workload == "cluster") {
        expect(servers >= 2 && servers <= servers_max, "--client",
               "2 to 256 servers for the workload cluster, as in A,B,C", count(servers));
    } else {
        expect(servers == 1, "--client", "one server, or the workload cluster",
               count(servers) + " servers for " + workload);
    }
    expect(parallel >= 1 && parallel <= parallel_max, "--parallel", "1 to 10,000", count(parallel));
    expect(bytes >= 1 && bytes <= bytes_max, "--length", "1 byte to 16 MiB", count(bytes) + " bytes");
    expect(parallel * bytes <= total_bytes_max, "--parallel times --length", "at most 4 GiB",
           short_bytes(static_cast<double>(parallel * bytes)));
    expect(rate == 0 || (rate >= rate_min && rate <= rate_max), "--rate",
           "0.001 to 1,000,000,000 messages per second", short_number(rate));
    const bool sends_objects = workload == "join" || workload == "converge" || workload == "repair";
    expect(!sends_objects || !is_open_loop(), "--rate",
           "no rate for the workload " + workload + " (it restarts when all objects have arrived)",
           short_number(rate) + " per second");
    expect(objects >= 1 && objects <= objects_max, "--objects", "1 to 10,000,000", count(objects));
    expect((!sends_objects && workload != "resp") || objects * bytes <= total_bytes_max,
           "--objects times --length", "at most 4 GiB", short_bytes(static_cast<double>(objects * bytes)));
    expect(pipeline >= 1 && pipeline <= pipeline_max, "--pipeline", "1 to 10,000", count(pipeline));
    expect(pipeline == 1 || workload == "ping" || has_writers() || workload == "resp", "--pipeline",
           "the workload ping, delta, cluster or resp", workload);
    // The server makes all these writes without a pause.
    const std::uint64_t burst_bytes = parallel * pipeline * std::max<std::uint64_t>(bytes, 16);
    expect(pipeline == 1 || !has_writers() || burst_bytes <= bytes_max,
           "--parallel times --pipeline times --length", "at most 16 MiB",
           short_bytes(static_cast<double>(burst_bytes)));
    expect(!has_json_values || has_writers() || workload == "join", "--json-values",
           "the workload delta, cluster or join", workload);
    expect(!is_reverse || workload == "stream", "--reverse",
           "the workload stream (for the others, run -s on this machine and -c on the other)", workload);
    expect(!login.uses_tls || workload == "resp", "--tls",
           has_nodes() ? "the workload resp (nodes use TLS with --node-certificate)" : "the workload resp",
           workload);
    expect(has_nodes() || links == link_settings(),
           "--node-certificate, --frame-authentication and --compression",
           "a workload with nodes, such as delta", workload);
    expect(phoenix::replication::link_compression_of(links.compression).has_value(), "--compression",
           "auto, none, zlib, lz4, snappy or zstd", printable(links.compression));
    expect(pipeline == 1 || !is_open_loop(), "--pipeline", "no --rate", short_number(rate) + " per second");
}

boost::json::object plan::to_json() const {
    boost::json::object made{{"workload", workload}, {"seconds", seconds},  {"omit", omit},
                             {"parallel", parallel}, {"bytes", bytes},      {"rate", rate},
                             {"objects", objects},   {"pipeline", pipeline}};
    if (is_open_loop()) {
        made["arrivals"] = has_even_arrivals ? "even" : "random";
    }
    if (is_reverse) {
        made["reverse"] = true;
    }
    if (workload == "resp") {
        made["commands"] = boost::json::value_from(commands);
    }
    if (workload == "cluster") {
        made["servers"] = servers;
    }
    if (has_nodes()) {
        made["tls"] = links.uses_tls;
        made["frame_authentication"] = links.authenticates_frames && !links.uses_tls;
        made["compression"] = links.compression;
    }
    if (has_objects() && type != nullptr) {
        made["type"] = type->name;
    }
    if (has_json_values) {
        made["json_values"] = true;
    }
    if (login.uses_tls) {
        made["tls"] = true;
    }
    return made;
}

plan plan::from_json(const boost::json::object& from) {
    plan made = read_fields(from);
    made.validate();
    return made;
}

} // namespace phoenix::bench
