"""Checks that assertions detect planted violations of invariants: planted_violations.py PROGRAM... [NAME...].

Each PROGRAM is the path of phoenix-sim, phoenix_tests_codec or phoenix_tests_replication from a build with
PHOENIX_PLANTS. The script enables each named bug in turn, or each bug if no NAME is given. The expected assertion must
stop the program. The output is a table with the location, message and reported values of each assertion."""

import os
import re
import resource
import subprocess
import sys

# Values of PHOENIX_PLANT, each with the message of the expected assertion, and a command that triggers the assertion.
VIOLATIONS = {
    "violates_buffer_size": ("the buffer has room for the bytes that arrive", "phoenix_tests_codec"),
    "violates_cleared_runs": ("the runs of entries with the same type cover all entries", "phoenix_tests_codec"),
    "violates_clock_order": ("a clock never goes back", "phoenix_tests_replication --run_test=replicator_test"),
    "violates_compaction": ("compaction drops only tombstones", "phoenix_tests_replication --run_test=state_index_test"),
    "violates_control_limit": ("the backlog of control frames stays within its limit",
                               "phoenix_tests_replication --run_test=session_test"),
    "violates_cut_link": ("a node whose link is cut has no session", "phoenix_tests_replication --run_test=mesh_test"),
    "violates_digest": ("each object is counted once", "phoenix_tests_replication --run_test=state_index_test"),
    "violates_frame_limit": ("a frame stays within its size limit", "phoenix_tests_codec"),
    "violates_lane": ("a frame uses the lane assigned to its kind, unless the kind is optional", "phoenix_tests_codec"),
    "violates_merge": ("a merge fills every place", "phoenix_tests_replication --run_test=replicator_test"),
    "violates_output_count": ("the byte count of an empty output queue is 0", "phoenix-sim --scenario streams --seeds 1..20"),
    "violates_payload_alignment": ("a payload is aligned to 8 bytes", "phoenix_tests_codec"),
    "violates_pending_list": ("an object is pending at most once", "phoenix_tests_replication --run_test=object_store_test"),
    "violates_phase_order": ("a node loads before it opens", "phoenix_tests_replication --run_test=life_cycle_test"),
    "violates_proof_order": ("an acceptor proves itself only to a peer that has done so",
                             "phoenix_tests_replication --run_test=handshake_test"),
    "violates_refusal_limit": ("the list of refusals stays within its limit",
                               "phoenix_tests_replication --run_test=refusal_list_test"),
    "violates_scope_count": ("the number of children matches their list", "phoenix-sim --scenario streams --seeds 1..20"),
    "violates_semaphore_count": ("each permit of a semaphore is returned once", "phoenix-sim --scenario files --seeds 1..20"),
    "violates_single_operation": ("a stream or listener has at most one operation in progress", "phoenix-sim --scenario streams --seeds 1..20"),
    "violates_timer_order": ("timers fire in the order of their deadlines", "phoenix-sim --scenario streams --seeds 1..20"),
}


def run(program, arguments, name):
    """Returns the place of the failed assertion, its message and the values, or None if the program did not abort."""
    done = subprocess.run([program, *arguments], env=os.environ | {"PHOENIX_PLANT": name}, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True, errors="replace", timeout=600,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CORE, (0, 0)))
    failed = re.search(r"assertion failed at (\S+): (.*) \((.*)\)$", done.stderr, re.MULTILINE)
    return failed and failed.groups()


def main(*arguments):
    programs = {os.path.basename(each): each for each in arguments if os.sep in each}
    wanted = [each for each in arguments if os.sep not in each] or list(VIOLATIONS)
    unknown = [name for name in wanted if name not in VIOLATIONS]
    if unknown:
        sys.exit(f"no such violation: {', '.join(unknown)}; there are {', '.join(VIOLATIONS)}")
    print("| `PHOENIX_PLANT` | assertion | message | values |")
    print("| --- | --- | --- | --- |")
    missed = []
    for name in wanted:
        message, command = VIOLATIONS[name]
        program, *rest = command.split()
        if program not in programs:
            sys.exit(f"{name} needs the program {program}: add its path to the arguments")
        place, said, values = run(programs[program], rest, name) or ("none", "", "")
        print(f"| `{name}` | {place} | {message} | {values} |", flush=True)
        if not said.endswith(message):
            missed.append(name)
    if missed:
        sys.exit(f"not stopped by the expected assertion: {', '.join(missed)}")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
