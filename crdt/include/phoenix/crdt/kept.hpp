// A value that keeps the bytes of its writer, including members that this release does not know.
//
//   auto flag = decode<kept<flag_1>>(encode(flag_2{.on = false, .percent = 20}));
//   flag.update([](flag_1& known) { known.on = true; });    // `percent` stays 20
//   flag = flag_1{.on = true};                              // `percent` has its default again
//
// A kept value is written, hashed and compared as its writer encoded it, so all releases hold the same state. The
// built-in registers, maps, logs and sequences keep their values in this way, and declare `keeps_values`. Use
// kept<Value> for the values in a CRDT of your own, or value_slot<Value> in a template.
//
// The bytes are stored only if they differ from this release's own encoding of the value. A memberwise struct shows that
// while it is read; a class with its own read() is encoded again to find out. Const members change nothing, so several
// threads may call them.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/writer_bytes.hpp>
#include <phoenix/crdt/memory.hpp>

#include <concepts>
#include <type_traits>
#include <utility>

namespace phoenix::crdt {

template <class Value>
class kept {
public:
    using kept_type = Value;

    static constexpr bool is_canonical = true;

    kept()
        requires std::default_initializable<Value>
        : value_() {}

    kept(const Value& value) : value_(value) {} // NOLINT(google-explicit-constructor)

    kept(Value&& value) : value_(std::move(value)) {} // NOLINT(google-explicit-constructor)

    operator const Value&() const noexcept { return value_; } // NOLINT(google-explicit-constructor)

    [[nodiscard]] const Value& operator*() const noexcept { return value_; }

    [[nodiscard]] const Value* operator->() const noexcept { return &value_; }

    /// Calls edit(Value&) on a copy, and stores the result with the unknown members of the old value. These stay in
    /// their places. A member, an optional, an alternative, a key, or a position in a tuple or array names its element,
    /// so an assignment to it changes only known members. An element whose known members are unchanged counts as
    /// untouched.
    ///
    /// Unknown members that have their defaults restrict nothing. Otherwise, this throws errc::unknown_members if the
    /// result could also have come about in a way that needs other unknown members in some place:
    /// - An element has changed or is new, and another one of its type has changed or vanished. It may have moved.
    /// - An element now equals an old one. It may be a copy.
    /// - An index of a vector has new content. An index names nothing, so that may be a new element.
    /// - A class has changed whose own write() does not reproduce the bytes that its read() got.
    ///
    /// Elements that are themselves `kept`, as in std::vector<kept<T>>, carry their unknown members through any edit.
    /// After any exception, the value is unchanged.
    template <std::invocable<Value&> Edit>
    void update(Edit&& edit) {
        kept next = *this;
        next.bytes_.update(next.value_, std::forward<Edit>(edit));
        *this = std::move(next);
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(value_); }

    friend bool operator==(const kept& a, const kept& b) {
        if (!a.bytes_.empty() || !b.bytes_.empty()) {
            return a.bytes_ == b.bytes_;
        }
        return detail::same_value(a.value_, b.value_);
    }

    void write(byte_writer& out) const { bytes_.write(out, value_); }

    [[nodiscard]] static kept read(byte_reader& in) { return kept(reading{in}); }

    static void skip_encoding(byte_reader& in, std::type_identity<kept> /*own*/) {
        byte_reader ahead = in.skipping_unknown_members();
        detail::skip_value<Value>(ahead);
        static_cast<void>(in.read_raw(ahead.position() - in.position()));
    }

private:
    friend detail::writer_bytes<Value>;

    struct reading {
        byte_reader& in;
    };

    explicit kept(reading from) : value_(bytes_.read(from.in)) {}

    [[no_unique_address]] detail::writer_bytes<Value> bytes_;
    Value value_;
};

/// The form in which a CRDT holds a value. A type such as a number or a string has nothing to keep, and is held as it
/// is.
template <class Value>
using value_slot = std::conditional_t<canonical_value<Value>, Value, kept<Value>>;

/// Returns the value in a slot: `slot_value<Value>(slot)`.
template <class Value>
[[nodiscard]] const Value& slot_value(const value_slot<Value>& slot) noexcept {
    return slot; // NOLINT(bugprone-return-const-ref-from-parameter)
}

/// Like kept::update(), for any slot. After an exception, the caller must discard the slot.
template <class Value, std::invocable<Value&> Edit>
void update_slot(value_slot<Value>& slot, Edit&& edit) {
    detail::writer_bytes<Value>::update_slot(slot, std::forward<Edit>(edit));
}

} // namespace phoenix::crdt
