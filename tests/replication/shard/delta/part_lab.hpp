// A node without a `replicator`, for testing the machine's components separately. The test acts as the node's peers.
//
//   part_lab node;
//   batch_sender sender(node.context, node.link(2), 4096);
//   node.add("basket", "tea");
//   node.close();
//   sender.serve(node.now);
//   node.take(frame_kind::batch);                   // the batches that were sent
#pragma once

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "lab.hpp"
#include "shard/delta/batch_builder.hpp"
#include "shard/delta/part_assembly.hpp"
#include "shard/rejoin/rejoiner.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

struct part_lab : rejoin_host {
    explicit part_lab(const delta_options& settings = {}, node_id node = 1)
        : options(settings), objects(lab_types(), {node, 1}, {settings.frames.key_bytes_max, {}}) {}

    /// Adds a link to the peer with the id `node`. The link gets the same id.
    peer_link& link(node_id node) { return acks.link_up(now, link_id{std::uint64_t{node}}, {node, 1}); }

    /// Like link(), but the peer has already reported that it has no batches.
    void link_empty_peer(node_id node) {
        peer_link& added = link(node);
        added.has_acked = true;
        added.has_more = false;
    }

    void add(const std::string& key, const std::string& element) {
        objects.edit<text_set>(key, [&](auto&& set) { set.add(element); });
    }

    /// Puts all pending changes into batches. Returns the number of the last batch.
    std::uint64_t close() { return batch_builder(context).close(now); }

    /// Removes and returns the frames of one kind that were sent since the last call. Drops all other frames.
    std::vector<codec::frame> take(codec::frame_kind kind) {
        std::vector<codec::frame> found;
        for (const protocol_output::outgoing& each : std::exchange(out.frames, {})) {
            if (each.frame.kind() == kind) {
                found.push_back(each.frame);
            }
        }
        return found;
    }

    [[nodiscard]] bool has(const std::string& key, const std::string& element) const {
        return objects.read<text_set>(key).contains(element);
    }

    bool is_receiving_transfer() const noexcept override { return false; }

    bool is_under_way(const batch_vector&) const override { return false; }

    void request_acks() noexcept override {}

    net::monotonic_time now{std::chrono::seconds(1)};
    delta_options options;
    object_store objects;
    joined_batches joined{options.buffer_bytes_max, options.buffer_batches_max};
    protocol_output out;
    delta_counters counters;
    member_list members{objects.self().node};
    shard_membership others{objects, joined.vector, members};
    settled_time times{objects, others};
    change_history history;
    ack_exchange acks{objects, joined.vector, others, times, options.acks, options.frames, out};
    delta_context context{objects, options, joined, acks, history, members, out, counters};
    batch_builder own{context};
    source_selector selector{context};
    rejoiner rejoin{context, own, selector, *this};
    uncovered_objects& uncovered = rejoin.uncovered();
};

/// Returns a batch of node `origin` that adds `element` to the set `key`.
inline codec::frame batch_of(node_id origin, std::uint64_t number, const std::string& key,
                             const std::string& element = "tea") {
    text_set state;
    text_set delta;
    // The batch contains only the last of `number` additions, so that each batch has a different change.
    for (std::uint64_t i = 0; i < number; ++i) {
        delta = state.add({origin, 1}, element);
    }
    codec::entries_writer writer{codec::limits()};
    writer.add(lab_types().at<text_set>().id(), key_bytes_of(key), crdt::encode(delta));
    return writer.finish(codec::batch_head{{origin, 1}, number, number, {}, 0});
}

} // namespace phoenix::replication::testing
