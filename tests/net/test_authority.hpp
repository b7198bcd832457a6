// A certificate authority for tests of TLS.
//
//   const test_authority root("root", now);
//   tls_context server(root.credentials_for({"DNS:server.test"}));
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>

#include "tls/openssl.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace phoenix::net::testing {

struct certificate_order {
    /// The alternative names, in OpenSSL's syntax: "DNS:a.test,IP:127.0.0.1".
    std::string names;
    /// Relative to the authority's creation.
    std::chrono::seconds from = -std::chrono::hours(1);
    std::chrono::seconds until = std::chrono::hours(24);
    std::string purposes = "serverAuth,clientAuth";
    std::string common_name = "leaf";
};

struct list_order {
    /// Relative to the authority's creation.
    std::chrono::seconds from = -std::chrono::hours(1);
    std::chrono::seconds until = std::chrono::hours(24);
    /// The value of the issuing distribution point, in OpenSSL's syntax: "onlyuser:TRUE".
    std::string scope = {};
    bool is_delta = false;
};

/// Its keys are Ed25519, whose signatures have a fixed size. So simulated runs repeat exactly.
class test_authority {
public:
    /// Makes a root, or an intermediate authority below `parent`.
    test_authority(const std::string& name, wall_time now, const test_authority* parent = nullptr);

    [[nodiscard]] const std::string& certificate() const noexcept { return text_; }

    /// The identity's chain includes this authority's certificate, unless that is a root.
    [[nodiscard]] tls_identity issue(const certificate_order& order) const;
    [[nodiscard]] tls_identity self_signed(const certificate_order& order) const;

    /// Returns a new identity, and this authority as the only trusted one.
    [[nodiscard]] tls_credentials credentials_for(const certificate_order& order) const {
        return {{issue(order)}, text_};
    }

    /// Returns a list that revokes the first certificate of each text.
    [[nodiscard]] std::string revoke(const std::vector<std::string>& certificates,
                                     const list_order& order = {}) const;

private:
    /// Without an issuer, the certificate is self-signed. Without names, it is that of an authority.
    [[nodiscard]] detail::owned<X509> certify(EVP_PKEY& key, const certificate_order& order,
                                              const test_authority* issuer) const;
    [[nodiscard]] tls_identity identity_from(const test_authority* issuer,
                                             const certificate_order& order) const;

    const std::time_t now_;
    const bool is_root_;
    const detail::owned<EVP_PKEY> key_;
    const detail::owned<X509> certificate_;
    const std::string text_;
    mutable long serial_ = 1;
};

} // namespace phoenix::net::testing
