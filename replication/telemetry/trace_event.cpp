#include <phoenix/replication/telemetry/trace_event.hpp>

namespace phoenix::replication {

std::string_view to_string(trace_step step) noexcept {
    switch (step) {
    case trace_step::changed:
        return "changed";
    case trace_step::batched:
        return "batched";
    case trace_step::joined:
        return "joined";
    case trace_step::sent:
        return "sent";
    case trace_step::acknowledged:
        return "acknowledged";
    case trace_step::abandoned:
        return "abandoned";
    case trace_step::ended:
        return "ended";
    }
    return {};
}

std::string_view to_string(trace_outcome outcome) noexcept {
    switch (outcome) {
    case trace_outcome::ok:
        return "ok";
    case trace_outcome::no_peer:
        return "no_peer";
    case trace_outcome::link_lost:
        return "link_lost";
    case trace_outcome::transfer:
        return "transfer";
    case trace_outcome::too_large:
        return "too_large";
    case trace_outcome::limit:
        return "limit";
    case trace_outcome::timeout:
        return "timeout";
    case trace_outcome::stopped:
        return "stopped";
    }
    return {};
}

} // namespace phoenix::replication
