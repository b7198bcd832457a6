// One generation of a tls_context: its parsed credentials, and the sessions that were made with them.
//
// A server's sessions are in tickets, which its clients hold. Each setup has a new key for tickets, so a client that
// new credentials revoke cannot resume an earlier session.
#pragma once

#include <phoenix/net/detail/tls/record_pool.hpp>
#include <phoenix/net/tls/context.hpp>

#include "tls/openssl.hpp"

#include <cstddef>
#include <ctime>
#include <map>
#include <string>
#include <vector>

namespace phoenix::net::detail {

class tls_engine;

class tls_setup {
public:
    /// Throws like the constructor of tls_context.
    tls_setup(const tls_credentials& credentials, tls_options options);

    tls_setup(const tls_setup&) = delete;
    tls_setup& operator=(const tls_setup&) = delete;

    [[nodiscard]] const tls_options& options() const noexcept { return options_; }

    [[nodiscard]] const tls_credentials& source() const noexcept { return source_; }

    /// A view of a certificate, which may be null, and of the certificates that were presented with it.
    struct chain {
        X509* certificate = nullptr;
        STACK_OF(X509) * intermediates = nullptr;
    };

    /// Throws errc::invalid_options if there is no identity.
    [[nodiscard]] chain first_identity() const;

    /// Also contains the revocation lists.
    [[nodiscard]] X509_STORE* authorities() const noexcept { return SSL_CTX_get_cert_store(context_.get()); }

    /// These throw errc::invalid_options if the credentials lack a part that the role needs.
    [[nodiscard]] owned<SSL> make_client() const;
    [[nodiscard]] owned<SSL> make_server() const;

    // --- A client's sessions, by server. OpenSSL invalidates the session of a broken connection, so these are copies.

    struct kept_session {
        owned<SSL_SESSION> session;
        /// The time of the full handshake from which the session descends.
        std::time_t verified_at = 0;
    };

    void keep_session(const std::string& server, const SSL_SESSION& session, std::time_t verified_at);

    /// The result's session is null if there is none.
    [[nodiscard]] kept_session find_session(const std::string& server) const;

    record_pool buffers;

    /// The engine that has read or written last, or null. It keeps OpenSSL's two buffers for records, so that a run of
    /// records needs no allocations. The others keep theirs only if they have stopped within a record.
    tls_engine* active_engine = nullptr;

private:
    static constexpr std::size_t sessions_max = 1024;

    struct identity {
        owned<X509> certificate;
        owned<STACK_OF(X509)> intermediates;
        owned<EVP_PKEY> key;
    };

    [[nodiscard]] static identity parse(const tls_identity& texts);
    [[nodiscard]] static bool present(SSL* ssl, const identity& chosen) noexcept;
    static int select_identity(SSL* ssl, void* setup) noexcept;
    static int select_protocol(SSL* ssl, const unsigned char** chosen, unsigned char* chosen_size,
                               const unsigned char* offered, unsigned offered_size, void* setup) noexcept;

    void apply_options();
    void trust(const tls_credentials& credentials);

    const tls_credentials source_;
    const tls_options options_;
    owned<SSL_CTX> context_;
    std::vector<identity> identities_;
    /// tls_options::protocols, each after a byte with its length.
    std::vector<unsigned char> protocols_;
    std::map<std::string, kept_session> sessions_;
};

} // namespace phoenix::net::detail
