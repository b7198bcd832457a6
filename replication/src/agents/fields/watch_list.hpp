// The watched fields of a node: passes the changes of all tiers to their field_watch, and keeps the watches' timers.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "agents/cache/cache_observer.hpp"
#include "agents/fields/raft_fields.hpp"
#include "base/callback_list.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <utility>

namespace phoenix::replication {
class change_feed;
}

namespace phoenix::replication::agents::detail {

class field_slot;
class field_watch;

/// News of the fields' Raft group, for the watches of whole agents. Its subscribers must not call the user's code.
struct group_event {
    enum class kind : std::uint8_t {
        written,
        erasing,
        expiring,
        restoring, ///< a snapshot replaces all fields
        upkeep,    ///< time has passed, so this node's copy may have become readable
    };

    kind what;
    std::string_view key = {};
};

class watch_list final : public raft_field_observer, public cache_observer {
public:
    using timer_queue = std::multimap<net::monotonic_time, field_watch*>;

    /// `changes` must outlive all watches.
    explicit watch_list(change_feed& changes) noexcept : changes_(changes) {}

    [[nodiscard]] change_feed& changes() const noexcept { return changes_; }

    void add(field_slot& slot, field_watch& watch);
    void remove(field_slot& slot, field_watch& watch) noexcept;

    [[nodiscard]] bool empty() const noexcept { return watches_.empty(); }

    void schedule_all();

    [[nodiscard]] subscription on_group_event(std::function<void(const group_event&)> callback) {
        return group_subscribers_.add(std::move(callback));
    }

    void announce(const group_event& event);

    /// Schedules the watch at this time, unless its timer is set to an earlier one.
    void wake_at(field_watch& watch, net::monotonic_time time);

    /// Serves the timers until the task is cancelled.
    [[nodiscard]] net::task<> run();

    // --- These call the functions of the same names for each watch of a field.
    void schedule(std::string_view key);
    void clear(std::string_view key, bool has_expired);
    void add_local(std::string_view key, const void* delta);

private:
    // --- raft_field_observer and cache_observer
    void written(std::string_view key) override;
    void erasing(std::string_view key, bool has_expired) override;
    void restoring() override;

    [[nodiscard]] bool watches(std::string_view key) const override { return watches_.contains(key); }

    void found(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) override;

    template <class Visit>
    void for_each(std::string_view key, Visit visit);
    void cancel_timer(field_watch& watch) noexcept;

    change_feed& changes_;
    /// The keys refer to the slots.
    std::multimap<std::string_view, field_watch*> watches_;
    callback_list<group_event> group_subscribers_;
    timer_queue timers_;
    net::event is_due_;
};

} // namespace phoenix::replication::agents::detail
