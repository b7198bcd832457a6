// Looks up host names with getaddrinfo, and SRV records with the resolver of the C library.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/endpoint.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::net::detail {

/// Appends the addresses of `host` to `found`. Returns 0 or an error code of getaddrinfo. The call blocks unless
/// `flags` contains AI_NUMERICHOST, which allows only numeric addresses.
[[nodiscard]] int look_up(const char* host, std::uint16_t port, int flags, std::vector<endpoint>& found);

/// Throws errc::invalid_endpoint if the name cannot be passed to the C library.
void check_host_name(const std::string& host);

/// Describes the result of a resolve_op. Precondition: `result` is not 0.
[[nodiscard]] failure lookup_failure(const std::string& host, int result);

/// Appends the SRV records of `name` to `found`. Returns 0 or an error code of getaddrinfo. The call blocks. `server`
/// is an IPv4 address that replaces the name servers of /etc/resolv.conf.
[[nodiscard]] int look_up_service(const char* name, std::vector<service_record>& found,
                                  const std::optional<endpoint>& server = std::nullopt);

} // namespace phoenix::net::detail
