// Descriptions of file operations for the journal.
#pragma once

#include <phoenix/net/file_op.hpp>

#include <string>

namespace phoenix::net::sim {

/// Returns a text like "write 120 bytes at 4096 of /log". An open file is named by the path used to open it.
[[nodiscard]] std::string describe(const file_op& operation);

} // namespace phoenix::net::sim
