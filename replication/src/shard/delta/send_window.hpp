// The batches that were sent on a link and are not acknowledged yet. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

namespace phoenix::replication {

class send_window {
public:
    /// Adds a batch or an atomic batch. `last` is the number of the last batch.
    void sent(const crdt::replica_id& origin, std::uint64_t last, std::size_t bytes);

    /// Drops the batches that `has` covers. Returns true if there were any.
    bool confirm(const batch_vector& has);

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    [[nodiscard]] std::size_t batches() const noexcept { return batches_; }

    [[nodiscard]] bool empty() const noexcept { return by_origin_.empty(); }

    [[nodiscard]] bool has_any_of(const crdt::replica_id& origin) const {
        return by_origin_.contains(origin);
    }

private:
    void check() const noexcept;

    struct flight {
        std::uint64_t last;
        std::size_t bytes;
    };

    using flights = std::map<crdt::replica_id, std::deque<flight>>;

    flights by_origin_;
    /// The last map node that became empty. It is reused, to save an allocation for each batch.
    flights::node_type spare_;
    std::size_t batches_ = 0;
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication
