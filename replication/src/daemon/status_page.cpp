#include "daemon/status_page.hpp"

#include <phoenix/replication/supervision.hpp>

#include <fmt/format.h>

#include <array>
#include <stdexcept>

#include <openssl/evp.h>
#include <openssl/sha.h>

namespace phoenix::replication {

namespace {

/// Returns the hash by which a Content-Security-Policy allows the page's only element with this tag.
[[nodiscard]] std::string policy_hash_of(std::string_view tag) {
    const std::string opening = fmt::format("<{}>", tag);
    std::string_view content = detail::status_page_html;
    content.remove_prefix(content.find(opening) + opening.size());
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

web_page status_page() {
    // The only image is an empty icon, which keeps browsers from asking for /favicon.ico.
    return {detail::status_page_html,
            fmt::format("default-src 'none'; style-src {}; script-src {}; connect-src 'self'; img-src data:; "
                        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                        "require-trusted-types-for 'script'",
                        policy_hash_of("style"), policy_hash_of("script"))};
}

} // namespace phoenix::replication
