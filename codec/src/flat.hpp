// Builds each FlatBuffer in the memory of its frame, and verifies received FlatBuffers before they are read.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include "checks.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <flatbuffers/flatbuffers.h>

namespace phoenix::codec::detail {

/// Memory for a FlatBufferBuilder, with room for the frame's header before the payload.
class frame_memory final : public flatbuffers::Allocator {
public:
    std::uint8_t* allocate(std::size_t size) override;
    void deallocate(std::uint8_t* at, std::size_t size) override;
    std::uint8_t* reallocate_downward(std::uint8_t* old_at, std::size_t old_size, std::size_t new_size,
                                      std::size_t in_use_back, std::size_t in_use_front) override;

    /// Returns the beginning of the frame that has this payload, as a pointer that keeps the memory alive.
    [[nodiscard]] std::shared_ptr<std::uint64_t[]> words_before(const std::uint8_t* payload) const;

private:
    [[nodiscard]] std::uint8_t* front() const noexcept;

    std::shared_ptr<std::uint64_t[]> words_;
};

/// Builds one message. One allocation is enough if `bytes` covers all columns and texts of the message.
class message_builder {
public:
    message_builder(frame_kind kind, const limits& bounds, std::size_t bytes);

    [[nodiscard]] flatbuffers::FlatBufferBuilder& flat() noexcept { return builder_; }

    /// Replaces lane_of() for an optional kind.
    void set_lane(lane on) noexcept { lane_ = on; }

    template <class Number>
    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<Number>> column(std::span<const Number> values) {
        return values.empty() ? 0 : builder_.CreateVector(values.data(), values.size());
    }

    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<std::uint8_t>>
    column(std::span<const std::byte> values) {
        return column(std::span(reinterpret_cast<const std::uint8_t*>(values.data()), values.size()));
    }

    template <class Element>
    [[nodiscard]] auto column(const std::vector<Element>& values) {
        return column(std::span(values));
    }

    template <class Struct, class Rows, class Row = typename Rows::value_type>
    [[nodiscard]] flatbuffers::Offset<flatbuffers::Vector<const Struct*>> rows(const Rows& values) {
        static_assert(sizeof(Struct) == sizeof(Row) && alignof(Struct) == alignof(Row));
        return values.empty() ? 0
                              : builder_.CreateVectorOfStructs(reinterpret_cast<const Struct*>(values.data()),
                                                               values.size());
    }

    [[nodiscard]] flatbuffers::Offset<flatbuffers::String> text(std::string_view value) {
        return value.empty() ? 0 : builder_.CreateString(value.data(), value.size());
    }

    template <class Table>
    [[nodiscard]] frame finish(flatbuffers::Offset<Table> root, const char* identifier = nullptr) {
        builder_.Finish(root, identifier);
        return seal();
    }

private:
    [[nodiscard]] frame seal();

    frame_kind kind_;
    lane lane_;
    std::uint32_t bytes_max_;
    frame_memory memory_;
    flatbuffers::FlatBufferBuilder builder_;
};

/// Returns a verifier that accepts a single table without nested tables.
[[nodiscard]] flatbuffers::Verifier make_verifier(frame_kind kind, std::span<const std::byte> payload,
                                                  const limits& bounds);

[[noreturn, gnu::cold]] void refuse_buffer(frame_kind kind, std::size_t size);

template <class Table>
[[nodiscard]] const Table& verified(frame_kind kind, std::span<const std::byte> payload,
                                    const limits& bounds) {
    flatbuffers::Verifier verifier = make_verifier(kind, payload, bounds);
    if (!verifier.VerifyBuffer<Table>(nullptr)) [[unlikely]] {
        refuse_buffer(kind, payload.size());
    }
    return *flatbuffers::GetRoot<Table>(payload.data());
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

/// A list for each row of a message, in two columns: the end position of each list, and the elements of all lists.
template <class Element>
struct lists {
    std::span<const std::uint32_t> ends;
    std::span<const Element> values;

    /// `where` names the column of end positions.
    void check(std::string_view where, std::size_t row_count) const {
        require_rows(where, row_count, ends.size());
        require_ends(where, ends, values.size());
    }

    /// Precondition: check() has passed.
    [[nodiscard]] std::span<const Element> operator[](std::size_t row) const noexcept {
        return values.first(ends[row]).subspan(row == 0 ? 0 : ends[row - 1]);
    }
};

/// Returns checked lists. `where` names the column of end positions.
template <class Element>
[[nodiscard]] lists<Element> read_lists(std::string_view where, std::size_t row_count,
                                        const flatbuffers::Vector<std::uint32_t>* ends,
                                        std::span<const Element> values) {
    const lists<Element> all{column(where, ends), values};
    all.check(where, row_count);
    return all;
}

template <class Element>
struct lists_writer {
    std::vector<std::uint32_t> ends = {};
    std::vector<Element> values = {};

    void add(std::span<const Element> list) {
        values.insert(values.end(), list.begin(), list.end());
        ends.push_back(static_cast<std::uint32_t>(values.size()));
    }

    void add_text(std::string_view value) { add(std::as_bytes(std::span(value))); }

    [[nodiscard]] lists<Element> view() const noexcept { return {ends, values}; }
};

} // namespace phoenix::codec::detail
