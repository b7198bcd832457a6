// Serialization of a struct, member by member, so that it needs no write() and read() of its own (bytes.hpp).
//
//   struct settings {
//       static constexpr bool is_memberwise = true;
//       std::string region;
//       int workers = 4;
//   };
//
// The struct must be an aggregate without base classes or arrays, and all its members must be serializable.
// This header also makes std::chrono's durations, time points and dates serializable.
//
// A later release may append members. Members that the bytes lack get their defaults. Members that the reader does not
// know are preserved within a kept value (kept.hpp). Elsewhere, they cause a decode_error, unless they have their
// defaults. A member that is renamed declares the name that it had first:
//
//       static constexpr auto renamed() { return std::tuple(crdt::field("threads", &settings::workers)); }
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/field.hpp>

#include <boost/pfr/core.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <type_traits>
#include <vector>

namespace phoenix::crdt {

// --- Durations, time points and dates.
//
//   struct ban {
//       static constexpr bool is_memberwise = true;
//       std::chrono::sys_seconds since;
//       std::chrono::minutes length{10};
//   };
//
// Only the count is written, so another unit makes another type. Name the unit: that of system_clock::time_point
// depends on the standard library.

template <class Count, class Period>
struct detail::compared_parts<std::chrono::duration<Count, Period>> : part_list<Count> {};

template <class Clock, class Duration>
struct detail::compared_parts<std::chrono::time_point<Clock, Duration>> : part_list<Duration> {};

template <byte_value Count, class Period>
struct value_bytes<std::chrono::duration<Count, Period>> {
    using duration = std::chrono::duration<Count, Period>;

    static constexpr bool is_canonical = canonical_value<Count>;

    static void write(byte_writer& out, duration value) { write_value(out, value.count()); }

    static duration read(byte_reader& in) { return duration(read_value<Count>(in)); }
};

template <class Clock, byte_value Duration>
struct value_bytes<std::chrono::time_point<Clock, Duration>> {
    static_assert(
        !std::same_as<Clock, std::chrono::steady_clock>,
        "a time of steady_clock means nothing on another machine or after a reboot: use system_clock");

    using time_point = std::chrono::time_point<Clock, Duration>;

    static constexpr bool is_canonical = canonical_value<Duration>;

    static void write(byte_writer& out, time_point value) { write_value(out, value.time_since_epoch()); }

    static time_point read(byte_reader& in) { return time_point(read_value<Duration>(in)); }
};

/// Invalid dates, such as 30 February, are preserved.
template <>
struct value_bytes<std::chrono::year_month_day> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, std::chrono::year_month_day date) {
        write_value(out, static_cast<int>(date.year()));
        write_value(out, static_cast<unsigned>(date.month()));
        write_value(out, static_cast<unsigned>(date.day()));
    }

    static std::chrono::year_month_day read(byte_reader& in) {
        return {std::chrono::year(read_value<std::int16_t>(in)),
                std::chrono::month(read_value<std::uint8_t>(in)),
                std::chrono::day(read_value<std::uint8_t>(in))};
    }
};

// --- Structs.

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
