// The conventions of Prometheus for names, help texts and labels. One malformed line makes Prometheus drop a whole
// scrape, so invalid names and help texts are refused. Label values may come from the network, and are escaped instead.
#pragma once

#include <phoenix/replication/telemetry.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace phoenix::replication::telemetry {

/// The length at which a label value is cut, in bytes before escaping.
inline constexpr std::size_t label_value_bytes_max = 256;

/// Throws errc::invalid_options unless the name is in snake_case, uses base units (seconds, bytes), and ends in
/// `_total` if and only if it names a counter. `help` must be one line of printable ASCII without a backslash.
void check_metric(metric_type type, std::string_view name, std::string_view help);

/// Sorts labels by name, and applies printable_label() to their values. Throws errc::invalid_options if a name is not
/// in snake_case, is reserved by Prometheus (`le`, `quantile`), or occurs twice.
void normalize(label_set& labels);

/// Returns valid UTF-8 without control characters. Each offending byte is replaced by a text such as `\xff`.
[[nodiscard]] std::string printable_label(std::string_view value);

} // namespace phoenix::replication::telemetry
