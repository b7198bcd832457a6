// Decodes a payload of any kind and encodes the message again.
#pragma once

#include <phoenix/codec/detail/messages.hpp>

#include <cstddef>
#include <span>

namespace phoenix::codec::testing {

inline void copy_entries(entries_writer& to, const entries_view& from) {
    for (const entry& each : from) {
        to.add(each.type, each.key, each.delta);
    }
}

/// Decodes with the limits `reading`, and encodes with the limits `writing`. The new encoding can be larger than
/// `payload`: several lists in a payload may share the same bytes, but the encoder writes each list separately.
[[nodiscard]] inline frame read_again(frame_kind kind, std::span<const std::byte> payload,
                                      const limits& reading, const limits& writing) {
    switch (kind) {
    case frame_kind::hello:
        return encode(decode<hello>(payload, reading), writing);
    case frame_kind::proof:
        return encode(decode<proof>(payload, reading), writing);
    case frame_kind::welcome:
        return encode(decode<welcome>(payload, reading), writing);
    case frame_kind::bye:
        return encode(decode<bye>(payload, reading), writing);
    case frame_kind::ping:
        return encode(decode<ping>(payload, reading), writing);
    case frame_kind::pong:
        return encode(decode<pong>(payload, reading), writing);
    case frame_kind::fragment:
        return encode(decode<fragment>(payload, reading), writing);
    case frame_kind::ack:
        return encode(decode<ack>(payload, reading), writing);
    case frame_kind::batch: {
        const batch_view batch = batch_view::read(payload, reading);
        entries_writer writer(writing);
        copy_entries(writer, batch.entries());
        return writer.finish(batch.head());
    }
    case frame_kind::batch_part:
        return encode(decode<batch_part>(payload, reading), writing);
    case frame_kind::durable_batches:
        return encode(decode<durable_batches>(payload, reading), writing);
    case frame_kind::clock_readings:
        return encode(decode<clock_readings>(payload, reading), writing);
    case frame_kind::sync_request:
        return encode(decode<sync_request>(payload, reading), writing);
    case frame_kind::raft_member_list:
        return encode(decode<raft_member_list>(payload, reading), writing);
    case frame_kind::list_status:
        return encode(decode<list_status>(payload, reading), writing);
    case frame_kind::list_request:
        return encode(decode<list_request>(payload, reading), writing);
    case frame_kind::barrier:
        return encode(decode<barrier>(payload, reading), writing);
    case frame_kind::watermark:
        return encode(decode<watermark>(payload, reading), writing);
    case frame_kind::batch_trace:
        return encode(decode<batch_trace>(payload, reading), writing);
    case frame_kind::field_schema:
        return encode(decode<field_schema>(payload, reading), writing);
    case frame_kind::rpc_request:
        return encode(decode<rpc_request>(payload, reading), writing);
    case frame_kind::rpc_reply:
        return encode(decode<rpc_reply>(payload, reading), writing);
    case frame_kind::rpc_cancel:
        return encode(decode<rpc_cancel>(payload, reading), writing);
    case frame_kind::rpc_value:
        return encode(decode<rpc_value>(payload, reading), writing);
    case frame_kind::commit_query:
        return encode(decode<commit_query>(payload, reading), writing);
    case frame_kind::commit_reply:
        return encode(decode<commit_reply>(payload, reading), writing);
    case frame_kind::conflict_request:
        return encode(decode<conflict_request>(payload, reading), writing);
    case frame_kind::conflict_reply:
        return encode(decode<conflict_reply>(payload, reading), writing);
    case frame_kind::keyspace_copies:
        return encode(decode<keyspace_copies>(payload, reading), writing);
    case frame_kind::keyspace_request:
        return encode(decode<keyspace_request>(payload, reading), writing);
    case frame_kind::keyspace_reply:
        return encode(decode<keyspace_reply>(payload, reading), writing);
    case frame_kind::cache_request:
        return encode(decode<cache_request>(payload, reading), writing);
    case frame_kind::cache_reply:
        return encode(decode<cache_reply>(payload, reading), writing);
    case frame_kind::cache_revocation:
        return encode(decode<cache_revocation>(payload, reading), writing);
    case frame_kind::cache_promise:
        return encode(decode<cache_promise>(payload, reading), writing);
    case frame_kind::client_subscribe:
        return encode(decode<client_subscribe>(payload, reading), writing);
    case frame_kind::client_objects:
        return encode(decode<client_objects>(payload, reading), writing);
    case frame_kind::client_ack:
        return encode(decode<client_ack>(payload, reading), writing);
    case frame_kind::client_write:
        return encode(decode<client_write>(payload, reading), writing);
    case frame_kind::client_result:
        return encode(decode<client_result>(payload, reading), writing);
    case frame_kind::publication:
        return encode(decode<publication>(payload, reading), writing);
    case frame_kind::presence_owners:
        return encode(decode<presence_owners>(payload, reading), writing);
    case frame_kind::presence_neighbours:
        return encode(decode<presence_neighbours>(payload, reading), writing);
    case frame_kind::presence_fetch:
        return encode(decode<presence_fetch>(payload, reading), writing);
    case frame_kind::presence_page:
        return encode(decode<presence_page>(payload, reading), writing);
    case frame_kind::behind:
        return encode(decode<behind>(payload, reading), writing);
    case frame_kind::transfer_request:
        return encode(decode<transfer_request>(payload, reading), writing);
    case frame_kind::transfer_begin:
        return encode(decode<transfer_begin>(payload, reading), writing);
    case frame_kind::transfer_objects: {
        const auto objects = transfer_objects_view::read(payload, reading);
        entries_writer writer(writing);
        copy_entries(writer, objects.entries());
        return writer.finish(objects.transfer(), objects.sequence());
    }
    case frame_kind::transfer_part:
        return encode(decode<transfer_part>(payload, reading), writing);
    case frame_kind::transfer_ack:
        return encode(decode<transfer_ack>(payload, reading), writing);
    case frame_kind::transfer_end:
        return encode(decode<transfer_end>(payload, reading), writing);
    case frame_kind::transfer_cancel:
        return encode(decode<transfer_cancel>(payload, reading), writing);
    case frame_kind::ack_request:
        return encode(decode<ack_request>(payload, reading), writing);
    case frame_kind::batch_subscription:
        return encode(decode<batch_subscription>(payload, reading), writing);
    case frame_kind::batch_ack:
        return encode(decode<batch_ack>(payload, reading), writing);
    case frame_kind::members:
        return encode(decode<members>(payload, reading), writing);
    case frame_kind::state_digest:
        return encode(decode<state_digest>(payload, reading), writing);
    case frame_kind::merkle_request:
        return encode(decode<merkle_request>(payload, reading), writing);
    case frame_kind::merkle_reply:
        return encode(decode<merkle_reply>(payload, reading), writing);
    case frame_kind::object_request:
        return encode(decode<object_request>(payload, reading), writing);
    case frame_kind::object_copies:
        return encode(decode<object_copies>(payload, reading), writing);
    case frame_kind::raft_relay:
        return encode(decode<raft_relay>(payload, reading), writing);
    case frame_kind::raft_survey:
        return encode(decode<raft_survey>(payload, reading), writing);
    case frame_kind::raft_hello:
        return encode(decode<raft_hello>(payload, reading), writing);
    case frame_kind::raft_steps:
        return encode(decode<raft_steps>(payload, reading), writing);
    case frame_kind::raft_snapshot:
        return encode(decode<raft_snapshot>(payload, reading), writing);
    case frame_kind::raft_snapshot_ack:
        return encode(decode<raft_snapshot_ack>(payload, reading), writing);
    case frame_kind::object_offer:
        return encode(decode<object_offer>(payload, reading), writing);
    case frame_kind::keyspace_frames:
        static_cast<void>(read_envelope(payload, reading));
        break;
    case frame_kind::short_envelope:
    case frame_kind::packed:
    case frame_kind::packed_batch:
    case frame_kind::packed_objects:
    case frame_kind::short_batch:
    case frame_kind::short_ack:
    case frame_kind::compact_ack:
        break;
    }
    return frame::of(kind, lane::control, payload, writing);
}

} // namespace phoenix::codec::testing
