// The commands that a peer sends to a replica of a shard of placed keys.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

namespace resp {

struct placed_request {
    /// The version of RESP in which the client expects the replies.
    int protocol = 2;
    /// Each has a name and its arguments, and names one key.
    std::vector<std::vector<std::string>> commands = {};

    [[nodiscard]] std::vector<std::byte> encode() const;
    /// Throws crdt::decode_error.
    [[nodiscard]] static placed_request decode(std::span<const std::byte> from);
};

} // namespace resp
