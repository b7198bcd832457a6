// The versions of this node's types that a peer can read.
//
//   const readable_types theirs(objects, capabilities.types);
//   if (theirs.needs_other_version(entry.type)) { ... }       // the peer would skip this entry of a batch
//   object_store::write_state(object, theirs.version_of(object.type()), out);
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::replication {

class readable_types {
public:
    readable_types() = default;

    /// `ids` lists all type versions that the peer can read, in ascending order. It is empty if they are unknown.
    /// `own` must outlive this object.
    readable_types(const object_store& own, const std::vector<std::uint64_t>& ids);

    /// True if the peer cannot read the version with this id, but can read another version of the same type.
    [[nodiscard]] bool needs_other_version(std::uint64_t id) const noexcept;

    /// Returns the id of the version that the store has selected, unless the peer can read only another one.
    [[nodiscard]] std::uint64_t version_of(const object_type& type) const noexcept;

    /// True if, for each type, the peer can read either all versions or none.
    [[nodiscard]] bool empty() const noexcept { return partly_.empty(); }

private:
    struct row {
        const object_type* type;
        /// The only version that the peer can read.
        std::uint64_t id;
    };

    const object_store* own_ = nullptr;
    std::vector<row> partly_;
};

} // namespace phoenix::replication
