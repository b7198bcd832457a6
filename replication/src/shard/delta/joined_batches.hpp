// The batches that a node has joined: a version vector, and a log that keeps the latest batches for lagging peers.
// The batches of an origin are joined in order and without gaps, so the vector needs only one number per origin.
// Not thread-safe.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/dot_vector.hpp>

#include "shard/delta/batch_log.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// An observer that is called for each batch that a node has joined or made.
class batch_observer {
public:
    virtual ~batch_observer() = default;

    virtual void batch_joined(const crdt::replica_id& origin, const logged_batch& batch) noexcept = 0;
};

/// The only call from the path of a batch to shard/rejoin/rejoiner.hpp. The steady state never makes it.
class rare_cases {
public:
    virtual ~rare_cases() = default;

    /// Records that joining a batch has failed after these objects had changed. Other nodes must get the changes even
    /// if the batch never arrives intact.
    virtual void batch_partly_joined(net::monotonic_time now, const crdt::replica_id& sender,
                                     const batch_vector::entry& batch,
                                     const std::vector<std::size_t>& changed) = 0;
};

struct joined_batches {
    joined_batches(std::size_t bytes_max, std::size_t batches_max,
                   std::size_t samples = batch_log::samples_max) noexcept
        : log(bytes_max, batches_max, samples) {}

    /// Adds a batch that was joined, or one that this node has made. Returns its size.
    std::size_t append(const crdt::replica_id& origin, logged_batch&& batch) {
        const std::uint64_t joined = vector.at(origin);
        PHOENIX_ASSERT(batch.first <= joined + 1 && joined < batch.last,
                       "a batch follows the earlier ones of its origin without a gap", joined, batch.first,
                       batch.last);
        for (const codec::frame& each : batch.frames) {
            batch.bytes += each.bytes().size();
        }
        batch.bytes += batch.large != nullptr ? batch.large->bytes() : 0;
        // The vector advances first. If logging then throws, the batch is only missing from the log, which may cost a
        // state transfer. In the reverse order, two batches could get the same number, and data would be lost.
        vector.advance(origin, batch.last);
        if (observer != nullptr) {
            observer->batch_joined(origin, batch);
        }
        const std::size_t bytes = batch.bytes;
        log.append(origin, std::move(batch));
        return bytes;
    }

    /// Counts a batch as joined without keeping it. Peers that lack it get a state transfer.
    void skip_log(const crdt::replica_id& origin, std::uint64_t last) { vector.advance(origin, last); }

    /// Must be called once a batch counts as joined, with its fields of the same names.
    void add_dots(const crdt::replica_id& origin, std::uint64_t last_dot, const crdt::dot_vector& restored) {
        dots.advance(origin, last_dot);
        if (!restored.empty()) [[unlikely]] {
            dots.merge(restored);
        }
    }

    tracked_vector vector;
    /// The *joined dots*. The objects have seen each of them, unless it was removed. They rise only after `vector`.
    crdt::dot_vector dots;
    batch_log log;
    batch_observer* observer = nullptr;
    /// Set before the first batch.
    rare_cases* rare = nullptr;
};

} // namespace phoenix::replication
