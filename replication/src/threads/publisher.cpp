#include "threads/publisher.hpp"

#include <algorithm>

#include <pthread.h>

namespace phoenix::replication::detail {

namespace {

/// The least time between two passes without a barrier. It lets frequent changes share a wake-up.
constexpr std::chrono::microseconds pass_interval(500);
constexpr std::chrono::milliseconds trim_interval(100);

} // namespace

publisher::publisher(std::shared_ptr<view_domain> domain)
    : domain_(std::move(domain)), thread_([this] { run(); }) {}

publisher::~publisher() {
    {
        const std::lock_guard lock(mutex_);
        is_stopping_ = true;
    }
    has_work_.notify_one();
    thread_.join();
}

bool publisher::submit(batch& work, bool may_wait) {
    std::unique_lock lock = may_wait ? std::unique_lock(mutex_) : std::unique_lock(mutex_, std::try_to_lock);
    if (!lock) {
        return false;
    }
    is_urgent_ = is_urgent_ || !work.barriers.empty();
    std::swap(inbox_.emplace_back(), work);
    const bool wakes = std::exchange(is_idle_, false) || is_urgent_;
    lock.unlock();
    if (wakes) {
        has_work_.notify_one();
    }
    return true;
}

void publisher::run() {
    ::pthread_setname_np(::pthread_self(), "phoenix-views");
    for (std::vector<batch> work; receive(work); work.clear()) {
        next_pass_ = clock::now() + pass_interval;
        for (batch& each : work) {
            for (step& next : each.steps) {
                take(next);
            }
            for (std::function<void()>& callback : each.barriers) {
                barriers_.push_back({{}, std::move(callback)});
                for (const std::shared_ptr<target>& view : changed_) {
                    barriers_.back().awaited.emplace_back(view, view->added());
                }
            }
        }
        publish();
    }
    for (const barrier& each : barriers_) {
        each.callback();
    }
}

bool publisher::receive(std::vector<batch>& work) {
    std::unique_lock lock(mutex_);
    has_work_.wait_until(lock, next_pass_, [this] { return is_urgent_; });
    if (changed_.empty()) {
        const auto is_needed = [this] {
            return !inbox_.empty() || is_stopping_;
        };
        is_idle_ = true;
        if (untrimmed_.empty()) {
            has_work_.wait(lock, is_needed);
        } else {
            has_work_.wait_until(lock, next_trim_, is_needed);
        }
    }
    is_idle_ = is_urgent_ = false;
    work.swap(inbox_);
    return !is_stopping_ || !work.empty() || !changed_.empty();
}

template <class Work>
bool publisher::guarded(target& view, Work work) noexcept {
    try {
        return work();
    } catch (...) {
        view.abandon();
        broken_ += std::exchange(view.is_broken, true) ? 0 : 1;
        view.has_failed = true;
        if (!std::exchange(view.is_open, true)) {
            view.opened.set_exception(std::current_exception());
        }
        return true;
    }
}

void publisher::take(step& next) {
    target& view = *next.view;
    guarded(view, [&] {
        if (auto* const patch = std::get_if<shared_patch>(&next.action)) {
            view.backlog.fetch_sub(1, std::memory_order_relaxed);
            view.add(std::move(*patch));
        } else if (auto* const first = std::get_if<std::unique_ptr<view_copy>>(&next.action)) {
            // This drops the patches that are not shown yet, so barriers must wait for the new copy.
            broken_ += view.is_open && !std::exchange(view.is_broken, true) ? 1 : 0;
            view.begin(std::move(*first));
        } else if (std::holds_alternative<std::monostate>(next.action)) {
            view.abandon();
            broken_ -= std::exchange(view.is_broken, false) ? 1 : 0;
        } else if (view.complete()) {
            broken_ -= std::exchange(view.is_broken, false) ? 1 : 0;
        }
        if (!view.is_changed) {
            changed_.push_back(next.view);
            view.is_changed = true;
        }
        if (!view.is_untrimmed) {
            untrimmed_.push_back(next.view);
            view.is_untrimmed = true;
        }
        return true;
    });
}

void publisher::publish() {
    const clock::time_point now = clock::now();
    announced_.clear();
    domain_->hazards.collect(announced_);
    // Trimming comes first: once a view has switched its copies, `announced_` may lack readers of the former one.
    if (now >= next_trim_) {
        next_trim_ = now + trim_interval;
        std::erase_if(untrimmed_, [&](const std::shared_ptr<target>& view) {
            const bool is_done = guarded(*view, [&] { return view->trim(now, announced_); });
            view->is_untrimmed = view->is_changed || (!is_done && view.use_count() > 1);
            return !view->is_untrimmed;
        });
    }
    std::erase_if(changed_, [&](const std::shared_ptr<target>& view) {
        view->is_changed = !guarded(*view, [&] { return view->publish(now, announced_); });
        if (view->current.load() != nullptr && !std::exchange(view->is_open, true)) {
            view->opened.set_value();
        }
        return !view->is_changed;
    });
    const auto is_shown = [](const auto& each) {
        return each.first->shown() >= each.second;
    };
    for (; broken_ == 0 && !barriers_.empty() && std::ranges::all_of(barriers_.front().awaited, is_shown);
         barriers_.pop_front()) {
        barriers_.front().callback();
    }
}

} // namespace phoenix::replication::detail
