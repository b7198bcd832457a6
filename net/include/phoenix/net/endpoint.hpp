// The address of a socket: an IPv4 or IPv6 address with a port, or the name of a Unix socket.
//
//   const auto local = net::endpoint::loopback_v4(0);               // port 0: the kernel picks one
//   const auto peer = net::endpoint::parse("[fe80::1%eth0]:7000");  // throws errc::invalid_endpoint
//   if (const auto typed = net::endpoint::try_parse(argument))
//       log(typed->to_string());
//   ::connect(fd, peer.data(), peer.size());
//
// Host names are not endpoints: see resolve in connect.hpp.
#pragma once

#include <phoenix/config.hpp>

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

namespace phoenix::net {

enum class address_family : std::uint8_t {
    none, ///< a default-constructed endpoint
    v4,
    v6,
    local, ///< a Unix socket: a path, or a name in Linux's abstract namespace
};

class endpoint {
public:
    /// Maximum length of the path or the abstract name (without its '@') of a Unix socket.
    static constexpr std::size_t max_unix_name_bytes = sizeof(sockaddr_un::sun_path) - 1;

    endpoint() noexcept : storage_{} {}

    /// Parses the format of to_string: "127.0.0.1:80", "[::1]:80", "[fe80::1%eth0]:80", "[fe80::1%2]:80" (after '%':
    /// the name or index of a network interface), "unix:/run/x.sock" or "unix:@name" (an abstract name of any bytes).
    /// Ports and indexes are decimal, without leading zeros. Throws errc::invalid_endpoint with the rejected text and
    /// the expected format.
    [[nodiscard]] static endpoint parse(std::string_view text);

    [[nodiscard]] static std::optional<endpoint> try_parse(std::string_view text) noexcept;

    /// `address` is in network byte order, `port` in host byte order.
    [[nodiscard]] static endpoint ipv4(std::array<std::uint8_t, 4> address, std::uint16_t port) noexcept;
    [[nodiscard]] static endpoint ipv6(std::array<std::uint8_t, 16> address, std::uint16_t port,
                                       std::uint32_t scope = 0) noexcept;

    /// `address` has no port and no brackets: ipv4("10.0.0.1", 80), ipv6("fe80::1%eth0", 80). Throws like parse().
    [[nodiscard]] static endpoint ipv4(std::string_view address, std::uint16_t port);
    [[nodiscard]] static endpoint ipv6(std::string_view address, std::uint16_t port);

    [[nodiscard]] static endpoint loopback_v4(std::uint16_t port) noexcept;
    [[nodiscard]] static endpoint loopback_v6(std::uint16_t port) noexcept;
    [[nodiscard]] static endpoint any_v4(std::uint16_t port) noexcept;
    [[nodiscard]] static endpoint any_v6(std::uint16_t port) noexcept;

    /// `path` is a path in the file system, or '@' followed by an abstract name. Throws errc::invalid_endpoint if the
    /// path or name is empty or longer than `max_unix_name_bytes`, or if a path contains a zero byte.
    [[nodiscard]] static endpoint unix_path(std::string_view path);

    /// Converts an address from accept, getsockname, getpeername or getaddrinfo. Drops the flow label of IPv6. If a
    /// Unix client did not bind its socket, unix_name() is empty. Throws errc::invalid_endpoint if the family is not
    /// IPv4, IPv6 or Unix, or if `size` is too small.
    [[nodiscard]] static endpoint from_native(const sockaddr* address, socklen_t size);

    [[nodiscard]] address_family family() const noexcept;
    [[nodiscard]] bool is_ip() const noexcept;

    [[nodiscard]] bool is_unix() const noexcept { return family() == address_family::local; }

    /// Returns 0 if the endpoint has no port.
    [[nodiscard]] std::uint16_t port() const noexcept;
    /// Returns the same address with another port. Precondition: is_ip().
    [[nodiscard]] endpoint with_port(std::uint16_t port) const noexcept;
    /// The index of the interface of a link-local IPv6 address; otherwise 0.
    [[nodiscard]] std::uint32_t scope() const noexcept;
    /// The path or abstract name (without '@') of a Unix socket; otherwise empty. Valid as long as this endpoint.
    [[nodiscard]] std::string_view unix_name() const noexcept;
    [[nodiscard]] bool is_abstract() const noexcept;

    /// Uses the format of parse(). Returns "none" if there is no address, and "unix:" for a Unix socket without a name.
    [[nodiscard]] std::string to_string() const;

    /// The native address, for system calls. Valid as long as this endpoint.
    [[nodiscard]] const sockaddr* data() const noexcept { return &storage_.any; }

    [[nodiscard]] socklen_t size() const noexcept { return size_; }

    friend bool operator==(const endpoint& a, const endpoint& b) noexcept;
    /// Compares family, address, scope and port, or the names of Unix sockets. The order is the same on every machine.
    friend std::strong_ordering operator<=>(const endpoint& a, const endpoint& b) noexcept;

    [[nodiscard]] std::size_t hash() const noexcept;

private:
    struct reader;

    union storage {
        sockaddr_un un; // the first and largest member, so value-initialization zeroes every byte
        sockaddr_in6 v6;
        sockaddr_in v4;
        sockaddr any;
    };

    storage storage_;
    socklen_t size_ = 0;
};

} // namespace phoenix::net

template <>
struct std::hash<phoenix::net::endpoint> {
    std::size_t operator()(const phoenix::net::endpoint& e) const noexcept { return e.hash(); }
};
