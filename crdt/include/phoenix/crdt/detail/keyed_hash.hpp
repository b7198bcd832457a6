// A 128-bit hash function that takes a secret key. The key makes it harder to find inputs with equal hashes.
//
//   const keyed_hash hash(secret);
//   hash128 sum = hash(one_state);
//   sum += hash(another_state);          // does not depend on the order
//
// Uses XXH3, which is not cryptographic. With the same key, the hash is the same on all machines and in all releases.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace phoenix::crdt {

/// A hash, or a sum of hashes modulo 2^128.
struct hash128 {
    std::uint64_t high = 0;
    std::uint64_t low = 0;

    hash128& operator+=(const hash128& other) noexcept {
        low += other.low;
        high += other.high + (low < other.low ? 1 : 0);
        return *this;
    }

    hash128& operator-=(const hash128& other) noexcept {
        high -= other.high + (low < other.low ? 1 : 0);
        low -= other.low;
        return *this;
    }

    friend bool operator==(const hash128&, const hash128&) = default;
};

class keyed_hash {
public:
    class stream;

    explicit keyed_hash(std::span<const std::byte> key) noexcept;

    /// The key consists of the eight bytes of `seed`.
    explicit keyed_hash(std::uint64_t seed) noexcept;

    [[nodiscard]] hash128 operator()(std::span<const std::byte> data) const noexcept;

private:
    std::array<std::byte, 192> secret_;
};

/// Hashes data in parts. The result is the hash of the concatenated parts.
class keyed_hash::stream {
public:
    /// `function` must outlive the stream. Throws std::bad_alloc.
    explicit stream(const keyed_hash& function);

    void add(std::span<const std::byte> part) noexcept;

    [[nodiscard]] hash128 result() const noexcept;

private:
    /// The state of xxHash, whose header is private to this library.
    std::unique_ptr<void, void (*)(void*)> state_;
};

} // namespace phoenix::crdt
