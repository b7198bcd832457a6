// The log of a daemon, on standard error.
#pragma once

#include <phoenix/net/log.hpp>

#include <cstdint>
#include <string_view>

namespace phoenix::replication::detail {

/// Returns the prefix from which systemd's journal takes the priority of a line, such as "<4>" for a warning. Returns
/// an empty text if standard error is not the journal.
[[nodiscard]] std::string_view log_priority(net::log_level level);

/// Returns a sink that writes lines of text, or JSON objects with the field `node`, each after its log_priority().
[[nodiscard]] net::log_sink make_log_sink(bool is_json, std::uint64_t node);

} // namespace phoenix::replication::detail
