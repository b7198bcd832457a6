// Finds the objects in any message by the names of its fields, which all schemas share.
//
// Several objects are in the columns `types`, `keys`, and `deltas` or `states`. A single one is in the fields `type`,
// `key`, and `bytes` or `operation`.
#pragma once

#include <phoenix/codec/detail/reflection.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

struct frame_row {
    std::uint64_t type = 0;
    std::span<const std::byte> key;
    std::span<const std::byte> value;
    bool is_operation = false;
};

using reflected_fields = std::vector<codec::reflected_field>;

/// Returns null if the field is absent.
[[nodiscard]] const codec::reflected_field* find_field(const reflected_fields& fields, std::string_view name);

/// Removes a column of bytes, such as `keys`, and its `key_ends`, and returns its items. Changes and returns nothing if
/// there is no such column. Throws codec::errc::malformed_message.
[[nodiscard]] std::vector<std::span<const std::byte>> take_column(reflected_fields& fields,
                                                                  std::string_view name);

/// Removes the fields that hold objects, and returns these. Throws codec::errc::malformed_message.
[[nodiscard]] std::vector<frame_row> take_rows(reflected_fields& fields);

} // namespace phoenix::replication::detail
