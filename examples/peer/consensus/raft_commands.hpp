// The commands on keys that begin with "raft:". Every peer of the group runs these commands, so their replies and
// effects must depend only on the keys and the request.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace resp {

class raft_keys;
class reply_writer;

/// The maximum size of a string after APPEND, in bytes.
inline constexpr std::size_t raft_value_bytes_max = 1024UL * 1024;

struct raft_call {
    raft_keys& keys;
    /// The command's name, followed by its arguments.
    std::span<const std::string_view> arguments;
    /// The time of the request, in milliseconds since 1970.
    std::int64_t since_1970;
    reply_writer& reply;

    [[nodiscard]] std::size_t count() const noexcept { return arguments.size(); }

    [[nodiscard]] std::string_view operator[](std::size_t index) const noexcept { return arguments[index]; }
};

/// Runs a command. Errors become the reply. Only raft_keys::apply() may run a command that changes keys.
void run_raft(const raft_call& c);

/// True if run_raft() supports all forms of a command. `name` is in lower case.
[[nodiscard]] bool is_raft_command(std::string_view name) noexcept;

/// True for the request `PHOENIX.RAFT REVISION key`. run_raft() supports this request, too.
[[nodiscard]] bool is_revision_request(std::span<const std::string_view> request) noexcept;

} // namespace resp
