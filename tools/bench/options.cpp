#include <bench/options.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/tls/context.hpp>

#include "daemon/command_line.hpp"
#include "daemon/number_options.hpp"
#include <bench/runner/server_group.hpp>
#include <bench/workloads/workload.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <limits>
#include <set>
#include <stdexcept>
#include <system_error>

#include <CLI/CLI.hpp>

namespace phoenix::bench {

namespace {

namespace cli = replication::detail;

/// Options that are converted after parsing, for example because their defaults depend on the workload.
struct given_options {
    std::string host;
    std::string listen = "::";
    std::optional<std::uint16_t> port;
    std::optional<double> seconds;
    std::optional<double> omit;
    std::optional<std::uint64_t> bytes;
    double rate = 0;
    std::string arrivals;
    double p99_us = 1000;
    std::chrono::microseconds busy_poll{0};
    std::string frame_authentication = "preferred";
    net::tls_files node_files = {.identities = std::vector<net::tls_files::identity>(1)};
    bool is_server = false;
    bool is_sweep = false;
};

/// A time with a unit, converted to microseconds. A bare number is refused, since its unit would be a guess.
struct time_with_unit {
    static constexpr const char* type_name = "TIME";

    void parse(const std::string& text, double& us) const {
        constexpr cli::real_number format{
            .expected = "a time such as 500us, 2ms or 1s", .min = 1e-3, .max = 1e6};
        const auto [digits, unit] = cli::split_unit(text);
        const double factor = unit == "us" ? 1 : unit == "ms" ? 1e3 : unit == "s" ? 1e6 : 0;
        if (factor == 0) {
            throw std::invalid_argument(fmt::format("expected {}, found '{}'", format.expected, text));
        }
        format.parse(digits, us);
        us *= factor;
    }
};

std::string workload_help(const program& self) {
    std::string text = fmt::format("What to measure (default: {}, or cluster for several servers):",
                                   self.workloads.front()->name);
    for (const workload* const each : self.workloads) {
        text.append("\n  ").append(each->name).append(": ").append(each->summary);
    }
    return text;
}

void add_options(CLI::App& app, const program& self, given_options& given, command& made) {
    app.set_version_flag("--version", "phoenix-bench " PHOENIX_VERSION_STRING);
    app.add_flag("-s,--server", given.is_server, "Wait for clients, and take part in their tests");
    app.add_option("-c,--client", given.host,
                   "Run a test against the server on this host, or against a cluster of servers")
        ->type_name("HOST[:PORT],...");
    app.add_option("workload", made.wanted.workload, workload_help(self))->type_name("");
    cli::bind_number(app, "-p,--port", given.port,
                     self.has("resp") ? "Port of the server (default: 7801, or 6379 for resp)"
                                      : "Port of the server (default: 7801)");
    app.add_option("-B,--bind", given.listen, "Address at which the server listens (default: all)");
    cli::bind_number(
        app, "-t,--time", given.seconds,
        "Seconds to measure; 0 measures until Ctrl-C (default: 10, or 1 for each step of a sweep)",
        cli::real_number{});
    cli::bind_number(app, "-O,--omit", given.omit,
                     "Seconds to run before the measurement (default: 1; 0.2 for each step of a sweep; 0 for "
                     "join, converge and repair)",
                     cli::real_number{});
    cli::bind_number(app, "-i,--interval", made.interval_s, "Seconds between two lines of output",
                     cli::real_number{})
        ->capture_default_str();
    cli::bind_number(app, "-P,--parallel", made.wanted.parallel,
                     "Number of concurrent connections or writers (default: 1 for each server)");
    cli::bind_number(app, "-l,--length", given.bytes,
                     "Bytes of each message, value or object; may end in K or M",
                     cli::byte_count{.kilo = 1024});
    cli::bind_number(
        app, "-b,--rate", given.rate,
        "Total rate of all connections in messages per second (for the workload stream: bits per second); "
        "may end in K, M or G. By default, each connection sends its next message after the last one is "
        "done",
        cli::rate_format);
    app.add_option("--arrivals", given.arrivals,
                   "With a rate: whether messages are due at random times (Poisson), or evenly spaced "
                   "(default: random, or even for stream)")
        ->check(CLI::IsMember({"random", "even"}));
    if (self.has("stream")) {
        app.add_flag("-R,--reverse", made.wanted.is_reverse,
                     "The server sends, and the client receives (stream)");
    }
    cli::bind_number(app, "-n,--objects", made.wanted.objects,
                     "Number of objects (join, converge, repair), or of different keys (resp)")
        ->capture_default_str();
    cli::bind_number(
        app, "--pipeline", made.wanted.pipeline,
        "Messages that each connection sends before it waits for their replies (ping, delta, cluster, resp)")
        ->capture_default_str();
    app.add_flag("--json-values", made.wanted.has_json_values,
                 "Write compressible JSON instead of random bytes (delta, cluster, join)");
    app.add_flag("-J,--json", made.as_json, "Print the result as JSON");
    app.add_option("--report", made.report, "Also write the result as an HTML report")
        ->type_name("FILE.html");
}

void add_sweep_options(CLI::App& app, given_options& given) {
    CLI::Option* const sweep = app.add_flag(
        "--sweep", given.is_sweep,
        "Raise the rate from --rate (default: 1,000) until the latency breaks away, and name the highest "
        "throughput that meets --p99");
    cli::bind_number(
        app, "--p99", given.p99_us,
        "The time within which 99 % of a sweep's messages must arrive, such as 500us (default: 1ms)",
        time_with_unit{})
        ->needs(sweep);
}

void add_loop_options(CLI::App& app, given_options& given, command& made) {
    cli::add_driver_flag(app, made.loop.driver);
    cli::bind_number(
        app, "--busy-poll", given.busy_poll,
        "Microseconds for which this process polls before it sleeps. Lowers the latency, but can "
        "use a whole CPU. Give it to the client and to the server",
        cli::whole_number{0, 1'000'000'000})
        ->capture_default_str();
    cli::bind_number(app, "-A,--cpu", made.loop.cpu, "The number of a CPU to which this process pins itself",
                     cli::whole_number{0, 1023});
}

void add_link_options(CLI::App& app, given_options& given, command& made) {
    app.add_option(
           "--frame-authentication", given.frame_authentication,
           "Encrypts and authenticates the link between the nodes if it has no TLS, unless this is off")
        ->check(CLI::IsMember({"off", "preferred", "required"}))
        ->excludes("--server")
        ->capture_default_str();
    app.add_option("--compression", made.wanted.links.compression,
                   "How the link between the nodes is compressed: auto, none, zlib, lz4, snappy or zstd")
        ->excludes("--server")
        ->capture_default_str();
    net::tls_files& files = given.node_files;
    CLI::Option* const certificate =
        app.add_option("--node-certificate", files.identities[0].certificates,
                       "A PEM file with the certificate of this side's node, for TLS");
    certificate->needs(
        app.add_option("--node-key", files.identities[0].key, "A PEM file with the key of that certificate")
            ->needs(certificate));
    certificate->needs(app.add_option("--node-authorities", files.authorities,
                                      "A PEM file with the authorities that certify nodes")
                           ->needs(certificate));
    app.add_option("--node-revocations", files.revocations, "A PEM file with their revocation lists")
        ->needs(certificate);
}

net::tls_credentials read_node_credentials(const net::tls_files& files) {
    if (files.identities[0].certificates.empty()) {
        return {};
    }
    net::loop here({.log = {.level = net::log_level::off}});
    try {
        return here.run(net::read_credentials(files));
    } catch (const std::system_error& error) {
        throw std::runtime_error(std::string("the files for --node-certificate: ") + error.what());
    }
}

void add_redis_options(CLI::App& app, command& made) {
    constexpr const char* group = "Options of resp";
    app.add_option(
           "--command", made.wanted.commands,
           "A request; may be repeated, so that the requests take turns. By default: \"SET __key__ "
           "__data__\" "
           "and \"GET __key__\".\n"
           "__key__ is one of -n random keys, the same for all requests of a turn. These keys begin with "
           "phoenix-bench: and are deleted after the test.\n"
           "__data__ is a new value of -l random bytes, and __rand_int__ a random number below -n")
        ->type_name("TEXT")
        ->allow_extra_args(false)
        ->group(group);
    // These flags have the names that redis-cli uses.
    login_settings& login = made.wanted.login;
    const auto add = [&](const char* name, std::string& value, const char* help) {
        app.add_option(name, value, help)->take_last()->group(group);
    };
    add("--password-file", login.password_file,
        "A file with the password for AUTH. By default, the variable REDISCLI_AUTH is used if it is set");
    app.add_flag("--tls", login.uses_tls, "Connect with TLS")->group(group);
    add("--cacert", login.authority_file, "With --tls: the authorities that certify the server");
    add("--cert", login.certificate_file, "With --tls: this client's certificate");
    add("--key", login.key_file, "With --tls: the private key of that certificate");
    add("--sni", login.server_name, "With --tls: the name in the server's certificate; by default, its host");
}

void add_subcommands(CLI::App& app, command& made) {
    CLI::App* const compare =
        app.add_subcommand("compare", "Compare runs saved with --json: compare before*.json vs after*.json");
    compare->add_option("files", made.files, "Files of both sides, with 'vs' between them")->required();
    compare->add_flag("-J,--json", made.as_json, "Print the comparison as JSON");
    CLI::App* const report =
        app.add_subcommand("report", "Write an HTML report from a file saved with --json");
    report->add_option("files", made.files, "RUN.json and FILE.html")->required()->expected(2);
    app.require_subcommand(0, 1);
}

bool has_port(const std::string& host) {
    return std::ranges::count(host, ':') == 1 || host.contains("]:");
}

/// Returns "HOST:PORT", with brackets around an IPv6 address.
std::string with_port(const std::string& host, std::uint16_t port) {
    const bool is_v6 = host.contains(':') && !host.starts_with('[');
    return fmt::format("{}:{}", is_v6 ? "[" + host + "]" : host, port);
}

/// Adds `port` to each server of the list that has none.
std::string with_ports(const std::string& list, std::uint16_t port) {
    std::set<std::string> seen;
    std::string addresses;
    for (const std::string& host : split_addresses(list)) {
        const std::string address = has_port(host) ? host : with_port(host, port);
        if (host.empty() || !seen.insert(address).second) {
            throw std::runtime_error(fmt::format(
                "--client: expected different servers with commas between them, found '{}'", list));
        }
        addresses.append(addresses.empty() ? "" : ",").append(address);
    }
    return addresses;
}

/// Turns the plan into the first step of a sweep.
void complete_sweep(command& made, const given_options& given, const workload& about) {
    if (!about.has_latency || about.receives_objects) {
        throw std::runtime_error(fmt::format(
            "--sweep: expected a workload with a rate and a latency, such as ping or delta, found {}",
            about.name));
    }
    made.wanted.seconds = given.seconds.value_or(1);
    made.wanted.omit = given.omit.value_or(0.2);
    made.wanted.rate = given.rate > 0 ? given.rate : 1000;
    made.p99_limit =
        std::chrono::round<net::nanoseconds>(std::chrono::duration<double, std::micro>(given.p99_us));
    if (made.wanted.is_endless()) {
        throw std::runtime_error("--time: expected more than 0 s for each step of a sweep, found 0 s");
    }
}

/// Completes the plan with the defaults of the workload.
void complete(command& made, const given_options& given, const workload& about) {
    made.wanted.bytes = given.bytes.value_or(about.default_bytes);
    made.wanted.seconds = given.seconds.value_or(made.wanted.seconds);
    made.wanted.omit = given.omit.value_or(about.default_omit_s);
    // As in iperf3, the rate of a one-way stream is given in bits.
    constexpr double bits = 8;
    made.wanted.rate =
        about.has_latency ? given.rate : given.rate / bits / static_cast<double>(made.wanted.bytes);
    if (given.is_sweep) {
        complete_sweep(made, given, about);
    }
    if (!given.arrivals.empty() && !made.wanted.is_open_loop()) {
        throw std::runtime_error("--arrivals: expected --rate or --sweep, found a closed loop");
    }
    // Random arrivals matter only for latencies. Users of iperf3 expect a stream to keep its rate in each interval.
    made.wanted.has_even_arrivals = given.arrivals.empty() ? !about.has_latency : given.arrivals == "even";
    made.loop.busy_poll = given.busy_poll;
    const std::uint16_t port = given.port.value_or(about.default_port);
    made.address = given.is_server ? with_port(given.listen, port) : with_ports(given.host, port);
    made.wanted.validate();
    if (made.wanted.parallel > about.parallel_max) {
        throw std::runtime_error(
            fmt::format("--parallel: {} supports only {}", made.wanted.workload, about.parallel_max));
    }
    constexpr double day_s = 24 * 3600;
    if (!(made.interval_s >= 0.1 && made.interval_s <= day_s)) {
        throw std::runtime_error(
            fmt::format("--interval: expected 0.1 s to a day, found {} s", made.interval_s));
    }
}

} // namespace

parsed_command parse_command(const program& self, int argc, char** argv) {
    CLI::App app(fmt::format("{0}: measures throughput and latency between machines.\n"
                             "On one machine: {0} -s. On the other: {0} -c HOST\n"
                             "For latency against throughput: {0} -c HOST --sweep --report lan.html\n"
                             "For a cluster: {0} -s on A, B and C, and {0} -c A,B,C anywhere",
                             program_invocation_short_name));
    command made;
    made.wanted.workload = self.workloads.front()->name;
    made.wanted.type = &self.type;
    given_options given;
    add_options(app, self, given, made);
    add_sweep_options(app, given);
    add_loop_options(app, given, made);
    add_link_options(app, given, made);
    if (self.has("resp")) {
        add_redis_options(app, made);
    }
    add_subcommands(app, made);
    try {
        cli::parse_command_line(app, argc, argv);
    } catch (const CLI::ParseError& e) {
        return {{}, app.exit(e) == 0 ? 0 : 2};
    }
    if (app.got_subcommand("compare")) {
        made.what = action::compare;
        return {made, std::nullopt};
    }
    if (app.got_subcommand("report")) {
        made.what = action::report;
        return {made, std::nullopt};
    }
    if (given.is_server == !given.host.empty()) {
        throw std::runtime_error("expected either -s for the server, or -c HOST for the client; see --help");
    }
    if (given.is_server && app.count("workload") > 0) {
        throw std::runtime_error(
            fmt::format("-s: expected no workload, since each client chooses one, found '{}'",
                        self.find(made.wanted.workload).name));
    }
    if (given.is_server && given.port == std::numeric_limits<std::uint16_t>::max()) {
        throw std::runtime_error("--port: expected at most 65534, since some tests also use the next port");
    }
    made.what = given.is_server ? action::serve : action::measure;
    if (given.is_server && has_port(given.listen)) {
        throw std::runtime_error(fmt::format(
            "--bind: expected a host without a port, found '{}'; set the port with --port", given.listen));
    }
    made.wanted.servers = split_addresses(given.host).size();
    if (made.wanted.servers > 1 && app.count("workload") == 0) {
        made.wanted.workload = "cluster";
    }
    if (app.count("--parallel") == 0) {
        made.wanted.parallel = made.wanted.servers;
    }
    made.wanted.credentials = read_node_credentials(given.node_files);
    made.wanted.links.uses_tls = !given.is_server && !made.wanted.credentials.identities.empty();
    made.wanted.links.authenticates_frames = given.frame_authentication != "off";
    complete(made, given, self.find(made.wanted.workload));
    return {made, std::nullopt};
}

} // namespace phoenix::bench
