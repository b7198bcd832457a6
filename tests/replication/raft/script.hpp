// Runs text scripts that drive the members of a Raft group step by step.
//
// A script consists of commands, each followed by its expected output. The tests of other Raft libraries can be
// translated into this format line by line.
//
//   BOOST_TEST(run_script("members 1 2 3\n----\n\ncampaign 1\nsettle\nstatus 1\n----\n1 leader ...\n") == ...);
//
//   members 1 2 3:9 learners 4   starts a group, in which node 3 has priority 9
//   leases; set NAME VALUE       sets an option for the groups that start later
//   add 5                        starts a process that is not a member yet
//   wait 100 2 3                 advances the time of nodes 2 and 3, or of all nodes, by 100 ms
//   run 500                      advances the time of all nodes by 500 ms, and settles after every 10 ms
//   turn 1                       lets node 1 send its messages, queue its writes, and apply entries
//   write 1; write_next 1        makes all queued writes of node 1 durable; only the oldest one
//   deliver 1->2 append 1        delivers the queued messages that contain these words, at most one
//   pass ...; drop ...           delivers them without printing them; drops them
//   hold ...; release            sets them aside; delivers all that were set aside
//   cut 1; cut 1 2; cut 1->2     cuts all links of node 1; its link to node 2; one direction of that link
//   heal                         repairs all links
//   settle                       repeats turns, writes and deliveries until nothing is left to do
//   campaign 1; elect 1          starts an election; runs it up to the winner's first turn as the leader
//   transfer 1 2; resign 1       hands the leadership to node 2; hands it over as before a stop
//   propose 1 TEXT [SIZE]        proposes a command, padded to SIZE bytes
//   read 1 ID                    begins a read
//   change 1 2 3 learners 4      makes node 1 request the voters 2 and 3, and the learner 4
//   crash 1 N; start 1           makes N queued writes durable, and ends the process; starts it again
//   wipe 1                       restarts node 1 with an empty disk, as a new member
//   lost 1 2                     tells node 1 that its connection to node 2 is lost
//   forget 1 N                   drops the last N entries from the disk of a stopped node
//   snapshot 1; restore          saves a snapshot and compacts the log; delivers all snapshots in flight
//   restoring 1                  makes node 1 unfit to lead, as if it were receiving a snapshot
//   status; roles; disk          prints the state; the roles; the durable data
//   log 1; applied; network      prints the log of node 1; the applied commands; the queued messages
//
// In the output, 5/2 is the entry with index 5 and term 2, t2 is term 2, and 3' is node 3 after a wipe.
#pragma once

#include <string>
#include <string_view>

namespace phoenix::replication::raft::testing {

/// Returns the script with the actual output in place of the expected one.
[[nodiscard]] std::string run_script(std::string_view script);

} // namespace phoenix::replication::raft::testing
