// Notifications of changes to one object, to the objects under a prefix, or to all objects.
//
//   subscription watching = changes.subscribe([](const change& seen) { ... seen.object ... });
//   changes.check_deadlines();
//   changes.deliver(log_failure);
//
// Notifications are delivered in rounds. A round covers all changes up to one moment, in the order of the objects' last
// changes, and may take several calls of deliver(). The cost of a notification does not depend on how many subscribers
// other objects have. Callbacks may read and write objects, subscribe, and end subscriptions. If a callback throws, the
// others are still called. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/detail/store/deadline_index.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>

#include "base/callback_list.hpp"
#include "shard/store/prefix_walk.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <limits>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace phoenix::replication {

class change_feed final : private change_observer, private erasure_observer, private store_watcher {
public:
    using error_handler = callback_list<change>::error_handler;

    /// `objects` must outlive the feed. `wake` is called if the feed gets work or a deadline without a change of an
    /// object. It must not deliver by itself.
    explicit change_feed(
        object_store& objects, std::function<void()> wake = [] {})
        : objects_(&objects), wake_(std::move(wake)) {}

    change_feed(const change_feed&) = delete;
    change_feed& operator=(const change_feed&) = delete;
    ~change_feed() override;

    /// Subscribes to all objects. Includes local changes and expiry if `also_here` is set.
    [[nodiscard]] subscription subscribe(change_callback callback, bool also_here = true);

    /// Subscribes to one object, which need not exist yet.
    [[nodiscard]] subscription subscribe(const object_type& type, std::string key, change_callback callback);

    /// Subscribes to patches (object_patch.hpp). This makes each change of the objects more expensive.
    [[nodiscard]] subscription follow(detail::follow_request request, detail::patch_callback callback);

    /// Like subscribe(), but also reports an object that exists already, by the end of the next round. Then calls
    /// `on_loaded`, if given.
    [[nodiscard]] subscription watch(const object_type& type, std::string key, change_callback callback,
                                     std::function<void()> on_loaded);

    /// Subscribes to events (detail::events_of). All subscribers of an object share the work on each of its changes.
    ///
    /// For a type with a plain form, the feed copies the state before the first change of a round, and compares it with
    /// the state afterwards. Other states may be too large for that, so one copy of each follows its patches.
    [[nodiscard]] subscription report(detail::follow_request request);

    /// Calls `callback` once, at the end of the next round. By then, all earlier changes have been delivered.
    void defer(std::function<void()> callback);

    /// Calls `callback` after each round, when the patches so far lead to a state that the store has had.
    [[nodiscard]] subscription on_round_end(std::function<void()> callback);

    /// True if deliver() has nothing to do.
    [[nodiscard]] bool empty() const noexcept {
        return next_.empty() && !is_delivering_ && deferred_.empty() && scans_.empty();
    }

    /// True if a subscriber is told of local changes to this object.
    [[nodiscard]] bool reports_local(const stored_object& object) const noexcept {
        return !to_all_.empty() || object.is_watched();
    }

    /// True if the last call of deliver() has left a part of its round for the next call.
    [[nodiscard]] bool is_delivering() const noexcept { return is_delivering_; }

    /// Queues notifications for some of the objects that have expired, and for those that have reappeared because the
    /// cluster time was set back. Returns the microseconds of cluster time until the next call is due, if any is.
    std::optional<std::uint64_t> check_deadlines();

    /// Delivers at most `count` notifications and deferred calls of one round. Passes their exceptions to `failed`.
    void deliver(const error_handler& failed, std::size_t count = std::numeric_limits<std::size_t>::max());

    /// Continues with another store of the same types, which must outlive the feed instead of the present one. Queues
    /// notifications for the objects that differ. Precondition: empty().
    void replace_store(object_store& next) noexcept;

    /// The number of keys and prefixes with subscribers. Some of the subscriptions may have ended.
    [[nodiscard]] std::size_t topics() const noexcept { return topics_.size(); }

private:
    /// A subscriber that gets the present objects, for which the feed searches the store.
    struct scan {
        /// The subscriber got all objects that this walk has passed before the present round.
        prefix_walk known;
        /// The same walk after the step of the present round, if it has had one.
        std::optional<prefix_walk> advanced = {};
        detail::follow_request request = {};
        /// The cluster time of the subscription.
        std::uint64_t began = 0;
        /// The key of a large object whose slices come before the walk goes on, and the position of the next slice.
        std::optional<std::pair<std::string, crdt::slice_cursor>> sliced = {};
    };

