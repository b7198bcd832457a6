// The objects of one type in a table, in the order of their keys.
//
// The order holds the objects' indices in sorted chunks, and reads the keys from the objects. It is built in steps, by
// ascending index. The table reports each creation and erasure, also between these steps. Removed objects stay in the
// order until they are erased. Read it with a prefix_walk. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_table.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class key_order {
public:
    /// The memory for one object: its index, and its share of the spare capacity.
    static constexpr std::size_t object_bytes = 6;

    /// After any creation or erasure, a position may refer to another object, or to none.
    struct position {
        std::size_t chunk = 0;
        std::size_t offset = 0;
    };

    key_order(const object_table& table, const object_type& type) noexcept : table_(&table), type_(&type) {}

    [[nodiscard]] const object_type& type() const noexcept { return *type_; }

    /// Takes up to `budget` steps, and subtracts their number. Returns true once the order has all objects.
    [[nodiscard]] bool build(std::size_t& budget);

    /// These two ignore objects of other types. Call erasing() while the object is still in the table.
    void created(const stored_object& object) noexcept;
    void erasing(const stored_object& object) noexcept;

    /// Returns the position of the first object whose key is not below `key`.
    [[nodiscard]] position lower_bound(std::string_view key) const noexcept;

    /// Precondition: `from` refers to an object.
    [[nodiscard]] position next(position from) const noexcept;

    /// Returns null if the position refers to no object.
    [[nodiscard]] const stored_object* find_at(position place) const noexcept;

private:
    using chunk = std::vector<std::uint32_t>;

    [[nodiscard]] bool covers(const stored_object& object) const noexcept {
        return &object.type() == type_ && object.index() < built_below_;
    }

    /// Leaves the order as it is if it throws.
    void insert(const stored_object& object);
    void erase(const stored_object& object);
    /// Joins the chunk with the next one if both are small. Returns true in that case.
    bool try_merge(std::size_t first);
    /// The table cannot fail for lack of memory here, so the order is left to the next build().
    void start_over() noexcept;

    const object_table* table_;
    const object_type* type_;
    /// Invariant: no chunk is empty, and together they hold exactly the objects for which covers() is true.
    std::vector<chunk> chunks_;
    /// `no_index` once the order is built.
    std::size_t built_below_ = 0;
};

} // namespace phoenix::replication
