// Requests objects from a peer, and assembles an object that is larger than a frame from its parts.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <deque>
#include <functional>
#include <vector>

namespace phoenix::replication {

/// Sends a request to the peer, and returns its reply. The request outlives the task.
using objects_call = std::function<net::task<codec::object_copies>(const codec::object_request&)>;

struct downloaded_objects {
    /// The copies of the first few names of the request, in order; at least one.
    std::vector<codec::object_copy> copies;
    /// If not empty, takes the place of the only copy's state: see codec::object_copies::is_sliced.
    std::deque<std::byte> slices = {};
};

/// Throws errc::protocol_violation if the peer sends more copies than were requested.
[[nodiscard]] net::task<downloaded_objects> download_objects(objects_call ask, codec::object_request request);

} // namespace phoenix::replication
