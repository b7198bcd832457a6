// HMAC-SHA-256, from OpenSSL.
#pragma once

#include <phoenix/replication/detail/sha256.hpp>

#include <cstddef>
#include <span>
#include <string_view>

namespace phoenix::replication {

/// Returns the HMAC (RFC 2104) of `label` followed by `message`.
[[nodiscard]] digest256 hmac_sha256(std::string_view secret, std::string_view label,
                                    std::span<const std::byte> message);

/// Compares in a time that does not depend on the position of a difference.
[[nodiscard]] bool equal_in_constant_time(const digest256& a, const digest256& b) noexcept;

} // namespace phoenix::replication
