// Notifications of changes to one object or to all objects.
//
//   subscription watching = changes.subscribe([](const change& seen) { ... seen.object ... });
//
// deliver() calls the subscribers once for each changed object, in the order of the objects' last changes. The cost of
// a notification does not depend on how many subscribers other objects have. Callbacks may read and write objects,
// subscribe, and end subscriptions. If a callback throws, the others are still called. Not thread-safe.
#pragma once

#include <phoenix/replication/change.hpp>
#include <phoenix/replication/core/callback_list.hpp>
#include <phoenix/replication/core/subscription.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <limits>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class change_feed final : private change_observer, private erasure_observer {
public:
    using callback = change_callback;
    using error_handler = callback_list<change>::error_handler;

    /// `objects` must outlive the feed.
    explicit change_feed(object_store& objects) noexcept : objects_(objects) {}

    change_feed(const change_feed&) = delete;
    change_feed& operator=(const change_feed&) = delete;
    ~change_feed() override;

    /// Subscribes to all objects. Includes local changes if `also_here` is set.
    [[nodiscard]] subscription subscribe(callback handler, bool also_here = true);

    /// Subscribes to one object, which need not exist yet. Set `wants_delta` to receive change::news.
    [[nodiscard]] subscription subscribe(const object_type& type, std::string key, callback handler,
                                         bool wants_delta = false);

    [[nodiscard]] bool empty() const noexcept { return seen_.empty() && due_.empty(); }

    /// True if a subscriber is told of local changes to this object.
    [[nodiscard]] bool reports_local(const stored_object& object) const noexcept {
        return !to_all_.empty() || object.is_watched();
    }

    /// True if the last call of deliver() left some changed objects for the next call.
    [[nodiscard]] bool is_delivering() const noexcept { return !due_.empty(); }

    /// Delivers notifications for at most `objects` changed objects. Passes exceptions from callbacks to `failed`.
    void deliver(const error_handler& failed, std::size_t objects = std::numeric_limits<std::size_t>::max());

private:
    struct watched_object : object_watch {
        using object_watch::object_watch;

        callback_list<change> interested;
        std::list<watched_object>::iterator index;
    };

    struct seen {
        const stored_object* object;
        bool here;
        bool elsewhere;
    };

    struct notification {
        seen change;
        std::unique_ptr<object_delta> delta;
    };

    void changed_locally(const stored_object& object) noexcept override;
    void changed_remotely(const stored_object& object) noexcept override;
    [[nodiscard]] std::uint64_t first_change_in_use() const noexcept override;
    void note(const stored_object& object, bool here) noexcept;

    void observe();
    [[nodiscard]] watched_object* find_watched(const object_type& type, std::string_view key) const noexcept;
    /// Stops watching objects whose subscriptions have all ended.
    void sweep();
    void collect_due();

    object_store& objects_;
    bool is_observing_ = false;
    callback_list<change> to_all_;
    callback_list<change> to_changes_elsewhere_;
    std::list<watched_object> watched_;
    std::size_t next_sweep_ = 64;
    /// The object whose subscribers are being notified, or null.
    const watched_object* notified_ = nullptr;
    std::vector<seen> seen_;
    /// Pending notifications in reverse order: the last element is delivered next.
    std::vector<notification> due_;
    /// The lowest change number (object_store::changes) in `seen_` and in `due_`.
    std::uint64_t seen_from_ = 0;
    std::uint64_t due_from_ = 0;
    /// If a notification was lost, the std::bad_alloc that caused the loss. deliver() reports and clears it.
    std::exception_ptr lost_;
};

} // namespace phoenix::replication
