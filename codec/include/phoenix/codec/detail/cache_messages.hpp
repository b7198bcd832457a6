// The messages of the cache: requests to a key's owner, the revocation of leases, and the promises that back an owner.
//
//   const frame asked = encode(cache_request{.key = "price"});
//   const auto reply = decode<cache_reply>(received, bounds);
//
// Apart from the hello, send them only to peers that have sent their hello. No duration is negative.
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// With a key of this size and without a value, each message fits into the smallest frame.
inline constexpr std::size_t cache_key_bytes_max = 512;

enum class cache_action : std::uint8_t { get, put, put_if, invalidate };

struct cache_request {
    static constexpr frame_kind kind = frame_kind::cache_request;

    cache_action action = cache_action::get;
    std::string key = {};
    std::vector<std::byte> value = {};
    /// The version that put_if expects; 0 for an absent entry.
    std::uint64_t version = 0;
    /// 0 for none.
    std::chrono::nanoseconds ttl{0};
    /// For a get, the longest lease that the sender wants. For an update, the time that the owner may wait for holders.
    std::chrono::nanoseconds wait{0};

    [[nodiscard]] static cache_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const cache_request&, const cache_request&) = default;
};

enum class cache_outcome : std::uint8_t {
    done,        ///< a get was answered, or an update was applied and no older copy is left
    unconfirmed, ///< the update was applied, but a holder may still serve an older copy
    conflict,    ///< nothing was done, because the entry has another version
    too_large,   ///< nothing was done, because the value exceeds the owner's limit
    not_ready,   ///< nothing was done, because the receiver cannot act as the key's owner now
};

struct cache_reply {
    static constexpr frame_kind kind = frame_kind::cache_reply;

    cache_outcome outcome = cache_outcome::done;
    /// The version of the entry that a get has found; 0 for a miss.
    std::uint64_t version = 0;
    std::vector<std::byte> value = {};
    /// The rest of the entry's TTL; 0 for none.
    std::chrono::nanoseconds ttl{0};
    /// The time for which the receiver may serve a copy, counted from its request.
    std::chrono::nanoseconds lease{0};

    [[nodiscard]] static cache_reply read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const cache_reply&, const cache_reply&) = default;
};

/// Tells a holder to drop its copy, or confirms that it has done so.
struct cache_revocation {
    static constexpr frame_kind kind = frame_kind::cache_revocation;

    /// The owner's number for the lease. The confirmation repeats it.
    std::uint64_t lease = 0;
    bool is_confirmation = false;
    /// Empty in a confirmation.
    std::string key = {};

    [[nodiscard]] static cache_revocation read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const cache_revocation&, const cache_revocation&) = default;
};

enum class promise_step : std::uint8_t { hello, ask, answer };

/// A promise to back no other member list, and no other process with the asker's node id, for some time.
struct cache_promise {
    static constexpr frame_kind kind = frame_kind::cache_promise;

    promise_step step = promise_step::hello;
    /// The hash of the asker's member list.
    std::uint64_t view = 0;
    /// The time that is asked for or promised; 0 for a refusal.
    std::chrono::nanoseconds duration{0};

    [[nodiscard]] static cache_promise read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const cache_promise&, const cache_promise&) = default;
};

[[nodiscard]] frame encode(const cache_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const cache_reply& message, const limits& bounds = {});
[[nodiscard]] frame encode(const cache_revocation& message, const limits& bounds = {});
[[nodiscard]] frame encode(const cache_promise& message, const limits& bounds = {});

} // namespace phoenix::codec
