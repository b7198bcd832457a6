// Verifies received FlatBuffers before they are read, and converts between their columns and the lists of messages.
#pragma once

#include <phoenix/codec/detail/message.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include "checks.hpp"
#include "message_builder.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include <flatbuffers/flatbuffers.h>

namespace phoenix::codec::detail {

/// Returns a verifier that accepts a single table without nested tables.
[[nodiscard]] flatbuffers::Verifier make_verifier(std::string_view table, std::span<const std::byte> payload,
                                                  const limits& bounds);

[[noreturn, gnu::cold, gnu::noinline]] void refuse_buffer(std::string_view table, std::size_t size);

template <class Table>
[[nodiscard]] const Table& verified(std::string_view table, std::span<const std::byte> payload,
                                    const limits& bounds) {
    flatbuffers::Verifier verifier = make_verifier(table, payload, bounds);
    if (!verifier.VerifyBuffer<Table>(nullptr)) [[unlikely]] {
        refuse_buffer(table, payload.size());
    }
    return *flatbuffers::GetRoot<Table>(payload.data());
}

template <class Table>
[[nodiscard]] const Table& verified(frame_kind kind, std::span<const std::byte> payload,
                                    const limits& bounds) {
    return verified<Table>(to_string(kind), payload, bounds);
}

/// Checks the alignment of a vector's elements. FlatBuffers' verifier checks only the alignment of the vector's length.
/// Empty vectors are exempt, since many builders do not align them.
void require_aligned(std::string_view where, const void* at, std::size_t alignment);

template <class Number>
[[nodiscard]] std::span<const Number> column(std::string_view where,
                                             const flatbuffers::Vector<Number>* values) {
    if (values == nullptr || values->size() == 0) {
        return {};
    }
    require_aligned(where, values->Data(), alignof(Number));
    return {reinterpret_cast<const Number*>(values->Data()), values->size()};
}

template <class Row, class Struct>
[[nodiscard]] std::span<const Row> rows(std::string_view where,
                                        const flatbuffers::Vector<const Struct*>* values) {
    static_assert(sizeof(Struct) == sizeof(Row) && alignof(Struct) == alignof(Row));
    if (values == nullptr || values->size() == 0) {
        return {};
    }
    require_aligned(where, values->Data(), alignof(Row));
    return {reinterpret_cast<const Row*>(values->Data()), values->size()};
}

[[nodiscard]] std::span<const std::byte> bytes(const flatbuffers::Vector<std::uint8_t>* values) noexcept;

[[nodiscard]] std::string_view text(const flatbuffers::String* value) noexcept;

[[nodiscard]] inline std::string_view text(std::span<const std::byte> value) noexcept {
    return {reinterpret_cast<const char*>(value.data()), value.size()};
}

template <class Element>
[[nodiscard]] std::vector<Element> owned(std::span<const Element> values) {
    return {values.begin(), values.end()};
}

// --- For the code that generate.py writes.

/// A vector that is written in place. Pass all its parts to count(), call open(), and pass them to append().
template <class Element>
class column_writer {
public:
    template <class List>
    void count(const List& part) noexcept {
        size_ += part.size();
    }

    [[nodiscard]] std::size_t bytes() const noexcept { return size_ * sizeof(Element); }

    void open(message_builder& out) {
        if (size_ > 0) {
            elements_ = out.add_vector<Element>(size_);
            offset_ = out.last_offset();
        }
    }

    /// Returns the position at which the part ends.
    template <class List>
    std::uint32_t append(const List& part) {
        static_assert(sizeof(*part.data()) == sizeof(Element));
        copy(part.data(), part.size());
        return end_;
    }

    template <class List, class Convert>
    std::uint32_t append(const List& part, Convert convert) {
        for (const auto& each : part) {
            const Element converted = convert(each);
            copy(&converted, 1);
        }
        return end_;
    }

    [[nodiscard]] auto offset() const noexcept {
        using stored = std::conditional_t<std::is_class_v<Element>, const Element*, Element>;
        return flatbuffers::Offset<flatbuffers::Vector<stored>>(offset_);
    }

private:
    [[gnu::always_inline]] void copy(const void* from, std::size_t elements) {
        PHOENIX_ASSERT(elements <= size_ - end_, "each part of a column was counted", elements, size_, end_);
        if (elements > 0) {
            std::memcpy(elements_ + end_ * sizeof(Element), from, elements * sizeof(Element));
            end_ += static_cast<std::uint32_t>(elements);
        }
    }

    std::byte* elements_ = nullptr;
    std::size_t size_ = 0;
    flatbuffers::uoffset_t offset_ = 0;
    std::uint32_t end_ = 0;
};

/// Hands out the parts of a pool. Parts cannot overlap, so the size of a decoded message is bounded by its payload.
template <class Element>
class column_reader {
public:
    column_reader(std::string_view where, std::span<const Element> pool) noexcept
        : where_(where), pool_(pool) {}

    /// Returns the elements from the end of the previous part up to `end`.
    [[nodiscard]] std::span<const Element> take(std::uint32_t end) {
        if (end < taken_ || end > pool_.size()) [[unlikely]] {
            refuse(where_, "end positions that never decrease, and lie within the pool", end);
        }
        return pool_.first(end).subspan(std::exchange(taken_, end));
    }

    void finish() const {
        if (taken_ != pool_.size()) [[unlikely]] {
            refuse(where_, "a pool that ends with its last part", pool_.size());
        }
    }

private:
    std::string_view where_;
    std::span<const Element> pool_;
    std::uint32_t taken_ = 0;
};

template <class Struct>
[[nodiscard]] Struct or_zeros(const Struct* field) noexcept {
    return field != nullptr ? *field : Struct();
}

template <class Element, class Convert>
[[nodiscard]] auto converted(std::span<const Element> elements, Convert convert) {
    std::vector<std::invoke_result_t<Convert, const Element&>> all;
    if (!elements.empty()) {
        all.resize(elements.size());
        std::ranges::transform(elements, all.begin(), convert);
    }
    return all;
}

template <class Value>
[[nodiscard]] std::map<std::uint64_t, Value> to_map(std::string_view where,
                                                    std::vector<std::pair<std::uint64_t, Value>> pairs) {
    std::map<std::uint64_t, Value> all;
    for (auto& each : pairs) {
        if (!all.empty() && each.first <= all.rbegin()->first) {
            refuse(where, "keys in ascending order, each once", each.first);
        }
        all.insert(all.end(), std::move(each));
    }
    return all;
}

template <std::size_t Size>
[[nodiscard]] std::array<std::byte, Size> to_array(std::string_view where, std::span<const std::byte> found,
                                                   bool may_be_absent) {
    if (found.size() != Size && !(may_be_absent && found.empty())) {
        refuse(where, std::to_string(Size) + " bytes", found.size());
    }
    std::array<std::byte, Size> all{};
    std::ranges::copy(found, all.begin());
    return all;
}

struct table_layout {
    std::string_view name;
    flatbuffers::TypeFunction layout;
};

[[nodiscard]] std::span<const table_layout> table_layouts() noexcept;

} // namespace phoenix::codec::detail
