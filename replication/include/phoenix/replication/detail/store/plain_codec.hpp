// The work on encoded states that a type with a plain form offers (crdt/detail/plain_form.hpp), without its C++ type.
#pragma once

#include <phoenix/crdt/detail/plain_causal.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>

#include <cstddef>
#include <span>

namespace phoenix::replication {

/// The functions return false, and write nothing, unless their inputs are plain. They throw crdt::decode_error.
struct plain_codec {
    using bytes = std::span<const std::byte>;

    /// See crdt::detail::plain_facts::is_simple.
    bool (*is_simple)(bytes state);
    /// Checks a state from another node.
    bool (*examine)(bytes state, crdt::detail::plain_facts& facts);
    /// Checks the delta, and writes the encoded result, which shows something.
    bool (*join)(bytes state, bytes delta, crdt::byte_writer& out, crdt::detail::plain_facts& facts);
    bool (*write_content)(bytes state, crdt::byte_writer& out);
    /// Writes the delta of the change that object_store::change_packed() has made to this state.
    bool (*write_last_change)(bytes state, crdt::byte_writer& out);
    /// Null unless the type is an expiring register, whose changes a store records as a plain_change.
    crdt::detail::value_skipper skip_value;
};

template <class Form>
concept expiring_register_form = requires(Form form) {
    form.deadline;
    decltype(form.value)::skip;
};

template <class Form>
struct typed_plain_codec {
    static bool is_simple(plain_codec::bytes state) {
        Form form;
        return read(state, form) && crdt::detail::facts_of(form).is_simple;
    }

    static bool examine(plain_codec::bytes state, crdt::detail::plain_facts& facts) {
        Form form;
        if (!read(state, form)) {
            return false;
        }
        crdt::detail::check_plain(form);
        facts = crdt::detail::facts_of(form);
        return true;
    }

    static bool join(plain_codec::bytes state, plain_codec::bytes delta, crdt::byte_writer& out,
                     crdt::detail::plain_facts& facts) {
        Form mine;
        Form theirs;
        if (!read(delta, theirs) || !read(state, mine)) {
            return false;
        }
        crdt::detail::check_plain(theirs);
        if (!mine.join(theirs)) {
            return false;
        }
        facts = crdt::detail::facts_of(mine);
        if (!facts.is_removed) {
            crdt::detail::write_plain(out, mine);
        }
        return !facts.is_removed;
    }

    static bool write_content(plain_codec::bytes state, crdt::byte_writer& out) {
        Form form;
        if (!read(state, form) || crdt::detail::facts_of(form).is_removed) {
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

    static bool read(plain_codec::bytes state, Form& form) { return crdt::detail::read_plain(state, form); }

    static constexpr crdt::detail::value_skipper skipper() noexcept {
        if constexpr (expiring_register_form<Form>) {
            return decltype(Form::value)::skip;
        }
        return nullptr;
    }

    static constexpr plain_codec functions{is_simple,     examine,           join,
                                           write_content, write_last_change, skipper()};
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
