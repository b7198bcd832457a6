// HMAC-SHA-256 and AES-GMAC, from OpenSSL.
#pragma once

#include <phoenix/replication/detail/sha256.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

namespace phoenix::replication {

/// Returns the HMAC (RFC 2104) of `label` followed by `message`.
[[nodiscard]] digest256 hmac_sha256(std::string_view secret, std::string_view label,
                                    std::span<const std::byte> message);

/// Compares in a time that does not depend on the position of a difference.
[[nodiscard]] bool equal_in_constant_time(const digest256& a, const digest256& b) noexcept;

/// AES-256-GMAC (NIST SP 800-38D) with one key. Throws errc::cryptography_failed.
class gmac {
public:
    using tag = std::array<std::byte, 16>;

    explicit gmac(const digest256& key);
    ~gmac();

    /// Two tags with the same number but different messages let an observer forge tags, so publish at most one.
    [[nodiscard]] tag sign(std::uint64_t number, std::span<const std::byte> message);

    /// Compares in constant time.
    [[nodiscard]] bool verify(std::uint64_t number, std::span<const std::byte> message,
                              std::span<const std::byte, sizeof(tag)> claimed);

private:
    struct state;

    const std::unique_ptr<state> state_;
};

} // namespace phoenix::replication
