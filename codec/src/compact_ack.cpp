#include <phoenix/codec/detail/compact_ack.hpp>

#include "checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include <delta_generated.h>

namespace phoenix::codec {

namespace {

/// The first number of a message: the phase in the lowest two bits, these flags, and a bit for each field that follows.
namespace head_bits {
constexpr std::uint64_t phase = 3;
constexpr std::uint64_t has_more = 4;
constexpr std::uint64_t wants_times = 8;
constexpr std::uint64_t first_field = 16;
} // namespace head_bits

[[nodiscard]] std::uint32_t narrow(std::string_view where, std::uint64_t number) {
    if (number > std::numeric_limits<std::uint32_t>::max()) {
        detail::refuse(where, "a number of 32 bits", number);
    }
    return static_cast<std::uint32_t>(number);
}

} // namespace

/// Reads unsigned LEB128 numbers from a payload.
class detail::varint_reader {
public:
    explicit varint_reader(std::span<const std::byte> payload) noexcept : rest_(payload) {}

    [[nodiscard]] std::uint64_t read() {
        std::uint64_t number = 0;
        for (int shift = 0;; shift += 7) {
            if (rest_.empty()) {
                refuse("compact_ack", "more bytes", "the end of the payload");
            }
            const auto next = std::to_integer<std::uint64_t>(rest_.front());
            rest_ = rest_.subspan(1);
            if (shift == 63 && next > 1) {
                refuse("compact_ack", "a number of at most 64 bits", "a longer one");
            }
            number |= (next & 0x7f) << shift;
            if (next < 0x80) {
                return number;
            }
        }
    }

    [[nodiscard]] std::size_t left() const noexcept { return rest_.size(); }

private:
    std::span<const std::byte> rest_;
};

// --- Writing.

frame ack_compactor::compact(const ack& message, const limits& bounds) {
    const detail::ack_fields fields{
        message.latest.wall_us, message.latest.logical, message.joined_us, message.stable_us,
        message.asks,           message.answers,        message.links,     message.is_empty ? 1U : 0U,
        message.rival,          message.rival_us};
    std::uint64_t head = static_cast<std::uint64_t>(message.phase) |
                         (message.has_more ? head_bits::has_more : 0) |
                         (message.wants_times ? head_bits::wants_times : 0);
    for (std::size_t index = 0; index < fields.size(); ++index) {
        head |= fields[index] != previous_[index] ? head_bits::first_field << index : 0;
    }
    payload_.clear();
    write(head);
    for (std::size_t index = 0; index < fields.size(); ++index) {
        if (fields[index] != previous_[index]) {
            write(fields[index]);
        }
    }
    previous_ = fields;
    write(message.has.size());
    for (const vector_entry& each : message.has) {
        write_identity(each.origin);
        write(each.number);
    }
    return frame::of(frame_kind::compact_ack, lane::control, payload_, bounds);
}

frame ack_compactor::compact_unless_receipt(frame original, const limits& bounds) {
    const auto& flat = *flatbuffers::GetRoot<wire::Ack>(original.payload().data());
    const bool is_receipt = flat.joined_us() == 0 && (flat.has() == nullptr || flat.has()->size() <= 1);
    // An ack with very large numbers grows in its compact form, though to less than twice its size.
    if (is_receipt || original.payload().size() > bounds.frame_bytes_max / 2) {
        return original;
    }
    return compact(ack::read(original.payload(), bounds), bounds);
}

void ack_compactor::write_identity(const identity& replica) {
    const auto identity_at = [this](std::uint16_t index) {
        return slots_[index];
    };
    auto found = sorted_.begin() + static_cast<std::ptrdiff_t>(next_);
    if (found == sorted_.end() || identity_at(*found) != replica) {
        found = std::ranges::lower_bound(sorted_, replica, {}, identity_at);
    }
    if (found != sorted_.end() && identity_at(*found) == replica) {
        next_ = static_cast<std::size_t>(found - sorted_.begin()) + 1;
        return write(2 * std::uint64_t{*found} + 2);
    }
    if (slots_.size() == ack_slots_max && ++misses_ > ack_slots_max) {
        slots_.clear();
        sorted_.clear();
        next_ = misses_ = 0;
        found = sorted_.end();
    }
    const bool has_room = slots_.size() < ack_slots_max;
    write(has_room ? 2 * slots_.size() + 1 : 0);
    write(replica.node);
    write(replica.incarnation);
    if (has_room) {
        slots_.push_back(replica);
        sorted_.insert(found, static_cast<std::uint16_t>(slots_.size() - 1));
    }
}

void ack_compactor::write(std::uint64_t number) {
    for (; number >= 0x80; number >>= 7) {
        payload_.push_back(static_cast<std::byte>(number | 0x80));
    }
    payload_.push_back(static_cast<std::byte>(number));
}

// --- Reading.

ack ack_expander::expand(std::span<const std::byte> payload, const limits& bounds) {
    detail::varint_reader in(payload);
    const std::uint64_t head = in.read();
    if ((head & head_bits::phase) > static_cast<std::uint64_t>(node_phase::stopping)) {
        detail::refuse("compact_ack.phase", "0, 1 or 2", head & head_bits::phase);
    }
    detail::ack_fields& fields = previous_;
    if (head >= head_bits::first_field << fields.size()) {
        detail::refuse("compact_ack.head", "known flags", head);
    }
    for (std::size_t index = 0; index < fields.size(); ++index) {
        if ((head & head_bits::first_field << index) != 0) {
            fields[index] = in.read();
        }
    }
    ack message{.latest = {fields[0], narrow("compact_ack.latest", fields[1])},
                .joined_us = fields[2],
                .stable_us = fields[3],
                .phase = static_cast<node_phase>(head & head_bits::phase),
                .asks = fields[4],
                .answers = fields[5],
                .has_more = (head & head_bits::has_more) != 0,
                .links = fields[6],
                .is_empty = fields[7] != 0,
                .wants_times = (head & head_bits::wants_times) != 0,
                .rival = fields[8],
                .rival_us = fields[9]};
    const std::uint64_t entries = in.read();
    detail::require_at_most("compact_ack.has", bounds.vector_entries_max, entries);
    message.has.resize(entries);
    for (vector_entry& each : message.has) {
        each.origin = read_identity(in);
        each.number = in.read();
    }
    detail::require_version_vector("compact_ack.has", message.has);
    if (in.left() != 0) {
        detail::refuse("compact_ack", "the end of the payload", fmt::format("{} more bytes", in.left()));
    }
    return message;
}

identity ack_expander::read_identity(detail::varint_reader& in) {
    const std::uint64_t code = in.read();
    if (code != 0 && code % 2 == 0) {
        if (code / 2 > slots_.size()) {
            detail::refuse("compact_ack.identity", fmt::format("a slot below {}", slots_.size()),
                           code / 2 - 1);
        }
        return slots_[code / 2 - 1];
    }
    if (code == 1 && slots_.size() == ack_slots_max) {
        slots_.clear();
    }
    // A new slot states its index. If a frame were lost, later slots would otherwise stand for wrong identities.
    if (code != 0 && code / 2 != slots_.size()) {
        detail::refuse("compact_ack.identity", fmt::format("the new slot {}", slots_.size()), code / 2);
    }
    detail::require_at_most("compact_ack.identity", ack_slots_max - 1, code / 2);
    const std::uint64_t node = in.read();
    const identity replica{node, in.read()};
    return code == 0 ? replica : slots_.emplace_back(replica);
}

} // namespace phoenix::codec
