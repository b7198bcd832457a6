// FlatBuffers tables as values (crdt/encoded.hpp). They are verified once, and then read in place.
//
//   auto routes = node.open<map<std::string, crdt::encoded<Route>>>("routes");
//   flatbuffers::FlatBufferBuilder builder;
//   const auto route = finish_table(builder, CreateRoute(builder, 20));
//   routes.update([&](auto map) { map.put("api", route); });
//   (*routes->find("api"))->weight();
//
// `phoenix-admin get` shows the fields of a table if its header was generated with `flatc --reflect-names`.
// This header uses the program's own copy of FlatBuffers, which must be on the include path.
#pragma once

#include <phoenix/crdt/encoded.hpp>
#include <phoenix/replication/detail/flatbuffer_json.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <type_traits>

#include <flatbuffers/flatbuffers.h>

namespace phoenix::crdt {

template <class Table>
    requires std::is_base_of_v<flatbuffers::Table, Table>
struct message_format<Table> {
    [[nodiscard]] static const Table* parse(std::span<const std::byte> bytes) {
        if (bytes.size() >= FLATBUFFERS_MAX_BUFFER_SIZE) {
            return nullptr;
        }
        flatbuffers::Verifier verifier(reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size());
        return verifier.VerifyBuffer<Table>(nullptr) ? flatbuffers::GetRoot<Table>(bytes.data()) : nullptr;
    }

    [[nodiscard]] static const Table& empty() noexcept {
        // The offset of the root, a vtable without fields, and the table.
        alignas(4) static constexpr std::array<std::uint8_t, 12> bytes{8, 0, 0, 0, 4, 0, 4, 0, 4, 0, 0, 0};
        return *flatbuffers::GetRoot<Table>(bytes.data());
    }
};

} // namespace phoenix::crdt

namespace phoenix::replication {

/// Finishes the builder's buffer with `root`, and returns a copy. Throws crdt::decode_error if the table is invalid.
template <class Table>
[[nodiscard]] crdt::encoded<Table> finish_table(flatbuffers::FlatBufferBuilder& builder,
                                                flatbuffers::Offset<Table> root) {
    builder.Finish(root);
    return crdt::encoded<Table>::from_bytes(
        std::as_bytes(std::span(builder.GetBufferPointer(), builder.GetSize())));
}

} // namespace phoenix::replication
