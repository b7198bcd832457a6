// An object that differs between this node and a peer.
#pragma once

#include <phoenix/replication/shard/repair/field_element.hpp>

namespace phoenix::replication {

struct difference {
    /// The hash of the object's type and key.
    field_element name;
    /// The hash of the content of the peer's copy; 0 if that copy is missing or has no content.
    field_element theirs;

    friend bool operator==(const difference&, const difference&) = default;
};

} // namespace phoenix::replication
