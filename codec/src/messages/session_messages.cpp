#include <phoenix/codec/detail/session_messages.hpp>

#include <phoenix/codec/detail/compressor.hpp>

#include "flat.hpp"
#include "format_columns.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include <session_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// Marks the beginning of a connection in captures. No schema declares it, since some generators would then demand it
/// of every message.
constexpr const char* hello_identifier = "PHNX";

template <std::size_t Size>
[[nodiscard]] std::array<std::byte, Size> exactly(std::string_view where,
                                                  const flatbuffers::Vector<std::uint8_t>* values) {
    const auto found = bytes(values);
    if (found.size() != Size) {
        refuse(where, fmt::format("{} bytes", Size), found.size());
    }
    std::array<std::byte, Size> taken;
    std::ranges::copy(found, taken.begin());
    return taken;
}

void check_hello(std::uint16_t wire_min, std::uint16_t wire_max, std::string_view cluster,
                 const limits& bounds) {
    if (wire_min == 0) {
        refuse("hello.wire_min", "1 or more", std::uint64_t{0});
    }
    if (wire_max < wire_min) {
        refuse("hello.wire_max", fmt::format("wire_min ({}) or more", wire_min), wire_max);
    }
    require_at_most("hello.cluster in bytes", bounds.name_bytes_max, cluster.size());
}

struct type_columns {
    lists<std::byte> names;
    std::span<const std::uint64_t> fingerprints;

    [[nodiscard]] std::string_view name(std::size_t index) const noexcept { return text(names[index]); }
};

void check_welcome(std::string_view software, std::uint32_t frame_bytes_max, std::uint64_t window_bytes,
                   const type_columns& types, const limits& bounds) {
    constexpr std::uint64_t least_frame = 1024;
    require_at_most("welcome.software in bytes", bounds.text_bytes_max, software.size());
    if (frame_bytes_max < least_frame) {
        refuse("welcome.frame_bytes_max", fmt::format("{} or more", least_frame), frame_bytes_max);
    }
    if (window_bytes < frame_bytes_max) {
        refuse("welcome.window_bytes", fmt::format("frame_bytes_max ({}) or more", frame_bytes_max),
               window_bytes);
    }
    require_at_most("welcome.types", bounds.types_max, types.fingerprints.size());
    types.names.check("welcome.type_name_ends", types.fingerprints.size());
    for (std::size_t i = 0; i < types.fingerprints.size(); ++i) {
        require_at_most("welcome.type_names in bytes", bounds.name_bytes_max, types.name(i).size());
        if (types.name(i).empty()) {
            refuse("welcome.type_names", "a name for each type", "an empty one");
        }
        if (i > 0 && types.name(i) <= types.name(i - 1)) {
            refuse("welcome.type_names", "each name once, in order", types.name(i));
        }
    }
}

void check_compression(std::uint32_t compressions, std::uint32_t window_bytes) {
    if ((compressions & ~short_forms_bit) != 0 && window_bytes < compression_window_min) {
        refuse("welcome.compression_window_bytes", fmt::format("{} or more", compression_window_min),
               window_bytes);
    }
}

} // namespace

frame encode(const hello& message, const limits& bounds) {
    check_hello(message.wire_min, message.wire_max, message.cluster, bounds);
    message_builder out(hello::kind, bounds, message.cluster.size() + message.nonce.size());
    const auto cluster = out.text(message.cluster);
    const auto nonce = out.column(message.nonce);
    return out.finish(wire::CreateHello(out.flat(), message.wire_min, message.wire_max, cluster,
                                        message.self.node, message.self.incarnation, message.wall_us, nonce,
                                        message.features),
                      hello_identifier);
}

hello hello::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Hello>(kind, payload, bounds);
    check_hello(flat.wire_min(), flat.wire_max(), text(flat.cluster()), bounds);
    return {.wire_min = flat.wire_min(),
            .wire_max = flat.wire_max(),
            .cluster = std::string(text(flat.cluster())),
            .self = {flat.node(), flat.incarnation()},
            .wall_us = flat.wall_us(),
            .nonce = exactly<32>("hello.nonce", flat.nonce()),
            .features = flat.features()};
}

frame encode(const proof& message, const limits& bounds) {
    message_builder out(proof::kind, bounds, message.mac.size());
    return out.finish(wire::CreateProof(out.flat(), out.column(message.mac)));
}

proof proof::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Proof>(kind, payload, bounds);
    return {.mac = exactly<32>("proof.mac", flat.mac())};
}

