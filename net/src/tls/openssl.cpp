#include "tls/openssl.hpp"

#include <array>
#include <cstddef>
#include <ctime>

#include <arpa/inet.h>
#include <openssl/err.h>

namespace phoenix::net::detail {

namespace {

[[nodiscard]] std::string bytes_in(const ASN1_STRING* text) {
    return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
            static_cast<std::size_t>(ASN1_STRING_length(text))};
}

void add_name(tls_certificate& to, const GENERAL_NAME& name) {
    if (name.type == GEN_DNS) {
        for (char& each : to.dns_names.emplace_back(bytes_in(name.d.dNSName))) {
            each = each >= 'A' && each <= 'Z' ? static_cast<char>(each - 'A' + 'a') : each;
        }
    } else if (name.type == GEN_URI) {
        to.uris.push_back(bytes_in(name.d.uniformResourceIdentifier));
    } else if (name.type == GEN_IPADD) {
        const std::string bytes = bytes_in(name.d.iPAddress);
        std::array<char, INET6_ADDRSTRLEN> text{};
        if (bytes.size() == sizeof(in_addr) || bytes.size() == sizeof(in6_addr)) {
            inet_ntop(bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6, bytes.data(), text.data(),
                      text.size());
            to.addresses.emplace_back(text.data());
        }
    }
}

} // namespace

std::string take_openssl_error() {
    const unsigned long first = ERR_peek_error();
    ERR_clear_error();
    if (const char* const reason = ERR_reason_error_string(first)) {
        return reason;
    }
    // OpenSSL 3.0.10 has no reason for some alerts.
    const int alert = ERR_GET_LIB(first) == ERR_LIB_SSL ? ERR_GET_REASON(first) - SSL_AD_REASON_OFFSET : 0;
    return alert > 0 ? std::string("alert ") + SSL_alert_desc_string_long(alert) : "no reason is known";
}

std::string text_of(const X509_NAME& name) {
    const owned<BIO> out = allocated(BIO_new(BIO_s_mem()));
    X509_NAME_print_ex(out.get(), &name, 0, XN_FLAG_RFC2253);
    char* text = nullptr;
    const long size = BIO_get_mem_data(out.get(), &text);
    return size > 0 ? std::string(text, static_cast<std::size_t>(size)) : std::string();
}

std::chrono::sys_seconds time_of(const ASN1_TIME& time) noexcept {
    std::tm parts{};
    ASN1_TIME_to_tm(&time, &parts);
    return std::chrono::sys_seconds(std::chrono::seconds(timegm(&parts)));
}

std::string extension_of(const X509_CRL& list, int kind) {
    const int at = X509_CRL_get_ext_by_NID(&list, kind, -1);
    return at < 0 ? std::string() : bytes_in(X509_EXTENSION_get_data(X509_CRL_get_ext(&list, at)));
}

tls_certificate describe(const X509& certificate) {
    tls_certificate made{text_of(*X509_get_subject_name(&certificate))};
    made.expires = time_of(*X509_get0_notAfter(&certificate));
    const owned<GENERAL_NAMES> names(
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
    for (int at = 0; at < sk_GENERAL_NAME_num(names.get()); ++at) {
        add_name(made, *sk_GENERAL_NAME_value(names.get(), at));
    }
    return made;
}

} // namespace phoenix::net::detail
