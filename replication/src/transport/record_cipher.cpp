#include "transport/record_cipher.hpp"

#include "transport/mac.hpp"

#include <array>
#include <bit>
#include <cstring>
#include <string_view>

namespace phoenix::replication {

namespace {

static_assert(std::endian::native == std::endian::little, "lengths and periods are copied as numbers");

[[nodiscard]] std::array<std::byte, 16> key_of_period(const digest256& key, std::uint64_t period) {
    const digest256 whole = hmac_sha256({reinterpret_cast<const char*>(key.data()), key.size()}, "",
                                        std::as_bytes(std::span(&period, 1)));
    std::array<std::byte, 16> made{};
    std::memcpy(made.data(), whole.data(), made.size());
    return made;
}

} // namespace

record_cipher::record_cipher(const digest256& key, bool encrypts)
    : key_(key), encrypts_(encrypts),
      cipher_(encrypts ? std::span<const std::byte>(key_of_period(key, 0)) : key) {}

aes_gcm& record_cipher::cipher_for(std::uint64_t number) {
    if (const std::uint64_t period = number / records_a_key; period != period_) [[unlikely]] {
        cipher_.set_key(key_of_period(key_, period));
        period_ = period;
    }
    return cipher_;
}

void record_cipher::seal(std::uint64_t number, std::span<const std::byte> data, std::byte* out) {
    const std::uint64_t length = data.size();
    std::memcpy(out, &length, header_bytes);
    aes_gcm::tag tag;
    if (encrypts_) {
        // The header needs no protection of its own, since the tag of GCM covers the length of the data.
        tag = cipher_for(number).encrypt(number, data, out + header_bytes);
    } else {
        std::memcpy(out + header_bytes, data.data(), data.size());
        tag = cipher_.sign(number, {out, header_bytes + data.size()});
    }
    std::memcpy(out + header_bytes + data.size(), tag.data(), tag.size());
}

std::optional<std::span<const std::byte>>
record_cipher::open(std::uint64_t number, std::span<const std::byte> record, std::byte* room) {
    const std::span<const std::byte> data = record.subspan(header_bytes, record.size() - overhead_bytes);
    const aes_gcm::tag_view tag = record.last<sizeof(aes_gcm::tag)>();
    const bool is_authentic = encrypts_
                                  ? cipher_for(number).decrypt(number, data, room, tag)
                                  : cipher_.verify(number, record.first(header_bytes + data.size()), tag);
    if (!is_authentic) {
        return std::nullopt;
    }
    return std::span(encrypts_ ? room : data.data(), data.size());
}

} // namespace phoenix::replication
