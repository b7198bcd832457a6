#include <phoenix/codec/detail/reflection.hpp>

#include <phoenix/codec/detail/generated/catalog.hpp>

#include "flat.hpp"

#include <algorithm>
#include <cstring>
#include <limits>

#include <flatbuffers/minireflect.h>

namespace phoenix::codec {

namespace {

[[nodiscard]] const flatbuffers::TypeTable* find_message_table(std::string_view name) {
    const auto all = detail::table_layouts();
    const auto found = std::ranges::find(all, name, &detail::table_layout::name);
    return found != all.end() ? found->layout() : nullptr;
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
    return find_message_table(to_string(kind)) != nullptr;
}

// The generated verifiers skip deprecated fields, but mini-reflection lists them. So each field is verified here.
std::vector<reflected_field> reflect(std::string_view table, std::span<const std::byte> payload) {
    const auto require = [&](bool holds) {
        if (!holds) {
            detail::refuse_buffer(table, payload.size());
        }
    };
    const flatbuffers::TypeTable* const layout = find_message_table(table);
    flatbuffers::Verifier verifier = detail::make_verifier(
        table, payload, {.frame_bytes_max = std::numeric_limits<std::int32_t>::max() - 1});
    require(layout != nullptr && verifier.VerifyOffset(0) != 0);
    const auto* const root = flatbuffers::GetRoot<flatbuffers::Table>(payload.data());
    require(root->VerifyTableStart(verifier));

    std::vector<reflected_field> fields;
    for (flatbuffers::voffset_t index = 0; index < layout->num_elems; ++index) {
        const std::size_t slot = root->GetOptionalFieldOffset(flatbuffers::FieldIndexToOffset(index));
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

std::string_view body_table(frame_kind envelope, std::span<const reflected_field> fields) {
    const auto named = std::ranges::find(fields, std::string_view("method"), &reflected_field::name);
    const std::string_view method = named != fields.end() ? detail::text(named->bytes()) : "";
    std::string_view table;
    for (const detail::body_use& each : detail::body_uses) {
        if (each.envelope == envelope && (each.method == method || (each.method == "*" && table.empty()))) {
            table = each.table;
        }
    }
    return table;
}

pool_ends ends_of(std::string_view table, std::string_view pool) noexcept {
    const auto* const found = std::ranges::find_if(detail::pool_uses, [&](const detail::pool_use& each) {
        return each.table == table && each.pool == pool;
    });
    return found != std::end(detail::pool_uses) ? found->ends : pool_ends();
}

} // namespace phoenix::codec
