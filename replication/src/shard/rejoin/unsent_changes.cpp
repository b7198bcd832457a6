#include "shard/rejoin/unsent_changes.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "shard/delta/batch_frames.hpp"
#include "shard/progress/progress_queries.hpp"

#include <algorithm>
#include <exception>
#include <limits>
#include <ranges>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of intervals of one origin that splits may cause. Each interval can hold a copy of the same object.
constexpr std::ptrdiff_t split_intervals_max = 8;

/// Above this size of the kept batches, an acknowledgement is enough. The disk of another copy may have failed.
constexpr std::size_t unsynced_bytes_max = 1024UL * 1024;

} // namespace

unsent_changes::unsent_changes(delta_context& context) noexcept
    : context_(context),
      batches_(std::numeric_limits<std::size_t>::max(), std::numeric_limits<std::size_t>::max()) {}

std::size_t unsent_changes::deltas() const noexcept {
    std::size_t count = 0;
    for (const delta_interval& each : intervals_) {
        count += each.deltas->size();
    }
    return count;
}

std::size_t unsent_changes::bytes() const noexcept {
    std::size_t sum = batches_.bytes();
    for (const delta_interval& each : intervals_) {
        sum += each.batch_bytes;
    }
    return sum;
}

void unsent_changes::add(const crdt::replica_id& origin, logged_batch batch) noexcept {
    PHOENIX_ASSERT(batch.last <= context_.joined.vector.at(origin),
                   "the objects have the changes of an evicted batch", batch.last,
                   context_.joined.vector.at(origin));
    try {
        if (batch.last > held_.at(origin)) {
            update_held(origin);
        }
        if (batch.last <= held_.at(origin)) {
            return;
        }
        // The margin is for acknowledgements that a restart has lost.
        const std::size_t window = context_.options.window_bytes;
        if (batches_.bytes() < window + window / 8) {
            batches_.append(origin, std::move(batch));
        } else {
            join(origin, batch);
        }
    } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
        // The objects still contain the changes. If the batch is needed, outgoing_transfer sends these objects.
    }
}

delta_interval& unsent_changes::interval_for(const crdt::replica_id& origin, std::uint64_t number) {
    const auto previous = std::ranges::find_if(intervals_, [&](const delta_interval& each) {
        return each.origin == origin && each.last + 1 == number;
    });
    const bool is_split =
        std::erase(splits_, std::pair(origin, number - 1)) > 0 &&
        std::ranges::count(intervals_, origin, &delta_interval::origin) < split_intervals_max;
    if (previous != intervals_.end() && !is_split) {
        return *previous;
    }
    const object_store& objects = context_.objects;
    intervals_.push_back(
        {origin, number, number - 1, std::make_shared<object_store>(objects.types(), objects.self())});
    return intervals_.back();
}

void unsent_changes::join(const crdt::replica_id& origin, const logged_batch& batch) {
    if (batch.large != nullptr ? !batch.large->are_frames_intact() : !are_intact(batch.frames, batch.bytes)) {
        return;
    }
    delta_interval& interval = interval_for(origin, batch.first);
    batch_joiner joiner(*interval.deltas, context_.options.frames, context_.buffers,
                        [](std::uint64_t /*type*/) { return true; });
    joiner.join(batch);
    interval.last = batch.last;
    interval.batch_bytes += batch.bytes;
    interval.deltas->pack(batch.arrived);
}

void unsent_changes::split_after(const batch_vector& batches) {
    for (const auto& [origin, number] : batches) {
        splits_.emplace_back(origin, number);
    }
    // A split matters only at the end of an interval, or at a batch that may still be added to one.
    std::erase_if(splits_, [this](const auto& split) {
        return context_.joined.log.find(split.first, split.second) == nullptr &&
               std::ranges::none_of(intervals_, [&](const delta_interval& each) {
                   return split == std::pair(each.origin, each.last);
               });
    });
    std::ranges::sort(splits_);
    splits_.erase(std::ranges::unique(splits_).begin(), splits_.end());
    splits_.shrink_to_fit();
}

