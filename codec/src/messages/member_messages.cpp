#include <phoenix/codec/detail/member_messages.hpp>

#include "flat.hpp"
#include "format_columns.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <string_view>

#include <membership_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// The wire format of a member, without its lists.
struct flat_member {
    std::uint64_t node;
    std::uint64_t incarnation;
    std::uint64_t listing;
    std::uint64_t flags;
};

struct flat_ban {
    std::uint64_t first_incarnation;
    std::uint64_t ban;
};

constexpr std::uint64_t dismissed_flag = 1;
constexpr std::uint64_t named_flag = 2;

using type_lists = lists<std::uint64_t>;

void check_lists(std::string_view where, std::string_view ends, const type_lists& all, std::size_t count,
                 const limits& bounds) {
    all.check(ends, count);
    for (std::size_t row = 0; row < count; ++row) {
        require_types(where, all[row], bounds);
    }
}

void check_members(std::span<const flat_member> members, const type_lists& types, const type_lists& skipped,
                   const limits& bounds) {
    require_at_most("members.members", bounds.peers_max, members.size());
    for (std::size_t row = 0; row < members.size(); ++row) {
        if (members[row].node == 0 || (row > 0 && members[row].node <= members[row - 1].node)) {
            refuse("members.members", "nodes in ascending order, each once, from 1 on", members[row].node);
        }
    }
    check_lists("members.types", "members.type_ends", types, members.size(), bounds);
    check_lists("members.skipped", "members.skipped_ends", skipped, members.size(), bounds);
}

void check_uncovered(const member& row) {
    require_at_most("members.uncovered", member::uncovered_max, row.uncovered.size());
    const identity* previous = nullptr;
    for (const vector_entry& each : row.uncovered) {
        if (each.origin.node != row.node || (previous != nullptr && each.origin <= *previous)) {
            refuse("members.uncovered", "the incarnations of a row's node in ascending order, each once",
                   each.origin.incarnation);
        }
        previous = &each.origin;
    }
}

void add_uncovered(std::span<const vector_entry> entries, std::vector<member>& to) {
    for (const vector_entry& each : entries) {
        const auto row = std::ranges::lower_bound(to, each.origin.node, {}, &member::node);
        if (row == to.end() || row->node != each.origin.node) {
            refuse("members.uncovered", "a node that has a row", each.origin.node);
        }
        row->uncovered.push_back(each);
        check_uncovered(*row);
    }
}

} // namespace

frame encode(const members& message, const limits& bounds) {
    std::vector<flat_member> flat;
    lists_writer<std::uint64_t> types;
    lists_writer<std::uint64_t> skipped;
    lists_writer<std::uint64_t> marks;
    std::vector<vector_entry> uncovered;
    std::vector<std::uint32_t> exclusions;
    std::vector<member_zone> zones;
    std::vector<flat_ban> bans;
    std::vector<member_standing> standings;
    std::vector<std::uint32_t> caught_up;
    for (const member& each : message.rows) {
        flat.push_back({each.node, each.incarnation, each.listing,
                        (each.is_dismissed ? dismissed_flag : 0) | (each.is_named ? named_flag : 0)});
        if (each.exclusion != 0) {
            require_at_most("members.exclusions", member::exclusion_max, each.exclusion);
            exclusions.resize(message.rows.size());
            exclusions[flat.size() - 1] = each.exclusion;
        }
        if (each.zone != member_zone()) {
            zones.resize(message.rows.size());
            zones[flat.size() - 1] = each.zone;
        }
        if (each.first_incarnation != 0 || each.ban != 0) {
            bans.resize(message.rows.size());
            bans[flat.size() - 1] = {each.first_incarnation, each.ban};
        }
        if (each.standing != member_standing()) {
            standings.resize(message.rows.size());
            standings[flat.size() - 1] = each.standing;
        }
        if (each.caught_up != 0) {
            caught_up.resize(message.rows.size());
            caught_up[flat.size() - 1] = each.caught_up;
        }
        types.add(each.types);
        skipped.add(each.skipped);
        require_types("members.marks", each.marks, bounds);
        marks.add(each.marks);
        check_uncovered(each);
        uncovered.insert(uncovered.end(), each.uncovered.begin(), each.uncovered.end());
    }
    check_members(flat, types.view(), skipped.view(), bounds);
    if (marks.values.empty()) {
        marks.ends.clear();
    }
    const format_columns formats(message.formats);
    message_builder out(members::kind, bounds,
                        (sizeof(flat_member) + 8) * flat.size() +
                            8 * (types.values.size() + skipped.values.size()) +
                            sizeof(vector_entry) * uncovered.size() +
                            4 * (exclusions.size() + caught_up.size()) + sizeof(member_zone) * zones.size() +
                            sizeof(member_standing) * standings.size() + sizeof(flat_ban) * bans.size() +
                            4 * marks.ends.size() + 8 * marks.values.size() + formats.size_in_bytes());
    const auto flat_rows = out.rows<wire::Member>(flat);
    const auto flat_type_ends = out.column(types.ends);
    const auto flat_types = out.column(types.values);
    const auto flat_skipped_ends = out.column(skipped.ends);
    const auto flat_skipped = out.column(skipped.values);
    const auto flat_uncovered = out.rows<wire::UncoveredEntry>(uncovered);
    const auto flat_exclusions = out.column(exclusions);
    const auto mark_ends = out.column(marks.ends);
    const auto flat_marks = out.column(marks.values);
    const auto texts = out.column(formats.texts.values);
    const auto text_ends = out.column(formats.texts.ends);
    const auto versions = out.column(formats.versions);
    const auto stages = out.column(formats.stages);
    const auto flat_zones = out.rows<wire::MemberZone>(zones);
    const auto flat_bans = out.rows<wire::MemberBan>(bans);
    const auto flat_standings = out.rows<wire::MemberStanding>(standings);
    const auto flat_caught_up = out.column(caught_up);
    return out.finish(wire::CreateMembers(out.flat(), flat_rows, flat_type_ends, flat_types,
                                          flat_skipped_ends, flat_skipped, flat_uncovered, flat_exclusions,
                                          mark_ends, flat_marks, texts, text_ends, versions, stages,
                                          flat_zones, flat_bans, flat_standings, flat_caught_up));
}

