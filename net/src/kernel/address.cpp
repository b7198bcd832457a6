#include "kernel/address.hpp"

#include <algorithm>
#include <array>
#include <bit>

#include <netinet/in.h>

namespace phoenix::net::detail {

namespace {

constexpr std::uint32_t loopback_net = 127;

} // namespace

bool is_any(const endpoint& address) noexcept {
    return address == endpoint::any_v4(address.port()) || address == endpoint::any_v6(address.port());
}

bool is_loopback(const endpoint& address) noexcept {
    return address.family() == address_family::v4 ? bits_of(address) >> 24 == loopback_net
                                                  : address == endpoint::loopback_v6(address.port());
}

bool is_multicast(const endpoint& address) noexcept {
    if (address.family() == address_family::v6) {
        return IN6_IS_ADDR_MULTICAST(&reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr);
    }
    return address.family() == address_family::v4 && IN_MULTICAST(bits_of(address));
}

bool is_link_local_group(const endpoint& address) noexcept {
    if (address.family() != address_family::v6) {
        return false;
    }
    const in6_addr& own = reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr;
    return IN6_IS_ADDR_MC_NODELOCAL(&own) || IN6_IS_ADDR_MC_LINKLOCAL(&own);
}

endpoint with_interface(const endpoint& address, std::uint32_t index) noexcept {
    if (address.family() != address_family::v6) {
        return address;
    }
    const in6_addr& own = reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr;
    return endpoint::ipv6(std::bit_cast<std::array<std::uint8_t, 16>>(own), address.port(), index);
}

std::uint32_t bits_of(const endpoint& address) noexcept {
    return ntohl(reinterpret_cast<const sockaddr_in*>(address.data())->sin_addr.s_addr);
}

endpoint mapped(const endpoint& address) noexcept {
    if (address.family() != address_family::v4) {
        return address;
    }
    std::array<std::uint8_t, 16> bytes{};
    bytes[10] = bytes[11] = 0xff;
    for (std::size_t each = 0; each < 4; ++each) {
        bytes[12 + each] = static_cast<std::uint8_t>(bits_of(address) >> (24 - 8 * each));
    }
    return endpoint::ipv6(bytes, address.port());
}

endpoint unmapped(const endpoint& address) noexcept {
    if (address.family() != address_family::v6) {
        return address;
    }
    const in6_addr& own = reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr;
    if (!IN6_IS_ADDR_V4MAPPED(&own)) {
        return address;
    }
    std::array<std::uint8_t, 4> bytes{};
    std::copy_n(own.s6_addr + 12, bytes.size(), bytes.begin());
    return endpoint::ipv4(bytes, address.port());
}

} // namespace phoenix::net::detail
