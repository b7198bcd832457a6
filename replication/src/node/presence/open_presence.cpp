// Defined here, so that only programs with presence link this folder: see node/optional_parts.hpp.
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "services/presence/presence_service.hpp"

#include <memory>

namespace phoenix::replication {

std::shared_ptr<presence_protocol> detail::make_presence(node_impl& core, const node_options& options) {
    return std::make_shared<presence_service>(
        options.presence, options.tuning.delta.frames,
        [&core, timeout = options.presence.timeout] { core.sessions().limit_recovery_time(timeout); });
}

std::shared_ptr<presence_service> detail::presence_of(const node_impl& core) {
    const std::shared_ptr<presence_protocol>& part = core.parts().rooms;
    return {part, &linked_part<presence_service>(part.get())};
}

std::shared_ptr<presence_registry> node::rooms() {
    return detail::presence_of(*impl_);
}

} // namespace phoenix::replication
