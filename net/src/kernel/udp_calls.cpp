#include "kernel/udp_calls.hpp"

#include <phoenix/net/error.hpp>

#include "kernel/address.hpp"
#include "kernel/require_option.hpp"
#include "kernel/socket.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstring>
#include <optional>

#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/epoll.h>

namespace phoenix::net::detail {

namespace {

// IPV6_MULTICAST_ALL of Linux 4.20 and UDP_GRO of Linux 5.0, which older C libraries lack.
constexpr int ipv6_multicast_all = 29;
constexpr int udp_gro = 104;

/// The memory that the header of one message points to.
struct message_parts {
    iovec payload;
    sockaddr_in6 peer;
    /// Has room for both kinds of packet information, and for the messages of options that a socket_hook may set.
    alignas(cmsghdr) std::byte control[256];
};

/// Returns 0 for an empty name.
unsigned interface_index(const std::string& name) {
    const unsigned index = name.empty() ? 0 : ::if_nametoindex(name.c_str());
    if (index == 0 && !name.empty()) {
        refuse_option("udp_options", "multicast_interface", '"' + name + '"',
                      "the name of a network interface (see ip link)");
    }
    return index;
}

void set_multicast_options(int fd, bool is_v6, const udp_options& options) {
    const auto interface = static_cast<int>(interface_index(options.multicast_interface));
    // An IPv6 socket uses the options of IPv4 for IPv4 groups.
    set_option(fd, IPPROTO_IP, IP_MULTICAST_TTL, options.multicast_hops, "IP_MULTICAST_TTL");
    const ip_mreqn chosen{.imr_multiaddr = {}, .imr_address = {}, .imr_ifindex = interface};
    if (interface != 0 && ::setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, &chosen, sizeof chosen) != 0) {
        throw_error(make_error(errno), "send multicasts on " + options.multicast_interface);
    }
    if (is_v6) {
        set_option(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, options.multicast_hops, "IPV6_MULTICAST_HOPS");
        set_option(fd, IPPROTO_IPV6, IPV6_MULTICAST_IF, interface, "IPV6_MULTICAST_IF");
    }
    // By default, a socket also gets the groups that other sockets of the machine have joined. Some sandboxes lack
    // these two options.
    const int off = 0;
    static_cast<void>(::setsockopt(fd, IPPROTO_IP, IP_MULTICAST_ALL, &off, sizeof off));
    static_cast<void>(::setsockopt(fd, IPPROTO_IPV6, ipv6_multicast_all, &off, sizeof off));
}

/// True if the message has this type, and was not cut short.
template <class Info>
bool holds(const cmsghdr& control, int level, int type) noexcept {
    return control.cmsg_level == level && control.cmsg_type == type &&
           control.cmsg_len >= CMSG_LEN(sizeof(Info));
}

template <class Info>
Info read_control(const cmsghdr& control) noexcept {
    Info info;
    std::memcpy(&info, CMSG_DATA(&control), sizeof info);
    return info;
}

template <class Info>
void write_control(msghdr& header, int level, int type, const Info& info) noexcept {
    header.msg_controllen = CMSG_SPACE(sizeof info);
    std::memset(header.msg_control, 0, header.msg_controllen);
    auto& control = *static_cast<cmsghdr*>(header.msg_control);
    control.cmsg_len = CMSG_LEN(sizeof info);
    control.cmsg_level = level;
    control.cmsg_type = type;
    // With CMSG_DATA(&control), clang 23 assumes that the destination has no room.
    std::memcpy(static_cast<std::byte*>(header.msg_control) + CMSG_LEN(0), &info, sizeof info);
}

/// Returns false if the socket has not joined the IPv6 group on this interface. Linux delivers a group from every
/// interface on which any socket has joined it (tests/findings/ipv6-groups-ignore-their-interface.sh). The kernel is asked,
/// since it may have chosen the interface by its routes.
bool is_member(int fd, const endpoint& group) noexcept {
    group_filter filter{};
    filter.gf_interface = group.scope();
    std::memcpy(&filter.gf_group, group.data(), group.size());
    socklen_t size = sizeof filter;
    return ::getsockopt(fd, IPPROTO_IPV6, MCAST_MSFILTER, &filter, &size) == 0 || errno != EADDRNOTAVAIL;
}

/// Finds the addresses at which the messages of one batch have arrived.
class arrival_reader {
public:
    arrival_reader(int fd, const recv_from_op& operation) noexcept : fd_(fd), operation_(operation) {}

