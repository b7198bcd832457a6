// Puts the pieces from one publishing process in order, and assembles its packets.
//
//   inbox.add(now, piece);
//   while (const std::optional<packet_piece> whole = inbox.take(now, joined)) { ... }
//
// Pieces are never repeated, but they can be lost, and can overtake each other when their route changes. A piece
// therefore waits for those before it, and one that arrives too late is dropped. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/pubsub.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/pubsub.hpp>

#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication {

struct packet_piece {
    /// The memory that a queued piece takes in addition to its bytes.
    static constexpr std::size_t overhead_bytes = 192;

    codec::publication_head head = {};
    std::vector<std::byte> bytes = {};
};

class packet_inbox {
public:
    packet_inbox(const pubsub_options& options, net::monotonic_time now) : options_(options), active_(now) {}

    void add(net::monotonic_time now, const codec::publication& piece);
    /// Returns the next complete packet that need not wait. `joined` is the publisher's last batch that this node has.
    [[nodiscard]] std::optional<packet_piece> take(net::monotonic_time now, std::uint64_t joined);

    /// The time at which the first piece stops waiting.
    [[nodiscard]] net::monotonic_time due() const noexcept;

    [[nodiscard]] bool empty() const noexcept { return held_.empty(); }

    /// The last time at which a piece was accepted.
    [[nodiscard]] net::monotonic_time active() const noexcept { return active_; }

    /// Returns the number of times that pieces were found missing since the last call.
    [[nodiscard]] std::uint64_t take_gaps() noexcept { return std::exchange(gaps_, 0); }

private:
    /// The number of a packet, and an offset in it.
    using position = std::pair<std::uint64_t, std::uint32_t>;

    struct held_piece {
        packet_piece piece;
        net::monotonic_time due;
    };

    /// True if no piece is missing before this one.
    [[nodiscard]] bool is_next(const codec::publication_head& head) const noexcept;

    pubsub_options options_;
    /// All positions are above `taken_`.
    std::map<position, held_piece> held_;
    std::size_t held_bytes_ = 0;
    position taken_;
    /// The beginning of an incomplete packet.
    std::optional<packet_piece> partial_;
    net::monotonic_time active_;
    std::uint64_t gaps_ = 0;
};

} // namespace phoenix::replication
