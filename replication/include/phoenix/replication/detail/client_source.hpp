// The origin of a client's connection.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <array>
#include <compare>
#include <cstdint>

namespace phoenix::replication::detail {

/// True for a Unix socket and for the loopback addresses of IPv4 and IPv6, including mapped ones.
[[nodiscard]] bool is_local_client(const net::endpoint& address) noexcept;

/// The unit to which limits before login apply: an IPv4 address, an IPv6 network, or all Unix sockets. An IPv6 network
/// is a prefix of 64 bits, since one machine can use all addresses in it.
class client_source {
public:
    /// The source of Unix sockets.
    client_source() noexcept = default;

    explicit client_source(const net::endpoint& address) noexcept;

    friend auto operator<=>(const client_source&, const client_source&) = default;

private:
    net::address_family family_ = net::address_family::local;
    std::array<std::uint8_t, 8> prefix_{};
};

} // namespace phoenix::replication::detail
