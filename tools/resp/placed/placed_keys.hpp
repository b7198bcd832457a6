// The placed keys: a keyspace of the node, and the operation with which a replica runs a request on one of its shards.
//
//   placed_keys placed(here, node, {.shards = 64, .factor = 3});
//   placed.run_requests_with(run);
//   placed_connection requests(placed, run, client);
//
// Each copy of a shard has a resp::keyspace of its own. So the handlers of ordinary keys work on it, and its expired
// keys are hidden and deleted in the same way.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/node.hpp>

#include <resp/commands/executor.hpp>
#include <resp/keyspace/placed_settings.hpp>

#include <cstdint>
#include <string>

namespace resp {

class placed_keys {
public:
    /// Opens the keyspace. This object must be alive while the node runs, and `here` must outlive the node.
    placed_keys(net::loop& here, replication::node& node, const placed_settings& settings);

    placed_keys(const placed_keys&) = delete;
    placed_keys& operator=(const placed_keys&) = delete;

    /// Call this before the node runs. `run` must be alive while it does.
    void run_requests_with(executor& run) noexcept { run_ = &run; }

    [[nodiscard]] replication::keyspace& space() const noexcept { return space_; }

    /// The id of the operation. Its argument is an encoded placed_request, and its result is the reply to the client.
    ///
    /// Several commands are a *series*. The replica runs one or more of the first, and returns their
    /// replies as strings with lengths. The others are not run.
    [[nodiscard]] std::uint64_t operation() const noexcept { return operation_; }

    /// True if each write is answered only once it is on the disk of a replica.
    [[nodiscard]] bool awaits_disk() const noexcept { return awaits_disk_; }

    /// Returns the keys in the copy of a shard that has this companion.
    [[nodiscard]] static keyspace& keys_of(replication::shard_companion& companion);

    /// Returns the lines of INFO about the keyspace.
    [[nodiscard]] std::string describe() const;

private:
    [[nodiscard]] replication::operation_effect carry_out(const replication::operation_call& input) const;

    replication::keyspace& space_;
    const std::uint64_t operation_;
    const bool awaits_disk_;
    executor* run_ = nullptr;
};

} // namespace resp
