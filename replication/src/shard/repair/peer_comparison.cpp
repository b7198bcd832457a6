#include "shard/repair/peer_comparison.hpp"

#include <utility>

namespace phoenix::replication {

namespace {

/// A round records at most this many differences, and contradictions are found only among these.
constexpr std::size_t recorded_max = 4096;

} // namespace

void peer_comparison::begin_round(std::uint64_t round) {
    is_incomparable_ = false;
    round_ = round;
    covered_ = index_.covered();
    earlier_ = std::exchange(differing_, {});
    std::erase_if(earlier_, [this](const auto& each) {
        const bool was_exchanged = sent_.contains(each.first) && joined_.contains(each.first);
        return !was_exchanged;
    });
    joined_.clear();
    sent_.clear();
    unknown_.clear();
    has_left_out_ = false;
    compared_.reset();
    found_ = 0;
}

void peer_comparison::end_search(std::uint64_t round, const key_range& part) {
    if (round == round_) {
        compared_ = part;
        set_state(found_ == 0 ? agreement::equal : agreement::different);
    }
}

void peer_comparison::set_state(agreement state) {
    if (status_.state != state) {
        status_.state = state;
        status_.since_us = round_;
    }
    status_.differing_objects = state == agreement::different ? found_ : 0;
}

// --- Single objects.

bool peer_comparison::is_settled(field_element key_hash) const {
    const std::optional<std::size_t> index = index_.find(key_hash);
    if (!index) {
        // This node lacks the object, so only the peer can tell whether a change to it is still in flight.
        return true;
    }
    const std::uint64_t changed = index_.changed(*index);
    return changed <= link_.last_settled() && link_.context().objects.at(*index).changed() == changed;
}

bool peer_comparison::count(field_element key_hash) {
    if (!is_settled(key_hash)) {
        record_unknown(key_hash);
        return false;
    }
    ++found_;
    return true;
}

void peer_comparison::record(const difference& found) {
    if (differing_.size() < recorded_max) {
        differing_.insert_or_assign(found.key_hash,
                                    two_copies{index_.value_hash_of(found.key_hash), found.theirs});
    }
}

void peer_comparison::record_joined(const difference& found) {
    if (found.theirs != field_element()) {
        record(found);
        joined_.insert(found.key_hash);
    } else {
        // The peer may have left out its copy because of changes in flight.
        record_unknown(found.key_hash);
    }
}

void peer_comparison::record_unknown(field_element key_hash) {
    if (unknown_.size() < recorded_max) {
        unknown_.insert(key_hash);
    }
}

// --- The vote.

std::optional<field_element> peer_comparison::value_hash_of(field_element key_hash) const {
    const bool has_all = differing_.size() < recorded_max && unknown_.size() < recorded_max;
    if (!compared_ || !compared_->contains(tree_key(key_hash)) || !has_all || unknown_.contains(key_hash)) {
        return std::nullopt;
    }
    if (const auto found = differing_.find(key_hash); found != differing_.end()) {
        return found->second.theirs;
    }
    if (has_left_out_) {
        return std::nullopt;
    }
    // The comparison found this object equal on both nodes. If the local copy has not changed since then, the index
    // still has the state that was compared.
    const std::optional<std::size_t> index = index_.find(key_hash);
    return index && index_.changed(*index) <= covered_ ? std::optional(index_.value_hash(*index))
                                                       : std::nullopt;
}

peer_comparison::differences peer_comparison::contradictions() const {
    differences found;
    for (const auto& [key_hash, copies] : differing_) {
        const auto before = earlier_.find(key_hash);
        if (before != earlier_.end() && before->second == copies) {
            found.emplace(key_hash, copies);
        }
    }
    return found;
}

} // namespace phoenix::replication
