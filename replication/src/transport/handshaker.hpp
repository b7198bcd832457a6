// Runs the handshake on new connections, and limits unauthenticated peers.
//
//   handshaker handshakes(loop, handshake_options, session_options, view, counters);
//   const greeting met = co_await handshakes.greet(frames, handshake::side::acceptor, 0, admit);
//   if (met.welcomed) { ... }                        // `frames` can carry a session with *met.welcomed
//
// An unauthenticated peer can send only small frames, and has to finish the handshake in time. If too many
// unauthenticated peers connect to this node, the oldest of their connections is closed. Both limits include the TLS
// handshake, which comes first if security_options::tls calls for it. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "transport/connection_storm.hpp"
#include "transport/frame_stream.hpp"
#include "transport/handshake.hpp"

#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

class link_credentials;
class relay;

/// The facts about the cluster that a handshake needs.
class cluster_view {
public:
    virtual ~cluster_view() = default;

    /// Returns the latest known incarnation of a node, or 0.
    [[nodiscard]] virtual std::uint64_t highest_incarnation(node_id node) const = 0;

    /// Returns the cluster time in microseconds since 1970; 0 until the node has caught up with its peers.
    [[nodiscard]] virtual std::uint64_t kept_time() const = 0;

    /// Returns the conditions for a link with a node (admission.hpp). `side` is the local node's side.
    [[nodiscard]] virtual codec::admission_terms terms_for(node_id /*node*/, handshake::side /*side*/) const {
        return {};
    }

    /// See handshake::moment::formats.
    [[nodiscard]] virtual std::vector<codec::data_format> offered_formats() const { return {}; }

    /// See codec::hello::list_id.
    [[nodiscard]] virtual std::uint64_t cluster_id() const { return 0; }

    /// See handshake::moment::introduce. Until the result is released, this node joins no other cluster than the peer's.
    [[nodiscard]] virtual std::shared_ptr<void> introduce(node_id /*node*/, std::uint64_t /*cluster_id*/,
                                                          codec::welcome& /*greeting*/) {
        return nullptr;
    }

    /// Ends a handshake with a node. Takes the peer's cluster and list if this node has none. Throws handshake_refused.
    [[nodiscard]] virtual net::task<> join_cluster(const session_peer* /*peer*/) { co_return; }
};

struct greeting {
    /// The identity that the peer claimed; `peer.node` is 0 if the peer sent none.
    crdt::replica_id peer{};
    /// True if the peer has proved that it belongs to the cluster, by the secret or by its certificate.
    bool is_proven = false;
    /// True if this node dialled itself.
    bool is_self = false;
    /// The peer, if the handshake succeeded.
    std::optional<session_peer> welcomed{};
    /// The reason, if one side refused the other.
    std::optional<handshake_refused> refusal{};
    /// The exception that ended the handshake; null if it succeeded.
    std::exception_ptr failure{};
    /// True if `refusal` is due to the settings of the two sides, so that it will be repeated until one of them changes.
    bool is_mismatch = false;
    /// True if the peer has shown a ticket, and the relay has taken over the connection.
    bool is_spliced = false;

    /// True if the handshake was refused only because another connection is used instead. An unauthenticated peer's
    /// claim of that does not count: it would hide a failure from the log.
    [[nodiscard]] bool is_duplicate() const noexcept {
        return refusal && refusal->reason() == close_reason::replaced &&
               (is_proven || !refusal->is_by_peer());
    }
};

class handshaker {
public:
    using admission = handshake::admission;

    /// All arguments must outlive the handshaker. If `who.self` changes, handshakes in progress fail. `credentials`
    /// is null if TLS is off, and must also outlive the connections.
    handshaker(net::loop& owner, const handshake_options& who, const session_options& options,
               cluster_view& view, mesh_counters& counters,
               const link_credentials* credentials = nullptr) noexcept
        : loop_(owner), who_(who), options_(options), view_(view), counters_(counters),
          credentials_(credentials) {}

    handshaker(const handshaker&) = delete;
    handshaker& operator=(const handshaker&) = delete;

    /// Runs a handshake, and tells a refused peer the reason. `secret` selects the secret that a dialer authenticates
    /// with: 0 for `handshake_options::secret`, `n` for `secret_fallbacks[n - 1]`. `frames` must live until the await
    /// returns. See handshake::moment for `movable_session`. Throws only errc::canceled.
    [[nodiscard]] net::task<greeting> greet(frame_stream& frames, handshake::side side, std::size_t secret,
                                            admission admit,
                                            std::function<std::uint64_t()> movable_session = {});

    /// Lets accepted connections show tickets of this relay, which must outlive the handshaker.
    void set_relay(relay& splices) noexcept { relay_ = &splices; }

    /// Number of accepted connections whose handshakes are in progress.
    [[nodiscard]] std::size_t strangers() const noexcept { return unauthenticated_.size(); }

    /// The established nodes whose last handshake has shown incompatible formats, with the reasons.
    [[nodiscard]] const std::map<node_id, std::string>& mismatches() const noexcept { return mismatches_; }

    [[nodiscard]] const connection_storm& storm() const noexcept { return storm_; }

private:
    class unauthenticated_peer {
    public:
        unauthenticated_peer(handshaker& owner, frame_stream& frames);
        unauthenticated_peer(const unauthenticated_peer&) = delete;
        unauthenticated_peer& operator=(const unauthenticated_peer&) = delete;
        ~unauthenticated_peer();

        /// Closes the connection. Precondition: the handshaker has removed this unauthenticated peer from its list.
        void evict() noexcept;

        /// Ends a TLS handshake, during which the transport does not own the socket.
        net::event evicted;

    private:
        handshaker& owner_;
        frame_stream& frames_;
        std::list<unauthenticated_peer*>::iterator index_;
    };

    struct attempt;

    [[nodiscard]] net::task<> shake_hands(attempt& with);
    /// Puts TLS below the frames, or passes the connection to the relay, if this node's mode and the peer's first bytes
    /// call for it.
    [[nodiscard]] net::task<> prepare_transport(attempt& with);
    [[nodiscard]] net::task<> exchange_frames(attempt& with);
    void evict_oldest_unauthenticated();

    net::loop& loop_;
    const handshake_options& who_;
    const session_options& options_;
    cluster_view& view_;
    mesh_counters& counters_;
    const link_credentials* credentials_;
    relay* relay_ = nullptr;
    /// Oldest first; at most session_options::unauthenticated_max.
    std::list<unauthenticated_peer*> unauthenticated_;
    /// See codec::admission_terms::was_refused.
    bool was_refused_ = false;
    std::map<node_id, std::string> mismatches_;
    connection_storm storm_;
};

} // namespace phoenix::replication
