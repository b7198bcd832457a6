// Constants that sessions share with the code that opens them.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <string_view>

namespace phoenix::replication {

/// The component name in log records about sessions, and about attempts to open them.
inline constexpr std::string_view session_component = "replication.session";

/// The time after which a node first checks whether a name or an address has led it to the right peer. The network can
/// misdirect a connection, and DNS can be wrong. Later checks follow at intervals that double.
inline constexpr net::nanoseconds first_recheck = std::chrono::seconds(2);

} // namespace phoenix::replication
