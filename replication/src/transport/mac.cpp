#include "transport/mac.hpp"

#include <phoenix/replication/error.hpp>

#include <vector>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

namespace phoenix::replication {

digest256 hmac_sha256(std::string_view secret, std::string_view label, std::span<const std::byte> message) {
    std::vector<unsigned char> all(label.begin(), label.end());
    const auto* const bytes = reinterpret_cast<const unsigned char*>(message.data());
    all.insert(all.end(), bytes, bytes + message.size());
    digest256 made{};
    unsigned int size = 0;
    if (HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()), all.data(), all.size(),
             reinterpret_cast<unsigned char*>(made.data()), &size) == nullptr) {
        throw_error(errc::cryptography_failed, "OpenSSL failed to compute HMAC-SHA-256");
    }
    return made;
}

bool equal_in_constant_time(const digest256& a, const digest256& b) noexcept {
    return CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

} // namespace phoenix::replication