    /// The state of an object with a plain form before the changes of a notification.
    struct earlier_state : net::detail::pooled {
        std::unique_ptr<detail::any_event_source> source;
        /// The state after these changes is that of `next`, or else bottom if the object was erased, or else the
        /// present one. `next` belongs to a later notification.
        earlier_state* next = nullptr;
        bool is_erased = false;
        std::uint64_t time = 0;
    };

    /// By key: the copies that follow their objects. For a type with a plain form, it has a null entry for each hidden
    /// object instead (any_event_source::is_hidden). The subscribers of a topic own its table.
    using source_table = std::map<std::string, std::shared_ptr<detail::any_event_source>, std::less<>>;

    /// Consecutive changes of one object. The object may be erased before they are delivered.
    struct notification {
        const object_type* type;
        crdt::short_string key;
        std::size_t index;
        /// The value of `sequence_`, and the cluster time, at the last change.
        std::uint64_t sequence = 0;
        std::uint64_t time = 0;
        bool here = false;
        bool elsewhere = false;
        bool crosses_deadline = false;
        /// Null if the object has no followers.
        std::shared_ptr<detail::object_patch> patch = {};
        /// If set, the patch or `before` has the first state for this subscriber.
        std::shared_ptr<const scan> only_for = {};
        /// Null if there are no subscribers to events that need it.
        std::unique_ptr<earlier_state> before = {};
    };

    /// The arguments of a detail::event_callback.
    struct event {
        const notification& cause;
        const void* value;
        const void* difference;
        /// True if the event is the first state for notification::only_for.
        bool is_greeting;
    };

    /// The subscribers of one key or prefix.
    struct topic {
        const object_type* type;
        std::string key;
        bool is_prefix;
        bool wants_expiry = false;
        decltype(detail::follow_request::snapshot) snapshot = nullptr;
        callback_list<change> subscribers = {};
        callback_list<notification> followers = {};
        callback_list<event> listeners = {};
        /// Expired if there are no listeners.
        std::weak_ptr<source_table> sources = {};
        detail::any_event_source::factory make_source = nullptr;
        std::list<topic>::iterator position = {};

        [[nodiscard]] bool needs_patches() const noexcept {
            return !followers.empty() || (type->plain() == nullptr && !sources.expired());
        }
    };

    /// A subscriber of watch().
    struct watcher {
        /// Reports the present state; empty once that is done.
        std::function<void()> begin;
        std::function<void()> on_loaded;
        subscription changes;
    };

    /// Calls subscribe() at the end of the next round, which follows the reading of the node's directory. A watcher
    /// that began earlier would report the states through which the recovery passes.
    [[nodiscard]] subscription postpone(std::function<subscription()> subscribe);

    /// Schedules the watcher's `begin` and `on_loaded`.
    [[nodiscard]] subscription start(std::shared_ptr<watcher> added);

    void changed_locally(const stored_object& object) noexcept override;
    void changed_remotely(const stored_object& object) noexcept override;
    void erasing(const stored_object& object) noexcept override;
    [[nodiscard]] bool watches(const stored_object& object) const noexcept override;
    [[nodiscard]] object_delta* delta_for(const stored_object& object) override;

    void discarding(const stored_object& object) noexcept override { end_changes(object); }

    void replaced(const stored_object& object) noexcept override;
    void cleaned(const stored_object& object, cleanup_kind kind, const crdt::byte_source& stable,
                 const crdt::dot_vector& watermark) noexcept override;

    void observe();
    void stop_observing() noexcept;

