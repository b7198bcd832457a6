#include <phoenix/net/tls/context.hpp>

#include <string>

namespace phoenix::net {

namespace {

[[nodiscard]] const char* text_of(tls_errc code) noexcept {
    switch (code) {
    case tls_errc::invalid_credentials:
        return "invalid TLS credentials";
    case tls_errc::certificate_missing:
        return "the client has sent no certificate: give it one, or change tls_options::client_certificates";
    case tls_errc::certificate_untrusted:
        return "the peer's certificate is not trusted: check the authorities here, and the peer's chain";
    case tls_errc::certificate_self_signed:
        return "the peer's certificate is self-signed: have a trusted authority issue it";
    case tls_errc::certificate_expired:
        return "the peer's certificate has expired: renew it, or correct this machine's clock";
    case tls_errc::certificate_not_yet_valid:
        return "the peer's certificate is not valid yet: check the clocks here and at its issuer";
    case tls_errc::certificate_revoked:
        return "the peer's certificate was revoked: give the peer a new one";
    case tls_errc::revocations_unusable:
        return "the issuer's revocation list cannot be used: get a current and complete one";
    case tls_errc::wrong_name:
        return "the server's certificate is for other names: check the address and the name";
    case tls_errc::unsupported_version:
        return "the peer uses an older version of TLS: upgrade it, or lower tls_options::oldest_version";
    case tls_errc::no_common_cipher:
        return "the peer offers no acceptable cipher: upgrade it";
    case tls_errc::no_common_protocol:
        return "the client offers no protocol of this server (ALPN): check the address";
    case tls_errc::not_tls:
        return "the peer does not speak TLS: enable TLS there, or check the address";
    case tls_errc::refused_by_peer:
        return "the peer has refused the connection: its log has the cause";
    case tls_errc::handshake_timed_out:
        return "the TLS handshake has stalled: the peer is slow, or does not speak TLS";
    case tls_errc::corrupt_record:
        return "a TLS record was altered on its way: check the network and any proxy";
    case tls_errc::truncated:
        return "the connection has ended without TLS's close_notify, so data may be missing";
    case tls_errc::protocol_violation:
        return "the peer has violated the TLS protocol";
    }
    return "unknown TLS error";
}

class tls_error_category final : public std::error_category {
public:
    constexpr tls_error_category() noexcept = default;

    const char* name() const noexcept override { return "phoenix.tls"; }

    std::string message(int value) const override { return text_of(static_cast<tls_errc>(value)); }

    std::error_condition default_error_condition(int value) const noexcept override {
        switch (static_cast<tls_errc>(value)) {
        case tls_errc::handshake_timed_out:
            return std::errc::timed_out;
        case tls_errc::corrupt_record:
            return std::errc::network_reset;
        case tls_errc::truncated:
            return std::errc::connection_reset;
        default:
            return {value, *this};
        }
    }
};

constinit const tls_error_category the_tls_category;

} // namespace

const std::error_category& tls_category() noexcept {
    return the_tls_category;
}

} // namespace phoenix::net
