// Lets the writes that free memory go on while the disk is full.
#pragma once

#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

namespace phoenix::replication {

/// Returns `write()`. The first member makes these writes for all, so its full disk must not stop them. If a crash
/// loses one, the node gets it back from its peers, or repeats it.
template <class Write>
auto despite_full_disk(object_store& objects, Write write) {
    if (!objects.is_disk_full()) [[likely]] {
        return write();
    }
    const scope_exit restore([&objects] { objects.set_disk_full(true); });
    objects.set_disk_full(false);
    return write();
}

} // namespace phoenix::replication
