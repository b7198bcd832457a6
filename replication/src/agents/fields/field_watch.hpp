// Makes the patches for one subscriber of one field (field_copy.hpp).
//
// The tiers report their changes to the watches of their slot, from within a write. So the functions that they call
// only queue patches, which are delivered in a round of the change_feed. A consensus field has the events of its kv.
#pragma once

#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/agents/field_copy.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "agents/cache/cache_entry.hpp"
#include "agents/fields/field_cell.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::agents::detail {

class local_backend;

class field_watch : public std::enable_shared_from_this<field_watch>, private net::timer {
public:
    field_watch(field_handle field, const patch_maker& maker, patch_callback callback,
                std::function<void()> on_loaded);

    /// Precondition: a std::shared_ptr owns the watch.
    [[nodiscard]] subscription start();

    /// Looks at the field again at the end of the next round.
    void schedule();

    /// Queues the end of a local value at its deadline.
    void expire();

    /// Queues the delta of the last update in the tier `local`. It has the field's type.
    void add_local(const void* delta);

    /// See cache_observer::on_entry().
    void set_cached(const cache_entry* entry, net::monotonic_time expiry);

private:
    /// True if the caller may be the function of an update. A copy of the value would then miss the rest of that.
    [[nodiscard]] bool may_be_updating() const;
    void close() noexcept;
    /// Schedules the watch at this time, unless its timer is set to an earlier one.
    void wake_at(net::monotonic_time time);
    static void wake(net::timer& fired) noexcept;

    // --- In a round.
    void update();
    void deliver();
    void add_commits(std::span<const raft::kv::event> events);
    /// Asks the owner of a cached field at intervals, and ends values that it has not confirmed.
    void poll_cache();

    // --- Following the cell from node to node.
    /// Subscribes to the store that has the cell, or else to its replicas.
    void subscribe();
    /// Starts fetch() if the field's value needs a replica's answer.
    void start_fetch();
    [[nodiscard]] static net::task<> fetch(std::shared_ptr<field_watch> self);
    /// Makes the cell show a state that is no older than `floor_`, unless that is lost. Throws std::system_error.
    [[nodiscard]] net::task<> reach_floor();
    /// Returns the incarnation of the placed copy that this node serves; 0 if there is none.
    [[nodiscard]] std::uint64_t serving_copy() const;

    // --- Making patches.
    /// Queues the present value if it is new, and if this node holds it.
    void capture();
    /// Precondition: the field is local.
    [[nodiscard]] const local_backend& local() const noexcept;
    void follow_cell();
    void capture_value();
    /// `source` is null for an empty field. `end` is in cluster time.
    void replace(const field_source* source, std::uint64_t end, bool has_expired = false);
    [[nodiscard]] object_patch& queue_patch(std::unique_ptr<object_delta> delta);
    [[nodiscard]] std::uint64_t to_cluster_time(net::monotonic_time time) const;

    const std::shared_ptr<field_slot> slot_;
    field_context& context_;
    /// Null unless the field has cells.
    field_cell* const cell_;
    const patch_maker maker_;
    const patch_callback callback_;
    std::function<void()> on_loaded_;
    bool is_open_ = true;
    bool is_scheduled_ = false;
    /// The time of the timer, while it is armed.
    net::monotonic_time wake_time_ = {};

    /// The floor of the subscriber's handle; null unless the field is in a keyspace.
    const shared_floor handle_floor_;
    /// The latest state that was queued, or that the handle had read before. Unlike the handle, the watch cannot report
    /// an error, so it gives this floor up once the state is known to be lost.
    read_floor floor_;
    /// False if the last capture() has found no state of the cell, or one below `floor_`.
    bool is_held_ = true;

    /// The incarnation of the placed copy to which the next two subscriptions refer; 0 if there is none.
    std::uint64_t copy_ = 0;
    subscription cell_changes_;
    /// Active while the subscriber has a copy of the cell.
    subscription cell_patches_;
    /// Otherwise, the revision to which the queued patches lead; empty if that is unknown.
    std::optional<field_source::revision> revision_;

    std::vector<replication::detail::shared_patch> queue_;
    /// The delta of the last queued patch, if further local deltas may be joined into it.
    field_delta* open_delta_ = nullptr;

    // --- While the cell is not here.
    subscription remote_changes_;
    /// True if a replica has reported a change since the last fetch began.
    bool is_outdated_ = false;
    bool is_fetching_ = false;
    net::monotonic_time next_fetch_ = {};

    /// The subscription to a consensus field's key.
    subscription commits_;

    // --- The tier `cache`.
    /// True from the first request until its answer, or until the second request.
    bool awaits_first_answer_ = false;
    std::optional<net::monotonic_time> next_request_;
    /// The end of the value's TTL, and the time by which its owner must have confirmed it again.
    net::monotonic_time expiry_ = net::no_deadline;
    net::monotonic_time confirmed_until_ = net::no_deadline;
};

} // namespace phoenix::replication::agents::detail
