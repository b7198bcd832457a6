// The functions with which a state transfer finds objects whose memory is damaged.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include <functional>

namespace phoenix::replication {

/// See state_index::prepare_check() and state_index::is_corrupt(). Both may be unset.
struct corruption_check {
    std::function<bool(const stored_object&)> prepare = {};
    std::function<bool(const stored_object&)> is_corrupt = {};
};

} // namespace phoenix::replication
