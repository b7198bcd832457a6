// Decides whether two releases of a program can share data. docs/reference/wire.md, "Formats", lists the rules.
//
//   const std::string why = find_mismatch({"node 1", mine}, {"node 2", theirs});
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>

#include <cstddef>
#include <span>
#include <string>

namespace phoenix::replication {

/// Begins the name of a format whose shape is a field's tier and placement. Such a shape can never change.
inline constexpr std::string_view placement_format_prefix = "placement of ";

/// The name of the format whose shape is node_options::shared_settings. Only handshakes carry it.
inline constexpr std::string_view settings_format_name = "settings";

/// A node, a client or a directory.
struct format_holder {
    /// The name in messages.
    std::string name;
    std::span<const codec::data_format> formats;
};

/// Describes the first incompatible difference, with advice; empty if there is none. The verdict does not depend on the order of the arguments.
[[nodiscard]] std::string find_mismatch(const format_holder& expected, const format_holder& found);

/// Returns an upper bound for the bytes that the formats add to a message.
[[nodiscard]] std::size_t wire_bytes_of(std::span<const codec::data_format> formats) noexcept;

} // namespace phoenix::replication
