#include <phoenix/replication/status.hpp>

namespace phoenix::replication {

std::string_view to_string(lag_reason reason) noexcept {
    switch (reason) {
    case lag_reason::idle:
        return "idle";
    case lag_reason::awaiting_ack:
        return "awaiting_ack";
    case lag_reason::other_source:
        return "other_source";
    case lag_reason::pacing:
        return "pacing";
    case lag_reason::receiving_transfer:
        return "receiving_transfer";
    case lag_reason::window_full:
        return "window_full";
    case lag_reason::socket_full:
        return "socket_full";
    case lag_reason::needs_transfer:
        return "needs_transfer";
    case lag_reason::sending_transfer:
        return "sending_transfer";
    case lag_reason::awaiting_report:
        return "awaiting_report";
    case lag_reason::peer_silent:
        return "peer_silent";
    case lag_reason::never_linked:
        return "never_linked";
    case lag_reason::connection_lost:
        return "connection_lost";
    case lag_reason::peer_left:
        return "peer_left";
    case lag_reason::timed_out:
        return "timed_out";
    case lag_reason::protocol_violation:
        return "protocol_violation";
    case lag_reason::refused:
        return "refused";
    case lag_reason::cut:
        return "cut";
    }
    return {};
}

} // namespace phoenix::replication
