// Error replies, as exceptions. A command may throw one only before it has changed anything.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

namespace resp {

using phoenix::node_id;

/// An error reply, which begins with its code, such as ERR.
class command_error : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

[[noreturn]] void refuse(const std::string& text);
[[noreturn]] void refuse_syntax();
/// Reports a wrong number of arguments. For a subcommand, `name` has the form "client|kill".
[[noreturn]] void refuse_count(std::string_view name);
[[noreturn]] void refuse_subcommand(std::string_view command, std::string_view found);
/// Refuses a command because its key has the wrong type.
[[noreturn]] void refuse_type();
/// Refuses a Redis option that this program does not support.
[[noreturn]] void refuse_option(std::string_view option, std::string_view why);

/// Returns the error for a request that was not applied, since too few peers answer. Redis Cluster uses the same code,
/// so clients know that they should retry.
[[nodiscard]] inline std::string cluster_down(const std::string& why) {
    return "CLUSTERDOWN " + why;
}

/// Throws "ERR value is not an integer or out of range" if the text is not an integer.
[[nodiscard]] std::int64_t integer_argument(std::string_view text);

/// Returns the id of a peer. Throws command_error unless the text is an integer of at least 1.
[[nodiscard]] node_id peer_argument(std::string_view text);

} // namespace resp
