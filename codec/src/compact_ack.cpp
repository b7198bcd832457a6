#include <phoenix/codec/detail/compact_ack.hpp>

#include "checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

namespace phoenix::codec {

namespace {

/// The first number of a message: the phase in the lowest two bits, and these flags.
namespace head_bits {
constexpr std::uint64_t phase = 3;
constexpr std::uint64_t tells_more = 4;
constexpr std::uint64_t has_probes = 8;
constexpr std::uint64_t has_stamp = 16;
constexpr int count = 5;
} // namespace head_bits

/// The number that follows the identity of a row: these flags, and above them the number of vector entries.
namespace row_bits {
constexpr std::uint64_t times = 3;
constexpr std::uint64_t new_times = 1;
constexpr std::uint64_t same_times = 2;
constexpr std::uint64_t tells_neighbours = 4;
constexpr int count = 3;
} // namespace row_bits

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
    if (message.empty_hops != 0) {
        return {};
    }
    const bool has_probes = message.asks != 0 || message.answers != 0;
    const bool has_stamp = message.latest != stamp();
    payload_.clear();
    write(static_cast<std::uint64_t>(message.phase) | (message.tells_more ? head_bits::tells_more : 0) |
          (has_probes ? head_bits::has_probes : 0) | (has_stamp ? head_bits::has_stamp : 0) |
          message.peers.size() << head_bits::count);
    if (has_probes) {
        write(message.asks);
        write(message.answers);
    }
    if (has_stamp) {
        write(message.latest.wall_us);
        write(message.latest.logical);
    }
    for (const peer_ack& each : message.peers) {
        write_row(each);
    }
    return frame::of(frame_kind::compact_ack, lane::control, payload_, bounds);
}

frame ack_compactor::compact_if_large(frame original, const limits& bounds) {
    // An ack of this size has one entry, and a writer may be waiting for it.
    constexpr std::size_t receipt_bytes_max = 144;
    // An ack with very large numbers grows in its compact form, though to less than twice its size.
    if (const std::size_t bytes = original.payload().size();
        bytes <= receipt_bytes_max || bytes > bounds.frame_bytes_max / 2) {
        return original;
    }
    decode_trusted(original.payload(), decoded_);
    frame compacted = compact(decoded_, bounds);
    return compacted.empty() ? std::move(original) : std::move(compacted);
}

void ack_compactor::write_row(const peer_ack& row) {
    detail::ack_slot* const slot = write_identity(row.about);
    std::uint64_t times = 0;
    if (row.joined_us != 0 || row.stable_us != 0) {
        const bool is_same =
            slot != nullptr && slot->joined_us == row.joined_us && slot->stable_us == row.stable_us;
        times = is_same ? row_bits::same_times : row_bits::new_times;
    }
    write(times | (row.tells_neighbours ? row_bits::tells_neighbours : 0) |
          row.has.size() << row_bits::count);
    if (times == row_bits::new_times) {
        write(row.joined_us);
        write(row.stable_us);
        if (slot != nullptr) {
            *slot = {row.about, row.joined_us, row.stable_us};
        }
    }
    for (const vector_entry& each : row.has) {
        write_identity(each.origin);
        write(each.number);
    }
    if (row.tells_neighbours) {
        write(row.neighbours.size());
        for (const std::uint64_t node : row.neighbours) {
            write(node);
        }
    }
}

detail::ack_slot* ack_compactor::write_identity(const identity& replica) {
    const auto identity_at = [this](std::uint16_t index) {
        return slots_[index].replica;
    };
    auto found = sorted_.begin() + static_cast<std::ptrdiff_t>(next_);
    if (found == sorted_.end() || identity_at(*found) != replica) {
        found = std::ranges::lower_bound(sorted_, replica, {}, identity_at);
    }
    if (found != sorted_.end() && identity_at(*found) == replica) {
        next_ = static_cast<std::size_t>(found - sorted_.begin()) + 1;
        write(2 * std::uint64_t{*found} + 2);
        return &slots_[*found];
    }
    const bool has_room = slots_.size() < ack_slots_max;
    write(has_room ? 2 * slots_.size() + 1 : 0);
    write(replica.node);
    write(replica.incarnation);
    if (!has_room) {
        return nullptr;
    }
    slots_.push_back({replica});
    sorted_.insert(found, static_cast<std::uint16_t>(slots_.size() - 1));
    return &slots_.back();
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
    ack message;
    message.phase = static_cast<node_phase>(head & head_bits::phase);
    message.tells_more = (head & head_bits::tells_more) != 0;
    if ((head & head_bits::has_probes) != 0) {
        message.asks = in.read();
        message.answers = in.read();
    }
    if ((head & head_bits::has_stamp) != 0) {
        message.latest.wall_us = in.read();
        const std::uint64_t logical = in.read();
        if (logical > std::numeric_limits<std::uint32_t>::max()) {
            detail::refuse("compact_ack.latest_logical", "a number of 32 bits", logical);
        }
        message.latest.logical = static_cast<std::uint32_t>(logical);
    }
    const std::uint64_t count = head >> head_bits::count;
    detail::require_at_most("compact_ack.about", bounds.peers_max, count);
    message.peers.reserve(count);
    totals so_far;
    for (std::size_t row = 0; row < count; ++row) {
        message.peers.push_back(read_row(in, bounds, so_far));
        if (row > 0 && message.peers[row].about <= message.peers[row - 1].about) {
            detail::refuse("compact_ack.about", "ascending identities",
                           fmt::format("another order at row {}", row));
        }
    }
    if (in.left() != 0) {
        detail::refuse("compact_ack", "the end of the payload", fmt::format("{} more bytes", in.left()));
    }
    return message;
}

peer_ack ack_expander::read_row(detail::varint_reader& in, const limits& bounds, totals& so_far) {
    detail::ack_slot& slot = read_identity(in);
    const std::uint64_t bits = in.read();
    const std::uint64_t times = bits & row_bits::times;
    if (times == row_bits::times) {
        detail::refuse("compact_ack.times", "0, 1 or 2", times);
    }
    if (times == row_bits::new_times) {
        slot.joined_us = in.read();
        slot.stable_us = in.read();
    }
    peer_ack row{.about = slot.replica,
                 .tells_neighbours = (bits & row_bits::tells_neighbours) != 0,
                 .joined_us = times != 0 ? slot.joined_us : 0,
                 .stable_us = times != 0 ? slot.stable_us : 0};
    const std::uint64_t entries = bits >> row_bits::count;
    so_far.entries += entries;
    detail::require_at_most("compact_ack.has", bounds.vector_entries_max, so_far.entries);
    row.has.resize(entries);
    for (vector_entry& each : row.has) {
        each.origin = read_identity(in).replica;
        each.number = in.read();
    }
    detail::require_version_vector("compact_ack.has", row.has);
    if (row.tells_neighbours) {
        const std::uint64_t neighbours = in.read();
        detail::require_at_most("compact_ack.neighbours", bounds.neighbours_max - so_far.neighbours,
                                neighbours);
        so_far.neighbours += neighbours;
        row.neighbours.resize(neighbours);
        for (std::uint64_t& node : row.neighbours) {
            node = in.read();
        }
        detail::require_ascending("compact_ack.neighbours", row.neighbours);
    }
    return row;
}

detail::ack_slot& ack_expander::read_identity(detail::varint_reader& in) {
    const std::uint64_t code = in.read();
    if (code != 0 && code % 2 == 0) {
        if (code / 2 > slots_.size()) {
            detail::refuse("compact_ack.identity", fmt::format("a slot below {}", slots_.size()),
                           code / 2 - 1);
        }
        return slots_[code / 2 - 1];
    }
    // A new slot states its index. If a frame were lost, later slots would otherwise stand for wrong identities.
    if (code != 0 && code / 2 != slots_.size()) {
        detail::refuse("compact_ack.identity", fmt::format("the new slot {}", slots_.size()), code / 2);
    }
    detail::require_at_most("compact_ack.identity", ack_slots_max - 1, code / 2);
    const std::uint64_t node = in.read();
    unkept_ = {.replica = {node, in.read()}};
    return code == 0 ? unkept_ : slots_.emplace_back(unkept_);
}

} // namespace phoenix::codec
