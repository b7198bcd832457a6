// Classification and conversion of IP addresses.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <cstdint>

namespace phoenix::net::detail {

/// True for `0.0.0.0` and `::`.
[[nodiscard]] bool is_any(const endpoint& address) noexcept;

/// True for 127.0.0.0/8 and ::1.
[[nodiscard]] bool is_loopback(const endpoint& address) noexcept;

/// True for 224.0.0.0/4 and ff00::/8.
[[nodiscard]] bool is_multicast(const endpoint& address) noexcept;

/// True for the IPv6 groups that exist once on each interface: ff01::/16 and ff02::/16, with any flags.
[[nodiscard]] bool is_link_local_group(const endpoint& address) noexcept;

/// Returns an IPv6 address with the interface `index` as its scope, and other addresses unchanged.
[[nodiscard]] endpoint with_interface(const endpoint& address, std::uint32_t index) noexcept;

/// Returns the 32 bits of an IPv4 address as a number in host byte order. Precondition: `address` is IPv4.
[[nodiscard]] std::uint32_t bits_of(const endpoint& address) noexcept;

/// Converts `a.b.c.d` to the IPv4-mapped address `::ffff:a.b.c.d`. Returns other addresses unchanged.
[[nodiscard]] endpoint mapped(const endpoint& address) noexcept;
[[nodiscard]] endpoint unmapped(const endpoint& address) noexcept;

} // namespace phoenix::net::detail
