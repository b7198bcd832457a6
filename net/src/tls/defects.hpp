// Finds defects in well-formed credentials that would make handshakes fail.
#pragma once

#include <phoenix/net/tls/context.hpp>

#include <chrono>
#include <set>
#include <string>

namespace phoenix::net::detail {

/// Returns a description of each defect that verify_credentials() lists. Throws like the parsers of pem.hpp.
[[nodiscard]] std::set<std::string> defects_of(const tls_credentials& credentials,
                                               std::chrono::sys_seconds when);

} // namespace phoenix::net::detail
