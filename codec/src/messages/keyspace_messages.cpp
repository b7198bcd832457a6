#include <phoenix/codec/detail/keyspace_messages.hpp>

#include "flat.hpp"

#include <algorithm>

#include <keyspace_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// Has the layout of wire::ChannelFrames.
struct channel_row {
    [[nodiscard]] channel_address address() const noexcept {
        return {keyspace, shard, sender_offer, receiver_offer};
    }

    std::uint64_t keyspace = 0;
    std::uint64_t sender_offer = 0;
    std::uint64_t receiver_offer = 0;
    std::uint32_t shard = 0;
    std::uint32_t bytes = 0;
};

/// An upper bound for the size of an envelope's payload without its rows and frames.
constexpr std::size_t envelope_table_bytes = 56;
static_assert(envelope_overhead_bytes == envelope_table_bytes + sizeof(channel_row) + frame_bytes(1));

/// The content of an envelope that is being filled.
class envelope_writer {
public:
    [[nodiscard]] bool empty() const noexcept { return frames_.empty(); }

    /// Returns an upper bound for the size of the payload with one more frame.
    [[nodiscard]] std::size_t bytes_with(const frame& added) const noexcept {
        return envelope_table_bytes + (rows_.size() + 1) * sizeof(channel_row) + length_ +
               added.bytes().size();
    }

    void add(const addressed_frame& added) {
        if (const channel_address& to = added.address; rows_.empty() || rows_.back().address() != to) {
            rows_.push_back(
                {to.keyspace, to.sender_offer, to.receiver_offer, static_cast<std::uint32_t>(to.shard)});
        }
        frames_.push_back(added.frame.bytes());
        rows_.back().bytes += static_cast<std::uint32_t>(frames_.back().size());
        length_ += frames_.back().size();
    }

    [[nodiscard]] frame finish(lane on, const limits& bounds) {
        require_at_most("keyspace_frames in bytes", bounds.frame_bytes_max, length_);
        message_builder out(frame_kind::keyspace_frames, bounds,
                            length_ + rows_.size() * sizeof(channel_row));
        out.set_lane(on);
        // The first vector ends with the payload. So its frames are aligned, and the receiver reads them in place.
        std::byte* next = out.add_vector<std::byte>(length_);
        const flatbuffers::Offset<flatbuffers::Vector<std::uint8_t>> enclosed(out.last_offset());
        for (const std::span<const std::byte> whole : frames_) {
            next = std::ranges::copy(whole, next).out;
        }
        const auto channels = out.rows<wire::ChannelFrames>(rows_);
        *this = {};
        return out.finish<wire::CreateKeyspaceFrames>(channels, enclosed);
    }

private:
    std::vector<channel_row> rows_;
    std::vector<std::span<const std::byte>> frames_;
    std::size_t length_ = 0;
};

} // namespace

std::vector<frame> encode_envelopes(std::span<const addressed_frame> frames, std::size_t filled_bytes,
                                    const limits& bounds) {
    std::vector<frame> envelopes;
    for (const lane on : {lane::control, lane::bulk}) {
        envelope_writer open;
        for (const addressed_frame& each : frames) {
            if (each.frame.on() != on) {
                continue;
            }
            if (!open.empty() && open.bytes_with(each.frame) > filled_bytes) {
                envelopes.push_back(open.finish(on, bounds));
            }
            open.add(each);
        }
        if (!open.empty()) {
            envelopes.push_back(open.finish(on, bounds));
        }
    }
    return envelopes;
}

std::vector<channel_frames> read_envelope(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceFrames>(frame_kind::keyspace_frames, payload, bounds);
    const std::span<const channel_row> channels =
        rows<channel_row>("keyspace_frames.channels", flat.channels());
    if (channels.empty()) {
        refuse("keyspace_frames.channels", "at least one row", 0);
    }
    std::span<const std::byte> rest = bytes(flat.frames());
    std::vector<channel_frames> parts;
    parts.reserve(channels.size());
    for (const channel_row& each : channels) {
        if (each.bytes < frame_header::size || each.bytes % 8 != 0 || each.bytes > rest.size()) {
            refuse("keyspace_frames.channels", "the size of whole frames within `frames`", each.bytes);
        }
        parts.push_back({each.address(), rest.first(each.bytes)});
        rest = rest.subspan(each.bytes);
    }
    if (!rest.empty()) {
        refuse("keyspace_frames.frames", "no bytes after those of the last channel", rest.size());
    }
    return parts;
}

} // namespace phoenix::codec
