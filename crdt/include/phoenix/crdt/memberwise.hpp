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
// know are preserved within a kept value (kept.hpp). Elsewhere, they cause a decode_error, unless they have their
// defaults. A member that is renamed declares the name that it had first:
//
//       static constexpr auto renamed() { return std::tuple(crdt::field("threads", &settings::workers)); }
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/chrono.hpp>
#include <phoenix/crdt/detail/field.hpp>

#include <boost/pfr/core.hpp>

#include <algorithm>
#include <cstddef>
#include <type_traits>
#include <vector>

namespace phoenix::crdt {

template <detail::memberwise_struct T>
struct detail::compared_parts<T> : part_list<decltype(boost::pfr::structure_tie(std::declval<T&>()))> {};

template <detail::memberwise_struct T>
struct value_bytes<T> {
    static void write(byte_writer& out, const T& value) {
        out.write_varint(member_count());
        std::size_t index = 0;
        std::size_t defaults = 0;
        out.write_frame([&] {
            for_each_member(value, [&](const auto& member) {
                const std::size_t start = out.size();
                write_value(out, member);
                const bool is_default =
                    out.marks_defaults() && std::ranges::equal(out.since(start), default_bytes()[index++]);
                defaults = is_default ? defaults + 1 : 0;
            });
        });
        out.write_varint(defaults);
    }

    static T read(byte_reader& in) {
        const std::uint64_t found = in.read_varint();
        byte_reader members = in.read_frame();
        const std::uint64_t defaults = in.read_varint(found, "a number of default members");
        T made{};
        std::uint64_t index = 0;
        for_each_member(made, [&]<class Member>(Member& member) {
            if (index++ < found) {
                member = read_value<Member>(members);
            }
        });
        members.finish_struct(member_count(), found, defaults);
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
    /// The encodings of the members of T{}. They are never destroyed, since a node may outlive main().
    [[nodiscard]] static const std::vector<std::vector<std::byte>>& default_bytes() {
        static const auto* const all = [] {
            std::vector<std::vector<std::byte>> members;
            const T initial{};
            for_each_member(initial,
                            [&](const auto& member) { members.push_back(detail::own_bytes(member)); });
            return new auto(std::move(members));
        }();
        return *all;
    }

    template <class Member>
    static void refuse_member() {
        static_assert(byte_value<Member>,
                      "each member of a memberwise struct must be serializable: add `static constexpr bool "
                      "is_memberwise = true;` to a nested struct, too, or use a type of crdt/bytes.hpp");
    }
};

} // namespace phoenix::crdt
