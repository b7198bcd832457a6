#include "test_authority.hpp"

#include <stdexcept>

#include <openssl/pem.h>

namespace phoenix::net::testing {

namespace {

using detail::allocated;
using detail::owned;

void require_success(int result) {
    if (result <= 0) {
        throw std::runtime_error("making test certificates: " + detail::take_openssl_error());
    }
}

[[nodiscard]] owned<EVP_PKEY> new_key() {
    return allocated(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"));
}

template <class Write>
[[nodiscard]] std::string pem_by(Write write) {
    const owned<BIO> out = allocated(BIO_new(BIO_s_mem()));
    require_success(write(out.get()));
    char* text = nullptr;
    const long size = BIO_get_mem_data(out.get(), &text);
    return {text, static_cast<std::size_t>(size)};
}

[[nodiscard]] std::string pem_of(const X509& certificate) {
    return pem_by([&](BIO* out) { return PEM_write_bio_X509(out, &certificate); });
}

/// Key identifiers are derived from `owner`.
[[nodiscard]] auto extension_of(X509& owner, int kind, const std::string& value) {
    X509V3_CTX context{};
    X509V3_set_ctx(&context, &owner, &owner, nullptr, nullptr, 0);
    std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> made(
        X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()), &X509_EXTENSION_free);
    require_success(made ? 1 : 0);
    return made;
}

void add_extension(X509& to, int kind, const std::string& value) {
    require_success(X509_add_ext(&to, extension_of(to, kind, value).get(), -1));
}

[[nodiscard]] std::unique_ptr<ASN1_TIME, decltype(&ASN1_TIME_free)> asn1_time(std::time_t at) {
    return {ASN1_TIME_set(nullptr, at), &ASN1_TIME_free};
}

} // namespace

test_authority::test_authority(const std::string& name, wall_time now, const test_authority* parent)
    : now_(std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count()),
      is_root_(parent == nullptr), key_(new_key()),
      certificate_(
          certify(*key_, {.names = {}, .until = std::chrono::hours(1000), .common_name = name}, parent)),
      text_(pem_of(*certificate_)) {}

owned<X509> test_authority::certify(EVP_PKEY& key, const certificate_order& order,
                                    const test_authority* issuer) const {
    owned<X509> made = allocated(X509_new());
    X509* const raw = made.get();
    X509_set_version(raw, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(raw), issuer != nullptr ? ++issuer->serial_ : 1);
    X509_set1_notBefore(raw, asn1_time(now_ + order.from.count()).get());
    X509_set1_notAfter(raw, asn1_time(now_ + order.until.count()).get());
    const std::unique_ptr<X509_NAME, decltype(&X509_NAME_free)> subject(X509_NAME_new(), &X509_NAME_free);
    X509_NAME_add_entry_by_txt(subject.get(), "CN", MBSTRING_ASC,
                               reinterpret_cast<const unsigned char*>(order.common_name.c_str()), -1, -1, 0);
    X509_set_subject_name(raw, subject.get());
    X509_set_issuer_name(raw, X509_get_subject_name(issuer != nullptr ? issuer->certificate_.get() : raw));
    X509_set_pubkey(raw, &key);
    if (order.names.empty()) {
        add_extension(*raw, NID_basic_constraints, "critical,CA:TRUE");
        add_extension(*raw, NID_subject_key_identifier, "hash");
    } else {
        add_extension(*raw, NID_subject_alt_name, order.names);
        add_extension(*raw, NID_ext_key_usage, order.purposes);
    }
    require_success(X509_sign(raw, issuer != nullptr ? issuer->key_.get() : &key, nullptr));
    return made;
}

tls_identity test_authority::identity_from(const test_authority* issuer,
                                           const certificate_order& order) const {
    const owned<EVP_PKEY> key = new_key();
    const auto write_key = [&](BIO* out) {
        return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    };
    return {pem_of(*certify(*key, order, issuer)) + (is_root_ ? "" : text_), pem_by(write_key)};
}

tls_identity test_authority::issue(const certificate_order& order) const {
    return identity_from(this, order);
}

tls_identity test_authority::self_signed(const certificate_order& order) const {
    return identity_from(nullptr, order);
}

std::string test_authority::revoke(const std::vector<std::string>& certificates,
                                   const list_order& order) const {
    const owned<X509_CRL> list = allocated(X509_CRL_new());
    const auto issued = asn1_time(now_ + order.from.count());
    X509_CRL_set_version(list.get(), X509_CRL_VERSION_2);
    X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(certificate_.get()));
    X509_CRL_set1_lastUpdate(list.get(), issued.get());
    X509_CRL_set1_nextUpdate(list.get(), asn1_time(now_ + order.until.count()).get());
    require_success(X509_CRL_add_ext(
        list.get(), extension_of(*certificate_, NID_authority_key_identifier, "keyid:always").get(), -1));
    if (!order.scope.empty()) {
        require_success(X509_CRL_add_ext(
            list.get(), extension_of(*certificate_, NID_issuing_distribution_point, order.scope).get(), -1));
    }
    if (order.is_delta) {
        require_success(
            X509_CRL_add_ext(list.get(), extension_of(*certificate_, NID_delta_crl, "DER:020101").get(), -1));
    }
    for (const std::string& text : certificates) {
        const owned<BIO> in = allocated(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
        const owned<X509> revoked = allocated(PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr));
        X509_REVOKED* const entry = X509_REVOKED_new();
        X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked.get()));
        X509_REVOKED_set_revocationDate(entry, issued.get());
        require_success(X509_CRL_add0_revoked(list.get(), entry));
    }
    require_success(X509_CRL_sign(list.get(), key_.get(), nullptr));
    return pem_by([&](BIO* out) { return PEM_write_bio_X509_CRL(out, list.get()); });
}

} // namespace phoenix::net::testing
