#include <resp/server/health_monitor.hpp>

#include <phoenix/replication/node.hpp>

#include <chrono>
#include <utility>

namespace resp {

namespace {

constexpr std::chrono::seconds health_check_pause{1};

/// After a longer gap between two scrapes, the gauges are left out once.
constexpr std::chrono::minutes health_gauge_age_max{5};

} // namespace

health_monitor::health_monitor(phoenix::net::loop& here, phoenix::replication::node& node)
    : loop_(here), node_(node),
      gauges_(node.admin().metrics().add_collector(std::bind_front(&health_monitor::write_metrics, this))) {}

phoenix::net::task<> health_monitor::run() {
    for (;;) {
        co_await is_wanted_.wait();
        latest_ = co_await phoenix::replication::check_health(node_);
        is_wanted_.reset();
        json_ = to_json(*latest_);
        checked_ = loop_.now();
        for (const callback& each : std::exchange(waiting_, {})) {
            each(json_);
        }
    }
}

bool health_monitor::is_younger_than(phoenix::net::nanoseconds age) const noexcept {
    return latest_ && loop_.now() - checked_ < age;
}

void health_monitor::ask(callback done) {
    if (is_younger_than(health_check_pause)) {
        return done(json_);
    }
    waiting_.push_back(std::move(done));
    is_wanted_.set();
}

void health_monitor::write_metrics(phoenix::replication::telemetry::metric_writer& out) {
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

} // namespace resp
