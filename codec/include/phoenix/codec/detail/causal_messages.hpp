// The messages of causal delivery: progress reports, operations, and requests for missing operations.
//
//   const frame asked = encode(causal_fetch{.delivered = mine});
//   const auto answer = decode<causal_operations>(received, bounds);
//
// Until a peer has sent a causal_report, send it none of the other messages. The version vectors in all of these
// messages count operations, not batches.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// An upper bound for the bytes of one of these messages, apart from its operations, vectors, data and text.
inline constexpr std::size_t causal_overhead_bytes = 128;

/// The progress of one node. Other nodes relay it unchanged.
struct causal_report {
    static constexpr frame_kind kind = frame_kind::causal_report;

    identity about = {};
    /// Increases whenever another field changes.
    std::uint64_t serial = 0;
    /// A hash of the node's member list; 0 if the report must not count towards stability.
    std::uint64_t view = 0;
    /// True if the node has finished loading.
    bool is_open = false;
    std::vector<vector_entry> delivered = {};
    /// Ids of the linked nodes that take part in causal delivery, ascending.
    std::vector<std::uint64_t> neighbours = {};

    [[nodiscard]] static causal_report read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const causal_report&, const causal_report&) = default;
};

struct causal_operation {
    identity origin = {};
    /// The operations that the origin had delivered before this one.
    std::vector<vector_entry> past = {};
    std::vector<std::byte> payload = {};

    /// Returns the size that an operation adds to a message.
    [[nodiscard]] static constexpr std::size_t bytes(std::size_t entries, std::size_t payload) noexcept {
        return sizeof(identity) + 2 * sizeof(std::uint32_t) + entries * sizeof(vector_entry) + payload;
    }

    friend bool operator==(const causal_operation&, const causal_operation&) = default;
};

struct causal_operations {
    static constexpr frame_kind kind = frame_kind::causal_operations;

    std::vector<causal_operation> operations = {};
    /// True if the message answers a causal_fetch.
    bool is_reply = false;

    [[nodiscard]] static causal_operations read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const causal_operations&, const causal_operations&) = default;
};

/// A request for operations that the sender lacks. The answer is one causal_operations or one causal_state.
struct causal_fetch {
    static constexpr frame_kind kind = frame_kind::causal_fetch;

    std::vector<vector_entry> delivered = {};
    /// If the sender is receiving a state on this link, the number of bytes that have arrived; otherwise 0.
    std::uint64_t state_offset = 0;

    [[nodiscard]] static causal_fetch read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const causal_fetch&, const causal_fetch&) = default;
};

/// A part of the sender's state, which replaces operations that are no longer in the sender's log.
struct causal_state {
    static constexpr frame_kind kind = frame_kind::causal_state;

    /// The operations whose effects the state contains.
    std::vector<vector_entry> covered = {};
    std::uint64_t total_bytes = 0;
    std::uint64_t offset = 0;
    /// Ends at or before `total_bytes`. Not empty, unless the whole state is.
    std::vector<std::byte> data = {};
    /// If not empty, the reason why the sender cannot provide its state.
    std::string error = {};

    [[nodiscard]] static causal_state read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const causal_state&, const causal_state&) = default;
};

[[nodiscard]] frame encode(const causal_report& message, const limits& bounds = {});
[[nodiscard]] frame encode(const causal_operations& message, const limits& bounds = {});
[[nodiscard]] frame encode(const causal_fetch& message, const limits& bounds = {});
[[nodiscard]] frame encode(const causal_state& message, const limits& bounds = {});

} // namespace phoenix::codec
