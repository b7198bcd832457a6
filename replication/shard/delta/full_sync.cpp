#include <phoenix/replication/shard/delta/full_sync.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

std::string to_string(const full_sync_result& result) {
    const std::string peer = fmt::format("node {}", result.peer);
    const std::string objects =
        std::to_string(result.transfer.objects) + (result.transfer.objects == 1 ? " object" : " objects");
    switch (result.outcome) {
    case full_sync_outcome::done:
        return fmt::format("received {} from {}", objects, peer);
    case full_sync_outcome::not_linked:
        return "expected a link to " + peer + ", found none: choose a linked peer";
    case full_sync_outcome::busy:
        return "expected one state transfer at a time, found another one under way: retry when it has ended";
    case full_sync_outcome::not_ready:
        return "expected " + peer +
               " to be open, found it starting or stopping: retry, or choose another peer";
    case full_sync_outcome::stale:
        return "this node or " + peer + " lacks removals that were forgotten: retry when both have caught up";
    case full_sync_outcome::incomplete:
        return "expected all data from " + peer +
               ", found that it cannot supply some: check the limits and types of both nodes, or choose "
               "another peer";
    case full_sync_outcome::link_lost:
        return fmt::format("the link to {} ended after {}: retry when it is up again", peer, objects);
    case full_sync_outcome::interrupted:
        return fmt::format(
            "the transfer from {} stalled or was invalid after {}: retry, or choose another peer", peer,
            objects);
    }
    return {};
}

} // namespace phoenix::replication
