#include "threads/published_view.hpp"

#include <algorithm>

namespace phoenix::replication::detail {

namespace {

/// All spare copies but one are given up if they were not used for this long, or if they lack this many patches.
constexpr std::chrono::seconds spare_idle_max(1);
constexpr std::size_t spare_lag_max = 16'384;

[[nodiscard]] bool is_pinned(const view_copy* copy, published_view::pins announced) noexcept {
    return std::ranges::contains(announced, copy);
}

} // namespace

void published_view::begin(std::unique_ptr<view_copy> first) {
    abandon();
    loading_ = std::move(first);
}

void published_view::add(shared_patch patch) {
    if (loading_ != nullptr) {
        loading_->apply(*patch);
    } else if (!copies_.empty()) {
        log_.push_back(std::move(patch));
    }
}

void published_view::abandon() noexcept {
    while (!copies_.empty()) {
        retire_oldest();
    }
    drop_applied();
    loading_.reset();
    is_complete_ = false;
}

bool published_view::publish(clock::time_point now, pins announced) {
    if (loading_ != nullptr && is_complete_) {
        retired_.reserve(copies() + 1);
        copies_.push_back({std::move(loading_), added(), now});
        current.store(copies_.front().copy.get());
        add_spare(now);
    }
    if (shown() == added()) {
        return true;
    }
    auto spare = std::find_if(copies_.begin() + 1, copies_.end(),
                              [&](const version& each) { return !is_pinned(each.copy.get(), announced); });
    if (spare == copies_.end()) {
        // Waiting as long as a clone takes costs at most twice as much as the better of the two choices.
        waiting_since_ = waiting_since_.value_or(now);
        if (now - *waiting_since_ <= clone_time_) {
            return false;
        }
        add_spare(now);
        spare = copies_.begin() + 1;
    }
    waiting_since_.reset();
    catch_up(*spare);
    spare->used = now;
    current.store(spare->copy.get());
    std::rotate(copies_.begin(), spare, spare + 1);
    while (copies_.size() > 2 && added() - copies_.back().applied > spare_lag_max) {
        retire_oldest();
    }
    drop_applied();
    return true;
}

bool published_view::trim(clock::time_point now, pins announced) {
    while (copies_.size() > 2 && now - copies_.back().used > spare_idle_max) {
        retire_oldest();
    }
    std::erase_if(retired_, [&](const auto& each) {
        return each.get() != current.load() && !is_pinned(each.get(), announced);
    });
    if (copies_.size() == 2 && shown() == added() && !is_pinned(copies_.back().copy.get(), announced)) {
        catch_up(copies_.back());
    }
    drop_applied();
    return measure(now) && copies_.size() <= 2 && retired_.empty() && log_.empty();
}

bool published_view::has_pins() const {
    std::vector<const view_copy*> announced;
    domain->hazards.collect(announced);
    return std::ranges::any_of(copies_,
                               [&](const auto& each) { return is_pinned(each.copy.get(), announced); }) ||
           std::ranges::any_of(retired_, [&](const auto& each) { return is_pinned(each.get(), announced); });
}

bool published_view::measure(clock::time_point now) {
    // A type without heap_bytes() is encoded for this, so the pause keeps it to 3 % of the time.
    constexpr int pause_per_measurement = 32;
    if (now < measure_due_) {
        return false;
    }
    const clock::time_point began = clock::now();
    const std::size_t shown_bytes = copies_.empty() ? 0 : copies_.front().copy->bytes(copies());
    bytes_.store(shown_bytes + (loading_ != nullptr ? loading_->bytes(1) : 0), std::memory_order_relaxed);
    measure_due_ = now + pause_per_measurement * (clock::now() - began);
    // The first copy is not measured before publish() has made its spare.
    return loading_ == nullptr || !is_complete_;
}

void published_view::add_spare(clock::time_point now) {
    retired_.reserve(copies() + 1);
    const clock::time_point began = clock::now();
    copies_.insert(copies_.begin() + 1, {copies_.front().copy->clone(), shown(), now});
    clone_time_ = clock::now() - began;
}

void published_view::catch_up(version& spare) {
    for (; spare.applied < shown(); ++spare.applied) {
        spare.copy->repeat(*log_[spare.applied - first_], *copies_.front().copy);
    }
    for (; spare.applied < added(); ++spare.applied) {
        spare.copy->apply(*log_[spare.applied - first_]);
    }
}

void published_view::retire_oldest() noexcept {
    retired_.push_back(std::move(copies_.back().copy));
    copies_.pop_back();
}

void published_view::drop_applied() noexcept {
    for (const std::uint64_t oldest = copies_.empty() ? added() : copies_.back().applied; first_ < oldest;
         ++first_) {
        log_.pop_front();
    }
}

} // namespace phoenix::replication::detail
