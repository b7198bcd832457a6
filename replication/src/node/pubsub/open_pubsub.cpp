// Defined here, so that only programs with publish and subscribe link this folder: see node/optional_parts.hpp.
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "services/pubsub/pubsub_service.hpp"

#include <functional>
#include <memory>
#include <utility>

namespace phoenix::replication {

std::unique_ptr<protocol> detail::make_pubsub(node_impl& core, const node_options& options) {
    shard& data = core.data();
    const auto joined = [&data](const crdt::replica_id& origin) {
        return data.delta().joined().at(origin);
    };
    return std::make_unique<pubsub_service>(
        options.pubsub, options.tuning.delta.frames, presence_of(core),
        pubsub_service::batch_source{std::bind_front(&shard::close_batch, &data), joined});
}

pubsub& node::channels() {
    return detail::linked_part<pubsub_service>(impl_->parts().channels.get());
}

} // namespace phoenix::replication
