// Defined here, so that only programs with publish and subscribe link this folder: see node/optional_parts.hpp.
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "services/pubsub/pubsub_service.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] bool has_joined_batch(const detail::shard& data, const crdt::replica_id& origin,
                                    std::uint64_t batch) {
    const batch_vector& joined = data.delta().joined();
    // The publisher's node may have written under its previous incarnation: before a restart, or before it met its
    // cluster. The publisher reports these batches when the link begins.
    const auto lacks_previous = [&](const auto& each) {
        const peer_link& link = each.second;
        if (link.peer != origin) {
            return false;
        }
        const auto* const own = std::ranges::lower_bound(link.has, origin, {}, &batch_vector::entry::replica);
        return own != link.has.begin() && own[-1].replica.node == origin.node &&
               !batch_vector::is_summary(own[-1].counter) && joined.at(own[-1].replica) < own[-1].counter;
    };
    return joined.at(origin) >= batch && std::ranges::none_of(data.progress().links(), lacks_previous);
}

} // namespace

std::unique_ptr<protocol> detail::make_pubsub(node_impl& core, const node_options& options) {
    shard& data = core.data();
    return std::make_unique<pubsub_service>(
        options.pubsub, options.tuning.delta.frames, presence_of(core),
        pubsub_service::batch_source{std::bind_front(&shard::close_batch, &data),
                                     std::bind_front(has_joined_batch, std::cref(data))});
}

pubsub& node::channels() {
    return detail::linked_part<pubsub_service>(impl_->parts().channels.get());
}

} // namespace phoenix::replication