frame encode(const welcome& message, const limits& bounds) {
    lists_writer<std::byte> names;
    std::vector<std::uint64_t> fingerprints;
    for (const type_entry& each : message.types) {
        names.add_text(each.name);
        fingerprints.push_back(each.fingerprint);
    }
    const type_columns types{names.view(), fingerprints};
    check_welcome(message.software, message.frames.frame_bytes_max, message.window_bytes, types, bounds);
    require_types("welcome.type_ids", message.type_ids, bounds);
    check_compression(message.compressions, message.compression_window_bytes);
    const admission_terms& terms = message.terms;
    require_types("welcome.written_type_ids", terms.written_types, bounds);
    require_types("welcome.shared_type_ids", terms.shared_types, bounds);
    const format_columns formats(message.formats);
    message_builder out(
        welcome::kind, bounds,
        message.software.size() + formats.size_in_bytes() + names.values.size() + 12 * message.types.size() +
            8 * (message.type_ids.size() + terms.written_types.size() + terms.shared_types.size()));
    const auto software = out.text(message.software);
    const auto flat_names = out.column(names.values);
    const auto flat_ends = out.column(names.ends);
    const auto flat_fingerprints = out.column(types.fingerprints);
    const auto type_ids = out.column(message.type_ids);
    const auto written = out.column(terms.written_types);
    const auto shared = out.column(terms.shared_types);
    const auto texts = out.column(formats.texts.values);
    const auto text_ends = out.column(formats.texts.ends);
    const auto versions = out.column(formats.versions);
    const auto stages = out.column(formats.stages);
    const limits& frames = message.frames;
    return out.finish(wire::CreateWelcome(
        out.flat(), software, message.features, frames.frame_bytes_max, message.window_bytes, flat_names,
        flat_ends, flat_fingerprints, frames.entries_max, frames.key_bytes_max, frames.object_bytes_max,
        type_ids, message.compressions, message.compression_window_bytes, terms.flags, written, shared,
        frames.vector_entries_max, frames.peers_max, frames.neighbours_max, frames.types_max, texts,
        text_ends, versions, stages, terms.first_incarnation, terms.receiver_ban, frames.name_bytes_max,
        frames.text_bytes_max));
}

welcome welcome::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Welcome>(kind, payload, bounds);
    const type_columns types{
        {column("welcome.type_name_ends", flat.type_name_ends()), bytes(flat.type_names())},
        column("welcome.type_fingerprints", flat.type_fingerprints())};
    check_welcome(text(flat.software()), flat.frame_bytes_max(), flat.window_bytes(), types, bounds);
    const auto type_ids = column("welcome.type_ids", flat.type_ids());
    require_types("welcome.type_ids", type_ids, bounds);
    check_compression(flat.compressions(), flat.compression_window_bytes());
    welcome message{.software = std::string(text(flat.software())),
                    .features = flat.features(),
                    .frames = {.frame_bytes_max = flat.frame_bytes_max(),
                               .entries_max = flat.entries_max(),
                               .key_bytes_max = flat.key_bytes_max(),
                               .object_bytes_max = flat.object_bytes_max(),
                               .vector_entries_max = flat.vector_entries_max(),
                               .peers_max = flat.peers_max(),
                               .neighbours_max = flat.neighbours_max(),
                               .types_max = flat.types_max(),
                               .name_bytes_max = flat.name_bytes_max(),
                               .text_bytes_max = flat.text_bytes_max()},
                    .window_bytes = flat.window_bytes(),
                    .types = {},
                    .type_ids = owned(type_ids),
                    .compressions = flat.compressions(),
                    .compression_window_bytes = flat.compression_window_bytes()};
    const auto written = column("welcome.written_type_ids", flat.written_type_ids());
    require_types("welcome.written_type_ids", written, bounds);
    const auto shared = column("welcome.shared_type_ids", flat.shared_type_ids());
    require_types("welcome.shared_type_ids", shared, bounds);
    message.terms = {.flags = flat.admission(),
                     .written_types = owned(written),
                     .shared_types = owned(shared),
                     .first_incarnation = flat.first_incarnation(),
                     .receiver_ban = flat.receiver_ban()};
    message.formats = read_formats(flat);
    message.types.reserve(types.fingerprints.size());
    for (std::size_t i = 0; i < types.fingerprints.size(); ++i) {
        message.types.push_back({std::string(types.name(i)), types.fingerprints[i]});
    }
    return message;
}

frame encode(const bye& message, const limits& bounds) {
    require_at_most("bye.text in bytes", bounds.text_bytes_max, message.text.size());
    message_builder out(bye::kind, bounds, message.text.size());
    return out.finish(
        wire::CreateBye(out.flat(), message.code, out.text(message.text), message.highest_incarnation));
}

bye bye::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Bye>(kind, payload, bounds);
    const std::string_view reason = detail::text(flat.text());
    require_at_most("bye.text in bytes", bounds.text_bytes_max, reason.size());
    return {flat.code(), std::string(reason), flat.highest_incarnation()};
}

frame encode(const ping& message, const limits& bounds) {
    message_builder out(ping::kind, bounds, 0);
    return out.finish(wire::CreatePing(out.flat(), message.token));
}

ping ping::read(std::span<const std::byte> payload, const limits& bounds) {
    return {.token = verified<wire::Ping>(kind, payload, bounds).token()};
}

frame encode(const pong& message, const limits& bounds) {
    message_builder out(pong::kind, bounds, 0);
    return out.finish(wire::CreatePong(out.flat(), message.token));
}

pong pong::read(std::span<const std::byte> payload, const limits& bounds) {
    return {.token = verified<wire::Pong>(kind, payload, bounds).token()};
}

frame encode(const fragment& message, const limits& bounds) {
    require_at_most("fragment.data", bounds.frame_bytes_max, message.data.size());
    message_builder out(fragment::kind, bounds, message.data.size());
    return out.finish(wire::CreateFragment(out.flat(), out.column(message.data)));
}

fragment fragment::read(std::span<const std::byte> payload, const limits& bounds) {
    return {detail::bytes(verified<wire::Fragment>(kind, payload, bounds).data())};
}

} // namespace phoenix::codec
