// Metrics and structured logs.
//
//   telemetry::registry& metrics = node.admin().metrics();
//   net::counter& orders = metrics.add_counter("tea_orders_total", "Orders taken.", {{"sort", "green"}});
//   orders.add();
//   const telemetry::registration pots = metrics.add_collector([&](telemetry::metric_writer& out) {
//       out.gauge("tea_pots", "Pots on the stove.").add(stove.size());
//   });
//   std::cout << telemetry::to_string(metrics.collect());
//
// docs/reference/metrics.md lists the metrics of a node. docs/guides/embedding.md describes its logs.
//
// These are the main events of the log, each with its fields. `node` is the id of the logging node, `peer` that of
// another node, and `reason` a text for people.
//
// - started, metrics_started, clients_started, failed, writes_lost: node. A daemon logs these at any level.
// - link_up: node, peer, incarnation, address, relay, dialled. It may repeat without a link_down.
// - link_down: node, peer, address, reason.
// - link_refused: node, address, reason, and as peer the id that the other side claims, or 0.
// - link_direct: node, peer, address. A relayed link has moved back to the direct path.
// - detour_failed: node, peer, relay, reason.
// - dial_failed: node, address, reason, refused.
// - handshake_failed: node, address, reason.
// - resolve_failed: address, reason.
// - restored: node, objects, milliseconds.
// - loading, new_incarnation, fenced: node, incarnation.
// - caught_up: node, complete, missing.
// - lenient_start: node, missing.
// - loading_stalled: node, peer, reason.
// - loading_blocked, recording_failed, credentials_invalid, certificate_expiring, certificate_unusable: node, reason.
// - stopping, banned, restoring, restore_complete, late_renewal, recording_resumed, credentials_replaced,
//   causal_late_operation, causal_operation_dropped, causal_state_failed, causal_handler_failed: node.
// - entry_dropped, loss_accepted, lag_recovered, transfer_sending, transfer_sent, transfer_requested,
//   transfer_received, transfer_cancelled, transfer_unreported: node, peer.
// - type_skipped: node, peer, type.
// - lag_growing: node, peer, seconds, batches.
// - undelivered: node, batches.
// - time_adopted, time_corrected: node, seconds.
// - time_provisional: node, compared, members.
// - repaired: node, objects.
// - object_corrupt, wrong_join: node, key.
// - shard_dropped, shard_incomplete, shard_failed: node, keyspace, shard.
// - keyspace_mismatch: node, keyspace, peer.
// - field_write_lost: field.
// - data_outdated, closing_refusal: peer.
// - member_row_dropped: directory, peer.
// - journal_stalled, journal_has_room, raft_id_lost, stamp_missing: directory.
// - journal_full, journal_interrupted, journal_length_failed, snapshot_failed, data_damaged, directory_lost,
//   final_sync_failed: directory, reason.
// - raft_leader_elected: node, group, term, leader, reason.
// - raft_quorum_lost, raft_members_changed: node, group, term.
// - raft_group_discarded: node, group, reason.
// - raft_lock_delayed: group, reason.
// - raft_snapshot_failed, raft_checkpoint_failed, raft_data_damaged, raft_apply_stopped, backup_partial: reason.
// - watch_restarts: no fields.
#pragma once

#include <phoenix/net/log.hpp>
#include <phoenix/net/metrics.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::telemetry {

// --- Collected metrics, in the data model of Prometheus. They are plain values, and may be passed to another thread.

enum class metric_type : std::uint8_t { counter, gauge, histogram };

[[nodiscard]] std::string_view to_string(metric_type type) noexcept;

struct label {
    std::string name;
    std::string value;

    friend auto operator<=>(const label&, const label&) = default;
};

using label_set = std::vector<label>;

struct bucket {
    double upper_bound = 0;
    /// The number of values up to `upper_bound`, including those of lower buckets.
    std::uint64_t count = 0;
};

/// The value of a metric for one set of labels.
struct series {
    /// Sorted by name. The values are valid UTF-8 without control characters.
    label_set labels;
    /// For a histogram, the sum of the recorded values.
    double value = 0;
    /// Empty except for a histogram. The last upper bound is infinity.
    std::vector<bucket> buckets;
};

struct metric_family {
    std::string name;
    std::string help;
    metric_type type = metric_type::gauge;
    /// Sorted by labels. No two have the same labels.
    std::vector<telemetry::series> series;
};

/// Returns the metrics in the text format 0.0.4 of Prometheus, as the body of a reply to GET /metrics. The result does
/// not depend on the locale.
[[nodiscard]] std::string to_string(std::span<const metric_family> families);

// --- Collectors.

/// A number, a bool (0 or 1), or a duration (in seconds).
struct metric_value {
    template <class Number>
        requires std::is_convertible_v<Number, double>
    metric_value(Number value) noexcept : number(static_cast<double>(value)) {}

