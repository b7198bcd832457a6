#include <phoenix/replication/detail/client_source.hpp>

#include <cstring>
#include <optional>

#include <netinet/in.h>

namespace phoenix::replication::detail {

namespace {

/// Precondition: the address is an IPv6 address.
[[nodiscard]] const in6_addr& v6_host_of(const net::endpoint& address) noexcept {
    return reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr;
}

/// Returns the bytes of an IPv4 address, even if it is mapped to IPv6.
[[nodiscard]] std::optional<std::array<std::uint8_t, 4>> v4_host_of(const net::endpoint& address) noexcept {
    std::array<std::uint8_t, 4> host{};
    if (address.family() == net::address_family::v4) {
        std::memcpy(host.data(), &reinterpret_cast<const sockaddr_in*>(address.data())->sin_addr,
                    host.size());
    } else if (address.family() == net::address_family::v6 && IN6_IS_ADDR_V4MAPPED(&v6_host_of(address))) {
        std::memcpy(host.data(), &v6_host_of(address).s6_addr[12], host.size());
    } else {
        return std::nullopt;
    }
    return host;
}

} // namespace

bool is_local_client(const net::endpoint& address) noexcept {
    if (const auto host = v4_host_of(address)) {
        return host->front() == IN_LOOPBACKNET;
    }
    if (address.family() == net::address_family::v6) {
        return IN6_IS_ADDR_LOOPBACK(&v6_host_of(address));
    }
    return address.is_unix();
}

client_source::client_source(const net::endpoint& address) noexcept {
    if (const auto host = v4_host_of(address)) {
        family_ = net::address_family::v4;
        std::memcpy(prefix_.data(), host->data(), host->size());
    } else if (address.family() == net::address_family::v6) {
        family_ = net::address_family::v6;
        std::memcpy(prefix_.data(), &v6_host_of(address), prefix_.size());
    }
}

} // namespace phoenix::replication::detail
