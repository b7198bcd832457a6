#include "shard/consistency/token_tracker.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

namespace {

constexpr const char* foreign_token = "expected a token of this cluster, found one of another cluster";
constexpr const char* outdated_token =
    "expected a recent token, found one whose incarnations have been retired";

/// Returns the hash of the entries for the incarnations of `node` below `below`.
[[nodiscard]] std::uint64_t hash_former(const batch_vector& has, node_id node, std::uint64_t below) {
    return below > 0 ? has.summarize({node, below - 1}) : 0;
}

} // namespace

token_tracker::token_tracker(net::loop& owner, replicator& sync, const std::string& cluster)
    : loop_(owner), delta_(sync), cluster_(crdt::bytes_hash(cluster) | 1) {}

causal_token token_tracker::issue() {
    delta_.close_batch(loop_.now());
    // During a state transfer, the objects contain more than the joined batches.
    const batch_vector seen = delta_.covered();
    raise_agreed(seen);

    causal_token token;
    token.cluster_ = cluster_;
    for (const auto& [origin, number] : seen) {
        const auto agreed = agreed_below_.find(origin.node);
        if (agreed == agreed_below_.end() || origin.incarnation >= agreed->second) {
            token.batches_.advance(origin, number);
        }
    }
    for (const auto& [node, below] : agreed_below_) {
        token.former_.push_back({node_id(node), below, hash_former(seen, node_id(node), below)});
    }
    ++issued_;
    return token;
}

void token_tracker::raise_agreed(const batch_vector& seen) {
    // A node's last two incarnations keep their entries: batches of a process can still arrive after its successor's.
    std::map<node_id, std::uint64_t> candidates;
    crdt::replica_id last;
    crdt::replica_id before_last;
    // Until a closing, an absent guest may bring further batches on which all members seem to agree.
    const bool has_guests = !delta_.members().guest_rows().empty();
    const crdt::dot_vector& closed = delta_.members().closings().completed().ended;
    for (const auto& [origin, number] : seen) {
        if (before_last.node == origin.node && (!has_guests || closed.is_closed(before_last))) {
            candidates[origin.node] = last.incarnation;
        }
        if (last.node == origin.node && seen.is_retired(last)) {
            // All members have agreed on a summary.
            agreed_below_[origin.node] = std::max(agreed_below_[origin.node], origin.incarnation);
        }
        before_last = std::exchange(last, origin);
    }
    std::erase_if(candidates, [this](const auto& each) {
        const auto agreed = agreed_below_.find(each.first);
        return agreed != agreed_below_.end() && agreed->second >= each.second;
    });
    const shard_membership& others = delta_.others();
    if (candidates.empty() || !others.has_opened()) {
        return;
    }
    // A hash matches only equal entries. A member with more batches than this node would never reach the token.
    const std::vector<node_id> members = others.other_nodes();
    for (const auto& each : candidates) {
        const std::uint64_t own = hash_former(seen, each.first, each.second);
        const auto agrees = [&](node_id member) {
            const known_peer* const known = others.find_latest(member);
            return known != nullptr && hash_former(known->has, each.first, each.second) == own;
        };
        if (std::ranges::all_of(members, agrees)) {
            agreed_below_[each.first] = each.second;
        }
    }
}

bool token_tracker::is_outdated(const causal_token& token) const {
    return std::ranges::any_of(delta_.joined(), [&](const batch_vector::entry& summary) {
        if (!batch_vector::is_summary(summary.counter)) {
            return false;
        }
        batch_vector named = token.batches_;
        std::size_t hashes = 0;
        for (const auto& each : token.former_) {
            if (each.node == summary.replica.node && each.below <= summary.replica.incarnation) {
                // A second hash would hide the first.
                if (++hashes > 1) {
                    return true;
                }
                named.advance({each.node, each.below - 1}, each.hash);
            }
        }
        return named.contradicts(summary);
    });
}

std::string token_tracker::find_missing(const causal_token& token) const {
    if (token.cluster_ == 0) {
        return {};
    }
    if (token.cluster_ != cluster_) {
        throw_error(errc::invalid_token, foreign_token);
    }
    if (is_outdated(token)) {
        return outdated_token;
    }
    const batch_vector& joined = delta_.joined();
    for (const auto& [origin, number] : token.batches_) {
        if (joined.at(origin) < number) {
            return fmt::format("expected the writes of node {} up to batch {}, found them up to batch {}",
                               to_string(origin), number, joined.at(origin));
        }
    }
    for (const auto& each : token.former_) {
        if (!joined.is_retired({each.node, each.below}) &&
            hash_former(joined, each.node, each.below) != each.hash) {
            return fmt::format("expected the token's batches of former incarnations of node {}, found others",
                               each.node);
        }
    }
    return delta_.has_skipped_changes() ? "expected all objects, but a state transfer has left some out" : "";
}

net::task<result<>> token_tracker::reach(causal_token token, net::nanoseconds timeout) {
    if (token.cluster_ != 0 && token.cluster_ != cluster_) {
        co_return result<>::rejected(errc::invalid_token, foreign_token);
    }
    const net::monotonic_time began = loop_.now();
    const net::monotonic_time deadline = net::later(began, timeout);
    for (bool has_time = true;;) {
        const std::string missing = find_missing(token);
        if (missing.empty()) {
            waits_.add(true, loop_.now() - began);
            co_return result<>();
        }
        if (missing == outdated_token) {
            co_return result<>::rejected(errc::invalid_token, missing);
        }
        if (!has_time || deadline <= loop_.now()) {
            waits_.add(false, loop_.now() - began);
            co_return result<>::rejected(net::errc::timed_out, "reaching a token: " + missing);
        }
        has_time = co_await ticked_.wait_until(deadline);
    }
}

} // namespace phoenix::replication::detail
