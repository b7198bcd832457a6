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

/// Returns the 32 bits of an IPv4 address as a number in host byte order. Precondition: `address` is IPv4.
[[nodiscard]] std::uint32_t bits_of(const endpoint& address) noexcept;

/// Converts `a.b.c.d` to the IPv4-mapped address `::ffff:a.b.c.d`. Returns other addresses unchanged.
[[nodiscard]] endpoint mapped(const endpoint& address) noexcept;
[[nodiscard]] endpoint unmapped(const endpoint& address) noexcept;

} // namespace phoenix::net::detail
