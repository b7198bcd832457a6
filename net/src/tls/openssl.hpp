// Owners of OpenSSL's objects, and conversions of its certificates and errors.
#pragma once

#include <phoenix/net/tls/context.hpp>

#include <chrono>
#include <memory>
#include <new>
#include <string>

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

namespace phoenix::net::detail {

/// A host name must be among the alternative names, and a wildcard must be a whole label (RFC 9525).
inline constexpr unsigned host_name_rules =
    X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;

struct openssl_deleter {
    void operator()(BIO* gone) const noexcept { BIO_free(gone); }

    void operator()(BIO_METHOD* gone) const noexcept { BIO_meth_free(gone); }

    void operator()(EVP_PKEY* gone) const noexcept { EVP_PKEY_free(gone); }

    void operator()(GENERAL_NAMES* gone) const noexcept { GENERAL_NAMES_free(gone); }

    void operator()(ISSUING_DIST_POINT* gone) const noexcept { ISSUING_DIST_POINT_free(gone); }

    void operator()(SSL* gone) const noexcept { SSL_free(gone); }

    void operator()(SSL_CTX* gone) const noexcept { SSL_CTX_free(gone); }

    void operator()(SSL_SESSION* gone) const noexcept { SSL_SESSION_free(gone); }

    void operator()(X509* gone) const noexcept { X509_free(gone); }

    void operator()(X509_CRL* gone) const noexcept { X509_CRL_free(gone); }

    void operator()(X509_STORE_CTX* gone) const noexcept { X509_STORE_CTX_free(gone); }

    void operator()(STACK_OF(X509) * gone) const noexcept { sk_X509_pop_free(gone, X509_free); }

    void operator()(STACK_OF(X509_CRL) * gone) const noexcept { sk_X509_CRL_pop_free(gone, X509_CRL_free); }
};

template <class T>
using owned = std::unique_ptr<T, openssl_deleter>;

/// Takes ownership of an object that was just created. Throws std::bad_alloc if it is null.
template <class T>
[[nodiscard]] owned<T> allocated(T* made) {
    if (made == nullptr) {
        throw std::bad_alloc();
    }
    return owned<T>(made);
}

/// Empties this thread's queue of errors, and returns the reason of the first one.
[[nodiscard]] std::string take_openssl_error();

/// In the form of RFC 4514.
[[nodiscard]] std::string text_of(const X509_NAME& name);

[[nodiscard]] std::chrono::sys_seconds time_of(const ASN1_TIME& time) noexcept;

/// Returns the encoded value of an extension; an empty text if the list lacks it.
[[nodiscard]] std::string extension_of(const X509_CRL& list, int kind);

[[nodiscard]] tls_certificate describe(const X509& certificate);

} // namespace phoenix::net::detail