    /// Sets `local` and `destination`. Returns false if the message must be dropped.
    [[nodiscard]] bool read(msghdr& header, datagram& out) noexcept {
        const cmsghdr* v6 = nullptr;
        for (cmsghdr* each = CMSG_FIRSTHDR(&header); each != nullptr; each = CMSG_NXTHDR(&header, each)) {
            // An IPv4 message for a socket at [::] has both kinds.
            if (holds<in_pktinfo>(*each, IPPROTO_IP, IP_PKTINFO)) {
                read_v4(read_control<in_pktinfo>(*each), out);
                return true;
            }
            v6 = holds<in6_pktinfo>(*each, IPPROTO_IPV6, IPV6_PKTINFO) ? each : v6;
        }
        if (v6 != nullptr) {
            return read_v6(read_control<in6_pktinfo>(*v6), out);
        }
        out.local = {};
        out.destination = operation_.bound;
        return true;
    }

private:
    void read_v4(const in_pktinfo& info, datagram& out) const noexcept {
        using bytes = std::array<std::uint8_t, 4>;
        // Unlike the destination, this is an address of the machine even for a multicast or broadcast.
        out.local = endpoint::ipv4(std::bit_cast<bytes>(info.ipi_spec_dst), 0);
        out.destination = endpoint::ipv4(std::bit_cast<bytes>(info.ipi_addr), operation_.bound.port());
    }

    [[nodiscard]] bool read_v6(const in6_pktinfo& info, datagram& out) noexcept {
        const auto address = std::bit_cast<std::array<std::uint8_t, 16>>(info.ipi6_addr);
        const std::uint16_t port = operation_.bound.port();
        if (!IN6_IS_ADDR_MULTICAST(&info.ipi6_addr)) {
            const std::uint32_t scope = IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr) ? info.ipi6_ifindex : 0;
            out.local = endpoint::ipv6(address, 0, scope);
            out.destination = endpoint::ipv6(address, port, scope);
            return true;
        }
        const endpoint group = endpoint::ipv6(address, port, info.ipi6_ifindex);
        if (group != last_member_ && !is_member(fd_, group)) {
            return false;
        }
        last_member_ = group;
        const bool is_joined_with_scope = std::ranges::count(operation_.groups, group) != 0;
        out.local = {};
        out.destination = is_joined_with_scope ? group : endpoint::ipv6(address, port);
        return true;
    }

    const int fd_;
    const recv_from_op& operation_;
    /// The last group, with its interface, that is_member() has accepted. Saves a system call for each datagram.
    std::optional<endpoint> last_member_;
};

void set_local_address(msghdr& header, const endpoint& local) noexcept {
    if (local.family() == address_family::v4) {
        const in_addr own = reinterpret_cast<const sockaddr_in*>(local.data())->sin_addr;
        write_control(header, IPPROTO_IP, IP_PKTINFO,
                      in_pktinfo{.ipi_ifindex = 0, .ipi_spec_dst = own, .ipi_addr = {}});
    } else if (local.family() == address_family::v6) {
        const in6_addr own = reinterpret_cast<const sockaddr_in6*>(local.data())->sin6_addr;
        write_control(header, IPPROTO_IPV6, IPV6_PKTINFO,
                      in6_pktinfo{.ipi6_addr = own, .ipi6_ifindex = local.scope()});
    }
}

} // namespace

owned_fd open_udp(const endpoint& local, const udp_options& options) {
    owned_fd socket = open_socket(local.family(), SOCK_DGRAM);
    const int fd = socket.get();
    const bool is_v6 = local.family() == address_family::v6;
    set_buffer_sizes(fd, options.receive_buffer_bytes, options.send_buffer_bytes);
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, options.reuse_address ? 1 : 0, "SO_REUSEADDR");
    set_option(fd, SOL_SOCKET, SO_REUSEPORT, options.reuse_port ? 1 : 0, "SO_REUSEPORT");
    set_option(fd, SOL_SOCKET, SO_BROADCAST, options.broadcast ? 1 : 0, "SO_BROADCAST");
    if (is_v6) {
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, options.v6_only ? 1 : 0, "IPV6_V6ONLY");
    }
    if (is_any(local)) {
        set_option(fd, IPPROTO_IP, IP_PKTINFO, 1, "IP_PKTINFO");
    }
    if (is_v6 && (is_any(local) || is_multicast(local))) {
        set_option(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1, "IPV6_RECVPKTINFO");
    }
    set_multicast_options(fd, is_v6, options);
    if (options.prepare) {
        options.prepare(fd);
        // With UDP_GRO, the kernel would put many datagrams into one buffer, which is sized for one.
        const int off = 0;
        static_cast<void>(::setsockopt(fd, IPPROTO_UDP, udp_gro, &off, sizeof off));
    }
    const bool lacks_interface = is_link_local_group(local) && local.scope() == 0;
    bind_to(fd,
            lacks_interface ? with_interface(local, interface_index(options.multicast_interface)) : local);
    return socket;
}

void connect_udp(int fd, const endpoint& peer) {
    if (::connect(fd, peer.data(), peer.size()) != 0) {
        const std::error_code error = make_error(errno);
        throw_error(error, "connect to " + peer.to_string() + hint_at_interface(peer, error));
    }
}

