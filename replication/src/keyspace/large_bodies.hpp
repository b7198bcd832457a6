// Keeps the arguments and results of other nodes' requests while they travel in pieces.
//
// The caller sends each piece of an argument before its request, and asks for each further piece of a result. A body is
// dropped if its caller pauses for too long, or if its link closes. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/replication/protocol.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class large_bodies {
public:
    /// The caller's link, and keyspace_request::transfer.
    using body_id = std::pair<link_id, std::uint64_t>;

    /// Returns the size of a piece. The rest of the frame is for the key, the token and the lists of nodes.
    [[nodiscard]] static std::size_t piece_bytes(const codec::limits& frames) noexcept {
        return frames.frame_bytes_max / 2;
    }

    void set_limit(std::size_t bytes) noexcept { bytes_max_ = bytes; }

    /// Returns the reply to a request that concerns only a piece, or whose earlier pieces are lost. Otherwise, completes
    /// the argument of the request.
    [[nodiscard]] std::optional<codec::keyspace_reply> receive(net::monotonic_time now, link_id link,
                                                               const codec::limits& frames,
                                                               codec::keyspace_request& request);

    /// Leaves only the first piece of the state in `reply`, and keeps the rest. Makes the reply a failure if there is
    /// no room.
    void split(net::monotonic_time now, const body_id& id, const codec::limits& frames,
               codec::keyspace_reply& reply);

    void link_down(link_id link) noexcept;
    void expire(net::monotonic_time now) noexcept;
    [[nodiscard]] net::monotonic_time next_expiry() const noexcept;

private:
    struct body {
        std::vector<std::byte> bytes;
        net::monotonic_time expiry;
    };

    /// Returns a failure unless there is room for a further body of this size.
    [[nodiscard]] std::optional<codec::keyspace_reply> check_room(std::size_t bytes) const;

    std::size_t bytes_max_ = 0;
    std::map<body_id, body> bodies_;
};

} // namespace phoenix::replication::detail
