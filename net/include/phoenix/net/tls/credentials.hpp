// Certificates and keys for TLS, as texts in the PEM format, and the files that hold them.
//
//   tls_files files;
//   files.identities = {{"node.crt", "node.key"}};
//   files.authorities = "authority.crt";
//   const tls_credentials credentials = co_await read_credentials(files);
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <string>
#include <vector>

namespace phoenix::net {

struct tls_identity {
    /// This side's certificate, followed by the intermediate certificates.
    std::string certificates;
    /// The private key of the first certificate. It must not be encrypted.
    std::string key;

    friend bool operator==(const tls_identity&, const tls_identity&) = default;
};

struct tls_credentials {
    /// A server presents the first identity that matches the name for which the client asks (SNI), or else the first of
    /// all. A client presents the first one, if the server asks for a certificate.
    std::vector<tls_identity> identities = {};
    /// The root certificates that are trusted to issue the certificates of peers. The system's store is not used.
    std::string authorities = {};
    /// Certificate revocation lists. An issuer without a list here has revoked nothing. Delta lists and indirect
    /// lists are refused.
    std::string revocations = {};

    friend bool operator==(const tls_credentials&, const tls_credentials&) = default;
};

/// The paths of the parts of tls_credentials. An empty path stands for an empty text.
struct tls_files {
    struct identity {
        std::string certificates;
        std::string key;
    };

    std::vector<identity> identities = {};
    std::string authorities = {};
    std::string revocations = {};
};

/// Throws the errors of net::file, and tls_errc::invalid_credentials if a file is empty or exceeds 16 MiB. tls_context
/// checks the contents.
[[nodiscard]] task<tls_credentials> read_credentials(tls_files from);

/// Throws tls_errc::invalid_credentials if, at the time `when`,
/// - a certificate in the chain of an identity has expired or is not valid yet, or this is true of all authorities;
/// - an issuer has revocation lists for a scope, but none of them is current;
/// - lists bear the name of an authority or of an intermediate certificate, but none has its signature.
///
/// Defects that `present` already has are ignored, so that they do not block a renewal.
void verify_credentials(const tls_credentials& credentials, wall_time when,
                        const tls_credentials& present = {});

} // namespace phoenix::net
