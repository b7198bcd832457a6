#include "frame_fields.hpp"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <utility>

namespace phoenix::simulation {

namespace {

struct declared_field {
    std::string name;
    std::string type;
    bool is_vector = false;
};

/// Tables, structs and enums, by their names in snake case. An enum has one field without a name.
using declarations = std::map<std::string, std::vector<declared_field>>;

[[nodiscard]] std::string to_snake_case(const std::string& word) {
    std::string name;
    for (const char each : word) {
        if (each >= 'A' && each <= 'Z') {
            name += name.empty() ? "" : "_";
            name += static_cast<char>(each - 'A' + 'a');
        } else if (each != '[' && each != ']' && each != ':' && each != ';') {
            name += each;
        }
    }
    return name;
}

void read_schema(const std::filesystem::path& path, declarations& all) {
    std::ifstream file(path);
    if (!file) {
        throw std::runtime_error("cannot read " + path.string());
    }
    std::string current;
    for (std::string line; std::getline(file, line);) {
        std::string first;
        std::string second;
        std::string colon;
        std::string base;
        std::istringstream(line) >> first >> second >> colon >> base;
        if (first == "enum") {
            all[to_snake_case(second)] = {{"", base}};
        } else if (first == "table" || first == "struct") {
            current = to_snake_case(second);
            all[current];
        } else if (first.ends_with(':')) {
            all[current].push_back(
                {to_snake_case(first), to_snake_case(second), second == "string" || second.starts_with('[')});
        }
    }
}

[[nodiscard]] const declarations& wire_schemas() {
    static const declarations all = [] {
        declarations found;
        for (const auto& each : std::filesystem::directory_iterator(PHOENIX_SCHEMA_DIRECTORY)) {
            if (each.path().extension() == ".fbs" && each.path().stem() != "compressed") {
                read_schema(each.path(), found);
            }
        }
        found["packed_batch"] = found.at("batch");
        found["packed_objects"] = found.at("transfer_objects");
        return found;
    }();
    return all;
}

[[nodiscard]] constexpr std::size_t aligned_to(std::size_t size, std::size_t alignment) noexcept {
    return (size + alignment - 1) / alignment * alignment;
}

/// The numbers of a scalar or a struct.
struct row_layout {
    std::vector<std::pair<std::string, frame_fields::number>> members;
    std::size_t bytes = 0;
    std::size_t alignment = 1;

