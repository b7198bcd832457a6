"""Checks that the simulator finds each planted bug: planted_bugs.py PHOENIX_SIM [BUG...].

PHOENIX_SIM is the path of phoenix-sim from a build with PHOENIX_PLANTS. The script prints the table of planted bugs
for net/sim/README.md. `BUGS` lists bugs that were invented for this test. They must be found within 2,000 seeds,
or 5,000 for the `raft` scenario.
`FOUND` lists real bugs that the simulator once found. They may need up to 10,000 seeds, and are tried only if they are
named on the command line."""

import os
import re
import subprocess
import sys
import time

SEEDS = 2000
SEEDS_OF_RAFT = 5000
SEEDS_OF_FOUND = 10000

# Names for PHOENIX_PLANT, with a description and the scenario that must find the bug. If a second scenario
# must also find a bug, the bug is listed again as "name/scenario".
BUGS = {
    "lost_ack": ("some reports of joined batches are not sent", "delta"),
    "echo_loop": ("batches that are already known are forwarded again", "delta"),
    "vector_over_gap": ("a version vector advances past batches that never arrived", "delta"),
    "batch_numbers_reused": ("a restarted node continues under its old incarnation", "delta"),
    "chunk_joined_in_part": ("a batch sent in parts counts as joined after its first part", "delta"),
    "vector_before_last_chunk": ("the version vector of a state transfer is adopted before all objects have arrived", "transfer"),
    "removal_left_out": ("the delta of a removal lacks the removed dots", "delta"),
    "unsynced_write_trusted": ("a file counts as durable after a failed synchronization", "files"),
    "record_unchecked": ("a log accepts records with a wrong checksum", "files"),
    "deadline_without_cancel": ("an operation continues after its deadline", "streams"),
    "map_order_on_wire": ("a state is serialized in the order of a hash map", "delta"),
    "stop_at_once": ("a stopping node does not wait until a peer has its changes", "stop"),
    "open_while_empty": ("a node opens as soon as it is linked", "rolling"),
    "overtaken_refused": ("peers refuse an overtaken process even after it has loaded its state", "overtaken"),
    "other_clocks_ignored": ("a node keeps the time of its own machine", "clocks"),
    "former_told_at_once": ("a newcomer receives the reports about all former nodes in one message", "former"),
    "change_left_out_of_digest": ("changes that arrive are not hashed again", "repair"),
    "deleted_key_revived": ("a deleted object counts as one that never existed, and is replaced by a peer's copy", "repair"),
    "change_on_its_way_repaired": ("objects whose changes are on their way count as damaged", "repair"),
    "sketch_overflow_trusted": ("a sketch with too many differences counts as one without differences", "repair"),
    "corrupt_copy_spreads": ("a node trusts its own copy of an object, even if most nodes have a different copy", "repair"),
    "acknowledged_before_sync": ("changes count as durable before the disk was synchronized", "durable"),
    "directory_not_synced": ("the names of new segments are not made durable", "durable"),
    "torn_record_trusted": ("a journal accepts records with a wrong checksum", "durable"),
    "snapshot_ahead_of_journal": ("a snapshot contains a change whose batch was lost", "durable"),
    "journal_gap_ignored": ("after a disk error, changes count as durable although earlier ones are missing", "durable"),
    "old_incarnation_continued": ("a restored node continues in its old incarnation", "durable"),
    "forgotten_after_one_step": ("a deletion is forgotten as soon as all members have it", "forgetting"),
    "numbers_start_at_1": ("if an erased object is created again, its dots and totals restart at 1", "forgetting"),
    "folded_without_closing": ("counters are folded without waiting for the other members", "forgetting"),
    "stale_node_feeds_others": ("a node that has missed forgotten deletions keeps its state, and gives it to others", "forgetting"),
    "other_list_counted": ("answers to a barrier count although they were given under another member list", "members"),
    "collected_below_member": ("removals are forgotten without waiting for members that have never answered", "members"),
    "removed_member_counts": ("barriers and consistency levels still wait for a removed member", "members"),
    "unknown_newcomer_fed": ("a node exchanges data with nodes that are not in its member list", "members"),
    "token_without_reads": ("a token names only the writes of the node that made it", "sessions"),
    "old_reports_trusted": ("a majority read trusts reports that are older than the read", "sessions"),
    "dropped_before_handover": ("a former holder drops a key group before the new holders have it", "placement"),
    "read_before_no_op": ("a new leader answers reads before it knows what is committed", "raft"),
    "vote_not_durable": ("votes are sent before they are on disk", "raft"),
    "older_term_committed": ("a leader commits entries of earlier terms as soon as a majority has them", "raft"),
    "unsorted_commit_index": ("the commit index is that of an arbitrary member", "raft"),
    "lease_ends_early": ("the time of a group jumps forward when the leader changes", "raft"),
    "stale_reply_counted": ("a leader counts acknowledgements from an earlier term", "raft"),
    "snapshot_without_members": ("a member that gets a snapshot keeps its old list of members", "raft"),
    "applied_before_durable": ("a leader counts its own copy before it is on disk", "raft"),
    "snapshot_without_sessions": ("a snapshot lacks the results of operations that may be repeated", "raft"),
    "torn_record_trusted/raft": ("a member accepts the torn end of its log", "raft"),
    "settled_without_fence": ("an operation counts as rejected, but a late copy is still applied", "raft"),
    "lost_disk_votes": ("a member whose disk was emptied votes as before", "raft"),
    "delivered_past_gap": ("an operation is delivered although a dependency from another node is missing", "causal"),
    "presence_outlives_owner": ("a relayed heartbeat counts as new, so presence entries outlive their owner", "presence"),
    "record_tag_unchecked": ("the MAC of a record is not checked", "relay"),
    "agreed_version_ignored": ("a consensus field accepts a state that was computed from an outdated version", "tiers"),
    "persistent_field_not_awaited": ("an update of a persistent field is done before it is on disk", "tiers"),
    "late_changes_dropped": ("a promotion to consensus drops the changes of the old tier", "tiers"),
    "demoted_without_state": ("a demoted field continues without the state that the group has committed", "tiers"),
    "cache_invalidation_not_awaited": ("an update of the cache is done while other nodes still serve the old value", "tiers"),
}

