// The bytes from which a value was read, if they differ from its own encoding. See kept.hpp.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/graft.hpp>
#include <phoenix/crdt/detail/shared_bytes.hpp>

#include <algorithm>
#include <cstddef>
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
        auto [value, bytes] = read_part<Value>(in);
        bytes_ = unless_own(value, bytes);
        return std::move(value);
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

    friend bool operator==(const writer_bytes& a, const writer_bytes& b) noexcept {
        return a.empty() == b.empty() && a.bytes_.text() == b.bytes_.text();
    }

private:
    [[nodiscard]] static crdt::shared_bytes unless_own(const Value& value, std::span<const std::byte> bytes) {
        return std::ranges::equal(own_bytes(value), bytes)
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

    friend bool operator==(const writer_bytes&, const writer_bytes&) = default;
};

} // namespace phoenix::crdt::detail
