// phoenix-peer: a node that serves stock Redis clients.
#include <phoenix/config.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/backup/backup_directory.hpp>
#include <resp/commands/command.hpp>
#include <resp/commands/executor.hpp>
#include <resp/commands/heap.hpp>
#include <resp/commands/operation_commands.hpp>
#include <resp/config/log_sink.hpp>
#include <resp/config/options.hpp>
#include <resp/config/prefix_file.hpp>
#include <resp/server/crash_report.hpp>
#include <resp/server/descriptor_limit.hpp>
#include <resp/server/health_monitor.hpp>
#include <resp/server/metrics_server.hpp>
#include <resp/server/program_metrics.hpp>
#include <resp/server/server.hpp>
#include <resp/server/systemd.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <filesystem>
#include <functional>
#include <iostream>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include <unistd.h>

namespace {

using namespace resp;

class node_cluster final : public cluster {
public:
    node_cluster(net::loop& here, replication::node& node, const raft_frontend& consensus,
                 const placed_keys* placed)
        : loop_(here), node_(node), consensus_(consensus), placed_(placed), started_(here.now()),
          readiness_(here, node) {
        heap_.set(node.admin().options().memory_max);
        replication::unstable::set_memory_gauge(node_, [this] { return used_memory(); });
    }

    node_cluster(const node_cluster&) = delete;
    node_cluster& operator=(const node_cluster&) = delete;

    ~node_cluster() override { replication::unstable::set_memory_gauge(node_, {}); }

    [[nodiscard]] std::vector<node_id> absent_members() const override {
        return node_.admin().absent_members();
    }

    void log(net::log_level level, std::string_view event, std::string_view message) override {
        loop_.log(level, "resp.server", event, message);
    }

    [[nodiscard]] replication::node_status status() const override { return node_.status(); }

    [[nodiscard]] replication::node_status brief_status() const override {
        return node_.status(replication::status_scope::brief);
    }

    [[nodiscard]] replication::cluster_lag lag() const override { return node_.admin().lag(); }

    [[nodiscard]] std::vector<replication::logged_update> recent_updates(std::size_t count) const override {
        return node_.admin().recent_updates(count);
    }

    [[nodiscard]] replication::update_log& updates() noexcept override {
        return replication::unstable::updates(node_);
    }

    void cut(node_id node) override { replication::testing::cut(node_, node); }

    void heal(node_id node) override { replication::testing::heal(node_, node); }

    void repair_now() override { node_.admin().repair_now(); }

    bool repair_now(node_id peer) override { return node_.admin().repair_now(peer); }

    bool dial(const std::string& address) override { return node_.admin().dial(address); }

    bool stop_dialling(std::string_view address) override { return node_.admin().stop_dialling(address); }

    [[nodiscard]] replication::write_mark mark() override { return node_.mark(); }

    [[nodiscard]] replication::causal_token token() override { return node_.token(); }

    [[nodiscard]] net::nanoseconds uptime() const override { return loop_.now() - started_; }

    [[nodiscard]] bool is_loading() const noexcept override { return !has_rejoined_ || node_.is_loading(); }

    [[nodiscard]] std::string describe_loading() const override {
        if (node_.admin().is_banned()) {
            return "this peer was removed for good: restart it with an empty directory to join again";
        }
        if (consensus_.is_outside_list()) {
            return "this peer is not in the member list: it has left, or has not joined yet";
        }
        if (const std::string why = node_.admin().loading_obstacle(); !why.empty()) {
            // Some clients know this error by its usual text.
            return cluster::describe_loading() + ": " + why;
        }
        return cluster::describe_loading();
    }

    [[nodiscard]] bool may_have_consensus_keys() const override { return consensus_.may_have_keys(); }

    [[nodiscard]] std::size_t used_memory() override {
        return heap_.measure(replication::unstable::buffers(node_).bytes());
    }

    void set_memory_max(std::size_t bytes) override {
        node_.admin().set_memory_max(bytes);
        heap_.set(bytes);
    }

    [[nodiscard]] heap_limit& heap() noexcept { return heap_; }

    [[nodiscard]] health_monitor& health() noexcept { return health_; }

    void measure_turns(net::histogram* into) override { loop_.measure_turns(into); }

