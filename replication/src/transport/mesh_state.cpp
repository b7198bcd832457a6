#include "transport/mesh_state.hpp"

#include "base/number_max.hpp"

#include <cstdint>
#include <utility>

namespace phoenix::replication {

mesh_state::mesh_state(net::loop& owner, handshake_options identity, session_options settings,
                       mesh_handler& user)
    : loop(owner), who(std::move(identity)), options(std::move(settings)), handler(user),
      sessions(who.self.node, options.clients_max) {
    who.validate();
    options.validate();
    if (options.compression == link_compression::none) {
        who.compressions = 0;
    }
    credentials = credentials_of(who);
}

void mesh_state::check_fenced(const session_closed& closed) const {
    const std::uint64_t highest = closed.highest_incarnation();
    // An incarnation above number_max is invalid, so such a report is ignored.
    if (closed.is_by_peer() && highest >= who.self.incarnation && highest <= number_max) {
        handler.fenced(highest);
    }
}

} // namespace phoenix::replication
