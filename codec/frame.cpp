#include <phoenix/codec/frame.hpp>

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/checks.hpp>

#include <array>
#include <cstring>
#include <utility>

namespace phoenix::codec {

namespace {

/// Returns the checksum of the frame at `data`, whose payload has `length` bytes.
[[nodiscard]] std::uint32_t checksum_of(const std::byte* data, std::uint32_t length) noexcept {
    return crc32c(std::span(data, frame_header::size + length).subspan(sizeof(frame_header::crc)));
}

} // namespace

std::string_view to_string(frame_kind kind) noexcept {
    switch (kind) {
    case frame_kind::hello:
        return "hello";
    case frame_kind::proof:
        return "proof";
    case frame_kind::welcome:
        return "welcome";
    case frame_kind::bye:
        return "bye";
    case frame_kind::ping:
        return "ping";
    case frame_kind::pong:
        return "pong";
    case frame_kind::ack:
        return "ack";
    case frame_kind::batch:
        return "batch";
    case frame_kind::batch_part:
        return "batch_part";
    case frame_kind::behind:
        return "behind";
    case frame_kind::transfer_request:
        return "transfer_request";
    case frame_kind::transfer_begin:
        return "transfer_begin";
    case frame_kind::transfer_objects:
        return "transfer_objects";
    case frame_kind::transfer_part:
        return "transfer_part";
    case frame_kind::transfer_ack:
        return "transfer_ack";
    case frame_kind::transfer_end:
        return "transfer_end";
    case frame_kind::transfer_cancel:
        return "transfer_cancel";
    case frame_kind::batch_ack:
        return "batch_ack";
    case frame_kind::members:
        return "members";
    case frame_kind::state_digest:
        return "state_digest";
    case frame_kind::merkle_request:
        return "merkle_request";
    case frame_kind::merkle_reply:
        return "merkle_reply";
    case frame_kind::object_request:
        return "object_request";
    case frame_kind::object_copies:
        return "object_copies";
    case frame_kind::object_offer:
        return "object_offer";
    case frame_kind::packed:
        return "packed";
    case frame_kind::durable_batches:
        return "durable_batches";
    case frame_kind::sync_request:
        return "sync_request";
    case frame_kind::clock_readings:
        return "clock_readings";
    case frame_kind::compact_ack:
        return "compact_ack";
    case frame_kind::batch_prune:
        return "batch_prune";
    case frame_kind::raft_member_list:
        return "raft_member_list";
    case frame_kind::list_status:
        return "list_status";
    case frame_kind::list_request:
        return "list_request";
    case frame_kind::rpc_request:
        return "rpc_request";
    case frame_kind::rpc_reply:
        return "rpc_reply";
    case frame_kind::rpc_cancel:
        return "rpc_cancel";
    case frame_kind::rpc_value:
        return "rpc_value";
    case frame_kind::raft_hello:
        return "raft_hello";
    case frame_kind::raft_survey:
        return "raft_survey";
    case frame_kind::raft_steps:
        return "raft_steps";
    case frame_kind::raft_snapshot:
        return "raft_snapshot";
    case frame_kind::raft_snapshot_ack:
        return "raft_snapshot_ack";
    case frame_kind::packed_batch:
        return "packed_batch";
    case frame_kind::packed_objects:
        return "packed_objects";
    case frame_kind::ack_request:
        return "ack_request";
    case frame_kind::batch_trace:
        return "batch_trace";
    case frame_kind::field_schema:
        return "field_schema";
    case frame_kind::commit_query:
        return "commit_query";
    case frame_kind::commit_reply:
        return "commit_reply";
    case frame_kind::conflict_request:
        return "conflict_request";
    case frame_kind::conflict_reply:
        return "conflict_reply";
    case frame_kind::placement_copies:
        return "placement_copies";
    case frame_kind::placement_frames:
        return "placement_frames";
    case frame_kind::placement_request:
        return "placement_request";
    case frame_kind::placement_reply:
        return "placement_reply";
    case frame_kind::cache_request:
        return "cache_request";
    case frame_kind::cache_reply:
        return "cache_reply";
    case frame_kind::cache_revocation:
        return "cache_revocation";
    case frame_kind::cache_promise:
        return "cache_promise";
    case frame_kind::client_subscribe:
        return "client_subscribe";
    case frame_kind::client_objects:
        return "client_objects";
    case frame_kind::client_ack:
        return "client_ack";
    case frame_kind::client_write:
        return "client_write";
    case frame_kind::client_result:
        return "client_result";
    case frame_kind::presence_owners:
        return "presence_owners";
    case frame_kind::presence_neighbours:
        return "presence_neighbours";
    case frame_kind::presence_fetch:
        return "presence_fetch";
    case frame_kind::presence_page:
        return "presence_page";
    case frame_kind::causal_report:
        return "causal_report";
    case frame_kind::causal_operations:
        return "causal_operations";
    case frame_kind::causal_fetch:
        return "causal_fetch";
    case frame_kind::causal_state:
        return "causal_state";
    case frame_kind::barrier:
        return "barrier";
    case frame_kind::watermark:
        return "watermark";
    case frame_kind::short_batch:
        return "short_batch";
    case frame_kind::short_envelope:
        return "short_envelope";
    case frame_kind::short_ack:
        return "short_ack";
    }
    return {};
}

std::string_view to_string(compression method) noexcept {
    switch (method) {
    case compression::none:
        return "none";
    case compression::zlib:
        return "zlib";
    case compression::lz4:
        return "lz4";
    case compression::snappy:
        return "snappy";
    case compression::zstd:
        return "zstd";
    }
    return {};
}

frame_header frame_header::read(const std::byte* from) noexcept {
    std::array<std::uint64_t, 2> words;
    std::memcpy(words.data(), from, size);
    const auto byte = [&](int index) {
        return static_cast<std::uint8_t>(words[0] >> (8 * index));
    };
    return {.crc = static_cast<std::uint32_t>(words[0]),
            .kind = static_cast<frame_kind>(byte(4)),
            .lane = static_cast<codec::lane>(byte(5)),
            .compression = static_cast<codec::compression>(byte(6)),
            .flags = byte(7),
            .length = static_cast<std::uint32_t>(words[1]),
            .raw_length = static_cast<std::uint32_t>(words[1] >> 32)};
}

void frame_header::write(std::byte* to) const noexcept {
    const auto word = [](auto value) {
        return static_cast<std::uint64_t>(value);
    };
    const std::array<std::uint64_t, 2> words{word(crc) | word(kind) << 32 | word(lane) << 40 |
                                                 word(compression) << 48 | word(flags) << 56,
                                             word(length) | word(raw_length) << 32};
    std::memcpy(to, words.data(), size);
}

frame frame::of(frame_kind kind, codec::lane lane, std::span<const std::byte> payload, const limits& bounds) {
    detail::require_at_most("frame.payload in bytes", bounds.frame_bytes_max, payload.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(payload.size()) / 8);
    if (!payload.empty()) {
        std::memcpy(words.get() + 2, payload.data(), payload.size());
    }
    return seal(std::move(words), kind, lane, static_cast<std::uint32_t>(payload.size()));
}

frame frame::copy_of(std::span<const std::byte> whole) {
    PHOENIX_ASSERT(whole.size() >= frame_header::size &&
                       whole.size() == frame_bytes(frame_header::read(whole.data()).length),
                   "the bytes must be one whole frame: header, payload and padding", whole.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(whole.size() / 8);
    std::memcpy(words.get(), whole.data(), whole.size());
    return frame(std::move(words));
}

frame frame::seal(std::shared_ptr<std::uint64_t[]> words, frame_kind kind, codec::lane lane,
                  std::uint32_t length) {
    PHOENIX_ASSERT(is_optional(kind) || lane == lane_of(kind),
                   "a frame uses the lane assigned to its kind, unless the kind is optional", kind, lane);
    return finish(std::move(words), {.kind = kind, .lane = lane, .length = length, .raw_length = length});
}

frame frame::seal_packed(std::shared_ptr<std::uint64_t[]> words, compression method, std::uint32_t length,
                         std::uint32_t raw_length) {
    return finish(std::move(words), {.kind = frame_kind::packed,
                                     .lane = lane::bulk,
                                     .compression = method,
                                     .length = length,
                                     .raw_length = raw_length});
}

bool frame::has_correct_checksum() const noexcept {
    return checksum_of(data(), header().length) == header().crc;
}

frame frame::finish(std::shared_ptr<std::uint64_t[]> words, frame_header header) {
    auto* const data = reinterpret_cast<std::byte*>(words.get());
    const std::size_t end = frame_header::size + header.length;
    std::memset(data + end, 0, frame_bytes(header.length) - end);
    header.write(data);
    header.crc = checksum_of(data, header.length);
    header.write(data);
    return frame(std::move(words));
}

} // namespace phoenix::codec
