// The command line of phoenix-frames, for a tool that knows your own types (telemetry/TRAFFIC.md).
//
//   int main(int argc, char** argv) {
//       printable_types types;
//       types.add<cart>("cart");
//       return run_frames_tool(argc, argv, types);
//   }
#pragma once

#include <phoenix/replication/admin/printable_types.hpp>

namespace phoenix::replication {

/// Prints the recordings that the arguments name to standard output. Returns the exit status: 0 on success, even if a
/// file ends within a frame; 1 if a file is damaged or unreadable, or the output fails; 2 for invalid arguments.
[[nodiscard]] int run_frames_tool(int argc, const char* const* argv, const printable_types& types);

} // namespace phoenix::replication
