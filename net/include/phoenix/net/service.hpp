// Services that are published in DNS as SRV records (RFC 2782).
//
//   for (const service_record& each : co_await resolve_service("_phoenix._tcp.example.org")) {
//       const std::vector<endpoint> addresses = co_await resolve(each.target, each.port);
//   }
//   stream any = co_await connect_to("_phoenix._tcp.example.org");    // connect.hpp: the first target that answers
#pragma once

#include <phoenix/net/task.hpp>

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net {

struct service_record {
    /// Targets with a lower priority are tried first.
    std::uint16_t priority = 0;
    /// Among targets of equal priority, the chance of being tried first is in proportion to the weight.
    std::uint16_t weight = 0;
    std::uint16_t port = 0;
    /// A host name. It ends with a dot, so that no search domain is appended to it.
    std::string target;

    friend auto operator<=>(const service_record&, const service_record&) = default;
};

/// True if `text` has the form "_SERVICE._tcp.DOMAIN", without a port.
[[nodiscard]] bool is_service_name(std::string_view text) noexcept;

/// Returns the SRV records of a name in the order in which to try them: by priority, and then at random by weight.
/// Returns no records if the target is ".", which means that the domain does not offer the service.
///
/// The lookup uses the name servers and search domains of /etc/resolv.conf, and is repeated over TCP if the answer does
/// not fit into a datagram. If even that answer is truncated, the result has only the records that it contains.
/// Threads, cancellation and errors are as for resolve() in connect.hpp.
[[nodiscard]] task<std::vector<service_record>> resolve_service(std::string name);

} // namespace phoenix::net
