// The side of presence_service that its node sees. A node that uses only this interface need not link the service.
#pragma once

#include <phoenix/replication/protocol.hpp>

namespace phoenix::replication {

class presence_protocol : public protocol {
public:
    /// Removes the entries of this node, here and on all other nodes. join() and update() then throw errc::stopping.
    virtual void stop() = 0;

    /// Makes join() and update() throw errc::fenced while a later process has taken over the node's id.
    virtual void set_fenced(bool is_fenced) noexcept = 0;

    /// Hides all entries, without telling subscribers. Call it when no further tick() follows.
    virtual void close() noexcept = 0;
};

} // namespace phoenix::replication
