// A request on consensus keys, as it is stored in the Raft log.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// A value that changes whenever a key is written or deleted.
struct key_version {
    /// The Raft log index of the key's last change; 0 if the key is missing.
    std::uint64_t revision = 0;
    /// For a missing key, the number of deletions in its hash bucket; otherwise 0.
    std::uint64_t deletions = 0;

    friend bool operator==(const key_version&, const key_version&) = default;
};

/// A version that no key ever has.
inline constexpr key_version unknown_version{std::numeric_limits<std::uint64_t>::max(), 0};

/// The keys that a client has passed to WATCH. The client's next MULTI block runs only if no version has changed.
using watched_keys = std::map<std::string, key_version, std::less<>>;

/// One command, or the commands of a MULTI block.
struct raft_request {
    /// The version of RESP in which the client expects the reply.
    int protocol = 2;
    /// The time of the request in milliseconds, on the clock that all peers share. Commands such as EXPIREAT need it.
    std::int64_t since_1970 = 0;
    bool is_block = false;
    watched_keys watched = {};
    std::vector<std::vector<std::string>> commands = {};

    void add(std::span<const std::string_view> command) {
        commands.emplace_back(command.begin(), command.end());
    }

    [[nodiscard]] std::vector<std::byte> encode() const;
    /// Throws crdt::decode_error.
    [[nodiscard]] static raft_request decode(std::span<const std::byte> from);
};

/// True for the request `PHOENIX.RAFT REVISION key`, which runs like a command on that key.
[[nodiscard]] bool is_revision_request(std::span<const std::string_view> request) noexcept;

} // namespace resp
