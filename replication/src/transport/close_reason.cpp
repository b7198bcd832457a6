#include <phoenix/replication/detail/close_reason.hpp>

#include <phoenix/codec/limits.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

std::string to_string(close_reason reason) {
    switch (reason) {
    case close_reason::leaving:
        return "the node leaves";
    case close_reason::protocol_violation:
        return "protocol violation";
    case close_reason::wire_version:
        return "no common version of the protocol";
    case close_reason::other_cluster:
        return "another cluster";
    case close_reason::wrong_proof:
        return "wrong proof";
    case close_reason::own_node:
        return "the same node id";
    case close_reason::fenced:
        return "fenced by a later process";
    case close_reason::replaced:
        return "another connection is used instead";
    case close_reason::too_slow:
        return "too slow";
    case close_reason::cut:
        return "this link is cut";
    case close_reason::unprotected:
        return "different protection of the link";
    case close_reason::tls_failed:
        return "TLS failed";
    case close_reason::wrong_certificate:
        return "a certificate for another identity";
    case close_reason::altered:
        return "data was altered on its way";
    case close_reason::too_many_admin_clients:
        return "too many admin clients";
    case close_reason::restrictive:
        return "missing types";
    case close_reason::incompatible:
        return "incompatible releases";
    case close_reason::banned:
        return "removed for good";
    case close_reason::unequal_limits:
        return "unequal limits";
    case close_reason::other_backup:
        return "not from the same backup";
    case close_reason::outdated:
        return "outdated data";
    case close_reason::founded_apart:
        return "another cluster of the same name";
    }
    return "unknown reason";
}

session_closed::session_closed(errc code, close_reason reason, const std::string& text,
                               std::uint64_t highest_incarnation, bool is_by_peer)
    : std::system_error(
          code, fmt::format("{}{}: {}", is_by_peer ? "the peer reports: " : "", to_string(reason), text)),
      reason_(reason), text_(text), highest_incarnation_(highest_incarnation), is_by_peer_(is_by_peer) {}

codec::frame session_closed::bye() const {
    // Peers with default limits accept a text of this length.
    return codec::encode(codec::bye{static_cast<std::uint16_t>(reason_),
                                    text_.substr(0, codec::limits().text_bytes_max),
                                    reason_ == close_reason::fenced ? highest_incarnation_ : 0});
}

} // namespace phoenix::replication
