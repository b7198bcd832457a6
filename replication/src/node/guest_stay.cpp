#include "node/guest_stay.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/error.hpp>

#include "node/guest_methods.hpp"
#include "telemetry/metric_names.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

net::task<> guest_stay::run() {
    // A ban closes the node again.
    bool has_loaded = false;
    while (!is_removed()) {
        // The acknowledgements of a member are forgotten when it restarts, so they are noted when its link ends.
        update_confirmed();
        foreign_.clear();
        co_await shard_.ticked().until([&, seen = shard_.progress().link_changes()] {
            has_loaded = has_loaded || shard_.progress().has_opened();
            return is_removed() || shard_.progress().link_changes() != seen;
        });
    }
    incarnations_.retire();
    shard_.objects().freeze(errc::banned);
    shard_.close_batch();
    has_lost_writes_ = !update_confirmed();
    throw_error(errc::banned, fmt::format("{}. {}. Start the process again, so that it becomes a new guest",
                                          describe_removal(has_loaded),
                                          has_lost_writes_ ? "It has unconfirmed writes, which may be lost"
                                                           : "It has no unconfirmed writes"));
}

std::string guest_stay::describe_removal(bool has_loaded) const {
    if (is_cluster_gone_) {
        return "the cluster of this guest is gone: another one runs at " + *foreign_.begin();
    }
    if (!has_loaded) {
        return "the members have removed this guest before it had loaded. " +
               (refusal_.empty() ? "Its log says why" : "Its links were refused: " + refusal_);
    }
    return "the members have removed this guest, which was cut off or paused for too long";
}

bool guest_stay::is_removed() const noexcept {
    return !shard_.is_stopping() && (incarnations_.is_retired() || is_cluster_gone_ ||
                                     shard_.delta().rejoin().retired().has_refused());
}

void guest_stay::meet_mismatch(const handshake_refused& why, const std::string& address,
                               const std::vector<target_status>& peers) {
    // The text may come from an unauthenticated peer.
    refusal_ = telemetry::printable_label(why.what());
    if (why.reason() != close_reason::founded_apart) {
        return;
    }
    foreign_.insert(address);
    // One such address may have been given to a twin, while the members are only cut off.
    const auto is_foreign = [this](const target_status& each) {
        return each.is_spare || foreign_.contains(each.address);
    };
    const auto is_linked = [this](node_id member) {
        return shard_.others().is_linked(member);
    };
    is_cluster_gone_ = std::ranges::all_of(peers, is_foreign) &&
                       std::ranges::none_of(shard_.others().other_members(), is_linked);
}

bool guest_stay::update_confirmed() {
    const write_mark last{shard_.self(), shard_.delta().last_own_batch()};
    const consistency_level majority = consistency_level::majority;
    if (confirmed_ < last.number && majority.is_met_by(shard_.writes().acknowledged(last, majority))) {
        confirmed_ = last.number;
    }
    return confirmed_ == last.number;
}

net::task<> guest_stay::hand_over(net::monotonic_time deadline) {
    co_await shard_.ticked().until([this] { return update_confirmed(); }, deadline);
    has_lost_writes_ = !update_confirmed();
}

net::task<> guest_stay::return_id() {
    std::vector<net::task<>> calls;
    for (const node_id member : shard_.others().other_members()) {
        calls.push_back(tell_of_end(member));
    }
    co_await net::when_all(std::move(calls));
}

net::task<> guest_stay::tell_of_end(node_id member) {
    if (const std::optional<link_id> link = calls_.link_to(member)) {
        const codec::rpc_value incarnation{crdt::encode(shard_.self().incarnation)};
        // If no member hears of it, the guest is removed like one that has crashed.
        [[maybe_unused]] const auto answer = co_await calls_.call<codec::rpc_value>(
            *link, return_method, incarnation, net::later(loop_.now(), std::chrono::seconds(1)));
    }
}

} // namespace phoenix::replication::detail
