// The state of an address that a node dials.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

struct target_status {
    /// The name or address that was given to mesh::dial(). A name can stand for several addresses. For a
    /// service name, this is the target of one of its SRV records, with the port.
    std::string name;
    /// Empty if no address of the name is known.
    std::string address;
    /// The node that last answered at this address; 0 if none has answered, or if the dialling node itself did.
    node_id node = 0;
    /// True if the address leads to the dialling node itself.
    bool is_self = false;
    /// True if the process that answered the last attempt has a session with this node, whichever side dialled.
    bool is_linked = false;
    /// True if there is no link to this address, but its node is presumably reached over the other IP version. Two
    /// conditions must hold: the name has at least as many addresses of the other version as of this one, and each
    /// address of the other version is linked or leads to the dialling node.
    bool is_spare = false;
    /// True if `is_self` is set, and the address belongs to this node's machine. Otherwise, the connection came back
    /// through the network: by address translation, or because it was misdirected.
    bool is_local = false;
    /// Reason why there is no link; empty if there is one, and before the first failure.
    std::string failure;

    [[nodiscard]] std::string text() const {
        return address.empty() || address == name ? name : name + " (" + address + ")";
    }

    /// True if a peer is expected at this address but not linked.
    [[nodiscard]] bool is_missing() const noexcept { return !is_linked && !is_self && !is_spare; }
};

} // namespace phoenix::replication
