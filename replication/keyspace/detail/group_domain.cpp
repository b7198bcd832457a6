#include <phoenix/replication/keyspace/detail/group_domain.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::placement::detail {

namespace {

/// A new replica should get each object once, rather than the history of its changes. So the log keeps only enough
/// acknowledged batches for a peer that was a moment behind when its channel opened.
constexpr std::size_t shard_log_bytes_kept = 8UL * 1024;

/// Returns the size limit for the frames inside an envelope.
[[nodiscard]] std::uint32_t inner_frame_bytes(std::uint32_t outer) noexcept {
    return outer - std::min(outer, codec::placement_envelope::overhead_bytes);
}

/// The shards of a keyspace share the limits for unpacked objects.
[[nodiscard]] store_options share_of_shard(store_options node, std::uint32_t shards) noexcept {
    node.unpacked_objects_min /= shards;
    node.unpacked_objects_max /= shards;
    return node;
}

[[nodiscard]] bool handles(const protocol& which, codec::frame_kind kind) noexcept {
    return std::ranges::find(which.kinds(), kind) != which.kinds().end();
}

} // namespace

delta_options group_domain::options_for(delta_options node, const placement_options& options) noexcept {
    node.frames.frame_bytes_max = inner_frame_bytes(node.frames.frame_bytes_max);
    node.buffer_bytes_max = std::max<std::size_t>(options.log_bytes_max, node.frames.frame_bytes_max);
    node.buffer_bytes_kept = shard_log_bytes_kept;
    return node;
}

// The domain's own member list has only this node, so its log keeps batches for linked copies alone. A copy that
// returns gets the objects that have changed meanwhile.
group_domain::group_domain(const service_state& shared, std::uint32_t shards, const crdt::replica_id& self)
    : shared_(shared), objects_(shared.node.types, self, share_of_shard(shared.node.store, shards)),
      members_(self.node, {self.node}),
      delta_(objects_, members_, options_for(shared.node.delta, shared.options)),
      repair_(objects_, delta_.acks(), shared.node.repair, delta_.options().frames, shared.node.repair_key) {
    objects_.set_wall_clock(shared.node.cluster_time);
    delta_.set_corruption_check(
        {[this](const stored_object& object) { return repair_.prepare_check(object.index()); },
         [this](const stored_object& object) {
             return repair_.is_corrupt(object.index());
         }});
    delta_.acks().set_phase(codec::node_phase::loading);
    apply_members();
}

void group_domain::apply_members() {
    objects_.select_versions(
        [this](std::uint64_t type) { return shared_.find_without(type); },
        [this](const object_type& type) { return shared_.pending_types.contains(type.id()); });
    objects_.set_mixed_types(
        [this](const object_type& type) { return shared_.mixed_types.contains(type.id()); });
    objects_.limit_keys(shared_.key_bytes_max);
}

bool group_domain::is_incomplete() const noexcept {
    return std::ranges::any_of(objects_.skipped_types(),
                               [this](std::uint64_t type) { return shared_.member_types.contains(type); });
}

void group_domain::link_up(net::monotonic_time now, link_id link, link_peer process,
                           std::uint64_t incarnation) {
    process.replica.incarnation = incarnation;
    process.capabilities.frame_bytes_max = inner_frame_bytes(process.capabilities.frame_bytes_max);
    // Types that the peer has skipped in its node's own domain say nothing about this shard.
    process.capabilities.skipped.clear();
    members_.merge(process.capabilities);
    delta_.marks().link_up(now, link, process);
    delta_.link_up(now, link, process);
    repair_.link_up(now, link, process);
}

void group_domain::link_down(net::monotonic_time now, link_id link) noexcept {
    delta_.marks().link_down(now, link);
    delta_.link_down(now, link);
    repair_.link_down(now, link);
}

void group_domain::receive(net::monotonic_time now, link_id link, std::span<const std::byte> frames) {
    codec::frame_reader reader(delta_.options().frames);
    reader.feed(frames, [&](const codec::received_frame& frame) {
        if (handles(delta_, frame.kind())) {
            delta_.receive(now, link, frame);
        } else if (handles(repair_, frame.kind())) {
            repair_.receive(now, link, frame);
        } else if (!codec::is_optional(frame.kind())) {
            throw_error(errc::protocol_violation, fmt::format("expected a frame of a shard, found kind {}",
                                                              static_cast<int>(frame.kind())));
        }
    });
    if (reader.buffered() > 0) {
        throw_error(errc::protocol_violation, "expected whole frames in an envelope, found a partial one");
    }
}

net::monotonic_time group_domain::tick(net::monotonic_time now, protocol_output& out) {
    delta_.tick(now, out);
    repair_.tick(now, out);
    return std::min({delta_.next_tick(), repair_.next_tick(), objects_.pack(now)});
}

} // namespace phoenix::replication::placement::detail
