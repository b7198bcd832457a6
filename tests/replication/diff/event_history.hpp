// Random histories on three simulated nodes, whose subscribers keep copies of all objects from events alone.
//
// The history does not depend on the objects' types, and runs for all of them at once. It uses the keys "a" and "b".
#pragma once

#include <phoenix/crdt/laws.hpp>
#include <phoenix/replication/node.hpp>

#include <cstdint>
#include <functional>
#include <span>
#include <string>

namespace phoenix::replication::mirrors {

/// The objects of one type, as a subscriber knows them.
struct event_copy {
    subscription watching;
    /// True if the copy of the object with this key equals the node's object.
    std::function<bool(const std::string&)> is_equal;
};

/// The operations of a history on one type.
struct event_subject {
    /// Subscribes to all objects of the type. Passes the kind of each event to `count`.
    event_copy (*watch)(node& at, const std::function<void(change_kind)>& count);
    /// Makes a random edit, and sometimes sets a deadline. With `is_corruption`, the store is not told of the edit.
    void (*edit)(node& at, const std::string& key, crdt::laws::random_source& random, bool is_corruption);
};

/// Fails the test if a copy differs, or if one of the faults has had no effect. One type must be `counter`.
void run_event_history(void (*add_types)(type_registry&), std::span<const event_subject> subjects,
                       std::uint64_t seed);

} // namespace phoenix::replication::mirrors
