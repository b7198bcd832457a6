// Estimates the memory of the objects: by type, against the memory limit, and for data that waits to be forgotten.
//
//   const net::monotonic_time due = census.serve(now);  // in each turn
//   for (const type_memory& each : census.types()) { ... }
//
// The census visits all objects in passes of short turns, and measures each with a crdt::heap_meter.
// Passes are too slow to stop a burst of writes. So a census that enforces a limit also remembers the size of each
// object, and measures it again when it changes.
//
// The census also tells how scarce the memory is. Once it is *short*, expiry and garbage collection hurry.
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
        account(memory_census& census, object_store& objects);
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

    /// Lets the census of the node measure these objects, and apply its limit to them.
    /// `node` must outlive it.
    void report_to(memory_census& node);

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Returns the results of the last pass, for each registered type.
    [[nodiscard]] std::vector<type_memory> types() const;

    /// Sets a figure that the census cannot measure by itself. Only for the census of the node.
    void set_auxiliary(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept;

    [[nodiscard]] const auxiliary_memory& auxiliary() const noexcept { return auxiliary_; }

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

    /// True above seven eighths of the limit. A fast writer fills the rest before another round has freed anything.
    [[nodiscard]] bool is_critical() const;

    /// True while memory is short, if a write has just found it critical. Such writes are about to be refused.
    [[nodiscard]] bool is_pressed() const;

    /// True if memory is short, and the removed objects take enough of it to justify more barriers.
    [[nodiscard]] bool needs_collection() const;

    /// The pause between two rounds of this shard's work to free memory, while memory is short.
    [[nodiscard]] net::nanoseconds hurried_pause() const noexcept;

    // --- Pinned data, in all shards of the node.

    /// Makes the passes measure the expired objects, or stop that. Only for the census of the node.
    void count_expired(bool counts) noexcept;

    [[nodiscard]] bool counts_expired() const noexcept { return counts_expired_; }

    /// Makes the passes measure the expired objects for a while, since a shard cannot remove its own.
    void note_overdue() noexcept;

    /// True if the expired objects exceed gc_options::pinned_bytes_max, together with the removed ones.
    [[nodiscard]] bool has_excess_expired() const noexcept {
        return root_->expired_bytes_ > 0 && is_above_bound(root_->expired_bytes_);
    }

    /// True if expiry must not wait for all members.
    [[nodiscard]] bool frees_early() const { return is_pressed() || has_excess_expired(); }

    /// The size of the expired objects at the last pass; 0 unless they are counted.
    [[nodiscard]] std::size_t expired_bytes() const noexcept { return expired_bytes_; }

    /// True if the removed objects and `further_bytes` exceed gc_options::pinned_bytes_max.
    [[nodiscard]] bool is_above_bound(std::size_t further_bytes = 0) const noexcept;

    /// Sets object_store::memory_obstacle() for all shards. Only for the census of the node.
    void set_obstacle(std::function<std::string()> describe) noexcept { obstacle_ = std::move(describe); }

private:
    struct type_total {
        std::size_t objects = 0;
        std::size_t bytes = 0;
    };

    /// By the id of the type.
    using type_totals = std::map<std::uint64_t, type_total>;

    struct pass {
        bool is_running = false;
        /// The position in `accounts_`, and the index in that store.
        std::size_t store = 0;
        std::size_t index = 0;
        std::size_t expired_bytes = 0;
        net::nanoseconds duration{0};
        type_totals types;
    };

    [[nodiscard]] bool enforces_limit() const noexcept { return objects_share_ != 0 && !has_gauge(); }

    /// Tells the census of the node about the memory that this shard has beside its objects.
    void report_shard();
    void report(std::size_t auxiliary_memory::* purpose, std::size_t bytes) noexcept;
    /// Forgets all sizes, and begins a pass. Must be called when enforces_limit() may have changed.
    void restart_accounts();
    /// Like used_bytes(), but reads a gauge only once in each turn. Only for the census of the node.
    [[nodiscard]] std::size_t used_in_this_turn() const;
    /// Tells all stores whether the memory is full.
    void update_limit() noexcept;
    /// Returns a value that differs after nearly all changes of the objects' sizes.
    [[nodiscard]] std::pair<std::uint64_t, std::size_t> revision() const noexcept;
    /// Returns the time at which the next pass begins; a past time during a pass.
    [[nodiscard]] net::monotonic_time due() const noexcept;
    /// Returns the object's size.
    std::size_t count(account& owner, const stored_object& object, std::uint64_t cluster_time);
    void end_pass(net::monotonic_time now);

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    const gc_options& options_;
    std::size_t memory_max_;
    std::size_t objects_share_;
    std::function<std::size_t()> gauge_;
    mutable std::size_t gauge_reading_ = 0;
    mutable net::monotonic_time gauge_read_at_ = net::no_deadline;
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
    std::size_t expired_bytes_ = 0;
    bool counts_expired_ = false;
    net::monotonic_time overdue_until_{};

    std::function<std::string()> obstacle_;
    net::monotonic_time pressed_until_{};

    /// One bit for each kind of pressure of which the shards have been told.
    int pressure_ = 0;

    /// The sum of the sizes in all accounts, in bytes.
    std::size_t tracked_bytes_ = 0;
    /// The figures of the whole node. Only its own census has them.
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
    /// The size of this shard's removed objects at the last serve(). The census of the node has their sum.
    std::size_t removed_bytes_ = 0;
    std::size_t removed_bytes_of_node_ = 0;
    /// Begins with `own_`. The others belong to the shards of keyspaces.
    std::vector<account*> accounts_;
    /// The census of the node, which may be this one, and the account there.
    memory_census* root_ = this;
    std::optional<account> at_root_;

    /// Declared last, since its constructor uses the other members.
    account own_{*this, objects_};
};

} // namespace phoenix::replication
