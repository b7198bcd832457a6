// Texts that differ only in their last letter, but have equal hashes.
#pragma once

#include <array>
#include <string>

namespace phoenix::crdt::testing {

/// The hash covers 32 bytes: a length byte and the text. XXH3 xors bytes 16 to 23 and 24 to 31 with its secret, and
/// multiplies the two results. Here, bytes 16 to 23 equal the secret, so the product is 0 for any value of `last`.
[[nodiscard]] inline std::string colliding_value(char last) {
    constexpr std::array<unsigned char, 8> secret{0xde, 0xd4, 0x6d, 0xe9, 0x83, 0x90, 0x97, 0xdb};
    std::string text(15, 'x');
    for (const unsigned char each : secret) {
        text += static_cast<char>(each);
    }
    return text + std::string(7, '-') + last;
}

} // namespace phoenix::crdt::testing