    template <class Rep, class Period>
    metric_value(std::chrono::duration<Rep, Period> value) noexcept
        : number(std::chrono::duration<double>(value).count()) {}

    double number;
};

/// The buckets in which a net::histogram is exported.
struct histogram_scale {
    /// The upper bounds of the buckets, in the metric's unit. They must be positive, finite and ascending. Values are
    /// recorded with limited precision, so a value just below a bound (within about 3 %) may count as above it.
    std::vector<double> bounds;
    /// Recorded units per unit of the metric: 1e9 if nanoseconds are recorded for a metric in seconds.
    double divisor = 1;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// Adds series to one counter or gauge. Valid until metric_writer::finish().
class family_writer {
public:
    void add(metric_value value) { add({}, value); }

    /// Label values may be any bytes. Throws errc::invalid_options for an invalid label name.
    void add(label_set labels, metric_value value);

private:
    friend class metric_writer;

    explicit family_writer(metric_family& family) noexcept : family_(&family) {}

    metric_family* family_;
};

/// The output of a collector: turns numbers that a program keeps anyway into metrics.
///
///   out.gauge("tea_pots", "Pots on the stove.").add(pots.size());
///   auto steeped = out.counter("tea_steep_seconds_total", "Time spent steeping.");
///   steeped.add({{"sort", "green"}}, green_time);   // a std::chrono::duration
///
/// Not thread-safe.
///
/// counter(), gauge() and histogram() may be called repeatedly for one name; the first help text is kept. They throw
/// errc::invalid_options if the name breaks Prometheus's conventions, or is in use with another type.
///
/// By these conventions, a name is in snake_case, uses base units (seconds, bytes), and ends in `_total` if and only if
/// it names a counter. A help text is one line of printable ASCII without a backslash. A label name is in snake_case,
/// occurs only once, and is neither `le` nor `quantile`.
class metric_writer {
public:
    /// The values of a counter must never decrease while the process runs.
    [[nodiscard]] family_writer counter(std::string_view name, std::string_view help) {
        return family_writer(family(metric_type::counter, name, help));
    }

    [[nodiscard]] family_writer gauge(std::string_view name, std::string_view help) {
        return family_writer(family(metric_type::gauge, name, help));
    }

    void histogram(std::string_view name, std::string_view help, label_set labels,
                   const net::histogram_snapshot& values, const histogram_scale& scale);

    /// Returns the families that have a series, sorted by name, and empties the writer. Of several series with the same
    /// name and labels, only one is kept, and `on_duplicate` is called with the name.
    [[nodiscard]] std::vector<metric_family>
    finish(const std::function<void(const std::string& name)>& on_duplicate = {});

private:
    [[nodiscard]] metric_family& family(metric_type type, std::string_view name, std::string_view help);

    std::map<std::string, metric_family, std::less<>> families_;
};

// --- The registry.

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

/// The metrics of a node and of the program around it, with names, help texts and labels.
///
/// A registry does nothing between two calls of collect(). Use it only on the loop's thread: an HTTP server on another
/// thread calls collect() through loop::post(). Each added instrument may be written by a single thread of your choice.
class registry {
public:
    /// `on_failure` is called with a description of each failure in collect().
    explicit registry(std::function<void(const std::string&)> on_failure = {}) noexcept;
    registry(const registry&) = delete;
    registry& operator=(const registry&) = delete;
    ~registry();

    /// Adds a series, which lives as long as the registry. If one has this name and labels already, returns it.
    /// Throws errc::invalid_options if the name breaks Prometheus's conventions, or is in use with another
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

namespace phoenix::replication {

// --- Structured logs. The top of this file lists the events.

/// Returns the record as a JSON object and a line feed. The result is valid JSON in UTF-8 for any input, and has at
/// most net::log_line_bytes_max bytes. `common` is added to the record's fields; of several fields with one name, only
/// the first is written. `dropped` is the number of earlier lines that could not be written.
///
/// The object has the members `time`, `level`, `component`, `event`, `fields` and `message`. A line that was shortened
/// has `"truncated":true`. Integers beyond 2^53 - 1 are written as strings, since many parsers would round them.
[[nodiscard]] std::string to_json_line(const net::log_record& record,
                                       std::span<const net::log_field> common = {},
                                       std::uint64_t dropped = 0);

/// Writes JSON lines to standard error. Like net::log_to_stderr, it drops a line instead of blocking; the next line
/// reports the loss. Not thread-safe: give each loop a copy.
///
///   net::loop_options options;
///   options.log.sink = replication::json_log_sink({{"service", "shop"}});
///   net::loop loop(options);
class json_log_sink {
public:
    json_log_sink() = default;

    /// Adds these fields to each record. Their names and texts are not copied, and must outlive the sink.
    explicit json_log_sink(std::initializer_list<net::log_field> common) : common_(common) {}

    void operator()(const net::log_record& record) noexcept;

private:
    std::vector<net::log_field> common_;
    std::uint64_t dropped_ = 0;
};

} // namespace phoenix::replication
