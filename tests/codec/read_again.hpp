// Decodes a payload of any kind and encodes the message again.
#pragma once

#include <phoenix/codec/detail/generated/message_list.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/detail/reflection.hpp>
#include <phoenix/codec/error.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <tuple>

namespace phoenix::codec::testing {

inline void copy_entries(entries_writer& to, const entries_view& from) {
    for (const entry& each : from) {
        to.add(each.type, each.key, each.delta);
    }
}

/// The messages that are not generated, but have a struct and encode() like those.
using handwritten_messages = std::tuple<batch_part, transfer_part>;

template <class Message>
concept has_kind = requires { Message::kind; };

/// Calls `visit<Message>()` for each type in a tuple.
template <class Messages, class Visit>
void for_each_type(const Visit& visit) {
    [&]<class... Message>(std::tuple<Message...>* /*types*/) {
        (visit.template operator()<Message>(), ...);
    }(static_cast<Messages*>(nullptr));
}

/// Decodes the body of a call as each message that can be one, and checks that accepted bodies survive a round trip.
inline void read_body_again(const rpc_body& body, const limits& reading, const limits& writing) {
    for_each_type<generated_messages>([&]<class Message>() {
        if constexpr (!has_kind<Message>) {
            std::optional<Message> first;
            try {
                first = decode<Message>(body, reading);
            } catch (const std::system_error& e) {
                PHOENIX_ASSERT(e.code() == errc::malformed_message || e.code() == errc::limit_exceeded,
                               "a body is refused as malformed or too large");
                return;
            }
            const rpc_body again = encode(*first, writing);
            PHOENIX_ASSERT(encode(decode<Message>(again, writing), writing) == again,
                           "a body survives a round trip");
        }
    });
}

/// Decodes with the limits `reading`, and encodes with the limits `writing`. The new encoding can be larger than
/// `payload`: several lists in a payload may share the same bytes, but the encoder writes each list separately.
[[nodiscard]] inline frame read_again(frame_kind kind, std::span<const std::byte> payload,
                                      const limits& reading, const limits& writing) {
    frame again;
    const auto read_as = [&]<class Message>() {
        if constexpr (has_kind<Message>) {
            if (kind == Message::kind) {
                const auto message = decode<Message>(payload, reading);
                again = encode(message, writing);
                if constexpr (requires { message.body; }) {
                    read_body_again(message.body, reading, {.frame_bytes_max = 16 * 1024 * 1024});
                }
            }
        }
    };
    for_each_type<generated_messages>(read_as);
    for_each_type<handwritten_messages>(read_as);
    entries_writer writer(writing);
    if (kind == frame_kind::batch) {
        const batch_view batch = batch_view::read(payload, reading);
        copy_entries(writer, batch.entries());
        return writer.finish(batch.head());
    }
    if (kind == frame_kind::transfer_objects) {
        const auto objects = transfer_objects_view::read(payload, reading);
        copy_entries(writer, objects.entries());
        return writer.finish(objects.transfer(), objects.sequence());
    }
    if (kind == frame_kind::keyspace_frames) {
        static_cast<void>(read_envelope(payload, reading));
    } else {
        PHOENIX_ASSERT(again.empty() != has_table(kind), "each table has a decoder here", kind);
    }
    return again.empty() ? frame::of(kind, lane_of(kind), payload, writing) : again;
}

} // namespace phoenix::codec::testing
