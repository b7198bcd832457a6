// Serialization of a struct, member by member, so that it needs no write() and read() of its own (bytes.hpp).
//
//   struct settings {
//       static constexpr bool is_memberwise = true;
//       std::string region;
//       int workers = 4;
//   };
//
// The struct must be an aggregate without base classes or C arrays, and all its members must be serializable.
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

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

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
        out.write_frame([&] {
            for_each_member(value, [&]<class Member>(const Member& member) __attribute__((always_inline)) {
                value_bytes<Member>::write(out, member);
            });
        });
        out.write_varint(out.marks_defaults() ? equal_at_end(value, initial()) : 0);
    }

    static T read(byte_reader& in) {
        const std::uint64_t found = in.read_varint();
        byte_reader members = in.read_frame();
        const std::uint64_t defaults = in.read_varint(found, "a number of default members");
        T made{};
        std::uint64_t index = 0;
        // For a number, a call would cost as much as the work.
        for_each_member(made, [&]<class Member>(Member& member) __attribute__((always_inline)) {
            if (index++ >= found) {
                return;
            }
            if constexpr (std::same_as<Member, std::string>) {
                member.assign(members.read_string());
            } else {
                member = value_bytes<Member>::read(members);
            }
        });
        members.finish_struct(member_count(), found, defaults);
        if (bool* const is_foreign = in.foreign_flag()) {
            *is_foreign = *is_foreign || found != member_count() || defaults != equal_at_end(made, initial());
        }
        return made;
    }

    static void skip(byte_reader& in) {
        static_cast<void>(in.read_varint());
        static_cast<void>(in.read_string());
        static_cast<void>(in.read_varint());
    }

    /// Returns the number of members at the end that have the same encoding in both structs.
    [[nodiscard]] static std::size_t equal_at_end(const T& a, const T& b) {
        return [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            [[maybe_unused]] const auto first = boost::pfr::structure_tie(a);
            [[maybe_unused]] const auto second = boost::pfr::structure_tie(b);
            constexpr std::size_t size = sizeof...(Index);
            std::size_t count = 0;
            static_cast<void>((... && (is_same_member(std::get<size - 1 - Index>(first),
                                                      std::get<size - 1 - Index>(second)) &&
                                       ++count > 0)));
            return count;
        }(std::make_index_sequence<member_count()>());
    }

    [[nodiscard]] static constexpr std::size_t member_count() noexcept { return boost::pfr::tuple_size_v<T>; }

    static void for_each_member(auto& value, auto visit) {
        boost::pfr::for_each_field(value, [&]<class Member>(Member& member) __attribute__((always_inline)) {
            if constexpr (byte_value<std::remove_const_t<Member>>) {
                visit(member);
            } else {
                refuse_member<std::remove_const_t<Member>>();
            }
        });
    }

private:
    /// The result is never destroyed, since a node may outlive main().
    [[nodiscard]] static const T& initial() {
        static const T* const made = new T(T{});
        return *made;
    }

    /// for_each_member() refuses a member that cannot be encoded, and a second error would bury its advice.
    template <class Member>
    [[nodiscard]] static bool is_same_member(const Member& a, const Member& b) {
        if constexpr (byte_value<Member>) {
            return detail::same_bytes(a, b);
        }
        return false;
    }

    template <class Member>
    static void refuse_member() {
        static_assert(byte_value<Member>,
                      "each member of a memberwise struct must be serializable: add `static constexpr bool "
                      "is_memberwise = true;` to a nested struct, too, or use a type of crdt/bytes.hpp");
    }
};

} // namespace phoenix::crdt
