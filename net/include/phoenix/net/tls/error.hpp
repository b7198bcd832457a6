// The errors of TLS. They are thrown as std::system_error, like those of net/error.hpp.
//
//   try {
//       tls_stream peer = co_await tls_stream::connect(std::move(socket), context, "db.example");
//   } catch (const std::system_error& e) {
//       if (e.code() == tls_errc::certificate_expired) { alert(e.what()); }
//   }
//
// retry_advice() is `later` for errors that the network can cause, and `never` for the others.
#pragma once

#include <system_error>
#include <type_traits>

namespace phoenix::net {

enum class tls_errc : int {
    invalid_credentials = 1,   ///< this side's certificates, keys or revocation lists cannot be used
    certificate_missing,       ///< the client has sent no certificate
    certificate_untrusted,     ///< no trusted authority has issued the peer's certificate for this purpose
    certificate_self_signed,   ///< the peer has signed its own certificate
    certificate_expired,       ///< by this loop's wall clock
    certificate_not_yet_valid, ///< by this loop's wall clock
    certificate_revoked,       ///< a revocation list names the peer's certificate, or that of its issuer
    revocations_unusable, ///< the issuer's revocation list has expired, is partial, or has another key's signature
    wrong_name,           ///< the server's certificate is for other names
    unsupported_version, ///< the peer offers only versions below tls_options::oldest_version
    no_common_cipher,    ///< there is no cipher, group or signature that both sides accept
    no_common_protocol,  ///< the client offers none of tls_options::protocols
    not_tls,             ///< the peer's first bytes are not TLS
    refused_by_peer,     ///< the peer has sent a fatal alert, which the message names
    handshake_timed_out, ///< equals std::errc::timed_out
    corrupt_record,      ///< bytes were changed, dropped, repeated or reordered on their way
    truncated,           ///< the connection has ended without close_notify, so data may be missing
    protocol_violation,  ///< any other fault of the peer
};

[[nodiscard]] const std::error_category& tls_category() noexcept;

[[nodiscard]] inline std::error_code make_error_code(tls_errc e) noexcept {
    return {static_cast<int>(e), tls_category()};
}

} // namespace phoenix::net

template <>
struct std::is_error_code_enum<phoenix::net::tls_errc> : std::true_type {};
