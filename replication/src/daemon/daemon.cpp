#include <phoenix/replication/daemon.hpp>

#include <phoenix/crdt/strings.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/health.hpp>

#include "daemon/command_line.hpp"
#include "daemon/flag_parser.hpp"
#include "daemon/log_sink.hpp"
#include "daemon/number_options.hpp"
#include "daemon/standard_streams.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <csignal>
#include <iostream>
#include <optional>
#include <sstream>

namespace phoenix::replication {

namespace detail {

namespace {

constexpr std::string_view daemon_component = "replication.daemon";

/// Logs the loop's tasks on each SIGUSR1.
[[nodiscard]] net::task<> log_tasks_on_signal(net::loop* here) {
    const std::vector<int> signals{SIGUSR1};
    for (;;) {
        co_await net::until_signal(signals);
        std::istringstream dump(here->dump_tasks());
        // The lines go straight to the sink, since the rate limiter would drop most of them.
        for (std::string line; std::getline(dump, line);) {
            here->options().log.sink(
                {net::log_level::info, daemon_component, line, here->wall_now(), "task_dump"});
        }
    }
}

/// Runs `work`, and ends only by its exception or by cancellation.
[[nodiscard]] net::task<> then_stay(net::task<> work) {
    co_await std::move(work);
    net::event never;
    co_await never.wait();
}

/// One call of run_daemon().
class daemon_run {
public:
    daemon_run(daemon_options options, const std::function<net::task<>(node&)>& work)
        : options_(std::move(options)), work_(work),
          flags_(options_.name, options_.version, options_.description) {}

    /// Like flag_set::parse().
    [[nodiscard]] bool parse(int argc, char** argv);
    void run();
    /// Returns the exit status: `usual`, unless the node has ended with a loss of writes, which it then logs.
    [[nodiscard]] int finish(int usual) const;

    [[nodiscard]] bool is_guest() const noexcept { return options_.node.is_guest; }

    /// Needs no loop.
    void announce(net::log_level level, std::string_view event, std::string_view message) const;

private:
    void add_process_flags();
    void configure();
    void announce_notices() const;
    [[nodiscard]] net::task<> host_node(net::loop& here, net::cpu_set cpus);
    [[nodiscard]] static net::task<> run_tasks(net::scope& children, daemon_run* self,
                                               daemon_context* context);