    // --- Topics.
    [[nodiscard]] topic* find_topic(const object_type& type, std::string_view key,
                                    bool is_prefix) const noexcept;
    [[nodiscard]] topic& open_topic(const object_type& type, std::string key, bool is_prefix,
                                    bool wants_expiry);
    void erase_topic(topic& gone) noexcept;
    /// Erases the topics whose subscriptions have all ended.
    void sweep();
    template <class Visit>
    void for_each_topic(const object_type& type, std::string_view key, Visit visit) const;
    /// Returns one of the object's topics that needs patches, or null.
    [[nodiscard]] const topic* find_followed(const stored_object& object) const noexcept;

    // --- Recording.
    /// Returns the notification that collects the object's changes, and marks it as the latest.
    [[nodiscard]] notification& touch(const stored_object& object);
    [[nodiscard]] notification& open_notification(const stored_object& object, std::uint64_t now);
    /// Makes the object's next change begin another notification.
    void close(const stored_object& object) noexcept;
    /// Calls record(notification), and keeps its exception for deliver().
    template <class Record>
    void record(const stored_object& object, Record record) noexcept;
    /// Like close(), for an object that leaves the store.
    void end_changes(const stored_object& object) noexcept;
    void record_differences(const object_store& previous);
    [[nodiscard]] std::uint64_t time_for(const stored_object& object) const;
    /// Watches the deadline of an object whose subscribers know its state at the cluster time `reported`.
    void track_deadline(const stored_object& object, std::uint64_t reported);

    // --- Delivery.
    void begin_round();
    void continue_scan(const std::shared_ptr<scan>& search);
    /// Queues the next slice of scan::sliced.
    void continue_slices(const std::shared_ptr<scan>& search);
    [[nodiscard]] notification first_patch(const std::shared_ptr<scan>& search, const stored_object& object,
                                           std::unique_ptr<object_delta> state, bool is_replacement);
    /// Returns the notification that gives an object to a new subscriber to events.
    [[nodiscard]] notification first_event(const std::shared_ptr<scan>& search, const stored_object& object);
    void notify(notification& next, const error_handler& failed);
    /// `object` is the present one with the key of the notification, or null.
    void notify_listeners(notification& next, const stored_object* object, const error_handler& failed);
    void end_round(const error_handler& failed);

    object_store* objects_;
    const std::function<void()> wake_;
    bool is_observing_ = false;

    callback_list<change> to_all_;
    callback_list<change> to_changes_elsewhere_;
    callback_list<std::monostate> at_round_end_;
    std::list<topic> topics_;
    crdt::detail::hash_index<topic*> by_key_;
    /// The number of topics for each length of a prefix.
    std::map<std::size_t, std::size_t> prefix_lengths_;
    std::size_t next_sweep_ = 64;
    /// The topics whose subscribers are being notified.
    std::vector<topic*> notified_;
    std::vector<std::shared_ptr<source_table>> notified_tables_;
    /// Searches that have not ended. Each round advances one of them.
    std::deque<std::weak_ptr<scan>> scans_;

    /// The notifications and deferred calls of the next round.
    std::vector<notification> next_;
    std::vector<std::function<void()>> deferred_;
    /// By store index: the position in `next_` that collects the object's changes, if it has that object.
    std::vector<std::uint32_t> open_;
    /// By store index: the `before` of the object's last notification, until that is delivered.
    std::vector<earlier_state*> last_states_;
    /// Set during replace_store(), whose notifications start from the objects in this store.
    const object_store* previous_ = nullptr;
    std::uint64_t sequence_ = 0;
    /// The value of `sequence_` at the last call of follow() or report().
    std::uint64_t last_follow_ = 0;

    /// The present round. `order_` has the first positions in `due_`, by sequence; those of a search follow.
    std::vector<notification> due_;
    std::vector<std::uint32_t> order_;
    std::size_t delivered_ = 0;
    /// The last call comes first.
    std::vector<std::function<void()>> due_calls_;
    bool is_delivering_ = false;

    /// Objects with subscribers, before and after their deadlines.
    deadline_index deadlines_;
    std::set<std::size_t> expired_;
    /// The latest cluster time at which an object in `expired_` has expired, or a later time.
    std::uint64_t last_expiry_ = 0;

    /// If a notification was lost, the exception that caused the loss. deliver() reports and clears it, and gives all
    /// followers fresh copies.
    std::exception_ptr lost_;
};

} // namespace phoenix::replication
