#include <phoenix/codec/detail/frame_shortener.hpp>

#include <phoenix/codec/crc32c.hpp>

#include "checks.hpp"
#include "sparse_words.hpp"

#include <utility>

namespace phoenix::codec {

namespace {

constexpr std::array address_fields{&channel_address::keyspace, &channel_address::shard,
                                    &channel_address::sender_offer, &channel_address::receiver_offer};

/// A frame inside an envelope that this process has encoded.
struct enclosed_frame {
    /// Removes the first frame from `frames`.
    explicit enclosed_frame(std::span<const std::byte>& frames) noexcept
        : header(frame_header::read(frames.data())), bytes(frames.first(frame_header::size + header.length)) {
        frames = frames.subspan(frame_bytes(header.length));
    }

    [[nodiscard]] std::span<const std::byte> payload() const noexcept { return bytes.last(header.length); }

    [[nodiscard]] bool is_intact() const noexcept {
        return crc32c(bytes.subspan(sizeof header.crc)) == header.crc;
    }

    frame_header header;
    std::span<const std::byte> bytes;
};

/// True if an envelope has neither damaged frames nor large values, which are not worth copying.
[[nodiscard]] bool are_worth_shortening(std::span<const std::byte> frames) {
    constexpr std::size_t small_frame_bytes = 2048;
    while (!frames.empty()) {
        const enclosed_frame each(frames);
        if (each.header.kind == frame_kind::batch) {
            if (!each.is_intact() || !are_small(batch_view::read_trusted(each.payload()).entries())) {
                return false;
            }
        } else if (each.header.kind != frame_kind::ack &&
                   (each.header.length > small_frame_bytes || !each.is_intact())) {
            return false;
        }
    }
    return true;
}

void append_sparse(std::vector<std::byte>& out, std::uint64_t word) {
    std::array<std::byte, detail::sparse_word_bytes_max> bytes{};
    out.insert(out.end(), bytes.data(), detail::write_sparse(bytes.data(), word));
}

[[nodiscard]] batch_reference reference_to(const frame& received, const limits& bounds) {
    const batch_view batch = batch_view::read(received.payload(), bounds);
    return {batch.head(), batch.entries()};
}

} // namespace

// --- Shortening.

frame frame_shortener::shorten(frame original) {
    frame shortened = find_short_form(original);
    return shortened.empty() ? std::move(original) : std::move(shortened);
}

frame frame_shortener::find_short_form(const frame& original) {
    const frame_header header = original.header();
    if (header.kind == frame_kind::batch) {
        return cache_ != nullptr ? shorten_cached(original) : shorten_if_intact(original);
    }
    // An ack with very large numbers grows in its compact form, though to less than twice its size.
    if (header.length > bounds_.frame_bytes_max / 2) {
        return {};
    }
    if (header.kind == frame_kind::ack) {
        return shorten_ack(original);
    }
    return header.kind == frame_kind::keyspace_frames ? shorten_envelope(original) : frame();
}

frame frame_shortener::shorten_cached(const frame& batch) {
    short_batch_cache::result& cached = cache_->results_[previous_.head.last % cache_->results_.size()];
    const auto address = reinterpret_cast<std::uintptr_t>(batch.bytes().data());
    const std::uint32_t crc = batch.header().crc;
    if (cached.address == address && cached.crc == crc && cached.before == previous_) {
        previous_ = cached.after;
    } else {
        const batch_reference before = previous_;
        frame shortened = shorten_if_intact(batch);
        cached = {address, crc, before, previous_, std::move(shortened)};
    }
    return cached.shortened;
}

frame frame_shortener::shorten_if_intact(const frame& batch) {
    // A batch may have been damaged in the log. It must not get a correct checksum, so that the peer refuses it.
    return batch.has_correct_checksum() ? shorten_batch(batch.payload(), previous_) : frame();
}

frame frame_shortener::shorten_batch(std::span<const std::byte> payload, batch_reference& previous) {
    const batch_view batch = batch_view::read_trusted(payload);
    frame shortened;
    if (batch.head().origin.node == sender_.node) {
        shortened = batches_.shorten(batch.head(), batch.entries(), previous);
    }
    previous = {batch.head(), batch.entries()};
    return shortened;
}

frame frame_shortener::shorten_ack(const frame& original) {
    decode_trusted(original.payload(), ack_);
    frame shortened = codec::shorten(ack_, sender_, receiver_);
    return shortened.empty() ? acks_.compact(ack_, bounds_) : std::move(shortened);
}

frame frame_shortener::shorten_envelope(const frame& original) {
    keyspace_envelope envelope = read_envelope(original.payload(), bounds_);
    if (!are_worth_shortening(envelope.frames)) {
        return {};
    }
    payload_.clear();
    const channel_address previous = std::exchange(envelopes_.address(original.on()), envelope.address);
    for (const auto field : address_fields) {
        append_sparse(payload_, envelope.address.*field ^ previous.*field);
    }
    while (!envelope.frames.empty()) {
        const enclosed_frame each(envelope.frames);
        frame shortened;
        if (each.header.kind == frame_kind::batch) {
            shortened = shorten_batch(each.payload(), envelopes_.batch(envelope.address));
        } else if (each.header.kind == frame_kind::ack) {
            decode_trusted(each.payload(), ack_);
            shortened = acks_.compact(ack_, bounds_);
        }
        const frame_kind kind = shortened.empty() ? each.header.kind : shortened.kind();
        const std::span<const std::byte> content = shortened.empty() ? each.payload() : shortened.payload();
        append_sparse(payload_, std::uint64_t{content.size()} << 8 | static_cast<std::uint64_t>(kind));
        payload_.insert(payload_.end(), content.begin(), content.end());
    }
    return frame::of(frame_kind::short_envelope, original.on(), payload_, bounds_);
}

// --- Expanding.

received_frame frame_expander::expand(const received_frame& received) {
    switch (received.kind()) {
    case frame_kind::batch:
        whole_batch_ = received.share();
        return received_frame::sharing(whole_batch_);
    case frame_kind::short_batch:
        if (!whole_batch_.empty()) {
            previous_ = reference_to(std::exchange(whole_batch_, {}), bounds_);
        }
        restored_ = batches_.expand(received.payload(), previous_);
        break;
    case frame_kind::short_ack:
        restored_ = encode(expand_ack(received.payload(), sender_, receiver_), bounds_);
        break;
    case frame_kind::compact_ack:
        restored_ = encode(acks_.expand(received.payload(), bounds_), bounds_);
        break;
    case frame_kind::short_envelope:
        restored_ = expand_envelope(received);
        break;
    default:
        return received;
    }
    return received_frame::sharing(restored_);
}

frame frame_expander::expand_envelope(const received_frame& received) {
    detail::sparse_reader in("short_envelope", received.payload());
    channel_address& address = envelopes_.address(received.on());
    for (const auto field : address_fields) {
        address.*field ^= in.read_word();
    }
    std::vector<frame> frames;
    for (std::size_t bytes = 0; frames.empty() || in.left() > 0;) {
        const std::uint64_t head = in.read_word();
        detail::require_at_most("short_envelope.length", bounds_.frame_bytes_max, head >> 8);
        const auto kind = static_cast<frame_kind>(head & 0xff);
        frames.push_back(expand_inner(kind, received.on(), in.read_bytes(head >> 8), address));
        bytes += frames.back().bytes().size();
        detail::require_at_most("short_envelope.frames in bytes", bounds_.frame_bytes_max, bytes);
    }
    return encode_envelope(address, frames, bounds_);
}

frame frame_expander::expand_inner(frame_kind kind, lane on, std::span<const std::byte> payload,
                                   const channel_address& channel) {
    const bool is_short = kind == frame_kind::short_batch || kind == frame_kind::compact_ack;
    if (!detail::may_use(kind, on) || (is_compressed(kind) && !is_short)) {
        detail::refuse("short_envelope.kind", "a kind that an envelope of this lane may contain",
                       static_cast<std::uint64_t>(kind));
    }
    if (kind == frame_kind::short_batch) {
        return batches_.expand(payload, envelopes_.batch(channel));
    }
    if (kind == frame_kind::compact_ack) {
        return encode(acks_.expand(payload, bounds_), bounds_);
    }
    frame whole = frame::of(kind, on, payload, bounds_);
    if (kind == frame_kind::batch) {
        envelopes_.batch(channel) = reference_to(whole, bounds_);
    }
    return whole;
}

} // namespace phoenix::codec
