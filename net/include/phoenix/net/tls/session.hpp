// The outcome of a TLS handshake.
//
//   const tls_session agreed = peer.session();
//   if (agreed.peer && agreed.peer->has_dns_name("billing.example")) { ... }
#pragma once

#include <phoenix/net/tls/options.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net {

/// A certificate that was verified. Authorize a peer by one kind of name only: an authority may be restricted in the DNS
/// names that it certifies, and yet be free to certify any URI.
struct tls_certificate {
    /// In the form of RFC 4514, such as "CN=node 1,O=Example".
    std::string subject;
    /// The subject's alternative names. DNS names are in lower case, and may be wildcards.
    std::vector<std::string> dns_names = {};
    std::vector<std::string> uris = {};
    std::vector<std::string> addresses = {};
    std::chrono::sys_seconds expires = {};

    /// `name` must be in lower case. A wildcard matches only itself.
    [[nodiscard]] bool has_dns_name(std::string_view name) const noexcept {
        return std::ranges::find(dns_names, name) != dns_names.end();
    }
};

struct tls_session {
    tls_version version = tls_version::v1_3;
    /// The standard name, such as "TLS_AES_256_GCM_SHA384".
    std::string cipher;
    /// The application protocol (ALPN); empty if none was selected.
    std::string protocol;
    /// The name for which the client has asked (SNI); empty if it has sent none.
    std::string server_name;
    bool is_resumed = false;
    /// Empty on a server whose client has presented no certificate.
    std::optional<tls_certificate> peer;
};

} // namespace phoenix::net
