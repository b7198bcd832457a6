// The outcome of a TLS handshake.
//
//   const tls_session agreed = peer.session();
//   if (agreed.peer && agreed.peer->has_name("billing.example")) { ... }
#pragma once

#include <phoenix/net/tls/options.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net {

/// A certificate that was verified.
struct tls_certificate {
    /// In the form of RFC 4514, such as "CN=node 1,O=Example".
    std::string subject;
    /// The subject's alternative names as they were issued: DNS names, URIs and IP addresses.
    std::vector<std::string> names;
    std::chrono::sys_seconds expires;

    /// Compares bytes, so a wildcard matches only itself.
    [[nodiscard]] bool has_name(std::string_view name) const noexcept {
        return std::ranges::find(names, name) != names.end();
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
