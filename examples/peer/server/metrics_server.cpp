#include <peer/server/metrics_server.hpp>

#include <stdexcept>

#if PHOENIX_HAS_PROMETHEUS

#include <phoenix/net/without_signals.hpp>
#include <phoenix/replication/core/scope_exit.hpp>

#include <peer/server/scrape_gate.hpp>

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include <prometheus/collectable.h>
#include <prometheus/exposer.h>
#include <prometheus/metric_family.h>
#include <sys/socket.h>
#include <unistd.h>

namespace resp {

namespace {

namespace net = phoenix::net;
namespace telemetry = phoenix::replication::telemetry;

using families = std::vector<telemetry::metric_family>;

/// How long a scrape waits for the event loop, and how long an HTTP thread waits for its client.
constexpr std::chrono::milliseconds scrape_timeout = std::chrono::seconds(2);
constexpr int http_threads = 4;

[[nodiscard]] prometheus::MetricFamily to_prometheus(const telemetry::metric_family& family) {
    using enum telemetry::metric_type;
    prometheus::MetricFamily made{family.name,
                                  family.help,
                                  family.type == counter ? prometheus::MetricType::Counter
                                  : family.type == gauge ? prometheus::MetricType::Gauge
                                                         : prometheus::MetricType::Histogram,
                                  {}};
    for (const telemetry::series& each : family.series) {
        prometheus::ClientMetric& added = made.metric.emplace_back();
        for (const telemetry::label& label : each.labels) {
            added.label.push_back({label.name, label.value});
        }
        // The serializer reads only the fields of the family's type.
        added.counter.value = added.gauge.value = added.histogram.sample_sum = each.value;
        for (const telemetry::bucket& bucket : each.buckets) {
            added.histogram.bucket.push_back({bucket.count, bucket.upper_bound});
            added.histogram.sample_count = bucket.count;
        }
    }
    return made;
}

/// Passes scrapes from the HTTP threads to the loop. At most one call is posted at a time, so a stuck loop's queue does
/// not fill up. The posted call shares ownership of the relay, since the call may run after the server is gone.
class scrape_relay final : public prometheus::Collectable, public std::enable_shared_from_this<scrape_relay> {
public:
    scrape_relay(net::loop& here, telemetry::registry& metrics) noexcept : loop_(here), metrics_(metrics) {}

    /// Called on an HTTP thread.
    [[nodiscard]] std::vector<prometheus::MetricFamily>
    Collect() const override { // NOLINT(readability-identifier-naming)
        const auto began = std::chrono::steady_clock::now();
        const std::shared_ptr<const families> answer = ask_loop();
        telemetry::metric_writer own;
        own.gauge("phoenix_loop_responsive", "0 if the event loop did not answer this scrape in time.")
            .add(answer != nullptr);
        own.gauge("phoenix_loop_response_seconds", "Time for which this scrape waited for the event loop.")
            .add(std::chrono::steady_clock::now() - began);
        std::vector<prometheus::MetricFamily> all;
        const auto append = [&all](const families& more) {
            for (const telemetry::metric_family& each : more) {
                all.push_back(to_prometheus(each));
            }
        };
        append(own.finish());
        if (answer != nullptr) {
            append(*answer);
        }
        return all;
    }

    /// Ends all use of the loop and the registry. Called on the loop's thread.
    void close() noexcept {
        const std::scoped_lock lock(mutex_);
        is_closed_ = true;
        changed_.notify_all();
    }

private:
    /// Returns null if the loop does not answer in time, or if the relay is closed.
    [[nodiscard]] std::shared_ptr<const families> ask_loop() const {
        std::unique_lock lock(mutex_);
        if (!is_closed_ && !is_posted_) {
            answer_ = nullptr;
            deadline_ = std::chrono::steady_clock::now() + scrape_timeout;
            is_posted_ = loop_.try_post([self = shared_from_this()] { self->answer(); });
        }
        // Scrapes of a stuck loop share one deadline. Otherwise their waits would add up, since prometheus-cpp calls
        // Collect() for one scrape at a time.
        changed_.wait_until(lock, deadline_, [this] { return is_closed_ || !is_posted_; });
        return is_closed_ ? nullptr : answer_;
    }

