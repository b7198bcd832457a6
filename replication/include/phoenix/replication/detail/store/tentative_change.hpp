// A local change of an object whose type is still sent and stored in its previous version.
//
//   tentative_change trial(objects, logs, object);
//   ...                                             // change the object
//   trial.commit();
//
// If that version cannot express the change, other nodes would hold another value under the same dot. So such a change
// is undone. A CRDT has no inverse operations, so its state is rebuilt from an earlier copy and the deltas since. The
// copy of a large object is renewed only once these deltas outweigh it, which keeps the average cost of a change in
// proportion to its delta.
#pragma once

#include <phoenix/replication/detail/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

namespace phoenix::replication {

class object_store;

class undo_logs {
public:
    /// Records that `delta` was joined into an object whose last change had the number `before`.
    void add(const stored_object& object, std::uint64_t before, std::span<const std::byte> delta);

    void erase(const stored_object& object) noexcept;
    void clear() noexcept;

private:
    friend class tentative_change;

    struct log {
        /// An encoded state and deltas. Their join is the object's state as of change number `changed`.
        std::vector<std::vector<std::byte>> parts;
        std::size_t delta_bytes = 0;
        std::uint64_t changed = 0;
    };

    /// By the index of the object.
    std::map<std::size_t, log> logs_;
};

class tentative_change {
public:
    /// Precondition: the object's type has a conversion.
    tentative_change(object_store& objects, undo_logs& logs, stored_object& object);
    tentative_change(const tentative_change&) = delete;
    tentative_change& operator=(const tentative_change&) = delete;

    /// Without commit(), keeps or undoes the part of the change that was made before an exception.
    ~tentative_change();

    /// Keeps the change, or undoes it and throws errc::unsupported_type.
    void commit();

private:
    /// Returns false if the change was undone.
    bool end();

    object_store& objects_;
    undo_logs& logs_;
    stored_object& object_;
    undo_logs::log before_;
    /// The pending delta before the change; null after end().
    std::unique_ptr<object_delta> earlier_;
};

} // namespace phoenix::replication
