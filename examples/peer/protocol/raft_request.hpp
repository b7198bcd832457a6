// A request on consensus keys, as it is stored in the Raft log. Requests on placed keys travel in the same form.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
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

/// The inputs for the scripts of a request. In its commands, the position in `texts` replaces the script's source.
struct raft_scripts {
    /// The source of each script, or the error that the client gets for it.
    struct text {
        std::string content;
        bool is_error = false;
    };

    std::vector<text> texts;
    /// The name of the user and the rules without passwords, separated by spaces. Peers do not share their users.
    std::string user;
};

/// The result of a request that the leader has evaluated. The commands are then the writes that the request has made.
struct raft_evaluation {
    std::string reply;
    /// The revision of the writes.
    std::uint64_t revision = 0;
    /// The upload in which the original request has arrived, or 0.
    std::uint64_t upload = 0;
};

/// The reply of an entry can begin with PUBLISH commands, which the peer of the client runs after the commit.
using raft_publication = std::array<std::string_view, 3>;
void append_publication(std::string& reply, const raft_publication& command);
/// Removes the first publication from a reply, if it has one. Throws crdt::decode_error.
[[nodiscard]] std::optional<raft_publication> take_publication(std::span<const std::byte>& reply);

/// One command, or the commands of a MULTI block.
struct raft_request {
    /// The version of RESP in which the client expects the reply.
    int protocol = 2;
    /// The cluster time of the request; 0 if it was not confirmed. A request without commands only commits this time.
    std::chrono::microseconds time{0};
    bool is_block = false;
    watched_keys watched = {};
    std::vector<std::vector<std::string>> commands = {};
    std::optional<raft_scripts> scripts = {};
    std::optional<raft_evaluation> evaluation = {};

    void add(std::span<const std::string_view> command) {
        commands.emplace_back(command.begin(), command.end());
    }

    [[nodiscard]] std::vector<std::byte> encode() const;
    /// Throws crdt::decode_error.
    [[nodiscard]] static raft_request decode(std::span<const std::byte> from);
};

/// A part of an encoded request that is too large for one entry. The request takes effect with its last part.
struct raft_part {
    /// The size of all parts but the last.
    static constexpr std::size_t bytes_max = 500UL * 1024;

    /// Identifies the request; not 0.
    std::uint64_t upload = 0;
    std::uint64_t offset = 0;
    bool is_last = false;
    std::span<const std::byte> bytes = {};

    /// Returns the entries for an encoded request: the request itself if it is small, and otherwise its parts.
    [[nodiscard]] static std::vector<std::vector<std::byte>> split(std::vector<std::byte> request,
                                                                   std::uint64_t upload);
    /// Returns nothing if the entry is a whole request. The result points into `from`. Throws crdt::decode_error.
    [[nodiscard]] static std::optional<raft_part> decode(std::span<const std::byte> from);
};

/// True if an entry is a request with scripts, or the last part of one.
[[nodiscard]] bool has_scripts(std::span<const std::byte> entry) noexcept;

/// True for the request `PHOENIX.RAFT REVISION key`, which runs like a command on that key.
[[nodiscard]] bool is_revision_request(std::span<const std::string_view> request) noexcept;

} // namespace resp
