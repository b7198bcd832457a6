#include <phoenix/codec/detail/delta_messages.hpp>

#include "flat.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include <delta_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

constexpr std::uint8_t tells_neighbours_flag = 2;

struct ack_columns {
    std::span<const identity> about;
    std::span<const std::uint8_t> flags;
    lists<vector_entry> has;
    lists<std::uint64_t> neighbours;
    /// `joined_us` and `stable_us` are both empty if no row has a time.
    std::span<const std::uint64_t> joined_us;
    std::span<const std::uint64_t> stable_us;
};

void check_ack(const ack_columns& columns, const limits& bounds) {
    const std::size_t count = columns.about.size();
    require_at_most("ack.about", bounds.peers_max, count);
    require_at_most("ack.has", bounds.vector_entries_max, columns.has.values.size());
    require_at_most("ack.neighbours", bounds.neighbours_max, columns.neighbours.values.size());
    require_rows("ack.flags", count, columns.flags.size());
    columns.has.check("ack.has_ends", count);
    columns.neighbours.check("ack.neighbour_ends", count);
    if (!columns.joined_us.empty() || !columns.stable_us.empty()) {
        require_rows("ack.joined_us", count, columns.joined_us.size());
        require_rows("ack.stable_us", count, columns.stable_us.size());
    }
    require_ascending("ack.about", columns.about);
    for (std::size_t row = 0; row < count; ++row) {
        if ((columns.flags[row] & ~tells_neighbours_flag) != 0) {
            refuse("ack.flags", "0 or 2", columns.flags[row]);
        }
        if ((columns.flags[row] & tells_neighbours_flag) == 0 && !columns.neighbours[row].empty()) {
            refuse("ack.neighbours", "none in a row without flag 2", columns.neighbours[row].size());
        }
        require_version_vector("ack.has", columns.has[row]);
        require_ascending("ack.neighbours", columns.neighbours[row]);
    }
}

[[nodiscard]] std::uint8_t flags_of(const peer_ack& row) noexcept {
    return row.tells_neighbours ? tells_neighbours_flag : 0;
}

[[nodiscard]] bool tells_time(const peer_ack& row) noexcept {
    return row.joined_us != 0 || row.stable_us != 0;
}

[[nodiscard]] frame write(const ack_columns& columns, const ack& message, const limits& bounds) {
    check_ack(columns, bounds);
    message_builder out(ack::kind, bounds,
                        41 * columns.about.size() + 24 * columns.has.values.size() +
                            8 * columns.neighbours.values.size());
    const auto about = out.rows<wire::Identity>(columns.about);
    const auto flags = out.column(columns.flags);
    const auto has_ends = out.column(columns.has.ends);
    const auto has = out.rows<wire::VectorEntry>(columns.has.values);
    const auto neighbour_ends = out.column(columns.neighbours.ends);
    const auto neighbours = out.column(columns.neighbours.values);
    const auto joined_us = out.column(columns.joined_us);
    const auto stable_us = out.column(columns.stable_us);
    return out.finish<wire::CreateAck>(about, flags, has_ends, has, neighbour_ends, neighbours,
                                       message.latest.wall_us, message.latest.logical, joined_us, stable_us,
                                       static_cast<wire::NodePhase>(message.phase), message.asks,
                                       message.answers, message.tells_more, message.empty_hops);
}

[[nodiscard]] ack_columns ack_columns_of(const wire::Ack& flat) {
    return {
        rows<identity>("ack.about", flat.about()),
        column("ack.flags", flat.flags()),
        {column("ack.has_ends", flat.has_ends()), rows<vector_entry>("ack.has", flat.has())},
        {column("ack.neighbour_ends", flat.neighbour_ends()), column("ack.neighbours", flat.neighbours())},
        column("ack.joined_us", flat.joined_us()),
        column("ack.stable_us", flat.stable_us())};
}

void copy_ack(const wire::Ack& flat, const ack_columns& columns, ack& message) {
    message.latest = {flat.latest_wall_us(), flat.latest_logical()};
    message.phase = static_cast<node_phase>(flat.phase());
    message.asks = flat.asks();
    message.answers = flat.answers();
    message.tells_more = flat.tells_more();
    message.empty_hops = flat.empty_hops();
    message.peers.resize(columns.about.size());
    for (std::size_t index = 0; index < columns.about.size(); ++index) {
        const auto has = columns.has[index];
        const auto neighbours = columns.neighbours[index];
        peer_ack& row = message.peers[index];
        row.about = columns.about[index];
        row.has.assign(has.begin(), has.end());
        row.tells_neighbours = (columns.flags[index] & tells_neighbours_flag) != 0;
        row.neighbours.assign(neighbours.begin(), neighbours.end());
        row.joined_us = columns.joined_us.empty() ? 0 : columns.joined_us[index];
        row.stable_us = columns.stable_us.empty() ? 0 : columns.stable_us[index];
    }
}

} // namespace

frame encode(const ack& message, const limits& bounds) {
    if (message.peers.size() == 1) {
        // Most reports have a single row, whose lists can serve as the columns without being copied.
        const peer_ack& only = message.peers.front();
        const std::uint8_t flags = flags_of(only);
        const auto has_end = static_cast<std::uint32_t>(only.has.size());
        const auto neighbour_end = static_cast<std::uint32_t>(only.neighbours.size());
        const std::size_t times = tells_time(only) ? 1 : 0;
        return write({std::span(&only.about, 1), std::span(&flags, 1),
                      lists<vector_entry>{std::span(&has_end, 1), only.has},
                      lists<std::uint64_t>{std::span(&neighbour_end, 1), only.neighbours},
                      std::span(&only.joined_us, times), std::span(&only.stable_us, times)},
                     message, bounds);
    }
    std::vector<identity> about;
    std::vector<std::uint8_t> flags;
    lists_writer<vector_entry> has;
    lists_writer<std::uint64_t> neighbours;
    std::vector<std::uint64_t> joined_us;
    std::vector<std::uint64_t> stable_us;
    const bool is_timed = std::ranges::any_of(message.peers, tells_time);
    for (const peer_ack& each : message.peers) {
        about.push_back(each.about);
        flags.push_back(flags_of(each));
        has.add(each.has);
        neighbours.add(each.neighbours);
        if (is_timed) {
            joined_us.push_back(each.joined_us);
            stable_us.push_back(each.stable_us);
        }
    }
    return write({about, flags, has.view(), neighbours.view(), joined_us, stable_us}, message, bounds);
}

ack ack::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Ack>(kind, payload, bounds);
    const ack_columns columns = ack_columns_of(flat);
    check_ack(columns, bounds);
    require_enum("ack.phase", flat.phase(), wire::NodePhase::stopping);
    ack message;
    copy_ack(flat, columns, message);
    return message;
}

void decode_trusted(std::span<const std::byte> payload, ack& message) {
    const auto& flat = *flatbuffers::GetRoot<wire::Ack>(payload.data());
    copy_ack(flat, ack_columns_of(flat), message);
}

} // namespace phoenix::codec
