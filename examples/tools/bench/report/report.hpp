// The HTML report of a run: one page with charts of latency and throughput.
#pragma once

#include <boost/json/object.hpp>

#include <string>

namespace bench {

/// Returns a self-contained page about the run that the document describes. `phoenix-bench --json` prints such
/// documents.
[[nodiscard]] std::string html_report(const boost::json::object& run);

} // namespace bench
