// Serves the cells of this node's shards to the nodes that are no replicas. remote_cell.hpp is the other side.
//
// A borrower computes a delta under the identity of this node's copy. The copy accepts it only if it has made no change
// of its own to the cell since, so no dot or share is used twice. It also refuses a delta that could bring back expired
// or collected data. Safety rests on these checks alone. Turns are only for progress: borrowers wait for each other, and
// this node's updates wait for a borrower that they have overtaken.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/keyspace.hpp>

#include "agents/fields/cell_messages.hpp"

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

/// Throws std::system_error if the store would refuse a change of the cell, or if only a provisional time hides it.
void check_cell_change(object_store& store, const object_type& type, std::string_view key);

/// Makes the store's later timestamps exceed `stamp`, unless that lies too far ahead.
void observe_stamp(object_store& store, const crdt::timestamp& stamp);

/// Converts a state from the version with the id `version` to the latest one. Throws errc::schema_mismatch.
[[nodiscard]] encoded_state in_latest_version(const object_type& type, std::uint64_t version,
                                              std::string_view state);

class cell_server {
public:
    /// `fields` must outlive the server.
    cell_server(net::loop& loop, const schema& fields, bool has_disk) noexcept
        : loop_(loop), schema_(fields), has_disk_(has_disk) {}

    /// Defines the operations for all keyspaces of the node. Does nothing after the first call.
    void serve(keyspace& space);

    [[nodiscard]] const cell_operation_ids& operations() const noexcept { return operations_; }

    /// True while this node's updates of the cell should wait for a borrower.
    [[nodiscard]] bool is_reserved(std::string_view key) const noexcept;

    /// Forgets the borrowers that have not returned.
    void drop_lapsed_turns();

    /// Examines as many objects as one turn of the loop allows.
    [[nodiscard]] cell_page scan(const object_store& store, const cell_scan& wanted) const;

private:
    struct turn {
        node_id borrower;
        net::monotonic_time end = {};
        /// The state that the borrower has got, once it is the first in line.
        cell_version lent = {};
        /// The value of object_store::barriers_answered() at that time.
        std::uint64_t barriers_answered = 0;
        bool was_overtaken = false;
    };

    [[nodiscard]] cell_report fetch(object_store& store, std::string_view key, const cell_request& request);
    /// Throws errc::conflict if the borrower must begin again.
    [[nodiscard]] cell_version commit(object_store& store, std::string_view key, const cell_commit& change);

    /// Puts a borrower in line. Returns null unless it is the first.
    [[nodiscard]] turn* take_turn(std::string_view key, const cell_request& request);
    void drop_lapsed(std::vector<turn>& line) const;
    /// Throws errc::schema_mismatch unless the key names a field of this type.
    [[nodiscard]] const field_definition& field_of(std::string_view key, std::uint64_t type) const;

    net::loop& loop_;
    const schema& schema_;
    const bool has_disk_;
    cell_operation_ids operations_;
    /// By key. No line is empty, and each has a node at most once.
    std::map<std::string, std::vector<turn>, std::less<>> lines_;
};

} // namespace phoenix::replication::agents::detail
