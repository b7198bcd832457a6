// Finds the defects for which well-formed credentials would make handshakes fail.
#pragma once

#include <phoenix/net/tls/credentials.hpp>

#include <chrono>
#include <set>
#include <string>

namespace phoenix::net::detail {

/// Returns a clause for each defect that verify_credentials() lists. Throws like the parsers of pem.hpp.
[[nodiscard]] std::set<std::string> defects_of(const tls_credentials& credentials,
                                               std::chrono::sys_seconds when);

} // namespace phoenix::net::detail
