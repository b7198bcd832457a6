#include "shard/repair/object_download.hpp"

#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication {

net::task<downloaded_objects> download_objects(objects_call ask, codec::object_request request) {
    codec::object_copies answer = co_await ask(request);
    std::deque<std::byte> parts;
    while (answer.total != 0) {
        std::vector<std::byte>& state = answer.copies.front().state;
        if (answer.offset == parts.size()) {
            parts.insert(parts.end(), state.begin(), state.end());
        } else {
            // The earlier parts belong to a state of the object that the peer no longer has.
            parts.clear();
        }
        if (parts.size() == answer.total) {
            if (answer.is_sliced) {
                co_return downloaded_objects{std::move(answer.copies), std::move(parts)};
            }
            state.assign(parts.begin(), parts.end());
            break;
        }
        codec::object_request rest{.offset = parts.size()};
        rest.names.push_back(request.names.front());
        const codec::object_request& next = parts.empty() ? request : rest;
        answer = co_await ask(next);
    }
    if (answer.copies.size() > request.names.size()) {
        throw_error(errc::protocol_violation,
                    fmt::format("repairing objects: expected at most {} objects, found {}",
                                request.names.size(), answer.copies.size()));
    }
    co_return downloaded_objects{std::move(answer.copies)};
}

} // namespace phoenix::replication
