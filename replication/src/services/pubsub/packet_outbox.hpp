// The messages that wait to be sent to one process.
//
//   outbox.add(message, large);
//   outbox.seal(after_batch, known_version);        // at the end of the turn
//   while (has_room() && outbox.has_sealed()) { send(outbox.take_frame(limits)); }
//
// Small messages share packets. A large one is a packet of its own, which all outboxes share. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/pubsub.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/pubsub.hpp>

#include <deque>
#include <memory>
#include <vector>

namespace phoenix::replication {

using shared_packet = std::shared_ptr<const std::vector<std::byte>>;

class packet_outbox {
public:
    /// The memory that a queued packet takes in addition to its bytes.
    static constexpr std::size_t packet_overhead_bytes = 192;

    /// `large` is null at first. Pass the same pointer to all outboxes that get this message.
    void add(const channel_message& message, shared_packet& large);

    /// Returns and removes the packets of the messages that were added since the last seal().
    [[nodiscard]] std::vector<shared_packet> take_unsealed();
    /// Queues these packets, or an empty one if there are none. See codec::publication for the arguments.
    void seal(std::uint64_t after_batch, std::uint64_t known_version);
    /// Precondition: has_sealed().
    [[nodiscard]] codec::frame take_frame(const codec::limits& frames);

    [[nodiscard]] bool has_unsealed() const noexcept { return open_.size() > 0 || !unsealed_.empty(); }

    [[nodiscard]] bool has_sealed() const noexcept { return !sealed_.empty(); }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_ + open_.size(); }

private:
    struct sealed_packet {
        std::uint64_t after_batch = 0;
        std::uint64_t known_version = 0;
        shared_packet bytes;
    };

    void close_packet();

    crdt::byte_writer open_;
    std::vector<shared_packet> unsealed_;
    std::deque<sealed_packet> sealed_;
    /// The memory of `unsealed_` and `sealed_`.
    std::size_t bytes_ = 0;
    /// The number of bytes of the first sealed packet that were sent.
    std::size_t sent_ = 0;
};

} // namespace phoenix::replication
