// Notifications about changed objects.
#pragma once

#include <phoenix/replication/shard/store/stored_object.hpp>

namespace phoenix::replication {

/// An observer that is called after each change. Must not change the store.
class change_observer {
public:
    virtual ~change_observer() = default;

    virtual void changed_locally(const stored_object& object) noexcept = 0;

    virtual void changed_remotely(const stored_object& object) noexcept = 0;
};

} // namespace phoenix::replication
