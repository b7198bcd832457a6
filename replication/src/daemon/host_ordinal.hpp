// Derives a node's id from the name of its host, so that all pods of a StatefulSet can have the same flags.
#pragma once

#include <cstdint>

namespace phoenix::replication::detail {

/// Returns the number at the end of the host name, plus 1: the host phoenix-0.example.org gets the id 1. Throws
/// std::runtime_error if the first label of the name does not end in a hyphen and a number.
[[nodiscard]] std::uint64_t id_from_hostname();

} // namespace phoenix::replication::detail
