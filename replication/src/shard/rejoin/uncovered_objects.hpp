// Objects with changes that arrived without their batches. There are three causes: transferred objects contain more
// changes than the transfer's version vector covers, a transfer is interrupted, or joining a batch fails midway. The
// missing batches normally follow. But if only one node had these batches and that node has died, no other node would
// ever get the changes. So if the batches do not arrive in time, this node publishes the changes: it sends them in a
// batch of its own.
//
// A transfer may bring new changes even though this node already has all batches that the sender has reported. Such
// changes belong to no batch, so this node publishes them at once.
//
// Publishing sends whole objects, with their watermarks as tombstones (shard/delta/watermarks.hpp). Objects keep that of an
// interrupted transfer until its batches have arrived, or until the changed objects are published. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/progress/peer_link.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::replication {

class uncovered_objects {
public:
    explicit uncovered_objects(delta_context& context) noexcept : context_(context) {}

    /// Returns a list of store indexes. The caller appends each object that a transfer from this peer has changed.
    [[nodiscard]] std::vector<std::size_t>& changed_by(const peer_link& from) noexcept;

    void add(std::span<const std::size_t> indices);

    /// Adds an object whose change is in these batches. Precondition: a call of cover_by() is pending, or will follow.
    void add(std::size_t index, const batch_vector& has);

    [[nodiscard]] bool is_empty() const noexcept { return indices_.empty() && unnumbered_.empty(); }

    /// The batch with the most recently published objects, or the first such batch if the objects filled several.
    [[nodiscard]] const batch_vector& last_batch() const noexcept { return last_batch_; }

    /// Records that the batches in `has` contain all changes of the tracked objects.
    void cover_by(const batch_vector& has, net::monotonic_time now);

    /// Makes serve() publish the objects without waiting for their batches. Has an effect at most once per timeout.
    void stop_waiting(net::monotonic_time now) noexcept;

    /// Batches that contain all changes of the tracked objects.
    [[nodiscard]] const batch_vector& covered_by() const noexcept { return covered_by_; }

    /// Stops tracking the objects if batches with their changes have arrived. Otherwise, publishes the objects after a
    /// timeout. `is_receiving` is true during a transfer to this node, and `is_under_way` is true until the peers have
    /// last_batch(). Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now, bool is_receiving, bool is_under_way);

    /// Publishes some objects, unless batches with their changes have arrived. Returns true if no objects remain.
    bool publish_some(bool is_receiving);

    /// True if all changes of the tracked objects are in batches that the peer is known to have. Set `is_fed_elsewhere`
    /// while another peer transfers state to this node. Until that transfer ends, this node does not know which batches
    /// contain the transferred changes.
    [[nodiscard]] bool is_held_by(const peer_link& peer, bool is_fed_elsewhere) const;

    /// True if publishing is unnecessary, because a peer that is not stopping has all changes of the tracked objects.
    [[nodiscard]] bool is_elsewhere() const;

private:
    /// Removes objects from the end of `indices`, and publishes them. Stops after delta_options::batch_changes_max
    /// objects, or after about as many bytes as fit into the send window of a link.
    void publish_some(std::vector<std::size_t>& indices);
    /// Publishes an object. Returns the number of bytes published.
    std::size_t publish(std::size_t index);
    void drop(bool is_receiving);
    void check(bool is_receiving) const noexcept;

    delta_context& context_;
    std::vector<std::size_t> indices_;
    /// The size of `indices_` when duplicates were last removed.
    std::size_t distinct_ = 0;
    batch_vector last_batch_;
    /// Batches that contain all changes of the objects in `indices_`.
    batch_vector covered_by_;
    net::monotonic_time publish_due_ = net::no_deadline;
    /// stop_waiting() does nothing before this time.
    net::monotonic_time waits_until_{};
    /// Objects with changes that no batch contains: a faulty peer has transferred changes that are in none of its
    /// reported batches.
    std::vector<std::size_t> unnumbered_;
};

} // namespace phoenix::replication
