// A log sink that writes one JSON object per line.
//
//   net::loop_options options;
//   options.log.sink = replication::json_log_sink({{"service", "shop"}});
//   net::loop loop(options);
//
// docs/guides/tracing.md describes the format, and lists the events.
#pragma once

#include <phoenix/net/log.hpp>

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Returns the record as a JSON object and a line feed. The result is valid JSON in UTF-8 for any input, and has at
/// most net::log_line_bytes_max bytes. `common` is added to the record's fields; of several fields with one name, only
/// the first is written. `dropped` is the number of earlier lines that could not be written.
[[nodiscard]] std::string to_json_line(const net::log_record& record,
                                       std::span<const net::log_field> common = {},
                                       std::uint64_t dropped = 0);

/// Writes JSON lines to standard error. Like net::log_to_stderr, it drops a line instead of blocking; the next line
/// reports the loss. Not thread-safe: give each loop a copy.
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
