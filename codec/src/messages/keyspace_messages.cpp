#include <phoenix/codec/detail/keyspace_messages.hpp>

#include <phoenix/codec/detail/trace_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>

#include <keyspace_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// The bits of wire::AnnouncedCopy::serves.
constexpr std::uint8_t serves_bit = 1;
constexpr std::uint8_t disk_trouble_bit = 2;
constexpr std::uint8_t cut_off_bit = 4;

void check_keyspace(const keyspace_copies& message) {
    for (const announced_copy& each : message.copies) {
        if (each.shard >= message.shards) {
            refuse("keyspace_copies.copies", fmt::format("a shard below {}", message.shards), each.shard);
        }
    }
}

void check_keyspace(const keyspace_request& message, const limits& bounds) {
    require_at_most("keyspace_request.key", bounds.key_bytes_max, message.key.size());
    require_at_most("keyspace_request.lifetime_us", keyspace_request::lifetime_us_max,
                    message.lifetime_us.value_or(0));
    require_at_most("keyspace_request.traceparent", batch_trace::state_bytes_max, message.traceparent.size());
    require_at_most("keyspace_request.tracestate", batch_trace::state_bytes_max, message.tracestate.size());
}

void check_keyspace(const keyspace_reply& message, const limits& bounds) {
    require_ascending("keyspace_reply.nodes", message.nodes);
    require_ascending("keyspace_reply.missing", message.missing);
    require_at_most("keyspace_reply.error", bounds.text_bytes_max, message.error.size());
}

} // namespace

frame encode(const keyspace_copies& message, const limits& bounds) {
    check_keyspace(message);
    std::vector<wire::AnnouncedCopy> rows;
    rows.reserve(message.copies.size());
    for (const announced_copy& each : message.copies) {
        const auto serves = static_cast<std::uint8_t>((each.serves ? serves_bit : 0) |
                                                      (each.has_disk_trouble ? disk_trouble_bit : 0) |
                                                      (each.is_cut_off ? cut_off_bit : 0));
        rows.emplace_back(each.incarnation, each.offer, each.shard, static_cast<std::uint8_t>(each.stage),
                          each.is_holder ? 1 : 0, serves, each.equal_replicas);
    }
    message_builder out(keyspace_copies::kind, bounds, std::span(rows).size_bytes());
    return out.finish(wire::CreateKeyspaceCopies(out.flat(), message.keyspace, message.shards, message.factor,
                                                 message.view, out.rows<wire::AnnouncedCopy>(rows),
                                                 message.is_leaving, message.question, message.answer,
                                                 message.list));
}

keyspace_copies keyspace_copies::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceCopies>(kind, payload, bounds);
    keyspace_copies message{flat.keyspace(),   flat.shards(),   flat.factor(), flat.view(), {},
                            flat.is_leaving(), flat.question(), flat.answer(), flat.list()};
    for (const auto& row : rows<wire::AnnouncedCopy>("keyspace_copies.copies", flat.copies())) {
        message.copies.push_back({row.shard(),
                                  read_enum("keyspace_copies.stage", row.stage(), copy_stage::stopping),
                                  row.is_holder() != 0, (row.serves() & serves_bit) != 0, row.incarnation(),
                                  row.offer(), row.equal_replicas(), (row.serves() & disk_trouble_bit) != 0,
                                  (row.serves() & cut_off_bit) != 0});
    }
    check_keyspace(message);
    return message;
}

frame encode(const keyspace_request& message, const limits& bounds) {
    check_keyspace(message, bounds);
    message_builder out(keyspace_request::kind, bounds,
                        message.key.size() + message.argument.size() + message.token.size() +
                            message.traceparent.size() + message.tracestate.size());
    const auto key = out.column(std::as_bytes(std::span(message.key)));
    const auto argument = out.column(message.argument);
    const auto token = out.column(std::as_bytes(std::span(message.token)));
    const auto traceparent = out.text(message.traceparent);
    const auto tracestate = out.text(message.tracestate);
    return out.finish(wire::CreateKeyspaceRequest(
        out.flat(), message.keyspace, static_cast<std::uint8_t>(message.action), message.target, key,
        argument, message.copies, message.is_durable, message.shard, token, message.lifetime_us.has_value(),
        message.lifetime_us.value_or(0), message.transfer, message.offset, traceparent, tracestate));
}

