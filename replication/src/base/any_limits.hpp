// The limits for frames that do not come from a link.
#pragma once

#include <phoenix/codec/limits.hpp>

namespace phoenix::replication {

/// Returns the highest limits. A node reads its files with them, since its limits may have changed since it wrote them.
[[nodiscard]] constexpr codec::limits any_limits() noexcept {
    return {.frame_bytes_max = 256U * 1024 * 1024,
            .entries_max = 1U << 24,
            .key_bytes_max = 1U << 24,
            .vector_entries_max = 1U << 20,
            .peers_max = 1U << 16,
            .types_max = 1U << 16};
}

} // namespace phoenix::replication
