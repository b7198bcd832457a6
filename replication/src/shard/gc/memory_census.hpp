// Estimates the memory of the objects: by type, against the memory limit, and for data that waits to be forgotten.
//
//   const net::monotonic_time due = census.serve(now);  // in each turn
//   for (const type_memory& each : census.types()) { ... }
//
// The census visits all objects in passes of short turns, and measures each with a crdt::heap_meter. A full pass also
// looks for garbage inside the objects; it is made once in gc_options::search_interval while pinned data is counted.
// Passes are too slow to stop a burst of writes. So a census that enforces a limit also remembers the size of each
// object, and measures it again when it changes.
//
// The census also tells how scarce the memory is. Once it is *short*, expiry, garbage collection and exclusions hurry.
// Not thread-safe.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>
#include <phoenix/replication/status.hpp>

#include "shard/replicator/replicator.hpp"
#include "shard/store/sparse_array.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// The earliest time for periodic work that frees memory: usually, and while memory is short.
struct cleanup_time {
    void set(net::monotonic_time now, net::nanoseconds pause, net::nanoseconds hurried_pause) noexcept {
        usual = net::later(now, pause);
        hurried = net::later(now, std::min(pause, hurried_pause));
    }

    [[nodiscard]] net::monotonic_time due(bool is_short) const noexcept { return is_short ? hurried : usual; }

    net::monotonic_time usual{};
    net::monotonic_time hurried{};
};

/// Returns the bytes with which an object counts towards the memory limit.
[[nodiscard]] std::size_t memory_of(const stored_object& object);

class memory_census {
public:
    /// Includes a store in the figures and in the limit. The store must outlive the account; the census need not.
    class account final : private change_observer, private erasure_observer {
    public:
        /// The store of a delta_interval counts as auxiliary_memory::unsent instead of under its types.
        account(memory_census& census, object_store& objects, bool is_unsent = false);
        account(const account&) = delete;
        account& operator=(const account&) = delete;

        ~account() override { close(); }

    private:
        friend class memory_census;

        void changed_locally(const stored_object& object) noexcept override { track(object); }

        void changed_remotely(const stored_object& object) noexcept override { track(object); }

        void erasing(const stored_object& object) noexcept override;
        void packed(const stored_object& object) noexcept override;

        /// Forgets all sizes, and stops observing the store.
        void clear() noexcept;
        void observe();
        void close() noexcept;
        void track(const stored_object& object) noexcept;
        /// Returns memory_of() the object, plus its part of a key_order.
        [[nodiscard]] std::size_t measure(const stored_object& object) const;
        /// A size of 0 drops the entry.
        void record(std::size_t index, std::size_t bytes);

        /// Null after close().
        memory_census* census_;
        object_store& objects_;
        const bool is_unsent_;
        /// While the limit is enforced: the size of each object by its index, in units of 16 bytes, and their sum in bytes.
        sparse_array<std::uint32_t> sizes_;
        std::size_t bytes_ = 0;
    };

    /// The references must outlive the census. For the sizes, see node_options::memory_max and
    /// memory_status::objects_share.
    memory_census(net::loop& loop, object_store& objects, replicator& delta, const gc_options& options,
                  std::size_t memory_max, std::size_t objects_share);
    memory_census(const memory_census&) = delete;
    memory_census& operator=(const memory_census&) = delete;
    ~memory_census();

    /// Lets the census of the node measure these objects, and apply its limit to them. This one then counts only pinned
    /// data. `node` must outlive it.
    void report_to(memory_census& node);

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Returns the results of the last pass, for each registered type.
    [[nodiscard]] std::vector<type_memory> types() const;

