#include <phoenix/net/udp_socket.hpp>

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/when_any.hpp>

#include "kernel/address.hpp"
#include "kernel/op_awaiter.hpp"
#include "kernel/udp_calls.hpp"

#include <fmt/format.h>

#include <cerrno>

namespace phoenix::net {

namespace {

detail::udp_core* open_core(loop& owner, const endpoint& local, const udp_options& options) {
    options.validate();
    if (!local.is_ip()) {
        throw_error(errc::invalid_endpoint,
                    "bind " + local.to_string() + ": expected an IPv4 or IPv6 address for UDP");
    }
    handle& socket = owner.backend().open_udp(local, options);
    try {
        return new detail::udp_core(owner, socket, options);
    } catch (...) {
        owner.backend().release(socket, false);
        throw;
    }
}

detail::udp_core& opened(detail::udp_core* core) {
    if (core == nullptr) {
        throw_error(errc::closed, "the UDP socket was closed or moved from");
    }
    return *core;
}

bool serves_family(const endpoint& local, const udp_options& options, address_family family) noexcept {
    const bool is_dual = local == endpoint::any_v6(local.port()) && !options.v6_only;
    return family == local.family() || (family == address_family::v4 && is_dual);
}

/// Refuses a group whose datagrams the socket could never get. The kernel would accept most of these in silence.
void check_group(const endpoint& group, const endpoint& local, const udp_options& options) {
    const auto refuse = [&](std::string_view expected) {
        throw_error(errc::invalid_endpoint, fmt::format("the group {} for a socket at {}: expected {}",
                                                        group.to_string(), local.to_string(), expected));
    };
    if (!detail::is_multicast(group)) {
        refuse("a multicast address, such as 239.255.0.1 or ff02::1234");
    }
    if (group.port() != local.port()) {
        refuse("the socket's port");
    }
    if (options.reuse_port) {
        // tests/findings/reuseport-gives-multicasts-to-strangers.sh
        refuse("udp_options::reuse_address instead of reuse_port, with which Linux loses multicasts");
    }
    if (!serves_family(local, options, group.family())) {
        refuse("a group of the socket's family");
    }
    // Either address may leave it to the other one to name the interface.
    const bool is_at_group = local == detail::with_interface(group, 0) || local == group ||
                             detail::with_interface(local, 0) == group;
    if (!detail::is_any(local) && !is_at_group) {
        refuse("a socket at 0.0.0.0, at [::] or at the group; udp_options::multicast_interface selects a "
               "network");
    }
}

} // namespace

udp_socket::udp_socket(loop& owner, const endpoint& local, const udp_options& options)
    : core_(open_core(owner, local, options)) {}

void udp_socket::connect(const endpoint& peer) {
    detail::udp_core& core = opened(core_);
    // Linux would keep the source address of the first peer, which may not lead to the second.
    if (core.peer.is_ip()) {
        throw_error(make_error(EISCONN), "connect to " + peer.to_string());
    }
    const endpoint local = local_endpoint();
    const endpoint plain = detail::unmapped(peer);
    if (plain.port() == 0 || !serves_family(local, core.options(), plain.family())) {
        throw_error(errc::invalid_endpoint,
                    fmt::format("connect a socket at {} to {}: expected a port, and the socket's family",
                                local.to_string(), peer.to_string()));
    }
    driver& backend = core.owner().backend();
    backend.connect_udp(core.socket(), plain);
    core.peer = detail::unmapped(backend.peer_endpoint(core.socket()));
}

task<> udp_socket::send(std::span<const datagram> batch) {
    const loop& here = co_await this_loop();
    std::error_code refusal;
    std::string refused;
    while (!batch.empty()) {
        detail::op_awaiter<send_to_op> sending(batch);
        sending.target = &opened(core_).socket();
        PHOENIX_ASSERT(&core_->owner() == &here,
                       "a coroutine uses a UDP socket that belongs to another loop");
        const int result = co_await sending;
        if (result > 0) {
            batch = batch.subspan(static_cast<std::size_t>(result));
        } else if (result == -EAGAIN) {
            detail::udp_core& core = opened(core_);
            detail::watch_for_room(core.room_watcher, native_descriptor());
            // A wait for a closed descriptor might never end.
            const auto woken =
                co_await as_result(when_any(core.until_closed(), readable(core.room_watcher.get())));
            if (!woken) {
                co_return co_await detail::fail_with(detail::failure_of(woken));
            }
        } else if (result == -ECANCELED) {
            co_return co_await detail::fail_with(errc::canceled, "send a datagram");
        } else {
            // One bad address must not cost the other peers their datagrams. A close would have freed received ones.
            opened(core_);
            if (!refusal) {
                refusal = make_error(-result);
                const endpoint& peer = batch.front().peer.size() != 0 ? batch.front().peer : core_->peer;
                refused = fmt::format("send {} bytes to {}{}", batch.front().data.size(), peer.to_string(),
                                      result == -EACCES ? " (a broadcast needs udp_options::broadcast)" : "");
            }
            batch = batch.subspan(1);
        }
    }
    if (refusal) {
        co_return co_await detail::fail_with(refusal, refused);
    }
}

task<> udp_socket::send(datagram one) {
    const std::span<const datagram> batch(&one, 1);
    co_return co_await detail::pass_on(send(batch));
}

task<> udp_socket::send(std::span<const std::byte> data, const endpoint& peer) {
    return send(datagram{.data = data, .peer = peer});
}

task<> udp_socket::send(std::string_view text, const endpoint& peer) {
    return send(std::as_bytes(std::span(text)), peer);
}

void udp_socket::join(const endpoint& group) {
    check_group(group, local_endpoint(), opened(core_).options());
    core_->set_membership(group, true);
}

void udp_socket::leave(const endpoint& group) {
    check_group(group, local_endpoint(), opened(core_).options());
    core_->set_membership(group, false);
}

endpoint udp_socket::local_endpoint() const {
    detail::udp_core& core = opened(core_);
    return detail::unmapped(core.owner().backend().local_endpoint(core.socket()));
}

endpoint udp_socket::peer_endpoint() const {
    const endpoint& peer = opened(core_).peer;
    if (!peer.is_ip()) {
        throw_error(make_error(ENOTCONN), "peer endpoint of a socket");
    }
    return peer;
}

int udp_socket::native_descriptor() const noexcept {
    return core_ != nullptr ? core_->owner().backend().native_descriptor(core_->socket()) : -1;
}

} // namespace phoenix::net
