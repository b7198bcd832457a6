// Makes the patches for one subscriber of one field (field_copy.hpp).
//
// The tiers report their changes through the watch_list, from within a write. So the functions that they call only
// queue patches. The subscriber gets these in a round of the change_feed. A consensus field has the events of its kv.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/agents/field_copy.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "agents/cache/cache_entry.hpp"
#include "agents/fields/watch_list.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::agents::detail {

class local_backend;

class field_watch : public std::enable_shared_from_this<field_watch> {
public:
    field_watch(std::shared_ptr<field_slot> slot, const patch_maker& maker, patch_callback callback,
                std::function<void()> on_loaded);

    /// Precondition: a std::shared_ptr owns the watch.
    [[nodiscard]] subscription start();

    /// Looks at the field again at the end of the next round.
    void schedule();

    /// Queues the present value if it is new. Schedules a retry if this node does not hold the value.
    void capture();

    /// Queues the end of the value, at its deadline or by a write.
    void clear(bool has_expired);

    /// Queues the delta of the last update in the tier `local`. It has the field's type.
    void add_local(const void* delta);

    /// See cache_observer::found().
    void set_cached(const cache_entry* entry, net::monotonic_time expiry);

    /// The watch's entry among the timers of its list, which alone uses this member.
    std::optional<watch_list::timer_queue::iterator> timer;

private:
    void close() noexcept;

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

    // --- Making patches.
    [[nodiscard]] bool is_held() const;
    /// Precondition: the field is local.
    [[nodiscard]] const local_backend& local() const noexcept;
    void follow_cell();
    void capture_value();
    /// `source` is null for an empty field. `end` is in cluster time.
    void replace(const field_source* source, std::uint64_t end, bool has_expired = false);
    [[nodiscard]] object_patch& queue_patch(std::unique_ptr<object_delta> delta);
    [[nodiscard]] std::uint64_t to_cluster_time(net::monotonic_time time) const;
    /// Lets the change_feed log the current exception.
    void report_failure();

    const std::shared_ptr<field_slot> slot_;
    field_context& context_;
    /// Null unless the field has cells.
    field_cell* const cell_;
    watch_list& list_;
    const patch_maker maker_;
    const patch_callback callback_;
    std::function<void()> on_loaded_;
    bool is_open_ = true;
    bool is_scheduled_ = false;

    /// The incarnation of the placed copy to which the next two subscriptions refer; 0 if there is none.
    std::uint64_t copy_ = 0;
    subscription cell_changes_;
    /// Active while the subscriber has a copy of the cell.
    subscription cell_patches_;
    /// Otherwise, the revision to which the queued patches lead; empty if that is unknown.
    std::optional<field_source::revision> revision_;

    std::vector<replication::detail::shared_patch> queue_;
    /// The approximate size of the queued replacements.
    std::size_t queued_bytes_ = 0;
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
