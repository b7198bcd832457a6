// AES-GCM (NIST SP 800-38D), from OpenSSL. The nonce of a message is its number, followed by four zero bytes.
//
//   aes_gcm cipher(key);
//   const aes_gcm::tag tag = cipher.encrypt(7, plain, sealed.data());
//   const bool is_authentic = cipher.decrypt(7, sealed, plain.data(), tag);
//
// Never publish two messages with the same key and number: an observer could then read both, and forge others. All
// functions throw errc::cryptography_failed. Not thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace phoenix::replication {

class aes_gcm {
public:
    using tag = std::array<std::byte, 16>;
    using tag_view = std::span<const std::byte, sizeof(tag)>;

    /// A key has 16 or 32 bytes.
    explicit aes_gcm(std::span<const std::byte> key);
    ~aes_gcm();

    void set_key(std::span<const std::byte> key);

    /// Writes as many bytes to `out` as `plain` has. The two must not overlap.
    [[nodiscard]] tag encrypt(std::uint64_t number, std::span<const std::byte> plain, std::byte* out);

    /// Writes as many bytes to `out` as `sealed` has. The two either begin at the same address, or do not overlap.
    /// Returns false if the tag is wrong; the output must then not be used.
    [[nodiscard]] bool decrypt(std::uint64_t number, std::span<const std::byte> sealed, std::byte* out,
                               tag_view claimed);

    /// Returns the tag of a message that stays readable (GMAC).
    [[nodiscard]] tag sign(std::uint64_t number, std::span<const std::byte> message);

    /// Compares in constant time.
    [[nodiscard]] bool verify(std::uint64_t number, std::span<const std::byte> message, tag_view claimed);

private:
    struct state;

    const std::unique_ptr<state> state_;
};

} // namespace phoenix::replication
