#include <phoenix/net/error.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "telemetry/metric_names.hpp"

#include <fmt/format.h>

#include <exception>

namespace phoenix::replication::telemetry {

registry::registry(std::function<void(const std::string&)> on_failure) noexcept
    : on_failure_(std::move(on_failure)) {}

registry::~registry() = default;

template <class Instrument>
Instrument& registry::add(std::string name, owned_family&& described, label_set labels) {
    const metric_type type = described.type;
    check_metric(type, name, described.help);
    normalize(labels);
    auto& [known_name, family] = *owned_.try_emplace(std::move(name), std::move(described)).first;
    if (family.type != type) {
        throw_error(errc::invalid_options, fmt::format("a metric: expected {} to be a {}, found a {}",
                                                       known_name, to_string(family.type), to_string(type)));
    }
    return std::get<Instrument>(
        family.series.try_emplace(std::move(labels), std::in_place_type<Instrument>).first->second);
}

net::counter& registry::add_counter(std::string name, std::string help, label_set labels) {
    return add<net::counter>(std::move(name), {metric_type::counter, std::move(help), {}, {}},
                             std::move(labels));
}

net::gauge& registry::add_gauge(std::string name, std::string help, label_set labels) {
    return add<net::gauge>(std::move(name), {metric_type::gauge, std::move(help), {}, {}}, std::move(labels));
}

net::histogram& registry::add_histogram(std::string name, std::string help, histogram_scale scale,
                                        label_set labels) {
    scale.validate();
    auto made = std::make_unique<net::histogram>();
    auto& kept = add<std::unique_ptr<net::histogram>>(
        std::move(name), {metric_type::histogram, std::move(help), std::move(scale), {}}, std::move(labels));
    if (kept == nullptr) {
        kept = std::move(made);
    }
    return *kept;
}

registration registry::add_collector(collector added) {
    std::erase_if(collectors_, [](const auto& each) { return each.expired(); });
    auto kept = std::make_shared<collector>(std::move(added));
    collectors_.push_back(kept);
    return registration(std::move(kept));
}

void registry::write(metric_writer& out, const std::string& name, const owned_family& family) {
    for (const auto& [labels, each] : family.series) {
        if (const auto* const counter = std::get_if<net::counter>(&each)) {
            out.counter(name, family.help).add(labels, counter->value());
        } else if (const auto* const gauge = std::get_if<net::gauge>(&each)) {
            out.gauge(name, family.help).add(labels, gauge->value());
        } else {
            out.histogram(name, family.help, labels,
                          std::get<std::unique_ptr<net::histogram>>(each)->snapshot(), family.scale);
        }
    }
}

std::vector<metric_family> registry::collect() {
    metric_writer out;
    const auto attempt = [this](const auto& work) {
        try {
            work();
        } catch (...) {
            record_failure("a collector of metrics failed: " + net::message_of(std::current_exception()));
        }
    };
    // A duplicate is found only by finish(), so it is counted in the next scrape.
    family_writer failures =
        out.counter("phoenix_collector_failures_total",
                    "Collectors that threw an exception, and metrics with duplicate series.");
    // Iterates over a copy, since a collector may add collectors.
    for (const std::weak_ptr<collector>& each : std::vector(collectors_)) {
        if (const std::shared_ptr<collector> alive = each.lock()) {
            attempt([&] { (*alive)(out); });
        }
    }
    for (const auto& each : owned_) {
        attempt([&] { write(out, each.first, each.second); });
    }
    failures.add(failures_);
    return out.finish([this](const std::string& name) {
        record_failure("expected each series of " + name + " once, found two with the same labels");
    });
}

void registry::record_failure(const std::string& what) {
    ++failures_;
    if (on_failure_) {
        on_failure_(what);
    }
}

} // namespace phoenix::replication::telemetry