FOUND = {
    "left_out_taken_for_equal": ("objects that a peer has left out of a comparison count as equal", "repair"),
    "difference_taken_for_contradiction": ("if copies differ in two comparisons, they count as contradictory, even if the nodes have not exchanged them yet", "repair"),
    "life_taken_twice": ("after a clock was set back, two processes of a node use the same incarnation", "delta"),
    "greeted_in_earlier_life": ("a session belongs to an incarnation that was replaced during its handshake", "delta"),
    "later_life_untold": ("if a node is linked only to an overtaken process, it never learns that this process was replaced", "transfer"),
}


def find(program, bug, scenario, seeds):
    """Returns the first red seed, its failure and the seconds until it was found; None if all seeds were green."""
    command = [program, "--scenario", scenario, "--seeds", f"1..{seeds}", "--jobs", str(os.cpu_count()), "--stop"]
    begun = time.monotonic()
    done = subprocess.run(command, env=os.environ | {"PHOENIX_PLANT": bug.partition("/")[0]}, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, text=True)
    took = time.monotonic() - begun
    red = re.search(r"^RED seed (\d+): (.*)$", done.stdout, re.MULTILINE)
    if red and subprocess.run([program, "--scenario", scenario, "--seeds", red[1]], capture_output=True).returncode != 0:
        sys.exit(f"seed {red[1]} of {scenario} is red without a planted bug, too")
    return red and (int(red[1]), red[2], took)


def main(program, *wanted):
    every = BUGS | FOUND
    unknown = [bug for bug in wanted if bug not in every]
    if unknown:
        sys.exit(f"no such bug: {', '.join(unknown)}; there are {', '.join(every)}")
    print("| `PHOENIX_PLANT` | bug | scenario | seed | seconds | failure |")
    print("| --- | --- | --- | ---: | ---: | --- |")
    missed = []
    for bug in wanted or BUGS:
        about, scenario = every[bug]
        found = find(program, bug, scenario, SEEDS_OF_FOUND if bug in FOUND else SEEDS_OF_RAFT if scenario == "raft" else SEEDS)
        if found:
            seed, said, took = found
            print(f"| `{bug}` | {about} | {scenario} | {seed} | {took:.1f} | {said} |", flush=True)
        else:
            missed.append(bug)
            print(f"| `{bug}` | {about} | {scenario} | none | | |", flush=True)
    if missed:
        sys.exit(f"not found: {', '.join(missed)}")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
