// The version in which a node writes each type: the previous one until its upgrade is finalized.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstdint>
#include <functional>
#include <vector>

namespace phoenix::replication {

class wire_versions {
public:
    /// `types` must outlive this object.
    explicit wire_versions(const type_registry& types) noexcept : types_(types) {}

    /// Returns a member of the cluster that does not know the type with this id; 0 if all know it.
    using member_search = std::function<node_id(std::uint64_t type_id)>;

    using type_filter = std::function<bool(const object_type&)>;

    /// Selects the version of each type. `is_pending` is asked for those that have a previous version. Returns true
    /// if a type has switched to its latest version.
    bool select(const member_search& find_without, const type_filter& is_pending);

    [[nodiscard]] std::uint64_t id_of(const object_type& type) const noexcept {
        const limited_type* const limited = is_any_limited() ? find(type) : nullptr;
        return limited != nullptr ? limited->id : type.id();
    }

    /// Returns a member that does not know the selected version of the type; 0 if all members know it. Objects of this
    /// type cannot be changed as long as there is such a member.
    [[nodiscard]] node_id unknown_to(const object_type& type) const noexcept {
        const limited_type* const limited = find(type);
        return limited != nullptr ? limited->unknown_to : node_id();
    }

    [[nodiscard]] bool is_any_limited() const noexcept { return !limited_.empty(); }

private:
    /// A type whose latest version is not finalized, or not known to all members.
    struct limited_type {
        const object_type* type;
        std::uint64_t id;
        node_id unknown_to;
    };

    /// Returns null if the type is not limited.
    [[nodiscard]] const limited_type* find(const object_type& type) const noexcept;

    const type_registry& types_;
    std::vector<limited_type> limited_;
};

} // namespace phoenix::replication
