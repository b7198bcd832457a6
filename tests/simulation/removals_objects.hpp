// The objects of the scenario `removals`. Each of them holds a set of *units*, one for each write.
//
// A unit is an element, a key or a value. In a counter, unit i is the amount 4^i, so that a unit that counts twice shows.
#pragma once

#include <phoenix/replication/object.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>

namespace phoenix::simulation::removals {

/// Bit i stands for unit i.
using unit_set = std::uint32_t;

inline constexpr std::size_t units_max = 20;
inline constexpr std::uint64_t no_deadline = std::numeric_limits<std::uint64_t>::max();

enum class object_kind : std::uint8_t {
    counter,
    set,
    value,
    map,
    counter_map,
    nested_map,
    rw_set,
    lww_map,
    resettable,
    session, ///< a set that has a deadline from its first write on
};

inline constexpr std::size_t object_kinds = 10;

/// Returns a text such as "{0 3}".
[[nodiscard]] std::string text_of(unit_set units);

[[nodiscard]] const char* name_of(object_kind kind);

/// True if units replace each other, and readers see only one of the concurrent ones.
[[nodiscard]] bool has_registers(object_kind kind);

/// Returns the units that are removed together with `unit`, since they share its register or its counter.
[[nodiscard]] unit_set slot_of(object_kind kind, std::size_t unit);

[[nodiscard]] replication::type_registry object_types();

/// The content of an object, even if its deadline has passed.
struct reading {
    unit_set shown = 0;
    /// False if a count is not a sum of different units.
    bool is_valid = true;
    std::uint64_t deadline = no_deadline;
};

/// Adds the units of a state to `found`.
void show(const replication::counter& state, reading& found);
void show(const replication::set<std::string>& state, reading& found);
void show(const replication::value<std::string>& state, reading& found);
void show(const replication::map<std::string, std::string>& state, reading& found);

/// An object in one copy of a shard. The changes throw like replication::object::update().
struct object_handle {
    /// Returns a number that differs after each change of the object.
    [[nodiscard]] std::uint64_t version() const;
    [[nodiscard]] reading read() const;

    void add(std::size_t unit) const;
    /// Removes the slot of a unit. Precondition: the kind is not `resettable`, which can be removed only as a whole.
    void remove(std::size_t unit) const;
    void remove_all() const;
    /// Precondition: the kind is `session`.
    void expire_at(std::uint64_t time) const;

    replication::object_store& objects;
    replication::change_feed& changes;
    object_kind kind;
    const std::string& key;
};

} // namespace phoenix::simulation::removals
