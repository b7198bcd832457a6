// The version and the shape of one kind of the program's data. The messages `welcome` and `members` list them.
#pragma once

#include <cstdint>
#include <string>

namespace phoenix::codec {

/// The values are part of the wire format. Each stage implies the earlier ones.
enum class format_stage : std::uint8_t {
    readable,  ///< the sender can read this version
    assumed,   ///< it will write this version, unless it learns that its cluster has a later one
    used,      ///< data may exist in this version
    finalized, ///< an upgrade to this version was finalized
};

/// Lists of formats are sorted by name and version, without duplicates.
struct data_format {
    /// Such as "type flags", "field worker.settings" or "group ledger".
    std::string name = {};
    /// At least 1.
    std::uint32_t version = 1;
    /// Such as "map<string,flag{on:bool}>"; empty if unknown.
    std::string shape = {};
    format_stage stage = format_stage::readable;

    friend bool operator==(const data_format&, const data_format&) = default;
};

} // namespace phoenix::codec
