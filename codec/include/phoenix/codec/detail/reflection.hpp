// Reads the fields of any message by their names in the schemas, for tools that handle all kinds alike.
//
//   if (has_table(received.kind()))
//       for (const reflected_field& field : reflect(received.kind(), received.payload()))
//           std::cout << field.name() << '\n';
#pragma once

#include <phoenix/codec/frame.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::codec {

/// A field of a table or struct, or an element of a list. Valid as long as the payload exists.
class reflected_field {
public:
    /// `bytes` stands for strings and [ubyte], and for scalars that are not unsigned numbers.
    enum class form : std::uint8_t { boolean, number, bytes, structure, list };

    [[nodiscard]] std::string_view name() const noexcept { return name_; }

    [[nodiscard]] form shape() const noexcept { return is_list_ ? form::list : element_; }

    /// The part of the payload that holds the value, or all elements of a list.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept { return bytes_; }

    /// The value of a number or a boolean; 0 for other forms.
    [[nodiscard]] std::uint64_t number() const noexcept;

    /// Returns the elements of a list, or the fields of a struct; nothing for other forms.
    [[nodiscard]] std::vector<reflected_field> children() const;

private:
    friend std::vector<reflected_field> reflect(frame_kind kind, std::span<const std::byte> payload);

    /// Describes field `index` of `parent`, a flatbuffers::TypeTable. The caller sets `bytes_`.
    reflected_field(const void* parent, std::size_t index);

    std::string_view name_;
    std::span<const std::byte> bytes_;
    /// The flatbuffers::TypeTable of a struct. That type stays out of public headers.
    const void* layout_ = nullptr;
    std::size_t element_bytes_ = 1;
    form element_ = form::bytes;
    bool is_list_ = false;
};

/// True if the schemas have a table that is named like `kind`.
[[nodiscard]] bool has_table(frame_kind kind);

/// Returns the fields that are present, in the order of the schema. Verifies the FlatBuffer, but not the rules of its
/// message. Throws errc::malformed_message, also if the kind has no table. `payload` must be aligned to 8 bytes.
[[nodiscard]] std::vector<reflected_field> reflect(frame_kind kind, std::span<const std::byte> payload);

} // namespace phoenix::codec
