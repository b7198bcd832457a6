// The choice of the placed keys, and their distribution. All peers need the same settings.
#pragma once

#include <resp/keyspace/key_prefixes.hpp>

#include <cstdint>
#include <string>

namespace resp {

struct placed_settings {
    /// The prefixes of consensus keys take precedence over these.
    key_prefixes prefixes = {};
    /// See replication::keyspace_options.
    std::uint32_t shards = 64;
    std::uint32_t factor = 3;
    /// See replication::keyspace_options. Peers may differ in this, so that it can be changed one peer at a time.
    bool is_cache = false;

    [[nodiscard]] bool is_enabled() const noexcept { return !prefixes.empty(); }

    /// Returns the flags in which peers must agree.
    [[nodiscard]] std::string to_string() const;
};

} // namespace resp
