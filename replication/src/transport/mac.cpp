#include "transport/mac.hpp"

#include <phoenix/replication/error.hpp>

#include <bit>
#include <cstring>
#include <string>
#include <vector>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/modes.h>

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

// OpenSSL's GCM mode, given OpenSSL's AES as its block cipher. EVP_aes_256_gcm() makes the same tags with the same
// code. But for each tag, it looks up 17 parameters by name, which takes far longer than the tag of a small record.
struct gmac::state {
    static constexpr std::size_t block_bytes = 16;
    static constexpr unsigned blocks_bytes = 16 * block_bytes;

    static void encrypt_block(const unsigned char* in, unsigned char* out, const void* key) {
        const auto& self = *static_cast<const state*>(key);
        if (self.used == self.plain.size() || std::memcmp(in, &self.plain[self.used], block_bytes) != 0) {
            self.encrypt_from(in);
        }
        std::memcpy(out, &self.encrypted[self.used], block_bytes);
        self.used += block_bytes;
    }

    /// Each tag needs one block, which begins with its number. A call of OpenSSL costs as much as ten blocks, so this
    /// also encrypts the blocks of the next numbers.
    void encrypt_from(const unsigned char* first) const {
        std::uint64_t number = 0;
        std::memcpy(&number, first, sizeof number);
        for (std::size_t at = 0; at < plain.size(); at += block_bytes, ++number) {
            std::memcpy(&plain[at], first, block_bytes);
            std::memcpy(&plain[at], &number, sizeof number);
        }
        // After a failure, the blocks are undefined. A tag made from one could reveal the key of GHASH.
        has_failed = EVP_Cipher(aes.get(), encrypted.data(), plain.data(), blocks_bytes) <= 0 || has_failed;
        used = 0;
    }

    std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> aes{EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free};
    std::unique_ptr<GCM128_CONTEXT, void (*)(GCM128_CONTEXT*)> gcm{nullptr, CRYPTO_gcm128_release};
    mutable std::array<unsigned char, blocks_bytes> plain{};
    mutable std::array<unsigned char, blocks_bytes> encrypted{};
    mutable std::size_t used = blocks_bytes;
    mutable bool has_failed = false;
};

gmac::gmac(const digest256& key) : state_(std::make_unique<state>()) {
    expect_success(state_->aes != nullptr &&
                       EVP_EncryptInit_ex(state_->aes.get(), EVP_aes_256_ecb(), nullptr,
                                          reinterpret_cast<const unsigned char*>(key.data()), nullptr) == 1,
                   "AES");
    state_->gcm.reset(CRYPTO_gcm128_new(state_.get(), state::encrypt_block));
    expect_success(state_->gcm != nullptr && !state_->has_failed, "AES-GMAC");
}

gmac::~gmac() = default;

gmac::tag gmac::sign(std::uint64_t number, std::span<const std::byte> message) {
    static_assert(std::endian::native == std::endian::little,
                  "the nonce begins with the number's lowest byte");
    std::array<unsigned char, 12> nonce{};
    std::memcpy(nonce.data(), &number, sizeof number);
    GCM128_CONTEXT* const gcm = state_->gcm.get();
    CRYPTO_gcm128_setiv(gcm, nonce.data(), nonce.size());
    // GMAC is GCM with the whole message as associated data, and nothing to encrypt.
    const auto* const bytes = reinterpret_cast<const unsigned char*>(message.data());
    expect_success(CRYPTO_gcm128_aad(gcm, bytes, message.size()) == 0 && !state_->has_failed, "AES-GMAC");
    tag made{};
    CRYPTO_gcm128_tag(gcm, reinterpret_cast<unsigned char*>(made.data()), made.size());
    return made;
}

bool gmac::verify(std::uint64_t number, std::span<const std::byte> message,
                  std::span<const std::byte, sizeof(tag)> claimed) {
    const tag right = sign(number, message);
    return CRYPTO_memcmp(right.data(), claimed.data(), right.size()) == 0;
}

} // namespace phoenix::replication
