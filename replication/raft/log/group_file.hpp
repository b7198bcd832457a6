// The names of the files that a Raft group has in its node's directory.
#pragma once

#include <phoenix/replication/raft/core/ids.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication::raft {

/// The suffix of files that are still being written. They are removed at the next start.
inline constexpr std::string_view unfinished_ending = ".new";

struct group_file {
    enum class kind : std::uint8_t {
        snapshot,  ///< the latest snapshot; `index` is 0
        incoming,  ///< the part received so far of another member's snapshot at `index`
        segment,   ///< committed entries up to `index` that were moved out of the shared log
        discarded, ///< an empty file: all other data of the group is void, and is being removed; `index` is 0
        promise,   ///< the first configuration that this node has promised as a founder; `index` is 0
    };

    kind what;
    std::uint64_t group;
    log_index index = {};

    /// Returns a path such as "FOLDER/entries-00c0ffee00c0ffee-00000000000004d2". Names sort by index.
    [[nodiscard]] std::string path_in(const std::string& folder) const;

    /// Returns nullopt for the names of other files.
    [[nodiscard]] static std::optional<group_file> parse(std::string_view name);
};

} // namespace phoenix::replication::raft
