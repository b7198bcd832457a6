#include "storage/bundle.hpp"

#include <array>
#include <cstddef>
#include <span>

namespace phoenix::replication {

namespace {

[[nodiscard]] constexpr std::size_t padding_after(std::size_t payload_bytes) noexcept {
    return record_bytes(payload_bytes) - record_header_bytes - payload_bytes;
}

} // namespace

[[gnu::cold]] void append_part(crdt::byte_writer& bundle, std::uint64_t number, const kept_record& part) {
    constexpr std::array<std::byte, 8> zeros{};
    if (part.kind != bundle_kind) {
        bundle.write_fixed64(number);
        bundle.write_fixed64(static_cast<std::uint32_t>(part.kind));
        bundle.write_fixed64(part.payload.size());
    }
    bundle.write_raw(part.payload);
    bundle.write_raw(std::span(zeros).first(padding_after(part.payload.size())));
}

void visit_parts(const record& whole, std::uint64_t from, const std::function<void(const record&)>& visit) {
    if (whole.kind != bundle_kind) {
        return visit(whole);
    }
    record part = whole;
    for (crdt::byte_reader in(whole.payload); in.remaining() > 0;) {
        part.number = in.read_fixed64();
        part.kind = record_kind{static_cast<std::uint32_t>(in.read_fixed64())};
        const std::size_t bytes = in.read_fixed64();
        part.payload = in.read_raw(bytes);
        static_cast<void>(in.read_raw(padding_after(bytes)));
        if (part.number >= from) {
            visit(part);
        }
    }
}

} // namespace phoenix::replication
