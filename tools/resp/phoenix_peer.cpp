// phoenix-peer: a node that serves stock Redis clients.
#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/daemon.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/commands/command.hpp>
#include <resp/commands/executor.hpp>
#include <resp/commands/heap.hpp>
#include <resp/commands/member_commands.hpp>
#include <resp/commands/operation_commands.hpp>
#include <resp/config/options.hpp>
#include <resp/config/prefix_file.hpp>
#include <resp/server/descriptor_limit.hpp>
#include <resp/server/program_metrics.hpp>
#include <resp/server/server.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace resp;

class node_cluster final : public cluster {
public:
    node_cluster(const replication::daemon_context& daemon, const raft_frontend& consensus,
                 const placed_keys* placed)
        : loop_(daemon.loop), node_(daemon.node), monitor_(daemon.monitor), consensus_(consensus),
          placed_(placed), started_(loop_.now()) {
        heap_.set(node_.admin().options().memory_max);
        replication::unstable::set_memory_gauge(node_, [this] { return used_memory(); });
    }

    node_cluster(const node_cluster&) = delete;
    node_cluster& operator=(const node_cluster&) = delete;

    ~node_cluster() override { replication::unstable::set_memory_gauge(node_, {}); }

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

    [[nodiscard]] bool is_loading() const noexcept override {
        return !monitor_.has_rejoined() || node_.is_loading();
    }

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

    void measure_turns(net::histogram* into) override { loop_.measure_turns(into); }

    [[nodiscard]] std::shared_ptr<replication::presence_registry> rooms() override {
        return replication::unstable::rooms(node_);
    }

    [[nodiscard]] replication::pubsub* channels() override { return &node_.channels(); }

    [[nodiscard]] std::string describe_group() const override { return consensus_.describe(); }

    [[nodiscard]] std::string describe_placement() const override { return placed_->describe(); }

private:
    net::loop& loop_;
    replication::node& node_;
    const replication::node_monitor& monitor_;
    const raft_frontend& consensus_;
    const placed_keys* placed_;
    net::monotonic_time started_;
    heap_limit heap_;
};

class node_clock final : public expiry_clock {
public:
    node_clock(net::loop& here, replication::node& node) : loop_(here), node_(node) {}

    [[nodiscard]] unix_milliseconds now() const override { return node_.cluster_time() / 1000; }

    [[nodiscard]] unix_milliseconds stable_time() const override {
        return replication::unstable::expiry_time(node_) / 1000;
    }

    [[nodiscard]] unix_milliseconds complete_time() const override {
        return node_.admin().stable_time() / 1000;
    }

    [[nodiscard]] unix_milliseconds wall_time() const override {
        const auto since_1970 = loop_.wall_now().time_since_epoch();
        return static_cast<unix_milliseconds>(
            std::chrono::duration_cast<std::chrono::milliseconds>(since_1970).count());
    }

private:
    net::loop& loop_;
    replication::node& node_;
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

/// The server for Redis clients. It lives until its node has stopped, since other peers may send it requests until then.
class gateway {
public:
    gateway(const replication::daemon_context& daemon, peer_options& options)
        : loop_(daemon.loop), node_(daemon.node), announce_(daemon.announce), options_(options),
          doors_(options.ports), consensus_(node_, node_.open_kv("keys"), options.consensus_prefixes),
          placed_(options.placed.is_enabled() ? std::make_unique<placed_keys>(loop_, node_, options.placed)
                                              : nullptr),
          cluster_(daemon, consensus_, placed_.get()), clock_(loop_, node_),
          keys_(replication::unstable::objects(node_), clock_),
          executor_(keys_, cluster_,
                    {.strict_nx = options.strict_nx,
                     .memory_max = node_.admin().options().memory_max,
                     .multi_bytes_max = options.multi_bytes_max,
                     .consensus_prefixes = options.consensus_prefixes,
                     .placed_prefixes = options.placed.prefixes}),
          metrics_(add_program_metrics(node_.admin().metrics(), executor_)) {
        if (node_.admin().options().bootstrap_expect == 0) {
            consensus_group().follow_members(0); // the operator chooses the members
        }
        if (placed_) {
            placed_->run_requests_with(executor_);
        }
        executor_.access().configure(options.access);
        replication::set_client_handler<redis_value>(
            node_, [this](const auto& write) { run_client_write(executor_, write); });
    }

