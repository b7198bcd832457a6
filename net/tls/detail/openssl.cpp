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
    const char* const reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return reason != nullptr ? reason : "no reason is known";
}

tls_certificate describe(const X509& certificate) {
    std::tm end{};
    ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &end);
    tls_certificate made{subject_text(certificate)};
    made.expires = std::chrono::sys_seconds(std::chrono::seconds(timegm(&end)));
    const owned<GENERAL_NAMES> names(
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
    for (int at = 0; at < sk_GENERAL_NAME_num(names.get()); ++at) {
        add_name(made, *sk_GENERAL_NAME_value(names.get(), at));
    }
    return made;
}

} // namespace phoenix::net::detail