    /// Called on the loop's thread, which is the only one that writes `is_closed_`.
    void answer() const {
        std::shared_ptr<const families> collected;
        const auto deliver = [&] {
            const std::scoped_lock lock(mutex_);
            answer_ = std::move(collected);
            is_posted_ = false;
            changed_.notify_all();
        };
        try {
            collected = is_closed_ ? nullptr : std::make_shared<const families>(metrics_.collect());
        } catch (...) {
            deliver();
            throw;
        }
        deliver();
    }

    net::loop& loop_;
    telemetry::registry& metrics_;
    /// Guards the members below. They are mutable because prometheus-cpp declares Collect() const.
    mutable std::mutex mutex_;
    mutable std::condition_variable changed_;
    bool is_closed_ = false;
    mutable bool is_posted_ = false;
    mutable std::chrono::steady_clock::time_point deadline_;
    mutable std::shared_ptr<const families> answer_;
};

/// Starts an HTTP server at a free port of the loopback address.
[[nodiscard]] std::unique_ptr<prometheus::Exposer> start_exposer() {
    return std::make_unique<prometheus::Exposer>(std::vector<std::string>{
        "listening_ports", net::endpoint::loopback_v4(0).to_string(), "num_threads",
        std::to_string(http_threads), "request_timeout_ms", std::to_string(scrape_timeout.count())});
}

/// Opens a connection and closes it at once. Does not wait, and ignores errors.
void knock(const net::endpoint& address) noexcept {
    const int client = ::socket(address.data()->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (client >= 0) {
        std::ignore = ::connect(client, address.data(), address.size());
        ::close(client);
    }
}

} // namespace

struct metrics_server::running {
    running(net::loop& here, telemetry::registry& metrics)
        : relay(std::make_shared<scrape_relay>(here, metrics)), exposer(start_exposer()),
          exposed_at(
              net::endpoint::loopback_v4(static_cast<std::uint16_t>(exposer->GetListeningPorts().at(0)))) {
        exposer->RegisterCollectable(relay);
    }

    running(const running&) = delete;
    running& operator=(const running&) = delete;

    ~running() {
        gate.reset();
        relay->close();
        // civetweb 1.15 notices a stop only when a client connects, or after two seconds. So this thread keeps
        // connecting while another one stops the server.
        try {
            const net::without_signals masked;
            const std::future<void> stopped = std::async(std::launch::async, [this] { exposer.reset(); });
            while (stopped.wait_for(std::chrono::milliseconds(10)) != std::future_status::ready) {
                knock(exposed_at);
            }
        } catch (const std::system_error&) {
            exposer.reset(); // no thread is available
        }
    }

    const std::shared_ptr<scrape_relay> relay;
    std::unique_ptr<prometheus::Exposer> exposer;
    const net::endpoint exposed_at;
    std::optional<scrape_gate> gate;
};

void metrics_server::check(const net::endpoint& address) {
    if (!address.is_tcp()) {
        throw std::runtime_error(
            "--metrics: expected an IP address and a port, such as 127.0.0.1:9121, found " +
            address.to_string());
    }
}

metrics_server::metrics_server(net::loop& here, telemetry::registry& metrics, const net::endpoint& address,
                               const net::cpu_set& cpus) {
    check(address);
    // New threads inherit the signal mask and the CPUs of this thread.
    const net::without_signals masked;
    const phoenix::replication::scope_exit repin([own = net::cpu_set::of_this_thread()] { own.apply(); });
    cpus.apply();
    running_ = std::make_unique<running>(here, metrics);
    address_ = running_->gate.emplace(address, running_->exposed_at, http_threads).local_endpoint();
}

metrics_server::~metrics_server() = default;

} // namespace resp

#else

namespace resp {

struct metrics_server::running {};

void metrics_server::check(const phoenix::net::endpoint& /*address*/) {
    throw std::runtime_error(
        "--metrics: this phoenix-peer was built without prometheus-cpp. Install "
        "prometheus-cpp-dev, and build with -DPHOENIX_PROMETHEUS=ON (Meson: -Dprometheus=true)");
}

metrics_server::metrics_server(phoenix::net::loop& /*here*/,
                               phoenix::replication::telemetry::registry& /*metrics*/,
                               const phoenix::net::endpoint& address, const phoenix::net::cpu_set& /*cpus*/) {
    check(address);
}

metrics_server::~metrics_server() = default;

} // namespace resp

#endif
