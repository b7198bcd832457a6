// Reads the files that `phoenix-bench --json` has written, and makes a page with charts of latency and throughput.
#pragma once

#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace phoenix::bench {

/// Returns a self-contained page about the run that the document describes. `phoenix-bench --json` prints such
/// documents.
[[nodiscard]] std::string html_report(const boost::json::object& run);

/// Returns the documents in `text`, one per run. Each has the string fields "workload", "loop" and "started". `file` is
/// the name for error messages. Throws std::runtime_error if `text` has no document or an invalid one.
[[nodiscard]] std::vector<boost::json::object> parse_documents(std::string_view text,
                                                               const std::string& file);

/// Returns the documents in a file. Throws std::runtime_error if the file cannot be read, or if a document is invalid.
[[nodiscard]] std::vector<boost::json::object> read_documents(const std::string& file);

} // namespace phoenix::bench
