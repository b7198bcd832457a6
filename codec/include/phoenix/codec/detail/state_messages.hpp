// The messages of fields with policies: the fields of a node, the progress of their Raft group, and their conflicts.
//
//   const frame sent = encode(field_schema{.fields = {{"worker.owner", "string", "crdt, manual"}}});
//   const commit_query asked = decode<commit_query>(received, bounds);
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

struct declared_field {
    std::string name = {};
    std::string type = {};
    std::string policy = {};

    friend bool operator==(const declared_field&, const declared_field&) = default;
};

/// All fields of the sender, except for the local ones.
struct field_schema {
    static constexpr frame_kind kind = frame_kind::field_schema;
    static constexpr std::size_t fields_max = 4096;
    /// The limit for the names, types and policies of all fields together.
    static constexpr std::size_t text_bytes_max = 128UL * 1024;

    /// Sorted by name, without duplicates.
    std::vector<declared_field> fields = {};

    [[nodiscard]] static field_schema read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const field_schema&, const field_schema&) = default;
};

/// Asks for a commit_reply once the receiver has applied the entry `index`.
struct commit_query {
    static constexpr frame_kind kind = frame_kind::commit_query;

    std::uint64_t index = 0;

    [[nodiscard]] static commit_query read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const commit_query&, const commit_query&) = default;
};

struct commit_reply {
    static constexpr frame_kind kind = frame_kind::commit_reply;

    /// The index of the last entry that the sender has applied.
    std::uint64_t applied = 0;
    /// True if the sender has all these entries on disk.
    bool is_durable = false;

    [[nodiscard]] static commit_reply read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const commit_reply&, const commit_reply&) = default;
};

enum class conflict_action : std::uint8_t { list, resolve };

/// An admin client's request. All fields but `action` are used only for `resolve`.
struct conflict_request {
    static constexpr frame_kind kind = frame_kind::conflict_request;

    conflict_action action = conflict_action::list;
    std::string field = {};
    std::string agent = {};
    std::uint64_t ticket = 0;
    /// The index of the write to keep.
    std::uint32_t write = 0;

    [[nodiscard]] static conflict_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const conflict_request&, const conflict_request&) = default;
};

struct conflicting_write {
    std::uint64_t node = 0;
    stamp time = {};
    std::string value = {};

    friend bool operator==(const conflicting_write&, const conflicting_write&) = default;
};

struct listed_conflict {
    std::string field = {};
    std::string agent = {};
    std::uint64_t ticket = 0;
    std::string reason = {};
    std::vector<conflicting_write> writes = {};

    /// Returns the number of bytes that this conflict adds to a conflict_reply.
    [[nodiscard]] std::size_t bytes() const noexcept;

    friend bool operator==(const listed_conflict&, const listed_conflict&) = default;
};

/// Empty after `resolve`.
struct conflict_reply {
    static constexpr frame_kind kind = frame_kind::conflict_reply;
    /// An upper bound for the size of the payload without `conflicts`.
    static constexpr std::size_t overhead_bytes = 160;

    std::vector<listed_conflict> conflicts = {};
    /// The number of conflicts that did not fit into the message.
    std::uint64_t omitted = 0;

    [[nodiscard]] static conflict_reply read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const conflict_reply&, const conflict_reply&) = default;
};

[[nodiscard]] frame encode(const field_schema& message, const limits& bounds = {});
[[nodiscard]] frame encode(const commit_query& message, const limits& bounds = {});
[[nodiscard]] frame encode(const commit_reply& message, const limits& bounds = {});
[[nodiscard]] frame encode(const conflict_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const conflict_reply& message, const limits& bounds = {});

} // namespace phoenix::codec
