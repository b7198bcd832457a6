#include "shard/progress/ack_writer.hpp"

#include "shard/progress/relay.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

std::size_t entries_per_frame(const codec::limits& limits) noexcept {
    return std::min<std::size_t>({limits.vector_entries_max, limits.peers_max, limits.frame_bytes_max / 48});
}

ack_writer::ack_writer(codec::ack head, const codec::limits& limits, protocol_output& out, link_id to)
    : limits_(limits), out_(out), to_(to), message_(std::move(head)), asks_(std::exchange(message_.asks, 0)),
      answers_(std::exchange(message_.answers, 0)), room_(entries_per_frame(limits)) {
    message_.tells_more = true;
}

void ack_writer::add(codec::peer_ack row) {
    const std::size_t fixed = fixed_size(row);
    if (used_ + fixed + row.has.size() > room_ && used_ > 0) {
        send();
    }
    // The receiver merges the pieces of a long vector. The row's times refer to the whole vector, so only the last
    // piece has them.
    while (!row.has.empty() && fixed + row.has.size() > room_) {
        codec::peer_ack piece;
        piece.about = row.about;
        const std::size_t taken = std::min(row.has.size(), room_ - fixed_size(piece));
        const auto end = row.has.begin() + static_cast<std::ptrdiff_t>(taken);
        piece.has.assign(row.has.begin(), end);
        row.has.erase(row.has.begin(), end);
        message_.peers.push_back(std::move(piece));
        send();
    }
    used_ += fixed + row.has.size();
    message_.peers.push_back(std::move(row));
}

void ack_writer::finish(bool tells_more) {
    message_.asks = asks_;
    message_.answers = answers_;
    message_.tells_more = tells_more;
    send();
}

void ack_writer::send() {
    std::ranges::sort(message_.peers, {}, &codec::peer_ack::about);
    out_.send(to_, codec::encode(message_, limits_));
    message_.peers.clear();
    used_ = 0;
}

} // namespace phoenix::replication
