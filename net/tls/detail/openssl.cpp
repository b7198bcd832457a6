#include <phoenix/net/tls/detail/openssl.hpp>

#include <array>
#include <cstddef>
#include <ctime>

#include <arpa/inet.h>
#include <openssl/err.h>

namespace phoenix::net::detail {

namespace {

[[nodiscard]] std::string subject_text(const X509& certificate) {
    const owned<BIO> out = allocated(BIO_new(BIO_s_mem()));
    X509_NAME_print_ex(out.get(), X509_get_subject_name(&certificate), 0, XN_FLAG_RFC2253);
    char* text = nullptr;
    const long size = BIO_get_mem_data(out.get(), &text);
    return size > 0 ? std::string(text, static_cast<std::size_t>(size)) : std::string();
}

/// Returns an empty text for other kinds of names.
[[nodiscard]] std::string name_text(const GENERAL_NAME& name) {
    if (name.type == GEN_DNS || name.type == GEN_URI) {
        return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(name.d.ia5)),
                static_cast<std::size_t>(ASN1_STRING_length(name.d.ia5))};
    }
    std::array<char, INET6_ADDRSTRLEN> text{};
    const int size = name.type == GEN_IPADD ? ASN1_STRING_length(name.d.ip) : 0;
    if (size == sizeof(in_addr) || size == sizeof(in6_addr)) {
        inet_ntop(size == sizeof(in_addr) ? AF_INET : AF_INET6, ASN1_STRING_get0_data(name.d.ip), text.data(),
                  text.size());
    }
    return text.data();
}

} // namespace

std::string take_openssl_error() {
    const char* const reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return reason != nullptr ? reason : "no reason is known";
}

tls_certificate describe(const X509& certificate) {
    std::tm end{};
    ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &end);
    tls_certificate made{
        subject_text(certificate), {}, std::chrono::sys_seconds(std::chrono::seconds(timegm(&end)))};
    const owned<GENERAL_NAMES> names(
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
    for (int at = 0; at < sk_GENERAL_NAME_num(names.get()); ++at) {
        if (std::string text = name_text(*sk_GENERAL_NAME_value(names.get(), at)); !text.empty()) {
            made.names.push_back(std::move(text));
        }
    }
    return made;
}

} // namespace phoenix::net::detail
