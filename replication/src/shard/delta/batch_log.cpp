#include "shard/delta/batch_log.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

void batch_log::append(const crdt::replica_id& origin, logged_batch&& batch) {
    std::deque<logged_batch>& log = by_origin_[origin];
    PHOENIX_ASSERT(batch.first <= batch.last && (log.empty() || log.back().last < batch.last),
                   "each batch of an origin has a higher number than the one before it", batch.first,
                   batch.last, log.empty() ? 0 : log.back().last);
    batch.offset = log.empty() ? 0 : log.back().offset + log.back().bytes;
    batch.earlier_changes = log.empty() ? 0 : log.back().earlier_changes + log.back().changes;
    const std::uint64_t last = batch.last;
    try {
        log.push_back(std::move(batch));
        arrivals_.push_back(origin);
    } catch (...) {
        if (!log.empty() && log.back().last == last) {
            log.pop_back();
        }
        if (log.empty()) {
            by_origin_.erase(origin);
        }
        throw;
    }
    bytes_ += log.back().bytes;
    enforce_limits();
}

void batch_log::set_limits(std::size_t bytes_max, std::size_t batches_max) {
    bytes_max_ = bytes_max;
    batches_max_ = batches_max;
    enforce_limits();
}

void batch_log::enforce_limits() {
    while (arrivals_.size() > 1 && (bytes_ > bytes_max_ || arrivals_.size() > batches_max_)) {
        evict_oldest();
    }
    check();
}

void batch_log::erase_retired(const batch_vector& has) {
    for (const auto& [origin, log] : by_origin_) {
        bytes_ -= has.is_retired(origin) ? log.back().offset + log.back().bytes - log.front().offset : 0;
    }
    std::erase_if(by_origin_, [&](const auto& each) { return has.is_retired(each.first); });
    std::erase_if(arrivals_, [&](const crdt::replica_id& each) { return has.is_retired(each); });
    std::erase_if(samples_, [&](const evicted_sample& each) { return has.is_retired(each.origin); });
    check();
}

const logged_batch* batch_log::find(const crdt::replica_id& origin, std::uint64_t number) const {
    const auto found = by_origin_.find(origin);
    if (found == by_origin_.end() || found->second.empty() || found->second.back().last < number) {
        return nullptr;
    }
    const std::deque<logged_batch>& log = found->second;
    if (log.back().first <= number) {
        return &log.back();
    }
    // Batch numbers strictly increase, so the wanted entry is at most `behind` places before the newest.
    const std::uint64_t behind = std::min<std::uint64_t>(log.back().last - number, log.size() - 1);
    const auto first = log.end() - 1 - static_cast<std::ptrdiff_t>(behind);
    const auto batch = std::ranges::lower_bound(first, log.end(), number, {}, &logged_batch::last);
    const bool has_number = batch->first <= number;
    return has_number ? &*batch : nullptr;
}

std::optional<batch_log::tail> batch_log::after(const crdt::replica_id& origin, std::uint64_t number) const {
    const auto found = by_origin_.find(origin);
    if (found == by_origin_.end() || found->second.back().last <= number) {
        return std::nullopt;
    }
    const std::deque<logged_batch>& log = found->second;
    const logged_batch& first = *std::ranges::upper_bound(log, number, {}, &logged_batch::last);
    return tail{log.back().offset + log.back().bytes - first.offset, first.arrived,
                log.back().earlier_changes + log.back().changes - first.earlier_changes};
}

std::optional<net::monotonic_time> batch_log::evicted_after(const crdt::replica_id& origin,
                                                            std::uint64_t number) const {
    const auto found = std::ranges::find_if(
        samples_, [&](const evicted_sample& each) { return each.origin == origin && each.last > number; });
    return found != samples_.end() ? std::optional(found->arrived) : std::nullopt;
}

std::uint64_t batch_log::evicted_changes_after(const crdt::replica_id& origin, std::uint64_t number) const {
    std::uint64_t changes = 0;
    for (const evicted_sample& each : samples_) {
        changes += each.origin == origin && each.first > number ? each.changes : 0;
    }
    return changes;
}

void batch_log::remember(const evicted_sample& latest) {
    const auto second_of = [](const evicted_sample& each) {
        return std::chrono::floor<std::chrono::seconds>(each.arrived);
    };
    for (auto each = samples_.rbegin(); each != samples_.rend() && second_of(*each) == second_of(latest);
         ++each) {
        if (each->origin == latest.origin) {
            *each = {latest.origin, latest.last, latest.arrived, each->first, each->changes + latest.changes};
            return;
        }
    }
    samples_.push_back(latest);
    if (samples_.size() > samples_kept_) {
        thin_samples();
    }
}

void batch_log::thin_samples() {
    std::map<crdt::replica_id, std::size_t> later;
    for (const evicted_sample& each : samples_) {
        ++later[each.origin];
    }
    std::erase_if(samples_, [&](const evicted_sample& each) { return --later[each.origin] % 2 == 1; });
    // With thousands of origins, too many samples remain.
    while (samples_.size() > samples_kept_ * 3 / 4) {
        samples_.pop_front();
    }
}

void batch_log::evict_oldest() {
    const auto log = by_origin_.find(arrivals_.front());
    logged_batch& oldest = log->second.front();
    remember({log->first, oldest.last, oldest.arrived, oldest.first, oldest.changes});
    bytes_ -= oldest.bytes;
    log->second.pop_front();
    if (log->second.empty()) {
        by_origin_.erase(log);
    }
    arrivals_.pop_front();
    ++evicted_;
}

void batch_log::check() const noexcept {
    PHOENIX_ASSERT(arrivals_.size() == 1 || (bytes_ <= bytes_max_ && arrivals_.size() <= batches_max_),
                   "the log exceeds its limits only while it contains a single batch", bytes_, bytes_max_,
                   arrivals_.size(), batches_max_);
    PHOENIX_ASSERT(by_origin_.size() <= arrivals_.size(), "every origin in the log has a batch",
                   by_origin_.size(), arrivals_.size());
}

} // namespace phoenix::replication
