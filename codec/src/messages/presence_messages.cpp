#include <phoenix/codec/detail/presence_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <presence_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// The columns `version` and `id` of a presence_page, as they are on the wire.
struct presence_change_head {
    std::uint64_t version;
    std::uint64_t id;
};

void check_presence(std::span<const identity> neighbours) {
    require_at_most("presence_neighbours.processes", presence_rows_max, neighbours.size());
    require_ascending("presence_neighbours.processes", neighbours);
}

void check_presence(const presence_page& message) {
    if (message.last > message.latest) {
        refuse("presence_page.last", fmt::format("at most {}", message.latest), message.last);
    }
    std::uint64_t previous = 0;
    for (const presence_change& each : message.changes) {
        if (each.version <= previous || each.version > message.last) {
            refuse("presence_page.changes", fmt::format("ascending versions from 1 to {}", message.last),
                   each.version);
        }
        if (each.room.empty() && !each.value.empty()) {
            refuse("presence_page.values", "no bytes for a removal", each.value.size());
        }
        require_at_most("an entry of presence_page in bytes", presence_entry_bytes_max,
                        each.room.size() + each.value.size());
        previous = each.version;
    }
}

} // namespace

frame encode(const presence_owners& message, const limits& bounds) {
    const std::span rows(message.rows);
    require_at_most("presence_owners.rows", presence_rows_max, rows.size());
    message_builder out(presence_owners::kind, bounds, rows.size_bytes());
    return out.finish(wire::CreatePresenceOwners(out.flat(), out.rows<wire::PresenceOwner>(rows)));
}

presence_owners presence_owners::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::PresenceOwners>(kind, payload, bounds);
    const auto rows = detail::rows<presence_owner>("presence_owners.rows", flat.rows());
    require_at_most("presence_owners.rows", presence_rows_max, rows.size());
    return {owned(rows)};
}

frame encode(const presence_neighbours& message, const limits& bounds) {
    const std::span processes(message.processes);
    check_presence(processes);
    message_builder out(presence_neighbours::kind, bounds, processes.size_bytes());
    return out.finish(wire::CreatePresenceNeighbours(out.flat(), out.rows<wire::PresenceProcess>(processes)));
}

presence_neighbours presence_neighbours::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::PresenceNeighbours>(kind, payload, bounds);
    const auto processes = rows<identity>("presence_neighbours.processes", flat.processes());
    check_presence(processes);
    return {owned(processes)};
}

frame encode(const presence_fetch& message, const limits& bounds) {
    message_builder out(presence_fetch::kind, bounds, 0);
    return out.finish(wire::CreatePresenceFetch(out.flat(), message.owner.node, message.owner.incarnation,
                                                message.number, message.version, message.floor,
                                                message.target));
}

presence_fetch presence_fetch::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::PresenceFetch>(kind, payload, bounds);
    return {{flat.node(), flat.incarnation()}, flat.number(), flat.version(), flat.floor(), flat.target()};
}

frame encode(const presence_page& message, const limits& bounds) {
    check_presence(message);
    std::vector<presence_change_head> heads;
    lists_writer<std::byte> rooms;
    lists_writer<std::byte> values;
    std::size_t bytes = 0;
    for (const presence_change& each : message.changes) {
        bytes += each.bytes();
        require_at_most("presence_page in bytes", bounds.frame_bytes_max, bytes);
        heads.push_back({each.version, each.id});
        rooms.add_text(each.room);
        values.add(each.value);
    }
    message_builder out(presence_page::kind, bounds, bytes);
    const auto flat_heads = out.rows<wire::PresenceChange>(heads);
    const auto flat_room_ends = out.column(rooms.ends);
    const auto flat_value_ends = out.column(values.ends);
    const auto flat_rooms = out.column(rooms.values);
    const auto flat_values = out.column(values.values);
    return out.finish(wire::CreatePresencePage(out.flat(), message.owner.node, message.owner.incarnation,
                                               message.number, message.last, message.latest, message.is_reset,
                                               flat_heads, flat_room_ends, flat_rooms, flat_value_ends,
                                               flat_values));
}

presence_page presence_page::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::PresencePage>(kind, payload, bounds);
    const auto heads = rows<presence_change_head>("presence_page.changes", flat.changes());
    const auto rooms =
        read_lists("presence_page.room_ends", heads.size(), flat.room_ends(), bytes(flat.rooms()));
    const auto values =
        read_lists("presence_page.value_ends", heads.size(), flat.value_ends(), bytes(flat.values()));

    presence_page message{
        {flat.node(), flat.incarnation()}, flat.number(), flat.last(), flat.latest(), flat.is_reset()};
    message.changes.reserve(heads.size());
    for (std::size_t row = 0; row < heads.size(); ++row) {
        message.changes.push_back(
            {heads[row].version, heads[row].id, std::string(text(rooms[row])), owned(values[row])});
    }
    check_presence(message);
    return message;
}

} // namespace phoenix::codec
