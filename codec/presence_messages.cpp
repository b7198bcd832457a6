#include <phoenix/codec/presence_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <fmt/format.h>

#include <presence_generated.h>

namespace phoenix::codec {

namespace {

/// The columns `version` and `id` of a presence_page, as they are on the wire.
struct presence_change_head {
    std::uint64_t version;
    std::uint64_t id;
};

void check_presence(std::span<const identity> neighbours) {
    detail::require_at_most("presence_neighbours.processes", presence_rows_max, neighbours.size());
    detail::require_ascending("presence_neighbours.processes", neighbours);
}

void check_presence(const presence_page& message) {
    if (message.last > message.latest) {
        detail::refuse("presence_page.last", fmt::format("at most {}", message.latest), message.last);
    }
    std::uint64_t previous = 0;
    for (const presence_change& each : message.changes) {
        if (each.version <= previous || each.version > message.last) {
            detail::refuse("presence_page.changes",
                           fmt::format("ascending versions from 1 to {}", message.last), each.version);
        }
        if (each.room.empty() && !each.value.empty()) {
            detail::refuse("presence_page.values", "no bytes for a removal", each.value.size());
        }
        detail::require_at_most("an entry of presence_page in bytes", presence_entry_bytes_max,
                                each.room.size() + each.value.size());
        previous = each.version;
    }
}

} // namespace

frame encode(const presence_owners& message, const limits& bounds) {
    const std::span rows(message.rows);
    detail::require_at_most("presence_owners.rows", presence_rows_max, rows.size());
    detail::message_builder out(presence_owners::kind, bounds, rows.size_bytes());
    const auto flat_rows = out.rows<wire::PresenceOwner>(rows);
    return out.finish(wire::CreatePresenceOwners(out.flat(), flat_rows));
}

template <>
presence_owners decode<presence_owners>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::PresenceOwners>(presence_owners::kind, payload, bounds);
    const auto rows = detail::rows<presence_owner>("presence_owners.rows", flat.rows());
    detail::require_at_most("presence_owners.rows", presence_rows_max, rows.size());
    return {{rows.begin(), rows.end()}};
}

frame encode(const presence_neighbours& message, const limits& bounds) {
    const std::span processes(message.processes);
    check_presence(processes);
    detail::message_builder out(presence_neighbours::kind, bounds, processes.size_bytes());
    const auto flat_processes = out.rows<wire::PresenceProcess>(processes);
    return out.finish(wire::CreatePresenceNeighbours(out.flat(), flat_processes));
}

template <>
presence_neighbours decode<presence_neighbours>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::PresenceNeighbours>(presence_neighbours::kind, payload, bounds);
    const auto processes = detail::rows<identity>("presence_neighbours.processes", flat.processes());
    check_presence(processes);
    return {{processes.begin(), processes.end()}};
}

frame encode(const presence_fetch& message, const limits& bounds) {
    detail::message_builder out(presence_fetch::kind, bounds, 0);
    return out.finish(wire::CreatePresenceFetch(out.flat(), message.owner.node, message.owner.incarnation,
                                                message.number, message.version, message.floor,
                                                message.target));
}

template <>
presence_fetch decode<presence_fetch>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::PresenceFetch>(presence_fetch::kind, payload, bounds);
    return {{flat.node(), flat.incarnation()}, flat.number(), flat.version(), flat.floor(), flat.target()};
}

frame encode(const presence_page& message, const limits& bounds) {
    check_presence(message);
    std::vector<presence_change_head> heads;
    std::vector<std::uint32_t> room_ends;
    std::string rooms;
    std::vector<std::uint32_t> value_ends;
    std::vector<std::byte> values;
    std::size_t bytes = 0;
    for (const presence_change& each : message.changes) {
        bytes += each.bytes();
        detail::require_at_most("presence_page in bytes", bounds.frame_bytes_max, bytes);
        heads.push_back({each.version, each.id});
        rooms += each.room;
        room_ends.push_back(static_cast<std::uint32_t>(rooms.size()));
        values.insert(values.end(), each.value.begin(), each.value.end());
        value_ends.push_back(static_cast<std::uint32_t>(values.size()));
    }
    detail::message_builder out(presence_page::kind, bounds, bytes);
    const auto flat_heads = out.rows<wire::PresenceChange, presence_change_head>(heads);
    const auto flat_room_ends = out.column<std::uint32_t>(room_ends);
    const auto flat_value_ends = out.column<std::uint32_t>(value_ends);
    const auto flat_rooms = out.column(std::as_bytes(std::span(rooms)));
    const auto flat_values = out.column(std::span<const std::byte>(values));
    return out.finish(wire::CreatePresencePage(out.flat(), message.owner.node, message.owner.incarnation,
                                               message.number, message.last, message.latest, message.is_reset,
                                               flat_heads, flat_room_ends, flat_rooms, flat_value_ends,
                                               flat_values));
}

template <>
presence_page decode<presence_page>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::PresencePage>(presence_page::kind, payload, bounds);
    const auto heads = detail::rows<presence_change_head>("presence_page.changes", flat.changes());
    const auto room_ends = detail::column("presence_page.room_ends", flat.room_ends());
    const auto rooms = detail::bytes(flat.rooms());
    const auto value_ends = detail::column("presence_page.value_ends", flat.value_ends());
    const auto values = detail::bytes(flat.values());
    detail::require_rows("presence_page.room_ends", heads.size(), room_ends.size());
    detail::require_rows("presence_page.value_ends", heads.size(), value_ends.size());
    detail::require_ends("presence_page.room_ends", room_ends, rooms.size());
    detail::require_ends("presence_page.value_ends", value_ends, values.size());

    presence_page message{
        {flat.node(), flat.incarnation()}, flat.number(), flat.last(), flat.latest(), flat.is_reset()};
    message.changes.reserve(heads.size());
    for (std::size_t row = 0; row < heads.size(); ++row) {
        const auto room = rooms.first(room_ends[row]).subspan(row > 0 ? room_ends[row - 1] : 0);
        const auto value = values.first(value_ends[row]).subspan(row > 0 ? value_ends[row - 1] : 0);
        const auto* const letters = reinterpret_cast<const char*>(room.data());
        message.changes.push_back({heads[row].version, heads[row].id,
                                   std::string(letters, letters + room.size()),
                                   std::vector(value.begin(), value.end())});
    }
    check_presence(message);
    return message;
}

} // namespace phoenix::codec
