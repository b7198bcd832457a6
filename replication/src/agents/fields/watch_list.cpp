#include "agents/fields/watch_list.hpp"

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>

#include "agents/fields/field_watch.hpp"
#include "shard/store/change_feed.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::agents::detail {

void watch_list::add(field_slot& slot, field_watch& watch) {
    watches_.emplace(slot.key(), &watch);
    slot.set_watched(true);
}

void watch_list::remove(field_slot& slot, field_watch& watch) noexcept {
    cancel_timer(watch);
    watches_.erase(std::find_if(watches_.lower_bound(slot.key()), watches_.end(),
                                [&](const auto& each) { return each.second == &watch; }));
    slot.set_watched(watches(slot.key()));
}

// --- Timers.

void watch_list::wake_at(field_watch& watch, net::monotonic_time time) {
    if (time >= (watch.timer ? (*watch.timer)->first : net::no_deadline)) {
        return;
    }
    cancel_timer(watch);
    watch.timer = timers_.emplace(time, &watch);
    if (watch.timer == timers_.begin()) {
        is_due_.set();
    }
}

void watch_list::cancel_timer(field_watch& watch) noexcept {
    if (const auto timer = std::exchange(watch.timer, std::nullopt)) {
        timers_.erase(*timer);
    }
}

net::task<> watch_list::run() {
    constexpr int woken_per_turn = 256;
    net::loop& loop = co_await net::this_loop();
    net::event_timer timer(loop, is_due_);
    for (;;) {
        co_await is_due_.wait();
        is_due_.reset();
        for (int left = woken_per_turn; left > 0 && !timers_.empty() && timers_.begin()->first <= loop.now();
             --left) {
            field_watch& due = *timers_.begin()->second;
            cancel_timer(due);
            due.schedule();
        }
        timer.set(timers_.empty() ? net::no_deadline : timers_.begin()->first);
    }
}

// --- Changes.

template <class Visit>
void watch_list::for_each(std::string_view key, Visit visit) {
    for (auto [each, end] = watches_.equal_range(key); each != end; ++each) {
        visit(*each->second);
    }
}

void watch_list::schedule(std::string_view key) {
    for_each(key, [](field_watch& each) { each.schedule(); });
}

void watch_list::clear(std::string_view key, bool has_expired) {
    for_each(key, [&](field_watch& each) {
        each.schedule();
        each.clear(has_expired);
    });
}

void watch_list::add_local(std::string_view key, const void* delta) {
    for_each(key, [&](field_watch& each) { each.add_local(delta); });
}

void watch_list::schedule_all() {
    for (const auto& [key, watch] : watches_) {
        watch->schedule();
    }
}

void watch_list::found(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) {
    for_each(key, [&](field_watch& each) { each.set_cached(entry, expiry); });
}

} // namespace phoenix::replication::agents::detail
