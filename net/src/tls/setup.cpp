#include "tls/setup.hpp"

#include <phoenix/net/error.hpp>

#include "tls/pem.hpp"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include <openssl/err.h>
#include <openssl/x509v3.h>

namespace phoenix::net::detail {

namespace {

/// Makes a server confirm that it has understood the name (SNI).
int accept_any_name(SSL* /*ssl*/, int* /*alert*/, void* /*user*/) noexcept {
    return SSL_TLSEXT_ERR_OK;
}

/// Returns null if the issuer is not among the authorities. A root is its own issuer.
[[nodiscard]] X509* find_issuer(X509& certificate, std::span<const owned<X509>> authorities) {
    const auto found = std::ranges::find_if(authorities, [&certificate](const owned<X509>& each) {
        return X509_check_issued(each.get(), &certificate) == X509_V_OK;
    });
    return found != authorities.end() ? found->get() : nullptr;
}

/// True if one of the lists revokes the authority, or one of its issuers.
[[nodiscard]] bool is_revoked(X509& authority, std::span<const owned<X509>> authorities,
                              std::span<const owned<X509_CRL>> lists) {
    X509* next = &authority;
    // The issuers may form a cycle.
    for (std::size_t depth = 0; next != nullptr && depth < authorities.size(); ++depth) {
        X509_REVOKED* entry = nullptr;
        for (const owned<X509_CRL>& each : lists) {
            if (X509_CRL_get0_by_cert(each.get(), &entry, next) == 1) {
                return true;
            }
        }
        next = find_issuer(*next, authorities);
    }
    return false;
}

} // namespace

[[gnu::cold]] tls_setup::tls_setup(const tls_credentials& credentials, tls_options options)
    : source_(credentials), options_(std::move(options)), context_(allocated(SSL_CTX_new(TLS_method()))) {
    options_.validate();
    ERR_clear_error();
    apply_options();
    trust(credentials);
    for (const tls_identity& each : credentials.identities) {
        const identity& added = identities_.emplace_back(parse(each));
        if (!present(allocated(SSL_new(context_.get())).get(), added)) {
            refuse_credentials("a strong key that belongs to the certificate of " +
                               describe(*added.certificate).subject);
        }
    }
    SSL_CTX_set_cert_cb(context_.get(), &select_identity, this);
}

void tls_setup::apply_options() {
    SSL_CTX* const context = context_.get();
    SSL_CTX_set_min_proto_version(context, options_.oldest_version == tls_version::v1_2 ? TLS1_2_VERSION
                                                                                        : TLS1_3_VERSION);
    SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");
    // Level 2 refuses RSA keys below 2048 bits, and SHA-1. The machine's configuration may ask for more.
    SSL_CTX_set_security_level(context, std::max(SSL_CTX_get_security_level(context), 2));
    SSL_CTX_set_options(context,
                        SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    // A handshake that waits holds no buffers. A certificate is presented with exactly the chain that was given.
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_tlsext_servername_callback(context, &accept_any_name);

    SSL_CTX_set_session_cache_mode(context, options_.resumes_sessions
                                                ? SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL
                                                : SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, options_.resumes_sessions ? 1 : 0);
    if (!options_.resumes_sessions) {
        SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    }
    // Without such an id, a server that checks its clients fails the handshake of each client that tries to resume.
    static constexpr unsigned char id = 1;
    SSL_CTX_set_session_id_context(context, &id, sizeof id);

    for (const std::string& each : options_.protocols) {
        protocols_.push_back(static_cast<unsigned char>(each.size()));
        protocols_.insert(protocols_.end(), each.begin(), each.end());
    }
    if (!protocols_.empty()) {
        SSL_CTX_set_alpn_select_cb(context, &select_protocol, this);
        if (SSL_CTX_set_alpn_protos(context, protocols_.data(), static_cast<unsigned>(protocols_.size())) !=
            0) {
            throw std::bad_alloc();
        }
    }
}

void tls_setup::trust(const tls_credentials& credentials) {
    X509_STORE* const store = SSL_CTX_get_cert_store(context_.get());
    const auto authorities = credentials.authorities.empty() ? std::vector<owned<X509>>()
                                                             : parse_authorities(credentials.authorities);
    const auto lists = credentials.revocations.empty() ? std::vector<owned<X509_CRL>>()
                                                       : parse_revocations(credentials.revocations);
    // With this flag, a chain ends at the first trusted certificate, and OpenSSL no longer checks that one for revocation.
    const bool lacks_roots = !std::ranges::all_of(
        authorities, [&](const owned<X509>& each) { return find_issuer(*each, authorities) != nullptr; });
    X509_STORE_set_flags(store, lacks_roots ? X509_V_FLAG_PARTIAL_CHAIN : 0);
    for (const owned<X509>& each : authorities) {
        if (!(lacks_roots && is_revoked(*each, authorities, lists)) &&
            X509_STORE_add_cert(store, each.get()) != 1) {
            refuse_credentials("a usable authority");
        }
    }
    for (const owned<X509_CRL>& each : lists) {
        if (X509_STORE_add_crl(store, each.get()) != 1) {
            refuse_credentials("a usable revocation list");
        }
        X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    }
}

tls_setup::identity tls_setup::parse(const tls_identity& texts) {
    identity made{nullptr, allocated(sk_X509_new_null()), nullptr};
    for (owned<X509>& each : parse_chain(texts.certificates)) {
        if (!made.certificate) {
            made.certificate = std::move(each);
        } else if (X509_add_cert(made.intermediates.get(), each.get(), X509_ADD_FLAG_UP_REF) != 1) {
            throw std::bad_alloc();
        }
    }
    made.key = parse_key(texts.key);
    return made;
}

tls_setup::chain tls_setup::first_identity() const {
    if (identities_.empty()) {
        throw_error(errc::invalid_options, "expected a certificate in tls_credentials::identities");
    }
    return {identities_.front().certificate.get(), identities_.front().intermediates.get()};
}

// --- Connections.

owned<SSL> tls_setup::make_client() const {
    if (source_.authorities.empty()) {
        throw_error(errc::invalid_options,
                    "a TLS client needs tls_credentials::authorities to check its server");
    }
    owned<SSL> made = allocated(SSL_new(context_.get()));
    SSL_set_connect_state(made.get());
    return made;
}

owned<SSL> tls_setup::make_server() const {
    if (identities_.empty()) {
        throw_error(errc::invalid_options, "a TLS server needs a certificate in tls_credentials::identities");
    }
    if (source_.authorities.empty() && options_.client_certificates != tls_client_certificates::ignored) {
        throw_error(errc::invalid_options,
                    "a TLS server needs tls_credentials::authorities to check its clients, "
                    "unless tls_options::client_certificates is `ignored`");
    }
    owned<SSL> made = allocated(SSL_new(context_.get()));
    SSL_set_accept_state(made.get());
    return made;
}

bool tls_setup::present(SSL* ssl, const identity& chosen) noexcept {
    return SSL_use_cert_and_key(ssl, chosen.certificate.get(), chosen.key.get(), chosen.intermediates.get(),
                                1) == 1;
}

int tls_setup::select_identity(SSL* ssl, void* setup) noexcept {
    const std::vector<identity>& all = static_cast<const tls_setup*>(setup)->identities_;
    if (all.empty()) {
        return 1;
    }
    const char* const name =
        SSL_is_server(ssl) != 0 ? SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) : nullptr;
    const auto found = std::ranges::find_if(all, [name](const identity& each) {
        return name == nullptr ||
               X509_check_host(each.certificate.get(), name, 0, host_name_rules, nullptr) == 1;
    });
    SSL_certs_clear(ssl);
    return present(ssl, found != all.end() ? *found : all.front()) ? 1 : 0;
}

int tls_setup::select_protocol(SSL* /*ssl*/, const unsigned char** chosen, unsigned char* chosen_size,
                               const unsigned char* offered, unsigned offered_size, void* setup) noexcept {
    const std::vector<unsigned char>& own = static_cast<const tls_setup*>(setup)->protocols_;
    unsigned char* found = nullptr;
    const int outcome = SSL_select_next_proto(&found, chosen_size, own.data(),
                                              static_cast<unsigned>(own.size()), offered, offered_size);
    *chosen = found;
    return outcome == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

// --- Sessions.

void tls_setup::keep_session(const std::string& server, const SSL_SESSION& session, std::time_t verified_at) {
    if (sessions_.size() >= sessions_max && !sessions_.contains(server)) {
        sessions_.erase(sessions_.begin());
    }
    sessions_.insert_or_assign(server, kept_session{allocated(SSL_SESSION_dup(&session)), verified_at});
}

tls_setup::kept_session tls_setup::find_session(const std::string& server) const {
    const auto found = sessions_.find(server);
    if (found == sessions_.end()) {
        return {};
    }
    return {allocated(SSL_SESSION_dup(found->second.session.get())), found->second.verified_at};
}

} // namespace phoenix::net::detail
