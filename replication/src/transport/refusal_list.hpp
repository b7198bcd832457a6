// The latest refused connection from each node, for a limited number of nodes. Either side may have refused the other.
//
// A node can be refused before it proves that it belongs to the cluster, so a listed id may be false. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/status.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

class refusal_list {
public:
    static constexpr std::size_t size_max = 64;

    /// Adds a refusal, which replaces an earlier one of the same node. If the list is full, removes the oldest refusal
    /// of an unauthenticated node, or else the oldest of all. `is_proven` is true if the node has authenticated.
    /// Returns false if the node was already listed with the same reason.
    bool add(refusal_status refused, close_reason reason, bool is_proven);

    void erase(node_id node) noexcept { rows_.erase(node); }

    [[nodiscard]] bool contains(node_id node) const noexcept { return rows_.contains(node); }

    [[nodiscard]] std::vector<refusal_status> all() const;

    /// Returns null if no refusal has this reason.
    [[nodiscard]] const refusal_status* find_latest(close_reason reason) const noexcept;

private:
    struct row {
        refusal_status status;
        close_reason reason = close_reason::leaving;
        bool is_proven = false;
        std::uint64_t number = 0;
    };

    void check_invariants() const;

    std::map<std::uint64_t, row> rows_;
    std::uint64_t added_ = 0;
};

} // namespace phoenix::replication
