// The protection of the records in one direction of a connection. docs/reference/wire.md specifies it.
//
//   record_cipher sending(key, true);
//   sending.seal(0, data, record);                  // record.size() == data.size() + overhead_bytes
//   const auto opened = receiving.open(0, record, room.data());
//
// Not thread-safe.
#pragma once

#include <phoenix/replication/detail/sha256.hpp>

#include "transport/aes_gcm.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace phoenix::replication {

class record_cipher {
public:
    /// A record begins with the length of its data.
    static constexpr std::size_t header_bytes = 8;
    static constexpr std::size_t overhead_bytes = header_bytes + sizeof(aes_gcm::tag);
    /// The number of records that one key encrypts. RFC 8446, 5.5, allows 2^24.5 records of the same size.
    static constexpr std::uint64_t records_a_key = std::uint64_t{1} << 16U;

    /// If `encrypts` is false, the records are only authenticated.
    record_cipher(const digest256& key, bool encrypts);

    [[nodiscard]] bool encrypts() const noexcept { return encrypts_; }

    /// Writes the record with this number to `out`, which needs room for the data and `overhead_bytes`.
    void seal(std::uint64_t number, std::span<const std::byte> data, std::byte* out);

    /// Returns the data of a whole record; nothing if it is not authentic. Encrypted data is written to `room`, which
    /// may be the data's own place in the record. Other data stays in the record.
    [[nodiscard]] std::optional<std::span<const std::byte>>
    open(std::uint64_t number, std::span<const std::byte> record, std::byte* room);

private:
    /// Returns the cipher with the key for an encrypted record.
    [[nodiscard]] aes_gcm& cipher_for(std::uint64_t number);

    const digest256 key_;
    const bool encrypts_;
    /// The number of the key that `cipher_` has, if the records are encrypted.
    std::uint64_t period_ = 0;
    aes_gcm cipher_;
};

} // namespace phoenix::replication
