// The operations of a node that its member list and its Raft groups need.
//
//   member_host& host = node.internals.host;                  // in service::attach()
//
// All functions are called on the loop's thread.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "base/builtin_protocol.hpp"
#include "cluster/departure_rules.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication {

class format_catalog;
class holder_record;

/// Only the member_service may use the functions that change the members or the writes.
class member_host {
public:
    virtual ~member_host() = default;

    /// Adds a codec::feature to the node's handshakes. Call in service::attach().
    virtual void announce_feature(std::uint64_t feature) noexcept = 0;

    /// Replaces the members. The first call has the list from the disk, whose number is 0 if there is none. The node makes
    /// no handshake before that call.
    virtual void adopt(const codec::raft_member_list& list) = 0;

    /// See node_options::address. Returns nothing if the node has only a wildcard, and has had no link yet.
    [[nodiscard]] virtual std::optional<std::string> address() const = 0;

    /// Sets codec::list_status::dialled_address and `dialled_name` for a linked node.
    virtual void describe_dialling(node_id peer, codec::list_status& into) const = 0;

    /// See mesh::add_own_name().
    virtual void add_own_name(const std::string& name) = 0;

    /// Lets this node found a cluster even if it is alone, as node_admin::bootstrap() does.
    virtual void allow_lone_founding() = 0;

    /// Makes sure that a majority of the present members has every write that a majority has confirmed so far. The
    /// members in `with_disks`, which is ascending, count only with their disks.
    [[nodiscard]] virtual net::task<result<>> spread_writes(std::vector<node_id> with_disks,
                                                            net::monotonic_time deadline) = 0;

    /// Removes and bans a known node that is no member, or any node of a cluster that is not founded.
    [[nodiscard]] virtual net::task<result<>> forget(departure_plan plan, net::nanoseconds timeout) = 0;

    /// Returns a text that names the dialled addresses without a link; empty if there are none.
    [[nodiscard]] virtual std::string missing_peers() const = 0;

    /// Refuses all further writes, and returns a vector that covers everything that the node has. Returns nothing while
    /// some changes cannot be put into batches yet (shard/rejoin/uncovered_objects.hpp).
    [[nodiscard]] virtual std::optional<batch_vector> refuse_writes() = 0;

    /// Undoes refuse_writes(), unless the node is stopping or was fenced.
    virtual void accept_writes() noexcept = 0;

    /// True if a later process has this node's id, or if the node is banned.
    [[nodiscard]] virtual bool is_fenced() const noexcept = 0;

    /// Rejects with errc::banned if this node was removed.
    [[nodiscard]] virtual result<> expect_no_ban() const = 0;

    /// Checks a departure with the linked members, and changes nothing. The outcome is `ok` or `rejected`, as described
    /// in admin.hpp. For a removal, the value is the codec::member::ban that keeps the node out, and the reason
    /// may have a warning. Other checks count the departure for as long as the caller keeps `plan`.
    [[nodiscard]] virtual net::task<result<std::uint64_t>>
    check_departure(std::shared_ptr<const departure_plan> plan, net::monotonic_time deadline) = 0;

    /// Like the functions of the same names in `protocol`, for all protocols of the node.
    virtual void set_leaving(leaving_step step) = 0;
    [[nodiscard]] virtual std::string leaving_obstacle() const = 0;

    /// The formats of the program's data, to which a service may add its own.
    [[nodiscard]] virtual format_catalog& formats() noexcept = 0;

    [[nodiscard]] virtual const holder_record& holders() const noexcept = 0;

    /// True if the node keeps its objects on disk.
    [[nodiscard]] virtual bool keeps_data() const noexcept = 0;

    /// True if the process `peer` is linked, and would have all of these batches after a crash.
    [[nodiscard]] virtual bool is_durable_at(const crdt::replica_id& peer,
                                             const batch_vector& batches) const noexcept = 0;
};

} // namespace phoenix::replication
