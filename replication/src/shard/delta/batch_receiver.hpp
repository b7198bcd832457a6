// Receives the batches that one peer sends, and joins them.
//
//   batch_receiver from(context, sender, uncovered, link);
//   from.receive_batch(now, frame);
//   from.receive_part(now, frame);
//   from.acknowledge();                             // at the end of each turn
//
// A batch in a single frame is joined when it arrives. The parts of a larger batch, and the batches of an atomic batch
// (batch_builder.hpp), are kept until the last one has arrived. Only then is the whole batch or atomic batch joined, in
// one step. Batches that this node already has are skipped. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/time.hpp>

#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/part_assembly.hpp"
#include "shard/progress/peer_link.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication {

class batch_receiver {
public:
    /// `sender` sends batches to the same peer. All arguments must outlive the receiver.
    batch_receiver(delta_context& context, batch_sender& sender, peer_link& from) noexcept
        : context_(context), sender_(sender), from_(from) {}

    /// Receives a single-frame batch. Throws std::system_error if the peer violated the protocol. Joins made before the
    /// error are not undone.
    void receive_batch(net::monotonic_time now, const codec::received_frame& frame);
    /// Like receive_batch(), for one part of a batch that spans several frames.
    void receive_part(net::monotonic_time now, const codec::received_frame& frame);

    /// Acknowledges the frames of an atomic batch or multi-part batch that have arrived so far, so that the sender sees
    /// progress before the batch is complete.
    void acknowledge();

    [[nodiscard]] std::size_t held_bytes() const noexcept {
        return (parts_ ? parts_->object.bytes().size() : 0) + (atomic_ ? atomic_->bytes : 0);
    }

private:
    /// A batch that is arriving in parts.
    struct incoming_batch {
        codec::batch_head head;
        /// False if the batch was joined already: its parts are skipped.
        bool is_new = false;
        part_assembly object;
        /// The frames for the log. Empty in an atomic batch, and for a large_delta, whose frames are encoded on demand.
        batch_frames frames;
        /// Only for a large delta: the size of its first part, and the checksum of all parts so far.
        std::size_t part_bytes = 0;
        std::uint32_t checksum = 0;
    };

    struct incoming_atomic {
        /// The head of the first batch, with `head.last` set to the number of the last one.
        codec::batch_head head;
        bool is_new = false;
        std::uint64_t next = 0;
        std::vector<batch_piece> pieces;
        /// The size of the frames that have arrived.
        std::size_t bytes = 0;
    };

    /// Records that the peer has the batch. Returns true if this node lacks it.
    [[nodiscard]] bool is_new(net::monotonic_time now, const codec::batch_head& head);
    /// Like is_new(), for a batch that may belong to an atomic batch.
    [[nodiscard]] bool begin_batch(net::monotonic_time now, const codec::batch_head& head);
    /// Calls `feed(batch_joiner&)`. Returns the number of changes; nothing if the batch must not be logged.
    template <class Feed>
    [[nodiscard]] std::optional<std::size_t> join(net::monotonic_time now, const codec::batch_head& head,
                                                  Feed feed);
    void end_parts(net::monotonic_time now);
    [[nodiscard]] incoming_batch& find_or_begin_parts(net::monotonic_time now,
                                                      const codec::batch_part& message);
    void hold(const codec::frame& frame);
    /// Adds a frame to the size of the atomic batch. Throws errc::limit_exceeded if the atomic batch is too large.
    void count_in_atomic(std::size_t bytes);
    [[nodiscard]] static large_delta to_large_delta(const incoming_batch& whole);
    void end_member(net::monotonic_time now, const codec::batch_head& head);
    void join_atomic(net::monotonic_time now, incoming_atomic whole);
    void log(net::monotonic_time now, const codec::batch_head& head, std::size_t changes,
             batch_frames&& frames, std::shared_ptr<large_batch> large = nullptr);
    void check() const noexcept;

    delta_context& context_;
    batch_sender& sender_;
    peer_link& from_;
    std::optional<incoming_batch> parts_;
    std::optional<incoming_atomic> atomic_;
    /// The result of batch_joiner::restored() in the last join().
    crdt::dot_vector restored_;
    /// Number of frames received for multi-part batches and for atomic batches, and how many of them were acknowledged.
    std::uint64_t frames_received_ = 0;
    std::uint64_t frames_acknowledged_ = 0;
    /// The size of the batches from this peer since they last caused a report to all peers.
    std::size_t unreported_bytes_ = 0;
};

} // namespace phoenix::replication
