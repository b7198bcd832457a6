// A transport over TLS, with a certificate on each side.
//
//   std::unique_ptr<transport> peer = co_await tls_transport::start(std::move(socket), &credentials, false);
//
// The transport checks that a trusted authority has certified the peer. The handshake of the session then checks that
// the certificate is for the node that the peer claims to be. Use only on the loop's thread.
#pragma once

#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/stream.hpp>

#include "transport/link_credentials.hpp"
#include "transport/transport.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace phoenix::replication {

class tls_transport final : public transport {
public:
    /// Performs the TLS handshake, without a time limit. `own` must outlive the transport. Throws the errors of
    /// net::tls_stream.
    [[nodiscard]] static net::task<std::unique_ptr<transport>>
    start(net::stream socket, const link_credentials* own, bool is_dialer);

    /// `generation` is that of `own` when the handshake began.
    tls_transport(net::tls_stream secured, const link_credentials& own, std::uint64_t generation);

    /// True if the credentials have changed since the peer was verified, a minute has passed, or its certificate has
    /// expired.
    [[nodiscard]] bool needs_verification() const noexcept;

    /// Throws the errors of a TLS handshake if the peer's certificate is no longer accepted.
    void verify_peer();

    /// True if this side has replaced its certificate since the handshake began.
    [[nodiscard]] bool is_outdated() const noexcept { return generation_ < own_.certificate_generation(); }

    [[nodiscard]] std::optional<std::span<const std::byte>> try_read() override;
    [[nodiscard]] net::task<> until_readable() override;
    [[nodiscard]] bool try_write(std::span<const std::byte> data) override;
    [[nodiscard]] net::task<> write(std::span<const std::byte> data) override;

    [[nodiscard]] net::task<> finish() override { return stream_.shutdown_send(); }

    void reset() noexcept override {
        awaited_.reset();
        stream_.reset();
    }

    [[nodiscard]] bool is_open() const noexcept override { return stream_.is_open(); }

    [[nodiscard]] std::string peer_address() const override { return address_; }

    /// Like sent_bytes(), this counts data before its encryption.
    [[nodiscard]] std::uint64_t received_bytes() const noexcept override { return received_bytes_; }

    [[nodiscard]] std::uint64_t sent_bytes() const noexcept override { return sent_bytes_; }

    [[nodiscard]] std::size_t queued_bytes() const noexcept override { return stream_.queued_bytes(); }

    [[nodiscard]] transport_progress progress() const noexcept override;

    [[nodiscard]] link_protection protection() const noexcept override { return link_protection::tls; }

    [[nodiscard]] const certified_channel* channel() const noexcept override { return &channel_; }

private:
    net::tls_stream stream_;
    /// The data that has ended until_readable(), until try_read() takes it.
    std::optional<std::span<const std::byte>> awaited_;
    net::loop& loop_;
    const link_credentials& own_;
    const std::string address_;
    certified_channel channel_;
    std::chrono::sys_seconds peer_expires_{};

    const std::uint64_t generation_;
    /// The generation of the credentials with which the peer was last verified, and the time of that check.
    std::uint64_t verified_generation_;
    net::monotonic_time verified_at_;

    std::uint64_t received_bytes_ = 0;
    std::uint64_t sent_bytes_ = 0;
    /// True if only some parts of a large write were sent. `stream_` knows only of a part that is cut short.
    bool is_within_write_ = false;
};

} // namespace phoenix::replication
