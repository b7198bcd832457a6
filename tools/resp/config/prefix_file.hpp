// Ties a data directory to the prefixes with which it was first used. Other prefixes would hide its keys.
#pragma once

#include <phoenix/net/task.hpp>

#include <string>

namespace resp {

/// Records `flags`, which is one line, in a directory that has no data yet. Otherwise, throws std::runtime_error unless
/// they are the recorded ones. Also throws the errors of net::file.
[[nodiscard]] phoenix::net::task<> expect_same_prefixes(std::string directory, std::string flags);

} // namespace resp