    /// Sets a figure that the census cannot measure by itself. Only for the census of the node.
    void set_auxiliary(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept;

    [[nodiscard]] auxiliary_memory auxiliary() const noexcept;

    /// Replaces the constructor's arguments. Only for the census of the node.
    void set_limit(std::size_t memory_max, std::size_t objects_share);

    /// See unstable::set_memory_gauge().
    void set_gauge(std::function<std::size_t()> gauge);

    [[nodiscard]] bool has_gauge() const noexcept { return root_->gauge_ != nullptr; }

    /// 0 if the node has no memory limit.
    [[nodiscard]] std::size_t memory_max() const noexcept { return root_->memory_max_; }

    /// Returns the result of the gauge; without one, the size of the objects plus the shares of the buffers.
    /// Precondition: the node has a memory limit.
    [[nodiscard]] std::size_t used_bytes() const;

    // --- Pressure. These describe the whole node. Without a limit, memory is never short.

    /// True above three quarters of the limit.
    [[nodiscard]] bool is_short() const;

    /// The value of used_bytes() above which memory is critical.
    [[nodiscard]] std::size_t critical_bytes() const noexcept { return memory_max() / 8 * 7; }

    /// True if memory is short, and the removed objects take enough of it to justify more barriers.
    [[nodiscard]] bool needs_collection() const;

    /// The pause between two rounds of this shard's work to free memory, while memory is short.
    [[nodiscard]] net::nanoseconds hurried_pause() const noexcept;

    // --- Pinned data.

    /// Makes the passes count pinned data, until forget_pinned(). Returns the latest time for the next serve().
    net::monotonic_time count_pinned(net::monotonic_time now);

    void forget_pinned() noexcept { pinned_ = {}; }

    /// Makes the next pass a full one.
    void request_full_pass() noexcept { pinned_.full_pass_due = {}; }

    /// The size of removed objects, of expired objects, and of the records of removals inside other objects.
    [[nodiscard]] std::size_t pinned_bytes() const noexcept;

    /// The same, for all shards of the node that count pinned data. They share one bound.
    [[nodiscard]] std::size_t pinned_bytes_of_node() const noexcept;

    /// The size of the changes that the placed shards of the node keep for other copies: logged batches and unsent ones.
    [[nodiscard]] std::size_t unsent_bytes_of_node() const noexcept;

    /// True if this is the census of a node that has copies of placed shards.
    [[nodiscard]] bool has_placed_shards() const noexcept { return shards_.size() > 1; }

    /// The size of all other data of the node; nothing before the first full pass.
    [[nodiscard]] std::optional<std::size_t> live_bytes() const noexcept;

private:
    struct type_total {
        std::size_t objects = 0;
        std::size_t bytes = 0;
    };

    /// By the id of the type.
    using type_totals = std::map<std::uint64_t, type_total>;

    struct pass {
        bool is_running = false;
        bool is_full = false;
        /// The position in `accounts_`, and the index in that store.
        std::size_t store = 0;
        std::size_t index = 0;
        std::size_t expired_bytes = 0;
        std::size_t garbage_bytes = 0;
        std::size_t live_bytes = 0;
        std::size_t unsent_bytes = 0;
        net::nanoseconds duration{0};
        type_totals types;
    };

    struct pinned_data {
        bool is_counted = false;
        std::size_t expired_bytes = 0;
        std::size_t garbage_bytes = 0;
        std::optional<std::size_t> live_bytes;
        net::monotonic_time full_pass_due = net::no_deadline;
    };

    struct counted_interval {
        counted_interval(memory_census& node, std::shared_ptr<object_store> store)
            : deltas(std::move(store)), entry(node, *deltas, true) {}

        const std::shared_ptr<object_store> deltas;
        account entry;
    };

    [[nodiscard]] bool enforces_limit() const noexcept { return objects_share_ != 0 && !has_gauge(); }

    /// Tells the census of the node about the memory that this shard has beside its objects.
    void report_shard();
    void report(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept;
    /// Gives each delta_interval an account.
    void count_intervals();
    /// Forgets all sizes, and begins a pass. Must be called when enforces_limit() may have changed.
    void restart_accounts();
    /// Tells all stores whether the memory is full.
    void update_limit() noexcept;
    /// Returns a value that differs after nearly all changes of the objects' sizes.
    [[nodiscard]] std::pair<std::uint64_t, std::size_t> revision() const noexcept;
    /// Returns the time at which the next pass begins; a past time during a pass.
    [[nodiscard]] net::monotonic_time due() const noexcept;
    /// Returns the object's size.
    std::size_t count(account& owner, const stored_object& object, std::uint64_t cluster_time);
    [[nodiscard]] std::size_t garbage_in(const stored_object& object) const;
    void end_pass(net::monotonic_time now);

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    const gc_options& options_;
    std::size_t memory_max_;
    std::size_t objects_share_;
    std::function<std::size_t()> gauge_;
    pass pass_;
    /// The revision at the beginning of the last pass.
    std::pair<std::uint64_t, std::size_t> counted_;
    /// The earliest time for the next pass: usually, while the revision is unchanged, and above `recount_bytes_`.
    net::monotonic_time pass_due_{};
    net::monotonic_time idle_pass_due_ = net::no_deadline;
    net::monotonic_time recount_due_{};
    /// An object is often larger just after a change than later. So it is measured again before writes are refused.
    std::size_t recount_bytes_ = 0;
    /// The gauge at the end of the last pass, and the earliest time for the next pass once it has moved far from there.
    std::size_t counted_gauge_ = 0;
    net::monotonic_time gauge_pass_due_{};
    /// The results of the last pass.
    type_totals types_;
    std::size_t interval_bytes_ = 0;
    pinned_data pinned_;
    /// The sum of the sizes in all accounts, in bytes.
    std::size_t tracked_bytes_ = 0;
    /// The figures of the whole node, without the intervals, which have accounts. Only its own census has them.
    auxiliary_memory auxiliary_;
    std::size_t auxiliary_bytes_ = 0;
    /// This shard's part of those figures.
    auxiliary_memory reported_;
    /// track() skips large objects before this time.
    net::monotonic_time tracking_due_{};
    /// The last argument of object_store::set_exceeded_share().
    std::size_t exceeded_share_ = 0;
    /// The number of changes that the accounts have observed.
    std::uint64_t observed_ = 0;
    /// The number of this shard's removed objects at the last serve(). The census of the node has their sum.
    std::size_t tombstones_ = 0;
    std::size_t tombstones_of_node_ = 0;
    /// Begins with `own_`. The others belong to the shards of keyspaces.
    std::vector<account*> accounts_;
    /// The census of the node, which may be this one, and the account there.
    memory_census* root_ = this;
    std::optional<account> at_root_;
    std::list<counted_interval> intervals_;
    /// This census, and those that report to it.
    std::vector<const memory_census*> shards_{this};
    /// Declared last, since its constructor uses the other members.
    account own_{*this, objects_};
};

} // namespace phoenix::replication
