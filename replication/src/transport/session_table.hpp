// The sessions of a node, at most one per remote process, and the rules for a second connection to a process.
//
//   session_table sessions(self, clients_max);
//   if (sessions.check(peer, route)) { ... }         // a connection to `peer` must not become a session
//   sessions.insert(opened);
//   co_await sessions.until_missing(peer);           // until that session has ended
//
// A dialer refuses a connection to a process with which it has a session already. If two nodes dial each other at the
// same moment, both sides keep the connection that the node with the lower id dialled. If a second handshake from the
// same dialer succeeds, the dialer must have lost the first connection, and the acceptor keeps the new one. If several
// processes have the same node id, each of them has a session of its own.
//
// A direct connection takes the place of a relayed session. A relayed connection replaces only a session that its dialer
// has lost, or finds silent. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/status.hpp>

#include "transport/handshake.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

class session;
struct link_route;

class session_table {
public:
    /// Maximum number of sessions with admin clients. Further admin clients are refused.
    static constexpr std::size_t admin_clients_max = 32;

    /// The ended sessions with a node.
    struct history {
        link_totals ended;
        /// The reason that either side gave for closing the last session; empty if its connection failed.
        std::optional<close_reason> last_reason;
        /// The position of that session among all ended sessions, from 1; 0 if no session with the node has ended.
        std::uint64_t last_rank = 0;
    };

    session_table(node_id self, std::size_t clients_max) noexcept : self_(self), clients_max_(clients_max) {}

    /// The id of this node.
    [[nodiscard]] node_id self() const noexcept { return self_; }

    session_table(const session_table&) = delete;
    session_table& operator=(const session_table&) = delete;

    /// Returns a session with the node; null if there is none. If several processes with this node id have sessions,
    /// returns the session of the latest process.
    [[nodiscard]] session* find(node_id node) const noexcept;

    /// Returns null if there is no session with the process.
    [[nodiscard]] session* find(const crdt::replica_id& process) const noexcept;

    [[nodiscard]] std::vector<session*> all() const;

    /// The number of sessions, without those of clients and admin clients.
    [[nodiscard]] std::size_t peers() const noexcept { return peers_; }

    /// True if note_address() has recorded more than one address for the latest process of this node.
    [[nodiscard]] bool has_several_addresses(node_id node) const noexcept;

    /// Returns a refusal if a connection to `peer` must not become a session.
    [[nodiscard]] std::optional<handshake_refused> check(const crdt::replica_id& peer,
                                                         const link_route& route) const;

    /// Precondition: check() returns nothing, and there is no session with that process.
    void insert(session& added);

    /// Removes a session, and keeps `why` for last_end(). Returns false if the session was not in the table.
    bool erase(const session& gone, std::string why, std::optional<close_reason> reason = std::nullopt);

    [[nodiscard]] history history_of(node_id node) const noexcept;

    /// Returns the totals of all sessions with a node, both ended and current.
    [[nodiscard]] link_totals totals_of(node_id node) const noexcept;

    /// Returns the reason why the last session with a node ended; empty if no session has ended.
    [[nodiscard]] std::string last_end(node_id node) const;

    /// Cuts or restores the direct link to a node. While it is cut, check() refuses connections to that node and through
    /// it, and until_missing() waits. Precondition for cutting: no session uses that link.
    void set_cut(node_id node, bool is_cut);
    [[nodiscard]] bool is_cut(node_id node) const noexcept;

    /// Returns how often set_cut() has restored the link to `node`.
    [[nodiscard]] std::uint64_t heals(node_id node) const noexcept;

    [[nodiscard]] bool has_direct(const crdt::replica_id& process) const noexcept;

    /// Waits until a session with the node ends, its link is cut or restored, its address changes, or notify() is called.
    [[nodiscard]] net::event::awaiter until_changed(node_id node) { return nodes_[node].changed.wait(); }

    void notify(node_id node) noexcept;

    /// Waits until there is no direct session with the process and the link to its node is not cut.
    [[nodiscard]] net::task<> until_missing(crdt::replica_id peer);

    /// Records that `address` has led to `peer`.
    void note_address(const crdt::replica_id& peer, const std::string& address);

    /// The address that a member has announced; empty if there is none.
    [[nodiscard]] const std::string& announced(node_id node) { return nodes_[node].announced; }

    void set_announced(node_id node, const std::string& address);

private:
    struct known_node {
        bool is_cut = false;
        std::uint64_t heals = 0;
        std::string last_end;
        history past;
        std::string announced;
        /// The arguments of the last call of note_address().
        std::uint64_t incarnation = 0;
        std::string address;
        bool has_several_addresses = false;
        net::event changed;

        /// Wakes the waiting tasks. Call when a session has ended, or a flag has changed.
        void notify() noexcept {
            changed.set();
            changed.reset();
        }
    };

    [[nodiscard]] std::size_t count(node_id node) const noexcept;
    void check_invariants() const;

    const node_id self_;
    const std::size_t clients_max_;
    /// Contains no session that uses a link that is cut.
    std::map<crdt::replica_id, session*> sessions_;
    std::map<node_id, known_node> nodes_;
    std::size_t peers_ = 0;
    std::uint64_t ended_sessions_ = 0;
};

} // namespace phoenix::replication
