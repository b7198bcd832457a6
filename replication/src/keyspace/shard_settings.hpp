// The parts and settings of a node that the shards of its keyspaces need.
#pragma once

#include "shard/placed_shards.hpp"

#include <functional>

namespace phoenix::replication {

struct shard_settings {
    net::loop* loop = nullptr;
    type_registry types = {};
    /// The options of the shard with the ordinary objects.
    replication::detail::shard_options shard = {};

    // --- These refer to the node, and are valid until builtin_protocol::detach().

    member_list* members = nullptr;
    clock_exchange* clocks = nullptr;
    memory_census* census = nullptr;
    replication::detail::placed_shards* placed = nullptr;
    /// Null if the node has no directory.
    shard_log* log = nullptr;
    std::function<bool()> is_fenced = {};
    /// True while the node restores a backup, and so serves no shard.
    std::function<bool()> is_restoring = {};
    /// See restoration::reads_backup().
    std::function<bool()> reads_backup = {};
    std::function<bool()> has_unsent_frames = {};
    /// Must be called when protocol::bulk_window() has grown.
    std::function<void()> update_windows = {};
    /// Starts a task that is cancelled only after the node has handed its data over. Call it only during a tick.
    std::function<void(net::task<>)> spawn = {};
};

} // namespace phoenix::replication
