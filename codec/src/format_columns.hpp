// The columns in which a message holds a list of data_format.
#pragma once

#include <phoenix/codec/detail/data_format.hpp>

#include "flat.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::codec::detail {

inline void check_formats(std::span<const data_format> formats) {
    const data_format* previous = nullptr;
    for (const data_format& each : formats) {
        if (each.version == 0) {
            refuse("format_versions", "1 or more", std::uint64_t{0});
        }
        if (each.stage > format_stage::finalized) {
            refuse("format_stages", "0 to 3", static_cast<std::uint64_t>(each.stage));
        }
        if (previous != nullptr &&
            std::tie(each.name, each.version) <= std::tie(previous->name, previous->version)) {
            refuse("format_texts", "each name and version once, in order", each.name);
        }
        previous = &each;
    }
}

struct format_columns {
    explicit format_columns(std::span<const data_format> formats) {
        check_formats(formats);
        for (const data_format& each : formats) {
            texts.add_text(each.name);
            texts.add_text(each.shape);
            versions.push_back(each.version);
            stages.push_back(static_cast<std::uint8_t>(each.stage));
        }
    }

    [[nodiscard]] std::size_t size_in_bytes() const noexcept {
        return texts.values.size() + 13 * versions.size();
    }

    lists_writer<std::byte> texts;
    std::vector<std::uint32_t> versions;
    std::vector<std::uint8_t> stages;
};

template <class Table>
[[nodiscard]] std::vector<data_format> read_formats(const Table& flat) {
    const auto versions = column("format_versions", flat.format_versions());
    const auto stages = bytes(flat.format_stages());
    require_rows("format_stages", versions.size(), stages.size());
    const auto texts = read_lists("format_text_ends", 2 * versions.size(), flat.format_text_ends(),
                                  bytes(flat.format_texts()));
    std::vector<data_format> formats;
    formats.reserve(versions.size());
    for (std::size_t row = 0; row < versions.size(); ++row) {
        formats.push_back({std::string(text(texts[2 * row])), versions[row],
                           std::string(text(texts[2 * row + 1])), static_cast<format_stage>(stages[row])});
    }
    check_formats(formats);
    return formats;
}

} // namespace phoenix::codec::detail
