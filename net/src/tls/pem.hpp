// Parses the texts of tls_credentials. Each function throws tls_errc::invalid_credentials if its text has no object of
// the wanted kind, or a damaged one. Objects of other kinds are skipped.
#pragma once

#include "tls/openssl.hpp"

#include <string>
#include <vector>

namespace phoenix::net::detail {

/// Throws tls_errc::invalid_credentials, with the reason from OpenSSL's queue of errors.
[[noreturn]] void refuse_credentials(const std::string& expected);

[[nodiscard]] std::vector<owned<X509>> parse_chain(const std::string& text);

/// Also accepts OpenSSL's TRUSTED CERTIFICATE, which may restrict the purposes of an authority.
[[nodiscard]] std::vector<owned<X509>> parse_authorities(const std::string& text);

/// Refuses indirect and delta lists, and two lists of which neither supersedes the other.
[[nodiscard]] std::vector<owned<X509_CRL>> parse_revocations(const std::string& text);

[[nodiscard]] owned<EVP_PKEY> parse_key(const std::string& text);

} // namespace phoenix::net::detail
