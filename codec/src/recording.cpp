#include <phoenix/codec/detail/recording.hpp>

#include <phoenix/codec/detail/reflection.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>
#include <vector>

#include <recording_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

constexpr std::uint32_t recording_format = 1;

using secret_field = std::pair<frame_kind, std::string_view>;

/// The proof, and the hashes of repairs, whose key is derived from the secret (docs/reference/wire.md, "Repairs").
constexpr secret_field secret_fields[] = {
    {frame_kind::proof, "mac"},
    {frame_kind::state_digest, "scope"},
    {frame_kind::state_digest, "root"},
    {frame_kind::merkle_request, "prefixes"},
    {frame_kind::merkle_request, "power_sums"},
    {frame_kind::merkle_request, "names"},
    {frame_kind::merkle_request, "states"},
    {frame_kind::merkle_reply, "hashes"},
    {frame_kind::merkle_reply, "names"},
    {frame_kind::merkle_reply, "overflowed"},
    {frame_kind::object_request, "names"},
    {frame_kind::object_request, "digests"},
    {frame_kind::object_copies, "hashes"},
    {frame_kind::object_offer, "names"},
    {frame_kind::object_offer, "correct"},
};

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

template <class Table>
[[nodiscard]] const Table& recording_table(frame_kind kind, const received_frame& received) {
    if (received.kind() != kind) {
        refuse("recording", fmt::format("a frame of kind {}", static_cast<int>(kind)),
               static_cast<std::uint64_t>(received.kind()));
    }
    return verified<Table>(kind, received.payload(), recording_limits);
}

[[nodiscard]] recording_start read_recording_start(const received_frame& received) {
    const auto& flat = recording_table<wire::RecordingStart>(recording_start::kind, received);
    if (flat.format() != recording_format) {
        refuse("recording.format", std::to_string(recording_format),
               fmt::format("{}: read the file with the release that wrote it", flat.format()));
    }
    const auto ids = column("recording.type_ids", flat.type_ids());
    const auto names =
        read_lists("recording.type_name_ends", ids.size(), flat.type_name_ends(), bytes(flat.type_names()));
    recording_start start{flat.node()};
    for (std::size_t row = 0; row < ids.size(); ++row) {
        start.types[ids[row]] = text(names[row]);
    }
    return start;
}

[[nodiscard]] recording_note read_recording_note(const received_frame& received) {
    const auto& flat = recording_table<wire::RecordingNote>(recording_note::kind, received);
    return {flat.wall_us(), flat.link(),        flat.peer(),
            flat.is_sent(), flat.is_redacted(), std::string(text(flat.address())),
            flat.dropped()};
}

} // namespace

frame encode(const recording_start& message) {
    std::vector<std::uint64_t> ids;
    lists_writer<std::byte> names;
    for (const auto& [id, name] : message.types) {
        names.add_text(name);
        ids.push_back(id);
    }
    message_builder out(recording_start::kind, recording_limits, 12 * ids.size() + names.values.size());
    const auto id_column = out.column(ids);
    const auto end_column = out.column(names.ends);
    const auto name_column = out.column(names.values);
    return out.finish(wire::CreateRecordingStart(out.flat(), recording_format, message.node, id_column,
                                                 end_column, name_column));
}

frame encode(const recording_note& message) {
    message_builder out(recording_note::kind, recording_limits, message.address.size());
    return out.finish(wire::CreateRecordingNote(out.flat(), message.wall_us, message.link, message.peer,
                                                message.is_sent, message.is_redacted,
                                                out.text(message.address), message.dropped));
}

bool depends_on_secret(frame_kind kind, std::string_view field) noexcept {
    return std::ranges::count(secret_fields, secret_field(kind, field)) > 0;
}

bool depends_on_secret(frame_kind kind) noexcept {
    return kind == frame_kind::keyspace_frames ||
           std::ranges::count(secret_fields, kind, &secret_field::first) > 0;
}

frame redact(const received_frame& original) {
    const std::span<const std::byte> payload = original.payload();
    std::vector<std::byte> copy(payload.begin(), payload.end());
    try {
        for (const reflected_field& field : reflect(original.kind(), payload)) {
            const std::span out(copy.data() + (field.bytes().data() - payload.data()), field.bytes().size());
            if (depends_on_secret(original.kind(), field.name())) {
                std::ranges::fill(out, std::byte{0});
            } else if (holds_frames(original.kind(), field.name())) {
                redact_inner_frames(field.bytes(), out);
            }
        }
    } catch (const std::system_error&) {
        std::ranges::fill(copy, std::byte{0});
    }
    return frame::of(original.kind(), original.on(), copy, recording_limits);
}

std::optional<recorded_frame> recording_reader::next(std::span<const std::byte>& data) {
    while (const std::optional<received_frame> received = frames_.next(data)) {
        if (!start_) {
            start_ = read_recording_start(*received);
        } else if (note_) {
            return recorded_frame{*std::exchange(note_, std::nullopt), received->share()};
        } else if (recording_note note = read_recording_note(*received); note.dropped > 0) {
            return recorded_frame{std::move(note), frame()};
        } else {
            note_ = std::move(note);
        }
    }
    return std::nullopt;
}

} // namespace phoenix::codec
