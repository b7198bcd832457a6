// New versions of fields, for changes other than appended members (docs/guides/upgrading.md).
//
//   schema().add<worker>("worker", {version<int>(&worker::limit, 2, up, down)});      // release 2
//   schema().add<worker>("worker", {version(&worker::limit, 2)});                     // later releases
//
// Fields that hold the same CRDT type share their version: declare it for each of them. The name of that type must stay
// the same.
#pragma once

#include <phoenix/crdt/convert.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/agents/schema.hpp>

#include <cstdint>
#include <string>
#include <string_view>

namespace phoenix::replication::agents {

namespace detail {

/// Converts the bytes of a plain value, or the encoded state of a CRDT.
template <class To, class From, class Function>
[[nodiscard]] encoded_value convert_field(std::string_view bytes, const Function& function) {
    if constexpr (mergeable<To>) {
        return encoded_value(
            text_of(crdt::encode(crdt::convert<To>(decode_state<From>(view_of(bytes)), function))));
    } else {
        return to_bytes<To>(function(from_bytes<From>(bytes)));
    }
}

} // namespace detail

/// Declares the version of a field whose upgrade was finalized in an earlier release.
template <class State, class T>
[[nodiscard]] field_version<State> version(field<T> State::* member, std::uint32_t number) {
    field_version<State> declared;
    declared.member = [member](const State& layout) -> const field_base* {
        return &(layout.*member);
    };
    declared.number = number;
    return declared;
}

/// Declares the version of a field that was a field<Previous> in the version before. `up` and `down` convert a plain
/// value, or the values or keys of a CRDT, as in type_registry::add(). Until the upgrade is finalized, an update is
/// rejected with errc::unsupported_type if `down` throws or loses information.
template <class Previous, class State, class T, class Up, class Down>
[[nodiscard]] field_version<State> version(field<T> State::* member, std::uint32_t number, Up up, Down down) {
    static_assert(detail::mergeable<T> == detail::mergeable<Previous>,
                  "a field cannot change between a plain value and a CRDT: add a new field");
    field_version<State> declared = version(member, number);
    declared.conversion = detail::field_conversion{
        detail::field_shape<Previous>(),
        [up](std::string_view bytes) { return detail::convert_field<T, Previous>(bytes, up); },
        [down](std::string_view bytes) {
            return detail::convert_field<Previous, T>(bytes, down);
        }};
    if constexpr (detail::mergeable<T>) {
        declared.register_cells = [number, up, down](type_registry& types, const std::string& name) {
            using latest = detail::cell<T>;
            using previous = detail::cell<Previous>;
            if (types.find<latest>() == nullptr) {
                types.add<latest, previous>(
                    name, number, [up](const previous& from) { return latest::converted(from, up); },
                    [down](const latest& from) { return previous::converted(from, down); },
                    durability::memory);
            }
        };
    }
    return declared;
}

} // namespace phoenix::replication::agents
