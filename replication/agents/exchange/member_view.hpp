// A copy of a node's member list, which a protocol may read at any time, even after the node is gone.
//
//   view.attach(others);                // in service::attach()
//   if (view.refresh()) { ... }         // in protocol::tick()
#pragma once

#include <phoenix/codec/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {
class membership;
}

namespace phoenix::replication::agents {

class member_view {
public:
    void attach(const membership& others);

    /// Copies the list again if it or the node's phase may have changed, and returns true in that case. Call this only
    /// during a call from the node. Precondition: attach() was called.
    bool refresh();

    /// The id of this node; 0 before attach().
    [[nodiscard]] node_id self() const noexcept { return self_; }

    /// The ids of the members and of this node, ascending.
    [[nodiscard]] const std::vector<node_id>& all() const noexcept { return all_; }

    [[nodiscard]] bool contains(node_id node) const noexcept;

    /// See membership::knows_members().
    [[nodiscard]] bool is_complete() const noexcept { return copied_.is_complete; }

private:
    /// The list can change only if one of these values does.
    struct version {
        std::uint64_t changes = 0;
        std::uint64_t raft_member_list = 0;
        std::size_t peers = 0;
        codec::node_phase phase = codec::node_phase::loading;
        bool is_complete = false;

        friend bool operator==(const version&, const version&) = default;
    };

    const membership* others_ = nullptr;
    version copied_;
    node_id self_ = 0;
    /// Empty until the list is copied for the first time.
    std::vector<node_id> all_;
};

} // namespace phoenix::replication::agents
