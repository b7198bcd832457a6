// Writes a FlatBuffers table as JSON, from the type tables that `flatc --reflect-names` generates. Fields that the
// buffer lacks are left out, since these tables do not have their defaults.
#pragma once

#include <phoenix/replication/detail/json.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>

#include <flatbuffers/minireflect.h>

namespace phoenix::replication::detail {

/// FlatBuffers' own ToStringVisitor rounds numbers, and writes no valid JSON for NaN or for bytes that are not UTF-8.
class flatbuffer_json final : public flatbuffers::IterationVisitor {
public:
    explicit flatbuffer_json(json_writer& out) noexcept : out_(out) {}

private:
    void StartSequence() override { out_.begin(json_writer::collection::fields); }

    void EndSequence() override { out_.end(); }

    void StartVector() override { out_.begin(json_writer::collection::list); }

    void EndVector() override { out_.end(); }

    void Field(std::size_t index, std::size_t /*set_index*/, flatbuffers::ElementaryType /*type*/,
               bool /*is_vector*/, const flatbuffers::TypeTable* /*table*/, const char* name,
               const std::uint8_t* value) override {
        if (value != nullptr) {
            out_.add_string(name != nullptr ? std::string(name) : std::to_string(index));
        }
    }

    void UType(std::uint8_t number, const char* name) override { add_enum(number, name); }

    void Char(std::int8_t number, const char* name) override { add_enum(number, name); }

    void UChar(std::uint8_t number, const char* name) override { add_enum(number, name); }

    void Short(std::int16_t number, const char* name) override { add_enum(number, name); }

    void UShort(std::uint16_t number, const char* name) override { add_enum(number, name); }

    void Int(std::int32_t number, const char* name) override { add_enum(number, name); }

    void UInt(std::uint32_t number, const char* name) override { add_enum(number, name); }

    void Long(std::int64_t number) override { out_.add_signed(number); }

    void ULong(std::uint64_t number) override { out_.add_unsigned(number); }

    void Bool(bool value) override { out_.add_bool(value); }

    void Float(float number) override { out_.add_real(number); }

    void Double(double number) override { out_.add_real(number); }

    void String(const flatbuffers::String* text) override { out_.add_string({text->c_str(), text->size()}); }

    /// A member of a union that only a later schema has.
    void Unknown(const std::uint8_t* /*value*/) override { out_.add_null(); }

    void add_enum(std::int64_t number, const char* name) {
        name != nullptr ? out_.add_string(name) : out_.add_signed(number);
    }

    json_writer& out_;
};

template <class Table>
    requires std::is_base_of_v<flatbuffers::Table, Table> && requires { Table::MiniReflectTypeTable(); }
struct message_json<Table> {
    [[nodiscard]] static bool write(json_writer& out, const Table& table) {
        flatbuffer_json visitor(out);
        flatbuffers::IterateObject(reinterpret_cast<const std::uint8_t*>(&table),
                                   Table::MiniReflectTypeTable(), &visitor);
        return true;
    }
};

} // namespace phoenix::replication::detail
