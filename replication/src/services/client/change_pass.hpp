// One pass over the objects that have changed since a given change. The store may change between its steps.
//
//   change_pass pass(source, covered);
//   while (!pass.is_done()) {
//       if (const stored_object* object = pass.next(budget)) { ... }
//   }
//   covered = pass.last_change();
//
// Objects that are created later are left to the next pass, so that this one ends even if the store keeps growing.
#pragma once

#include "services/client/topic_walk.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

class change_pass {
public:
    /// Visits the objects with a change after `covered`. `source` must outlive the pass.
    change_pass(const copy_source& source, std::uint64_t covered);
    /// Visits all objects of these topics, and no others.
    change_pass(const copy_source& source, const topic_set& topics);

    /// Returns the next object; null if this step has found none. Walks over topics subtract their work from `budget`.
    [[nodiscard]] const stored_object* next(std::size_t& budget);

    /// Makes next() return its last object again, unless that is erased first.
    void repeat() noexcept { --position_; }

    [[nodiscard]] bool is_done() const noexcept { return is_done_; }

    /// The last change before the pass. Once the pass is done, the visited objects contain all changes up to it.
    [[nodiscard]] std::uint64_t last_change() const noexcept { return last_change_; }

private:
    [[nodiscard]] std::size_t next_index() noexcept;

    const object_store* objects_;
    std::uint64_t covered_ = 0;
    std::uint64_t last_change_ = objects_->changes();
    /// The number of indices of the store before the pass.
    std::size_t end_ = objects_->indices();
    /// The indices to visit; nothing if the store is searched. A pass over topics takes one at a time from `topics_`.
    std::optional<std::vector<std::uint32_t>> indices_;
    /// The next element of `indices_`, or the index at which the search continues.
    std::size_t position_ = 0;
    std::optional<topic_walk> topics_;
    bool is_done_ = false;
};

} // namespace phoenix::replication
