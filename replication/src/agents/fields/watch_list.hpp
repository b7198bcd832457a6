// The watched fields of a node: passes the changes of the tiers `local` and `cache` to their field_watch, and keeps the watches' timers.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "agents/cache/cache_observer.hpp"

#include <map>
#include <string_view>
#include <utility>

namespace phoenix::replication {
class change_feed;
}

namespace phoenix::replication::agents::detail {

class field_slot;
class field_watch;

class watch_list final : public cache_observer {
public:
    using timer_queue = std::multimap<net::monotonic_time, field_watch*>;

    /// `changes` must outlive all watches.
    explicit watch_list(change_feed& changes) noexcept : changes_(changes) {}

    [[nodiscard]] change_feed& changes() const noexcept { return changes_; }

    void add(field_slot& slot, field_watch& watch);
    void remove(field_slot& slot, field_watch& watch) noexcept;

    [[nodiscard]] bool empty() const noexcept { return watches_.empty(); }

    void schedule_all();

    /// Schedules the watch at this time, unless its timer is set to an earlier one.
    void wake_at(field_watch& watch, net::monotonic_time time);

    /// Serves the timers until the task is cancelled.
    [[nodiscard]] net::task<> run();

    // --- These call the functions of the same names for each watch of a field.
    void schedule(std::string_view key);
    void clear(std::string_view key, bool has_expired);
    void add_local(std::string_view key, const void* delta);

private:
    // --- cache_observer
    [[nodiscard]] bool watches(std::string_view key) const override { return watches_.contains(key); }

    void found(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) override;

    template <class Visit>
    void for_each(std::string_view key, Visit visit);
    void cancel_timer(field_watch& watch) noexcept;

    change_feed& changes_;
    /// The keys refer to the slots.
    std::multimap<std::string_view, field_watch*> watches_;
    timer_queue timers_;
    net::event is_due_;
};

} // namespace phoenix::replication::agents::detail