void unsent_changes::update_held(const crdt::replica_id& origin) {
    const ack_exchange& acks = context_.acks;
    if (held_.at(origin) >= acks.joined().at(origin)) {
        return;
    }
    std::uint64_t held = held_by_survivors(acks.peers(), context_.members, origin);
    if (on_disk_ && !context_.members.is_cluster() && batches_.bytes() < unsynced_bytes_max) {
        for (const node_id node : awaited_members(acks.peers(), context_.members)) {
            held = std::min(held, on_disk_(node, origin));
        }
    }
    held_.advance(origin, std::min(held, acks.joined().at(origin)));
}

const batch_vector& unsent_changes::update_held() {
    for (const crdt::replica_id& origin : std::views::keys(context_.joined.log.by_origin())) {
        update_held(origin);
    }
    return held_;
}

bool unsent_changes::is_needed(const crdt::replica_id& origin, std::uint64_t number) {
    if (number > held_.at(origin)) {
        update_held(origin);
    }
    return number > held_.at(origin) || std::ranges::any_of(context_.acks.links(), [&](const auto& each) {
               return each.second.has_further_watermark && number > each.second.has.at(origin);
           });
}

void unsent_changes::trim() {
    batches_.erase_prefixes(
        [this](const crdt::replica_id& origin, std::uint64_t number) { return !is_needed(origin, number); });
    std::erase_if(intervals_,
                  [this](const delta_interval& each) { return !is_needed(each.origin, each.last); });
}

void unsent_changes::clear() noexcept {
    batches_.clear();
    intervals_.clear();
    splits_.clear();
}

const delta_interval* unsent_changes::find_interval(const batch_vector& has) const noexcept {
    const auto found = std::ranges::find_if(intervals_, [&](const delta_interval& each) {
        return each.first - 1 <= has.at(each.origin) && has.at(each.origin) < each.last;
    });
    return found != intervals_.end() ? &*found : nullptr;
}

bool unsent_changes::is_covered_by(const batch_vector& has) const {
    return std::ranges::all_of(intervals_,
                               [&](const auto& each) { return each.last <= has.at(each.origin); }) &&
           std::ranges::all_of(batches_.by_origin(), [&](const auto& each) {
               return each.second.back().last <= has.at(each.first);
           });
}

std::vector<unsent_part> unsent_changes::parts() {
    update_held();
    std::vector<unsent_part> all;
    const auto add_batches = [&](const batch_log& log) {
        for (const auto& [origin, batches] : log.by_origin()) {
            all.insert(all.end(),
                       std::ranges::upper_bound(batches, held_.at(origin), {}, &logged_batch::last),
                       batches.end());
        }
    };
    add_batches(batches_);
    all.insert(all.end(), intervals_.begin(), intervals_.end());
    add_batches(context_.joined.log);
    return all;
}

void unsent_changes::restore(net::monotonic_time now, std::vector<unsent_part> parts) {
    bool precedes_interval = std::ranges::any_of(
        parts, [](const unsent_part& each) { return std::holds_alternative<delta_interval>(each); });
    batch_vector restored;
    for (unsent_part& each : parts) {
        if (auto* const interval = std::get_if<delta_interval>(&each)) {
            intervals_.push_back(std::move(*interval));
            precedes_interval = false;
            continue;
        }
        auto& batch = std::get<logged_batch>(each);
        if (!are_within(batch.frames, context_.options.frames)) {
            // The limits were higher when the batch was made. Peers that lack it get the objects instead.
            continue;
        }
        const codec::batch_head head = head_of(batch.frames.front(), context_.options.frames);
        const crdt::replica_id origin = from_wire(head.origin);
        if (head.last <= restored.at(origin) || head.last > context_.joined.vector.at(origin)) {
            continue;
        }
        restored.advance(origin, head.last);
        batch.first = head.first;
        batch.last = head.last;
        batch.arrived = now;
        batch.from_node = context_.objects.self().node;
        (precedes_interval ? batches_ : context_.joined.log).append(origin, std::move(batch));
    }
}

} // namespace phoenix::replication
