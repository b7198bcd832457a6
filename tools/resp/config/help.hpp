// The layout of `phoenix-peer --help`.
#pragma once

#include <CLI/CLI.hpp>

namespace resp {

/// Makes the help of `app` begin with the flags that most people need, and list the others by subject.
void group_help(CLI::App& app);

} // namespace resp
