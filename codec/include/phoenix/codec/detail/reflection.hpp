// Reads the fields of any message by their names in the schemas, for tools that handle all kinds alike.
//
//   if (has_table(received.kind()))
//       for (const reflected_field& field : reflect(to_string(received.kind()), received.payload()))
//           std::cout << field.name() << '\n';
//
// Tables are named like their C++ structs: `batch_part` for BatchPart.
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
    friend std::vector<reflected_field> reflect(std::string_view table, std::span<const std::byte> payload);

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
/// message. Throws errc::malformed_message, also if there is no such table. `payload` must be aligned to 8 bytes.
[[nodiscard]] std::vector<reflected_field> reflect(std::string_view table,
                                                   std::span<const std::byte> payload);

/// Returns the table of the body of an `rpc_request` or `rpc_reply`, which has these fields.
[[nodiscard]] std::string_view body_table(frame_kind envelope, std::span<const reflected_field> fields);

/// The place of the end positions that divide a pool into the parts of its rows.
struct pool_ends {
    /// A list of these positions, or of structs; empty if the field is no pool of such a list.
    std::string_view list = {};
    /// The field of these structs that holds the position.
    std::string_view member = {};
};

[[nodiscard]] pool_ends ends_of(std::string_view table, std::string_view pool) noexcept;

} // namespace phoenix::codec
