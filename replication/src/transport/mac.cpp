#include "transport/mac.hpp"

#include <phoenix/replication/error.hpp>

#include <string>
#include <vector>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

namespace phoenix::replication {

namespace {

void expect_success(bool succeeded, const char* what) {
    if (!succeeded) {
        throw_error(errc::cryptography_failed, std::string("OpenSSL failed to compute ") + what);
    }
}

} // namespace

digest256 hmac_sha256(std::string_view secret, std::string_view label, std::span<const std::byte> message) {
    std::vector<unsigned char> all(label.begin(), label.end());
    const auto* const bytes = reinterpret_cast<const unsigned char*>(message.data());
    all.insert(all.end(), bytes, bytes + message.size());
    digest256 made{};
    unsigned int size = 0;
    expect_success(HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()), all.data(), all.size(),
                        reinterpret_cast<unsigned char*>(made.data()), &size) != nullptr &&
                       size == made.size(),
                   "HMAC-SHA-256");
    return made;
}

bool equal_in_constant_time(const digest256& a, const digest256& b) noexcept {
    return CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

void gmac::free_cipher::operator()(evp_cipher_ctx_st* gone) const noexcept {
    EVP_CIPHER_CTX_free(gone);
}

gmac::gmac(const digest256& key) : cipher_(EVP_CIPHER_CTX_new()) {
    expect_success(cipher_ != nullptr &&
                       EVP_EncryptInit_ex(cipher_.get(), EVP_aes_256_gcm(), nullptr,
                                          reinterpret_cast<const unsigned char*>(key.data()), nullptr) == 1,
                   "AES-GMAC");
}

gmac::tag gmac::sign(std::uint64_t number, std::span<const std::byte> message) {
    std::array<unsigned char, 12> nonce{};
    for (std::size_t at = 0; at < sizeof number; ++at) {
        nonce[at] = static_cast<unsigned char>(number >> (8 * at));
    }
    EVP_CIPHER_CTX* const cipher = cipher_.get();
    tag made{};
    int size = 0;
    // GMAC is GCM with the whole message as associated data, and nothing to encrypt.
    expect_success(
        EVP_EncryptInit_ex(cipher, nullptr, nullptr, nullptr, nonce.data()) == 1 &&
            EVP_EncryptUpdate(cipher, nullptr, &size, reinterpret_cast<const unsigned char*>(message.data()),
                              static_cast<int>(message.size())) == 1 &&
            EVP_EncryptFinal_ex(cipher, reinterpret_cast<unsigned char*>(made.data()), &size) == 1 &&
            EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, sizeof made, made.data()) == 1,
        "AES-GMAC");
    return made;
}

bool gmac::verify(std::uint64_t number, std::span<const std::byte> message,
                  std::span<const std::byte, sizeof(tag)> claimed) {
    const tag right = sign(number, message);
    return CRYPTO_memcmp(right.data(), claimed.data(), right.size()) == 0;
}

} // namespace phoenix::replication
