// The interface between a node and the protocol that supplies its member list.
//
//   class list_exchange final : public protocol, public member_source { ... };
//   node.internals.host.set_source(*this);                    // in list_exchange::attach()
//
// That protocol is called the source. A node with a source holds back each new link: only protocols that serve
// non-members (builtin_protocol::serves_non_members) get the link until the source opens it. Links to peers without
// codec::feature::raft_member_list are open from the start; the source can refuse them in link_up(). All functions are
// called on the loop's thread.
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
class member_source;

/// The operations on a node's links and members. Only the source may use those that change the members or the writes.
class member_host {
public:
    virtual ~member_host() = default;

    /// Makes `source` supply the member list. Call at most once, in service::attach().
    virtual void set_source(member_source& source) = 0;

    /// Adds a codec::feature to the node's handshakes. Call in service::attach().
    virtual void announce_feature(std::uint64_t feature) noexcept = 0;

    /// Replaces the members. A list with the number 0 leaves them as they are. The node is in the phase `loading` until
    /// the first call, and whenever its list does not contain it. It makes no handshake before the first call.
    virtual void adopt(const codec::raft_member_list& list) = 0;

    /// Passes a link that was held back to all protocols. If one of them throws, the link must be closed.
    virtual void open_link(link_id link) = 0;

    /// Closes a link. Calls protocol::link_down() of all protocols before it returns.
    virtual void close_link(link_id link, const std::string& why) = 0;

    /// See node_options::address. Returns nothing if the node has only a wildcard, and has had no link yet.
    [[nodiscard]] virtual std::optional<std::string> address() const = 0;

    /// Like node_admin::dial() and node_admin::stop_dialling().
    virtual bool dial(const std::string& address) = 0;
    virtual bool stop_dialling(std::string_view address) = 0;

    /// See member_list::add_founding().
    virtual void add_founding(std::uint64_t group, std::uint64_t cluster_id) = 0;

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

class member_source {
public:
    virtual ~member_source() = default;

    /// True if this node is leaving, and enough members have its data.
    [[nodiscard]] virtual bool has_handed_over() const noexcept = 0;

    /// See codec::hello::list_id. Never changes once it is not 0.
    [[nodiscard]] virtual std::uint64_t list_id() const noexcept = 0;
};

} // namespace phoenix::replication
