// Common checks for the fields of messages. `where` names the field, as in "ack.has".
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/limits.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::codec::detail {

/// Throws errc::malformed_message: "where: expected ..., found ...".
[[noreturn, gnu::cold, gnu::noinline]] void refuse(std::string_view where, std::string_view expected,
                                                   std::string_view found);
[[noreturn, gnu::cold, gnu::noinline]] void refuse(std::string_view where, std::string_view expected,
                                                   std::uint64_t found);

[[noreturn, gnu::cold, gnu::noinline]] void refuse_limit(std::string_view where, std::uint64_t most,
                                                         std::uint64_t found);

inline void require_at_most(std::string_view where, std::uint64_t most, std::uint64_t found) {
    if (found > most) [[unlikely]] {
        refuse_limit(where, most, found);
    }
}

inline void require_rows(std::string_view where, std::size_t count, std::size_t found) {
    if (found != count) [[unlikely]] {
        refuse(where, std::to_string(count) + " elements, one for each row", found);
    }
}

template <class Enum>
void require_enum(std::string_view where, Enum found, Enum last) {
    if (found > last) [[unlikely]] {
        refuse(where, "at most " + std::to_string(static_cast<int>(last)), static_cast<std::uint64_t>(found));
    }
}

inline void require_duration(std::string_view where, std::chrono::nanoseconds found) {
    if (found.count() < 0) [[unlikely]] {
        refuse(where, "a duration from 0 to 2^63 - 1 ns", static_cast<std::uint64_t>(found.count()));
    }
}

/// Checks the positions at which the parts of a column end: none may be lower than the one before it, and the last must
/// equal the column's size.
void require_ends(std::string_view where, std::span<const std::uint32_t> ends, std::size_t size);

void require_ascending(std::string_view where, std::span<const std::uint64_t> numbers);
void require_ascending(std::string_view where, std::span<const identity> identities);

/// Requires entries sorted by origin, each origin at most once, and numbers of at least 1.
void require_version_vector(std::string_view where, std::span<const vector_entry> has);

/// Also requires at most `bounds.vector_entries_max` entries.
inline void require_version_vector(std::string_view where, std::span<const vector_entry> has,
                                   const limits& bounds) {
    require_at_most(where, bounds.vector_entries_max, has.size());
    require_version_vector(where, has);
}

} // namespace phoenix::codec::detail
