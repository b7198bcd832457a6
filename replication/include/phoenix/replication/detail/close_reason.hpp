// The reasons for which one node closes its connection to another, and the exceptions that carry them.
//
//   session_closed         a running session was closed
//     handshake_refused    the connection was closed before a session began
//
// The side that closes a connection sends the reason in a `bye` frame, if it can, and the other side throws an
// exception with that reason.
#pragma once

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/detail/exception_in.hpp>
#include <phoenix/replication/error.hpp>

#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <system_error>

namespace phoenix::replication {

/// The values are part of the wire format.
enum class close_reason : std::uint16_t {
    leaving = 0,        ///< the node shuts down
    protocol_violation, ///< the peer sent an invalid frame, or exceeds a limit
    wire_version,       ///< the two sides have no version of the protocol in common
    other_cluster,      ///< the clusters have different names
    wrong_proof,        ///< the secrets differ, or a proof was replayed
    own_node,           ///< both sides have the same node id
    fenced = 7,         ///< the peer has just started, but a later process with its node id is known
    replaced = 9,       ///< another connection to the same peer is used instead
    too_slow,           ///< the peer missed a deadline, or left too many frames unread
    cut,                ///< an operator has cut the link to this peer
    unprotected =
        13, ///< one side requires TLS, a secret, encryption or authenticated frames, and the other lacks it
    tls_failed,             ///< the TLS handshake has failed, or a certificate is no longer accepted
    wrong_certificate,      ///< a certificate is not for the cluster and the node id that its holder claims
    altered,                ///< bytes were changed, dropped, repeated or reordered on their way
    too_many_admin_clients, ///< the node has reached its limit on sessions with admin clients
    restrictive,            ///< one side lacks a type of the other's cluster
    incompatible,           ///< the two sides have incompatible shapes or versions of some data
    banned,                 ///< one of the two nodes was removed for good, and still has its old data
    unequal_limits,         ///< the two members have different codec::limits
    other_backup,           ///< one side is restoring a backup from which the other does not stem
    outdated,               ///< the sender has data from before a closing that the members have completed
    founded_apart,          ///< the two nodes belong to different clusters of the same name
};

/// Returns a short text; "unknown reason" for values that later releases have added.
[[nodiscard]] std::string to_string(close_reason reason);

/// Thrown when one side has closed a session. what() contains the reason, preceded by "the peer reports" if the peer
/// closed the session.
class session_closed : public std::system_error {
public:
    /// Closed by this node. `highest_incarnation` is needed only for close_reason::fenced and own_node.
    session_closed(close_reason reason, const std::string& text, std::uint64_t highest_incarnation = 0)
        : session_closed(errc::closed, reason, text, highest_incarnation, false) {}

    /// Closed by the peer, which sent `received`.
    explicit session_closed(const codec::bye& received) : session_closed(errc::closed, received) {}

    [[nodiscard]] close_reason reason() const noexcept { return reason_; }

    /// True if the peer closed the connection. The peer then needs no `bye`.
    [[nodiscard]] bool is_by_peer() const noexcept { return is_by_peer_; }

    /// For close_reason::fenced, this is the highest known incarnation of the refused node. That node must move to a
    /// higher incarnation or stop writing. If this node closed the connection with close_reason::own_node, this is the
    /// peer's incarnation (the node's own, if it dialled itself). In all other cases, it is 0.
    [[nodiscard]] std::uint64_t highest_incarnation() const noexcept { return highest_incarnation_; }

    /// Returns the frame that tells the peer the reason.
    [[nodiscard]] codec::frame bye() const;

protected:
    session_closed(errc code, const codec::bye& received)
        : session_closed(code, static_cast<close_reason>(received.code), received.text,
                         received.highest_incarnation, true) {}

    session_closed(errc code, close_reason reason, const std::string& text, std::uint64_t highest_incarnation,
                   bool is_by_peer);

private:
    close_reason reason_;
    std::string text_;
    std::uint64_t highest_incarnation_;
    bool is_by_peer_;
};

/// Thrown when one side has refused the other during the handshake.
class handshake_refused : public session_closed {
public:
    handshake_refused(close_reason reason, const std::string& text, std::uint64_t highest_incarnation = 0)
        : session_closed(code_of(reason), reason, text, highest_incarnation, false) {}

    explicit handshake_refused(const codec::bye& received)
        : session_closed(code_of(static_cast<close_reason>(received.code)), received) {}

private:
    [[nodiscard]] static errc code_of(close_reason reason) noexcept {
        return reason == close_reason::too_many_admin_clients ? errc::overloaded : errc::refused;
    }
};

/// Returns the exception if it is an `Expected`; nothing if it has another type, or if `failure` is null.
template <class Expected>
[[nodiscard]] std::optional<Expected> failure_as(const std::exception_ptr& failure) {
    const auto* const found = net::detail::exception_in<Expected>(failure);
    return found != nullptr ? std::optional<Expected>(*found) : std::nullopt;
}

} // namespace phoenix::replication
