// The files of tools/bench/report/page/ as strings. The build embeds them, and report.cpp uses them.
#pragma once

#include <string_view>

namespace phoenix::bench::page {

extern const std::string_view style;
extern const std::string_view markup;
extern const std::string_view script;

} // namespace phoenix::bench::page
