// The short forms of a connection: a stateful compression of its most frequent frames.
//
//   frame_shortener out(self, peer, peer_frame_bytes_max);            // at the sender
//   queue(out.shorten(encode(message)));
//
//   frame_expander in(peer, self, bounds);                            // at the receiver
//   handle(in.expand(received));                                      // the same bytes that encode() returned
//
// Batches become `short_batch` (short_frames.hpp), acks `short_ack` or `compact_ack` (compact_ack.hpp), and the
// envelopes of keyspaces `short_envelope`. All other frames pass unchanged. A short form refers to earlier frames of
// its lane, so the expander must get every frame of each lane, in order. docs/reference/wire.md specifies the formats.
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/codec/detail/short_frames.hpp>
#include <phoenix/codec/frame.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace phoenix::codec {

namespace detail {

/// The earlier content that a `short_envelope` refers to. Both ends of a connection keep equal copies.
class envelope_history {
public:
    /// The address of the last `short_envelope` in a lane.
    [[nodiscard]] channel_address& address(lane which) noexcept {
        return addresses_[static_cast<std::size_t>(which)];
    }

    /// The last batch of a channel. Channels may share a slot, which costs only bytes.
    [[nodiscard]] batch_reference& batch(const channel_address& channel) {
        return batches_[(channel.keyspace + channel.shard) % slots];
    }

private:
    static constexpr std::uint64_t slots = 4096;

    std::array<channel_address, 2> addresses_{};
    std::map<std::uint64_t, batch_reference> batches_;
};

} // namespace detail

/// The latest short batches of a node. Its connections share them, so that a batch is shortened once for all peers.
class short_batch_cache {
private:
    friend class frame_shortener;

    struct result {
        /// The address and checksum of the original frame, which is not kept alive.
        std::uintptr_t address = 0;
        std::uint32_t crc = 0;
        batch_reference before;
        batch_reference after;
        frame shortened;
    };

    std::array<result, 16> results_;
};

class frame_shortener {
public:
    /// The identities are those in the hellos. `frame_bytes_max` is the receiver's limit on payloads.
    frame_shortener(const identity& sender, const identity& receiver, std::uint32_t frame_bytes_max) noexcept
        : sender_(sender), receiver_(receiver), bounds_{.frame_bytes_max = frame_bytes_max} {}

    /// `cache` must outlive the shortener.
    void use_cache(short_batch_cache& cache) noexcept { cache_ = &cache; }

    /// Returns the short form of a frame, or else the frame itself. Batches of other nodes keep their form, since they
    /// may have fields that this node does not know. Precondition: this process has encoded or verified the frame.
    [[nodiscard]] frame shorten(frame original);

private:
    /// These return an empty frame if there is no short form.
    [[nodiscard]] frame find_short_form(const frame& original);
    [[nodiscard]] frame shorten_cached(const frame& batch);
    [[nodiscard]] frame shorten_if_intact(const frame& batch);
    [[nodiscard]] frame shorten_batch(std::span<const std::byte> payload, batch_reference& previous);
    [[nodiscard]] frame shorten_ack(const frame& original);
    [[nodiscard]] frame shorten_envelope(const frame& original);

    identity sender_;
    identity receiver_;
    limits bounds_;
    short_batch_cache* cache_ = nullptr;
    batch_reference previous_;
    batch_shortener batches_;
    ack_compactor acks_;
    detail::envelope_history envelopes_;
    /// Kept between calls, so that their memory is reused.
    ack ack_;
    std::vector<std::byte> payload_;
};

class frame_expander {
public:
    /// The identities are those in the hellos. `bounds` limits the restored frames.
    frame_expander(const identity& sender, const identity& receiver, const limits& bounds) noexcept
        : sender_(sender), receiver_(receiver), bounds_(bounds), batches_(bounds) {}

    /// Returns the ordinary form of a frame, which must be verified like any received frame. The result is valid until
    /// the next call, and while `received` is. Throws std::system_error (errc::malformed_message or
    /// errc::limit_exceeded); the connection must then be closed.
    [[nodiscard]] received_frame expand(const received_frame& received);

private:
    [[nodiscard]] frame expand_envelope(const received_frame& received);
    [[nodiscard]] frame expand_inner(frame_kind kind, lane on, std::span<const std::byte> payload,
                                     const channel_address& channel);

    identity sender_;
    identity receiver_;
    limits bounds_;
    /// The previous batch is `whole_batch_` unless that is empty. It is read only if a `short_batch` follows it.
    frame whole_batch_;
    batch_reference previous_;
    batch_expander batches_;
    ack_expander acks_;
    detail::envelope_history envelopes_;
    frame restored_;
};

} // namespace phoenix::codec
