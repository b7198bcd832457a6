#include <phoenix/net/tls/detail/failure.hpp>

#include <phoenix/net/tls/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include <openssl/err.h>

namespace phoenix::net::detail {

namespace {

[[nodiscard]] tls_errc code_of_verification(long result) noexcept {
    switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return tls_errc::certificate_expired;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return tls_errc::certificate_not_yet_valid;
    case X509_V_ERR_CERT_REVOKED:
        return tls_errc::certificate_revoked;
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE:
    case X509_V_ERR_UNABLE_TO_GET_CRL:
        return tls_errc::revocations_unusable;
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        return tls_errc::certificate_self_signed;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return tls_errc::wrong_name;
    default:
        return tls_errc::certificate_untrusted;
    }
}

[[nodiscard]] tls_errc code_of_reason(int reason, bool is_established) noexcept {
    switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return tls_errc::certificate_missing;
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_UNKNOWN_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
    case SSL_R_INAPPROPRIATE_FALLBACK:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
        return tls_errc::unsupported_version;
    case SSL_R_NO_SHARED_CIPHER:
    case SSL_R_NO_SHARED_GROUPS:
    case SSL_R_NO_SUITABLE_KEY_SHARE:
    case SSL_R_NO_SHARED_SIGNATURE_ALGORITHMS:
        return tls_errc::no_common_cipher;
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return tls_errc::no_common_protocol;
    case SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC:
        return tls_errc::corrupt_record;
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_ENCRYPTED_LENGTH_TOO_LONG:
    case SSL_R_BAD_RECORD_TYPE:
        return is_established ? tls_errc::corrupt_record : tls_errc::not_tls;
    default:
        return reason > SSL_AD_REASON_OFFSET ? tls_errc::refused_by_peer : tls_errc::protocol_violation;
    }
}

/// The certificate may be forged, so the result is short and printable.
[[nodiscard]] std::string host_names_of(const tls_certificate& found) {
    constexpr std::size_t bytes_max = 300;
    std::string text;
    for (const auto* const names : {&found.dns_names, &found.addresses}) {
        for (const std::string& each : *names) {
            text += (text.empty() ? "" : ", ") + each;
        }
    }
    std::ranges::replace_if(text, [](char each) { return each < ' ' || each > '~'; }, '?');
    return text.empty() ? "no DNS name and no address" : text.substr(0, bytes_max);
}

} // namespace

std::system_error certificate_failure(long result, const X509& refused) {
    ERR_clear_error();
    const tls_errc code = code_of_verification(result);
    const tls_certificate found = describe(refused);
    const std::string cause = code == tls_errc::wrong_name ? "it has " + host_names_of(found)
                                                           : X509_verify_cert_error_string(result);
    // The peer chooses the subject. A long one would push the cause out of a log line.
    constexpr std::size_t subject_bytes_max = 256;
    const std::string subject =
        found.subject.substr(0, subject_bytes_max) + (found.subject.size() > subject_bytes_max ? "..." : "");
    return {code, fmt::format("the certificate \"{}\" ({})", subject, cause)};
}

std::system_error protocol_failure(bool is_established) {
    // The queue begins with the errors of the lower layers, such as a cipher.
    while (ERR_peek_error() != ERR_peek_last_error() && ERR_GET_LIB(ERR_peek_error()) != ERR_LIB_SSL) {
        ERR_get_error();
    }
    const unsigned long first = ERR_peek_error();
    const int reason =
        ERR_GET_LIB(first) == ERR_LIB_SSL && !ERR_COMMON_ERROR(first) ? ERR_GET_REASON(first) : 0;
    return {code_of_reason(reason, is_established), take_openssl_error()};
}

} // namespace phoenix::net::detail
