// Serialization of a struct, member by member, so that it needs no write() and read() of its own (bytes.hpp).
//
//   struct settings {
//       static constexpr bool is_memberwise = true;
//       std::string region;
//       int workers = 4;
//   };
//
// The struct must be an aggregate without base classes or arrays, and all its members must be serializable. The
// encoding is that of a std::tuple of the members, so it changes when a member is added, removed or moved.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <boost/pfr/core.hpp>

#include <type_traits>

namespace phoenix::crdt {

template <class T>
    requires(T::is_memberwise && !has_byte_members<T>)
struct detail::compared_parts<T> : part_list<decltype(boost::pfr::structure_tie(std::declval<T&>()))> {};

template <class T>
    requires(T::is_memberwise && !has_byte_members<T>)
struct value_bytes<T> {
    static void write(byte_writer& out, const T& value) {
        for_each_member(value, [&](const auto& member) { write_value(out, member); });
    }

    static T read(byte_reader& in) {
        T made{};
        for_each_member(made, [&]<class Member>(Member& member) { member = read_value<Member>(in); });
        return made;
    }

private:
    template <class Member>
    static void refuse_member() {
        static_assert(byte_value<Member>,
                      "each member of a memberwise struct must be serializable: add `static constexpr bool "
                      "is_memberwise = true;` to a nested struct, too, or use a type of crdt/bytes.hpp");
    }

    static void for_each_member(auto& value, auto visit) {
        boost::pfr::for_each_field(value, [&]<class Member>(Member& member) {
            if constexpr (byte_value<std::remove_const_t<Member>>) {
                visit(member);
            } else {
                refuse_member<std::remove_const_t<Member>>();
            }
        });
    }
};

} // namespace phoenix::crdt
