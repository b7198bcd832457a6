// The bytes from which a value was read, if they differ from its own encoding. See kept.hpp.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/graft.hpp>
#include <phoenix/crdt/detail/shared_bytes.hpp>

#include <cstddef>
#include <cstring>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::crdt {

template <class Value>
class kept;

} // namespace phoenix::crdt

namespace phoenix::crdt::detail {

/// The half of a value_slot that is not the value, for types whose interface exposes a plain value. That value must
/// change only through update().
template <class Value>
class writer_bytes {
public:
    /// True if the value's own encoding is that of its writer.
    [[nodiscard]] bool empty() const noexcept { return !bytes_; }

    [[nodiscard]] static writer_bytes of(const kept<Value>& slot) noexcept { return slot.bytes_; }

    [[nodiscard]] kept<Value> slot(const Value& value) const {
        kept<Value> made(value);
        made.bytes_ = *this;
        return made;
    }

    [[nodiscard]] Value read(byte_reader& in) {
        bool is_foreign = has_opaque_part<Value>;
        byte_reader ahead = in.skipping_unknown_members(is_foreign ? nullptr : &is_foreign);
        Value value = read_value<Value>(ahead);
        const std::span<const std::byte> bytes = in.read_raw(ahead.position() - in.position());
        bytes_ = is_foreign ? unless_own(value, bytes) : crdt::shared_bytes();
        return value;
    }

    void write(byte_writer& out, const Value& value) const {
        if (bytes_) {
            out.write_raw(bytes_.bytes());
        } else {
            out.write_flat([&] { write_marked(out, value); });
        }
    }

    /// Calls edit(value). After an exception, the caller must discard the value.
    template <class Edit>
    void update(Value& value, Edit&& edit) {
        std::forward<Edit>(edit)(value);
        if (bytes_) {
            byte_writer out;
            graft(out, bytes_.bytes(), value);
            bytes_ = unless_own(value, out.bytes());
        }
    }

    template <class Edit>
    static void update_slot(kept<Value>& slot, Edit&& edit) {
        slot.bytes_.update(slot.value_, std::forward<Edit>(edit));
    }

    friend bool operator==(const writer_bytes& a, const writer_bytes& b) noexcept {
        return a.empty() == b.empty() && a.bytes_.text() == b.bytes_.text();
    }

private:
    [[nodiscard]] static crdt::shared_bytes unless_own(const Value& value, std::span<const std::byte> bytes) {
        byte_writer own;
        own.reserve(bytes.size() + 16);
        write_marked(own, value);
        return own.size() == bytes.size() &&
                       (bytes.empty() || std::memcmp(own.bytes().data(), bytes.data(), bytes.size()) == 0)
                   ? crdt::shared_bytes()
                   : crdt::shared_bytes(std::vector(bytes.begin(), bytes.end()));
    }

    crdt::shared_bytes bytes_;
};

template <canonical_value Value>
class writer_bytes<Value> {
public:
    [[nodiscard]] static constexpr bool empty() noexcept { return true; }

    [[nodiscard]] static writer_bytes of(const Value& /*slot*/) noexcept { return {}; }

    // NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter)
    [[nodiscard]] static const Value& slot(const Value& value) noexcept { return value; }

    [[nodiscard]] static Value read(byte_reader& in) { return read_value<Value>(in); }

    static void write(byte_writer& out, const Value& value) { write_value(out, value); }

    template <class Edit>
    static void update(Value& value, Edit&& edit) {
        std::forward<Edit>(edit)(value);
    }

    template <class Edit>
    static void update_slot(Value& slot, Edit&& edit) {
        std::forward<Edit>(edit)(slot);
    }

    friend bool operator==(const writer_bytes&, const writer_bytes&) = default;
};

} // namespace phoenix::crdt::detail
