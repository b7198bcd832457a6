#include <phoenix/codec/detail/object_part.hpp>

#include "batch_head.hpp"
#include "flat.hpp"

#include <fmt/format.h>

#include <string>
#include <string_view>

#include <delta_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// Maximum size of a payload without the contents of `key` and `bytes`.
constexpr std::size_t part_fixed_bytes = 192;

template <class Table>
[[nodiscard]] object_part read_part(const Table& flat) {
    return {.type = flat.type(),
            .key = bytes(flat.key()),
            .offset = flat.offset(),
            .total = flat.total(),
            .bytes = bytes(flat.bytes())};
}

void check_part(std::string_view message, const object_part& part, const limits& bounds) {
    const std::string name(message);
    require_at_most(name + ".key in bytes", bounds.key_bytes_max, part.key.size());
    require_at_most(name + ".total", parts_total_max, part.total);
    if (part.bytes.empty()) [[unlikely]] {
        refuse(name + ".bytes", "at least one", "none");
    }
    if (part.bytes.size() > part.total || part.offset > part.total - part.bytes.size()) [[unlikely]] {
        refuse(name + ".offset",
               fmt::format("a part that ends within the {} bytes of the object", part.total),
               fmt::format("{} bytes at offset {}", part.bytes.size(), part.offset));
    }
}

} // namespace

std::size_t part_bytes_max(std::size_t key_bytes, const limits& bounds) noexcept {
    const std::size_t taken = part_fixed_bytes + key_bytes;
    return taken < bounds.frame_bytes_max ? bounds.frame_bytes_max - taken : 0;
}

frame encode(const batch_part& message, const limits& bounds) {
    const object_part& part = message.part;
    check_head("batch_part", message.head);
    check_part("batch_part", part, bounds);
    message_builder out(batch_part::kind, bounds, part.key.size() + part.bytes.size());
    const auto bytes = out.column(part.bytes);
    const auto key = out.column(part.key);
    const batch_head& head = message.head;
    return out.finish<wire::CreateBatchPart>(head.origin.node, head.origin.incarnation, head.first, head.last,
                                             head.latest.wall_us, head.latest.logical, part.type, key,
                                             part.offset, part.total, bytes, head.group_last, head.last_dot,
                                             head.has_states);
}

batch_part batch_part::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::BatchPart>(kind, payload, bounds);
    const batch_part message{.head = read_head(flat), .part = read_part(flat)};
    check_head("batch_part", message.head);
    check_part("batch_part", message.part, bounds);
    return message;
}

frame encode(const transfer_part& message, const limits& bounds) {
    const object_part& part = message.part;
    check_part("transfer_part", part, bounds);
    message_builder out(transfer_part::kind, bounds, part.key.size() + part.bytes.size());
    const auto bytes = out.column(part.bytes);
    const auto key = out.column(part.key);
    return out.finish<wire::CreateTransferPart>(message.transfer, message.sequence, part.type, key,
                                                part.offset, part.total, bytes, message.slice,
                                                message.has_more_slices);
}

transfer_part transfer_part::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::TransferPart>(kind, payload, bounds);
    const transfer_part message{.transfer = flat.transfer(),
                                .part = read_part(flat),
                                .sequence = flat.sequence(),
                                .slice = flat.slice(),
                                .has_more_slices = flat.has_more_slices()};
    check_part("transfer_part", message.part, bounds);
    return message;
}

} // namespace phoenix::codec