    void add(const std::string& name, const std::string& type) {
        static const std::map<std::string, std::size_t> widths{
            {"bool", 1},   {"string", 1}, {"byte", 1}, {"ubyte", 1}, {"short", 2},
            {"ushort", 2}, {"int", 4},    {"uint", 4}, {"long", 8},  {"ulong", 8}};
        const auto scalar = widths.find(type);
        if (scalar == widths.end()) {
            row_layout inner;
            for (const declared_field& each : wire_schemas().at(type)) {
                inner.add(each.name.empty() ? name : name + "." + each.name, each.type);
            }
            bytes = aligned_to(bytes, inner.alignment);
            for (auto& [member, place] : inner.members) {
                place.offset += bytes;
                members.emplace_back(member, place);
            }
            bytes += aligned_to(inner.bytes, inner.alignment);
            alignment = std::max(alignment, inner.alignment);
            return;
        }
        const std::size_t width = scalar->second;
        members.emplace_back(name, frame_fields::number{.offset = aligned_to(bytes, width), .width = width});
        bytes = aligned_to(bytes, width) + width;
        alignment = std::max(alignment, width);
    }
};

[[nodiscard]] std::uint64_t load_number(std::span<const std::byte> from, std::size_t at, std::size_t width) {
    std::uint64_t value = 0;
    std::memcpy(&value, &from[at], width);
    return value;
}

void store_number(std::vector<std::byte>& to, std::size_t at, std::size_t width, std::uint64_t value) {
    std::memcpy(&to.at(at), &value, width);
}

} // namespace

frame_fields::frame_fields(const std::string& kind, std::span<const std::byte> payload) {
    is_table_ = wire_schemas().contains(kind);
    if (!is_table_) {
        add_column(kind + ".bytes", "ubyte", true, payload, payload.size());
        return;
    }
    identifier_ = load_number(payload, 4, 4);
    const std::size_t table = load_number(payload, 0, 4);
    const std::size_t vtable = static_cast<std::uint32_t>(table - load_number(payload, table, 4));
    for (const declared_field& each : wire_schemas().at(kind)) {
        const std::size_t slot = 4 + 2 * columns_.size();
        std::size_t at =
            table + (slot < load_number(payload, vtable, 2) ? load_number(payload, vtable + slot, 2) : 0);
        std::size_t rows = at != table ? 1 : 0;
        if (each.is_vector && rows > 0) {
            at += load_number(payload, at, 4) + 4;
            rows = load_number(payload, at - 4, 4);
        }
        add_column(kind + "." + each.name, each.type, each.is_vector, payload.subspan(at), rows);
    }
    if (columns_.empty()) {
        // A table without fields can only get one that its receiver does not know.
        add_column(kind + ".unknown", "ulong", false, {}, 0);
    }
}

void frame_fields::add_column(const std::string& name, const std::string& type, bool is_vector,
                              std::span<const std::byte> rest, std::size_t rows) {
    row_layout layout;
    layout.add(name, type);
    for (const auto& [member, index] : layout.members) {
        std::vector<number>& found = numbers_[member];
        for (std::size_t row = 0; row < std::max<std::size_t>(rows, 1); ++row) {
            found.push_back({columns_.size(), row, index.offset, index.width});
        }
    }
    const std::span<const std::byte> bytes = rest.first(rows * layout.bytes);
    columns_.push_back({is_vector, layout.bytes, {bytes.begin(), bytes.end()}});
}

std::uint64_t frame_fields::get(const number& which) const {
    const column& found = columns_.at(which.column);
    return found.bytes.empty()
               ? 0
               : load_number(found.bytes, which.row * found.row_bytes + which.offset, which.width);
}

void frame_fields::set(const number& which, std::uint64_t value) {
    column& found = columns_.at(which.column);
    found.bytes.resize(std::max(found.bytes.size(), found.row_bytes));
    store_number(found.bytes, which.row * found.row_bytes + which.offset, which.width, value);
}

std::vector<std::byte> frame_fields::encode() const {
    if (!is_table_) {
        return columns_.front().bytes;
    }
    // The root offset and the identifier, the vtable, the table with whole words for each field, and the vectors.
    constexpr std::size_t vtable = 8;
    const std::size_t table = aligned_to(vtable + 4 + 2 * columns_.size(), 8);
    std::vector<std::size_t> places{table + 8};
    for (const column& each : columns_) {
        places.push_back(places.back() + (each.is_vector ? 8 : aligned_to(each.row_bytes, 8)));
    }
    std::vector<std::byte> out(places.back());
    store_number(out, 0, 4, table);
    store_number(out, 4, 4, identifier_);
    store_number(out, vtable, 2, 4 + 2 * columns_.size());
    store_number(out, vtable + 2, 2, out.size() - table);
    store_number(out, table, 4, table - vtable);
    for (std::size_t index = 0; index < columns_.size(); ++index) {
        const column& each = columns_[index];
        if (each.bytes.empty()) {
            continue;
        }
        std::size_t at = places[index];
        store_number(out, vtable + 4 + 2 * index, 2, at - table);
        if (each.is_vector) {
            const std::size_t first = out.size() + 8;
            // A string needs a final zero.
            out.resize(aligned_to(first + each.bytes.size() + 1, 8));
            store_number(out, at, 4, first - 4 - at);
            store_number(out, first - 4, 4, each.bytes.size() / each.row_bytes);
            at = first;
        }
        std::ranges::copy(each.bytes, &out[at]);
    }
    return out;
}

} // namespace phoenix::simulation
