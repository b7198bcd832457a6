// Outgoing connections and name resolution.
//
//   stream peer = co_await connect(endpoint::parse("[::1]:7000"));
//   stream other = co_await connect_to_host("db.internal", 7000);
//   stream third = co_await connect_to("db.internal:7000");
//
// These functions throw std::system_error: connection refused, unreachable, timed out by the kernel, errc::canceled, or
// a resolver error. retry_advice (error.hpp) tells which of these errors are worth a retry. Use with_deadline for a
// timeout.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net {

// --- Services that are published in DNS as SRV records (RFC 2782).
//
//   for (const service_record& each : co_await resolve_service("_phoenix._tcp.example.org")) {
//       const std::vector<endpoint> addresses = co_await resolve(each.target, each.port);
//   }
//   stream any = co_await connect_to("_phoenix._tcp.example.org");    // the first target that answers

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
/// Threads, cancellation and errors are as for resolve().
[[nodiscard]] task<std::vector<service_record>> resolve_service(std::string name);

// --- Endpoints and hosts.

[[nodiscard]] task<stream> connect(endpoint peer, stream_options options = {});

/// Returns the addresses of a host name, in the resolver's order (RFC 6724). Numeric addresses need no
/// lookup. A lookup runs on another thread. A cancelled call throws immediately, but its lookup continues.
///
/// Lookups do not wait for each other, unless 256 different names of one loop await an answer. A call for a name that
/// is being looked up gets the result of that lookup.
///
/// Throws errc::host_not_found or errc::resolve_failed. Throws errc::invalid_endpoint if `host` contains a zero byte.
/// Retry after errc::resolve_try_again (no answer, or no thread for the lookup), EMFILE, ENFILE and ENOMEM.
[[nodiscard]] task<std::vector<endpoint>> resolve(std::string host, std::uint16_t port);

/// Resolves `host` and tries its addresses one after the other. Each attempt but the last has a timeout of
/// `per_address`. If all fail, throws the error of the last one.
[[nodiscard]] task<stream> connect_to_host(std::string host, std::uint16_t port, stream_options options = {},
                                           nanoseconds per_address = std::chrono::seconds(2));

/// A host and a port: "db.internal:7000", "10.0.0.1:7000", "[::1]:7000".
struct host_and_port {
    /// A name or a numeric address, without brackets.
    std::string host;
    std::uint16_t port = 0;

    /// Throws errc::invalid_endpoint with the rejected text and the expected format.
    [[nodiscard]] static host_and_port parse(std::string_view text);
};

/// Returns the addresses for `text`, which is an endpoint (see endpoint::parse), a host name with a port, or the name
/// of a service (see is_service_name). The addresses of a service come in the order of its records. A target that
/// cannot be resolved is left out, unless all targets fail.
[[nodiscard]] task<std::vector<endpoint>> resolve_address(std::string text);

/// Resolves `text` with resolve_address(), then tries its addresses as connect_to_host() does.
[[nodiscard]] task<stream> connect_to(std::string text, stream_options options = {},
                                      nanoseconds per_address = std::chrono::seconds(2));

} // namespace phoenix::net