keyspace_request keyspace_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceRequest>(kind, payload, bounds);
    keyspace_request message{
        .keyspace = flat.keyspace(),
        .action = read_enum("keyspace_request.action", flat.action(), keyspace_action::download),
        .target = flat.target(),
        .key = std::string(text(bytes(flat.key()))),
        .argument = owned(bytes(flat.argument())),
        .copies = flat.copies(),
        .is_durable = flat.is_durable(),
        .shard = flat.shard(),
        .token = std::string(text(bytes(flat.token()))),
        .lifetime_us = flat.has_lifetime() ? std::optional(flat.lifetime_us()) : std::nullopt,
        .transfer = flat.transfer(),
        .offset = flat.offset(),
        .traceparent = std::string(text(flat.traceparent())),
        .tracestate = std::string(text(flat.tracestate()))};
    check_keyspace(message, bounds);
    return message;
}

frame encode(const keyspace_reply& message, const limits& bounds) {
    check_keyspace(message, bounds);
    const std::span nodes(message.nodes);
    const std::span missing(message.missing);
    message_builder out(keyspace_reply::kind, bounds,
                        nodes.size_bytes() + missing.size_bytes() + message.state.size() +
                            message.error.size() + message.token.size());
    const auto flat_nodes = out.column(nodes);
    const auto flat_missing = out.column(missing);
    const auto state = out.column(message.state);
    const auto error = out.text(message.error);
    const auto token = out.column(std::as_bytes(std::span(message.token)));
    return out.finish(wire::CreateKeyspaceReply(out.flat(), static_cast<std::uint8_t>(message.status),
                                                flat_nodes, flat_missing, state, error, message.cause, token,
                                                message.remaining, message.is_met));
}

keyspace_reply keyspace_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceReply>(kind, payload, bounds);
    keyspace_reply message{.status = read_enum("keyspace_reply.status", flat.status(), reply_status::full),
                           .nodes = owned(column("keyspace_reply.nodes", flat.nodes())),
                           .missing = owned(column("keyspace_reply.missing", flat.missing())),
                           .state = owned(bytes(flat.state())),
                           .error = std::string(text(flat.error())),
                           .cause = flat.cause(),
                           .token = std::string(text(bytes(flat.token()))),
                           .remaining = flat.remaining(),
                           .is_met = flat.is_met()};
    check_keyspace(message, bounds);
    return message;
}

frame encode_envelope(const channel_address& address, std::span<const frame> frames, const limits& bounds) {
    PHOENIX_ASSERT(!frames.empty(), "an envelope contains at least one frame");
    std::size_t length = 0;
    for (const frame& each : frames) {
        PHOENIX_ASSERT(each.on() == frames.front().on(), "the frames of an envelope have one lane",
                       each.kind());
        length += each.bytes().size();
    }
    require_at_most("keyspace_frames in bytes", bounds.frame_bytes_max, length);
    message_builder out(frame_kind::keyspace_frames, bounds, length);
    out.set_lane(frames.front().on());
    // The first vector ends with the payload. So its frames are aligned, and the receiver reads them in place.
    std::uint8_t* content = nullptr;
    const auto enclosed = out.flat().CreateUninitializedVector(length, &content);
    auto* next = reinterpret_cast<std::byte*>(content);
    for (const frame& each : frames) {
        next = std::ranges::copy(each.bytes(), next).out;
    }
    return out.finish(wire::CreateKeyspaceFrames(out.flat(), address.keyspace, address.shard,
                                                 address.sender_offer, address.receiver_offer, enclosed));
}

keyspace_envelope read_envelope(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceFrames>(frame_kind::keyspace_frames, payload, bounds);
    const std::span<const std::byte> frames = bytes(flat.frames());
    if (frames.size() < frame_header::size) {
        refuse("keyspace_frames.frames", "a frame, at least 16 bytes", frames.size());
    }
    return {{flat.keyspace(), flat.shard(), flat.sender_offer(), flat.receiver_offer()}, frames};
}

} // namespace phoenix::codec
