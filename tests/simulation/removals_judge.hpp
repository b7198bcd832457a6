// Makes the writes of the scenario `removals`, and judges each state through which a copy of a shard passes.
//
// A copy *has had* a write if it has made it, has shown it, or has its batch. It *has seen the removal* of a unit if it
// has made that removal, has its batch, or has had the unit and then lacked it. A copy must never
// - show a unit whose removal it has seen,
// - lack a unit that it has had, unless some node has removed it, or the object's deadline has passed,
// - count a unit twice, or
// - show a unit of a session without a deadline.
//
// A crash ends a copy. The next one is judged by the batches that it restores. There are two exceptions:
// - A register shows only one of its concurrent values. It may show an overwritten one again, until the write that has
//   replaced that one arrives. Such a read is merely stale.
// - A unit whose removal is on its way may lack its deadline (tests/models/watermarks.py, "Limits of the rules").
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/sim/random.hpp>

#include "base/batch_vector.hpp"
#include "removals_objects.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace phoenix::simulation::removals {

/// One node's copy of a shard. Valid until the world goes on.
struct shard_copy {
    /// 0 for the ordinary objects.
    std::size_t shard;
    replication::object_store& objects;
    replication::change_feed& changes;
    const replication::batch_vector& joined;
};

/// Names a difference between the copies of a shard, or garbage in one of them; empty if there is none.
[[nodiscard]] std::string compare_at_rest(const std::vector<shard_copy>& copies);

/// The judge's record of one copy. Each copy begins with an empty one.
struct copy_history {
    struct object {
        unit_set had = 0;
        unit_set gone = 0;
        reading last = {};
        std::uint64_t version = 0;
    };

    std::vector<object> objects;
    /// The indices of the writes whose batches the copy lacks, and the first index that was not examined yet.
    std::vector<std::size_t> awaited;
    std::size_t examined = 0;
    /// The indices of its own writes that are in no batch yet.
    std::vector<std::size_t> unbatched;
    /// The store's number of changes and the vector, at the last look.
    std::uint64_t changes = 0;
    replication::batch_vector joined;
};

class judge {
public:
    /// `prefixes` has the beginning of the keys for each shard. note(text) gets the story of each write and failure.
    judge(std::uint64_t seed, std::vector<std::string> prefixes,
          std::function<void(const std::string&)> note);

    /// Makes a random change. Throws if the node refuses it.
    void write(const shard_copy& copy, copy_history& history);

    /// Judges the objects that have changed. Call this after each event. Returns true if objects have arrived without
    /// their batches, as in the middle of a transfer.
    bool look(const shard_copy& copy, copy_history& history);

    /// Judges all objects, since garbage collection does not count as a change.
    void inspect(const shard_copy& copy, copy_history& history);

    /// The first violation; empty if there was none.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    [[nodiscard]] std::uint64_t writes() const noexcept { return writes_.size(); }

    [[nodiscard]] std::uint64_t reads() const noexcept { return reads_; }

private:
    struct object_record {
        object_kind kind;
        std::size_t shard;
        std::string key;
        std::size_t units = 0;
        /// The units that any node may have removed.
        unit_set removed = 0;
        /// The earliest deadline that it ever had.
        std::uint64_t deadline = no_deadline;
    };

    struct write_record {
        std::size_t object;
        crdt::replica_id origin;
        unit_set added = 0;
        unit_set removed = 0;
        /// A batch of `origin` that is no earlier than that of the write; 0 while there is none.
        std::uint64_t batch = 0;
    };

    [[nodiscard]] std::size_t create(object_kind kind, std::size_t shard);
    [[nodiscard]] std::size_t choose_object(std::size_t shard);
    /// A tombstone waits only for members, so it need not beat a write of a node that has yet to join.
    [[nodiscard]] unit_set find_units_of_known_writers(const shard_copy& copy, std::size_t object) const;
    void change(const shard_copy& copy, const object_handle& target, write_record& made);
    void change_session(const object_handle& target, write_record& made);
    void set_deadline(const object_handle& target, object_record& object);
    /// Adds the writes whose batches the copy has to its history.
    void follow_batches(const shard_copy& copy, copy_history& history);
    void judge_objects(const shard_copy& copy, copy_history& history, bool reads_all);
    void judge_object(const shard_copy& copy, std::size_t index, copy_history::object& known);
    void fail(const shard_copy& copy, std::size_t index, unit_set units, const std::string& fault);
    [[nodiscard]] std::string describe(const write_record& made) const;

    net::sim::random_source random_;
    const std::vector<std::string> prefixes_;
    const std::function<void(const std::string&)> note_;
    std::vector<object_record> objects_;
    /// For each shard, the indices of the objects that get most writes.
    std::vector<std::vector<std::size_t>> busy_;
    std::vector<write_record> writes_;
    std::uint64_t reads_ = 0;
    std::string failure_;
};

} // namespace phoenix::simulation::removals
