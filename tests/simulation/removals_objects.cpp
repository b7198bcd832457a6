#include "removals_objects.hpp"

#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/crdt/rw_set.hpp>

#include <array>
#include <bit>
#include <type_traits>

namespace phoenix::simulation::removals {

namespace {

using replication::counter;
using text_set = replication::set<std::string>;
using text_value = replication::value<std::string>;
using text_map = replication::map<std::string, std::string>;
using counter_map = replication::map<std::string, counter>;
using nested_map = replication::map<std::string, replication::map<std::string, text_set>>;
using strict_set = crdt::rw_set<std::string>;
using stamped_map = crdt::lww_map<std::string, std::string>;
using summary = crdt::resettable<crdt::grow_set<std::string>>;

/// The number of keys over which a map spreads its units.
constexpr std::size_t map_keys = 3;

/// Returns visit(std::type_identity<T>()) for the type of a kind.
template <class Visitor>
auto with_type(object_kind kind, Visitor visit) {
    switch (kind) {
    case object_kind::counter:
        return visit(std::type_identity<counter>());
    case object_kind::value:
        return visit(std::type_identity<text_value>());
    case object_kind::map:
        return visit(std::type_identity<text_map>());
    case object_kind::counter_map:
        return visit(std::type_identity<counter_map>());
    case object_kind::nested_map:
        return visit(std::type_identity<nested_map>());
    case object_kind::rw_set:
        return visit(std::type_identity<strict_set>());
    case object_kind::lww_map:
        return visit(std::type_identity<stamped_map>());
    case object_kind::resettable:
        return visit(std::type_identity<summary>());
    case object_kind::set:
    case object_kind::session:
        break;
    }
    return visit(std::type_identity<text_set>());
}

template <class T>
[[nodiscard]] replication::object<T> open_as(const object_handle& target) {
    return {target.objects, target.changes, target.key};
}

void show_text(const std::string& unit, reading& found) {
    found.shown |= unit_set{1} << std::stoul(unit);
}

void show_count(std::int64_t count, reading& found) {
    for (std::size_t unit = 0; unit < units_max; ++unit, count >>= 2) {
        found.shown |= static_cast<unit_set>(count & 1) << unit;
        found.is_valid = found.is_valid && (count & 2) == 0;
    }
    found.is_valid = found.is_valid && count == 0;
}

template <class T>
void show_state(const T& state, reading& found) {
    if constexpr (std::is_same_v<T, counter>) {
        show_count(state.value(), found);
    } else if constexpr (std::is_same_v<T, text_value>) {
        if (!state.empty()) {
            show_text(*state.get(), found);
        }
    } else if constexpr (std::is_same_v<T, summary>) {
        show_state(state.value(), found);
    } else if constexpr (std::is_same_v<T, text_map> || std::is_same_v<T, stamped_map>) {
        for (const auto& [key, unit] : state) {
            show_text(unit, found);
        }
    } else if constexpr (std::is_same_v<T, counter_map>) {
        for (const auto& [key, count] : state) {
            show_count(count.value(), found);
        }
    } else if constexpr (std::is_same_v<T, nested_map>) {
        for (const auto& [outer_key, inner] : state) {
            for (const auto& [inner_key, elements] : inner) {
                show_state(elements, found);
            }
        }
    } else {
        for (const std::string& unit : state) {
            show_text(unit, found);
        }
    }
}

} // namespace

std::string text_of(unit_set units) {
    std::string text;
    for (; units != 0; units &= units - 1) {
        text += (text.empty() ? "" : " ") + std::to_string(std::countr_zero(units));
    }
    return "{" + text + "}";
}

const char* name_of(object_kind kind) {
    constexpr std::array<const char*, object_kinds> names{"counter",     "set",        "value",  "map",
                                                          "counter_map", "nested_map", "rw_set", "lww_map",
                                                          "resettable",  "session"};
    return names.at(static_cast<std::size_t>(kind));
}

bool has_registers(object_kind kind) {
    return kind == object_kind::value || kind == object_kind::map;
}

unit_set slot_of(object_kind kind, std::size_t unit) {
    std::size_t period = units_max;
    if (kind == object_kind::counter || kind == object_kind::value) {
        period = 1;
    } else if (kind == object_kind::map || kind == object_kind::counter_map) {
        period = map_keys;
    } else if (kind == object_kind::nested_map) {
        period = 2 * map_keys;
    }
    unit_set slot = 0;
    for (std::size_t each = unit % period; each < units_max; each += period) {
        slot |= unit_set{1} << each;
    }
    return slot;
}

replication::type_registry object_types() {
    replication::type_registry types;
    for (std::size_t index = 0; index < object_kinds; ++index) {
        if (const auto kind = static_cast<object_kind>(index); kind != object_kind::session) {
            with_type(kind, [&]<class T>(std::type_identity<T>) { types.add<T>(name_of(kind)); });
        }
    }
    return types;
}

void show(const counter& state, reading& found) {
    show_state(state, found);
}

void show(const text_set& state, reading& found) {
    show_state(state, found);
}

void show(const text_value& state, reading& found) {
    show_state(state, found);
}

void show(const text_map& state, reading& found) {
    show_state(state, found);
}

std::uint64_t object_handle::version() const {
    const replication::stored_object* const found = with_type(kind, [this]<class T>(std::type_identity<T>) {
        return objects.find_object(objects.types().at<replication::stored_type<T>>(), key);
    });
    return found != nullptr ? found->changed() : 0;
}

reading object_handle::read() const {
    reading found;
    with_type(kind, [this, &found]<class T>(std::type_identity<T>) {
        using stored = replication::stored_type<T>;
        const stored& state = objects.read<stored>(key);
        if constexpr (replication::expirable<stored>) {
            show_state(state.value(), found);
            found.deadline = state.deadline();
        } else {
            show_state(state, found);
        }
    });
    return found;
}

void object_handle::add(std::size_t unit) const {
    const std::string text = std::to_string(unit);
    const std::string slot = std::to_string(unit % map_keys);
    const std::string inner_slot = std::to_string(unit % 2);
    const auto count = [unit](auto total) {
        total.increment(std::int64_t{1} << (2 * unit));
    };
    const auto insert = [&text](auto set) {
        set.add(text);
    };
    switch (kind) {
    case object_kind::counter:
        return open_as<counter>(*this).update(count);
    case object_kind::value:
        return open_as<text_value>(*this).update([&](auto value) { value.set(text); });
    case object_kind::map:
        return open_as<text_map>(*this).update([&](auto map) { map.put(slot, text); });
    case object_kind::counter_map:
        return open_as<counter_map>(*this).update([&](auto map) { map.update(slot, count); });
    case object_kind::nested_map:
        return open_as<nested_map>(*this).update(
            [&](auto map) { map.update(slot, [&](auto inner) { inner.update(inner_slot, insert); }); });
    case object_kind::rw_set:
        return open_as<strict_set>(*this).update(insert);
    case object_kind::lww_map:
        return open_as<stamped_map>(*this).update([&](auto map) { map.put(text, text, objects.stamp()); });
    case object_kind::resettable: {
        crdt::grow_set<std::string> only;
        const crdt::grow_set<std::string> delta = only.add(objects.self(), text);
        return open_as<summary>(*this).update([&](auto joined) { joined.join(delta); });
    }
    case object_kind::set:
    case object_kind::session:
        return open_as<text_set>(*this).update(insert);
    }
}

void object_handle::remove(std::size_t unit) const {
    const std::string text = std::to_string(unit);
    const std::string slot = std::to_string(unit % map_keys);
    const std::string inner_slot = std::to_string(unit % 2);
    switch (kind) {
    case object_kind::counter:
        return open_as<counter>(*this).shrink([](auto total) { total.reset(); });
    case object_kind::value:
        return open_as<text_value>(*this).shrink([](auto value) { value.clear(); });
    case object_kind::map:
        return open_as<text_map>(*this).shrink([&](auto map) { map.remove(slot); });
    case object_kind::counter_map:
        return open_as<counter_map>(*this).shrink([&](auto map) { map.remove(slot); });
    case object_kind::nested_map:
        return open_as<nested_map>(*this).shrink(
            [&](auto map) { map.update(slot, [&](auto inner) { inner.remove(inner_slot); }); });
    case object_kind::rw_set:
        return open_as<strict_set>(*this).shrink([&](auto set) { set.remove(text); });
    case object_kind::lww_map:
        return open_as<stamped_map>(*this).shrink([&](auto map) { map.remove(text, objects.stamp()); });
    case object_kind::resettable:
    case object_kind::set:
    case object_kind::session:
        return open_as<text_set>(*this).shrink([&](auto set) { set.remove(text); });
    }
}

void object_handle::remove_all() const {
    with_type(kind, [this]<class T>(std::type_identity<T>) { open_as<T>(*this).remove(); });
}

void object_handle::expire_at(std::uint64_t time) const {
    open_as<text_set>(*this).expire_at(time);
}

} // namespace phoenix::simulation::removals
