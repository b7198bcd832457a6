// The metrics of a node and of the program around it, with names, help texts and labels.
//
//   telemetry::registry& metrics = self.metrics();
//   net::counter& orders = metrics.add_counter("tea_orders_total", "Orders taken.", {{"sort", "green"}});
//   orders.add();
//   const telemetry::registration pots = metrics.add_collector([&](telemetry::metric_writer& out) {
//       out.gauge("tea_pots", "Pots on the stove.").add(stove.size());
//   });
//   std::cout << telemetry::to_string(metrics.collect());
//
// A registry does nothing between two calls of collect(). Use it only on the loop's thread: an HTTP server on another
// thread calls collect() through loop::post(). Each added instrument may be written by a single thread of your choice.
#pragma once

#include <phoenix/net/metrics.hpp>
#include <phoenix/replication/metric_family.hpp>
#include <phoenix/replication/metric_writer.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::telemetry {

using collector = std::function<void(metric_writer& out)>;

/// A registered collector. Destruction removes the collector, and with it its series. May outlive the registry.
class [[nodiscard]] registration {
public:
    registration() = default;

private:
    friend class registry;

    explicit registration(std::shared_ptr<collector> kept) noexcept : collector_(std::move(kept)) {}

    std::shared_ptr<collector> collector_;
};

class registry {
public:
    /// `on_failure` is called with a description of each failure in collect().
    explicit registry(std::function<void(const std::string&)> on_failure = {}) noexcept;
    registry(const registry&) = delete;
    registry& operator=(const registry&) = delete;
    ~registry();

    /// Adds a series, which lives as long as the registry. If one has this name and labels already, returns it.
    /// Throws errc::invalid_options if the name breaks the conventions (metric_names.hpp), or is in use with another
    /// type.
    [[nodiscard]] net::counter& add_counter(std::string name, std::string help, label_set labels = {});

    /// Like add_counter(). Use a collector for a gauge that is not a whole number.
    [[nodiscard]] net::gauge& add_gauge(std::string name, std::string help, label_set labels = {});

    /// Like add_counter(). Also throws if `scale` is invalid.
    [[nodiscard]] net::histogram& add_histogram(std::string name, std::string help, histogram_scale scale,
                                                label_set labels = {});

    /// Makes collect() call `added`. Collectors suit numbers that exist anyway, and series that come and go.
    registration add_collector(collector added);

    /// Returns all metrics, sorted by name. An exception of a collector does not affect the other collectors. Such
    /// exceptions and duplicate series are counted in phoenix_collector_failures_total.
    [[nodiscard]] std::vector<metric_family> collect();

private:
    /// A histogram has 15 KiB, so it is not stored in the variant itself.
    using instrument = std::variant<net::counter, net::gauge, std::unique_ptr<net::histogram>>;

    struct owned_family {
        metric_type type = metric_type::counter;
        std::string help;
        histogram_scale scale;
        std::map<label_set, instrument> series;
    };

    template <class Instrument>
    [[nodiscard]] Instrument& add(std::string name, owned_family&& described, label_set labels);
    static void write(metric_writer& out, const std::string& name, const owned_family& family);
    void record_failure(const std::string& what);

    std::function<void(const std::string&)> on_failure_;
    std::map<std::string, owned_family> owned_;
    std::vector<std::weak_ptr<collector>> collectors_;
    std::uint64_t failures_ = 0;
};

} // namespace phoenix::replication::telemetry
