// Conversions between the messages of raft/core and those of the wire protocol.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>

#include "raft/consensus/message.hpp"

#include <array>
#include <cstdint>
#include <vector>

namespace phoenix::replication::raft {

/// Appends a message of a group. The entries in `to` point into `from`, so `from` must outlive `to`.
void add_step(codec::raft_steps& to, std::uint64_t group, std::uint64_t cluster_id, const message& from);

/// Removes all messages, and keeps the memory of the lists.
void clear_steps(codec::raft_steps& all) noexcept;

/// The approximate size of a message without entries in a frame.
inline constexpr std::size_t step_bytes = sizeof(codec::raft_step) + 48;

/// Returns the approximate size of a message in a frame.
[[nodiscard]] std::size_t bytes_of(const message& from) noexcept;

/// Reads the messages of a frame, in order. The data of each message's entries is copied into one buffer. Messages do
/// not share a buffer, since one group may keep its entries much longer than another.
class step_reader {
public:
    /// `all` and the payload that it refers to must outlive the reader.
    explicit step_reader(const codec::raft_steps& all) noexcept : all_(all) {}

    /// Returns the next message. `sender` and `receiver` are the nodes at the ends of the link. Throws
    /// errc::protocol_violation. Precondition: the frame has an unread message.
    [[nodiscard]] message next(node_id sender, node_id receiver);

private:
    [[nodiscard]] decltype(message::body) next_body(codec::raft_kind kind);

    const codec::raft_steps& all_;
    std::size_t step_ = 0;
    /// The number of messages of each kind that were read.
    std::array<std::size_t, codec::raft_steps::kind_count> taken_ = {};
};

} // namespace phoenix::replication::raft
