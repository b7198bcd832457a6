#include <phoenix/net/tls/detail/pem.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/error.hpp>

#include <algorithm>
#include <climits>
#include <utility>

#include <openssl/err.h>
#include <openssl/pem.h>

namespace phoenix::net::detail {

namespace {

/// Keeps OpenSSL from asking for a password at the terminal.
int no_password(char* /*out*/, int /*size*/, int /*is_writing*/, void* /*user*/) noexcept {
    return -1;
}

[[nodiscard]] owned<BIO> reader_of(const std::string& text) {
    return allocated(
        BIO_new_mem_buf(text.data(), static_cast<int>(std::min<std::size_t>(text.size(), INT_MAX))));
}

template <class T>
[[nodiscard]] std::vector<owned<T>>
read_all(const std::string& text, T* (*read)(BIO*, T**, pem_password_cb*, void*), const std::string& what) {
    // OpenSSL would skip an object in the DER format like a comment.
    if (text.find('\0') != std::string::npos) {
        throw_error(tls_errc::invalid_credentials,
                    "expected " + what + " in the PEM format, found binary data");
    }
    const owned<BIO> in = reader_of(text);
    std::vector<owned<T>> found;
    while (owned<T> next{read(in.get(), nullptr, &no_password, nullptr)}) {
        found.push_back(std::move(next));
    }
    if (found.empty() || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        refuse_credentials(what + " in the PEM format");
    }
    ERR_clear_error();
    return found;
}

/// An indirect list revokes certificates of other issuers.
[[nodiscard]] bool is_indirect(const X509_CRL& list) noexcept {
    const owned<ISSUING_DIST_POINT> scope(static_cast<ISSUING_DIST_POINT*>(
        X509_CRL_get_ext_d2i(&list, NID_issuing_distribution_point, nullptr, nullptr)));
    return scope && scope->indirectCRL > 0;
}

/// A delta list has only the changes since a complete one.
[[nodiscard]] bool is_delta(const X509_CRL& list) noexcept {
    return X509_CRL_get_ext_by_NID(&list, NID_delta_crl, -1) >= 0;
}

} // namespace

void refuse_credentials(const std::string& expected) {
    throw_error(tls_errc::invalid_credentials, "expected " + expected + " (" + take_openssl_error() + ")");
}

std::vector<owned<X509>> parse_chain(const std::string& text) {
    return read_all(text, &PEM_read_bio_X509, "this side's certificates");
}

std::vector<owned<X509>> parse_authorities(const std::string& text) {
    return read_all(text, &PEM_read_bio_X509_AUX, "the authorities' certificates");
}

std::vector<owned<X509_CRL>> parse_revocations(const std::string& text) {
    std::vector<owned<X509_CRL>> lists = read_all(text, &PEM_read_bio_X509_CRL, "revocation lists");
    for (const owned<X509_CRL>& each : lists) {
        if (is_indirect(*each) || is_delta(*each)) {
            throw_error(tls_errc::invalid_credentials,
                        std::string("expected a complete revocation list of each issuer, found ") +
                            (is_delta(*each) ? "a delta" : "an indirect") + " list");
        }
    }
    return lists;
}

owned<EVP_PKEY> parse_key(const std::string& text) {
    owned<EVP_PKEY> key(PEM_read_bio_PrivateKey(reader_of(text).get(), nullptr, &no_password, nullptr));
    if (!key) {
        refuse_credentials("a private key in the PEM format, without a password");
    }
    return key;
}

} // namespace phoenix::net::detail
