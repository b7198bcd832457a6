#include <phoenix/net/background.hpp>

#include <phoenix/net/loop.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::net {

void background_budget::begin_turn(std::uint64_t turn, monotonic_time now) noexcept {
    const auto turns = static_cast<std::int64_t>(turn - turn_);
    const nanoseconds other = now - began_ - used_;
    // A job that has run out resumes at once. It may need two turns for that.
    const bool is_behind = stopped_ > 0 && turns <= 2;
    if (!std::exchange(was_idle_, false) && is_behind) {
        other_work_ = {other_work_[1], other_work_[2], other};
    } else if (other / turns <= 4 * std::ranges::min(other_work_)) {
        // A job that waits for the disk now and then must not start from the usual budget each time. But the loop may
        // have slept, so this measurement can only lower the budget.
        other_work_[2] = std::min(other_work_[2], other / turns);
    } else {
        other_work_ = {};
    }
    // Jobs cause other work, such as sending their frames. If all turns had the raised budget, that work would raise it
    // further and further. So one of the three measurements follows a turn with the usual budget.
    total_ = turn % other_work_.size() == 0 ? usual : std::max(usual, std::ranges::min(other_work_));
    sharing_ = is_behind ? stopped_ : 0;
    stopped_ = 0;
    used_ = {};
    began_ = now;
    turn_ = turn;
}

nanoseconds background_budget::grant(monotonic_time now) noexcept {
    if (const std::uint64_t turn = loop_.statistics().turns; turn != turn_) {
        begin_turn(turn, now);
    }
    // An earlier slice may have overrun its part, which must not starve the later ones.
    return sharing_ > 1 ? std::min(total_ / sharing_, total_ + total_ / 2 - used_) : total_ - used_;
}

void background_slice::begin() noexcept {
    *this = background_slice(budget_);
    if (budget_ != nullptr) {
        checked_ = budget_->loop_.backend().now();
        turn_ = budget_->loop_.statistics().turns;
        // The slice has not run out before its first step.
        left_ = std::max(budget_->grant(checked_), nanoseconds(1));
    }
}

bool background_slice::check() noexcept {
    nanoseconds spent = step_time * static_cast<std::int64_t>(std::exchange(steps_, 0));
    if (budget_ == nullptr) {
        left_ -= spent;
        return left_.count() <= 0;
    }
    const monotonic_time now = budget_->loop_.backend().now();
    const std::uint64_t turn = budget_->loop_.statistics().turns;
    const bool had_run_out = turn == turn_ && left_.count() <= 0;
    if (turn != turn_) {
        turn_ = turn;
        left_ = budget_->grant(now);
        steps_per_check_ = 0;
    } else {
        spent = std::max(spent, now - checked_);
    }
    checked_ = now;
    budget_->used_ += spent;
    left_ -= spent;
    if (left_.count() <= 0) {
        budget_->stopped_ += had_run_out ? 0 : 1;
        steps_per_check_ = 0;
        return true;
    }
    // Reading the clock takes as long as a short step. But a step may call a slow function of the program.
    constexpr std::size_t unchecked_steps_max = 32;
    const bool is_quick = spent < background_budget::usual / 16;
    steps_per_check_ =
        is_quick ? std::min(2 * steps_per_check_ + 1, unchecked_steps_max) : steps_per_check_ / 2;
    return false;
}

} // namespace phoenix::net
