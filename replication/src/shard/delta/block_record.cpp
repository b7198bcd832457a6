#include "shard/delta/block_record.hpp"

#include <phoenix/codec/detail/session_messages.hpp>

#include <algorithm>
#include <cstddef>
#include <vector>

namespace phoenix::replication {

net::monotonic_time block_record::await_rest(net::monotonic_time now, const ack_exchange& acks,
                                             net::nanoseconds patience, protocol_output& out) {
    may_be_torn_ = is_torn();
    if (!may_be_torn_ || !seems_lost(acks)) {
        return gives_up_at_ = net::no_deadline;
    }
    gives_up_at_ = std::min(gives_up_at_, net::later(now, patience));
    if (now < gives_up_at_) {
        return gives_up_at_;
    }
    batch_vector kept;
    for (const auto& [origin, number] : last_) {
        if (const std::uint64_t joined = joined_.at(origin); joined > 0) {
            kept.advance(origin, std::min(number, joined));
        }
    }
    last_ = std::move(kept);
    may_be_torn_ = false;
    out.log(net::log_level::warning, "batch_incomplete",
            "this node may have only a part of a node::batch(), and no member that it reaches has the rest, "
            "which a crash has probably destroyed: it serves the part");
    return gives_up_at_ = net::no_deadline;
}

bool block_record::seems_lost(const ack_exchange& acks) const {
    const auto has_more = [&](const batch_vector::entry& awaited) {
        const std::uint64_t joined = joined_.at(awaited.replica);
        return joined < awaited.counter &&
               std::ranges::any_of(
                   acks.links(),
                   [&](const auto& each) { return each.second.has.at(awaited.replica) > joined; });
    };
    // A node that has not opened may still be reading the batches from its journal.
    if (!acks.has_opened() || std::ranges::any_of(last_, has_more)) {
        return false;
    }
    const std::vector<node_id> others = acks.others().other_nodes();
    const auto heard = static_cast<std::size_t>(std::ranges::count_if(others, [&](node_id node) {
        return std::ranges::any_of(acks.links(), [node](const auto& each) {
            return each.second.peer.node == node && each.second.has_acked;
        });
    }));
    const std::size_t own = codec::is_guest(acks.others().members().self()) ? 0 : 1;
    return 2 * (heard + own) > others.size() + own;
}

} // namespace phoenix::replication