members members::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Members>(kind, payload, bounds);
    const auto found = detail::rows<flat_member>("members.members", flat.members());
    const type_lists types{column("members.type_ends", flat.type_ends()),
                           column("members.types", flat.types())};
    const type_lists skipped{column("members.skipped_ends", flat.skipped_ends()),
                             column("members.skipped", flat.skipped())};
    check_members(found, types, skipped, bounds);
    const auto exclusions = column("members.exclusions", flat.exclusions());
    if (!exclusions.empty()) {
        require_rows("members.exclusions", found.size(), exclusions.size());
    }
    const type_lists marks{column("members.mark_ends", flat.mark_ends()),
                           column("members.marks", flat.marks())};
    if (!marks.ends.empty()) {
        check_lists("members.marks", "members.mark_ends", marks, found.size(), bounds);
    }
    const auto zones = detail::rows<member_zone>("members.zones", flat.zones());
    if (!zones.empty()) {
        require_rows("members.zones", found.size(), zones.size());
    }
    const auto bans = detail::rows<flat_ban>("members.bans", flat.bans());
    if (!bans.empty()) {
        require_rows("members.bans", found.size(), bans.size());
    }
    const auto standings = detail::rows<member_standing>("members.standings", flat.standings());
    if (!standings.empty()) {
        require_rows("members.standings", found.size(), standings.size());
    }
    const auto caught_up = column("members.caught_up", flat.caught_up());
    if (!caught_up.empty()) {
        require_rows("members.caught_up", found.size(), caught_up.size());
    }
    members message;
    message.formats = read_formats(flat);
    message.rows.reserve(found.size());
    for (std::size_t row = 0; row < found.size(); ++row) {
        const flat_member& each = found[row];
        member& made = message.rows.emplace_back();
        made.node = each.node;
        made.incarnation = each.incarnation;
        made.listing = each.listing;
        made.types = owned(types[row]);
        made.skipped = owned(skipped[row]);
        if (!marks.ends.empty()) {
            made.marks = owned(marks[row]);
        }
        made.is_dismissed = (each.flags & dismissed_flag) != 0;
        made.is_named = (each.flags & named_flag) != 0;
        made.zone = zones.empty() ? member_zone() : zones[row];
        if (!bans.empty()) {
            made.first_incarnation = bans[row].first_incarnation;
            made.ban = bans[row].ban;
        }
        made.standing = standings.empty() ? member_standing() : standings[row];
        made.caught_up = caught_up.empty() ? 0 : caught_up[row];
        made.exclusion = exclusions.empty() ? 0 : exclusions[row];
        require_at_most("members.exclusions", member::exclusion_max, made.exclusion);
    }
    add_uncovered(detail::rows<vector_entry>("members.uncovered", flat.uncovered()), message.rows);
    return message;
}

} // namespace phoenix::codec
