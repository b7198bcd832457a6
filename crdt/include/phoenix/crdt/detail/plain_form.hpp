// The plain form: a flat view of an encoded state or delta that has few writers and few values.
//
//   typename T::plain_form delta;
//   if (!read_plain(bytes, delta) || !state.join_plain(delta)) {
//       state.join(decode<T>(bytes));                   // the general way, which defines the result
//   }
//
// Most small objects and their deltas are plain. A store joins these without building a state, and even while the
// object is packed. It also writes the value of a register in that way.
//
// A type opts in with two members, `plain_form` and `join_plain()`. The form has these functions:
//
// - `read(in)` fills a new form, which may refer to the bytes. It returns false if they are not plain, and throws only
//   for bytes that the type's read() refuses.
// - `check()` throws if the type's read() would refuse the bytes. Without it, read() must find that out.
// - `facts()` returns the plain_facts. Without it, they all have their defaults.
// - `join(delta)` returns false if the result may not be plain. The form is then unusable.
// - `write(out)` and `write_content(out)` write the same bytes as the type's functions with these names. The second
//   expects a state that shows something.
//
// `join_plain(delta)` may return false instead of joining, and then changes nothing. Both joins may move from `delta`.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <type_traits>

namespace phoenix::crdt::detail {

/// A class that merely inherits join_plain() does not count, since it may have further members.
template <class T>
concept has_plain_form = requires(T& state, typename T::plain_form& delta) { state.join_plain(delta); } &&
                         std::is_same_v<decltype(&T::join_plain), bool (T::*)(typename T::plain_form&)>;

/// The properties of a plain state that a store keeps beside its bytes.
struct plain_facts {
    std::uint64_t deadline = UINT64_MAX;
    bool is_removed = false;
    bool has_garbage = false;
    /// See deadline_kind::renewal.
    bool has_renewal = false;
    /// True if the state has one writer, shows something, has no garbage (gc.hpp), and never expires.
    bool is_simple = true;
};

template <class Form>
[[nodiscard]] plain_facts facts_of([[maybe_unused]] const Form& form) noexcept {
    if constexpr (requires { form.facts(); }) {
        return form.facts();
    } else {
        return {};
    }
}

template <class Form>
void check_plain([[maybe_unused]] const Form& form) {
    if constexpr (requires { form.check(); }) {
        form.check();
    }
}

/// Like decode(), but returns false if the bytes are not plain.
template <class Form>
[[nodiscard, gnu::always_inline]] inline bool read_plain(std::span<const std::byte> bytes, Form& form) {
    byte_reader in(bytes);
    return in.read_varint() == bytes_version && form.read(in) && in.remaining() == 0;
}

/// Like encode().
template <class Form>
void write_plain(byte_writer& out, const Form& form) {
    out.write_varint(bytes_version);
    form.write(out);
}

/// The encoding of a register up to its value, if one replica has written the dots from `first` to `last`, and only
/// the last is live.
struct plain_dots {
    /// `fields` is the mask that a composite writes if it has only this register; 0 outside a composite.
    [[nodiscard]] bool read(byte_reader& in, std::uint64_t fields = 0);
    void write(byte_writer& out, std::uint64_t fields = 0) const;

    /// The parts of read() before and after the mask.
    [[nodiscard]] bool read_context(byte_reader& in);
    [[nodiscard]] bool read_only_dot(byte_reader& in) const;

    /// Returns true if the write `last` replaces this one, which is the latest that a state has of its replica.
    [[nodiscard]] bool replaces(const replica_id& replica, std::uint64_t counter) const noexcept {
        return replica == writer && first <= counter && counter < last;
    }

    /// Returns the dots that write_content() writes.
    [[nodiscard]] plain_dots live() const noexcept { return {writer, last, last}; }

    replica_id writer = {};
    std::uint64_t first = 0;
    std::uint64_t last = 0;
};

} // namespace phoenix::crdt::detail
