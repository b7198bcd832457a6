#include <phoenix/net/udp_socket.hpp>

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/when_any.hpp>

#include "kernel/address.hpp"
#include "kernel/op_awaiter.hpp"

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
        // findings/reuseport-gives-multicasts-to-strangers.sh
        refuse("udp_options::reuse_address instead of reuse_port, with which Linux loses multicasts");
    }
    const bool is_dual = local.family() == address_family::v6 && !options.v6_only;
    if (group.family() != local.family() && !is_dual) {
        refuse("a group of the socket's family");
    }
    if (!detail::is_any(local) && local != group) {
        refuse("a socket at 0.0.0.0, at [::] or at the group; udp_options::multicast_interface selects a "
               "network");
    }
}

void set_membership(detail::udp_core& core, const endpoint& group, bool joins) {
    driver& backend = core.owner().backend();
    const endpoint local = backend.local_endpoint(core.socket());
    check_group(group, local, core.options());
    backend.set_membership(core.socket(), group, core.options().multicast_interface, joins);
}

} // namespace

udp_socket::udp_socket(loop& owner, const endpoint& local, const udp_options& options)
    : core_(open_core(owner, local, options)) {}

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
            // A wait for a closed descriptor might never end.
            const auto woken =
                co_await as_result(when_any(opened(core_).until_closed(), writable(native_descriptor())));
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
                refused = fmt::format("send {} bytes to {}{}", batch.front().data.size(),
                                      batch.front().peer.to_string(),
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
    set_membership(opened(core_), group, true);
}

void udp_socket::leave(const endpoint& group) {
    set_membership(opened(core_), group, false);
}

endpoint udp_socket::local_endpoint() const {
    detail::udp_core& core = opened(core_);
    return core.owner().backend().local_endpoint(core.socket());
}

int udp_socket::native_descriptor() const noexcept {
    return core_ != nullptr ? core_->owner().backend().native_descriptor(core_->socket()) : -1;
}

} // namespace phoenix::net