    [[nodiscard]] std::shared_ptr<replication::presence_registry> rooms() override {
        return replication::unstable::rooms(node_);
    }

    [[nodiscard]] replication::pubsub* channels() override { return &node_.channels(); }

    [[nodiscard]] std::string describe_group() const override { return consensus_.describe(); }

    [[nodiscard]] std::string describe_placement() const override { return placed_->describe(); }

    /// Returns null if the keyspace of the placed keys is not open.
    [[nodiscard]] const placed_keys* placed() const noexcept { return placed_; }

    /// Returns the reason why this peer should get no clients, or an empty text.
    [[nodiscard]] std::string obstacle() {
        if (const replication::readiness now = readiness_.check(); !now.is_ready()) {
            return to_string(now);
        }
        return is_loading() ? "loading" : "";
    }

    /// Keeps this peer loading until it has its votes. Operators replace the next peer once this one answers PING.
    [[nodiscard]] net::task<> rejoin() {
        try {
            co_await node_.caught_up();
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::stopping) {
                throw;
            }
            co_return;
        }
        co_await node_.admin().until_rejoined();
        has_rejoined_ = true;
    }

private:
    net::loop& loop_;
    replication::node& node_;
    const raft_frontend& consensus_;
    const placed_keys* placed_;
    net::monotonic_time started_;
    replication::readiness_probe readiness_;
    heap_limit heap_;
    health_monitor health_{loop_, node_};
    bool has_rejoined_ = false;
};

class node_clock final : public expiry_clock {
public:
    node_clock(net::loop& here, const replication::node& node) : loop_(here), node_(node) {}

    [[nodiscard]] unix_milliseconds now() const override { return node_.cluster_time() / 1000; }

    [[nodiscard]] unix_milliseconds stable_time() const override {
        return node_.admin().stable_time() / 1000;
    }

    [[nodiscard]] unix_milliseconds wall_time() const override {
        const auto since_1970 = loop_.wall_now().time_since_epoch();
        return static_cast<unix_milliseconds>(
            std::chrono::duration_cast<std::chrono::milliseconds>(since_1970).count());
    }

private:
    net::loop& loop_;
    const replication::node& node_;
};

/// Deletes expired keys, a few at a time, until it is stopped.
net::task<> sweep_expired(net::loop* here, replication::node* node, keyspace* keys) {
    constexpr auto pause = std::chrono::milliseconds(100);
    for (;;) {
        const bool is_short = replication::unstable::is_memory_short(*node);
        net::monotonic_time due = net::later(here->now(), pause);
        if (keys->sweep(is_short)) {
            // Sleeps to let clients be served. With net::yield(), this task could resume before sockets are polled.
            due = net::later(here->now(), net::nanoseconds(1));
        } else if (is_short && keys->expired() > 0 && keys->next_deadline() <= keys->clock().now()) {
            due = std::min(due, replication::unstable::hurry_stable_time(*node));
        }
        co_await net::sleep_until(due);
    }
}

/// Serves clients until the task is stopped. Then closes the listeners, so that new clients go to another peer.
net::task<> serve_until_stopped(client_ports* doors, executor* run, replication::node* node,
                                raft_frontend* consensus, const placed_keys* placed, server_options clients) {
    struct closed_at_end {
        client_ports& doors;

        ~closed_at_end() { doors.close(); }
    };

    const closed_at_end closing{*doors};
    const tls_doors secure = doors->secure();
    co_await serve_clients(doors->plain(), *run, *node, clients, consensus, secure, placed);
}

net::task<> run_all(net::scope& children, replication::node* node, client_ports* doors, executor* run,
                    net::loop* here, raft_frontend* consensus, node_cluster* around, server_options clients) {
    children.spawn(node->run());
    children.spawn(around->health().run());
    children.spawn(around->rejoin());
    children.spawn(notify_systemd(std::bind_front(&node_cluster::obstacle, around)));
    children.spawn(release_free_memory(here, &replication::unstable::objects(*node),
                                       &replication::unstable::buffers(*node)));
    children.spawn(around->heap().run(here, &replication::unstable::buffers(*node)));
    children.spawn(sweep_expired(here, node, &run->keys()));
    children.spawn(doors->watch_certificates());
    children.spawn(serve_until_stopped(doors, run, node, consensus, around->placed(), clients));
    co_await children.join();
}

