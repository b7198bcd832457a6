// The work on encoded states that a type with a plain form offers (crdt/detail/plain_form.hpp), without its C++ type.
#pragma once

#include <phoenix/crdt/detail/plain_form.hpp>

#include <cstddef>
#include <span>

namespace phoenix::replication {

/// The functions return false, and write nothing, unless their inputs are plain. They throw crdt::decode_error.
struct plain_codec {
    using bytes = std::span<const std::byte>;

    bool (*is_plain)(bytes state);
    /// Writes the encoded result, which is plain.
    bool (*join)(bytes state, bytes delta, crdt::byte_writer& out);
    bool (*write_content)(bytes state, crdt::byte_writer& out);
    /// Writes the delta of the change that object_store::change_packed() has made to this state.
    bool (*write_last_change)(bytes state, crdt::byte_writer& out);
};

template <class Form>
struct typed_plain_codec {
    static bool is_plain(plain_codec::bytes state) {
        Form form;
        return crdt::detail::read_plain(state, form);
    }

    static bool join(plain_codec::bytes state, plain_codec::bytes delta, crdt::byte_writer& out) {
        Form mine;
        Form theirs;
        if (!crdt::detail::read_plain(delta, theirs) || !crdt::detail::read_plain(state, mine) ||
            !mine.join(theirs)) {
            return false;
        }
        crdt::detail::write_plain(out, mine);
        return true;
    }

    static bool write_content(plain_codec::bytes state, crdt::byte_writer& out) {
        Form form;
        if (!crdt::detail::read_plain(state, form)) {
            return false;
        }
        form.write_content(out);
        return true;
    }

    static bool write_last_change([[maybe_unused]] plain_codec::bytes state,
                                  [[maybe_unused]] crdt::byte_writer& out) {
        if constexpr (requires(Form form) { form.keep_last_change(); }) {
            if (Form form; crdt::detail::read_plain(state, form)) {
                form.keep_last_change();
                crdt::detail::write_plain(out, form);
                return true;
            }
        }
        return false;
    }

    static constexpr plain_codec functions{is_plain, join, write_content, write_last_change};
};

/// Returns null if T has no plain form.
template <class T>
[[nodiscard]] const plain_codec* plain_codec_of() noexcept {
    if constexpr (crdt::detail::has_plain_form<T>) {
        return &typed_plain_codec<typename T::plain_form>::functions;
    }
    return nullptr;
}

} // namespace phoenix::replication
