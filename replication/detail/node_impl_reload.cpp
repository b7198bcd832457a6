// Reloads a stale node. A node is stale if it has missed removals that its peers have since forgotten. Such a node
// hands over its changes, drops its state, and loads again (shard/progress/watermarks.hpp).
#include <phoenix/replication/core/number_max.hpp>
#include <phoenix/replication/detail/node_impl.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

namespace phoenix::replication::detail {

void node_impl::advance_reload() {
    const peer_link* const source =
        life_.phase() != codec::node_phase::stopping ? delta_.marks().find_source() : nullptr;
    if (source == nullptr) {
        if (std::exchange(is_handing_over_, false)) {
            objects_.set_reloading(false);
        }
        return;
    }
    if (!std::exchange(is_handing_over_, true)) {
        begin_handover(source->peer.node);
    }
    // A process that was overtaken by a newer one with the same node id keeps its state: a new incarnation would
    // overtake the newer process in turn. A snapshot in progress delays the reload, since the snapshot must contain all
    // batches that the node had when writing began.
    if (delta_.hand_over(loop_.now()) && !is_fenced_ && !(disk_ && disk_->is_writing_snapshot())) {
        reload();
    }
}

void node_impl::begin_handover(std::uint64_t to) {
    objects_.set_reloading(true);
    has_loaded_.reset();
    life_.load_again(loop_.now());
    delta_.close_batch(loop_.now());
    delta_.request_acks();
    work_.set();
    loop_.log(net::log_level::warning, node_component, "stale",
              fmt::format("node {} has forgotten removals that this node has missed: this node hands over "
                          "its changes, and then {}",
                          to, is_fenced_ ? "must be restarted with an id of its own" : "loads again"),
              {{"node", objects_.self().node}, {"peer", to}});
}

void node_impl::reload() {
    // Restart the loading timeouts first, so that the node waits for the peers whose links are about to close.
    life_.load_again(loop_.now());
    begin_incarnation(std::max(objects_.self().incarnation + 1, incarnation_at(wall_us(loop_))));
    tokens_.remember_state();
    delta_.drop_state();
    is_handing_over_ = false;
    objects_.set_reloading(false);
    ++reloads_;
    work_.set();
    loop_.log(net::log_level::info, node_component, "reloading",
              fmt::format("a peer has all changes of this node: loading again in incarnation {}",
                          objects_.self().incarnation),
              {{"node", objects_.self().node}, {"incarnation", objects_.self().incarnation}});
}

} // namespace phoenix::replication::detail
