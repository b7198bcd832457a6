// The progress of an upgrade to a new version of the program's data (docs/guides/upgrading.md).
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

struct upgrade_status {
    /// Such as "type flags", "field worker.settings" or "group ledger".
    std::string name;
    /// The new version.
    std::uint32_t version = 0;
    /// False while the previous version is written, and the upgrade can be rolled back.
    bool is_finalized = false;
    /// The members that lack the new version, ascending. Once the upgrade is finalized, those that have not yet
    /// reported that their data is converted.
    std::vector<node_id> awaited = {};
};

} // namespace phoenix::replication
