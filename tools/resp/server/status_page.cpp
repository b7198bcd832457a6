#include <resp/server/status_page.hpp>

#include <fmt/format.h>

#include <array>
#include <stdexcept>

#include <openssl/evp.h>
#include <openssl/sha.h>

namespace resp {

namespace {

/// Returns the hash by which a Content-Security-Policy allows the page's only element with this tag.
[[nodiscard]] std::string policy_hash_of(std::string_view tag) {
    const std::string opening = fmt::format("<{}>", tag);
    std::string_view content = status_page_html.substr(status_page_html.find(opening) + opening.size());
    content = content.substr(0, content.find(fmt::format("</{}>", tag)));
    std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
    if (::EVP_Digest(content.data(), content.size(), digest.data(), nullptr, ::EVP_sha256(), nullptr) != 1) {
        throw std::runtime_error("OpenSSL cannot hash the status page");
    }
    std::array<unsigned char, 2UL * SHA256_DIGEST_LENGTH> base64{};
    ::EVP_EncodeBlock(base64.data(), digest.data(), SHA256_DIGEST_LENGTH);
    return fmt::format("'sha256-{}'", reinterpret_cast<const char*>(base64.data()));
}

} // namespace

std::string status_page_reply() {
    // The only image is an empty icon, which keeps browsers from asking for /favicon.ico.
    return fmt::format("HTTP/1.1 200 OK\r\nContent-Type: text/html; charset=utf-8\r\n"
                       "Content-Security-Policy: default-src 'none'; style-src {}; script-src {}; "
                       "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
                       "frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
                       "X-Content-Type-Options: nosniff\r\nCache-Control: no-cache\r\n"
                       "Content-Length: {}\r\nConnection: close\r\n\r\n{}",
                       policy_hash_of("style"), policy_hash_of("script"), status_page_html.size(),
                       status_page_html);
}

} // namespace resp
