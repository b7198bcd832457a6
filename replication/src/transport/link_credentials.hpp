// The present TLS credentials of a node or an admin client. Its certificates always carry its own name.
//
//   link_credentials own(credentials, certified_name("tea", 1));
//   own.replace(renewed);                           // for later handshakes
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication {

struct handshake_options;

class link_credentials {
public:
    /// Throws net::tls_errc::invalid_credentials, also if a certificate lacks the URI `own_name`.
    link_credentials(const net::tls_credentials& credentials, std::string own_name);

    /// Returns false if the credentials are the present ones. Throws like the constructor, and then changes nothing.
    bool replace(const net::tls_credentials& credentials);

    [[nodiscard]] const net::tls_credentials& source() const noexcept { return source_; }

    /// Returns the context for accepting (as the server) or for dialling. It is valid until the next replace().
    [[nodiscard]] const net::tls_context& context(net::tls_role role) const noexcept {
        return role == net::tls_role::client && dialling_ != nullptr ? *dialling_ : *accepting_;
    }

    /// Returns the reason why peers with the same authorities and revocations would refuse this side at the time
    /// `when`; an empty text if they would not.
    [[nodiscard]] std::string defect_at(net::wall_time when) const;

    /// The number of replacements.
    [[nodiscard]] std::uint64_t generation() const noexcept { return generation_; }

    /// The generation that introduced the present certificates.
    [[nodiscard]] std::uint64_t certificate_generation() const noexcept { return certificate_generation_; }

private:
    /// Changes nothing if it throws.
    void adopt(net::tls_credentials credentials);
    [[nodiscard]] std::unique_ptr<net::tls_context> make_context(const net::tls_credentials& from,
                                                                 const net::tls_identity& identity) const;

    const std::string own_name_;
    net::tls_credentials source_;
    std::unique_ptr<net::tls_context> accepting_;
    /// Null if one certificate serves both directions.
    std::unique_ptr<net::tls_context> dialling_;
    std::uint64_t generation_ = 0;
    std::uint64_t certificate_generation_ = 0;
};

/// Returns null if TLS is off. Throws like the constructor above.
[[nodiscard]] std::unique_ptr<link_credentials> credentials_of(const handshake_options& who);

/// Returns the URIs of a certificate for an error message: printable, and at most 300 bytes.
[[nodiscard]] std::string describe_uris(const std::vector<std::string>& uris);

} // namespace phoenix::replication