/// Starts `server` if --metrics was given.
net::task<> serve_metrics(net::loop* here, replication::node* node, node_cluster* around,
                          const peer_options* options, net::cpu_set cpus,
                          std::optional<metrics_server>* server) {
    if (const std::optional<net::endpoint> address = options->metrics) {
        const auto open = [&] {
            const auto obstacle = std::bind_front(&node_cluster::obstacle, around);
            const metrics_server& started =
                server->emplace(*here, node->admin().metrics(), obstacle, around->health(), *address, cpus);
            options->announce(net::log_level::info, "metrics_started",
                              "metrics at http://" + started.local_endpoint().to_string() +
                                  "/metrics, and the status page at /");
        };
        co_await net::until_free(open);
    }
}

/// Lowers the limits on clients and TLS handshakes until the process has enough descriptors for both.
void fit_into_descriptors(server_options& limits, bool has_tls) {
    const std::size_t wanted = limits.clients_max + (has_tls ? limits.handshakes_max : 0);
    std::size_t room = make_room_for_clients(wanted);
    if (has_tls && room < wanted) {
        limits.handshakes_max = std::clamp<std::size_t>(room / 4, 1, limits.handshakes_max);
        room -= limits.handshakes_max;
    }
    limits.clients_max = std::clamp<std::size_t>(room, 1, limits.clients_max);
}

/// `cpus` is the CPU affinity that the process had before --cpu was applied.
net::task<> peer(net::loop& here, peer_options options, net::cpu_set cpus) {
    replication::type_registry types;
    add_redis_value(types, options.durability);
    if (!options.data.empty()) {
        std::filesystem::create_directories(options.data);
    }
    std::optional<replication::node> opened;
    client_ports doors(options.ports);
    const auto open = [&] {
        if (!opened) {
            opened.emplace(here, types, options.to_node_options());
        }
        doors.open(here, client_listener_options(options.client_keepalive));
    };
    co_await net::until_free(open);
    replication::node& node = *opened;
    if (!options.data.empty()) {
        const std::string flags = node.admin().options().shared_settings;
        co_await expect_same_prefixes(options.data, flags);
    }
    const raft::kv consensus_keys = node.open_kv("keys");
    if (options.bootstrap_expect == 0) {
        consensus_keys.group().follow_members(0); // the operator chooses the members, with PHOENIX.RAFT
    }
    backup_directory backups(here, node, options.backups, options.data);
    raft_frontend consensus(node, consensus_keys, options.consensus_prefixes, backups,
                            node.admin().members());
    std::optional<placed_keys> placed;
    if (options.placed.is_enabled()) {
        placed.emplace(here, node, options.placed);
    }
    node_cluster around(here, node, consensus, placed ? &*placed : nullptr);
    const node_clock clock(here, node);
    keyspace keys(replication::unstable::objects(node), clock);
    executor run(keys, around,
                 {.strict_nx = options.strict_nx,
                  .memory_max = options.memory_max,
                  .multi_bytes_max = options.multi_bytes_max,
                  .consensus_prefixes = options.consensus_prefixes,
                  .placed_prefixes = options.placed.prefixes});
    if (placed) {
        placed->run_requests_with(run);
    }
    run.access().configure(options.access);
    replication::set_client_handler<redis_value>(node,
                                                 [&run](const auto& write) { run_client_write(run, write); });
    options.announce(net::log_level::info, "started",
                     fmt::format("node {}, incarnation {}, driver {}; listens for peers: {}, for clients: {}",
                                 options.id, node.self().incarnation, here.driver_name(),
                                 to_string(node.status().listens), doors.describe()));
    if (const std::optional<memory_choice>& chosen = options.default_memory) {
        options.announce(chosen->level, "memory_limit", chosen->reason);
    }
    const std::size_t clients_wanted = options.clients.clients_max;
    fit_into_descriptors(options.clients, !options.ports.tls.empty());
    if (options.clients.clients_max < clients_wanted) {
        here.log(net::log_level::warning, "resp.server", "few_descriptors",
                 fmt::format("serving at most {} clients instead of {}: raise RLIMIT_NOFILE (ulimit -n)",
                             options.clients.clients_max, clients_wanted));
    }
    if (options.peers.empty()) {
        constexpr auto margin = std::chrono::seconds(1);
        options.clients.opening_max = replication::node_tuning().loading.links_max_beside_open + margin;
    }
    const replication::telemetry::registration own_metrics = add_program_metrics(node.admin().metrics(), run);
    std::optional<metrics_server> metrics;
    co_await serve_metrics(&here, &node, &around, &options, cpus, &metrics);
    co_await net::with_scope(&run_all, &node, &doors, &run, &here, &consensus, &around, options.clients);
}

