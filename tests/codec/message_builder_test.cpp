// Compares the encoders with FlatBuffers' own builder.
#include <phoenix/codec/detail/reflection.hpp>

#include "random_source.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include <flatbuffers/flatbuffers.h>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(message_builder_test)

namespace {

struct present_field {
    reflected_field value;
    flatbuffers::voffset_t slot = 0;
    /// For a vector or a string, its offset in the builder.
    flatbuffers::uoffset_t offset = 0;

    [[nodiscard]] const std::uint8_t* data() const {
        return reinterpret_cast<const std::uint8_t*>(value.bytes().data());
    }

    [[nodiscard]] bool is_inline() const {
        return value.shape() != reflected_field::form::list && value.shape() != reflected_field::form::bytes;
    }

    /// flatc sorts structs and offsets like numbers of 4 bytes.
    [[nodiscard]] std::size_t rank() const {
        return is_inline() && value.shape() != reflected_field::form::structure ? value.bytes().size() : 4;
    }
};

[[nodiscard]] std::size_t alignment_of(const reflected_field& value) {
    std::size_t alignment = value.shape() == reflected_field::form::number ? value.bytes().size() : 1;
    for (const reflected_field& each : value.children()) {
        alignment = std::max(alignment, alignment_of(each));
    }
    return alignment;
}

[[nodiscard]] std::vector<present_field> fields_of(const frame& sent) {
    const auto* const table = flatbuffers::GetRoot<flatbuffers::Table>(sent.payload().data());
    std::vector<present_field> fields;
    flatbuffers::voffset_t index = 0;
    for (const reflected_field& each : reflect(to_string(sent.kind()), sent.payload())) {
        while (!table->CheckField(flatbuffers::FieldIndexToOffset(index))) {
            ++index;
        }
        fields.push_back({each, flatbuffers::FieldIndexToOffset(index++)});
    }
    return fields;
}

/// Adds the vectors in the order that the encoder has chosen.
void add_vectors(flatbuffers::FlatBufferBuilder& builder, std::vector<present_field>& fields,
                 const frame& sent) {
    const auto* const end =
        reinterpret_cast<const std::uint8_t*>(sent.payload().data()) + sent.payload().size();
    std::ranges::sort(fields, std::greater(), &present_field::data);
    for (present_field& each : fields) {
        const std::size_t size = each.value.bytes().size();
        const bool is_list = each.value.shape() == reflected_field::form::list;
        // Reflection does not tell strings from bytes. They differ only if the final zero is more than padding.
        if (!each.is_inline() && !is_list && each.data() + size + builder.GetSize() != end) {
            each.offset = builder.CreateString(reinterpret_cast<const char*>(each.data()), size).o;
        } else if (!each.is_inline()) {
            builder.ForceVectorAlignment(size, 1, alignment_of(each.value));
            each.offset = builder.CreateVector(each.data(), size).o;
            const std::size_t count = is_list ? each.value.children().size() : size;
            flatbuffers::WriteScalar(builder.GetCurrentBufferPointer(), static_cast<std::uint32_t>(count));
        }
    }
}

/// Builds the fields of a frame again, with the calls that flatc generates.
[[nodiscard]] std::vector<std::byte> rebuilt(const frame& sent) {
    flatbuffers::FlatBufferBuilder builder;
    builder.Align(sizeof(std::uint64_t));
    std::vector<present_field> fields = fields_of(sent);
    add_vectors(builder, fields, sent);
    std::ranges::sort(fields, std::greater(),
                      [](const present_field& each) { return std::pair(each.rank(), each.slot); });
    const flatbuffers::uoffset_t start = builder.StartTable();
    for (const present_field& each : fields) {
        if (each.is_inline()) {
            builder.Align(alignment_of(each.value));
            builder.PushBytes(each.data(), each.value.bytes().size());
            builder.TrackField(each.slot, builder.GetSize());
        } else {
            builder.AddOffset(each.slot, flatbuffers::Offset<void>(each.offset));
        }
    }
    builder.Finish(flatbuffers::Offset<void>(builder.EndTable(start)),
                   sent.kind() == frame_kind::hello ? "PHNX" : nullptr);
    const auto* const first = reinterpret_cast<const std::byte*>(builder.GetBufferPointer());
    return {first, first + builder.GetSize()};
}

} // namespace

BOOST_AUTO_TEST_CASE(messages_have_the_bytes_that_the_builder_of_flatbuffers_makes) {
    testing::random_source from;
    for (std::size_t left = testing::case_count(2000); left > 0; --left) {
        const frame sent = testing::some_frame(from);
        BOOST_TEST_REQUIRE(std::ranges::equal(sent.payload(), rebuilt(sent)), to_string(sent.kind()));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
