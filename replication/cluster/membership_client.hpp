// A protocol that needs the identity of its node, and the list of members.
//
//   class census final : public protocol, public membership_client {
//       void attach(const crdt::replica_id& self, const membership& others) override { ... }
//   };
//   here.add(own_census);                           // calls attach()
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <functional>
#include <string>

namespace phoenix::replication {

class failure_detector;
class membership;
class rpc;

class membership_client {
public:
    virtual ~membership_client() = default;

    /// Called once, by node::add(). Both objects belong to the node, and change while it runs: `self` gets a later
    /// incarnation if the node reloads. A protocol outlives its node, so read them only during calls from the node.
    virtual void attach(const crdt::replica_id& self, const membership& others) = 0;

    /// Called once, after attach(), with the node's failure detector. Like `others`, it belongs to the node.
    virtual void attach_detector(const failure_detector& /*detector*/) {}

    /// Called once, after attach(). The function returns a text that names the dialled addresses without a link; empty if
    /// there are none. It belongs to the node, too.
    virtual void attach_dialler(const std::function<std::string()>& /*missing_peers*/) {}

    /// Called once, after attach(), with node::rpc(). A copy stays valid after the node is gone.
    virtual void attach_rpc(rpc& /*calls*/) {}
};

} // namespace phoenix::replication
