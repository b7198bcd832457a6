// The choice of the placed keys, and their distribution. All peers need the same settings.
#pragma once

#include <peer/keyspace/key_prefixes.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace resp {

/// See replication::keyspace_options.
struct placed_layout {
    std::uint32_t shards = 64;
    std::uint32_t factor = 3;

    /// Returns the flags that select this layout.
    [[nodiscard]] std::string to_string() const;
    /// Reads the beginning of a result of to_string(). Returns nothing for any other text.
    [[nodiscard]] static std::optional<placed_layout> parse(const std::string& text);

    friend bool operator==(const placed_layout&, const placed_layout&) = default;
};

struct placed_settings {
    /// The prefixes of consensus keys take precedence over these.
    key_prefixes prefixes = {};
    placed_layout layout = {};
    /// See replication::keyspace_options. Peers may differ in this, so that it can be changed one peer at a time.
    bool is_cache = false;

    [[nodiscard]] bool is_enabled() const noexcept { return !prefixes.empty(); }

    /// Returns the flags, beginning with those of the layout; empty unless is_enabled().
    [[nodiscard]] std::string to_string() const;
};

/// Returns the part of a key that decides its shard: the text between the first `{` and the next `}`, or the whole key
/// if there is no such text.
[[nodiscard]] std::string_view hash_tag(std::string_view key) noexcept;

} // namespace resp
