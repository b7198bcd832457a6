#include "threads/publisher.hpp"

#include <algorithm>
#include <system_error>

#include <pthread.h>

namespace phoenix::replication::detail {

namespace {

/// The least time between two passes without a barrier. It lets frequent changes share a wake-up.
constexpr std::chrono::microseconds pass_interval(500);
constexpr std::chrono::milliseconds trim_interval(100);
/// The time for which one view may hold up the others.
constexpr std::chrono::milliseconds view_turn_max(1);
constexpr std::size_t view_workers_max = 64;

void fail_view(publisher::target& view) noexcept {
    view.abandon();
    view.is_broken = true;
    view.has_failed = true;
    if (!std::exchange(view.is_open, true)) {
        view.opened.set_exception(std::current_exception());
    }
}

void take_step(publisher::target& view, publisher::step next) noexcept try {
    view.backlog.fetch_sub(1, std::memory_order_relaxed);
    if (auto* const patch = std::get_if<shared_patch>(&next)) {
        view.add(std::move(*patch));
    } else if (auto* const first = std::get_if<std::unique_ptr<view_copy>>(&next)) {
        // This drops the patches that are not shown yet, so barriers must wait for the new copy.
        view.is_broken = view.is_open;
        view.begin(std::move(*first));
    } else if (const auto* const failure = std::get_if<std::exception_ptr>(&next)) {
        std::rethrow_exception(*failure);
    } else if (std::holds_alternative<publisher::closure>(next)) {
        // Trimming can now free all copies, so that it does not matter which thread drops the last reference.
        view.abandon();
        view.current = nullptr;
        view.is_broken = false;
    } else if (view.complete()) {
        view.is_broken = false;
    }
} catch (...) {

    fail_view(view);
}

} // namespace

publisher::publisher(std::shared_ptr<view_domain> domain, const net::cpu_set& cpus)
    : domain_(std::move(domain)), cpus_(cpus) {
    const std::lock_guard lock(mutex_);
    add_worker();
}

publisher::~publisher() {
    {
        std::unique_lock lock(mutex_);
        is_drained_.wait(lock, [this] { return scheduled_ == 0; });
        is_stopping_ = true;
    }
    for (worker& each : workers_) {
        each.wake_up.notify_one();
        each.thread.join();
    }
    for (const auto& [number, callback] : barriers_) {
        callback();
    }
}

void publisher::add_worker() {
    std::list<worker> added(1);
    added.front().thread = std::thread([this, &me = added.front()] { run(me); });
    workers_.splice(workers_.end(), added);
}

bool publisher::submit(batch& work, bool may_wait) {
    std::unique_lock lock = may_wait ? std::unique_lock(mutex_) : std::unique_lock(mutex_, std::try_to_lock);
    if (!lock) {
        return false;
    }
    ++batches_;
    for (auto& [view, steps] : work.parts) {
        view->inbox.push_back(std::move(steps));
        view->first_waiting = view->first_waiting != 0 ? view->first_waiting : batches_;
        if (view->first_unshown == 0) {
            set_unshown(*view, batches_);
        }
        schedule(view);
    }
    for (std::function<void()>& callback : work.barriers) {
        barriers_.emplace_back(batches_, std::move(callback));
        next_pass_ = clock::time_point::min();
    }
    work.parts.clear();
    work.barriers.clear();
    release(lock);
    return true;
}

void publisher::schedule(const std::shared_ptr<target>& view) {
    if (!view->is_scheduled) {
        next_.push_back(view);
        view->is_scheduled = true;
        ++scheduled_;
    }
}

void publisher::set_unshown(target& view, std::uint64_t number) {
    if (number != 0) {
        unshown_.insert(number);
    }
    if (const std::uint64_t before = std::exchange(view.first_unshown, number); before != 0) {
        unshown_.erase(unshown_.find(before));
    }
}

publisher::clock::time_point publisher::start_of(const worker& idle) const noexcept {
    clock::time_point start = !pass_.empty() ? clock::time_point::min() : !next_.empty() ? next_pass_ : never;
    start = std::min(start, next_trim_);
    // Workers do not take turns, since malloc would then keep room for each view in the arenas of all threads.
    for (auto earlier = workers_.begin(); &*earlier != &idle; ++earlier) {
        start = std::max(start, earlier->overdue);
    }
    return start;
}

void publisher::release(std::unique_lock<std::mutex>& lock) {
    std::vector<std::function<void()>> due;
    for (; !barriers_.empty() && (unshown_.empty() || barriers_.front().first < *unshown_.begin());
         barriers_.pop_front()) {
        due.push_back(std::move(barriers_.front().second));
    }
    worker* needed = nullptr;
    if (const auto idle = std::ranges::find(workers_, never, &worker::overdue);
        idle != workers_.end() && start_of(*idle) < idle->alarm) {
        needed = &*idle;
        needed->alarm = clock::time_point::min();
    }
    lock.unlock();
    if (needed != nullptr) {
        needed->wake_up.notify_one();
    }
    for (const std::function<void()>& callback : due) {
        callback();
    }
}

void publisher::run(worker& me) {
    ::pthread_setname_np(::pthread_self(), "phoenix-views");
    cpus_.apply();
    for (std::unique_lock lock(mutex_); !is_stopping_;) {
        const clock::time_point now = clock::now();
        me.alarm = start_of(me);
        if (me.alarm <= now) {
            serve_next(me, lock);
            continue;
        }
        if (&me == &workers_.front() && now < next_pass_) {
            // Until then, the node need not wake this thread.
            me.alarm = std::min(me.alarm, next_pass_);
        }
        if (me.alarm == never) {
            me.wake_up.wait(lock);
        } else {
            me.wake_up.wait_until(lock, clock::time_point(me.alarm));
        }
    }
}

std::shared_ptr<publisher::target> publisher::take_view(clock::time_point now) {
    if (now >= next_trim_) {
        next_trim_ = never;
        for (const std::shared_ptr<target>& view : std::exchange(untrimmed_, {})) {
            view->is_untrimmed = false;
            view->is_trim_due = true;
            schedule(view);
        }
    }
    if (pass_.empty()) {
        pass_.swap(next_);
        next_pass_ = now + pass_interval;
    }
    if (pass_.empty()) {
        return nullptr;
    }
    std::shared_ptr<target> view = std::move(pass_.front());
    pass_.pop_front();
    return view;
}

void publisher::serve_next(worker& me, std::unique_lock<std::mutex>& lock) {
    const clock::time_point now = clock::now();
    const std::shared_ptr<target> view = take_view(now);
    if (view == nullptr) {
        return;
    }
    me.overdue = now + view_turn_max;
    if (&me == &workers_.back() && workers_.size() < view_workers_max) {
        try {
            add_worker();
        } catch (const std::system_error&) { // NOLINT(bugprone-empty-catch)
            // The other views wait for this one, and the next turn tries again.
        }
    }
    std::vector<std::vector<step>> inbox = std::exchange(view->inbox, {});
    view->first_waiting = 0;
    const bool trims = std::exchange(view->is_trim_due, false);
    release(lock);

    const progress made = update(*view, std::move(inbox), trims);

    lock.lock();
    me.overdue = never;
    me.alarm = clock::time_point::min();
    if (made.is_published && !view->is_broken) {
        set_unshown(*view, view->first_waiting);
    }
    if (!made.is_trimmed && !std::exchange(view->is_untrimmed, true)) {
        untrimmed_.push_back(view);
        next_trim_ = std::min(next_trim_, clock::now() + trim_interval);
    }
    if (!made.is_published || !view->inbox.empty() || view->is_trim_due) {
        next_.push_back(view);
    } else {
        view->is_scheduled = false;
        if (--scheduled_ == 0) {
            is_drained_.notify_one();
        }
    }
    release(lock);
    lock.lock();
}

publisher::progress publisher::update(target& view, std::vector<std::vector<step>> inbox, bool trims) const {
    for (std::vector<step>& steps : inbox) {
        for (step& next : steps) {
            take_step(view, std::move(next));
        }
    }
    try {
        const clock::time_point now = clock::now();
        std::vector<const view_copy*> announced;
        domain_->hazards.collect(announced);
        // Trimming comes first: once the view has switched its copies, `announced` may lack readers of the former one.
        const bool is_trimmed = trims && view.trim(now, announced);
        const bool is_published = view.publish(now, announced);
        if (view.current.load() != nullptr && !std::exchange(view.is_open, true)) {
            view.opened.set_value();
        }
        return {is_published, is_trimmed};
    } catch (...) {
        fail_view(view);
        return {};
    }
}

} // namespace phoenix::replication::detail