    [[nodiscard]] raft::group consensus_group() const { return consensus_.keys().group(); }

    /// Binds the addresses for clients. Throws if one is in use, and may then be called again.
    void open() {
        doors_.open(loop_, client_listener_options(options_.client_keepalive));
        server_options& clients = options_.clients;
        const std::size_t wanted = clients.clients_max;
        fit_into_descriptors(clients, !options_.ports.tls.empty());
        if (clients.clients_max < wanted) {
            cluster_.log(
                net::log_level::warning, "few_descriptors",
                fmt::format("serving at most {} clients instead of {}: raise RLIMIT_NOFILE (ulimit -n)",
                            clients.clients_max, wanted));
        }
        if (node_.admin().options().peers.empty()) {
            constexpr auto margin = std::chrono::seconds(1);
            clients.opening_max = replication::node_tuning().loading.links_max_beside_open + margin;
        }
    }

    [[nodiscard]] static net::task<> run(net::scope& children, gateway* self) {
        crdt::buffer_allocator* const buffers = &replication::unstable::buffers(self->node_);
        children.spawn(
            release_free_memory(&self->loop_, &replication::unstable::objects(self->node_), buffers));
        children.spawn(self->cluster_.heap().run(&self->loop_, buffers));
        children.spawn(sweep_expired(&self->loop_, &self->node_, &self->keys_));
        children.spawn(self->doors_.watch_certificates());
        children.spawn(self->serve());
        co_await children.join();
    }

private:
    /// Serves clients until the task is stopped. Then closes the listeners, so that new clients go to another peer.
    [[nodiscard]] net::task<> serve() {
        const replication::scope_exit closing([this] { doors_.close(); });
        announce_(net::log_level::info, "clients_started", "listens for clients: " + doors_.describe());
        const tls_doors secure = doors_.secure();
        co_await serve_clients(doors_.plain(), executor_, node_, options_.clients, &consensus_, secure,
                               placed_.get());
    }

    net::loop& loop_;
    replication::node& node_;
    const decltype(replication::daemon_context::announce) announce_;
    peer_options& options_;
    client_ports doors_;
    raft_frontend consensus_;
    const std::unique_ptr<placed_keys> placed_;
    node_cluster cluster_;
    const node_clock clock_;
    keyspace keys_;
    executor executor_;
    const replication::telemetry::registration metrics_;
};

/// The state that the hooks of the daemon share.
struct peer_program {
    [[nodiscard]] std::unique_ptr<replication::node> make_node(net::loop& here,
                                                               replication::node_options settings) {
        settings.raft_members.emplace().before_leaving = [this](net::nanoseconds /*timeout*/) {
            return find_needed_vote(server->consensus_group());
        };
        replication::type_registry types;
        add_redis_value(types, options.durability);
        return std::make_unique<replication::node>(here, types, settings);
    }

    [[nodiscard]] net::task<std::shared_ptr<void>> prepare(replication::daemon_context& daemon) {
        const replication::node_options& settings = daemon.node.admin().options();
        const auto made = std::make_shared<gateway>(daemon, options);
        const auto open = [&] {
            made->open();
        };
        co_await net::until_free(open);
        if (!settings.directory.empty()) {
            co_await expect_same_prefixes(settings.directory, settings.shared_settings);
        }
        server = made.get();
        co_return made;
    }

    peer_options options;
    /// Set before the node runs.
    gateway* server = nullptr;
};

} // namespace

#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define PHOENIX_PEER_UNDER_TSAN
#endif
#endif

// Sanitizers bring their own operators.
#if !PHOENIX_UNDER_ASAN && !defined(__SANITIZE_THREAD__) && !defined(PHOENIX_PEER_UNDER_TSAN)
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

int main(int argc, char** argv) {
    peer_program program;
    replication::daemon_options daemon{.name = "phoenix-peer",
                                       .description =
                                           "a replicated in-memory key-value server for Redis clients",
                                       .make_node = std::bind_front(&peer_program::make_node, &program),
                                       .prepare = std::bind_front(&peer_program::prepare, &program)};
    add_peer_flags(daemon, program.options);
    return replication::run_daemon(argc, argv, std::move(daemon), [&program](replication::node& /*node*/) {
        return net::with_scope(&gateway::run, program.server);
    });
}