    daemon_options options_;
    const std::function<net::task<>(node&)>& work_;
    std::string metrics_text_;
    std::optional<net::endpoint> metrics_;
    result<> stopped_;
    bool logs_json_ = false;
    std::chrono::microseconds busy_poll_ =
        std::chrono::duration_cast<std::chrono::microseconds>(options_.loop.busy_poll);
    flag_set flags_;
};

bool daemon_run::parse(int argc, char** argv) {
    options_.node.software = options_.name + ' ' + options_.version;
    // The first flag also makes this group the first one of --help.
    flags_.add(
        "--metrics", metrics_text_,
        "ADDRESS:PORT at which Prometheus can scrape /metrics, and supervisors /livez and /readyz, without "
        "authentication. A browser gets the status page there");
    if (options_.add_flags) {
        options_.add_flags(flags_);
    }
    add_node_flags(flags_, options_.node);
    add_process_flags();
    flags_.add_check([this] { configure(); });
    const bool goes_on = flags_.parse(argc, argv);
    if (!goes_on) {
        announce_notices();
    }
    return goes_on;
}

void daemon_run::announce_notices() const {
    for (const flag_set::notice& each : flags_.notices()) {
        announce(each.level, each.event, each.message);
    }
}

void daemon_run::add_process_flags() {
    using level = net::log_level;
    flags_.begin_group("Logs and diagnosis");
    flags_.add_choice("--log", options_.loop.log.level,
                      "The lowest level that is logged: trace, debug, info, warning, error or off",
                      {{"trace", level::trace},
                       {"debug", level::debug},
                       {"info", level::info},
                       {"warning", level::warning},
                       {"error", level::error},
                       {"off", level::off}});
    flags_.add_choice("--log-format", logs_json_, "text, or json for one JSON object per line",
                      {{"text", false}, {"json", true}});
    flags_.begin_group("Process");
    add_driver_flag(flag_parser::app_of(flags_), options_.loop.driver);
    flags_.add(
        "--busy-poll", busy_poll_,
        "Microseconds for which the idle peer polls for requests before it sleeps. Lowers the latency, but "
        "can use a whole CPU",
        0, 1'000'000'000);
    bind_number(flag_parser::app_of(flags_), "--cpu", options_.loop.cpu,
                "The number of a CPU to which the peer pins itself", whole_number{0, 1023});
}

void daemon_run::configure() {
    if (flags_.is_given("--metrics")) {
        metrics_ = read_address("--metrics", metrics_text_);
        if (!metrics_->is_ip()) {
            throw std::runtime_error(
                "--metrics: expected an IP address and a port, such as 127.0.0.1:9121, found " +
                metrics_text_);
        }
    }
    net::loop_options& loop = options_.loop;
    loop.busy_poll = busy_poll_;
    loop.log.sink = make_log_sink(logs_json_, options_.node.id);
    if (const std::size_t limit = options_.node.memory_max; limit != 0) {
        // The limit does not count the receive buffers.
        const std::size_t affordable =
            std::bit_floor(std::max<std::size_t>(limit / 32 / loop.receive_buffer_bytes, 1));
        loop.receive_buffers =
            static_cast<std::uint32_t>(std::min<std::size_t>(loop.receive_buffers, affordable));
    }
    if (options_.configure) {
        options_.configure(options_, flags_);
        options_.node.validate();
    }
}

void daemon_run::run() {
    report_crashes(options_.name + ' ' + options_.version, options_.node.id);
    // The program must not end if it logs to a closed pipe.
    (void)std::signal(SIGPIPE, SIG_IGN);
    // A daemon must survive the SIGHUP that is sent when its terminal closes or its logs are rotated.
    (void)std::signal(SIGHUP, SIG_IGN);
    net::loop here(options_.loop);
    // Spawned, so that its failure does not end the daemon: until_signal() throws if no descriptor is left.
    here.spawn(log_tasks_on_signal(&here));
    // The loop pins this thread only once it runs.
    here.run(net::when_any(net::until_signal(), host_node(here, net::cpu_set::of_this_thread())));
}

int daemon_run::finish(int usual) const {
    if (!stopped_) {
        announce(net::log_level::error, "writes_lost", stopped_.reason);
        return 3;
    }
    return usual;
}

net::task<> daemon_run::host_node(net::loop& here, net::cpu_set cpus) {
    if (!options_.node.directory.empty()) {
        co_await create_durable_directory(options_.node.directory);
    }
    options_.node = co_await borrow_identity(options_.node);
    std::unique_ptr<node> hosted;
    const auto open_node = [&] {
        hosted = options_.make_node ? options_.make_node(here, options_.node)
                                    : std::make_unique<node>(here, options_.node);
    };
    co_await net::until_free(open_node);
    const subscription administration = serve_administration(*hosted);
    node_monitor monitor(here, *hosted);
    std::optional<metrics_server> metrics;
    if (metrics_) {
        const auto open_metrics = [&] {
            metrics.emplace(monitor, *metrics_, cpus);
        };
        co_await net::until_free(open_metrics);
    }
    daemon_context context{here, *hosted, monitor, std::bind_front(&daemon_run::announce, this)};
    std::shared_ptr<void> prepared;
    if (options_.prepare) {
        prepared = co_await options_.prepare(context);
    }
    std::string addresses;
    for (const net::endpoint& each : hosted->status(status_scope::brief).listens) {
        addresses += (addresses.empty() ? "" : " ") + each.to_string();
    }
    announce(net::log_level::info, "started",
             fmt::format("node {}, incarnation {}, driver {}; listens for peers: {}", options_.node.id,
                         hosted->self().incarnation, here.driver_name(),
                         addresses.empty() ? "nowhere" : addresses));
    if (metrics) {
        announce(net::log_level::info, "metrics_started",
                 fmt::format("metrics at http://{}/metrics, and the status page at /",
                             metrics->local_endpoint().to_string()));
    }
    // A start that fails must log only its reason.
    announce_notices();
    // A signal cancels this task, so it gets no further than the next co_await.
    const scope_exit at_end([&] { stopped_ = stop_result(*hosted); });
    co_await net::with_scope(&run_tasks, this, &context);
}

net::task<> daemon_run::run_tasks(net::scope& children, daemon_run* self, daemon_context* context) {
    children.spawn(context->node.run(then_stay(self->work_(context->node))));
    children.spawn(context->monitor.run());
    children.spawn(notify_systemd(std::bind_front(&node_monitor::obstacle, &context->monitor)));
    co_await children.join();
}

void daemon_run::announce(net::log_level level, std::string_view event, std::string_view message) const {
    if (logs_json_) {
        const net::log_sink sink = make_log_sink(logs_json_, options_.node.id);
        sink({level, daemon_component, message, std::chrono::system_clock::now(), event});
    } else {
        std::cerr << fmt::format("{}{}: {}\n", log_priority(level), options_.name, message);
    }
}

} // namespace

} // namespace detail

int run_daemon(int argc, char** argv, daemon_options options, const std::function<net::task<>(node&)>& work) {
    PHOENIX_ASSERT(!options.name.empty() && work != nullptr, "a daemon has a name and a task");
    detail::keep_standard_streams();
    detail::daemon_run program(std::move(options), work);
    int status_of_failure = 2;
    try {
        if (program.parse(argc, argv)) {
            status_of_failure = 1;
            program.run();
        }
        return program.finish(0);
    } catch (const std::exception& e) {
        program.announce(net::log_level::error, "failed", e.what());
        const auto* const error = dynamic_cast<const std::system_error*>(&e);
        return program.finish(
            error != nullptr && error->code() == errc::banned && program.is_guest() ? 4 : status_of_failure);
    }
}

} // namespace phoenix::replication
