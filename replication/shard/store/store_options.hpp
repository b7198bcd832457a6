// Options of the object store.
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>

#include <cstddef>

namespace phoenix::replication {

struct store_options {
    /// Local changes of objects with longer keys are refused.
    std::size_t key_bytes_max = 64UL * 1024;

    crdt::hybrid_clock_options clock;
};

} // namespace phoenix::replication
