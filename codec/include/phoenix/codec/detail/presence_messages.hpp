// The messages of presence: the heartbeats of owners, and the requests and replies that copy their entries.
//
//   const frame asked = encode(presence_fetch{.owner = owner, .number = 1});
//   const auto page = decode<presence_page>(received, bounds);
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// A node takes part in presence only if it accepts frames of this size.
inline constexpr std::uint32_t presence_frame_bytes_min = 8192;
/// Maximum size of an entry's room and value together.
inline constexpr std::size_t presence_entry_bytes_max = 4096;
/// Maximum number of rows in presence_owners, and of processes in presence_neighbours.
inline constexpr std::size_t presence_rows_max = 128;
/// An upper bound for the bytes of a presence_page, apart from its changes.
inline constexpr std::size_t presence_overhead_bytes = 192;

/// The sender's knowledge of a process that owns entries.
struct presence_owner {
    /// A bit of `flags`: the owner has stopped, and its entries are to be deleted.
    static constexpr std::uint32_t has_left = 1;
    /// A bit of `flags`: this heartbeat has reached the sender only through a node that relays no messages.
    static constexpr std::uint32_t no_route = 2;

    identity owner = {};
    /// The number of the owner's latest heartbeat.
    std::uint64_t heartbeat = 0;
    /// The number of changes that the owner is known to have made.
    std::uint64_t version = 0;
    /// The version and the size of the sender's copy of the entries. The version is 0 if the copy is incomplete.
    std::uint64_t offered_version = 0;
    std::uint64_t offered_bytes = 0;
    /// The time since the heartbeat, not counting its time in the network.
    std::uint32_t age_ms = 0;
    std::uint32_t flags = 0;

    friend bool operator==(const presence_owner&, const presence_owner&) = default;
};

struct presence_owners {
    static constexpr frame_kind kind = frame_kind::presence_owners;

    std::vector<presence_owner> rows = {};

    [[nodiscard]] static presence_owners read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const presence_owners&, const presence_owners&) = default;
};

/// The processes that the sender hears directly. The receiver does not relay their heartbeats to the sender.
struct presence_neighbours {
    static constexpr frame_kind kind = frame_kind::presence_neighbours;

    /// Ascending.
    std::vector<identity> processes = {};

    [[nodiscard]] static presence_neighbours read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const presence_neighbours&, const presence_neighbours&) = default;
};

/// A request for the next changes of an owner. The answer is one presence_page.
struct presence_fetch {
    static constexpr frame_kind kind = frame_kind::presence_fetch;

    identity owner = {};
    /// Repeated in the answer.
    std::uint64_t number = 0;
    /// The sender has the changes up to this version.
    std::uint64_t version = 0;
    /// The sender needs no removals up to this version.
    std::uint64_t floor = 0;
    /// The receiver may answer only if its copy has at least this version.
    std::uint64_t target = 0;

    [[nodiscard]] static presence_fetch read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const presence_fetch&, const presence_fetch&) = default;
};

/// The latest change of one entry.
struct presence_change {
    std::uint64_t version = 0;
    std::uint64_t id = 0;
    /// Empty if the entry was removed.
    std::string room = {};
    std::vector<std::byte> value = {};

    /// Returns the size that this change adds to a page.
    [[nodiscard]] std::size_t bytes() const noexcept {
        return 2 * sizeof(std::uint64_t) + 2 * sizeof(std::uint32_t) + room.size() + value.size();
    }

    friend bool operator==(const presence_change&, const presence_change&) = default;
};

struct presence_page {
    static constexpr frame_kind kind = frame_kind::presence_page;

    identity owner = {};
    std::uint64_t number = 0;
    /// The page covers the changes up to this version.
    std::uint64_t last = 0;
    /// The version of the sender's copy; 0 if the sender cannot answer the request.
    std::uint64_t latest = 0;
    /// True if the sender has forgotten removals that the receiver needs. The pages then start again at version 0.
    bool is_reset = false;
    /// In ascending order of their versions, which do not exceed `last`.
    std::vector<presence_change> changes = {};

    [[nodiscard]] static presence_page read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const presence_page&, const presence_page&) = default;
};

[[nodiscard]] frame encode(const presence_owners& message, const limits& bounds = {});
[[nodiscard]] frame encode(const presence_neighbours& message, const limits& bounds = {});
[[nodiscard]] frame encode(const presence_fetch& message, const limits& bounds = {});
[[nodiscard]] frame encode(const presence_page& message, const limits& bounds = {});

} // namespace phoenix::codec
