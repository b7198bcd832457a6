// A bounded log of all nodes' latest batches, kept for peers that lack them. Batches are kept as encoded frames, which
// are forwarded unchanged. When the log exceeds a limit, it evicts the oldest batches, even if a peer still needs them.
// The newest batch is exempt from that. trim() evicts batches that no peer needs, even before a limit is reached.
// Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/large_batch.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication {

struct logged_batch {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    batch_frames frames;
    std::size_t bytes = 0;
    net::monotonic_time arrived{};
    /// Id of the peer that delivered the batch; this node's own id if the batch was made here or restored from disk.
    node_id from_node = 0;
    /// If not null, the batch makes its frames on demand, and `frames` is empty.
    std::shared_ptr<large_batch> large = {};
    /// Number of deltas: one for each object that the batch changes.
    std::uint64_t changes = 1;
    /// True if the batch's timestamp was too far ahead when it arrived. A restart must not adopt it either.
    bool is_stamp_refused = false;
    /// The total size of the origin's earlier batches, and the number of their changes, counted from an arbitrary
    /// point. Set by batch_log::append().
    std::uint64_t offset = 0;
    std::uint64_t earlier_changes = 0;
};

class batch_log {
public:
    batch_log(std::size_t bytes_max, std::size_t batches_max, std::size_t samples = samples_max) noexcept
        : bytes_max_(bytes_max), batches_max_(batches_max), samples_kept_(samples) {}

    /// Evicts batches until the log is within the new limits.
    void set_limits(std::size_t bytes_max, std::size_t batches_max);

    /// Appends a batch. Its number must exceed that of every logged batch from the same origin. Gaps are allowed.
    void append(const crdt::replica_id& origin, logged_batch&& batch);

    /// Returns the entry that contains the batch with this number; null if there is none. An entry is a
    /// batch, or an atomic batch (batch_builder.hpp). The result is valid until the next append() or trim().
    [[nodiscard]] const logged_batch* find(const crdt::replica_id& origin, std::uint64_t number) const;

    struct tail {
        std::uint64_t bytes = 0;
        /// The arrival time of the first batch.
        net::monotonic_time oldest{};
        std::uint64_t changes = 0;
    };

    /// Describes the logged batches of `origin` whose numbers are above `number`, in logarithmic time. Returns nothing
    /// if there are none.
    [[nodiscard]] std::optional<tail> after(const crdt::replica_id& origin, std::uint64_t number) const;

    /// Returns the arrival time of an evicted batch of `origin` whose number is above `number`: of the oldest one that
    /// the log remembers, if any. The log remembers each origin's last batch of each second. Above `samples` in
    /// all, it forgets every second one, so older times are less precise.
    [[nodiscard]] std::optional<net::monotonic_time> evicted_after(const crdt::replica_id& origin,
                                                                   std::uint64_t number) const;

    /// Returns a lower bound for the number of changes in the evicted batches of `origin` whose numbers are above
    /// `number`.
    [[nodiscard]] std::uint64_t evicted_changes_after(const crdt::replica_id& origin,
                                                      std::uint64_t number) const;

    /// Evicts the oldest batch repeatedly, as long as the log is larger than `bytes_kept` and
    /// `is_unneeded(origin, last number)` returns true for that batch.
    template <class Predicate>
    void trim(std::size_t bytes_kept, Predicate is_unneeded) {
        while (bytes_ > bytes_kept &&
               is_unneeded(arrivals_.front(), by_origin_.at(arrivals_.front()).front().last)) {
            evict_oldest();
        }
    }

    /// Erases all traces of the origins that `has` has retired.
    void erase_retired(const batch_vector& has);

    /// The batches of each origin that has any, in ascending order.
    [[nodiscard]] const std::map<crdt::replica_id, std::deque<logged_batch>>& by_origin() const noexcept {
        return by_origin_;
    }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    [[nodiscard]] std::size_t batches() const noexcept { return arrivals_.size(); }

    [[nodiscard]] std::uint64_t evicted() const noexcept { return evicted_; }

    static constexpr std::size_t samples_max = 4096;

private:
    struct evicted_sample {
        crdt::replica_id origin;
        std::uint64_t last;
        net::monotonic_time arrived;
        /// The first evicted batch of the same second, and the number of changes in the batches from `first` to `last`.
        std::uint64_t first;
        std::uint64_t changes;
    };

    void remember(const evicted_sample& latest);
    /// Drops every second sample of each origin, and keeps the latest.
    void thin_samples();
    void enforce_limits();
    void evict_oldest();
    void check() const noexcept;

    std::map<crdt::replica_id, std::deque<logged_batch>> by_origin_;
    std::deque<crdt::replica_id> arrivals_;
    std::deque<evicted_sample> samples_;
    std::size_t bytes_max_;
    std::size_t batches_max_;
    std::size_t samples_kept_;
    std::size_t bytes_ = 0;
    std::uint64_t evicted_ = 0;
};

} // namespace phoenix::replication
