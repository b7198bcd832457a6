#include <phoenix/replication/raft/group/outcome.hpp>

namespace phoenix::replication::raft {

std::string_view to_string(outcome_kind kind) noexcept {
    switch (kind) {
    case outcome_kind::committed:
        return "committed";
    case outcome_kind::rejected:
        return "rejected";
    case outcome_kind::unknown:
        return "unknown";
    case outcome_kind::expired:
        return "expired";
    }
    return "?";
}

} // namespace phoenix::replication::raft
