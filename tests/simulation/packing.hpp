// Scenarios have too few objects for any to be packed with the default options.
#pragma once

#include <phoenix/replication/node.hpp>

namespace phoenix::simulation {

/// Makes a node keep 0 or 3 objects unpacked, or leaves its options alone, depending on its id.
inline void vary_packing(replication::node_options& options) {
    if (options.id % 3 != 0) {
        options.tuning.store.unpacked_objects_min = options.tuning.store.unpacked_objects_max =
            options.id % 3 == 1 ? 0 : 3;
    }
}

} // namespace phoenix::simulation
