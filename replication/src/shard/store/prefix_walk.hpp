// Visits the objects of one type whose keys begin with a prefix, in steps between which the table may change.
//
//   prefix_walk walk = prefix_walk::ascending(type, "cart:");
//   std::size_t budget = 4096;                              // in each turn, until walk.is_done()
//   while (const stored_object* const object = walk.next(table, budget)) { ... }
//
// An object that exists during the whole walk is visited exactly once. Removed and expired objects are visited, too.
// Not thread-safe.
#pragma once

#include "shard/store/key_order.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication {

class prefix_walk {
public:
    /// Follows the type's key_order from the first key above `after`. The first such walk builds that order.
    [[nodiscard]] static prefix_walk ascending(const object_type& type, std::string prefix,
                                               std::optional<std::string> after = std::nullopt);

    /// Examines all objects by index, and so needs no key_order. `type` is null for all types.
    [[nodiscard]] static prefix_walk by_index(const object_type* type, std::string prefix = {});

    /// Walks by index if the prefix is empty, since a key_order would then exclude no object of the type.
    [[nodiscard]] static prefix_walk in_any_order(const object_type& type, std::string prefix);

    /// Visits only the object with this key.
    [[nodiscard]] static prefix_walk single(const object_type& type, std::string key);

    /// Returns the next object, and subtracts its steps from `budget`. Returns null if that is spent, or at the end.
    [[nodiscard]] const stored_object* next(const object_table& table, std::size_t& budget);

    [[nodiscard]] bool is_done() const noexcept { return is_done_; }

    /// True if the walk would no longer visit an object with this index and key.
    [[nodiscard]] bool has_passed(std::size_t index, std::string_view key) const noexcept {
        return is_done_ || (order_ == order::by_index ? index < index_ : after_ && key <= *after_);
    }

    /// The argument with which ascending() would continue this walk.
    [[nodiscard]] const std::optional<std::string>& after() const noexcept { return after_; }

private:
    enum class order : std::uint8_t { by_index, by_key, single };

    prefix_walk() = default;

    [[nodiscard]] const stored_object* next_by_key(const object_table& table, std::size_t& budget);
    [[nodiscard]] const stored_object* next_by_index(const object_table& table, std::size_t& budget);

    const object_type* type_ = nullptr;
    std::string prefix_;
    order order_ = order::by_index;
    bool is_done_ = false;
    std::size_t index_ = 0;
    /// Invariant: not below `prefix_`.
    std::optional<std::string> after_;
    /// The position at which `after_` was found. It saves a search if the key is still there.
    key_order::position hint_;
};

} // namespace phoenix::replication
