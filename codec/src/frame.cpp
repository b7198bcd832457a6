#include <phoenix/codec/frame.hpp>

#include <phoenix/codec/crc32c.hpp>

#include "checks.hpp"

#include <array>
#include <cstring>
#include <utility>

namespace phoenix::codec {

namespace {

enum class payload_form : std::uint8_t { table, compressed };

struct kind_traits {
    frame_kind kind = {};
    std::string_view name = {};
    lane on = lane::control;
    payload_form payload = payload_form::table;
};

constexpr kind_traits known_kinds[] = {
    {frame_kind::hello, "hello", lane::control},
    {frame_kind::proof, "proof", lane::control},
    {frame_kind::welcome, "welcome", lane::control},
    {frame_kind::bye, "bye", lane::control},
    {frame_kind::ping, "ping", lane::control},
    {frame_kind::pong, "pong", lane::control},
    {frame_kind::fragment, "fragment", lane::bulk},
    {frame_kind::ack, "ack", lane::control},
    {frame_kind::batch, "batch", lane::bulk},
    {frame_kind::batch_part, "batch_part", lane::bulk},
    {frame_kind::behind, "behind", lane::control},
    {frame_kind::transfer_request, "transfer_request", lane::control},
    {frame_kind::transfer_begin, "transfer_begin", lane::bulk},
    {frame_kind::transfer_objects, "transfer_objects", lane::bulk},
    {frame_kind::transfer_part, "transfer_part", lane::bulk},
    {frame_kind::transfer_ack, "transfer_ack", lane::control},
    {frame_kind::transfer_end, "transfer_end", lane::bulk},
    {frame_kind::transfer_cancel, "transfer_cancel", lane::control},
    {frame_kind::batch_ack, "batch_ack", lane::control},
    {frame_kind::members, "members", lane::control},
    {frame_kind::state_digest, "state_digest", lane::control},
    {frame_kind::merkle_request, "merkle_request", lane::bulk},
    {frame_kind::merkle_reply, "merkle_reply", lane::bulk},
    {frame_kind::object_request, "object_request", lane::bulk},
    {frame_kind::object_copies, "object_copies", lane::bulk},
    {frame_kind::object_offer, "object_offer", lane::bulk},
    {frame_kind::packed, "packed", lane::bulk, payload_form::compressed},
    {frame_kind::durable_batches, "durable_batches", lane::control},
    {frame_kind::raft_hello, "raft_hello", lane::control},
    {frame_kind::raft_steps, "raft_steps", lane::control},
    {frame_kind::raft_snapshot, "raft_snapshot", lane::bulk},
    {frame_kind::raft_snapshot_ack, "raft_snapshot_ack", lane::control},
    {frame_kind::packed_batch, "packed_batch", lane::bulk, payload_form::compressed},
    {frame_kind::packed_objects, "packed_objects", lane::bulk, payload_form::compressed},
    {frame_kind::ack_request, "ack_request", lane::bulk},
    {frame_kind::barrier, "barrier", lane::control},
    {frame_kind::watermark, "watermark", lane::control},
    {frame_kind::short_batch, "short_batch", lane::bulk, payload_form::compressed},
    {frame_kind::short_ack, "short_ack", lane::control, payload_form::compressed},
    {frame_kind::batch_trace, "batch_trace", lane::bulk},
    {frame_kind::raft_survey, "raft_survey", lane::control},
    {frame_kind::raft_relay, "raft_relay", lane::control},
    {frame_kind::publication, "publication", lane::bulk},
    {frame_kind::sync_request, "sync_request", lane::control},
    {frame_kind::clock_readings, "clock_readings", lane::control},
    {frame_kind::raft_member_list, "raft_member_list", lane::control},
    {frame_kind::list_status, "list_status", lane::control},
    {frame_kind::list_request, "list_request", lane::control},
    {frame_kind::rpc_request, "rpc_request", lane::control},
    {frame_kind::rpc_reply, "rpc_reply", lane::control},
    {frame_kind::rpc_cancel, "rpc_cancel", lane::control},
    {frame_kind::presence_owners, "presence_owners", lane::control},
    {frame_kind::presence_neighbours, "presence_neighbours", lane::control},
    {frame_kind::presence_fetch, "presence_fetch", lane::control},
    {frame_kind::presence_page, "presence_page", lane::control},
    {frame_kind::keyspace_copies, "keyspace_copies", lane::control},
    {frame_kind::keyspace_frames, "keyspace_frames", lane::control},
    {frame_kind::keyspace_request, "keyspace_request", lane::bulk},
    {frame_kind::keyspace_reply, "keyspace_reply", lane::bulk},
    {frame_kind::short_envelope, "short_envelope", lane::control, payload_form::compressed},
    {frame_kind::rpc_value, "rpc_value", lane::bulk},
    {frame_kind::compact_ack, "compact_ack", lane::control, payload_form::compressed},
    {frame_kind::batch_subscription, "batch_subscription", lane::control},
    {frame_kind::cache_request, "cache_request", lane::bulk},
    {frame_kind::cache_reply, "cache_reply", lane::bulk},
    {frame_kind::cache_revocation, "cache_revocation", lane::bulk},
    {frame_kind::cache_promise, "cache_promise", lane::control},
    {frame_kind::field_schema, "field_schema", lane::control},
    {frame_kind::commit_query, "commit_query", lane::control},
    {frame_kind::commit_reply, "commit_reply", lane::control},
    {frame_kind::conflict_request, "conflict_request", lane::control},
    {frame_kind::conflict_reply, "conflict_reply", lane::control},
    {frame_kind::client_subscribe, "client_subscribe", lane::control},
    {frame_kind::client_objects, "client_objects", lane::bulk},
    {frame_kind::client_ack, "client_ack", lane::control},
    {frame_kind::client_write, "client_write", lane::bulk},
    {frame_kind::client_result, "client_result", lane::bulk},
};

constexpr auto traits_by_kind = [] {
    std::array<kind_traits, 256> all;
    for (const kind_traits& each : known_kinds) {
        all[static_cast<std::size_t>(each.kind)] = each;
    }
    return all;
}();

/// Returns the checksum of the frame at `data`, whose payload has `length` bytes.
[[nodiscard]] std::uint32_t checksum_of(const std::byte* data, std::uint32_t length) noexcept {
    return crc32c(std::span(data, frame_header::size + length).subspan(sizeof(frame_header::crc)));
}

} // namespace

std::string_view to_string(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].name;
}

lane lane_of(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].on;
}

bool is_compressed(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].payload == payload_form::compressed;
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
