#include "admin/frame_rows.hpp"

#include <phoenix/codec/error.hpp>

#include <algorithm>
#include <optional>
#include <string>

namespace phoenix::replication::detail {

namespace {

void require_column(bool holds, std::string_view name) {
    if (!holds) {
        codec::throw_error(codec::errc::malformed_message,
                           std::string(name) + ": expected columns that fit together, found other sizes");
    }
}

std::optional<codec::reflected_field> take_field(reflected_fields& fields, std::string_view name) {
    const auto found = std::ranges::find(fields, name, &codec::reflected_field::name);
    if (found == fields.end()) {
        return std::nullopt;
    }
    const codec::reflected_field field = *found;
    fields.erase(found);
    return field;
}

[[nodiscard]] std::span<const std::byte> take_bytes(reflected_fields& fields, std::string_view name) {
    const auto field = take_field(fields, name);
    return field ? field->bytes() : std::span<const std::byte>();
}

[[nodiscard]] reflected_fields take_list(reflected_fields& fields, std::string_view name) {
    const auto field = take_field(fields, name);
    return field ? field->children() : reflected_fields();
}

/// Returns the field `member` of each struct in a list.
[[nodiscard]] reflected_fields members_in(const reflected_fields& fields, std::string_view list,
                                          std::string_view member) {
    reflected_fields found;
    const codec::reflected_field* const rows = find_field(fields, list);
    for (const codec::reflected_field& row : rows != nullptr ? rows->children() : reflected_fields()) {
        reflected_fields members = row.children();
        if (const auto each = take_field(members, member)) {
            found.push_back(*each);
        }
    }
    return found;
}

} // namespace

const codec::reflected_field* find_field(const reflected_fields& fields, std::string_view name) {
    const auto found = std::ranges::find(fields, name, &codec::reflected_field::name);
    return found != fields.end() ? &*found : nullptr;
}

std::vector<std::span<const std::byte>> take_column(std::string_view table, reflected_fields& fields,
                                                    std::string_view name) {
    const auto [list, member] = codec::ends_of(table, name);
    if (find_field(fields, list) == nullptr) {
        return {};
    }
    const std::span<const std::byte> bytes = take_bytes(fields, name);
    std::vector<std::span<const std::byte>> items;
    std::size_t begin = 0;
    for (const codec::reflected_field& end :
         member.empty() ? take_list(fields, list) : members_in(fields, list, member)) {
        require_column(begin <= end.number() && end.number() <= bytes.size(), list);
        items.push_back(bytes.subspan(begin, end.number() - begin));
        begin = end.number();
    }
    require_column(begin == bytes.size(), list);
    return items;
}

std::vector<frame_row> take_rows(std::string_view table, reflected_fields& fields) {
    if (const auto type = take_field(fields, "type")) {
        const bool is_operation = find_field(fields, "operation") != nullptr;
        return {{type->number(), take_bytes(fields, "key"),
                 take_bytes(fields, is_operation ? "operation" : "bytes"), is_operation}};
    }
    const std::string_view list = codec::ends_of(table, "keys").list;
    const reflected_fields types =
        list == "key_ends" ? take_list(fields, "types") : members_in(fields, list, "type");
    if (types.empty()) {
        return {};
    }
    const auto keys = take_column(table, fields, "keys");
    const auto values =
        take_column(table, fields, find_field(fields, "delta_ends") != nullptr ? "deltas" : "states");
    // Without `type_ends`, each object has its own element of `types`.
    const reflected_fields ends = take_list(fields, "type_ends");
    require_column(keys.size() == values.size(), "key_ends");
    require_column(ends.empty() || ends.size() == types.size(), "type_ends");
    std::vector<frame_row> rows;
    for (std::size_t run = 0; run < types.size(); ++run) {
        const std::uint64_t end = ends.empty() ? run + 1 : ends[run].number();
        require_column(rows.size() < end && end <= keys.size(), "types");
        while (rows.size() < end) {
            rows.push_back({types[run].number(), keys[rows.size()], values[rows.size()]});
        }
    }
    require_column(rows.size() == keys.size(), "types");
    return rows;
}

} // namespace phoenix::replication::detail
