// Serialization of a struct, member by member, so that it needs no write() and read() of its own (bytes.hpp).
//
//   struct settings {
//       static constexpr bool is_memberwise = true;
//       std::string region;
//       int workers = 4;
//   };
//
// The struct must be an aggregate without base classes or arrays, and all its members must be serializable.
//
// A later release may append members. Members that the bytes lack get their defaults. Members that the reader does not
// know are preserved within a kept value (kept.hpp); elsewhere, they cause a decode_error.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/chrono.hpp>

#include <boost/pfr/core.hpp>

#include <type_traits>

namespace phoenix::crdt {

template <detail::memberwise_struct T>
struct detail::compared_parts<T> : part_list<decltype(boost::pfr::structure_tie(std::declval<T&>()))> {};

template <detail::memberwise_struct T>
struct value_bytes<T> {
    static void write(byte_writer& out, const T& value) {
        out.write_varint(member_count());
        out.write_frame(
            [&] { for_each_member(value, [&](const auto& member) { write_value(out, member); }); });
    }

    static T read(byte_reader& in) {
        const std::uint64_t found = in.read_varint();
        byte_reader members = in.read_frame();
        T made{};
        std::uint64_t index = 0;
        for_each_member(made, [&]<class Member>(Member& member) {
            if (index++ < found) {
                member = read_value<Member>(members);
            }
        });
        members.finish_struct(member_count(), found);
        return made;
    }

    [[nodiscard]] static constexpr std::size_t member_count() noexcept { return boost::pfr::tuple_size_v<T>; }

    static void for_each_member(auto& value, auto visit) {
        boost::pfr::for_each_field(value, [&]<class Member>(Member& member) {
            if constexpr (byte_value<std::remove_const_t<Member>>) {
                visit(member);
            } else {
                refuse_member<std::remove_const_t<Member>>();
            }
        });
    }

private:
    template <class Member>
    static void refuse_member() {
        static_assert(byte_value<Member>,
                      "each member of a memberwise struct must be serializable: add `static constexpr bool "
                      "is_memberwise = true;` to a nested struct, too, or use a type of crdt/bytes.hpp");
    }
};

} // namespace phoenix::crdt
