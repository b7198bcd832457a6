// The versions of this node's types that a peer can read.
//
//   const readable_types theirs(objects.types(), capabilities.types);
//   if (theirs.needs_other_version(entry.type)) { ... }       // the peer would skip this entry of a batch
//   object_store::write_state(object, theirs.version_of(object.type()), out);
#pragma once

#include <phoenix/replication/shard/store/type_registry.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::replication {

class readable_types {
public:
    readable_types() = default;

    /// `ids` lists all type versions that the peer can read, in ascending order. It is empty if they are unknown.
    readable_types(const type_registry& own, const std::vector<std::uint64_t>& ids);

    /// True if the peer cannot read the version with this id, but can read another version of the same type.
    [[nodiscard]] bool needs_other_version(std::uint64_t id) const noexcept;

    /// Returns the id of the latest version that the peer can read. If it can read none, returns type.id().
    [[nodiscard]] std::uint64_t version_of(const object_type& type) const noexcept;

    /// True if, for each type, the peer can read either all versions or none.
    [[nodiscard]] bool empty() const noexcept { return partly_.empty(); }

private:
    struct row {
        const object_type* type;
        /// The only version that the peer can read.
        std::uint64_t id;
    };

    std::vector<row> partly_;
};

} // namespace phoenix::replication
