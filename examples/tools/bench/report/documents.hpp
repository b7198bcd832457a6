// Reads files that `phoenix-bench --json` has written.
#pragma once

#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace bench {

/// Returns the documents in `text`, one per run. Each has the string fields "workload", "loop" and "started". `file` is
/// the name for error messages. Throws std::runtime_error if `text` has no document or an invalid one.
[[nodiscard]] std::vector<boost::json::object> parse_documents(std::string_view text,
                                                               const std::string& file);

/// Returns the documents in a file. Throws std::runtime_error if the file cannot be read, or if a document is invalid.
[[nodiscard]] std::vector<boost::json::object> read_documents(const std::string& file);

} // namespace bench
