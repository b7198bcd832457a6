// Looks up host names with getaddrinfo.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::net::detail {

/// Appends the addresses of `host` to `found`. Returns 0 or an error code of getaddrinfo. The call blocks unless
/// `flags` contains AI_NUMERICHOST, which allows only numeric addresses.
[[nodiscard]] int look_up(const char* host, std::uint16_t port, int flags, std::vector<endpoint>& found);

/// Throws errc::invalid_endpoint if the name cannot be passed to the C library.
void check_host_name(const std::string& host);

/// Throws if `result`, the result of a resolve_op, is an error code.
void check_lookup_result(const std::string& host, int result);

} // namespace phoenix::net::detail
