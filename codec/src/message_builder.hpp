// Builds a FlatBuffer with one table in the memory of its frame.
//
//   message_builder out(frame_kind::fragment, bounds, data.size());
//   const auto column = out.column(data);
//   return out.finish<wire::CreateFragment>(column);
//
// The bytes equal those of flatbuffers::FlatBufferBuilder. That builder grows on demand and handles any nesting, so it
// checks its capacity and records a position for each field. Here, the size and the layout are known in advance.
#pragma once

#include <phoenix/codec/detail/message.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/config.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

#include <flatbuffers/flatbuffers.h>

namespace phoenix::codec::detail {

/// Fills memory from its end, without checks. A position is the distance from that end, which is aligned to 8 bytes.
struct backward_writer {
    std::byte* end = nullptr;
    std::size_t used = 0;

    [[nodiscard]] std::byte* front() const noexcept { return end - used; }

    /// Adds zeros, so that the next `size` bytes will begin at a multiple of `alignment`. Overwrites 8 bytes.
    void align(std::size_t alignment, std::size_t size = 0) noexcept {
        std::memset(front() - sizeof(std::uint64_t), 0, sizeof(std::uint64_t));
        used += (0 - used - size) & (alignment - 1);
    }

    /// Returns the position of the value.
    template <class Value>
    std::size_t push(const Value& value) noexcept {
        used += sizeof value;
        std::memcpy(front(), &value, sizeof value);
        return used;
    }

    // The next functions add a field of a table, and return its position; 0 if the field is left out.

    template <class Number>
    std::size_t push_field(Number value) noexcept {
        return value != Number() ? push_aligned(value) : 0;
    }

    template <class Number>
    std::size_t push_field(flatbuffers::Optional<Number> value) noexcept {
        return value ? push_aligned(*value) : 0;
    }

    template <class Struct>
    std::size_t push_field(const Struct* value) noexcept {
        return value != nullptr ? push_aligned(*value) : 0;
    }

    template <class Target>
    std::size_t push_field(flatbuffers::Offset<Target> target) noexcept {
        return target.o != 0 ? push_reference(target.o) : 0;
    }

    template <class Value>
    std::size_t push_aligned(const Value& value) noexcept {
        if (used % alignof(Value) != 0) {
            align(alignof(Value));
        }
        return push(value);
    }

    /// Precondition: `used` is a multiple of 4.
    std::size_t push_reference(std::size_t position) noexcept {
        return push(static_cast<flatbuffers::uoffset_t>(used + sizeof(flatbuffers::uoffset_t) - position));
    }
};

/// The space that a parameter of a Create function takes. flatc adds fields by descending `rank`, which avoids most
/// padding. `bytes_max` includes the padding.
template <class Number>
struct field_size {
    static constexpr std::size_t rank = sizeof(Number);
    static constexpr std::size_t bytes_max = sizeof(Number);
};

template <class Number>
struct field_size<flatbuffers::Optional<Number>> : field_size<Number> {};

template <class Struct>
struct field_size<const Struct*> {
    static constexpr std::size_t rank = 4;
    static constexpr std::size_t bytes_max = sizeof(Struct) + 7;
    static_assert(alignof(Struct) >= rank, "the offsets beside a struct stay aligned");
};

template <class Target>
struct field_size<flatbuffers::Offset<Target>> {
    static constexpr std::size_t rank = 4;
    static constexpr std::size_t bytes_max = 4;
};

class message_builder {
public:
    /// `bytes` must cover the elements of all columns, and all texts.
    message_builder(frame_kind kind, const limits& bounds, std::size_t bytes);

    /// For the body of a call.
    message_builder(std::string_view table, const limits& bounds, std::size_t bytes);

    /// Replaces lane_of().
    void set_lane(lane on) noexcept { lane_ = on; }

    /// Sets the file identifier, which has 4 characters.
    void set_identifier(const char* identifier) noexcept { identifier_ = identifier; }

    /// Adds a vector, and returns the place of its elements, which the caller must fill.
    template <class Element>
    [[nodiscard]] std::byte* add_vector(std::size_t count) noexcept {
        return add_vector(count, count * sizeof(Element), std::max(alignof(Element), sizeof(std::uint32_t)));
    }

    /// The offset of the vector that was added last.
    [[nodiscard]] flatbuffers::uoffset_t last_offset() const noexcept {
        return static_cast<flatbuffers::uoffset_t>(out_.used);
    }

