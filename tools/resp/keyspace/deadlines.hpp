// The deadlines of a key. They are stored under three kinds of dots:
//
// - A string has the deadline with which it was written, so SET needs only one dot, with or without an expiry.
// - EXPIRE and PERSIST write a *renewal*. It replaces the renewals that its writer has seen, and *covers* the strings
//   that its writer has seen, whose own deadlines then do not count. INCR, SADD and HSET write the renewal "never" if
//   they create the key.
// - If these commands add to a key that has a deadline, they leave a *spare* of it. A concurrent removal of the key
//   takes the other deadlines with it, and the addition would otherwise last forever.
//
// The key's deadline is the latest of its renewals and uncovered strings. If it has none, it is the latest spare.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/strings.hpp>

#include <cstdint>
#include <limits>
#include <string_view>
#include <variant>

namespace resp {

namespace crdt = phoenix::crdt;

/// Milliseconds since 1970 by the cluster's clock.
using unix_milliseconds = std::uint64_t;

/// Later than every deadline.
inline constexpr unix_milliseconds never = std::numeric_limits<unix_milliseconds>::max();

/// The latest deadline that can be written: Redis's limit.
inline constexpr unix_milliseconds last_deadline = std::numeric_limits<std::int64_t>::max();

/// A string, and the deadline with which it was written.
struct expiring_text {
    static constexpr bool is_canonical = true;

    crdt::shared_string text;
    unix_milliseconds deadline = never;

    // NOLINTNEXTLINE(google-explicit-constructor): size limits and explanations treat it as its text.
    operator std::string_view() const noexcept { return text; }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(text); }

    friend bool operator==(const expiring_text&, const expiring_text&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static expiring_text read(crdt::byte_reader& in);
};

/// The timestamp of a string. Its encoding also tells whether a deadline follows the text, so that a string without
/// one needs no further byte.
struct string_stamp {
    crdt::timestamp time;
    bool has_deadline = false;

    void write(crdt::byte_writer& out) const {
        out.write_varint(time.wall_us);
        out.write_varint(std::uint64_t{time.logical} << 1 | (has_deadline ? 1U : 0U));
    }

    [[nodiscard]] static string_stamp read(crdt::byte_reader& in) {
        constexpr std::uint64_t flagged_max = std::uint64_t{UINT32_MAX} << 1 | 1;
        const std::uint64_t wall_us = in.read_varint();
        const std::uint64_t flagged = in.read_varint(flagged_max, "the logical part of a timestamp");
        return {{wall_us, static_cast<std::uint32_t>(flagged >> 1)}, (flagged & 1) != 0};
    }
};

} // namespace resp

template <>
struct phoenix::crdt::value_bytes<phoenix::crdt::detail::stamped<resp::expiring_text>> {
    using stamped = detail::stamped<resp::expiring_text>;

    static void write(byte_writer& out, const stamped& string) {
        const bool has_deadline = string.value.deadline != resp::never;
        resp::string_stamp{string.time, has_deadline}.write(out);
        has_deadline ? string.value.write(out) : string.value.text.write(out);
    }

    static stamped read(byte_reader& in) {
        const auto [time, has_deadline] = resp::string_stamp::read(in);
        if (!has_deadline) {
            return {time, {shared_string::read(in)}};
        }
        const std::size_t position = in.position();
        stamped made{time, resp::expiring_text::read(in)};
        if (made.value.deadline == resp::never) {
            byte_reader::fail_at(position, "a string with a deadline");
        }
        return made;
    }
};

namespace resp {

/// A renewal or a spare.
struct deadline_entry {
    unix_milliseconds time = never;
    bool is_spare = false;
    /// The dots of the strings that a renewal covers, or the dot of the renewal with which its key was created. Empty in
    /// that first renewal, and in a spare.
    crdt::dot_vector covered = {};

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const;

    friend bool operator==(const deadline_entry&, const deadline_entry&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static deadline_entry read(crdt::byte_reader& in);
};

/// The renewals and spares of a key, as a field of a crdt::composite.
class deadline_store
    : public crdt::detail::wrapped_store<deadline_store, crdt::detail::dot_fun<deadline_entry>> {
public:
    class editor;

    using strings = crdt::causal_register_store<expiring_text>::view;
    using operation = std::monostate;

    /// A deadline alone does not make a key exist.
    [[nodiscard]] bool is_present() const noexcept { return false; }

    /// Returns the latest of the renewals and of the uncovered strings; 0 if there are none.
    [[nodiscard]] unix_milliseconds latest(const strings& written) const;

    /// Returns `never` if there is no spare.
    [[nodiscard]] unix_milliseconds latest_spare() const noexcept;

    /// True if a renewal lasts beyond `now`, and its key was created with dots in `joined`.
    [[nodiscard]] bool renews_key_from(const crdt::dot_vector& joined, unix_milliseconds now) const noexcept;

    void explain(crdt::explanation& facts, const crdt::causal_context& context) const;
};

class deadline_store::editor {
public:
    editor(deadline_store& mine, deadline_store& delta, crdt::detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    /// Replaces all renewals, and covers these strings. The spares stay: the renewal, and a removal that follows it, can
    /// overtake the additions that they belong to.
    void renew(unix_milliseconds time, const strings& written);

    /// Replaces this writer's spare. It needs a new dot even if the time is the same, since a concurrent removal may have
    /// seen the old one.
    void leave_spare(unix_milliseconds time);

    void clear();

    void remove_own();

    /// Removes the entries of the writers that are closed in `ended`, or only their spares.
    void remove_closed(const crdt::dot_vector& ended, bool only_spares);

private:
    template <class Predicate>
    void remove_if(Predicate&& is_removed);

    /// Stores `entry` under a new dot, and removes the older entries for which is_replaced(dot, entry) is true.
    template <class Predicate>
    void put(deadline_entry entry, Predicate&& is_replaced);

    deadline_store& mine_;
    deadline_store& delta_;
    crdt::detail::causal_edit& edit_;
};

} // namespace resp
