#include "transport/tls_transport.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "transport/socket_transport.hpp"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

#include <linux/sockios.h>
#include <sys/ioctl.h>

namespace phoenix::replication {

namespace {

/// An authority or a revocation list can expire before the peer's certificate does.
constexpr net::nanoseconds verification_interval = std::chrono::minutes(1);

} // namespace

net::task<std::unique_ptr<transport>> tls_transport::start(net::stream socket, const link_credentials* own,
                                                           bool is_dialer) {
    const std::uint64_t generation = own->generation();
    // A dialer does not know which node is at an address, so it cannot ask for a name.
    net::task<net::tls_stream> securing =
        is_dialer ? net::tls_stream::connect_to_any(std::move(socket), own->context(net::tls_role::client))
                  : net::tls_stream::accept(std::move(socket), own->context(net::tls_role::server));
    net::tls_stream secured = co_await std::move(securing);
    co_return std::make_unique<tls_transport>(std::move(secured), *own, generation);
}

tls_transport::tls_transport(net::tls_stream secured, const link_credentials& own, std::uint64_t generation)
    : stream_(std::move(secured)), loop_(stream_.socket().owner()), own_(own),
      address_(stream_.socket().peer_address()), generation_(generation), verified_generation_(generation),
      verified_at_(loop_.now()) {
    if (std::optional<net::tls_certificate> peer = stream_.session().peer) {
        channel_.peer_names = std::move(peer->uris);
        peer_expires_ = peer->expires;
    }
    stream_.export_key("EXPORTER-Channel-Binding", channel_.binding);
}

bool tls_transport::needs_verification() const noexcept {
    // In seconds, since a certificate may last until the year 9999, which nanoseconds cannot express.
    const bool has_expired = std::chrono::floor<std::chrono::seconds>(loop_.wall_now()) >= peer_expires_;
    return has_expired || verified_generation_ != own_.generation() ||
           loop_.now() - verified_at_ >= verification_interval;
}

void tls_transport::verify_peer() {
    // Both contexts have the same authorities and revocations.
    stream_.verify_peer(own_.context(net::tls_role::server));
    verified_generation_ = own_.generation();
    verified_at_ = loop_.now();
}

std::optional<std::span<const std::byte>> tls_transport::try_read() {
    const auto data = awaited_ ? std::exchange(awaited_, std::nullopt) : stream_.try_read_some();
    received_bytes_ += data ? data->size() : 0;
    return data;
}

net::task<> tls_transport::until_readable() {
    const std::span<const std::byte> data = co_await stream_.read_some();
    awaited_ = data;
}

bool tls_transport::try_write(std::span<const std::byte> data) {
    try {
        if (is_within_write_ || data.size() > sealed_bytes_max || !stream_.try_write(data)) {
            return false;
        }
    } catch (const std::system_error&) {
        // write() throws the error again.
        return false;
    }
    sent_bytes_ += data.size();
    return true;
}

net::task<> tls_transport::write(std::span<const std::byte> data) {
    if (is_within_write_) {
        net::throw_error(net::errc::closed, "write: an earlier write has failed halfway");
    }
    for (;;) {
        const std::span<const std::byte> part = data.first(std::min(data.size(), sealed_bytes_max));
        co_await stream_.write(part);
        sent_bytes_ += part.size();
        data = data.subspan(part.size());
        is_within_write_ = !data.empty();
        if (data.empty()) {
            co_return;
        }
        co_await net::next_turn();
    }
}

transport_progress tls_transport::progress() const noexcept {
    std::optional<transport_progress> found = is_open() ? kernel_progress_of(stream_.socket()) : std::nullopt;
    int in_kernel = 0;
    if (!found || ::ioctl(stream_.socket().native_descriptor(), SIOCOUTQ, &in_kernel) != 0) {
        return transport::progress();
    }
    // The kernel counts encrypted bytes, so `sent_bytes_` cannot be compared with its figures.
    found->written_bytes = found->delivered_bytes + static_cast<std::uint64_t>(in_kernel) + queued_bytes();
    return *found;
}

} // namespace phoenix::replication
