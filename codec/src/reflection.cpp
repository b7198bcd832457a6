#include <phoenix/codec/detail/reflection.hpp>

#include "flat.hpp"

#include <array>
#include <cstring>
#include <limits>
#include <string>

#include <flatbuffers/minireflect.h>
#include <message_tables.h>

namespace phoenix::codec {

namespace {

/// Turns "BatchPart" into "batch_part".
[[nodiscard]] std::string kind_name_of(std::string_view table) {
    std::string name;
    for (const char each : table) {
        const bool is_upper = each >= 'A' && each <= 'Z';
        name += is_upper && !name.empty() ? "_" : "";
        name += is_upper ? static_cast<char>(each - 'A' + 'a') : each;
    }
    return name;
}

[[nodiscard]] const flatbuffers::TypeTable* find_message_table(frame_kind kind) {
    static const auto by_kind = [] {
        std::array<const flatbuffers::TypeTable*, 256> tables{};
        for (const wire::named_table& table : wire::message_tables) {
            const std::string name = kind_name_of(table.name);
            for (std::size_t number = 0; number < tables.size(); ++number) {
                if (to_string(static_cast<frame_kind>(number)) == name) {
                    tables[number] = table.layout();
                }
            }
        }
        return tables;
    }();
    return by_kind[static_cast<std::size_t>(kind)];
}

} // namespace

reflected_field::reflected_field(const void* parent, std::size_t index) {
    const auto& table = *static_cast<const flatbuffers::TypeTable*>(parent);
    const flatbuffers::TypeCode code = table.type_codes[index];
    const auto type = static_cast<flatbuffers::ElementaryType>(code.base_type);
    name_ = table.names[index];
    if (type == flatbuffers::ET_STRING || (type == flatbuffers::ET_UCHAR && code.is_repeating != 0)) {
        return;
    }
    const auto* const layout = code.sequence_ref >= 0 ? table.type_refs[code.sequence_ref]() : nullptr;
    layout_ = layout;
    element_bytes_ = flatbuffers::InlineSize(type, layout);
    is_list_ = code.is_repeating != 0;
    switch (type) {
    case flatbuffers::ET_BOOL:
        element_ = form::boolean;
        break;
    case flatbuffers::ET_UCHAR:
    case flatbuffers::ET_USHORT:
    case flatbuffers::ET_UINT:
    case flatbuffers::ET_ULONG:
        element_ = form::number;
        break;
    case flatbuffers::ET_SEQUENCE:
        PHOENIX_ASSERT(layout->st == flatbuffers::ST_STRUCT, "a message contains no other tables");
        element_ = form::structure;
        break;
    default:
        break;
    }
}

std::uint64_t reflected_field::number() const noexcept {
    std::uint64_t value = 0;
    if (shape() == form::number || shape() == form::boolean) {
        std::memcpy(&value, bytes_.data(), bytes_.size());
    }
    return value;
}

std::vector<reflected_field> reflected_field::children() const {
    std::vector<reflected_field> all;
    if (is_list_) {
        for (std::size_t offset = 0; offset < bytes_.size(); offset += element_bytes_) {
            reflected_field& element = all.emplace_back(*this);
            element.is_list_ = false;
            element.bytes_ = bytes_.subspan(offset, element_bytes_);
        }
    } else if (element_ == form::structure) {
        const auto& layout = *static_cast<const flatbuffers::TypeTable*>(layout_);
        for (std::size_t index = 0; index < layout.num_elems; ++index) {
            reflected_field member(&layout, index);
            member.bytes_ =
                bytes_.subspan(static_cast<std::size_t>(layout.values[index]), member.element_bytes_);
            all.push_back(member);
        }
    }
    return all;
}

bool has_table(frame_kind kind) {
    return find_message_table(kind) != nullptr;
}

// The generated verifiers skip deprecated fields, but mini-reflection lists them. So each field is verified here.
std::vector<reflected_field> reflect(frame_kind kind, std::span<const std::byte> payload) {
    const auto require = [&](bool holds) {
        if (!holds) {
            detail::refuse_buffer(kind, payload.size());
        }
    };
    const flatbuffers::TypeTable* const layout = find_message_table(kind);
    flatbuffers::Verifier verifier = detail::make_verifier(
        kind, payload, {.frame_bytes_max = std::numeric_limits<std::int32_t>::max() - 1});
    require(layout != nullptr && verifier.VerifyOffset(0) != 0);
    const auto* const table = flatbuffers::GetRoot<flatbuffers::Table>(payload.data());
    require(table->VerifyTableStart(verifier));

    std::vector<reflected_field> fields;
    for (flatbuffers::voffset_t index = 0; index < layout->num_elems; ++index) {
        const std::size_t slot = table->GetOptionalFieldOffset(flatbuffers::FieldIndexToOffset(index));
        if (slot == 0) {
            continue;
        }
        reflected_field field(layout, index);
        std::size_t offset = verifier.VerifyOffset(0) + slot;
        std::size_t count = 1;
        const flatbuffers::TypeCode code = layout->type_codes[index];
        if (code.is_repeating != 0 || code.base_type == flatbuffers::ET_STRING) {
            const std::size_t distance = verifier.VerifyOffset(offset);
            offset += distance;
            require(distance != 0 && verifier.Verify<flatbuffers::uoffset_t>(offset));
            count = flatbuffers::ReadScalar<flatbuffers::uoffset_t>(&payload[offset]);
            offset += sizeof(flatbuffers::uoffset_t);
        }
        require(offset <= payload.size() && count <= (payload.size() - offset) / field.element_bytes_);
        field.bytes_ = payload.subspan(offset, count * field.element_bytes_);
        fields.push_back(field);
    }
    return fields;
}

} // namespace phoenix::codec
