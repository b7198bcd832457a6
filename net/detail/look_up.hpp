// Looks up host names with getaddrinfo.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::net::detail {

/// Appends the addresses of `host` to `found`. Returns 0 or an error code of getaddrinfo. The call blocks unless
/// `flags` contains AI_NUMERICHOST, which allows only numeric addresses.
[[nodiscard]] int look_up(const char* host, std::uint16_t port, int flags, std::vector<endpoint>& found);

} // namespace phoenix::net::detail
