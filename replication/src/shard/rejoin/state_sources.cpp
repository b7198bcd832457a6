#include "shard/rejoin/state_sources.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of transfers tracked. When the list is full, its last entry is dropped, and that transfer's data
/// counts as arbitrarily old. At worst, this causes an unnecessary reload.
constexpr std::size_t transfers_max = 8;

[[nodiscard]] bool share_an_origin(const batch_vector& a, const batch_vector& b) {
    return std::ranges::any_of(a, [&](const auto& each) {
        return b.at(each.replica) > 0 ||
               (batch_vector::is_summary(each.counter) && b.summarize(each.replica) != 0);
    });
}

} // namespace

void state_sources::add_origins(const batch_vector& all) {
    for (const auto& [origin, number] : all) {
        origins_.advance(origin, batch_vector::is_summary(number) ? number : 1);
    }
}

void state_sources::add_transfer(batch_vector source, const batch_vector& joined) {
    // After catching up with the sender of an earlier transfer, this node covers every watermark that the sender
    // covered. The sender's version vector is then no longer needed, so keep only the origins in it.
    std::erase_if(transfers_, [&](const batch_vector& each) {
        const bool is_joined = each.leq(joined);
        if (is_joined) {
            add_origins(each);
        }
        return is_joined;
    });
    if (transfers_.size() == transfers_max) {
        add_origins(transfers_.back());
        transfers_.pop_back();
    }
    const auto is_covered = [&](const batch_vector& earlier) {
        return earlier.size() == source.size() && earlier.leq(source);
    };
    if (std::ranges::none_of(transfers_, is_covered)) {
        transfers_.push_back(std::move(source));
    }
}

bool state_sources::is_stale_for(const batch_vector& watermark, const batch_vector& joined) const {
    const auto is_older = [&](const batch_vector& source) {
        return share_an_origin(source, watermark) && !watermark.leq(source);
    };
    return !watermark.leq(joined) &&
           (share_an_origin(origins_, watermark) || std::ranges::any_of(transfers_, is_older));
}

std::vector<crdt::replica_id> state_sources::writers_beyond(const batch_vector& theirs,
                                                            batch_vector joined) const {
    joined.merge(leftovers_);
    std::vector<crdt::replica_id> writers;
    for (const auto& [origin, number] : joined) {
        if (number > theirs.at(origin)) {
            writers.push_back(origin);
        }
    }
    return writers;
}

} // namespace phoenix::replication
