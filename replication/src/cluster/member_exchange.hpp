// Exchanges the rows of the known nodes (member_list.hpp) with all peers.
//
//   member_exchange exchange(members, limits, nodes_max, [] { ... });     // called when the list has changed
//   self.add(exchange);
//
// Each peer receives the whole list first, and then the changes. A node with many links collects changes
// (base/pacing.hpp), but they still precede all later frames of other protocols. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/pacing.hpp"
#include "cluster/member_list.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>

namespace phoenix::replication {

class member_exchange final : public protocol {
public:
    /// `changed` is called after the list has changed. At most `nodes_max` other nodes are accepted.
    member_exchange(member_list& members, const codec::limits& frames, std::size_t nodes_max,
                    std::function<void()> changed);

    [[nodiscard]] std::string_view name() const noexcept override { return "membership"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return is_collecting_ ? rounds_.next() : net::no_deadline;
    }

    /// Sends the changes that tick() has withheld from a link. Call it before any other frame is sent on that link.
    void send_withheld(link_id link, protocol_output& out);
    /// The whole list is sent at once, because it must arrive before the first ack.
    [[nodiscard]] std::uint64_t control_window() const noexcept override;

    /// Throws if a peer names a replica with an impossible incarnation.
    using incarnation_check =
        std::function<void(const crdt::replica_id& peer, const crdt::replica_id& named)>;

    void set_incarnation_check(incarnation_check check) noexcept { check_incarnation_ = std::move(check); }

    [[nodiscard]] member_list& list() noexcept { return members_; }

    void merge(const codec::member& row) { apply({&row, 1}); }

    /// Merges a row from this node's disk. Throws std::system_error if no peer could have sent it.
    void restore(const codec::member& row);

    /// Like member_list::remove_member(), but also returns false if the node is linked to this one. Set `is_reported`
    /// if the node appears in a peer's report. The node can then be forgotten even if its row has not arrived.
    bool remove_member(node_id node, bool is_reported = false);

private:
    struct link_state {
        node_id node = 0;
        std::uint64_t changes_sent = 0;
        std::uint64_t incarnation = 0;
        std::uint64_t formats_sent = 0;
    };

    void serve(link_id link, link_state& to, protocol_output& out);
    void send_changes(link_id link, link_state& to, protocol_output& out);
    void send_formats(link_id link, link_state& to, protocol_output& out);
    /// Checks rows from a peer. Throws std::system_error.
    void check_rows(std::span<const codec::member> rows) const;
    /// Removes the claims of a received row that this node knows better, or does not accept at once.
    void discount(link_state& from, codec::member& row) const;
    /// Merges rows into the list, and calls `changed_` if the list has changed.
    void apply(std::span<const codec::member> rows);
    void check() const noexcept;

    member_list& members_;
    incarnation_check check_incarnation_;
    codec::limits frames_;
    std::size_t nodes_max_;
    std::function<void()> changed_;
    std::map<link_id, link_state> links_;
    /// The links in `links_` that need the whole list.
    std::set<link_id> new_links_;
    round_pacer rounds_;
    /// The numbers of changes that all other links have received.
    std::uint64_t changes_sent_ = 0;
    std::uint64_t formats_sent_ = 0;
    /// True if changes wait for the next round.
    bool is_collecting_ = false;
};

} // namespace phoenix::replication
