// Options of TLS. The defaults are strict: TLS 1.3, and certificates on both sides.
//
//   tls_options options;
//   options.client_certificates = tls_client_certificates::ignored;
//   options.protocols = {"h2", "http/1.1"};
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::net {

enum class tls_version : std::uint8_t { v1_2, v1_3 };

enum class tls_client_certificates : std::uint8_t {
    required, ///< each client needs a valid certificate
    optional, ///< a client needs no certificate, but an invalid one is refused
    ignored,  ///< the server asks for none
};

struct tls_options {
    /// With TLS 1.2, only ciphers with forward secrecy and authenticated encryption are used.
    tls_version oldest_version = tls_version::v1_3;
    /// Applies to servers. A client always checks its server's certificate.
    tls_client_certificates client_certificates = tls_client_certificates::required;
    /// Application protocols (ALPN, RFC 7301) of 1 to 255 bytes each, the preferred one first. A server refuses a client
    /// that offers only others. If either side names none, none is selected: see tls_session::protocol.
    std::vector<std::string> protocols = {};
    /// Lets a client that connects again skip the certificates, for two hours after a full handshake. Early data (0-RTT) is never used.
    bool resumes_sessions = true;
    /// 1 ms to 1 h.
    std::chrono::milliseconds handshake_timeout{10'000};
    /// With TLS 1.3, the key for sending is replaced after this many records; 32 to 2^24. RFC 8446, section 5.5, limits
    /// an AES-GCM key to 2^24.5 records.
    std::uint32_t records_per_key = std::uint32_t{1} << 23;

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

} // namespace phoenix::net
