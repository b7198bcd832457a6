// Tells each peer which fields this node has, and finds the fields that a member declares differently.
//
//   schema_exchange schema({{"worker.settings", "configuration", "consensus, factor 3"}});
//   self.add(schema);                               // before run()
//   if (schema.is_disputed(0)) { std::cerr << schema.why_disputed(0); }
//
// A field is disputed if a member has it with another type or policy, or lacks it. Local fields are not announced,
// and never disputed. Both nodes log the beginning and the end of a dispute. A dispute lasts until the
// member announces other fields, or is no longer a member. It outlasts the link, and never closes one. Announcements
// are not relayed, and a node without this protocol makes none. Use the exchange only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "cluster/membership.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents {

/// The declaration of a field. Nodes compare the texts byte by byte.
struct field_description {
    /// A type such as "version 2" matches any other. The handshake has compared the versions and their shapes.
    static constexpr std::string_view version_prefix = "version ";

    /// The kind of the agent and the name of the field, such as "worker.settings".
    std::string name;
    std::string type;
    std::string policy;
    bool is_local = false;
};

class schema_exchange final : public protocol {
public:
    /// The number of disputes with one member that are logged at a time. One more line counts the others. The rate
    /// limit of the log applies, too.
    static constexpr std::size_t logged_max = 8;

    /// The exchange must outlive its node. Throws errc::invalid_options if two fields have the same name, and
    /// errc::limit_exceeded if the fields do not fit into one frame (codec::field_schema).
    explicit schema_exchange(std::vector<field_description> fields);

    /// `field` is an index into the constructor's `fields`.
    [[nodiscard]] bool is_disputed(std::size_t field) const noexcept { return is_disputed_[field] != 0; }

    /// Returns the reason of the field's dispute with the lowest node id; empty if the field is not disputed.
    [[nodiscard]] std::string why_disputed(std::size_t field) const;

    /// Returns all disputes, by node and then by field. They include fields that only the other node has.
    [[nodiscard]] std::vector<dispute> disputes() const;

    [[nodiscard]] bool has_links() const noexcept { return !links_.empty(); }

    /// Returns the ids of the members and of this node, ascending.
    [[nodiscard]] std::vector<node_id> members() const { return node_->members().member_ids(); }

    /// See membership::knows_members().
    [[nodiscard]] bool knows_members() const { return node_->knows_members(); }

private:
    /// The reasons of disputes, by the name of the field.
    using reason_map = std::map<std::string, std::string>;

    /// The latest announcement of a node. It is kept while the node is a member, or is linked.
    struct announcement {
        node_id from = 0;
        std::uint64_t incarnation = 0;
        /// The link that carried the announcement.
        link_id link = {};
        /// These are disputes only while the node is a member.
        reason_map differences;
        /// The disputes at the time of the last tick.
        reason_map logged;
    };

    [[nodiscard]] std::string_view name() const noexcept override { return "schema"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void attach(const node_context& node) override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    void write_metrics(telemetry::metric_writer& out) const override;

    [[nodiscard]] const reason_map& disputes_with(const announcement& peer) const noexcept;
    void mark_disputed_fields();
    void log_changes(announcement& peer, protocol_output& out) const;

    const std::vector<field_description> fields_;
    const codec::frame own_announcement_;
    /// One element for each field: 1 if disputes_with() contains the field for some node.
    std::vector<std::uint8_t> is_disputed_;
    const membership* node_ = nullptr;
    /// The members from which `is_disputed_` was computed, ascending, and their version.
    std::vector<node_id> members_;
    membership::version_type version_;
    std::map<link_id, crdt::replica_id> links_;
    /// The links that still need this node's announcement.
    std::vector<link_id> new_links_;
    std::map<std::uint64_t, announcement> announcements_;
    /// True if an announcement has arrived, a link has ended or the members have changed since the last tick.
    bool has_changed_ = false;
};

} // namespace phoenix::replication::agents
