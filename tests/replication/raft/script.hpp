// Runs text scripts that drive the members of a Raft group step by step.
//
// A script consists of commands, each followed by its expected output. The tests of other Raft libraries can be
// translated into this format line by line. docs/internals/raft.md lists the commands.
//
//   BOOST_TEST(run_script("members 1 2 3\n----\n\ncampaign 1\nsettle\nstatus 1\n----\n1 leader ...\n") == ...);
#pragma once

#include <string>
#include <string_view>

namespace phoenix::replication::raft::testing {

/// Returns the script with the actual output in place of the expected one.
[[nodiscard]] std::string run_script(std::string_view script);

} // namespace phoenix::replication::raft::testing