    template <class Number>
    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<Number>> column(std::span<const Number> values) {
        return add_copy(values);
    }

    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<std::uint8_t>>
    column(std::span<const std::byte> values) {
        return add_copy(values);
    }

    template <class Element>
    [[nodiscard]] auto column(const std::vector<Element>& values) {
        return column(std::span(values));
    }

    template <class Struct, class Rows, class Row = typename Rows::value_type>
    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<const Struct*>> rows(const Rows& values) {
        static_assert(sizeof(Struct) == sizeof(Row) && alignof(Struct) == alignof(Row));
        return add_copy(std::span<const Row>(values));
    }

    [[nodiscard]] flatbuffers::Offset<flatbuffers::String> text(std::string_view value) noexcept;

    /// Adds the table. `Create` is flatc's function for it, and only supplies the types of the fields. Pass a value for
    /// each of them.
    template <auto Create, class... Values>
    [[nodiscard]] frame finish(const Values&... values) {
        table_of<decltype(Create)>::add(*this, values...);
        return seal();
    }

    template <auto Create, class... Values>
    [[nodiscard]] rpc_body finish_body(const Values&... values) {
        table_of<decltype(Create)>::add(*this, values...);
        return {out_.front(), out_.front() + checked_length()};
    }

private:
    /// Room for the largest message apart from its columns and texts.
    static constexpr std::size_t table_bytes = 448;
    /// The size of a table without fields, with its vtable, the root offset, the identifier and all padding.
    static constexpr std::size_t root_bytes_max = 32;
    /// The size of a vector's length and padding.
    static constexpr std::size_t vector_bytes_max = 8;

    template <class Create>
    struct table_of;

    template <class Table, class... Fields>
    struct table_of<flatbuffers::Offset<Table> (*)(flatbuffers::FlatBufferBuilder&, Fields...)> {
        static constexpr std::size_t bytes_max =
            (root_bytes_max + ... + (field_size<Fields>::bytes_max + sizeof(flatbuffers::voffset_t)));
        static_assert(bytes_max + sizeof...(Fields) * vector_bytes_max <= table_bytes);

        [[gnu::flatten]] static void add(message_builder& to, Fields... fields) noexcept {
            PHOENIX_ASSERT(bytes_max <= to.capacity_ - to.out_.used,
                           "the table fits into the memory of its message", to.out_.used, to.capacity_);
            // A copy stays in registers, although bytes are written through it.
            backward_writer out = to.out_;
            std::array<std::size_t, sizeof...(Fields)> positions = {};
            push_fields<8>(out, positions.data(), fields...);
            push_fields<4>(out, positions.data(), fields...);
            push_fields<2>(out, positions.data(), fields...);
            push_fields<1>(out, positions.data(), fields...);
            to.add_root(out.used, positions);
        }
    };

    template <std::size_t Rank>
    static void push_fields(backward_writer& /*out*/, std::size_t* /*positions*/) noexcept {}

    /// Adds the fields of one rank, the last one first.
    template <std::size_t Rank, class First, class... Rest>
    static void push_fields(backward_writer& out, std::size_t* positions, [[maybe_unused]] First first,
                            Rest... rest) noexcept {
        push_fields<Rank>(out, positions + 1, rest...);
        if constexpr (field_size<First>::rank == Rank) {
            *positions = out.push_field(first);
        }
    }

    template <class Element>
    [[nodiscard]] flatbuffers::uoffset_t add_copy(std::span<const Element> values) noexcept {
        if (values.empty()) {
            return 0;
        }
        std::memcpy(add_vector<Element>(values.size()), values.data(), values.size_bytes());
        return last_offset();
    }

    [[nodiscard]] std::byte* add_vector(std::size_t count, std::size_t bytes, std::size_t alignment) noexcept;

    /// Completes the table whose fields end at `fields_end`, and makes it the root.
    [[gnu::noinline]] void add_root(std::size_t fields_end, std::span<const std::size_t> positions) noexcept;
    [[nodiscard]] std::uint32_t checked_length() const;
    [[nodiscard]] frame seal();

    std::string_view table_;
    frame_kind kind_ = {};
    lane lane_ = {};
    const char* identifier_ = nullptr;
    std::uint32_t bytes_max_;
    /// The size of `words_`, without the room for the frame's header at its beginning.
    std::size_t capacity_;
    std::shared_ptr<std::uint64_t[]> words_;
    backward_writer out_;
};

} // namespace phoenix::codec::detail
