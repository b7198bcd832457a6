// The files of net/sim/page/, embedded by the build for diagram.cpp.
#pragma once

#include <string_view>

namespace phoenix::net::sim::page {

extern const std::string_view style;
extern const std::string_view markup;
/// The script that parses the journal.
extern const std::string_view model;
extern const std::string_view drawing;
/// The script that lists the entries, and handles the mouse and the keyboard.
extern const std::string_view controls;

} // namespace phoenix::net::sim::page