/// Logs the loop's tasks on each SIGUSR1.
net::task<> log_tasks_on_signal(net::loop* here) {
    const std::vector<int> signals{SIGUSR1};
    for (;;) {
        co_await net::until_signal(signals);
        std::istringstream dump(here->dump_tasks());
        // The lines go straight to the sink, since the rate limiter would drop most of them.
        for (std::string line; std::getline(dump, line);) {
            here->options().log.sink(
                {net::log_level::info, "resp.server", line, here->wall_now(), "task_dump"});
        }
    }
}

/// Scales the memory that `used_memory` does not count, or that each connection takes, to the limit.
void fit_into_memory(net::loop_options& settings, std::size_t memory_max) {
    // Clients that wait for memory keep their receive buffers.
    const std::size_t affordable = std::bit_floor(memory_max / 32 / settings.receive_buffer_bytes);
    settings.receive_buffers =
        static_cast<std::uint32_t>(std::min<std::size_t>(settings.receive_buffers, affordable));
    if (memory_max < std::size_t{128} << 20) {
        settings.write_block_bytes =
            32 * 1024; // the server's writes of 8 KiB need a block of four times that size
    }
}

int run_program(peer_options options) {
    // The program must not end if it logs to a closed pipe.
    (void)std::signal(SIGPIPE, SIG_IGN);
    // A peer must survive the SIGHUP that is sent when its terminal closes or its logs are rotated.
    (void)std::signal(SIGHUP, SIG_IGN);

    net::loop_options settings;
    settings.driver = options.driver;
    settings.busy_poll = options.busy_poll;
    settings.cpu = options.cpu;
    if (options.memory_max != 0) {
        fit_into_memory(settings, options.memory_max);
    }
    settings.log.level = options.log;
    settings.log.sink = make_log_sink(options.logs_json, options.id);
    net::loop here(settings);
    // Clients choose the keys, so the hash function needs a secret seed.
    std::uint64_t seed = 0;
    here.random_bytes(std::as_writable_bytes(std::span(&seed, 1)));
    crdt::seed_hashes(seed);
    // Spawned, so that its failure does not end the peer: until_signal() throws if no descriptor is left.
    here.spawn(log_tasks_on_signal(&here));
    here.run(
        net::when_any(net::until_signal(), peer(here, std::move(options), net::cpu_set::of_this_thread())));
    return 0;
}

} // namespace

#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define PHOENIX_PEER_UNDER_TSAN
#endif
#endif

// Sanitizers bring their own operators, and their own reports on crashes.
#if PHOENIX_UNDER_ASAN || defined(__SANITIZE_THREAD__) || defined(PHOENIX_PEER_UNDER_TSAN)
constexpr bool is_sanitized = true;
#else
constexpr bool is_sanitized = false;

// The forms for arrays and without exceptions call these.
void* operator new(std::size_t bytes) {
    return resp::allocate_counted(bytes);
}

void operator delete(void* block) noexcept {
    resp::free_counted(block);
}

void operator delete(void* block, std::size_t /*bytes*/) noexcept {
    resp::free_counted(block);
}
#endif

int main(int argc, char** argv) try {
    keep_standard_streams();
    parsed_options parsed = parse_options(argc, argv);
    if (parsed.exit_code) {
        return *parsed.exit_code;
    }
    try {
        if constexpr (!is_sanitized) {
            report_crashes(parsed.options.id);
        }
        return run_program(parsed.options);
    } catch (const std::exception& error) {
        parsed.options.announce(net::log_level::error, "failed", error.what());
        return 1;
    }
} catch (const std::exception& error) {

    std::cerr << "phoenix-peer: " << error.what() << '\n';
    return 1;
}
