#include <phoenix/codec/detail/recording.hpp>

#include <phoenix/codec/detail/generated/catalog.hpp>
#include <phoenix/codec/detail/reflection.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::codec {

using namespace detail;

namespace {

[[nodiscard]] bool has_secret_fields(std::string_view table) noexcept {
    return std::ranges::count(secret_fields, table, &secret_field::table) > 0;
}

/// Writes the redacted form of `frames` to `out`, which has the same size. Envelopes cannot be nested.
void redact_inner_frames(std::span<const std::byte> frames, std::span<std::byte> out) {
    std::ranges::fill(out, std::byte{0});
    frame_reader(recording_limits).feed(frames, [&](const received_frame& inner) {
        if (!depends_on_secret(inner.kind())) {
            std::ranges::copy(inner.bytes(), out.begin());
        } else if (inner.kind() != frame_kind::keyspace_frames) {
            std::ranges::copy(redact(inner).bytes(), out.begin());
        }
        out = out.subspan(inner.bytes().size());
    });
}

/// Redacts a message in place. `kind` is that of its frame, or 0 for the body of a call.
void redact_message(frame_kind kind, std::string_view table, std::vector<std::byte>& payload) {
    const auto writable = [&](const reflected_field& field) {
        return std::span(payload.data() + (field.bytes().data() - payload.data()), field.bytes().size());
    };
    const auto erase_if_secret = [&](const reflected_field& field) {
        if (depends_on_secret(table, field.name())) {
            std::ranges::fill(writable(field), std::byte{0});
        }
    };
    const std::vector<reflected_field> fields = reflect(table, payload);
    for (const reflected_field& field : fields) {
        erase_if_secret(field);
        for (const reflected_field& row : field.children()) {
            std::ranges::for_each(row.children(), erase_if_secret);
        }
        if (kind == frame_kind::keyspace_frames && field.name() == "frames") {
            redact_inner_frames(owned(field.bytes()), writable(field));
        } else if (is_envelope(kind) && field.name() == "body") {
            rpc_body body = owned(field.bytes());
            redact_message({}, body_table(kind, fields), body);
            std::ranges::copy(body, writable(field).begin());
        }
    }
}

template <class Message>
[[nodiscard]] Message read_recorded(const received_frame& received) {
    if (received.kind() != Message::kind) {
        refuse("recording", fmt::format("a frame of kind {}", static_cast<int>(Message::kind)),
               static_cast<std::uint64_t>(received.kind()));
    }
    return decode<Message>(received, recording_limits);
}

} // namespace

bool depends_on_secret(std::string_view table, std::string_view field) noexcept {
    return std::ranges::any_of(
        secret_fields, [&](const secret_field& each) { return each.table == table && each.field == field; });
}

bool depends_on_secret(frame_kind kind) noexcept {
    const auto is_secret_body = [kind](const body_use& each) {
        return each.envelope == kind && has_secret_fields(each.table);
    };
    return kind == frame_kind::keyspace_frames || has_secret_fields(to_string(kind)) ||
           std::ranges::any_of(body_uses, is_secret_body);
}

frame redact(const received_frame& original) {
    std::vector<std::byte> copy = owned(original.payload());
    try {
        redact_message(original.kind(), to_string(original.kind()), copy);
    } catch (const std::system_error&) {
        std::ranges::fill(copy, std::byte{0});
    }
    return frame::of(original.kind(), original.on(), copy, recording_limits);
}

std::optional<recorded_frame> recording_reader::next(std::span<const std::byte>& data) {
    while (const std::optional<received_frame> received = frames_.next(data)) {
        if (!start_) {
            start_ = read_recorded<recording_start>(*received);
        } else if (note_) {
            return recorded_frame{*std::exchange(note_, std::nullopt), received->share()};
        } else if (auto note = read_recorded<recording_note>(*received); note.dropped > 0) {
            return recorded_frame{std::move(note), frame()};
        } else {
            note_ = std::move(note);
        }
    }
    return std::nullopt;
}

} // namespace phoenix::codec
