// Looks up SRV records with the resolver of the C library.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/service.hpp>

#include <optional>
#include <vector>

namespace phoenix::net::detail {

/// Appends the SRV records of `name` to `found`. Returns 0 or an error code of getaddrinfo. The call blocks. `server`
/// is an IPv4 address that replaces the name servers of /etc/resolv.conf.
[[nodiscard]] int look_up_service(const char* name, std::vector<service_record>& found,
                                  const std::optional<endpoint>& server = std::nullopt);

} // namespace phoenix::net::detail
