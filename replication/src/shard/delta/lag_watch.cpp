#include "shard/delta/lag_watch.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// The lag is logged each time that it doubles, beginning at this value.
constexpr net::nanoseconds notable_lag = std::chrono::milliseconds(2500);
/// Writers may always have this many bytes unacknowledged, so that the rate of an idle link can be measured.
constexpr double unthrottled_bytes = 32 * 1024;

} // namespace

net::monotonic_time lag_watch::serve(net::monotonic_time now) {
    const net::nanoseconds limit = context_.options.lag_max;
    const bool is_late = sender_.is_window_full() || sender_.is_peer_behind() || noted_batches_ > 0;
    is_above_limit_ = false;
    if ((limit.count() == 0 && !is_late) || to_.phase != codec::node_phase::open) [[likely]] {
        return net::no_deadline;
    }
    const crdt::replica_id& self = context_.objects.self();
    const batch_log& log = context_.joined.log;
    const std::uint64_t has = to_.has.at(self);
    const std::uint64_t made = context_.joined.vector.at(self);
    const bool has_advanced = std::exchange(acknowledged_, has) != has;
    progress_ = has_advanced ? now : progress_;
    if (awaited_ && awaited_->leq(to_.has)) {
        awaited_.reset();
    }
    if (has >= made) {
        since_ = now;
        log_growth({}, 0);
        return net::no_deadline;
    }
    if (const logged_batch* const next = log.find(self, has + 1)) {
        since_ = std::max(since_, next->arrived);
    } else if (has_advanced) {
        since_ = std::max(since_, log.evicted_after(self, has).value_or(now));
    }
    log_growth(now - since_, made - has);
    if (limit.count() == 0 || awaited_ || to_.is_guest()) {
        return net::no_deadline;
    }
    const net::monotonic_time stalled =
        net::later(std::max(progress_, since_), std::max(limit, context_.options.stall_max));
    if (stalled <= now) {
        // A peer that keeps its link but takes no batches must not stop the writers for ever.
        awaited_ = context_.joined.vector.entries();
        return net::no_deadline;
    }
    const auto bytes = static_cast<double>(log.after(self, has).value_or(batch_log::tail()).bytes);
    is_above_limit_ =
        now - since_ >= limit || bytes > std::max(unthrottled_bytes, sender_.rate().bytes_in(limit));
    return is_above_limit_ ? stalled : net::later(since_, limit);
}

void lag_watch::log_growth(net::nanoseconds lag, std::uint64_t batches) {
    const node_id peer = to_.peer.node;
    if (lag < notable_lag / 2) {
        noted_lag_ = {};
        noted_batches_ = 0;
        if (std::exchange(has_warned_, false)) {
            context_.out.log(net::log_level::info, "lag_recovered",
                             fmt::format("node {} has caught up with the writes of this node", peer),
                             {{"peer", peer}});
        }
    } else if (lag >= std::max(notable_lag, 2 * noted_lag_)) {
        if (noted_batches_ > 0 && batches > noted_batches_) {
            has_warned_ = true;
            const auto seconds = static_cast<std::uint64_t>(lag / std::chrono::seconds(1));
            context_.out.log(net::log_level::warning, "lag_growing",
                             fmt::format("node {} is {} s behind the writes of this node, and its lag grows: "
                                         "write less, use a faster link, or set lag_max",
                                         peer, seconds),
                             {{"peer", peer}, {"seconds", seconds}, {"batches", batches}});
        }
        noted_lag_ = lag;
        noted_batches_ = batches;
    }
}

} // namespace phoenix::replication