void watch_for_room(owned_fd& watcher, int fd) {
    if (!watcher) {
        watcher = open_watcher(fd, POLLOUT);
        if (!watcher) {
            throw_error(make_error(errno), "wait for room for a datagram");
        }
    } else if ((clear_watcher(watcher.get()) & EPOLLOUT) != 0) {
        // Room has appeared since the send. This restores the event, which all waiting senders need.
        epoll_event wanted{.events = EPOLLOUT | EPOLLET, .data = {}};
        static_cast<void>(::epoll_ctl(watcher.get(), EPOLL_CTL_MOD, fd, &wanted));
    }
}

void set_membership(int fd, const endpoint& group, const std::string& interface, bool joins) {
    group_req request{};
    // A socket that is bound to a link-local group hears only the interface of that address.
    const std::uint32_t scope = group.scope() != 0 ? group.scope() : local_endpoint(fd).scope();
    request.gr_interface = scope != 0 ? scope : interface_index(interface);
    std::memcpy(&request.gr_group, group.data(), group.size());
    const int level = group.family() == address_family::v6 ? IPPROTO_IPV6 : IPPROTO_IP;
    if (::setsockopt(fd, level, joins ? MCAST_JOIN_GROUP : MCAST_LEAVE_GROUP, &request, sizeof request) ==
        0) {
        return;
    }
    const int error = errno;
    // The socket is in the wanted state already.
    if (error == (joins ? EADDRINUSE : EADDRNOTAVAIL)) {
        return;
    }
    const char* const hint = error == ENODEV ? " (no route leads there: set udp_options::multicast_interface)"
                             : error == ENOBUFS ? " (see the sysctl net.ipv4.igmp_max_memberships)"
                                                : "";
    throw_error(make_error(error),
                fmt::format("{} the group {}{}", joins ? "join" : "leave", group.to_string(), hint));
}

int receive_datagrams(int fd, recv_from_op& operation) noexcept {
    std::array<mmsghdr, datagram_batch> messages;
    std::array<message_parts, datagram_batch> parts;
    for (std::size_t i = 0; i < datagram_batch; ++i) {
        parts[i].payload = {operation.buffers[i].data(), operation.buffers[i].size()};
        messages[i].msg_hdr = {.msg_name = &parts[i].peer,
                               .msg_namelen = sizeof parts[i].peer,
                               .msg_iov = &parts[i].payload,
                               .msg_iovlen = 1,
                               .msg_control = parts[i].control,
                               .msg_controllen = sizeof parts[i].control,
                               .msg_flags = 0};
    }
    // With MSG_TRUNC, the kernel reports the size that a datagram had before it was truncated.
    const int count = ::recvmmsg(fd, messages.data(), datagram_batch, MSG_TRUNC | MSG_DONTWAIT, nullptr);
    if (count < 0) {
        return -errno;
    }
    arrival_reader arrivals(fd, operation);
    std::size_t kept = 0;
    for (std::size_t i = 0; i < static_cast<std::size_t>(count); ++i) {
        msghdr& header = messages[i].msg_hdr;
        datagram& next = operation.received[kept];
        if (!arrivals.read(header, next)) {
            continue;
        }
        next.data = operation.buffers[i].first(
            std::min<std::size_t>(messages[i].msg_len, operation.buffers[i].size()));
        next.truncated_bytes = messages[i].msg_len - next.data.size();
        next.peer = endpoint::from_native(static_cast<sockaddr*>(header.msg_name), header.msg_namelen);
        if (parts[i].peer.sin6_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&parts[i].peer.sin6_addr)) {
            next.peer = unmapped(next.peer);
        }
        ++kept;
    }
    return static_cast<int>(kept);
}

int send_datagrams(int fd, const send_to_op& operation) noexcept {
    std::array<mmsghdr, datagram_batch> messages;
    std::array<message_parts, datagram_batch> parts;
    const std::size_t count = std::min(operation.datagrams.size(), datagram_batch);
    for (std::size_t i = 0; i < count; ++i) {
        // The const_casts are safe: the kernel only reads the data.
        const datagram& each = operation.datagrams[i];
        parts[i].payload = {const_cast<std::byte*>(each.data.data()), each.data.size()};
        messages[i].msg_hdr = {.msg_name = const_cast<sockaddr*>(each.peer.data()),
                               .msg_namelen = each.peer.size(),
                               .msg_iov = &parts[i].payload,
                               .msg_iovlen = 1,
                               .msg_control = parts[i].control,
                               .msg_controllen = 0,
                               .msg_flags = 0};
        set_local_address(messages[i].msg_hdr, each.local);
    }
    const int sent =
        ::sendmmsg(fd, messages.data(), static_cast<unsigned>(count), MSG_NOSIGNAL | MSG_DONTWAIT);
    return sent < 0 ? -errno : sent;
}

} // namespace phoenix::net::detail
