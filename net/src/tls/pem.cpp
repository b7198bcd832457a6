#include "tls/pem.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/context.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <map>
#include <string_view>
#include <tuple>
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

/// Counts the BEGIN and END markers with the given label, except in lines that start with '#'.
[[nodiscard]] std::size_t count_markers(std::string_view text, const std::string& label) {
    const std::string tail = label + "-----";
    std::size_t count = 0;
    while (!text.empty()) {
        const std::string_view line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        for (std::size_t at = line.find(tail); at != std::string_view::npos; at = line.find(tail, at + 1)) {
            count += line.starts_with('#') ? 0U : 1U;
        }
    }
    return count;
}

template <class T>
[[nodiscard]] std::vector<owned<T>> read_all(const std::string& text,
                                             T* (*read)(BIO*, T**, pem_password_cb*, void*),
                                             const std::string& label, const std::string& what) {
    // OpenSSL would skip an object in the DER format like a comment.
    if (text.contains('\0')) {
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
    // OpenSSL also skips an object whose first line it does not recognize.
    if (const std::size_t markers = count_markers(text, label); markers > 2 * found.size()) {
        throw_error(tls_errc::invalid_credentials,
                    fmt::format("expected {} with each BEGIN and END marker at the start of a line, found {} "
                                "markers, of which only {} could be read",
                                what, markers, 2 * found.size()));
    }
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

/// OpenSSL uses the newest list of an issuer's key and scope. Among equally new ones, it may choose any.
void expect_distinct_times(const std::vector<owned<X509_CRL>>& lists) {
    std::map<std::tuple<std::string, std::string, std::string, std::chrono::sys_seconds>, const X509_CRL*>
        seen;
    for (const owned<X509_CRL>& each : lists) {
        const std::string issuer = text_of(*X509_CRL_get_issuer(each.get()));
        const std::tuple key(issuer, extension_of(*each, NID_authority_key_identifier),
                             extension_of(*each, NID_issuing_distribution_point),
                             time_of(*X509_CRL_get0_lastUpdate(each.get())));
        if (X509_CRL_match(seen.emplace(key, each.get()).first->second, each.get()) != 0) {
            throw_error(tls_errc::invalid_credentials,
                        "expected distinct times of issue, found two revocation lists of \"" + issuer +
                            "\" with the same time: remove the outdated one");
        }
    }
}

} // namespace

void refuse_credentials(const std::string& expected) {
    throw_error(tls_errc::invalid_credentials,
                fmt::format("expected {} ({})", expected, take_openssl_error()));
}

std::vector<owned<X509>> parse_chain(const std::string& text) {
    return read_all(text, &PEM_read_bio_X509, PEM_STRING_X509, "this side's certificates");
}

std::vector<owned<X509>> parse_authorities(const std::string& text) {
    return read_all(text, &PEM_read_bio_X509_AUX, PEM_STRING_X509, "the authorities' certificates");
}

std::vector<owned<X509_CRL>> parse_revocations(const std::string& text) {
    std::vector<owned<X509_CRL>> lists =
        read_all(text, &PEM_read_bio_X509_CRL, PEM_STRING_X509_CRL, "revocation lists");
    for (const owned<X509_CRL>& each : lists) {
        if (is_indirect(*each) || is_delta(*each)) {
            throw_error(tls_errc::invalid_credentials,
                        fmt::format("expected a complete revocation list of each issuer, found {} list",
                                    is_delta(*each) ? "a delta" : "an indirect"));
        }
    }
    expect_distinct_times(lists);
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
