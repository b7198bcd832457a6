// The messages between a member and a client, which keeps a copy of objects without being a member.
//
//   const frame asked = encode(client_subscribe{});
//   const auto changes = decode<client_objects>(received, bounds);
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// Asks for objects of the sender's types, and for their changes.
struct client_subscribe {
    static constexpr frame_kind kind = frame_kind::client_subscribe;
    static constexpr std::size_t keyspace_bytes_max = 200;
    static constexpr std::size_t keys_max = 1024;
    static constexpr std::size_t prefixes_max = 16;
    /// The keyspace with the fields of agents.
    static constexpr const char* agent_fields = "phoenix.fields";

    /// True if the client cannot join deltas.
    bool whole_states = false;
    /// The keyspace of the copy and of all later writes, or `agent_fields`. Empty for the ordinary objects.
    std::string keyspace = {};
    /// The objects of `keyspace` that the copy is to have.
    std::vector<std::string> keys = {};
    std::vector<std::string> prefixes = {};

    [[nodiscard]] static client_subscribe read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const client_subscribe&, const client_subscribe&) = default;
};

/// `stage` joins a slice into a hidden copy of the object. `commit` does so too, and then replaces the object by it.
enum class copy_action : std::uint8_t { replace, join, erase, stage, commit };

struct copy_entry {
    /// The bytes that an entry takes in a frame, besides its key and state.
    static constexpr std::size_t fixed_bytes = 17;

    copy_action action = copy_action::replace;
    std::uint64_t type = 0;
    std::string key = {};
    std::vector<std::byte> state = {};

    friend bool operator==(const copy_entry&, const copy_entry&) = default;
};

struct client_objects {
    static constexpr frame_kind kind = frame_kind::client_objects;
    /// An upper bound on the size of the payload, without the entries.
    static constexpr std::size_t fixed_bytes = 160;

    /// The cluster time, in microseconds since 1970.
    std::uint64_t time_us = 0;
    /// True once all objects have been sent.
    bool is_complete = false;
    std::vector<copy_entry> entries = {};
    /// The number of bytes that the last entry's state lacks. The first entry of the next frame continues it.
    std::uint64_t remaining = 0;

    [[nodiscard]] static client_objects read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const client_objects&, const client_objects&) = default;
};

struct client_ack {
    static constexpr frame_kind kind = frame_kind::client_ack;

    /// The number of `client_objects` that the client has handled on this connection.
    std::uint64_t frames = 0;

    [[nodiscard]] static client_ack read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const client_ack&, const client_ack&) = default;
};

enum class client_action : std::uint8_t { apply, remove, expire, persist };
enum class client_level : std::uint8_t { local, nodes, others, majority, all };

struct client_write {
    static constexpr frame_kind kind = frame_kind::client_write;
    /// The maximum number of a client's writes that await their results.
    static constexpr std::size_t in_flight_max = 1024;
    static constexpr std::uint64_t lifetime_us_max = std::uint64_t{1} << 62;

    /// Ascends on each connection, from 1 on.
    std::uint64_t number = 0;
    std::uint64_t type = 0;
    std::string key = {};
    client_action action = client_action::apply;
    /// The argument of `apply`, in canonical bytes.
    std::vector<std::byte> operation = {};
    /// The argument of `expire`.
    std::uint64_t lifetime_us = 0;
    client_level level = client_level::local;
    /// The count for the levels `nodes` and `others`.
    std::uint32_t level_nodes = 0;
    bool is_durable = false;
    /// The time for which the member waits for the level; 0 for 5 s.
    std::uint32_t timeout_ms = 0;

    [[nodiscard]] static client_write read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const client_write&, const client_write&) = default;
};

enum class client_outcome : std::uint8_t {
    applied,
    unconfirmed, ///< the write was applied, but has not met its level in time
    invalid,     ///< nothing was done, because the type or the object does not allow the write
    unavailable, ///< nothing was done, because the member cannot accept the write now
    unknown,     ///< the member has passed the write on, and does not know whether it was applied
    too_large,   ///< nothing was done, because a key or a value exceeds a limit
};

struct client_result {
    static constexpr frame_kind kind = frame_kind::client_result;
    /// With a reason of this size, the message fits into the smallest frame.
    static constexpr std::size_t reason_bytes_max = 512;

    std::uint64_t number = 0;
    client_outcome outcome = client_outcome::applied;
    std::string reason = {};

    [[nodiscard]] static client_result read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const client_result&, const client_result&) = default;
};

[[nodiscard]] frame encode(const client_subscribe& message, const limits& bounds = {});
[[nodiscard]] frame encode(const client_objects& message, const limits& bounds = {});
[[nodiscard]] frame encode(const client_ack& message, const limits& bounds = {});
[[nodiscard]] frame encode(const client_write& message, const limits& bounds = {});
[[nodiscard]] frame encode(const client_result& message, const limits& bounds = {});

} // namespace phoenix::codec
