#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "node/node_impl.hpp"

#include <string_view>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string_view unready_reason_name(unready_reason reason) noexcept {
    switch (reason) {
    case unready_reason::loading:
        return "loading";
    case unready_reason::receiving_shards:
        return "receiving_shards";
    case unready_reason::fenced:
        return "fenced";
    case unready_reason::not_member:
        return "not_member";
    case unready_reason::stopping:
        return "stopping";
    case unready_reason::banned:
        return "banned";
    }
    return "unknown";
}

} // namespace

std::string to_string(const readiness& state) {
    std::string text;
    for (const unready_reason reason : state.reasons) {
        text += text.empty() ? "" : ", ";
        text += unready_reason_name(reason);
    }
    text += state.loading_obstacle.empty() ? "" : ": " + state.loading_obstacle;
    return state.is_ready() ? "ready" : text;
}

readiness readiness_probe::check() {
    const node_status status = node_.status(status_scope::brief);
    readiness found{.loading_obstacle = status.loading_obstacle};
    if (status.phase == codec::node_phase::loading) {
        found.reasons.push_back(unready_reason::loading);
    } else if (status.phase == codec::node_phase::open && !has_shards_) {
        has_shards_ = !awaits_shards(status);
        if (!has_shards_) {
            found.reasons.push_back(unready_reason::receiving_shards);
        }
    }
    if (status.is_fenced) {
        found.reasons.push_back(unready_reason::fenced);
    }
    if (node_.admin().members()->status().is_leaving) {
        found.reasons.push_back(unready_reason::not_member);
    }
    if (status.phase == codec::node_phase::stopping || detail::node_access::impl(node_).is_draining()) {
        found.reasons.push_back(unready_reason::stopping);
    }
    if (node_.admin().is_banned()) {
        found.reasons.push_back(unready_reason::banned);
    }
    return found;
}

bool readiness_probe::awaits_shards(const node_status& status) {
    bool is_loading = false;
    bool lacks_member = false;
    std::uint64_t progress = 0;
    for (const keyspace_status& space : status.keyspaces) {
        if (!space.has_started || space.loading > 0) {
            is_loading = true;
            lacks_member = lacks_member || !space.awaited.empty() || !space.awaited_holders.empty();
        }
        progress += space.counters.loaded + space.counters.moved_bytes;
    }
    if (std::exchange(progress_, progress) != progress) {
        progress_time_ = loop_.now();
    }
    const bool is_stalled = lacks_member && loop_.now() - progress_time_ >= stall_max_;
    return is_loading && !is_stalled;
}

bool liveness_probe::check(net::nanoseconds now) {
    net::nanoseconds since = no_call;
    if (!posted_->compare_exchange_strong(since, now)) {
        return now - since < timeout_;
    }
    const bool is_posted = loop_.try_post([posted = posted_] { posted->store(no_call); });
    if (!is_posted) {
        posted_->store(no_call);
    }
    return is_posted;
}

} // namespace phoenix::replication
