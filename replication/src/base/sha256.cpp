#include <phoenix/replication/detail/sha256.hpp>

#include <phoenix/replication/error.hpp>

#include <string_view>

#include <openssl/evp.h>

namespace phoenix::replication {

namespace {

void require_sha256(bool succeeded) {
    if (!succeeded) {
        throw_error(errc::cryptography_failed, "OpenSSL failed to compute SHA-256");
    }
}

} // namespace

digest256 sha256(std::initializer_list<std::span<const std::byte>> parts) {
    sha256_stream stream;
    for (const auto& part : parts) {
        stream.add(part);
    }
    return stream.finish();
}

std::string to_hex(const digest256& digest) {
    constexpr std::string_view digits = "0123456789abcdef";
    std::string text;
    for (const std::byte each : digest) {
        text += digits[std::to_integer<unsigned>(each) / 16];
        text += digits[std::to_integer<unsigned>(each) % 16];
    }
    return text;
}

sha256_stream::sha256_stream() : context_(EVP_MD_CTX_new(), &EVP_MD_CTX_free) {
    require_sha256(context_ != nullptr && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1);
}

void sha256_stream::add(std::span<const std::byte> part) {
    require_sha256(EVP_DigestUpdate(context_.get(), part.data(), part.size()) == 1);
}

digest256 sha256_stream::finish() {
    digest256 digest{};
    // Naming the algorithm again would make OpenSSL look it up, which takes longer than hashing a short message.
    require_sha256(
        EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(digest.data()), nullptr) == 1 &&
        EVP_DigestInit_ex(context_.get(), nullptr, nullptr) == 1);
    return digest;
}

} // namespace phoenix::replication
