// Finds the objects in any message by the names of its fields, which all schemas share.
//
// Several objects are in the pools `keys`, and `deltas` or `states`. Their types are in the list `types`, or in their
// rows. A single object is in the fields `type`, `key`, and `bytes` or `operation`.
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

/// Removes a pool of bytes, such as `keys`, and a list with only its end positions. Returns its parts. Changes and
/// returns nothing if the field is no pool. Throws codec::errc::malformed_message.
[[nodiscard]] std::vector<std::span<const std::byte>>
take_column(std::string_view table, reflected_fields& fields, std::string_view name);

/// Removes the fields that hold objects, and returns these. Throws codec::errc::malformed_message.
[[nodiscard]] std::vector<frame_row> take_rows(std::string_view table, reflected_fields& fields);

} // namespace phoenix::replication::detail
