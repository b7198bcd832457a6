// All sessions of a node. A mesh listens, dials the peers, and keeps one session with each of them.
//
//   mesh sessions(loop, handshake_options, session_options, handler);
//   sessions.listen(endpoint);                      // throws if the address is not available
//   sessions.dial("peers.internal:7000");           // the nodes at all addresses of the name
//   co_await sessions.run();                        // until it is stopped
//
// A mesh consists of these parts, each with a header of its own:
//
//   discovery, dialer      the names to dial, and their addresses
//   router                 dials the members, and finds a relay where that fails
//   relay                  carries the links of other members
//   session_opener         connects to an address
//   session_acceptor       accepts connections
//   handshaker             runs the handshake on dialled and accepted connections
//   session_host           runs the sessions, and reports them to the mesh_handler
//   credential_watch       applies new certificates and secrets, also to the sessions that are running
//
// session_table.hpp describes which of several connections to a node is kept. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "transport/credential_watch.hpp"
#include "transport/discovery.hpp"
#include "transport/handshaker.hpp"
#include "transport/mesh_handler.hpp"
#include "transport/mesh_state.hpp"
#include "transport/relay.hpp"
#include "transport/router.hpp"
#include "transport/session_acceptor.hpp"
#include "transport/session_host.hpp"
#include "transport/session_opener.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class mesh {
public:
    /// `handler` must outlive the mesh. Throws errc::invalid_options.
    mesh(net::loop& owner, handshake_options who, session_options options, mesh_handler& handler);

    mesh(const mesh&) = delete;
    mesh& operator=(const mesh&) = delete;

    /// Sets node_options::address. Call before listen().
    void set_address(const std::optional<std::string>& configured) { state_.address.configure(configured); }

    /// See own_address::text(). A change calls mesh_handler::targets_changed().
    [[nodiscard]] std::optional<std::string> address() const { return state_.address.text(); }

    /// See router::set_members().
    void set_members(const std::map<node_id, std::string>& addresses) { router_.set_members(addresses); }

    /// Binds and listens. Call before run(), once for each address.
    void listen(const net::endpoint& local) { acceptor_.listen(local); }

    /// Returns the listen addresses, with the ports that the kernel chose.
    [[nodiscard]] std::vector<net::endpoint> local_endpoints() const { return acceptor_.local_endpoints(); }

    /// Dials every address of `name` whenever there is no session with the node there. The name is "HOST:PORT", or an
    /// address that net::endpoint::parse() accepts. Returns false if the name is dialled already. Throws
    /// net::errc::invalid_endpoint.
    bool dial(const std::string& name) { return discovery_.add(name); }

    /// Stops dialling a name; sessions stay up. Returns false if the name is not dialled.
    bool stop_dialling(std::string_view name) { return discovery_.remove(name); }

    [[nodiscard]] std::vector<target_status> targets() const;

    /// Records a name or an address by which a peer has reached this node. Many nodes cannot reach themselves there.
    void add_own_name(const std::string& name);

    /// Returns the latest refused connection from each node, unless that node has had a session since then. Lists at
    /// most `refusal_list::size_max` nodes. Either side may have refused the other.
    [[nodiscard]] std::vector<refusal_status> refusals() const { return state_.refusals.all(); }

    /// Returns the latest of these refusals that has this reason; null if there is none.
    [[nodiscard]] const refusal_status* find_refusal(close_reason reason) const noexcept {
        return state_.refusals.find_latest(reason);
    }

    /// The number of sessions with other nodes.
    [[nodiscard]] std::size_t peers() const noexcept { return state_.sessions.peers(); }

    [[nodiscard]] const connection_storm& storm() const noexcept { return handshaker_.storm(); }

    /// See handshaker::mismatches().
    [[nodiscard]] const std::map<node_id, std::string>& mismatches() const noexcept {
        return handshaker_.mismatches();
    }

    /// An upper bound for the time between two handshakes with a peer that is running, but refused.
    [[nodiscard]] net::nanoseconds retry_time_max() const noexcept {
        return 2 * state_.options.longest_pause + state_.options.handshake_deadline;
    }

    /// True if refusals() lists the node.
    [[nodiscard]] bool is_refused(node_id node) const noexcept { return state_.refusals.contains(node); }

    [[nodiscard]] session_table::history history_of(node_id node) const noexcept {
        return state_.sessions.history_of(node);
    }

    [[nodiscard]] link_totals totals_of(node_id node) const noexcept {
        return state_.sessions.totals_of(node);
    }

    /// Serves until cancelled, then tells every peer that this node is leaving. Throws if a listener fails. Call once.
    [[nodiscard]] net::task<> run();

    /// Returns the session with a node; null if there is none. If several processes with the id `node` have
    /// sessions, returns the session with the latest process.
    [[nodiscard]] session* find(node_id node) const noexcept { return state_.sessions.find(node); }

    [[nodiscard]] std::vector<session*> all() const { return state_.sessions.all(); }

    void close(session& which, close_reason reason, const std::string& text) {
        host_.close(which, reason, text);
    }

    /// Ends all uses of the direct link to a node, and refuses new ones until heal().
    void cut(node_id node) {
        host_.cut(node);
        relay_.close(node);
    }

    void heal(node_id node) { state_.sessions.set_cut(node, false); }

    [[nodiscard]] bool is_cut(node_id node) const { return state_.sessions.is_cut(node); }

    /// Returns the two ends of each link that this node relays.
    [[nodiscard]] std::vector<std::array<node_id, 2>> relayed_links() const { return relay_.joined_ends(); }

    /// Announces a bit of codec::feature in all later handshakes.
    void announce_feature(std::uint64_t bit) noexcept { state_.who.added_features |= bit; }

    /// Replaces handshake_options::types in all later handshakes.
    void announce_types(std::vector<codec::type_entry> types) { state_.who.types = std::move(types); }

    /// Sets session_options::recovery_time, unless it is lower already. Also affects the sessions that are running.
    void limit_recovery_time(net::nanoseconds time) noexcept {
        net::nanoseconds& present = state_.options.recovery_time;
        if (present.count() == 0 || time < present) {
            present = time;
        }
    }

    /// Records the frames of all later connections. `recorder` must live until run() has ended.
    void set_recorder(frame_recorder& recorder) noexcept { state_.recorder = &recorder; }

    /// See node_admin::replace_credentials().
    void replace_credentials(const net::tls_credentials& credentials) { credentials_.replace(credentials); }

    /// Begins another incarnation of this node. All sessions end and are opened again.
    void set_self(const crdt::replica_id& self);

    [[nodiscard]] const mesh_counters& counters() const noexcept { return state_.counters; }

private:
    [[nodiscard]] static net::task<> serve(net::scope& children, mesh* self);

    mesh_state state_;
    handshaker handshaker_;
    session_host host_;
    session_acceptor acceptor_;
    session_opener opener_;
    discovery discovery_;
    relay relay_;
    router router_;
    credential_watch credentials_;
    std::set<std::string> own_names_;
};

} // namespace phoenix::replication
