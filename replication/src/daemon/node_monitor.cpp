#include <phoenix/net/file.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/supervision.hpp>

#include "node/node_impl.hpp"
#include "storage/file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <utility>

#include <sys/resource.h>
#include <unistd.h>

namespace phoenix::replication {

namespace {

constexpr std::chrono::seconds health_check_pause{1};

/// After a longer gap between two scrapes, the gauges are left out once.
constexpr std::chrono::minutes health_gauge_age_max{5};

/// Returns the file with the time of the last backup; an empty text for a node without a disk.
[[nodiscard]] std::string backup_time_path(const node& owner) {
    const std::string& directory = owner.admin().options().directory;
    return directory.empty() ? directory : directory + "/last-backup";
}

[[nodiscard]] std::uint64_t cluster_hash(const node& owner) {
    return crdt::bytes_hash(owner.admin().options().cluster);
}

/// Writes metrics with the names that the client libraries of Prometheus use.
void write_process_metrics(telemetry::metric_writer& out, net::wall_time started) {
    const auto duration_of = [](const timeval& time) {
        return std::chrono::seconds(time.tv_sec) + std::chrono::microseconds(time.tv_usec);
    };
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    out.counter("process_cpu_seconds_total", "CPU time of the process, in user and system mode.")
        .add(duration_of(used.ru_utime) + duration_of(used.ru_stime));
    std::size_t pages = 0;
    if (std::ifstream("/proc/self/statm") >> pages >> pages) {
        out.gauge("process_resident_memory_bytes", "Physical memory of the process.")
            .add(pages * static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)));
    }
    out.gauge("process_start_time_seconds", "The start of the process, since 1970.")
        .add(started.time_since_epoch());
}

} // namespace

node_monitor::node_monitor(net::loop& owner, node& watched)
    : loop_(owner), node_(watched), collector_(watched.admin().metrics().add_collector(
                                        std::bind_front(&node_monitor::write_metrics, this))) {
    // A copied directory may have started another cluster, of which there is no backup yet.
    std::ifstream record(backup_time_path(node_));
    if (std::uint64_t time = 0, cluster = 0; record >> time >> cluster && cluster == cluster_hash(node_)) {
        last_backup_ = time;
    }
    detail::node_access::impl(node_).backups().on_stored = [this](std::uint64_t time) {
        last_backup_ = std::max(last_backup_, time);
        has_new_backup_.set();
    };
}

node_monitor::~node_monitor() {
    detail::node_access::impl(node_).backups().on_stored = nullptr;
}

net::task<> node_monitor::run() {
    co_await net::when_all(check_when_wanted(), rejoin(), store_backup_times());
}

net::task<> node_monitor::check_when_wanted() {
    for (;;) {
        co_await is_wanted_.wait();
        latest_ = co_await check_health(node_);
        is_wanted_.reset();
        json_ = to_json(*latest_);
        checked_ = loop_.now();
        for (const auto& each : std::exchange(waiting_, {})) {
            each(json_);
        }
    }
}

net::task<> node_monitor::rejoin() {
    try {
        co_await node_.caught_up();
    } catch (const std::system_error& e) {
        if (e.code() != errc::stopping) {
            throw;
        }
        co_return;
    }
    co_await node_.admin().until_rejoined();
    has_rejoined_ = true;
}

net::task<> node_monitor::store_backup_times() {
    const std::string path = backup_time_path(node_);
    const std::string directory = node_.admin().options().directory;
    while (!path.empty()) {
        co_await has_new_backup_.wait();
        has_new_backup_.reset();
        // The line has a fixed length and lies in one sector, so it can be overwritten in place.
        const std::string line = fmt::format("{:020} {:020}\n", last_backup_, cluster_hash(node_));
        const std::span<const std::byte> bytes = std::as_bytes(std::span(line));
        try {
            net::file record = co_await net::file::open(path, write_or_create);
            co_await record.write_durably_at(0, bytes);
            co_await net::sync_directory(directory);
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            loop_.log(net::log_level::warning, detail::node_component, "backup_time_not_stored",
                      fmt::format("a restart will lose the time of the last backup: {}", e.what()));
        }
    }
}

std::string node_monitor::obstacle() {
    if (const readiness now = readiness_.check(); !now.is_ready()) {
        return to_string(now);
    }
    if (!has_rejoined_) {
        return "loading";
    }
    return find_own_obstacle_ ? find_own_obstacle_() : "";
}

bool node_monitor::is_younger_than(net::nanoseconds age) const noexcept {
    return latest_ && loop_.now() - checked_ < age;
}

void node_monitor::ask_health(std::function<void(const std::string& json)> done) {
    if (is_younger_than(health_check_pause)) {
        return done(json_);
    }
    waiting_.push_back(std::move(done));
    is_wanted_.set();
}

void node_monitor::write_responsive(telemetry::metric_writer& out, bool is_responsive) {
    out.gauge("phoenix_loop_responsive", "0 if the event loop did not answer this scrape in time.")
        .add(is_responsive);
}

void node_monitor::write_metrics(telemetry::metric_writer& out) {
    write_responsive(out, true);
    write_verdict(out);
    // Without a limit or a gauge, the census does not follow the changes.
    const auto& census = detail::node_access::impl(node_).data().census();
    out.gauge("phoenix_memory_used_bytes", "The memory to which the limit applies.")
        .add(census.memory_max() != 0 || census.has_gauge()
                 ? census.used_bytes()
                 : node_.status(status_scope::brief).memory.objects_used);
    out.gauge("phoenix_last_backup_timestamp_seconds",
              "The start of the last complete backup that this node has delivered, since 1970; 0 if none.")
        .add(std::chrono::microseconds(static_cast<std::int64_t>(last_backup_)));
    write_process_metrics(out, started_);
}

void node_monitor::write_verdict(telemetry::metric_writer& out) {
    if (!is_younger_than(health_check_pause)) {
        is_wanted_.set();
    }
    if (!is_younger_than(health_gauge_age_max)) {
        return;
    }
    const std::string area(latest_->problems.empty() ? "none" : to_string(latest_->problems.front().area));
    out.gauge("phoenix_health_level", "The verdict on the cluster: 0 for ok, 1 for degraded, 2 for down.")
        .add({{"area", area}}, static_cast<std::size_t>(latest_->level));
    out.gauge("phoenix_health_tolerated_failures", "Further nodes that can fail before a majority is lost.")
        .add(latest_->tolerated_failures);
}

} // namespace phoenix::replication
